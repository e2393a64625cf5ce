//! Describes in words what the records on a page of the journal changed.
//!
//! Events contain only new values, so the old ones are looked up in earlier records, which is much cheaper than
//! rebuilding the state before each record. For example, if record 90 sets a pool's quota to 20 GB, the search goes
//! backwards until it finds that record 40 set it to 10 GB. One search serves the whole page.

use std::collections::BTreeMap;

use quartermaster_core::domain::command::{Class, CommandKind};
use quartermaster_core::domain::engine::record::{Outcome, Record, StoredRecord};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::state::State;
use quartermaster_replica::{PageBack, Replica};

use super::properties::{Kind, Properties};
use super::{CHUNK, MAX_SCANNED_RECORDS, decode};
use crate::native::handlers::Result;

/// Maximum number of events that are described on one page.
const MAX_CHANGES: usize = 200;
/// Maximum size of the records that are searched for old values.
pub(super) const MAX_SEARCHED_BYTES: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Changes(Vec<Change>);

/// The values of one object before and after the record `seq`.
struct Change {
    seq: u64,
    after: Properties,
    before: Option<Properties>,
    /// True until the previous event about the same object has been found.
    needs_old_values: bool,
}

impl Changes {
    /// Adds a record of the page.
    pub(super) fn add(&mut self, stored: &StoredRecord, state: &State) -> Result<()> {
        let Some((kind, events)) = events_of(stored)? else { return Ok(()) };
        let creates = matches!(kind, CommandKind::CreatePool | CommandKind::CreateUser);
        for event in &events {
            if self.0.len() < MAX_CHANGES
                && let Some(after) = Properties::set_by(event, state)
            {
                let is_new = creates || matches!(event, Event::PoolCreated { .. });
                // A new object has no old values, and `Standalone` values are shown without a comparison.
                let needs_old_values = !is_new && after.kind != Kind::Standalone;
                self.0.push(Change { seq: stored.seq, after, before: None, needs_old_values });
            }
        }
        Ok(())
    }

    /// Returns a line for each changed object, by record number.
    pub(super) async fn describe(mut self, replica: &Replica, state: &State) -> Result<BTreeMap<String, Vec<String>>> {
        // Search backwards until every change has its old values. Beyond the limits, only new values are shown.
        // `before` is the oldest record read so far, and is unbounded at first.
        let mut before = u64::MAX;
        let mut records = 0;
        let mut bytes = 0;
        while records < MAX_SCANNED_RECORDS && bytes < MAX_SEARCHED_BYTES {
            let Some(newest) = self.newest_incomplete() else { break };
            // Skip ahead to the newest incomplete change, because only earlier records can have its old values.
            let chunk = PageBack { before: before.min(newest), limit: CHUNK, audit_only: true };
            let earlier = replica.journal_back(chunk).await?;
            if earlier.is_empty() {
                break;
            }
            for stored in &earlier {
                self.take_old_values(stored, state)?;
                before = stored.seq;
                bytes += stored.bytes.len();
            }
            records += earlier.len();
        }

        let mut lines: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for change in &self.0 {
            if let Some(line) = change.after.describe(change.before.as_ref()) {
                lines.entry(change.seq.to_string()).or_default().push(line);
            }
        }
        Ok(lines)
    }

    fn newest_incomplete(&self) -> Option<u64> {
        self.0.iter().filter(|change| change.needs_old_values).map(|change| change.seq).max()
    }

    /// Completes the later changes of a record's objects. Records must be passed newest first.
    fn take_old_values(&mut self, stored: &StoredRecord, state: &State) -> Result<()> {
        let Some((_, events)) = events_of(stored)? else { return Ok(()) };
        // An event may set an object's values, or reset them, as a deletion does. The latest such event counts.
        let all = events.iter().rev().flat_map(|event| [Properties::set_by(event, state), Properties::reset_by(event)]);
        for old in all.flatten() {
            for change in &mut self.0 {
                if change.needs_old_values && change.seq > stored.seq && change.after.is_same_object(&old) {
                    change.before = Some(old.clone());
                    change.needs_old_values = false;
                }
            }
        }
        Ok(())
    }
}

/// Returns the command and the events of a record that may have edited something.
pub(super) fn events_of(stored: &StoredRecord) -> Result<Option<(CommandKind, Vec<Event>)>> {
    // Bulk records, such as usage reports, edit nothing. Neither does closing a day, whose record can be very large.
    if stored.class == Class::Bulk
        || Record::decode_without_events(&stored.bytes).is_some_and(|record| record.kind == CommandKind::CloseDay)
    {
        return Ok(None);
    }

    let record = decode(stored)?;
    let Outcome::Done(events) = record.outcome else { return Ok(None) };
    Ok(Some((record.kind, events)))
}
