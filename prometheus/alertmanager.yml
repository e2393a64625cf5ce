# Alerts show on Alertmanager's page, and go nowhere else. The two files beside this one send them.
templates: [alertmanager.tmpl]
route:
  receiver: nobody
  group_by: [cluster, alertname]
  repeat_interval: 24h
receivers:
  - name: nobody
