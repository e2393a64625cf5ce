//! An agent counts a Prometheus counter toward its teams' pools, and closes and reopens their gates.

use std::fs;
use std::sync::Arc;

use parking_lot::Mutex;
use quartermaster_testkit::{MockServer, Reaction, assert_contains, exchange, wait_for_text};

use crate::cli::config::{apply, export};
use crate::harness::Cluster;
use crate::harness::agent_process::Agent;
use crate::harness::node::quartermaster;

/// A shipper's metrics endpoint, which requires the bearer token `secret`.
struct Shipper {
    server: MockServer,
    reaction: Arc<Mutex<Reaction>>,
}

impl Shipper {
    fn start() -> Shipper {
        let reaction = Arc::new(Mutex::new(Reaction::Close));
        let shared = Arc::clone(&reaction);
        let server = MockServer::start(move |request| {
            if request.header("authorization") != Some("Bearer secret") {
                return Reaction::respond(401, "");
            }
            shared.lock().clone()
        });
        Shipper { server, reaction }
    }

    fn expose(&self, web: u64, shop: u64) {
        let body = format!("bytes_total{{team=\"web\"}} {web}\nbytes_total{{team=\"shop\"}} {shop}\n");
        self.respond(&body);
    }

    /// Returns the table for an agent's configuration.
    fn counter(&self, cluster: &Cluster) -> String {
        let token = cluster.path("token.txt");
        fs::write(&token, "secret\n").expect("written");
        let url = &self.server.url;
        format!("[[counter]]\nurl = '{url}'\nmetric = 'bytes_total'\nslave_label = 'team'\ntoken_file = {token:?}\n")
    }

    fn respond(&self, body: &str) {
        *self.reaction.lock() = Reaction::respond(200, body);
    }

    /// Ends the response after its first line.
    fn truncate(&self) {
        let mut reaction = self.reaction.lock();
        let Reaction::Respond(response) = reaction.clone() else { panic!("no counters are exposed") };
        let length = response.text().find('\n').expect("a line") + 1;
        *reaction = Reaction::Truncate(response, length);
    }
}

/// Returns a file's content, or nothing if the agent has not written it yet.
fn read(cluster: &Cluster, name: &str) -> String {
    fs::read_to_string(cluster.path(name)).unwrap_or_default()
}

#[test]
fn a_team_that_uses_up_its_quota_is_closed_until_the_quota_is_raised() {
    let (mut cluster, shipper) = (Cluster::licensed(1), Shipper::start());
    for team in ["web", "shop"] {
        cluster.run(&format!("pool create {team} --quota 1000B --slave {team}@*")).succeeds();
    }
    let [file, changes] = ["teams.csv", "changes"].map(|name| cluster.path(name));
    // The command fails on its first run.
    let tables = format!(
        "{}[gate]\nfile = {file:?}\ncheck_interval_ms = 100\n\
         command = ['/bin/sh', '-c', 'test -e $0 && cat >> $0 || ! touch $0', {changes:?}]",
        shipper.counter(&cluster)
    );
    let mut agent = Agent::with_settings(&cluster, None, &tables);
    shipper.expose(5_000, 5_000);
    agent.start();
    agent.wait_for_status("/counters/0/series", "2");
    shipper.expose(5_950, 5_100);
    wait_for_text("web,near,", || read(&cluster, "changes"));
    shipper.truncate();
    agent.wait_for_status("/counters/0/problem", "truncated");
    agent.kill();
    shipper.expose(60, 5_120);
    agent.start();
    wait_for_text("web,closed,", || read(&cluster, "changes"));
    wait_for_text("the pool is over its quota", || read(&cluster, "agent.log"));
    agent.wait_for_status("/pools/0/used_bytes", "120");
    assert_eq!((cluster.used("web"), cluster.used("shop")), (1_010, 120));

    cluster.nodes[0].kill();
    agent.kill();
    fs::remove_file(&file).expect("removed");
    agent.start();
    wait_for_text("shop,open,0\nweb,closed,", || read(&cluster, "teams.csv"));
    cluster.restart(0);
    cluster.run("pool edit web --quota 1MB").succeeds();
    wait_for_text("web,open,0", || read(&cluster, "changes"));
    wait_for_text("name,state,until\nshop,open,0\nweb,open,0\n", || read(&cluster, "teams.csv"));
}

#[test]
fn an_agent_that_only_watches_files_says_that_its_pool_is_over() {
    let cluster = Cluster::licensed(1);
    cluster.run("pool create web --quota 1KB --slave web-1").succeeds();
    let log = cluster.path("a.log");
    fs::write(&log, "x".repeat(2_048)).expect("written");
    let mut agent = Agent::with_settings(&cluster, None, &format!("slave = 'web-1'\n[[watch]]\npath = {log:?}"));
    agent.start();
    wait_for_text("the pool is over its quota", || read(&cluster, "agent.log"));
    agent.wait_for_status("/pools/0/state", "over");
    let status = agent.status("table").stdout();
    let row: Vec<&str> = status.lines().last().expect("a table").split_whitespace().collect();
    assert_eq!(row[..6], ["web", "over", "2", "KB", "1", "KB"], "{status}");
    assert_eq!(row[8..], ["UTC"], "the reset time is a date, a time and a zone: {status}");
}

