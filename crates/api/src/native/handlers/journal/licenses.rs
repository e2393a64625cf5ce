//! Finds the licenses that a record is about, including those that are no longer installed.
//!
//! Only the record that installs a license contains its name. The later ones have its id, so the name of a removed
//! license is looked up in earlier records. If that search reaches its limit, the license is known by its id alone.

use std::collections::BTreeMap;
use std::sync::Arc;

use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::license::{License, LicenseId};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::journal::about::license_ids;
use quartermaster_core::projection::license::name::display_name;
use quartermaster_replica::{PageBack, Replica};

use super::changes::{MAX_SEARCHED_BYTES, events_of};
use super::{CHUNK, MAX_SCANNED_RECORDS};
use crate::native::handlers::Result;
use crate::native::schema::JournalRecord;

/// The licenses that one request has found in the journal, and how much it has read for them.
#[derive(Default)]
pub(super) struct LicenseSearch {
    found: BTreeMap<LicenseId, Arc<License>>,
    records: usize,
    bytes: usize,
}

impl LicenseSearch {
    /// Returns the licenses of a record, in the order of [`license_ids`].
    pub(super) async fn of(&mut self, record: &Record, state: &State, replica: &Replica) -> Result<Vec<Arc<License>>> {
        let Outcome::Done(events) = &record.outcome else { return Ok(Vec::new()) };
        self.remember(events);

        let mut licenses = Vec::new();
        for id in license_ids(record) {
            let installed = state.licensing.licenses.get(&id);
            if installed.is_none() {
                self.search(id, record.seq, replica).await?;
            }
            licenses.extend(installed.or_else(|| self.found.get(&id)).cloned());
        }
        Ok(licenses)
    }

    /// Reads backwards from the record `before` until the license has been found.
    async fn search(&mut self, id: LicenseId, mut before: u64, replica: &Replica) -> Result<()> {
        while !self.found.contains_key(&id) && self.records < MAX_SCANNED_RECORDS && self.bytes < MAX_SEARCHED_BYTES {
            let earlier = replica.journal_back(PageBack { before, limit: CHUNK, audit_only: true }).await?;
            let Some(oldest) = earlier.last() else { break };
            before = oldest.seq;

            self.records += earlier.len();
            for stored in &earlier {
                self.bytes += stored.bytes.len();
                if let Some((_, events)) = events_of(stored)? {
                    self.remember(&events);
                }
            }
        }
        Ok(())
    }

    fn remember(&mut self, events: &[Event]) {
        for event in events {
            if let Event::LicenseInstalled { license } = event {
                // The document and the terms can be large, and are not part of a name.
                let names = License { text: "".into(), terms: Vec::new(), ..License::clone(license) };
                self.found.insert(license.id, Arc::new(names));
            }
        }
    }
}

/// Names a record after the first of its licenses.
pub(super) fn set_display_name(record: &mut JournalRecord, licenses: &[Arc<License>]) {
    let name = licenses.first().map(|license| display_name(license));
    if name != record.about {
        record.display_name = name;
    }
}
