//! Defines the name, kind and help text of every metric, records their values, and renders them for scrapes.
//!
//! The metrics follow Prometheus' conventions: base units, `_total` for counters, and labels with a limited set of
//! values (never text chosen by a user or slave). Known series exist from the start, with the value 0.

mod exposition;

use ::metrics::{Key, KeyName, Label, SharedString};
pub use exposition::Exposition;
use metrics_exporter_prometheus::{BuildError, Matcher, PrometheusBuilder, PrometheusHandle};

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Only increases while the process runs.
    Counter,
    /// Increases and decreases.
    Gauge,
    /// Counts values in buckets, in seconds or entries.
    Histogram,
}

/// Where a metric's value comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Recorded by this process when the event happens.
    Recorded,
    /// Read from the replicated state or the node's status at each scrape, so that a series disappears when the object
    /// it describes is removed.
    Scraped,
}

/// The definition of one metric.
#[derive(Debug)]
pub struct Metric {
    /// The full name, including the unit.
    pub name: &'static str,
    /// The metric's type.
    pub kind: Kind,
    /// The origin of the value.
    pub source: Source,
    /// The help text, one sentence.
    pub help: &'static str,
    /// The names of the labels.
    pub labels: &'static [&'static str],
    /// The label values of the series that exist from the start. If this is empty, a metric with labels starts with no
    /// series, and a metric without labels starts with its single series.
    pub series: &'static [&'static [&'static str]],
}

/// Buckets for latencies that clients see, in seconds.
const LATENCY_BUCKETS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];
/// Buckets for disk and apply times, in seconds: from 50 microseconds, mostly doubling.
const FAST_BUCKETS: [f64; 14] =
    [0.00005, 0.0001, 0.0002, 0.0004, 0.0008, 0.0016, 0.0032, 0.0064, 0.0128, 0.0256, 0.0512, 0.1024, 0.5, 2.0];
/// Buckets for operations that may take minutes, in seconds.
const SLOW_BUCKETS: [f64; 9] = [0.01, 0.1, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0, 300.0];
/// Buckets for the duration of sessions, in seconds: from a minute to a day.
const SESSION_BUCKETS: [f64; 9] = [60.0, 300.0, 900.0, 1_800.0, 3_600.0, 7_200.0, 14_400.0, 28_800.0, 86_400.0];
/// Buckets for the number of intents in one log entry.
const ENTRY_BUCKETS: [f64; 9] = [1.0, 2.0, 5.0, 10.0, 50.0, 100.0, 500.0, 1000.0, 5000.0];

