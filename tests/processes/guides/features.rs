//! Follows "Renew and charge for FlexNet and RLM licenses" with three nodes, through a day on which the leader dies.

use std::collections::BTreeMap;
use std::fs;

use quartermaster_testkit::{require, unix_seconds};

use super::procedures::block;
use super::steps_of;
use super::terminal::Terminal;
use crate::cluster::outages::time;
use crate::harness::Cluster;

const PAGE: &str = "docs/guides/features.md";
const NODES: &str = "http://127.0.0.1:8089,http://127.0.0.1:8189,http://127.0.0.1:8289";
const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
const COST_CENTS: u64 = 900_000;

/// Returns the seats of each user, and those that are requested at the server, at an hour of the day.
const fn server_at(hour: u64) -> (&'static [(&'static str, u64)], u64) {
    match hour {
        8..12 => (&[("Ann", 3), ("bob", 2)], 0),
        12..14 => (&[("ann", 3), ("bob", 2), ("cy", 12)], 5),
        14..18 => (&[("ann", 3), ("cy", 12)], 0),
        _ => (&[("cy", 1)], 0),
    }
}

fn lmstat(hour: u64) -> String {
    let (users, queued) = server_at(hour);
    let used: u64 = users.iter().map(|(_, seats)| seats).sum();
    let mut text = format!("Users of simulator: (Total of 20 licenses issued; Total of {used} licenses in use)\n");
    for (user, seats) in users {
        text += &format!(" {user} desk-{user} :0 (v1.0) (lic-a/27000 1), start Mon 3/1 9:00, {seats} licenses\n");
    }
    if queued > 0 {
        text += &format!(" dan desk-dan :0 (v1.0) (lic-a/27000 2) queued for {queued} licenses\n");
    }
    text + "Users of viewer: (Total of 5 licenses issued; Total of 0 licenses in use)\n"
}

/// Returns the offset that sets the nodes' clocks to this Unix time.
fn offset(seconds: u64) -> String {
    format!("+{}", seconds - unix_seconds())
}

/// Reads the server every 100 minutes, and kills the leader at midday. Returns the time at which the cluster has stored
/// each reading, and the hour that the reading shows.
fn read_through_a_day(terminal: &mut Terminal, midnight: u64) -> Vec<(u64, u64)> {
    let mut readings = Vec::new();
    for minutes in (0..16).map(|step| step * 100) {
        if minutes == 700 {
            let cluster = terminal.cluster_mut();
            let leader = cluster.leader();
            cluster.nodes[leader].kill();
        }

        let at = midnight - HOUR / 2 + minutes * 60;
        terminal.cluster_mut().set_clock_offset(&offset(at));
        let hour = at % DAY / HOUR;
        fs::write(terminal.cluster().path("work/lmstat.txt"), lmstat(hour)).unwrap();

        let cluster = terminal.cluster();
        let node = cluster.leader();
        quartermaster_testkit::wait_for("the new time", || {
            let now = time(&cluster.view(node)["time"]).as_second().unsigned_abs();
            if now + 60 > at { Ok(()) } else { Err(now.to_string()) }
        });
        let agent = format!(
            "quartermaster agent --once --config agent.toml --state-dir state --token-file agent.token --addr {NODES}"
        );
        terminal.run(&agent).succeeds();
        readings
            .push((time(&cluster.get(node, "/api/v1/sources/eda")["read_at"]).as_millisecond().unsigned_abs(), hour));
    }
    readings
}

#[test]
fn the_bill_equals_the_ledger_to_the_cent_after_a_failover() {
    require!(Faketime);

    // The clocks begin at 23:00, so that the next day has readings on both sides.
    let midnight = (unix_seconds() / DAY + 2) * DAY;
    let mut cluster = Cluster::start_in_zone(3, "Etc/UTC");
    cluster.token = crate::cluster::outages::token(&cluster, 30 * DAY * 1_000);
    cluster.kill_all();
    cluster.set_clock_offset(&offset(midnight - HOUR));
    cluster.start_all();
    (0..3).for_each(|node| cluster.wait_ready(node));

    let mut terminal = Terminal::new(cluster);
    terminal.run(&format!("quartermaster login --addr {NODES} --user admin")).succeeds();
    terminal.follow(&steps_of(PAGE));

    let readings = read_through_a_day(&mut terminal, midnight);
    let mut ledger: BTreeMap<String, u64> = BTreeMap::new();
    let on_the_day = |ms: u64| ms.clamp(midnight * 1_000, (midnight + DAY) * 1_000);
    for [(from, hour), (to, _)] in readings.array_windows() {
        for (user, seats) in server_at(*hour).0 {
            *ledger.entry(user.to_lowercase()).or_default() += seats * (on_the_day(*to) - on_the_day(*from));
        }
    }

    // The guide shows these commands for longer periods.
    let date = jiff::Timestamp::from_second(midnight.cast_signed()).unwrap().strftime("%F").to_string();
    let run = |text: &str, options: &str| {
        let block = block(PAGE, text);
        let command = block.lines().next().unwrap().trim_start_matches("$ ");
        let (command, _) = command.split_once(" --period").unwrap();
        terminal.run(&format!("{command} --from {date} --to {date} {options}")).succeeds().stdout()
    };
    let sheet = run("source features --period last-quarter\n", "");
    let renewal = run("renewals --source eda", "");
    assert!(
        sheet.lines().any(|line| line.split_whitespace().take(5).eq(["simulator", "eda", "20", "17", "22"])),
        "{sheet}"
    );
    let csv = run("source features --period last-quarter\n", "-o csv");
    assert!(csv.contains(r#""simulator","eda",20,17,22,1.67,"#), "{csv}");
    assert!(renewal.contains("Feature simulator on eda, with 20 seats: short."), "{renewal}");

    let bill = run("statement --source eda", "-o json | tee bill.json");
    let bill: serde_json::Value = serde_json::from_str(&bill).unwrap();
    assert_eq!(bill["seat_coverage"]["final"], true, "{bill}");

    let total_ms: u64 = ledger.values().sum();
    let users = bill["seat_types"][0]["users"].as_array().unwrap();
    assert_eq!(users.iter().map(|user| user["cost_cents"].as_u64().unwrap()).sum::<u64>(), COST_CENTS);
    assert_eq!(users.len(), ledger.len());
    for user in users {
        let ms = ledger[user["name"].as_str().unwrap()];
        assert_eq!(user["held_ms"], ms, "{user}");
        assert!((user["cost_cents"].as_u64().unwrap() * total_ms).abs_diff(COST_CENTS * ms) < total_ms, "{user}");
    }

    let changes = terminal.run("quartermaster statement --changed-since bill.json").succeeds().stdout();
    assert!(changes.contains("Feature simulator on eda") && changes.contains("Nothing has changed."), "{changes}");
    for list in ["features", "holders"] {
        let past = terminal.run(&format!("quartermaster source {list} simulator --at {date}T12:55:00Z -o csv"));
        assert!(
            past.succeeds().stdout().contains(if list == "features" { "20,17,0,5" } else { "desk-bob" }),
            "{past:?}"
        );
    }
}
