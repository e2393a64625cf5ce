//! Input that cannot work is rejected, or accepted with a warning if an earlier release accepted it.

use std::fs;

use quartermaster_testkit::{Command, require, wait_for};
use serde_json::json;

use crate::harness::Cluster;
use crate::harness::node::BINARY;

/// Runs a command that must succeed, and returns its warnings.
#[track_caller]
fn warnings(cluster: &Cluster, line: &str) -> Vec<String> {
    cluster
        .run(line)
        .succeeds()
        .stderr()
        .lines()
        .filter_map(|line| line.strip_prefix("warning: "))
        .map(str::to_owned)
        .collect()
}

#[track_caller]
fn assert_warns(cluster: &Cluster, line: &str, expected: &[&str]) {
    let warnings = warnings(cluster, line);
    let matches = warnings.iter().zip(expected).all(|(warning, expected)| warning.contains(expected));
    assert!(matches && warnings.len() == expected.len(), "{line}: {warnings:?}");
}

const SIGN: &str = "license sign --key vendor.pem --claims file.toml";
const SEATS: &str = "seats = [{ type = 'cad', count = 2 }]\n";
/// The commands that read a TOML file that users write.
const TOML_READERS: [&str; 4] =
    ["config apply file.toml", SIGN, "agent --config file.toml", "serve --data-dir new --config file.toml"];

/// Starts a node with a quota and two seats of the type `cad`. `vendor.pem` signs further licenses.
fn cluster() -> Cluster {
    let cluster = Cluster::licensed(1);
    fs::write(cluster.path("file.toml"), SEATS).expect("written");
    for line in [
        "license keygen --out vendor.pem --public vendor.pub",
        "key trust vendor.pub",
        &format!("{SIGN} --out cad.license"),
        "license add cad.license",
    ] {
        warnings(&cluster, line);
    }
    cluster
}

#[test]
fn unknown_names_get_a_warning() {
    let cluster = cluster();
    let (user, group) = ("user `nobdy` does not exist", "user group nogroup does not exist");
    for (line, expected) in [
        ("user-group put lab --member admin", &[][..]),
        ("seat rules cad --allow user:admin,group:lab", &["removes the access of everyone who is not listed"]),
        ("seat rules cad --allow user:nobdy --priority user:nobdy=3 --append", &["user nobdy does not exist"]),
        ("seat rules cad --deny group:nogroup", &[group]),
        ("seat rules cad --priority group:other=3 --append", &["user group other does not exist"]),
        ("seat reserve cad user:nobdy 1", &["nobdy"]),
        ("user-group edit lab --remove nobdy,admin", &[user]),
        ("seat sessions --type cad --of admin", &[]),
        ("seat sessions --type cda --of nobdy", &["seat type `cda` does not exist", user]),
        ("token list --of nobdy", &[user]),
        ("slave list --pool wbe", &["pool `wbe` does not exist"]),
        ("pool list --stack Enterprise", &[]),
        ("pool list --stack entreprise", &["stack `entreprise` does not exist"]),
        ("usage report --slave a --sequence 1 --bytes 1 --pool wbe", &["pool `wbe` does not exist"]),
        ("message list --severity WARN --category orphan_slave", &[]),
        ("message list --severity loud --category orphans", &["severity `loud`", "category `orphans`"]),
    ] {
        assert_warns(&cluster, line, expected);
    }
    cluster.run("user-group edit lab --add nobdy").fails().prints_to_stderr("nobdy");
}

#[test]
fn names_that_look_like_patterns_or_lists_get_a_warning() {
    let cluster = cluster();
    let pattern = "`web-*` looks like a pattern";
    for (line, expected) in [
        ("pool create web --quota 1GB --slave web-*", &[][..]),
        ("pool edit web --slave web-? --append", &["`web-?` contains a wildcard"]),
        ("pool edit web --slave db-1\\,db-2 --append", &["`db-1,db-2` looks like a list"]),
        ("pool edit web --slave db-1,db-2 --append", &[]),
        ("pool edit auto_generated_pool_enterprise --slave *", &[]),
        ("user create a --no-password --slave web-*", &[]),
        ("user edit a --slave *-web-*", &["`*-web-*` contains a wildcard"]),
        ("user edit a --source web-*", &[pattern]),
        ("user edit a --source x,y", &["`x,y` looks like a list"]),
        ("user create c --no-password --source x,y", &["`x,y` looks like a list"]),
        // An agent's account is created before its slave or source first reports.
        ("user create b --no-password --slave web-9 --source new", &[]),
    ] {
        assert_warns(&cluster, line, expected);
    }
}

