//! Keeps repeated requests out of the audit chain, whose records are never deleted.
//!
//! Refusals, no-op requests, lockouts and the descriptions of sources can be repeated indefinitely. The first few each
//! day become audit records. Later ones get the same response, but are demoted. Before the day closes, an audit record
//! states how many refusals were demoted, so the counts stay exact.

use serde::{Deserialize, Serialize};

use super::legacy;
use crate::codec;
use crate::codec::blake3::blake3;
use crate::domain::account::scope::is_scoped;
use crate::domain::command::{Class, CommandKind};
use crate::domain::engine::deadline::MAX_DEADLINES_PER_BATCH;
use crate::domain::engine::record::{Outcome, RECORD_FORMAT, Record};
use crate::domain::event::Event;
use crate::domain::name::Name;
use crate::domain::refusal::Refusal;
use crate::domain::seat::history::refused_type;
use crate::domain::source::SourceEvent;
use crate::domain::state::State;

/// Maximum number of audit records of an account in a day that have the same command, object and result.
pub const MAX_REPEATS: u32 = 100;
/// Maximum total size of an account's repeatable audit records per day, whether or not they are similar. This is about
/// 4,000 refusals.
pub const MAX_REPEAT_BYTES: u64 = 1 << 20;
/// Maximum number of audit records of an account in a day that describe the same source.
pub const MAX_DESCRIPTIONS: u32 = 10;
/// Maximum number of bytes of audit records with descriptions that an account adds in a day, if it is scoped.
pub const MAX_DESCRIPTION_BYTES: u64 = 1 << 20;
/// Like [`MAX_DESCRIPTION_BYTES`], for an unscoped account. It is several times the size of all descriptions that a
/// cluster accepts.
pub const MAX_FLEET_DESCRIPTION_BYTES: u64 = 16 << 20;

/// The number of an account's refusals that have no audit records of their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusalCount {
    pub user: Name,
    /// The command that was refused.
    pub kind: CommandKind,
    /// The first of the refusals. The others have the same variant and seat type, but their values may differ.
    pub refusal: Refusal,
    pub count: u64,
}

/// The key by which refusals are counted together: account, command, variant, seat type and nested variant.
pub(super) type RefusalKey = (Name, CommandKind, u32, Name, Option<u32>);

impl RefusalCount {
    pub(super) fn key(&self) -> RefusalKey {
        let seat_type = refused_type(&self.refusal).cloned().unwrap_or_default();
        (self.user.clone(), self.kind, variant(&self.refusal), seat_type, nested_variant(&self.refusal))
    }
}

/// Returns the number under which a refusal's variant is stored.
fn variant(refusal: &impl Serialize) -> u32 {
    // An encoded enum begins with the number of its variant, so the fallback to `u32::MAX` is never needed.
    let bytes = codec::encode(RECORD_FORMAT, refusal);
    codec::decode_front(RECORD_FORMAT, &bytes).map_or(u32::MAX, |(variant, _)| variant)
}

/// Returns the variant of the inner refusal, if a refusal only wraps another.
fn nested_variant(refusal: &Refusal) -> Option<u32> {
    let Refusal::Oidc(inner) = refusal else { return None };
    Some(variant(inner))
}

