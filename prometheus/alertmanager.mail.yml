# Sends alerts by email. Change the addresses before use; see docs/operate/monitoring.md.
templates: [alertmanager.tmpl]
route:
  receiver: mail
  group_by: [cluster, namespace, service, alertname]
  repeat_interval: 24h
receivers:
  - name: mail
    email_configs:
      - to: licenses@example.com
        from: quartermaster@example.com
        smarthost: mail.example.com:587
        auth_username: quartermaster@example.com
        auth_password_file: /run/secrets/mail.password
        send_resolved: true
        headers: { Subject: '{{ template "quartermaster.title" . }}' }
        text: '{{ template "quartermaster.text" . }}'
        html: ""
