//! Tables that map intents and idempotency keys to the records that hold their replies. The `deduplication` module
//! decides what is stored and for how long.

use serde::{Deserialize, Serialize};

use crate::codec::sha256::Hash;
use crate::domain::command::IntentId;
use crate::domain::name::{Map, Name, Set};
use crate::domain::time::Moment;

/// An account with more keys than this in a table is *busy*. A full table prefers to evict the keys of busy accounts.
const MAX_KEYS_OF_QUIET_ACCOUNT: usize = 1_000;

/// Recent replies, remembered so that no request is executed twice.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replies {
    /// Replies to audit intents, so that a node can safely propose an intent again.
    pub intents: IntentReplies,
    /// Replies by idempotency key, so that a client can safely retry a request.
    pub keys: IdempotencyKeys,
    /// Like `keys`, for the reports that agents send all day. Empty before rules version 10.
    #[serde(skip)]
    pub report_keys: IdempotencyKeys,
}

/// Journal positions of the replies to intents. A checkpoint stores the fields in this order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntentReplies {
    by_id: Map<IntentId, u64>,
    by_seq: Map<u64, (Moment, IntentId)>,
}

impl Replies {
    /// Adjusts the times of replies later than `after`, when cluster time is set back.
    pub(in crate::domain) fn redate(&mut self, after: Moment, correct: impl Fn(Moment) -> Moment) {
        let intents = self.intents.by_seq.iter().rev().map(|(seq, (at, id))| (*seq, *at, *id));
        for (seq, at, id) in intents.take_while(|(_, at, _)| *at > after).collect::<Vec<_>>() {
            self.intents.by_seq.insert(seq, (correct(at), id));
        }

        for table in [&mut self.keys, &mut self.report_keys] {
            let keys = table.by_seq.iter().rev().map(|(seq, reply)| (*seq, reply.clone()));
            for (seq, (at, user, key)) in keys.take_while(|(_, (at, ..))| *at > after).collect::<Vec<_>>() {
                table.by_seq.insert(seq, (correct(at), user, key));
            }
        }
    }
}

impl IntentReplies {
    pub(in crate::domain) fn len(&self) -> usize {
        self.by_seq.len()
    }

    /// Returns the journal position and time of the reply to an intent.
    #[must_use]
    pub fn get(&self, id: IntentId) -> Option<(u64, Moment)> {
        let seq = *self.by_id.get(&id)?;
        self.by_seq.get(&seq).map(|(at, _)| (seq, *at))
    }

    /// Returns all intents by journal position, oldest first.
    #[must_use]
    pub fn by_seq(&self) -> &Map<u64, (Moment, IntentId)> {
        &self.by_seq
    }

    /// Returns the time of the oldest reply.
    pub(in crate::domain) fn oldest(&self) -> Option<Moment> {
        self.by_seq.get_min().map(|(_, (at, _))| *at)
    }

    /// Remembers that the record at `seq` is the reply to an intent.
    pub fn insert(&mut self, seq: u64, at: Moment, id: IntentId) {
        self.by_id.insert(id, seq);
        self.by_seq.insert(seq, (at, id));
    }

    pub(in crate::domain) fn remove_oldest(&mut self) {
        let Some(&(seq, (_, id))) = self.by_seq.get_min() else { return };
        self.by_seq.remove(&seq);
        self.by_id.remove(&id);
    }

    /// Returns true if both indexes have the same number of entries.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        self.by_id.len() == self.by_seq.len()
    }

    /// Returns what a checkpoint stores.
    pub(in crate::domain) fn stored(&self) -> &Map<u64, (Moment, IntentId)> {
        // The ignored field is rebuilt.
        let IntentReplies { by_seq, by_id: _ } = self;
        by_seq
    }
}

/// The reply to a request with an idempotency key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyReply {
    /// Journal position of the reply.
    pub seq: u64,
    /// The hash of the original request, as its record stores it.
    pub body: Hash,
    /// The id of the token, session or queue entry that the request created, if any. A token's secret is not stored and
    /// cannot be returned twice, so a retry gives the same token a new secret.
    pub token: Option<u64>,
}