macro_rules! names {
    ($($constant:ident = $name:literal;)*) => {
        $(#[doc = concat!("`", $name, "`: see [`ALL`].")] pub const $constant: &str = $name;)*
    };
}

names! {
    LICENSE_INSTALLS = "quartermaster_license_installs_total";
    USAGE_REPORTS = "quartermaster_usage_reports_total";
    USAGE_BYTES = "quartermaster_usage_reported_bytes_total";
    RAFT_LEADER_CHANGES = "quartermaster_raft_leader_changes_total";
    RAFT_LAST_LOG_INDEX = "quartermaster_raft_last_log_index";
    RAFT_COMMITTED_INDEX = "quartermaster_raft_committed_index";
    RAFT_APPLIED_INDEX = "quartermaster_raft_applied_index";
    RAFT_SNAPSHOT_INDEX = "quartermaster_raft_snapshot_index";
    RAFT_PURGED_INDEX = "quartermaster_raft_purged_index";
    RAFT_QUORUM_ACK_AGE = "quartermaster_raft_quorum_ack_age_seconds";
    RAFT_PEER_LAG = "quartermaster_raft_peer_lag_entries";
    RAFT_PROPOSALS = "quartermaster_raft_proposals_total";
    RAFT_PROPOSALS_PENDING = "quartermaster_raft_proposals_pending";
    RAFT_PEER_SEND_FAILURES = "quartermaster_raft_peer_send_failures_total";
    RAFT_PEER_SENT_BYTES = "quartermaster_raft_peer_sent_bytes_total";
    RAFT_PEER_RECEIVED_BYTES = "quartermaster_raft_peer_received_bytes_total";
    RAFT_SNAPSHOT_BUILD = "quartermaster_raft_snapshot_build_duration_seconds";
    RAFT_SNAPSHOT_INSTALL = "quartermaster_raft_snapshot_install_duration_seconds";
    PROPOSAL_DURATION = "quartermaster_proposal_duration_seconds";
    APPLY_DURATION = "quartermaster_apply_duration_seconds";
    APPLY_BATCH = "quartermaster_apply_batch_entries";
    STATE_DIFFERS = "quartermaster_state_differs";
    CLOCK_SKEW = "quartermaster_clock_skew_seconds";
    CLOCKS_AGREE = "quartermaster_clocks_agree";
    CLUSTER_TIME_AHEAD = "quartermaster_cluster_time_ahead_seconds";
    LOG_FSYNC = "quartermaster_log_fsync_duration_seconds";
    LOG_FSYNC_PENDING = "quartermaster_log_fsync_pending_seconds";
    LOG_APPEND_BYTES = "quartermaster_log_append_bytes_total";
    DB_SIZE = "quartermaster_db_size_bytes";
    DB_TABLES = "quartermaster_db_tables";
    DB_FLUSH = "quartermaster_db_flush_duration_seconds";
    DB_DAMAGED_FILES = "quartermaster_db_damaged_files";
    DB_PENDING_COMPACTION = "quartermaster_db_pending_compaction_bytes";
    DB_WRITE_STALL = "quartermaster_db_write_stall";
    DATA_DIR_SIZE = "quartermaster_data_dir_size_bytes";
    DATA_DIR_FREE = "quartermaster_data_dir_free_bytes";
    DATA_DIR_TOTAL = "quartermaster_data_dir_total_bytes";
    SNAPSHOT_LAST_SUCCESS = "quartermaster_snapshot_last_success_timestamp_seconds";
    BACKUP_LAST_SUCCESS = "quartermaster_backup_last_success_timestamp_seconds";
    BACKUP_INTERVAL = "quartermaster_backup_interval_seconds";
    HTTP_REQUESTS = "quartermaster_http_requests_total";
    HTTP_REQUEST_DURATION = "quartermaster_http_request_duration_seconds";
    HTTP_IN_FLIGHT = "quartermaster_http_requests_in_flight";
    HTTP_CONNECTIONS = "quartermaster_http_connections";
    HTTP_REFUSED_CONNECTIONS = "quartermaster_http_refused_connections_total";
    HTTP_SHED = "quartermaster_http_shed_total";
    AUTH_FAILURES = "quartermaster_auth_failures_total";
    RATE_LIMITED = "quartermaster_rate_limited_total";
    DROPPED_LOG_LINES = "quartermaster_dropped_log_lines_total";
    TLS_EXPIRY = "quartermaster_tls_certificate_expiry_timestamp_seconds";
    TLS_START = "quartermaster_tls_certificate_start_timestamp_seconds";
    TOKEN_EXPIRY = "quartermaster_token_expiry_timestamp_seconds";
    OIDC_SETTINGS = "quartermaster_oidc_settings_info";
    OIDC_PROVIDER_UP = "quartermaster_oidc_provider_up";
    BUILD_INFO = "quartermaster_build_info";
    NODE_INFO = "quartermaster_node_info";
    LICENSE_INFO = "quartermaster_license_info";
    LICENSE_EXPIRY = "quartermaster_license_expiry_timestamp_seconds";
    LICENSE_START = "quartermaster_license_start_timestamp_seconds";
    LICENSE_COVERED = "quartermaster_license_covered";
    LICENSE_LOSS = "quartermaster_license_loss";
    LICENSE_NAME = "quartermaster_license_name_info";
    LICENSED_IN_USE = "quartermaster_licensed_in_use";
    LICENSED_LIMIT = "quartermaster_licensed_limit";
    LIMIT_EXCESS = "quartermaster_limit_excess";
    LICENSES = "quartermaster_licenses";
    RUNS_OUT = "quartermaster_runs_out_timestamp_seconds";
    SOURCE_UP = "quartermaster_source_up";
    SOURCE_READ = "quartermaster_source_last_read_timestamp_seconds";
    SOURCE_USED = "quartermaster_source_used";
    SOURCE_LIMIT = "quartermaster_source_limit";
    SOURCE_QUEUED = "quartermaster_source_queued";
    SOURCE_EXPIRY = "quartermaster_source_license_expiry_timestamp_seconds";
    SOURCE_METER_COVERED = "quartermaster_source_meter_covered";
    SOURCE_METER_ESTIMATED = "quartermaster_source_meter_estimated";
    SOURCE_LICENSE_COPY = "quartermaster_source_license_copy";
    SOURCE_SHARED_USED = "quartermaster_source_shared_used";
    SOURCE_SHARED_LIMIT = "quartermaster_source_shared_limit";
    SOURCE_UNLICENSED = "quartermaster_source_unlicensed";
    SOURCE_VIOLATION = "quartermaster_source_violation";
    SOURCE_MESSAGES = "quartermaster_source_messages";
    SOURCE_WARNINGS = "quartermaster_source_warnings";
    SOURCE_WARNINGS_LIMIT = "quartermaster_source_warnings_limit";
    STACK_QUOTA = "quartermaster_stack_quota_bytes";
    STACK_USED = "quartermaster_stack_used_bytes";
    POOL_INFO = "quartermaster_pool_info";
    POOL_QUOTA = "quartermaster_pool_quota_bytes";
    POOL_USED = "quartermaster_pool_used_bytes";
    POOL_WARNINGS = "quartermaster_pool_warnings";
    POOL_WARNINGS_LIMIT = "quartermaster_pool_warnings_limit";
    POOL_VIOLATION = "quartermaster_pool_violation";
    OVERAGE = "quartermaster_overage_bytes";
    OVERAGE_DAY = "quartermaster_overage_day_timestamp_seconds";
    POOL_GATE = "quartermaster_pool_gate_until_timestamp_seconds";
    AGENT_PROBLEM = "quartermaster_agent_problem";
    MISSING_DATA = "quartermaster_slave_missing_data";
    SLAVE_SILENT = "quartermaster_slave_silent";
    SLAVES = "quartermaster_slaves";
    SEATS_LIMIT = "quartermaster_seats_limit";
    SEATS_IN_USE = "quartermaster_seats_in_use";
    SEATS_AVAILABLE = "quartermaster_seats_available";
    SEATS_KEPT = "quartermaster_seats_kept";
    SEATS_BORROWED = "quartermaster_seats_borrowed";
    SEATS_WAITING = "quartermaster_seats_waiting";
    SEATS_OUTSIDE = "quartermaster_seats_outside";
    SEATS_UNMATCHED = "quartermaster_seats_unmatched";
    SEATS_READING_AGE = "quartermaster_seats_reading_age_seconds";
    SEATS_READING_STALE = "quartermaster_seats_reading_stale";
    WORKERS_LIMIT = "quartermaster_workers_limit";
    WORKERS_IN_USE = "quartermaster_workers_in_use";
    SEAT_CHECKOUTS = "quartermaster_seat_checkouts_total";
    SEAT_DENIALS = "quartermaster_seat_denials_total";
    SEAT_RELEASES = "quartermaster_seat_releases_total";
    SESSION_DURATION = "quartermaster_session_duration_seconds";
    DAY_ROLLOVER = "quartermaster_day_rollover_timestamp_seconds";
    DAY_ENDS = "quartermaster_day_ends_timestamp_seconds";
    MESSAGES = "quartermaster_messages";
    ATTENTION = "quartermaster_attention";
    RAFT_HAS_LEADER = "quartermaster_raft_has_leader";
    RAFT_QUORUM_LOST = "quartermaster_raft_quorum_lost_seconds";
    RAFT_IS_LEADER = "quartermaster_raft_is_leader";
    RAFT_STATE = "quartermaster_raft_state";
    RAFT_TERM = "quartermaster_raft_term";
    RAFT_VOTERS = "quartermaster_raft_voters";
    RAFT_LEARNERS = "quartermaster_raft_learners";
    STANDBY_UP = "quartermaster_standby_up";
    STANDBY_BEHIND = "quartermaster_standby_behind_records";
    JOURNAL_SEQ = "quartermaster_journal_applied_seq";
    HEALTHCHECK = "quartermaster_healthcheck";
    CLUSTER_SHARDS_LIMIT = "cluster_shards_limit";
    LICENSE_SHARDS_LIMIT = "license_shards_limit";
    BDB_SHARDS_USED = "bdb_shards_used";
    LICENSE_EXPIRATION_DAYS = "license_expiration_days";
}

const fn recorded(name: &'static str, kind: Kind, help: &'static str) -> Metric {
    Metric { name, kind, source: Source::Recorded, help, labels: &[], series: &[] }
}

const fn scraped(name: &'static str, help: &'static str, labels: &'static [&'static str]) -> Metric {
    Metric { name, kind: Kind::Gauge, source: Source::Scraped, help, labels, series: &[] }
}

