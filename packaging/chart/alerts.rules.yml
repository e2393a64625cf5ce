# Alert rules for Quartermaster, tested with promtool 2.42 (Debian 12).
# The labels `job`, `cluster`, `namespace` and `service` identify a cluster, so every aggregation and join keeps all four.
# A static scrape configuration sets the first two; the Prometheus Operator sets all but `cluster`. `instance` identifies
# a node, and `pod` is its name on Kubernetes.
# The external label `manual` is the base URL of the runbook links, such as https://n1.example:8089/ui/manual.
# The annotation `runbook_text` is Markdown, with links relative to `runbook_url`. The manual's page of alerts is generated
# from it, with a section for each comment that starts with "Alerts:". Notifications include it too, so its commands use
# placeholders such as POOL instead of examples.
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
      # The start of the day, while a live alert about a quota fires. An alert can outlast midnight by one evaluation, so the
      # day is only taken from a node that still shows the excess.
      - record: quartermaster:over_quota_alert:day
        expr: >-
          max by (job, cluster, namespace, service, stack, pool) (
            ((quartermaster_pool_used_bytes > quartermaster_pool_quota_bytes or quartermaster_stack_used_bytes > quartermaster_stack_quota_bytes) and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) * 0
            + on (job, cluster, namespace, service, instance) group_left () quartermaster_day_rollover_timestamp_seconds)
          and on (job, cluster, namespace, service, stack, pool) ALERTS{alertname=~"PoolOverQuota|StackOverQuota",alertstate="firing"}
      # Excludes licenses that are covered by a renewal, or whose expiry was accepted.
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
      # The warnings and problems that no other alert reports. This lists the excluded kinds, so that a new one is included.
      # The silence of a whole cluster is left out too, because an office that rests has it every weekend.
      - record: quartermaster:attention:uncovered
        expr: >-
          group by (job, cluster, namespace, service, kind, name, topic) (
            quartermaster_attention{kind!~"agent_problem|backup_old|certificates_ending|disk_nearly_full|license_expired|license_expiring|license_window|limit_exceeded|missing_data|no_backup|no_majority|no_seat_free|node_behind|node_damaged|node_down|node_not_working|node_overloaded|node_rejected|node_removed|orphan_slave|pool_gate_closed|pool_over_quota|pool_runs_out|pool_violated_slave_count|pool_warning_count|provider_unavailable|seats_paused|slave_silent|source_failing|source_last_warning|source_license_expired|source_license_expiring|source_message|source_over_limit|source_runs_out|source_silent|source_unlicensed|source_violation|stack_over_quota|stack_runs_out|state_differs|time_not_set|tls_cert_ending|token_expired|token_expiring|two_voters|unlisted_without_quota|violation_ahead"}
            unless quartermaster_attention{kind="all_slaves_silent",topic="slave"})
      - record: quartermaster:http_errors:ratio5m
        expr: sum by (job, cluster, namespace, service, dialect) (rate(quartermaster_http_requests_total{code=~"5.."}[5m])) / (sum by (job, cluster, namespace, service, dialect) (rate(quartermaster_http_requests_total[5m])) > 0)

  - name: quartermaster.licensing
    rules:
      # Alerts: any other warning
      # The first part adds the owner of a pool. The second keeps a firing alert for ten minutes after its item was last seen,
      # because an election or the restart of a node can hide an item whose fault remains.
      - alert: NeedsAttention
        expr: >-
          quartermaster:attention:uncovered
          * on (job, cluster, namespace, service, name, topic) group_left (owner)
          (topk by (job, cluster, namespace, service, name, topic) (1, label_replace(label_replace(quartermaster:pool_owner:info, "name", "$1", "pool", "(.*)"), "topic", "pool", "", ""))
            or on (job, cluster, namespace, service, name, topic) group by (job, cluster, namespace, service, name, topic) (quartermaster:attention:uncovered))
          or on (job, cluster, namespace, service, kind, name, topic)
          (group by (job, cluster, namespace, service, kind, name, topic, owner) (ALERTS{alertname="NeedsAttention",alertstate="firing"})
            and on (job, cluster, namespace, service, kind, name, topic) max_over_time(quartermaster:attention:uncovered[10m]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ if not $labels.name }}The cluster{{ else if eq $labels.topic "cluster" }}Node {{ $labels.name }}{{ else if eq $labels.topic "seats" }}Seat type {{ $labels.name }}{{ else }}{{ $labels.topic | title }} {{ $labels.name }}{{ end }}
            needs attention: {{ $labels.kind }}
          description: 'What each kind means, and how to mute it: {{ or $externalLabels.manual "docs" }}/reference/attention.md'
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#needsattention'
          runbook_text: |
            The cluster lists a [warning or problem](attention.md) that has no alert of its own. To see its details and its next
            step, run:

                quartermaster status --all

            For an item about the nodes, ask the leader. This alert ends about ten minutes after its cause.
      # Alerts: licenses and usage
      - alert: LicenseExpiresSoon
        expr: quartermaster:license_time_left:seconds < 30 * 86400 and quartermaster:license_time_left:seconds >= 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: &expires >-
            License {{ with printf "quartermaster_license_name_info{job=%q,cluster=%q,namespace=%q,service=%q,license=%q}" $labels.job $labels.cluster $labels.namespace $labels.service $labels.license | query }}{{ first . | label "name" }}{{ else -}}
            {{ with printf "quartermaster_license_info{job=%q,cluster=%q,namespace=%q,service=%q,license=%q,label!=\"\"}" $labels.job $labels.cluster $labels.namespace $labels.service $labels.license | query }}{{ first . | label "label" }}{{ else }}{{ $labels.license }}{{ end }}{{ end }}
            expires in {{ if lt $value 172800.0 }}{{ $value | humanizeDuration }}{{ else }}{{ printf "round(vector(%f / 86400))" $value | query | first | value }} days{{ end }}
          description: &losses >-
            {{ range printf "max by (kind, name) (quartermaster_license_loss{job=%q,cluster=%q,namespace=%q,service=%q,license=%q})" $labels.job $labels.cluster $labels.namespace $labels.service $labels.license | query | sortByLabel "name" | sortByLabel "kind" -}}
            {{ .Labels.kind }} {{ .Labels.name }}: {{ if eq .Labels.kind "quota_bytes" }}{{ humanize1024 .Value }}B{{ else }}{{ .Value }}{{ end }} not covered.
            {{ end }}Install a renewal that covers it.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#licenseexpiressoon'
          runbook_text: |
            A license expires within 30 days, and its expiry will reduce a quota, limit or feature. Install a
            [renewal](licenses.md#renew) that starts when the license expires.

            If the drop is intended, as after a smaller or an early renewal, [accept it](licenses.md#accept-an-expiry):

                quartermaster license accept-expiry ID

            To decide how much to renew, see the [renewal view](statements.md#renewal-view).
      - alert: LicenseExpiresVerySoon
        expr: quartermaster:license_time_left:seconds < 7 * 86400 and quartermaster:license_time_left:seconds > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: *expires
          description: *losses
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#licenseexpiresverysoon'
          runbook_text: |
            A license expires in less than 7 days. See [LicenseExpiresSoon](#licenseexpiressoon).
      - alert: LicenseExpired
        expr: quartermaster:license_time_left:seconds <= 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            License {{ with printf "quartermaster_license_name_info{job=%q,cluster=%q,namespace=%q,service=%q,license=%q}" $labels.job $labels.cluster $labels.namespace $labels.service $labels.license | query }}{{ first . | label "name" }}{{ else -}}
            {{ with printf "quartermaster_license_info{job=%q,cluster=%q,namespace=%q,service=%q,license=%q,label!=\"\"}" $labels.job $labels.cluster $labels.namespace $labels.service $labels.license | query }}{{ first . | label "label" }}{{ else }}{{ $labels.license }}{{ end }}{{ end }}
            has expired
          description: *losses
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#licenseexpired'
          runbook_text: |
            A license has expired and has not been replaced, so pools may start to get warnings. Install a renewal. If the renewal
            is already installed, or the drop is intended, run `license accept-expiry ID`, or remove the expired license.
      - alert: LimitExceeded
        expr: max by (job, cluster, namespace, service, kind, name) (quartermaster_limit_excess and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }}: {{ $value | humanize }} over the licensed limit"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#limitexceeded'
          runbook_text: |
            Usage exceeds what the licenses allow. `status` shows the numbers. Reduce usage or add a license.

            | `kind` | cause |
            |---|---|
            | `level` | slaves report more shards, nodes or resource units than the license allows |
            | `feature` | slaves report a [level](reporting.md) named `feature:NAME` for a feature that is not licensed |
            | `seats`, `workers`, `users`, `legal_holds`, `audited_bytes` | a license was reduced or has expired, and existing holders have kept their allocations |
            | `accounts` | [soft seats](../dialects/immuta.md) (extra accounts that an Immuta license tolerates) are in use, or a license was reduced |
            | `disallowed_bytes` | today's usage includes sourcetypes that the slave's stack does not allow |
      - alert: StackNearQuota
        expr: quartermaster:stack_used:ratio > 0.9 and quartermaster:stack_used:ratio <= 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Stack {{ $labels.stack }} has used {{ $value | humanizePercentage }} of today's quota
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#stacknearquota'
          runbook_text: |
            More than 90% of today's quota has been used. Nothing is blocked, but if a pool is over its quota when the license day
            ends (at midnight in the cluster's time zone), each of its slaves gets a warning. Find the largest consumers by
            sourcetype, or with `--by slave`, `host`, `source` or `pool`:

                quartermaster usage history --by sourcetype

            Reduce those consumers' volume, or install an additional license before midnight.
      - alert: StackOverQuota
        expr: max by (job, cluster, namespace, service, stack) (quartermaster_stack_used_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - max by (job, cluster, namespace, service, stack) (quartermaster_stack_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Stack {{ $labels.stack }} is {{ $value | humanize1024 }}B over today's quota
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#stackoverquota'
          runbook_text: |
            Follow the steps for [StackNearQuota](#stacknearquota). While the whole stack is over its quota, a violation in one pool
            affects all slaves in the stack. If all of a stack's licenses have expired, its quota is 0; see
            [LicenseExpired](#licenseexpired).
      - alert: PoolOverQuota
        expr: >-
          (max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_used_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0)
          * on (job, cluster, namespace, service, stack, pool) group_left (owner)
          (topk by (job, cluster, namespace, service, stack, pool) (1, quartermaster:pool_owner:info) or on (job, cluster, namespace, service, stack, pool) group by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_used_bytes))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Pool {{ $labels.pool }} is {{ $value | humanize1024 }}B over today's quota
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#pooloverquota'
          runbook_text: |
            Find the slaves that have sent the most, and reduce their volume:

                quartermaster usage history --top --pool POOL

            If the stack has unallocated quota, you can also increase the pool's quota before midnight. Otherwise see
            [StackNearQuota](#stacknearquota). A `MAX` pool only gets what the other pools leave, which may be zero.

                quartermaster pool edit POOL --quota SIZE

            To stop a team's logs before its pool exceeds the quota, set up a [budget](../guides/budgets.md).
      # The series of a stack has no `pool` label. An overage is exported for at most three days after its own.
      - alert: QuotaWasExceeded
        expr: >-
          (max by (job, cluster, namespace, service, stack, pool) (quartermaster_overage_bytes and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
          unless on (job, cluster, namespace, service, stack, pool) (max_over_time(quartermaster:over_quota_alert:day[5d])
            >= max by (job, cluster, namespace, service, stack, pool) (quartermaster_overage_day_timestamp_seconds and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)))
          * on (job, cluster, namespace, service, stack, pool) group_left (owner)
          (topk by (job, cluster, namespace, service, stack, pool) (1, quartermaster:pool_owner:info) or on (job, cluster, namespace, service, stack, pool) group by (job, cluster, namespace, service, stack, pool) (quartermaster_overage_bytes))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.pool }}Pool {{ . }}{{ else }}Stack {{ $labels.stack }}{{ end }} was {{ $value | humanize1024 }}B over its quota on a day that has ended"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#quotawasexceeded'
          runbook_text: |
            Usage was reported after its day had ended, as by a nightly script, and took that day over its quota. The pool's slaves
            have a warning for it. `status` names the day. Reduce the volume, or raise the quota before it happens again.

                quartermaster usage history --top --pool POOL --day DAY

            This alert does not fire if [PoolOverQuota](#pooloverquota) or [StackOverQuota](#stackoverquota) has fired on that day.
      - alert: PoolWarningsNearLimit
        expr: >-
          ((max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_warnings and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0) == max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_warnings_limit and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - 1)
          * on (job, cluster, namespace, service, stack, pool) group_left (owner)
          (topk by (job, cluster, namespace, service, stack, pool) (1, quartermaster:pool_owner:info) or on (job, cluster, namespace, service, stack, pool) group by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_warnings))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Pool {{ $labels.pool }} has {{ $value }} warnings; one more will cause a violation
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#poolwarningsnearlimit'
          runbook_text: |
            One more day over quota will put the pool in violation. Increase its quota, or move slaves to another pool.
            To see which slaves have sent the most on a day with a warning, run:

                quartermaster usage history --top --pool POOL --day DAY
      - alert: PoolInViolation
        expr: >-
          (max by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_violation and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) == 1)
          * on (job, cluster, namespace, service, stack, pool) group_left (owner)
          (topk by (job, cluster, namespace, service, stack, pool) (1, quartermaster:pool_owner:info) or on (job, cluster, namespace, service, stack, pool) group by (job, cluster, namespace, service, stack, pool) (quartermaster_pool_violation))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Pool {{ $labels.pool }} is in violation
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#poolinviolation'
          runbook_text: |
            The cluster tells the pool's slaves to disable searching, while indexing and metering continue. `pool show` counts the
            days with warnings. The violation ends when enough of those days have dropped out of the rolling window (30 days by
            default), or immediately if you [install a reset license](../guides/violations.md). To avoid further warnings,
            check today's largest consumers:

                quartermaster usage history --top --pool POOL
      - alert: PoolGateNear
        expr: max by (job, cluster, namespace, service, stack, pool, owner) (quartermaster_pool_gate_until_timestamp_seconds{state="near"} and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: Pool {{ $labels.pool }} is running out of today's budget
          description: Its gate closes when the budget is spent, unless it is in warn-only mode.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#poolgatenear'
          runbook_text: |
            The pool has used most of today's [budget](../guides/budgets.md), 90% by default. Reduce its volume, or ask for a larger quota
            before its gate closes. In warn-only mode, the gate does not close, and this alert lasts until the end of the day.

                quartermaster usage history --top --pool POOL
      - alert: PoolGateClosed
        expr: max by (job, cluster, namespace, service, stack, pool, owner) (quartermaster_pool_gate_until_timestamp_seconds{state="closed"} and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: Pool {{ $labels.pool }} is closed until {{ $value | humanizeTimestamp }}
          description: Its logs are being diverted. An operator can raise the quota, or run `quartermaster pool open`.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#poolgateclosed'
          runbook_text: |
            The pool has spent today's [budget](../guides/budgets.md), and at least one shipper is diverting its logs. The gate reopens at the
            end of the license day. To reopen it earlier, raise the quota or open it for a while:

                quartermaster pool open POOL --until DURATION

            If the pool stays closed, `agent list` shows which host has not followed.
      # Without a majority, no agent can check in.
      - alert: AgentFailing
        expr: max by (job, cluster, namespace, service, host, problem) (quartermaster_agent_problem{problem=~"counter|gate"} and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.problem }} of the agent on {{ $labels.host }} is failing
          description: Run `quartermaster agent list` to see the cause.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#agentfailing'
          runbook_text: |
            The agent on this host cannot count correctly (`counter`), or cannot update its gate (`gate`). `agent list` shows the
            cause. On the host, `agent check` scrapes the counters again.
      - alert: AgentSilent
        expr: max by (job, cluster, namespace, service, host) (quartermaster_agent_problem{problem="silent"} and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The agent on {{ $labels.host }} has stopped checking in
          description: Usage on that host is not being counted, and its gate no longer changes.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#agentsilent'
          runbook_text: |
            An agent with counters or a gate has not checked in for 15 minutes (configurable with `settings set --silent-after`, but
            at least three minutes). Check the host and its credentials. If the host is gone, forget it, and consider making its
            agents [ephemeral](budgets.md#agents-and-teams-that-come-and-go).

                quartermaster agent forget HOST
      # Idle reservations are intended, so a type that has some and no queue is judged by its seats in use. A type
      # with only a few seats is often full, so it also needs a queue.
      - alert: SeatsNearlyGone
        expr: >-
          ((quartermaster:seats_unavailable:ratio >= 0.9 unless max by (job, cluster, namespace, service, product) (quartermaster_seats_kept > 0 and quartermaster_seats_waiting == 0 and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)) or quartermaster:seats_in_use:ratio >= 0.9)
          unless max by (job, cluster, namespace, service, product) ((quartermaster_seats_limit < 10 unless quartermaster_seats_waiting > 0) and on (job, cluster, namespace, service, instance) quartermaster:nodes:current)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the {{ $labels.product }} seats are unavailable"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#seatsnearlygone'
          runbook_text: |
            At most 10% of the seats of one type are [available](seats.md#rules) to a new job, according to
            `quartermaster_seats_available`. If a type has idle reservations and no queue, only the seats in use count. A type
            with fewer than 10 seats raises this alert only while jobs are waiting.

            Release any seats that are no longer needed, and check whether the workers have run out. A shorter
            [lease](seats.md#rules) frees the seats of crashed clients sooner.

                quartermaster seat sessions --type TYPE
                quartermaster seat release ID
                quartermaster seat rules TYPE --lease DURATION

            For a type that is [bound to another license server](../guides/flexnet.md), this alert also counts the seats that others use, have
            reserved or are waiting for at that server. `source holders TYPE` lists them.
      # Every node counts the denials of the whole cluster.
      - alert: SeatCheckoutsDenied
        expr: max by (job, cluster, namespace, service, product, reason) (increase(quartermaster_seat_denials_total{reason!="rules"}[15m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | printf \"%.0f\" }} checkouts of {{ $labels.product }} seats were denied ({{ $labels.reason }}) in the last 15 minutes"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#seatcheckoutsdenied'
          runbook_text: |
            Checkouts got no seat in the last 15 minutes; `seat history` has the daily totals. Clients can
            [wait in a queue](../guides/seats.md) instead of failing.

            | `reason` | cause |
            |---|---|
            | `no_seats` | no seat was free; see [SeatsNearlyGone](#seatsnearlygone). For a bound type, the reading may also have been [stale](#seatreadingstale) |
            | `no_workers` | too few of the licensed workers were free |
            | `expired` | the license for this seat type has expired |
            | `unserved` | a client left the queue without a seat, because its wait timed out, or it got a signal after waiting for over five minutes |
      # Without a majority, no agent can report, so all readings would appear stale.
      - alert: SeatReadingStale
        expr: min by (job, cluster, namespace, service, product, source, feature) (quartermaster_seats_reading_stale and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No {{ $labels.product }} seats are granted, because {{ $labels.feature }} on {{ $labels.source }} has no recent reading"
          description: Check the agent, and run `quartermaster source check` on its machine.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#seatreadingstale'
          runbook_text: |
            A seat type that is [bound to another license server](../guides/flexnet.md) has had no recent reading for five minutes, so its
            queue is paused. Check that the agent is running, and that the source still lists the feature. Run `source check` on
            the agent's machine to see why the server cannot be read.

                quartermaster source show NAME
                quartermaster source check NAME

            While the reading is stale, two metrics are absent: `quartermaster_seats_outside`, the seats that others hold, and
            `quartermaster_seats_unmatched`, the seats that jobs hold but that the server does not list on their hosts.
      # Without a majority, no slave can report, so all of them would appear silent. The value is the cluster's total.
      - alert: SlavesSilent
        expr: >-
          max by (job, cluster, namespace, service, pool, slave, slave_name) (quartermaster_slave_silent and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1)
          * on (job, cluster, namespace, service) group_left () max by (job, cluster, namespace, service) (quartermaster_slaves{state="silent"} and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Slave {{ $labels.slave_name }}{{ if ne $labels.slave_name $labels.slave }} (id {{ $labels.slave }}){{ end }} has stopped reporting
          description: 'Silent slaves in all pools: {{ $value | printf "%.0f" }}.'
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#slavessilent'
          runbook_text: |
            A slave has not reported for 15 minutes (configurable with `settings set --silent-after`). Check its machine and its
            credentials. `slave list --state silent` shows all silent slaves and their ids.

            A script also falls silent if all its reports are duplicates or conflicts, such as after its sequence numbers have
            restarted. [Send that usage again](reporting.md) with a new `--epoch`.

            If a slave pauses on purpose, [mute it by name](../operate/monitoring.md#mute-a-host-that-pauses).
            The slaves that an agent reports for teams, `TEAM@HOST`, do not fall silent; see [AgentSilent](#agentsilent).

            If a slave is gone for good, remove it; its past usage stays in the totals. A slave that has reported usage today
            cannot be removed until the license day has ended.

                quartermaster slave forget SLAVE
                quartermaster slave forget --silent-for DURATION
      - alert: UsageDataMissing
        expr: max by (job, cluster, namespace, service, pool, slave, slave_name, reason) (quartermaster_slave_missing_data{reason!="silent"} and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Slave {{ $labels.slave_name }}{{ if ne $labels.slave_name $labels.slave }} (id {{ $labels.slave }}){{ end }} lacks usage data ({{ $labels.reason }})
          description: Its pool's bill may be too low. Run `quartermaster status` to see the days and the cause.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#usagedatamissing'
          runbook_text: |
            The slave's agent cannot read a log or a counter (`unreadable`), or has lost a part of a log (`gap`). A daily script may
            also have skipped days (`missed`). `status` and the statement
            name the cause. [Missing data](statements.md#missing-data) says how to clear each reason. A slave that has
            merely stopped reporting raises [SlavesSilent](#slavessilent) instead.
      - alert: SlavesOrphaned
        expr: max by (job, cluster, namespace, service) (quartermaster_slaves{state="orphan"} and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} slaves do not belong to any pool"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#slavesorphaned'
          runbook_text: |
            Some slaves are reporting usage but do not belong to any pool in the active license group. Add them to a pool, or make
            one pool accept all remaining slaves with `--slave '*'`:

                quartermaster pool edit POOL --append --slave SLAVE
      # A change of time zone can make a day much longer than 24 hours.
      - alert: DayRolloverMissed
        expr: time() - max by (job, cluster, namespace, service) (quartermaster_day_ends_timestamp_seconds) > 3600
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: The license day should have ended {{ $value | humanizeDuration }} ago
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#dayrollovermissed'
          runbook_text: |
            The current license day should have ended over an hour ago. The leader is responsible for closing each day, so
            check [NoLeader](#noleader) and [ClockSkew](#clockskew). `status` shows the current day and when it should end, and
            `settings show` displays the time zone.
      # Alerts: sources
      - alert: SourceLicenseExpiresSoon
        expr: quartermaster:source_license_time_left:seconds < 30 * 86400 and quartermaster:source_license_time_left:seconds > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            License {{ $labels.label }} on {{ $labels.source }}
            expires in {{ if lt $value 172800.0 }}{{ $value | humanizeDuration }}{{ else }}{{ printf "round(vector(%f / 86400))" $value | query | first | value }} days{{ end }}
          description: Install a renewal on that server.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourcelicenseexpiressoon'
          runbook_text: |
            A license on a [monitored server](../guides/sources.md) expires within 30 days, and its expiry will lower a limit. Install a
            renewal on that server. `source licenses` lists the licenses of all monitored servers. If the reduction is intended,
            silence the alert. FlexNet and RLM features with the same source and date share one alert, which names the first.
      - alert: SourceLicenseExpired
        expr: quartermaster:source_license_time_left:seconds <= 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            License {{ $labels.label }} on {{ $labels.source }} has expired
          description: Install a renewal on that server.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourcelicenseexpired'
          runbook_text: |
            A license on a monitored server has expired. Install a renewal on that server, or remove the expired license from it.
      - alert: SourceNearLimit
        expr: quartermaster:source_used_uncovered:ratio{unit="bytes"} > 0.9 <= 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.source }}: {{ $labels.meter }} has used {{ $value | humanizePercentage }} of today's quota
          description: Reduce usage on that server, or raise its limit.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourcenearlimit'
          runbook_text: |
            A stack or pool on a monitored server has used more than 90% of today's quota. `source history` shows its usage on
            previous days.
      - alert: SourceOverLimit
        expr: quartermaster:source_used_uncovered:ratio > 1 unless on (job, cluster, namespace, service, source, meter) quartermaster:source_meter:estimated
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ $labels.source }}: {{ $labels.meter }} is at {{ $value | humanizePercentage }} of its limit
          description: Reduce usage on that server, or raise its limit.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourceoverlimit'
          runbook_text: |
            A monitored server is over one of its license limits. The consequences depend on the vendor. Reduce usage or buy a
            larger license. A pool has its own alert only while its stack is within its quota. A FlexNet or RLM feature whose seats
            are all in use is not over its limit, and does not raise this alert.
      - alert: SourceSharedLicenseOverLimit
        expr: quartermaster:source_shared_used:ratio{estimated="false"} > 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            The servers that share license {{ $labels.label }} use {{ $value | humanizePercentage }} of its limit
          description: Reduce usage on those servers, or raise the limit.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourcesharedlicenseoverlimit'
          runbook_text: |
            The Elasticsearch clusters that [share a license](sources.md#shared-licenses) together have more nodes than it allows.
            `source licenses` lists these clusters; the alert's `source` label only names the first. Remove nodes or buy a larger
            license. If two sources read the same cluster, remove one of them, because its nodes are counted twice.
      - alert: SourceEstimateOverLimit
        expr: (quartermaster:source_used_uncovered:ratio > 1 and on (job, cluster, namespace, service, source, meter) quartermaster:source_meter:estimated) or quartermaster:source_shared_used:ratio{estimated="true"} > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ if $labels.label }}Shared license {{ $labels.label }}{{ else }}{{ $labels.source }}{{ end }}: the estimated {{ $labels.unit }} are at {{ $value | humanizePercentage }} of the limit
          description: Compare the estimate with your contract.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourceestimateoverlimit'
          runbook_text: |
            The memory of an Elasticsearch cluster, or of the clusters that share a license, exceeds the licensed resource units.
            The figure is an [estimate](sources.md#what-is-read), so compare it with your contract before you act on it.
      - alert: SourceWarningsNearLimit
        expr: (max by (job, cluster, namespace, service, source, meter) (quartermaster_source_warnings and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0) == max by (job, cluster, namespace, service, source, meter) (quartermaster_source_warnings_limit and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - 1 unless on (job, cluster, namespace, service, source) (quartermaster:sources:in_violation or quartermaster:sources:unlicensed)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.source }}: {{ $labels.meter }} has {{ $value }} warnings; one more will cause a violation
          description: Keep usage on that server within its quota.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourcewarningsnearlimit'
          runbook_text: |
            A Splunk stack will be in violation after one more day over its quota; see `source show NAME`. Keep usage within the
            quota until the oldest warning leaves Splunk's rolling window.
      - alert: SourceInViolation
        expr: quartermaster:sources:in_violation unless on (job, cluster, namespace, service, source) quartermaster:sources:unlicensed
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            License server {{ $labels.source }} is in violation of its license
          description: Search may be disabled. Ask the vendor to reset the warnings.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourceinviolation'
          runbook_text: |
            A Splunk license manager is in violation, which disables search under most licenses. `source show NAME` displays its
            warnings and messages. Ask Splunk for a reset license, or wait until enough warnings have left the window. Alerts about
            the server's meters are suppressed in the meantime.
      - alert: SourceUnlicensed
        expr: quartermaster:sources:unlicensed unless on (job, cluster, namespace, service, source) ((quartermaster_source_license_expiry_timestamp_seconds and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) <= time())
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            License server {{ $labels.source }} has no valid license
          description: Install a license on that server.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourceunlicensed'
          runbook_text: |
            A monitored server has no valid license, and no expired license explains that. For example, its license has not started
            yet, or Splunk's active license group is empty. Run `source show NAME`, then install a license on that server or
            activate the right group.
      - alert: SourceNeedsAttention
        expr: max by (job, cluster, namespace, service, source) (quartermaster_source_messages and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > 0 unless on (job, cluster, namespace, service, source) (quartermaster:sources:in_violation or quartermaster:sources:unlicensed)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: >-
            License server {{ $labels.source }} has a message that needs attention
          description: Run `quartermaster source show` to read it.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourceneedsattention'
          runbook_text: |
            A monitored server reports a licensing error that no other alert covers, such as a Splunk peer that is in no pool or
            a redundant FlexNet server that is down. Or its time zone differs from the source's `zone` setting.
            `source show NAME` displays the message.
      - alert: SourceNotRead
        expr: max by (job, cluster, namespace, service, source) (quartermaster_source_up and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: >-
            No recent data from license server {{ $labels.source }}
          description: Run `quartermaster source check` on the agent's machine.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#sourcenotread'
          runbook_text: |
            There is no recent data from a monitored server. `source list` shows its [state](sources.md#states-and-alerts). If it is
            failing, run `source check` on the agent's machine. If a status program such as `lmutil` only works in `source check`,
            see [the restrictions of the service](flexnet.md#under-systemd).

            If the source is silent, start the agent, or run `source forget` if you no longer monitor that server. Expiry alerts
            continue to fire in the meantime.

  - name: quartermaster.cluster
    rules:
      # Alerts: cluster
      - alert: MemberDown
        expr: up{job="quartermaster"} == 0 or changes(process_start_time_seconds{job="quartermaster"}[30m]) >= 3 or quartermaster:voters:count - count by (job, cluster, namespace, service) (up{job="quartermaster"} unless on (job, cluster, namespace, service, instance) quartermaster_raft_state{state="learner"} == 1) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ with or $labels.pod $labels.instance }}{{ . }} is down or keeps restarting{{ else }}Prometheus has no target for {{ $value }} of the voters{{ end }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#memberdown'
          runbook_text: |
            A node has been unreachable for 10 minutes, or has restarted three times in half an hour. If it has exited, look up
            [its last log line](../operate/troubleshooting.md#a-node-stays-down). If its disk is lost, damaged or restored from an old copy,
            [replace it](../operate/recovery.md#replace-a-node). If it is running, check the network and the token that Prometheus uses. On
            Kubernetes, also look for [a dead machine](../operate/kubernetes-recovery.md#a-dead-machine).

            An alert without an `instance` label means that the cluster has more voters than Prometheus has targets. On Kubernetes,
            look for a pod that is pending or missing. Otherwise, add the node to the scrape job.
      - alert: MemberNotReady
        expr: min by (job, cluster, namespace, service, pod, instance) (quartermaster_healthcheck{type="readyz"}) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is running but not ready"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#membernotready'
          runbook_text: |
            A node is running but has not been ready for 10 minutes. `/readyz` gives the reason. If the node is replaying records or
            catching up, wait. If it has no leader that a majority has confirmed, check that it can reach the other nodes' peer
            ports (8090). If it was removed from the cluster, stop it. If it reports `busy`, see
            [troubleshooting](../operate/troubleshooting.md#troubleshooting).

            A node that is new, or has been down for a long time, first has to install a snapshot. Wait unless `status` reports
            that the snapshot cannot be delivered.
      # The four cases are: half of the targets are down; half of the voters are down or not targets; a cluster has lost all
      # of its targets, and not merely changed its `cluster` label; and there are no targets at all. A target that is down
      # does not say whether it is a standby, so the first case does not apply to a cluster that reports one.
      - alert: InsufficientMembers
        expr: >-
          (sum by (job, cluster, namespace, service) (up{job="quartermaster"}) <= count by (job, cluster, namespace, service) (up{job="quartermaster"}) / 2 unless on (job, cluster, namespace, service) quartermaster_standby_up)
          or sum by (job, cluster, namespace, service) (up{job="quartermaster"} unless on (job, cluster, namespace, service, instance) quartermaster_raft_state{state="learner"} == 1 or 0 * up{job="quartermaster"}) <= quartermaster:voters:count / 2
          or (0 * group by (job, cluster, namespace, service) (last_over_time(up{job="quartermaster"}[1d])) unless on (job, cluster, namespace, service) up{job="quartermaster"} unless on (job, namespace, service) up{job="quartermaster",service!=""})
          or 0 * absent_over_time(up{job="quartermaster"}[1d])
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: At least half of the members cannot be scraped ({{ $value }} up)
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#insufficientmembers'
          runbook_text: |
            Prometheus cannot scrape at least half of the members. If they are down, writes and linearizable reads return 503. Reads
            with `consistency=stale` still work. A standby does not count.

            1. Start the stopped nodes, but never from a copy of a data directory. If one exits, look up
               [its last log line](../operate/troubleshooting.md#a-node-stays-down). On Kubernetes, look for
               [a dead machine](../operate/kubernetes-recovery.md#a-dead-machine) or a [broken upgrade](../operate/kubernetes.md#upgrade).
            2. Only if a majority of the disks are permanently lost, [rescue](../operate/recovery.md#rescue-a-cluster) the cluster, on
               Kubernetes [with a Job](../operate/kubernetes-recovery.md#rescue). If their whole site is lost, see
               [Survive the loss of a site](../operate/site-loss.md).

            If `status` succeeds, check whether the [token of Prometheus](../operate/monitoring.md#scrape-with-a-token) has expired or
            its account is disabled. Also check the targets, because missing targets and removed nodes count as down. If you
            have uninstalled or renamed the cluster, silence the alert for a day.
      - alert: NoFaultToleranceLeft
        expr: sum by (job, cluster, namespace, service) (quartermaster_raft_has_leader unless on (job, cluster, namespace, service, instance) quartermaster_raft_state{state="learner"} == 1) == floor((max by (job, cluster, namespace, service) (quartermaster_raft_voters and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) > 1) / 2) + 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The cluster cannot tolerate another node failure
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#nofaulttoleranceleft'
          runbook_text: |
            Only a bare majority of the voters is connected, so one more failure will stop the cluster. See
            [MemberDown](#memberdown) and [MemberNotReady](#membernotready). If a node will be down for a long time, replace it. A
            cluster with two voters cannot tolerate any failure, so add a third voter.
      - alert: NoLeader
        expr: max by (job, cluster, namespace, service) (quartermaster_raft_has_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster has no leader and cannot accept writes
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#noleader'
          runbook_text: |
            The cluster has no leader, so writes and linearizable reads return 503. If nodes are down, see
            [InsufficientMembers](#insufficientmembers). If disks are hanging, see [DiskHangs](#diskhangs). Otherwise the nodes
            cannot reach each other. Restore connectivity between their peer ports (8090), and do not restart them.
      # A node has no cluster id until it has loaded its state.
      - alert: SeveralClusters
        expr: count by (job, cluster, namespace, service) (group by (job, cluster, namespace, service, cluster_id) (quartermaster_node_info{cluster_id!=""})) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The nodes belong to {{ $value }} different clusters
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#severalclusters'
          runbook_text: |
            Nodes with the same labels report different cluster ids. This happens if old nodes still run after a rescue or a
            restore. **Both clusters may grant the same seats, and each bills only a part of the usage.**

            1. Ask each node for its cluster. The newer one has a line `Restored`, which names the cluster that it came from.

                   quartermaster status --addr URL

            2. Decide which cluster to keep, and stop all nodes of the other. Keep their data until you have checked
               [what was lost](cluster.md#after-a-restore). See [Survive the loss of a site](../operate/site-loss.md).

            If the clusters are meant to be separate, give each [its own labels](../operate/monitoring.md#several-clusters).
      - alert: TwoLeaders
        expr: >-
          count by (job, cluster, namespace, service) (quartermaster_raft_is_leader == 1) > 1
          unless count by (job, cluster, namespace, service) (group by (job, cluster, namespace, service, cluster_id) (quartermaster_node_info{cluster_id!=""})) > 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes claim to be the leader"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#twoleaders'
          runbook_text: |
            A leader that is cut off from the cluster may still report itself as the leader, but it cannot acknowledge writes. Check
            the network.
      - alert: LeaderChangesOften
        expr: max by (job, cluster, namespace, service) (increase(quartermaster_raft_leader_changes_total[15m])) >= 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The leader changed {{ $value | printf "%.0f" }} times in the last 15 minutes
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#leaderchangesoften'
          runbook_text: |
            Followers elect a new leader when they have not heard from the current one for about half a second. The usual causes are
            a virtual machine that is starved of CPU time, or packet loss. Latency alone does not cause this. If you cannot fix the
            cause, raise the [election timeouts](configuration.md#election-timeouts) on all nodes.
      - alert: FollowerLagging
        expr: max by (job, cluster, namespace, service, peer) (quartermaster_raft_peer_lag_entries and on (job, cluster, namespace, service, instance) quartermaster_raft_is_leader == 1) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Peer {{ $labels.peer }} trails the leader by {{ $value }} entries
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#followerlagging'
          runbook_text: |
            A peer is 10,000 log entries behind the leader. Check the peer's disk and CPU, and
            `quartermaster_raft_peer_send_failures_total`. If the leader logs `the peer has lost log entries`,
            [replace](../operate/recovery.md#replace-a-node) the peer.

            A peer's lag is unknown until it has accepted an entry or a snapshot from the current leader. For a peer that is
            waiting for a snapshot, see [MemberNotReady](#membernotready).
      - alert: ApplyStuck
        expr: quartermaster_raft_committed_index - quartermaster_raft_applied_index > 0 and changes(quartermaster_raft_applied_index[5m]) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is not applying committed log entries ({{ $value }} behind)"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#applystuck'
          runbook_text: |
            A node has committed log entries but has not applied any for 10 minutes. Restart it. If that does not help, keep a copy
            of its data directory, replace the node and report a bug.
      - alert: ProposalsFailing
        expr: sum by (job, cluster, namespace, service, pod, instance) (rate(quartermaster_raft_proposals_total{result="failed"}[5m])) > 0.1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has {{ $value | humanize }} failed proposals per second"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#proposalsfailing'
          runbook_text: |
            A node is retrying writes because it could not determine whether they succeeded. Retries never cause a write to be
            applied twice. Check for leader changes and network problems.
      - alert: StatesDiffer
        expr: max by (job, cluster, namespace, service) (quartermaster_state_differs) == 1
        labels: { severity: critical }
        annotations:
          summary: The nodes' states differ at the same journal position
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#statesdiffer'
          runbook_text: |
            Two nodes have different journals, which they compare every second, or different states, which they compare every hour.
            `quartermaster status` names the other node. Delete no data, because the node in the minority may have the only copy of
            some writes. Follow the steps for [conflicting histories](../operate/rollback.md#conflicting-histories).
      - alert: ProjectionsDisagree
        expr: max by (job, cluster, namespace, service, stack) (quartermaster_stack_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) != min by (job, cluster, namespace, service, stack) (quartermaster_stack_quota_bytes and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The nodes report different quotas for stack {{ $labels.stack }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#projectionsdisagree'
          runbook_text: |
            Two nodes report different quotas for the same stack. Run `quartermaster journal verify`, and follow the steps for
            [conflicting histories](../operate/rollback.md#conflicting-histories).
      - alert: ClockSkew
        expr: max by (job, cluster, namespace, service) (quartermaster_clock_skew_seconds) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The nodes' clocks differ by {{ $value | humanizeDuration }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#clockskew'
          runbook_text: |
            The clocks of two nodes differ by more than 5 seconds. Use `timedatectl` or `chronyc tracking` to find out which one is
            wrong. [Cluster time](../operate/troubleshooting.md#a-wrong-clock) follows the leader's clock, so if the leader's clock is wrong,
            transfer leadership first:

                quartermaster cluster transfer ID
      - alert: ClocksDisagree
        expr: max by (job, cluster, namespace, service) (quartermaster_clocks_agree and on (job, cluster, namespace, service, instance) quartermaster_raft_has_leader == 1) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Too few node clocks agree to confirm the cluster time
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#clocksdisagree'
          runbook_text: |
            There is no majority of voters whose clocks are within a minute of each other. The cluster keeps serving, but after an
            outage it may count usage toward the wrong day. `cluster time` shows each node's clock. Correct the ones that are wrong.
      - alert: ClusterTimeWrong
        expr: quantile by (job, cluster, namespace, service) (0.5, abs(quartermaster_cluster_time_ahead_seconds)) > 3600
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Cluster time differs from the nodes' clocks by {{ $value | humanizeDuration }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#clustertimewrong'
          runbook_text: |
            Cluster time differs from most nodes' clocks by more than an hour, so licenses and license days start and end at the
            wrong time. See [a wrong clock](../operate/troubleshooting.md#a-wrong-clock).

  - name: quartermaster.storage
    rules:
      # Alerts: storage
      - alert: FsyncSlow
        expr: histogram_quantile(0.99, sum by (job, cluster, namespace, service, pod, instance, le) (rate(quartermaster_log_fsync_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "99th percentile log fsync latency on {{ or $labels.pod $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#fsyncslow'
          runbook_text: |
            The 99th percentile of log sync latency is above half a second. A sync should only take a few milliseconds. If only the
            leader is slow, transfer leadership with `cluster transfer`. Check whether other programs are writing to the same disk.
      - alert: DiskHangs
        expr: quartermaster_log_fsync_pending_seconds >= 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A log sync on {{ or $labels.pod $labels.instance }} has been pending for {{ $value | humanizeDuration }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#diskhangs'
          runbook_text: |
            A disk sync on a node is not completing, so the node cannot acknowledge any writes. If the node is the leader, it
            transfers leadership automatically as long as a majority of the other nodes can sync. Check the kernel log and the
            storage volume. The node catches up when the disk recovers. If the disk does not recover,
            [replace](../operate/recovery.md#replace-a-node) the node.
      - alert: FilesDamaged
        expr: quartermaster_db_damaged_files > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has damaged files: {{ $value }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#filesdamaged'
          runbook_text: |
            A file in the node's `state/` directory does not match its checksums. `status` and the node's log show which file. The
            node keeps serving, but it cannot read the records in that file, create a backup or send a snapshot. Check the disk, and
            [replace](../operate/recovery.md#replace-a-node) the node. If all nodes have damaged files,
            [restore](../operate/recovery.md#restore-a-cluster) a backup.
      # The forecast needs an hour of data, because a node writes a lot right after it starts.
      - alert: DiskFillsUp
        expr: quartermaster_data_dir_free_bytes and (quartermaster_data_dir_free_bytes < 2^30 or quartermaster_data_dir_free_bytes / quartermaster_data_dir_total_bytes < 0.1 or quartermaster_data_dir_free_bytes / quartermaster_data_dir_total_bytes < 0.4 and predict_linear(quartermaster_data_dir_free_bytes[4h], 24 * 3600) < 0 and quartermaster_data_dir_free_bytes offset 1h)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The disk on {{ or $labels.pod $labels.instance }} is filling up ({{ $value | humanize1024 }}B free)
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#diskfillsup'
          runbook_text: |
            Less than 10% or 1 GiB of the disk is free, or less than 40% is free and it will fill up within a day. Move other data
            off the disk, [enlarge it](../operate/sizing.md) ([on Kubernetes](../operate/kubernetes-maintenance.md#storage)), or shorten the retention, which deletes
            older usage records:

                quartermaster settings set --retention-days DAYS --retention-bytes SIZE

            A nearly full node [deletes its oldest usage records](capacity.md#when-the-disk-is-too-small) if that frees enough space.
            Otherwise, it stops when the disk is full, without losing acknowledged data. Free some space and restart it.
      - alert: BackupTooOld
        expr: time() - max by (job, cluster, namespace, service) (quartermaster_backup_last_success_timestamp_seconds and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) > (max by (job, cluster, namespace, service) (quartermaster_backup_interval_seconds) * 2 > 0 or max by (job, cluster, namespace, service) (quartermaster_backup_interval_seconds) + 7 * 86400)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $name := or $labels.cluster (printf "%s/%s" $labels.namespace $labels.service) -}}
            {{ if gt $value 1e9 }}There is no backup of {{ $name }}{{ else }}The last verified backup of {{ $name }} is {{ $value | humanizeDuration }} old{{ end }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#backuptooold'
          runbook_text: |
            The last verified backup is more than two backup intervals old, or more than a week old if there is no schedule. The
            alert also fires if there has never been a backup. Look for a backup error in `status`, and check that enough
            nodes have a [`backup_folder`](../operate/backup.md#backup) with free space:

                quartermaster status
      - alert: WritesStalled
        expr: quartermaster_db_write_stall == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: RocksDB on {{ or $labels.pod $labels.instance }} is stalling writes ({{ $labels.db }})
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#writesstalled'
          runbook_text: |
            RocksDB is stalling writes until compaction catches up (`quartermaster_db_pending_compaction_bytes`). Writes return to
            normal when the load drops. If this keeps happening, the disk is too slow.

  - name: quartermaster.api
    rules:
      # Alerts: API
      - alert: ApiErrors
        expr: quartermaster:http_errors:ratio5m > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.dialect }} API responses are 5xx errors"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#apierrors'
          runbook_text: |
            More than 5% of an API's responses have a 5xx status. A 503 means that the node cannot reach a majority of the cluster,
            or is [overloaded](#nodeoverloaded). The node does not log each request that fails for lack of a leader or because of
            overload; search its log for `quorum lost`, `quorum restored` and `overloaded` instead. It logs all other errors
            with their request ids. Any 5xx status other than 503 or 504 is a bug; please report it and include the log line.
      - alert: NodeOverloaded
        expr: sum without (work) (rate(quartermaster_http_shed_total[2m])) > 0 or sum without (limit) (rate(quartermaster_http_refused_connections_total[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is overloaded and turns away {{ $value | humanize }} requests per second"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#nodeoverloaded'
          runbook_text: |
            For five minutes, a node has been telling clients to come back later, or refusing their connections.
            [Running jobs and administrators come first](capacity.md#overload), and nothing is lost, but usage is counted late and
            free seats may stay idle for 20 seconds. Search the node's log for `overloaded`, which also shows a client's address.

            | cause | what to do |
            |---|---|
            | `quartermaster_http_connections` is over half of the limit in the log's `process limits` line | give each client the addresses of all nodes. Raise the limit on open files and `connections` |
            | most clients share the address of a proxy or NAT gateway | raise `connections_per_address` |
            | connections arrive faster than the CPU can serve them | add cores, or raise the cluster's report interval |
            | many clients send [large requests](capacity.md#large-requests) at once, or do not read their streams | spread them over time and over the nodes |
            | many agents with their own passwords return after a restart | wait, because each node checks each password only once |
      # These routes use long polling to wait for the next record or for a seat.
      - alert: ApiSlow
        expr: histogram_quantile(0.99, sum by (job, cluster, namespace, service, dialect, le) (rate(quartermaster_http_request_duration_seconds_bucket{route!~"/api/v1/journal|/api/v1/sessions(/[{]id[}]/beat)?"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "99th percentile response time of the {{ $labels.dialect }} API is {{ $value | humanizeDuration }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#apislow'
          runbook_text: |
            The 99th percentile of response time is above one second. Long-polling requests that wait for a record or a seat are
            excluded. Check [FsyncSlow](#fsyncslow) first, then `quartermaster_proposal_duration_seconds` (for writes) and CPU
            usage.
      - alert: LoginGuessing
        expr: sum by (job, cluster, namespace, service, dialect) (rate(quartermaster_auth_failures_total{reason=~"bad_credentials|locked_out"}[5m])) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} failed logins per second on the {{ $labels.dialect }} API"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#loginguessing'
          runbook_text: |
            More than one request per second is failing because of an invalid password or token. The usual cause is a job with
            outdated credentials. The nodes log the user and address of failed password attempts, and the journal records the
            resulting [lockouts](accounts.md#lock-out):

                quartermaster journal tail --kind lock_out -o json
      - alert: CertificateExpiresSoon
        # A short-lived certificate is always within 14 days of its expiry, so it also has to be in its last quarter.
        expr: >-
          quartermaster_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          unless 3 * (quartermaster_tls_certificate_expiry_timestamp_seconds - time()) > time() - quartermaster_tls_certificate_start_timestamp_seconds
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.use }} certificate of {{ or $labels.pod $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#certificateexpiressoon'
          runbook_text: |
            A certificate expires within 14 days, and is in the last quarter of its life.
            [Renew](../operate/certificates.md#certificates) it, or have its own CA renew a `tls_cert`. No restart is needed.
            If `status` says that the cluster's CA ends too, create [a new CA](../operate/certificates.md#a-new-ca) instead.
            On Kubernetes, [update the Secret](../operate/kubernetes-maintenance.md#scale-repair-and-renew).
      - alert: TokenExpiresSoon
        expr: min by (job, cluster, namespace, service, token) (quartermaster_token_expiry_timestamp_seconds and on (job, cluster, namespace, service, instance) quartermaster:nodes:current) - time() < 30 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            API token {{ $labels.token }} {{ if le $value 0.0 }}has expired while in use{{ else }}is in use and
            expires in {{ if lt $value 172800.0 }}{{ $value | humanizeDuration }}{{ else }}{{ printf "round(vector(%f / 86400))" $value | query | first | value }} days{{ end }}{{ end }}
          description: Switch the program to a new token, then revoke this one.
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#tokenexpiressoon'
          runbook_text: |
            An API token that is [in use](accounts.md#use-and-expiry) expires within 30 days, or has expired. The program that uses it
            then gets 401 responses. Use the token's id to look up its user and label, and create a replacement:

                quartermaster token list
                quartermaster token create --of USER --label LABEL --out FILE

            If the account has no password, the new token [renews](accounts.md#renewing-tokens), so once is enough. For a program
            whose account has one, add `--renewing`.

            Once `token list` shows that the program uses the new token, run `token revoke` on the old one to resolve the alert. If
            the token's label is `login`, its user only needs to run `quartermaster login` again.
      - alert: OidcProviderDown
        expr: count by (job, cluster, namespace, service, provider) (quartermaster_oidc_provider_up == 0)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} of the nodes cannot use OpenID Connect provider {{ $labels.provider }}"
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#oidcproviderdown'
          runbook_text: |
            A node has been unable to read the keys of an [OpenID Connect](oidc.md#when-the-provider-is-down) provider for 15
            minutes, or lacks its settings. People may be unable to sign in through it, and jobs will fail to sign in after 24 hours or once the nodes
            restart. The alert also fires if the provider has rejected the client secret, which may have expired. To see the cause
            on each node, run:

                quartermaster oidc check
      # The settings differ briefly during a rolling restart.
      - alert: OidcSettingsDiffer
        expr: count by (job, cluster, namespace, service) (group by (job, cluster, namespace, service, hash) (quartermaster_oidc_settings_info)) > 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The nodes have {{ $value }} different sets of OpenID Connect settings
          runbook_url: '{{ or $externalLabels.manual "docs" }}/reference/alerts.md#oidcsettingsdiffer'
          runbook_text: |
            The nodes have different `[[oidc]]` settings, so whether a sign-in succeeds depends on the node that receives it.
            Compare the nodes with `quartermaster oidc check`, give them the same settings, and restart those that you changed.
