# One image for the controller, gateway, agent and CLI. It builds from a fresh clone:
#
#     docker build --build-arg REVISION=$(git rev-parse HEAD) -t fenceline .      (or podman build, buildah bud)
#
# BUILDER needs Node 24 and npm, and GO_BUILDER needs Go 1.25 or newer. BASE needs only Node 24, as `node` on its PATH.
ARG BUILDER=docker.io/library/node:24-slim
ARG GO_BUILDER=docker.io/library/golang:1.26
ARG BASE=docker.io/library/node:24-slim

# The bundle is plain JavaScript, Go cross-compiles and the last stage runs no command, so cross-builds need no emulation.
FROM --platform=$BUILDPLATFORM ${BUILDER} AS dependencies
WORKDIR /build
COPY .npmrc package.json package-lock.json ./
COPY test/tools/package.json test/tools/
RUN ["npm", "ci", "--ignore-scripts", "--workspaces=false"]

FROM --platform=$BUILDPLATFORM dependencies AS build
COPY . .
ARG REVISION=unknown
ENV FENCELINE_BUILD_REVISION=${REVISION}
RUN ["node", "node_modules/rolldown/bin/cli.mjs", "--config", "--environment", "ESM_ONLY:1"]

FROM --platform=$BUILDPLATFORM ${GO_BUILDER} AS launcher
ARG TARGETARCH
ENV CGO_ENABLED=0 GOARCH=${TARGETARCH}
COPY launcher /build
RUN ["go", "-C", "/build", "build", "-trimpath", "-ldflags=-s -w"]

FROM ${BASE}
ARG VERSION=0.3.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="fenceline" \
      org.opencontainers.image.description="Fencing tokens for Kubernetes, from the Lease to the resource that rejects a stale write" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
COPY --from=build /build/LICENSE /build/dist/THIRD-PARTY-NOTICES.txt /licenses/
COPY --from=launcher /usr/local/go/LICENSE /licenses/GO-LICENSE
WORKDIR /app
COPY --from=build /build/package.json /build/CHANGELOG.md ./
COPY --from=build /build/bin ./bin
COPY --from=build /build/dist ./dist
# The manual, for `fenceline docs`.
COPY --from=build /build/docs ./docs
COPY --from=build /build/examples ./examples
COPY --from=build /build/charts ./charts
COPY --from=launcher /build/launcher ./launcher
ENV NODE_ENV=production
USER 65532:65532
# Controller and coordinator: 8443 and 9464. Agent: 7474.
EXPOSE 8443 9464 7474
ENTRYPOINT ["node", "/app/bin/fenceline.js"]
CMD ["version"]
