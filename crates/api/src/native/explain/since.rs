//! Finds what has happened since a journal record, for the last part of its explanation.
//!
//! The search reads the later audit records, and writes a sentence, called a *finding*, for each event that affects one
//! of the record's subjects. For a refused checkout, it may find that one of the seats was freed, and then that the
//! refused user got a seat.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quartermaster_core::domain::command::CommandKind;
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::license::LicenseId;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::Quota;
use quartermaster_core::domain::seat::Session;
use quartermaster_core::domain::seat::event::{EndCause, SeatEvent};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::license::name::display_name;
use quartermaster_replica::{Page, Replica, Unavailable};

use super::tables::SubjectFilter;
use super::{Subject, TimeFormat, successes, volume};
use crate::native::views::seat::shown_order;
use crate::router::Result;

/// Maximum number of findings.
const MAX_FINDINGS: usize = 10;
/// Maximum number of audit records to search.
const MAX_SEARCHED_RECORDS: usize = 50_000;
/// Number of records that are read at a time.
const CHUNK_RECORDS: usize = 1_000;

/// The state of a search through later records.
pub(super) struct LaterSearch<'a> {
    record: &'a Record,
    subjects: Vec<Subject>,
    /// True if the record is a refusal, and its actor has not succeeded since.
    awaits_success: bool,
    /// The seats whose end is reported: the record's own seat, or else those that caused the refusal. This is cleared
    /// when the first of them ends.
    holders: BTreeMap<u64, Arc<Session>>,
    /// The display names of the licenses that are subjects, or that provide a subject's seats or quota.
    licenses: BTreeMap<LicenseId, Name>,
    /// The pools of the stacks among the subjects.
    pools: BTreeSet<Name>,
}