#[test]
fn replacing_a_role_or_group_names_what_it_removes() {
    let cluster = Cluster::licensed(1);
    for (line, expected) in [
        ("user add ann --no-password", &[][..]),
        ("pool add web --quota 1GB", &[]),
        ("role create ci --right view", &[]),
        ("role create ci --right view,take_seats", &[]),
        ("role create ci --right view --dry-run", &["removes these permissions: take_seats"]),
        ("role put ci --right view", &["removes these permissions: take_seats"]),
        ("role put ci --right view", &[]),
        ("user-group create ops --role ci --member ann", &[]),
        ("user-group create ops --member admin --yes --dry-run", &["these roles: ci", "these members: ann"]),
        ("user-group create ops --member admin --yes", &["these roles: ci", "these members: ann"]),
        ("user-group create ops --member admin", &[]),
    ] {
        assert_warns(&cluster, line, expected);
    }

    // The other aliases that sound like an addition replace nothing.
    for line in ["user add ann --no-password", "pool add web --quota 2GB"] {
        cluster.run(line).exits(6);
    }
    cluster.run("key add issuer.pem.pub").succeeds().prints("nothing was changed");
}

#[test]
fn a_terminal_is_asked_before_a_role_loses_permissions() {
    require!(Program("script"));

    let cluster = Cluster::start(1);
    cluster.run("role create ci --right take_seats").succeeds();
    let login = format!("login --addr {} --user admin --password-file password", cluster.nodes[0].url());
    cluster.anonymous(&login).run().succeeds();

    for (answer, exit_code, right) in [("n", 2, "take_seats"), ("y", 0, "view")] {
        let script = format!("echo {answer} | script -qec \"'{BINARY}' role create ci --right view\" /dev/null");
        cluster.in_folder(Command::shell(script)).run().exits(exit_code).prints("replace role ci?");
        assert_eq!(cluster.get(0, "/api/v1/roles/ci")["rights"], json!([right]));
    }
}

#[test]
fn seats_without_workers_get_a_warning_and_are_not_available() {
    let cluster = cluster();
    for (workers, expected) in [(0, &[][..]), (3, &[]), (1, &["only 1 of its 3 seats"])] {
        let claims = format!("seats = [{{ type = 'sim', count = 3, workers = {workers} }}]");
        fs::write(cluster.path("file.toml"), claims).unwrap();
        assert_warns(&cluster, &format!("{SIGN} --out sim.license"), expected);
    }
    cluster.run("license add sim.license").succeeds();
    cluster.run("seat take sim").succeeds();

    cluster.run("seat take sim").fails().prints("each seat needs a worker").does_not_print("--refuse");
    cluster.run("seat list").prints_words("TYPE SEATS USED AVAILABLE RESERVED").prints_words("sim 3 1 0 0");
    cluster.run("seat list -o csv").prints("used,free,kept,borrowed,waiting,workers,free_workers,available");
    cluster.run("status").prints("sim has 2 of 3 seats free").prints("2 without enough workers");
}

#[test]
fn durations_without_a_unit_get_a_warning() {
    let cluster = cluster();
    let warning = "14 has no unit and is read as seconds";
    for line in [
        "seat rules cad --borrow-for 14",
        "token create --ttl 14",
        "settings set --lockout 14",
        "pool list --timeout 14",
    ] {
        assert_warns(&cluster, line, &[warning]);
        assert_warns(&cluster, &format!("{line}s"), &[]);
    }
    for (claims, expected) in [
        ("grace = 14\nborrow_for = '14'", &["claim grace: 14 has no unit", "claim borrow_for: 14 has no unit"][..]),
        ("grace = '14d'\nborrow_for = 0", &[]),
    ] {
        fs::write(cluster.path("file.toml"), format!("{SEATS}sites = ['{}']\n{claims}", "ab".repeat(32))).unwrap();
        assert_warns(&cluster, SIGN, expected);
    }
    fs::write(cluster.path("file.toml"), "[settings]\nlockout = 14\n").unwrap();
    assert_warns(&cluster, "config apply file.toml", &[warning]);
}

