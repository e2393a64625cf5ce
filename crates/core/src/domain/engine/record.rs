//! Journal records. Every intent produces one, even if it is refused.
//!
//! A record is encoded only once, and the hash chains cover the stored bytes.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::origin::Details;
use crate::codec;
use crate::codec::blake3::blake3;
use crate::codec::sha256::Hash;
use crate::domain::account::user::Actor;
use crate::domain::command::{Class, CommandKind, IdempotencyKey, IntentId};
use crate::domain::event::Event;
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::state::{Heads, State};
use crate::domain::time::Moment;
use crate::domain::usage::batch::{BATCH_FORMAT, CountedBatch, UNIFORM_FORMAT};
use crate::domain::usage::report::{CountedReport, CountedReports};

/// The format number of an encoded record, except for batches of usage reports.
pub const RECORD_FORMAT: u8 = 1;
/// The format number of a record that is followed by its [`Details`].
pub const DETAILED_FORMAT: u8 = 4;
/// The format number of a demoted record, which is followed by its optional [`Details`]. Used since rules version 8.
pub const DEMOTED_FORMAT: u8 = 5;

/// The result of deciding an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The intent was executed and produced these events. The list is empty if nothing had to change.
    Done(Vec<Event>),
    /// A rule refused the intent.
    Refused(Refusal),
    /// The intent is a duplicate: it was proposed again, or its request was retried with the same idempotency key. An
    /// earlier record holds the reply.
    Repeated {
        /// The position of the earlier record.
        seq: u64,
    },
    /// Usage reports were processed without causing any other events, and are stored as an encoded batch.
    #[serde(skip)]
    Counted(CountedBatch),
}

impl Outcome {
    /// Returns all processed reports in order, whether they are stored as a batch or as events.
    #[must_use]
    pub fn reports(&self) -> CountedReports<'_> {
        fn counted(event: &Event) -> Option<CountedReport<'_>> {
            if let Event::ReportCounted(report) = event { Some(report.into()) } else { None }
        }
        match self {
            Outcome::Counted(batch) => batch.reports(),
            Outcome::Done(events) => events.iter().filter_map(counted).collect(),
            Outcome::Refused(_) | Outcome::Repeated { .. } => CountedReports::new(),
        }
    }

    /// Returns all events for display in the journal. A batch of reports is expanded into one event per report.
    #[must_use]
    pub fn events(&self) -> Cow<'_, [Event]> {
        match self {
            Outcome::Done(events) => events.into(),
            Outcome::Counted(batch) => {
                batch.reports().iter().map(|report| Event::ReportCounted(report.into())).collect()
            }
            Outcome::Refused(_) | Outcome::Repeated { .. } => Cow::default(),
        }
    }
}

/// An outcome together with its decoded reports, so that they need not be decoded again when they are applied.
#[derive(Debug, PartialEq, Eq)]
pub struct Decision<'a> {
    pub outcome: Outcome,
    /// The reports of [`Outcome::Counted`]; empty for other outcomes.
    pub reports: CountedReports<'a>,
}

impl<T: Into<Outcome>> From<T> for Decision<'_> {
    fn from(outcome: T) -> Self {
        Decision { outcome: outcome.into(), reports: CountedReports::new() }
    }
}

impl From<Vec<Event>> for Outcome {
    fn from(events: Vec<Event>) -> Outcome {
        Outcome::Done(events)
    }
}

/// One entry of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The record's position in the journal. Positions start at 1 and have no gaps.
    pub seq: u64,
    /// Cluster time at which the record was applied.
    pub at: Moment,
    pub actor: Actor,
    /// The intent that produced the record, or [`IntentId::NONE`].
    pub intent: IntentId,
    /// The request's idempotency key, if any.
    pub key: Option<IdempotencyKey>,
    pub kind: CommandKind,
    pub outcome: Outcome,
    /// The request's origin and, if it was refused, its parameters. `None` for usage reports, for records that the
    /// cluster generates itself, and for all records before rules version 6.
    #[serde(skip)]
    pub details: Option<Box<Details>>,
    /// True if the record is stored in the bulk chain instead of the audit chain, because similar ones recur too often.
    #[serde(skip)]
    pub is_demoted: bool,
}

/// A record as it is stored: its bytes, and the digest of the whole journal up to and including it.
#[derive(Debug, Clone)]
pub struct StoredRecord {
    /// The record's position in the journal.
    pub seq: u64,
    pub class: Class,
    /// The encoded record, which is the input of the hash chain.
    pub bytes: Bytes,
    /// [`Heads::digest`] after this record.
    pub digest: Hash,
    /// The heads before this record, if the database may compute the digest from them. This is only a hint for writing
    /// the record: it is `None` after reading, and comparisons ignore it.
    pub follows: Option<Heads>,
}

