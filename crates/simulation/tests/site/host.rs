//! A host with one input and the real agent, which has its default settings and is suspended between two steps.

use std::fs;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_agent::machine::{Machine as _, simulate};
use quartermaster_agent::{Agent, AgentError, AgentSettings};
use quartermaster_client::{Client, ClientError};
use quartermaster_simulation::{Cluster, Path};
use quartermaster_types::api::Timestamp;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{advance, timeout};
use tokio_util::sync::CancellationToken;

use crate::machine::{METRIC, SimulatedMachine};

/// The usage of a host in one step.
const BYTES: u64 = 100;
/// The number of rotated usage logs that Splunk keeps.
const KEPT_LOGS: u32 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Input {
    File,
    Counter,
    UsageLog,
}

struct Service {
    main: Pin<Box<dyn Future<Output = Result<(), AgentError>>>>,
    terminate: CancellationToken,
}

pub(crate) struct Host {
    input: Input,
    pub(crate) machine: Rc<SimulatedMachine>,
    pub(crate) settings: Value,
    pub(crate) path: Arc<Path>,
    /// False while the host is off or idle.
    pub(crate) is_logging: bool,
    pub(crate) written_bytes: u64,
    service: Option<Service>,
    runtime: Runtime,
    token: String,
    folder: TempDir,
}

impl Host {
    pub(crate) fn new(cluster: &Arc<Cluster>, name: &str, input: Input) -> Host {
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a directory");
        let log = folder.path().join("app.log");
        let mut settings = match input {
            Input::File => json!({"watch": [{"path": log}]}),
            Input::UsageLog => json!({"watch": [{"path": log, "format": "splunk_license_usage"}]}),
            Input::Counter => {
                json!({"counter": [{"url": "http://127.0.0.1:1/metrics", "metric": METRIC, "slave_label": "team"}]})
            }
        };
        settings["state_dir"] = json!(folder.path().join("state"));
        settings["host"] = json!(name);

        let (seed, token) = cluster.create_token("agent");
        let machine = Rc::new(SimulatedMachine::new(cluster, seed));
        machine.append(&log, "");
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
        let path = Path::new(cluster, seed);
        path.announce_addresses();
        Host {
            input,
            machine,
            settings,
            path,
            is_logging: true,
            written_bytes: 0,
            service: None,
            runtime,
            token,
            folder,
        }
    }

    pub(crate) fn log(&self, rotation: u32) -> PathBuf {
        self.folder.path().join(if rotation == 0 { "app.log".to_owned() } else { format!("app.log.{rotation}") })
    }

    /// Adds usage to the input. Only a usage log names the indexer.
    pub(crate) fn write(&mut self, indexer: &str) {
        let now_ms = self.machine.now_ms();
        self.written_bytes += BYTES;
        match self.input {
            Input::File => self.machine.append(&self.log(0), &format!("{now_ms:099}\n")),
            Input::Counter => self.machine.shipper.borrow_mut().bytes += BYTES,
            Input::UsageLog => {
                let time = Timestamp::from_millis(now_ms).0.format("%m-%d-%Y %H:%M:%S%.3f %z");
                let line = format!("{time} INFO  LicenseUsage - type=Usage idx=\"main\" i=\"{indexer}\" b={BYTES}\n");
                self.machine.append(&self.log(0), &line);
            }
        }
    }

    pub(crate) fn rotate(&self) {
        for rotation in (0..KEPT_LOGS).rev().filter(|rotation| self.log(*rotation).exists()) {
            fs::rename(self.log(rotation), self.log(rotation + 1)).expect("the log exists");
        }
        self.machine.append(&self.log(0), "");
    }

    fn open_agent(&self) -> Agent<impl Fn() -> Result<Client, ClientError> + use<>> {
        simulate(self.machine.clone());
        let settings: AgentSettings = serde_json::from_value(self.settings.clone()).expect("the keys are known");
        let path = self.path.clone();
        let token = self.token.clone();
        let connect = move || Ok(path.client(3, &token));
        Agent::open(settings.decide().expect("the settings are valid"), connect).expect("the agent starts")
    }

    /// Runs `agent --once`, and returns true if it succeeds.
    pub(crate) fn run_once(&self) -> bool {
        self.runtime.block_on(Box::pin(self.open_agent().once())).is_ok()
    }

    pub(crate) fn start_agent(&mut self) {
        let agent = self.open_agent();
        let terminate = CancellationToken::new();
        let stop = terminate.clone().cancelled_owned();
        self.service = Some(Service { main: Box::pin(async move { Box::pin(agent.run(stop)).await }), terminate });
        self.resume_after(0);
    }

    /// Lets a running agent do everything that has become due in this time.
    pub(crate) fn resume_after(&mut self, ms: u64) {
        let Some(service) = &mut self.service else { return };
        simulate(self.machine.clone());
        self.runtime.block_on(async {
            advance(Duration::from_millis(ms)).await;
            timeout(Duration::from_secs(2), &mut service.main).await.expect_err("the service has exited");
        });
    }

    /// Stops the agent as SIGTERM does.
    pub(crate) fn stop_agent(&mut self) {
        let service = self.service.take().expect("the agent is running");
        simulate(self.machine.clone());
        service.terminate.cancel();
        assert_eq!(self.runtime.block_on(service.main), Ok(()));
    }

    /// The shipper stops before the agent, whose last scrape therefore fails.
    pub(crate) fn shut_down(&mut self) {
        self.is_logging = false;
        self.machine.shipper.borrow_mut().is_reachable = false;
        self.stop_agent();
    }

    /// The agent starts before the shipper, so its first scrape fails too.
    pub(crate) fn boot(&mut self) {
        self.machine.booted_ms.set(self.machine.now_ms());
        self.start_agent();
        self.machine.restart_shipper();
        self.is_logging = true;
    }
}