#[test]
fn a_two_digit_year_is_rejected() {
    let cluster = cluster();
    cluster
        .run("seat run cad --issuer vendor.pub --released 25-03-01 -- true")
        .fails()
        .prints_to_stderr("25-03-01")
        .prints_to_stderr("2027-03-01");
}

#[test]
fn every_toml_reader_names_a_no_break_space_and_an_empty_file() {
    let cluster = cluster();
    for (content, expected) in [
        ("# a comment\nlog\u{a0}= 'info'\n", &["line 2", "no-break space"][..]),
        ("log = \u{201c}info\u{201d}\n", &["line 1", "typographic quote"]),
        ("\u{feff}\r\n", &["is empty"]),
    ] {
        fs::write(cluster.path("file.toml"), content).unwrap();
        for line in TOML_READERS {
            let printed = cluster.run(line).stderr();
            assert!(expected.iter().all(|part| printed.contains(part)), "{line} with {content:?}: {printed}");
        }
    }
    assert_warns(&cluster, "config apply --check file.toml", &["is empty"]);
}

#[test]
fn a_file_that_is_not_text_is_refused_with_the_expected_format() {
    let cluster = cluster();
    for content in [&b"log = 'B\xe4r'\n"[..], b"l\0o\0g\0", b"log = 'info'\n\0\0"] {
        fs::write(cluster.path("file.toml"), content).unwrap();
        for line in TOML_READERS {
            cluster.run(line).fails().prints_to_stderr("the file must be plain text in UTF-8");
        }
    }

    fs::write(cluster.path("key.der"), b"0\x82\x01\x22").unwrap();
    for line in ["key trust key.der", "cluster site key.der", "status --ca key.der"] {
        cluster.run(line).fails().prints_to_stderr("the file must be in PEM format");
    }
}

#[test]
fn a_license_and_a_key_may_end_in_nuls() {
    let cluster = Cluster::start(1);
    let license = cluster.signed_license("1GB");
    let key = fs::read(cluster.path("issuer.pem.pub")).unwrap();
    fs::write(cluster.path("padded.license"), [license, vec![0; 9]].concat()).unwrap();
    fs::write(cluster.path("padded.pub"), [key, vec![0]].concat()).unwrap();

    cluster.run("license inspect padded.license --key padded.pub").succeeds().prints("1GB");
    cluster.run("license add padded.license").succeeds().prints("1GB");
}

#[test]
fn a_rejected_password_key_is_not_echoed() {
    let cluster = Cluster::start(1);
    fs::write(cluster.path("file.toml"), "[[source]]\nname = 'a'\npassword = 'tangerine'\n").unwrap();
    for line in ["agent --config file.toml", "source check --config file.toml"] {
        let error = cluster.run(line).fails().stderr();
        assert!(error.contains("`password`") && !error.contains("tangerine"), "{line}: {error}");
    }
}

#[test]
fn a_backup_schedule_without_a_folder_is_reported() {
    let mut cluster = Cluster::start(2);
    let is_reported = |cluster: &Cluster| {
        let status = cluster.run("status");
        status.stdout().contains("no node has a backup_folder")
    };
    assert!(!is_reported(&cluster));
    wait_for("the peer has reported its settings", || {
        let warnings = warnings(&cluster, "settings set --backup-every 1h");
        if warnings.concat().contains("no node has a backup_folder") { Ok(()) } else { Err(format!("{warnings:?}")) }
    });
    warnings(&cluster, "backup save manual.tar");
    assert!(is_reported(&cluster), "a manual backup must not hide the problem");

    fs::create_dir(cluster.path("backups")).unwrap();
    cluster.nodes[1].kill();
    cluster.nodes[1].backup_folder = Some(cluster.path("backups"));
    cluster.restart(1);
    wait_for("the other node makes a backup", || {
        let backups = cluster.view(0)["backups"].clone();
        if backups["last_scheduled"].is_object() { Ok(()) } else { Err(backups.to_string()) }
    });
    assert_warns(&cluster, "settings set --backup-every 2h", &[]);
    assert!(!is_reported(&cluster));
}
