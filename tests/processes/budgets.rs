//! An agent counts a Prometheus counter toward its teams' pools, and closes and reopens their gates.

use std::fs;
use std::sync::{Arc, Mutex};

use quartermaster_testkit::{MockServer, Reaction, wait_for_text};

use crate::agent_process::Agent;
use crate::harness::Cluster;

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
            shared.lock().expect("not poisoned").clone()
        });
        Shipper { server, reaction }
    }

    fn expose(&self, web: u64, shop: u64) {
        let body = format!("bytes_total{{team=\"web\"}} {web}\nbytes_total{{team=\"shop\"}} {shop}\n");
        *self.reaction.lock().expect("not poisoned") = Reaction::respond(200, body);
    }

    /// Ends the response after its first line.
    fn truncate(&self) {
        let mut reaction = self.reaction.lock().expect("not poisoned");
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
        cluster.run(&format!("pool create {team} --quota 1000 --slave {team}@*")).succeeds();
    }
    let [token, file, changes] = ["token.txt", "teams.csv", "changes"].map(|name| cluster.path(name));
    fs::write(&token, "secret\n").expect("written");
    // The command fails on its first run.
    let tables = format!(
        "[[counter]]\nurl = '{}/metrics'\nmetric = 'bytes_total'\nslave_label = 'team'\ntoken_file = {token:?}\n\
         [gate]\nfile = {file:?}\ncheck_interval_ms = 100\n\
         command = ['/bin/sh', '-c', 'test -e $0 && cat >> $0 || ! touch $0', {changes:?}]",
        shipper.server.url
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
