//! `status --check` as a monitoring system sees it: an exit code and standard output.

use std::fs;

use quartermaster_client::types;
use quartermaster_testkit::{Command, MockServer, Output, Reaction, wait_for};
use serde_json::{Value, json};

use crate::harness::Cluster;

/// Checks the exit code and the state that goes with it, and returns the rest of the first line.
#[track_caller]
fn summary(output: &Output, code: u8) -> String {
    let text = output.exits(code.into()).stdout();
    assert!(!text.contains('|'), "{text}");
    let prefix = format!("QUARTERMASTER {}: ", ["OK", "WARNING", "CRITICAL", "UNKNOWN"][usize::from(code)]);
    text.lines().next().and_then(|line| line.strip_prefix(&prefix)).expect(&text).to_owned()
}

fn refusal(status: u16) -> Reaction {
    let error = json!({"code": "refused", "message": "refused", "numbers": {}, "hint": "", "done": "no"});
    Reaction::respond(status, json!({"error": error}).to_string())
}

/// Runs the check against a mock, because a real node also warns about the disk of the machine that runs the test.
fn check_mock(attention: Reaction, options: &str) -> Output {
    check_version(env!("CARGO_PKG_VERSION"), attention, options)
}

fn check_version(version: &str, attention: Reaction, options: &str) -> Output {
    let members = vec![types::Member { version: Some(version.to_owned()), ..types::Member::default() }];
    let ok = |body: Value| Reaction::respond(200, body.to_string());
    let node = MockServer::scripted([
        ok(json!(types::Cluster { leader: Some(1), members, ..types::Cluster::default() })),
        attention,
        // Without the settings, times are shown in UTC.
        refusal(403),
        ok(json!({"items": [], "total": 30})),
    ]);
    let folder = Cluster::empty();
    fs::write(folder.path("token"), "qm_test").expect("a writable folder");
    folder.anonymous(&format!("status --check --token-file token --addr {} {options}", node.url)).run()
}

#[test]
fn the_worst_item_decides_and_its_text_stays_on_the_summary_line() {
    for (severity, code, expected) in [
        ("INFO", 0, "no problems or warnings, 30 silent slaves"),
        ("WARN", 1, "1 warning, 30 silent slaves - a¦b=1\u{fffd}c"),
        ("ERROR", 2, "1 problem, 30 silent slaves - a¦b=1\u{fffd}c"),
    ] {
        let item = json!({"severity": severity, "kind": "new", "topic": "pool", "text": "a|b=1\nc", "next_step": "|"});
        let attention = Reaction::respond(200, json!({"items": [item]}).to_string());
        assert_eq!(summary(&check_mock(attention, ""), code), expected);
    }
    summary(&check_mock(refusal(404), ""), 3);
    summary(&check_mock(Reaction::respond(200, "<html>"), ""), 3);
}

#[test]
fn ignored_items_are_counted_and_hide_no_others() {
    let item = |severity, topic, kind, name| json!({"severity": severity, "topic": topic, "kind": kind, "name": name, "text": name, "next_step": ""});
    let items = json!({"items": [
        item("ERROR", "license", "license_expired", "0123456789abcdef"),
        item("ERROR", "license", "license_expired", "0fedcba987654321"),
        item("WARN", "pool", "pool_runs_out", "team:web-2"),
    ]});
    let check = |options: &str| check_mock(Reaction::respond(200, items.to_string()), options);

    for (selectors, code, expected) in [
        ("license_expired:0123456789abcdef", 2, "1 problem, 1 warning, 1 ignored item, 30 silent slaves - 0fed"),
        ("license_expired:0fedcba98765", 2, "1 problem, 1 warning, 1 ignored item, 30 silent slaves - 0123"),
        ("license_expired:0 license_expiring pool_runs_out:team:web", 2, "2 problems, 1 warning, 30 silent"),
        ("license_expired", 1, "1 warning, 2 ignored items"),
        ("license_expired pool_runs_out:team:web-2", 0, "no problems or warnings, 3 ignored items"),
        ("license_expired:", 3, "invalid value"),
        (":web", 3, "invalid value"),
    ] {
        let line = summary(&check(&format!("--ignore {}", selectors.replace(' ', " --ignore "))), code);
        assert!(line.starts_with(expected), "{selectors}: {line}");
    }

    let result = check("--ignore license_expired -o json").exits(1).json();
    assert_eq!(result["counts"]["ignored"], 2);
    assert_eq!(result["attention"].as_array().unwrap().len(), 1);
}