impl Metric {
    const fn labelled(self, labels: &'static [&'static str], series: &'static [&'static [&'static str]]) -> Metric {
        Metric { labels, series, ..self }
    }
}

use Kind::{Counter, Gauge, Histogram};

/// Metrics that use another product's names, so that its existing dashboards keep working.
pub const FOREIGN: [&str; 4] = [CLUSTER_SHARDS_LIMIT, LICENSE_SHARDS_LIMIT, BDB_SHARDS_USED, LICENSE_EXPIRATION_DAYS];
const SHARDS: [&str; 2] = ["cluster", "shard_type"];

/// All metrics except `process_*`, which the metrics-process crate defines.
pub const ALL: &[Metric] = &[
    scraped(BUILD_INFO, "Build information; always 1.", &["version", "revision", "rustc", "openraft", "rocksdb"]),
    scraped(NODE_INFO, "Information about this node; always 1.", &["node", "name", "cluster_id"]),
    scraped(
        LICENSE_INFO,
        "Information about an installed license; always 1.",
        &["license", "dialect", "stack", "type", "owner", "label"],
    ),
    scraped(LICENSE_EXPIRY, "Time at which a license expires or gives way to another; absent if it is perpetual, or superseded for good.", &["license", "stack"]),
    scraped(LICENSE_START, "Time at which a license becomes valid.", &["license", "stack"]),
    scraped(LICENSE_COVERED, "Whether a license's expiry needs no warning, as when it is renewed or accepted.", &["license"]),
    scraped(LICENSE_LOSS, "Amount by which a limit drops when a license that is not covered expires.", &["license", "kind", "name"]),
    scraped(
        LICENSE_NAME,
        "The name of a license with its product, as messages show it; always 1.",
        &["license", "name"],
    ),
    scraped(
        LICENSED_IN_USE,
        "Use of something that is licensed; absent if nobody reports it. The kind `accounts` counts the \
         accounts of this cluster.",
        &["vendor", "kind", "name"],
    ),
    scraped(
        LICENSED_LIMIT,
        "Amount that the valid licenses allow; absent if it is unlimited. The kind `accounts` limits the \
         accounts of this cluster.",
        &["vendor", "kind", "name"],
    ),
    scraped(LIMIT_EXCESS, "Usage in excess of a licensed limit; absent while within the limit.", &["kind", "name"]),
    scraped(LICENSES, "Number of installed licenses by API dialect and state.", &["dialect", "state"]),
    recorded(LICENSE_INSTALLS, Counter, "License installations requested at this node, by result.").labelled(
        &["dialect", "result"],
        &[
            &["native", "installed"],
            &["native", "duplicate"],
            &["native", "bad_signature"],
            &["native", "malformed"],
            &["native", "refused"],
            &["elastic", "installed"],
            &["elastic", "bad_signature"],
            &["elastic", "malformed"],
            &["elastic", "refused"],
            &["redis", "installed"],
            &["redis", "bad_signature"],
            &["redis", "malformed"],
            &["redis", "refused"],
        ],
    ),
    scraped(
        RUNS_OUT,
        "Predicted time at which a quota, free seats or allowed warnings will run out.",
        &["kind", "name"],
    ),
    scraped(SOURCE_UP, "Whether the last read of a source succeeded and is recent.", &["source", "kind"]),
    scraped(SOURCE_READ, "Time of the last complete read of a source; absent if there was none.", &["source"]),
    scraped(
        SOURCE_USED,
        "Current value of a source's meter; absent after ten minutes without a reading.",
        &["source", "meter", "unit"],
    ),
    scraped(SOURCE_LIMIT, "Limit of a source's meter.", &["source", "meter", "unit"]),
    scraped(
        SOURCE_QUEUED,
        "Number of a feature's seats that are requested in its server's own queue; absent without a recent reading.",
        &["source", "meter"],
    ),
    scraped(
        SOURCE_EXPIRY,
        "Expiry time of a source's license; present only if a limit drops when the license expires.",
        &["source", "license", "label"],
    ),
    scraped(
        SOURCE_METER_COVERED,
        "1 if a source's meter needs no alert, because another alert covers the same cause; otherwise absent.",
        &["source", "meter"],
    ),
    scraped(
        SOURCE_METER_ESTIMATED,
        "1 if the value of a source's meter is an estimate; otherwise absent.",
        &["source", "meter"],
    ),
    scraped(
        SOURCE_LICENSE_COPY,
        "1 if another series stands for this expiry: that of the same shared license, or of a feature with the same source and date; otherwise absent.",
        &["source", "license"],
    ),
    scraped(
        SOURCE_SHARED_USED,
        "Combined usage of a license that several sources share, labeled with the first of them.",
        &["source", "license", "label", "unit", "estimated"],
    ),
    scraped(
        SOURCE_SHARED_LIMIT,
        "Limit of a license that several sources share.",
        &["source", "license", "label", "unit", "estimated"],
    ),
    scraped(SOURCE_UNLICENSED, "Whether a source has no valid license.", &["source"]),
    scraped(SOURCE_VIOLATION, "Whether a source is in violation of its license.", &["source"]),
    scraped(SOURCE_MESSAGES, "Number of a source's messages that need attention.", &["source"]),
    scraped(
        SOURCE_WARNINGS,
        "Number of license warnings that a source counts in its rolling window.",
        &["source", "meter"],
    ),
    scraped(
        SOURCE_WARNINGS_LIMIT,
        "Number of license warnings at which a source is in violation.",
        &["source", "meter"],
    ),
    scraped(STACK_QUOTA, "Total daily quota of a stack's licenses.", &["stack"]),
    scraped(STACK_USED, "Bytes used in a stack on the current license day.", &["stack"]),
    scraped(
        POOL_INFO,
        "Always 1. The label `owner` is the user group that owns a pool, or empty.",
        &["stack", "pool", "owner"],
    ),
    scraped(POOL_QUOTA, "Daily quota of a pool; for MAX, the stack's unallocated quota.", &["stack", "pool"]),
    scraped(POOL_USED, "Bytes used in a pool on the current license day.", &["stack", "pool"]),
    scraped(POOL_WARNINGS, "Days within the warning window on which a pool exceeded its quota.", &["stack", "pool"]),
    scraped(POOL_WARNINGS_LIMIT, "Number of warnings that puts a pool in violation.", &["stack", "pool"]),
    scraped(POOL_VIOLATION, "Whether a pool is in violation.", &["stack", "pool"]),
    scraped(
        OVERAGE,
        "Bytes by which a pool, or with an empty `pool` a stack, exceeded its quota on the latest such day that is closed but not final.",
        &["stack", "pool"],
    ),
    scraped(OVERAGE_DAY, "Start time of the closed day on which a pool or stack exceeded its quota.", &["stack", "pool"]),
    scraped(
        POOL_GATE,
        "Time until which agents keep a pool's gate near or closed; absent otherwise.",
        &["stack", "pool", "owner", "state"],
    ),
    scraped(
        AGENT_PROBLEM,
        "1 while an agent on a host is silent, or its counter or gate fails; absent otherwise.",
        &["host", "problem"],
    ),
    scraped(
        MISSING_DATA,
        "1 while a slave is known to lack data for a recent day (`unreadable`, `gap` or `missed`), or may lack it (`silent`); absent otherwise.",
        &["pool", "slave", "reason", "slave_name"],
    ),
    scraped(SLAVE_SILENT, "1 while a slave is silent; absent otherwise.", &["pool", "slave", "slave_name"]),
    scraped(SLAVES, "Number of slaves by state; a slave can be in several states.", &["state"]),
    recorded(USAGE_REPORTS, Counter, "Usage reports handled by this node, by result.")
        .labelled(&["result"], &[&["accepted"], &["duplicate"], &["late"], &["refused"]]),
    Metric { kind: Counter, ..scraped(USAGE_BYTES, "Bytes of usage reported through this node.", &["stack", "pool"]) },
    scraped(SEATS_LIMIT, "Number of licensed seats.", &["product"]),
    scraped(SEATS_IN_USE, "Number of seats in use.", &["product"]),
    scraped(SEATS_AVAILABLE, "Number of seats that a job without a reservation could get now.", &["product"]),
    scraped(SEATS_KEPT, "Number of free seats that are reserved for a user or a group.", &["product"]),
    scraped(SEATS_BORROWED, "Number of seats that are borrowed for offline use.", &["product"]),
    scraped(SEATS_WAITING, "Number of clients queued for a seat.", &["product"]),
    scraped(SEATS_OUTSIDE, "Number of a bound type's seats that are in use outside the queue.", &["product"]),
    scraped(SEATS_UNMATCHED, "Number of a bound type's held seats that its server does not list.", &["product"]),
    scraped(SEATS_READING_AGE, "Age of a bound type's last good reading; absent if there was none.", &["product"]),
    scraped(
        SEATS_READING_STALE,
        "Whether a bound type grants no seats because it has no recent reading.",
        &["product", "source", "feature"],
    ),
    scraped(WORKERS_LIMIT, "Number of licensed workers.", &["product"]),
    scraped(WORKERS_IN_USE, "Number of workers in use.", &["product"]),
    recorded(SEAT_CHECKOUTS, Counter, "Seat checkouts handled by this node, by result.")
        .labelled(&["product", "result", "reason"], &[]),
    recorded(SEAT_DENIALS, Counter, "Checkouts that got no seat anywhere in the cluster since this node's first scrape, by reason. Aggregate it with `max`.")
        .labelled(&["product", "reason"], &[]),
    recorded(SEAT_RELEASES, Counter, "Sessions that ended anywhere in the cluster since this node's first scrape, by cause.")
        .labelled(&["product", "cause"], &[]),
    recorded(SESSION_DURATION, Histogram, "Duration of the sessions that were released through this node.")
        .labelled(&["product"], &[]),
    scraped(DAY_ROLLOVER, "Start time of the current license day.", &[]),
    scraped(DAY_ENDS, "End time of the current license day.", &[]),
    scraped(MESSAGES, "Number of active messages.", &["category", "severity"]),
    scraped(
        ATTENTION,
        "1 for each warning or problem that needs attention, up to a minute late; absent while the node has no leader.",
        &["kind", "name", "topic"],
    ),
    scraped(
        RAFT_HAS_LEADER,
        "Whether this node has a leader confirmed by a majority, and can therefore accept writes.",
        &[],
    ),
    scraped(RAFT_QUORUM_LOST, "Time since this node lost its quorum; 0 while it has one.", &[]),
    scraped(RAFT_IS_LEADER, "Whether this node is the leader.", &[]),
    scraped(RAFT_STATE, "Raft role of this node; 1 for the current state.", &["state"]),
    scraped(RAFT_TERM, "Current Raft term.", &[]),
    scraped(RAFT_VOTERS, "Number of voting members.", &[]),
    scraped(RAFT_LEARNERS, "Number of learners (non-voting members), including standbys.", &[]),
    scraped(STANDBY_UP, "Whether a standby responds to this node.", &["name"]),
    scraped(STANDBY_BEHIND, "Number of records by which a standby lags; absent until it has responded to this node.", &["name"]),
    scraped(JOURNAL_SEQ, "Position of the last journal record applied by this node.", &[]),
    recorded(RAFT_LEADER_CHANGES, Counter, "Leader changes seen by this node."),
    recorded(RAFT_LAST_LOG_INDEX, Gauge, "Index of the last entry in this node's log."),
    recorded(RAFT_COMMITTED_INDEX, Gauge, "Index of the last entry that this node knows to be committed."),
    recorded(RAFT_APPLIED_INDEX, Gauge, "Index of the last entry that this node has applied."),
    recorded(RAFT_SNAPSHOT_INDEX, Gauge, "Index of the last entry in this node's newest snapshot."),
    recorded(RAFT_PURGED_INDEX, Gauge, "Index of the last entry that was purged from this node's log."),
    recorded(RAFT_QUORUM_ACK_AGE, Gauge, "Time since a quorum last acknowledged this leader."),
    scraped(RAFT_PEER_LAG, "Number of entries by which a peer lags; reported only by the leader, once the peer has accepted an entry or a snapshot from it.", &["peer"]),
    recorded(RAFT_PROPOSALS, Counter, "Writes proposed through this node, by result.")
        .labelled(&["result"], &[&["applied"], &["failed"], &["forwarded"], &["timed_out"]]),
    recorded(RAFT_PROPOSALS_PENDING, Gauge, "Number of writes waiting to be applied on this node."),
    recorded(RAFT_PEER_SEND_FAILURES, Counter, "Failed requests to a peer.").labelled(&["peer"], &[]),
    recorded(RAFT_PEER_SENT_BYTES, Counter, "Bytes sent to a peer.").labelled(&["peer"], &[]),
    recorded(RAFT_PEER_RECEIVED_BYTES, Counter, "Bytes received from a peer.").labelled(&["peer"], &[]),
    recorded(RAFT_SNAPSHOT_BUILD, Histogram, "Time taken to build a snapshot."),
    recorded(RAFT_SNAPSHOT_INSTALL, Histogram, "Time taken to install a snapshot."),
    recorded(PROPOSAL_DURATION, Histogram, "Time from proposing a write to applying it on this node."),
    recorded(APPLY_DURATION, Histogram, "Time taken to apply one batch of committed entries."),
    recorded(APPLY_BATCH, Histogram, "Number of records produced by one batch of committed entries."),
    recorded(STATE_DIFFERS, Gauge, "Whether this node's journal or state differs from another node's."),
    recorded(CLUSTER_TIME_AHEAD, Gauge, "Cluster time minus this node's wall clock."),
    recorded(CLOCK_SKEW, Gauge, "Largest wall clock difference between this node and any other."),
    scraped(CLOCKS_AGREE, "Whether the wall clocks of a majority of voters agree within a minute.", &[]),
    recorded(LOG_FSYNC, Histogram, "Time taken by one sync of the log."),
    recorded(LOG_FSYNC_PENDING, Gauge, "Elapsed time of the log sync in progress."),
    recorded(LOG_APPEND_BYTES, Counter, "Bytes appended to the log."),
    recorded(DB_SIZE, Gauge, "Size of a database's live files.").labelled(&["db"], &[]),
    recorded(DB_TABLES, Gauge, "Number of table files in a database.").labelled(&["db"], &[]),
    recorded(DB_FLUSH, Histogram, "Time taken by one flush of the journal."),
    recorded(DB_DAMAGED_FILES, Gauge, "Number of journal and checkpoint files known to be damaged."),
    recorded(DB_PENDING_COMPACTION, Gauge, "Bytes that compaction still has to rewrite.").labelled(&["db"], &[]),
    recorded(DB_WRITE_STALL, Gauge, "Whether a database is stalling writes.").labelled(&["db"], &[]),
    recorded(DATA_DIR_SIZE, Gauge, "Size of the data directory."),
    recorded(DATA_DIR_FREE, Gauge, "Free space on the data directory's file system."),
    recorded(DATA_DIR_TOTAL, Gauge, "Size of the data directory's file system in bytes."),
    recorded(SNAPSHOT_LAST_SUCCESS, Gauge, "Time at which the last checkpoint was written."),
    scraped(BACKUP_LAST_SUCCESS, "Completion time of the last verified backup; 0 if there is none.", &[]),
    scraped(BACKUP_INTERVAL, "Interval between scheduled backups; 0 if none are scheduled.", &[]),
    recorded(HTTP_REQUESTS, Counter, "HTTP requests handled.").labelled(&["dialect", "route", "method", "code"], &[]),
    recorded(
        HTTP_REQUEST_DURATION,
        Histogram,
        "Time from receiving the request headers to sending the response headers.",
    )
    .labelled(&["dialect", "route"], &[]),
    recorded(HTTP_IN_FLIGHT, Gauge, "Number of HTTP requests in progress."),
    recorded(HTTP_CONNECTIONS, Gauge, "Open client connections."),
    recorded(
        HTTP_REFUSED_CONNECTIONS,
        Counter,
        "Connections closed immediately because a limit was reached, by limit.",
    )
    .labelled(&["limit"], &[&["total"], &["address"]]),
    recorded(HTTP_SHED, Counter, "Clients that an overloaded node told to come back later, by kind of work.")
        .labelled(&["work"], &[&["waiting"], &["usage"], &["large"], &["other"]]),
    recorded(AUTH_FAILURES, Counter, "Requests that failed authentication or authorization.").labelled(
        &["dialect", "reason"],
        &[
            &["native", "anonymous"],
            &["native", "unreadable"],
            &["native", "bad_credentials"],
            &["native", "locked_out"],
            &["native", "forbidden"],
            &["native", "busy"],
            &["elastic", "anonymous"],
            &["elastic", "unreadable"],
            &["elastic", "bad_credentials"],
            &["elastic", "locked_out"],
            &["elastic", "forbidden"],
            &["elastic", "busy"],
            &["redis", "anonymous"],
            &["redis", "unreadable"],
            &["redis", "bad_credentials"],
            &["redis", "locked_out"],
            &["redis", "forbidden"],
            &["redis", "busy"],
        ],
    ),
    recorded(DROPPED_LOG_LINES, Counter, "Log lines that were dropped because standard error was not read."),
    recorded(RATE_LIMITED, Counter, "Requests rejected by a rate limit.").labelled(&["dialect"], &[&["native"]]),
    scraped(CLUSTER_SHARDS_LIMIT, "Shards allowed by the active license; an alias for older dashboards.", &SHARDS),
    scraped(LICENSE_SHARDS_LIMIT, "Shards allowed by the active license.", &SHARDS),
    scraped(BDB_SHARDS_USED, "Shards in use across all databases.", &["bdb", "cluster", "shard_type"]),
    scraped(
        LICENSE_EXPIRATION_DAYS,
        "Whole days until the active license expires; negative once it has expired.",
        &["cluster"],
    ),
    scraped(HEALTHCHECK, "Whether a health check of this node passes.", &["type", "name"]),
    scraped(TOKEN_EXPIRY, "Expiry time of an in-use, long-lived API token that expires within 30 days, or has expired.", &["token"]),
    scraped(OIDC_SETTINGS, "Always 1; the label is a hash of this node's OpenID Connect settings.", &["hash"]),
    scraped(
        OIDC_PROVIDER_UP,
        "1 if this node can read the keys of an OpenID Connect provider, and its client secret was not rejected.",
        &["provider"],
    ),
    recorded(TLS_EXPIRY, Gauge, "Expiry time of a certificate.").labelled(&["use"], &[]),
    recorded(TLS_START, Gauge, "Time from which the API certificate is valid.").labelled(&["use"], &[]),
];

