//! Each function causes one fault, checks that it is named, and follows the remedy in its runbook.

use hyper::{HeaderMap, Method};
use quartermaster_core::domain::command::Command;
use quartermaster_simulation::{Fault, Message};
use quartermaster_testkit::world::report;
use serde_json::{Value, json};

use crate::host::Input;
use crate::site::Site;

type Phase = (&'static str, fn(&mut Site));

pub(crate) const ALL: [Phase; 18] = [
    ("hosts are retired without notice", retired_hosts),
    ("an agent is stopped", stopped_agent),
    ("a pod leaves without retiring", pods_that_do_not_retire),
    ("a log is unreadable", unreadable_log),
    ("a path is misspelled", misspelled_path),
    ("a counter fails and continues", failing_counter),
    ("a counter fails and restarts", failing_counter_that_restarts),
    ("a counter fails under a timer", failing_counter_under_a_timer),
    ("a metric is renamed", renamed_metric),
    ("a counter's agent is stopped", stopped_counter_agent),
    ("a counter restarts without its agent", unwatched_restart),
    ("servers are switched off", servers_are_off),
    ("usage logs are rotated away", lost_usage_logs),
    ("a Nuix login is denied", denied_login),
    ("a job gives up waiting", abandoned_wait),
    ("a team's pods stop", stopped_pods),
    ("a host misses its pool by its spelling", misspelled_host),
    ("the nodes' backups fail in turn", failing_backups),
];

/// These hosts stay silent during all other faults. They share a pool with `web-server`, and sort before it.
fn retired_hosts(site: &mut Site) {
    let reports: Vec<_> = (0..40).map(|number| report(&format!("web-retired-{number}"), 1, 100)).collect();
    site.cluster.run(Command::ReportUsage { reports: reports.into() });
    site.pass(30);
}

/// The pool of the counter has no other slave. It alerts too after eight days, or after one if it was used all last week.
const SILENT_SHOP: &str = "NeedsAttention all_slaves_silent:shop";

fn stopped_agent(site: &mut Site) {
    site.host("web-server").stop_agent();
    site.expect_firing(&["SlavesSilent web-server"]);
    site.expect_status_to_name("web-server");

    site.pass(96);
    site.expect_status_to_name("web-server");
    site.expect_missing(&["web-server web silent"]);
    site.host("web-server").start_agent();
}

fn pods_that_do_not_retire(site: &mut Site) {
    let names = ["web-cut-off", "web-once"];
    for name in names {
        let pod = site.add_host(name, Input::File);
        pod.settings["ephemeral"] = json!(true);
        pod.start_agent();
        // This retires the slave, which the next start must undo.
        pod.stop_agent();
    }
    site.host("web-cut-off").start_agent();
    site.host("web-cut-off").path.set_lasting_faults([Some(Fault::ConnectionRefused); 3]);
    site.pass(1);
    site.host("web-cut-off").shut_down();
    assert!(site.host("web-once").run_once());
    site.expect_firing(&["SlavesSilent web-cut-off", "SlavesSilent web-once"]);

    site.pass(24);
    for name in names {
        site.expect_status_to_name(name);
        site.ask(&format!("DELETE slaves/{name}"), Value::Null);
    }
}

fn unreadable_log(site: &mut Site) {
    let host = site.host("web-server");
    host.stop_agent();
    host.machine.has_readable_logs.set(false);
    host.start_agent();

    site.expect_firing(&["UsageDataMissing web-server"]);
    site.expect_status_to_name("web-server");
    site.expect_missing(&["web-server web unreadable"]);
    site.host("web-server").machine.has_readable_logs.set(true);
}

fn misspelled_path(site: &mut Site) {
    let host = site.add_host("web-typo", Input::File);
    host.settings["watch"][0]["path"] = json!(host.log(0).with_extension("lgo"));
    host.start_agent();

    site.pass(72);
    site.expect_firing(&[]);
    site.expect_no_warning();
    site.expect_status_to_name("app.lgo");
    site.expect_missing_with_verdict(&["web-typo web unreadable"], "enough");

    let host = site.host("web-typo");
    host.stop_agent();
    host.settings["watch"][0]["path"] = json!(host.log(0));
    host.start_agent();
}

fn break_counter(site: &mut Site, hours: u64, other_alerts: &[&str]) {
    site.host("relay").machine.shipper.borrow_mut().is_reachable = false;
    site.pass(hours);
    site.expect_firing(&[&["AgentFailing relay", "UsageDataMissing shop@relay"], other_alerts].concat());
    site.expect_status_to_name("relay");
    site.expect_missing(&["shop@relay shop unreadable"]);
}

/// The shipper may have been stopped, so the gap is only a note. But it spans a whole day, whose demand is unknown.
fn expect_counter_gap(site: &mut Site) {
    site.expect_firing(&[]);
    site.expect_no_warning();
    settle_gap(site, "shop@relay", "shop");
}

fn settle_gap(site: &mut Site, slave: &str, pool: &str) {
    site.expect_status_to_name(slave);
    site.expect_missing(&[&format!("{slave} {pool} gap")]);
    site.pass(24);
    site.settle_gaps();
}

fn failing_counter(site: &mut Site) {
    break_counter(site, 11 * 24, &[SILENT_SHOP]);
    site.host("relay").machine.shipper.borrow_mut().is_reachable = true;
    site.pass(1);
}

fn failing_counter_that_restarts(site: &mut Site) {
    break_counter(site, 48, &[]);
    site.host("relay").machine.restart_shipper();
    expect_counter_gap(site);
}

fn failing_counter_under_a_timer(site: &mut Site) {
    site.host("relay").stop_agent();
    site.host("relay").machine.shipper.borrow_mut().is_reachable = false;
    for _ in 0..3 {
        site.pass(1);
        assert!(!site.host("relay").run_once());
    }
    site.expect_missing(&["shop@relay shop unreadable"]);

    site.host("relay").machine.shipper.borrow_mut().is_reachable = true;
    site.host("relay").start_agent();
}

fn renamed_metric(site: &mut Site) {
    let machine = site.host("relay").machine.clone();
    machine.restart_shipper();
    machine.shipper.borrow_mut().metric = "shipped_bytes_total";
    site.pass(48);
    site.expect_missing(&["shop@relay shop unreadable"]);

    let relay = site.host("relay");
    relay.stop_agent();
    relay.settings["counter"][0]["metric"] = json!("shipped_bytes_total");
    relay.start_agent();
    expect_counter_gap(site);
}

fn stopped_counter_agent(site: &mut Site) {
    site.host("relay").stop_agent();
    site.pass(11 * 24);
    site.expect_firing(&["AgentSilent relay", SILENT_SHOP]);
    site.expect_status_to_name("relay");
    site.expect_missing(&["shop@relay shop silent"]);
    site.host("relay").start_agent();
}

fn unwatched_restart(site: &mut Site) {
    site.host("relay").stop_agent();
    site.pass(48);
    site.host("relay").machine.restart_shipper();
    site.pass(24);
    site.host("relay").start_agent();
    expect_counter_gap(site);
}

/// The servers are named while they are off, but leave no gap.
fn servers_are_off(site: &mut Site) {
    site.host("relay").shut_down();
    site.host("master").shut_down();
    site.pass(60);
    site.expect_firing(&["AgentSilent relay", "SlavesSilent idx-busy", "NeedsAttention all_slaves_silent:idx"]);
    site.expect_missing(&["idx-busy idx silent", "shop@relay shop silent"]);
    site.host("relay").boot();
    site.host("master").boot();
}

fn lost_usage_logs(site: &mut Site) {
    // The logs of four days are still there.
    site.host("master").stop_agent();
    site.pass(4 * 24);
    site.host("master").start_agent();
    site.expect_recovery();

    site.host("master").stop_agent();
    site.pass(10 * 24);
    site.host("master").start_agent();
    site.expect_firing(&["UsageDataMissing idx-busy"]);
    settle_gap(site, "idx-busy", "idx");
}

/// Runs `deny` while the only seat is taken.
fn expect_denial(site: &mut Site, deny: impl FnOnce(&Site)) {
    let session = site.ask("POST sessions", json!({"type": "review"}));
    site.scrape();
    deny(site);
    site.expect_firing(&["SeatCheckoutsDenied review"]);
    site.expect_status_to_name("review");
    site.ask(&format!("DELETE sessions/{}", session["seat"]), Value::Null);
    site.pass(24);
}

fn denied_login(site: &mut Site) {
    site.ask("POST users", json!({"name": "reviewer", "password": "password", "roles": ["seat_holder"]}));
    let login = Message {
        method: Method::PUT,
        path: "/svc/authenticatedUsers/login".to_owned(),
        query: String::new(),
        headers: HeaderMap::new(),
        body: json!({"username": "reviewer", "password": "password"}).to_string().into(),
    };
    expect_denial(site, |site| assert!(!site.runtime.block_on(site.cluster.serve(login)).status().is_success()));

    site.scrape();
    let denied = site.prometheus.latest(r#"result="denied""#);
    site.expect("the node's own counter has the denial", denied == 1.0, denied);
}

fn abandoned_wait(site: &mut Site) {
    expect_denial(site, |site| {
        let entry = site.ask("POST sessions", json!({"type": "review", "queue": true}));
        site.ask(&format!("DELETE sessions/{}", entry["seat"]), Value::Null);
    });
}

/// Each pod retires properly, so no slave is silent.
fn stopped_pods(site: &mut Site) {
    site.ask("POST pools", json!({"name": "batch", "stack": "enterprise", "quota": "1GB", "slaves": ["batch-*"]}));
    for day in 0..8 {
        let name = format!("batch-{day}");
        let pod = site.add_host(&name, Input::File);
        pod.settings["ephemeral"] = json!(true);
        pod.start_agent();
        site.pass(24);
        site.host(&name).shut_down();
    }
    site.expect_firing(&[]);

    site.pass(27);
    site.expect_firing(&["NeedsAttention all_slaves_silent:batch"]);
    site.expect_status_to_name("batch");
    site.ask("DELETE pools/batch", Value::Null);
}

fn misspelled_host(site: &mut Site) {
    site.ask("POST pools", json!({"name": "db", "stack": "enterprise", "quota": "1GB", "slaves": ["db-1"]}));
    site.add_host("DB-1.example.com", Input::File).start_agent();
    site.expect_firing(&["NeedsAttention pool_entry_unmatched:db"]);
    site.expect_status_to_name("DB-1.example.com");
    site.ask("POST pools/db/slaves", json!({"slaves": ["DB-1.example.com"]}));
}

/// No failure lasts long enough alone, so the alert only fires because they are one fault.
fn failing_backups(site: &mut Site) {
    for node in [1, 2, 3, 1, 2, 3] {
        site.step(5 * 60_000);
        site.end_backup(node, "disk full");
        site.scrape();
    }
    site.expect_alerts("firing", &["NeedsAttention backup_failed:"]);
    site.expect_status_to_name("disk full");
    site.back_up();
}