#[test]
fn a_silent_pool_offers_the_option_that_ignores_it_alone() {
    let item = |name| json!({"severity": "WARN", "topic": "pool", "kind": "all_slaves_silent", "name": name, "text": "silent", "next_step": "look"});
    let items = json!({"items": [item(Value::Null), item(json!("web")), item(json!("night shift"))]});

    let result = check_mock(Reaction::respond(200, items.to_string()), "-o json").exits(1).json();
    let steps: Vec<&Value> = result["attention"].as_array().unwrap().iter().map(|item| &item["next_step"]).collect();
    let advice = |selector| format!("look; if the team pauses, add `--ignore {selector}` to this check");
    assert_eq!(
        json!(steps),
        json!(["look", advice("all_slaves_silent:web"), advice("'all_slaves_silent:night shift'")])
    );
}

#[test]
fn only_a_change_of_the_items_or_their_urgency_is_printed() {
    let folder = tempfile::tempdir().unwrap();
    let item = |name, day, due_at: Option<&str>, text| json!({"severity": "WARN", "topic": "pool", "kind": "pool_over_quota", "name": name, "day": day, "due_at": due_at, "text": text, "next_step": ""});
    let over = |name, day| item(name, day, None, "over");
    // The mock's time is that of 1970.
    let urgent = item("web", "1970-01-02", Some("1970-01-02T00:00:00Z"), "far over");
    let note = json!({"severity": "INFO", "topic": "slave", "kind": "slave_silent", "text": "silent", "next_step": ""});

    for (what, items, options, code, is_printed) in [
        ("the first run", json!([]), "", 0, true),
        ("a note", json!([note]), "", 0, false),
        ("a warning", json!([over("web", "1970-01-01")]), "", 1, true),
        ("another text", json!([item("web", "1970-01-01", None, "more")]), "", 1, false),
        ("another day", json!([over("web", "1970-01-02")]), "", 1, true),
        ("urgency", json!([urgent]), "", 2, true),
        ("a second pool", json!([over("web", "1970-01-02"), over("db", "1970-01-02")]), "", 1, true),
        ("another order", json!([over("db", "1970-01-02"), over("web", "1970-01-02")]), "-o json", 1, false),
        ("no answer", json!("unreadable"), "", 3, true),
        ("still no answer", json!(7), "", 3, false),
        ("the return to OK", json!([]), "", 0, true),
        ("an ignored item", json!([over("db", "1970-01-03")]), "--ignore pool_over_quota", 0, false),
        ("a mistyped kind", json!([]), "--ignore pool_over", 0, true),
    ] {
        let attention = Reaction::respond(200, json!({"items": items}).to_string());
        let output = check_mock(attention, &format!("--changes {}/last {options}", folder.path().display()));
        assert_eq!((!output.exits(code).stdout().is_empty(), &*output.stderr()), (is_printed, ""), "{what}");
    }
}

#[test]
fn a_change_is_printed_with_every_item_and_replaces_a_blank_file() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("last");
    fs::write(&file, "\n").unwrap();
    let item = |number| json!({"severity": "WARN", "topic": "pool", "kind": "pool_over_quota", "text": format!("pool {number} is over"), "next_step": ""});
    let items = json!({"items": (1..=30).map(item).collect::<Vec<_>>()}).to_string();

    let check = |options: &str| check_mock(Reaction::respond(200, items.clone()), options).exits(1).stdout();
    let changes = format!("--changes {}", file.display());
    assert!(!check("").contains("pool 30 is over"));
    assert!(check(&changes).contains("pool 30 is over"));
    assert_eq!(check(&changes), "");
}

