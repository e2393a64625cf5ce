# Used by docker-compose.yml. See docs/operate/monitoring.md to configure your own Prometheus.
global:
  scrape_interval: 5s
  evaluation_interval: 15s
  # The base URL of the runbook links in alerts.
  external_labels: { manual: "https://127.0.0.1:8089/ui/manual" }
alerting:
  alertmanagers:
    - static_configs: [{ targets: ["alertmanager:9093"] }]
rule_files: [alerts.rules.yml]
scrape_configs:
  - job_name: quartermaster
    static_configs:
      - targets: ["n1:8091", "n2:8091", "n3:8091"]
        labels: { cluster: demo }
