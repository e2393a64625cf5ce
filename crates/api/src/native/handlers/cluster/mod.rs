//! Handlers for the cluster's status, membership, rules version and time.
//!
//! Changes of the membership and the leader go to Raft directly, so they cannot be previewed like commands. A dry run
//! checks their preconditions against this node's knowledge instead.

pub(crate) mod backup;
pub(crate) mod settings;

use std::collections::BTreeMap;
use std::time::Duration;

use hex::FromHex as _;
use hyper::http::uri::Authority;
use hyper::{StatusCode, Uri};
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::cluster::node::{CreateTicket, NodeAddress, TicketCommand, last_removal};
use quartermaster_core::domain::cluster::restore::Ancestor;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::{MAX_NAME_CHARS, check_text};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FINALIZE_AFTER, NEWEST_RULES, State};
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::Moment;
use quartermaster_replica::{Consistency, MemberStatus, Status, Unavailable, View};
use tokio::time::Instant;

use super::{Call, Result, bad_body, done};
use crate::Context;
use crate::native::schema::MemberRole;
use crate::native::views::cluster::backup;
use crate::native::{as_of, schema};
use crate::response::Response;

/// The default lifetime of a ticket.
const DEFAULT_TICKET_TTL_MS: u64 = 3_600_000;
/// Cluster time is only set if it differs from the nodes' clocks by more than this. A smaller offset corrects itself.
const MIN_TIME_STEP_MS: u64 = 1_000;
/// Maximum time that a response waits for this node to apply a change that the leader has confirmed.
const MAX_CATCH_UP_TIME: Duration = Duration::from_secs(2);

pub(in crate::native) fn get(call: &Call) -> Result {
    let state = &call.view().state;
    let cluster = cluster(&call.cx, state);
    Ok(Response::ok(&if as_of::is_requested(&call.head) { as_of::cluster(cluster, state) } else { cluster }))
}

pub(in crate::native) async fn revoke_ticket(call: &mut Call) -> Result {
    let node = call.number()?;
    call.no_body().await?;
    call.submit(Command::Ticket(TicketCommand::Revoke { node }), b"").await.map(|_| done())
}

pub(in crate::native) async fn promote(call: &mut Call) -> Result {
    let node = call.number()?;
    call.no_body().await?;
    if call.head.dry_run {
        // Unlike the real request, a dry run does not check whether the node has caught up.
        check_member(call, node, |_role| true, "not a learner; it must join the cluster first")?;
        check_responsive(call, node)?;
    } else {
        call.cx.replica.promote(node, call.head.deadline).await?;
    }
    Ok(changed_cluster(call, call.view()).await)
}

pub(in crate::native) async fn remove_member(call: &mut Call) -> Result {
    let node = call.number()?;
    call.no_body().await?;
    if call.head.dry_run {
        check_member(call, node, |_role| true, "not a member")?;
        check_remaining_quorum(&call.cx.replica.status().members, node)?;
    } else {
        call.cx.replica.remove(node, call.head.deadline).await?;
    }

    let state = &call.view().state;
    if state.rules >= NEWEST_RULES {
        return Ok(done());
    }
    let removed = state.nodes.by_id.get(&node).and_then(|node| node.removed).unwrap_or(state.now);
    let due = schema::Timestamp::from(removed.plus_ms(quartermaster_types::duration::millis(FINALIZE_AFTER)));
    Ok(done().with_warning(&format!("after this removal, the upgrade finalizes itself no earlier than {due}")))
}

pub(in crate::native) async fn update_member(call: &mut Call) -> Result {
    let node = call.number()?;
    let (request, _) = call.json::<schema::MemberAddresses>().await?;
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

    if call.head.dry_run {
        check_member(call, node, |_role| true, "not a member")?;
    } else {
        call.cx.replica.update(node, peer, api, call.head.deadline).await?;
    }
    Ok(changed_cluster(call, call.view()).await)
}

