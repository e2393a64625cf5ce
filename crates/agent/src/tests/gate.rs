//! Tests of the gate's states, file and command.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::read_to_string;
use std::os::unix::fs::MetadataExt as _;

use quartermaster_types::api::{Headroom, QuotaState, Timestamp};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::budget::{Budget, command};
use crate::config::AgentSettings;
use crate::config::gate::GateConfig;
use crate::spool::disk::Disk;

/// The end of the license day on the cluster's clock, in seconds.
const MIDNIGHT: u64 = 1_796_169_600;
/// The agent's clock, which is wrong, one minute before midnight.
const NOW_MS: u64 = 5_000_000;
const OPEN: &str = "name,state,until\nshop,open,0\nweb,open,0\n";
const CLOSED: &str = "name,state,until\nshop,open,0\nweb,closed,1796169600\n";

fn decide(gate: &str) -> Result<GateConfig, String> {
    let text = format!("state_dir = 'd'\n[[watch]]\npath = '/a'\n[gate]\n{gate}");
    let settings: AgentSettings = toml::from_str(&text).map_err(|error| error.to_string())?;
    Ok(settings.decide().map_err(|error| error.to_string())?.gate.expect("a gate"))
}

/// Both pools have a quota of 1,000 bytes. Only `web` has a slave on this host.
fn headroom(web: u64, shop: u64) -> Headroom {
    let gate = json!({"budget_bytes": 1_000, "near_at": "90%", "close_at": "98%", "warn_only": false});
    let pool =
        |used| json!({"used_bytes": used, "quota_bytes": 1_000, "state": QuotaState::of(used, 1_000), "gate": gate});
    let [now, day_ends] = [MIDNIGHT - 60, MIDNIGHT].map(|seconds| Timestamp::from_millis(seconds * 1_000));
    let response = json!({
        "now": now, "day": "2026-12-01", "day_ends": day_ends, "pools": {"w": pool(web), "s": pool(shop)},
        "slaves": {"web@h": "w"}, "patterns": {"web@*": "s", "shop@*": "s", "*": "s"}, "denied": [],
    });
    serde_json::from_value(response).expect("a valid response")
}

struct Site(TempDir);

impl Site {
    fn new() -> Site {
        let folder = tempfile::tempdir().expect("a directory");
        fs::create_dir(folder.path().join("gate")).expect("created");
        Site(folder)
    }

    fn open(&self, settings: &str, now_ms: u64) -> Budget {
        let gate = decide(&format!("file = {:?}\n{settings}", self.0.path().join("gate/teams"))).expect("valid");
        Budget::open(Disk::new(self.0.path()), Some(gate), Some("h"), now_ms).expect("it opens")
    }

    fn file(&self) -> String {
        fs::read_to_string(self.0.path().join("gate/teams")).expect("the gate's file")
    }
}

#[test]
fn each_team_follows_its_own_pool_and_the_file_changes_only_with_a_state() {
    let site = Site::new();
    let mut budget = site.open("", NOW_MS);
    assert_eq!(site.file(), "name,state,until\n");
    let about = || fs::metadata(site.0.path().join("gate/teams")).expect("a file");
    let near = CLOSED.replace("closed", "near");
    for (used, file) in [(0, OPEN), (899, OPEN), (900, &near), (979, &near), (980, CLOSED), (5_000, CLOSED), (9, OPEN)]
    {
        let (inode, before) = (about().ino(), site.file());
        budget.update(headroom(used, 10), &BTreeMap::new(), NOW_MS);
        assert_eq!((&*site.file(), about().ino() == inode, about().mode() & 0o777), (file, before == file, 0o644));
    }
    budget.update(headroom(0, 980), &BTreeMap::new(), NOW_MS);
    assert!(site.file().contains("shop,closed"), "a team is closed before it first appears on this host");
}

#[test]
fn a_gate_reopens_at_the_end_of_the_day_without_the_cluster() {
    let site = Site::new();
    let mut budget = site.open("", NOW_MS);
    budget.update(headroom(980, 0), &BTreeMap::new(), NOW_MS);
    for (now_ms, file) in [(NOW_MS + 59_999, CLOSED), (NOW_MS + 60_000, OPEN), (NOW_MS, CLOSED), (0, OPEN)] {
        budget.refresh(now_ms);
        assert_eq!(site.file(), file, "at {now_ms}");
        fs::remove_file(site.0.path().join("gate/teams")).unwrap();
        site.open("", now_ms);
        assert_eq!(site.file(), file, "after a restart at {now_ms}");
    }
    fs::write(site.0.path().join("budget"), "damaged").unwrap();
    site.open("", NOW_MS);
    assert_eq!(site.file(), "name,state,until\n");
}

