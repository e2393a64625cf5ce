# Sends alerts to Slack. The file named below must contain an incoming webhook URL; see docs/operate/monitoring.md.
templates: [alertmanager.tmpl]
route:
  receiver: slack
  group_by: [cluster, namespace, service, alertname]
  repeat_interval: 24h
  routes:
    # Other alerts also end when their problem gets worse or can no longer be seen, so their end is not announced.
    - matchers: ['alertname=~"NoLeader|InsufficientMembers|MemberDown"']
      receiver: slack-with-recovery
    # Slaves that fail together fall silent over the course of a report interval.
    - matchers: ['alertname="SlavesSilent"']
      group_wait: 2m
receivers:
  - name: slack
    slack_configs:
      - &slack
        api_url_file: /run/secrets/slack.url
        title: '{{ .CommonLabels.alertname }} in {{ template "quartermaster.cluster" . }}: {{ .Status }}'
        # Labels can contain user input, and Slack treats `<` as the start of a link or mention.
        text: '{{ template "quartermaster.slack" . }}'
  - name: slack-with-recovery
    slack_configs:
      - <<: *slack
        send_resolved: true
