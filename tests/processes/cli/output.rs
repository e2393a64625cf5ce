//! What users see in a terminal: help, empty lists, and times in the cluster's time zone.

use quartermaster_presentation::columns;
use quartermaster_testkit::temp_dir;
use serde_json::json;

use crate::harness::Cluster;
use crate::harness::node::quartermaster;

/// Returns the value in the line that starts with `label`.
fn field<'a>(text: &'a str, label: &str) -> &'a str {
    text.lines().find_map(|line| line.strip_prefix(label)).unwrap_or_else(|| panic!("no {label} in {text}")).trim()
}

#[test]
fn help_groups_commands_and_lists_client_options_once() {
    let top = quartermaster("--help").run().succeeds().stdout();
    assert!(top.contains("\nAccess commands:\n  user ") && top.contains("\n  whoami "), "{top}");
    assert!(top.contains("--token-file") && !top.contains("bench"), "{top}");
    assert_eq!(quartermaster("help").run().succeeds().stdout(), top);
    assert_eq!(quartermaster("").run().stderr(), top);
    for line in ["license keygen --help", "help license keygen"] {
        let help = quartermaster(line).run().succeeds().stdout();
        assert!(help.contains("\nExamples:\n  quartermaster license keygen "), "{help}");
        assert!(help.contains("`quartermaster --help` for client options") && !help.contains("--token-file"), "{help}");
    }
    quartermaster("bench --help").run().succeeds().prints_to_stdout("--connections");

    let completions = quartermaster("completion fish").run().succeeds().stdout();
    assert!(completions.lines().any(|line| line.contains("from keygen") && line.contains("-l token-file")));
    let dir = temp_dir();
    quartermaster(&format!("man --out-dir {}", dir.path().display())).run().succeeds();
    let page = |name: &str| std::fs::read_to_string(dir.path().join(name)).expect("a page");
    assert!(page("quartermaster.1").contains(r"token\-file") && page("quartermaster.1").contains("whoami"));
    let list = page("quartermaster-pool-list.1");
    assert!(
        list.contains(".SH EXAMPLES") && list.contains("client options") && !list.contains(r"token\-file"),
        "{list}"
    );
}

#[test]
fn a_list_has_its_released_csv_columns_first_and_then_those_of_the_console() {
    let cluster = Cluster::start(1);
    for (line, all, released) in [
        (
            "license list",
            columns::LICENSES,
            "id,label,format,state,stack,quota_bytes,starts,expires,amount,unit,grants,accepted_by",
        ),
        ("key list", columns::KEYS, "id,algorithm,label,trusted_since,distrusted_since"),
        (
            "pool list",
            columns::POOLS,
            "name,stack,quota_bytes,used_bytes,warning_count,in_violation,slaves,state,owner,gate,adjusted_bytes",
        ),
        ("slave list", columns::SLAVES, "slave,label,pool,used_bytes,warning_count,silent,last_report"),
        (
            "usage history",
            columns::USAGE,
            "day,name,used_bytes,quota_bytes,over,closed,label,state,reported_bytes,unknown_days,unadjusted_days",
        ),
        ("message list", columns::MESSAGES, "severity,category,stack,pool,slave,created,text"),
        ("source list", columns::SOURCES, "name,kind,state,problem,next_expiry,read_at"),
        ("source licenses", columns::SOURCE_LICENSES, "id,label,kind,sources,amount,unit,used,limit,expires,estimated"),
        ("source features", columns::SOURCE_FEATURES, "feature,source,issued,used,reserved,queued,type"),
        ("source holders", columns::SOURCE_HOLDERS, "feature,source,name,user,seats,state,since,read_at"),
        ("seat list", columns::SEAT_TYPES, "type,count,used,free,kept,borrowed,waiting,workers,free_workers,available"),
        ("seat sessions", columns::SESSIONS, "seat,type,state,user,address,client,workers,since,ends,held_ms"),
        ("user list", columns::USERS, "name,roles,groups,disabled,slave,created,source,vouched"),
        ("user-group list", columns::USER_GROUPS, "name,roles,member_count_count"),
        ("role list", columns::ROLES, "name,builtin,rights"),
        ("token list", columns::TOKENS, "id,user,kind,label,created,expires,last_used,restricted"),
        ("journal tail", columns::JOURNAL, "seq,time,actor,command,outcome,digest,about"),
    ] {
        let output = cluster.run(&format!("{line} -o csv")).succeeds().stdout();
        let header = output.lines().next().expect("a header").trim_start_matches('\u{feff}');
        assert!(header.starts_with(released), "{line}: {header}");

        // The command line has released the size of a user group under another name.
        let mut found: Vec<&str> = header.split(',').filter(|name| *name != "member_count_count").collect();
        let mut expected: Vec<&str> = all.iter().copied().map(columns::heading).collect();
        found.sort_unstable();
        expected.sort_unstable();
        assert_eq!(found, expected, "{line}");
    }
}

