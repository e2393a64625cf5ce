//! `config export` and `config apply`.

use std::fs;

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use quartermaster_testkit::{MockServer, Output, Reaction, Signal, wait_for};
use serde_json::{Map, Value, json};

use crate::harness::{Cluster, PASSWORD};

pub(crate) const PRUNE: &str = "--prune=roles,users,user_groups,pools,seats";
const STACK_GB: u64 = 100;
const SEATS: u64 = 6;

pub(crate) fn licensed() -> Cluster {
    let cluster = Cluster::start(1);
    let seats = json!([{"type": "sim", "count": SEATS}]);
    cluster.install(&cluster.signed(&json!({"label": "all", "quota": format!("{STACK_GB}GB"), "seats": seats})));
    cluster
}

pub(crate) fn apply(cluster: &Cluster, text: impl AsRef<[u8]>, flags: &str) -> Output {
    fs::write(cluster.path("cluster.toml"), text).expect("written");
    cluster.run(&format!("config apply cluster.toml {flags}"))
}

pub(crate) fn export(cluster: &Cluster) -> String {
    cluster.run("config export").stdout()
}

/// Returns the number of commands that the administrator has sent, regardless of their outcomes.
fn writes(cluster: &Cluster) -> usize {
    cluster.get(0, "/api/v1/journal?actor=admin&limit=0&brief=true")["records"].as_array().expect("records").len()
}

/// Applies the file through a proxy, which calls `before` with the number of each write. If that returns false, the
/// command is killed. Returns its exit code.
fn apply_watched(cluster: &Cluster, mut before: impl FnMut(usize) -> bool + Send + 'static) -> Option<i32> {
    let node = cluster.nodes[0].api;
    let (block, blocked) = std::sync::mpsc::sync_channel(1);
    let mut writes = 0;
    let proxy = MockServer::start(move |request| {
        if request.method != "GET" && !request.target.contains("dry") {
            writes += 1;
            if !before(writes) {
                block.send(()).expect("the test is waiting");
                return Reaction::Hang;
            }
        }
        Reaction::Respond(request.forward(node))
    });

    let mut process = cluster.command(&format!("config apply cluster.toml {PRUNE} --addr {}", proxy.url)).spawn();
    wait_for("config apply exits", || {
        if blocked.try_recv().is_ok() {
            process.signal(Signal::KILL);
        }
        if process.is_running() { Err("still running".to_owned()) } else { Ok(process.wait().code()) }
    })
}

