# The files are copied rather than mounted, because the server's user cannot read a clone made with umask 077.
FROM grafana/grafana:13.1.10
COPY --chown=472:0 grafana/provisioning/datasources /etc/grafana/provisioning/datasources
COPY --chown=472:0 grafana/provisioning/dashboards /etc/grafana/provisioning/dashboards
COPY --chown=472:0 grafana/dashboards /etc/grafana/dashboards
