//! `login`, `logout` and `context`, and the hints for a wrong address, CA, credential or flag.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::path::{Path, PathBuf};

use quartermaster_testkit::{
    Command, MockServer, Reaction, assert_contains, free_address, require, skip, temp_dir, wait_for,
};

use crate::harness::node::{BINARY, quartermaster};
use crate::harness::{ADMIN, Cluster};

/// The user id of `nobody`.
const NOBODY: u32 = 65_534;

fn in_home(home: &Path, line: &str) -> Command {
    quartermaster(line).env("HOME", home)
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
    format!("http://{}", free_address())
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
    let used = |flags: &str| {
        in_home(home, &format!("status{flags}")).args("-o json").run().succeeds().json()["cluster"]["cluster_id"]
            .clone()
    };
    in_home(home, &format!("{} --context one", login(&one))).run().succeeds().does_not_print("qm_");
    in_home(home, &format!("{} --context other", login(&other))).run().succeeds();
    let file = home.join(".config/quartermaster/contexts.toml");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let saved: toml::Value = toml::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
    let token = saved["contexts"]["one"]["token"].as_str().unwrap().to_owned();
    assert_eq!(
        [used(""), used(" --context one"), used(&format!(" --addr {}/", one.nodes[0].url()))],
        [id(&other), id(&one), id(&one)]
    );
    in_home(home, "context use one").run().succeeds();
    assert_eq!(used(""), id(&one));
    let list = in_home(home, "context list").args("-o json").run().succeeds().json();
    assert!(list["items"][0]["current"] == true && !list.to_string().contains(token.trim()), "{list}");
    assert_eq!(
        ["context use nowhere", "status --context nowhere"].map(|line| in_home(home, line).run().code()),
        [Some(7); 2]
    );
    in_home(home, "role put spare --right view").run().succeeds();
    in_home(home, "role delete spare").run().succeeds();

    for _ in 0..2 {
        in_home(home, "logout").run().succeeds();
    }
    assert!(!fs::read_to_string(&file).unwrap().contains(token.trim()));
    fs::write(one.path("token"), token).unwrap();
    for line in ["status".to_owned(), format!("status --token-file {}", one.path("token").display())] {
        in_home(home, &line).run().exits(4);
    }
    in_home(home, &format!("login --password-file {}", one.path("password").display()))
        .args("-o json")
        .run()
        .succeeds()
        .json();
    assert_eq!(used(""), id(&one));
}

#[test]
fn a_stored_token_is_sent_only_to_its_addresses_and_ca() {
    let cluster = Cluster::start(1);
    let home = &cluster.path("home");
    in_home(home, &format!("{} --context own", login(&cluster))).run().succeeds();
    let stranger = MockServer::scripted([Reaction::respond(404, "")]);
    let address = &stranger.url;
    let own = cluster.nodes[0].url();
    for flags in [address.clone(), format!("{address},{own}"), format!("{address} --context own")] {
        in_home(home, &format!("pool list --addr {flags}")).run();
        let requests = stranger.take_requests();
        assert!(requests[0].line().starts_with("GET /api/v1/pools"), "{requests:?}");
        assert!(requests.iter().all(|request| request.header("authorization").is_none()), "{requests:?}");
    }
    in_home(home, &format!("pool list --ca {}", cluster.path("operator/ca.pem").display())).run().exits(4);
}

#[test]
fn login_without_a_writable_home_needs_a_file_for_its_token() {
    let cluster = Cluster::start(1);
    let file = cluster.path("saved.token");
    for home in [&cluster.path("password"), Path::new("")] {
        in_home(home, &login(&cluster)).run().exits(2).prints_to_stderr("revoked token").does_not_print("qm_");

        let output = in_home(home, &login(&cluster)).arg("--out").arg(&file).run();
        output.succeeds().prints_to_stderr("not saved").does_not_print("qm_");
        assert!(fs::read_to_string(&file).unwrap().starts_with("qm_"));
        fs::remove_file(&file).unwrap();
    }
}