impl LaterSearch<'_> {
    pub(super) fn new<'a>(record: &'a Record, mut subjects: Vec<Subject>, state: &State) -> LaterSearch<'a> {
        let stacks = successes::day_of(record).into_iter().flat_map(|closed| closed.totals.stacks.keys());
        subjects.extend(stacks.cloned().map(Subject::Stack));
        let relevant = SubjectFilter(&subjects);
        let awaits_success = matches!(record.outcome, Outcome::Refused(_));

        let holders = match subjects.first() {
            Some(Subject::Seat(id)) => Vec::from_iter(state.seats.sessions.get(id)),
            _ if awaits_success => relevant.holders(state).collect(),
            _ => Vec::new(),
        };
        let holders = holders.into_iter().map(|session| (session.id, Arc::clone(session))).collect();

        let licenses = state.licensing.licenses.values().filter(|license| relevant.license(license));
        let licenses = licenses.map(|license| (license.id, display_name(license).into())).collect();
        let pools = state.pools.by_name.values().filter(|pool| relevant.stack(&pool.stack));
        let pools = pools.map(|pool| pool.name.clone()).collect();

        LaterSearch { record, subjects, awaits_success, holders, licenses, pools }
    }

    /// Returns a sentence for each finding up to `last_seq`. If the search stops early, a final sentence says so.
    pub(super) async fn run(mut self, replica: &Replica, last_seq: u64, time: &TimeFormat<'_>) -> Result<Vec<String>> {
        let mut sentences = Vec::new();
        let mut after = self.record.seq;
        let mut searched = 0;
        while self.awaits_success || !self.subjects.is_empty() {
            let (mut page, _) = replica.audit_records(Page { after, limit: CHUNK_RECORDS }).await?;
            page.retain(|stored| stored.seq <= last_seq);
            if page.is_empty() {
                break;
            }

            for stored in page {
                if sentences.len() >= MAX_FINDINGS || searched >= MAX_SEARCHED_RECORDS {
                    sentences.push(format!("Records after {after} were not searched."));
                    return Ok(sentences);
                }

                let later = Record::decode(&stored.bytes).map_err(|error| Unavailable::Internal(error.to_string()))?;
                let findings = self.findings(&later).into_iter();
                sentences
                    .extend(findings.map(|finding| format!("Record {}, {}: {finding}.", later.seq, time(later.at))));
                after = stored.seq;
                searched += 1;
            }
        }
        Ok(sentences)
    }

    fn findings(&mut self, later: &Record) -> Vec<String> {
        let Outcome::Done(events) = &later.outcome else { return Vec::new() };
        let actor = &later.actor.user;
        let found = events.iter().filter_map(|event| self.seat(event).or_else(|| self.change(event, actor)));
        let mut findings: Vec<String> = found.take(MAX_FINDINGS).collect();

        let is_retry = later.kind == self.record.kind && *actor == self.record.actor.user;
        // A checkout also succeeds if it only joins the queue. It therefore does not count here, but in `Self::seat`,
        // once the seat is granted.
        if is_retry && later.kind != CommandKind::TakeSeat && self.awaits_success {
            self.awaits_success = false;
            if findings.is_empty() {
                findings.push(format!("a later {} request by {actor} succeeded", later.kind.name()));
            }
        }
        findings
    }

    /// Reports that the first of the seats in `holders` was freed, or that the refused or queued user got a seat.
    fn seat(&mut self, event: &Event) -> Option<String> {
        let relevant = SubjectFilter(&self.subjects);
        let (session, cause) = match event {
            Event::Seat(SeatEvent::Taken { session, .. }) => {
                let is_awaited_success = self.record.kind == CommandKind::TakeSeat
                    && session.user == self.record.actor.user
                    && relevant.seat_type(&session.seat_type)
                    && self.awaits_success;
                if is_awaited_success {
                    self.awaits_success = false;
                }
                return (is_awaited_success || relevant.has(&Subject::Seat(session.id)))
                    .then(|| format!("{} got seat {} of {}", session.user, session.id, session.seat_type));
            }
            Event::Seat(SeatEvent::Claimed { id, token, .. }) => {
                // Remember the holder's access token, because a later `TokensEnded` event for it also frees the seat.
                Arc::make_mut(self.holders.get_mut(id)?).token = Some(*token);
                return None;
            }
            Event::Seat(SeatEvent::Ended { ids, cause }) => (ids.iter().find_map(|id| self.holders.get(id))?, *cause),
            Event::TokensEnded { ids } => {
                let ends = |one: &&Arc<Session>| one.token.is_some_and(|token| ids.contains(&token));
                (self.holders.values().find(ends)?, EndCause::CredentialEnded)
            }
            Event::UserDeleted { name } => (self.holders.values().find(|one| one.user == *name)?, EndCause::HolderGone),
            _other => return None,
        };

        let first = if self.holders.len() > 1 { " first" } else { "" };
        let id = session.id;
        let user = session.user.clone();
        let cause = cause.name().replace('_', " ");
        self.holders.clear();
        Some(format!("seat {id}, held by {user}, was freed{first} ({cause})"))
    }

    /// Reports a change to one of the subjects.
    fn change(&mut self, event: &Event, actor: &Name) -> Option<String> {
        let relevant = SubjectFilter(&self.subjects);
        let is_subject = || successes::of_event(event).iter().any(|subject| relevant.has(subject));
        let quota = |quota: &Quota| if let Quota::Bytes(bytes) = quota { volume(*bytes) } else { "MAX".to_owned() };

        Some(match event {
            Event::LicenseInstalled { license } if relevant.license(license) => {
                self.licenses.insert(license.id, display_name(license).into());
                format!("{actor} installed license \"{}\"", display_name(license))
            }
            Event::LicenseRemoved { license } => format!("{actor} removed license \"{}\"", self.licenses.get(license)?),
            Event::LicenseStarted { license } => format!("license \"{}\" became valid", self.licenses.get(license)?),
            Event::LicenseExpired { license } => format!("license \"{}\" expired", self.licenses.get(license)?),
            Event::KeyTrusted { key } if is_subject() => format!("{actor} trusted key {}", key.id),
            Event::KeyDistrusted { key } if is_subject() => format!("{actor} stopped trusting key {key}"),
            Event::GroupActivated { group } if is_subject() => format!("{actor} activated license group {group}"),
            Event::WarningsReset { stack, .. } if relevant.stack(stack) => {
                format!("the warnings for stack {stack} were reset")
            }
            Event::PoolCreated { name, stack, quota: new, .. } if relevant.stack(stack) || is_subject() => {
                self.pools.insert(name.clone());
                format!("{actor} created pool {name} with a quota of {}", quota(new))
            }
            Event::PoolEdited { name, quota: new, .. } if self.pools.contains(name) || is_subject() => {
                format!("{actor} edited pool {name} (resulting quota: {})", quota(new))
            }
            Event::PoolDeleted { name } if self.pools.contains(name) || is_subject() => {
                format!("{actor} deleted pool {name}")
            }
            Event::SlaveForgotten { slave } if is_subject() => format!("{actor} removed slave {slave}"),
            Event::UserPut { name, .. } if is_subject() => format!("{actor} created or updated user {name}"),
            Event::UserDeleted { name } if is_subject() => format!("{actor} deleted user {name}"),
            Event::UserUnlocked { name } if is_subject() => format!("{actor} unlocked user {name}"),
            Event::RolePut { name, .. } if is_subject() => format!("{actor} created or updated role {name}"),
            Event::RoleDeleted { name } if is_subject() => format!("{actor} deleted role {name}"),
            Event::NodeJoined { node, .. } if is_subject() => format!("node {node} joined or changed its addresses"),
            Event::NodeRemoved { node } if is_subject() => format!("node {node} was removed"),
            Event::Seat(SeatEvent::RulesSet { seat_type, .. }) if relevant.seat_type(seat_type) => {
                format!("{actor} changed the rules for seat type {seat_type}")
            }
            Event::Seat(SeatEvent::Bound { seat_type, binding }) if relevant.seat_type(seat_type) => {
                format!("{actor} bound seat type {seat_type} to {} on {}", binding.feature, binding.source)
            }
            Event::Seat(SeatEvent::Unbound { seat_type }) if relevant.seat_type(seat_type) => {
                format!("{actor} unbound seat type {seat_type}")
            }
            Event::Seat(SeatEvent::Reserved { seat_type, principal, seats }) if relevant.seat_type(seat_type) => {
                format!("{actor} reserved {seats} seats of {seat_type} for {principal}")
            }
            Event::Seat(SeatEvent::OrderSet { seat_type, order }) if relevant.seat_type(seat_type) => {
                format!("{actor} set the order of seat type {seat_type} to {}", shown_order(*order))
            }
            Event::Seat(SeatEvent::LimitSet { seat_type, principal, tokens }) if relevant.seat_type(seat_type) => {
                match tokens {
                    0 => format!("{actor} removed the limit of {principal} for {seat_type}"),
                    _ => format!("{actor} set the limit of {principal} for {seat_type} to {tokens}"),
                }
            }
            _other => return None,
        })
    }
}