#[test]
fn names_are_escaped_in_both_formats() {
    let (site, mut response) = (Site::new(), headroom(980, 0));
    response.patterns.clear();
    response.slaves = BTreeMap::from([("a,\"b\\@h".to_owned(), Some("w".to_owned())), ("c@h".to_owned(), None)]);
    site.open("", NOW_MS).update(response, &BTreeMap::new(), NOW_MS);
    assert_eq!(site.file(), "name,state,until\n\"a,\"\"b\\\",closed,1796169600\n");
    site.open("format = 'rsyslog'", NOW_MS);
    let table: Value = serde_json::from_str(&site.file()).unwrap();
    assert_eq!(table["table"], json!([{"index": "a,\"b\\", "value": "closed 1796169600"}]));
}

#[test]
fn usage_is_reported_early_if_it_can_close_a_gate() {
    let site = Site::new();
    let mut budget = site.open("", NOW_MS);
    for (used, pending, is_urgent) in [(0, 9, false), (0, 10, true), (900, 0, false), (900, 1, true), (980, 50, false)]
    {
        let pending = BTreeMap::from([("web@h".to_owned(), pending)]);
        assert_eq!(budget.update(headroom(used, 0), &pending, NOW_MS), is_urgent, "{used} {pending:?}");
    }
}

#[test]
fn a_change_is_announced_until_the_command_succeeds() {
    let site = Site::new();
    let open = |now_ms| site.open("command = ['/bin/true']", now_ms);
    let run = |budget: &mut Budget, result: Option<Result<(), String>>| {
        let changes = budget.changes();
        let input = read_to_string(budget.begin_command(&changes).unwrap()).unwrap();
        result.into_iter().for_each(|result| budget.end_command(changes.clone(), result));
        input
    };
    let mut budget = open(NOW_MS);
    budget.update(headroom(0, 0), &BTreeMap::new(), NOW_MS);
    assert!(budget.changes().is_empty());
    budget.update(headroom(980, 0), &BTreeMap::new(), NOW_MS);
    assert_eq!(run(&mut budget, Some(Err("failed".to_owned()))), "web,closed,1796169600\n");
    assert_eq!(run(&mut open(NOW_MS), None), "web,closed,1796169600\n");
    // The interrupted command may have closed the team, so it has to hear about the reopening.
    assert_eq!(run(&mut open(NOW_MS + 60_000), Some(Ok(()))), "web,open,0\n");
    let budget = open(NOW_MS + 60_000);
    assert_eq!((budget.changes().len(), budget.problem()), (0, None));
}

#[test]
fn the_command_waits_until_the_file_is_written() {
    let site = Site::new();
    let mut budget = site.open("command = ['/bin/true']", NOW_MS);
    fs::remove_dir_all(site.0.path().join("gate")).unwrap();
    budget.update(headroom(980, 0), &BTreeMap::new(), NOW_MS);
    assert!(budget.changes().is_empty() && budget.problem().is_some_and(|why| why.starts_with("cannot write")));
    fs::create_dir(site.0.path().join("gate")).unwrap();
    budget.refresh(NOW_MS);
    assert_eq!((&*site.file(), budget.changes().len(), budget.problem()), (CLOSED, 1, None));
}

#[tokio::test]
async fn a_command_that_fails_or_hangs_is_an_error_and_leaves_no_children() {
    let site = Site::new();
    let pid_file = site.0.path().join("pid");
    for (command, timeout_ms, why) in [
        ("['/nonexistent']".to_owned(), 30_000, "cannot start /nonexistent"),
        ("['/bin/sh', '-c', 'exit 3']".to_owned(), 30_000, "exit status: 3"),
        (format!("['/bin/sh', '-c', 'sleep 600 & echo $! > $0; wait', {pid_file:?}]"), 1_500, "killed after 1500 ms"),
    ] {
        let gate = decide(&format!("command = {command}\ncommand_timeout_ms = {timeout_ms}")).unwrap();
        let error = command::run(&gate, File::open("/dev/null").unwrap()).await.unwrap_err();
        assert!(error.contains(why), "{error}");
    }
    // The command line of a process that has exited is empty or missing.
    let child = format!("/proc/{}/cmdline", fs::read_to_string(pid_file).unwrap().trim());
    quartermaster_testkit::wait_for_async("the command's child is killed", || {
        let line = fs::read_to_string(&child).unwrap_or_default();
        if line.is_empty() { Ok(()) } else { Err(line) }
    })
    .await;
}

