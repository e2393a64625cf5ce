//! Settings that apply to the whole cluster.

use quartermaster_types::duration::DAY_MS;
use serde::{Deserialize, Serialize};

use crate::domain::event::Event;
use crate::domain::name::{Name, check_name, check_range};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Settings of the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The IANA zone whose midnight ends the license day, such as `Europe/Berlin`.
    pub zone: Name,
    /// Number of days for which the journal keeps bulk records.
    pub retention_days: u32,
    /// Number of bytes of bulk records that are kept. Whichever limit is reached first applies.
    pub retention_bytes: u64,
    /// Interval at which slaves should report.
    pub report_interval_ms: u64,
    /// A slave that has not reported for longer than this counts as silent, in milliseconds.
    pub silent_after_ms: u64,
    /// If a report has more distinct tuples (source, sourcetype, host, index) than this, host and source are dropped.
    pub squash_threshold: u32,
    /// Failed logins of one user from one address before a lockout.
    pub lockout_failures: u32,
    /// Duration of a lockout.
    pub lockout_ms: u64,
    /// Lifetime of a login's token.
    pub session_ms: u64,
}

impl Settings {
    /// Returns the initial settings of a new cluster in `zone`.
    #[must_use]
    pub fn new(zone: Name) -> Settings {
        Settings {
            zone,
            retention_days: 35,
            retention_bytes: 64 << 30,
            report_interval_ms: 60_000,
            silent_after_ms: 15 * 60_000,
            squash_threshold: 2_000,
            lockout_failures: 5,
            lockout_ms: 15 * 60_000,
            session_ms: 12 * 3_600_000,
        }
    }
}

/// A change of settings. Absent fields are left unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeSettings {
    /// [`Settings::zone`]; the accepting node has checked that the zone exists.
    pub zone: Option<Name>,
    /// [`Settings::retention_days`]
    pub retention_days: Option<u32>,
    /// [`Settings::retention_bytes`]
    pub retention_bytes: Option<u64>,
    /// [`Settings::report_interval_ms`]
    pub report_interval_ms: Option<u64>,
    /// [`Settings::silent_after_ms`]
    pub silent_after_ms: Option<u64>,
    /// [`Settings::squash_threshold`]
    pub squash_threshold: Option<u32>,
    /// [`Settings::lockout_failures`]
    pub lockout_failures: Option<u32>,
    /// [`Settings::lockout_ms`]
    pub lockout_ms: Option<u64>,
    /// [`Settings::session_ms`]
    pub session_ms: Option<u64>,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings::new("UTC".into())
    }
}

/// Maximum retention. It is a little over a year, so that it spans any warning window and a yearly report.
pub const MAX_RETENTION_DAYS: u32 = 400;

/// Changes the given settings. Produces no event if nothing changes.
pub(in crate::domain) fn change(state: &State, change: &ChangeSettings) -> Result<Vec<Event>, Refusal> {
    let current = &state.settings;
    let settings = Settings {
        zone: change.zone.clone().unwrap_or_else(|| current.zone.clone()),
        retention_days: change.retention_days.unwrap_or(current.retention_days),
        retention_bytes: change.retention_bytes.unwrap_or(current.retention_bytes),
        report_interval_ms: change.report_interval_ms.unwrap_or(current.report_interval_ms),
        silent_after_ms: change.silent_after_ms.unwrap_or(current.silent_after_ms),
        squash_threshold: change.squash_threshold.unwrap_or(current.squash_threshold),
        lockout_failures: change.lockout_failures.unwrap_or(current.lockout_failures),
        lockout_ms: change.lockout_ms.unwrap_or(current.lockout_ms),
        session_ms: change.session_ms.unwrap_or(current.session_ms),
    };

    check(&settings)?;
    Ok(if settings == *current { vec![] } else { vec![Event::SettingsChanged { settings }] })
}

fn check(settings: &Settings) -> Result<(), Refusal> {
    if settings.zone.split('/').any(|part| check_name(Word::ZONE, part).is_err()) {
        return Err(Refusal::BadName { what: Word::ZONE, name: settings.zone.clone() });
    }
    check_range(Word::RETENTION_DAYS, u64::from(settings.retention_days), 4, u64::from(MAX_RETENTION_DAYS))?;
    check_range(Word::RETENTION_BYTES, settings.retention_bytes, 64 << 20, 1 << 50)?;
    check_range(Word::REPORT_INTERVAL_MS, settings.report_interval_ms, 1_000, 3_600_000)?;
    check_range(Word::SILENT_AFTER_MS, settings.silent_after_ms, 1_000, 30 * DAY_MS)?;
    check_range(Word::SQUASH_THRESHOLD, u64::from(settings.squash_threshold), 1, 10_000)?;
    check_range(Word::LOCKOUT_FAILURES, u64::from(settings.lockout_failures), 1, 1_000)?;
    check_range(Word::LOCKOUT_MS, settings.lockout_ms, 1_000, DAY_MS)?;
    check_range(Word::SESSION_MS, settings.session_ms, 60_000, 30 * DAY_MS)
}
