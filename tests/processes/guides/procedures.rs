//! Follows the parts of the manual that need more than a dev node, with the commands and files that the pages show.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use jiff::{Timestamp, ToSpan as _};
use quartermaster_testkit::{Command, MockServer, Reaction, assert_contains, require, wait_for};
use serde_json::{Value, json};

use super::read;
use crate::harness::node::BINARY;
use crate::harness::{ADMIN, Cluster};

/// Returns the first fenced block of a page that contains `text`, without the line that names its language.
pub(super) fn block(page: &str, text: &str) -> String {
    let page = read(page);
    let block = page.split("```").skip(1).step_by(2).find(|block| block.contains(text)).expect(text);
    block.split_once('\n').expect("a block has several lines").1.to_owned()
}

/// Returns a shell that stops at the first error, and then ends its background commands.
pub(super) fn shell(cluster: &Cluster, script: &str) -> Command {
    let programs = Path::new(BINARY).parent().expect("a directory").display();
    let path = format!("{programs}:{}", std::env::var("PATH").expect("a PATH"));
    let script = format!("trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n{script}");
    cluster.in_folder(Command::new("timeout").args("2m bash -ec").arg(script)).env("PATH", path)
}

#[test]
fn new_jobs_and_agents_start_while_each_node_in_turn_is_down() {
    let mut cluster = Cluster::unformed();
    cluster.start_all();
    cluster.wait_until_formed();
    fs::copy(cluster.setup("operator/ca.pem"), cluster.path("ca.pem")).unwrap();
    for line in [
        "license issue --seats review=2",
        "license issue --quota 1GB",
        "user create batch --role seat_holder --no-password",
        "token create --of batch --out jobs.token",
        "user create web --role reporter --slave 'web-*' --no-password",
        "token create --of web --out web.token",
    ] {
        cluster.run(line).succeeds();
    }

    let [job, agent] = [("seats", "QUARTERMASTER_ADDR"), ("agent", "/var/log/nginx")].map(|(guide, text)| {
        let mut block = block(&format!("docs/guides/{guide}.md"), text);
        for (node, number) in cluster.nodes.iter().zip(1..) {
            block = block.replace(&format!("https://n{number}.example:8089"), &node.url());
        }
        block.replace("./solve", "echo solved").replace("/etc/quartermaster", &cluster.path("").to_string_lossy())
    });

    for index in 0..cluster.nodes.len() {
        cluster.nodes[index].kill();
        shell(&cluster, &job).run().succeeds().prints_to_stdout("solved input");

        // Each agent has an empty state directory, and so knows no members yet.
        let slave = format!("web-{index}");
        let host = cluster.path(&slave);
        fs::create_dir_all(host.join("log/nginx")).unwrap();
        fs::write(host.join("log/nginx/access.log"), "GET /\n").unwrap();
        let settings = agent.replace("\"/var/l", &format!("\"{}/l", host.display()));
        fs::write(cluster.path("agent.toml"), settings).unwrap();
        cluster.anonymous(&format!("agent --config agent.toml --slave {slave} --once")).run().succeeds();
        assert_eq!(cluster.run(&format!("slave show {slave} -o json")).succeeds().json()["used_bytes"], 6);

        cluster.restart(index);
        wait_for("a healthy status", || cluster.run("status").into_result());
    }
}

