# Needs the variable REGISTRY and the secrets REGISTRY_USERNAME and REGISTRY_PASSWORD.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

concurrency: release-${{ github.ref_name }}

jobs:
  test:
    uses: ./.github/workflows/test.yml

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      id-token: write
      attestations: write
      artifact-metadata: write
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 24
          package-manager-cache: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        id: tools
        with:
          environment-name: release
          create-args: buildah=1.43.0 netavark=1.17.2 skopeo=1.22.0 kubernetes-helm=4.2.0 cosign=3.0.4
          init-shell: none
      - run: echo "$TOOLS/bin" >> "$GITHUB_PATH"
        env:
          TOOLS: ${{ steps.tools.outputs.environment-path }}
      - run: sudo apt-get update && sudo apt-get install --yes maven openjdk-17-jdk-headless python3-pip
      - run: npm ci --ignore-scripts
      # buildah, skopeo, Helm and cosign all read Docker's credentials.
      - name: Log in
        env:
          USERNAME: ${{ secrets.REGISTRY_USERNAME }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          : "${REGISTRY:?set the repository variable REGISTRY}"
          docker login "${REGISTRY%%/*}" --username "$USERNAME" --password-stdin <<< "$PASSWORD"
      # Every later step can be repeated after an interruption. None runs once the release is published.
      - name: Check whether the release is published
        id: check
        env:
          GH_TOKEN: ${{ github.token }}
        run: node deploy/release/workflow.ts check "$REGISTRY"
      - name: Build the image and push it without a tag, unless the version has one
        id: image
        if: steps.check.outputs.pending == 'true'
        env:
          TOOLS: ${{ steps.tools.outputs.environment-path }}
        run: |
          sudo env "PATH=$PATH" "DOCKER_CONFIG=$HOME/.docker" "GITHUB_OUTPUT=$GITHUB_OUTPUT" BUILDAH_ISOLATION=chroot \
            "CONTAINERS_HELPER_BINARY_DIR=$TOOLS/lib/podman" node deploy/release/workflow.ts push-image "$REGISTRY"
      - name: Attest the image that this run built
        if: steps.image.outputs.built == 'true'
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ vars.REGISTRY }}/fenceline
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
      - name: Verify the image's provenance and sign it
        if: steps.check.outputs.pending == 'true'
        env:
          GH_TOKEN: ${{ github.token }}
          DIGEST: ${{ steps.image.outputs.digest }}
        run: node deploy/release/workflow.ts sign-image "$REGISTRY"
      - name: Build the files, tag the image and push the chart
        id: publish
        if: steps.check.outputs.pending == 'true'
        env:
          DIGEST: ${{ steps.image.outputs.digest }}
        run: node deploy/release/workflow.ts publish "$REGISTRY"
      - name: Sign the chart
        if: steps.check.outputs.pending == 'true'
        run: node deploy/release/workflow.ts sign-chart "$REGISTRY"
      - name: Attest the files
        if: steps.check.outputs.pending == 'true'
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-path: ${{ steps.publish.outputs.files }}/*
      - name: Upload the files to a draft and publish it
        if: steps.check.outputs.pending == 'true'
        env:
          GH_TOKEN: ${{ github.token }}
        run: node deploy/release/workflow.ts upload "$REGISTRY"
