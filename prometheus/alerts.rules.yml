# Alert rules for Quartermaster, tested with promtool 2.42 (Debian 12).
# The labels `job`, `cluster`, `namespace` and `service` identify a cluster, so every aggregation and join keeps all four.
# A static scrape configuration sets the first two; the Prometheus Operator sets all but `cluster`. `instance` identifies
# a node, and `pod` is its name on Kubernetes.
# The external label `manual` is the base URL of the runbook links, such as https://n1.example:8089/ui/manual.
groups:
  - name: quartermaster.recording
    interval: 30s
    rules:
      # A partitioned node keeps exporting stale state, so the rules only read replicated state from nodes whose leader
      # is confirmed by a majority. If there is no majority, they read it from all nodes.
      - record: quartermaster:nodes:current
        expr: quartermaster_raft_has_leader == 1 or on (job, cluster, namespace, service) quartermaster_raft_has_leader
      # The size of the cluster according to its nodes. A pod that is not running is not a target, so `up` cannot tell.
      - record: quartermaster:voters:count
        expr: max by (job, cluster, namespace, service) (quartermaster_raft_voters and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) or max by (job, cluster, namespace, service) (quartermaster_raft_voters)
      - record: quartermaster:stack_used:ratio
        expr: max by (job, cluster, namespace, service, stack) (quartermaster_stack_used_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) / (max by (job, cluster, namespace, service, stack) (quartermaster_stack_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0)
      - record: quartermaster:pool_used:ratio
        expr: max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_used_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) / (max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0)
      # The pool alerts take their `owner` label from this. They use `topk` in case the nodes briefly disagree, and `or`
      # to keep the pools that have no owner.
      - record: quartermaster:pool_owner:info
        expr: group by (job, cluster, namespace, service, stack, pool, owner) (quartermaster_pool_info{owner!=""} and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
      - record: quartermaster:seats_in_use:ratio
        expr: max by (job, cluster, namespace, service, product) ((quartermaster_seats_in_use + quartermaster_seats_outside or quartermaster_seats_in_use) and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) / (max by (job, cluster, namespace, service, product) (quartermaster_seats_limit and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0)
      # Without a recent reading, a bound type has no available seats, but SeatReadingStale covers that.
      - record: quartermaster:seats_unavailable:ratio
        expr: max by (job, cluster, namespace, service, product) ((quartermaster_seats_limit - quartermaster_seats_available) / (quartermaster_seats_limit > 0) and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) unless max by (job, cluster, namespace, service, product) (quartermaster_seats_reading_stale and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) == 1
      # These two metrics have their own `cluster` label, which Prometheus only renames if the target has one too.
      - record: quartermaster:shards_in_use:ratio
        expr: max by (job, cluster, namespace, service, shard_type) ((label_replace(bdb_shards_used{exported_cluster=""}, "cluster", "", "", "") or bdb_shards_used) and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) / (max by (job, cluster, namespace, service, shard_type) ((label_replace(license_shards_limit{exported_cluster=""}, "cluster", "", "", "") or license_shards_limit) and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0)
      # Excludes licenses that are covered by a renewal.
      - record: quartermaster:license_time_left:seconds
        expr: min by (job, cluster, namespace, service, license, stack) (quartermaster_license_expiry_timestamp_seconds and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - time() unless on (job, cluster, namespace, service, license) (quartermaster_license_covered == 1 and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
      # A license that several sources share counts once.
      - record: quartermaster:source_license_time_left:seconds
        expr: min by (job, cluster, namespace, service, source, license, label) (quartermaster_source_license_expiry_timestamp_seconds and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - time() unless on (job, cluster, namespace, service, source, license) max by (job, cluster, namespace, service, source, license) (quartermaster_source_license_copy and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
      - record: quartermaster:source_used:ratio
        expr: max by (job, cluster, namespace, service, source, meter, unit) (quartermaster_source_used and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) / clamp_min(max by (job, cluster, namespace, service, source, meter, unit) (quartermaster_source_limit and on (job, cluster, namespace, service, instance) quartermaster:nodes:current), 1)
      # Excludes meters whose excess has the same cause as another alert, such as the only pool of a stack.
      - record: quartermaster:source_used_uncovered:ratio
        expr: quartermaster:source_used:ratio unless on (job, cluster, namespace, service, source, meter) max by (job, cluster, namespace, service, source, meter) (quartermaster_source_meter_covered and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
      - record: quartermaster:source_meter:estimated
        expr: max by (job, cluster, namespace, service, source, meter) (quartermaster_source_meter_estimated and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
      - record: quartermaster:source_shared_used:ratio
        expr: max by (job, cluster, namespace, service, source, license, label, unit, estimated) (quartermaster_source_shared_used and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) / clamp_min(max by (job, cluster, namespace, service, source, license, label, unit, estimated) (quartermaster_source_shared_limit and on (job, cluster, namespace, service, instance) quartermaster:nodes:current), 1)
      - record: quartermaster:sources:unlicensed
        expr: max by (job, cluster, namespace, service, source) (quartermaster_source_unlicensed and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) == 1
      - record: quartermaster:sources:in_violation
        expr: max by (job, cluster, namespace, service, source) (quartermaster_source_violation and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) == 1
      - record: quartermaster:http_errors:ratio5m
        expr: sum by (job, cluster, namespace, service, dialect) (rate(quartermaster_http_requests_total{code=~"5.."}[5m])) / (sum by (job, cluster, namespace, service, dialect) (rate(quartermaster_http_requests_total[5m])) > 0)

  - name: quartermaster.licensing
    rules:
      - alert: LicenseExpiresSoon
        expr: quartermaster:license_time_left:seconds < 30 * 86400 and quartermaster:license_time_left:seconds >= 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: &expires >-
            License {{ with printf "quartermaster_license_info{job=%q,cluster=%q,namespace=%q,service=%q,license=%q,label!=\"\"}" $labels.job $labels.cluster $labels.namespace $labels.service $labels.license | query }}{{ first . | label "label" }}{{ else }}{{ $labels.license }}{{ end }}
            expires in {{ if lt $value 172800.0 }}{{ $value | humanizeDuration }}{{ else }}{{ printf "round(vector(%f / 86400))" $value | query | first | value }} days{{ end }}
          description: &losses >-
            {{ range printf "max by (kind, name) (quartermaster_license_loss{job=%q,cluster=%q,namespace=%q,service=%q,license=%q})" $labels.job $labels.cluster $labels.namespace $labels.service $labels.license | query | sortByLabel "name" | sortByLabel "kind" -}}
            {{ .Labels.kind }} {{ .Labels.name }}: {{ if eq .Labels.kind "quota_bytes" }}{{ humanize1024 .Value }}B{{ else }}{{ .Value }}{{ end }} not covered.
            {{ end }}Install a renewal that covers it.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#licenseexpiressoon'
      - alert: LicenseExpiresVerySoon
        expr: quartermaster:license_time_left:seconds < 7 * 86400 and quartermaster:license_time_left:seconds > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: *expires
          description: *losses
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#licenseexpiresverysoon'
      - alert: LicenseExpired
        expr: quartermaster:license_time_left:seconds <= 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            License {{ with printf "quartermaster_license_info{job=%q,cluster=%q,namespace=%q,service=%q,license=%q,label!=\"\"}" $labels.job $labels.cluster $labels.namespace $labels.service $labels.license | query }}{{ first . | label "label" }}{{ else }}{{ $labels.license }}{{ end }}
            has expired
          description: *losses
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#licenseexpired'
      - alert: LimitExceeded
        expr: max by (job, cluster, namespace, service, kind, name) (quartermaster_limit_excess and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }}: {{ $value | humanize }} over the licensed limit"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#limitexceeded'
      - alert: StackNearQuota
        expr: quartermaster:stack_used:ratio > 0.9 and quartermaster:stack_used:ratio <= 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Stack {{ $labels.stack }} has used {{ $value | humanizePercentage }} of today's quota
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#stacknearquota'
      - alert: StackOverQuota
        expr: max by (job, cluster, namespace, service, stack) (quartermaster_stack_used_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - max by (job, cluster, namespace, service, stack) (quartermaster_stack_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Stack {{ $labels.stack }} is {{ $value | humanize1024 }}B over today's quota
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#stackoverquota'
      - alert: PoolOverQuota
        expr: >-
          (max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_used_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0)
          * on (job, cluster, namespace, service, stack, pool) group_left (owner)
          (topk by (job, cluster, namespace, service, stack, pool) (1, quartermaster:pool_owner:info) or on (job, cluster, namespace, service, stack, pool) group by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_used_bytes))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Pool {{ $labels.pool }} is {{ $value | humanize1024 }}B over today's quota
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#pooloverquota'
      - alert: PoolWarningsNearLimit
        expr: >-
          ((max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_warnings and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0) == max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_warnings_limit and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - 1)
          * on (job, cluster, namespace, service, stack, pool) group_left (owner)
          (topk by (job, cluster, namespace, service, stack, pool) (1, quartermaster:pool_owner:info) or on (job, cluster, namespace, service, stack, pool) group by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_warnings))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Pool {{ $labels.pool }} has {{ $value }} warnings; one more will cause a violation
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#poolwarningsnearlimit'
      - alert: PoolInViolation
        expr: >-
          (max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_violation and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) == 1)
          * on (job, cluster, namespace, service, stack, pool) group_left (owner)
          (topk by (job, cluster, namespace, service, stack, pool) (1, quartermaster:pool_owner:info) or on (job, cluster, namespace, service, stack, pool) group by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_violation))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Pool {{ $labels.pool }} is in violation
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#poolinviolation'
      - alert: PoolGateNear
        expr: max by (job, cluster, namespace, service, stack, pool, owner) (quartermaster_pool_gate_until_timestamp_seconds{state="near"} and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: Pool {{ $labels.pool }} is running out of today's budget
          description: Its gate closes when the budget is spent, unless it is in warn-only mode.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#poolgatenear'
      - alert: PoolGateClosed
        expr: max by (job, cluster, namespace, service, stack, pool, owner) (quartermaster_pool_gate_until_timestamp_seconds{state="closed"} and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: Pool {{ $labels.pool }} is closed until {{ $value | humanizeTimestamp }}
          description: Its logs are being diverted. An operator can raise the quota, or run `quartermaster pool open`.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#poolgateclosed'
      # Without a majority, no agent can check in.
      - alert: AgentFailing
        expr: max by (job, cluster, namespace, service, host, problem) (quartermaster_agent_problem{problem=~"counter|gate"} and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.problem }} of the agent on {{ $labels.host }} is failing
          description: Run `quartermaster agent list` to see the cause.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#agentfailing'
      - alert: AgentSilent
        expr: max by (job, cluster, namespace, service, host) (quartermaster_agent_problem{problem="silent"} and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The agent on {{ $labels.host }} has stopped checking in
          description: Usage on that host is not being counted, and its gate no longer changes.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#agentsilent'
      # Idle reservations are intended, so a type that has some and no queue is judged by its seats in use. So are
      # the types of nodes before 0.6.
      - alert: SeatsNearlyGone
        expr: (quartermaster:seats_unavailable:ratio >= 0.9 unless max by (job, cluster, namespace, service, product) (quartermaster_seats_kept > 0 and quartermaster_seats_waiting == 0 and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)) or quartermaster:seats_in_use:ratio >= 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the {{ $labels.product }} seats are unavailable"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#seatsnearlygone'
      - alert: SeatCheckoutsDenied
        expr: sum by (job, cluster, namespace, service, product, reason) (increase(quartermaster_seat_checkouts_total{result="denied",reason=~"no_seats|no_workers|expired"}[15m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | printf \"%.0f\" }} checkouts of {{ $labels.product }} seats were denied ({{ $labels.reason }}) in the last 15 minutes"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#seatcheckoutsdenied'
      # Without a majority, no agent can report, so all readings would appear stale.
      - alert: SeatReadingStale
        expr: min by (job, cluster, namespace, service, product, source, feature) (quartermaster_seats_reading_stale and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No {{ $labels.product }} seats are granted, because {{ $labels.feature }} on {{ $labels.source }} has no recent reading"
          description: Check the agent, and run `quartermaster source check` on its machine.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#seatreadingstale'
      # Without a majority, no slave can report, so all of them would appear silent.
      - alert: SlavesSilent
        expr: max by (job, cluster, namespace, service) (quartermaster_slaves{state="silent"} and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} slaves have stopped reporting"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#slavessilent'
      - alert: SlavesOrphaned
        expr: max by (job, cluster, namespace, service) (quartermaster_slaves{state="orphan"} and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} slaves do not belong to any pool"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#slavesorphaned'
      - alert: DayRolloverMissed
        expr: time() - max by (job, cluster, namespace, service) (quartermaster_day_rollover_timestamp_seconds) > 25 * 3600
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: The license day has not rolled over for {{ $value | humanizeDuration }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#dayrollovermissed'
      - alert: SourceLicenseExpiresSoon
        expr: quartermaster:source_license_time_left:seconds < 30 * 86400 and quartermaster:source_license_time_left:seconds > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            License {{ $labels.label }} on {{ $labels.source }}
            expires in {{ if lt $value 172800.0 }}{{ $value | humanizeDuration }}{{ else }}{{ printf "round(vector(%f / 86400))" $value | query | first | value }} days{{ end }}
          description: Install a renewal on that server.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourcelicenseexpiressoon'
      - alert: SourceLicenseExpired
        expr: quartermaster:source_license_time_left:seconds <= 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            License {{ $labels.label }} on {{ $labels.source }} has expired
          description: Install a renewal on that server.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourcelicenseexpired'
      - alert: SourceNearLimit
        expr: quartermaster:source_used_uncovered:ratio{unit="bytes"} > 0.9 <= 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.source }}: {{ $labels.meter }} has used {{ $value | humanizePercentage }} of today's quota
          description: Reduce usage on that server, or raise its limit.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourcenearlimit'
      - alert: SourceOverLimit
        expr: quartermaster:source_used_uncovered:ratio > 1 unless on (job, cluster, namespace, service, source, meter) quartermaster:source_meter:estimated
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ $labels.source }}: {{ $labels.meter }} is at {{ $value | humanizePercentage }} of its limit
          description: Reduce usage on that server, or raise its limit.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourceoverlimit'
      - alert: SourceSharedLicenseOverLimit
        expr: quartermaster:source_shared_used:ratio{estimated="false"} > 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            The servers that share license {{ $labels.label }} use {{ $value | humanizePercentage }} of its limit
          description: Reduce usage on those servers, or raise the limit.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourcesharedlicenseoverlimit'
      - alert: SourceEstimateOverLimit
        expr: (quartermaster:source_used_uncovered:ratio > 1 and on (job, cluster, namespace, service, source, meter) quartermaster:source_meter:estimated) or quartermaster:source_shared_used:ratio{estimated="true"} > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ if $labels.label }}Shared license {{ $labels.label }}{{ else }}{{ $labels.source }}{{ end }}: the estimated {{ $labels.unit }} are at {{ $value | humanizePercentage }} of the limit
          description: Compare the estimate with your contract.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourceestimateoverlimit'
      - alert: SourceWarningsNearLimit
        expr: (max by (job, cluster, namespace, service, source, meter) (quartermaster_source_warnings and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0) == max by (job, cluster, namespace, service, source, meter) (quartermaster_source_warnings_limit and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - 1 unless on (job, cluster, namespace, service, source) (quartermaster:sources:in_violation or quartermaster:sources:unlicensed)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.source }}: {{ $labels.meter }} has {{ $value }} warnings; one more will cause a violation
          description: Keep usage on that server within its quota.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourcewarningsnearlimit'
      - alert: SourceInViolation
        expr: quartermaster:sources:in_violation unless on (job, cluster, namespace, service, source) quartermaster:sources:unlicensed
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            License server {{ $labels.source }} is in violation of its license
          description: Search may be disabled. Ask the vendor to reset the warnings.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourceinviolation'
      - alert: SourceUnlicensed
        expr: quartermaster:sources:unlicensed unless on (job, cluster, namespace, service, source) ((quartermaster_source_license_expiry_timestamp_seconds and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) <= time())
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            License server {{ $labels.source }} has no valid license
          description: Install a license on that server.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourceunlicensed'
      - alert: SourceNeedsAttention
        expr: max by (job, cluster, namespace, service, source) (quartermaster_source_messages and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0 unless on (job, cluster, namespace, service, source) (quartermaster:sources:in_violation or quartermaster:sources:unlicensed)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: >-
            License server {{ $labels.source }} has a message that needs attention
          description: Run `quartermaster source show` to read it.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourceneedsattention'
      - alert: SourceNotRead
        expr: max by (job, cluster, namespace, service, source) (quartermaster_source_up and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: >-
            No recent data from license server {{ $labels.source }}
          description: Run `quartermaster source check` on the agent's machine.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#sourcenotread'

  - name: quartermaster.cluster
    rules:
      - alert: MemberDown
        expr: up{job="quartermaster"} == 0 or changes(process_start_time_seconds{job="quartermaster"}[30m]) >= 3 or quartermaster:voters:count - count by (job, cluster, namespace, service) (up{job="quartermaster"} unless on (job, cluster, namespace, service, instance) quartermaster_raft_state{state="learner"} == 1) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ with or $labels.pod $labels.instance }}{{ . }} is down or keeps restarting{{ else }}Prometheus has no target for {{ $value }} of the voters{{ end }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#memberdown'
      - alert: MemberNotReady
        expr: min by (job, cluster, namespace, service, pod, instance) (quartermaster_healthcheck{type="readyz"}) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is running but not ready"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#membernotready'
      # The four cases are: half of the targets are down; half of the voters are down or not targets; a cluster has lost all
      # of its targets, and not merely changed its `cluster` label; and there are no targets at all.
      - alert: InsufficientMembers
        expr: >-
          sum by (job, cluster, namespace, service) (up{job="quartermaster"}) <= count by (job, cluster, namespace, service) (up{job="quartermaster"}) / 2
          or sum by (job, cluster, namespace, service) (up{job="quartermaster"}) <= quartermaster:voters:count / 2
          or (0 * group by (job, cluster, namespace, service) (last_over_time(up{job="quartermaster"}[1d])) unless on (job, cluster, namespace, service) up{job="quartermaster"} unless on (job, namespace, service) up{job="quartermaster",service!=""})
          or 0 * absent_over_time(up{job="quartermaster"}[1d])
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: At least half of the members are down ({{ $value }} up)
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#insufficientmembers'
      - alert: NoFaultToleranceLeft
        expr: sum by (job, cluster, namespace, service) (quartermaster_raft_has_leader unless on (job, cluster, namespace, service, instance) quartermaster_raft_state{state="learner"} == 1) == floor((max by (job, cluster, namespace, service) (quartermaster_raft_voters and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) > 1) / 2) + 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The cluster cannot tolerate another node failure
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#nofaulttoleranceleft'
      - alert: NoLeader
        expr: max by (job, cluster, namespace, service) (quartermaster_raft_has_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster has no leader and cannot accept writes
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#noleader'
      - alert: TwoLeaders
        expr: count by (job, cluster, namespace, service) (quartermaster_raft_is_leader == 1) > 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes claim to be the leader"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#twoleaders'
      - alert: LeaderChangesOften
        expr: max by (job, cluster, namespace, service) (increase(quartermaster_raft_leader_changes_total[15m])) >= 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The leader changed {{ $value | printf "%.0f" }} times in the last 15 minutes
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#leaderchangesoften'
      - alert: FollowerLagging
        expr: max by (job, cluster, namespace, service, peer) (quartermaster_raft_peer_lag_entries and on (job, cluster, namespace, service, instance) quartermaster_raft_is_leader == 1) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Peer {{ $labels.peer }} trails the leader by {{ $value }} entries
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#followerlagging'
      - alert: ApplyStuck
        expr: quartermaster_raft_committed_index - quartermaster_raft_applied_index > 0 and changes(quartermaster_raft_applied_index[5m]) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is not applying committed log entries ({{ $value }} behind)"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#applystuck'
      - alert: ProposalsFailing
        expr: sum by (job, cluster, namespace, service, pod, instance) (rate(quartermaster_raft_proposals_total{result="failed"}[5m])) > 0.1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has {{ $value | humanize }} failed proposals per second"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#proposalsfailing'
      - alert: StatesDiffer
        expr: max by (job, cluster, namespace, service) (quartermaster_state_differs) == 1
        labels: { severity: critical }
        annotations:
          summary: The nodes' states differ at the same journal position
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#statesdiffer'
      - alert: ProjectionsDisagree
        expr: max by (job, cluster, namespace, service, stack) (quartermaster_stack_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) != min by (job, cluster, namespace, service, stack) (quartermaster_stack_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The nodes report different quotas for stack {{ $labels.stack }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#projectionsdisagree'
      - alert: ClockSkew
        expr: max by (job, cluster, namespace, service) (quartermaster_clock_skew_seconds) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The nodes' clocks differ by {{ $value | humanizeDuration }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#clockskew'
      - alert: ClocksDisagree
        expr: max by (job, cluster, namespace, service) (quartermaster_clocks_agree and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Too few node clocks agree to confirm the cluster time
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#clocksdisagree'
      - alert: ClusterTimeWrong
        expr: quantile by (job, cluster, namespace, service) (0.5, abs(quartermaster_cluster_time_ahead_seconds)) > 3600
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Cluster time differs from the nodes' clocks by {{ $value | humanizeDuration }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#clustertimewrong'

  - name: quartermaster.storage
    rules:
      - alert: FsyncSlow
        expr: histogram_quantile(0.99, sum by (job, cluster, namespace, service, pod, instance, le) (rate(quartermaster_log_fsync_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "99th percentile log fsync latency on {{ or $labels.pod $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#fsyncslow'
      - alert: DiskHangs
        expr: quartermaster_log_fsync_pending_seconds >= 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A log sync on {{ or $labels.pod $labels.instance }} has been pending for {{ $value | humanizeDuration }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#diskhangs'
      - alert: FilesDamaged
        expr: quartermaster_db_damaged_files > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has damaged files: {{ $value }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#filesdamaged'
      # The forecast needs an hour of data, because a node writes a lot right after it starts.
      - alert: DiskFillsUp
        expr: quartermaster_data_dir_free_bytes and (quartermaster_data_dir_free_bytes < 2^30 or quartermaster_data_dir_free_bytes / quartermaster_data_dir_total_bytes < 0.1 or quartermaster_data_dir_free_bytes / quartermaster_data_dir_total_bytes < 0.4 and predict_linear(quartermaster_data_dir_free_bytes[4h], 24 * 3600) < 0 and quartermaster_data_dir_free_bytes offset 1h)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The disk on {{ or $labels.pod $labels.instance }} is filling up ({{ $value | humanize1024 }}B free)
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#diskfillsup'
      - alert: BackupTooOld
        expr: time() - max by (job, cluster, namespace, service) (quartermaster_backup_last_success_timestamp_seconds and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > (max by (job, cluster, namespace, service) (quartermaster_backup_interval_seconds) * 2 > 0 or max by (job, cluster, namespace, service) (quartermaster_backup_interval_seconds) + 7 * 86400)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $name := or $labels.cluster (printf "%s/%s" $labels.namespace $labels.service) -}}
            {{ if gt $value 1e9 }}There is no backup of {{ $name }}{{ else }}The last verified backup of {{ $name }} is {{ $value | humanizeDuration }} old{{ end }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#backuptooold'
      - alert: WritesStalled
        expr: quartermaster_db_write_stall == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: RocksDB on {{ or $labels.pod $labels.instance }} is stalling writes ({{ $labels.db }})
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#writesstalled'

  - name: quartermaster.api
    rules:
      - alert: ApiErrors
        expr: quartermaster:http_errors:ratio5m > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.dialect }} API responses are 5xx errors"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#apierrors'
      - alert: NodeOverloaded
        expr: sum without (work) (rate(quartermaster_http_shed_total[2m])) > 0 or sum without (limit) (rate(quartermaster_http_refused_connections_total[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is overloaded and turns away {{ $value | humanize }} requests per second"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#nodeoverloaded'
      # These routes use long polling to wait for the next record or for a seat.
      - alert: ApiSlow
        expr: histogram_quantile(0.99, sum by (job, cluster, namespace, service, dialect, le) (rate(quartermaster_http_request_duration_seconds_bucket{route!~"/api/v1/journal|/api/v1/sessions(/[{]id[}]/beat)?"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "99th percentile response time of the {{ $labels.dialect }} API is {{ $value | humanizeDuration }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#apislow'
      - alert: LoginGuessing
        expr: sum by (job, cluster, namespace, service, dialect) (rate(quartermaster_auth_failures_total{reason=~"bad_credentials|locked_out"}[5m])) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} failed logins per second on the {{ $labels.dialect }} API"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#loginguessing'
      - alert: CertificateExpiresSoon
        expr: quartermaster_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.use }} certificate of {{ or $labels.pod $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#certificateexpiressoon'
      - alert: TokenExpiresSoon
        expr: min by (job, cluster, namespace, service, token) (quartermaster_token_expiry_timestamp_seconds and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - time() < 30 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            API token {{ $labels.token }} is in use and
            expires in {{ if lt $value 172800.0 }}{{ $value | humanizeDuration }}{{ else }}{{ printf "round(vector(%f / 86400))" $value | query | first | value }} days{{ end }}
          description: Switch the program to a new token, then revoke this one.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#tokenexpiressoon'
      - alert: OidcProviderDown
        expr: count by (job, cluster, namespace, service, provider) (quartermaster_oidc_provider_up == 0)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} of the nodes cannot use OpenID Connect provider {{ $labels.provider }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#oidcproviderdown'
      # The settings differ briefly during a rolling restart.
      - alert: OidcSettingsDiffer
        expr: count by (job, cluster, namespace, service) (group by (job, cluster, namespace, service, hash) (quartermaster_oidc_settings_info)) > 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The nodes have {{ $value }} different sets of OpenID Connect settings
          runbook_url: '{{ or $externalLabels.manual "docs" }}/monitoring.md#oidcsettingsdiffer'
