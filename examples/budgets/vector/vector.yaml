# Measures the bytes of each message's text plus a newline, before the sink encodes it.
# The team is the first word of the application's name. Start Vector with --watch-config, which reloads the gate.
#
# This configuration was checked against Vector's source code, but has not been run.
enrichment_tables:
  gate:
    type: file
    file:
      path: /var/lib/quartermaster-gate/teams.csv
      encoding: { type: csv }
    schema: { until: integer }

sources:
  teams:
    type: syslog
    mode: tcp
    address: 127.0.0.1:5140

transforms:
  labeled:
    type: remap
    inputs: [teams]
    source: |
      app = parse_regex(.appname, r'^(?P<team>[a-z0-9]+)') ?? {"team": "unknown"}
      .team = app.team
      .bytes = length(string(.message) ?? "") + 1
      gate = get_enrichment_table_record("gate", {"name": .team}) ?? {}
      # Checking the time reopens the gate even if the agent has stopped.
      .closed = gate.state == "closed" && (int(gate."until") ?? 0) > to_unix_timestamp(now())
  gated:
    type: route
    inputs: [labeled]
    route:
      closed: .closed == true
  sizes:
    type: log_to_metric
    inputs: [gated._unmatched]
    metrics:
      - type: counter
        name: log_bytes_total
        field: bytes
        # Without this, the counter would count lines.
        increment_by_value: true
        tags: { team: "{{ team }}" }

sinks:
  # Replace this sink with the one that sends logs to your store.
  store:
    type: file
    inputs: [gated._unmatched]
    path: /var/log/teams/store/{{ team }}.log
    encoding: { codec: text }
  archive:
    type: file
    inputs: [gated.closed]
    path: /var/log/teams/archive/{{ team }}.log
    encoding: { codec: text }
  counters:
    type: prometheus_exporter
    inputs: [sizes]
    address: 127.0.0.1:9598
    # A series that expires before the agent has scraped it loses its last bytes.
    flush_period_secs: 86400
