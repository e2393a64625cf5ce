//! Limits the number of connections per peer. A peer that silently loses its connections opens new ones, so only the
//! newest few connections of each kind are kept. This prevents dead connections from crowding out live ones.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::messages::Purpose;

/// Maximum number of connections per peer and purpose. Entries and heartbeats need one each, and each may be reopened
/// before the old one is known to be dead.
const MAX_PER_PURPOSE: usize = 4;

/// The eviction signals of the open connections, oldest first, by their kind: the peer's id and the purpose.
type ConnectionsByKind = BTreeMap<(u64, u8), VecDeque<Arc<Notify>>>;

/// All open connections.
#[derive(Default)]
pub(super) struct ConnectionLimit(Mutex<ConnectionsByKind>);

/// The slot of a connection. Dropping it frees the slot.
pub(super) struct ConnectionSlot {
    limit: Arc<ConnectionLimit>,
    kind: (u64, u8),
    eviction: Arc<Notify>,
}

impl ConnectionLimit {
    /// Adds a new connection. If there are too many of its kind, the oldest one is told to close.
    pub(super) fn add(self: &Arc<Self>, node: u64, purpose: Purpose) -> ConnectionSlot {
        let kind = (node, purpose as u8);
        let eviction = Arc::new(Notify::new());

        let mut kinds = self.0.lock();
        let connections = kinds.entry(kind).or_default();
        connections.push_back(Arc::clone(&eviction));
        if connections.len() > MAX_PER_PURPOSE
            && let Some(oldest) = connections.pop_front()
        {
            oldest.notify_one();
        }
        drop(kinds);
        ConnectionSlot { limit: Arc::clone(self), kind, eviction }
    }
}

impl ConnectionSlot {
    /// Waits until a newer connection needs the slot.
    pub(super) async fn evicted(&self) {
        self.eviction.notified().await;
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut kinds = self.limit.0.lock();
        if let Some(connections) = kinds.get_mut(&self.kind) {
            connections.retain(|other| !Arc::ptr_eq(other, &self.eviction));
            if connections.is_empty() {
                kinds.remove(&self.kind);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn the_oldest_connection_is_evicted_and_slots_are_released() {
        let limit = Arc::new(ConnectionLimit::default());
        let mut slots: Vec<_> = (0..=MAX_PER_PURPOSE).map(|_| limit.add(2, Purpose::Append)).collect();
        assert!(slots[0].evicted().now_or_never().is_some());
        assert!(slots[1..].iter().all(|place| place.evicted().now_or_never().is_none()));
        drop(slots.remove(1));
        let other = (limit.add(2, Purpose::Append), limit.add(2, Purpose::Calls), limit.add(3, Purpose::Append));
        assert!(slots[1..].iter().all(|place| place.evicted().now_or_never().is_none()));
        drop((slots, other));
        assert!(limit.0.lock().is_empty());
    }
}
