//! A test fixture that runs nodes in one process, with real databases in temporary directories and TLS on loopback.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::cluster::node::{CreateTicket, NodeAddress, TicketCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::SlaveId;
use quartermaster_core::domain::slave::{Report, Row};
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_system::identity::{CertifiedKey, ClusterCa, NodeIdentity, peer_client, peer_server};
use quartermaster_testkit::{TIMEOUT, free_address, noon_zone, request_threads};
use quartermaster_types::api::MemberRole;
use tokio::time::{Instant, sleep, timeout};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

use crate::host::Process;
use crate::peers::messages::{PeerCall, PeerReply};
use crate::peers::{CallError, LocalNode, Peers, Security};
use crate::types::{Member, NodeReport};
use crate::{
    Cluster, Consistency, FlushPolicy, Options, Phase, Readers, Replica, Reply, Timing, Unavailable, View, create,
};

/// A timeout that is long enough for a machine that stalls. It only expires when a test fails.
pub(crate) const LONG: Duration = Duration::from_secs(60);
/// The pause before a request is sent again.
const RETRY: Duration = Duration::from_millis(100);
/// The pause between two checks of a condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
const TICKET_SECRET: &str = "ticket-secret";
pub(crate) const CLUSTER: &str = "0190a0e2-0000-7000-8000-000000000001";

/// The first administrator, authenticated by the cluster's initial password.
pub(crate) fn admin() -> Actor {
    Actor { user: "admin".into(), credential: Credential::Password { version: 1 } }
}

pub(crate) fn long_deadline() -> Instant {
    Instant::now() + LONG
}

/// A cluster under test: its certificate authority and its nodes' directories.
pub(crate) struct Fixture {
    dir: tempfile::TempDir,
    ca: ClusterCa,
    flush_policy: FlushPolicy,
}

/// A node under test.
pub(crate) struct Node {
    pub id: u64,
    pub dir: PathBuf,
    pub cluster: Arc<Cluster>,
    pub replica: Replica,
    pub address: String,
}

impl Fixture {
    pub(crate) fn new() -> Fixture {
        Fixture::with(FlushPolicy::default())
    }

