//! Simulates a fleet whose machines are cloned, renamed and rebuilt.
//!
//! Each machine knows the id that the manual promises it, and books its bytes to that id's pool. The bills must match
//! these books, apart from the overlaps that the statement names. If a pool names a machine but does not get its usage,
//! `status` must say so.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use fastrand::Rng;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use quartermaster_testkit::for_each_seed;
use quartermaster_testkit::world::{DAY_MS, START};
use quartermaster_types::api::Timestamp;
use serde_json::{Value, json};

use crate::books::day;
use crate::host::{Host, Setup};
use crate::site::Site;
use crate::styles::Style;

const DEFAULT_POOL: &str = "auto_generated_pool_enterprise";
/// The only name that a pool lists exactly.
const LISTED_HOST: &str = "lab";

fn pool_of(name: &str) -> &'static str {
    match name.split('-').next() {
        Some("web") => "web",
        Some("shop") => "shop",
        _ if name == LISTED_HOST => "lab",
        _ => DEFAULT_POOL,
    }
}

#[derive(Debug, Clone)]
struct Machine {
    name: String,
    id: String,
    /// False if an operator has set `slave`, or an older version has chosen the id.
    is_named_after_host: bool,
    has_gate: bool,
    /// True if a copy of its state may use the same sequence numbers.
    has_twin: bool,
    unmeasured_bytes: u64,
}

impl Machine {
    fn belongs_elsewhere(&self) -> bool {
        ![DEFAULT_POOL, pool_of(&self.id)].contains(&pool_of(&self.name))
    }

    fn may_follow(&self) -> bool {
        self.belongs_elsewhere() && self.is_named_after_host && !self.has_gate && self.id != LISTED_HOST
    }
}

struct Fleet {
    site: Site,
    /// The machine of each of the site's hosts.
    machines: Vec<Machine>,
    /// Bytes by pool.
    books: BTreeMap<String, u64>,
    names: u32,
    random: Rng,
}

impl Fleet {
    fn new(rules: Rules, seed: u64) -> Fleet {
        let site = Site::new(rules, seed);
        for (pool, entry) in [("web", "web-*"), ("shop", "shop-*"), ("lab", LISTED_HOST)] {
            site.create_pool(pool, entry);
        }
        Fleet { site, machines: Vec::new(), books: BTreeMap::new(), names: 0, random: Rng::with_seed(seed) }
    }

    fn fresh_name(&mut self) -> String {
        self.names += 1;
        format!("{}-{}", ["web", "shop", "other"][self.random.usize(..3)], self.names)
    }

    fn host(&mut self, index: usize) -> &mut Host {
        &mut self.site.hosts[index]
    }

    fn state_dir(&self, index: usize) -> PathBuf {
        self.site.hosts[index].folder.path().join("state")
    }

    fn add(&mut self, machine: Machine) -> usize {
        let Machine { name, has_gate, .. } = machine.clone();
        let is_service = self.random.bool();
        self.site.add_host(Setup { name, logs: vec![Style::PLAIN], has_gate, is_service, ..Setup::default() });
        self.machines.push(machine);
        self.machines.len() - 1
    }

    fn install(&mut self, name: &str, has_gate: bool) {
        let name = name.to_owned();
        let machine = Machine {
            id: name.clone(),
            name,
            is_named_after_host: true,
            has_gate,
            has_twin: false,
            unmeasured_bytes: 0,
        };
        let index = self.add(machine);
        self.run(index);
    }

    /// Starts a machine from an image of another one, whose logs were emptied.
    fn clone_as(&mut self, original: usize, name: &str) {
        self.run(original);
        self.machines[original].has_twin = true;
        let index = self.add(Machine { name: name.to_owned(), ..self.machines[original].clone() });
        self.host(index).settings["slave"] = self.site.hosts[original].settings["slave"].clone();

        fs::create_dir(self.state_dir(index)).expect("a directory");
        for entry in fs::read_dir(self.state_dir(original)).expect("the agent has run") {
            let entry = entry.expect("a file");
            fs::copy(entry.path(), self.state_dir(index).join(entry.file_name())).expect("a copy");
        }
        self.run(index);
    }

    fn rename(&mut self, index: usize, name: &str) {
        self.host(index).settings["host"] = json!(name);
        name.clone_into(&mut self.machines[index].name);
    }

    /// Sets `slave` to the machine's name, as `status` advises.
    fn configure_slave(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        machine.id = machine.name.clone();
        machine.is_named_after_host = false;
        self.site.hosts[index].settings["slave"] = json!(machine.name);
        self.run(index);
    }

