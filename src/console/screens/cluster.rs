//! Cluster: does it take writes, and how many more nodes may fail?

use serde_json::Value;

use crate::console::api::{Fields as _, Result, plain};
use crate::console::url::Url;
use crate::console::view::{Block, Cell, Notice, Page, Section, Table, Tone};
use crate::console::visit::Visit;
use crate::health;
use crate::span::rough_span;

const WITHOUT_MAJORITY: &[(&str, &str)] = &[
    ("Start the nodes that are down. Nothing is lost once a majority is back.", "systemctl start quartermaster"),
    (
        "If they run, repair the network between their peer ports. Ask each node whom it hears.",
        "quartermaster status --addr URL",
    ),
    (
        "Only if the majority is gone for good: stop the node with the newest record, and rescue the cluster from it.",
        "quartermaster cluster rescue --data-dir /var/lib/quartermaster --operator-dir operator",
    ),
];

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let cluster = visit.api.get(Url::api("cluster")).await?;
    let members = cluster.list("members");
    let can_finalize = members.iter().all(|member| member.number("newest_rules") > cluster.number("rules"));
    let mut page = Page::new("cluster", "Cluster")
        .links(visit.actions(if can_finalize { &["back-up", "finalize"] } else { &["back-up"] }, ""));
    if visit.is_past() {
        let rows =
            members.iter().map(|member| ["name", "api", "peer"].map(|field| Cell::text(member.text(field))).into());
        let table = Block::Table(Table::new(&["Node", "API", "Peers"], rows));
        page = page
            .section(Section::new("Nodes").block(table).block(Block::Empty("The journal does not say who was up.")));
    } else {
        let mut problems = problems(visit, &cluster).into_iter();
        page = page.notice(problems.next().map(|worst| problems.fold(Notice::new(Tone::Bad, worst), Notice::more)));
        let upgrade = health::next_upgrade_step(&cluster).map(|step| visit.clock.retell(&step));
        page = page
            .notice(upgrade.map(|step| Notice::new(Tone::Info, "An upgrade is under way.").more(step)))
            .section(Section::new("").block(tiles(visit, &cluster)))
            .section(Section::new("Nodes").block(nodes(visit, members)))
            .section(visit.age.map(|_| Section::new("What to do").block(Block::Steps(WITHOUT_MAJORITY))));
    }
    let restored =
        cluster.list("restored_from").first().map(|old| ("Restored from", Cell::code(old.text("cluster_id"))));
    let facts = [
        ("Name", Cell::text(cluster.text("name"))),
        ("Id", Cell::code(cluster.text("cluster_id"))),
        ("Last record", Cell::text(plain(&cluster["applied_seq"]))),
        ("Digest", Cell::code(cluster.text("digest"))),
        ("Rules", Cell::number(cluster.number("rules"))),
    ];
    Ok(page.section(Section::new("Identity").block(Block::facts(facts.into_iter().chain(restored)))))
}

/// What `quartermaster status` calls problems, and a backup that failed.
pub(super) fn problems(visit: &Visit, cluster: &Value) -> Vec<String> {
    let now = if visit.is_past() { Vec::new() } else { health::problems(cluster) };
    let backup = health::backup_error(&cluster["backups"]).map(|error| format!("the last backup failed: {error}"));
    now.into_iter().chain(backup).map(|problem| visit.clock.retell(&problem)).collect()
}

fn tiles(visit: &Visit, cluster: &Value) -> Block {
    let voters = health::Voters::of(cluster);
    let advice = if voters.all < 3 { "Three voters survive the loss of one" } else { "" };
    let backup = match &cluster["backups"]["last_good"] {
        Value::Null => Cell::badge(Tone::Warning, "none"),
        backup => visit.clock.relative(backup.text("ended")).note(format!("Up to record {}", backup["seq"])),
    };
    Block::tiles([
        (
            "Takes writes",
            if visit.age.is_none() { Cell::badge(Tone::Good, "yes") } else { Cell::badge(Tone::Bad, "no") },
        ),
        ("Voters up", Cell::text(format!("{} of {}", voters.up, voters.all))),
        ("Can lose", Cell::number(voters.can_lose() as u64).note(advice)),
        ("Last good backup", backup),
    ])
}

fn nodes(visit: &Visit, members: &[Value]) -> Block {
    let newest = members.iter().map(|member| member.number("applied_seq")).max().unwrap_or_default();
    let rows = members.iter().map(|member| {
        let (role, actions): (_, &[&str]) = match member.text("role") {
            _ if !health::is_up(member) => (Cell::badge(Tone::Bad, "down"), &["remove-node"]),
            _ if !member["disk_hangs_ms"].is_null() => (Cell::badge(Tone::Bad, "disk hangs"), &["remove-node"]),
            "learner" => (Cell::badge(Tone::Info, "learner"), &["promote-node", "remove-node"]),
            // without a majority, the last leader is none
            _ if visit.age.is_some() => (Cell::badge(Tone::Warning, "voter"), &[]),
            "leader" => (Cell::badge(Tone::Good, "leader"), &["remove-node"]),
            other => (Cell::badge(Tone::Good, other), &["hand-over", "remove-node"]),
        };
        let heard = member["last_contact_ms"].as_u64().map(|ms| format!("{} ago", rough_span(ms / 1_000)));
        let disk = member["disk_total_bytes"].as_u64().zip(member["disk_free_bytes"].as_u64());
        vec![
            Cell::text(member.text("name")).note(member.text("api")),
            role,
            Cell::text(heard.unwrap_or_default()),
            member["applied_seq"].as_u64().map_or(Cell::figure(""), |seq| Cell::number(newest - seq)),
            Cell::figure(member["clock_ahead_ms"].as_i64().map(|ms| format!("{ms:+} ms")).unwrap_or_default()),
            Cell::text(member.text("version")),
            disk.map_or(Cell::text(""), |(total, free)| Cell::volume(total.saturating_sub(free), total)),
            Cell::links(visit.actions(actions, &plain(&member["id"]))),
        ]
    });
    Block::Table(Table::new(&["Node", "Role", "Last heard", "Behind by", "Clock", "Version", "Disk", "Actions"], rows))
}