/// Converts a number to a metric's value. Numbers above 2^53 are rounded, because Prometheus' values are doubles.
#[must_use]
#[expect(clippy::cast_precision_loss, reason = "the exposition format has doubles only")]
pub fn value(number: u64) -> f64 {
    number as f64
}

/// Converts a name to a label's value. The recorder takes a backslash for the start of an escape sequence, so it would
/// give `a\b` and `a\\b` the same series.
#[must_use]
pub fn label(name: &str) -> String {
    name.replace('\\', "\\\\")
}

/// The metrics recorded by this process.
#[derive(Clone)]
pub struct Recorder {
    handle: PrometheusHandle,
    process: metrics_process::Collector,
}

impl Recorder {
    /// Installs the recorder of this process, describes all metrics and creates the series that are known in advance.
    ///
    /// # Errors
    /// Fails if the process already has a recorder.
    pub fn install() -> Result<Recorder, BuildError> {
        let recorder = builder()?.build_recorder();
        describe(&recorder);
        let handle = recorder.handle();
        ::metrics::set_global_recorder(recorder)?;
        let process = metrics_process::Collector::default();
        process.describe();
        Ok(Recorder { handle, process })
    }

    /// Moves samples to their buckets. Call it every few seconds; otherwise memory grows between scrapes.
    pub fn upkeep(&self) {
        self.handle.run_upkeep();
    }