#[test]
fn use_and_list_report_a_variable_that_overrides_the_context() {
    let home = temp_dir();
    write_contexts(home.path());
    for (key, value) in [("QUARTERMASTER_CONTEXT", "prod"), ("QUARTERMASTER_ADDR", "http://127.0.0.1:1")] {
        let warning = format!("{key}={value} overrides context test");
        in_home(home.path(), "context use test")
            .env(key, value)
            .run()
            .succeeds()
            .prints_to_stderr(&warning)
            .does_not_print("now using");
        let list = in_home(home.path(), "context list -o json").env(key, value).run();
        list.prints_to_stderr(&warning);
        let items = &list.json()["items"];
        assert!(items[0]["name"] == "prod" && items[0]["current"] == true && items[1]["current"] == false, "{items}");
    }
    assert_eq!(in_home(home.path(), "context use test").run().succeeds().stderr(), "now using context test\n");
    in_home(home.path(), "pool list --context test")
        .env("QUARTERMASTER_ADDR", unused_url())
        .run()
        .exits(3)
        .prints_to_stderr("overrides context test")
        .prints_to_stderr("the address in QUARTERMASTER_ADDR");
}

#[test]
fn a_login_in_a_pinned_shell_does_not_switch_other_shells() {
    let cluster = Cluster::start(1);
    let home = &cluster.path("home");
    let file = write_contexts(home);
    for (key, value) in [("QUARTERMASTER_CONTEXT", "new".to_owned()), ("QUARTERMASTER_ADDR", cluster.nodes[0].url())] {
        in_home(home, &login(&cluster))
            .env(key, &value)
            .run()
            .succeeds()
            .prints_to_stderr("other shells still use context prod");
        assert_contains(&fs::read_to_string(&file).unwrap(), "current = \"prod\"");
        in_home(home, "pool list").env(key, &value).run().succeeds();
    }
}

#[test]
fn an_unreadable_contexts_file_is_reported_and_never_replaced() {
    let cluster = Cluster::start(1);
    let home = &cluster.path("home");
    let file = write_contexts(home);
    let before = fs::read(&file).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o000)).unwrap();

    let logout_at = format!("logout --addr {}", cluster.nodes[0].url());
    for (line, code) in [("context list", 2), ("logout", 2), (&logout_at, 2), (&login(&cluster), 2)] {
        // Root can read any file, unless it gives up these capabilities. Another user could not load a prebuilt RocksDB
        // from root's cache.
        let dropped = "-dac_override,-dac_read_search";
        let program = if is_root() {
            Command::new("setpriv").args(format!("--bounding-set={dropped} --inh-caps={dropped}")).arg(BINARY)
        } else {
            Command::new(BINARY)
        };
        let command = program.args(line).env("HOME", home);
        command.run().exits(code).prints_to_stderr(&format!("cannot read {}", file.display()));
    }
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    assert_eq!(fs::read(&file).unwrap(), before);
}

#[test]
fn the_contexts_file_keeps_its_owner_and_its_link() {
    let home = temp_dir();
    let link = write_contexts(home.path());
    let target = home.path().join("dotfiles.toml");
    fs::rename(&link, &target).unwrap();
    symlink("../../dotfiles.toml", &link).unwrap();
    if is_root() {
        chown(&target, Some(NOBODY), Some(NOBODY)).unwrap();
    } else {
        skip("root", "only root can check that the contexts file stays with another user");
    }
    let owner = fs::metadata(&target).unwrap().uid();
    in_home(home.path(), "context use test").run().succeeds();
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
    } else {
        skip("root", "only root can check that the contexts file stays with another user");
    }
    let owner = fs::metadata(home).unwrap().uid();
    in_home(home, &login(&cluster)).env("SUDO_UID", owner.to_string()).run().succeeds();
    for path in [".config", ".config/quartermaster", ".config/quartermaster/contexts.toml"] {
        assert_eq!(fs::metadata(home.join(path)).unwrap().uid(), owner, "{path}");
    }
}