#[test]
fn gates_that_cannot_work_are_rejected() {
    for (gate, why) in [
        ("", "set file, command or both"),
        ("file = 'teams.csv'", "absolute path"),
        ("file = '/tmp'", "absolute path of a file"),
        ("command = []", "absolute path"),
        ("command = ['systemctl reload vector']", "absolute path"),
        ("file = '/a'\nclose_at = '98'", "invalid close_at"),
        ("file = '/a'\nclose_at = 'NaN%'", "invalid close_at"),
        ("file = '/a'\nnear_at = '99%'\nclose_at = '98%'", "less than close_at"),
        ("file = '/a'\nclose_at = 98", "'98%'"),
        ("file = '/a'\ncheck_interval_ms = 0", "check_interval_ms must be between"),
    ] {
        assert!(decide(gate).is_err_and(|error| error.contains(why)), "{gate}");
    }
}

#[test]
fn the_pool_decides_unless_the_agent_has_its_own_threshold() {
    let opened = json!({"open_until": "2026-12-01T23:59:30Z"});
    for (own, changes, used, expected) in [
        ("", json!({}), 599, "open"),
        ("", json!({}), 600, "near"),
        ("", json!({}), 700, "closed"),
        ("close_at = '98%'", json!({}), 700, "near"),
        ("close_at = '50.5%'", json!({}), 454, "open"),
        ("close_at = '50.5%'", json!({}), 455, "near"),
        ("close_at = '50.5%'", json!({}), 505, "closed"),
        ("close_at = '50%'", json!({"warn_only": true}), 5_000, "near"),
        ("close_at = '50%'", opened, 5_000, "open"),
        ("close_at = '50%'", json!({"budget_bytes": null}), 5_000, "open"),
    ] {
        let mut gate = json!({"budget_bytes": 1_000, "near_at": "60%", "close_at": "70%", "warn_only": false});
        gate.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        // The license has expired, which makes no difference.
        let pool = json!({"used_bytes": used, "quota_bytes": 0, "state": "over", "gate": gate});
        let (site, mut response) = (Site::new(), headroom(0, 0));
        response.pools.insert("w".to_owned(), serde_json::from_value(pool).unwrap());

        site.open(own, NOW_MS).update(response, &BTreeMap::new(), NOW_MS);
        assert!(site.file().contains(&format!("web,{expected},")), "{own} {changes} {used}: {}", site.file());
    }
}

#[test]
fn a_state_is_enforced_only_after_the_command_has_succeeded() {
    let site = Site::new();
    let open = || site.open("command = ['/bin/true']", NOW_MS);
    let mut budget = open();
    budget.update(headroom(980, 0), &BTreeMap::new(), NOW_MS);
    budget.end_command(budget.changes(), Err("failed".to_owned()));
    assert_eq!(budget.enforced(), []);

    budget.end_command(budget.changes(), Ok(()));
    let expected = json!([{"pool": "w", "slave": "web@h", "state": "closed", "until": "2026-12-02T00:00:00.000Z"}]);
    assert_eq!([json!(budget.enforced()), json!(open().enforced())], [expected.clone(), expected]);
}

#[test]
fn idle_names_do_not_displace_a_closed_team() {
    let site = Site::new();
    let mut budget = site.open("", NOW_MS);
    budget.update(headroom(980, 0), &BTreeMap::new(), NOW_MS);
    let unconfirmed = budget.unconfirmed(&headroom(980, 980));
    assert_eq!(unconfirmed, ["shop@h"]);

    let known: Vec<_> = (0..5_000).map(|number| (format!("pr-{number}@h"), 0)).collect();
    let slaves = budget.slaves_to_check(&known, &unconfirmed);
    assert_eq!(slaves.len(), 2_000);
    assert!(["pr-0@h", "shop@h", "web@h"].iter().all(|slave| slaves.iter().any(|one| one == slave)));
}

#[test]
fn a_record_of_version_0_4_uses_each_quota_as_the_budget_unless_it_is_zero() {
    let file = |quota_bytes| {
        let mut response = headroom(990, 100);
        for pool in response.pools.values_mut() {
            pool.gate = None;
            pool.quota_bytes = quota_bytes;
        }
        let site = Site::new();
        site.open("", NOW_MS).update(response, &BTreeMap::new(), NOW_MS);
        site.file()
    };

    assert!(file(1_000).contains("closed"));
    assert_eq!(file(0), OPEN);
}
