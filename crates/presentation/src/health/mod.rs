//! Derives a cluster's health from its status response. The API, the `status` command and the console share this code.
//!
//! An *attention item* is a problem as `status` and the console list it, with a recommended next step. It may have a
//! *remedy*, which is the action that the console offers.

mod attention;
mod backups;
mod certificates;
mod command;
mod disk;
mod finding;
mod forecast;
mod kind;
pub mod kinds;
mod ranking;
mod standby;
mod upgrade;

pub use attention::{attention, findings, item_of_message, problems, quoted, step_without_majority};
pub use backups::Schedule;
pub use certificates::{CA_WARNING_DAYS, CERTIFICATE_WARNING_DAYS, REPLACE_CA, distrusts};
pub use command::{ACCEPT_EXPIRY, forget_command, option, with_name};
pub use finding::{Advice, Fact, Finding, Visibility};
pub use forecast::upcoming;
pub use kind::{Impact, Kind};
use quartermaster_types::api::{Backup, Cluster, Member, MemberRole};
use quartermaster_types::duration;
use quartermaster_types::quantity::human;
pub use ranking::{Digest, MAX_PER_KIND, Row, is_urgent, sort};
pub use standby::standby_progress;
pub use upgrade::next_upgrade_step;

/// The next step for a cluster without a majority.
pub const REGAIN_MAJORITY: &str = "start the nodes that are down, or repair the network between them; if all are up, \
    restart them one at a time; if half of the disks or more are lost, follow \"Rescue a cluster\" in \
    docs/operate/recovery.md";

/// The number of voters, and how many of them are up.
pub struct Voters {
    pub all: usize,
    pub up: usize,
    /// Voters that are up, acknowledge writes, all reach each other, and could connect to each other again.
    working: usize,
}

impl Voters {
    pub fn of(cluster: &Cluster) -> Voters {
        let voters = || cluster.members.iter().filter(|member| member.role != MemberRole::Learner);

        // A voter with invalid certificates keeps its open connections, but could not open the new ones that an
        // election or a restart needs.
        let mut working = working_voters(cluster);
        working.retain(|member| !certificates::are_dead(member, certificates::now(cluster)));

        // Two voters that cannot reach each other both work while the leader is up, but could not elect a new one
        // together. Drop the worst-connected voter until all that remain can reach each other.
        while let Some(worst) = least_connected(&working) {
            working.retain(|member| member.id != worst);
        }
        Voters { all: voters().count(), up: voters().filter(|member| is_up(member)).count(), working: working.len() }
    }

    /// Returns how many more voters can fail without losing the majority.
    pub const fn can_lose(&self) -> usize {
        self.working.saturating_sub(self.all / 2 + 1)
    }
}

fn working_voters(cluster: &Cluster) -> Vec<&Member> {
    let voters = cluster.members.iter().filter(|member| member.role != MemberRole::Learner);
    voters
        .filter(|member| is_up(member) && why_not_working(member).is_none() && !is_rejected(cluster, member))
        .collect()
}

/// Returns true if either member cannot reach the other.
fn are_apart(one: &Member, other: &Member) -> bool {
    one.unreachable_peers.contains(&other.id) || other.unreachable_peers.contains(&one.id)
}

/// Returns the id of the member with the most broken links to the others, or `None` if no link is broken. A link also
/// counts as broken if one side would reject the other's certificate when it reconnects.
fn least_connected(members: &[&Member]) -> Option<u64> {
    let is_broken = |one, other| are_apart(one, other) || distrusts(one, other) || distrusts(other, one);
    let broken = |member| members.iter().filter(|other| is_broken(member, other)).count();
    let (count, id) = members.iter().map(|member| (broken(member), member.id)).max()?;
    (count > 0).then_some(id)
}

/// Returns true if the responding node knows of a leader that has a majority.
pub const fn has_leader(cluster: &Cluster) -> bool {
    cluster.leader.is_some() && cluster.quorum_lost_ms.is_none() && !cluster.removed
}

pub const fn is_up(member: &Member) -> bool {
    member.applied_seq.is_some() && member.down_since.is_none()
}

