//! Checks that a cluster survives as many failures as `status` says it can.

use std::time::Duration;

use quartermaster_presentation::health::Voters;
use quartermaster_types::api::{Cluster, Member, RejectedNode};
use tokio::time::sleep;

use super::limits::{eventually, take_writes};
use super::machine::Ending;
use super::testbed::Testbed;
use crate::{MemberStatus, Status, host};

/// Within this time, "can lose" reflects a fault.
const NOTICED_WITHIN: Duration = Duration::from_secs(15);

/// Cuts the power of as many voters as the most confident node allows, and waits for a write.
pub(super) async fn check(testbed: &Testbed) {
    if highest_claim(testbed) == 0 {
        return;
    }
    sleep(NOTICED_WITHIN).await;
    let count = highest_claim(testbed);
    if count == 0 {
        return;
    }

    // The leader is always among them, because its loss needs the most links.
    let mut victims = testbed.ids_by_rank();
    fastrand::Rng::with_seed(host::random()).shuffle(&mut victims[1..]);
    for &id in &victims[..count] {
        testbed.note(&format!("the status tolerates {count} failures, so node {id} loses power"));
        testbed.end(id, Ending::PowerCut);
    }
    eventually("the cluster survives the failures that it tolerates", take_writes(testbed, 1)).await;
}

fn highest_claim(testbed: &Testbed) -> usize {
    let alive = testbed.running().into_iter().filter(|node| node.failure().is_none());
    alive.map(|node| can_lose(&node.replica.status())).max().unwrap_or(0)
}

/// Returns what `status` prints, given the fields of the API's response that it uses for that.
fn can_lose(status: &Status) -> usize {
    let member = |member: &MemberStatus| Member {
        id: member.id,
        role: member.role,
        applied_seq: member.applied_seq,
        down_since: member.down_since.map(Into::into),
        takes_writes: member.report.takes_writes,
        disk_hangs_ms: member.report.disk_hangs().map(|time| time.as_millis() as u64),
        unreachable_peers: member.unreachable_peers.clone(),
        ..Member::default()
    };
    let members = status.members.iter().map(member).collect();
    let rejected_nodes = status.rejected.keys().map(|&id| RejectedNode { id, reason: String::new() }).collect();
    Voters::of(&Cluster { members, rejected_nodes, ..Cluster::default() }).can_lose()
}