#[test]
fn testing_a_backup_changes_neither_the_running_cluster_nor_its_context() {
    let mut cluster = Cluster::encrypted();
    cluster.ca = Some(cluster.path("operator/ca.pem"));
    fs::copy(&cluster.password_file, cluster.path("operator/admin.password")).unwrap();
    cluster.run("login").succeeds();
    cluster.run("backup save eu-1.backup").succeeds();

    let contexts = || fs::read_to_string(cluster.path("home/.config/quartermaster/contexts.toml")).unwrap();
    let journal = || {
        let status = cluster.run("status -o json").succeeds().json();
        ["cluster_id", "applied_seq", "digest"].map(|field| status["cluster"][field].clone())
    };
    let contexts_before = contexts();
    let journal_before = journal();

    let copy = cluster.new_node("drill");
    let mut script = ["mktemp", "cluster restore", "journal verify", "rm -r"]
        .map(|text| block("docs/operate/backup.md", text))
        .concat();
    for (port, address) in [(8089, copy.api), (8090, copy.peer), (8091, copy.metrics)] {
        script = script.replace(&format!("127.0.0.1:{port}"), &address.to_string());
    }
    let serve = format!("serve --listen {} --peer-listen {} --metrics-listen {}", copy.api, copy.peer, copy.metrics);

    // The administrator's shell may be pinned to the running cluster.
    let drill = shell(
        &cluster,
        &script.replace("quartermaster serve", &format!("quartermaster {serve} {}", copy.thread_flag())),
    );
    let output = drill.env("QUARTERMASTER_ADDR", cluster.nodes[0].url()).env("QUARTERMASTER_CONTEXT", "test").run();
    output.succeeds().prints(&format!("Restored      from cluster {}", journal_before[0].as_str().unwrap()));

    assert_eq!(journal(), journal_before);
    assert_eq!(contexts(), contexts_before);
    cluster.anonymous("whoami").run().succeeds().prints(ADMIN);
    cluster.anonymous("status").run().succeeds().does_not_print("Restored");
}

