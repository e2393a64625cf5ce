//! Creates test clusters with the same commands that an operator runs. Dropping one stops its nodes and removes its
//! files.

pub(crate) mod agent_process;
pub(crate) mod files;
mod harness_checks;
pub(crate) mod node;
pub(crate) mod retries;
pub(crate) mod schedule;
pub(crate) mod self_formed_cluster;
pub(crate) mod slow_link;
pub(crate) mod source_mocks;
pub(crate) mod splunk_manager;
mod thread_checks;
pub(crate) mod vendor_client;

use std::assert_matches;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quartermaster_testkit::{Command, Output, Response, noon_zone, temp_dir, wait_for};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::harness::node::{Node, quartermaster};
use crate::harness::retries::{Retries, json_headers};
use crate::harness::schedule::wait_for_turn;

pub(crate) const ADMIN: &str = "admin";
pub(crate) const PASSWORD: &str = "correct horse 7 battery";

/// The pool of all slaves that no other pool lists.
pub(crate) const DEFAULT_POOL: &str = "auto_generated_pool_enterprise";

pub(crate) struct Cluster {
    // The nodes come first, so that they are killed before their files are removed.
    pub(crate) nodes: Vec<Node>,
    /// The working directory of all commands. It contains `operator`, `password` and the data directories.
    pub(crate) folder: TempDir,
    /// The administrator's token, which HTTP requests use.
    pub(crate) token: String,
    /// The file with the administrator's password, which commands use.
    pub(crate) password_file: PathBuf,
    /// The CA certificate that commands trust, if any.
    pub(crate) ca: Option<PathBuf>,
    pub(crate) retries: Arc<Retries>,
    sequence: u64,
}

impl Cluster {
    /// Starts `count` voters without a license, in a time zone where it is about noon.
    pub(crate) fn start(count: usize) -> Cluster {
        Cluster::start_in_zone(count, &noon_zone())
    }

    /// Like [`Cluster::start`], for tests that set the nodes' clocks themselves.
    pub(crate) fn start_in_zone(count: usize, zone: &str) -> Cluster {
        let mut cluster = Cluster::empty();
        cluster.init(false, zone);
        cluster.token = cluster.login(0);
        for _ in 1..count {
            let index = cluster.join();
            cluster.promote(index);
        }
        cluster
    }

    /// Starts one node whose API uses TLS. Only commands can connect to it, and they need `--ca operator/ca.pem`.
    pub(crate) fn encrypted() -> Cluster {
        let mut cluster = Cluster::empty();
        cluster.init(true, &noon_zone());
        cluster
    }

    /// Returns a cluster without nodes.
    pub(crate) fn empty() -> Cluster {
        wait_for_turn();

        let folder = temp_dir();
        let password_file = folder.path().join("password");
        fs::write(&password_file, format!("{PASSWORD}\n")).expect("cannot write the password");
        Cluster {
            nodes: Vec::new(),
            folder,
            token: String::new(),
            password_file,
            ca: None,
            retries: Arc::default(),
            sequence: 0,
        }
    }

