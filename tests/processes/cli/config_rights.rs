//! `config apply` with files that change who may do what, including the caller.

use std::fs;

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use quartermaster_testkit::Output;
use serde_json::{Value, json};

use crate::cli::config::{PRUNE, apply, export, licensed};
use crate::harness::Cluster;
use crate::harness::node::quartermaster;

const RIGHTS: [&str; 5] = ["view", "manage_users", "edit_pools", "manage_seats", "read_journal"];

/// Applies a file as the user `ci`.
fn apply_as_ci(cluster: &Cluster, text: &str, flags: &str) -> Output {
    fs::write(cluster.path("ci.toml"), text).expect("written");
    cluster.with_token("ci.token", quartermaster("config apply ci.toml")).args(flags).run()
}

/// Returns a cluster in which `ci` is an administrator only through the group `ops`.
fn with_ci() -> Cluster {
    let cluster = licensed();
    apply(&cluster, "[users.ci]\n[user_groups.ops]\nroles = ['admin']\nmembers = ['ci']", "").succeeds();
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": "ci", "restricted": false}));
    fs::write(cluster.path("ci.token"), token["token"].as_str().expect("a token")).expect("written");
    cluster
}

#[test]
fn the_caller_moves_to_another_group_of_administrators() {
    let cluster = with_ci();
    let text = "user_groups.ops.members = []\n[user_groups.platform]\nroles = ['admin']\nmembers = ['ci']";
    apply_as_ci(&cluster, text, "").succeeds().prints_to_stderr("applied 2 steps");
    assert_eq!(cluster.get(0, "/api/v1/users/ci")["groups"], json!(["platform"]));
}

#[test]
fn two_administrators_swap_groups() {
    let cluster = with_ci();
    apply(&cluster, "[users.bo]\n[user_groups.root]\nroles = ['admin']\nmembers = ['bo']", "").succeeds();
    apply_as_ci(&cluster, "user_groups.ops.members = ['bo']\nuser_groups.root.members = ['ci']", "").succeeds();
    assert_eq!(cluster.get(0, "/api/v1/users/ci")["groups"], json!(["root"]));
}

#[test]
fn a_plan_that_locks_out_its_caller_or_leaves_no_administrator_changes_nothing() {
    let cluster = with_ci();
    let before = export(&cluster);
    for flags in ["--dry-run", ""] {
        apply_as_ci(&cluster, "pools.web.quota = '1GB'\nuser_groups.ops.members = []", flags)
            .exits(6)
            .prints_to_stderr("would lock you out");
        apply(&cluster, "users.admin.roles = []", &format!("{flags} --prune=users"))
            .exits(6)
            .prints_to_stderr("would be refused");
    }
    assert_eq!(export(&cluster), before);
}

#[test]
fn the_caller_may_disable_its_own_account_as_the_last_step() {
    let cluster = with_ci();
    let text = "users.ci.disabled = true\nusers.zoe.roles = ['viewer']\npools.web.quota = '1GB'";
    apply_as_ci(&cluster, text, "").succeeds().prints_to_stderr("your own account will lose these permissions");
    apply(&cluster, text, "--check").succeeds().prints_to_stderr("nothing to change");
}

#[test]
fn a_dry_run_fails_if_the_caller_lacks_a_right_and_a_check_does_not_need_it() {
    let cluster = with_ci();
    apply(&cluster, "user_groups.ops.roles = ['viewer']", "").succeeds();
    apply_as_ci(&cluster, "pools.web.quota = '1GB'", "--dry-run").exits(4).prints_to_stderr("edit_pools");
    apply_as_ci(&cluster, "pools.web.quota = '1GB'", "--check").exits(8).prints_to_stderr("differs");
}

#[test]
fn a_restricted_token_is_told_before_the_first_step_that_it_cannot_create_users() {
    let cluster = with_ci();
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": "ci", "restricted": true}));
    fs::write(cluster.path("ci.token"), token["token"].as_str().unwrap()).unwrap();
    apply_as_ci(&cluster, "[users.new]", "--dry-run").exits(4).prints_to_stderr("restricted");
}

