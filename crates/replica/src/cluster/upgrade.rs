//! Adopts newer rules without an operator, in two steps.
//!
//! A cluster below `OLDEST_SERVED_RULES` adopts those as soon as it can, because this node refuses its clients' writes
//! until then. The previous release supports them, so a rollback to it remains possible. Any node proposes this step,
//! because the leader is upgraded last.
//!
//! The newest rules end that possibility. The leader proposes them once every member has run its release for
//! [`FINALIZE_AFTER`], unless one of them holds the upgrade. The same time must have passed since a member was last
//! removed, because that member may have been the one that held the upgrade back.

use std::sync::Arc;
use std::time::Duration;

use quartermaster_core::domain::cluster::node;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FINALIZE_AFTER, State};
use quartermaster_core::domain::time::Moment;
use quartermaster_types::api::MemberRole;
use quartermaster_types::duration::millis;
use tokio::time::{Instant, sleep};

use super::members::{record_removal, system};
use crate::node::handle::member_statuses;
use crate::node::report;
use crate::node::shared::Shared;
use crate::node::start::ATTEMPT_TIMEOUT;
use crate::types::SubmitWhen;
use crate::write::submit;
use crate::{MemberStatus, Unavailable};

/// Pause between two checks. It is short, because writes may be refused until the next one.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Adopts newer rules whenever they are due. Returns once this node's newest rules are active.
pub(crate) async fn run(shared: &Shared) {
    let mut logged = None;
    while shared.is_upgrading() {
        sleep(POLL_INTERVAL).await;
        record_missed_removals(shared).await;
        adopt_due_rules(shared).await;

        let refusal = check_served(shared, shared.published.newest().state.rules).err();
        if refusal != logged
            && let Some(error) = &refusal
        {
            tracing::error!("{error}");
        }
        logged = refusal;
    }
}

/// Makes one attempt to adopt the rules that are due, if any.
pub(crate) async fn adopt_due_rules(shared: &Shared) {
    // The cached reports are only good enough to rule an adoption out.
    if due_rules(shared, &members(shared)).is_none() {
        return;
    }
    let Some(rules) = due_rules(shared, &polled_members(shared).await) else { return };

    let command = Command::UpgradeRules { rules };
    let deadline = Instant::now() + ATTEMPT_TIMEOUT;
    match submit::submit(shared, &system(), None, &command, deadline, SubmitWhen::CatchingUpOrServing).await {
        Ok(_) => tracing::warn!(%rules, "the cluster has adopted a newer rules version"),
        Err(error) => tracing::debug!(%rules, %error, "cannot adopt a newer rules version yet"),
    }
}

fn due_rules(shared: &Shared, members: &[MemberStatus]) -> Option<Rules> {
    let current = shared.published.newest().state.rules;
    let oldest = shared.oldest_served_rules();
    if current < oldest {
        return can_adopt(members, oldest).then_some(oldest);
    }
    proven_rules(members).filter(|&rules| rules > current && shared.leads() && !has_recent_removal(shared, members))
}

fn has_recent_removal(shared: &Shared, members: &[MemberStatus]) -> bool {
    let state = &shared.published.newest().state;
    let is_recent = |removed: Moment| shared.clock.now() < removed.plus_ms(millis(FINALIZE_AFTER));
    node::last_removal(state).is_some_and(is_recent) || absent_nodes(state, members).next().is_some()
}

/// Returns the nodes that have joined and are no members, although no removal is recorded. Either step may be under way.
fn absent_nodes<'a>(state: &'a State, members: &'a [MemberStatus]) -> impl Iterator<Item = u64> + 'a {
    let present = state.nodes.by_id.iter().filter(|(_, node)| node.removed.is_none()).map(|(id, _)| *id);
    present.filter(|id| members.iter().all(|member| member.id != *id))
}

/// Completes the removals that were interrupted after their first step, so that their seven days begin.
async fn record_missed_removals(shared: &Shared) {
    if !shared.leads() {
        return;
    }

    // A node that still has its ticket may be about to become a member.
    let state = Arc::clone(&shared.published.newest().state);
    let members = members(shared);
    let removed: Vec<u64> = absent_nodes(&state, &members).filter(|id| !state.nodes.tickets.contains_key(id)).collect();
    for node in removed {
        if let Err(error) = record_removal(shared, node).await {
            tracing::debug!(node, %error, "cannot record a removal yet");
        }
    }
}

/// Refuses a client's write while the cluster's `rules` are older than those that this node serves under.
///
/// # Errors
/// Fails with the members to upgrade, and the ways out.
pub(crate) fn check_served(shared: &Shared, rules: Rules) -> Result<(), Unavailable> {
    // A node that is replaying its log, or has only just joined, does not know the cluster's rules yet.
    let oldest = shared.oldest_served_rules();
    if rules >= oldest || !shared.phase.borrow().runs() || shared.published.newest().state.cluster_id.is_empty() {
        return Ok(());
    }

    // A member that has never responded may run a version that this node cannot connect to.
    let members = members(shared);
    let outdated = members.iter().filter(|member| member.report.newest_rules < Some(oldest));
    let names: Vec<&str> = outdated.map(|member| member.member.name.as_str()).collect();
    let step = if names.is_empty() {
        "the cluster adopts it as soon as a majority responds".to_owned()
    } else {
        format!(
            "upgrade {}. To do so, stop all nodes (with the Helm chart, set replicas=0) and start each on this \
            version, or else go back to the earlier version",
            names.join(", ")
        )
    };
    Err(Unavailable::OldRules(format!("this node accepts no writes before rules version {oldest} is active: {step}")))
}

fn members(shared: &Shared) -> Vec<MemberStatus> {
    member_statuses(shared, None, shared.published.newest().state.heads.seq)
}

/// Returns the members as they describe themselves now. One that does not respond is not [recent](MemberStatus::is_recent).
///
/// An adoption cannot be undone, and a member may have been rolled back since its last report.
pub(crate) async fn polled_members(shared: &Shared) -> Vec<MemberStatus> {
    let responders = report::poll_once(shared).await;
    let mut members = members(shared);
    for member in &mut members {
        if member.id != shared.node && !responders.contains(&member.id) {
            member.last_contact_ms = None;
        }
    }
    members
}

/// Returns true if all members that are up support `rules`, and they are a majority of the voters.
///
/// A member that is down is not waited for, or one dead machine would block all writes. If it returns with an older
/// build, it stops with its data intact. A member that has not responded yet is only down after a few seconds.
fn can_adopt(members: &[MemberStatus], rules: Rules) -> bool {
    let is_up = |member: &&MemberStatus| member.down_since.is_none();
    let voters = || members.iter().filter(|member| member.role != MemberRole::Learner);

    let are_ready = members.iter().filter(is_up).all(|member| member.report.newest_rules >= Some(rules));
    are_ready && voters().filter(is_up).count() * 2 > voters().count()
}

/// Returns the newest rules that all members support, if each of them responds and has run its release for long enough,
/// and none holds the upgrade.
fn proven_rules(members: &[MemberStatus]) -> Option<Rules> {
    let agrees = |member: &MemberStatus| {
        member.is_recent() && member.report.running_time >= Some(FINALIZE_AFTER) && !member.report.holds_upgrade
    };
    if !members.iter().all(agrees) {
        return None;
    }

    members.iter().map(|member| member.report.newest_rules).min()?
}
