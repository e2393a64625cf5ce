//! Converts journal records to their API form, without secrets: passwords and tokens are omitted, and a license's text
//! is replaced by its hash. All matches are exhaustive, so every new variant must be handled here.

#![deny(clippy::wildcard_enum_match_arm)]

mod event;
mod gate;
mod job;
pub(super) mod oidc;
pub(super) mod seat;

use quartermaster_core::domain::account::user::{Credential, TokenKind};
use quartermaster_core::domain::cluster::backup::Backup;
use quartermaster_core::domain::command::Class;
use quartermaster_core::domain::engine::origin::{Origin, RefusedRequest};
use quartermaster_core::domain::engine::record::{Outcome, Record, Stored};
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::name::{Name, hex};
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::slave::{ReportRefusal, ReportStatus};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_core::projection::about::about;
use quartermaster_presentation::refusal_messages;
use quartermaster_presentation::refusal_messages::RefusalMessage;

use super::schema::{self, CredentialKind, JournalRecord, KeyAlgorithm, RecordClass, RecordedRefusal};

/// Converts a decoded record, taking the names of pools from `state`.
pub fn record(stored: &Stored, record: &Record, state: &State) -> JournalRecord {
    let (events, refused, repeats) = match &record.outcome {
        Outcome::Done(_) | Outcome::Counted(_) => {
            let facts = record.outcome.events();
            (facts.iter().map(|event| event::event(event.clone(), state)).collect(), None, None)
        }
        Outcome::Refused(refusal) => {
            let RefusalMessage { message, numbers, .. } = refusal_messages::refusal(refusal);
            let refusal = RecordedRefusal { code: numbers.code().into(), message, numbers: numbers.numbers() };
            (Vec::new(), Some(refusal), None)
        }
        Outcome::Repeated { seq } => (Vec::new(), None, Some(*seq)),
    };
    let (credential, token_id) = credential(&record.actor.credential);
    JournalRecord {
        seq: record.seq,
        time: record.at.into(),
        actor: record.actor.user.to_string(),
        credential,
        token_id,
        command: record.kind.name().into(),
        outcome: outcome(&record.outcome),
        events,
        refusal: refused,
        repeats,
        class: match stored.class {
            Class::Audit => RecordClass::Audit,
            Class::Bulk => RecordClass::Bulk,
        },
        origin: record.details.as_ref().map(|details| origin(&details.origin)),
        asked: record.details.as_ref().and_then(|details| details.refused_request.as_ref()).map(asked),
        digest: hex(&stored.digest),
        explanation: None,
        about: about(record, state),
    }
}

pub(super) const fn outcome(outcome: &Outcome) -> schema::Outcome {
    match outcome {
        Outcome::Done(_) | Outcome::Counted(_) => schema::Outcome::Done,
        Outcome::Refused(_) => schema::Outcome::Refused,
        Outcome::Repeated { .. } => schema::Outcome::Repeated,
    }
}

fn origin(origin: &Origin) -> schema::Origin {
    let Origin { request, address, client, reason } = origin;
    schema::Origin {
        request_id: request.to_string(),
        address: address.to_string(),
        client: client.to_string(),
        reason: reason.to_string(),
    }
}

fn asked(asked: &RefusedRequest) -> schema::Asked {
    let numbers = asked.numbers.iter().map(|(name, number)| (name.to_string(), *number)).collect();
    schema::Asked { object: asked.object.to_string(), numbers }
}

/// The kind of a credential, and its token's id.
pub(super) const fn credential(credential: &Credential) -> (CredentialKind, Option<u64>) {
    match *credential {
        Credential::System => (CredentialKind::System, None),
        Credential::IdToken => (CredentialKind::IdToken, None),
        Credential::Password { .. } => (CredentialKind::Password, None),
        Credential::Token { id, .. } => (CredentialKind::Token, Some(id)),
    }
}

pub(super) fn backup(backup: &Backup) -> schema::Backup {
    schema::Backup {
        node: backup.node,
        began: backup.began.into(),
        ended: backup.ended.into(),
        seq: backup.seq,
        bytes: backup.bytes,
        error: (!backup.error.is_empty()).then(|| backup.error.to_string()),
        scheduled: backup.scheduled,
    }
}

pub(super) const fn algorithm(algorithm: Algorithm) -> KeyAlgorithm {
    match algorithm {
        Algorithm::Ed25519 => KeyAlgorithm::Ed25519,
        Algorithm::Rsa2048 => KeyAlgorithm::Rsa2048,
    }
}

pub(super) const fn token_kind(kind: TokenKind) -> schema::TokenKind {
    match kind {
        TokenKind::Session | TokenKind::Job => schema::TokenKind::Session,
        TokenKind::Api | TokenKind::Restricted => schema::TokenKind::Api,
        TokenKind::Seat => schema::TokenKind::Seat,
    }
}

/// A report's status, the reason for a refusal, and the day on which a late report was counted.
pub(super) fn report_status(status: &ReportStatus) -> (&'static str, Option<&'static str>, Option<Day>) {
    match status {
        ReportStatus::Accepted => ("accepted", None, None),
        ReportStatus::Duplicate => ("duplicate", None, None),
        ReportStatus::Late(day) => ("late", None, Some(*day)),
        ReportStatus::Refused(refusal) => ("refused", Some(reason(refusal)), None),
    }
}

/// Why a report was not counted.
pub(super) const fn reason(refusal: &ReportRefusal) -> &'static str {
    match refusal {
        ReportRefusal::TooOld => "too_old",
        ReportRefusal::GapClosed => "gap_closed",
        ReportRefusal::EpochClosed => "epoch_closed",
        ReportRefusal::TimeRequired => "time_required",
        ReportRefusal::Unidentified => "unidentified",
        ReportRefusal::Overflow => "overflow",
        ReportRefusal::NotYourSlave => "not_your_slave",
        ReportRefusal::TooManyReportIds => "too_many_report_ids",
        ReportRefusal::TooManyBytes => "too_many_bytes",
        ReportRefusal::TooManySlaves => "too_many_slaves",
        ReportRefusal::Malformed => "malformed",
    }
}

/// A pool's name, even if the pool was deleted.
pub(super) fn pool_name(state: &State, uid: PoolUid) -> Option<&Name> {
    state.pools.names.get(&uid).or_else(|| Some(&state.pools.histories.get(&uid)?.name))
}
