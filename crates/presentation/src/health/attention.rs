//! Findings about a cluster's nodes.
//!
//! All findings here are derived from the status response of one node, the *responding node*. A node is *rejected* if it
//! has a valid certificate, but cannot be the member that it claims to be.

use quartermaster_types::api::{AttentionItem, Cluster, Member, MemberRole, Message, Timestamp, Topic};

use super::{
    Advice, Fact, Finding, Kind, REGAIN_MAJORITY, Schedule, Visibility, Voters, are_apart, backups, certificates, disk,
    furthest, is_catching_up, is_rejected, kinds, node_name, standby, time_problem, upgrade, why_not_working,
    working_voters,
};

/// A member that is behind by more records than this is reported as a problem. Under load, some hundred records are
/// always in flight.
pub(super) const MAX_LAG: u64 = 10_000;

pub(super) const RENEW_CERTIFICATES: &str = "if the clocks are right, renew the expired certificates, because nodes reject them; see docs/operate/certificates.md";
const REGAIN_MAJORITY_OR_TAKE_OVER: &str = "start the voters that are down, or repair the network between them; if their \
    site is lost, follow \"Take over\" in docs/operate/site-loss.md";
const WAIT_FOR_TRANSFER: &str = "wait for the transfer to finish; a restart of the node or the leader starts it again";

/// Creates an item from a message, for a node that does not provide its items. The node decides the kind and severity.
pub fn item_of_message(message: &Message) -> AttentionItem {
    let fact = Fact { severity: message.severity, ..Fact::new(kinds::LICENSE_NOTICE, Topic::License) };
    let item = fact.into_item(message.text.clone(), Advice::new("see all messages", "message list"));
    AttentionItem { kind: message.category.clone(), ..item }
}

/// Quotes a name as a single shell word.
pub fn quoted(name: &str) -> String {
    let is_plain = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.:@/".contains(c));
    if is_plain { name.to_owned() } else { format!("'{}'", name.replace('\'', r"'\''")) }
}

/// Returns the problems that make a cluster unhealthy, worst first. `time` formats timestamps.
pub fn problems(cluster: &Cluster, time: impl Fn(Timestamp) -> String) -> Vec<String> {
    errors(cluster, &time).into_iter().map(|error| error.into_item().text).collect()
}

/// Returns the items of all [`findings`], for a client that has nothing but the cluster's status.
pub fn attention(cluster: &Cluster, time: impl Fn(Timestamp) -> String) -> Vec<AttentionItem> {
    findings(cluster, None, &time).into_iter().map(Finding::into_item).collect()
}

/// Returns the findings about nodes and backups. `time` formats timestamps.
pub fn findings<'a>(
    cluster: &'a Cluster,
    schedule: Option<Schedule<'_>>,
    time: impl Fn(Timestamp) -> String + Clone + 'a,
) -> Vec<Finding<'a>> {
    let mut all = errors(cluster, time.clone());
    let members = &cluster.members;
    for member in members {
        all.extend(disk::findings(member, cluster.time));
        all.extend(certificates::ending(cluster, member));
        all.extend(certificates::tls_cert_ending(member, cluster.time));
    }
    all.extend(certificates::ca_ending(cluster));
    all.extend(members.iter().filter_map(certificates::unusable));
    all.extend(members.iter().filter_map(|member| certificates::distrusted(cluster, member)));
    all.extend(certificates::different_cas(cluster));

    all.extend(members.iter().filter_map(lookups));
    all.extend(members.iter().filter(|member| member.overloaded).map(overload));
    all.extend(broken_links(cluster));
    all.extend(standby::findings(cluster, &time));
    all.extend(two_voters(cluster));
    all.extend(shared_machine(cluster));

    all.extend(backups::findings(cluster, schedule));
    all.extend(upgrade::finding(cluster, time));
    all
}

/// Starts a finding about the cluster. There are few nodes, so none is left to a summary.
pub(super) fn fact(kind: &'static Kind) -> Fact {
    Fact { visibility: Visibility::Always, ..Fact::new(kind, Topic::Cluster) }
}