impl PartialEq for StoredRecord {
    fn eq(&self, other: &StoredRecord) -> bool {
        let StoredRecord { seq, class, bytes, digest, follows: _ } = self;
        *seq == other.seq && *class == other.class && *bytes == other.bytes && *digest == other.digest
    }
}

impl Eq for StoredRecord {}

impl Record {
    /// Returns the chain that the record belongs to.
    #[must_use]
    pub const fn class(&self) -> Class {
        if self.is_demoted { Class::Bulk } else { self.kind.class() }
    }

    /// Returns the bytes that are stored and hashed.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let Record { seq, at, actor, intent, key, kind, outcome, details, is_demoted } = self;
        let Outcome::Counted(batch) = outcome else {
            return Bytes::from(match details {
                _ if *is_demoted => codec::encode(DEMOTED_FORMAT, &(self, details)),
                Some(details) => codec::encode(DETAILED_FORMAT, &(self, details)),
                None => codec::encode(RECORD_FORMAT, self),
            });
        };

        let write = |to: &mut Vec<u8>| {
            codec::encode_into(batch.format(), &(seq, at, actor, intent, key, kind), to);
            batch.put(to);
        };
        codec::with_written(write, Bytes::copy_from_slice)
    }

    /// Decodes a record in any format that was ever written.
    ///
    /// # Errors
    /// Returns an error if the bytes are not a record.
    pub fn decode(bytes: &[u8]) -> Result<Record, codec::Malformed> {
        let format = match bytes.first() {
            Some(&format @ (BATCH_FORMAT | UNIFORM_FORMAT)) => format,
            Some(&DETAILED_FORMAT) => {
                let (record, details): (Record, Box<Details>) = codec::decode(DETAILED_FORMAT, bytes)?;
                return Ok(Record { details: Some(details), ..record });
            }
            Some(&DEMOTED_FORMAT) => {
                let (record, details): (Record, _) = codec::decode(DEMOTED_FORMAT, bytes)?;
                return Ok(Record { details, is_demoted: true, ..record });
            }
            _ => return codec::decode(RECORD_FORMAT, bytes),
        };

        let ((seq, at, actor, intent, key, kind), rest) = codec::decode_front(format, bytes)?;
        let outcome = Outcome::Counted(CountedBatch::take(format, rest)?);
        Ok(Record { seq, at, actor, intent, key, kind, outcome, details: None, is_demoted: false })
    }

    /// Decodes a record without its events, of which there may be many. Returns `None` unless the intent was executed
    /// and the record has no details, as is the case for usage reports and records that the cluster generates itself.
    #[must_use]
    pub fn decode_without_events(bytes: &[u8]) -> Option<Record> {
        /// The variant tag of [`Outcome::Done`].
        const DONE: u8 = 0;
        let format = *bytes.first()?;
        let ((seq, at, actor, intent, key, kind), rest) = codec::decode_front(format, bytes).ok()?;

        let is_plain_success =
            matches!((format, rest), (BATCH_FORMAT | UNIFORM_FORMAT, _) | (RECORD_FORMAT, [DONE, ..]));
        if !is_plain_success {
            return None;
        }

        let outcome = Outcome::Done(Vec::new());
        Some(Record { seq, at, actor, intent, key, kind, outcome, details: None, is_demoted: false })
    }
}

impl Heads {
    /// Returns the heads after appending a record with these bytes. `rules` is the rules version in effect after the
    /// record.
    ///
    /// Since rules version 6, the audit chain covers each record's hash instead of its bytes. An export can therefore
    /// replace a record with its hash and still be verified.
    #[must_use]
    pub fn after(&self, rules: Rules, class: Class, bytes: &[u8]) -> Heads {
        let mut heads = Heads { seq: self.seq + 1, ..*self };
        match class {
            Class::Audit if rules.chains_record_hashes() => heads.audit = blake3(&[&self.audit, &blake3(&[bytes])]),
            Class::Audit => heads.audit = blake3(&[&self.audit, bytes]),
            Class::Bulk => heads.bulk = blake3(&[&self.bulk, bytes]),
        }
        heads
    }

    /// Returns the journal's public digest at this position. The digest covers both chains. It also covers the
    /// position, because each record includes its own position.
    #[must_use]
    pub fn digest(&self) -> Hash {
        blake3(&[&self.audit, &self.bulk])
    }
}

impl State {
    /// Returns the journal's public digest, up to and including the last record.
    #[must_use]
    pub fn journal_digest(&self) -> Hash {
        self.heads.digest()
    }
}
