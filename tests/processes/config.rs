//! `config export` and `config apply`.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Output, Stdio};
use std::sync::Mutex;
use std::{fs, thread};

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use serde_json::{Map, Value, json};

use crate::harness::{Cluster, PASSWORD};
use crate::node::binary;

pub(crate) const PRUNE: &str = "--prune=roles,users,user_groups,pools,seats";
const STACK_GB: u64 = 100;
const SEATS: u64 = 6;

pub(crate) fn licensed() -> Cluster {
    let cluster = Cluster::start(1);
    let seats = json!([{"type": "sim", "count": SEATS}]);
    cluster.install(&cluster.signed(&json!({"label": "all", "quota": format!("{STACK_GB}GB"), "seats": seats})));
    cluster
}

fn command(cluster: &Cluster, address: SocketAddr, arguments: &[&str]) -> Command {
    fs::write(cluster.path("token"), &cluster.token).expect("written");
    let mut command = Command::new(binary());
    command.args(arguments).args(["--addr", &format!("http://{address}"), "--token-file", "token"]);
    command.current_dir(cluster.folder.path()).stdin(Stdio::null());
    command
}

pub(crate) fn run(cluster: &Cluster, arguments: &[&str]) -> Output {
    command(cluster, cluster.nodes[0].api, arguments).output().expect("the binary under test runs")
}

pub(crate) fn apply(cluster: &Cluster, text: impl AsRef<[u8]>, flags: &[&str]) -> Output {
    fs::write(cluster.path("cluster.toml"), text).expect("written");
    run(cluster, &[&["config", "apply", "cluster.toml"], flags].concat())
}

pub(crate) fn export(cluster: &Cluster) -> String {
    String::from_utf8(run(cluster, &["config", "export"]).stdout).expect("text")
}

/// How many commands the administrator has sent, whatever came of them.
fn writes(cluster: &Cluster) -> usize {
    cluster.get(0, "/api/v1/journal?actor=admin&limit=0&brief=true")["records"].as_array().expect("records").len()
}

