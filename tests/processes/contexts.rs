//! `login`, `logout` and `context`, and the hints for a wrong address, CA, credential or flag.

use std::fs;
use std::io::Read as _;
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::harness::{ADMIN, Cluster};
use crate::node::binary;

/// The user id of `nobody`.
const NOBODY: u32 = 65_534;

/// Returns a command with this home directory and no other environment variables.
fn command(home: &Path, line: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).env_clear().env("HOME", home).stdin(Stdio::null());
    command
}

fn run(home: &Path, line: &str) -> Output {
    command(home, line).output().expect("the binary under test runs")
}

/// Runs a command, checks its exit code, and returns its standard error.
fn stderr(command: &mut Command, code: i32) -> String {
    let output = command.output().expect("the binary under test runs");
    assert_eq!(output.status.code(), Some(code), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is not in: {text}");
}

/// Writes the contexts `prod`, which is current, and `test`. Returns the file's path.
fn write_contexts(home: &Path) -> PathBuf {
    let file = home.join(".config/quartermaster/contexts.toml");
    fs::create_dir_all(file.parent().expect("a directory")).expect("created");
    let context = |name, port| format!("[contexts.{name}]\naddr = ['http://127.0.0.1:{port}']\nuser = 'ann'\n");
    fs::write(&file, format!("current = 'prod'\n{}{}", context("prod", 1), context("test", 2))).expect("written");
    file
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Returns a local URL at which nothing listens.
fn unused_url() -> String {
    format!("http://{}", TcpListener::bind("127.0.0.1:0").and_then(|port| port.local_addr()).expect("a port"))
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
fn a_stored_token_is_sent_only_to_its_addresses_and_ca() {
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
fn login_prints_its_token_without_a_writable_home() {
    let cluster = Cluster::start(1);
    for home in [&cluster.path("password"), Path::new("")] {
        let output = run(home, &login(&cluster));
        assert!(output.status.success() && output.stdout.starts_with(b"qm_"), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("not saved"), "{output:?}");
    }
}

#[test]
fn use_and_list_report_a_variable_that_overrides_the_context() {
    let home = tempfile::tempdir().unwrap();
    write_contexts(home.path());
    for (key, value) in [("QUARTERMASTER_CONTEXT", "prod"), ("QUARTERMASTER_ADDR", "http://127.0.0.1:1")] {
        let warning = format!("{key}={value} overrides context test");
        let said = stderr(command(home.path(), "context use test").env(key, value), 0);
        assert!(said.contains(&warning) && !said.contains("now using"), "{said}");
        let list = command(home.path(), "context list -o json").env(key, value).output().unwrap();
        assert_contains(&String::from_utf8_lossy(&list.stderr), &warning);
        let items = &serde_json::from_slice::<Value>(&list.stdout).unwrap()["items"];
        assert!(items[0]["name"] == "prod" && items[0]["current"] == true && items[1]["current"] == false, "{items}");
    }
    assert_eq!(stderr(&mut command(home.path(), "context use test"), 0), "now using context test\n");
    let said = stderr(command(home.path(), "pool list --context test").env("QUARTERMASTER_ADDR", unused_url()), 3);
    assert_contains(&said, "overrides context test");
    assert_contains(&said, "the address in QUARTERMASTER_ADDR");
}

#[test]
fn a_login_in_a_pinned_shell_does_not_switch_other_shells() {
    let cluster = Cluster::start(1);
    let home = &cluster.path("home");
    let file = write_contexts(home);
    for (key, value) in [("QUARTERMASTER_CONTEXT", "new".to_owned()), ("QUARTERMASTER_ADDR", cluster.nodes[0].url())] {
        let said = stderr(command(home, &login(&cluster)).env(key, &value), 0);
        assert_contains(&said, "other shells still use context prod");
        assert_contains(&fs::read_to_string(&file).unwrap(), "current = \"prod\"");
        stderr(command(home, "pool list").env(key, &value), 0);
    }
}

#[test]
fn an_unreadable_contexts_file_is_reported_and_never_replaced() {
    let cluster = Cluster::start(1);
    let home = &cluster.path("home");
    let file = write_contexts(home);
    let before = fs::read(&file).unwrap();
    for (path, mode) in [(&cluster.path(""), 0o755), (&file.with_file_name(""), 0o777), (&file, 0o000)] {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }
    let logout_at = format!("logout --addr {}", cluster.nodes[0].url());
    for (line, code) in [("context list", 2), ("logout", 2), (&logout_at, 2), (&login(&cluster), 0)] {
        let mut command = command(home, line);
        // Root can read any file.
        if is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        assert_contains(&stderr(&mut command, code), &format!("cannot read {}", file.display()));
    }
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    assert_eq!(fs::read(&file).unwrap(), before);
}

#[test]
fn the_contexts_file_keeps_its_owner_and_its_link() {
    let home = tempfile::tempdir().unwrap();
    let link = write_contexts(home.path());
    let target = home.path().join("dotfiles.toml");
    fs::rename(&link, &target).unwrap();
    symlink("../../dotfiles.toml", &link).unwrap();
    if is_root() {
        chown(&target, Some(NOBODY), Some(NOBODY)).unwrap();
    }
    let owner = fs::metadata(&target).unwrap().uid();
    stderr(&mut command(home.path(), "context use test"), 0);
    assert!(link.is_symlink());
    assert_contains(&fs::read_to_string(&target).unwrap(), "current = \"test\"");
    let after = fs::metadata(&target).unwrap();
    assert_eq!((after.uid(), after.mode() & 0o777), (owner, 0o600));
}

#[test]
fn a_first_login_under_sudo_creates_files_that_the_user_owns() {
    let cluster = Cluster::start(1);
    let home = &cluster.path("home");
    fs::create_dir(home).unwrap();
    if is_root() {
        chown(home, Some(NOBODY), Some(NOBODY)).unwrap();
    }
    let owner = fs::metadata(home).unwrap().uid();
    stderr(command(home, &login(&cluster)).env("SUDO_UID", owner.to_string()), 0);
    for path in [".config", ".config/quartermaster", ".config/quartermaster/contexts.toml"] {
        assert_eq!(fs::metadata(home.join(path)).unwrap().uid(), owner, "{path}");
    }
}

#[test]
fn hints_refer_to_the_address_ca_and_credentials_that_were_given() {
    let cluster = Cluster::encrypted();
    let home = &cluster.path("home");
    let check = |line: String, code, part: &str| {
        assert_contains(&stderr(command(home, &line).current_dir(cluster.path("")), code), part);
    };
    let url = cluster.nodes[0].url();
    check(format!("pool list --addr {}", url.replace("https:", "http:")), 6, "error: this port speaks HTTPS");
    check("cluster prepare --operator-dir other n1".to_owned(), 0, "copy each file");
    check(format!("pool list --addr {url} --ca other/ca.pem"), 3, "other/ca.pem is not the CA of this node");
    check(format!("pool list --addr {}", unused_url()), 3, "the address in --addr");

    let own = format!("--addr {url} --ca operator/ca.pem");
    fs::write(cluster.path("wrong"), "not the password").unwrap();
    for verb in ["login", "pool list"] {
        check(format!("{verb} {own} --user {ADMIN} --password-file wrong"), 4, "wrong user name or password");
        check(format!("{verb} {own} --token-file wrong"), 4, "the token in wrong");
    }
    let login = format!("login {own} --user {ADMIN} --password-file password --out token");
    check(login, 0, "now using context test");
    check("token revoke login".to_owned(), 0, "token");
    check("pool list".to_owned(), 4, "the login for context test is no longer valid");
}

#[test]
fn login_finds_a_wrong_address_before_it_asks_for_a_password() {
    let home = tempfile::tempdir().unwrap();
    let said = stderr(&mut command(home.path(), &format!("login --user ann --addr {}", unused_url())), 3);
    assert!(said.contains("connection refused") && !said.contains("password"), "{said}");
}

#[test]
fn tips_for_unknown_flags_are_useful_and_never_destructive() {
    let home = tempfile::tempdir().unwrap();
    for (line, expected, unwanted) in [
        ("pool edit web --add-slave web-3", "--slave web-3 --append", "--no-slaves"),
        ("pool edit web --add-slave=web-3", "--slave web-3 --append", "--no-slaves"),
        ("pool edit web --new-slaves web-3", "--new-slaves", "--no-slaves"),
        ("pool list --json", "-o json", "--reason"),
        ("cluster prepare n1 --replica", "--replica", "--replace"),
        ("cluster upgrade --final", "--final'", "--finalize"),
        ("pool edit web --qouta 1GB", "--quota", "--no-slaves"),
    ] {
        let said = stderr(&mut command(home.path(), line), 2);
        assert!(said.contains(expected) && !said.contains(unwanted), "{line}: {said}");
    }
}

#[test]
fn an_empty_data_directory_leads_to_cluster_prepare() {
    let home = tempfile::tempdir().unwrap();
    let said = stderr(&mut command(home.path(), &format!("serve --data-dir {}", home.path().display())), 2);
    assert!(said.contains("cluster prepare HOST") && said.contains("--replace") && !said.contains("init"), "{said}");
}
