//! `config apply` with files that change who may do what, including the caller.

use std::fs;
use std::process::Output;

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};

use crate::config::{PRUNE, apply, export, licensed, run};
use crate::harness::{Cluster, offline};

const RIGHTS: [&str; 5] = ["view", "manage_users", "edit_pools", "manage_seats", "read_journal"];

/// Applies a file as the user `ci`.
fn apply_as_ci(cluster: &Cluster, text: &str, flags: &[&str]) -> Output {
    let [file, token] = ["ci.toml", "ci.token"].map(|name| cluster.path(name).display().to_string());
    fs::write(&file, text).expect("written");
    let address = format!("http://{}", cluster.nodes[0].api);
    offline(&[&["config", "apply", &file, "--addr", &address, "--token-file", &token], flags].concat())
}

/// Returns a cluster in which `ci` is an administrator only through the group `ops`.
fn with_ci() -> Cluster {
    let cluster = licensed();
    let output = apply(&cluster, "[users.ci]\n[user_groups.ops]\nroles = ['admin']\nmembers = ['ci']", &[]);
    assert!(output.status.success(), "{output:?}");
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": "ci", "restricted": false}));
    fs::write(cluster.path("ci.token"), token["token"].as_str().expect("a token")).expect("written");
    cluster
}

#[track_caller]
fn expect(output: &Output, code: i32, words: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(code) && stderr.contains(words), "{output:?}");
}

#[test]
fn the_caller_moves_to_another_group_of_administrators() {
    let cluster = with_ci();
    let text = "user_groups.ops.members = []\n[user_groups.platform]\nroles = ['admin']\nmembers = ['ci']";
    expect(&apply_as_ci(&cluster, text, &[]), 0, "applied 2 steps");
    assert_eq!(cluster.get(0, "/api/v1/users/ci")["groups"], json!(["platform"]));
}

#[test]
fn two_administrators_swap_groups() {
    let cluster = with_ci();
    expect(&apply(&cluster, "[users.bo]\n[user_groups.root]\nroles = ['admin']\nmembers = ['bo']", &[]), 0, "");
    expect(&apply_as_ci(&cluster, "user_groups.ops.members = ['bo']\nuser_groups.root.members = ['ci']", &[]), 0, "");
    assert_eq!(cluster.get(0, "/api/v1/users/ci")["groups"], json!(["root"]));
}

#[test]
fn a_plan_that_locks_out_its_caller_or_leaves_no_administrator_changes_nothing() {
    let cluster = with_ci();
    let before = export(&cluster);
    for flags in [&["--dry-run"][..], &[]] {
        let emptied = apply_as_ci(&cluster, "pools.web.quota = '1GB'\nuser_groups.ops.members = []", flags);
        expect(&emptied, 6, "would lock you out");
        let nobody = apply(&cluster, "users.admin.roles = []", &[flags, &["--prune=users"]].concat());
        expect(&nobody, 6, "would be refused");
    }
    assert_eq!(export(&cluster), before);
}

#[test]
fn the_caller_may_disable_its_own_account_as_the_last_step() {
    let cluster = with_ci();
    let text = "users.ci.disabled = true\nusers.zoe.roles = ['viewer']\npools.web.quota = '1GB'";
    expect(&apply_as_ci(&cluster, text, &[]), 0, "your own account will lose these permissions");
    expect(&apply(&cluster, text, &["--check"]), 0, "nothing to change");
}

#[test]
fn a_dry_run_fails_if_the_caller_lacks_a_right_and_a_check_does_not_need_it() {
    let cluster = with_ci();
    expect(&apply(&cluster, "user_groups.ops.roles = ['viewer']", &[]), 0, "");
    expect(&apply_as_ci(&cluster, "pools.web.quota = '1GB'", &["--dry-run"]), 4, "edit_pools");
    expect(&apply_as_ci(&cluster, "pools.web.quota = '1GB'", &["--check"]), 8, "differs");
}

#[test]
fn a_restricted_token_is_told_before_the_first_step_that_it_cannot_create_users() {
    let cluster = with_ci();
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": "ci", "restricted": true}));
    fs::write(cluster.path("ci.token"), token["token"].as_str().unwrap()).unwrap();
    expect(&apply_as_ci(&cluster, "[users.new]", &["--dry-run"]), 4, "restricted");
}

#[test]
fn a_group_that_a_seat_rule_names_is_not_pruned() {
    let cluster = licensed();
    expect(&apply(&cluster, "[user_groups.temps]\n[seats.sim]\ndeny = ['group:temps']", &[]), 0, "");
    let prune = ["--prune=user_groups"];
    for text in ["[user_groups.guests]\n[seats.sim]\ndeny = ['group:temps']", "[user_groups.guests]"] {
        expect(&apply(&cluster, text, &prune), 2, "group:temps would be deleted");
    }
    expect(&apply(&cluster, "[user_groups.guests]\n[seats.sim]\ndeny = ['group:guests']", &prune), 0, "");
}