/// Applies the file through a proxy, which calls `before` with the number of each write. If that says no, the command is
/// killed. Returns its exit code.
fn apply_watched(cluster: &Cluster, before: impl FnMut(usize) -> bool + Send) -> Option<i32> {
    let (listener, node) = (TcpListener::bind("127.0.0.1:0").expect("a port"), cluster.nodes[0].api);
    let address = listener.local_addr().expect("an address");
    let mut command = command(cluster, address, &["config", "apply", "cluster.toml", PRUNE]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
    let (pid, watch) = (rustix::process::Pid::from_child(&child), Mutex::new((0, before)));
    let forward = |mut from: &TcpStream, mut to: &TcpStream| {
        let mut bytes = [0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut bytes) {
            if ["POST /", "PUT /", "PATCH /", "DELETE /"].iter().any(|method| bytes.starts_with(method.as_bytes())) {
                let (number, before) = &mut *watch.lock().expect("not poisoned");
                *number += 1;
                if !before(*number) {
                    rustix::process::kill_process(pid, rustix::process::Signal::KILL).expect("it is our child");
                    break;
                }
            }
            drop(to.write_all(&bytes[..count]));
        }
        drop(to.shutdown(Shutdown::Both));
    };
    listener.set_nonblocking(true).expect("a listener");
    thread::scope(|scope| {
        loop {
            if let Ok((client, _)) = listener.accept() {
                let server = TcpStream::connect(node).expect("the node runs");
                [&server, &client].iter().for_each(|stream| stream.set_nodelay(true).expect("a socket"));
                let [from, to] = [&server, &client].map(|stream| stream.try_clone().expect("a socket"));
                scope.spawn(move || forward(&client, &server));
                scope.spawn(move || forward(&from, &to));
            } else if child.try_wait().expect("our child").is_some() {
                break;
            } else {
                thread::sleep(std::time::Duration::from_millis(2));
            }
        }
    });
    child.wait().expect("our child").code()
}

/// A whole configuration, as `export` writes it, from some dice. Pools fill their stack, and reservations their type.
fn configuration(dice: Vec<u64>) -> Value {
    let mut dice = dice.into_iter().cycle();
    let mut roll = |sides: usize| dice.next().expect("dice") as usize % sides;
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
    all["users"]["admin"] = json!({"roles": ["admin"], "disabled": false, "slave": "", "source": "", "trust": []});
    for role in &roles {
        let rights = [of(&["edit_pools".to_owned()]), vec!["view".to_owned()]].concat();
        all["roles"][role] = json!({ "rights": rights });
    }
    for user in &users {
        let slave = of(&["s1".to_owned()]).concat();
        all["users"][user] = json!({"roles": of(&roles), "disabled": of(&users).is_empty(), "slave": slave});
        all["users"][user]["source"] = json!(if slave.is_empty() { "lm" } else { "" });
        all["users"][user]["trust"] = json!([]);
    }
    for group in &groups {
        all["user_groups"][group] = json!({"roles": of(&roles), "members": of(&users), "links": []});
    }
    let (allow, deny, reserved) = (of(&principals), of(&principals), of(&principals));
    let reserve: Map<_, _> = reserved.iter().map(|whom| (whom.clone(), json!(SEATS / reserved.len() as u64))).collect();
    let priorities: Map<_, _> = of(&principals).into_iter().map(|whom| (whom, json!(9))).collect();
    all["seats"]["sim"] = json!({
        "allow": if allow.is_empty() { json!("all") } else { json!(allow) }, "deny": deny, "priorities": priorities,
        "per_user": roll(3), "per_address": roll(2), "lease": format!("{}m", 1 + roll(3)), "place": "1m",
        "borrow_seats": roll(2), "borrow_for": "7d", "reserve": reserve,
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
    }
    all["settings"] = json!({"retention_days": 10 + roll(2), "backup_keep": 1 + roll(2)});
    all
}

/// The export without what the dice do not decide, and with lists in order.
fn exported(cluster: &Cluster) -> Value {
    let mut all: Value = toml::from_str(&export(cluster)).expect("TOML");
    all.as_object_mut().expect("a table").remove("keys");
    all["settings"]
        .as_object_mut()
        .expect("a table")
        .retain(|name, _| ["retention_days", "backup_keep"].contains(&&**name));
    all
}

#[test]
fn apply_converges_even_if_killed_at_every_step() {
    let (cluster, mut runner) = (licensed(), TestRunner::deterministic());
    for round in 0..16 {
        let wanted = configuration(prop::collection::vec(0..1_000_u64, 97).new_tree(&mut runner).unwrap().current());
        let text = toml::to_string(&wanted).unwrap();
        assert_eq!(apply(&cluster, &text, &[PRUNE, "--check"]).status.code(), Some(8), "{text}");
        // in every fourth round, each run is killed after one write
        let runs = std::iter::repeat_with(|| apply_watched(&cluster, |number| round % 4 != 3 || number == 1));
        assert_eq!(runs.take(100).flatten().next(), Some(0), "{text}\n{:?}", apply(&cluster, &text, &[PRUNE]));
        assert_eq!(exported(&cluster), wanted);
        let before = writes(&cluster);
        for (text, flag) in [(&text, "--check"), (&text, "--yes"), (&export(&cluster), "--yes")] {
            assert!(apply(&cluster, text, &[PRUNE, flag]).status.success());
        }
        assert_eq!(writes(&cluster), before);
    }
}

#[test]
fn an_edit_between_the_plan_and_its_step_is_not_overwritten() {
    let cluster = licensed();
    assert!(apply(&cluster, "pools.web.quota = '1GB'", &[]).status.success());
    let text = export(&cluster).replace("\"1 GB\"", "\"2 GB\"");
    fs::write(cluster.path("cluster.toml"), text).unwrap();
    let meanwhile = |_| cluster.write("PATCH", "/api/v1/pools/web", &json!({"slaves": ["added"]})).is_object();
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
    let plan = apply(&cluster, &windows, &["--dry-run", "-o", "json"]);
    assert_eq!(
        serde_json::from_slice::<Value>(&plan.stdout).unwrap()["steps"].as_array().unwrap().len(),
        6,
        "{plan:?}"
    );
    assert_eq!(writes(&cluster), before);
    for text in [&windows, text.as_bytes()] {
        let output = apply(&cluster, text, &[]);
        assert!(
            output.status.success() && String::from_utf8_lossy(&output.stderr).contains("old.lic has expired"),
            "{output:?}"
        );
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
        ("[pools.web]\nslaves = []", 2, "needs a quota"),
        ("[pools.web]\nquota = '101GB'", 3, "101 GB, but the stack's quota is 100 GB"),
        ("[pools.web]\nquota = 'MAX'", 3, "also has a quota of MAX"),
        ("[pools.web]\nquota = 1\nstack = 'gold'", 4, "no license provides a stack"),
        ("[pools.'a/b']\nquota = 1", 2, "a/b"),
        (
            "[pools.a]\nquota = 1\nslaves = ['s']\n[pools.b]\nquota = 1\nslaves = [\n't',\n's']",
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
        ("[seats.other]", 2, "no license provides seats"),
        ("[settings]\nzone = 'UTC'\nretention_days = 1", 4, "retention_days"),
        ("[settings]\nzone = 'Mars/Base'", 3, "unknown time zone"),
        ("keys = ['password']", 2, "password"),
        ("licenses = [\n'password']", 3, "password"),
        ("[pools.web", 2, ""),
    ] {
        let output = apply(&cluster, format!("# a comment\n{rest}\n[roles.good]\nrights = ['view']\n"), &[]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(2) && said.contains(&format!("line {line}:")) && said.contains(words),
            "{rest}: {said}"
        );
    }
    assert_eq!(apply(&cluster, "[roles]", &["--prune", "users"]).status.code(), Some(2));
    assert!(
        apply(&cluster, "[users]\n[pools]", &["--prune", "users,pools"]).status.success(),
        "the caller and the automatic pool stay"
    );
    assert_eq!(writes(&cluster), before);
}