fn error<'a>(kind: &'static Kind, node: &str, step: &'static str, text: impl FnOnce() -> String + 'a) -> Finding<'a> {
    fact(kind).about(node).worded(move || (text(), Advice::new(step, "cluster members")))
}

fn errors<'a>(cluster: &'a Cluster, time: impl Fn(Timestamp) -> String + Clone + 'a) -> Vec<Finding<'a>> {
    const START: &str =
        "start the node or repair its network, and check its log and clock; replace it only if its disk is lost";

    // Its former peers no longer respond to a removed node, so it would report all of them as down.
    if cluster.removed {
        let text = || format!("node {} was removed from the cluster: stop it and use another node", cluster.node);
        let step = "remove it from the clients' address lists";
        return vec![error(kinds::NODE_REMOVED, &node_name(cluster, cluster.node), step, text)];
    }

    let mut all = Vec::from_iter(two_clusters(cluster));
    if cluster.quorum_lost_ms.is_some() || cluster.leader.is_none() {
        all.push(error(kinds::NO_MAJORITY, "", step_without_majority(cluster), || match cluster.quorum_lost_ms {
            Some(ms) => {
                format!("no majority has confirmed a leader for {} s: the cluster does not accept writes", ms / 1_000)
            }
            None => "no leader is known: the cluster has no quorum, or an election is in progress".to_owned(),
        }));
    }
    if let Some(text) = time_problem(cluster) {
        all.push(error(kinds::TIME_NOT_SET, "", "check the nodes' clocks first", || text));
    }
    all.extend(conflicts(cluster));

    let applied = furthest(cluster);
    for member in cluster.members.iter().filter(|member| !is_rejected(cluster, member)) {
        // The cluster does not depend on a standby, so one that is not current is only a warning.
        if member.standby {
            all.extend(damage(member).filter(|_| member.down_since.is_none()));
            continue;
        }

        let name = &member.name;
        let (cause, step) = match certificates::with_expired(cluster, member) {
            Some(expired) => (format!(", and the certificates of {} have expired", expired.name), RENEW_CERTIFICATES),
            None => (String::new(), START),
        };
        if let Some(since) = member.down_since {
            let time = time.clone();
            let text = move || format!("node {name} has been down since {}{cause}", time(since));
            all.push(error(kinds::NODE_DOWN, name, step, text));
            continue;
        }
        all.extend(damage(member));

        // Without a quorum, no node accepts writes. The `no_majority` item covers that, so a node gets its own item
        // only if it has another problem too.
        let has_own_cause =
            member.disk_hangs_ms.is_some() || member.snapshot_transfer.is_some() || member.snapshot_error.is_some();
        let only_lacks_quorum =
            member.takes_writes == Some(false) && cluster.quorum_lost_ms.is_some() && !has_own_cause;
        if let Some(text) = upgrade::awaits_rules(cluster, member) {
            all.push(error(kinds::NODE_NOT_WORKING, name, upgrade::UPGRADE_ALL, || text));
        } else if !only_lacks_quorum && let Some(text) = why_not_working(member) {
            let step = if cause.is_empty() { step_for_member(member) } else { step };
            all.push(error(kinds::NODE_NOT_WORKING, name, step, || text));
        }

        match member.applied_seq.map(|seq| applied - seq) {
            None => {
                all.push(error(kinds::NODE_DOWN, name, step, move || format!("node {name} is not responding{cause}")))
            }
            Some(lag) if lag > MAX_LAG => {
                let text = move || format!("node {name} is behind by {lag} records");
                let step = "wait for it to catch up; if it does not, check its disk and its network";
                all.push(error(kinds::NODE_BEHIND, name, step, text));
            }
            Some(_) => {}
        }
    }
    all
}

fn damage(member: &Member) -> Option<Finding<'_>> {
    if member.damaged_files.is_empty() {
        return None;
    }

    let text = || format!("node {} has damaged files ({}): replace it", member.name, member.damaged_files.join(", "));
    let step = "replace the node, starting from an empty disk, with `cluster prepare --replace`";
    Some(error(kinds::NODE_DAMAGED, &member.name, step, text))
}