    pub(crate) fn with(flush_policy: FlushPolicy) -> Fixture {
        init_logging();
        let dir = tempfile::tempdir().expect("a temporary directory");
        let ca = ClusterCa::create(CLUSTER).expect("an authority");
        Fixture { dir, ca, flush_policy }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn security(&self, id: u64) -> Security {
        let node = self.ca.issue_node(id).expect("a certificate");
        let api = CertifiedKey {
            certificate: String::new(),
            key: quartermaster_system::identity::Secret::new(String::new()),
        };
        let identity = NodeIdentity { ca: self.ca.certificate().to_owned(), node, api };
        Security::Tls {
            server: peer_server(&identity).expect("a server config").into(),
            client: peer_client(&identity).expect("a client config").into(),
            authority: self.ca.cluster().to_owned(),
        }
    }

    /// Creates and starts the first node of a new cluster.
    pub(crate) async fn first(&self) -> Node {
        self.first_after(async |_| {}).await
    }

    /// Like [`Fixture::first`], but lets the test change the data directory before the start.
    pub(crate) async fn first_after(&self, change: impl AsyncFnOnce(PathBuf)) -> Node {
        let (listener, address) = listen();
        let dir = self.path("n1");
        let first = first_command(&address, &noon_zone());
        create(&dir, Some(&first)).expect("a new node");
        change(dir.clone()).await;
        let node = self.start_on(1, &dir, listener, &address);
        node.wait_until_serving().await;
        node
    }

    /// Creates and starts a node, which joins the cluster as a learner with a ticket from `leader`.
    pub(crate) async fn join(&self, leader: &Node) -> Node {
        let deadline = long_deadline();
        let node = self.start_empty(retry(|| leader.create_ticket(deadline)).await.expect("a ticket"));
        // On a busy machine, another node may lead by now.
        loop {
            let members = leader.replica.status().members;
            let asked = members.iter().find(|member| member.role == MemberRole::Leader).unwrap_or(&members[0]);
            let reply = node.ask_to_join(self.security(node.id), asked.id, &asked.member.peer, deadline).await;
            if matches!(reply, Ok(PeerReply::Joined { .. })) {
                break;
            }
            assert!(Instant::now() < deadline, "{reply:?}");
            sleep(RETRY).await;
        }
        node.wait_until_serving().await;
        node
    }

    /// Creates and starts a node that has yet to join.
    fn start_empty(&self, id: u64) -> Node {
        let (listener, address) = listen();
        let dir = self.path(&format!("n{id}"));
        create(&dir, None).expect("a new node");
        self.start_on(id, &dir, listener, &address)
    }

    /// Starts a new cluster of three voters.
    pub(crate) async fn three(&self) -> [Node; 3] {
        let one = self.first().await;
        let two = self.join(&one).await;
        one.replica.promote(two.id, long_deadline()).await.expect("a voter");
        let three = self.join(&one).await;
        one.replica.promote(three.id, long_deadline()).await.expect("a voter");
        [one, two, three]
    }

    /// Starts a stopped node again, with its old directory and address.
    pub(crate) fn restart(&self, node: &Node) -> Node {
        let listener = TcpListener::bind(&node.address).expect("its old port");
        self.start_on(node.id, &node.dir, listener, &node.address)
    }

    fn start_on(&self, id: u64, dir: &Path, listener: TcpListener, address: &str) -> Node {
        let defaults = default_options(id, dir, address);
        let options = Options {
            security: self.security(id),
            timing: Timing::wide(),
            flush_policy: self.flush_policy,
            ..defaults
        };
        Node::new(id, dir, address, Cluster::start(options, listener).expect("a thread"))
    }
}

/// Begins a log line with the time. In a simulation, that is the simulated time, followed by the node.
struct LogPrefix;

impl FormatTime for LogPrefix {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        match Process::current() {
            Some(process) => write!(writer, "{process}"),
            None => SystemTime.format_time(writer),
        }
    }
}

/// Adds the nodes' errors to the output of a test. For more of their logs, set `RUST_LOG=quartermaster=debug`.
pub(crate) fn init_logging() {
    // The errors that simulated faults cause would bury the trace of a failure.
    let filter = tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "off".into());
    crate::ignore(
        tracing_subscriber::fmt().with_timer(LogPrefix).with_env_filter(filter).with_test_writer().try_init(),
    );
}

fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind(free_address()).expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    (listener, address)
}

/// Returns the command that creates a cluster with node 1 at `address`.
pub(crate) fn first_command(address: &str, zone: &str) -> InitCluster {
    InitCluster {
        cluster_id: CLUSTER.into(),
        name: "test".into(),
        zone: zone.into(),
        node: NodeAddress { name: "n1".into(), peer: address.into(), api: member(1, address).api.as_str().into() },
        admin: "admin".into(),
        password: "$argon2id$".into(),
    }
}

/// Returns the readers of the node with this number, which alternate like the request threads of real test nodes.
pub(crate) fn readers(node: u64) -> Readers {
    if request_threads(node) == 0 { Readers::SameThread } else { Readers::OtherThreads }
}

/// Returns the options of a node with the default settings and without TLS.
pub(crate) fn default_options(id: u64, dir: &Path, address: &str) -> Options {
    Options {
        dir: dir.to_owned(),
        node: id,
        cluster: CLUSTER.to_owned(),
        member: member(id, address),
        security: Security::PlainLoopback,
        timing: Timing::default(),
        flush_policy: FlushPolicy::default(),
        has_backup_folder: false,
        machine: None,
        newest_rules: NEWEST_RULES,
        holds_upgrade: false,
        readers: readers(id),
        on_sync: None,
        on_rules: None,
        certificates: Arc::default(),
        trusted_cas: Arc::default(),
        peer_address: BTreeMap::new(),
    }
}

