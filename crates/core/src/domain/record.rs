//! Records: one for each intent, refused ones included. They are stored once, and the hash chains cover the stored
//! bytes.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::account::user::Actor;
use super::command::{Class, CommandKind, IdempotencyKey, IntentId};
use super::event::Event;
use super::name::{Hash, blake3};
use super::origin::Details;
use super::refusal::Refusal;
use super::rules::Rules;
use super::state::{Heads, State};
use super::time::Moment;
use super::usage::batch::{BATCH_FORMAT, CountedBatch, UNIFORM_FORMAT};
use super::usage::report::{CountedReport, CountedReports};
use crate::codec;

/// The format number of an encoded record, except for batches of usage reports.
pub const RECORD_FORMAT: u8 = 1;
/// The format number of a record that is followed by its [`Details`].
pub const DETAILED_FORMAT: u8 = 4;
/// The format number of a demoted record, which is followed by its optional [`Details`]. Only since rules 8.
pub const DEMOTED_FORMAT: u8 = 5;

/// What was decided about one intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// It was done, with these events. Empty if nothing had to change.
    Done(Vec<Event>),
    /// A rule refused it.
    Refused(Refusal),
    /// An earlier record has answered it: the intent was proposed again, or the request was sent again with the same
    /// key.
    Repeated {
        /// That record's position.
        seq: u64,
    },
    /// Usage reports were processed, and no other event follows. They stay encoded.
    #[serde(skip)]
    Counted(CountedBatch),
}

impl Outcome {
    /// All counted reports, in order, in whichever of the two forms they are recorded.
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

    /// All events, with one event for each report, for readers of the journal.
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

/// A decision, with its reports already decoded, so that applying them does not decode them again.
#[derive(Debug, PartialEq, Eq)]
pub struct Decided<'a> {
    /// What is recorded.
    pub outcome: Outcome,
    /// The reports of [`Outcome::Counted`]; empty for other outcomes.
    pub reports: CountedReports<'a>,
}

impl<T: Into<Outcome>> From<T> for Decided<'_> {
    fn from(outcome: T) -> Self {
        Decided { outcome: outcome.into(), reports: CountedReports::new() }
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
    /// Its position: gap-free from 1 within a cluster id.
    pub seq: u64,
    /// Cluster time at which it was applied.
    pub at: Moment,
    /// Who asked for it.
    pub actor: Actor,
    /// The intent that it answers; zero if no intent caused it.
    pub intent: IntentId,
    /// The idempotency key that came with it.
    pub key: Option<IdempotencyKey>,
    /// What kind of command it answers.
    pub kind: CommandKind,
    /// What was decided.
    pub outcome: Outcome,
    /// Where the request came from, and what was refused; `None` for usage, for the cluster's own records, and under
    /// older rules.
    #[serde(skip)]
    pub details: Option<Box<Details>>,
    /// Whether it is a bulk record although its kind belongs to the audit chain, because it repeats many others.
    #[serde(skip)]
    pub is_demoted: bool,
}

/// A record as it is stored: its bytes, and the digest of the whole journal up to and including it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// Its position.
    pub seq: u64,
    /// Its chain.
    pub class: Class,
    /// The record, encoded; what the chain hashes.
    pub bytes: Bytes,
    /// [`Heads::digest`] after it.
    pub digest: Hash,
}

impl Record {
    /// Returns the chain that the record belongs to.
    #[must_use]
    pub const fn class(&self) -> Class {
        if self.is_demoted { Class::Bulk } else { self.kind.class() }
    }

    /// The bytes that are stored and hashed.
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

    /// Reads stored bytes of any format that was ever written.
    ///
    /// # Errors
    /// When the bytes are not a record.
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

    /// Reads all of a record but its events, which may be many. `None` unless it was done and nothing follows the
    /// events, as with usage and the cluster's own records.
    #[must_use]
    pub fn decode_without_events(bytes: &[u8]) -> Option<Record> {
        /// How [`Outcome::Done`] begins.
        const DONE: u8 = 0;
        let format = *bytes.first()?;
        let ((seq, at, actor, intent, key, kind), rest) = codec::decode_front(format, bytes).ok()?;
        matches!((format, rest), (BATCH_FORMAT | UNIFORM_FORMAT, _) | (RECORD_FORMAT, [DONE, ..])).then_some(Record {
            seq,
            at,
            actor,
            intent,
            key,
            kind,
            outcome: Outcome::Done(Vec::new()),
            details: None,
            is_demoted: false,
        })
    }
}

impl Heads {
    /// The heads after one more record with these bytes, under the rules in force after that record. Since rules 6
    /// the audit chain covers each record's hash instead of its bytes. An export can therefore leave a record out, give
    /// its hash, and still be verified.
    #[must_use]
    pub fn after(&self, rules: u32, class: Class, bytes: &[u8]) -> Heads {
        let mut heads = Heads { seq: self.seq + 1, ..*self };
        match class {
            Class::Audit if rules.chains_record_hashes() => heads.audit = blake3(&[&self.audit, &blake3(&[bytes])]),
            Class::Audit => heads.audit = blake3(&[&self.audit, bytes]),
            Class::Bulk => heads.bulk = blake3(&[&self.bulk, bytes]),
        }
        heads
    }

    /// The journal's public digest at this position. It covers both chains, and through them the position, which each
    /// record holds.
    #[must_use]
    pub fn digest(&self) -> Hash {
        blake3(&[&self.audit, &self.bulk])
    }
}

impl State {
    /// The journal's public digest, up to and including the last record.
    #[must_use]
    pub fn journal_digest(&self) -> Hash {
        self.heads.digest()
    }
}