pub(in crate::native) async fn transfer_leader(call: &mut Call) -> Result {
    let (request, _) = call.json::<schema::NewLeader>().await?;
    if call.head.dry_run {
        check_member(call, request.node, |role| role != MemberRole::Learner, "not a voter")?;
        check_responsive(call, request.node)?;
    } else {
        call.cx.replica.transfer(request.node, call.head.deadline).await?;
    }
    Ok(changed_cluster(call, call.view()).await)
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

/// Adopts the newest rules version that all members support. An unreachable member might return with an older build
/// and be unable to participate, so it must be brought back or removed first.
pub(in crate::native) async fn upgrade_rules(call: &mut Call) -> Result {
    call.no_body().await?;
    let current = call.view().state.rules;
    let newest = call.cx.replica.newest_common_rules(current).await?;
    let reply = call.submit(Command::UpgradeRules { rules: newest }, b"").await?;
    Ok(Response::ok(&cluster(&call.cx, &reply.view.state)))
}

/// Sets cluster time from the clocks of a majority of nodes. Does nothing if it already agrees with them.
pub(in crate::native) async fn set_time(call: &mut Call) -> Result {
    call.no_body().await?;
    let is_accurate =
        call.cx.replica.status().clocks_ahead_ms.is_some_and(|ahead| ahead.unsigned_abs() <= MIN_TIME_STEP_MS);
    if !is_accurate {
        let majority_time = call.cx.replica.right_time()?;
        let reply = call.submit(Command::SetTime(majority_time), b"").await?;
        if call.head.dry_run {
            return Ok(Response::ok(&cluster(&call.cx, &reply.view.state)));
        }
        return Ok(changed_cluster(call, &reply.view).await);
    }
    Ok(Response::ok(&cluster(&call.cx, &call.view().state)))
}

/// Describes the cluster after a change, which a follower may not have applied yet. The change has succeeded, so this
/// must not fail: if the node cannot catch up in time, for example during an election, it uses the `earlier` view.
async fn changed_cluster(call: &Call, earlier: &View) -> Response {
    let now = Instant::now();
    let patience = MAX_CATCH_UP_TIME.min(call.head.deadline.saturating_duration_since(now) / 2);
    let current = call.cx.replica.view(Consistency::Linearizable, now + patience).await;
    Response::ok(&cluster(&call.cx, &current.as_ref().unwrap_or(earlier).state))
}

/// Builds the cluster response. Everything comes from one state, including the position and digest, except the status of
/// the members, which is this node's current knowledge.
pub(super) fn cluster(cx: &Context, state: &State) -> schema::Cluster {
    let status = cx.replica.status();
    let ancestor = |old: &Ancestor| schema::Ancestor { cluster_id: old.cluster_id.to_string(), seq: old.seq };
    schema::Cluster {
        cluster_id: state.cluster_id.to_string(),
        name: state.cluster_name.to_string(),
        site: cx.site().map(hex::encode),
        node: status.node,
        leader: status.leader,
        quorum_lost_ms: status.quorum_lost.map(|lost| u64::try_from(lost.as_millis()).unwrap_or(u64::MAX)),
        removed: status.is_removed,
        term: status.term,
        members: status.members.iter().map(|member| self::member(member, &status, state)).collect(),
        applied_seq: state.heads.seq,
        digest: hex::encode(state.journal_digest()),
        time: state.now.into(),
        clocks_ahead_ms: status.clocks_ahead_ms,
        must_set_time: status.must_set_time,
        day: state.calendar.today.into(),
        day_ends: state.calendar.ends.into(),
        rules: state.rules.number(),
        active_group: state.licensing.active_group.to_string(),
        tickets: state
            .nodes
            .tickets
            .iter()
            .filter(|(node, _)| !state.nodes.by_id.contains_key(*node))
            .map(|(_, ticket)| schema::OpenTicket { node: ticket.node, expires: ticket.expires.into() })
            .collect(),
        backups: Some(schema::Backups {
            every_ms: Some(state.backups.every_ms),
            running: state.backups.running(state.now),
            last: state.backups.last.as_ref().map(backup),
            last_scheduled: state.backups.last_scheduled.as_ref().map(backup),
            last_good: state.backups.good.as_ref().map(backup),
        }),
        restored_from: state.ancestors.iter().map(ancestor).collect(),
        rejected_nodes: (status.rejected.iter())
            .map(|(&id, conflict)| schema::RejectedNode { id, reason: conflict.to_string() })
            .collect(),
        two_clusters: two_clusters(&status),
        former_members: former_members(&status, state),
        last_removal: last_removal(state).filter(|_| state.rules < NEWEST_RULES).map(Into::into),
    }
}

/// Returns the two clusters that any member knows of. In a rescued cluster, only the rescued node hears of the old one.
fn two_clusters(status: &Status) -> Option<schema::TwoClusters> {
    let both = status.members.iter().find_map(|member| member.report.two_clusters.clone())?;
    Some(schema::TwoClusters { old_cluster_id: both.old_cluster, new_cluster_id: both.new_cluster })
}

/// Returns the nodes that are no longer members and whose name has not been reused. This compares with the members
/// instead of looking for recorded removals, because a removal is recorded in a second step.
fn former_members(status: &Status, state: &State) -> Vec<schema::FormerMember> {
    let mut by_name = BTreeMap::new();
    for (&id, node) in &state.nodes.by_id {
        let NodeAddress { name, peer, api } = &node.address;
        if status.members.iter().all(|member| member.id != id && *member.member.name != **name) {
            let standby = state.nodes.standbys.contains(&id);
            let former = schema::FormerMember {
                id,
                name: name.to_string(),
                peer: peer.to_string(),
                api: api.to_string(),
                standby,
            };
            by_name.insert(name, former);
        }
    }
    by_name.into_values().collect()
}

fn member(member: &MemberStatus, status: &Status, state: &State) -> schema::Member {
    let report = &member.report;
    let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    let time = |seconds: u64| schema::Timestamp::from(Moment(seconds.saturating_mul(1_000)));
    let room = report.room;
    let disk = report.disk;
    schema::Member {
        id: member.id,
        name: member.member.name.clone(),
        role: member.role,
        standby: member.is_standby,
        applied_seq: if member.id == status.node { Some(state.heads.seq) } else { member.applied_seq },
        peer: member.member.peer.clone(),
        api: member.member.api.clone(),
        last_contact_ms: member.last_contact_ms,
        down_since: member.down_since.map(Into::into),
        version: report.version.clone(),
        newest_rules: report.newest_rules.map(Rules::number),
        running_ms: report.running_time.map(quartermaster_types::duration::millis),
        holds_upgrade: report.holds_upgrade,
        certificates_end: (report.certificates.end > 0).then(|| time(report.certificates.end)),
        ca_end: report.certificates.authority_end.map(time),
        tls_cert_start: report.certificates.tls_cert.map(|dates| time(dates.start)),
        tls_cert_end: report.certificates.tls_cert.map(|dates| time(dates.end)),
        certificates_site: report.certificates.site.map(hex::encode),
        trusted_sites: report.certificates.trusted_sites.iter().map(hex::encode).collect(),
        certificates_error: report.certificates.error.clone(),
        clock_ahead_ms: member.clock_ahead_ms,
        behind_records: member.behind_records,
        disk_free_bytes: disk.map(|disk| disk.free_bytes),
        disk_total_bytes: disk.map(|disk| disk.total_bytes),
        round_trip_us: member.round_trip.map(micros),
        sync_us: report.sync.map(micros),
        takes_writes: report.takes_writes,
        busy: report.is_busy,
        overloaded: report.is_overloaded,
        machine: report.machine.clone(),
        lookup_problems: (report.lookups.iter().cloned())
            .map(|lookup| schema::LookupProblem {
                host: lookup.host,
                error: lookup.error,
                has_address: lookup.has_address,
            })
            .collect(),
        disk_hangs_ms: report.disk_hangs().map(|time| micros(time) / 1_000),
        damaged_files: report.damaged_files.clone(),
        snapshot_error: status.members.iter().find_map(|sender| sender.report.snapshot_errors.get(&member.id).cloned()),
        snapshot_transfer: report.snapshot_transfer.map(|transfer| schema::SnapshotTransfer {
            received_bytes: transfer.received_bytes,
            percent: transfer.percent.into(),
        }),
        short_past: report.short_past.map(|past| schema::ShortPast {
            days: past.days,
            retention_days: state.settings.retention_days,
            audit_bytes: past.audit_bytes,
            retention_bytes: state.settings.retention_bytes,
            dropped_for_room: room.dropped_for_room,
        }),
        disk_forecast: room.fills_up.map(|full| schema::DiskForecast {
            days_left: full.days_left,
            bytes_per_day: full.bytes_per_day,
            drops_records: full.drops_records,
        }),
        skips_merges: room.skips_merges,
        state_differs: member.state_differs,
        unreachable_peers: member.unreachable_peers.clone(),
    }
}

pub(in crate::native) async fn create_ticket(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewTicket>().await?;
    let hash = Hash::from_hex(&request.secret_hash)
        .map_err(|_not_hex| bad_body("secret_hash must be a SHA-256 hash of 64 hex digits"))?;
    let ttl_ms = request.ttl_ms.unwrap_or(DEFAULT_TICKET_TTL_MS);
    let create = CreateTicket { hash, ttl_ms };
    let command = if request.standby { TicketCommand::CreateStandby(create) } else { TicketCommand::Create(create) };
    let reply = call.submit(Command::Ticket(command), &body).await?;

    let Outcome::Done(events) = &reply.outcome else {
        return Err(Unavailable::ResultLost("unexpected result while creating a ticket".to_owned()).into());
    };
    let created_ticket = events.iter().find_map(|event| match event {
        Event::TicketCreated { ticket } => Some(ticket),
        _ => None,
    });
    let ticket = created_ticket.ok_or_else(|| Unavailable::ResultLost("no ticket was created".to_owned()))?;

    let status = call.cx.replica.status();
    let state = &reply.view.state;
    let members = status.members.iter().map(|member| self::member(member, &status, state)).collect();
    let cluster_id = state.cluster_id.to_string();
    let authority = Some(state.authority().to_string());
    let expires = ticket.expires.into();
    let created = schema::Ticket { node: ticket.node, cluster_id, authority, expires, members };
    Ok(Response::json(StatusCode::CREATED, &created))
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