#[test]
fn renaming_a_pool_that_has_usage_is_warned_about() {
    let mut cluster = licensed();
    expect(&apply(&cluster, "[pools.web]\nquota = '1GB'\nslaves = ['s1']", &[]), 0, "");
    cluster.report("s1", 5);
    let renamed = apply(&cluster, "[pools.www]\nquota = '1GB'\nslaves = ['s1']", &["--prune=pools", "--dry-run"]);
    expect(&renamed, 0, "pool web has usage today");
}

/// Returns a random configuration of accounts. It leaves `admin` out, who must be able to set up the next round.
fn accounts(roll: &mut impl FnMut(usize) -> usize) -> Value {
    let mut some = |names: &[&'static str], odds: usize| -> Vec<&'static str> {
        names.iter().copied().filter(|_| roll(odds) != 0).collect()
    };
    let roles = some(&["r1", "r2", "r3"], 4);
    let users = [vec!["ci"], some(&["u1", "u2"], 3)].concat();
    let mut file = json!({"roles": {}, "user_groups": {}, "users": {"admin": {}}});
    for role in &roles {
        file["roles"][role] = json!({"rights": some(&RIGHTS, 4)});
    }
    let roles = [roles, some(&["admin"], 2)].concat();
    for user in &users {
        file["users"][user] = json!({"roles": some(&roles, 2), "disabled": some(&["enabled"], 8).is_empty()});
    }
    for group in some(&["g1", "g2", "g3"], 3) {
        file["user_groups"][group] = json!({"roles": some(&roles, 2), "members": some(&users, 2)});
    }
    file["pools"]["web"] = json!({"quota": format!("{}GB", 1 + some(&["more"], 2).len())});
    file["seats"]["sim"] = json!({"per_user": some(&["limit"], 2).len()});
    file
}

#[test]
fn whatever_a_dry_run_accepts_is_then_applied_while_the_rights_of_the_caller_change() {
    let cluster = with_ci();
    let mut runner = TestRunner::deterministic();
    let mut roll = |sides: usize| (0..sides).new_tree(&mut runner).unwrap().current();
    let token = fs::read_to_string(cluster.path("ci.token")).unwrap();
    let rights = || cluster.nodes[0].ask("GET", "/api/v1/whoami", &token, b"").unwrap().json()["rights"].clone();
    let (mut applied, mut reduced, mut refused) = (0, 0, 0);
    for _ in 0..40 {
        let [start, goal] = [(); 2].map(|()| toml::to_string(&accounts(&mut roll)).unwrap());
        expect(&apply(&cluster, &start, &[PRUNE]), 0, "");
        let (exported, rights_before) = (export(&cluster), rights());
        let dry_run = apply_as_ci(&cluster, &goal, &[PRUNE, "--dry-run"]);
        let real = apply_as_ci(&cluster, &goal, &[PRUNE]);
        assert_eq!(real.status.code(), dry_run.status.code(), "from\n{start}\nto\n{goal}\n{real:?}");
        if real.status.success() {
            expect(&apply(&cluster, &goal, &[PRUNE, "--check"]), 0, "nothing to change");
            applied += 1;
            reduced += usize::from(rights() != rights_before);
        } else {
            assert_eq!(export(&cluster), exported, "from\n{start}\nto\n{goal}\n{real:?}");
            refused += 1;
        }
    }
    assert!(applied >= 10 && reduced >= 3 && refused >= 5, "{applied} applied, {reduced} reduced, {refused} refused");
}

#[test]
fn settings_have_the_same_names_and_units_as_flags_and_in_a_file() {
    let cluster = licensed();
    let flags = ["settings", "set", "--lockout", "90s", "--retention-bytes", "2GB", "--backup-keep", "3"];
    expect(&run(&cluster, &flags), 0, "");
    let text = "[settings]\nlockout = '90s'\nretention_bytes = 2147483648\nbackup_keep = 3\nbackup_every = 0";
    expect(&apply(&cluster, text, &["--check"]), 0, "nothing to change");
    assert!(export(&cluster).contains("\"\nretention_days = 35\nretention_bytes = \"2 GB\"\n"));
    expect(&apply(&cluster, "[settings]\n\nlock_out = '1m'", &[]), 2, "line 3: unknown field `lock_out`");
}

#[test]
fn a_file_that_cannot_work_as_intended_is_pointed_out() {
    let cluster = licensed();
    expect(&apply(&cluster, "", &["--check"]), 0, "is empty");
    expect(&apply(&cluster, "settings.lockout = 15", &["--dry-run"]), 0, "lockout: 15 has no unit");
    expect(&apply(&cluster, "seats.sim.lease = 90", &["--dry-run"]), 0, "90 has no unit");
    expect(&apply(&cluster, "settings.backup_every = '6h'", &[]), 0, "backup_folder");
    expect(&run(&cluster, &["settings", "set", "--backup-every", "1h"]), 0, "backup_folder");
    expect(&apply(&cluster, "[pools.web]\nquota\u{a0}= '1GB'", &[]), 2, "no-break space");
    let output = apply(&cluster, "[pools.web]\nquota = '1GB'\nslaves = ['*-web', 'db-1, db-2']", &["--dry-run"]);
    expect(&output, 0, "`*-web` contains a wildcard");
    expect(&output, 0, "`db-1, db-2` looks like a list");
}
