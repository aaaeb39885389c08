# Runs .ci/run with one job for each level. The long run and the release call this workflow.
name: test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      long:
        description: Run each level's long run.
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  test:
    name: ${{ matrix.level }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.long && 300 || 90 }}
    strategy:
      fail-fast: false
      matrix:
        level: [checks, unit, contract, process, sim, guard, system, model, postgres, sdk, s3, cluster, e2e]
    # .ci/packages names Debian 12 packages. Nodes need namespaces, cgroups and a /tmp that is not an overlay.
    container:
      image: golang:1.26-bookworm
      options: --init --privileged --cgroupns=host
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          # The upgrade tests install released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 24
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run --level ${{ matrix.level }} ${{ inputs.long && '--long' || '' }}
