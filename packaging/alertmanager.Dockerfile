# The files are copied, not mounted: the server's user cannot read those of a clone that was made with umask 077.
FROM prom/alertmanager:v0.28.1
COPY --chown=65534:65534 prometheus /etc/alertmanager
