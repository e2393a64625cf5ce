//! Follows "Mirror a Splunk license master", and then leaves the site alone for twelve weeks while Splunk changes.
//!
//! Splunk's usage log is the ledger that the cluster must equal. Each day happens a few minutes before its midnight.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::process::Stdio;
use std::sync::Arc;

use jiff::ToSpan as _;
use jiff::civil::{Date, date};
use parking_lot::Mutex;
use quartermaster_system::zone::zone_or_utc;
use quartermaster_testkit::{MockServer, Output, Process, require, unix_seconds, wait_for};
use serde_json::{Value, json};

use super::procedures::{block, shell};
use crate::harness::splunk_manager::{GB, Health, Indexer, Manager, changed, fixed_sourcetype_license, license};
use crate::harness::{Cluster, DEFAULT_POOL, vendor_client};

const PAGE: &str = "docs/guides/splunk.md";
const ZONE: &str = "Europe/Berlin";
/// Summer time begins during the twelve weeks.
const FIRST_DAY: Date = date(2029, 2, 1);

/// Returns a time on a day of the story, in seconds.
fn second(day: i64, hour: i8, minute: i8) -> i64 {
    let time = (FIRST_DAY + day.days()).at(hour, minute, 0, 0);
    zone_or_utc(ZONE).to_timestamp(time).expect("a valid time").as_second()
}

/// Makes the change that Splunk's administrator makes at noon of a day. Returns a pool that is gone, and its successor.
fn change(splunk: &mut Manager, day: i64) -> Option<[&'static str; 2]> {
    let remove = |splunk: &mut Manager, label: &str| splunk.licenses.retain(|license| license["label"] != label);
    match day {
        5 => {
            splunk.pools.insert("Lab", Some(10));
            splunk.indexers[0].pool = "Lab";
        }
        10 => _ = splunk.pools.insert("shop", Some(15)),
        14 => splunk.licenses.push(changed(license("Growth", 50), &json!({"expiration_time": second(62, 6, 0)}))),
        18 => return Some(["web", "online"]),
        25 => splunk.indexers[2] = Indexer { label: "idx-2".to_owned(), ..Indexer::new(52, "shop") },
        30 => {
            remove(splunk, "Main");
            splunk.licenses.push(license("Exchanged", 100));
        }
        35 => splunk.health = Health::Down,
        // This pool is too small for one day, so Splunk counts a warning too.
        42 => _ = splunk.pools.insert("Lab", Some(5)),
        43 => _ = splunk.pools.insert("Lab", Some(10)),
        47 => return Some(["shop", "store"]),
        52 => splunk.health = Health::Reinstalled,
        37 | 54 => splunk.health = Health::Up,
        58 => return Some(["Lab", DEFAULT_POOL]),
        60 => splunk.licenses.push(changed(license("Renewal", 50), &json!({"creation_time": second(62, 6, 0)}))),
        70 => remove(splunk, "Growth"),
        76 => remove(splunk, "Renewal"),
        _ => {}
    }
    None
}

struct Site {
    cluster: Cluster,
    splunk: Arc<Mutex<Manager>>,
    server: MockServer,
    clock_offset: String,
    /// The bytes in the log, by day and pool.
    ledger: BTreeMap<i64, BTreeMap<&'static str, u64>>,
}

impl Site {
    /// Starts Splunk, and a cluster that was formed three days before the first.
    fn start() -> Site {
        let mut splunk = Manager::new(ZONE);
        splunk.licenses.push(fixed_sourcetype_license());
        splunk.pools.extend([("web", Some(40)), ("shop", Some(20))]);
        splunk.indexers =
            (0..12).map(|number| Indexer::new(number, [DEFAULT_POOL, "web", "shop"][number % 3])).collect();
        let (splunk, server) = splunk.serve();

        let clock_offset = format!("{:+}", second(-3, 1, 0) - unix_seconds().cast_signed());
        let mut cluster = Cluster::empty();
        let node = cluster.new_node("n1");
        let init =
            format!("cluster init --name eu-1 --operator-dir operator --zone {ZONE} --admin-password-file password");
        cluster.anonymous(&init).args(node.setup_flags()).clock_offset(&clock_offset).run().succeeds();
        cluster.nodes.push(node);
        cluster.set_clock_offset(&clock_offset);
        cluster.restart(0);

        let mut site = Site { cluster, splunk, server, clock_offset, ledger: BTreeMap::new() };
        let login = "quartermaster login --addr https://n1.example:8089 --user admin --password-file password";
        site.run(&format!("echo secret > splunk.token; {login}; quartermaster token create --out test.token"))
            .succeeds();
        site.cluster.token = fs::read_to_string(site.cluster.path("test.token")).unwrap().trim().to_owned();
        site.begin(0);
        site
    }

    /// Moves all clocks to the end of a day.
    fn begin(&mut self, day: i64) {
        let offset = second(day, 23, 51) - unix_seconds().cast_signed();
        self.splunk.lock().clock_offset = offset;
        self.splunk.lock().used.clear();
        self.clock_offset = format!("{offset:+}");
        self.cluster.set_clock_offset(&self.clock_offset);

        wait_for("the cluster begins the day", || {
            let view = self.cluster.view(0);
            if view["day"] == (FIRST_DAY + day.days()).to_string() { Ok(()) } else { Err(view["time"].to_string()) }
        });
    }

