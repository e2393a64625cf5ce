# Run these tests with `scripts/tool packages.alerts`, which passes the rules to promtool without their `runbook_text`.
#
# In most tests the cluster `bad` has a problem and `good` has nearly the same numbers without it. An alert must then name
# `bad` only.
#
# The tool also runs each test that uses the `cluster` label with the Prometheus Operator's labels
# instead, next to other releases and with pods that are missing as targets.
rule_files: [alerts.rules.yml]
evaluation_interval: 1m
# Without this the groups run in random order and the annotations are one step off now and then.
group_eval_order: [quartermaster.recording, quartermaster.licensing, quartermaster.cluster, quartermaster.storage, quartermaster.api]
tests:
  # Warnings without an alert of their own.
  - name: each fault gives one alert, also for a kind that is newer than the rules
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x20' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web",owner="web-team"}', values: '1x20' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n1",kind="all_slaves_silent",name="web",topic="pool"}', values: '1x20' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n2",kind="all_slaves_silent",name="web",topic="pool"}', values: '1x20' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n1",kind="pool_entry_unmatched",name="db",topic="pool"}', values: '1x20' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n1",kind="seat_backlog",name="web",topic="seats"}', values: '1x20' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n2",kind="name_lookup",name="n2",topic="cluster"}', values: '1x20' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n1",kind="future_kind",name="",topic="cluster"}', values: '1x20' }
    alert_rule_test:
      - eval_time: 14m
        alertname: NeedsAttention
      - eval_time: 16m
        alertname: NeedsAttention
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, kind: all_slaves_silent, name: web, topic: pool, owner: web-team }
            exp_annotations:
              summary: "Pool web needs attention: all_slaves_silent"
              description: "What each kind means, and how to mute it: docs/reference/attention.md"
              runbook_url: docs/reference/alerts.md#needsattention
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, kind: pool_entry_unmatched, name: db, topic: pool }
            exp_annotations:
              summary: "Pool db needs attention: pool_entry_unmatched"
              description: "What each kind means, and how to mute it: docs/reference/attention.md"
              runbook_url: docs/reference/alerts.md#needsattention
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, kind: seat_backlog, name: web, topic: seats }
            exp_annotations:
              summary: "Seat type web needs attention: seat_backlog"
              description: "What each kind means, and how to mute it: docs/reference/attention.md"
              runbook_url: docs/reference/alerts.md#needsattention
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, kind: name_lookup, name: n2, topic: cluster }
            exp_annotations:
              summary: "Node n2 needs attention: name_lookup"
              description: "What each kind means, and how to mute it: docs/reference/attention.md"
              runbook_url: docs/reference/alerts.md#needsattention
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, kind: future_kind, topic: cluster }
            exp_annotations:
              summary: "The cluster needs attention: future_kind"
              description: "What each kind means, and how to mute it: docs/reference/attention.md"
              runbook_url: docs/reference/alerts.md#needsattention
  - name: a resting office, a stopped node and a brief fault need no attention
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x30' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n1",kind="all_slaves_silent",name="",topic="slave"}', values: '1x30' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n1",kind="node_down",name="n2",topic="cluster"}', values: '1x30' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n1",kind="broken_link",name="",topic="cluster"}', values: '1x13 stale' }
    alert_rule_test:
      - eval_time: 16m
        alertname: NeedsAttention
      - eval_time: 20m
        alertname: NeedsAttention
      - eval_time: 30m
        alertname: NeedsAttention
  - name: an outage neither ends an alert nor drops its owner
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x19 stale _x4 1x10 1x15' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web",owner="web-team"}', values: '1x19 stale _x4 1x10 1x15' }
      - { series: 'quartermaster_attention{job="quartermaster",cluster="c1",instance="n1",kind="all_slaves_silent",name="web",topic="pool"}', values: '1x19 stale _x4 1x10 stale' }
    alert_rule_test:
      - eval_time: 22m
        alertname: NeedsAttention
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, kind: all_slaves_silent, name: web, topic: pool, owner: web-team }
            exp_annotations:
              summary: "Pool web needs attention: all_slaves_silent"
              description: "What each kind means, and how to mute it: docs/reference/attention.md"
              runbook_url: docs/reference/alerts.md#needsattention
      - eval_time: 26m
        alertname: NeedsAttention
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, kind: all_slaves_silent, name: web, topic: pool, owner: web-team }
            exp_annotations:
              summary: "Pool web needs attention: all_slaves_silent"
              description: "What each kind means, and how to mute it: docs/reference/attention.md"
              runbook_url: docs/reference/alerts.md#needsattention
      - eval_time: 43m
        alertname: NeedsAttention
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, kind: all_slaves_silent, name: web, topic: pool, owner: web-team }
            exp_annotations:
              summary: "Pool web needs attention: all_slaves_silent"
              description: "What each kind means, and how to mute it: docs/reference/attention.md"
              runbook_url: docs/reference/alerts.md#needsattention
      - eval_time: 47m
        alertname: NeedsAttention

  # Licenses and usage.
  # Time starts at 0 in these tests, so the timestamp is also the time left at the start.
  # Keep the windows short: samples go stale after 5 minutes and every minute is evaluated.
  - name: expiry ladder, 30 days
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x150' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x150' }
      - { series: 'quartermaster_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",license="lic-a",stack="enterprise"}', values: '2595600x150' }
      - { series: 'quartermaster_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n2",license="lic-a",stack="enterprise"}', values: '2595600x150' }
      - { series: 'quartermaster_license_covered{job="quartermaster",cluster="c1",instance="n1",license="lic-a"}', values: '0x150' }
      - { series: 'quartermaster_license_loss{job="quartermaster",cluster="c1",instance="n1",license="lic-a",kind="quota_bytes",name="enterprise"}', values: '96636764160x150' }
      - { series: 'quartermaster_license_loss{job="quartermaster",cluster="c1",instance="n1",license="lic-a",kind="seats",name="review"}', values: '2x150' }
      - { series: 'quartermaster_license_info{job="quartermaster",cluster="c1",instance="n1",license="lic-a",label="Main 2027"}', values: '1x150' }
    alert_rule_test:
      - { eval_time: 100m, alertname: LicenseExpiresSoon }
      - eval_time: 125m
        alertname: LicenseExpiresSoon
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, license: lic-a, stack: enterprise }
            exp_annotations:
              summary: License Main 2027 expires in 30 days
              description: "quota_bytes enterprise: 90GiB not covered. seats review: 2 not covered. Install a renewal that covers it."
              runbook_url: docs/reference/alerts.md#licenseexpiressoon
      - { eval_time: 125m, alertname: LicenseExpiresVerySoon }
  - name: expiry ladder, the last hour
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x90' }
      - { series: 'quartermaster_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",license="lic-a",stack="enterprise"}', values: '3600x90' }
      - { series: 'quartermaster_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",license="renewed",stack="enterprise"}', values: '3600x90' }
      - { series: 'quartermaster_license_covered{job="quartermaster",cluster="c1",instance="n1",license="renewed"}', values: '1x90' }
      - { series: 'quartermaster_license_name_info{job="quartermaster",cluster="c1",instance="n1",license="lic-a",name="Splunk Logs"}', values: '1x45' }
    alert_rule_test:
      - { eval_time: 30m, alertname: LicenseExpiresSoon }
      - { eval_time: 30m, alertname: LicenseExpired }
      - eval_time: 30m
        alertname: LicenseExpiresVerySoon
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, license: lic-a, stack: enterprise }
            exp_annotations: { summary: License Splunk Logs expires in 30m 0s, description: Install a renewal that covers it., runbook_url: docs/reference/alerts.md#licenseexpiresverysoon }
      - { eval_time: 70m, alertname: LicenseExpiresVerySoon }
      - eval_time: 70m
        alertname: LicenseExpired
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, license: lic-a, stack: enterprise }
            exp_annotations: { summary: License lic-a has expired, description: Install a renewal that covers it., runbook_url: docs/reference/alerts.md#licenseexpired }
  - name: sources
    interval: 1m
    external_labels: { manual: "https://n1/ui/manual" }
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x30' }
      - { series: 'quartermaster_source_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",source="lm",license="a",label="Ten"}', values: '864000x30' }
      - { series: 'quartermaster_source_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",source="lm",license="b",label="Gone"}', values: '60x30' }
      - { series: 'quartermaster_source_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",source="lm",license="c",label="Far"}', values: '9000000x30' }
      - { series: 'quartermaster_source_used{job="quartermaster",cluster="c1",instance="n1",source="lm",meter="pool a",unit="bytes"}', values: '95x30' }
      - { series: 'quartermaster_source_limit{job="quartermaster",cluster="c1",instance="n1",source="lm",meter="pool a",unit="bytes"}', values: '100x30' }
      - { series: 'quartermaster_source_used{job="quartermaster",cluster="c1",instance="n1",source="lm",meter="pool b",unit="bytes"}', values: '5x30' }
      - { series: 'quartermaster_source_limit{job="quartermaster",cluster="c1",instance="n1",source="lm",meter="pool b",unit="bytes"}', values: '100x30' }
      - { series: 'quartermaster_source_used{job="quartermaster",cluster="c1",instance="n1",source="lm",meter="nodes",unit="nodes"}', values: '3x30' }
      - { series: 'quartermaster_source_limit{job="quartermaster",cluster="c1",instance="n1",source="lm",meter="nodes",unit="nodes"}', values: '3x30' }
      - { series: 'quartermaster_source_used{job="quartermaster",cluster="c1",instance="n1",source="lm",meter="shards",unit="shards"}', values: '6x30' }
      - { series: 'quartermaster_source_limit{job="quartermaster",cluster="c1",instance="n1",source="lm",meter="shards",unit="shards"}', values: '4x30' }
      - { series: 'quartermaster_source_up{job="quartermaster",cluster="c1",instance="n1",source="lm",kind="splunk"}', values: '1x30' }
      - { series: 'quartermaster_source_up{job="quartermaster",cluster="c1",instance="n1",source="es",kind="elastic"}', values: '0x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: SourceLicenseExpiresSoon
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, source: lm, license: a, label: Ten }
            exp_annotations: { summary: "License Ten on lm expires in 10 days", description: "Install a renewal on that server.", runbook_url: "https://n1/ui/manual/reference/alerts.md#sourcelicenseexpiressoon" }
      - eval_time: 20m
        alertname: SourceLicenseExpired
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, source: lm, license: b, label: Gone }
            exp_annotations: { summary: "License Gone on lm has expired", description: "Install a renewal on that server.", runbook_url: "https://n1/ui/manual/reference/alerts.md#sourcelicenseexpired" }
      - eval_time: 20m
        alertname: SourceNearLimit
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, source: lm, meter: pool a, unit: bytes }
            exp_annotations: { summary: "lm: pool a has used 95% of today's quota", description: "Reduce usage on that server, or raise its limit.", runbook_url: "https://n1/ui/manual/reference/alerts.md#sourcenearlimit" }
      - eval_time: 20m
        alertname: SourceOverLimit
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, source: lm, meter: shards, unit: shards }
            exp_annotations: { summary: "lm: shards is at 150% of its limit", description: "Reduce usage on that server, or raise its limit.", runbook_url: "https://n1/ui/manual/reference/alerts.md#sourceoverlimit" }
      - eval_time: 20m
        alertname: SourceNotRead
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, source: es }
            exp_annotations: { summary: "No recent data from license server es", description: "Run `quartermaster source check` on the agent's machine.", runbook_url: "https://n1/ui/manual/reference/alerts.md#sourcenotread" }
  - name: each cause on a source raises one alert
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x80' }
      - { series: 'quartermaster_source_warnings{job="quartermaster",cluster="c1",instance="n1",source="three",meter="stack e"}', values: '3x80' }
      - { series: 'quartermaster_source_warnings_limit{job="quartermaster",cluster="c1",instance="n1",source="three",meter="stack e"}', values: '5x80' }
      - { series: 'quartermaster_source_warnings{job="quartermaster",cluster="c1",instance="n1",source="four",meter="stack e"}', values: '4x80' }
      - { series: 'quartermaster_source_warnings_limit{job="quartermaster",cluster="c1",instance="n1",source="four",meter="stack e"}', values: '5x80' }
      - { series: 'quartermaster_source_warnings{job="quartermaster",cluster="c1",instance="n1",source="locked",meter="stack e"}', values: '4x80' }
      - { series: 'quartermaster_source_warnings_limit{job="quartermaster",cluster="c1",instance="n1",source="locked",meter="stack e"}', values: '5x80' }
      - { series: 'quartermaster_source_violation{job="quartermaster",cluster="c1",instance="n1",source="locked"}', values: '1x80' }
      - { series: 'quartermaster_source_messages{job="quartermaster",cluster="c1",instance="n1",source="locked"}', values: '1x80' }
      - { series: 'quartermaster_source_violation{job="quartermaster",cluster="c1",instance="n1",source="four"}', values: '0x80' }
      - { series: 'quartermaster_source_messages{job="quartermaster",cluster="c1",instance="n1",source="orphan"}', values: '1x80' }
      - { series: 'quartermaster_source_messages{job="quartermaster",cluster="c1",instance="n1",source="four"}', values: '0x80' }
      - { series: 'quartermaster_source_unlicensed{job="quartermaster",cluster="c1",instance="n1",source="bare"}', values: '1x80' }
      - { series: 'quartermaster_source_violation{job="quartermaster",cluster="c1",instance="n1",source="bare"}', values: '1x80' }
      - { series: 'quartermaster_source_unlicensed{job="quartermaster",cluster="c1",instance="n1",source="four"}', values: '0x80' }
      - { series: 'quartermaster_source_unlicensed{job="quartermaster",cluster="c1",instance="n1",source="old1"}', values: '1x80' }
      - { series: 'quartermaster_source_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",source="old1",license="x",label="Gone"}', values: '60x80' }
      - { series: 'quartermaster_source_unlicensed{job="quartermaster",cluster="c1",instance="n1",source="old2"}', values: '1x80' }
      - { series: 'quartermaster_source_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",source="old2",license="x",label="Gone"}', values: '60x80' }
      - { series: 'quartermaster_source_license_copy{job="quartermaster",cluster="c1",instance="n1",source="old2",license="x"}', values: '1x80' }
      - { series: 'quartermaster_source_used{job="quartermaster",cluster="c1",instance="n1",source="full",meter="stack e",unit="bytes"}', values: '130x80' }
      - { series: 'quartermaster_source_limit{job="quartermaster",cluster="c1",instance="n1",source="full",meter="stack e",unit="bytes"}', values: '100x80' }
      - { series: 'quartermaster_source_used{job="quartermaster",cluster="c1",instance="n1",source="full",meter="pool a",unit="bytes"}', values: '130x80' }
      - { series: 'quartermaster_source_limit{job="quartermaster",cluster="c1",instance="n1",source="full",meter="pool a",unit="bytes"}', values: '100x80' }
      - { series: 'quartermaster_source_meter_covered{job="quartermaster",cluster="c1",instance="n1",source="full",meter="pool a"}', values: '1x80' }
      - { series: 'quartermaster_source_used{job="quartermaster",cluster="c1",instance="n1",source="full",meter="pool b",unit="bytes"}', values: '95x80' }
      - { series: 'quartermaster_source_limit{job="quartermaster",cluster="c1",instance="n1",source="full",meter="pool b",unit="bytes"}', values: '100x80' }
      - { series: 'quartermaster_source_meter_covered{job="quartermaster",cluster="c1",instance="n1",source="full",meter="pool b"}', values: '1x80' }
      - { series: 'quartermaster_source_used{job="quartermaster",cluster="c1",instance="n1",source="big",meter="resource units",unit="resource units"}', values: '6x80' }
      - { series: 'quartermaster_source_limit{job="quartermaster",cluster="c1",instance="n1",source="big",meter="resource units",unit="resource units"}', values: '4x80' }
      - { series: 'quartermaster_source_meter_estimated{job="quartermaster",cluster="c1",instance="n1",source="big",meter="resource units"}', values: '1x80' }
      - { series: 'quartermaster_source_shared_used{job="quartermaster",cluster="c1",instance="n1",source="es1",license="both",label="Both",unit="nodes",estimated="false"}', values: '13x80' }
      - { series: 'quartermaster_source_shared_limit{job="quartermaster",cluster="c1",instance="n1",source="es1",license="both",label="Both",unit="nodes",estimated="false"}', values: '10x80' }
      - { series: 'quartermaster_source_shared_used{job="quartermaster",cluster="c1",instance="n1",source="es3",license="fits",label="Fits",unit="nodes",estimated="false"}', values: '10x80' }
      - { series: 'quartermaster_source_shared_limit{job="quartermaster",cluster="c1",instance="n1",source="es3",license="fits",label="Fits",unit="nodes",estimated="false"}', values: '10x80' }
      - { series: 'quartermaster_source_shared_used{job="quartermaster",cluster="c1",instance="n1",source="es5",license="units",label="Units",unit="resource units",estimated="true"}', values: '12x80' }
      - { series: 'quartermaster_source_shared_limit{job="quartermaster",cluster="c1",instance="n1",source="es5",license="units",label="Units",unit="resource units",estimated="true"}', values: '10x80' }
    alert_rule_test:
      - eval_time: 70m
        alertname: SourceWarningsNearLimit
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, source: four, meter: stack e }
            exp_annotations: { summary: "four: stack e has 4 warnings; one more will cause a violation", description: "Keep usage on that server within its quota.", runbook_url: "docs/reference/alerts.md#sourcewarningsnearlimit" }
      - eval_time: 70m
        alertname: SourceInViolation
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, source: locked }
            exp_annotations: { summary: "License server locked is in violation of its license", description: "Search may be disabled. Ask the vendor to reset the warnings.", runbook_url: "docs/reference/alerts.md#sourceinviolation" }
      - eval_time: 70m
        alertname: SourceNeedsAttention
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, source: orphan }
            exp_annotations: { summary: "License server orphan has a message that needs attention", description: "Run `quartermaster source show` to read it.", runbook_url: "docs/reference/alerts.md#sourceneedsattention" }
      - eval_time: 70m
        alertname: SourceUnlicensed
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, source: bare }
            exp_annotations: { summary: "License server bare has no valid license", description: "Install a license on that server.", runbook_url: "docs/reference/alerts.md#sourceunlicensed" }
      - eval_time: 70m
        alertname: SourceLicenseExpired
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, source: old1, license: x, label: Gone }
            exp_annotations: { summary: "License Gone on old1 has expired", description: "Install a renewal on that server.", runbook_url: "docs/reference/alerts.md#sourcelicenseexpired" }
      - eval_time: 70m
        alertname: SourceNearLimit
        exp_alerts: []
      - eval_time: 70m
        alertname: SourceOverLimit
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, source: full, meter: stack e, unit: bytes }
            exp_annotations: { summary: "full: stack e is at 130% of its limit", description: "Reduce usage on that server, or raise its limit.", runbook_url: "docs/reference/alerts.md#sourceoverlimit" }
      - eval_time: 70m
        alertname: SourceSharedLicenseOverLimit
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, source: es1, license: both, label: Both, unit: nodes, estimated: "false" }
            exp_annotations: { summary: "The servers that share license Both use 130% of its limit", description: "Reduce usage on those servers, or raise the limit.", runbook_url: "docs/reference/alerts.md#sourcesharedlicenseoverlimit" }
      - eval_time: 70m
        alertname: SourceEstimateOverLimit
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, source: big, meter: resource units, unit: resource units }
            exp_annotations: { summary: "big: the estimated resource units are at 150% of the limit", description: "Compare the estimate with your contract.", runbook_url: "docs/reference/alerts.md#sourceestimateoverlimit" }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, source: es5, license: units, label: Units, unit: resource units, estimated: "true" }
            exp_annotations: { summary: "Shared license Units: the estimated resource units are at 120% of the limit", description: "Compare the estimate with your contract.", runbook_url: "docs/reference/alerts.md#sourceestimateoverlimit" }
  - name: more shards than licensed
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_limit_excess{job="quartermaster",cluster="c1",instance="n1",kind="level",name="shards"}', values: '6x9 stale' }
    alert_rule_test:
      - eval_time: 8m
        alertname: LimitExceeded
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, kind: level, name: shards }
            exp_annotations: { summary: "level shards: 6 over the licensed limit", runbook_url: docs/reference/alerts.md#limitexceeded }
      - { eval_time: 12m, alertname: LimitExceeded }
  - name: three nodes export the same state and give one alert, not three
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x40' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n3"}', values: '1x40' }
      - { series: 'quartermaster_stack_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise"}', values: '80 95x10 110x20' }
      - { series: 'quartermaster_stack_used_bytes{job="quartermaster",cluster="c1",instance="n2",stack="enterprise"}', values: '80 95x10 110x20' }
      - { series: 'quartermaster_stack_used_bytes{job="quartermaster",cluster="c1",instance="n3",stack="enterprise"}', values: '80 95x10 110x20' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise"}', values: '100x40' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="c1",instance="n2",stack="enterprise"}', values: '100x40' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="c1",instance="n3",stack="enterprise"}', values: '100x40' }
    promql_expr_test:
      - expr: quartermaster:stack_used:ratio
        eval_time: 5m
        exp_samples:
          - { labels: 'quartermaster:stack_used:ratio{job="quartermaster",cluster="c1",stack="enterprise"}', value: 0.95 }
    alert_rule_test:
      - eval_time: 8m
        alertname: StackNearQuota
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise }
            exp_annotations: { summary: Stack enterprise has used 95% of today's quota, runbook_url: docs/reference/alerts.md#stacknearquota }
      - { eval_time: 8m, alertname: StackOverQuota }
      - { eval_time: 20m, alertname: StackNearQuota }
      - eval_time: 20m
        alertname: StackOverQuota
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, stack: enterprise }
            exp_annotations: { summary: Stack enterprise is 10B over today's quota, runbook_url: docs/reference/alerts.md#stackoverquota }
      - { eval_time: 20m, alertname: ProjectionsDisagree }
  # After its licenses have ended, a stack has a quota of 0: all use is over it, and no use is not.
  - name: a stack without quota
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_stack_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="ended"}', values: '5368709120x20' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="ended"}', values: '0x20' }
      - { series: 'quartermaster_stack_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="unused"}', values: '0x20' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="unused"}', values: '0x20' }
    alert_rule_test:
      - { eval_time: 10m, alertname: StackNearQuota }
      - eval_time: 10m
        alertname: StackOverQuota
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, stack: ended }
            exp_annotations: { summary: Stack ended is 5GiB over today's quota, runbook_url: docs/reference/alerts.md#stackoverquota }
  # n3 was cut off before midnight. It still has yesterday's use, a license that was removed since, and silent slaves.
  - name: the old state of a node that was cut off
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x90' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n3"}', values: '0x90' }
      - { series: 'quartermaster_stack_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise"}', values: '5x90' }
      - { series: 'quartermaster_stack_used_bytes{job="quartermaster",cluster="c1",instance="n3",stack="enterprise"}', values: '95x90' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise"}', values: '100x90' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="c1",instance="n3",stack="enterprise"}', values: '90x90' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web"}', values: '5x90' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n3",stack="enterprise",pool="web"}', values: '95x90' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web"}', values: '50x90' }
      - { series: 'quartermaster_license_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n3",license="removed",stack="enterprise"}', values: '60x90' }
      - { series: 'quartermaster_slaves{job="quartermaster",cluster="c1",instance="n1",state="silent"}', values: '0x90' }
      - { series: 'quartermaster_slaves{job="quartermaster",cluster="c1",instance="n3",state="silent"}', values: '4x90' }
      - { series: 'quartermaster_slave_silent{job="quartermaster",cluster="c1",instance="n3",pool="web",slave="web-1",slave_name="web-1"}', values: '1x90' }
      - { series: 'up{job="quartermaster",cluster="c1",instance="n1"}', values: '1x90' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 80m }
  - name: without a majority, the last known state counts
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x10 0x30' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x10 0x30' }
      - { series: 'quartermaster_stack_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise"}', values: '95x40' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise"}', values: '100x40' }
      - { series: 'quartermaster_slaves{job="quartermaster",cluster="c1",instance="n1",state="silent"}', values: '0x12 4x30' }
      - { series: 'quartermaster_slave_silent{job="quartermaster",cluster="c1",instance="n1",pool="web",slave="web-1",slave_name="web-1"}', values: '_x13 1x30' }
    alert_rule_test:
      - eval_time: 30m
        alertname: StackNearQuota
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise }
            exp_annotations: { summary: Stack enterprise has used 95% of today's quota, runbook_url: docs/reference/alerts.md#stacknearquota }
      - { eval_time: 40m, alertname: SlavesSilent }
  # The pool `rest` gets what the others leave of the stack, which is nothing.
  - name: pools over their quota
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="full"}', values: '10x20' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="full"}', values: '10x20' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="over"}', values: '12x20' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="over"}', values: '10x20' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="rest"}', values: '3x20' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="rest"}', values: '0x20' }
    promql_expr_test:
      - expr: quartermaster:pool_used:ratio
        eval_time: 5m
        exp_samples:
          - { labels: 'quartermaster:pool_used:ratio{job="quartermaster",cluster="c1",stack="enterprise",pool="full"}', value: 1 }
          - { labels: 'quartermaster:pool_used:ratio{job="quartermaster",cluster="c1",stack="enterprise",pool="over"}', value: 1.2 }
    alert_rule_test:
      - eval_time: 10m
        alertname: PoolOverQuota
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise, pool: over }
            exp_annotations: { summary: Pool over is 2B over today's quota, runbook_url: docs/reference/alerts.md#pooloverquota }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise, pool: rest }
            exp_annotations: { summary: Pool rest is 3B over today's quota, runbook_url: docs/reference/alerts.md#pooloverquota }
  # Midnight is at minute 20. The pool `live` exceeds its quota before that, and `script` reports its excess at minute 30.
  # So does `again`, whose live alert fired on the day before. The stack is only over its quota with those late reports.
  - name: an overage that is reported after its day
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x60' }
      - { series: 'quartermaster_day_rollover_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1"}', values: '86400x9 172800x9 259200x40' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="script",owner="db-team"}', values: '1x60' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="live"}', values: '0x9 12x9 0x40' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="live"}', values: '10x60' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="again"}', values: '12x9 0x50' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="again"}', values: '10x60' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="script"}', values: '0x60' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="script"}', values: '10x60' }
      - { series: 'quartermaster_overage_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="live"}', values: '_x20 2x30' }
      - { series: 'quartermaster_overage_day_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="live"}', values: '_x20 172800x30' }
      - { series: 'quartermaster_overage_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="again"}', values: '_x30 3x30' }
      - { series: 'quartermaster_overage_day_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="again"}', values: '_x30 172800x30' }
      - { series: 'quartermaster_overage_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="script"}', values: '_x30 5x30' }
      - { series: 'quartermaster_overage_day_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="script"}', values: '_x30 172800x30' }
      - { series: 'quartermaster_overage_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise"}', values: '_x30 7x30' }
      - { series: 'quartermaster_overage_day_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",stack="enterprise"}', values: '_x30 172800x30' }
    alert_rule_test:
      - { eval_time: 29m, alertname: QuotaWasExceeded }
      - eval_time: 40m
        alertname: QuotaWasExceeded
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise }
            exp_annotations: { summary: Stack enterprise was 7B over its quota on a day that has ended, runbook_url: docs/reference/alerts.md#quotawasexceeded }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise, pool: again }
            exp_annotations: { summary: Pool again was 3B over its quota on a day that has ended, runbook_url: docs/reference/alerts.md#quotawasexceeded }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise, pool: script, owner: db-team }
            exp_annotations: { summary: Pool script was 5B over its quota on a day that has ended, runbook_url: docs/reference/alerts.md#quotawasexceeded }
  # In c1, n3 is partitioned and still exports an earlier owner, and the pool `rest` has none. The pool of the same name in
  # c2 has another owner, and its n2 runs a version without owners.
  - name: pool alerts name the owner
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n3"}', values: '0x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c2",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c2",instance="n2"}', values: '1x20' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web",owner="web-team"}', values: '1x20' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c1",instance="n2",stack="enterprise",pool="web",owner="web-team"}', values: '1x20' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c1",instance="n3",stack="enterprise",pool="web",owner="former"}', values: '1x20' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="rest"}', values: '1x20' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c2",instance="n1",stack="enterprise",pool="web",owner="shop-team"}', values: '1x20' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web"}', values: '12x20' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web"}', values: '10x20' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n2",stack="enterprise",pool="web"}', values: '12x20' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n2",stack="enterprise",pool="web"}', values: '10x20' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="rest"}', values: '12x20' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="rest"}', values: '10x20' }
      - { series: 'quartermaster_pool_used_bytes{job="quartermaster",cluster="c2",instance="n2",stack="enterprise",pool="web"}', values: '12x20' }
      - { series: 'quartermaster_pool_quota_bytes{job="quartermaster",cluster="c2",instance="n2",stack="enterprise",pool="web"}', values: '10x20' }
      - { series: 'quartermaster_pool_warnings{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web"}', values: '4x20' }
      - { series: 'quartermaster_pool_warnings_limit{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web"}', values: '5x20' }
      - { series: 'quartermaster_pool_violation{job="quartermaster",cluster="c2",instance="n1",stack="enterprise",pool="web"}', values: '1x20' }
    alert_rule_test:
      - eval_time: 10m
        alertname: PoolOverQuota
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise, pool: web, owner: web-team }
            exp_annotations: { summary: Pool web is 2B over today's quota, runbook_url: docs/reference/alerts.md#pooloverquota }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise, pool: rest }
            exp_annotations: { summary: Pool rest is 2B over today's quota, runbook_url: docs/reference/alerts.md#pooloverquota }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c2, stack: enterprise, pool: web, owner: shop-team }
            exp_annotations: { summary: Pool web is 2B over today's quota, runbook_url: docs/reference/alerts.md#pooloverquota }
      - eval_time: 10m
        alertname: PoolWarningsNearLimit
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise, pool: web, owner: web-team }
            exp_annotations: { summary: "Pool web has 4 warnings; one more will cause a violation", runbook_url: docs/reference/alerts.md#poolwarningsnearlimit }
      - eval_time: 10m
        alertname: PoolInViolation
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c2, stack: enterprise, pool: web, owner: shop-team }
            exp_annotations: { summary: Pool web is in violation, runbook_url: docs/reference/alerts.md#poolinviolation }
  - name: nodes that disagree about the owner cause one alert
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x20' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web",owner="new"}', values: '1x20' }
      - { series: 'quartermaster_pool_info{job="quartermaster",cluster="c1",instance="n2",stack="enterprise",pool="web",owner="former"}', values: '1x20' }
      - { series: 'quartermaster_pool_violation{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="web"}', values: '1x20' }
    promql_expr_test:
      - expr: count(ALERTS{alertname="PoolInViolation",owner!=""})
        eval_time: 10m
        exp_samples: [{ labels: '{}', value: 1 }]
  # A limit of 0 is never enforced, and with a limit of 1 there is no warning before the violation.
  - name: warnings and violations
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_pool_warnings{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="three"}', values: '3x20' }
      - { series: 'quartermaster_pool_warnings_limit{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="three"}', values: '5x20' }
      - { series: 'quartermaster_pool_violation{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="three"}', values: '0x20' }
      - { series: 'quartermaster_pool_warnings{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="four"}', values: '4x20' }
      - { series: 'quartermaster_pool_warnings_limit{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="four"}', values: '5x20' }
      - { series: 'quartermaster_pool_violation{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="four"}', values: '0x20' }
      - { series: 'quartermaster_pool_warnings{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="five"}', values: '5x20' }
      - { series: 'quartermaster_pool_warnings_limit{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="five"}', values: '5x20' }
      - { series: 'quartermaster_pool_violation{job="quartermaster",cluster="c1",instance="n1",stack="enterprise",pool="five"}', values: '1x20' }
      - { series: 'quartermaster_pool_warnings{job="quartermaster",cluster="c1",instance="n1",stack="free",pool="never"}', values: '0x20' }
      - { series: 'quartermaster_pool_warnings_limit{job="quartermaster",cluster="c1",instance="n1",stack="free",pool="never"}', values: '0x20' }
      - { series: 'quartermaster_pool_warnings{job="quartermaster",cluster="c1",instance="n1",stack="strict",pool="once"}', values: '0x20' }
      - { series: 'quartermaster_pool_warnings_limit{job="quartermaster",cluster="c1",instance="n1",stack="strict",pool="once"}', values: '1x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: PoolWarningsNearLimit
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: enterprise, pool: four }
            exp_annotations: { summary: "Pool four has 4 warnings; one more will cause a violation", runbook_url: docs/reference/alerts.md#poolwarningsnearlimit }
      - eval_time: 15m
        alertname: PoolInViolation
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, stack: enterprise, pool: five }
            exp_annotations: { summary: Pool five is in violation, runbook_url: docs/reference/alerts.md#poolinviolation }
  - name: seats in use
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_seats_in_use{job="quartermaster",cluster="c1",instance="n1",product="review"}', values: '9x40' }
      - { series: 'quartermaster_seats_limit{job="quartermaster",cluster="c1",instance="n1",product="review"}', values: '10x40' }
      - { series: 'quartermaster_seats_in_use{job="quartermaster",cluster="c1",instance="n1",product="search"}', values: '8x40' }
      - { series: 'quartermaster_seats_limit{job="quartermaster",cluster="c1",instance="n1",product="search"}', values: '10x40' }
      - { series: 'quartermaster_seats_in_use{job="quartermaster",cluster="c1",instance="n1",product="sim"}', values: '65x40' }
      - { series: 'quartermaster_seats_outside{job="quartermaster",cluster="c1",instance="n1",product="sim"}', values: '35x40' }
      - { series: 'quartermaster_seats_limit{job="quartermaster",cluster="c1",instance="n1",product="sim"}', values: '100x40' }
    alert_rule_test:
      - eval_time: 30m
        alertname: SeatsNearlyGone
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, product: review }
            exp_annotations: { summary: 90% of the review seats are unavailable, runbook_url: docs/reference/alerts.md#seatsnearlygone }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, product: sim }
            exp_annotations: { summary: 100% of the sim seats are unavailable, runbook_url: docs/reference/alerts.md#seatsnearlygone }
  - name: unused seats that no job can get
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_seats_limit{job="quartermaster",cluster="c1",instance="n1",product="no_workers"}', values: '10x40' }
      - { series: 'quartermaster_seats_available{job="quartermaster",cluster="c1",instance="n1",product="no_workers"}', values: '0x40' }
      - { series: 'quartermaster_seats_in_use{job="quartermaster",cluster="c1",instance="n1",product="no_workers"}', values: '4x40' }
      - { series: 'quartermaster_seats_limit{job="quartermaster",cluster="c1",instance="n1",product="reserved"}', values: '10x40' }
      - { series: 'quartermaster_seats_available{job="quartermaster",cluster="c1",instance="n1",product="reserved"}', values: '0x40' }
      - { series: 'quartermaster_seats_in_use{job="quartermaster",cluster="c1",instance="n1",product="reserved"}', values: '0x40' }
      - { series: 'quartermaster_seats_kept{job="quartermaster",cluster="c1",instance="n1",product="reserved"}', values: '10x40' }
      - { series: 'quartermaster_seats_waiting{job="quartermaster",cluster="c1",instance="n1",product="reserved"}', values: '0x40' }
      - { series: 'quartermaster_seats_limit{job="quartermaster",cluster="c1",instance="n1",product="queued"}', values: '10x40' }
      - { series: 'quartermaster_seats_available{job="quartermaster",cluster="c1",instance="n1",product="queued"}', values: '0x40' }
      - { series: 'quartermaster_seats_in_use{job="quartermaster",cluster="c1",instance="n1",product="queued"}', values: '0x40' }
      - { series: 'quartermaster_seats_kept{job="quartermaster",cluster="c1",instance="n1",product="queued"}', values: '10x40' }
      - { series: 'quartermaster_seats_waiting{job="quartermaster",cluster="c1",instance="n1",product="queued"}', values: '1x40' }
      - { series: 'quartermaster_seats_limit{job="quartermaster",cluster="c1",instance="n1",product="stale"}', values: '10x40' }
      - { series: 'quartermaster_seats_available{job="quartermaster",cluster="c1",instance="n1",product="stale"}', values: '0x40' }
      - { series: 'quartermaster_seats_in_use{job="quartermaster",cluster="c1",instance="n1",product="stale"}', values: '0x40' }
      - { series: 'quartermaster_seats_reading_stale{job="quartermaster",cluster="c1",instance="n1",product="stale"}', values: '1x40' }
    alert_rule_test:
      - eval_time: 30m
        alertname: SeatsNearlyGone
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, product: no_workers }
            exp_annotations: { summary: 100% of the no_workers seats are unavailable, runbook_url: docs/reference/alerts.md#seatsnearlygone }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, product: queued }
            exp_annotations: { summary: 100% of the queued seats are unavailable, runbook_url: docs/reference/alerts.md#seatsnearlygone }
  # What a rule of the seat type forbids needs no more seats.
  - name: denied logins
    interval: 1m
    input_series:
      - { series: 'quartermaster_seat_denials_total{job="quartermaster",cluster="c1",instance="n1",product="enterprise-workstation",reason="no_seats"}', values: '0x5 0+1x30' }
      - { series: 'quartermaster_seat_denials_total{job="quartermaster",cluster="c1",instance="n1",product="enterprise-workstation",reason="rules"}', values: '0+5x40' }
    alert_rule_test:
      - { eval_time: 5m, alertname: SeatCheckoutsDenied }
      - eval_time: 30m
        alertname: SeatCheckoutsDenied
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, product: enterprise-workstation, reason: no_seats }
            exp_annotations: { summary: 15 checkouts of enterprise-workstation seats were denied (no_seats) in the last 15 minutes, runbook_url: docs/reference/alerts.md#seatcheckoutsdenied }
  - name: every node counts the same denials
    interval: 1m
    input_series:
      - { series: 'quartermaster_seat_denials_total{job="quartermaster",cluster="c1",instance="n1",product="review",reason="unserved"}', values: '0+1x40' }
      - { series: 'quartermaster_seat_denials_total{job="quartermaster",cluster="c1",instance="n2",product="review",reason="unserved"}', values: '0+1x40' }
      - { series: 'quartermaster_seat_denials_total{job="quartermaster",cluster="c1",instance="n1",product="review",reason="rules"}', values: '0+1x40' }
    alert_rule_test:
      - eval_time: 30m
        alertname: SeatCheckoutsDenied
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, product: review, reason: unserved }
            exp_annotations: { summary: 15 checkouts of review seats were denied (unserved) in the last 15 minutes, runbook_url: docs/reference/alerts.md#seatcheckoutsdenied }
  - name: a type with few seats needs a queue
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_seats_limit{job="quartermaster",cluster="c1",instance="n1",product="full"}', values: '1x40' }
      - { series: 'quartermaster_seats_in_use{job="quartermaster",cluster="c1",instance="n1",product="full"}', values: '1x40' }
      - { series: 'quartermaster_seats_waiting{job="quartermaster",cluster="c1",instance="n1",product="full"}', values: '0x40' }
      - { series: 'quartermaster_seats_limit{job="quartermaster",cluster="c1",instance="n1",product="queued"}', values: '1x40' }
      - { series: 'quartermaster_seats_in_use{job="quartermaster",cluster="c1",instance="n1",product="queued"}', values: '1x40' }
      - { series: 'quartermaster_seats_waiting{job="quartermaster",cluster="c1",instance="n1",product="queued"}', values: '1x40' }
    alert_rule_test:
      - eval_time: 30m
        alertname: SeatsNearlyGone
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, product: queued }
            exp_annotations: { summary: 100% of the queued seats are unavailable, runbook_url: docs/reference/alerts.md#seatsnearlygone }
  - name: a slave has one alert although every node exports it
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x40' }
      - { series: 'quartermaster_slaves{job="quartermaster",cluster="c1",instance="n1",state="silent"}', values: '1x40' }
      - { series: 'quartermaster_slave_silent{job="quartermaster",cluster="c1",instance="n1",pool="web",slave="4F2C",slave_name="idx-1"}', values: '1x40' }
      - { series: 'quartermaster_slave_silent{job="quartermaster",cluster="c1",instance="n2",pool="web",slave="4F2C",slave_name="idx-1"}', values: '1x40' }
      - { series: 'quartermaster_slave_missing_data{job="quartermaster",cluster="c1",instance="n1",pool="web",slave="4F2C",reason="gap",slave_name="idx-1"}', values: '1x40' }
      - { series: 'quartermaster_slave_missing_data{job="quartermaster",cluster="c1",instance="n2",pool="web",slave="4F2C",reason="gap",slave_name="idx-1"}', values: '1x40' }
    alert_rule_test:
      - eval_time: 35m
        alertname: SlavesSilent
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, pool: web, slave: 4F2C, slave_name: idx-1 }
            exp_annotations: { summary: Slave idx-1 (id 4F2C) has stopped reporting, description: "Silent slaves in all pools: 1.", runbook_url: docs/reference/alerts.md#slavessilent }
      - eval_time: 35m
        alertname: UsageDataMissing
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, pool: web, slave: 4F2C, slave_name: idx-1, reason: gap }
            exp_annotations: { summary: "Slave idx-1 (id 4F2C) lacks usage data (gap)", description: "Its pool's bill may be too low. Run `quartermaster status` to see the days and the cause.", runbook_url: docs/reference/alerts.md#usagedatamissing }
  - name: slaves that are silent or in no pool
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="bad",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_slaves{job="quartermaster",cluster="bad",instance="n1",state="silent"}', values: '41x40' }
      - { series: 'quartermaster_slave_silent{job="quartermaster",cluster="bad",instance="n1",pool="web",slave="web-1",slave_name="web-1"}', values: '1x40' }
      - { series: 'quartermaster_slaves{job="quartermaster",cluster="bad",instance="n1",state="orphan"}', values: '3x40' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="good",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_slaves{job="quartermaster",cluster="good",instance="n1",state="active"}', values: '5x40' }
      - { series: 'quartermaster_slaves{job="quartermaster",cluster="good",instance="n1",state="silent"}', values: '0x40' }
      - { series: 'quartermaster_slaves{job="quartermaster",cluster="good",instance="n1",state="orphan"}', values: '0x40' }
    alert_rule_test:
      - eval_time: 30m
        alertname: SlavesSilent
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad, pool: web, slave: web-1, slave_name: web-1 }
            exp_annotations: { summary: Slave web-1 has stopped reporting, description: "Silent slaves in all pools: 41.", runbook_url: docs/reference/alerts.md#slavessilent }
      - eval_time: 30m
        alertname: SlavesOrphaned
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad }
            exp_annotations: { summary: 3 slaves do not belong to any pool, runbook_url: docs/reference/alerts.md#slavesorphaned }
  # When clocks are set back, a day has 25 hours, and after a change from UTC to New York, 29. A node that was cut off stays
  # on its old day.
  - name: the license day
    interval: 1m
    input_series:
      - { series: 'quartermaster_day_ends_timestamp_seconds{job="quartermaster",cluster="good",instance="n1"}', values: '-1800x40' }
      - { series: 'quartermaster_day_rollover_timestamp_seconds{job="quartermaster",cluster="new-york",instance="n1"}', values: '-100800x40' }
      - { series: 'quartermaster_day_ends_timestamp_seconds{job="quartermaster",cluster="new-york",instance="n1"}', values: '3600x40' }
      - { series: 'quartermaster_day_ends_timestamp_seconds{job="quartermaster",cluster="new-york",instance="n2"}', values: '-900000x40' }
      - { series: 'quartermaster_day_rollover_timestamp_seconds{job="quartermaster",cluster="overdue",instance="n1"}', values: '-93600x40' }
      - { series: 'quartermaster_day_ends_timestamp_seconds{job="quartermaster",cluster="overdue",instance="n1"}', values: '-7200x40' }
    alert_rule_test:
      - eval_time: 30m
        alertname: DayRolloverMissed
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: overdue }
            exp_annotations: { summary: The license day should have ended 2h 30m 0s ago, runbook_url: docs/reference/alerts.md#dayrollovermissed }
  # A node's own labels `cluster` and `bdb` are Redis Enterprise's; Prometheus keeps them as exported_cluster and bdb.
  - name: shards in use of what the license allows
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x10' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x10' }
      - { series: 'bdb_shards_used{job="quartermaster",cluster="c1",exported_cluster="eu-1",instance="n1",bdb="all",shard_type="ram"}', values: '3x10' }
      - { series: 'bdb_shards_used{job="quartermaster",cluster="c1",exported_cluster="eu-1",instance="n2",bdb="all",shard_type="ram"}', values: '3x10' }
      - { series: 'license_shards_limit{job="quartermaster",cluster="c1",exported_cluster="eu-1",instance="n1",shard_type="ram"}', values: '4x10' }
      - { series: 'license_shards_limit{job="quartermaster",cluster="c1",exported_cluster="eu-1",instance="n2",shard_type="ram"}', values: '4x10' }
      - { series: 'license_shards_limit{job="quartermaster",cluster="c1",exported_cluster="eu-1",instance="n1",shard_type="flash"}', values: '0x10' }
    promql_expr_test:
      - expr: quartermaster:shards_in_use:ratio
        eval_time: 5m
        exp_samples:
          - { labels: 'quartermaster:shards_in_use:ratio{job="quartermaster",cluster="c1",shard_type="ram"}', value: 0.75 }

  # Cluster.
  - name: one of three members stops, then a second
    interval: 1m
    input_series:
      - { series: 'up{job="quartermaster",cluster="c1",instance="n1"}', values: '1x60' }
      - { series: 'up{job="quartermaster",cluster="c1",instance="n2"}', values: '1x5 0x60' }
      - { series: 'up{job="quartermaster",cluster="c1",instance="n3"}', values: '1x30 0x60' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",cluster="c1",instance="n1"}', values: '3x60' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x30 0x60' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x5 stale' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n3"}', values: '1x30 stale' }
    alert_rule_test:
      - { eval_time: 4m, alertname: NoFaultToleranceLeft }
      - eval_time: 20m
        alertname: NoFaultToleranceLeft
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1 }
            exp_annotations: { summary: The cluster cannot tolerate another node failure, runbook_url: docs/reference/alerts.md#nofaulttoleranceleft }
      - { eval_time: 15m, alertname: MemberDown }
      - eval_time: 20m
        alertname: MemberDown
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, instance: n2 }
            exp_annotations: { summary: "n2 is down or keeps restarting", runbook_url: docs/reference/alerts.md#memberdown }
      - { eval_time: 20m, alertname: InsufficientMembers }
      - { eval_time: 20m, alertname: NoLeader }
      - eval_time: 40m
        alertname: InsufficientMembers
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1 }
            exp_annotations: { summary: "At least half of the members cannot be scraped (1 up)", runbook_url: docs/reference/alerts.md#insufficientmembers }
      - eval_time: 40m
        alertname: NoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1 }
            exp_annotations: { summary: "The cluster has no leader and cannot accept writes", runbook_url: docs/reference/alerts.md#noleader }
  - name: all members are down
    interval: 1m
    input_series:
      - { series: 'up{job="quartermaster",cluster="bad",instance="n1"}', values: '1x5 0x20' }
      - { series: 'up{job="quartermaster",cluster="bad",instance="n2"}', values: '1x5 0x20' }
      - { series: 'up{job="quartermaster",cluster="bad",instance="n3"}', values: '1x5 0x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="bad",instance="n1"}', values: '1x5 stale' }
      - { series: 'up{job="quartermaster",cluster="good",instance="n1"}', values: '1x25' }
    alert_rule_test:
      - { eval_time: 5m, alertname: InsufficientMembers }
      - eval_time: 20m
        alertname: InsufficientMembers
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: bad }
            exp_annotations: { summary: "At least half of the members cannot be scraped (0 up)", runbook_url: docs/reference/alerts.md#insufficientmembers }
      - eval_time: 20m
        alertname: MemberDown
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad, instance: n1 }
            exp_annotations: { summary: "n1 is down or keeps restarting", runbook_url: docs/reference/alerts.md#memberdown }
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad, instance: n2 }
            exp_annotations: { summary: "n2 is down or keeps restarting", runbook_url: docs/reference/alerts.md#memberdown }
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad, instance: n3 }
            exp_annotations: { summary: "n3 is down or keeps restarting", runbook_url: docs/reference/alerts.md#memberdown }
  # A service discovery may drop nodes that are down.
  - name: Prometheus has no member to scrape
    interval: 1m
    input_series:
      - { series: 'up{job="other",instance="m1"}', values: '1x10' }
    alert_rule_test:
      - eval_time: 10m
        alertname: InsufficientMembers
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster }
            exp_annotations: { summary: "At least half of the members cannot be scraped (0 up)", runbook_url: docs/reference/alerts.md#insufficientmembers }
  - name: one of five pods is pending, and therefore not a target
    interval: 1m
    input_series:
      - { series: 'up{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-0",instance="10.0.0.0:8091"}', values: '1x30' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-0",instance="10.0.0.0:8091"}', values: '5x30' }
      - { series: 'up{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-1",instance="10.0.0.1:8091"}', values: '1x30' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-1",instance="10.0.0.1:8091"}', values: '5x30' }
      - { series: 'up{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-2",instance="10.0.0.2:8091"}', values: '1x30' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-2",instance="10.0.0.2:8091"}', values: '5x30' }
      - { series: 'up{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-3",instance="10.0.0.3:8091"}', values: '1x30' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-3",instance="10.0.0.3:8091"}', values: '5x30' }
      - { series: 'up{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-5",instance="10.0.0.5:8091"}', values: '1x30' }
      - { series: 'quartermaster_raft_state{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-5",instance="10.0.0.5:8091",state="learner"}', values: '1x30' }
    alert_rule_test:
      - { eval_time: 8m, alertname: MemberDown }
      - eval_time: 12m
        alertname: MemberDown
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, namespace: prod, service: qm-peers }
            exp_annotations: { summary: Prometheus has no target for 1 of the voters, runbook_url: docs/reference/alerts.md#memberdown }
      - { eval_time: 12m, alertname: InsufficientMembers }
  - name: a release that starts to set the cluster label has not lost its targets
    interval: 1m
    input_series:
      - { series: 'up{job="quartermaster",namespace="prod",service="qm-peers",pod="qm-0",instance="10.0.0.0:8091"}', values: '1x5 stale' }
      - { series: 'up{job="quartermaster",cluster="eu-1",namespace="prod",service="qm-peers",pod="qm-0",instance="qm-0"}', values: '_x6 1x20' }
    alert_rule_test:
      - { eval_time: 20m, alertname: InsufficientMembers }
  # The only voter of `good` has lost its standby. In `bad`, the standby is up, but cannot stand in for two of three voters.
  # In `lost`, nothing else is left.
  - name: a standby does not count as a member
    interval: 1m
    input_series:
      - { series: 'up{job="quartermaster",cluster="good",instance="n1"}', values: '1x10' }
      - { series: 'up{job="quartermaster",cluster="good",instance="s1"}', values: '0x10' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",cluster="good",instance="n1"}', values: '1x10' }
      - { series: 'quartermaster_standby_up{job="quartermaster",cluster="good",instance="n1",name="s1"}', values: '0x10' }
      - { series: 'up{job="quartermaster",cluster="bad",instance="n1"}', values: '1x10' }
      - { series: 'up{job="quartermaster",cluster="bad",instance="n2"}', values: '0x10' }
      - { series: 'up{job="quartermaster",cluster="bad",instance="n3"}', values: '0x10' }
      - { series: 'up{job="quartermaster",cluster="bad",instance="s1"}', values: '1x10' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",cluster="bad",instance="s1"}', values: '3x10' }
      - { series: 'quartermaster_standby_up{job="quartermaster",cluster="bad",instance="s1",name="s1"}', values: '1x10' }
      - { series: 'quartermaster_raft_state{job="quartermaster",cluster="bad",instance="s1",state="learner"}', values: '1x10' }
      - { series: 'up{job="quartermaster",cluster="lost",instance="n1"}', values: '0x10' }
      - { series: 'up{job="quartermaster",cluster="lost",instance="s1"}', values: '1x10' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",cluster="lost",instance="s1"}', values: '1x10' }
      - { series: 'quartermaster_standby_up{job="quartermaster",cluster="lost",instance="s1",name="s1"}', values: '1x10' }
      - { series: 'quartermaster_raft_state{job="quartermaster",cluster="lost",instance="s1",state="learner"}', values: '1x10' }
    alert_rule_test:
      - eval_time: 5m
        alertname: InsufficientMembers
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: bad }
            exp_annotations: { summary: At least half of the members cannot be scraped (1 up), runbook_url: docs/reference/alerts.md#insufficientmembers }
          - exp_labels: { severity: critical, job: quartermaster, cluster: lost }
            exp_annotations: { summary: At least half of the members cannot be scraped (0 up), runbook_url: docs/reference/alerts.md#insufficientmembers }
  - name: half of four members are down, two of five
    interval: 1m
    input_series:
      - { series: 'up{job="quartermaster",cluster="bad",instance="n1"}', values: '1x10' }
      - { series: 'up{job="quartermaster",cluster="bad",instance="n2"}', values: '1x10' }
      - { series: 'up{job="quartermaster",cluster="bad",instance="n3"}', values: '0x10' }
      - { series: 'up{job="quartermaster",cluster="bad",instance="n4"}', values: '0x10' }
      - { series: 'up{job="quartermaster",cluster="good",instance="n1"}', values: '1x10' }
      - { series: 'up{job="quartermaster",cluster="good",instance="n2"}', values: '1x10' }
      - { series: 'up{job="quartermaster",cluster="good",instance="n3"}', values: '1x10' }
      - { series: 'up{job="quartermaster",cluster="good",instance="n4"}', values: '0x10' }
      - { series: 'up{job="quartermaster",cluster="good",instance="n5"}', values: '0x10' }
    alert_rule_test:
      - eval_time: 10m
        alertname: InsufficientMembers
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: bad }
            exp_annotations: { summary: "At least half of the members cannot be scraped (2 up)", runbook_url: docs/reference/alerts.md#insufficientmembers }
  # n1 ends every five minutes and is up again at the next scrape. n2 was restarted twice.
  - name: a member that restarts again and again
    interval: 1m
    input_series:
      - { series: 'up{job="quartermaster",cluster="c1",instance="n1"}', values: '1x40' }
      - { series: 'up{job="quartermaster",cluster="c1",instance="n2"}', values: '1x40' }
      - { series: 'process_start_time_seconds{job="quartermaster",cluster="c1",instance="n1"}', values: '0x5 300x5 600x5 900x5 1200x5 1500x5 1800x5' }
      - { series: 'process_start_time_seconds{job="quartermaster",cluster="c1",instance="n2"}', values: '0x5 300x5 600x30' }
    alert_rule_test:
      - eval_time: 35m
        alertname: MemberDown
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, instance: n1 }
            exp_annotations: { summary: "n1 is down or keeps restarting", runbook_url: docs/reference/alerts.md#memberdown }
  # All processes run, but the network between them is gone: at first for n3, then for all.
  - name: members that cannot reach each other
    interval: 1m
    input_series:
      - { series: 'up{job="quartermaster",cluster="c1",instance="n1"}', values: '1x60' }
      - { series: 'up{job="quartermaster",cluster="c1",instance="n2"}', values: '1x60' }
      - { series: 'up{job="quartermaster",cluster="c1",instance="n3"}', values: '1x60' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",cluster="c1",instance="n1"}', values: '3x60' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x30 0x30' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x30 0x30' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n3"}', values: '1x5 0x55' }
      - { series: 'quartermaster_healthcheck{job="quartermaster",cluster="c1",instance="n1",type="readyz",name="state"}', values: '1x60' }
      - { series: 'quartermaster_healthcheck{job="quartermaster",cluster="c1",instance="n3",type="readyz",name="raft_leader"}', values: '1x5 0x55' }
      - { series: 'quartermaster_healthcheck{job="quartermaster",cluster="c1",instance="n3",type="readyz",name="state"}', values: '1x60' }
    alert_rule_test:
      - { eval_time: 4m, alertname: NoFaultToleranceLeft }
      - { eval_time: 10m, alertname: MemberNotReady }
      - eval_time: 20m
        alertname: MemberNotReady
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, instance: n3 }
            exp_annotations: { summary: "n3 is running but not ready", runbook_url: docs/reference/alerts.md#membernotready }
      - eval_time: 20m
        alertname: NoFaultToleranceLeft
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1 }
            exp_annotations: { summary: The cluster cannot tolerate another node failure, runbook_url: docs/reference/alerts.md#nofaulttoleranceleft }
      - { eval_time: 20m, alertname: NoLeader }
      - eval_time: 33m
        alertname: NoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1 }
            exp_annotations: { summary: "The cluster has no leader and cannot accept writes", runbook_url: docs/reference/alerts.md#noleader }
      - { eval_time: 40m, alertname: InsufficientMembers }
  # Three voters and a learner survive the loss of a voter. Of `bad`, a voter is down, and the learner cannot replace it.
  # A cluster of one never had any tolerance. n9 was removed when there were five voters, and knows nothing else.
  - name: learners and removed nodes are no reserve
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_voters{job="quartermaster",cluster="good",instance="n1"}', values: '3x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="good",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="good",instance="n2"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="good",instance="n3"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="good",instance="n9"}', values: '0x20' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",cluster="good",instance="n9"}', values: '5x20' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",cluster="bad",instance="n1"}', values: '3x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="bad",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="bad",instance="n2"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="bad",instance="n4"}', values: '1x20' }
      - { series: 'quartermaster_raft_state{job="quartermaster",cluster="bad",instance="n2",state="learner"}', values: '0x20' }
      - { series: 'quartermaster_raft_state{job="quartermaster",cluster="bad",instance="n4",state="learner"}', values: '1x20' }
      - { series: 'quartermaster_raft_voters{job="quartermaster",cluster="one",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="one",instance="n1"}', values: '1x20' }
    alert_rule_test:
      - eval_time: 10m
        alertname: NoFaultToleranceLeft
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad }
            exp_annotations: { summary: The cluster cannot tolerate another node failure, runbook_url: docs/reference/alerts.md#nofaulttoleranceleft }
  - name: leaders
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="bad",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="bad",instance="n2"}', values: '1x40' }
      - { series: 'quartermaster_raft_leader_changes_total{job="quartermaster",cluster="bad",instance="n1"}', values: '0+1x40' }
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="good",instance="n1"}', values: '1x10 0x30' }
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="good",instance="n2"}', values: '0x10 1x30' }
      - { series: 'quartermaster_raft_leader_changes_total{job="quartermaster",cluster="good",instance="n1"}', values: '0x10 1x10 2x20' }
    alert_rule_test:
      - eval_time: 30m
        alertname: TwoLeaders
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad }
            exp_annotations: { summary: 2 nodes claim to be the leader, runbook_url: docs/reference/alerts.md#twoleaders }
      - eval_time: 30m
        alertname: LeaderChangesOften
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad }
            exp_annotations: { summary: The leader changed 15 times in the last 15 minutes, runbook_url: docs/reference/alerts.md#leaderchangesoften }
  # In `bad`, the old site serves beside a rescued standby. `cut` is one cluster with a leader that is cut off. `good` was
  # restored on the same machine, and has a new node that has not loaded a state yet.
  - name: several cluster ids
    interval: 1m
    input_series:
      - { series: 'quartermaster_node_info{job="quartermaster",cluster="bad",instance="n1",cluster_id="old"}', values: '1x20' }
      - { series: 'quartermaster_node_info{job="quartermaster",cluster="bad",instance="n2",cluster_id="old"}', values: '1x20' }
      - { series: 'quartermaster_node_info{job="quartermaster",cluster="bad",instance="s1",cluster_id="new"}', values: '1x20' }
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="bad",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="bad",instance="s1"}', values: '1x20' }
      - { series: 'quartermaster_node_info{job="quartermaster",cluster="cut",instance="n1",cluster_id="one"}', values: '1x20' }
      - { series: 'quartermaster_node_info{job="quartermaster",cluster="cut",instance="n2",cluster_id="one"}', values: '1x20' }
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="cut",instance="n1"}', values: '1x20' }
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="cut",instance="n2"}', values: '1x20' }
      - { series: 'quartermaster_node_info{job="quartermaster",cluster="good",instance="n1",cluster_id="old"}', values: '1x6 stale' }
      - { series: 'quartermaster_node_info{job="quartermaster",cluster="good",instance="n1",cluster_id="new"}', values: '_x7 1x13' }
      - { series: 'quartermaster_node_info{job="quartermaster",cluster="good",instance="n2"}', values: '1x20' }
    alert_rule_test:
      - eval_time: 10m
        alertname: SeveralClusters
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: bad }
            exp_annotations: { summary: The nodes belong to 2 different clusters, runbook_url: docs/reference/alerts.md#severalclusters }
      - eval_time: 10m
        alertname: TwoLeaders
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: cut }
            exp_annotations: { summary: 2 nodes claim to be the leader, runbook_url: docs/reference/alerts.md#twoleaders }
  # Only the leader has these series, and only for members. In `good`, n1 led until a change; then n2 leads, whose peer 3 has
  # caught up, and peer 4 is removed.
  - name: only the leader knows who lags
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="good",instance="n1"}', values: '1x10 0x40' }
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="good",instance="n2"}', values: '0x10 1x40' }
      - { series: 'quartermaster_raft_peer_lag_entries{job="quartermaster",cluster="good",instance="n1",peer="3"}', values: '20000x5 stale' }
      - { series: 'quartermaster_raft_peer_lag_entries{job="quartermaster",cluster="good",instance="n2",peer="3"}', values: '_x10 0x40' }
      - { series: 'quartermaster_raft_peer_lag_entries{job="quartermaster",cluster="good",instance="n2",peer="4"}', values: '_x10 20000x5 stale' }
      - { series: 'quartermaster_raft_is_leader{job="quartermaster",cluster="bad",instance="n1"}', values: '1x50' }
      - { series: 'quartermaster_raft_peer_lag_entries{job="quartermaster",cluster="bad",instance="n1",peer="2"}', values: '9000x50' }
      - { series: 'quartermaster_raft_peer_lag_entries{job="quartermaster",cluster="bad",instance="n1",peer="3"}', values: '20000x50' }
    alert_rule_test:
      - eval_time: 40m
        alertname: FollowerLagging
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad, peer: "3" }
            exp_annotations: { summary: Peer 3 trails the leader by 20000 entries, runbook_url: docs/reference/alerts.md#followerlagging }
  # n1 hangs, n2 catches up after a long absence, n3 has nothing to do.
  - name: committed entries that are not applied
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_committed_index{job="quartermaster",cluster="c1",instance="n1"}', values: '1003x30' }
      - { series: 'quartermaster_raft_applied_index{job="quartermaster",cluster="c1",instance="n1"}', values: '1000x30' }
      - { series: 'quartermaster_raft_committed_index{job="quartermaster",cluster="c1",instance="n2"}', values: '900000x30' }
      - { series: 'quartermaster_raft_applied_index{job="quartermaster",cluster="c1",instance="n2"}', values: '0+5000x30' }
      - { series: 'quartermaster_raft_committed_index{job="quartermaster",cluster="c1",instance="n3"}', values: '1003x30' }
      - { series: 'quartermaster_raft_applied_index{job="quartermaster",cluster="c1",instance="n3"}', values: '1003x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: ApplyStuck
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, instance: n1 }
            exp_annotations: { summary: n1 is not applying committed log entries (3 behind), runbook_url: docs/reference/alerts.md#applystuck }
  # n2 lost many results at once, when its leader stopped.
  - name: proposals without a result
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_proposals_total{job="quartermaster",cluster="c1",instance="n1",result="failed"}', values: '0+60x40' }
      - { series: 'quartermaster_raft_proposals_total{job="quartermaster",cluster="c1",instance="n2",result="failed"}', values: '0x10 5000x30' }
      - { series: 'quartermaster_raft_proposals_total{job="quartermaster",cluster="c1",instance="n2",result="applied"}', values: '0+6000x40' }
    alert_rule_test:
      - eval_time: 26m
        alertname: ProposalsFailing
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, instance: n1 }
            exp_annotations: { summary: n1 has 1 failed proposals per second, runbook_url: docs/reference/alerts.md#proposalsfailing }
  # In `good`, n2 is cut off and does not know the newest license.
  - name: nodes that disagree
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="bad",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="bad",instance="n2"}', values: '1x40' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="bad",instance="n1",stack="enterprise"}', values: '100x40' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="bad",instance="n2",stack="enterprise"}', values: '100x5 120x30' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="good",instance="n1"}', values: '1x40' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="good",instance="n2"}', values: '0x40' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="good",instance="n1",stack="enterprise"}', values: '120x40' }
      - { series: 'quartermaster_stack_quota_bytes{job="quartermaster",cluster="good",instance="n2",stack="enterprise"}', values: '100x40' }
    alert_rule_test:
      - { eval_time: 5m, alertname: ProjectionsDisagree }
      - eval_time: 20m
        alertname: ProjectionsDisagree
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: bad, stack: enterprise }
            exp_annotations: { summary: The nodes report different quotas for stack enterprise, runbook_url: docs/reference/alerts.md#projectionsdisagree }
  - name: states that differ
    interval: 1m
    input_series:
      - { series: 'quartermaster_state_differs{job="quartermaster",cluster="bad",instance="n1"}', values: '0x5 1x15' }
      - { series: 'quartermaster_state_differs{job="quartermaster",cluster="bad",instance="n2"}', values: '0x20' }
      - { series: 'quartermaster_state_differs{job="quartermaster",cluster="good",instance="n1"}', values: '0x20' }
    alert_rule_test:
      - { eval_time: 5m, alertname: StatesDiffer }
      - eval_time: 6m
        alertname: StatesDiffer
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: bad }
            exp_annotations: { summary: The nodes' states differ at the same journal position, runbook_url: docs/reference/alerts.md#statesdiffer }
  # One wrong clock is far from all others, so every node reports the same distance.
  - name: clocks that differ give one alert
    interval: 1m
    input_series:
      - { series: 'quartermaster_clock_skew_seconds{job="quartermaster",cluster="bad",instance="n1"}', values: '9x20' }
      - { series: 'quartermaster_clock_skew_seconds{job="quartermaster",cluster="bad",instance="n2"}', values: '9x20' }
      - { series: 'quartermaster_clock_skew_seconds{job="quartermaster",cluster="good",instance="n1"}', values: '0.2x20' }
    alert_rule_test:
      - eval_time: 10m
        alertname: ClockSkew
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad }
            exp_annotations: { summary: The nodes' clocks differ by 9s, runbook_url: docs/reference/alerts.md#clockskew }
  - name: a cluster that serves although no majority of clocks agrees
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="bad",instance="n1"}', values: '1x9' }
      - { series: 'quartermaster_clocks_agree{job="quartermaster",cluster="bad",instance="n1"}', values: '0x9' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="good",instance="n1"}', values: '1x9' }
      - { series: 'quartermaster_clocks_agree{job="quartermaster",cluster="good",instance="n1"}', values: '1x9' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="alone",instance="n1"}', values: '0x9' }
      - { series: 'quartermaster_clocks_agree{job="quartermaster",cluster="alone",instance="n1"}', values: '0x9' }
    alert_rule_test:
      - eval_time: 5m
        alertname: ClocksDisagree
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: bad }
            exp_annotations: { summary: "Too few node clocks agree to confirm the cluster time", runbook_url: docs/reference/alerts.md#clocksdisagree }
  # One wrong clock of three is no matter for an administrator.
  - name: cluster time that is far from most clocks gives an alert
    interval: 1m
    input_series:
      - { series: 'quartermaster_cluster_time_ahead_seconds{job="quartermaster",cluster="bad",instance="n1"}', values: '172800x20' }
      - { series: 'quartermaster_cluster_time_ahead_seconds{job="quartermaster",cluster="good",instance="n1"}', values: '-172800x20' }
      - { series: 'quartermaster_cluster_time_ahead_seconds{job="quartermaster",cluster="good",instance="n2"}', values: '0x20' }
      - { series: 'quartermaster_cluster_time_ahead_seconds{job="quartermaster",cluster="good",instance="n3"}', values: '0x20' }
    alert_rule_test:
      - eval_time: 10m
        alertname: ClusterTimeWrong
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: bad }
            exp_annotations: { summary: "Cluster time differs from the nodes' clocks by 2d 0h 0m 0s", runbook_url: docs/reference/alerts.md#clustertimewrong }

  # Storage.
  # On n1 every sync takes over half a second, on n2 one in 200. n3 writes nothing.
  - name: log syncs
    interval: 1m
    input_series:
      - { series: 'quartermaster_log_fsync_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",le="0.5"}', values: '0x30' }
      - { series: 'quartermaster_log_fsync_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",le="2"}', values: '0+9x30' }
      - { series: 'quartermaster_log_fsync_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",le="+Inf"}', values: '0+9x30' }
      - { series: 'quartermaster_log_fsync_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n2",le="0.5"}', values: '0+995x30' }
      - { series: 'quartermaster_log_fsync_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n2",le="2"}', values: '0+1000x30' }
      - { series: 'quartermaster_log_fsync_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n2",le="+Inf"}', values: '0+1000x30' }
      - { series: 'quartermaster_log_fsync_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n3",le="0.5"}', values: '7x30' }
      - { series: 'quartermaster_log_fsync_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n3",le="2"}', values: '9x30' }
      - { series: 'quartermaster_log_fsync_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n3",le="+Inf"}', values: '9x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: FsyncSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, instance: n1 }
            exp_annotations: { summary: 99th percentile log fsync latency on n1 is 1.985s, runbook_url: docs/reference/alerts.md#fsyncslow }
  # n1's disk hangs from the start, n2's is slow, and n3's hangs once. n2 finds a damaged file after five minutes.
  - name: hanging disks and damaged files
    interval: 1m
    input_series:
      - { series: 'quartermaster_log_fsync_pending_seconds{job="quartermaster",cluster="c1",instance="n1"}', values: '0+60x10' }
      - { series: 'quartermaster_log_fsync_pending_seconds{job="quartermaster",cluster="c1",instance="n2"}', values: '0.5x10' }
      - { series: 'quartermaster_log_fsync_pending_seconds{job="quartermaster",cluster="c1",instance="n3"}', values: '0x4 9 0x5' }
      - { series: 'quartermaster_db_damaged_files{job="quartermaster",cluster="c1",instance="n1"}', values: '0x10' }
      - { series: 'quartermaster_db_damaged_files{job="quartermaster",cluster="c1",instance="n2"}', values: '0x4 1x5' }
    alert_rule_test:
      - eval_time: 5m
        alertname: DiskHangs
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, instance: n1 }
            exp_annotations: { summary: A log sync on n1 has been pending for 5m 0s, runbook_url: docs/reference/alerts.md#diskhangs }
      - eval_time: 5m
        alertname: FilesDamaged
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, instance: n2 }
            exp_annotations: { summary: "n2 has damaged files: 1", runbook_url: docs/reference/alerts.md#filesdamaged }
  # All disks have 100 GiB, but n3's has 4 GiB. n1 has plenty left, n2 less than a tenth, n3 less than 1 GiB.
  - name: free space
    interval: 1m
    input_series:
      - { series: 'quartermaster_data_dir_total_bytes{job="quartermaster",cluster="c1",instance="n1"}', values: '107374182400x30' }
      - { series: 'quartermaster_data_dir_free_bytes{job="quartermaster",cluster="c1",instance="n1"}', values: '11811160064x30' }
      - { series: 'quartermaster_data_dir_total_bytes{job="quartermaster",cluster="c1",instance="n2"}', values: '107374182400x30' }
      - { series: 'quartermaster_data_dir_free_bytes{job="quartermaster",cluster="c1",instance="n2"}', values: '9663676416x30' }
      - { series: 'quartermaster_data_dir_total_bytes{job="quartermaster",cluster="c1",instance="n3"}', values: '4294967296x30' }
      - { series: 'quartermaster_data_dir_free_bytes{job="quartermaster",cluster="c1",instance="n3"}', values: '943718400x30' }
    alert_rule_test:
      - eval_time: 30m
        alertname: DiskFillsUp
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, instance: n2 }
            exp_annotations: { summary: "The disk on n2 is filling up (9GiB free)", runbook_url: docs/reference/alerts.md#diskfillsup }
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, instance: n3 }
            exp_annotations: { summary: "The disk on n3 is filling up (900MiB free)", runbook_url: docs/reference/alerts.md#diskfillsup }
  # All disks have 100 GiB. n1 and n2 have just started: each writes 2 GiB in ten minutes and little after that. n3 loses 1.2 GiB
  # an hour and has 36; n4 loses 3.75 and has 30.
  - name: a forecast from enough data
    interval: 1m
    input_series:
      - { series: 'quartermaster_data_dir_total_bytes{job="quartermaster",cluster="c1",instance="n1"}', values: '107374182400x300' }
      - { series: 'quartermaster_data_dir_free_bytes{job="quartermaster",cluster="c1",instance="n1"}', values: '77309411328-209715200x10 75161927680x290' }
      - { series: 'quartermaster_data_dir_total_bytes{job="quartermaster",cluster="c1",instance="n2"}', values: '107374182400x300' }
      - { series: 'quartermaster_data_dir_free_bytes{job="quartermaster",cluster="c1",instance="n2"}', values: '34359738368-209715200x10 32212254720x290' }
      - { series: 'quartermaster_data_dir_total_bytes{job="quartermaster",cluster="c1",instance="n3"}', values: '107374182400x300' }
      - { series: 'quartermaster_data_dir_free_bytes{job="quartermaster",cluster="c1",instance="n3"}', values: '38654705664-20971520x300' }
      - { series: 'quartermaster_data_dir_total_bytes{job="quartermaster",cluster="c1",instance="n4"}', values: '107374182400x300' }
      - { series: 'quartermaster_data_dir_free_bytes{job="quartermaster",cluster="c1",instance="n4"}', values: '32212254720-67108864x300' }
    alert_rule_test:
      - { eval_time: 15m, alertname: DiskFillsUp }
      - { eval_time: 55m, alertname: DiskFillsUp }
      - eval_time: 80m
        alertname: DiskFillsUp
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, instance: n4 }
            exp_annotations: { summary: "The disk on n4 is filling up (25GiB free)", runbook_url: docs/reference/alerts.md#diskfillsup }
      - eval_time: 290m
        alertname: DiskFillsUp
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, instance: n4 }
            exp_annotations: { summary: "The disk on n4 is filling up (11.88GiB free)", runbook_url: docs/reference/alerts.md#diskfillsup }
  - name: RocksDB is stalling writes
    interval: 1m
    input_series:
      - { series: 'quartermaster_db_write_stall{job="quartermaster",cluster="c1",instance="n1",db="state"}', values: '1x10' }
      - { series: 'quartermaster_db_write_stall{job="quartermaster",cluster="c1",instance="n1",db="log"}', values: '0 1 0x10' }
    alert_rule_test:
      - eval_time: 5m
        alertname: WritesStalled
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, instance: n1, db: state }
            exp_annotations: { summary: RocksDB on n1 is stalling writes (state), runbook_url: docs/reference/alerts.md#writesstalled }
  - name: backups that are not made any more, twice the interval or a week after the last one
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="bad",instance="n1"}', values: '1x100' }
      - { series: 'quartermaster_backup_last_success_timestamp_seconds{job="quartermaster",cluster="bad",instance="n1"}', values: '60x100' }
      - { series: 'quartermaster_backup_interval_seconds{job="quartermaster",cluster="bad",instance="n1"}', values: '600x100' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="good",instance="n1"}', values: '1x100' }
      - { series: 'quartermaster_backup_last_success_timestamp_seconds{job="quartermaster",cluster="good",instance="n1"}', values: '60x100' }
      - { series: 'quartermaster_backup_interval_seconds{job="quartermaster",cluster="good",instance="n1"}', values: '0x100' }
    alert_rule_test:
      - { eval_time: 60m, alertname: BackupTooOld }
      - eval_time: 91m
        alertname: BackupTooOld
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: bad }
            exp_annotations: { summary: The last verified backup of bad is 1h 30m 0s old, runbook_url: docs/reference/alerts.md#backuptooold }

  # API.
  - name: answers that are errors
    interval: 1m
    input_series:
      - { series: 'quartermaster_http_requests_total{job="quartermaster",cluster="c1",instance="n1",dialect="redis",route="/v1/license",method="GET",code="503"}', values: '0+10x20' }
      - { series: 'quartermaster_http_requests_total{job="quartermaster",cluster="c1",instance="n1",dialect="redis",route="/v1/license",method="GET",code="200"}', values: '0+90x20' }
      - { series: 'quartermaster_http_requests_total{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/usage",method="POST",code="500"}', values: '0+4x20' }
      - { series: 'quartermaster_http_requests_total{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/usage",method="POST",code="404"}', values: '0+96x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ApiErrors
        exp_alerts:
          - exp_labels: { severity: critical, job: quartermaster, cluster: c1, dialect: redis }
            exp_annotations: { summary: 10% of redis API responses are 5xx errors, runbook_url: docs/reference/alerts.md#apierrors }
  # Clients of the native API wait for the next record and for seats.
  - name: slow answers
    interval: 1m
    input_series:
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="redis",route="/v1/license",le="1"}', values: '0x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="redis",route="/v1/license",le="2.5"}', values: '0+9x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="redis",route="/v1/license",le="+Inf"}', values: '0+9x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/journal",le="1"}', values: '0x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/journal",le="+Inf"}', values: '0+9x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/sessions",le="1"}', values: '0x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/sessions",le="+Inf"}', values: '0+9x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/sessions/{id}/beat",le="1"}', values: '0x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/sessions/{id}/beat",le="+Inf"}', values: '0+9x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/sessions/{id}",le="1"}', values: '0+9x30' }
      - { series: 'quartermaster_http_request_duration_seconds_bucket{job="quartermaster",cluster="c1",instance="n1",dialect="native",route="/api/v1/sessions/{id}",le="+Inf"}', values: '0+9x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: ApiSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, dialect: redis }
            exp_annotations: { summary: 99th percentile response time of the redis API is 2.485s, runbook_url: docs/reference/alerts.md#apislow }
  # After five failures a guesser is locked out and goes on failing: both count. A missing right does not.
  - name: wrong passwords
    interval: 1m
    input_series:
      - { series: 'quartermaster_auth_failures_total{job="quartermaster",cluster="c1",instance="n1",dialect="native",reason="bad_credentials"}', values: '5x30' }
      - { series: 'quartermaster_auth_failures_total{job="quartermaster",cluster="c1",instance="n1",dialect="native",reason="locked_out"}', values: '0+90x30' }
      - { series: 'quartermaster_auth_failures_total{job="quartermaster",cluster="c1",instance="n2",dialect="native",reason="bad_credentials"}', values: '0+30x30' }
      - { series: 'quartermaster_auth_failures_total{job="quartermaster",cluster="c1",instance="n1",dialect="redis",reason="forbidden"}', values: '0+600x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: LoginGuessing
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, dialect: native }
            exp_annotations: { summary: 2 failed logins per second on the native API, runbook_url: docs/reference/alerts.md#loginguessing }
  # The burst on n3 lasts for only a minute.
  - name: overload
    interval: 1m
    input_series:
      - { series: 'quartermaster_http_shed_total{job="quartermaster",cluster="c1",instance="n1",work="waiting"}', values: '0+120x20' }
      - { series: 'quartermaster_http_refused_connections_total{job="quartermaster",cluster="c1",instance="n2",limit="address"}', values: '0+180x20' }
      - { series: 'quartermaster_http_shed_total{job="quartermaster",cluster="c1",instance="n3",work="usage"}', values: '0x8 900x11' }
    alert_rule_test:
      - eval_time: 10m
        alertname: NodeOverloaded
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, instance: n1 }
            exp_annotations: { summary: n1 is overloaded and turns away 2 requests per second, runbook_url: docs/reference/alerts.md#nodeoverloaded }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, instance: n2 }
            exp_annotations: { summary: n2 is overloaded and turns away 3 requests per second, runbook_url: docs/reference/alerts.md#nodeoverloaded }
  # Time starts at 0. Token 7 is revoked after 30 minutes; only n3, which is cut off, still has token 9.
  - name: tokens
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x60' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x60' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n3"}', values: '0x60' }
      - { series: 'quartermaster_token_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",token="7"}', values: '864000x30 stale' }
      - { series: 'quartermaster_token_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n2",token="7"}', values: '864000x30 stale' }
      - { series: 'quartermaster_token_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",token="8"}', values: '7200x60' }
      - { series: 'quartermaster_token_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n3",token="9"}', values: '864000x60' }
    alert_rule_test:
      - eval_time: 20m
        alertname: TokenExpiresSoon
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, token: "7" }
            exp_annotations: { summary: API token 7 is in use and expires in 10 days, description: "Switch the program to a new token, then revoke this one.", runbook_url: docs/reference/alerts.md#tokenexpiressoon }
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, token: "8" }
            exp_annotations: { summary: API token 8 is in use and expires in 1h 40m 0s, description: "Switch the program to a new token, then revoke this one.", runbook_url: docs/reference/alerts.md#tokenexpiressoon }
      - eval_time: 40m
        alertname: TokenExpiresSoon
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, token: "8" }
            exp_annotations: { summary: API token 8 is in use and expires in 1h 20m 0s, description: "Switch the program to a new token, then revoke this one.", runbook_url: docs/reference/alerts.md#tokenexpiressoon }
  # The reading of sim is stale from minute 10. That of cad only appears stale on n2, which lags. At minute 20,
  # the cluster loses its leader.
  - name: bound seat types
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x19 0x20' }
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n2"}', values: '1x19 0x20' }
      - { series: 'quartermaster_seats_reading_stale{job="quartermaster",cluster="c1",instance="n1",product="sim",source="eda",feature="simulator"}', values: '0x9 1x30' }
      - { series: 'quartermaster_seats_reading_stale{job="quartermaster",cluster="c1",instance="n1",product="cad",source="eda",feature="modeler"}', values: '0x40' }
      - { series: 'quartermaster_seats_reading_stale{job="quartermaster",cluster="c1",instance="n2",product="cad",source="eda",feature="modeler"}', values: '1x40' }
    alert_rule_test:
      - { eval_time: 13m, alertname: SeatReadingStale, exp_alerts: [] }
      - eval_time: 17m
        alertname: SeatReadingStale
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, product: sim, source: eda, feature: simulator }
            exp_annotations: { summary: "No sim seats are granted, because simulator on eda has no recent reading", description: "Check the agent, and run `quartermaster source check` on its machine.", runbook_url: docs/reference/alerts.md#seatreadingstale }
      - { eval_time: 30m, alertname: SeatReadingStale, exp_alerts: [] }
  # The pool is near for 10 minutes, and then closed for 10. The cluster loses its leader after 30 minutes.
  - name: gates and agents
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x30 0x10' }
      - { series: 'quartermaster_pool_gate_until_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",stack="s",pool="web",owner="web-team",state="near"}', values: '86400x9 stale' }
      - { series: 'quartermaster_pool_gate_until_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",stack="s",pool="web",owner="web-team",state="closed"}', values: '_x10 86400x9 stale' }
      - { series: 'quartermaster_agent_problem{job="quartermaster",cluster="c1",instance="n1",host="h1",problem="counter"}', values: '1x40' }
      - { series: 'quartermaster_agent_problem{job="quartermaster",cluster="c1",instance="n1",host="h2",problem="silent"}', values: '1x40' }
    alert_rule_test:
      - { eval_time: 3m, alertname: AgentFailing, exp_alerts: [] }
      - { eval_time: 5m, alertname: PoolGateClosed, exp_alerts: [] }
      - eval_time: 5m
        alertname: PoolGateNear
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: s, pool: web, owner: web-team }
            exp_annotations: { summary: "Pool web is running out of today's budget", description: "Its gate closes when the budget is spent, unless it is in warn-only mode.", runbook_url: docs/reference/alerts.md#poolgatenear }
      - { eval_time: 15m, alertname: PoolGateNear, exp_alerts: [] }
      - eval_time: 15m
        alertname: PoolGateClosed
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, stack: s, pool: web, owner: web-team }
            exp_annotations: { summary: "Pool web is closed until 1970-01-02 00:00:00 +0000 UTC", description: "Its logs are being diverted. An operator can raise the quota, or run `quartermaster pool open`.", runbook_url: docs/reference/alerts.md#poolgateclosed }
      - eval_time: 15m
        alertname: AgentFailing
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, host: h1, problem: counter }
            exp_annotations: { summary: "The counter of the agent on h1 is failing", description: "Run `quartermaster agent list` to see the cause.", runbook_url: docs/reference/alerts.md#agentfailing }
      - eval_time: 15m
        alertname: AgentSilent
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, host: h2 }
            exp_annotations: { summary: "The agent on h2 has stopped checking in", description: "Usage on that host is not being counted, and its gate no longer changes.", runbook_url: docs/reference/alerts.md#agentsilent }
      - { eval_time: 25m, alertname: PoolGateClosed, exp_alerts: [] }
      - { eval_time: 35m, alertname: AgentSilent, exp_alerts: [] }
  # The path becomes readable after 40 minutes. The cluster loses its leader after an hour.
  - name: missing data
    interval: 1m
    input_series:
      - { series: 'quartermaster_raft_has_leader{job="quartermaster",cluster="c1",instance="n1"}', values: '1x60 0x10' }
      - { series: 'quartermaster_slave_missing_data{job="quartermaster",cluster="c1",instance="n1",pool="web",slave="web-1",slave_name="web-1",reason="unreadable"}', values: '1x40 stale' }
      - { series: 'quartermaster_slave_missing_data{job="quartermaster",cluster="c1",instance="n1",pool="shop",slave="shop-1",slave_name="shop-1",reason="gap"}', values: '_x20 1x50' }
      - { series: 'quartermaster_slave_missing_data{job="quartermaster",cluster="c1",instance="n1",pool="shop",slave="shop-2",slave_name="shop-2",reason="silent"}', values: '1x70' }
    alert_rule_test:
      - { eval_time: 25m, alertname: UsageDataMissing, exp_alerts: [] }
      - eval_time: 35m
        alertname: UsageDataMissing
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, pool: web, slave: web-1, slave_name: web-1, reason: unreadable }
            exp_annotations: { summary: "Slave web-1 lacks usage data (unreadable)", description: "Its pool's bill may be too low. Run `quartermaster status` to see the days and the cause.", runbook_url: docs/reference/alerts.md#usagedatamissing }
      - eval_time: 55m
        alertname: UsageDataMissing
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, pool: shop, slave: shop-1, slave_name: shop-1, reason: gap }
            exp_annotations: { summary: "Slave shop-1 lacks usage data (gap)", description: "Its pool's bill may be too low. Run `quartermaster status` to see the days and the cause.", runbook_url: docs/reference/alerts.md#usagedatamissing }
      - { eval_time: 65m, alertname: UsageDataMissing, exp_alerts: [] }
  # Time starts at 0. n1's API certificate ends after an hour, n2's after 20 days, and n3's is halfway through six days.
  - name: certificates
    interval: 1m
    input_series:
      - { series: 'quartermaster_tls_certificate_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",use="server"}', values: '5400x100' }
      - { series: 'quartermaster_tls_certificate_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",use="peer"}', values: '1728000x100' }
      - { series: 'quartermaster_tls_certificate_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n2",use="server"}', values: '1728000x100' }
      - { series: 'quartermaster_tls_certificate_start_timestamp_seconds{job="quartermaster",cluster="c1",instance="n1",use="server"}', values: '-500000x100' }
      - { series: 'quartermaster_tls_certificate_expiry_timestamp_seconds{job="quartermaster",cluster="c1",instance="n3",use="server"}', values: '259200x100' }
      - { series: 'quartermaster_tls_certificate_start_timestamp_seconds{job="quartermaster",cluster="c1",instance="n3",use="server"}', values: '-259200x100' }
    alert_rule_test:
      - eval_time: 70m
        alertname: CertificateExpiresSoon
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, instance: n1, use: server }
            exp_annotations: { summary: The server certificate of n1 expires in 20m 0s, runbook_url: docs/reference/alerts.md#certificateexpiressoon }
      - eval_time: 95m
        alertname: CertificateExpiresSoon
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, instance: n1, use: server }
            exp_annotations: { summary: The server certificate of n1 has expired, runbook_url: docs/reference/alerts.md#certificateexpiressoon }
  # n2 is restarted with n1's settings after 40 minutes, and can then reach the provider.
  - name: OpenID Connect
    interval: 1m
    input_series:
      - { series: 'quartermaster_oidc_settings_info{job="quartermaster",cluster="c1",instance="n1",hash="aa"}', values: '1x60' }
      - { series: 'quartermaster_oidc_settings_info{job="quartermaster",cluster="c1",instance="n2",hash="bb"}', values: '1x40 stale' }
      - { series: 'quartermaster_oidc_settings_info{job="quartermaster",cluster="c1",instance="n2",hash="aa"}', values: '_x41 1x19' }
      - { series: 'quartermaster_oidc_provider_up{job="quartermaster",cluster="c1",instance="n1",provider="corp"}', values: '1x60' }
      - { series: 'quartermaster_oidc_provider_up{job="quartermaster",cluster="c1",instance="n2",provider="corp"}', values: '0x40 1x19' }
    alert_rule_test:
      - { eval_time: 10m, alertname: OidcProviderDown, exp_alerts: [] }
      - { eval_time: 20m, alertname: OidcSettingsDiffer, exp_alerts: [] }
      - eval_time: 35m
        alertname: OidcProviderDown
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1, provider: corp }
            exp_annotations: { summary: 1 of the nodes cannot use OpenID Connect provider corp, runbook_url: docs/reference/alerts.md#oidcproviderdown }
      - eval_time: 35m
        alertname: OidcSettingsDiffer
        exp_alerts:
          - exp_labels: { severity: warning, job: quartermaster, cluster: c1 }
            exp_annotations: { summary: The nodes have 2 different sets of OpenID Connect settings, runbook_url: docs/reference/alerts.md#oidcsettingsdiffer }
      - { eval_time: 45m, alertname: OidcProviderDown, exp_alerts: [] }
      - { eval_time: 45m, alertname: OidcSettingsDiffer, exp_alerts: [] }
