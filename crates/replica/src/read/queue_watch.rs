//! Wakes a request that waits for a seat when its own queue entry changes, so that waiting costs no CPU time.

use std::collections::HashMap;

use parking_lot::Mutex;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::seat::event::SeatEvent;
use tokio::sync::watch;

/// The queue entries that some events may have removed.
#[derive(Default)]
pub(crate) struct Departures {
    ids: Vec<u64>,
    /// True if an event may have removed entries without listing their ids.
    has_unnamed: bool,
}

impl Departures {
    pub(crate) const ANY: Departures = Departures { ids: Vec::new(), has_unnamed: true };

    pub(crate) fn add(&mut self, event: &Event) {
        match event {
            Event::Seat(SeatEvent::Taken { session, .. }) => self.ids.push(session.id),
            Event::Seat(SeatEvent::Ended { ids, .. }) => self.ids.extend(ids),
            Event::UserDeleted { .. } => self.has_unnamed = true,
            _ => {}
        }
    }
}

/// The waiting requests, by the id of their queue entry.
#[derive(Default)]
pub(crate) struct QueueWatch(Mutex<HashMap<u64, watch::Sender<()>>>);

impl QueueWatch {
    /// Waits until `is_queued` returns false. It is called again whenever the entry may have left its queue.
    pub(crate) async fn wait(&self, id: u64, is_queued: impl Fn() -> bool) {
        // The guard is declared first, so that it is dropped after the receiver.
        let _guard = SubscriptionGuard { watch: self, id };
        // Subscribing before the first check ensures that no change is missed.
        let mut changes = self.0.lock().entry(id).or_default().subscribe();
        while is_queued() && changes.changed().await.is_ok() {}
    }

    /// Wakes the requests of these entries. The state without them must already be published.
    pub(crate) fn wake(&self, departures: &Departures) {
        if departures.has_unnamed {
            for sender in self.0.lock().values() {
                sender.send_replace(());
            }
            return;
        }
        for id in &departures.ids {
            if let Some(sender) = self.0.lock().get(id) {
                sender.send_replace(());
            }
        }
    }
}

/// Removes the channel of a queue entry when its last waiting request is dropped.
struct SubscriptionGuard<'a> {
    watch: &'a QueueWatch,
    id: u64,
}

impl Drop for SubscriptionGuard<'_> {
    fn drop(&mut self) {
        let mut senders = self.watch.0.lock();
        if senders.get(&self.id).is_some_and(watch::Sender::is_closed) {
            senders.remove(&self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::poll;

    use super::*;

    #[tokio::test]
    async fn only_the_requests_of_an_entry_are_woken_and_dropped_ones_leave_nothing() {
        let watch = QueueWatch::default();
        let checks = Cell::new(0);
        let is_queued = || checks.replace(checks.get() + 1) < 3;
        let mut kept = Box::pin(watch.wait(7, is_queued));
        let mut dropped = Box::pin(watch.wait(7, is_queued));
        assert!(poll!(&mut kept).is_pending() && poll!(&mut dropped).is_pending());
        drop(dropped);

        watch.wake(&Departures { ids: vec![8], has_unnamed: false });
        assert!(poll!(&mut kept).is_pending());
        assert_eq!(checks.get(), 2);

        watch.wake(&Departures::ANY);
        assert!(poll!(&mut kept).is_pending());
        watch.wake(&Departures { ids: vec![7], has_unnamed: false });
        assert!(poll!(&mut kept).is_ready());
        assert!(watch.0.lock().is_empty());
    }
}