    fn localize(&self, text: &str) -> String {
        let text = text.replace(r#", "https://n2.example:8089", "https://n3.example:8089""#, "");
        text.replace("https://n1.example:8089", &self.cluster.nodes[0].url())
            .replace("https://splunk.example:8089", &self.server.url)
            .replace("certificate_sha256 = \"3A:C1:…\"", "")
            .replace("ca = \"/etc/quartermaster/ca.pem\"", "")
            .replace("/etc/quartermaster/", "")
            .replace("/opt/splunk/var/log/splunk/", "")
    }

    fn run(&self, script: &str) -> Output {
        shell(&self.cluster, &self.localize(script)).env("TZ", ZONE).clock_offset(&self.clock_offset).run()
    }

    fn follow(&self, words: &str) -> Output {
        let output = self.run(&block(PAGE, words));
        output.succeeds();
        output
    }

    /// Writes the configuration of the mirror or the reporter, which run on different hosts.
    fn configure(&self, agent: &str, words: &str) {
        let config = self.localize(&block(PAGE, words)).replace("/var/lib/quartermaster-agent", agent);
        fs::write(self.cluster.path(&format!("{agent}.toml")), config).unwrap();
    }

    fn run_agent(&self, agent: &str) -> Output {
        self.cluster.anonymous(&format!("agent --config {agent}.toml --once")).clock_offset(&self.clock_offset).run()
    }

    /// Logs half a day's usage of every indexer.
    fn log(&mut self, day: i64, hour: i8) {
        let mut log = File::options().create(true).append(true).open(self.cluster.path("license_usage.log")).unwrap();
        let time = jiff::Timestamp::from_second(second(day, hour, 0)).unwrap().strftime("%m-%d-%Y %H:%M:%S%.3f +0000");
        let mut splunk = self.splunk.lock();
        for (Indexer { guid, pool, .. }, number) in splunk.indexers.clone().into_iter().zip(0..) {
            let bytes = if number % 3 == 2 { 3 * GB / 2 } else { 15 * GB / 4 } - 1_000 * number - day.unsigned_abs();
            let series = format!(r#"s="/var/log/a" st="app" h="h{number}" o="" idx="main" i="{guid}" pool="{pool}""#);
            writeln!(log, "{time} INFO  LicenseUsage - type=Usage {series} b={bytes} poolsz=53687091200").unwrap();

            *splunk.used.entry(pool).or_default() += bytes;
            *self.ledger.entry(day).or_default().entry(pool).or_default() += bytes;
        }
    }

    /// Lives through a day. Returns the pools whose quotas differ from Splunk's until midnight, with those quotas.
    fn live(&mut self, day: i64) -> BTreeMap<&'static str, u64> {
        self.begin(day);
        if day % 7 == 0 {
            fs::rename(self.cluster.path("license_usage.log"), self.cluster.path("license_usage.log.1")).unwrap();
        }

        self.log(day, 9);
        let mut quotas = BTreeMap::new();
        if [5, 18, 25, 47, 58].contains(&day) {
            // Indexers move today, so the morning's usage must arrive before that.
            self.run_agent("mirror").succeeds();
            self.run_agent("reporter").succeeds();
        }
        let gone = change(&mut self.splunk.lock(), day);
        if let Some([old, new]) = gone {
            let mut splunk = self.splunk.lock();
            splunk.replace_pool(old, new);
            quotas.insert(old, splunk.used[old]);
            quotas.extend(splunk.pools[new].map(|gb| (new, gb * GB - splunk.used[old])));
        }
        self.log(day, 15);

        let mirrored = self.run_agent("mirror");
        assert_eq!(mirrored.is_success(), self.splunk.lock().health == Health::Up, "day {day}: {}", mirrored.text());
        self.run_agent("reporter").succeeds();
        quotas
    }

    /// Compares what Splunk's SDK reads from the cluster with the server.
    fn compare(&self, sdk: &mut Process, day: i64, own_quotas: &BTreeMap<&str, u64>) {
        sdk.write_line("read");
        let served: Value = serde_json::from_str(&sdk.read_line()).unwrap();
        let splunk = self.splunk.lock();
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_lowercase);

        let terms =
            |license: &Value| ["label", "quota", "stack_id", "expiration_time"].map(|field| text(&license[field]));
        let paid =
            served["licenses"].as_object().unwrap().values().filter(|license| license["group_id"] == "Enterprise");
        let expected = BTreeSet::from_iter(splunk.licenses.iter().map(terms));
        assert_eq!(BTreeSet::from_iter(paid.map(terms)), expected, "day {day}");

        let pools = served["pools"].as_object().unwrap();
        assert!(splunk.pools.keys().all(|name| pools.contains_key(*name)), "day {day}: {pools:?}");
        for (name, pool) in pools.iter().filter(|(_, pool)| pool["stack_id"] == "enterprise") {
            let quota = match (own_quotas.get(name.as_str()), splunk.pools.get(name.as_str())) {
                (Some(bytes), _) => bytes.to_string(),
                (None, Some(gb)) => gb.map_or("max".to_owned(), |gb| (gb * GB).to_string()),
                (None, None) => "0".to_owned(),
            };
            assert_eq!(text(&pool["quota"]), quota, "pool {name} on day {day}");
        }

        // An indexer gets its label in the first run of the mirror after its first report.
        for Indexer { guid, label, pool } in splunk.indexers.iter().filter(|_| day != 25) {
            let peer = &served["peers"][guid];
            let is_in_pool = peer["active_pool_ids"].as_array().unwrap().contains(&json!(pool));
            assert!(is_in_pool && peer["label"] == *label, "day {day}: {peer}");
        }
    }

