//! What users see in a terminal: help, empty lists, and times in the cluster's time zone.

use std::process::Output;

use serde_json::json;

use super::harness::{Cluster, offline};

fn stdout(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn run(cluster: &Cluster, line: &str) -> Output {
    cluster.cli(&line.split(' ').collect::<Vec<_>>())
}

/// Returns the value in the line that starts with `label`.
fn field<'a>(text: &'a str, label: &str) -> &'a str {
    text.lines().find_map(|line| line.strip_prefix(label)).unwrap_or_else(|| panic!("no {label} in {text}")).trim()
}

#[test]
fn help_groups_commands_and_lists_client_options_once() {
    let top = stdout(&offline(&["--help"]));
    assert!(top.contains("\nAccess commands:\n  user ") && top.contains("\n  whoami "), "{top}");
    assert!(top.contains("--token-file") && !top.contains("bench"), "{top}");
    assert_eq!(stdout(&offline(&["help"])), top);
    assert_eq!(String::from_utf8_lossy(&offline(&[]).stderr), top);
    for arguments in [["license", "keygen", "--help"], ["help", "license", "keygen"]] {
        let help = stdout(&offline(&arguments));
        assert!(help.contains("\nExamples:\n  quartermaster license keygen "), "{help}");
        assert!(help.contains("`quartermaster --help` for client options") && !help.contains("--token-file"), "{help}");
    }
    assert!(stdout(&offline(&["bench", "--help"])).contains("--connections"));

    let completions = stdout(&offline(&["completion", "fish"]));
    assert!(completions.lines().any(|line| line.contains("from keygen") && line.contains("-l token-file")));
    let dir = tempfile::tempdir().expect("a directory");
    stdout(&offline(&["man", "--out-dir", &dir.path().to_string_lossy()]));
    let page = |name: &str| std::fs::read_to_string(dir.path().join(name)).expect("a page");
    assert!(page("quartermaster.1").contains(r"token\-file") && page("quartermaster.1").contains("whoami"));
    let list = page("quartermaster-pool-list.1");
    assert!(
        list.contains(".SH EXAMPLES") && list.contains("client options") && !list.contains(r"token\-file"),
        "{list}"
    );
}

#[test]
fn an_empty_list_is_a_sentence_except_in_json_and_csv() {
    let cluster = Cluster::start(1);
    for (line, sentence) in [
        ("slave list", "no slaves found"),
        ("key list", "no issuer keys found"),
        ("user-group list", "no user groups found"),
        ("message list", "no messages found"),
        ("source licenses", "no source licenses found"),
        ("seat list", "no seat types found"),
    ] {
        let output = run(&cluster, line);
        assert_eq!((stdout(&output).as_str(), String::from_utf8_lossy(&output.stderr).trim()), ("", sentence));
        assert!(stdout(&run(&cluster, &format!("{line} -o json"))).contains("\"items\": []"), "{line}");
        assert_eq!(stdout(&run(&cluster, &format!("{line} -o csv"))).lines().count(), 1, "{line}");
    }
    stdout(&run(&cluster, "user-group create lab --member admin"));
    assert_eq!(field(&stdout(&run(&cluster, "whoami")), "Groups"), "lab");
}

#[test]
fn built_in_licenses_are_not_listed_as_installed_ones() {
    let list = stdout(&run(&Cluster::start(1), "license list"));
    assert!(list.contains("  built-in  ") && !list.contains("valid"), "{list}");
}

#[test]
fn tables_show_times_in_the_time_zone_of_the_cluster() {
    const SERIES: &str = "6a4d2a0c-1111-4222-8333-444455556666";
    let mut cluster = Cluster::start(1);
    stdout(&run(&cluster, "settings set --zone Asia/Tokyo"));
    cluster.install(&cluster.signed(&json!({
        "label": "Acme", "quota": "1GB", "id": SERIES, "issue": 2, "expires": "2047-01-14T23:59:59Z",
        "seats": [{"type": "sim", "count": 1}],
    })));
    cluster.report("web-1", 5);
    assert!(stdout(&run(&cluster, "license list")).contains("  2047-01-15 08:59 JST  "));
    assert_eq!(field(&stdout(&run(&cluster, "status")), "Time zone"), "Asia/Tokyo");
    for format in ["json", "csv"] {
        assert!(stdout(&run(&cluster, &format!("license list -o {format}"))).contains("\"2047-01-14T23:59:59.000Z\""));
    }
    for line in [
        "status",
        "status --at 3",
        "license show Acme",
        "key list",
        "pool create web --quota 1MB",
        "slave list",
        "slave show web-1",
        "usage hours",
        "user list",
        "token list",
        "settings show",
        "cluster time",
        "journal tail",
        "journal explain 3",
        "seat take sim",
        "seat sessions",
        "seat show sim",
    ] {
        let output = run(&cluster, line);
        let text = stdout(&output) + &String::from_utf8_lossy(&output.stderr);
        let is_rfc_3339 = |word: &str| word.trim_end_matches([',', ';', ':', '.']).ends_with('Z') && word.contains(':');
        assert!(text.contains(" JST") && !text.split_whitespace().any(is_rfc_3339), "{line}:\n{text}");
    }

    let inspected = stdout(&offline(&["license", "inspect", &cluster.path("signed.license").to_string_lossy()]));
    assert_eq!(field(&inspected, "Expires"), "2047-01-14 23:59 UTC");
    assert_eq!((field(&inspected, "Series"), field(&inspected, "Issue")), (SERIES, "2"));

    // This account may not read the cluster's settings.
    let password = cluster.path("password").to_string_lossy().into_owned();
    stdout(&cluster.cli(&["user", "create", "job", "--role", "seat_holder", "--new-password-file", &password]));
    let as_job = ["--addr", &cluster.nodes[0].url(), "--user", "job", "--password-file", &password];
    stdout(&offline(&[&["token", "create"], &as_job[..]].concat()));
    assert!(stdout(&offline(&[&["token", "list"], &as_job[..]].concat())).contains(" UTC  "));
}

#[test]
fn status_prints_the_forecast_last_and_omits_distant_expiries() {
    let cluster = Cluster::start(1);
    for (label, days) in [("sooner", 10), ("later", 60), ("distant", 120)] {
        let expires = (jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24 * days)).strftime("%F").to_string();
        cluster.install(&cluster.signed(&json!({"label": label, "quota": "1GB", "expires": expires})));
    }
    let text = stdout(&run(&cluster, "status"));
    assert_eq!(
        ["sooner", "later", "distant"].map(|label| text.matches(&format!("icense {label} ")).count()),
        [1, 1, 0]
    );
    assert!(text.lines().last().is_some_and(|line| line.starts_with("Forecast") && line.contains("later")), "{text}");
    assert!(stdout(&run(&cluster, "status -o json")).contains("License distant"));
}
