//! Verifies a stopped node's journal: recomputes both hash chains from the stored bytes, and compares them with the
//! stored digests and with the chain head recorded at the end of each day.
//!
//! Audit records form one chain that never ends. Bulk records form another, which starts again each day, and the audit
//! record that closes a day contains its head. For example, if the bulk records 2 to 4 were dropped and record 6 closes
//! their day, the digest of audit record 5 cannot be checked. But record 5 still extends the audit chain, so a change
//! to it shows at record 6, where both heads are known again.
//!
//! Anyone who can write the files can also compute matching chains. To prove that the journal is unchanged, compare its
//! last digest with another node's digest at the same position, or with a digest that was recorded elsewhere.

use std::path::Path;

use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::engine::record::{Outcome, Record, StoredRecord};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::Heads;

use super::journal::{JournalError, POSITION_KEY, Position, stored};
use super::retention::dropped;
use crate::node::shared::Dirs;
use crate::store::{StateDb, StoreError};

/// Rows read at a time.
const PAGE_ROWS: usize = 4_096;
/// Bytes read at a time.
const PAGE_BYTES: usize = 4 << 20;

/// The result of a successful verification.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Verification {
    /// The last record's position.
    pub seq: u64,
    /// The journal's digest at that record.
    pub digest: Hash,
    /// Number of records checked.
    pub records: u64,
    /// Number of expired records that were dropped. The audit chain still holds each dropped day's chain head.
    pub dropped: u64,
    /// The head of the audit chain at the requested position, and the journal's digest there. The digest is `None` if
    /// that day's records were dropped.
    pub asked: Option<(Hash, Option<Hash>)>,
}