#[test]
fn an_empty_list_prints_a_message_except_in_json_and_csv() {
    let cluster = Cluster::start(1);
    for (line, sentence) in [
        ("slave list", "no slaves found"),
        ("key list", "no issuer keys found"),
        ("user-group list", "no user groups found"),
        ("message list --severity ERROR", "no messages found"),
        ("source licenses", "no source licenses found"),
        ("seat list", "no seat types found"),
    ] {
        let output = cluster.run(line);
        assert_eq!((output.succeeds().stdout().as_str(), output.stderr().trim()), ("", sentence));
        cluster.run(&format!("{line} -o json")).succeeds().prints_to_stdout("\"items\": []");
        assert_eq!(cluster.run(&format!("{line} -o csv")).succeeds().stdout().lines().count(), 1, "{line}");
    }
    cluster.run("user-group create lab --member admin").succeeds();
    assert_eq!(field(&cluster.run("whoami").succeeds().stdout(), "Groups"), "lab");
}

#[test]
fn tables_hide_vendors_until_they_are_used() {
    let cluster = Cluster::licensed(1);
    let cases = [
        ("license list", "Elasticsearch basic"),
        ("group list", "Forwarder"),
        ("settings show", "accept"),
        ("stack show enterprise", "SplunkWeb"),
        ("user rights", "license_edit"),
        ("user rights admin", "license_edit"),
    ];
    for (line, text) in cases.into_iter().chain([("license show 10TB", "SplunkWeb")]) {
        cluster.run(line).succeeds().does_not_print(text);
        cluster.run(&format!("{line} -o json")).succeeds().prints_to_stdout(text);
    }

    cluster.run("license grant splunk_forwarder").succeeds();
    cluster.write("POST", "/api/v1/usage", &json!({"slave": "a", "sequence": 1, "rows": [], "levels": {"nodes": 3}}));
    for (line, text) in cases {
        cluster.run(line).succeeds().prints_to_stdout(text);
    }
    cluster.run("license list").prints_words("Elasticsearch basic built-in");
}

#[test]
fn tables_show_times_in_the_time_zone_of_the_cluster() {
    const SERIES: &str = "6a4d2a0c-1111-4222-8333-444455556666";
    let mut cluster = Cluster::start(1);
    cluster.run("settings set --zone Asia/Tokyo").succeeds();
    cluster.install(&cluster.signed(&json!({
        "label": "Acme", "quota": "1GB", "id": SERIES, "issue": 2, "expires": "2047-01-14T23:59:59Z",
        "seats": [{"type": "sim", "count": 1}],
    })));
    cluster.report("web-1", 5);
    cluster.run("license list").succeeds().prints_to_stdout("  2047-01-15 08:59 JST  ");
    assert_eq!(field(&cluster.run("status").succeeds().stdout(), "Time zone"), "Asia/Tokyo");
    for format in ["json", "csv"] {
        cluster.run(&format!("license list -o {format}")).succeeds().prints_to_stdout("\"2047-01-14T23:59:59.000Z\"");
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
        let output = cluster.run(line);
        let text = output.succeeds().stdout() + &output.stderr();
        let is_rfc_3339 = |word: &str| word.trim_end_matches([',', ';', ':', '.']).ends_with('Z') && word.contains(':');
        assert!(text.contains(" JST") && !text.split_whitespace().any(is_rfc_3339), "{line}:\n{text}");
    }

    let inspected = quartermaster(&format!("license inspect {}", cluster.path("signed.license").display()))
        .run()
        .succeeds()
        .stdout();
    assert_eq!(field(&inspected, "Expires"), "2047-01-14 23:59 UTC");
    assert_eq!((field(&inspected, "Series"), field(&inspected, "Issue")), (SERIES, "2"));

    // This account may not read the cluster's settings.
    cluster.run("user create job --role seat_holder --new-password-file password").succeeds();
    cluster.run("token create --user job").succeeds();
    cluster.run("token list --user job").succeeds().prints_to_stdout(" UTC  ");
}

