apiVersion: 1
providers:
  - name: quartermaster
    type: file
    options:
      path: /etc/grafana/dashboards
