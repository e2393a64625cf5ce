//! `login`, `logout` and `context`.

use std::fs;
use std::io::Read as _;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::harness::{ADMIN, Cluster};
use crate::node::binary;

/// Runs a command with this home, and with no variable of ours.
fn run(home: &Path, line: &str) -> Output {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).env_clear().env("HOME", home).stdin(Stdio::null());
    command.output().expect("the binary under test runs")
}

fn json(home: &Path, line: &str) -> Value {
    let output = run(home, &format!("{line} -o json"));
    assert!(output.status.success(), "{line}: {output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn login(cluster: &Cluster) -> String {
    format!(
        "login --addr {} --user {ADMIN} --password-file {}",
        cluster.nodes[0].url(),
        cluster.path("password").display()
    )
}

#[test]
fn one_login_serves_all_commands_until_the_logout() {
    let (one, other) = (Cluster::start(1), Cluster::start(1));
    let home = &one.path("home");
    let id = |cluster: &Cluster| cluster.view(0)["cluster_id"].clone();
    let used = |flags: &str| json(home, &format!("status{flags}"))["cluster"]["cluster_id"].clone();
    let token = String::from_utf8(run(home, &format!("{} --context one", login(&one))).stdout).unwrap();
    json(home, &format!("{} --context other", login(&other)));
    let file = home.join(".config/quartermaster/contexts.toml");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(
        [used(""), used(" --context one"), used(&format!(" --addr {}/", one.nodes[0].url()))],
        [id(&other), id(&one), id(&one)]
    );
    assert!(run(home, "context use one").status.success());
    assert_eq!(used(""), id(&one));
    let list = json(home, "context list");
    assert!(list["items"][0]["current"] == true && !list.to_string().contains(token.trim()), "{list}");
    assert_eq!(
        ["context use nowhere", "status --context nowhere"].map(|line| run(home, line).status.code()),
        [Some(7); 2]
    );

    // without a terminal, nothing new is asked
    json(home, "role put spare --right view");
    assert!(run(home, "role delete spare").status.success());

    assert!(run(home, "logout").status.success() && run(home, "logout").status.success());
    assert!(!fs::read_to_string(&file).unwrap().contains(token.trim()));
    fs::write(one.path("token"), token).unwrap();
    for line in ["status".to_owned(), format!("status --token-file {}", one.path("token").display())] {
        assert_eq!(run(home, &line).status.code(), Some(4), "{line}");
    }
    json(home, &format!("login --password-file {}", one.path("password").display()));
    assert_eq!(used(""), id(&one));
}

#[test]
fn a_stored_token_goes_to_no_other_address_and_under_no_other_ca() {
    let cluster = Cluster::start(1);
    let home = &cluster.path("home");
    json(home, &format!("{} --context own", login(&cluster)));
    let stranger = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, own) = (format!("http://{}", stranger.local_addr().unwrap()), cluster.nodes[0].url());
    for flags in [address.clone(), format!("{address},{own}"), format!("{address} --context own")] {
        run(home, &format!("pool list --timeout 600ms --addr {flags}"));
        let mut request = String::new();
        stranger.accept().unwrap().0.read_to_string(&mut request).unwrap();
        assert!(
            request.starts_with("GET /api/v1/pools") && !request.to_lowercase().contains("authorization"),
            "{request}"
        );
    }
    assert_eq!(
        run(home, &format!("pool list --ca {}", cluster.path("operator/ca.pem").display())).status.code(),
        Some(4)
    );
}

#[test]
fn a_script_gets_its_token_without_a_home_to_write_to() {
    let cluster = Cluster::start(1);
    for home in [&cluster.path("password"), Path::new("")] {
        let output = run(home, &login(&cluster));
        assert!(output.status.success() && output.stdout.starts_with(b"qm_"), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("not stored"), "{output:?}");
    }
}
