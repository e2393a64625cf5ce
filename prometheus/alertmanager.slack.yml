# Sends alerts to Slack. The file named below must contain an incoming webhook URL; see docs/operate/monitoring.md.
templates: [alertmanager.tmpl]
route:
  receiver: slack
  group_by: [cluster, namespace, service, alertname]
  repeat_interval: 24h
receivers:
  - name: slack
    slack_configs:
      - api_url_file: /run/secrets/slack.url
        send_resolved: true
        title: '{{ .CommonLabels.alertname }} in {{ template "quartermaster.cluster" . }}: {{ .Status }}'
        # Labels can contain user input, and Slack treats `<` as the start of a link or mention.
        text: '{{ template "quartermaster.slack" . }}'