/// A whole configuration, as `export` writes it, from random numbers. Pools fill their stack, and reservations their type.
fn configuration(numbers: Vec<u64>) -> Value {
    let mut numbers = numbers.into_iter().cycle();
    let mut roll = |sides: usize| numbers.next().expect("a number") as usize % sides;
    let mut some = |names: &[&str]| -> Vec<String> {
        names.iter().filter(|_| roll(2) == 0).map(|name| (*name).to_owned()).collect()
    };
    let (roles, users, groups) = (some(&["r1", "r2"]), some(&["u1", "u2", "u3"]), some(&["g1", "g2"]));
    let mut pools = some(&["p1", "p2", "p3"]);
    pools.push("p4".to_owned());
    let mut of = |names: &[String]| some(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let prefixed = |kind: &str, names: &[String]| names.iter().map(|name| format!("{kind}:{name}")).collect::<Vec<_>>();
    let principals = [prefixed("group", &groups), prefixed("user", &users)].concat();
    let mut all = json!({"roles": {}, "user_groups": {}, "pools": {}});
    all["users"]["admin"] = json!({"roles": ["admin"], "slave": "", "source": "", "trust": []});
    for role in &roles {
        let rights = [of(&["edit_pools".to_owned()]), vec!["view".to_owned()]].concat();
        all["roles"][role] = json!({ "rights": rights });
    }
    for user in &users {
        let slave = of(&["s1".to_owned()]).concat();
        all["users"][user] = json!({"roles": of(&roles), "slave": slave});
        if of(&users).is_empty() {
            all["users"][user]["disabled"] = json!(true);
        }
        all["users"][user]["source"] = json!(if slave.is_empty() { "lm" } else { "" });
        all["users"][user]["trust"] = json!([]);
    }
    for group in &groups {
        all["user_groups"][group] = json!({"roles": of(&roles), "members": of(&users), "links": []});
    }
    let (allow, deny, reserved) = (of(&principals), of(&principals), of(&principals));
    let reserve: Map<_, _> = reserved.iter().map(|whom| (whom.clone(), json!(SEATS / reserved.len() as u64))).collect();
    let priorities: Map<_, _> = of(&principals).into_iter().map(|whom| (whom, json!(9))).collect();
    let limits: Map<_, _> = deny.iter().map(|whom| (whom.clone(), json!(deny.len()))).collect();
    let order = ["arrival", "fair"][reserved.len() % 2];
    all["seats"]["sim"] = json!({
        "allow": if allow.is_empty() { json!("all") } else { json!(allow) }, "deny": deny, "priorities": priorities,
        "per_user": roll(3), "per_address": roll(2), "lease": format!("{}m", 1 + roll(3)), "place": "1m",
        "borrow_seats": roll(2), "borrow_for": "7d", "reserve": reserve, "limits": limits, "order": order,
    });
    let (max, mut left) = (roll(pools.len() + 1), STACK_GB as usize - 1);
    let places = [0; 5].map(|_| roll(pools.len()));
    for (at, pool) in pools.iter().enumerate() {
        let size = if at + 1 == pools.len() { left } else { 1 + roll(left / 2) };
        left -= if at == max { 0 } else { size };
        let slaves: Vec<_> = ["*", "s1", "s2", "s3", "t*"]
            .iter()
            .zip(places)
            .filter(|(_, place)| *place == at)
            .map(|(slave, _)| slave)
            .collect();
        let quota = if at == max { "MAX".to_owned() } else { format!("{size} GB") };
        all["pools"][pool] =
            json!({"stack": "enterprise", "quota": quota, "slaves": slaves, "description": format!("d{}", roll(2))});
        all["pools"][pool]["owner"] = json!(groups.get(roll(3)).map_or("", String::as_str));
        all["pools"][pool]["near_at"] = json!(format!("{}%", 10 * size + 1));
        all["pools"][pool]["close_at"] = json!(format!("{}.5%", 10 * size + 1));
        all["pools"][pool]["warn_only"] = json!(size % 2 == 0);
    }
    all["settings"] = json!({"retention_days": 10 + roll(2), "backup_keep": 1 + roll(2)});
    all
}

/// The export without the parts that are not random, and with lists in order.
fn exported(cluster: &Cluster) -> Value {
    let mut all: Value = toml::from_str(&export(cluster)).expect("TOML");
    all.as_object_mut().expect("a table").remove("keys");
    all["settings"]
        .as_object_mut()
        .expect("a table")
        .retain(|name, _| ["retention_days", "backup_keep"].contains(&&**name));
    all
}

/// Enables the disabled users, which no file can do.
pub(super) fn enable_users(cluster: &Cluster) {
    let users = cluster.get(0, "/api/v1/users");
    for user in users["items"].as_array().expect("a list").iter().filter(|user| user["disabled"] == true) {
        cluster.run(&format!("user edit {} --enable", user["name"].as_str().expect("a name"))).succeeds();
    }
}

#[test]
fn apply_converges_even_if_killed_at_every_step() {
    let (cluster, mut runner) = (licensed(), TestRunner::deterministic());
    for round in 0..16 {
        let wanted = configuration(prop::collection::vec(0..1_000_u64, 97).new_tree(&mut runner).unwrap().current());
        let text = toml::to_string(&wanted).unwrap();
        enable_users(&cluster);
        assert_eq!(apply(&cluster, &text, &format!("{PRUNE} --check")).code(), Some(8), "{text}");
        // In every fourth round, each run is killed after one write.
        let runs = std::iter::repeat_with(|| apply_watched(&cluster, move |number| round % 4 != 3 || number == 1));
        assert_eq!(runs.take(100).flatten().next(), Some(0), "{text}\n{:?}", apply(&cluster, &text, PRUNE));
        assert_eq!(exported(&cluster), wanted);
        let before = writes(&cluster);
        for (text, flag) in [(&text, "--check"), (&text, "--yes"), (&export(&cluster), "--yes")] {
            apply(&cluster, text, &format!("{PRUNE} {flag}")).succeeds();
        }
        assert_eq!(writes(&cluster), before);
    }
}

#[test]
fn a_pool_that_loses_max_cannot_close_between_the_steps() {
    // The pool gets its new quota at once, unless the pool that takes over MAX still holds that volume.
    for (unallocated, interim) in [(2_u64 << 30, 2_u64 << 30), (1 << 30, 0)] {
        let cluster = licensed();
        let total = cluster.get(0, "/api/v1/stacks/enterprise")["quota_bytes"].as_u64().unwrap();
        apply(&cluster, format!("pools.web.quota = {}", total - unallocated), "").succeeds();
        let web = format!("\"{} GB\"", (total - unallocated) >> 30);
        let text = export(&cluster).replace("\"MAX\"", "\"2 GB\"").replace(&web, "\"MAX\"");
        fs::write(cluster.path("cluster.toml"), text).unwrap();

        assert_eq!(apply_watched(&cluster, |number| number == 1), None);
        let pool = cluster.get(0, "/api/v1/pools/auto_generated_pool_enterprise");
        assert_eq!(pool["gate"]["budget_bytes"], interim);
        assert_eq!(pool["gate"]["warn_only"], interim == 0);

        assert_eq!(apply_watched(&cluster, |_| true), Some(0));
        let pool = cluster.get(0, "/api/v1/pools/auto_generated_pool_enterprise");
        assert_eq!(pool["gate"]["warn_only"], false);
        assert_eq!(pool["gate"]["budget_bytes"], 2_u64 << 30);
    }
}

#[test]
fn an_edit_between_the_plan_and_its_step_is_not_overwritten() {
    let cluster = licensed();
    apply(&cluster, "pools.web.quota = '1GB'", "").succeeds();
    let text = export(&cluster).replace("\"1 GB\"", "\"2 GB\"");
    fs::write(cluster.path("cluster.toml"), text).unwrap();
    let mut edit = Some(cluster.command("pool edit web --slave added"));
    let meanwhile = move |_| {
        if let Some(edit) = edit.take() {
            edit.run().succeeds();
        }
        true
    };
    assert_eq!(apply_watched(&cluster, meanwhile), Some(6));
    let pool = cluster.get(0, "/api/v1/pools/web");
    assert_eq!((&pool["slaves"], &pool["quota_bytes"]), (&json!(["added"]), &json!(1 << 30)));
}

#[test]
fn a_file_from_windows_sets_up_a_new_cluster_once() {
    let (issuer, cluster) = (Cluster::start(1), Cluster::start(1));
    let claims = json!({"label": "all", "quota": "100GB", "seats": [{"type": "sim", "count": 2}]});
    fs::write(cluster.path("all.lic"), issuer.signed(&claims)).unwrap();
    fs::write(
        cluster.path("old.lic"),
        issuer.signed(&json!({"quota": 1, "issued": "2020-01-01", "expires": "2020-02-01"})),
    )
    .unwrap();
    fs::copy(issuer.path("issuer.pem.pub"), cluster.path("issuer.pub")).unwrap();
    let text = "keys = ['issuer.pub']\nlicenses = ['all.lic', 'old.lic']\nsettings.zone = 'Europe/Berlin'\n\
        [users.ops]\nroles = ['operator']\npassword_file = 'password'\n\
        [pools.web]\nquota = '40GB'\nslaves = ['{6a4d2a0c-1111-4222-8333-444455556666}']\ndescription = 'Grüße aus Köln'\n\
        [seats.sim]\nreserve = { 'user:ops' = 2 }\n";
    let windows: Vec<u8> =
        format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect();
    let before = writes(&cluster);
    let plan = apply(&cluster, &windows, "--dry-run -o json");
    assert_eq!(plan.json()["steps"].as_array().unwrap().len(), 6, "{plan:?}");
    assert_eq!(writes(&cluster), before);
    for text in [&windows, text.as_bytes()] {
        apply(&cluster, text, "").succeeds().prints_to_stderr("old.lic has expired");
        assert_eq!(writes(&cluster), before + 6);
    }
    assert_eq!(cluster.get(0, "/api/v1/pools/web")["description"], "Grüße aus Köln");
    cluster.write("POST", "/api/v1/login", &json!({"username": "ops", "password": PASSWORD}));
    assert!(!export(&cluster).contains("LICENSE"));
}

#[test]
fn a_bad_file_is_refused_with_its_line_before_anything_changes() {
    let cluster = licensed();
    let before = writes(&cluster);
    for (rest, line, words) in [
        ("[pools.web]\nqouta = '1GB'", 3, "unknown field `qouta`"),
        ("[pools.web]\nquota = '1,5GB'", 3, "expected a size"),
        ("[pools.web]\nquota = 10", 3, "write 10B, 10MB or 10GB"),
        ("[pools.web]\nslaves = []", 2, "needs a quota"),
        ("[pools.web]\nquota = '101GB'", 3, "101 GB, but the stack's quota is 100 GB"),
        ("[pools.web]\nquota = 'MAX'", 3, "also has a quota of MAX"),
        ("[pools.web]\nquota = '1B'\nstack = 'gold'", 4, "no license provides a stack"),
        ("[pools.'a/b']\nquota = '1B'", 2, "a/b"),
        (
            "[pools.a]\nquota = '1B'\nslaves = ['s']\n[pools.b]\nquota = '1B'\nslaves = [\n't',\n's']",
            9,
            "pool a also lists s",
        ),
        ("[users.u]\nroles = ['opertor']", 3, "role opertor, which would not exist"),
        ("[users.u]\npassword_file = 'absent'", 3, "absent"),
        ("[user_groups.g]\nmembers = ['nobody']", 3, "user nobody would not exist"),
        ("[roles.admin]\nrights = []", 2, "built-in"),
        ("[seats.sim]\nreserve = { 'group:lab' = 1 }", 3, "group:lab would not exist"),
        ("[seats.sim]\nreserve = { 'user:admin' = 7 }", 3, "only 6 are licensed"),
        ("[seats.sim]\nlease = '1s'", 3, "lease"),
        ("[seats.sim]\norder = 'random'", 3, "\"arrival\" or \"fair\""),
        ("[seats.sim]\nlimits = { 'group:lab' = 1 }", 3, "group:lab would not exist"),
        ("[seats.other]", 2, "no license provides seats"),
        ("[settings]\nzone = 'UTC'\nretention_days = 1", 4, "retention_days"),
        ("[settings]\nzone = 'Mars/Base'", 3, "unknown time zone"),
        ("keys = ['password']", 2, "password"),
        ("licenses = [\n'password']", 3, "password"),
        ("[pools.web", 2, ""),
    ] {
        let output = apply(&cluster, format!("# a comment\n{rest}\n[roles.good]\nrights = ['view']\n"), "");
        let printed = output.stderr();
        assert!(
            output.code() == Some(2) && printed.contains(&format!("line {line}:")) && printed.contains(words),
            "{rest}: {printed}"
        );
    }
    apply(&cluster, "[roles]", "--prune users").exits(2);
    // The caller and the automatic pool stay.
    apply(&cluster, "[users]\n[pools]", "--prune users,pools").succeeds();
    assert_eq!(writes(&cluster), before);
}
