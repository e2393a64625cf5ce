//! Attention items about a cluster's nodes and backups, each with a next step.
//!
//! All items here are derived from the status response of one node, the *responding node*. A node is *rejected* if it
//! has a valid certificate, but cannot be the member that it claims to be.

use quartermaster_types::api::{
    AttentionItem, Cluster, Member, MemberRole, Message, Remedy, Severity, Timestamp, Topic,
};
use quartermaster_types::duration::{self, DAY_MS};

use super::{
    Kind, REGAIN_MAJORITY, Voters, are_apart, certificates, disk, failed_backup, furthest, is_catching_up, is_rejected,
    kinds, node_name, time_problem, upgrade, why_not_working, working_voters,
};

/// A member that is behind by more records than this is reported as a problem. Under load, some hundred records are
/// always in flight.
const MAX_LAG: u64 = 10_000;

/// Without a schedule, the last verified backup is too old after this many days.
const MAX_BACKUP_AGE_DAYS: u64 = 7;

const WAIT_FOR_TRANSFER: &str = "wait for the transfer to finish; a restart of the node or the leader starts it again";

/// Creates an item without a next step.
pub fn item(severity: Severity, topic: Topic, kind: &Kind, text: impl Into<String>) -> AttentionItem {
    debug_assert!(kind.levels.contains(&severity), "add {severity} to the levels of {}", kind.name);
    item_of_any_kind(severity, topic, kind.name, text.into())
}

/// Creates an item from a message, for a node that does not provide its items. The node decides the kind and severity.
pub fn item_of_message(message: &Message) -> AttentionItem {
    item_of_any_kind(message.severity, Topic::License, &message.category, message.text.clone())
}

fn item_of_any_kind(severity: Severity, topic: Topic, kind: &str, text: String) -> AttentionItem {
    AttentionItem {
        severity,
        kind: kind.to_owned(),
        text,
        next_step: String::new(),
        command: None,
        topic,
        name: None,
        remedy: Some(Remedy::Inspect),
        target: None,
        due_at: None,
        summarizes: None,
        can_accept: false,
        day: None,
    }
}

/// Builder methods for an [`AttentionItem`].
pub trait ItemBuilder {
    /// Sets the next step and, unless `arguments` is empty, the suggested command.
    fn next(self, step: &str, arguments: &str) -> Self;

    /// Sets the name of the affected object, unless it is empty.
    fn about(self, name: &str) -> Self;

    /// Sets the action to offer and, unless `target` is empty, the object that it applies to.
    fn offer(self, remedy: Remedy, target: &str) -> Self;

    /// Sets the deadline for preventing serious harm, by which a warning is ranked.
    fn due(self, deadline: Timestamp) -> Self;

    /// Marks the item as the summary of this many problems that are not listed.
    fn summarizes(self, count: usize) -> Self;
}

impl ItemBuilder for AttentionItem {
    fn next(self, step: &str, arguments: &str) -> AttentionItem {
        let command = (!arguments.is_empty()).then(|| format!("quartermaster {arguments}"));
        AttentionItem { next_step: step.to_owned(), command, ..self }
    }

    fn about(self, name: &str) -> AttentionItem {
        AttentionItem { name: (!name.is_empty()).then(|| name.to_owned()), ..self }
    }

    fn offer(self, remedy: Remedy, target: &str) -> AttentionItem {
        AttentionItem { remedy: Some(remedy), target: (!target.is_empty()).then(|| target.to_owned()), ..self }
    }

    fn due(self, deadline: Timestamp) -> AttentionItem {
        AttentionItem { due_at: Some(deadline), ..self }
    }

    fn summarizes(self, count: usize) -> AttentionItem {
        AttentionItem { summarizes: Some(count as u64), ..self }
    }
}

/// Quotes a name as a single shell word.
pub fn quoted(name: &str) -> String {
    let is_plain = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.:@/".contains(c));
    if is_plain { name.to_owned() } else { format!("'{}'", name.replace('\'', r"'\''")) }
}

/// Returns the problems that make a cluster unhealthy, worst first. `time` formats timestamps.
pub fn problems(cluster: &Cluster, time: impl Fn(Timestamp) -> String) -> Vec<String> {
    errors(cluster, time).into_iter().map(|item| item.text).collect()
}

