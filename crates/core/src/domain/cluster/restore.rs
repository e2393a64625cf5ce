//! Restoring a cluster from a backup or a surviving disk. The restored cluster has a new id and a single node.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::node::{self, NodeAddress};
use crate::domain::accounting::lost;
use crate::domain::event::Event;
use crate::domain::name::{Name, check_name};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;
use crate::domain::{account, seat};

/// Maximum number of ancestors that are remembered: the original cluster and the most recent ones.
const MAX_ANCESTORS: usize = 16;

/// An earlier cluster, whose records this one continues.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    pub cluster_id: Name,
    /// The position of the last record that this cluster inherited.
    pub seq: u64,
}

/// The first command of a restored cluster. Until it is applied, cluster time stands still.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreCluster {
    /// The id of the cluster that the records are from.
    pub from: Name,
    /// The position of the last record.
    pub seq: u64,
    /// A fresh UUID.
    pub cluster_id: Name,
    /// The only node's id.
    pub node: u64,
    pub address: NodeAddress,
    /// True if all tokens are revoked, including login tokens.
    pub end_tokens: bool,
    /// The current time according to the node's clock.
    pub now: Moment,
}

/// Restores the cluster. A repeated command changes nothing.
pub(in crate::domain) fn restore(state: &State, restore: &RestoreCluster) -> Result<Vec<Event>, Refusal> {
    check_name(Word::CLUSTER_ID, &restore.cluster_id)?;
    if state.cluster_id == restore.cluster_id {
        return Ok(vec![]);
    }
    if state.cluster_id != restore.from {
        return Err(Refusal::OtherCluster { license: restore.from.clone(), cluster: state.cluster_id.clone() });
    }
    Ok(vec![Event::ClusterRestored(Box::new(restore.clone()))])
}

pub(in crate::domain) fn restored(state: &mut State, restored: &RestoreCluster) {
    let RestoreCluster { from, seq, cluster_id, node, address, end_tokens, now } = restored;
    state.cluster_id = cluster_id.clone();
    let ancestors = Arc::make_mut(&mut state.ancestors);
    ancestors.insert(0, Ancestor { cluster_id: from.clone(), seq: *seq });
    if ancestors.len() > MAX_ANCESTORS {
        // Remove the second oldest. The original cluster must stay last, because the certificates carry its id.
        ancestors.remove(MAX_ANCESTORS - 1);
    }
    Arc::make_mut(&mut state.backups).running = None;
    lost::restored(state, *now);

    let tickets: Vec<u64> = state.nodes.tickets.keys().copied().collect();
    node::tickets_ended(state, &tickets);
    let others = state.nodes.by_id.iter().filter(|(id, member)| *id != node && member.removed.is_none());
    for other in others.map(|(id, _)| *id).collect::<Vec<_>>() {
        node::removed(state, other);
    }
    node::joined(state, *node, address);
    state.nodes.standbys.remove(node);

    renew_leases(state, *now);
    if *end_tokens {
        // The holder of a seat can claim a new token for it.
        let tokens: Vec<u64> = state.accounts.tokens.by_id().keys().copied().collect();
        account::tokens_ended(state, &tokens);
    }
}

/// Gives each client one more full lease, because none could send heartbeats while the cluster was down.
fn renew_leases(state: &mut State, now: Moment) {
    let seats = Arc::clone(&state.seats);
    let held = seats.sessions.iter().filter(|(_, session)| !session.borrowed);
    let held = held.map(|(id, session)| (*id, session.ends, seats.lease_ms(session)));
    let waiting =
        seats.queue_entries.iter().map(|(id, entry)| (*id, entry.ends, seats.rules_of(&entry.seat_type).place_ms));

    for (id, ends, lease_ms) in held.chain(waiting) {
        let until = ends.max(now.plus_ms(lease_ms));
        seat::evolve(state, &seat::event::SeatEvent::Kept { id, until });
    }
}
