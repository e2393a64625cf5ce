//! The true usage, with the days on which each part of it can have been written, given what an agent has seen.

use std::collections::BTreeMap;

use quartermaster_testkit::world::DAY_MS;

/// Bytes by the number of the day.
pub(crate) type Days = BTreeMap<u32, u64>;

pub(crate) const fn day(ms: u64) -> u32 {
    (ms / DAY_MS) as u32
}

/// What the product owes for some usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Duty {
    Billed,
    /// The agent may be unable to read the bytes, but it can tell that they are missing.
    BilledOrReported,
    /// The bytes were deleted without a trace, or are in an old file that the watch does not look at.
    None,
}

#[derive(Debug, Clone)]
pub(crate) struct Usage {
    pub(crate) pool: String,
    pub(crate) bytes: u64,
    pub(crate) first_day: u32,
    pub(crate) last_day: u32,
    /// True if it was written before the agent's first look.
    pub(crate) predates_watch: bool,
    pub(crate) duty: Duty,
}

impl Usage {
    pub(crate) fn new(pool: &str, bytes: u64, from_ms: u64, to_ms: u64) -> Usage {
        Usage {
            pool: pool.to_owned(),
            bytes,
            first_day: day(from_ms),
            last_day: day(to_ms),
            predates_watch: false,
            duty: Duty::Billed,
        }
    }

    pub(crate) const fn fits(&self, day: u32) -> bool {
        self.first_day <= day && day <= self.last_day
    }
}

/// Matches as much usage as possible with the bytes of `days`, and returns what remains of both. Taking the usage in the
/// order of its last day finds a complete match whenever one exists.
pub(crate) fn unmatched<'a>(usage: impl Iterator<Item = &'a Usage>, mut days: Days) -> (Vec<Usage>, Days) {
    let mut usage: Vec<Usage> = usage.cloned().collect();
    usage.sort_by_key(|part| part.last_day);
    for part in &mut usage {
        for (_, bytes) in days.range_mut(part.first_day..=part.last_day) {
            let matched = part.bytes.min(*bytes);
            part.bytes -= matched;
            *bytes -= matched;
        }
    }

    usage.retain(|part| part.bytes > 0);
    days.retain(|_, bytes| *bytes > 0);
    (usage, days)
}
