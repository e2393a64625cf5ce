//! Handlers that promote, move or remove a member, or make it the leader.
//!
//! These changes go to Raft directly, which knows nothing of the caller. Each handler therefore first records the request
//! in the journal. For the same reason, they cannot be previewed like commands. A dry run checks their preconditions
//! against this node's knowledge instead.

use std::time::Duration;

use hyper::Uri;
use hyper::http::uri::Authority;
use quartermaster_core::domain::cluster::node::{NodeChange, NodeCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::{MAX_NAME_CHARS, check_text};
use quartermaster_core::domain::state::{FINALIZE_AFTER, NEWEST_RULES, State};
use quartermaster_core::domain::stored::words::Word;
use quartermaster_replica::{MemberStatus, Unavailable};
use tokio::time::Instant;

use super::changed_cluster;
use crate::native::handlers::{Call, Result, bad_body, done};
use crate::native::schema;
use crate::native::schema::MemberRole;
use crate::response::Response;
use crate::submit::{idempotency_key, origin};

/// Maximum time for recording a request.
const MAX_RECORDING_TIME: Duration = Duration::from_secs(2);

pub(in crate::native) async fn promote(call: &mut Call) -> Result {
    let node = call.number()?;
    call.no_body().await?;
    let recorded = record_request(call, node, NodeChange::Promotion, b"").await?;
    if call.head.dry_run {
        // Unlike the real request, a dry run does not check whether the node has caught up.
        check_member(call, node, |_role| true, "not a learner; it must join the cluster first")?;
        check_responsive(call, node)?;
    } else {
        call.cx.replica.promote(node, call.head.deadline).await?;
    }
    Ok(recorded.warn(changed_cluster(call, call.view()).await))
}

pub(in crate::native) async fn remove_member(call: &mut Call) -> Result {
    let node = call.number()?;
    call.no_body().await?;
    let recorded = record_request(call, node, NodeChange::Removal, b"").await?;
    if call.head.dry_run {
        check_member(call, node, |_role| true, "not a member")?;
        check_remaining_quorum(&call.cx.replica.status().members, node)?;
    } else {
        call.cx.replica.remove(node, call.head.deadline).await?;
    }
    Ok(recorded.warn(removal_response(&call.view().state, node)))
}

/// Returns the response to a removal, which postpones an upgrade that is not final yet.
fn removal_response(state: &State, node: u64) -> Response {
    if state.rules >= NEWEST_RULES {
        return done();
    }

    let removed = state.nodes.by_id.get(&node).and_then(|node| node.removed).unwrap_or(state.now);
    let due = schema::Timestamp::from(removed.plus_ms(quartermaster_types::duration::millis(FINALIZE_AFTER)));
    done().with_warning(&format!("after this removal, the upgrade finalizes itself no earlier than {due}"))
}

pub(in crate::native) async fn update_member(call: &mut Call) -> Result {
    let node = call.number()?;
    let (request, body) = call.json::<schema::MemberAddresses>().await?;
    let schema::MemberAddresses { peer, api } = request;

    let is_address =
        |peer: &String| peer.parse::<Authority>().is_ok_and(|peer| peer.port_u16().is_some_and(|port| port > 0));
    let is_url = |api: &String| {
        let url = api.parse::<Uri>().ok().filter(|url| url.host().is_some_and(|host| !host.is_empty()));
        url.is_some_and(|url| matches!(url.scheme_str(), Some("https" | "http")))
    };
    if !peer.as_ref().is_none_or(is_address) {
        return Err(bad_body("peer must be HOST:PORT"));
    }
    if !api.as_ref().is_none_or(is_url) {
        return Err(bad_body("api must be a URL, such as https://n1.example:8089"));
    }
    if [&peer, &api].into_iter().flatten().any(|text| check_text(Word::ADDRESS, text, 2 * MAX_NAME_CHARS).is_err()) {
        return Err(bad_body(format!("an address can have at most {} characters", 2 * MAX_NAME_CHARS)));
    }

    let change = NodeChange::Move { peer: peer.as_ref().map(Into::into), api: api.as_ref().map(Into::into) };
    let recorded = record_request(call, node, change, &body).await?;
    if call.head.dry_run {
        check_member(call, node, |_role| true, "not a member")?;
    } else {
        call.cx.replica.update(node, peer, api, call.head.deadline).await?;
    }
    Ok(recorded.warn(changed_cluster(call, call.view()).await))
}

pub(in crate::native) async fn transfer_leader(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewLeader>().await?;
    let recorded = record_request(call, request.node, NodeChange::Transfer, &body).await?;
    if call.head.dry_run {
        check_member(call, request.node, |role| role != MemberRole::Learner, "not a voter")?;
        check_responsive(call, request.node)?;
    } else {
        call.cx.replica.transfer(request.node, call.head.deadline).await?;
    }
    Ok(recorded.warn(changed_cluster(call, call.view()).await))
}

/// The outcome of [`record_request`].
struct Recorded {
    has_failed: bool,
}

impl Recorded {
    fn warn(&self, response: Response) -> Response {
        if !self.has_failed {
            return response;
        }
        response.with_warning("the journal may have no record of who asked for this change, but the node's log has")
    }
}

/// Records who asks for a change. A failure is only logged, because the change may be what makes the cluster take
/// writes again.
async fn record_request(call: &Call, node: u64, change: NodeChange, body: &[u8]) -> Result<Recorded> {
    if call.head.dry_run {
        return Ok(Recorded { has_failed: false });
    }

    // Leave most of the request's time for the change itself.
    let now = Instant::now();
    let deadline = now + MAX_RECORDING_TIME.min(call.head.deadline.saturating_duration_since(now) / 3);
    let (origin, key) = (origin(&call.head)?, idempotency_key(&call.head, body)?);
    let actor = &call.caller().actor;
    let command = Command::Node(NodeCommand::Request { node, change });
    let reply = call.cx.replica.submit_from(Some(&origin), actor, key.as_ref(), &command, deadline).await;

    if let Err(error) = &reply {
        tracing::warn!(
            %error, command = command.spec().kind.name(), node, user = %actor.user, address = %origin.address,
            reason = %origin.reason, "request not recorded"
        );
    }
    Ok(Recorded { has_failed: reply.is_err() })
}

/// Checks, for a dry run, that the node is a member whose role `matches`. `otherwise` completes the error message "node
/// N is ...".
fn check_member(call: &Call, node: u64, matches: fn(MemberRole) -> bool, otherwise: &str) -> Result<()> {
    let status = call.cx.replica.status();
    let is_suitable = status.members.iter().any(|member| member.id == node && matches(member.role));
    if is_suitable { Ok(()) } else { Err(Unavailable::Membership(format!("node {node} is {otherwise}")).into()) }
}

/// Checks, for a dry run, that a member is up and its disk responds.
fn check_responsive(call: &Call, node: u64) -> Result<()> {
    if call.cx.replica.status().members.iter().any(|member| member.id == node && member.can_sync()) {
        return Ok(());
    }
    Err(Unavailable::Membership(format!("node {node} is down, or its disk is unresponsive")).into())
}

/// Checks that a majority of the other voters is up, as the leader does before it removes a voter.
fn check_remaining_quorum(members: &[MemberStatus], node: u64) -> Result<()> {
    let (removed, rest): (Vec<_>, Vec<_>) =
        members.iter().filter(|member| member.role != MemberRole::Learner).partition(|member| member.id == node);
    let up = rest.iter().filter(|member| member.can_sync()).count();
    let removes_voter = !removed.is_empty();
    if !removes_voter || up * 2 > rest.len() {
        return Ok(());
    }

    let reason = format!("without node {node}, only {up} of {} voters would be up, which is not a quorum", rest.len());
    Err(Unavailable::Membership(reason).into())
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::time::Moment;

    use super::*;

    #[test]
    fn removing_a_voter_requires_a_majority_of_the_others() {
        let member = |id, role, is_up: bool| {
            let down_since = (!is_up).then_some(Moment(1));
            MemberStatus { id, role, down_since, ..MemberStatus::default() }
        };
        let two = [member(1, MemberRole::Leader, true), member(2, MemberRole::Learner, true)];
        assert!(check_remaining_quorum(&two, 1).is_err() && check_remaining_quorum(&two, 2).is_ok());
        let three = [
            member(1, MemberRole::Leader, true),
            member(2, MemberRole::Follower, true),
            member(3, MemberRole::Follower, false),
        ];
        assert!(check_remaining_quorum(&three, 2).is_err() && check_remaining_quorum(&three, 3).is_ok());
    }
}
