//! Handlers for signed journal positions and true-up reports.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream;
use quartermaster_core::domain::name::Name;
use quartermaster_presentation::audit::report::{MAX_REPORT_DAYS, Part, Report, Scope};
use quartermaster_presentation::audit::{Chain, Position};
use quartermaster_presentation::refusal_messages;
use quartermaster_replica::{Page, Replica, Unavailable};
use quartermaster_system::identity::Signer;
use tokio::sync::mpsc;

use crate::Context;
use crate::error::{ApiError, BadRequest};
use crate::native::handlers::accounting::period;
use crate::native::handlers::{Call, Result};
use crate::native::schema;
use crate::response::Response;

/// The default number of days between the first and the last day of a report.
const YEAR: u32 = 364;
/// Number of records per chunk of a report.
const CHUNK_RECORDS: usize = 1_000;

/// Returns the current signed position.
pub(in crate::native) fn checkpoint(call: &Call) -> Result {
    let position = Position::of(&call.view().state);
    Ok(Response::ok(&schema::SignedPosition {
        text: position.sign(&*signer(&call.cx, position.time.seconds())?).map_err(failed)?,
        cluster_id: position.cluster.to_string(),
        seq: position.seq,
        time: position.time.into(),
        digest: hex::encode(position.digest),
        audit: hex::encode(position.audit),
    }))
}

/// Recomputes the hash chain of the audit records up to `seq`, for comparison with a signed position.
pub(in crate::native) async fn chain(call: &mut Call) -> Result {
    let Position { cluster, seq: last, .. } = Position::of(&call.view().state);
    let seq = call.head.number("seq")?.unwrap_or(last).min(last);

    // Holding the view would force the state machine to copy whatever it modifies.
    call.view = None;
    let _guard = call.cx.audit_scan_lock.lock().await;
    let chain = call.cx.replica.fold_audit(seq, Chain::default(), |chain, stored| chain.add(stored).map(drop)).await?;
    let digest = call.cx.replica.digest_at(seq).await?.map(hex::encode);
    Ok(Response::ok(&schema::JournalChain {
        cluster_id: cluster.to_string(),
        seq,
        audit: hex::encode(chain.head),
        digest,
    }))
}

pub(in crate::native) async fn true_up(call: &mut Call) -> Result {
    let scope = scope(call)?;
    let disposition = format!("attachment; filename=\"true-up-{}-{}.tar\"", scope.from, scope.to);
    let last = call.view().state.heads.seq;
    let is_short = call.head.flag("short_excerpt")?;
    let signer = signer(&call.cx, call.view().state.now.seconds())?;
    let report = Report::new(scope, &call.view().state, |refusal| {
        let texts = refusal_messages::refusal(refusal);
        (texts.numbers.code(), texts.message)
    })
    .with_short_excerpt(is_short);

    // Build the report in one pass over the audit records, without holding on to the state.
    call.view = None;
    let guard = call.cx.audit_scan_lock.clone().lock_owned().await;
    let report = call.cx.replica.fold_audit(last, Box::new(report), |report, stored| report.add(stored)).await?;
    // The lock moves into the task, which keeps running if the request is cancelled.
    let (signed, _guard) =
        tokio::task::spawn_blocking(move || (report.finish(&signer), guard)).await.map_err(failed)?;
    let signed = signed.map_err(failed)?;

    // The excerpt of the journal can be large, so it is read again while it is sent.
    let (sender, mut chunks) = mpsc::channel(1);
    let replica = call.cx.replica.clone();
    tokio::spawn(async move {
        if let Err(error) = send(&replica, signed.parts, &sender).await {
            tracing::warn!(%error, "failed to finish sending the true-up report");
            drop(sender.send(Err(std::io::Error::other(error))).await);
        }
    });

    let response = Response::stream("application/x-tar", Box::pin(stream::poll_fn(move |cx| chunks.poll_recv(cx))));
    Ok(response.with("content-length", &signed.bytes.to_string()).with("content-disposition", &disposition))
}

/// Streams a report at the client's pace, until it is complete or the client disconnects.
async fn send(
    replica: &Replica,
    parts: Vec<Part>,
    sender: &mpsc::Sender<std::io::Result<Bytes>>,
) -> std::result::Result<(), Unavailable> {
    for part in parts {
        match part {
            Part::Bytes(bytes) => drop(sender.send(Ok(bytes.into())).await),
            Part::Lines(mut lines) => {
                while let Some(after) = lines.after()
                    && !sender.is_closed()
                {
                    let (page, _) = replica.audit_records(Page { after, limit: CHUNK_RECORDS }).await?;
                    let text = lines.write(&page).map_err(|error| Unavailable::Internal(error.to_string()))?;
                    if !text.is_empty() {
                        drop(sender.send(Ok(text.into())).await);
                    }
                }
            }
        }
    }
    Ok(())
}

/// Parses the days that a report covers, and the people whom it may name.
fn scope(call: &Call) -> Result<Scope> {
    let bad = |name, what: String| ApiError::from(BadRequest::BadQuery { name, what });
    let today = call.view().state.calendar.today;
    let (from, to) = period::bounds(call)?;
    let to = to.unwrap_or(today).min(today);
    let from = from.unwrap_or(to.back(YEAR));
    if from > to {
        return Err(bad("from", format!("{from} is after the report's last day, {to}")));
    }
    if to.0 - from.0 >= MAX_REPORT_DAYS {
        return Err(bad("from", format!("a report can cover at most {MAX_REPORT_DAYS} days")));
    }

    let named = call.head.query.iter().filter(|(name, _)| name == "person");
    let people: BTreeSet<Name> = named.map(|(_, person)| person.into()).collect();
    let is_anonymous = call.head.flag("anonymous")?;
    if is_anonymous && !people.is_empty() {
        return Err(bad("person", "cannot be combined with anonymous".to_owned()));
    }
    // `None` lets the report name everybody, and an empty set nobody.
    Ok(Scope { from, to, people: (is_anonymous || !people.is_empty()).then_some(people) })
}

/// Returns the node's signer for a statement dated `at` (Unix seconds).
pub(in crate::native) fn signer(context: &Context, at: u64) -> Result<Arc<Signer>> {
    context.signer.as_ref().ok_or(Unavailable::NoCertificate)?.at(at).map_err(failed)
}

pub(in crate::native) fn failed(error: impl ToString) -> ApiError {
    Unavailable::Internal(error.to_string()).into()
}
