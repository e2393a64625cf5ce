//! `usage adjust --slave`.

use quartermaster_testkit::exchange;
use serde_json::json;

use super::report_files::time;
use crate::harness::{ADMIN, Cluster, PASSWORD};
use crate::storage::backups::{continue_with, restore};

#[test]
fn corrections_survive_a_failover_a_restart_and_a_restore() {
    let mut cluster = Cluster::licensed(3);
    cluster.run("pool create web --quota 1KB --slave web-*").succeeds();
    cluster.run("pool create shop --quota 1KB --slave shop-*").succeeds();
    let earlier = time(&cluster, -2);
    for (slave, bytes) in [("web-1", "2MB"), ("web-8", "100B"), ("web-9", "200B")] {
        cluster.run(&format!("usage report --slave {slave} --sequence 1 --bytes {bytes} --time {earlier}")).succeeds();
    }
    cluster.run("slave edit web-1 --label front").succeeds();

    let day = earlier.0.date_naive();
    let adjust = format!("usage adjust --day {day} --reason typo");
    cluster.run(&format!("{adjust} --slave front --set 2B --dry-run")).succeeds().prints("withdrawn");
    assert_eq!(cluster.get(0, "/api/v1/pools/web")["warning_count"], 1);
    cluster
        .run(&format!("{adjust} --slave front --set 2B -o csv"))
        .succeeds()
        .prints(r#""web",,2097152,2,"withdrawn""#);
    cluster
        .run(&format!("{adjust} --slave web-8,web-9 --move-to shop"))
        .succeeds()
        .prints("web -> shop")
        .prints_to_stderr("quartermaster slave move --to shop web-8 web-9");

    let check = |cluster: &Cluster, node: usize| {
        let statement = cluster.get(node, &format!("/api/v1/statement?from={day}"));
        let line = |row: usize| ["name", "used_bytes", "days_over"].map(|field| &statement["pools"][row][field]);
        assert_eq!(json!([line(0), line(1)]), json!([["shop", 300, 0], ["web", 2, 0]]));
        assert_eq!(cluster.get(node, "/api/v1/slaves/web-1")["warning_count"], 0);
    };
    let leader = cluster.leader();
    cluster.nodes[leader].kill();
    check(&cluster, cluster.leader());
    cluster.restart(leader);
    cluster.wait_until_equal();
    check(&cluster, leader);

    let (file, node) = (cluster.path("corrected.backup"), cluster.new_node("restored"));
    cluster.run(&format!("backup save {}", file.display())).succeeds();
    restore(&cluster, &file, &node).run().succeeds();
    continue_with(&mut cluster, node);
    check(&cluster, 0);

    cluster.run(&format!("{adjust} --pool web --undo")).succeeds().prints_to_stderr("has not replaced or removed");
    cluster.run(&format!("{adjust} --slave web-* --undo")).succeeds().prints("stands");
    cluster.run(&format!("{adjust} --slave web-* --undo")).succeeds().prints("no correction to remove");
    assert_eq!(cluster.get(0, "/api/v1/slaves/web-1")["warning_count"], 1);
}

#[test]
fn every_view_of_a_corrected_day_has_the_billed_figure() {
    const GUID: &str = "7B1F0E1C-9E0A-4C39-8F11-1D2E3F405162";
    let cluster = Cluster::licensed(1);
    cluster.run(&format!("pool create web --quota 20MB --slave {GUID} --slave web-1")).succeeds();
    cluster.run("pool create shop --quota 20MB --slave shop-*").succeeds();
    for (slave, bytes) in [(GUID, "50MB"), ("web-1", "3MB")] {
        cluster.run(&format!("usage report --slave {slave} --sequence 1 --bytes {bytes}")).succeeds();
    }
    cluster.run(&format!("slave edit {GUID} --label front")).succeeds();
    let day = cluster.get(0, "/api/v1/cluster")["day"].as_str().expect("a day").to_owned();
    cluster.run(&format!("usage adjust --day {day} --slave front --set 7MB --move-to shop --reason typo")).succeeds();

    for (command, expected) in [
        ("slave show front", "7 MB (reported 50 MB)"),
        ("slave list", "7 MB (reported 50 MB)"),
        ("pool list", "7 MB (reported 0 B)"),
        ("pool show web", "3 MB (reported 53 MB)"),
        ("pool show shop", "7 MB (reported 0 B)"),
        ("usage history --by slave", "7 MB (reported 50 MB)"),
        ("usage history --pool web --by sourcetype", "3 MB (reported 53 MB)"),
        ("usage history --top --pool web", "3 MB (reported 53 MB) total"),
        ("usage history -o csv", "\"shop\",7340032"),
        ("statement --period recent", "7 MB (reported 0 B)"),
        ("statement --period recent -o csv", "\"shop\",7340032"),
    ] {
        let output = cluster.run(command);
        output.succeeds().prints(expected);
        assert!(!output.stderr().contains("over the pool's quota"), "{command}");
    }

    let api = cluster.nodes[0].api;
    let browser = "Sec-Fetch-Site: same-origin\r\nContent-Type: application/x-www-form-urlencoded\r\n";
    let form = format!("_user={ADMIN}&_password={}", PASSWORD.replace(' ', "+"));
    let signed_in = exchange(api, "POST", "/ui/", browser, form.as_bytes()).expect("a response");
    let cookie = signed_in.header("set-cookie").and_then(|cookie| cookie.split(';').next()).expect("a cookie");
    for (page, expected) in [
        (format!("slave?name={GUID}"), &["<bdi>7 MB<", "Reported: 50 MB", "Used: 7 MB"][..]),
        ("pool?name=web".to_owned(), &["3 MB of 20 MB", "Adjusted: 3 MB", "<bdi>front<", "Within quota"]),
        ("pool?name=shop".to_owned(), &["7 MB of 20 MB", "Adjusted: 7 MB", "<bdi>front<"]),
        ("statement?period=recent".to_owned(), &["<bdi>7 MB<", "<bdi>3 MB<", "<bdi>front<"]),
        ("export/statement.csv?period=recent".to_owned(), &["\"shop\",7340032"]),
        ("export/usage.csv".to_owned(), &["\"shop\",7340032"]),
        ("export/usage.csv?pool=shop&by=sourcetype".to_owned(), &[",7340032\n"]),
    ] {
        let response = exchange(api, "GET", &format!("/ui/{page}"), &format!("Cookie: {cookie}\r\n"), b"");
        let text = response.expect("a response").text();
        assert!(expected.iter().all(|part| text.contains(part)) && !text.contains("1 day over"), "{page}: {text}");
    }
}

#[test]
fn options_of_the_two_forms_cannot_be_mixed() {
    let cluster = Cluster::empty();
    for options in [
        "--day 2026-11-22 --pool web --set 1GB",
        "--day 2026-11-22 --no-pool --set 1GB",
        "--day 2026-11-22 --no-pool --move-to web",
        "--day 2026-11-22 --slave a --subtract 1GB",
        "--day 2026-11-22 --slave a --set 1GB --undo",
        "--day 2026-11-22 --slave a --set 1",
        "--day 2026-11-22 --slave a",
        "--day 2026-11-22 --pool web --add 1GB --subtract 1GB",
        "--day 2026-11-22 --pool web --add 1GB --undo",
        "--day 2026-11-22 --pool web --no-pool --undo",
        "--from 2026-11-22 --to 2026-11-23 --pool web --add 1GB",
        "--from 2026-11-22 --slave a --undo",
        "--slave a --undo",
    ] {
        let output = cluster.anonymous(&format!("usage adjust {options} --reason typo")).run();
        assert!(output.exits(2).stderr().contains("--"), "{options}");
    }
}

#[test]
fn a_month_is_closed_with_the_commands_that_its_statement_names() {
    let cluster = Cluster::licensed(1);
    cluster.run("pool create web --quota 1MB --slave web-*").succeeds();
    let earlier = time(&cluster, -2);
    let day = earlier.0.date_naive();
    let report = |slave: &str, sequence: u64| {
        cluster
            .run(&format!("usage report --slave {slave} --sequence {sequence} --bytes 100B --time {earlier}"))
            .succeeds();
    };
    ["web-1", "web-2", "web-3"].into_iter().for_each(|slave| report(slave, 1));

    let adjust = format!("usage adjust --day {day} --slave web-1");
    cluster.run(&format!("{adjust} --set 500B --reason outage")).succeeds().prints_to_stderr("This is an estimate");
    report("web-1", 2);
    let statement = || cluster.run(&format!("statement --from {day} --to {day}"));
    statement()
        .prints(": not final")
        .prints("Volume: 700 B")
        .prints(&format!("{adjust} --drop-estimate --reason TEXT"));

    cluster.run(&format!("{adjust} --add 5B --reason lost")).exits(2).prints_to_stderr("--set");
    cluster.run(&format!("{adjust} --add 0B --reason plausible")).succeeds().prints_to_stderr("settled the estimate");
    statement().prints("ACCEPTED").prints("plausible");
    cluster.run(&format!("{adjust} --reopen --reason doubt")).succeeds().prints_to_stderr("opened the estimate");
    cluster.run(&format!("{adjust} --drop-estimate --reason arrived")).succeeds();
    statement().prints("Volume: 400 B");

    cluster.run("slave forget web-2 web-0 web-3").exits(7).prints_to_stderr("forgot slave web-3");
    assert_eq!(cluster.get(0, "/api/v1/slaves")["total"], 1);
}

#[test]
fn a_stack_shows_its_billed_figure_and_the_shares_of_a_pool_add_up() {
    let cluster = Cluster::licensed(1);
    cluster.run("pool create web --quota 1MB --slave web-*").succeeds();
    for (slave, bytes) in [("web-1", "300B"), ("web-2", "100B")] {
        cluster.run(&format!("usage report --slave {slave} --sequence 1 --bytes {bytes}")).succeeds();
    }
    let today = time(&cluster, 0).0.date_naive();
    cluster.run(&format!("usage adjust --day {today} --pool web --subtract 200B --reason credit")).succeeds();

    cluster.run("stack list").succeeds().prints("200 B (reported 400 B)");
    cluster.run("pool show web").succeeds().prints(" 75 %").prints(" 25 %");
}
