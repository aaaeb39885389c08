module fenceline.dev/launcher

go 1.25.0
