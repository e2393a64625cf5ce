//! A cluster with its hosts, and the random history that a seed gives them.

use std::collections::BTreeSet;
use std::sync::Arc;

use fastrand::Rng;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_replica::in_memory::SavedReplica;
use quartermaster_simulation::{Cluster, Fault};
use quartermaster_testkit::world::{DAY_MS, license};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::books::day;
use crate::host::{Host, SCAN_SECONDS, Setup, paused_runtime};
use crate::logs::INDEXERS;
use crate::shipper::TEAMS;
use crate::styles::Style;

/// The quota of each pool, which a busy day exceeds.
pub(crate) const QUOTA: u64 = 6_000;
/// Maximum time for which a cluster has run since the backup that is restored. Agents retain their reports that long.
const MAX_BACKUP_AGE_MS: u64 = 4 * DAY_MS;

pub(crate) struct Site {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) hosts: Vec<Host>,
    /// The slaves that the cluster has had at some time.
    known_slaves: BTreeSet<String>,
    /// Those of them that were removed, or were idle for long enough to expire.
    pub(crate) forgotten_slaves: BTreeSet<String>,
    /// True if an agent can have been left in doubt whether a report was counted.
    pub(crate) had_faults: bool,
    pub(crate) was_restored: bool,
    backup: Option<(u64, SavedReplica)>,
    random: Rng,
    runtime: Runtime,
    trace: Vec<String>,
}

impl Site {
    pub(crate) fn new(rules: Rules, seed: u64) -> Site {
        let cluster = Cluster::new(rules);
        cluster.run(Command::InstallLicense { license: Box::new(license("main", 100 * QUOTA)), replaced: None });
        cluster.create_user("agent", "reporter");
        Site {
            cluster,
            hosts: Vec::new(),
            known_slaves: BTreeSet::new(),
            forgotten_slaves: BTreeSet::new(),
            had_faults: false,
            was_restored: false,
            backup: None,
            random: Rng::with_seed(seed),
            runtime: paused_runtime(),
            trace: vec![format!("seed {seed}")],
        }
    }

    pub(crate) fn random(seed: u64) -> Site {
        let mut site = Site::new(NEWEST_RULES, seed);
        site.create_pool(INDEXERS, "idx*");
        for team in TEAMS {
            site.create_pool(team, &format!("{team}@*"));
        }

        for number in 0..site.random.u8(1..=2) {
            let random = &mut site.random;
            let (logs, has_counter) = match random.u8(..8) {
                0..4 => (vec![Style::random(random)], false),
                4 => (vec![Style::SPLUNK], false),
                5..7 => (Vec::new(), true),
                _ => (vec![Style::random(random), Style::SPLUNK], true),
            };
            let name = format!("host-{number}");
            let entry = if random.bool() { name.clone() } else { format!("{name}*") };
            let [has_gate, is_service, names_slave, has_one_address] = std::array::from_fn(|_| random.bool());

            site.create_pool(&name, &entry);
            site.add_host(Setup { name, logs, has_counter, has_gate, is_service, names_slave, has_one_address });
        }
        site
    }

    pub(crate) fn add_host(&mut self, setup: Setup) {
        self.note(&format!("{setup:?}"));
        self.hosts.push(Host::new(&self.cluster, setup, self.random.fork()));
    }

    pub(crate) fn create_pool(&self, name: &str, entry: &str) {
        self.ask("POST pools", json!({"name": name, "stack": "enterprise", "quota": QUOTA, "slaves": [entry]}));
    }

    pub(crate) fn ask(&self, line: &str, body: Value) -> Value {
        self.runtime.block_on(self.cluster.ask(line, body))
    }

    fn note(&mut self, what: &str) {
        let now_ms = self.cluster.now_ms();
        self.trace.push(format!("day {}, second {}: {what}", day(now_ms), now_ms % DAY_MS / 1_000));
    }

