//! The ledger, which owns the state and is the only code that changes it. It does no I/O.
//!
//! The ledger decides each intent of a batch, puts the outcome into a journal record, and applies that record to the
//! state.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;

use super::deadline;
use super::deduplication::{self, KeyStatus};
use super::observe::observe;
use super::origin::Details;
use super::record::{Decision, Outcome, Record, StoredRecord};
use crate::codec::Malformed;
use crate::codec::sha256::Hash;
use crate::domain::account::right;
use crate::domain::account::user::{Actor, Credential};
use crate::domain::command::{Class, Command, CommandKind, Intent, IntentId};
use crate::domain::event::Event;
use crate::domain::fair_use::repeats;
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::slave::table::PREFETCHED;
use crate::domain::state::{NEWEST_RULES, State};
use crate::domain::stored::checkpoint;
use crate::domain::stored::words::Word;
use crate::domain::time::{Moment, Stamp};
use crate::domain::usage::report::CountedReport;
use crate::domain::usage::{apply, batch};
use crate::domain::{decide, evolve, fair_use, pass_time, seat};

/// A record that has been applied, in both decoded and stored form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedRecord {
    pub record: Record,
    pub stored: StoredRecord,
}

/// The state machine that applies batches of intents and produces records.
#[derive(Debug, Clone)]
pub struct Ledger {
    /// The state after the last record.
    pub state: State,
}

impl Ledger {
    /// Creates an empty ledger.
    #[must_use]
    pub fn new() -> Ledger {
        Ledger { state: State::default() }
    }