    /// Like [`Cluster::start`], with a license that gives the stack `enterprise` 10 TB a day.
    pub(crate) fn licensed(count: usize) -> Cluster {
        let cluster = Cluster::start(count);
        cluster.install(&cluster.signed_license("10TB"));
        cluster
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn init(&mut self, encrypted: bool, zone: &str) {
        let mut node = self.new_node("n1");
        node.encrypted = encrypted;
        node.id = 1;
        self.anonymous("cluster init --name test --host 127.0.0.1 --operator-dir operator")
            .args(format!("--zone {zone} --admin {ADMIN} --admin-password-file password"))
            .args(node.setup_flags())
            .run()
            .succeeds();

        node.start();
        node.wait_ready();
        self.nodes.push(node);
    }

    /// Joins a fresh node as a learner, and returns its index in `nodes`.
    pub(crate) fn join(&mut self) -> usize {
        let names = (self.nodes.len() + 1..).map(|number| format!("n{number}"));
        let name = names.into_iter().find(|name| !self.path(name).exists()).expect("there are enough numbers");
        let mut node = self.new_node(&name);
        let ticket = self.path(&format!("{name}.ticket"));
        self.ticket(&ticket);
        self.join_with(&ticket, &node).succeeds();
        node.start();
        self.nodes.push(node);
        let index = self.nodes.len() - 1;
        self.wait_ready(index);
        self.nodes[index].id = self.view(index)["node"].as_u64().expect("a node's id is a number");
        index
    }

    /// Writes a join ticket to `path`.
    pub(crate) fn ticket(&self, path: &Path) {
        self.command("cluster ticket --operator-dir operator --host 127.0.0.1 --out").arg(path).run().succeeds();
    }

    /// Tries to join with a ticket.
    pub(crate) fn join_with(&self, ticket: &Path, node: &Node) -> Output {
        quartermaster("cluster join --ticket").arg(ticket).args(node.setup_flags()).run()
    }

    /// Returns a node that has its own ports, but is not a member and has no data yet.
    pub(crate) fn new_node(&self, name: &str) -> Node {
        Node::new(self.folder.path(), name, self.retries.clone())
    }

    pub(crate) fn promote(&self, index: usize) {
        self.run(&format!("cluster promote {}", self.nodes[index].id)).succeeds();
    }

    /// Runs a command line as the administrator.
    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> Output {
        self.command(line).run()
    }

    /// Like [`Cluster::run`], but contacts only one node.
    #[track_caller]
    pub(crate) fn run_at(&self, node: &Node, line: &str) -> Output {
        self.command(line).env("QUARTERMASTER_ADDR", node.url()).run()
    }

    /// Returns the command that [`Cluster::run`] would run.
    pub(crate) fn command(&self, line: &str) -> Command {
        self.as_admin(quartermaster(line))
    }

    /// Returns a command that runs in the cluster's folder, without an address or credentials.
    pub(crate) fn anonymous(&self, line: &str) -> Command {
        self.in_folder(quartermaster(line))
    }

    /// Points a command at the running nodes, with the administrator's password.
    pub(crate) fn as_admin(&self, command: Command) -> Command {
        self.connected(command).env("QUARTERMASTER_USER", ADMIN).env("QUARTERMASTER_PASSWORD_FILE", &self.password_file)
    }

    /// Points a command at the running nodes, with the token in `file`.
    pub(crate) fn with_token(&self, file: &str, command: Command) -> Command {
        self.connected(command).env("QUARTERMASTER_TOKEN_FILE", file)
    }

    /// Makes a command run in the cluster's folder, with `home` in that folder as its home directory.
    pub(crate) fn in_folder(&self, command: Command) -> Command {
        command.current_dir(&self.folder).env("HOME", self.path("home"))
    }

    fn connected(&self, mut command: Command) -> Command {
        if let Some(ca) = &self.ca {
            command = command.env("QUARTERMASTER_CA", ca);
        }

        let urls: Vec<String> = self.nodes.iter().filter(|node| node.is_running()).map(Node::url).collect();
        self.in_folder(command).env("QUARTERMASTER_ADDR", urls.join(","))
    }

    #[track_caller]
    pub(crate) fn wait_ready(&self, index: usize) {
        self.nodes[index].wait_ready();
    }

    /// Starts the nodes that are not running, and does not wait for them.
    pub(crate) fn start_all(&mut self) {
        self.nodes.iter_mut().filter(|node| !node.is_running()).for_each(Node::start);
    }

    pub(crate) fn kill_all(&mut self) {
        self.nodes.iter_mut().for_each(Node::kill);
    }

    /// Starts a node and waits until it is ready. If it is running, it is first shut down cleanly.
    #[track_caller]
    pub(crate) fn restart(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        self.retries.restore_after(|| {
            if node.is_running() {
                node.stop();
            }
            node.start();
            node.wait_ready();
        });
    }

    /// Shifts the clocks of all nodes by an offset such as `+48h`. The first call takes effect when a node next starts,
    /// and later calls take effect at once.
    pub(crate) fn set_clock_offset(&mut self, offset: &str) {
        self.retries.lift();

        // The file is replaced atomically, because the nodes read it all the time.
        let file = self.path("offset");
        fs::write(self.path("offset.next"), offset).expect("cannot write the offset");
        fs::rename(self.path("offset.next"), &file).expect("cannot replace the offset");

        for node in &mut self.nodes {
            node.offset_file = Some(file.clone());
        }
    }

    fn login(&self, index: usize) -> String {
        let body = json!({"username": ADMIN, "password": PASSWORD}).to_string();
        let response = self.nodes[index].send("POST", "/api/v1/login", "none", body.as_bytes());
        response.expect_ok("login")["token"].as_str().expect("a token").to_owned()
    }

    /// Sends one request to one node, as the administrator.
    pub(crate) fn request(&self, index: usize, method: &str, path: &str, body: &[u8]) -> Result<Response, String> {
        self.nodes[index].request(method, path, &self.token, body)
    }

    /// Returns the JSON of a GET that must succeed.
    #[track_caller]
    pub(crate) fn get(&self, index: usize, path: &str) -> Value {
        self.nodes[index].send("GET", path, &self.token, b"").expect_ok(path)
    }

    /// Sends a request to the running nodes in turn, until one serves it or the retry budget is spent.
    #[track_caller]
    pub(crate) fn request_any(&self, method: &str, path: &str, body: &[u8]) -> Response {
        self.retries.send(&self.addresses(), method, path, &json_headers(&self.token), body)
    }

    /// Returns the API addresses of the running nodes.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.iter().filter(|node| node.is_running()).map(|node| node.api).collect()
    }