#[test]
fn a_group_that_a_seat_rule_names_is_not_pruned() {
    let cluster = licensed();
    apply(&cluster, "[user_groups.temps]\n[seats.sim]\ndeny = ['group:temps']", "").succeeds();
    let prune = "--prune=user_groups";
    for text in ["[user_groups.guests]\n[seats.sim]\ndeny = ['group:temps']", "[user_groups.guests]"] {
        apply(&cluster, text, prune).exits(2).prints_to_stderr("group:temps would be deleted");
    }
    apply(&cluster, "[user_groups.guests]\n[seats.sim]\ndeny = ['group:guests']", prune).succeeds();
}

#[test]
fn renaming_a_pool_that_has_usage_is_warned_about() {
    let mut cluster = licensed();
    apply(&cluster, "[pools.web]\nquota = '1GB'\nslaves = ['s1']", "").succeeds();
    cluster.report("s1", 5);
    apply(&cluster, "[pools.www]\nquota = '1GB'\nslaves = ['s1']", "--prune=pools --dry-run")
        .succeeds()
        .prints_to_stderr("pool web has usage today");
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
fn a_dry_run_predicts_the_result_even_if_the_callers_rights_change() {
    let cluster = with_ci();
    let mut runner = TestRunner::deterministic();
    let mut roll = |sides: usize| (0..sides).new_tree(&mut runner).unwrap().current();
    let token = fs::read_to_string(cluster.path("ci.token")).unwrap();
    let rights = || cluster.nodes[0].request("GET", "/api/v1/whoami", &token, b"").unwrap().json()["rights"].clone();
    let (mut applied, mut reduced, mut refused) = (0, 0, 0);
    for _ in 0..40 {
        let [start, goal] = [(); 2].map(|()| toml::to_string(&accounts(&mut roll)).unwrap());
        super::config::enable_users(&cluster);
        apply(&cluster, &start, PRUNE).succeeds();
        let (exported, rights_before) = (export(&cluster), rights());
        let dry_run = apply_as_ci(&cluster, &goal, &format!("{PRUNE} --dry-run"));
        let real = apply_as_ci(&cluster, &goal, PRUNE);
        assert_eq!(real.code(), dry_run.code(), "from\n{start}\nto\n{goal}\n{real:?}");
        if real.is_success() {
            apply(&cluster, &goal, &format!("{PRUNE} --check")).succeeds().prints_to_stderr("nothing to change");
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
    cluster.run("settings set --lockout 90s --retention-bytes 2GB --backup-keep 3").succeeds();
    let text = "[settings]\nlockout = '90s'\nretention_bytes = 2147483648\nbackup_keep = 3\nbackup_every = 0";
    apply(&cluster, text, "--check").succeeds().prints_to_stderr("nothing to change");
    assert!(export(&cluster).contains("\"\nretention_days = 35\nretention_bytes = \"2 GB\"\n"));
    apply(&cluster, "[settings]\n\nlock_out = '1m'", "").exits(2).prints_to_stderr("line 3: unknown field `lock_out`");
}

#[test]
fn likely_mistakes_in_a_file_are_reported() {
    let cluster = licensed();
    apply(&cluster, "", "--check").succeeds().prints_to_stderr("is empty");
    apply(&cluster, "settings.lockout = 15", "--dry-run").succeeds().prints_to_stderr("lockout: 15 has no unit");
    apply(&cluster, "seats.sim.lease = 90", "--dry-run").succeeds().prints_to_stderr("90 has no unit");
    apply(&cluster, "settings.backup_every = '6h'", "").succeeds().prints_to_stderr("backup_folder");
    cluster.run("settings set --backup-every 1h").succeeds().prints_to_stderr("backup_folder");
    apply(&cluster, "[pools.web]\nquota\u{a0}= '1GB'", "").exits(2).prints_to_stderr("no-break space");
    apply(&cluster, "[pools.web]\nquota = '1GB'\nslaves = ['*-web', 'db-1, db-2']", "--dry-run")
        .succeeds()
        .prints_to_stderr("`*-web` contains a wildcard")
        .prints_to_stderr("`db-1, db-2` looks like a list");
}

#[test]
fn a_stale_file_enables_nobody() {
    let cluster = with_ci();
    let (exported, of_0_12) = (export(&cluster), "users.ci.disabled = false");
    apply(&cluster, of_0_12, "").succeeds();

    cluster.run("user edit ci --disable").succeeds();
    apply(&cluster, &exported, "").succeeds();
    apply(&cluster, of_0_12, "").exits(2).prints_to_stderr("user edit ci --enable");
    assert_eq!(cluster.get(0, "/api/v1/users/ci")["disabled"], true);
}