    /// Applies one batch, and calls `each` for every record that it produces.
    ///
    /// Deadlines up to `stamp` are handled first. Then the intents are decided in order, each producing one record. A
    /// final record grants free seats to waiting clients, before any later request can take them.
    ///
    /// Intents are consumed and records are emitted a few at a time, so the working set stays in the CPU caches as long
    /// as the caller does not retain them.
    pub fn apply(
        &mut self,
        stamp: &Stamp,
        intents: impl IntoIterator<Item = Intent>,
        mut each: impl FnMut(&State, AppliedRecord, &[CountedReport<'_>]),
    ) {
        let mut stamp = self.valid_stamp(stamp);
        let budget = self
            .handle_deadlines(&stamp, deadline::MAX_DEADLINES_PER_BATCH, |state, applied| each(state, applied, &[]));

        let mut intents = intents.into_iter();
        let mut chunk = Vec::new();
        while take_chunk(&mut intents, &mut chunk) {
            self.state.slaves.prefetch(chunk.iter().filter_map(only_slave_of));
            for intent in chunk.drain(..) {
                self.state.now = stamp.at;

                // Setting the time may close the day, and demoted refusals must be counted before it closes.
                while matches!(intent.command, Command::SetTime(_))
                    && let Some(events) = repeats::next_counts(&self.state)
                {
                    let applied =
                        self.append_record(self.system_record(stamp.at, CommandKind::CountRefusals, events), &[]);
                    each(&self.state, applied, &[]);
                }

                // A refusal produces a record too, so the journal can explain it later.
                let Decision { outcome, reports: counted } = self.decide_once(&stamp, &intent);
                let details = Details::for_intent(self.state.rules, &intent, &outcome);
                let mut record = Record {
                    seq: self.state.heads.seq + 1,
                    at: stamp.at,
                    actor: intent.actor.clone(),
                    intent: intent.id,
                    key: deduplication::recorded_key(self.state.rules, &intent),
                    kind: intent.command.kind(),
                    outcome,
                    details,
                    is_demoted: false,
                };
                record.is_demoted = repeats::is_demoted(&self.state, &record);

                let applied = self.append_record(record, &counted);
                each(&self.state, applied, &counted);

                // If this intent set cluster time, the rest of the batch must not restore the old time.
                if stamp.times_set != self.state.times_set {
                    stamp = self.valid_stamp(&stamp);
                }
            }
        }

        if !self.state.seats.ready.is_empty() {
            self.state.now = stamp.at;
            let granted = seat::grants(&self.state, budget);
            if !granted.is_empty() {
                let record = self.system_record(stamp.at, CommandKind::GrantSeats, granted);
                let applied = self.append_record(record, &[]);
                each(&self.state, applied, &[]);
            }
        }
    }

    /// Handles all deadlines up to `stamp`, for historical queries about a time at which nothing was recorded, such as
    /// during an outage. The journal position does not advance, and no seats are granted.
    pub fn look_ahead(&mut self, stamp: &Stamp, each: impl FnMut(&State, AppliedRecord)) {
        let heads = self.state.heads;
        // A running cluster would have recorded the end of a lease, so an overdue lease implies an outage.
        let after_outage = self.state.seats.deadlines.get_min().is_some_and(|(ends, _)| *ends <= stamp.at);
        self.handle_deadlines(&self.valid_stamp(&Stamp { after_outage, ..*stamp }), usize::MAX, each);
        self.state.heads = heads;
    }

    /// Emits records for the deadlines up to `stamp`, and returns how much of `budget` is left.
    fn handle_deadlines(
        &mut self,
        stamp: &Stamp,
        mut budget: usize,
        mut each: impl FnMut(&State, AppliedRecord),
    ) -> usize {
        // Record an outage first, so that the leases that ran out during it are extended rather than ended.
        let mut outage = None;
        if stamp.after_outage
            && let Some(event) = seat::outage::end(&self.state, stamp.at)
        {
            outage = Some((CommandKind::ExtendSeats, vec![Event::Seat(event)]));
        }

        while let Some((kind, events)) = outage.take().or_else(|| pass_time(&self.state, stamp, budget)) {
            budget = budget.saturating_sub(deadline::cost(&events));
            let record = self.system_record(stamp.at, kind, events);
            let applied = self.append_record(record, &[]);
            each(&self.state, applied);
        }
        budget
    }

    /// Returns the stamp to apply, adjusted so that time never moves backward. A stamp that predates a correction of
    /// cluster time is replaced, because it would undo the correction. A time zone change does not change which license
    /// day is current.
    fn valid_stamp(&self, stamp: &Stamp) -> Stamp {
        let State { now, calendar, times_set, .. } = self.state;
        if stamp.times_set < times_set {
            return Stamp { at: now, calendar, times_set, after_outage: false };
        }

        let at = stamp.at.max(now);
        let calendar = if self.state.rules.defers_zone_changes() {
            calendar.continued(at, &stamp.calendar)
        } else {
            stamp.calendar
        };
        Stamp { at, calendar, ..*stamp }
    }

    /// Replays a stored record.
    ///
    /// # Errors
    /// Returns an error if the record is malformed or out of sequence, or adopts rules that this build does not
    /// support.
    pub fn replay(&mut self, bytes: Bytes) -> Result<AppliedRecord, Malformed> {
        let record = Record::decode(&bytes)?;
        let stored = self.replay_decoded(&record, &record.outcome.reports(), bytes)?;
        Ok(AppliedRecord { record, stored })
    }

    /// Like [`Ledger::replay`], for a caller that has decoded the record and its [reports](Outcome::reports).
    ///
    /// # Errors
    /// Fails like [`Ledger::replay`].
    pub fn replay_decoded(
        &mut self,
        record: &Record,
        reports: &[CountedReport<'_>],
        bytes: Bytes,
    ) -> Result<StoredRecord, Malformed> {
        self.check_next(record.seq)?;

        // If the reports are stored as individual events, they are applied along with the other events.
        let reports = if matches!(record.outcome, Outcome::Counted(_)) { reports } else { &[] };
        let stored = self.apply_record(record, reports, bytes);
        known_rules(self.state.rules)?;
        Ok(stored)
    }

    /// Like [`Ledger::replay`], but skips records about slaves and their usage. Licenses, seats, accounts and settings
    /// stay correct, because they do not depend on those records. The rest of the state, including the chain heads,
    /// becomes inaccurate.
    ///
    /// # Errors
    /// Fails like [`Ledger::replay`].
    pub fn replay_without_usage(&mut self, stored: &StoredRecord) -> Result<(), Malformed> {
        self.check_next(stored.seq)?;

        let is_report_batch = matches!(stored.bytes.first(), Some(&(batch::BATCH_FORMAT | batch::UNIFORM_FORMAT)));
        if !is_report_batch {
            let record = Record::decode(&stored.bytes)?;
            if !matches!(
                record.kind,
                CommandKind::ReportUsage
                    | CommandKind::ReportLateUsage
                    | CommandKind::EditSlave
                    | CommandKind::ForgetSlave
            ) {
                self.replay_decoded(&record, &[], stored.bytes.clone())?;
            }
        }

        self.state.heads.seq = stored.seq;
        Ok(())
    }

    fn check_next(&self, seq: u64) -> Result<(), Malformed> {
        let next = self.state.heads.seq + 1;
        if seq != next {
            return Err(Malformed::Value(format!("expected record {next}, found record {seq}")));
        }
        Ok(())
    }

    /// Returns the SHA-256 hash of the whole state. It is the same on all nodes at the same journal position.
    #[must_use]
    pub fn state_digest(&self) -> Hash {
        checkpoint::digest(&self.state)
    }

    /// Decides an intent, unless it was proposed more than once and already has a record.
    fn decide_once<'a>(&self, stamp: &Stamp, intent: &'a Intent) -> Decision<'a> {
        // Only intents that produce audit records are deduplicated here. Bulk commands are safe to repeat: reports, for
        // example, have their own sequence numbers.
        if intent.command.kind().class() == Class::Audit
            && let Some(seq) = deduplication::reply_seq(&self.state, intent.id)
        {
            return Outcome::Repeated { seq }.into();
        }

        // A panic would recur on every node and at every restart, so it is recorded as a refusal instead. Deciding only
        // reads the state, so a panic cannot leave it half changed.
        let decided = catch_unwind(AssertUnwindSafe(|| check_and_decide(&self.state, stamp, intent)));
        match decided {
            Ok(decided) => decided,
            Err(panic) => Outcome::Refused(Refusal::RuleBroken { what: Word::of_panic(panic.as_ref()) }).into(),
        }
    }

    /// Builds the next record from events that were not caused by an intent.
    fn system_record(&self, at: Moment, kind: CommandKind, events: Vec<Event>) -> Record {
        let seq = self.state.heads.seq + 1;
        let outcome = Outcome::Done(events);
        let actor = system_actor();
        let intent = IntentId::NONE;
        Record { seq, at, actor, intent, key: None, kind, outcome, details: None, is_demoted: false }
    }

    fn append_record(&mut self, record: Record, reports: &[CountedReport<'_>]) -> AppliedRecord {
        let bytes = record.encode();
        let stored = self.apply_record(&record, reports, bytes);
        AppliedRecord { record, stored }
    }

    /// Applies a record to the state. New and replayed records are handled identically.
    fn apply_record(&mut self, record: &Record, reports: &[CountedReport<'_>], bytes: Bytes) -> StoredRecord {
        let state = &mut self.state;
        let class = record.class();
        let slaves_before = state.slaves.len();
        state.now = record.at;

        let mut closes_day = false;
        if let Outcome::Done(events) = &record.outcome {
            for event in events {
                evolve(state, event);
                closes_day |= matches!(event, Event::DayClosed(_));
            }
        }
        apply::apply_reports(state, reports);
        observe(state, record, reports, slaves_before, bytes.len() as u64);

        // Given the previous heads, the database can compute a bulk record's digest instead of storing it.
        let follows = state.rules.computes_bulk_digests().then_some(state.heads);
        state.heads = state.heads.after(state.rules, class, &bytes);
        // Each day starts a new bulk chain, so that old days can be dropped. The `DayClosed` event keeps the old head.
        if closes_day {
            state.heads.bulk = Hash::default();
        }
        StoredRecord { seq: record.seq, class, bytes, digest: state.journal_digest(), follows }
    }
}

impl Default for Ledger {
    fn default() -> Ledger {
        Ledger::new()
    }
}

/// Checks the credential, the idempotency key and the actor's rights, then decides the intent.
fn check_and_decide<'a>(state: &State, stamp: &Stamp, intent: &'a Intent) -> Decision<'a> {
    if let Err(refusal) = right::check_credential(state, intent) {
        return Outcome::Refused(refusal).into();
    }

    match deduplication::key_status(state, intent) {
        KeyStatus::New => {}
        KeyStatus::Replied { seq } => return Outcome::Repeated { seq }.into(),
        KeyStatus::OtherRequest { key } => return Outcome::Refused(Refusal::IdempotencyMismatch { key }).into(),
    }

    let allowed = right::check(state, intent).and_then(|()| fair_use::check_audit(state, intent));
    let decided = allowed.and_then(|()| decide(state, stamp, intent));
    decided.unwrap_or_else(|refusal| Outcome::Refused(refusal).into())
}

/// Checks that this build supports the rules version that the cluster has adopted. If not, the node must stop, because
/// it would decide differently from the other nodes.
///
/// # Errors
/// Returns an error if the rules are newer than [`NEWEST_RULES`].
pub fn known_rules(rules: Rules) -> Result<(), Malformed> {
    if rules <= NEWEST_RULES {
        return Ok(());
    }
    Err(Malformed::Value(format!(
        "the cluster has adopted rules version {rules}, but this build supports only up to version {NEWEST_RULES}; \
         install the newer build that the other nodes run"
    )))
}

/// Moves intents into `to` until they have `PREFETCHED` reports, whose slaves can be loaded into the CPU cache
/// together. Any other command counts as one report. Returns false if no intents were left.
fn take_chunk(intents: &mut impl Iterator<Item = Intent>, to: &mut Vec<Intent>) -> bool {
    let mut report_count = 0;
    while report_count < PREFETCHED
        && let Some(intent) = intents.next()
    {
        report_count += if let Command::ReportUsage { reports } = &intent.command { reports.len() } else { 1 };
        to.push(intent);
    }
    !to.is_empty()
}

/// Returns the reporting slave if the intent contains exactly one usage report.
fn only_slave_of(intent: &Intent) -> Option<&str> {
    let Command::ReportUsage { reports } = &intent.command else { return None };
    reports.only_slave()
}

fn system_actor() -> Actor {
    Actor { user: "system".into(), credential: Credential::System }
}
