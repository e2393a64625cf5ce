# Shows alerts in Alertmanager's web UI without sending notifications. See the mail and Slack examples in this directory.
templates: [alertmanager.tmpl]
route:
  receiver: nobody
  group_by: [cluster, namespace, service, alertname]
  repeat_interval: 24h
receivers:
  - name: nobody