/// Replies by user and idempotency key, indexed by journal position. A checkpoint stores the fields in this order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyKeys {
    by_name: Map<(Name, Name), KeyReply>,
    by_seq: Map<u64, (Moment, Name, Name)>,
    /// The positions of each user's keys.
    #[serde(skip)]
    by_user: Map<Name, Set<u64>>,
    /// The users who have more than [`MAX_KEYS_OF_QUIET_ACCOUNT`] keys.
    #[serde(skip)]
    busy_users: Set<Name>,
}

impl IdempotencyKeys {
    pub(in crate::domain) fn len(&self) -> usize {
        self.by_seq.len()
    }

    /// Returns the reply to a user's key, and its time.
    #[must_use]
    pub fn get(&self, user: &Name, key: &Name) -> Option<(KeyReply, Moment)> {
        let reply = *self.by_name.get(&(user.clone(), key.clone()))?;
        self.by_seq.get(&reply.seq).map(|(at, ..)| (reply, *at))
    }

    /// Returns all replies and their times, ordered by user and key. This is what a checkpoint stores.
    pub fn iter(&self) -> impl Iterator<Item = (&(Name, Name), KeyReply, Moment)> {
        // The ignored fields are rebuilt.
        let IdempotencyKeys { by_name, by_seq, by_user: _, busy_users: _ } = self;
        let at = |reply: &KeyReply| by_seq.get(&reply.seq).map_or(Moment(0), |(at, ..)| *at);
        by_name.iter().map(move |(name, reply)| (name, *reply, at(reply)))
    }

    /// Returns the time of the oldest reply.
    pub(in crate::domain) fn oldest(&self) -> Option<Moment> {
        self.by_seq.get_min().map(|(_, (at, ..))| *at)
    }

    /// Stores the reply to a user's key, replacing any earlier one.
    pub fn insert(&mut self, (user, key): (Name, Name), reply: KeyReply, at: Moment) {
        let positions = self.by_user.entry(user.clone()).or_default();
        if let Some(before) = self.by_name.insert((user.clone(), key.clone()), reply) {
            self.by_seq.remove(&before.seq);
            positions.remove(&before.seq);
        }
        positions.insert(reply.seq);
        if positions.len() == MAX_KEYS_OF_QUIET_ACCOUNT + 1 {
            self.busy_users.insert(user.clone());
        }
        self.by_seq.insert(reply.seq, (at, user, key));
    }

    pub(in crate::domain) fn remove_oldest(&mut self) {
        if let Some((seq, _)) = self.by_seq.get_min() {
            self.remove(*seq);
        }
    }

    /// Removes the oldest key of the busy accounts if they hold more than half of all keys, and otherwise the oldest key.
    ///
    /// Either way, at least half of the table is newer than the removed key, so a recent key is never lost. Giving each
    /// account an equal share of the table would not ensure this. Among thousands of accounts, a share would be so
    /// small that an account used by many machines would lose its keys before their first retry.
    pub(in crate::domain) fn make_room(&mut self) {
        let busy = || self.busy_users.iter().filter_map(|user| self.by_user.get(user));
        let held: usize = busy().map(|positions| positions.len()).sum();
        let oldest = busy().filter_map(|positions| positions.get_min().copied()).min();

        match oldest {
            Some(seq) if held > self.len() / 2 => self.remove(seq),
            Some(_) | None => self.remove_oldest(),
        }
    }

    /// Removes a user's oldest key if they have more than `max`.
    pub(in crate::domain) fn trim_user(&mut self, user: &Name, max: usize) {
        if let Some(positions) = self.by_user.get(user)
            && positions.len() > max
            && let Some(seq) = positions.get_min()
        {
            self.remove(*seq);
        }
    }

    fn remove(&mut self, seq: u64) {
        let Some((_, user, key)) = self.by_seq.remove(&seq) else { return };
        if let Some(positions) = self.by_user.get_mut(&user) {
            positions.remove(&seq);
            if positions.len() == MAX_KEYS_OF_QUIET_ACCOUNT {
                self.busy_users.remove(&user);
            }
            if positions.is_empty() {
                self.by_user.remove(&user);
            }
        }
        self.by_name.remove(&(user, key));
    }

    /// Returns true if both indexes have the same number of entries.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        self.by_name.len() == self.by_seq.len()
    }
}