#[test]
fn a_server_name_replaces_the_host_and_is_saved_with_the_login() {
    require!(Program("openssl"));

    let mut cluster = Cluster::encrypted();
    let home = &cluster.path("home");
    let [certificate, key] = ["public.pem", "public-key.pem"].map(|name| cluster.path(name).display().to_string());
    Command::new("openssl")
        .args("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=public")
        .args("-addext subjectAltName=DNS:licenses.example -addext basicConstraints=CA:FALSE")
        .args(format!("-out {certificate} -keyout {key}"))
        .run()
        .succeeds();
    cluster.kill_all();
    cluster.nodes[0].arguments.extend(["--tls-cert", &certificate, "--tls-key", &key].map(str::to_owned));
    cluster.start_all();

    let sign_in = |flags: &str| in_home(home, &format!("{} {flags}", login(&cluster))).current_dir(cluster.path(""));
    wait_for("the login", || sign_in("--ca public.pem --tls-server-name licenses.example").run().into_result());
    in_home(home, "pool list").run().succeeds();

    for (flags, code, message) in [
        ("--tls-server-name=", 3, "in --addr or --tls-server-name"),
        ("--tls-server-name other.example", 3, "not valid for other.example"),
        ("--tls-server-name licenses.example:8089", 2, "invalid TLS server name"),
        ("--tls-server-name licenses.example --ca operator/ca.pem", 3, "is not the CA of this node"),
    ] {
        sign_in(flags).run().exits(code).prints_to_stderr(message);
    }

    // Without a saved login or --ca, the system's CAs are trusted.
    let fresh = sign_in("--tls-server-name licenses.example").env("HOME", cluster.path("other-home"));
    fresh.env("SSL_CERT_FILE", &certificate).run().succeeds();
}

#[test]
fn hints_refer_to_the_address_ca_and_credentials_that_were_given() {
    let cluster = Cluster::encrypted();
    let home = &cluster.path("home");
    let check = |line: String, code, part: &str| {
        in_home(home, &line).current_dir(cluster.path("")).run().exits(code).prints_to_stderr(part);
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
    let login = format!("login {own} --user {ADMIN} --password-file password --out token --label login");
    check(login, 0, "now using context test");
    check("token revoke login".to_owned(), 0, "token");
    check("pool list".to_owned(), 4, "the login for context test is no longer valid");
}

#[test]
fn login_finds_a_wrong_address_before_it_asks_for_a_password() {
    let home = temp_dir();
    in_home(home.path(), &format!("login --user ann --addr {}", unused_url()))
        .run()
        .exits(3)
        .prints_to_stderr("connection refused")
        .does_not_print("password");
}

#[test]
fn tips_for_unknown_flags_are_useful_and_never_destructive() {
    let home = temp_dir();
    for (line, expected, unwanted) in [
        ("pool edit web --add-slave web-3", "--slave web-3 --append", "--no-slaves"),
        ("pool edit web --add-slave=web-3", "--slave web-3 --append", "--no-slaves"),
        ("pool edit web --new-slaves web-3", "--new-slaves", "--no-slaves"),
        ("pool list --json", "-o json", "--reason"),
        ("cluster prepare n1 --replica", "--replica", "--replace"),
        ("cluster upgrade --final", "--final'", "--finalize"),
        ("pool edit web --qouta 1GB", "--quota", "--no-slaves"),
    ] {
        in_home(home.path(), line).run().exits(2).prints_to_stderr(expected).does_not_print(unwanted);
    }
}

#[test]
fn an_empty_data_directory_leads_to_cluster_prepare() {
    let home = temp_dir();
    let printed = in_home(home.path(), &format!("serve --data-dir {}", home.path().display())).run().exits(2).stderr();
    assert!(
        printed.contains("cluster prepare HOST") && printed.contains("--replace") && !printed.contains("init"),
        "{printed}"
    );
}