    /// Sends a write that must succeed.
    #[track_caller]
    pub(crate) fn write(&self, method: &str, path: &str, body: &Value) -> Value {
        self.request_any(method, path, body.to_string().as_bytes()).expect_ok(path)
    }

    pub(crate) fn view(&self, index: usize) -> Value {
        self.get(index, "/api/v1/cluster")
    }

    /// Waits until a running node is known as the leader, and returns its index.
    pub(crate) fn leader(&self) -> usize {
        wait_for("a leader", || {
            let running = || self.nodes.iter().enumerate().filter(|(_, node)| node.is_running());
            for (index, _) in running() {
                let leader = self.view(index)["leader"].as_u64();
                if let Some((found, _)) = running().find(|(_, node)| Some(node.id) == leader) {
                    return Ok(found);
                }
            }
            Err("no running node is known as the leader".to_owned())
        })
    }

    /// Returns the index of a running node that is not the leader.
    pub(crate) fn follower(&self) -> usize {
        let leader = self.leader();
        self.nodes
            .iter()
            .enumerate()
            .rfind(|(index, node)| *index != leader && node.is_running())
            .map(|(index, _)| index)
            .expect("a cluster with a follower")
    }

    /// Reports `bytes` for `slave` to any available node. They are counted exactly once.
    pub(crate) fn report(&mut self, slave: &str, bytes: u64) {
        self.sequence += 1;
        let body = json!({"slave": slave, "sequence": self.sequence, "rows": [{"bytes": bytes, "sourcetype": "test"}]});
        let response = self.write("POST", "/api/v1/usage", &body);
        let status = response["results"][0]["status"].as_str().unwrap_or("none");
        assert_matches!(status, "accepted" | "duplicate", "{response}");
    }