/// Returns a report without default values. It is written as JSON, so that the tests notice a renamed field.
pub(crate) fn full_report() -> NodeReport {
    let digest = [0_u8; 32];
    let json = serde_json::json!({
        "version": "v",
        "newest_rules": 9,
        "running_time": {"secs": 3, "nanos": 0},
        "holds_upgrade": true,
        "machine": "m",
        "certificates": {"end": 7, "site": null, "error": "e"},
        "lacks_backup_folder": true,
        "status": {"applied_seq": 9, "digest": digest, "states": [], "wall_ms": 4},
        "takes_writes": true,
        "is_busy": true,
        "is_overloaded": true,
        "majority_time": {"secs": 600, "nanos": 0},
        "two_clusters": {"old_cluster": "o", "new_cluster": "n"},
        "reaches": [3],
        "just_lost": [3],
        "lookups": [{"host": "h", "error": "e", "has_address": true}],
        "snapshot_errors": {"3": "e"},
        "snapshot_transfer": {"received_bytes": 1, "percent": 2},
        "disk": {"free_bytes": 1, "total_bytes": 2},
        "room": {
            "fills_up": {"days_left": 3, "bytes_per_day": 8, "drops_records": true},
            "skips_merges": false,
            "dropped_for_room": true
        },
        "short_past": {"days": 4, "audit_bytes": 6},
        "sync": {"secs": 0, "nanos": 5},
        "pending_sync": {"secs": 2, "nanos": 0},
        "damaged_files": ["f"]
    });
    serde_json::from_value(json).expect("a report")
}

fn member(id: u64, address: &str) -> Member {
    Member { name: format!("n{id}"), peer: address.to_owned(), api: format!("https://n{id}:8089") }
}

impl Node {
    pub(crate) fn new(id: u64, dir: &Path, address: &str, cluster: Arc<Cluster>) -> Node {
        let replica = Replica::Cluster(Arc::clone(&cluster));
        Node { id, dir: dir.to_owned(), cluster, replica, address: address.to_owned() }
    }

    /// Shows this node's ticket to the member `asked` at `address`.
    pub(crate) async fn ask_to_join(
        &self,
        security: Security,
        asked: u64,
        address: &str,
        deadline: Instant,
    ) -> Result<PeerReply, CallError> {
        let node = self.id;
        let peers = Peers::new(LocalNode { node, cluster: CLUSTER.to_owned(), security });
        let call = PeerCall::Join { node, secret: TICKET_SECRET.to_owned(), member: member(node, &self.address) };
        Box::pin(peers.join(asked, address, call, deadline)).await
    }

    /// Returns what this node knows about a member.
    pub(crate) fn report_of(&self, id: u64) -> NodeReport {
        let member = self.replica.status().members.into_iter().find(|member| member.id == id);
        member.map_or_default(|member| member.report)
    }

    /// Returns the reason why the node has stopped itself, if it has.
    pub(crate) fn failure(&self) -> Option<String> {
        let Phase::Failed(reason) = self.cluster.phase().borrow().clone() else { return None };
        Some(reason)
    }

    pub(crate) async fn wait_until_serving(&self) {
        let mut phase = self.cluster.phase();
        let ended = timeout(LONG, phase.wait_for(|phase| phase.serves() || matches!(phase, Phase::Failed(_)))).await;
        let phase = ended.expect("it starts in time").expect("it runs").clone();
        assert_eq!(phase, Phase::Serving);
    }

    pub(crate) async fn wait_for_failure(&self) -> String {
        let mut phase = self.cluster.phase();
        let failed = timeout(LONG, phase.wait_for(|phase| matches!(phase, Phase::Failed(_)))).await;
        failed.expect("it fails in time").expect("it runs").to_string()
    }

    pub(crate) async fn admin(&self, command: Command) -> Result<Reply, Unavailable> {
        self.replica.submit(&admin(), None, &command, long_deadline()).await
    }

    /// Submits a command, and retries for as long as it has definitely not been applied.
    pub(crate) async fn insist(&self, command: Command) -> Result<Reply, Unavailable> {
        retry(|| self.admin(command.clone())).await
    }

