//! Handlers for the cluster's status, tickets, rules version and time.

pub(crate) mod backup;
pub(crate) mod members;
pub(crate) mod settings;

use std::collections::BTreeMap;
use std::time::Duration;

use hex::FromHex as _;
use hyper::StatusCode;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::cluster::node::{CreateTicket, NodeAddress, TicketCommand, last_removal};
use quartermaster_core::domain::cluster::restore::Ancestor;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, State};
use quartermaster_core::domain::time::Moment;
use quartermaster_replica::{Consistency, MemberStatus, Status, Unavailable, View};
use tokio::time::Instant;

use super::{Call, Result, bad_body, done};
use crate::Context;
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

    // A ticket takes the next id. If that is in a prepared file, its node could never join.
    if call.view().state.nodes.next <= call.cx.last_prepared_node {
        return Err(Unavailable::Internal("the cluster is still forming".to_owned()).into());
    }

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
