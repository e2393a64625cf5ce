//! The `statement` and `renewals` commands, in each output format.

use serde_json::{Value, json};

use crate::harness::Cluster;

#[test]
fn statements_and_renewals_survive_a_restart_and_print_in_every_format() {
    let mut cluster = Cluster::licensed(1);
    cluster.install(&cluster.signed(&json!({"label": "Solver", "seats": [{"type": "cad", "count": 10}]})));
    cluster.run("pool create web --quota 1MB --slave A").succeeds();
    cluster.report("A", 300);
    cluster.report("B", 100);
    cluster.write("POST", "/api/v1/sessions", &json!({"type": "cad"}));
    cluster.restart(0);
    cluster.report("B", 0);

    let printed = |arguments: &str| {
        cluster
            .run(&format!("{arguments} --from 2020-01-01"))
            .succeeds()
            .prints_to_stderr("note: Volume is only available from")
            .stdout()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    };
    for (arguments, expected) in [
        ("statement --cost 10", "75.0%"),
        ("statement --cost 10", "0 7.50 auto_generated_pool_enterprise"),
        ("statement", "(no group)"),
        ("statement --cost 10 -o csv", "\"web\",300,,75.0000,7.50,"),
        ("renewals", "9 of 10 were never used"),
        ("renewals --within 30d -o csv", "\"seat_type\",\"cad\""),
    ] {
        let output = printed(arguments);
        assert!(output.contains(expected), "{arguments}: {output}");
    }
    let statement: Value = serde_json::from_str(&printed("statement --stack Enterprise -o json")).expect("JSON");
    assert_eq!((&statement["used_bytes"], &statement["seat_types"]), (&json!(400), &json!([])));
    cluster.run("statement --cost 1,200").exits(2);
}

#[test]
fn usage_is_adjusted_and_every_history_takes_a_period() {
    let mut cluster = Cluster::licensed(1);
    cluster.run("pool create web --quota 1MB --slave A").succeeds();
    cluster.report("A", 300);
    let today = cluster.get(0, "/api/v1/cluster")["day"].as_str().unwrap().to_owned();
    let adjust = format!("usage adjust --day {today} --pool web");

    cluster.run(&format!("{adjust} --subtract 100 --reason typo")).exits(2).prints("needs a unit");
    cluster.run(&format!("{adjust} --undo --reason typo")).succeeds().prints("no adjustment to remove");
    cluster.run(&format!("{adjust} --subtract 30B --reason first")).succeeds();
    cluster.run(&format!("{adjust} --subtract 30B --reason first")).succeeds();
    cluster.run(&format!("{adjust} --subtract 100B --reason typo")).exits(6).prints("--pool web --undo");
    cluster.run(&format!("{adjust} --undo --reason typo")).succeeds().prints("removed the adjustment of -30 B");
    cluster.run(&format!("{adjust} --subtract 100B --reason typo")).succeeds();

    let now = cluster.get(0, "/api/v1/cluster")["time"].clone();
    let gap = json!({"slave": "A", "kind": "gap", "subject": "a.log", "from": now, "to": now});
    cluster.write("POST", "/api/v1/notices", &json!({"notices": [gap]}));
    let settle = format!("{adjust} --add 0B --reason TEXT");
    cluster.run("statement --period recent").succeeds().prints(&settle.replace("--pool web", "--slave A"));
    cluster.run(&settle).succeeds().prints("settled the missing data of slave A");
    cluster.run(&format!("usage adjust --from {today} --to {today} --pool web --add 0B --reason again")).succeeds();
    cluster.run(&format!("{adjust} --undo --reason typo --dry-run")).succeeds();
    cluster.restart(0);

    for command in ["statement", "usage history"] {
        cluster.run(&format!("{command} --period recent")).succeeds().prints("200 B (reported 300 B)");
    }
    cluster.run("statement --period recent --by index").succeeds().prints("name no index");
    cluster
        .run("usage history --pool web -o csv")
        .succeeds()
        .prints("unadjusted_days")
        .prints("leave out the adjustments");
    cluster.run("report make --period recent --out report.tar").succeeds();
    let report = std::fs::read(cluster.path("report.tar")).unwrap();
    assert!(String::from_utf8_lossy(&report).contains("by -100 bytes"));
}

#[test]
fn a_saved_statement_gives_the_days_and_options_for_its_differences() {
    let cluster = Cluster::licensed(1);
    for (pool, bytes) in [("web", "300B"), ("shop", "100B"), ("platform", "5B")] {
        cluster.run(&format!("pool create {pool} --quota 1KB --slave {pool}")).succeeds();
        cluster.run(&format!("usage report --slave {pool} --sequence 1 --bytes {bytes}")).succeeds();
    }
    let saved = cluster
        .run("statement --period this-month --cost 100 --shared platform -o json")
        .succeeds()
        .stdout()
        .to_owned();
    cluster.run("usage report --slave shop --sequence 2 --bytes 200B").succeeds();

    // Windows PowerShell's `>` writes UTF-16 with a byte-order mark.
    let file = cluster.path("bill.json");
    let text = format!("\u{feff}{}", saved.replace('\n', "\r\n"));
    std::fs::write(&file, Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();

    let compare = |options: &str| cluster.run(&format!("statement --changed-since {} {options}", file.display()));
    compare("--cost 100").succeeds().prints("+200 B").prints("+25.00").prints("-25.00");
    compare("-o csv").succeeds().prints(r#""web",false,,300,300,0,,,,75.00,50.00,-25.00"#);
    compare("--cost 200").exits(2).prints_to_stderr("not made with this --cost");

    std::fs::write(&file, compare("-o json").succeeds().stdout()).unwrap();
    compare("").succeeds().prints("Nothing has changed.");
    std::fs::write(&file, cluster.run("statement -o csv").succeeds().stdout()).unwrap();
    compare("").exits(2).prints_to_stderr("is not the JSON of a statement");

    // This file has no end, so it can only be refused by its beginning.
    cluster.run("statement --changed-since /dev/zero").exits(2).prints_to_stderr("is not the JSON of a statement");
}
