//! Carries the notice of a rescue from the rescued node to the old cluster's nodes.
//!
//! The rescued node keeps its id, its address and its certificate, so the old nodes go on dialing it. It includes the
//! notice in its rejection of their greeting. `cluster::rescue_notice` verifies the notice, and acts on it.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;
use quartermaster_system::identity::RescueNotice;
use tokio::time::Instant;

use super::messages::{Hello, Purpose};

/// The first message set that has [`Rejection::Rescued`](super::messages::Rejection::Rescued).
const FIRST_MESSAGES: u8 = 7;
/// An old node that obeys a notice stops dialing well within this time.
const STOPS_WITHIN: Duration = Duration::from_secs(10);
/// A running node dials its peers every few seconds, so one that has been silent for this long is gone.
const GONE_AFTER: Duration = Duration::from_secs(10);

/// The notices that this node shows, and those that it was shown.
#[derive(Default)]
pub(crate) struct RescueNotices {
    /// The rescues of this node's own data.
    own: OnceLock<Vec<RescueNotice>>,
    /// The old nodes that are dialing this one, by their cluster and id.
    callers: Mutex<BTreeMap<(String, u64), Caller>>,
    /// The last notice of each peer, which has not been verified.
    received: Mutex<BTreeMap<u64, RescueNotice>>,
}

/// The times at which an old node has dialed.
struct Caller {
    first: Instant,
    last: Instant,
}

impl RescueNotices {
    /// Supplies the notices that `cluster rescue` has left in the data directory.
    pub(crate) fn set_own(&self, notices: Vec<RescueNotice>) {
        self.own.get_or_init(|| notices);
    }

    fn own_for(&self, old_cluster: &str) -> Option<&RescueNotice> {
        self.own.get()?.iter().find(|notice| notice.old_cluster == old_cluster)
    }

    /// Returns the notice for an authenticated node of another cluster, if this node was rescued from that cluster.
    pub(super) fn show(&self, hello: &Hello) -> Option<RescueNotice> {
        // A node that asks to join has no data, and so cannot serve.
        if hello.newest < FIRST_MESSAGES || hello.purpose == Purpose::Join {
            return None;
        }
        let notice = self.own_for(&hello.cluster)?;

        let now = Instant::now();
        let mut callers = self.callers.lock();
        callers.retain(|_, caller| now - caller.last < GONE_AFTER);
        callers.entry((hello.cluster.clone(), hello.node)).or_insert(Caller { first: now, last: now }).last = now;
        Some(notice.clone())
    }

    /// Returns the id of an old cluster whose nodes keep running, although they have seen the notice.
    pub(crate) fn running_old_cluster(&self) -> Option<String> {
        let keeps_running =
            |caller: &Caller| caller.last - caller.first >= STOPS_WITHIN && caller.last.elapsed() < GONE_AFTER;
        self.callers.lock().iter().find(|(_, caller)| keeps_running(caller)).map(|((cluster, _), _)| cluster.clone())
    }

    /// Stores the notice with which `peer` has rejected this node.
    pub(super) fn receive(&self, peer: u64, notice: &RescueNotice) {
        self.received.lock().insert(peer, notice.clone());
    }

    /// Returns the notices that this process has received. A link that fails again does not undo a rescue.
    pub(crate) fn received(&self) -> Vec<RescueNotice> {
        self.received.lock().values().cloned().collect()
    }
}