    /// Plays a random history, checks the invariants, and returns the trace.
    pub(crate) fn run(mut self) -> Vec<String> {
        let has_faults = self.random.u8(..4) > 0;
        if self.random.bool() {
            self.work();
        }

        for _ in 0..self.random.u8(3..10) {
            if self.backup.is_none() && self.cluster.is_up() && self.random.bool() {
                self.backup = Some((self.cluster.now_ms(), self.cluster.replica.save()));
                self.note("a backup is made");
            }
            for host in 0..self.hosts.len() {
                if has_faults {
                    self.disturb_path(host);
                }
                self.run_agent(host);
            }
            if has_faults {
                self.disturb_cluster();
            }
            self.work();
            if self.random.u8(..5) == 0 {
                self.forget_slaves();
            }
        }

        self.settle();
        self.reveal_private_logs();
        self.check_at_the_end();
        std::mem::take(&mut self.trace)
    }

    /// Lets the hosts write and rotate their logs for up to 30 days, during which no agent looks.
    fn work(&mut self) {
        let until_midnight = DAY_MS - self.cluster.now_ms() % DAY_MS;
        let ms = match self.random.u8(..12) {
            0..3 => self.random.u64(..5_000),
            3..5 => until_midnight.saturating_sub(self.random.u64(..10_000)),
            5..7 => self.random.u64(..DAY_MS),
            7..9 => self.random.u64(DAY_MS..4 * DAY_MS),
            9..11 => self.random.u64(4 * DAY_MS..10 * DAY_MS),
            _ => self.random.u64(10 * DAY_MS..=30 * DAY_MS),
        };

        let steps = self.random.u64(1..8);
        for _ in 0..steps {
            self.pass(ms / steps);
            for host in 0..self.hosts.len() {
                if self.random.u8(..4) > 0 {
                    let bytes = if self.random.u8(..50) == 0 { 70_000 } else { self.random.u64(64..3_000) };
                    self.hosts[host].write(bytes);
                    self.note(&format!("host {host} writes {bytes} bytes"));
                }
                if self.random.u8(..3) == 0 {
                    self.hosts[host].rotate();
                    self.note(&format!("host {host} rotates"));
                }
                self.disturb_files(host);
                if self.hosts[host].setup.has_counter && self.random.u8(..30) == 0 {
                    self.pass(5_000);
                    self.hosts[host].machine.shipper.borrow_mut().restart(self.cluster.now_ms());
                    self.note(&format!("host {host} restarts its shipper"));
                }
            }
        }
    }

    fn disturb_files(&mut self, host: usize) {
        if self.random.u8(..5) == 0 {
            self.hosts[host].unpack();
            self.note(&format!("host {host} unpacks an archive"));
        }

        let Some(log) = self.hosts[host].logs.iter().find(|log| log.style.changes_permissions) else { return };
        if self.random.u8(..6) == 0 {
            let is_private = !log.is_private();
            log.set_private(is_private);
            self.note(&format!("host {host} makes its log private: {is_private}"));
        }
    }

    /// Checks that a log which is still private is missing data when it grows, and then lets the agent read it.
    fn reveal_private_logs(&mut self) {
        for host in 0..self.hosts.len() {
            let Some(log) = self.hosts[host].logs.iter().position(|log| log.is_private()) else { continue };
            self.hosts[host].write(100);
            self.settle();
            let listed = self.missing_data(&self.hosts[host].setup.name);
            assert!(listed.iter().any(|reason| reason == "unreadable"), "the statement hides an unreadable log");

            self.hosts[host].logs[log].set_private(false);
            self.note(&format!("host {host} makes its log readable"));
            self.settle();
        }
    }

    /// Moves the clock. A running cluster sees every day, and first gets the requests that were under way.
    pub(crate) fn pass(&mut self, ms: u64) {
        let end_ms = self.cluster.now_ms() + ms;
        self.cluster.advance_to(end_ms.min(self.cluster.now_ms() + 20_000));
        for host in &self.hosts {
            self.runtime.block_on(async { host.path.deliver_late_requests() });
        }

        // Slaves expire at the end of a day, so a new one can be gone before any agent runs again.
        self.known_slaves.extend(self.cluster.state().slaves.values().map(|slave| slave.id.to_string()));
        while self.cluster.now_ms() < end_ms {
            self.cluster.advance_to(end_ms.min(self.cluster.now_ms() + DAY_MS));
        }
    }

