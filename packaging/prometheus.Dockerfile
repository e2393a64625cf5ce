# The files are copied rather than mounted, because the server's user cannot read a clone made with umask 077.
FROM prom/prometheus:v3.13.5
COPY --chown=65534:65534 prometheus /etc/prometheus