#[test]
fn the_requests_in_the_reference_on_reporting_are_counted() {
    require!(Faketime, Program("curl"));
    let page = "docs/reference/reporting.md";

    let mut cluster = Cluster::dev();
    cluster.set_clock_offset("+0d");
    let password = cluster.start_dev();
    cluster.run("pool create web --quota 1GB --slave idx7").succeeds();
    let api = format!("-sS -u '{ADMIN}:{password}' {}/api/v1", cluster.nodes[0].url());
    let curl = |command: &str| Command::shell(command).run().succeeds().json();
    let post = |route: &str, body: &str| curl(&format!("curl -f {api}/{route} --json '{body}'"));
    let headroom = r#"{"slaves": ["web-7"]}"#;
    assert_contains(&read(page), headroom);

    let request = block(page, "curl").replace("--cacert ca.pem -u idx7 https://n1.example:8089/api/v1", &api);
    assert!(!request.contains("https://"), "the test has no stand-in for an address in: {request}");
    let shown: Value = serde_json::from_str(&block(page, r#"{"results""#)).unwrap();
    assert_eq!(curl(&request)["results"], shown["results"]);

    // The slave of the late report goes offline, and is removed.
    cluster.run("usage report --slave web-1 --sequence 17 --bytes 1").succeeds();
    let offline_from = post("headroom", headroom)["now"].clone();
    cluster.set_clock_offset("+2d");
    wait_for("the day has closed", || cluster.run("slave forget web-1 --yes").into_result());
    cluster.set_clock_offset("+10d");
    let unsent_at = wait_for("the day is final", || {
        let late_usage = post("headroom", headroom)["late_usage"].clone();
        let is_final = late_usage["final_before"].as_str() > offline_from.as_str();
        if is_final { Ok(late_usage["unsent_at"].clone()) } else { Err(late_usage.to_string()) }
    });

    let mut late: Value = serde_json::from_str(&block(page, "unsent_at")).unwrap();
    *late.pointer_mut("/reports/0/report/time").unwrap() = offline_from;
    for (unsent_at, expected) in [(Value::Null, json!(["refused", "forgotten"])), (unsent_at, json!(["late", null]))] {
        *late.pointer_mut("/reports/0/unsent_at").unwrap() = unsent_at;
        let result = &post("usage/late", &late.to_string())["results"][0];
        assert_eq!(json!([result["status"], result["reason"]]), expected);
    }
}

#[test]
fn the_page_shows_the_line_that_prepare_prints() {
    let cluster = Cluster::empty();
    let printed = cluster.anonymous("cluster prepare n1.example n2.example n3.example").run().succeeds().stderr();

    let shown = block("docs/operate/install.md", "umask 077 && install");
    assert_contains(&printed, &shown.split_whitespace().collect::<Vec<_>>().join(" "));
    assert!(!printed.contains("first set"), "{printed}");
}

#[test]
fn the_printed_line_replaces_a_file_and_protects_it_before_writing_the_keys() {
    let cluster = Cluster::empty();
    let printed = cluster.anonymous("cluster prepare n1.example --out-dir nodes").run().succeeds().stderr();
    let line = printed.lines().find(|line| line.starts_with("  ssh ")).unwrap();
    let line = line.replace("/etc/quartermaster/", "").replace("-g quartermaster", "-g $(id -g)");
    fs::write(cluster.path("prepared.node"), "an older file that everybody can read").unwrap();

    let stand_ins = r#"
        ssh() { command cat | eval "$2"; }
        cat() { stat -c 'mode %a, %s bytes' prepared.node >&2; command cat; }
        systemctl() { :; }"#;
    shell(&cluster, &format!("{stand_ins}\n{line}")).run().succeeds().prints("mode 640, 0 bytes");
    assert_eq!(fs::read(cluster.path("prepared.node")).unwrap(), fs::read(cluster.path("nodes/n1.node")).unwrap());
}

#[test]
fn the_printed_line_quotes_its_file_and_names_missing_settings() {
    let cluster = Cluster::empty();
    let directory = "it's $(here); *";
    let output = cluster.anonymous("cluster prepare n1.example --api-port 443 --out-dir").arg(directory).run();
    let printed = output.succeeds().prints(r#"# first set listen = "0.0.0.0:443" in"#).stderr();

    let line = printed.lines().find(|line| line.starts_with("  ssh ")).unwrap();
    let sent = shell(&cluster, &format!("ssh() {{ cat; }}\n{line}")).run().succeeds().stdout();
    assert_eq!(sent, fs::read_to_string(cluster.path(directory).join("n1.node")).unwrap());
}

#[test]
fn immutas_users_and_expiries_are_monitored_without_limiting_accounts() {
    require!(Program("curl"), Program("jq"));

    const PAGE: &str = "docs/guides/sources.md";
    let today = jiff::tz::Offset::UTC.to_datetime(Timestamp::now()).date();
    let key = |days: i32| json!({"id": 1, "seats": 30, "expires": format!("{}T00:00:00.000Z", today + days.days())});
    for (keys, meter, warning) in [
        (json!([key(10)]), "27/30", Some("source_license_expiring")),
        (json!([key(-5), key(360)]), "27/30", None),
        // The JSON has no start dates, so an early renewal looks like a purchase.
        (json!([key(10), key(375)]), "27/60", Some("source_license_expiring")),
        (json!([key(-5)]), "27/0", Some("source_over_limit")),
    ] {
        let immuta =
            MockServer::start(move |request| match (request.target.as_str(), request.header("authorization")) {
                ("/admin/license", Some("key")) => Reaction::respond(200, keys.to_string()),
                ("/admin/license/licenseStatus", Some("key")) => Reaction::respond(200, r#"{"activeUserCount": 27}"#),
                _ => Reaction::respond(401, ""),
            });
        let cluster = Cluster::start(1);
        let folder = cluster.folder.path().to_str().expect("a UTF-8 path");
        let script = block(PAGE, "activeUserCount").replace("https://immuta.example", &immuta.url);
        fs::write(cluster.path("immuta-status"), script.replace("/etc/quartermaster", folder)).unwrap();
        fs::set_permissions(cluster.path("immuta-status"), fs::Permissions::from_mode(0o755)).unwrap();
        fs::write(cluster.path("immuta.header"), "Authorization: key\n").unwrap();
        fs::write(cluster.path("token"), &cluster.token).unwrap();

        let head = format!(
            "state_dir = '{folder}/agent'\naddr = ['{}']\ntoken_file = '{folder}/token'",
            cluster.nodes[0].url()
        );
        let source = block(PAGE, "kind = \"command\"").replace("/usr/local/bin", folder);
        fs::write(cluster.path("agent.toml"), format!("{head}\n{source}")).unwrap();
        cluster.anonymous("agent --config agent.toml --once").run().succeeds();

        let users = &cluster.get(0, "/api/v1/sources/immuta")["meters"][0];
        assert_eq!(format!("{}/{}", users["used"], users["limit"]), meter);
        let items = cluster.get(0, "/api/v1/attention?name=immuta")["items"].take();
        let warnings = items.as_array().unwrap().iter().filter(|item| item["severity"] != "INFO");
        assert_eq!(
            Vec::from_iter(warnings.filter_map(|item| item["kind"].as_str())),
            Vec::from_iter(warning),
            "{items}"
        );
        cluster.run("user create new --role viewer --no-password").succeeds();
    }
}
