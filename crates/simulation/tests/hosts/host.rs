//! A host with its logs and its agent. The agent has a Tokio runtime of its own, and is suspended unless the host runs it.

use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quartermaster_agent::machine::{Machine as _, simulate};
use quartermaster_agent::{Agent, AgentError, AgentSettings};
use quartermaster_simulation::{Cluster, Path};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::books::{Usage, day};
use crate::logs::{Log, Look};
use crate::machine::SimulatedMachine;
use crate::shipper::TEAMS;
use crate::styles::Style;

/// The time within which a running agent scans its files: the default interval, and a second for rounding.
pub(crate) const SCAN_SECONDS: u64 = 6;

#[derive(Debug, Clone, Default)]
pub(crate) struct Setup {
    pub(crate) name: String,
    pub(crate) logs: Vec<Style>,
    pub(crate) has_counter: bool,
    pub(crate) has_gate: bool,
    pub(crate) is_service: bool,
    /// True if `slave` is configured, and not left to its default.
    pub(crate) names_slave: bool,
    pub(crate) has_one_address: bool,
}

struct Process {
    main: Pin<Box<dyn Future<Output = Result<(), AgentError>>>>,
    runtime: Runtime,
    terminate: CancellationToken,
    keeps_scanning: bool,
}

pub(crate) struct Host {
    pub(crate) setup: Setup,
    pub(crate) path: Arc<Path>,
    pub(crate) machine: Rc<SimulatedMachine>,
    /// The agent's configuration.
    pub(crate) settings: Value,
    /// The day by which the content that predates the watches had reached the cluster.
    pub(crate) first_delivery: Option<u32>,
    pub(crate) logs: Vec<Log>,
    process: Option<Process>,
    token: String,
    random: Rng,
    pub(crate) folder: TempDir,
}

pub(crate) fn paused_runtime() -> Runtime {
    Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime")
}

impl Host {
    pub(crate) fn new(cluster: &Arc<Cluster>, setup: Setup, mut random: Rng) -> Host {
        // Syncs cost nothing in memory.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a directory");
        let machine = Rc::new(SimulatedMachine::new(cluster, random.fork()));
        let mut logs = Vec::new();
        for (number, style) in setup.logs.iter().enumerate() {
            logs.push(Log::new(&machine, folder.path().join(number.to_string()), *style, &setup.name));
        }

        let counter = json!({"url": "http://127.0.0.1:1/metrics", "metric": "log_bytes_total", "slave_label": "team"});
        let settings = json!({
            "state_dir": folder.path().join("state"),
            "host": setup.name,
            "slave": setup.names_slave.then_some(&setup.name),
            "watch": logs.iter().map(Log::watch).collect::<Vec<_>>(),
            "counter": Vec::from_iter(setup.has_counter.then_some(counter)),
            "gate": setup.has_gate.then(|| json!({"file": folder.path().join("gate.csv")})),
        });

        let path = Path::new(cluster, random.u64(..));
        let token = cluster.create_token("agent").1;
        Host { setup, path, machine, settings, first_delivery: None, logs, process: None, token, random, folder }
    }

    /// Adds this much usage to each log, and to the counter of one team.
    pub(crate) fn write(&mut self, bytes: u64) {
        self.pass(1);
        for log in &mut self.logs {
            log.write(bytes, &mut self.random);
        }
        self.machine.shipper.borrow_mut().ship(TEAMS[self.random.usize(..TEAMS.len())], bytes);
    }

    pub(crate) fn rotate(&mut self) {
        self.pass(1);
        for log in &mut self.logs {
            log.rotate(self.process.is_some());
        }
    }

    /// Unpacks an old archive of each log.
    pub(crate) fn unpack(&mut self) {
        self.pass(1);
        for log in &mut self.logs {
            log.unpack(&mut self.random);
        }
    }

    fn pass(&self, ms: u64) {
        self.machine.cluster.advance_to(self.machine.now_ms() + ms);
    }

    fn start(&self) -> Process {
        let settings: AgentSettings = serde_json::from_value(self.settings.clone()).expect("the keys are known");
        let path = self.path.clone();
        let token = self.token.clone();
        let addresses = if self.setup.has_one_address { 1 } else { 3 };
        let connect = move || Ok(path.client(addresses, &token));
        let agent = Agent::open(settings.decide().expect("the settings are valid"), connect).expect("the agent starts");

        let terminate = CancellationToken::new();
        let stop = terminate.clone().cancelled_owned();
        let is_service = self.setup.is_service;
        let main =
            async move { if is_service { Box::pin(agent.run(stop)).await } else { Box::pin(agent.once()).await } };
        Process { main: Box::pin(main), runtime: paused_runtime(), terminate, keeps_scanning: is_service }
    }

    /// Runs the agent for at least [`SCAN_SECONDS`], and returns its result if it exits. A service is then suspended,
    /// and any other process is killed.
    pub(crate) fn run(&mut self, seconds: u64) -> Option<Result<(), AgentError>> {
        simulate(self.machine.clone());
        let was_running = self.process.is_some();
        let mut process = self.process.take().unwrap_or_else(|| self.start());
        let started_ms = self.machine.now_ms();
        let mut scanned_ms = started_ms;

        let mut result = None;
        for _ in 0..seconds.max(SCAN_SECONDS) {
            result = process.runtime.block_on(async {
                self.path.deliver_late_requests();
                timeout(Duration::from_secs(1), &mut process.main).await.ok()
            });
            self.pass(1_000);
            if result.is_some() {
                break;
            }
        }

        if process.keeps_scanning {
            assert_eq!(result, None, "the service has exited");
            scanned_ms = self.machine.now_ms() - SCAN_SECONDS * 1_000;
            self.process = Some(process);
        }
        // Around midnight, only the exact time of the last scan shows on which day a later gap must begin.
        let scanned_ms = scanned_ms.max(self.machine.scanned_ms.get());
        for log in &mut self.logs {
            log.note_look(Look { started_ms, scanned_ms, ended_ms: self.machine.now_ms(), was_running });
        }
        if self.first_delivery.is_none() && self.status("pending_bytes") == 0 {
            self.first_delivery = Some(day(self.machine.now_ms()));
        }
        result
    }

    /// Stops a service as SIGTERM does.
    pub(crate) fn terminate(&mut self) {
        let Some(process) = &mut self.process else { return };
        process.terminate.cancel();
        process.keeps_scanning = false;
        assert_eq!(self.run(12), Some(Ok(())));
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    /// Returns a number from `agent status`.
    pub(crate) fn status(&self, field: &str) -> u64 {
        let status = quartermaster_agent::status(&self.folder.path().join("state")).expect("the agent has run");
        json!(status)[field].as_u64().unwrap_or(0)
    }

    /// Returns the name and the day of each gate that is closed in the agent's file.
    pub(crate) fn closed_gates(&self) -> Vec<(String, u32)> {
        let text = std::fs::read_to_string(self.folder.path().join("gate.csv")).unwrap_or_default();
        let closed = text.lines().filter_map(|line| line.split_once(",closed,"));
        closed.map(|(name, until)| (name.to_owned(), day(until.parse::<u64>().expect("a time") * 1_000 - 1))).collect()
    }

    /// Returns the usage that the agent has had a chance to see.
    pub(crate) fn seen(&self) -> Vec<Usage> {
        self.logs.iter().flat_map(Log::seen).chain(&self.machine.shipper.borrow().seen).cloned().collect()
    }
}