    /// Sends a report of many rows, each with a long name of its own.
    pub(crate) fn report_rows(&mut self, slave: &str, rows: usize, bytes: u64) {
        self.sequence += 1;
        let rows: Vec<Value> =
            (0..rows).map(|row| json!({"bytes": bytes, "source": format!("source {row:060}")})).collect();
        let body = json!({"slave": slave, "sequence": self.sequence, "rows": rows});
        let response = self.write("POST", "/api/v1/usage", &body);
        assert_matches!(response["results"][0]["status"].as_str(), Some("accepted" | "duplicate"), "{response}");
    }

    /// Returns a license with this daily quota for the stack `enterprise`.
    pub(crate) fn signed_license(&self, quota: &str) -> Vec<u8> {
        self.signed(&json!({"label": quota, "stack": "enterprise", "quota": quota, "owner": "the tests"}))
    }

    /// Returns a native license with these claims.
    pub(crate) fn signed(&self, claims: &Value) -> Vec<u8> {
        self.signed_as("native", claims).into_bytes()
    }

    /// Signs a license and saves it as `signed.license`. The issuer's key is created and trusted on first use.
    pub(crate) fn signed_as(&self, format: &str, claims: &Value) -> String {
        if !self.path("issuer.pem").exists() {
            self.anonymous("license keygen --out issuer.pem").run().succeeds();
            let public = fs::read_to_string(self.path("issuer.pem.pub")).expect("cannot read the public key");
            self.write("POST", "/api/v1/keys", &json!({"public_key": public, "label": "test issuer"}));
        }

        fs::write(self.path("claims.json"), claims.to_string()).expect("cannot write the claims");
        let sign = format!("license sign --format {format} --key issuer.pem --claims claims.json --out signed.license");
        self.anonymous(&sign).run().succeeds();
        fs::read_to_string(self.path("signed.license")).expect("cannot read the license")
    }

    pub(crate) fn install(&self, document: &[u8]) {
        let headers = format!("Authorization: Bearer {}\r\nContent-Type: text/plain\r\n", self.token);
        let response = self.retries.send(&self.addresses(), "POST", "/api/v1/licenses", &headers, document);
        response.expect_ok("installing a license");
    }

    /// Waits until every running node has the same digest at the same position, and returns both.
    pub(crate) fn wait_until_equal(&self) -> (u64, String) {
        wait_for("all nodes agree", || {
            let running: Vec<usize> = (0..self.nodes.len()).filter(|index| self.nodes[*index].is_running()).collect();
            let mut least = u64::MAX;
            for index in &running {
                let view = self.view(*index);
                least = least.min(view["applied_seq"].as_u64().ok_or_else(|| format!("{view}"))?);
            }
            let mut digests = Vec::new();
            for index in &running {
                let response =
                    self.nodes[*index].send("GET", &format!("/api/v1/journal/digest?seq={least}"), &self.token, b"");
                digests.push(
                    response.json()["digest"].as_str().map(str::to_owned).ok_or_else(|| format!("{response:?}"))?,
                );
            }
            digests.dedup();
            match &digests[..] {
                [one] => Ok((least, one.clone())),
                many => Err(format!("digests at {least}: {many:?}")),
            }
        })
    }

    /// Checks that every running node has the same view of a pool, and returns the pool's used bytes.
    pub(crate) fn used(&self, pool: &str) -> u64 {
        let running = (0..self.nodes.len()).filter(|index| self.nodes[*index].is_running());
        let mut responses: Vec<Value> =
            running.map(|index| self.get(index, &format!("/api/v1/pools/{pool}"))).collect();
        responses.dedup();
        assert_eq!(responses.len(), 1, "nodes answer differently: {responses:?}");
        let used = responses[0]["used_bytes"].as_u64().expect("used_bytes is a number");
        let slaves = responses[0]["slaves_used_bytes"].as_object().expect("slaves_used_bytes is an object");
        assert_eq!(used, slaves.values().filter_map(Value::as_u64).sum::<u64>(), "the sum of {}", responses[0]);
        used
    }
}
