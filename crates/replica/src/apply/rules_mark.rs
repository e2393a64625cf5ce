//! Marks the data directory with the rules version that its records need, so that an older binary refuses to open it.
//!
//! Applying a record must not block on the disk, so there are two steps: `require` notes the version in memory, and
//! `store` writes it later.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;
use quartermaster_core::domain::rules::Rules;

use crate::host;

/// A callback that stores the active rules version. If it fails, the node stops.
pub type RulesObserver = Arc<dyn Fn(Rules) -> io::Result<()> + Send + Sync>;

/// The version that applied records need, and the one that is on disk.
#[derive(Default)]
pub(crate) struct RulesMark {
    observer: Option<RulesObserver>,
    needed: AtomicU32,
    stored: Mutex<u32>,
}

impl RulesMark {
    pub(crate) fn new(observer: Option<RulesObserver>) -> RulesMark {
        RulesMark { observer, ..RulesMark::default() }
    }

    /// Notes the version of records that are about to enter the journal.
    pub(crate) fn require(&self, rules: Rules) {
        self.needed.fetch_max(rules.number(), Ordering::Relaxed);
    }

    /// Stores the version if it has changed. Call this before the records reach the database. This function blocks.
    pub(crate) fn store(&self) -> io::Result<()> {
        host::may_block();
        let mut stored = self.stored.lock();
        let needed = self.needed.load(Ordering::Relaxed);
        if let Some(observer) = &self.observer
            && needed > *stored
        {
            observer(Rules::new(needed))?;
            *stored = needed;
        }
        Ok(())
    }
}