    /// Returns all recorded metrics in Prometheus' text format.
    #[must_use]
    pub fn render(&self) -> String {
        self.process.collect();
        // The value is recorded as a gauge to keep fractions of a second, but must be exposed as a counter.
        self.handle.render().replacen(
            "TYPE process_cpu_seconds_total gauge",
            "TYPE process_cpu_seconds_total counter",
            1,
        )
    }
}

fn builder() -> Result<PrometheusBuilder, BuildError> {
    let mut builder = PrometheusBuilder::new();
    for metric in ALL.iter().filter(|metric| metric.kind == Kind::Histogram) {
        let buckets: &[f64] = match metric.name {
            HTTP_REQUEST_DURATION | PROPOSAL_DURATION => &LATENCY_BUCKETS,
            RAFT_SNAPSHOT_BUILD | RAFT_SNAPSHOT_INSTALL => &SLOW_BUCKETS,
            SESSION_DURATION => &SESSION_BUCKETS,
            APPLY_BATCH => &ENTRY_BUCKETS,
            _ => &FAST_BUCKETS,
        };
        let matcher = Matcher::Full(metric.name.to_owned());
        builder = builder.set_buckets_for_metric(matcher, buckets)?;
    }
    Ok(builder)
}

/// Describes all recorded metrics, and sets the series that are known in advance to 0.
fn describe(recorder: &dyn ::metrics::Recorder) {
    const METADATA: ::metrics::Metadata<'static> =
        ::metrics::Metadata::new("quartermaster", ::metrics::Level::INFO, Some(module_path!()));

    for metric in ALL.iter().filter(|metric| metric.source == Source::Recorded) {
        let name = KeyName::from(metric.name);
        let help = SharedString::from(metric.help);
        match metric.kind {
            Kind::Counter => recorder.describe_counter(name, None, help),
            Kind::Gauge => recorder.describe_gauge(name, None, help),
            Kind::Histogram => recorder.describe_histogram(name, None, help),
        }

        for key in first_series(metric) {
            match metric.kind {
                Kind::Counter => recorder.register_counter(&key, &METADATA).increment(0),
                Kind::Gauge => recorder.register_gauge(&key, &METADATA).set(0.0),
                Kind::Histogram => {}
            }
        }
    }
}

