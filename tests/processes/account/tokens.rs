//! Tokens on real nodes, and the commands that create them.

use std::fs::{self, File};

use quartermaster_testkit::{Command, require, wait_for};
use serde_json::{Value, json};

use crate::harness::node::BINARY;
use crate::harness::{ADMIN, Cluster};

fn as_admin(cluster: &Cluster, line: &str) -> String {
    format!("{line} --addr {} --user {ADMIN} --password-file password", cluster.nodes[0].url())
}

/// Runs a command whose output goes to a terminal, and returns that output.
fn on_terminal(cluster: &Cluster, line: &str) -> String {
    cluster
        .in_folder(Command::new("script"))
        .arg("-qec")
        .arg(format!("'{BINARY}' {line}"))
        .arg("/dev/null")
        .run()
        .succeeds()
        .stdout()
}

/// A field of each API token, according to one node.
fn listed(cluster: &Cluster, node: usize, field: &str) -> Vec<Value> {
    let page = cluster.get(node, "/api/v1/tokens");
    let tokens = page["items"].as_array().expect("a list").iter().filter(|token| token["kind"] == "api");
    tokens.map(|token| token[field].clone()).collect()
}

#[test]
fn login_revokes_the_previous_token_unless_it_was_exported() {
    require!(Program("script"));

    let cluster = Cluster::start(1);
    let login = |flags: &str| as_admin(&cluster, &format!("login{flags}"));
    for _ in 0..3 {
        assert!(!on_terminal(&cluster, &login("")).contains("qm_"));
        assert_eq!(listed(&cluster, 0, "label"), ["login"]);
    }
    cluster.anonymous(&login(" --label piped")).run().succeeds().does_not_print("qm_");
    on_terminal(&cluster, &login(" --label file --out token"));
    cluster.anonymous(&login(" --label json -o json")).run().succeeds().does_not_print("qm_");
    cluster.anonymous(&login(" --of other")).run().exits(2).prints_to_stderr("token create");
    assert!(on_terminal(&cluster, &login("")).contains("the previous token stays valid"));
    cluster.anonymous("logout").run().succeeds();
    assert_eq!(listed(&cluster, 0, "label"), ["piped", "file", "json"]);

    cluster.anonymous(&login(" --out program")).run().succeeds();
    assert_eq!(listed(&cluster, 0, "label").last().unwrap(), "");
}

#[test]
fn a_shared_token_survives_login_and_logout() {
    let cluster = Cluster::start(1);
    cluster.run("token create --restricted --label ci --out ci.token").succeeds();
    let run = |line: &str| cluster.anonymous(line).run();
    let login = format!("login --addr {} --token-file ci.token", cluster.nodes[0].url());

    run(&login).succeeds().prints_to_stderr("no new token").does_not_print("qm_").does_not_print("no effect");
    run("whoami").succeeds();
    run("logout").succeeds().prints_to_stderr("stays valid");
    run("whoami").exits(4);

    let output = run(&format!("{login} --ttl 1h -o json"));
    output.succeeds().prints_to_stderr("--ttl has no effect").does_not_print("qm_");
    assert_eq!(output.json()["label"], "ci");

    // This replaces the shared token with one that `login` creates.
    run(&as_admin(&cluster, "login --restricted")).succeeds();
    run("logout").succeeds().does_not_print("stays valid");
    assert_eq!(listed(&cluster, 0, "label"), ["ci"]);
}

#[test]
fn logout_keeps_a_token_that_an_older_version_may_not_have_created() {
    let cluster = Cluster::start(1);
    let file = cluster.path("home/.config/quartermaster/contexts.toml");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    let context = format!("current = 'a'\n[contexts.a]\naddr = ['{}']\nuser = '{ADMIN}'", cluster.nodes[0].url());
    let create = |flags: &str| cluster.run(&format!("token create {flags}")).succeeds().stdout();

    for (token, rest) in [
        (create("--label unrestricted --unrestricted"), ""),
        (create("--label private --restricted"), "is_private = true"),
        (create("--label unknown --restricted"), ""),
        ("qm_revoked".to_owned(), ""),
    ] {
        fs::write(&file, format!("{context}\ntoken = '{}'\n{rest}", token.trim())).unwrap();
        cluster.anonymous("logout").run().succeeds();
        assert!(!fs::read_to_string(&file).unwrap().contains("qm_"));
    }
    assert_eq!(listed(&cluster, 0, "label"), ["unknown"]);
}