    fn lose_state(&mut self, index: usize) {
        self.write(index, 500);
        self.run(index);
        // Under another id, the cluster cannot know that the content has been counted.
        if self.machines[index].id == self.machines[index].name {
            fs::remove_dir_all(self.state_dir(index)).expect("the agent has run");
            self.run(index);
        }
    }

    fn write(&mut self, index: usize, bytes: u64) {
        self.host(index).write(bytes);
        self.machines[index].unmeasured_bytes += bytes;
    }

    /// Runs the agent until the cluster has everything.
    fn run(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        if machine.may_follow() {
            machine.id = machine.name.clone();
            machine.has_twin = false;
        }
        self.book(index);

        let host = self.host(index);
        if host.setup.is_service {
            host.run(10);
            host.terminate();
        } else {
            assert_eq!(host.run(60), Some(Ok(())));
        }
        assert_eq!(host.status("pending_bytes"), 0);
    }

    /// Lets the agent measure while the cluster is down. Its reports keep their id, whatever happens later.
    fn run_offline(&mut self, index: usize) {
        self.book(index);
        self.site.cluster.stop();
        self.host(index).run(15);
        self.host(index).kill();
        self.site.cluster.start();
    }

    fn book(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        let bytes = std::mem::take(&mut machine.unmeasured_bytes);
        if bytes > 0 {
            *self.books.entry(pool_of(&machine.id).to_owned()).or_default() += bytes;
        }
    }

    fn step(&mut self) {
        let index = self.random.usize(..self.machines.len());
        let name = self.fresh_name();
        let bytes = self.random.u64(200..3_000);
        self.write(index, bytes);
        match self.random.u8(..12) {
            0..3 => self.rename(index, &name),
            3..5 => self.clone_as(index, &name),
            5 => self.configure_slave(index),
            6 => self.lose_state(index),
            7 if !self.machines[index].has_twin => self.run_offline(index),
            8 => self.site.pass(self.random.u64(..2 * DAY_MS)),
            _ => self.run(index),
        }
    }

    fn statement(&self) -> Value {
        self.site.ask(&format!("GET statement?from={}", Timestamp::from_millis(START).0.date_naive()), Value::Null)
    }

    fn attention(&self, kind: &str) -> Vec<String> {
        let response = self.site.ask("GET attention", Value::Null);
        let items = response["items"].as_array().expect("a list").iter().filter(|item| item["kind"] == kind);
        items.map(|item| item["text"].as_str().expect("a text").to_owned()).collect()
    }

    fn billed(&self) -> BTreeMap<String, u64> {
        self.site.bills().into_iter().map(|(pool, days)| (pool, days.values().sum())).collect()
    }

    fn check(&mut self) {
        for index in 0..self.machines.len() {
            self.run(index);
        }

        let statement = self.statement();
        let mut expected = self.books.clone();
        for overlap in statement["possible_overlaps"].as_array().into_iter().flatten() {
            let pool = overlap["pool"].as_str().expect("a pool").to_owned();
            *expected.entry(pool).or_default() += overlap["bytes"].as_u64().expect("a number");
        }
        assert_eq!(self.billed(), expected, "the bills differ from the books: {:#?}", self.machines);
        assert_eq!(statement["missing_data"], Value::Null, "a healthy fleet lacks data");

        let warnings = self.attention("host_name_mismatch");
        let is_shortened = warnings.iter().any(|text| text.starts_with("more "));
        for machine in &self.machines {
            let is_named = warnings.iter().any(|text| text.contains(&format!("the host {},", machine.name)));
            assert!(is_named == machine.belongs_elsewhere() || is_shortened, "{machine:?}: {warnings:?}");
        }
    }
}

#[test]
fn pools_get_the_usage_of_cloned_and_renamed_hosts_or_status_says_why_not() {
    for_each_seed("--test hosts", 0..25, |seed| {
        let mut fleet = Fleet::new(NEWEST_RULES, seed);
        let name = if fleet.random.u8(..4) == 0 { LISTED_HOST.to_owned() } else { fleet.fresh_name() };
        let has_gate = fleet.random.u8(..5) == 0;
        fleet.install(&name, has_gate);
        for _ in 0..fleet.random.u8(4..12) {
            fleet.step();
        }
        fleet.check();
    });
}