/// Like [`problems`], but returns full items and includes those that are not urgent yet.
pub fn attention(cluster: &Cluster, time: impl Fn(Timestamp) -> String) -> Vec<AttentionItem> {
    let mut items = errors(cluster, &time);
    let members = &cluster.members;
    items.extend(of_each(members, |member| {
        disk::items(member, cluster.time).chain(certificates::ending(member, cluster.time))
    }));
    items.extend(of_each(members, certificates::unusable));
    items.extend(of_each(members, |member| certificates::distrusted(cluster, member)));
    items.extend(certificates::different_cas(cluster));

    items.extend(of_each(members, lookups));
    items.extend(of_each(members, |member| member.overloaded.then(|| overload(member))));
    items.extend(broken_links(cluster));
    items.extend(two_voters(cluster));
    items.extend(shared_machine(cluster));

    items.extend(backup(cluster));
    items.extend(upgrade::attention(cluster, time));
    items
}

/// Returns the items of each member, with its name.
fn of_each<'a, I: IntoIterator<Item = AttentionItem>>(
    members: &'a [Member],
    items_of: impl Fn(&'a Member) -> I,
) -> impl Iterator<Item = AttentionItem> {
    members.iter().flat_map(move |member| items_of(member).into_iter().map(|item| item.about(&member.name)))
}

pub(super) fn warning(kind: &Kind, text: impl Into<String>) -> AttentionItem {
    item(Severity::Warn, Topic::Cluster, kind, text)
}

fn errors(cluster: &Cluster, time: impl Fn(Timestamp) -> String) -> Vec<AttentionItem> {
    const START: &str =
        "start the node or repair its network, and check its log and clock; replace it only if its disk is lost";
    let mut items = Vec::new();
    let mut add = |kind, node: &str, text: String, step| {
        items.push(item(Severity::Error, Topic::Cluster, kind, text).next(step, "cluster members").about(node));
    };

    if cluster.removed {
        let text = format!("node {} was removed from the cluster: stop it and use another node", cluster.node);
        add(kinds::NODE_REMOVED, &node_name(cluster, cluster.node), text, "remove it from the clients' address lists");
        // Its former peers no longer respond to it, so it would report all of them as down.
        return items;
    }

    if let Some(ms) = cluster.quorum_lost_ms {
        let text =
            format!("no majority has confirmed a leader for {} s: the cluster does not accept writes", ms / 1_000);
        add(kinds::NO_MAJORITY, "", text, step_without_majority(cluster));
    } else if cluster.leader.is_none() {
        let text = "no leader is known: the cluster has no quorum, or an election is in progress".to_owned();
        add(kinds::NO_MAJORITY, "", text, step_without_majority(cluster));
    }
    if let Some(text) = time_problem(cluster) {
        add(kinds::TIME_NOT_SET, "", text, "check the nodes' clocks first");
    }
    for conflict in conflicts(cluster) {
        add(conflict.kind, &conflict.node, conflict.text, conflict.step);
    }

    let applied = furthest(cluster);
    for member in cluster.members.iter().filter(|member| !is_rejected(cluster, member)) {
        let name = &member.name;
        if let Some(since) = member.down_since {
            add(kinds::NODE_DOWN, name, format!("node {name} has been down since {}", time(since)), START);
            continue;
        }
        if !member.damaged_files.is_empty() {
            let text = format!("node {name} has damaged files ({}): replace it", member.damaged_files.join(", "));
            add(
                kinds::NODE_DAMAGED,
                name,
                text,
                "replace the node, starting from an empty disk, with `cluster prepare --replace`",
            );
        }

        // Without a quorum, no node accepts writes. The `no_majority` item covers that, so a node gets its own item
        // only if it has another problem too.
        let has_own_cause =
            member.disk_hangs_ms.is_some() || member.snapshot_transfer.is_some() || member.snapshot_error.is_some();
        let only_lacks_quorum =
            member.takes_writes == Some(false) && cluster.quorum_lost_ms.is_some() && !has_own_cause;
        if let Some(text) = upgrade::awaits_rules(cluster, member) {
            add(kinds::NODE_NOT_WORKING, name, text, upgrade::UPGRADE_ALL);
        } else if !only_lacks_quorum && let Some(text) = why_not_working(member) {
            add(kinds::NODE_NOT_WORKING, name, text, step_for_member(member));
        }

        match member.applied_seq.map(|seq| applied - seq) {
            None => add(kinds::NODE_DOWN, name, format!("node {name} is not responding"), START),
            Some(lag) if lag > MAX_LAG => {
                let step = "wait for it to catch up; if it does not, check its disk and its network";
                add(kinds::NODE_BEHIND, name, format!("node {name} is behind by {lag} records"), step);
            }
            Some(_) => {}
        }
    }
    items
}