#[test]
fn a_result_that_cannot_be_saved_is_always_printed_and_destroys_no_file() {
    let folder = tempfile::tempdir().unwrap();
    let check = |file: &str| check_mock(Reaction::respond(200, r#"{"items": []}"#), &format!("--changes {file}"));
    fs::write(folder.path().join("token"), "qm_secret").unwrap();
    Command::new("mkfifo").arg(folder.path().join("pipe")).run().succeeds();

    for name in ["token", "pipe", ".", "missing/last"].repeat(2) {
        let output = check(&folder.path().join(name).display().to_string());
        assert!(summary(&output, 0).starts_with("no problems"), "{name}");
        assert!(output.stderr().contains("cannot save the result in"), "{name}: {}", output.stderr());
    }
    assert_eq!(fs::read_to_string(folder.path().join("token")).unwrap(), "qm_secret");
    assert_eq!(summary(&check("-"), 3), "cannot write this file to standard output");
}

#[test]
fn an_unknown_kind_is_named_below_an_unchanged_summary() {
    let item = json!({"severity": "WARN", "topic": "pool", "kind": "new", "text": "a", "next_step": ""});
    let check = |version: &str, options: &str| {
        check_version(version, Reaction::respond(200, json!({"items": [item]}).to_string()), options)
    };

    let current = env!("CARGO_PKG_VERSION");
    let mistyped = check(current, "--ignore no_seats_free:a --ignore no_seats_free:b");
    assert_eq!(summary(&mistyped, 1), summary(&check(current, ""), 1));
    assert!(mistyped.stdout().lines().nth(1).unwrap().contains("unknown kind no_seats_free"));
    assert_eq!((mistyped.stdout().matches("no_seats_free").count(), mistyped.stderr().as_str()), (1, ""));

    for (version, kind, unknown) in [
        (current, "no_seats_free", json!(["no_seats_free"])),
        ("0.9.0", "no_seats_free", json!(["no_seats_free"])),
        ("99.0.0", "no_seats_free", json!([])),
        (current, "no_seat_free", json!([])),
        (current, "orphan_slave", json!([])),
        (current, "new:other", json!([])),
    ] {
        let result = check(version, &format!("--ignore {kind} -o json")).exits(1).json();
        assert_eq!(result["unknown_kinds"], unknown, "{version} {kind}");
    }
}

#[test]
fn a_viewer_gets_every_item_and_any_failure_is_unknown() {
    let mut cluster = Cluster::start(1);
    cluster.install(&cluster.signed_license("1TB"));
    for name in ["a", "b", "c", "d", "e"] {
        let pool = json!({"name": name, "stack": "enterprise", "quota": 100, "slaves": [name]});
        cluster.write("POST", "/api/v1/pools", &pool);
        cluster.report(name, 500);
    }
    let password = "a password for tests";
    fs::write(cluster.path("secret"), password).unwrap();
    for role in ["viewer", "seat_holder"] {
        cluster.write("POST", "/api/v1/users", &json!({"name": role, "password": password, "roles": [role]}));
    }

    let line = format!("status --check --addr {}", cluster.nodes[0].url());
    let check = |options: &str| cluster.anonymous(&format!("{line} {options}")).run();
    let result = check("--user viewer --password-file secret -o json").exits(2).json();
    let items = result["attention"].as_array().unwrap();
    assert_eq!(items.iter().filter(|item| item["kind"] == "pool_over_quota").count(), 5);
    assert_eq!((&result["state"], &result["counts"]["silent_slaves"]), (&json!("CRITICAL"), &json!(0)));
    cluster.run("status").succeeds();

    for options in [
        "",
        "--user viewer",
        "--user seat_holder --password-file secret",
        "--user viewer --password-file secret --at 1",
        "--token-file secret",
        "--token-file missing",
        "--context missing",
        "--timeout soon",
        "--unknown",
    ] {
        summary(&check(options), 3);
    }
    assert_eq!(check("-o json").exits(3).json()["state"], "UNKNOWN");

    cluster.kill_all();
    summary(&cluster.run(&format!("{line} --timeout 1s")), 3);
}

#[test]
fn a_cluster_without_a_leader_is_critical_and_exports_no_items() {
    let mut cluster = Cluster::start(2);
    cluster.wait_until_equal();
    let leader = cluster.leader();
    let series = r#"quartermaster_attention{kind="two_voters",name="",topic="cluster"} 1"#;
    assert!(cluster.nodes.iter().all(|node| node.scrape().contains(series)));

    cluster.nodes[leader].kill();
    wait_for("the lost majority is noticed", || {
        let view = cluster.get(1 - leader, "/api/v1/cluster?consistency=stale");
        view["quorum_lost_ms"].as_u64().ok_or_else(|| view.to_string())
    });
    let line = summary(&cluster.run("status --check"), 2);
    assert!(line.contains("no majority"), "{line}");
    assert!(!cluster.nodes[1 - leader].scrape().contains("quartermaster_attention"), "its state is stale");
}