fn is_rejected(cluster: &Cluster, member: &Member) -> bool {
    cluster.rejected_nodes.iter().any(|rejected| rejected.id == member.id)
}

/// Returns true if the member is receiving a snapshot, and nothing is known to keep it from finishing.
fn is_catching_up(member: &Member) -> bool {
    is_up(member) && member.snapshot_transfer.is_some() && member.disk_hangs_ms.is_none()
}

/// Returns why a responding member does not acknowledge writes. Missing information is not treated as a problem.
fn why_not_working(member: &Member) -> Option<String> {
    let name = &member.name;
    if let Some(ms) = member.disk_hangs_ms {
        return Some(format!("the disk of node {name} has been unresponsive for {}", duration::rough(ms / 1_000)));
    }
    if let Some(transfer) = &member.snapshot_transfer {
        let received = human(transfer.received_bytes);
        return Some(format!(
            "node {name} is catching up from a snapshot: {}% ({received}) received",
            transfer.percent
        ));
    }
    if let Some(error) = &member.snapshot_error {
        return Some(format!("node {name} needs a snapshot but cannot receive it: {error}"));
    }
    if member.busy {
        return Some(format!("node {name} is busy: its disk or the leader cannot keep up with the write load"));
    }
    (member.takes_writes == Some(false))
        .then(|| format!("node {name} does not accept writes: it cannot reach the leader, or is lagging"))
}

/// Returns the name of a member, or the id of a node that has been removed.
fn node_name(cluster: &Cluster, id: u64) -> String {
    let member = cluster.members.iter().find(|member| member.id == id);
    member.map_or_else(|| id.to_string(), |member| member.name.clone())
}

/// Returns the last backup if it failed, with a text such as `failed on node n2: disk full`.
pub fn failed_backup(cluster: &Cluster) -> Option<(&Backup, String)> {
    let backups = cluster.backups.as_ref()?;

    // Only the next scheduled backup clears such a failure, so it would stay forever without a schedule.
    let is_relevant = |backup: &&Backup| !backup.scheduled || backups.every_ms != Some(0);
    backups.last_scheduled.iter().chain(&backups.last).filter(is_relevant).find_map(|backup| {
        let error = backup.error.as_ref()?;
        Some((backup, format!("failed on node {}: {error}", node_name(cluster, backup.node))))
    })
}

/// Returns the highest sequence number that any member has applied.
pub fn furthest(cluster: &Cluster) -> u64 {
    cluster.members.iter().filter_map(|member| member.applied_seq).max().unwrap_or_default()
}

/// Describes the problem if an administrator has to set cluster time.
pub fn time_problem(cluster: &Cluster) -> Option<String> {
    if !cluster.must_set_time {
        return None;
    }

    let offset = from_clocks(cluster.clocks_ahead_ms?)?;
    Some(format!("cluster time is {offset}: if the clocks are correct, run quartermaster cluster time --accept"))
}

/// Describes the offset of cluster time from the nodes' clocks, or returns `None` if it is below one second.
pub fn from_clocks(ahead_ms: i64) -> Option<String> {
    let seconds = ahead_ms.unsigned_abs() / 1_000;
    let side = if ahead_ms > 0 { "behind" } else { "ahead of" };
    (seconds > 0).then(|| format!("{} {side} the nodes' clocks", duration::rough(seconds)))
}

/// Describes the offset of a node's clock from cluster time.
pub fn to_cluster_time(ahead_ms: i64) -> String {
    let offset = duration::rough(ahead_ms.unsigned_abs() / 1_000);
    match ahead_ms {
        -999..=999 => "right".to_owned(),
        1_000.. => format!("{offset} ahead"),
        _ => format!("{offset} behind"),
    }
}

#[cfg(test)]
mod tests {
    use quartermaster_types::api::{AttentionItem, SnapshotTransfer, Timestamp};

    use super::*;

    fn member(id: u64) -> Member {
        Member { id, name: format!("n{id}"), role: MemberRole::Follower, applied_seq: Some(7), ..Member::default() }
    }

    fn listed(cluster: &Cluster) -> String {
        problems(cluster, |time| time.to_string()).join("; ")
    }

