# Sends alerts to Slack. The file has the address of an incoming webhook; see docs/monitoring.md.
templates: [alertmanager.tmpl]
route:
  receiver: slack
  group_by: [cluster, alertname]
  repeat_interval: 24h
receivers:
  - name: slack
    slack_configs:
      - api_url_file: /run/secrets/slack.url
        send_resolved: true
        title: '{{ .CommonLabels.alertname }} in {{ .CommonLabels.cluster }}: {{ .Status }}'
        # In Slack, `<` begins a link or a mention, and labels are what somebody typed.
        text: '{{ template "quartermaster.slack" . }}'
