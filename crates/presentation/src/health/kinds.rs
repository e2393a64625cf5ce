//! The table of all kinds of attention items, in the sections of the manual's page.
//!
//! A new kind needs a row here, and a producer that passes it to [`Fact`](super::Fact). Keep the row of a kind that is
//! no longer produced, because older nodes send it. [`Kind`] explains the methods that complete a row.

use quartermaster_types::api::{ForecastKind, Severity};

use super::kind::Impact::{Blocking, Today};
use super::kind::Kind;

const PROBLEM: &[Severity] = &[Severity::Error];
const WARNING: &[Severity] = &[Severity::Warn];
const NOTE: &[Severity] = &[Severity::Info];
const PROBLEM_OR_NOTE: &[Severity] = &[Severity::Error, Severity::Info];
const WARNING_OR_NOTE: &[Severity] = &[Severity::Warn, Severity::Info];

/// Defines a constant for each row, and the list of all rows, so that the list cannot lack one.
macro_rules! kinds {
    ($($title:literal { $($constant:ident = $row:expr;)* })*) => {
        $($(pub const $constant: &Kind = &$row;)*)*

        /// The title and the kinds of each section.
        pub const SECTIONS: &[(&str, &[&Kind])] = &[$(($title, &[$($constant),*])),*];
    };
}

/// Returns all kinds.
pub fn all() -> impl Iterator<Item = &'static Kind> {
    SECTIONS.iter().flat_map(|(_, kinds)| kinds.iter().copied())
}

/// Creates the row of a kind about sources, whose summaries are all alike.
const fn source(name: &'static str, levels: &'static [Severity], meaning: &'static str) -> Kind {
    Kind::new(name, levels, meaning).rest("# more items like this").listed_by("see all sources", "source list")
}