    #[test]
    fn only_voters_that_acknowledge_writes_can_be_lost() {
        let with = |third: Member| {
            let cluster = Cluster { leader: Some(1), members: vec![member(1), member(2), third], ..Cluster::default() };
            (Voters::of(&cluster).can_lose(), listed(&cluster))
        };
        assert_eq!(with(member(3)), (1, String::new()), "a released node tells nothing");
        assert_eq!(with(Member { takes_writes: Some(true), sync_us: Some(500_000), ..member(3) }), (1, String::new()));
        for (third, can_lose, words) in [
            (Member { disk_hangs_ms: Some(2_500), ..member(3) }, 0, "the disk of node n3 has been unresponsive"),
            (Member { takes_writes: Some(false), ..member(3) }, 0, "node n3 does not accept writes"),
            (Member { takes_writes: Some(false), busy: true, ..member(3) }, 0, "node n3 is busy"),
            (
                Member { snapshot_error: Some("too many files".into()), ..member(3) },
                0,
                "cannot receive it: too many files",
            ),
            (Member { damaged_files: vec!["000007.sst".into()], ..member(3) }, 1, "n3 has damaged files (000007.sst)"),
        ] {
            let found = with(third);
            assert!(found.0 == can_lose && found.1.contains(words), "{found:?}");
        }
    }

    #[test]
    fn voters_that_cannot_reach_each_other_do_not_both_count() {
        for (voters, unreachable_peers, can_lose) in [(3, vec![3], 0), (5, vec![3], 1), (5, vec![3, 4, 5], 1)] {
            let mut members: Vec<Member> = (1..=voters).map(member).collect();
            members[1].unreachable_peers = unreachable_peers;
            let cluster = Cluster { leader: Some(1), members, ..Cluster::default() };

            assert_eq!(Voters::of(&cluster).can_lose(), can_lose);
            assert_eq!(listed(&cluster), "");
            let items = attention(&cluster, |time| time.to_string());
            assert!(items.iter().any(|item| item.text.starts_with("the link between nodes n2 and n3")), "{items:?}");
        }
    }

    #[test]
    fn a_voter_that_could_not_reconnect_does_not_count() {
        let certified = |id, site: &str, trusted: &[&str]| Member {
            certificates_end: Some(Timestamp::from_millis(2_000)),
            certificates_site: Some(site.to_owned()),
            trusted_sites: trusted.iter().map(|site| (*site).to_owned()).collect(),
            ..member(id)
        };
        let good = certified(3, "new", &["new"]);
        let error = Some("an error".to_owned());

        for (others_trust, third, can_lose) in [
            (&["new"][..], good.clone(), 1),
            (&["new"], member(3), 1),
            (&["new"], Member { certificates_end: Some(Timestamp::from_millis(999)), ..good.clone() }, 0),
            // The node has failed to load new files, and still uses its old ones.
            (&["new"], Member { certificates_error: error.clone(), ..good.clone() }, 1),
            (&["new"], Member { certificates_error: error, certificates_site: None, ..good }, 0),
            (&["new", "old"], certified(3, "old", &["new", "old"]), 1),
            (&["new", "old"], certified(3, "old", &["old"]), 0),
            (&["new"], certified(3, "old", &["new", "old"]), 0),
            (&[], certified(3, "old", &[]), 1),
        ] {
            let members = vec![certified(1, "new", others_trust), certified(2, "new", others_trust), third];
            let time = Timestamp::from_millis(1_000);
            let cluster = Cluster { leader: Some(1), members, time, ..Cluster::default() };

            assert_eq!(Voters::of(&cluster).can_lose(), can_lose, "{:?}", cluster.members);
            assert_eq!(listed(&cluster), "", "the exit code of `status` must not change");
        }
    }