    /// Creates a ticket, and returns the id for its node.
    pub(crate) async fn create_ticket(&self, deadline: Instant) -> Result<u64, Unavailable> {
        let ticket = CreateTicket { hash: sha256(&[TICKET_SECRET.as_bytes()]), ttl_ms: 600_000 };
        let answer =
            self.replica.submit(&admin(), None, &Command::Ticket(TicketCommand::Create(ticket)), deadline).await?;
        let Outcome::Done(events) = &answer.outcome else { panic!("{:?}", answer.outcome) };
        let id = events.iter().find_map(|event| match event {
            Event::TicketCreated { ticket } => Some(ticket.node),
            _other => None,
        });
        Ok(id.expect("a fresh id"))
    }

    /// Reports `bytes` for a slave.
    pub(crate) async fn report(&self, slave: &str, sequence: u64, bytes: u64) -> Result<Reply, Unavailable> {
        self.admin(usage(slave, sequence, bytes)).await
    }

    pub(crate) async fn linearizable_view(&self) -> View {
        retry(|| self.replica.view(Consistency::Linearizable, long_deadline())).await.expect("a view")
    }

    /// Returns the bytes that a slave has used in the current license day, using a linearizable read on this node.
    pub(crate) async fn used(&self, slave: &str) -> u64 {
        used(&self.linearizable_view().await, slave)
    }

    /// Waits until the node has applied this record.
    pub(crate) async fn wait_for_record(&self, seq: u64) {
        timeout(LONG, self.cluster.parts().published.wait_for_record_after(seq - 1)).await.expect("in time");
    }

    pub(crate) fn applied_seq(&self) -> u64 {
        self.replica.status().applied_seq
    }
}

/// Retries a request that has definitely not been applied, as a client does. A node briefly rejects requests after an
/// election, and when a busy machine makes it seem cut off.
async fn retry<T, F: Future<Output = Result<T, Unavailable>>>(request: impl Fn() -> F) -> Result<T, Unavailable> {
    let deadline = long_deadline();
    loop {
        match request().await {
            Err(error) if error.surely_not_done() && Instant::now() < deadline => sleep(RETRY).await,
            answer => return answer,
        }
    }
}

pub(crate) fn usage(slave: &str, sequence: u64, bytes: u64) -> Command {
    let report = Report {
        slave: SlaveId::from(slave),
        sequence: Some(sequence),
        epoch: "e".into(),
        report_id: "".into(),
        pool: "".into(),
        time: None,
        rows: [Row { bytes, sourcetype: "s".into(), host: "h".into(), source: "f".into(), index: "i".into() }].into(),
        levels: Vec::new(),
    };
    Command::ReportUsage { reports: [report].into() }
}

pub(crate) fn used(view: &View, slave: &str) -> u64 {
    view.state.slaves.get(slave).map_or(0, |slave| slave.used.on(view.state.calendar.today))
}

/// Returns a usage report of about `bytes` bytes that cannot be compressed. Each `number` gives a different one.
pub(crate) fn large_usage(number: u64, bytes: u64) -> Command {
    const SOURCE_BYTES: u64 = 200;
    let mut rng = fastrand::Rng::with_seed(number);
    let row = |_| {
        let source: String = (0..SOURCE_BYTES).map(|_| rng.alphanumeric()).collect();
        Row { bytes: 1, sourcetype: "s".into(), host: "h".into(), source: source.into(), index: "i".into() }
    };
    let report = Report {
        slave: SlaveId::from("large"),
        sequence: None,
        epoch: "".into(),
        report_id: number.to_string().into(),
        pool: "".into(),
        time: Some(crate::cluster::clock::wall()),
        rows: (0..bytes.div_ceil(SOURCE_BYTES)).map(row).collect(),
        levels: Vec::new(),
    };
    Command::ReportUsage { reports: [report].into() }
}

/// Waits for a condition. Unlike the test kit, this uses only Tokio's clock, so it also works in a simulation.
pub(crate) async fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        sleep(CHECK_INTERVAL).await;
    }
}

/// Copies a directory tree. Unlike `std::fs::copy`, `cp` keeps the write-ahead log sparse.
pub(crate) fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a directory");
    quartermaster_testkit::Command::new("cp").arg("-R").arg(from.join(".")).arg(to).run().succeeds();
}