    fn run_agent(&mut self, host: usize) {
        self.note_forgotten_slaves();
        let seconds = if self.random.u8(..8) == 0 { 70 } else { self.random.u64(SCAN_SECONDS..20) };
        let result = self.hosts[host].run(seconds).map(|result| result.is_ok());
        self.note(&format!("agent {host} ran for up to {seconds} s; success: {result:?}"));
        self.check_gates(host);

        let fate = self.random.usize(..3);
        match fate {
            0 => self.hosts[host].kill(),
            1 => self.hosts[host].terminate(),
            _ => {}
        }
        for sent in self.hosts[host].path.take_trace() {
            self.trace.push(format!("    {} {:?}", sent.line, sent.fault));
        }
        self.note(["killed", "terminated", "left alone"][fate]);

        if self.cluster.is_up() {
            self.backup.take_if(|(at_ms, _)| *at_ms + MAX_BACKUP_AGE_MS < self.cluster.now_ms());
        }
    }

    fn note_forgotten_slaves(&mut self) {
        let state = self.cluster.state();
        self.known_slaves.extend(state.slaves.values().map(|slave| slave.id.to_string()));
        for id in &self.known_slaves {
            let expires_before = self.cluster.now_ms() - 7 * DAY_MS + 600_000;
            if state.slaves.get(id).is_none_or(|slave| id.contains('@') && slave.last_report.0 < expires_before) {
                self.forgotten_slaves.insert(id.clone());
            }
        }
    }

    fn forget_slaves(&mut self) {
        if !self.cluster.is_up() {
            return;
        }
        let state = self.cluster.state();
        for slave in state.slaves.values().filter(|slave| slave.used.on(state.calendar.today) == 0) {
            self.cluster.run(Command::ForgetSlave { slave: slave.id.clone() });
            self.forgotten_slaves.insert(slave.id.to_string());
            self.note(&format!("slave {} is forgotten", slave.id));
        }
    }

    fn disturb_path(&mut self, host: usize) {
        self.had_faults = true;
        let lasting = match self.random.u8(..10) {
            0 => Some(Fault::random(&mut self.random)),
            1 => Some(Fault::Proxy { status: self.random.u16(502..=504), after_write: true }),
            _ => None,
        };
        self.hosts[host].path.set_lasting_faults([lasting; 3]);
        self.hosts[host].path.set_fault_percent([0, 0, 20, 60][self.random.usize(..4)]);
    }

    fn disturb_cluster(&mut self) {
        if self.random.u8(..3) == 0
            && let Some((_, backup)) = self.backup.take()
        {
            self.check_bills();
            self.cluster.restore(backup);
            self.was_restored = true;
            self.note("the backup is restored");
        } else if !self.cluster.is_up() && self.random.bool() {
            self.cluster.start();
            self.note("the cluster starts");
        } else if self.random.u8(..6) == 0 {
            self.cluster.stop();
            self.note("the cluster is down");
        }
    }

    /// Ends all faults, and lets every agent deliver what it has.
    pub(crate) fn settle(&mut self) {
        self.cluster.start();
        self.note("all faults end");
        self.note_forgotten_slaves();
        for host in &mut self.hosts {
            host.path.set_lasting_faults([None; 3]);
            host.path.set_fault_percent(0);
            if host.setup.is_service {
                let has_caught_up = (0..20).any(|_| host.run(10).is_none() && host.status("pending_bytes") == 0);
                assert!(has_caught_up, "the service does not deliver its backlog");
            }

            host.kill();
            host.setup.is_service = false;
            assert_eq!(host.run(60), Some(Ok(())));
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.trace.join("\n"));
        }
    }
}