fn step_without_majority(cluster: &Cluster) -> &'static str {
    let voters = Voters::of(cluster);
    let awaits_voter =
        cluster.members.iter().any(|member| member.role != MemberRole::Learner && is_catching_up(member));
    if awaits_voter && voters.up * 2 > voters.all {
        return WAIT_FOR_TRANSFER;
    }
    REGAIN_MAJORITY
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

/// A node whose data conflicts with that of the responding node.
struct Conflict {
    kind: &'static Kind,
    node: String,
    text: String,
    step: &'static str,
}

fn conflicts(cluster: &Cluster) -> Vec<Conflict> {
    const RESTORE: &str = "stop the node and check its log; then restart it with its original disk and the \
        cluster's current version, or replace it";
    const CHOOSE: &str = "delete no data yet, because either side may hold the only copy of some writes; see \
        \"Conflicting histories\" in docs/operate/rollback.md";

    let mut conflicts = Vec::new();
    for rejected in &cluster.rejected_nodes {
        let member = cluster.members.iter().find(|member| member.id == rejected.id);
        let name = node_name(cluster, rejected.id);
        let step = if member.is_some_and(|member| member.state_differs) { CHOOSE } else { RESTORE };
        let text = format!("node {name} is rejected: {}", rejected.reason);
        conflicts.push(Conflict { kind: kinds::NODE_REJECTED, node: name, text, step });
    }

    for member in &cluster.members {
        if member.state_differs && !is_rejected(cluster, member) {
            let text = format!("the state of node {} differs from this node's", member.name);
            conflicts.push(Conflict { kind: kinds::STATE_DIFFERS, node: member.name.clone(), text, step: CHOOSE });
        }
    }
    conflicts
}

fn overload(member: &Member) -> AttentionItem {
    let text = format!("node {} is overloaded, and is telling some clients to come back later", member.name);
    warning(kinds::NODE_OVERLOADED, text)
        .next("check the node's log, and see \"Overload\" in docs/reference/capacity.md", "")
}

/// Returns a warning for each pair of voters that both work, but not with each other.
fn broken_links(cluster: &Cluster) -> Vec<AttentionItem> {
    const STEP: &str = "run `status` against both nodes, and check the network between their peer ports";
    let voters = working_voters(cluster);
    let mut items = Vec::new();
    for one in &voters {
        for other in voters.iter().filter(|other| one.id < other.id && are_apart(one, other)) {
            let text = format!(
                "the link between nodes {} and {} is broken: the cluster tolerates fewer failures",
                one.name, other.name
            );
            items.push(warning(kinds::BROKEN_LINK, text).next(STEP, ""));
        }
    }
    items
}

/// Returns a warning if there are two voters, which look redundant although each of them is needed.
fn two_voters(cluster: &Cluster) -> Option<AttentionItem> {
    if Voters::of(cluster).all != 2 {
        return None;
    }

    let text = "two voters tolerate no failure: the cluster stops if either of them fails";
    Some(
        warning(kinds::TWO_VOTERS, text)
            .next("add or promote a third voter; see \"Add a node\" in docs/operate/nodes.md", ""),
    )
}

/// Returns a warning if several voters share a machine, and the others are not a majority.
fn shared_machine(cluster: &Cluster) -> Option<AttentionItem> {
    let voters: Vec<&Member> = cluster.members.iter().filter(|member| member.role != MemberRole::Learner).collect();
    let machines = || voters.iter().filter_map(|voter| voter.machine.as_deref());
    // Find the machine with the most voters.
    let (count, machine) = machines().map(|name| (machines().filter(|other| *other == name).count(), name)).max()?;
    if count < 2 || count * 2 < voters.len() {
        return None;
    }

    let text = format!("{count} of {} voters run on machine {machine}: the cluster stops if it fails", voters.len());
    let step =
        "move nodes to other machines, one at a time; see \"Machines\" in docs/operate/kubernetes-maintenance.md";
    Some(warning(kinds::SHARED_MACHINE, text).next(step, ""))
}

