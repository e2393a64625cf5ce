//! The behavior that each version of the rules introduced.
//!
//! Old log entries must be decided the same way forever, so a change of behavior applies only after the cluster has
//! adopted the rules that introduce it. Code tests for such a change by name, as in `state.rules.has_etags()`, and only
//! the table in this file compares version numbers. See `docs/contributing/formats.md` for how to add a change.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::state::{
    RULES_6, RULES_7, RULES_8, RULES_9, RULES_10, RULES_11, RULES_12, RULES_13, RULES_14, RULES_15, RULES_16, RULES_17,
    RULES_18, RULES_19, RULES_20,
};

/// A version of the rules, such as [`State::rules`](super::state::State::rules). It is stored and sent as its number.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Rules(u32);

impl Rules {
    /// Returns the version with this number, which may be newer than this build.
    #[must_use]
    pub const fn new(number: u32) -> Rules {
        Rules(number)
    }

    /// Returns the version's number.
    #[must_use]
    pub const fn number(self) -> u32 {
        self.0
    }
}

impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Defines the predicates of [`Rules`] from a table, in which they are grouped by the version that introduced them.
macro_rules! predicates {
    ($($since:ident { $($(#[$doc:meta])* $name:ident,)* })*) => {
        impl Rules {
            $($(
                $(#[$doc])*
                #[doc = concat!("\n\nTrue since [`", stringify!($since), "`].")]
                #[inline]
                #[must_use]
                pub const fn $name(self) -> bool {
                    self.0 >= $since.0
                }
            )*)*
        }
    };
}

predicates! {
    RULES_6 {
        /// Audit records hold the origin and reason of a request, and the parameters of a refused one.
        has_record_details,
        /// The audit chain covers the hash of each record instead of its bytes, so an export can omit records.
        chains_record_hashes,
        /// Checkpoints use a format number that version 0.1 cannot load.
        has_upgraded_checkpoints,
        /// Users can be unlocked, and a new password ends their lockouts.
        can_unlock_users,
        /// An administrator can set cluster time.
        can_set_time,
        /// A day's final totals are recorded when it stops accepting late reports.
        records_final_totals,
        /// At least `retention_days` closed days are kept, even if a wrong clock makes them look older.
        retains_days_by_count,
        /// New names cannot be `.` or `..` or have surrounding whitespace, and new user names cannot contain a colon.
        has_strict_names,
        /// An IPv4-mapped IPv6 address is treated as the IPv4 address.
        normalizes_addresses,
        /// Different spellings of a GUID identify the same slave.
        normalizes_guids,
        /// A checkout without a seat type tries every type instead of only the first.
        tries_all_seat_types,
        /// Recent usage is counted by hour.
        counts_usage_by_hour,
        /// Checkpoints include the usage history of slaves.
        checkpoints_slave_usage,
    }
    RULES_7 {
        /// A license counts for the whole of its last day and its last second.
        covers_last_day,
        /// The start of a license is recorded as `start_license` instead of `expire_license`.
        records_license_starts,
        /// Native licenses can have `sites`, `issue` and up to 64 terms.
        has_extended_licenses,
        /// Late reports count against the quotas of their own day.
        keeps_late_quotas,
        /// A change of time zone takes effect at the end of the current day.
        defers_zone_changes,
        /// The final totals of all kept days are recorded, including days that closed under older rules.
        backfills_final_totals,
        /// Deleted pools keep their names for as long as a kept day refers to them.
        keeps_deleted_pools,
        /// Warnings expire after a default window once their stack has been removed.
        expires_warnings_without_stack,
        /// Seat history accounts for seats held over midnight, leases that ended in an outage, and user limits.
        has_exact_seat_history,
        /// A seat can be borrowed across the renewal of its license.
        borrows_across_renewals,
        /// A borrow proof counts against the limit until it expires, even if its seat ends earlier.
        counts_borrow_proofs,
        /// Leases are extended after an outage.
        extends_leases_after_outage,
        /// A seat's token is valid only for that seat.
        limits_seat_tokens,
        /// Disabling a user ends their logins.
        ends_logins_of_disabled_users,
        /// At a user's token limit, a new API token evicts their oldest login.
        evicts_logins_for_api_tokens,
        /// Recent usage is counted by pool.
        counts_usage_by_pool,
        /// Idle slaves do not count towards the limit of the usage history.
        ignores_idle_slaves,
        /// The usage history of slaves covers the same days as the daily totals.
        keeps_slave_usage_with_totals,
        /// A slave that is known only by a UUID is labeled with the host name in its reports.
        labels_slaves_by_host,
        /// Setting cluster time back also corrects the dates of backups.
        redates_backups,
        /// A change of a node's addresses is recorded in the journal.
        records_address_changes,
        /// The founder of a prepared cluster can create tickets for the other nodes.
        founder_creates_tickets,
        /// Editable objects have versions, and requests can be conditional on them.
        has_etags,
    }
    RULES_8 {
        /// If a seat type's licenses are restricted to sites, each session is assigned to specific licenses (its
        /// cover), which its signed proof lists.
        has_covers,
        /// A borrow ends at the first license expiry that leaves too few seats or workers for it.
        checks_borrows_at_each_expiry,
        /// Daily volume and seat time are kept for statements.
        keeps_accounting,
        /// Each account has its own limits on shared resources, so that it cannot use them up for the others.
        has_account_limits,
        /// Frequently repeated requests are stored as bulk records instead of audit records.
        demotes_repeats,
        /// A slave name that ends in `*` is a pattern, both in a pool and in a user's binding.
        has_slave_patterns,
        /// A source's own verdict on its licensing is stored.
        has_source_verdicts,
        /// A source's daily counter keeps its highest value of each day instead of its last.
        keeps_source_counter_peaks,
        /// A seat type can be bound to a feature of a source.
        has_seat_bindings,
        /// The last use of each token is recorded.
        records_token_use,
        /// Expired tokens are remembered, so that their callers get a specific error.
        remembers_expired_tokens,
        /// Jobs and people can sign in with OpenID Connect.
        has_oidc,
        /// Nodes must send each other the digest of their first journal record (the *founding mark*), which tells
        /// separately founded clusters apart.
        requires_founding_mark,
        /// A node whose disk is full may drop usage records before their retention ends.
        drops_usage_when_full,
    }
    RULES_9 {
        /// Pools have settings for their gates, and agents check in.
        has_gates,
        /// One command can install a license and remove others.
        replaces_licenses,
        /// Slaves can be transient. Such a slave is not flagged when it stops reporting, and is eventually removed.
        has_transient_slaves,
        /// One account can have enough seats and queue entries for a large job array.
        allows_job_arrays,
        /// The state records what admitted a person or a job, and which token a seat's token came from.
        tracks_access,
        /// One administrator with all rights must remain who can sign in without OpenID Connect. A disabled person
        /// cannot get a new account after the old one is deleted. Whoever may delete an account may also disable it.
        guards_accounts,
        /// New user names cannot contain invisible characters.
        refuses_invisible_names,
        /// If a seat type is bound to another license server, a session can count as several seats. Those are granted
        /// again only on evidence that they are free at that server.
        needs_seat_evidence,
        /// Readings of status programs are stored as changes and include the holders. Sources can be larger, and their
        /// history ends only by age.
        has_surveys,
        /// Demand, worker time and lost days are recorded, and usage by index is archived.
        records_demand,
        /// Clients that began to wait while their seat type had no workers get workers once a license adds some.
        gives_workers_to_waiting_clients,
        /// The usage of a day can be adjusted.
        has_adjustments,
    }
    RULES_10 {
        /// The ETag of a seat type also covers the server reservations that its binding names. The ETag of a user also
        /// covers which trust rules are marked as deliberately broad.
        versions_all_fields,
        /// The record of a refused request has its numeric parameters even if the request has a gate policy or names a
        /// server's reservations.
        records_all_parameters,
        /// A bound seat is granted again before the next reading only if the server has listed it and its holder has
        /// returned it.
        frees_only_listed_and_returned_seats,
        /// Each refusal that concerns OpenID Connect is counted apart from the others.
        tells_nested_refusals_apart,
        /// Usage can be reported for days that are final, and the cluster records when it discards sequence numbers.
        has_late_usage,
        /// A slave has enough open epochs for several agents whose hosts have the same name.
        allows_shared_slave_ids,
        /// The idempotency keys of reports have their own table, and busy accounts lose their keys before the others.
        protects_idempotency_keys,
        /// The record of a report keeps only the beginning of its request's hash.
        shortens_report_hashes,
        /// Nodes compute the digests of bulk records when they read them, instead of storing them.
        computes_bulk_digests,
    }
    RULES_11 {
        /// If late usage is refused because the account may not report for that slave, its day is not flagged as having
        /// unknown usage.
        ignores_foreign_late_usage,
        /// A change of a pool's members takes effect on its day, even for slaves that do not report on that day.
        dates_moves_by_edit,
        /// Users who change their own password keep the seats that they took with an API token that is still valid.
        keeps_api_seats,
        /// The record of a new password or a disabled user names the seats that end with it.
        records_seats_of_ended_logins,
        /// Changes to a seat type's rules and limits, and to user groups, also apply to jobs that are already waiting.
        /// Queues can have a fair order and limits for each user or group, and a job can wait for a license's renewal.
        has_shared_queues,
    }
    RULES_12 {
        /// An idempotency key is also bound to the arguments that its command takes from the query.
        binds_query_arguments,
        /// A checkout that asks for workers and names no type prefers a type that has workers.
        prefers_types_with_workers,
        /// Transient slaves expire after each day instead of when an agent checks in, and not while their agent is silent.
        sweeps_slaves_daily,
        /// The history of seats counts no cancelled job as denied, and no request that its job withdraws to ask again.
        counts_jobs_in_seat_history,
    }
    RULES_13 {
        /// A report's levels are ignored if a later one of its epoch had levels, and lapsed levels do not return.
        ignores_outdated_levels,
        /// A final `*` in a license's sourcetype matches any ending.
        has_sourcetype_prefixes,
        /// A license with a distrusted key can be replaced by the same content with a trusted one, and a license that has
        /// not begun can replace those that are not valid now.
        replaces_inactive_licenses,
    }
    RULES_14 {
        /// A slave that sends only duplicates falls silent, unless it has levels.
        needs_new_reports,
        /// A borrowed seat of a site-bound license cannot be returned, released or shortened before its proof ends.
        keeps_borrowed_seats,
    }
    RULES_15 {
        /// A person can accept the expiry of a license.
        accepts_expiries,
        /// An expired license is remembered after its removal, if another one ends within a day of it.
        remembers_removed_licenses,
        /// A report for an earlier day also records the pool that its slave is in today.
        places_slaves_by_late_reports,
    }
    RULES_16 {
        /// A license inherits the acceptance of an expiry only if it grants no more than the accepted ones that it replaces.
        limits_inherited_acceptances,
        /// An operator can set or move a slave's usage of a day.
        corrects_slaves,
        /// A heartbeat does not shorten a lease that a running job has extended.
        keeps_leases_of_jobs,
    }
    RULES_17 {
        /// A report is refused if it differs from the one that was counted under its number, or if its time is days
        /// ahead, unless an agent has sent it. Each epoch keeps the bytes of its highest number.
        refuses_doubtful_reports,
        /// Silence and the days that a daily script has missed can be settled, also for a range of days. An adjustment
        /// settles only what it can account for, and a slave's figure settles its day.
        has_settlements,
        /// A forgotten slave leaves a record of its silent days.
        closes_silences,
        /// A figure that is set for a slave keeps what had been reported by then. Without any usage, it is an estimate.
        keeps_set_figures,
        /// Late usage is also kept by slave.
        keeps_late_usage_by_slave,
        /// Existing content is no possible overlap with the epochs of other hosts or paths.
        compares_watch_hashes,
        /// An account that may report for a slave can withdraw the notice that this slave's reports were denied.
        withdraws_denials,
        /// A seat token has no right but to take seats.
        limits_seat_tokens_to_seats,
        /// A long-lived API token that expires while it is in use stays listed.
        keeps_missed_tokens,
        /// A deleted user or group loses what seat rules grant it, and the agents of a deleted or disabled user no
        /// longer count as enforcing a gate.
        cleans_up_after_accounts,
        /// A renewal for a product with one license at a time can be installed before its start, and takes over then.
        renews_in_advance,
        /// The automatic pool of a new stack takes no slaves from a stack that is licensed for them.
        spares_licensed_slaves,
        /// An acceptance records which amounts were too small for the recent use.
        records_shortages,
    }
    RULES_18 {
        /// A closed day keeps the usage of all slaves by pool, unless there are too many in total.
        keeps_all_slaves_by_pool,
        /// A figure that raises a day which has ended is an estimate, and what reports leave of one needs a review.
        reviews_estimates,
        /// Forgetting the last agent of a silent host closes the silence of its teams.
        closes_silences_of_teams,
        /// Licenses of Elasticsearch and Redis Enterprise stay installed, and the one in force is computed.
        keeps_superseded_licenses,
        /// The last transient slaves of a pool that was used daily are kept for 35 days.
        keeps_slaves_of_dead_pools,
        /// A report without a time counts on the day of the cluster's time, even if a later day is already open.
        dates_reports_by_cluster_time,
        /// Existing content is a possible overlap with any epoch of another state directory that has one of its watches.
        compares_single_watches,
        /// A closed day keeps its slaves if few enough have reported on it, however many are known.
        counts_reporting_slaves_only,
        /// The removal of a slave is recorded by a long hash, so that it casts no doubt on the reports of others.
        tells_removed_slaves_apart,
        /// A repeated request for a token moves its creation along with its expiry, so that its lifetime stays the same.
        keeps_lifetime_of_repeated_tokens,
    }
    RULES_19 {
        /// A role can have the right to save backups, and the role `admin` has it.
        has_backup_right,
        /// A late report for a day on which its stack did not exist yet is counted against the stack's current quota.
        covers_days_before_a_stack,
        /// A license can replace itself with the signature of another key, while the old key is still trusted.
        changes_license_keys,
        /// A rescue signs a notice, which stops the old cluster's nodes.
        announces_rescues,
    }
    // The versions above have been released, so new predicates belong below, under `RULES_20`.
    RULES_20 {
        /// The seat time of each feature of a source is kept, and so is the use of a bound type outside the queue.
        measures_features,
        /// A source's gauge keeps its highest limit of each day instead of its last.
        keeps_highest_limits,
        /// A source keeps the keys and the problems of its mirrors.
        has_mirrors,
    }
}
