# Sends alerts by email. Change the addresses before use; see docs/operate/monitoring.md.
templates: [alertmanager.tmpl]
route:
  receiver: mail
  group_by: [cluster, namespace, service, alertname]
  repeat_interval: 24h
  routes:
    # These warnings also end when their problem gets worse or time passes, so their end is not announced. Each object needs
    # its own group, or Alertmanager would take a warning that returns for a duplicate.
    - matchers: ['alertname=~".*Near(Quota|Limit)?|.*Soon|NoFaultToleranceLeft|SeatsNearlyGone|SeatCheckoutsDenied"']
      receiver: mail-firing-only
      group_by: [cluster, namespace, service, alertname, stack, pool, source, meter, product, reason]
    # Slaves that fail together fall silent over the course of a report interval. Further changes are collected for an hour.
    - matchers: ['alertname="SlavesSilent"']
      group_wait: 2m
      group_interval: 1h
receivers:
  - name: mail
    email_configs:
      - &mail
        to: licenses@example.com
        from: quartermaster@example.com
        smarthost: mail.example.com:587
        auth_username: quartermaster@example.com
        auth_password_file: /run/secrets/mail.password
        headers: { Subject: '{{ template "quartermaster.title" . }}' }
        text: '{{ template "quartermaster.text" . }}'
        html: ""
        # Without this, an alert that returns is not sent while another one of its group is firing.
        send_resolved: true
  - name: mail-firing-only
    email_configs:
      - <<: *mail
        send_resolved: false
