//! Tests of whole agents, with a server that answers for the simulated cluster.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use flate2::Compression;
use flate2::write::GzEncoder;
use parking_lot::Mutex;
use quartermaster_client::{Client, ClientConfig, Report};
use quartermaster_testkit::{MockRequest, MockServer, Reaction, Response, wait_for_async};
use quartermaster_types::api::Timestamp;
use serde::Deserialize;
use serde_json::json;
use tempfile::TempDir;

use crate::config::gate::GateSettings;
use crate::config::{AgentSettings, WatchSettings};
use crate::machine::now_ms;
use crate::scan::archives::Limits;
use crate::tests::fixture::{Counted, bytes, text};
use crate::{Agent, AgentError};

#[derive(Deserialize)]
struct Body {
    reports: Vec<Report>,
}

/// A node of the simulated cluster.
struct Node {
    server: MockServer,
    cluster: Arc<Mutex<Counted>>,
}

impl Node {
    fn start() -> Node {
        let cluster = Arc::new(Mutex::new(Counted::new("C")));
        let shared = Arc::clone(&cluster);
        Node { server: MockServer::start(move |request| respond(request, &shared)), cluster }
    }

    fn restore(&self, record: usize) {
        let restored = self.cluster.lock().restored(record);
        *self.cluster.lock() = restored;
    }

    fn agent(&self, folder: &TempDir) -> Agent<impl Fn() -> Result<Client, quartermaster_client::ClientError>> {
        self.agent_with_gate(folder, None)
    }

    fn agent_with_gate(
        &self,
        folder: &TempDir,
        gate: Option<GateSettings>,
    ) -> Agent<impl Fn() -> Result<Client, quartermaster_client::ClientError>> {
        let watch = vec![WatchSettings { path: text(&folder.path().join("a.log")), ..WatchSettings::default() }];
        let state_dir = Some(folder.path().join("state"));
        let settings = AgentSettings { state_dir, watch, gate, scan_interval_ms: Some(10), ..AgentSettings::default() };
        let url = self.server.url.clone();
        let connect = move || Client::new(ClientConfig::new([url.clone()]));
        Agent::open(settings.decide().expect("good settings"), connect).expect("it opens")
    }
}