    #[test]
    fn two_voters_are_a_warning_but_no_problem() {
        for (voters, learners, warns) in [(1, 1, false), (2, 0, true), (2, 1, true), (3, 0, false)] {
            let mut members: Vec<Member> = (1..=voters).map(member).collect();
            members.extend((0..learners).map(|_| Member { role: MemberRole::Learner, ..member(9) }));
            let cluster = Cluster { leader: Some(1), members, ..Cluster::default() };

            let items = attention(&cluster, |time| time.to_string());
            assert_eq!(items.iter().any(|item| item.kind == "two_voters"), warns, "{voters} {learners}");
            assert_eq!(listed(&cluster), "");
        }
    }

    #[test]
    fn a_running_transfer_replaces_an_old_error_and_the_advice_is_to_wait() {
        let receiver = Member {
            takes_writes: Some(false),
            snapshot_error: Some("no room".into()),
            snapshot_transfer: Some(SnapshotTransfer { received_bytes: 1 << 20, percent: 40 }),
            ..member(2)
        };
        let members = vec![member(1), receiver, Member { applied_seq: None, ..member(3) }];
        let cluster = Cluster { quorum_lost_ms: Some(9_000), members, ..Cluster::default() };

        let items = attention(&cluster, |time| time.to_string());
        assert_eq!([&items[0].kind, &items[1].kind], ["no_majority", "node_not_working"]);
        assert!(items[1].text.starts_with("node n2 is catching up from a snapshot: 40% ("), "{items:?}");
        assert!(items[..2].iter().all(|item| item.next_step.starts_with("wait for the transfer")), "{items:?}");
    }

    #[test]
    fn a_removed_node_does_not_report_its_former_peers_as_down() {
        let members = vec![member(1), Member { applied_seq: None, ..member(2) }];
        let cluster = Cluster { node: 1, removed: true, members, ..Cluster::default() };
        assert_eq!(listed(&cluster), "node 1 was removed from the cluster: stop it and use another node");
    }

    #[test]
    fn the_problems_of_a_cluster_are_listed() {
        let members =
            [(1, Some(50_000)), (2, Some(1)), (3, None)].map(|(id, applied_seq)| Member { applied_seq, ..member(id) });
        let found = listed(&Cluster { members: members.into(), ..Cluster::default() });
        assert!(found.starts_with("no leader is known"), "{found}");
        assert!(
            found.ends_with("in progress; node n2 is behind by 49999 records; node n3 is not responding"),
            "{found}"
        );
    }

    #[test]
    fn only_the_items_about_one_node_have_its_name() {
        let members = vec![
            Member { overloaded: true, skips_merges: true, unreachable_peers: vec![2], ..member(1) },
            Member { certificates_error: Some("empty".into()), damaged_files: vec!["7.sst".into()], ..member(2) },
            Member { applied_seq: None, ..member(3) },
            Member { state_differs: true, busy: true, ..member(4) },
        ];
        let items = attention(&Cluster { members, ..Cluster::default() }, |time| time.to_string());

        let selector = |item: &AttentionItem| format!("{}:{}", item.kind, item.name.as_deref().unwrap_or_default());
        assert_eq!(
            items.iter().map(selector).collect::<Vec<_>>().join(" "),
            "no_majority: state_differs:n4 node_damaged:n2 node_down:n3 node_not_working:n4 merges_skipped:n1 \
             certificates_unusable:n2 node_overloaded:n1 broken_link:"
        );
    }

    #[test]
    fn a_machine_whose_failure_would_stop_the_cluster_is_a_warning() {
        // Each letter is a member's machine. Learners are in uppercase, and `?` is unknown.
        let warns = |machines: &str| {
            let members = (0..).zip(machines.chars()).map(|(id, letter)| Member {
                machine: (letter != '?').then(|| letter.to_lowercase().to_string()),
                role: if letter.is_uppercase() { MemberRole::Learner } else { MemberRole::Follower },
                ..member(id)
            });
            let cluster = Cluster { members: members.collect(), ..Cluster::default() };
            attention(&cluster, |time| time.to_string()).iter().any(|item| item.kind == "shared_machine")
        };
        for machines in ["aaa", "aba", "a?a", "aabc", "ababa", "aabCD"] {
            assert!(warns(machines), "{machines}");
        }
        for machines in ["a", "ab", "abc", "???", "a??", "aabbc", "abcAA"] {
            assert!(!warns(machines), "{machines}");
        }
    }
}
