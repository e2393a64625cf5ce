//! Deduplication of retried proposals, and of requests with the same idempotency key.
//!
//! An intent can reach the log twice. A node may propose it to Raft again, in which case it has the same id. Or a
//! client may repeat its request, with the same `Idempotency-Key`. Both are mapped to the journal record of the first
//! attempt, which holds the reply. Ids are only remembered for audit commands, because the others, such as usage
//! reports and heartbeats, are safe to repeat.
//!
//! Old entries are evicted only while a record is applied, so that a replay evicts exactly the same entries.

use super::record::{Outcome, Record};
use super::replies::KeyReply;
use crate::codec::sha256::{Hash, sha256};
use crate::domain::account::user::UserCommand;
use crate::domain::command::{Class, Command, CommandKind, IdempotencyKey, Intent, IntentId};
use crate::domain::event::Event;
use crate::domain::job::JobCommand;
use crate::domain::limits::Limits;
use crate::domain::name::Name;
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::seat::SeatCommand;
use crate::domain::seat::event::SeatEvent;
use crate::domain::state::State;

/// How long an intent's id is remembered. This is longer than any node keeps retrying a proposal.
pub const INTENT_MEMORY_MS: u64 = 10 * 60_000;
/// Maximum number of remembered intents, which is enough for ten minutes at 100 audit records per second.
pub const MAX_INTENTS: usize = 65_536;
/// Since rules version 8, intents younger than this are kept even if the table exceeds [`MAX_INTENTS`].
/// Otherwise, a flood of requests from one account could cause another account's request to be executed twice. The
/// value is three times the default request timeout.
const RECENT_INTENT_MS: u64 = 15_000;
/// Maximum number of remembered intents, including those younger than `RECENT_INTENT_MS`.
pub const MAX_RECENT_INTENTS: usize = 8 * MAX_INTENTS;
/// How long an idempotency key is remembered. One day is the usual convention for HTTP APIs.
pub const KEY_MEMORY_MS: u64 = 24 * 3_600_000;
/// Maximum number of idempotency keys per account and table. This many keys take about 20 MB. Before rules version 8,
/// the limit applied to the whole cluster.
pub const MAX_KEYS_PER_ACCOUNT: usize = 100_000;
/// Maximum number of idempotency keys in each table (since rules version 8). This leaves room for other accounts when
/// one account is at its limit.
pub const MAX_KEYS: usize = 2 * MAX_KEYS_PER_ACCOUNT;
/// Maximum number of entries that one record evicts from each table. This is more than a record adds, so the tables can
/// shrink, but few enough that eviction takes no noticeable time.
const MAX_EVICTIONS_PER_RECORD: usize = 4;
/// Number of bytes of a report's hash that are recorded. The hash only shows a client that it has reused one of its own
/// keys, so nobody gains from finding a collision.
const REPORT_HASH_BYTES: usize = 8;

/// The result of looking up an intent's idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::domain) enum KeyStatus {
    /// The key is absent, unknown or not replayable, so the intent is decided normally.
    New,
    /// The key was used before, and the record at this position holds the reply.
    Replied { seq: u64 },
    /// The key was used for a different request.
    OtherRequest { key: Name },
}

/// Returns the journal position of the reply to this intent, if it is still remembered.
pub(in crate::domain) fn reply_seq(state: &State, id: IntentId) -> Option<u64> {
    let (seq, at) = state.replies.intents.get(id)?;
    (at.plus_ms(INTENT_MEMORY_MS) >= state.now).then_some(seq)
}

/// Looks up the intent's idempotency key.
///
/// Token requests and checkouts are decided again instead of being replayed. A token cannot be returned twice, because
/// only its hash is stored, and a queued checkout may have been granted a seat in the meantime.
pub(in crate::domain) fn key_status(state: &State, intent: &Intent) -> KeyStatus {
    let Some(key) = &intent.key else { return KeyStatus::New };
    let Some(before) = reply_for_key(state, &intent.actor.user, &key.key) else { return KeyStatus::New };

    // A key that was recorded under earlier rules may have the request's plain hash, so accept either form.
    if before.body != key.body && before.body != recorded_hash(state.rules, intent, key.body) {
        return KeyStatus::OtherRequest { key: key.key.clone() };
    }

    let is_decided_again = matches!(
        intent.command,
        Command::User(UserCommand::CreateToken { .. }) | Command::Seat(SeatCommand::Checkout { .. })
    );
    let has_token_or_seat = before.token.is_some();
    if is_decided_again && has_token_or_seat { KeyStatus::New } else { KeyStatus::Replied { seq: before.seq } }
}

/// Returns the intent's idempotency key as its record stores it.
pub(in crate::domain) fn recorded_key(rules: Rules, intent: &Intent) -> Option<IdempotencyKey> {
    let key = intent.key.as_ref()?;
    Some(IdempotencyKey { key: key.key.clone(), body: recorded_hash(rules, intent, key.body) })
}

fn recorded_hash(rules: Rules, intent: &Intent, mut hash: Hash) -> Hash {
    // The journal is compressed, so zeros save nearly as much as a new record format would.
    if rules.shortens_report_hashes() && is_report(intent.command.kind()) {
        hash[REPORT_HASH_BYTES..].fill(0);
    }
    if rules.binds_query_arguments()
        && let Some((flag, text)) = query_arguments(&intent.command)
    {
        return sha256(&[&hash, &[u8::from(flag)], text.as_bytes()]);
    }
    hash
}