/// The fields that make two records of one command similar. Its hash is stored, so new variants go at the end.
#[derive(Serialize)]
enum Likeness<'a> {
    Refused {
        variant: u32,
        seat_type: Option<&'a Name>,
        object: Option<&'a Name>,
    },
    Repeated,
    Unchanged,
    /// All nonexistent user names count as one, because anybody can invent more.
    LockedOut(Option<&'a Name>),
    Described(&'a Name),
    NestedRefusal {
        variant: u32,
        nested: u32,
        object: Option<&'a Name>,
    },
}

impl<'a> Likeness<'a> {
    /// Returns `None` for a record that is always kept.
    fn of(state: &State, record: &'a Record) -> Option<Likeness<'a>> {
        match &record.outcome {
            Outcome::Refused(refusal) => {
                let request = record.details.as_ref().and_then(|details| details.refused_request.as_ref());
                let object = request.map(|request| &request.object);
                if state.rules.tells_nested_refusals_apart()
                    && let Some(nested) = nested_variant(refusal)
                {
                    return Some(Likeness::NestedRefusal { variant: variant(refusal), nested, object });
                }
                Some(Likeness::Refused { variant: variant(refusal), seat_type: refused_type(refusal), object })
            }
            Outcome::Repeated { .. } => Some(Likeness::Repeated),
            Outcome::Done(events) => match events.first() {
                None => Some(Likeness::Unchanged),
                Some(Event::LockedOut { user, .. }) => {
                    Some(Likeness::LockedOut(Some(user).filter(|user| state.accounts.users.contains_key(*user))))
                }
                Some(Event::Source(SourceEvent::Described { source, .. } | SourceEvent::Amended { source, .. })) => {
                    Some(Likeness::Described(source))
                }
                Some(_) => None,
            },
            Outcome::Counted(_) => None,
        }
    }

    fn key(&self, record: &Record) -> (Name, u64) {
        let hash = blake3(&[&codec::encode(RECORD_FORMAT, &(record.kind, self))]);
        (record.actor.user.clone(), u64::from_be_bytes(std::array::from_fn(|at| hash[at])))
    }
}

/// Returns true if a new record goes into the bulk chain although its command belongs to the audit chain.
pub(in crate::domain) fn is_demoted(state: &State, record: &Record) -> bool {
    if !state.rules.demotes_repeats() || record.kind.class() == Class::Bulk {
        return false;
    }

    let Some(likeness) = Likeness::of(state, record) else { return false };
    let user = &record.actor.user;
    let counts = &state.fair_use;
    let similar_records = counts.repeats.get(&likeness.key(record)).copied().unwrap_or(0);
    let spent = counts.spent(user);

    if matches!(likeness, Likeness::Described(_)) {
        let max_bytes = if is_scoped(state, user) { MAX_DESCRIPTION_BYTES } else { MAX_FLEET_DESCRIPTION_BYTES };
        return similar_records >= MAX_DESCRIPTIONS || spent.description_bytes >= max_bytes;
    }
    similar_records >= MAX_REPEATS || spent.repeat_bytes >= MAX_REPEAT_BYTES
}

/// Counts a record of this size whose command belongs to the audit chain.
pub(super) fn count(state: &mut State, record: &Record, size: u64) {
    let user = &record.actor.user;
    if record.is_demoted {
        if let Outcome::Refused(refusal) = &record.outcome {
            let first = RefusalCount { user: user.clone(), kind: record.kind, refusal: refusal.clone(), count: 0 };
            let key = if state.rules.tells_nested_refusals_apart() {
                first.key()
            } else {
                legacy::shared_key(state, first.key())
            };
            state.fair_use.unlisted.entry(key).or_insert(first).count += 1;
        }
    } else if let Some(likeness) = Likeness::of(state, record) {
        *state.fair_use.repeats.entry(likeness.key(record)).or_default() += 1;
        let is_description = matches!(likeness, Likeness::Described(_));
        state.fair_use.update(user, |spent| {
            let bytes = if is_description { &mut spent.description_bytes } else { &mut spent.repeat_bytes };
            *bytes += size;
        });
    }
}

/// Returns the events of the next record that counts demoted refusals, or `None` if all are counted. These events name
/// users, so they are kept out of the record that closes the day, which vendors see in signed usage summaries.
pub(in crate::domain) fn next_counts(state: &State) -> Option<Vec<Event>> {
    let counts = state.fair_use.unlisted().take(MAX_DEADLINES_PER_BATCH);
    let events: Vec<Event> = counts.map(|count| Event::RefusalsCounted(Box::new(count.clone()))).collect();
    (!events.is_empty()).then_some(events)
}

pub(in crate::domain) fn counted(state: &mut State, count: &RefusalCount) {
    state.fair_use.unlisted.remove(&count.key());
}
