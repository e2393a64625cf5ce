# Sends alerts to Slack. The file named below must contain an incoming webhook URL; see docs/operate/monitoring.md.
templates: [alertmanager.tmpl]
route:
  receiver: slack
  group_by: [cluster, namespace, service, alertname]
  repeat_interval: 24h
  routes:
    # These warnings also end when their problem gets worse or time passes, so their end is not announced. Each object needs
    # its own group, or Alertmanager would take a warning that returns for a duplicate.
    - matchers: ['alertname=~".*Near(Quota|Limit)?|.*Soon|NoFaultToleranceLeft|SeatsNearlyGone|SeatCheckoutsDenied"']
      receiver: slack-firing-only
      group_by: [cluster, namespace, service, alertname, stack, pool, source, meter, product, reason]
    # Slaves that fail together fall silent over the course of a report interval. Further changes are collected for an hour.
    - matchers: ['alertname="SlavesSilent"']
      group_wait: 2m
      group_interval: 1h
receivers:
  - name: slack
    slack_configs:
      - &slack
        api_url_file: /run/secrets/slack.url
        title: &title '{{ template "quartermaster.counts" . }} ({{ template "quartermaster.cluster" . }})'
        # By default, an alert that has ended is green, and its push notification says "RESOLVED".
        fallback: *title
        color: '{{ if eq .Status "firing" }}danger{{ else }}#808080{{ end }}'
        # Labels can contain user input, and Slack treats `<` as the start of a link or mention.
        text: '{{ template "quartermaster.slack" . }}'
        # Without this, an alert that returns is not sent while another one of its group is firing.
        send_resolved: true
  - name: slack-firing-only
    slack_configs:
      - <<: *slack
        send_resolved: false
