//! The limits that depend on the rules version. Each subject defines and explains its current limits, and this file has
//! their earlier values.
//!
//! An old log entry must always get the same outcome, so a limit that was changed keeps its old value until the cluster
//! has adopted the newer version.

use super::engine::deduplication;
use super::rules::Rules;
use super::{account, fair_use, job, license, seat, slave, source};

/// The maximum values under one version of the rules.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) terms_per_license: usize,
    pub(super) recent_intents: usize,
    pub(super) idempotency_keys: usize,
    pub(super) jobs: usize,
    /// The number of lockouts in the cluster at which those of nonexistent users are refused.
    pub(super) lockouts_for_unknown_users: usize,
    /// The multiple of the limits on sources and their items that a scoped account may use.
    pub(super) scoped_source_factor: usize,
    pub(super) seats_per_user: usize,
    pub(super) queue_length: u64,
    pub(super) seat_journal_bytes: u64,
    pub(super) meters_per_source: usize,
    pub(super) licenses_per_source: usize,
    pub(super) source_items: usize,
    pub(super) open_epochs: usize,
}

impl Limits {
    const NEWEST: Limits = Limits {
        terms_per_license: license::MAX_TERMS,
        recent_intents: deduplication::MAX_RECENT_INTENTS,
        idempotency_keys: deduplication::MAX_KEYS,
        jobs: job::MAX_JOBS,
        lockouts_for_unknown_users: account::MAX_LOCKOUTS / 2,
        scoped_source_factor: source::SCOPED_FACTOR,
        seats_per_user: seat::MAX_SEATS_PER_USER,
        queue_length: seat::MAX_QUEUE_LENGTH,
        seat_journal_bytes: fair_use::MAX_SEAT_JOURNAL_BYTES,
        meters_per_source: source::MAX_METERS_PER_SOURCE,
        licenses_per_source: source::MAX_LICENSES_PER_SOURCE,
        source_items: source::MAX_SOURCE_ITEMS,
        open_epochs: slave::MAX_OPEN_EPOCHS,
    };

    /// Returns the limits of a rules version.
    #[inline]
    pub(super) fn of(rules: Rules) -> Limits {
        let mut limits = Limits::NEWEST;

        // Changes are undone from the newest to the oldest, so that a limit can change more than once.
        if !rules.allows_shared_slave_ids() {
            limits.open_epochs = 4;
        }
        if !rules.has_surveys() {
            limits.meters_per_source = 1_000;
            limits.licenses_per_source = 1_000;
            limits.source_items = 20_000;
        }
        if !rules.allows_job_arrays() {
            limits.seats_per_user = 1_000;
            limits.queue_length = 20_000;
            limits.seat_journal_bytes = fair_use::MAX_JOURNAL_BYTES;
        }
        if !rules.has_account_limits() {
            limits.recent_intents = deduplication::MAX_INTENTS;
            limits.idempotency_keys = deduplication::MAX_KEYS_PER_ACCOUNT;
            limits.jobs = job::MAX_JOBS_PER_ACCOUNT;
            limits.lockouts_for_unknown_users = account::MAX_LOCKOUTS;
            limits.scoped_source_factor = 1;
        }
        if !rules.has_extended_licenses() {
            limits.terms_per_license = 16;
        }
        limits
    }
}
