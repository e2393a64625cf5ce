//! Input that cannot work is rejected, or accepted with a warning if an earlier release accepted it.

use std::fs;

use quartermaster_testkit::wait_for;

use crate::harness::Cluster;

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
    let (user, group) = ("user `nobdy` does not exist", "user group `nogroup` does not exist");
    for (line, expected) in [
        ("user-group put lab --member admin", &[][..]),
        ("seat rules cad --allow user:admin,group:lab", &[]),
        ("seat rules cad --allow user:nobdy --priority user:nobdy=3", &[user]),
        ("seat rules cad --deny group:nogroup", &[group]),
        ("seat rules cad --priority group:nogroup=3", &[group]),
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
        ("pool edit web --slave web-?", &["`web-?` contains a wildcard"]),
        ("pool edit web --slave db-1\\,db-2", &["`db-1,db-2` looks like a list"]),
        ("pool edit web --slave db-1,db-2", &[]),
        ("pool edit auto_generated_pool_enterprise --slave *", &[]),
        ("user create a --no-password --slave web-*", &[]),
        ("user edit a --slave *-web-*", &["`*-web-*` contains a wildcard"]),
        ("user edit a --source web-*", &[pattern]),
        // An agent's account is created before its slave or source first reports.
        ("user create b --no-password --slave web-9 --source new", &[]),
    ] {
        assert_warns(&cluster, line, expected);
    }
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
