//! The Cluster screen: whether the cluster accepts writes, the state of each node, and how to recover from failures.
//!
//! The screen treats a stale visit as a lost majority.

use quartermaster_presentation::health;
use quartermaster_types::api::{AttentionItem, Cluster, Member, MemberRole, Topic};
use quartermaster_types::duration;

use super::attention;
use crate::api::Result;
use crate::forms::ActionId;
use crate::url::Url;
use crate::view::{Block, Cell, Notice, Page, Section, Table, Tone, sentence};
use crate::visit::Visit;

/// The steps that restore a majority, each with its command.
const WITHOUT_MAJORITY: &[(&str, &str)] = &[
    (
        "Start the nodes that are down. The cluster resumes without data loss once a majority is up.",
        "systemctl start quartermaster",
    ),
    (
        "If they are running, repair the network between their peer ports. Check which peers each node can reach.",
        "quartermaster status --addr URL",
    ),
    ("If all nodes are up and this persists, restart them one at a time.", "systemctl restart quartermaster"),
    (
        "Only if the majority is permanently lost: stop the node with the newest record and rescue the cluster from it.",
        "quartermaster cluster rescue --data-dir /var/lib/quartermaster --operator-dir operator",
    ),
];

/// The steps that restore a single node.
const NODE_DOWN: &[(&str, &str)] = &[
    ("Start the node. It catches up automatically, and no data is lost.", "systemctl start quartermaster"),
    ("If it does not start, check its log.", "journalctl --unit quartermaster --lines 50"),
    (
        "If it is running, repair the network between the peer ports. Check which peers it can reach.",
        "quartermaster status --addr URL",
    ),
    ("Only if its disk is lost: prepare a replacement node.", "quartermaster cluster prepare --help"),
];

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let cluster: Cluster = visit.api.get(Url::api("cluster")).await?;
    let members = &cluster.members;
    // An upgrade can be finalized once every node supports a newer version of the cluster's logic than the one in use.
    let can_finalize = members.iter().all(|member| member.newest_rules > Some(cluster.rules));
    let mut page = Page::new("cluster", "Cluster")
        .links(visit.actions(if can_finalize { &[ActionId::Finalize] } else { &[] }, ""))
        .actions(visit.actions(&[ActionId::BackUp], ""));

    if visit.is_historical() {
        let rows = members.iter().map(|member| [&member.name, &member.api, &member.peer].map(Cell::text).into());
        let table = Block::Table(Table::new(&["Node", "API", "Peers"], rows));
        page = page.section(
            Section::new("Nodes").block(table).block(Block::Empty("The journal does not record which nodes were up.")),
        );
    } else {
        let steps = if visit.is_stale() {
            Some(WITHOUT_MAJORITY)
        } else if members.iter().all(health::is_up) {
            None
        } else {
            Some(NODE_DOWN)
        };
        page = page
            .section(Section::new("").block(tiles(visit, &cluster)))
            .section(Section::new("Nodes").block(nodes(visit, &cluster)))
            .section(steps.map(|steps| Section::new("What to do").block(Block::Steps(steps.to_vec()))));
        for item in visit.attention.iter().flatten().filter(|item| item.topic == Topic::Cluster) {
            page = page.notice(notice(visit, item));
        }
    }

    let restored = cluster.restored_from.first().map(|old| ("Restored from", Cell::code(&old.cluster_id)));
    let facts = [
        ("Name", Cell::text(&cluster.name)),
        ("Id", Cell::code(&cluster.cluster_id)),
        ("Last record", Cell::text(cluster.applied_seq.to_string())),
        ("Digest", Cell::code(&cluster.digest)),
        ("Rules", Cell::number(cluster.rules.into())),
    ];
    Ok(page.section(Section::new("Identity").block(Block::facts(facts.into_iter().chain(restored)))))
}

fn notice(visit: &Visit, item: &AttentionItem) -> Notice {
    Notice::new(attention::tone(item.severity), sentence(&item.text)).prose(attention::next_step(visit, item))
}

fn tiles(visit: &Visit, cluster: &Cluster) -> Block {
    let voters = health::Voters::of(cluster);
    let advice = if voters.all < 3 { "Three voters are needed to survive a failure" } else { "" };
    let backup = match cluster.backups.as_ref().and_then(|backups| backups.last_good.as_ref()) {
        None => Cell::badge(Tone::Warning, "none"),
        Some(backup) => visit.clock.relative(backup.ended).note(format!("Up to record {}", backup.seq)),
    };

    Block::tiles([
        (
            "Accepts writes",
            if visit.is_stale() { Cell::badge(Tone::Bad, "no") } else { Cell::badge(Tone::Good, "yes") },
        ),
        ("Voters up", Cell::text(format!("{} of {}", voters.up, voters.all))),
        ("Can lose", Cell::number(voters.can_lose() as u64).note(advice)),
        ("Last verified backup", backup),
    ])
}

fn nodes(visit: &Visit, cluster: &Cluster) -> Block {
    let heads = ["Node", "Role", "Last contact", "Behind by", "Clock", "Version", "Disk", "Actions"];
    Block::Table(Table::new(&heads, cluster.members.iter().map(|member| node_row(visit, member))))
}

fn node_row(visit: &Visit, member: &Member) -> Vec<Cell> {
    let (role, actions): (_, &[ActionId]) = match member.role {
        _ if member.standby && !health::is_up(member) => {
            (Cell::badge(Tone::Warning, "standby, down"), &[ActionId::RemoveNode])
        }
        _ if !health::is_up(member) => (Cell::badge(Tone::Bad, "down"), &[ActionId::RemoveNode]),
        _ if member.disk_hangs_ms.is_some() => (Cell::badge(Tone::Bad, "disk unresponsive"), &[ActionId::RemoveNode]),
        MemberRole::Learner => {
            let role = if member.standby { "standby" } else { "learner" };
            (Cell::badge(Tone::Info, role), &[ActionId::PromoteNode, ActionId::RemoveNode])
        }
        // Without a majority, the last known leader no longer leads.
        _ if visit.is_stale() => (Cell::badge(Tone::Warning, "voter"), &[]),
        MemberRole::Leader => (Cell::badge(Tone::Good, "leader"), &[ActionId::RemoveNode]),
        other => (Cell::badge(Tone::Good, other.as_str()), &[ActionId::HandOver, ActionId::RemoveNode]),
    };

    let last_contact = member.last_contact_ms.map(|ms| format!("{} ago", duration::rough(ms / 1_000)));
    // Positions are sampled at different times, which can make even the leader seem to lag.
    let behind = if member.role == MemberRole::Leader && !visit.is_stale() && health::is_up(member) {
        Some(0)
    } else {
        member.behind_records
    };
    let disk = member.disk_total_bytes.zip(member.disk_free_bytes);

    vec![
        Cell::text(&member.name).note(&member.api),
        role,
        Cell::text(last_contact.unwrap_or_default()),
        behind.map_or(Cell::figure(""), Cell::number),
        Cell::figure(member.clock_ahead_ms.map_or_default(|ms| format!("{ms:+} ms"))),
        Cell::text(member.version.as_deref().unwrap_or_default()),
        disk.map_or(Cell::text(""), |(total, free)| Cell::disk(total.saturating_sub(free), total)),
        Cell::links(visit.actions(actions, &member.id.to_string())),
    ]
}