#[test]
fn a_failed_command_leaves_no_credential() {
    require!(Program("script"));

    let (cluster, other) = (Cluster::start(1), Cluster::start(1));
    on_terminal(&cluster, &as_admin(&cluster, "login"));
    fs::write(cluster.path("taken"), "old").unwrap();
    let ticket = "cluster ticket --operator-dir operator";
    for line in ["token create", "login", ticket] {
        for out in ["taken", "nowhere/new"] {
            cluster.run(&format!("{line} --out {out}")).exits(2);
        }
    }
    for line in
        ["token create", "token create --out new", "login -o json", "login --out new", &format!("{ticket} --out new")]
    {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let output = cluster.command(line).stdout(full).run();
        assert!(!output.is_success() && !cluster.path("new").exists(), "{line}: {output:?}");
    }
    let foreign = format!("cluster ticket --out new --operator-dir {}", other.path("operator").display());
    cluster.run(&foreign).exits(2);
    assert_eq!((listed(&cluster, 0, "label").len(), fs::read(cluster.path("taken")).unwrap()), (1, b"old".to_vec()));
    // The stored login is still the first one.
    cluster.anonymous("whoami").run().succeeds();
    let records = |kind| cluster.get(0, &format!("/api/v1/journal?kind={kind}"))["records"].as_array().unwrap().len();
    assert_eq!(["create_ticket", "revoke_ticket"].map(records), [2, 2]);
}

#[test]
fn every_node_shows_the_same_last_use_even_after_a_restart() {
    let mut cluster = Cluster::start(3);
    cluster.run("token create --out first").succeeds();
    let with_first =
        |line| cluster.anonymous(&format!("{line} --addr {} --token-file first", cluster.nodes[1].url())).run();
    assert_eq!(listed(&cluster, 0, "last_used"), [Value::Null]);
    with_first("token create").exits(4);
    let first = wait_for("the use is recorded", || {
        listed(&cluster, 0, "last_used").pop().filter(Value::is_string).ok_or_else(String::new)
    });
    let second = cluster.write("POST", "/api/v1/tokens", &json!({}));
    let follower = cluster.follower();
    let reply = cluster.nodes[follower].request("GET", "/api/v1/whoami", second["token"].as_str().unwrap(), b"");
    assert_eq!(reply.unwrap().status, 200);
    cluster.restart(follower);
    let [one, two, three] = [0, 1, 2].map(|node| listed(&cluster, node, "last_used"));
    assert!(one[0] == first && one[1].is_string() && one == two && two == three, "{one:?} {two:?} {three:?}");
    cluster.wait_until_equal();
}

#[test]
fn an_expiring_token_has_a_metric_and_an_expired_one_a_clear_error() {
    require!(Faketime, Program("script"));

    let mut cluster = Cluster::start(1);
    on_terminal(&cluster, &as_admin(&cluster, "login --ttl 31d"));
    cluster.anonymous("whoami").run().succeeds();
    let series = format!("quartermaster_token_expiry_timestamp_seconds{{token=\"{}\"}}", listed(&cluster, 0, "id")[0]);
    for (days, is_announced, is_valid) in [(0, false, true), (2, true, true), (32, false, false)] {
        cluster.nodes[0].stop();
        cluster.nodes[0].days_ahead = days;
        cluster.restart(0);
        wait_for("the metric and the token agree with the date", || {
            let token = cluster.run("token create --ttl 1h").stdout();
            let metrics = cluster.nodes[0].request("GET", "/metrics", token.trim(), b"")?;
            let (metrics, whoami) = (metrics.text(), cluster.anonymous("whoami").run());
            let has_expired = whoami.stderr().contains("the token expired at");
            let found = (metrics.contains(&series), whoami.is_success(), has_expired);
            if found == (is_announced, is_valid, !is_valid) { Ok(()) } else { Err(format!("{found:?} {whoami:?}")) }
        });
    }
}

