//! The cluster with its hosts, and what it tells the operator.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quartermaster_core::domain::cluster::backup::{Backup, BackupCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_simulation::Cluster;
use quartermaster_testkit::world::{DAY_MS, START, license, seats, system};
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};

use crate::host::{Host, Input};
use crate::prometheus::Prometheus;

pub(crate) const HOUR_MS: u64 = 3_600_000;
/// The first day that the cluster has seen from its beginning.
const FIRST_DAY: Day = Day((START / DAY_MS) as u32 + 1);
const GB: u64 = 1 << 30;

pub(crate) struct Site {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) hosts: BTreeMap<String, Host>,
    pub(crate) runtime: Runtime,
    pub(crate) prometheus: Prometheus,
    /// What is being simulated, for messages.
    pub(crate) phase: &'static str,
    /// The first failure of each check in each phase. The simulation continues, so that one run shows all of them.
    pub(crate) failures: BTreeMap<(&'static str, &'static str), String>,
}

impl Site {
    pub(crate) fn new() -> Site {
        let cluster = Cluster::new(NEWEST_RULES);
        let renewed = Moment(START + 33 * DAY_MS);
        for license in [
            License { expires: renewed, ..license("This year", 100 * GB) },
            License { starts: renewed, expires: renewed.plus_ms(365 * DAY_MS), ..license("Next year", 100 * GB) },
            seats("Review", "review", 1, 4),
        ] {
            cluster.run(Command::InstallLicense { license: Box::new(license), replaced: None });
        }
        cluster.create_user("agent", "reporter");

        let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
        let prometheus = Prometheus::new(&cluster);
        let site = Site { cluster, hosts: BTreeMap::new(), runtime, prometheus, phase: "", failures: BTreeMap::new() };
        for pool in ["web", "shop", "idx"] {
            let slaves = [format!("{pool}*")];
            site.ask("POST pools", json!({"name": pool, "stack": "enterprise", "quota": GB, "slaves": slaves}));
        }
        site.ask("PATCH seats/review", json!({"lease_ms": 12 * HOUR_MS}));
        site.back_up();
        site
    }

    pub(crate) fn ask(&self, line: &str, body: Value) -> Value {
        self.runtime.block_on(self.cluster.ask(line, body))
    }

    pub(crate) fn add_host(&mut self, name: &str, input: Input) -> &mut Host {
        self.hosts.entry(name.to_owned()).or_insert(Host::new(&self.cluster, name, input))
    }

    pub(crate) fn host(&mut self, name: &str) -> &mut Host {
        self.hosts.get_mut(name).expect("the host exists")
    }

    pub(crate) fn back_up(&self) {
        self.end_backup(1, "");
    }

    pub(crate) fn end_backup(&self, node: u64, error: &str) {
        let now = Moment(self.cluster.now_ms());
        let seq = self.cluster.state().heads.seq;
        let backup = Backup { node, began: now, ended: now, seq, bytes: 1, error: error.into(), scheduled: false };
        self.cluster.replica.submit(system(), None, Command::Backup(BackupCommand::End(backup)));
    }

    /// Moves the clock, and lets the hosts log and report. The daily jobs run in the first step of a day.
    pub(crate) fn step(&mut self, ms: u64) {
        let end_ms = self.cluster.now_ms() + ms;
        self.cluster.advance_to(end_ms - 10_000);
        for host in self.hosts.values_mut().filter(|host| host.is_logging) {
            host.write("idx-busy");
        }

        self.cluster.advance_to(end_ms);
        for host in self.hosts.values_mut() {
            host.resume_after(ms);
        }
        if end_ms % DAY_MS < ms {
            self.back_up();
            assert!(self.host("web-timer").run_once());
            self.host("master").rotate();
        }
    }

    /// Lets this many hours pass without looking at the site.
    pub(crate) fn pass(&mut self, hours: u64) {
        for _ in 0..hours.div_ceil(6) {
            self.step(hours * HOUR_MS / hours.div_ceil(6));
        }
    }

    pub(crate) fn scrape(&mut self) {
        self.runtime.block_on(self.prometheus.scrape(self.cluster.now_ms()));
    }

