version: 2
updates:
  # The package bundles these dependencies, so users get a fix only through a release.
  - package-ecosystem: npm
    directories: [/]
    schedule: { interval: weekly }
    commit-message: { prefix: deps }
    groups:
      compatible: { update-types: [minor, patch] }

  - package-ecosystem: npm
    directories: [/site, /test/applications, /test/postgres/libraries, /test/sdk]
    schedule: { interval: monthly }
    commit-message: { prefix: test }
    groups:
      all: { patterns: ["*"] }

  # These directories provide particular major versions of Node, TypeScript and PostgreSQL.
  - package-ecosystem: npm
    directories: [/test/tools/consumers]
    schedule: { interval: monthly }
    commit-message: { prefix: test }
    ignore:
      - { dependency-name: "*", update-types: ["version-update:semver-major"] }
    groups:
      all: { patterns: ["*"] }

  - package-ecosystem: gomod
    directories:
      - /launcher
      - /test/applications
      - /test/applications/health
      - /test/bench/clientgo
      - /test/harness/local-cluster
      - /test/harness/local-registry
    schedule: { interval: monthly }
    commit-message: { prefix: test }
    # Kubernetes is updated together with `versions` in test/harness/local-cluster/config.ts.
    ignore:
      - dependency-name: k8s.io/*
    groups:
      all: { patterns: ["*"] }

  - package-ecosystem: pip
    directories:
      - /examples/celery
      - /examples/langgraph
      - /examples/refunds
      - /test/applications
      - /test/postgres/python
      - /test/sdk
    schedule: { interval: monthly }
    commit-message: { prefix: deps }
    groups:
      all: { patterns: ["*"] }

  - package-ecosystem: maven
    directories: [/clients/java, /examples/jdbc, /test/postgres/java]
    schedule: { interval: monthly }
    commit-message: { prefix: deps }
    ignore:
      - dependency-name: dev.fenceline:fenceline

  # Each release pulls the newest base images that the root Dockerfile's tags name.
  - package-ecosystem: docker
    directories: [/examples/celery, /examples/jdbc, /examples/langgraph, /examples/orders, /examples/refunds]
    schedule: { interval: monthly }
    commit-message: { prefix: examples }

  - package-ecosystem: github-actions
    directories: [/]
    schedule: { interval: monthly }
    commit-message: { prefix: ci }
    groups:
      all: { patterns: ["*"] }