#[test]
fn signing_in_again_ends_the_warning_about_the_expired_login_only() {
    require!(Faketime);

    let mut cluster = Cluster::start(1);
    let login = as_admin(&cluster, "login --label laptop --ttl 31d");
    cluster.anonymous(&login).run().succeeds();
    cluster.run("token create --label program --ttl 31d --out program").succeeds();
    let go_to = |cluster: &mut Cluster, days| {
        cluster.nodes[0].stop();
        cluster.nodes[0].days_ahead = days;
        cluster.restart(0);
        cluster.anonymous(&as_admin(cluster, "settings set --silent-after 2h")).run().succeeds();
    };
    let tokens = |cluster: &Cluster, field: &str| {
        let page = cluster.anonymous(&as_admin(cluster, "token list -o json")).run().json();
        let labeled = page["items"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|one| one["label"] == "laptop" || one["label"] == "program");
        Vec::from_iter(labeled.map(|one| one[field].clone()))
    };

    go_to(&mut cluster, 30);
    cluster.anonymous("whoami").clock_offset("+30d").run().succeeds();
    cluster.anonymous("whoami --token-file program").clock_offset("+30d").run().succeeds();
    wait_for("both uses are recorded", || {
        if tokens(&cluster, "last_used").contains(&Value::Null) { Err("not yet".to_owned()) } else { Ok(()) }
    });

    go_to(&mut cluster, 32);
    assert_eq!(tokens(&cluster, "label"), ["laptop", "program"]);
    cluster.anonymous(&login).clock_offset("+32d").run().succeeds();
    assert_eq!(tokens(&cluster, "label"), ["program", "laptop"]);
}

#[test]
fn an_expired_stored_login_is_reported_as_expired() {
    let cluster = Cluster::start(1);
    let context = format!(
        "addr = ['{}']\nuser = 'ann'\ntoken = 'qm_x'\nexpires = '2020-01-01T00:00:00Z'",
        cluster.nodes[0].url()
    );
    fs::create_dir_all(cluster.path("home/.config/quartermaster")).unwrap();
    fs::write(
        cluster.path("home/.config/quartermaster/contexts.toml"),
        format!("current = 'a'\n[contexts.a]\n{context}"),
    )
    .unwrap();
    cluster.anonymous("pool list").run().exits(4).prints_to_stderr("the login for context a expired at 2020");
}

#[test]
fn a_script_with_several_logins_must_name_its_cluster() {
    let cluster = Cluster::start(1);
    let token = cluster.run("token create").succeeds().stdout();
    let file = cluster.path("home/.config/quartermaster/contexts.toml");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    let context = |name: &str, addr: &str, year: u32| {
        let login = format!("user = '{ADMIN}'\ntoken = '{}'\nexpires = '{year}-01-01T00:00:00Z'", token.trim());
        format!("[contexts.{name}]\naddr = ['{addr}']\n{login}\n")
    };
    let save = |year| {
        let remote = context("eu", "https://127.0.0.1:1", year) + &context("demo", "http://127.0.0.1:2", 2200);
        fs::write(&file, format!("current = 'dev'\n{}{remote}", context("dev", &cluster.nodes[0].url(), 2200)))
            .unwrap();
    };
    let run = |line: &str| cluster.anonymous(line).run();

    save(2020);
    run("pool list").succeeds();
    save(2200);
    for line in ["pool list", "seat rules sim --deny user:ann", "backup save test.backup"] {
        run(line).exits(2).prints_to_stderr("saved logins: dev, eu");
    }
    run("report verify missing.tar").does_not_print("saved logins");
    run("status --check").exits(3).prints("saved logins");
    for line in ["pool list --context dev", &format!("pool list --addr {}", cluster.nodes[0].url()), "seat list"] {
        run(line).succeeds();
    }
    cluster.anonymous("pool list").env("QUARTERMASTER_CONTEXT", "dev").run().succeeds();

    require!(Program("script"));
    on_terminal(&cluster, "pool list");
}