#[test]
fn clones_of_a_template_are_billed_to_their_teams() {
    for rules in [OLDEST_SERVED_RULES, NEWEST_RULES] {
        let mut fleet = Fleet::new(rules, 0);
        fleet.install("template", false);
        fleet.write(0, 100);
        for (index, name) in (1..).zip(["web-1", "web-2", "shop-1"]) {
            fleet.clone_as(0, name);
            fleet.write(index, 1_000);
        }

        fleet.check();
        let expected = [(DEFAULT_POOL, 100), ("shop", 1_000), ("web", 2_000)];
        assert_eq!(fleet.billed(), expected.map(|(pool, bytes)| (pool.to_owned(), bytes)).into());
    }
}

#[test]
fn an_id_from_an_older_version_is_kept_until_an_operator_changes_it() {
    let mut fleet = Fleet::new(NEWEST_RULES, 0);
    fleet.install("web-1", false);
    fs::remove_file(fleet.state_dir(0).join("identity")).unwrap();
    fleet.machines[0].is_named_after_host = false;

    fleet.rename(0, "shop-1");
    fleet.write(0, 300);
    fleet.check();
    assert_eq!(
        fleet.attention("host_name_mismatch"),
        ["pool shop matches the host shop-1, but gets none of its usage: it reports as slave web-1"]
    );

    fleet.write(0, 700);
    fleet.configure_slave(0);
    fleet.site.pass(2 * DAY_MS);
    fleet.check();
    assert_eq!(fleet.billed(), [("shop".to_owned(), 700), ("web".to_owned(), 300)].into());
}

#[test]
fn a_renamed_host_with_a_gate_lacks_data_only_once_its_agent_stops() {
    let mut fleet = Fleet::new(NEWEST_RULES, 0);
    fleet.install("web-1", true);
    for name in ["web-2", "web-3"] {
        fleet.rename(0, name);
        fleet.write(0, 100);
        fleet.run(0);
    }
    fleet.site.pass(2 * DAY_MS);
    fleet.check();

    fleet.site.pass(2 * DAY_MS);
    let missing = fleet.statement()["missing_data"].to_string();
    assert_eq!(["web-1", "web-2"].map(|name| missing.contains(name)), [true, false], "{missing}");
}

#[test]
fn the_former_slave_of_a_host_with_a_gate_lacks_no_data() {
    let mut fleet = Fleet::new(NEWEST_RULES, 0);
    fleet.install("web-1", true);
    fleet.rename(0, "shop-1");
    fleet.write(0, 100);
    fleet.configure_slave(0);
    fleet.site.pass(2 * DAY_MS);
    fleet.check();
}

#[test]
fn a_rebuilt_host_with_new_logs_has_no_overlap() {
    let mut fleet = Fleet::new(NEWEST_RULES, 0);
    fleet.install("web-1", false);
    fleet.write(0, 500);
    fleet.run(0);

    fleet.site.pass(60_000);
    let rebuilt = fleet.add(fleet.machines[0].clone());
    fleet.write(rebuilt, 700);
    fleet.run(rebuilt);
    fleet.check();
    assert_eq!(fleet.billed()["web"], 1_200);
}

#[test]
fn a_move_takes_effect_on_its_day_while_the_agent_is_stopped() {
    for rules in [OLDEST_SERVED_RULES, NEWEST_RULES] {
        let mut fleet = Fleet::new(rules, 0);
        fleet.install("web-1", false);
        fleet.write(0, 100);
        fleet.run(0);

        fleet.site.pass(2 * DAY_MS);
        fleet.site.ask("POST pools/shop/slaves", json!({"slaves": ["web-1"]}));
        fleet.site.pass(6 * DAY_MS);
        fleet.write(0, 8_000);
        fleet.run(0);

        let days: Vec<u32> = fleet.site.bills()["shop"].keys().copied().collect();
        assert_eq!(days, Vec::from_iter(day(START) + 2..=day(START) + 8));
    }
}

#[test]
fn an_idle_host_with_a_daily_timer_lacks_no_data() {
    let mut fleet = Fleet::new(NEWEST_RULES, 0);
    fleet.install("web-1", false);
    fleet.host(0).setup.is_service = false;
    fleet.write(0, 100);
    for _ in 0..4 {
        fleet.run(0);
        fleet.site.pass(DAY_MS);
        assert_eq!(fleet.attention("missing_data"), [""; 0]);
    }

    fleet.site.pass(DAY_MS);
    assert_eq!(fleet.statement()["missing_data"][0]["reason"], "silent");
    fleet.check();
}