    fn billed(&self, day: i64) -> Value {
        let day = FIRST_DAY + day.days();
        let totals = self.cluster.get(0, &format!("/api/v1/usage/totals?by=pool&from={day}&to={day}"));
        let rows = totals["rows"].as_array().expect("a list").iter();
        Value::from_iter(rows.map(|row| (row["name"].as_str().unwrap(), row["used_bytes"].clone())))
    }

    /// Returns the pools and days that have a warning, and the texts of the warnings about the mirror or a full pool.
    fn warnings(&self) -> (Vec<String>, Vec<String>) {
        let [pools, attention] = ["pools", "attention"].map(|list| self.cluster.get(0, &format!("/api/v1/{list}")));
        let days = pools["items"].as_array().unwrap().iter().flat_map(|pool| {
            let days = pool["warning_days"].as_array().unwrap().iter();
            days.map(|day| format!("{} {}", pool["name"].as_str().unwrap(), day.as_str().unwrap()))
        });
        let items = attention["items"].as_array().unwrap().iter().filter(|item| {
            item["kind"] == "mirror_differs" || (item["kind"] == "pool_runs_out" && item["severity"] != "INFO")
        });
        (days.collect(), items.map(|item| item["text"].as_str().unwrap().to_owned()).collect())
    }

    /// Returns the audit records of the mirror's own writes.
    fn changes(&self) -> Vec<Value> {
        let records =
            self.run("quartermaster journal tail --audit --after 0 --actor mirror -o json").succeeds().stdout();
        let records = records.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        records.filter(|record| record["command"] != "describe_source").collect()
    }
}

#[test]
fn a_splunk_site_is_mirrored_for_twelve_weeks_without_an_administrator() {
    require!(Faketime, Library("splunk-sdk-3.0.1"));

    let mut site = Site::start();
    site.follow("settings set --zone");
    site.follow("license keygen");
    site.configure("mirror", "mirror_key");
    site.run("quartermaster source check --config mirror.toml").succeeds().prints("mirror: ok, 2 changes to make");
    site.run_agent("mirror").succeeds();

    site.follow("user create splunk-agent");
    site.configure("reporter", "[[watch]]");
    for day in -2..=0 {
        site.splunk.lock().used.clear();
        site.log(day, 9);
    }
    site.run_agent("reporter").succeeds();
    site.follow("quartermaster statement").prints(&site.ledger[&-1]["web"].to_string());

    // The second run names the indexers, and the third has nothing to write.
    site.run_agent("mirror").succeeds();
    let changes = site.changes();
    site.run_agent("mirror").succeeds();
    assert_eq!(site.changes(), changes);
    site.run("quartermaster backup save saved").succeeds();
    // The free space of this machine is not part of the site.
    site.run("quartermaster status --check --ignore disk_nearly_full").succeeds();

    let mut sdk =
        vendor_client::command("splunk-sdk-3.0.1", "splunk_mirror.py", &site.cluster).stdin(Stdio::piped()).spawn();
    let mut splunks_warnings = Vec::new();
    for day in 1..=84 {
        let own_quotas = site.live(day);
        site.compare(&mut sdk, day, &own_quotas);
        assert_eq!(site.billed(day), json!(site.ledger[&day]), "day {day}");

        let (warned_days, items) = site.warnings();
        assert!(warned_days.iter().all(|one| splunks_warnings.contains(one)), "day {day}: {warned_days:?}");
        let splunk = site.splunk.lock();
        let is_expected = match splunk.health {
            Health::Reinstalled => items.len() == 1 && items[0].contains("the server has no paid license"),
            _ => items.is_empty(),
        };
        assert!(is_expected, "day {day}: {items:?}");

        let over = splunk.pools.keys().filter(|pool| splunk.used[*pool] > splunk.effective_quota(pool));
        splunks_warnings.extend(over.map(|pool| format!("{pool} {}", FIRST_DAY + day.days())));
        if day == 43 {
            assert_eq!(warned_days, ["Lab 2029-03-15"]);
        }
    }

    let changes = site.changes();
    assert!(
        changes
            .iter()
            .all(|record| record["outcome"] == "done" && record["origin"]["reason"] == "mirror of source splunk"),
        "{changes:?}"
    );
}