#[test]
fn the_cluster_knows_a_closed_gate_and_can_overrule_the_agent() {
    let (cluster, shipper) = (Cluster::licensed(1), Shipper::start());
    cluster.run("pool create web --quota 1000B --slave web@* --warn-only").succeeds().does_not_print("version 0.4");
    let tables = format!(
        "ephemeral = true\n{}[gate]\nfile = {:?}\ncheck_interval_ms = 100\nclose_at = '50%'",
        shipper.counter(&cluster),
        cluster.path("teams.csv")
    );
    let mut agent = Agent::with_settings(&cluster, None, &tables);
    let wait_for_output = |command, expected| wait_for_text(expected, || cluster.run(command).stdout());
    shipper.expose(0, 0);
    agent.start();
    agent.wait_for_status("/counters/0/series", "2");
    shipper.expose(600, 1);
    wait_for_output("pool list", "near (warn only)");

    apply(&cluster, "pools.web.warn_only = false", "--yes").succeeds();
    for command in ["pool list", "pool list -o csv", "pool show web", "usage headroom", "message list", "status"] {
        wait_for_output(command, "closed until 2");
    }
    wait_for_output("journal tail --kind change_gate -o json", "closed");

    cluster.run("pool open web --until 2h").succeeds().does_not_print("version 0.4");
    wait_for_output("pool list", "open until 2");
    assert_contains(&read(&cluster, "teams.csv"), "web,open,0");
    cluster.run("pool open web --cancel").succeeds();
    wait_for_output("agent list", "web");

    agent.stop().succeeds();
    cluster.run("agent list").succeeds().prints("no agents with counters or a gate found");
    cluster.run("pool list").does_not_print("closed");
}

#[test]
fn config_apply_sets_the_thresholds() {
    let cluster = Cluster::licensed(1);
    let file = "[pools.web]\nquota = '1000B'\nclose_at = '80%'\nwarn_only = true";
    apply(&cluster, file, "--yes").succeeds().does_not_print("version 0.4");
    apply(&cluster, file, "--check").succeeds();
    assert_contains(&export(&cluster), "near_at = \"72%\"\nclose_at = \"80%\"\nwarn_only = true");
    apply(&cluster, "pools.web.near_at = '85%'", "--yes").fails().prints("nothing was changed");
}

#[test]
fn a_failing_counter_is_visible_in_the_cluster_and_on_the_probe_port() {
    let (cluster, shipper) = (Cluster::licensed(1), Shipper::start());
    let tables = format!("metrics_listen = '127.0.0.1:0'\n{}", shipper.counter(&cluster));
    let mut agent = Agent::with_settings(&cluster, None, &tables);
    agent.start();
    let metrics = || cluster.request(0, "GET", "/metrics", b"").expect("a response").text();
    wait_for_text("quartermaster_agent_problem{host=\"h\",problem=\"counter\"} 1", metrics);

    let log = agent.log_text();
    let address = log.split("\"address\":\"").nth(1).and_then(|rest| rest.split('"').next()?.parse().ok());
    let get = |path| exchange(address.expect(&log), "GET", path, "", b"").expect("a response");
    assert_eq!(["/livez", "/readyz", "/other"].map(|path| get(path).status), [200, 503, 404]);
    assert_contains(&get("/metrics").text(), "quartermaster_agent_failing_counters 1\n");
    assert_contains(&get("/metrics").text(), "counter\nquartermaster_agent_dropped_log_lines_total 0\n");

    shipper.respond("");
    wait_for_text("null", || cluster.get(0, "/api/v1/agents")["items"][0]["counter_problem"].to_string());
    assert_eq!(get("/readyz").status, 200);
    agent.stop().succeeds();
    cluster.run("agent forget h").succeeds();
    cluster.run("agent forget h").fails().prints("not found");
}

#[test]
fn the_check_shows_teams_pools_and_duplicates_without_counting() {
    let (cluster, shipper) = (Cluster::licensed(1), Shipper::start());
    cluster.run("pool create sites --quota 1000B --slave web@*").succeeds();
    let agent = Agent::with_settings(&cluster, None, &shipper.counter(&cluster));
    let check = || quartermaster("agent check --config").arg(&agent.config).run();
    check().exits(5).prints("cannot scrape");

    shipper.expose(7, 9);
    check().succeeds().prints_words("bytes_total{team=\"web\"} web sites 7 B").prints_words("9 B no budget");
    shipper.respond("bytes_total{team=\"web\"} 1\nbytes_total{team=\"web\"} 2\n");
    check().exits(5).prints_words("sites 2 B duplicate: 2 samples");
    assert_eq!((agent.state.exists(), cluster.used("sites")), (false, 0));
}
