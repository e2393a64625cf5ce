//! Decides which seats a job keeps while it waits for another one. A job that needs several seat types has a `Slot` for
//! each, and fills them in the order of the types' names. While it waits:
//!
//! - It returns its *later* seats, whose types sort after the one that it waits for. No cycle of waiting jobs can then form.
//! - It returns its *earlier* seats too, so that they do not stand idle, unless the next free seat is its own.
//!
//! It keeps its places, and asks for those seats again once it has the one that it waited for. For example, six jobs need
//! `sim` and the only `vip`. One runs, the next holds a `sim` while it waits, and the other four hold nothing. When one of
//! those gets `vip`, it takes a free `sim` and starts. If none is free, it returns `vip`, and waits for `sim` in its old place.
//!
//! A job could go back and forth forever between two busy queues. So it only returns its earlier seats again if it has come
//! closer to the front since the last time.

use quartermaster_client::JobEnd;
use quartermaster_types::api::{Seat, WaitReason};
use tokio::sync::watch;

use super::take::{Wait, give_back};
use super::{Holder, RunError, Slot, any_change};

/// Maximum number of times that a job returns its earlier seats for one type. It is limited because taking them again
/// adds records that the journal keeps forever.
const MAX_RETURNS: u32 = 50;

/// How far a request for a seat has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Asking,
    /// It gets the next seat that becomes free.
    Next,
    /// A free seat would not start it. It waits at this position.
    Queued(u64),
    /// It waits for a limit, or for the cluster itself.
    Delayed,
    /// It has succeeded or failed.
    Done,
}

impl Status {
    /// Returns the status of a request that has to wait, with or without a queue entry.
    pub(super) fn waiting_as(entry: Option<&Seat>) -> Status {
        let Some(&Seat { position: Some(position), reason, .. }) = entry else {
            return Status::Delayed;
        };

        // The position alone is a poor guide, because every job that others pass, as at a limit, can have position 1.
        let is_next = match reason {
            Some(WaitReason::InUse | WaitReason::Reservation | WaitReason::NextReading) => true,
            None | Some(WaitReason::Other) => position <= 1,
            Some(_) => false,
        };
        if is_next { Status::Next } else { Status::Queued(position) }
    }
}

/// The times that a job has returned its earlier seats while it waited for one type.
#[derive(Debug, Default)]
pub(super) struct Returns {
    count: u32,
    last_position: Option<u64>,
}

impl Returns {
    /// Returns true, and counts it, if a job at this position is to return its earlier seats.
    fn admit(&mut self, position: u64) -> bool {
        let has_advanced = self.last_position.is_none_or(|last| position < last);
        if !has_advanced || self.count >= MAX_RETURNS {
            return false;
        }

        self.count += 1;
        self.last_position = Some(position);
        true
    }
}

/// The slots on both sides of the one that is being filled.
pub(super) struct OtherSlots<'a, 'slot> {
    pub(super) earlier: &'a mut [&'slot mut Slot],
    pub(super) later: &'a mut [&'slot mut Slot],
}

impl Holder {
    /// Gives back the seats that the job should not keep, whenever the status of its request changes. Ends when the
    /// request is done or an earlier seat is lost.
    pub(super) async fn give_back_while_waiting(
        &self,
        OtherSlots { earlier, later }: OtherSlots<'_, '_>,
        returns: &mut Returns,
        mut statuses: watch::Receiver<Status>,
        wait: Wait,
    ) -> Result<(), RunError> {
        loop {
            let status = *statuses.borrow_and_update();
            if status == Status::Done || earlier.iter().any(|slot| slot.end().is_some()) {
                return Ok(());
            }

            if status != Status::Asking {
                give_back(later, JobEnd::Unused, wait).await?;
            }

            // Earlier seats are only given back before the program has started, which is while `promised` is unset.
            // Later, the program is merely paused, and may still be using them.
            let has_unused = earlier.iter().any(|slot| slot.seat.is_some() && slot.promised.is_none());
            if let Status::Queued(position) = status
                && has_unused
                && returns.admit(position)
            {
                self.say("returning the job's other seats until it is its turn");
                give_back(earlier, JobEnd::Unused, wait).await?;
            }

            tokio::select! {
                biased;
                _ = statuses.changed() => {}
                () = any_change(earlier) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_position_decides_who_is_next_only_without_a_known_reason() {
        for (position, reason, expected) in [
            (1, Some("limit"), Status::Queued(1)),
            (1, Some("too_large"), Status::Queued(1)),
            (2, Some("in_use"), Status::Next),
            (1, Some("of_a_later_release"), Status::Next),
            (1, None, Status::Next),
            (2, None, Status::Queued(2)),
        ] {
            let entry = serde_json::json!({
                "seat": 7, "state": "waiting", "type": "vip", "user": "ann", "address": "", "client": "", "workers": 0,
                "since": "2027-03-01T09:00:00Z", "position": position, "reason": reason,
            });
            assert_eq!(Status::waiting_as(Some(&serde_json::from_value(entry).unwrap())), expected, "{reason:?}");
        }
    }

    #[test]
    fn earlier_seats_are_returned_again_only_closer_to_the_front() {
        let mut returns = Returns::default();
        let admitted = [9, 9, 12, 4, 2, 2, 1, 1].map(|position| returns.admit(position));
        assert_eq!(admitted, [true, false, false, true, true, false, true, false]);
    }

    #[test]
    fn a_long_queue_causes_a_limited_number_of_returns() {
        let mut returns = Returns::default();
        assert_eq!((2..10_000).rev().filter(|position| returns.admit(*position)).count(), 50);
    }
}