fn first_series(metric: &Metric) -> Vec<Key> {
    if metric.labels.is_empty() {
        return vec![Key::from_name(metric.name)];
    }
    let labels = |values: &&[&'static str]| -> Vec<Label> {
        metric.labels.iter().zip(*values).map(|(name, value)| Label::new(*name, *value)).collect()
    };
    metric.series.iter().map(|values| Key::from_parts(metric.name, labels(values))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_names_are_unique_and_follow_the_conventions() {
        for (at, metric) in ALL.iter().enumerate() {
            let foreign = FOREIGN.contains(&metric.name);
            assert_ne!(metric.name.starts_with("quartermaster_"), foreign, "{}", metric.name);
            assert_eq!(metric.name.ends_with("_total"), metric.kind == Kind::Counter, "{}", metric.name);
            assert!(metric.help.ends_with('.'), "{}", metric.name);
            assert!(ALL[..at].iter().all(|other| other.name != metric.name), "{} stands twice", metric.name);
            assert!(metric.series.iter().all(|values| values.len() == metric.labels.len()), "{}", metric.name);
        }
    }

    #[test]
    fn counters_are_exported_before_their_first_increment() {
        let recorder = builder().expect("the buckets are in order").build_recorder();
        describe(&recorder);
        let text = recorder.handle().render();
        assert!(text.contains("quartermaster_usage_reports_total{result=\"refused\"} 0"), "{text}");
        assert!(text.contains("# HELP quartermaster_raft_leader_changes_total "), "{text}");
    }
}
