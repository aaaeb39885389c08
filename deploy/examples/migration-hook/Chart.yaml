# A release that continues only after its migration has succeeded. See fenceline docs guides/gitops#hooks.
#
#   helm upgrade --install shop . -n shop --create-namespace
apiVersion: v2
name: migration-hook
version: 1.0.0
