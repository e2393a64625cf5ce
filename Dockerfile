# Needs no registry and compiles nothing: `scripts/stack image` makes both archives from the package, and builds this.
FROM scratch AS base
# ADD keeps the owners. An empty volume takes over the owner of /data or /setup, so that the node can write to it.
ADD target/image/node.tar /
USER 65532:65532
VOLUME /data

# Sample data and load, for the profile `demo` of docker-compose.yml.
FROM base AS demo
ADD target/image/demo.tar /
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
