# `docker build .` compiles the binary, which is slow the first time. RocksDB and the other dependencies have
# their own layers, so later builds only compile Quartermaster.
FROM rust:1.100-bookworm AS tools
WORKDIR /source
COPY scripts/setup scripts/memory scripts/
RUN bash -ec '. scripts/setup; need_build_tools; need python3=python3 strip=binutils'

# The inputs of the next two layers, which are only rebuilt when these files change.
FROM tools AS plan
COPY . .
RUN scripts/tool packages.skeleton /plan

FROM tools AS build
COPY --from=plan /plan/rocksdb /rocksdb
# `quick`, which docker-compose.yml selects, builds faster but produces a slower binary.
ARG QM_PROFILE=optimized
# No layer could reuse the results of incremental compilation.
ENV CARGO_INCREMENTAL=0
# As in scripts/package, which must find everything built.
ENV QM_ROCKSDB=source
RUN /rocksdb/scripts/setup
COPY --from=plan /plan/dependencies .
RUN scripts/build
COPY . .
# Without this argument, the binary's revision comes from .git/HEAD.
ARG QM_REVISION
# cargo compares modification times, and the skeleton's files may be newer than the real sources.
RUN find build.rs src crates -type f -exec touch {} + \
    && QUARTERMASTER_REVISION=$QM_REVISION scripts/tool packages.image /image

# The images. `scripts/stack` reuses the rest of this file, and fills /image from a locally built binary.
FROM scratch AS base
# An empty volume inherits the owner of /data or /setup, which lets the node write to it.
COPY --from=build /image/node /
USER 65532:65532
VOLUME /data
# A label cannot be computed during the build. `scripts/test` checks that this version is the binary's.
ARG QM_VERSION=0.16.0
ARG QM_REVISION
LABEL org.opencontainers.image.title="Quartermaster" \
      org.opencontainers.image.description="A high-availability license server" \
      org.opencontainers.image.version="$QM_VERSION" \
      org.opencontainers.image.revision="$QM_REVISION" \
      org.opencontainers.image.licenses="Apache-2.0"

# Sample data and load, for docker-compose.yml.
FROM base AS demo
COPY --from=build /image/demo /
ENTRYPOINT ["/usr/bin/bash", "/usr/bin/demo-load"]

FROM base AS node
ENV QUARTERMASTER_DATA_DIR=/data \
    QUARTERMASTER_LISTEN=0.0.0.0:8089 \
    QUARTERMASTER_PEER_LISTEN=0.0.0.0:8090 \
    QUARTERMASTER_METRICS_LISTEN=0.0.0.0:8091
EXPOSE 8089 8090 8091
HEALTHCHECK --interval=5s --timeout=5s --start-period=60s \
    CMD ["/usr/bin/quartermaster", "health", "readyz", "--addr", "http://127.0.0.1:8091", "--timeout", "3s"]
ENTRYPOINT ["/usr/bin/quartermaster"]
CMD ["serve"]