/// Returns a warning if a member's lookups of its peers fail or are slow.
fn lookups(member: &Member) -> Option<AttentionItem> {
    // Report a host whose address is unknown, if there is one (`false` sorts first).
    let worst = member.lookup_problems.iter().min_by_key(|problem| problem.has_address)?;
    let more = match member.lookup_problems.len() {
        1 => String::new(),
        count => format!(" and {} more", count - 1),
    };
    let effect = if worst.has_address { "using the last known address" } else { "no address is known for that host" };
    let text = format!("node {} cannot reliably resolve {}{more} ({}): {effect}", member.name, worst.host, worst.error);
    Some(
        warning(kinds::NAME_LOOKUP, text)
            .next("check the host name, and the name servers in the node's /etc/resolv.conf", ""),
    )
}

/// Returns the warning about backups. It has no name, because the nodes take turns, and the fault stays the same.
fn backup(cluster: &Cluster) -> Option<AttentionItem> {
    if let Some((backup, failure)) = failed_backup(cluster) {
        let item = warning(kinds::BACKUP_FAILED, format!("the last backup {failure}"));
        return Some(if backup.scheduled {
            item.next("check that node's log, and that its backup_folder is mounted, writable and not full", "")
        } else {
            item.next("check that node's log, and create the backup again", "backup save FILE")
        });
    }

    let good = cluster.backups.as_ref()?.last_good.as_ref();
    let age = good.map(|good| cluster.time.millis().saturating_sub(good.ended.millis()));

    let item = match age {
        None => warning(kinds::NO_BACKUP, "no backup has been created yet"),
        Some(ms) if ms > MAX_BACKUP_AGE_DAYS * DAY_MS => {
            warning(kinds::BACKUP_OLD, format!("the last verified backup is {} old", duration::rough(ms / 1_000)))
        }
        Some(_) => return None,
    };
    Some(
        item.next("create a backup, and schedule regular backups in the settings", "backup save FILE")
            .offer(Remedy::EditSettings, ""),
    )
}

#[cfg(test)]
mod tests {
    use quartermaster_types::api::{Backup, Backups};

    use super::*;

    fn day(number: u64) -> Timestamp {
        Timestamp::from_millis(number * DAY_MS)
    }

    #[test]
    fn missing_failed_and_old_backups_are_listed() {
        let kind = |last, last_good| {
            let backups = Some(Backups { last, last_good, ..Backups::default() });
            backup(&Cluster { backups, time: day(10), ..Cluster::default() }).map(|item| item.kind)
        };
        let made = |number| Some(Backup { ended: day(number), ..Backup::default() });
        assert_eq!(kind(None, None).as_deref(), Some("no_backup"));
        assert_eq!(kind(made(4), made(4)), None);
        assert_eq!(kind(made(2), made(2)).as_deref(), Some("backup_old"));
        let failed = Some(Backup { error: Some("disk full".into()), ..Backup::default() });
        assert_eq!(kind(failed, made(9)).as_deref(), Some("backup_failed"));
    }

    #[test]
    fn a_failed_backup_names_its_node_only_in_the_text() {
        for (node, scheduled, name, advice) in
            [(2, true, "n2", "backup_folder"), (7, true, "7", "backup_folder"), (2, false, "n2", "backup again")]
        {
            let last = Some(Backup { node, scheduled, error: Some("disk full".into()), ..Backup::default() });
            let backups = Some(Backups { last, ..Backups::default() });
            let members = vec![Member { id: 2, name: "n2".into(), ..Member::default() }];
            let item = backup(&Cluster { backups, members, ..Cluster::default() }).unwrap();

            assert_eq!(item.text, format!("the last backup failed on node {name}: disk full"));
            assert!(item.next_step.contains(advice), "{item:?}");
            assert_eq!((item.name, item.command.is_none()), (None, scheduled));
        }
    }

    #[test]
    fn a_name_in_a_command_stays_one_word() {
        assert_eq!(["web-1", "a b", "it's; $(x)"].map(quoted), ["web-1", "'a b'", r"'it'\''s; $(x)'"]);

        // Without quotes, an empty word would vanish, and zsh would replace `=ls` with the path of that command.
        assert_eq!(["", "=ls"].map(quoted), ["''", "'=ls'"]);
    }
}
