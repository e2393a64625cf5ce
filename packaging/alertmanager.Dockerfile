# The files are copied rather than mounted, because the server's user cannot read a clone made with umask 077.
FROM prom/alertmanager:v0.34.2
COPY --chown=65534:65534 prometheus /etc/alertmanager
