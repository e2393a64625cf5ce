# Sends alerts by email. Change the addresses before use; see docs/operate/monitoring.md.
templates: [alertmanager.tmpl]
route:
  receiver: mail
  group_by: [cluster, namespace, service, alertname]
  repeat_interval: 24h
  routes:
    # Other alerts also end when their problem gets worse or can no longer be seen, so their end is not announced.
    - matchers: ['alertname=~"NoLeader|InsufficientMembers|MemberDown"']
      receiver: mail-with-recovery
    # Slaves that fail together fall silent over the course of a report interval.
    - matchers: ['alertname="SlavesSilent"']
      group_wait: 2m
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
  - name: mail-with-recovery
    email_configs:
      - <<: *mail
        send_resolved: true
