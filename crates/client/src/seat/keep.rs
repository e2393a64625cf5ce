//! The background task behind `Client::take_seat`, which renews a seat until it is lost.
//!
//! If a node says that the lease has expired, for example because the machine was asleep, the task takes another free
//! seat, and the program keeps working meanwhile. The seat is lost if that fails, if an operator has released it, or if
//! no renewal succeeds in time. `lease.term` holds what is known since the last renewal.

use std::future::pending;

use tokio::time::timeout_at;

use super::checkout::{FOREVER, Options};
use super::lease::Lease;
use super::supervised::Supervision;
use super::term::{End, Term};
use super::{Loss, LossReason, SeatError, SeatRequest};

/// Renews the seat until it is lost. The deadline is local, so a hanging request cannot delay the loss.
pub(super) async fn until_lost(lease: &mut Lease, renewed: impl Fn(&Term)) -> Loss {
    loop {
        // Work must stop when the last renewal reaches its maximum age. Give up `notice` earlier, so that the program
        // has time to stop.
        let stop_by = lease.term.age.started + lease.term.max_age();
        let notice = lease.request.notice.min(lease.term.length / 10);
        let result = timeout_at(stop_by - notice, Box::pin(renew_or_replace(lease))).await;
        match result.unwrap_or_else(|_elapsed| Err(lease.term.loss_reason())) {
            Ok(()) => renewed(&lease.term),
            Err(reason) => return Loss { reason, stop_by: stop_by.into_std() },
        }
    }
}

async fn renew_or_replace(lease: &mut Lease) -> Result<(), LossReason> {
    loop {
        // The argument could end the wait early, which is never needed here.
        lease.wait_until_due(pending()).await;
        if lease.renew().await {
            return Ok(());
        }

        match lease.term.end {
            Some(End::Released) => return Err(LossReason::Released),
            Some(End::Expired) => return replace(lease).await,
            // The attempt has failed, but the seat may still exist.
            None => {}
        }
    }
}

/// Takes a free seat in place of one that has ended.
async fn replace(lease: &mut Lease) -> Result<(), LossReason> {
    let product = Some(lease.term.seat.product.clone());
    let workers = Some(lease.term.seat.workers);
    let request = SeatRequest { product, workers, all_workers: true, wait: None, ..lease.request.clone() };
    // The request does not queue for a seat, but retries indefinitely while the cluster is unavailable. The timeout in
    // `until_lost` ends that. It needs neither cancellation nor progress messages.
    let options = Options {
        with_token: true,
        supervision: Some(Supervision {
            short_lease: false,
            patience: FOREVER,
            was_refused: false,
            was_cut_off: false,
            waiting_since: None,
        }),
    };

    *lease = Lease::take(&lease.user, request, options, pending(), |_, _| {}).await.map_err(|error| match error {
        SeatError::Unlicensed(error) => LossReason::Unlicensed(error),
        error if error.is_temporary() => LossReason::Expired,
        SeatError::Client(error) => LossReason::NotReplaced(error),
        _ => LossReason::Expired,
    })?;
    Ok(())
}