#[test]
fn status_prints_the_forecast_last_and_omits_distant_expiries() {
    let cluster = Cluster::start(1);
    for (label, days) in [("sooner", 10), ("later", 60), ("distant", 120)] {
        let expires = (jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24 * days)).strftime("%F").to_string();
        cluster.install(&cluster.signed(&json!({"label": label, "quota": "1GB", "expires": expires})));
    }
    let text = cluster.run("status").succeeds().stdout();
    assert_eq!(
        ["sooner", "later", "distant"].map(|label| text.matches(&format!("icense {label} ")).count()),
        [1, 1, 0]
    );
    assert!(text.lines().last().is_some_and(|line| line.starts_with("Note") && line.contains("later")), "{text}");
    cluster.run("status -o json").succeeds().prints_to_stdout("License distant");
}

#[test]
fn status_and_the_pool_list_show_the_worst_pools_first() {
    let mut cluster = Cluster::start(1);
    cluster.install(&cluster.signed(&json!({"label": "large", "quota": "1TB"})));
    for (name, quota, used) in [("a", 1_000, 1_100), ("b", 100, 120), ("c", 100, 130), ("d", 100, 962), ("e", 100, 0)] {
        cluster.write(
            "POST",
            "/api/v1/pools",
            &json!({"name": name, "stack": "enterprise", "quota": quota, "slaves": [name]}),
        );
        cluster.report(name, used);
    }

    let text = cluster.run("status").succeeds().stdout();
    // The disk of the machine that runs this test may be an even more urgent problem.
    let first = text.lines().find(|line| line.contains("over its quota")).unwrap();
    assert_eq!(field(first, "Urgent"), "pool d is over its quota: 962 B of 100 B today");
    assert_eq!(field(&text, "More"), "1 item not shown: see quartermaster status --all");
    cluster.run("status --all").succeeds().prints_to_stdout("pool a is over its quota").does_not_print("more pools");

    let names = |options: &str| {
        let text = cluster.run(&format!("pool list {options}")).succeeds().stdout();
        text.lines().skip(1).filter_map(|line| line.split(' ').next()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(names("--state over --sort fullest"), "d c b a");
    assert_eq!(names("--state OVER --sort used"), "a d c b");
    assert_eq!(names("--state violating"), "");
}

#[test]
fn a_dry_run_ends_by_saying_that_nothing_was_changed() {
    const NOTICE: &str = "dry run: nothing was changed";
    let cluster = Cluster::licensed(1);
    cluster.run("pool create web --quota 1MB").succeeds();

    for (command, code) in [
        ("pool delete web", 0),
        ("pool edit web --quota 2MB -o json", 0),
        ("pool create shop --quota 1MB -o csv", 0),
        ("pool delete missing", 7),
    ] {
        let dry = cluster.run(&format!("{command} --dry-run"));
        assert_eq!(dry.exits(code).stderr().lines().last(), Some(NOTICE), "{command}");
        assert!(!dry.stdout().contains(NOTICE), "{command}");
    }
    assert!(!cluster.run("pool delete web").succeeds().stderr().contains(NOTICE));
}
