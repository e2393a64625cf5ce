//! Tests of whole agents, with a server that answers for the simulated cluster.

use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quartermaster_client::{Client, ClientConfig, Report};
use quartermaster_testkit::http::read_request;
use serde::Deserialize;
use tempfile::TempDir;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use crate::config::{AgentSettings, WatchSettings};
use crate::tests::fixture::{Counted, bytes, text};
use crate::{Agent, AgentError};

#[derive(Deserialize)]
struct Body {
    reports: Vec<Report>,
}

/// A node of the simulated cluster.
struct Node {
    url: String,
    cluster: Arc<Mutex<Counted>>,
}

impl Node {
    async fn start() -> Node {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let cluster = Arc::new(Mutex::new(Counted::new("C")));
        let node = Node { url, cluster: Arc::clone(&cluster) };
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                answer(socket, &cluster).await;
            }
        });
        node
    }

    fn cluster(&self) -> MutexGuard<'_, Counted> {
        self.cluster.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn restore(&self, record: usize) {
        let restored = self.cluster().restored(record);
        *self.cluster() = restored;
    }

    fn agent(&self, folder: &TempDir) -> Agent<impl Fn() -> Result<Client, quartermaster_client::ClientError>> {
        let watch = vec![WatchSettings { path: text(&folder.path().join("a.log")), ..WatchSettings::default() }];
        let state_dir = Some(folder.path().join("state"));
        let settings = AgentSettings { state_dir, watch, scan_interval_ms: Some(10), ..AgentSettings::default() };
        let url = self.url.clone();
        let connect = move || Client::new(ClientConfig::new([url.clone()]));
        Agent::open(settings.decide().expect("good settings"), connect).expect("it opens")
    }
}

async fn answer(mut socket: TcpStream, cluster: &Mutex<Counted>) {
    let request = read_request(&mut socket).await;
    if request.starts_with("POST /api/v1/headroom") {
        // This is how the releases without that route respond. The agent may already have stopped.
        drop(socket.write_all(b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").await);
        return;
    }
    let (_, body) = request.split_once("\r\n\r\n").expect("a body");
    let Body { reports } = serde_json::from_str(body).expect("reports");
    let delivery = cluster.lock().unwrap_or_else(PoisonError::into_inner).take(&reports);
    let by = delivery.cluster.expect("a cluster");
    let body = serde_json::to_string(&delivery.response).expect("JSON");
    let text = format!(
        "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\nquartermaster-cluster: {}\r\n\
         quartermaster-restored-from: {}\r\nquartermaster-record: {}\r\n\r\n{body}",
        body.len(),
        by.id,
        by.restored_from.join(" "),
        by.record
    );
    socket.write_all(text.as_bytes()).await.expect("written");
}

fn write(folder: &Path, length: usize) {
    let path = folder.join("a.log");
    let before = fs::read(&path).unwrap_or_default();
    fs::write(path, [before, bytes(length)].concat()).expect("written");
}

#[tokio::test]
async fn an_agent_that_runs_once_learns_of_a_restore_also_when_nothing_is_new() {
    let (node, folder) = (Node::start().await, tempfile::tempdir().expect("a directory"));
    write(folder.path(), 100);
    node.agent(&folder).once().await.expect("counted");
    assert_eq!(node.cluster().bytes(), 100);
    node.restore(0);
    node.agent(&folder).once().await.expect("counted again");
    let cluster = node.cluster();
    assert_eq!((cluster.bytes(), cluster.accepted.len()), (100, 1));
}

#[tokio::test]
async fn an_agent_that_runs_once_succeeds_although_kept_reports_are_refused() -> Result<(), AgentError> {
    let (node, folder) = (Node::start().await, tempfile::tempdir().expect("a directory"));
    for length in [100, 20] {
        write(folder.path(), length);
        node.agent(&folder).once().await?;
    }
    node.restore(0);
    node.cluster().not_your_slave = Some(100);
    for _ in 0..2 {
        node.agent(&folder).once().await?;
        assert_eq!(node.cluster().bytes(), 20);
    }
    node.cluster().not_your_slave = None;
    node.agent(&folder).once().await?;
    assert_eq!(node.cluster().bytes(), 120);
    Ok(())
}

#[tokio::test]
async fn a_running_agent_resends_while_it_keeps_measuring() -> Result<(), AgentError> {
    let (node, folder) = (Node::start().await, tempfile::tempdir().expect("a directory"));
    for length in [100, 20] {
        write(folder.path(), length);
        node.agent(&folder).once().await?;
    }
    node.restore(1);
    write(folder.path(), 3);
    let all_counted = async {
        while node.cluster().bytes() < 123 {
            sleep(Duration::from_millis(5)).await;
        }
    };
    node.agent(&folder).run(all_counted).await?;
    assert_eq!(node.cluster().bytes(), 123);
    Ok(())
}