/// Returns an error if both sides of a rescue are running.
fn two_clusters(cluster: &Cluster) -> Option<Finding<'_>> {
    const CHOOSE: &str = "keep one of them. To keep the rescued cluster, stop all nodes of the old one; restarting all \
        old voters together also stops them. To keep the old cluster, stop the rescued one, and run `cluster \
        ignore-rescue` with its id on each old node. See \"If both clusters serve\" in docs/operate/site-loss.md";

    let both = cluster.two_clusters.as_ref()?;
    Some(error(kinds::TWO_CLUSTERS, "", CHOOSE, move || {
        let name = |id: &str| if id == cluster.cluster_id { format!("{id} (this one)") } else { id.to_owned() };
        format!(
            "cluster {} was rescued from cluster {}, which is still running: both can grant the same seats",
            name(&both.new_cluster_id),
            name(&both.old_cluster_id)
        )
    }))
}

/// Returns the next step for a cluster that has no majority.
pub fn step_without_majority(cluster: &Cluster) -> &'static str {
    if cluster.members.iter().any(|member| certificates::have_expired(member, certificates::now(cluster))) {
        return RENEW_CERTIFICATES;
    }

    let voters = Voters::of(cluster);
    let awaits_voter =
        cluster.members.iter().any(|member| member.role != MemberRole::Learner && is_catching_up(member));
    if awaits_voter && voters.up * 2 > voters.all {
        return WAIT_FOR_TRANSFER;
    }
    if cluster.members.iter().any(|member| member.standby) { REGAIN_MAJORITY_OR_TAKE_OVER } else { REGAIN_MAJORITY }
}

fn step_for_member(member: &Member) -> &'static str {
    if is_catching_up(member) {
        return WAIT_FOR_TRANSFER;
    }
    if member.busy {
        return "check the disks of this node and the leader; if the problem persists, transfer leadership with \
            `cluster transfer`";
    }
    "check the node's log, disk and network"
}

/// Returns an error for each node whose data conflicts with that of the responding node.
fn conflicts(cluster: &Cluster) -> Vec<Finding<'_>> {
    const RESTORE: &str = "stop the node and check its log; then restart it with its original disk and the \
        cluster's current version, or replace it";
    const CHOOSE: &str = "delete no data yet, because either side may hold the only copy of some writes; see \
        \"Conflicting histories\" in docs/operate/rollback.md";

    let mut conflicts = Vec::new();
    for rejected in &cluster.rejected_nodes {
        let member = cluster.members.iter().find(|member| member.id == rejected.id);
        let step = if member.is_some_and(|member| member.state_differs) { CHOOSE } else { RESTORE };
        let text = || format!("node {} is rejected: {}", node_name(cluster, rejected.id), rejected.reason);
        conflicts.push(error(kinds::NODE_REJECTED, &node_name(cluster, rejected.id), step, text));
    }

    for member in &cluster.members {
        if member.state_differs && !is_rejected(cluster, member) {
            let text = || format!("the state of node {} differs from this node's", member.name);
            conflicts.push(error(kinds::STATE_DIFFERS, &member.name, CHOOSE, text));
        }
    }
    conflicts
}

fn overload(member: &Member) -> Finding<'_> {
    fact(kinds::NODE_OVERLOADED).about(&member.name).worded(|| {
        let text = format!("node {} is overloaded, and is telling some clients to come back later", member.name);
        (text, Advice::new("check the node's log, and see \"Overload\" in docs/reference/capacity.md", ""))
    })
}

/// Returns a warning for each pair of voters that both work, but not with each other.
fn broken_links(cluster: &Cluster) -> Vec<Finding<'_>> {
    const STEP: &str = "run `status` against both nodes, and check the network between their peer ports";
    let voters = working_voters(cluster);
    let mut warnings = Vec::new();
    for &one in &voters {
        for &other in voters.iter().filter(|other| one.id < other.id && are_apart(one, other)) {
            warnings.push(fact(kinds::BROKEN_LINK).worded(|| {
                let link = format!("the link between nodes {} and {}", one.name, other.name);
                (format!("{link} is broken: the cluster tolerates fewer failures"), Advice::new(STEP, ""))
            }));
        }
    }
    warnings
}