kinds! {
    "Licenses" {
        NO_LICENSE = Kind::new("no_license", WARNING, "No valid license is installed");
        LICENSE_EXPIRING = Kind::new("license_expiring", WARNING,
            "A license expires within 30 days, which lowers an amount")
            .repeats(ForecastKind::License)
            .rest("more licenses that expire soon: #")
            .alerts(&["LicenseExpiresSoon", "LicenseExpiresVerySoon"]);
        LICENSE_EXPIRED = Kind::new("license_expired", PROBLEM_OR_NOTE,
            "A license has expired, and nothing replaces it in full")
            .rest("more expired licenses: #")
            .listed_by("list all of them", "status --all")
            .alerts(&["LicenseExpired"]);
        LICENSE_UNTRUSTED = Kind::new("license_untrusted", WARNING,
            "A license grants nothing, because its key is no longer trusted")
            .rest("more licenses whose key is no longer trusted: #")
            .listed_by("list the licenses", "license list");
        LIMIT_EXCEEDED = Kind::new("limit_exceeded", WARNING, "More is in use than the licenses allow")
            .rest("more exceeded limits: #")
            .alerts(&["LimitExceeded"]);
        LICENSE_NOTICE = Kind::new("license_notice", NOTE, "A license has a message from its issuer")
            .rest("more messages from the issuers of licenses: #")
            .listed_by("list all of them", "status --all");
        FORECAST = Kind::new("forecast", NOTE, "Something will run out within 90 days. Only `status` adds these notes");
    }

    "Stacks and pools" {
        STACK_OVER_QUOTA = Kind::new("stack_over_quota", WARNING,
            "A stack is over its quota today, or was on a day that is not final")
            .impact(Today)
            .rest("more stacks over their quota: #")
            .listed_by("list all of them", "status --all")
            .alerts(&["StackOverQuota", "QuotaWasExceeded"]);
        STACK_RUNS_OUT = Kind::new("stack_runs_out", WARNING_OR_NOTE, "A stack will use up its quota today")
            .impact(Today)
            .repeats(ForecastKind::Stack)
            .rest("more stacks that will use up their quota today: #")
            .listed_by("list the stacks", "stack list")
            .alerts(&["StackNearQuota"])
            .when("once 90% is used");
        POOL_OVER_QUOTA = Kind::new("pool_over_quota", WARNING,
            "A pool is over its quota today, or was on a day that is not final")
            .impact(Today)
            .rest("more pools over their quota: #")
            .listed_by("list all of them", "status --all")
            .alerts(&["PoolOverQuota", "QuotaWasExceeded"]);
        POOL_RUNS_OUT = Kind::new("pool_runs_out", WARNING_OR_NOTE, "A pool will use up its quota today")
            .impact(Today)
            .repeats(ForecastKind::Pool)
            .rest("more pools that will use up their quota today: #")
            .listed_by("list the fullest pools", "pool list --sort fullest")
            .alerts(&["PoolGateNear", "PoolOverQuota"])
            .when("without a gate, only once the pool is over");
        POOL_GATE_CLOSED = Kind::new("pool_gate_closed", WARNING,
            "A pool has spent its budget, and its logs are being diverted")
            .impact(Blocking(0))
            .rest("more pools with a closed gate: #")
            .alerts(&["PoolGateClosed"]);
        POOL_WARNING_COUNT = Kind::new("pool_warning_count", WARNING_OR_NOTE,
            "A pool's slaves have warnings for days over quota")
            .rest("more pools with warnings: #")
            .alerts(&["PoolWarningsNearLimit"]);
        VIOLATION_AHEAD = Kind::new("violation_ahead", WARNING_OR_NOTE, "A pool is heading for a violation")
            .repeats(ForecastKind::Warnings)
            .rest("more pools that are heading for a violation: #")
            .listed_by("list the pools by their warnings", "pool list --sort warnings")
            .alerts(&["PoolWarningsNearLimit"])
            .when("only once the violation is one warning away");
        POOL_VIOLATED_SLAVE_COUNT = Kind::new("pool_violated_slave_count", PROBLEM, "A pool has slaves in violation")
            .rest("more pools with slaves in violation: #")
            .alerts(&["PoolInViolation"]);
        LICENSE_WINDOW = Kind::new("license_window", WARNING,
            "A pool was over its quota on a past day, according to data from an [earlier version](../../CHANGELOG.md#what-earlier-versions-leave-behind)")
            .alerts(&["PoolWarningsNearLimit"]);
        UNLISTED_WITHOUT_QUOTA = Kind::new("unlisted_without_quota", WARNING,
            "The slaves that no pool lists use a stack without quota, while another stack has some")
            .with_name_in_step()
            .alerts(&["StackOverQuota"]);
        POOL_ENTRY_UNMATCHED = Kind::new("pool_entry_unmatched", WARNING,
            "A pool lists a slave by its label or in another spelling, so the slave is billed elsewhere")
            .rest("more slaves that a pool lists only by label or in another spelling: #")
            .listed_by("compare the slaves' ids with the pools", "slave list");
        LATE_USAGE = Kind::new("late_usage", NOTE, "Late usage has changed days that were final");
        USAGE_CORRECTED = Kind::new("usage_corrected", NOTE, "Corrections of slaves have changed days that were final");
        LATE_USAGE_REFUSED = Kind::new("late_usage_refused", WARNING,
            "Late usage was refused, and may be missing from a bill");
    }

    "Slaves and agents" {
        ALL_SLAVES_SILENT = Kind::new("all_slaves_silent", WARNING_OR_NOTE,
            "All slaves of a pool have stopped reporting or, without a name, those of the whole cluster")
            .rest("more pools whose slaves have stopped reporting: #")
            .listed_by("list the silent slaves", "slave list --state silent")
            .when("only for a pool, because a whole site may rest");
        MAIN_SLAVES_SILENT = Kind::new("main_slaves_silent", WARNING,
            "The slaves that supplied most of a pool's volume have stopped reporting, although others still report")
            .rest("more pools whose main slaves have stopped reporting: #")
            .listed_by("list the silent slaves", "slave list --state silent");
        DEAD_SLAVES = Kind::new("dead_slaves", WARNING,
            "Slaves that used to report daily have been silent for eight days, and no other has joined their pools since");
        SLAVE_SILENT = Kind::new("slave_silent", NOTE, "A slave has recently stopped reporting")
            .alerts(&["SlavesSilent"]);
        MISSING_DATA = Kind::new("missing_data", WARNING_OR_NOTE, "Some of a slave's usage is missing, or may be")
            .rest("more slaves that may lack data: #")
            .alerts(&["UsageDataMissing"]);
        ORPHAN_SLAVE = Kind::new("orphan_slave", WARNING, "A slave is in no pool")
            .rest("more slaves without a pool: #")
            .alerts(&["SlavesOrphaned"]);
        HOST_NAME_MISMATCH = Kind::new("host_name_mismatch", WARNING,
            "A pool lists a host whose agent reports under another id, so the host is billed elsewhere")
            .with_name_in_step()
            .rest("more hosts that report under an id in another pool: #")
            .listed_by("correct the others to see them", "");
        AGENT_PROBLEM = Kind::new("agent_problem", WARNING,
            "An agent with counters or a gate is failing, or has stopped checking in")
            .rest("more problems of agents: #")
            .listed_by("see all agents", "agent list")
            .alerts(&["AgentFailing", "AgentSilent"]);
    }

    "Seats" {
        NO_SEAT_FREE = Kind::new("no_seat_free", WARNING_OR_NOTE,
            "A seat type has no available seat. This is a warning while jobs wait")
            .impact(Blocking(5))
            .repeats(ForecastKind::Seats)
            .rest("more seat types without an available seat: #")
            .listed_by("list the seat types", "seat list")
            .alerts(&["SeatsNearlyGone"]);
        SEATS_RUN_OUT = Kind::new("seats_run_out", NOTE, "The demand for a seat type is growing towards its limit")
            .repeats(ForecastKind::Seats)
            .rest("more seat types that will run out: #")
            .listed_by("list the seat types", "seat list");
        SEATS_PAUSED = Kind::new("seats_paused", WARNING,
            "A bound seat type grants no seats, because its server has not been read, or all seats are spare")
            .impact(Blocking(1))
            .rest("more seat types that grant no seats: #")
            .listed_by("list the seat types", "seat list")
            .alerts(&["SeatReadingStale", "SeatsNearlyGone"]);
        SEAT_QUEUE_BLOCKED = Kind::new("seat_queue_blocked", WARNING,
            "Free seats stay idle behind a large job, until holders outside the queue return theirs")
            .impact(Blocking(2))
            .rest("more seat types with a blocked queue: #")
            .listed_by("list the seat types", "seat list");
        SEAT_REQUEST_TOO_LARGE = Kind::new("seat_request_too_large", WARNING,
            "A job waits for more seats than it can ever get")
            .impact(Blocking(3))
            .rest("more seat types with a job that cannot fit: #")
            .listed_by("list the seat types", "seat list");
        SEAT_BACKLOG = Kind::new("seat_backlog", WARNING, "One user's waiting jobs hold up those of others")
            .impact(Blocking(4))
            .rest("more seat types in which one user holds up others: #")
            .listed_by("list the seat types", "seat list");
        SEATS_UNMATCHED = Kind::new("seats_unmatched", WARNING,
            "The server does not list the hosts of some jobs, so their seats may count twice")
            .rest("more seat types that may count seats twice: #")
            .listed_by("list the seat types", "seat list");
    }

    "Sources" {
        SOURCE_LICENSE_EXPIRING = source("source_license_expiring", WARNING,
            "A source's license expires within 30 days")
            .alerts(&["SourceLicenseExpiresSoon"]);
        SOURCE_OVERLAP_ENDS = source("source_overlap_ends", NOTE,
            "A source's limit drops within 30 days, to what a license that looks like an early renewal grants");
        SOURCE_LICENSE_EXPIRED = source("source_license_expired", PROBLEM, "A source's license has expired")
            .alerts(&["SourceLicenseExpired"]);
        SOURCE_UNLICENSED = source("source_unlicensed", PROBLEM, "A source has no valid license")
            .alerts(&["SourceUnlicensed"]);
        SOURCE_VIOLATION = source("source_violation", PROBLEM, "A source is in violation of its license")
            .alerts(&["SourceInViolation"]);
        SOURCE_LAST_WARNING = source("source_last_warning", WARNING, "One more warning will put a source in violation")
            .impact(Today)
            .alerts(&["SourceWarningsNearLimit"]);
        SOURCE_WARNINGS = source("source_warnings", NOTE, "A source has warnings, with room for more");
        SOURCE_OVER_LIMIT = source("source_over_limit", WARNING,
            "A source, or a license that several share, is over its limit")
            .impact(Today)
            .alerts(&["SourceOverLimit", "SourceSharedLicenseOverLimit", "SourceEstimateOverLimit"]);
        SOURCE_RUNS_OUT = source("source_runs_out", WARNING, "A source has used 90% of today's quota")
            .impact(Today)
            .alerts(&["SourceNearLimit"]);
        SOURCE_NEAR_LIMIT = source("source_near_limit", NOTE, "A source is at 90% of a limit that is not daily");
        SOURCE_MESSAGE = source("source_message", WARNING, "A source has a message of its own that needs attention")
            .alerts(&["SourceNeedsAttention"]);
        MIRROR_DIFFERS = source("mirror_differs", WARNING,
            "The cluster [differs](mirror.md#when-the-mirror-differs) from a source that it mirrors");
        SOURCE_COUNTER_FELL = source("source_counter_fell", NOTE,
            "A source's daily counter fell before the end of its day, so its time zone may be wrong");
        SOURCE_FAILING = source("source_failing", WARNING, "The agent cannot read a source")
            .impact(Blocking(6))
            .alerts(&["SourceNotRead"]);
        SOURCE_SILENT = source("source_silent", WARNING, "No agent has sent a reading of a source")
            .impact(Blocking(6))
            .alerts(&["SourceNotRead"]);
    }

    "Accounts" {
        TOKEN_EXPIRING = Kind::new("token_expiring", WARNING, "An API token that is in use expires within 30 days")
            .rest("more API tokens in use that expire soon: #")
            .listed_by("a user with the `manage_users` permission can list them, and replace each with `token create`",
                "token list")
            .alerts(&["TokenExpiresSoon"]);
        TOKEN_EXPIRED = Kind::new("token_expired", PROBLEM,
            "An API token has expired while it was in use. Revoking it ends this, as do 35 days")
            .rest("more API tokens that expired while in use: #")
            .listed_by("a user with the `manage_users` permission can list them, replace each with `token create`, and \
                revoke it", "token list")
            .alerts(&["TokenExpiresSoon"]);
        ACCOUNT_LIMITED = Kind::new("account_limited", WARNING, "A user has reached a daily limit")
            .rest("more users who reached a daily limit: #")
            .listed_by("see the journal", "journal tail");
        BROAD_TRUST_RULE = Kind::new("broad_trust_rule", WARNING, "A trust rule may admit the jobs of strangers")
            .rest("more trust rules that may admit strangers: #")
            .private();
        PROVIDER_UNAVAILABLE = Kind::new("provider_unavailable", WARNING,
            "The responding node cannot use an OpenID Connect provider, or lacks one that accounts refer to")
            .rest("more providers that this node cannot use: #")
            .alerts(&["OidcProviderDown"]);
    }

    "Nodes" {
        TWO_CLUSTERS = Kind::new("two_clusters", PROBLEM,
            "A rescued cluster and the one that it was rescued from are \
            [both running](../operate/site-loss.md#if-both-clusters-serve)");
        NO_MAJORITY = Kind::new("no_majority", PROBLEM, "The cluster has no leader, and accepts no writes")
            .alerts(&["NoLeader", "InsufficientMembers"]);
        NODE_DOWN = Kind::new("node_down", PROBLEM, "A node is down, or does not respond")
            .alerts(&["MemberDown", "MemberNotReady"]);
        NODE_NOT_WORKING = Kind::new("node_not_working", PROBLEM, "A node responds, but accepts no writes")
            .alerts(&["MemberNotReady", "DiskHangs"]);
        NODE_BEHIND = Kind::new("node_behind", PROBLEM, "A node lags far behind the others")
            .alerts(&["FollowerLagging"]);
        NODE_DAMAGED = Kind::new("node_damaged", PROBLEM, "A node has damaged files")
            .alerts(&["FilesDamaged"]);
        NODE_REJECTED = Kind::new("node_rejected", PROBLEM,
            "The others reject a node, such as after its disk was rolled back")
            .alerts(&["MemberDown", "MemberNotReady", "StatesDiffer"]);
        NODE_REMOVED = Kind::new("node_removed", PROBLEM, "The responding node is no longer a member")
            .alerts(&["MemberNotReady"]);
        STATE_DIFFERS = Kind::new("state_differs", PROBLEM, "A node's state differs from that of the responding node")
            .alerts(&["StatesDiffer"]);
        TIME_NOT_SET = Kind::new("time_not_set", PROBLEM, "Cluster time is far from the nodes' clocks")
            .alerts(&["ClusterTimeWrong"]);
        NODE_OVERLOADED = Kind::new("node_overloaded", WARNING, "A node turns away some requests")
            .alerts(&["NodeOverloaded"]);
        STANDBY_BEHIND = Kind::new("standby_behind", WARNING,
            "A [standby](../operate/site-loss.md#set-up-a-standby) is down, cut off or far behind, so it lacks recent writes");
        BROKEN_LINK = Kind::new("broken_link", WARNING,
            "Two voters work, but cannot reach each other. Ask the leader, since each of them lists the other as down");
        NAME_LOOKUP = Kind::new("name_lookup", WARNING, "A node cannot reliably resolve the host name of another");
        TWO_VOTERS = Kind::new("two_voters", WARNING, "The cluster has two voters, and so tolerates no failure")
            .alerts(&["NoFaultToleranceLeft"]);
        SHARED_MACHINE = Kind::new("shared_machine", WARNING,
            "So many voters share a machine that its failure would stop the cluster");
        CERTIFICATES_ENDING = Kind::new("certificates_ending", WARNING,
            "A node's certificates expire within 30 days, or have expired, and a renewal would prolong them")
            .alerts(&["CertificateExpiresSoon"])
            .when("only in the last 14 days");
        CA_ENDING = Kind::new("ca_ending", WARNING,
            "The cluster's CA expires within a year, or has expired, so the cluster needs [a new one](../operate/certificates.md#a-new-ca)");
        TLS_CERT_ENDING = Kind::new("tls_cert_ending", &[Severity::Error, Severity::Warn],
            "A node's `tls_cert` has expired, or is in both its last 14 days and the last quarter of its life")
            .alerts(&["CertificateExpiresSoon"]);
        CERTIFICATES_UNUSABLE = Kind::new("certificates_unusable", WARNING, "A node cannot use its certificate files");
        CERTIFICATES_DISTRUSTED = Kind::new("certificates_distrusted", WARNING,
            "Other nodes would reject a node's next connection");
        DIFFERENT_CAS = Kind::new("different_cas", WARNING, "The nodes have certificates from different CAs");
        UPGRADE = Kind::new("upgrade", WARNING_OR_NOTE,
            "An upgrade has not been finalized. It is a warning once a node has run the new version for 30 days")
            .with_name_in_step();
    }

    "Disks and backups" {
        DISK_NEARLY_FULL = Kind::new("disk_nearly_full", WARNING, "A node's disk has less than 10% or 1 GiB free")
            .alerts(&["DiskFillsUp"]);
        DISK_FILLS_UP = Kind::new("disk_fills_up", WARNING, "A node's disk is too small for the retention period");
        MERGES_SKIPPED = Kind::new("merges_skipped", WARNING, "A node lacks the disk space to compact its journal");
        DROPPED_FOR_ROOM = Kind::new("dropped_for_room", WARNING_OR_NOTE,
            "Usage records were dropped early because a disk was nearly full");
        SHORT_PAST = Kind::new("short_past", NOTE,
            "A node keeps fewer days of history than configured, because of the size limit");
        NO_BACKUP = Kind::new("no_backup", WARNING, "No backup has been verified yet")
            .alerts(&["BackupTooOld"]);
        BACKUP_OLD = Kind::new("backup_old", WARNING, "The last verified backup is too old")
            .alerts(&["BackupTooOld"]);
        BACKUP_FAILED = Kind::new("backup_failed", WARNING, "The last backup has failed. A scheduled one only counts while there is a schedule");
        NO_BACKUP_FOLDER = Kind::new("no_backup_folder", WARNING,
            "Backups are scheduled, but no node has a `backup_folder`");
    }
}