/// Returns the arguments of a command that come from the query, which the hash of its request does not cover. The node
/// that accepts a request cannot include them, because a retry would then differ from a key of an earlier release.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other commands are determined by what the request's hash covers"
)]
fn query_arguments(command: &Command) -> Option<(bool, &str)> {
    match command {
        Command::RevokeLicense { series, .. } => Some((*series, "")),
        Command::ReplaceLicense(request) => Some((request.acknowledged, "")),
        Command::StartGrant(request) => Some((request.acknowledged, &request.kind)),
        Command::Job(JobCommand::Close { ignore_done, .. }) => Some((*ignore_done, "")),
        _other => None,
    }
}

/// Returns the id of the token, session or queue entry that an earlier request with the same key created.
pub(in crate::domain) fn token_of_key(state: &State, intent: &Intent) -> Option<u64> {
    reply_for_key(state, &intent.actor.user, &intent.key.as_ref()?.key)?.token
}

/// Returns the unexpired reply for a key. The keys of reports have had their own table since rules version 10. Both
/// tables are searched, because a key may be older than that, or be reused for another kind of request.
fn reply_for_key(state: &State, user: &Name, key: &Name) -> Option<KeyReply> {
    [&state.replies.keys, &state.replies.report_keys].into_iter().find_map(|keys| {
        let (before, at) = keys.get(user, key)?;
        (at.plus_ms(KEY_MEMORY_MS) >= state.now).then_some(before)
    })
}

/// Returns true for the commands that agents send on a schedule.
const fn is_report(kind: CommandKind) -> bool {
    use CommandKind::{CheckInAgent, DescribeSource, ReadSource, ReportLateUsage, ReportNotices, ReportUsage};
    matches!(kind, ReportUsage | ReportLateUsage | ReportNotices | CheckInAgent | ReadSource | DescribeSource)
}

/// Remembers that this record holds the reply for its intent and idempotency key. The new entries are dated with
/// `state.now` rather than `record.at`, because a record that sets cluster time still carries the old time.
pub(in crate::domain) fn remember(state: &mut State, record: &Record) {
    if matches!(record.outcome, Outcome::Repeated { .. }) || record.intent == IntentId::NONE {
        return;
    }

    if record.kind.class() == Class::Audit {
        state.replies.intents.insert(record.seq, state.now, record.intent);
    }

    let Some(key) = &record.key else { return };
    let token = match &record.outcome {
        Outcome::Refused(refusal) if !is_final(refusal) => return,
        Outcome::Refused(_) | Outcome::Repeated { .. } | Outcome::Counted(_) => None,
        Outcome::Done(events) => events.iter().find_map(created_id),
    };

    let keys = if state.rules.protects_idempotency_keys() && is_report(record.kind) {
        &mut state.replies.report_keys
    } else {
        &mut state.replies.keys
    };

    let reply = KeyReply { seq: record.seq, body: key.body, token };
    keys.insert((record.actor.user.clone(), key.key.clone()), reply, state.now);
    if state.rules.has_account_limits() {
        keys.trim_user(&record.actor.user, MAX_KEYS_PER_ACCOUNT);
    }
    debug_assert!(keys.is_consistent(), "each key has one answer");
}

/// Returns the id of the token, session or queue entry that an event creates or renews.
#[expect(clippy::wildcard_enum_match_arm, reason = "only these are created again when a request is repeated")]
fn created_id(event: &Event) -> Option<u64> {
    match event {
        Event::TokenPut { token } => Some(token.id),
        Event::Seat(SeatEvent::Taken { session, .. }) => Some(session.id),
        Event::Seat(SeatEvent::Queued { entry }) => Some(entry.id),
        Event::Seat(SeatEvent::Kept { id, .. } | SeatEvent::Claimed { id, .. }) => Some(*id),
        _other => None,
    }
}

/// Returns true if a refusal should be stored as the reply for its idempotency key. Other refusals depend on the caller
/// or the cluster rather than on the request, so a retry with the same key is decided again.
fn is_final(refusal: &Refusal) -> bool {
    !matches!(
        refusal,
        Refusal::IdempotencyMismatch { .. }
            | Refusal::CredentialStale
            | Refusal::NotAllowed { .. }
            | Refusal::AccountLimit { .. }
            | Refusal::RuleBroken { .. }
            | Refusal::ClusterState { .. }
    )
}

/// Evicts entries that are too old or over the limits. Each call evicts only a few, so that the first write after a
/// long idle period is not slow.
pub(in crate::domain) fn trim(state: &mut State) {
    let now = state.now;
    let limits = Limits::of(state.rules);

    let intents = &mut state.replies.intents;
    for _ in 0..MAX_EVICTIONS_PER_RECORD {
        let Some(at) = intents.oldest() else { break };
        let max = if at.plus_ms(RECENT_INTENT_MS) >= now { limits.recent_intents } else { MAX_INTENTS };
        if intents.len() <= max && at.plus_ms(INTENT_MEMORY_MS) >= now {
            break;
        }
        intents.remove_oldest();
    }

    for keys in [&mut state.replies.keys, &mut state.replies.report_keys] {
        for _ in 0..MAX_EVICTIONS_PER_RECORD {
            let Some(at) = keys.oldest() else { break };
            let has_expired = at.plus_ms(KEY_MEMORY_MS) < now;
            if !has_expired && keys.len() <= limits.idempotency_keys {
                break;
            }

            if has_expired || !state.rules.protects_idempotency_keys() {
                keys.remove_oldest();
            } else {
                keys.make_room();
            }
        }
    }

    state.report_ids.forget_stale(now, MAX_EVICTIONS_PER_RECORD);
}