    pub(crate) fn expect(&mut self, check: &'static str, holds: bool, found: impl std::fmt::Debug) {
        if !holds {
            let hour = (self.cluster.now_ms() - START) / HOUR_MS;
            self.failures.entry((self.phase, check)).or_insert_with(|| format!("hour {hour}: {found:?}"));
        }
    }

    pub(crate) fn expect_alerts(&mut self, states: &str, expected: &[&str]) {
        let difference = self.prometheus.check(states, expected);
        self.expect("alerts", difference.is_none(), difference);
    }

    /// Scrapes for long enough that every alert about a fault can fire, and compares those that do.
    pub(crate) fn expect_firing(&mut self, expected: &[&str]) {
        for _ in 0..10 {
            self.step(5 * 60_000);
            self.scrape();
        }
        self.expect_alerts("firing", expected);
    }

    fn attention(&self) -> Vec<Value> {
        self.ask("GET attention", Value::Null)["items"].as_array().expect("a list").clone()
    }

    pub(crate) fn expect_status_to_name(&mut self, object: &str) {
        let texts: Vec<String> = self.attention().iter().map(|item| item["text"].to_string()).collect();
        self.expect("status names the object", texts.iter().any(|text| text.contains(object)), texts);
    }

    pub(crate) fn expect_no_warning(&mut self) {
        let mut items = self.attention();
        items.retain(|item| item["severity"] != json!(quartermaster_types::api::Severity::Info));
        self.expect("status has no warning", items.is_empty(), items);
    }

    /// Returns the statement of the days that no longer accept reports.
    pub(crate) fn final_statement(&self) -> Value {
        let last_day = self.cluster.state().calendar.oldest().back(1);
        self.ask(&format!("GET statement?from={FIRST_DAY}&to={last_day}"), Value::Null)
    }

    fn missing_data(&self) -> Vec<Value> {
        let statement = self.ask(&format!("GET statement?from={FIRST_DAY}"), Value::Null);
        statement["missing_data"].as_array().cloned().unwrap_or_default()
    }

    /// Compares the statement's entries, each a slave, its pool and a reason, and checks the verdict.
    pub(crate) fn expect_missing(&mut self, expected: &[&str]) {
        let result = if expected.iter().all(|line| line.ends_with("silent")) { "enough" } else { "unknown" };
        self.expect_missing_with_verdict(expected, result);
    }

    pub(crate) fn expect_missing_with_verdict(&mut self, expected: &[&str], result: &str) {
        let line = |entry: &Value| ["slave", "pool", "reason"].map(|key| entry[key].as_str().unwrap_or("-")).join(" ");
        let mut found: BTreeSet<String> = self.missing_data().iter().map(line).collect();
        found.retain(|line| {
            !((line.starts_with("web-office") || line.starts_with("web-retired")) && line.ends_with("silent"))
        });
        self.expect("missing data", found.iter().eq(expected), found);

        let renewals = self.ask(&format!("GET renewals?from={FIRST_DAY}"), Value::Null);
        let verdict = &renewals["stacks"][0]["verdict"];
        let mut slaves = expected.iter().filter_map(|line| line.split(' ').next());
        let names_all = slaves.all(|slave| verdict["reason"].to_string().contains(slave));
        self.expect("verdict", verdict["result"] == result && names_all, verdict);
    }

    /// Accepts the loss on each day of each gap, as `usage adjust --add 0B` does.
    pub(crate) fn settle_gaps(&self) {
        for gap in self.missing_data().iter().filter(|entry| entry["reason"] == "gap") {
            let request = json!({"day": gap["from"], "to": gap["to"], "pool": gap["pool"], "bytes": 0, "settle": true});
            self.runtime.block_on(self.cluster.ask_with_reason("PUT usage/adjustments", request, Some("lost")));
        }
    }

    /// Checks that all signs of a fault are gone.
    pub(crate) fn expect_recovery(&mut self) {
        self.expect_firing(&[]);
        self.expect_no_warning();
        self.expect_missing(&[]);
    }
}
