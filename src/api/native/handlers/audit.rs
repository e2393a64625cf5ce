//! Evidence for others: signed positions of the journal, and true-up reports.

use std::collections::BTreeSet;

use hyper::StatusCode;

use super::{Call, Result, date};
use crate::api::error::{ApiError, BadRequest};
use crate::api::native::schema;
use crate::api::reply::Reply;
use crate::api::{Context, refusal_messages};
use crate::audit::report::{DAYS, Report, Scope};
use crate::audit::{Chain, Position, Sign};
use crate::domain::name::{Name, hex};
use crate::replica::Unavailable;

/// How many days before its last one a report begins by default.
const YEAR: u32 = 364;

pub(in crate::api::native) fn checkpoint(call: &Call) -> Result {
    let position = Position::of(&call.view().state);
    Ok(Reply::ok(&schema::SignedPosition {
        text: position.sign(signer(&call.cx)?).map_err(failed)?,
        cluster_id: position.cluster.to_string(),
        seq: position.seq,
        time: position.time.to_string(),
        digest: hex(&position.digest),
        audit: hex(&position.audit),
    }))
}

pub(in crate::api::native) async fn chain(call: &mut Call) -> Result {
    let Position { cluster, seq: last, .. } = Position::of(&call.view().state);
    let seq = call.head.number("seq")?.unwrap_or(last).min(last);
    // While a view is held, state that changes must be copied.
    call.view = None;
    let _turn = call.cx.audit_turn.lock().await;
    let chain = call.cx.replica.fold_audit(seq, Chain::default(), |chain, stored| chain.add(stored).map(drop)).await?;
    let digest = call.cx.replica.digest_at(seq).await?.map(|digest| hex(&digest));
    Ok(Reply::ok(&schema::JournalChain { cluster_id: cluster.to_string(), seq, audit: hex(&chain.head), digest }))
}

pub(in crate::api::native) async fn true_up(call: &mut Call) -> Result {
    let scope = scope(call)?;
    let file = format!("attachment; filename=\"true-up-{}-{}.tar\"", scope.from, scope.to);
    let last = call.view().state.heads.seq;
    let report = Report::new(scope, &call.view().state, |refusal| {
        let told = refusal_messages::refusal(refusal);
        (told.code, told.message)
    });
    call.view = None;
    let _turn = call.cx.audit_turn.lock().await;
    let report = call.cx.replica.fold_audit(last, Box::new(report), |report, stored| report.add(stored)).await?;
    let context = call.cx.clone();
    let signed = tokio::task::spawn_blocking(move || report.finish(signer(&context)?).map_err(failed));
    let bytes = signed.await.map_err(failed)??;
    Ok(Reply::of(StatusCode::OK, "application/x-tar", bytes).with("content-disposition", &file))
}

fn scope(call: &Call) -> Result<Scope> {
    let bad = |name, what: String| ApiError::from(BadRequest::BadQuery { name, what });
    let today = call.view().state.calendar.today;
    let to = date(call, "to")?.unwrap_or(today).min(today);
    let from = date(call, "from")?.unwrap_or(to.back(YEAR));
    if from > to {
        return Err(bad("from", format!("{from} is after the report's last day, {to}")));
    }
    if to.0 - from.0 >= DAYS {
        return Err(bad("from", format!("a report has at most {DAYS} days")));
    }
    let named = call.head.query.iter().filter(|(name, _)| name == "person");
    let people: BTreeSet<Name> = named.map(|(_, person)| person.into()).collect();
    let is_anonymous = call.head.flag("anonymous")?;
    if is_anonymous && !people.is_empty() {
        return Err(bad("person", "an anonymous report names nobody".to_owned()));
    }
    Ok(Scope { from, to, people: (is_anonymous || !people.is_empty()).then_some(people) })
}

fn signer(context: &Context) -> Result<&Sign> {
    let keyless = || Unavailable::Membership("this node has no certificate to sign with".to_owned()).into();
    context.prover.as_deref().ok_or_else(keyless)
}

fn failed(why: impl ToString) -> ApiError {
    Unavailable::NotServing(why.to_string()).into()
}