fn respond(request: &MockRequest, cluster: &Mutex<Counted>) -> Reaction {
    if request.line().starts_with("POST /api/v1/headroom") {
        let now = Timestamp::from_millis(now_ms());
        let headroom = json!({
            "now": now, "day": now.0.date_naive().to_string(), "day_ends": now,
            "pools": {}, "slaves": {}, "patterns": {}, "denied": [],
        });
        return Reaction::respond(200, headroom.to_string());
    }
    // The agent does not depend on its other requests.
    if !request.line().starts_with("POST /api/v1/usage") {
        return Reaction::respond(404, r#"{"error":{"code":"unknown_path","done":"no"}}"#);
    }

    let Body { reports } = serde_json::from_str(&request.body).expect("reports");
    let delivery = cluster.lock().take(&reports);
    let origin = delivery.cluster.expect("a cluster");
    let response = Response::new(200, serde_json::to_string(&delivery.response).expect("JSON"))
        .with_header("quartermaster-cluster", origin.id)
        .with_header("quartermaster-restored-from", origin.restored_from.join(" "))
        .with_header("quartermaster-record", origin.record);
    Reaction::Respond(response)
}

fn write(folder: &Path, length: usize) {
    let path = folder.join("a.log");
    let before = fs::read(&path).unwrap_or_default();
    fs::write(path, [before, bytes(length)].concat()).expect("written");
}

#[tokio::test]
async fn an_agent_that_runs_once_succeeds_although_kept_reports_are_refused() -> Result<(), AgentError> {
    let (node, folder) = (Node::start(), tempfile::tempdir().expect("a directory"));
    for length in [100, 20] {
        write(folder.path(), length);
        node.agent(&folder).once().await?;
    }
    node.restore(0);
    node.cluster.lock().not_your_slave = Some(100);
    for _ in 0..2 {
        node.agent(&folder).once().await?;
        assert_eq!(node.cluster.lock().bytes(), 20);
    }
    node.cluster.lock().not_your_slave = None;
    node.agent(&folder).once().await?;
    assert_eq!(node.cluster.lock().bytes(), 120);
    Ok(())
}

#[tokio::test]
async fn a_running_agent_resends_while_it_keeps_measuring() -> Result<(), AgentError> {
    let (node, folder) = (Node::start(), tempfile::tempdir().expect("a directory"));
    for length in [100, 20] {
        write(folder.path(), length);
        node.agent(&folder).once().await?;
    }
    node.restore(1);
    write(folder.path(), 3);
    let all_counted = wait_for_async("all bytes are counted", || {
        let counted = node.cluster.lock().bytes();
        if counted >= 123 { Ok(()) } else { Err(counted.to_string()) }
    });
    node.agent(&folder).run(all_counted).await?;
    assert_eq!(node.cluster.lock().bytes(), 123);
    Ok(())
}

#[tokio::test]
async fn reports_become_routine_after_the_first_unless_the_agent_has_a_gate() -> Result<(), AgentError> {
    for (has_gate, expected) in [(false, [None, Some("u=7")]), (true, [None, None])] {
        let (node, folder) = (Node::start(), tempfile::tempdir().expect("a directory"));
        let gate = has_gate.then(|| GateSettings { file: Some(folder.path().join("gate")), ..GateSettings::default() });
        let reports = || {
            let mut requests = node.server.requests();
            requests.retain(|request| request.line().starts_with("POST /api/v1/usage"));
            requests
        };

        write(folder.path(), 1);
        let two_reports = wait_for_async("two reports", || {
            write(folder.path(), 1);
            if reports().len() >= 2 { Ok(()) } else { Err(String::new()) }
        });
        node.agent_with_gate(&folder, gate).run(two_reports).await?;
        assert_eq!(Vec::from_iter(reports()[..2].iter().map(|request| request.header("priority"))), expected);
    }
    Ok(())
}

#[test]
fn the_live_log_is_reported_before_a_large_archive() -> Result<(), AgentError> {
    const ARCHIVE_BYTES: u64 = 3_000_000;
    // With one thread for blocking work, the agent's loops take turns in a fixed order.
    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).enable_all().build().unwrap();
    for mode in ["once", "stopping", "running"] {
        let node = Node::start();
        let folder = tempfile::tempdir().expect("a directory");
        write(folder.path(), 100);
        runtime.block_on(node.agent(&folder).once())?;

        let mut text = fs::read(folder.path().join("a.log")).unwrap();
        text.resize(ARCHIVE_BYTES as usize, b'x');
        let mut archive =
            GzEncoder::new(fs::File::create(folder.path().join("a.log.1.gz")).unwrap(), Compression::none());
        archive.write_all(&text).and_then(|()| archive.finish()).unwrap();
        fs::write(folder.path().join("a.log"), bytes(20)).unwrap();

        let agent = node.agent(&folder);
        agent.limit_unpacking(Limits { per_archive: ARCHIVE_BYTES, per_scan: 1 });
        let has_report = || if node.cluster.lock().bytes() > 100 { Ok(()) } else { Err("no report".to_owned()) };
        match mode {
            "once" => runtime.block_on(agent.once())?,
            "stopping" => runtime.block_on(agent.run(async {}))?,
            _ => runtime.block_on(agent.run(wait_for_async("the first report", has_report)))?,
        }

        let cluster = node.cluster.lock();
        let rows: Vec<u64> = cluster.accepted.iter().flat_map(|report| &report.rows).map(|row| row.bytes).collect();
        assert_eq!(rows[..2], [100, 20], "{mode}");
        assert_eq!(cluster.bytes(), ARCHIVE_BYTES + 20, "{mode}");
    }
    Ok(())
}