/// Returns a warning if there are two voters, which look redundant although each of them is needed.
fn two_voters(cluster: &Cluster) -> Option<Finding<'_>> {
    if Voters::of(cluster).all != 2 {
        return None;
    }

    let text = "two voters tolerate no failure: the cluster stops if either of them fails";
    let step = "add or promote a third voter; see \"Add a node\" in docs/operate/nodes.md";
    Some(fact(kinds::TWO_VOTERS).worded(move || (text.to_owned(), Advice::new(step, ""))))
}

/// Returns a warning if several voters share a machine, and the others are not a majority.
fn shared_machine(cluster: &Cluster) -> Option<Finding<'_>> {
    let voters: Vec<&Member> = cluster.members.iter().filter(|member| member.role != MemberRole::Learner).collect();
    let machines = || voters.iter().filter_map(|voter| voter.machine.as_deref());
    // Find the machine with the most voters.
    let (count, machine) = machines().map(|name| (machines().filter(|other| *other == name).count(), name)).max()?;
    if count < 2 || count * 2 < voters.len() {
        return None;
    }

    Some(fact(kinds::SHARED_MACHINE).worded(move || {
        let text =
            format!("{count} of {} voters run on machine {machine}: the cluster stops if it fails", voters.len());
        let step =
            "move nodes to other machines, one at a time; see \"Machines\" in docs/operate/kubernetes-maintenance.md";
        (text, Advice::new(step, ""))
    }))
}

/// Returns a warning if a member's lookups of its peers fail or are slow.
fn lookups(member: &Member) -> Option<Finding<'_>> {
    // Report a host whose address is unknown, if there is one (`false` sorts first).
    let worst = member.lookup_problems.iter().min_by_key(|problem| problem.has_address)?;
    let name = &member.name;
    Some(fact(kinds::NAME_LOOKUP).about(name).worded(move || {
        let more = match member.lookup_problems.len() {
            1 => String::new(),
            count => format!(" and {} more", count - 1),
        };
        let effect =
            if worst.has_address { "using the last known address" } else { "no address is known for that host" };
        let text = format!("node {name} cannot reliably resolve {}{more} ({}): {effect}", worst.host, worst.error);
        (text, Advice::new("check the host name, and the name servers in the node's /etc/resolv.conf", ""))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_down_is_blamed_on_its_certificates_only_if_they_have_expired() {
        let item = |end| {
            let (certificates_end, down_since) = (Some(Timestamp::from_millis(end)), Some(Timestamp::from_millis(1)));
            let member = Member { id: 2, name: "n2".into(), certificates_end, down_since, ..Member::default() };
            let cluster = Cluster { time: Timestamp::from_millis(10), members: vec![member], ..Cluster::default() };
            attention(&cluster, |_| "noon".to_owned()).into_iter().find(|item| kinds::NODE_DOWN.includes(item)).unwrap()
        };
        assert_eq!(item(5).text, "node n2 has been down since noon, and the certificates of n2 have expired");
        assert!(!item(5).next_step.contains("network") && item(15).next_step.contains("network"));
    }

    #[test]
    fn both_sides_of_a_rescue_say_which_was_rescued_from_which() {
        for (own, expected) in [
            ("old", "cluster new was rescued from cluster old (this one), which is still running"),
            ("new", "cluster new (this one) was rescued from cluster old, which is still running"),
        ] {
            let two_clusters = serde_json::from_str(r#"{"old_cluster_id": "old", "new_cluster_id": "new"}"#).unwrap();
            let cluster = Cluster { cluster_id: own.into(), leader: Some(1), two_clusters, ..Cluster::default() };
            let problems = problems(&cluster, |time| time.to_string());
            assert!(problems.len() == 1 && problems[0].starts_with(expected), "{problems:?}");
        }
    }

    #[test]
    fn a_name_in_a_command_stays_one_word() {
        assert_eq!(["web-1", "a b", "it's; $(x)"].map(quoted), ["web-1", "'a b'", r"'it'\''s; $(x)'"]);

        // Without quotes, an empty word would vanish, and zsh would replace `=ls` with the path of that command.
        assert_eq!(["", "=ls"].map(quoted), ["''", "'=ls'"]);
    }
}