/// An error found while verifying a journal.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The database cannot be read, for example because a running node has locked it.
    #[error("{0}; stop the node first")]
    Store(#[from] StoreError),
    /// A row cannot be read.
    #[error(transparent)]
    Row(#[from] JournalError),
    /// The bytes do not decode as a record.
    #[error("cannot decode record {seq}: {why}")]
    NoRecord {
        /// The position of the record.
        seq: u64,
        /// The decoding error.
        why: String,
    },
    /// The record is stored at the wrong position or in the wrong chain.
    #[error("record {0} is stored at the wrong position or in the wrong chain")]
    Misplaced(u64),
    /// A record is missing.
    #[error("record {0} is missing")]
    Missing(u64),
    /// The stored digest differs from the computed one.
    #[error("record {0} or an earlier one was modified: its digest does not match")]
    Changed(u64),
    /// The chain head recorded at the end of a day does not match the computed one.
    #[error("a record was modified in the license day that ends at record {0}")]
    DayChanged(u64),
    /// The journal ends before the position recorded in the database.
    #[error("the journal ends at record {last}, but should end at {position}")]
    Short {
        /// The last record that exists.
        last: u64,
        /// The last record that should exist.
        position: u64,
    },
}

/// Recomputes the hash chains of the journal in `data_dir`. Calls `progress` with the current and final positions.
///
/// # Errors
/// Fails if the journal cannot be read, or is invalid.
pub fn verify(
    data_dir: &Path,
    requested_seq: Option<u64>,
    progress: impl FnMut(u64, u64),
) -> Result<Verification, VerifyError> {
    verify_database(&StateDb::open_read_only(&Dirs { root: data_dir.to_owned() }.state())?, requested_seq, progress)
}

/// Recomputes the chains of the journal in a database.
pub(crate) fn verify_database(
    db: &StateDb,
    requested_seq: Option<u64>,
    mut progress: impl FnMut(u64, u64),
) -> Result<Verification, VerifyError> {
    let position = match db.meta(POSITION_KEY)? {
        Some(bytes) => {
            Position::decode(&bytes).map_err(|error| VerifyError::NoRecord { seq: 0, why: error.to_string() })?.seq
        }
        None => 0,
    };

    let mut chains = Chains { requested_seq, ..Chains::new(dropped(db)?) };
    loop {
        let rows = db.range(chains.heads.seq, PAGE_ROWS, PAGE_BYTES)?;
        if rows.is_empty() {
            break;
        }
        for row in rows {
            chains.take(&stored(row)?)?;
        }
        progress(chains.heads.seq, position);
    }

    if chains.heads.seq < position {
        return Err(VerifyError::Short { last: chains.heads.seq, position });
    }
    let digest = chains.last_digest;
    Ok(Verification {
        seq: chains.heads.seq,
        digest,
        records: chains.records,
        dropped: chains.dropped,
        asked: chains.requested_hashes,
    })
}

/// The state of both hash chains during verification.
pub(super) struct Chains {
    heads: Heads,
    /// The rules version in effect after the last record.
    rules: Rules,
    /// True if the bulk chain's head is known. It is unknown within a day whose records were dropped.
    bulk_head_known: bool,
    /// Bulk records up to this position may have been dropped.
    dropped_upto: u64,
    /// The position to report in [`Verification::asked`].
    requested_seq: Option<u64>,
    /// The audit chain's head and the journal's digest at that position, once it has been reached.
    requested_hashes: Option<(Hash, Option<Hash>)>,
    last_digest: Hash,
    records: u64,
    dropped: u64,
}

impl Chains {
    fn new(dropped_upto: u64) -> Chains {
        Chains {
            heads: Heads::default(),
            rules: Rules::default(),
            bulk_head_known: true,
            dropped_upto,
            requested_seq: None,
            requested_hashes: None,
            last_digest: Hash::default(),
            records: 0,
            dropped: 0,
        }
    }

    /// Continues from a position that is already trusted.
    pub(super) fn resume(heads: Heads, rules: Rules, dropped_upto: u64) -> Chains {
        Chains { heads, rules, ..Chains::new(dropped_upto) }
    }

    /// Returns the position of the last verified record.
    pub(super) const fn seq(&self) -> u64 {
        self.heads.seq
    }

    /// Returns the heads that precede the next record, `seq`, for [`StoredRecord::follows`]. Returns `None` if they are
    /// unknown, or if the rules version requires the record's digest to be stored in full.
    pub(super) fn heads_before(&self, seq: u64) -> Option<Heads> {
        let are_known = self.bulk_head_known && self.heads.seq + 1 == seq;
        (are_known && self.rules.computes_bulk_digests()).then_some(self.heads)
    }

    /// Verifies the next record.
    pub(super) fn take(&mut self, stored: &StoredRecord) -> Result<(), VerifyError> {
        let seq = stored.seq;
        self.skip_dropped_before(seq)?;

        let record =
            Record::decode(&stored.bytes).map_err(|error| VerifyError::NoRecord { seq, why: error.to_string() })?;
        if record.seq != seq || record.class() != stored.class {
            return Err(VerifyError::Misplaced(seq));
        }

        let day_head = self.heads.bulk;
        self.rules = rules_of(&record).unwrap_or(self.rules);
        self.heads = self.heads.after(self.rules, stored.class, &stored.bytes);
        if let Some(head) = day_closed(&record) {
            if self.bulk_head_known && head != day_head {
                return Err(VerifyError::DayChanged(seq));
            }
            self.heads.bulk = Hash::default();
            self.bulk_head_known = true;
        }
        if self.bulk_head_known && self.heads.digest() != stored.digest {
            return Err(VerifyError::Changed(seq));
        }

        if self.requested_seq == Some(seq) {
            self.requested_hashes = Some((self.heads.audit, self.bulk_head_known.then_some(stored.digest)));
        }
        self.last_digest = stored.digest;
        self.records += 1;
        Ok(())
    }

    /// Skips any gap before the record `seq`. Fails unless the missing records may have been dropped.
    fn skip_dropped_before(&mut self, seq: u64) -> Result<(), VerifyError> {
        let missing = seq.checked_sub(self.heads.seq + 1).ok_or(VerifyError::Misplaced(seq))?;
        if missing == 0 {
            return Ok(());
        }
        if seq - 1 > self.dropped_upto {
            return Err(VerifyError::Missing(self.heads.seq.max(self.dropped_upto) + 1));
        }

        if self.requested_seq.is_some_and(|requested| self.heads.seq < requested && requested < seq) {
            self.requested_hashes = Some((self.heads.audit, None));
        }
        self.dropped += missing;
        self.bulk_head_known = false;
        self.heads.seq = seq - 1;
        Ok(())
    }
}

/// Returns the new rules version if this record changes it.
fn rules_of(record: &Record) -> Option<Rules> {
    let Outcome::Done(events) = &record.outcome else { return None };
    events.iter().find_map(|event| match event {
        Event::ClusterInitialized { rules, .. } | Event::RulesAdopted { rules } => Some(*rules),
        _other => None,
    })
}

/// If the record closes a day, returns that day's bulk chain head.
fn day_closed(record: &Record) -> Option<Hash> {
    let Outcome::Done(events) = &record.outcome else { return None };
    events.iter().find_map(|event| if let Event::DayClosed(closed) = event { Some(closed.bulk_head) } else { None })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quartermaster_core::domain::account::user::{Actor, Credential};
    use quartermaster_core::domain::command::{CommandKind, IntentId};
    use quartermaster_core::domain::event::DayClosed;
    use quartermaster_core::domain::state::NEWEST_RULES;
    use quartermaster_core::domain::time::{Calendar, Day, Moment};

    use super::*;

    /// A journal with three bulk records, the end of their day, and one more record of each class. The first of these
    /// adopts newer rules.
    fn journal() -> Vec<StoredRecord> {
        let mut heads = Heads::default();
        let kinds = [
            CommandKind::Mark,
            CommandKind::Mark,
            CommandKind::Mark,
            CommandKind::CloseDay,
            CommandKind::AdoptRules,
            CommandKind::Mark,
        ];
        kinds
            .iter()
            .zip([0, 0, 0, 0, NEWEST_RULES.number(), NEWEST_RULES.number()].map(Rules::new))
            .map(|(kind, rules)| next(&mut heads, rules, *kind))
            .collect()
    }

    fn next(heads: &mut Heads, rules: Rules, kind: CommandKind) -> StoredRecord {
        let closed =
            DayClosed { day: Day(1), totals: Default::default(), bulk_head: heads.bulk, calendar: Calendar::default() };
        let events = match kind {
            CommandKind::CloseDay => vec![Event::DayClosed(Box::new(closed))],
            CommandKind::AdoptRules => vec![Event::RulesAdopted { rules }],
            _other => vec![],
        };
        let record = Record {
            seq: heads.seq + 1,
            at: Moment(5),
            actor: Actor { user: "system".into(), credential: Credential::System },
            intent: IntentId { node: 0, run: 0, number: 0 },
            key: None,
            kind,
            outcome: Outcome::Done(events),
            details: None,
            is_demoted: false,
        };
        let bytes = record.encode();
        *heads = heads.after(rules, kind.class(), &bytes);
        if kind == CommandKind::CloseDay {
            heads.bulk = Hash::default();
        }
        StoredRecord { seq: record.seq, class: kind.class(), bytes, digest: heads.digest(), follows: None }
    }

    fn check(journal: &[StoredRecord], dropped_upto: u64) -> Result<Chains, VerifyError> {
        let mut chains = Chains::new(dropped_upto);
        journal.iter().try_for_each(|stored| chains.take(stored)).map(|()| chains)
    }

    #[test]
    fn an_intact_journal_verifies_and_returns_its_digest() {
        let journal = journal();
        let chains = check(&journal, 0).expect("untouched");
        assert_eq!((chains.records, chains.dropped, chains.last_digest), (6, 0, journal[5].digest));
    }

    #[test]
    fn any_flipped_bit_is_found() {
        for (at, stored) in journal().iter().enumerate() {
            for bit in 0..8 * (stored.digest.len() + stored.bytes.len()) {
                let mut journal = journal();
                let mut row = [&stored.digest[..], &stored.bytes].concat();
                row[bit / 8] ^= 1 << (bit % 8);
                journal[at].bytes = Bytes::from(row.split_off(stored.digest.len()));
                journal[at].digest.copy_from_slice(&row);
                assert!(check(&journal, 0).is_err(), "bit {bit} of record {}", at + 1);
            }
        }
    }

    #[test]
    fn a_dropped_record_has_an_audit_head_but_no_digest() {
        let journal = journal();
        let found = |journal: &[StoredRecord], seq| {
            let mut chains = Chains { requested_seq: Some(seq), ..Chains::new(4) };
            journal.iter().try_for_each(|stored| chains.take(stored)).expect("untouched");
            chains.requested_hashes
        };
        assert_eq!(found(&journal, 2), Some((Hash::default(), Some(journal[1].digest))));
        assert_eq!(found(&journal[3..], 2), Some((Hash::default(), None)));
        assert_eq!(found(&journal[3..], 6), found(&journal, 6));
        assert_eq!(found(&journal, 7), None);
    }

    #[test]
    fn only_records_of_old_days_may_be_missing() {
        let mut old = journal();
        old.drain(0..3);
        let chains = check(&old, 4).expect("the day's head stands for them");
        assert_eq!((chains.records, chains.dropped), (3, 3));
        assert!(matches!(check(&old, 2), Err(VerifyError::Missing(3))));
        let mut young = journal();
        young.remove(4);
        assert!(matches!(check(&young, 4), Err(VerifyError::Missing(5))));
    }

    #[test]
    fn a_mismatched_day_head_is_detected() {
        let mut journal = journal();
        journal.truncate(2);
        let mut heads = Heads { seq: 2, bulk: [7; 32], ..Heads::default() };
        journal.push(next(&mut heads, Rules::default(), CommandKind::CloseDay));
        assert!(matches!(check(&journal, 0), Err(VerifyError::DayChanged(3))));
    }
}
