//! Follows "Mirror a Splunk license master" for a site with two stacks, five pools and 40 indexers.
//!
//! The mock's fields are those of Splunk's published responses. Its usage log is the ledger that the cluster must equal.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use jiff::{Timestamp, ToSpan as _};
use parking_lot::Mutex;
use quartermaster_system::zone::Zone;
use quartermaster_testkit::{MockServer, Output, Reaction, noon_zone, require};
use serde_json::{Value, json};

use super::procedures::{block, shell};
use crate::harness::{Cluster, vendor_client};

const PAGE: &str = "docs/guides/splunk.md";
const DEFAULT: &str = "auto_generated_pool_enterprise";
const FIXED_STACK: &str = "fixed-sourcetype_8D5CE731E83A7D11CF05F4FBA3465C457E53DE68FD64FB8F25E97F9D4D6A90C0";
const GB: u64 = 1 << 30;

struct Indexer {
    guid: String,
    label: String,
    pool: &'static str,
    /// False if it is in its pool through `*` or `pool_suggestion`.
    is_listed: bool,
}

impl Indexer {
    fn new(number: usize, label: usize, pool: &'static str, is_listed: bool) -> Indexer {
        Indexer {
            guid: format!("5E0C7A{number:02}-91B4-4D2F-A3C8-7F61D09B42EA"),
            label: format!("idx-{label}"),
            pool,
            is_listed,
        }
    }
}

/// Returns Splunk's response with one of its lists. Every indexer is in both stacks.
fn response(list: &str, indexers: &[Indexer]) -> Value {
    let fixed_pool = format!("auto_generated_pool_{FIXED_STACK}");
    let license = |hash: &str, kind: &str, stack: &str, gb: u64, sourcetypes: &[&str]| {
        json!({"name": hash.repeat(32), "content": {
            "creation_time": 1_704_067_200, "expiration_time": 4_102_444_799_u64, "features": ["Auth", "LocalSearch"],
            "group_id": "Enterprise", "label": format!("{kind} license"), "license_hash": hash.repeat(32), "max_violations": 5,
            "quota": gb * GB, "sourcetypes": sourcetypes, "stack_id": stack, "status": "VALID", "type": kind, "window_period": 30,
        }})
    };
    let pool = |name: &str, stack: &str, quota: Value| {
        let listed = indexers.iter().filter(|indexer| indexer.pool == name && indexer.is_listed);
        let members = if quota == "MAX" { vec!["*"] } else { listed.map(|indexer| indexer.guid.as_str()).collect() };
        json!({"name": name, "content": {
            "description": format!("about {name}"), "eai:acl": null, "is_unlimited": false, "peers": members,
            "peers_usage_bytes": null, "quota": quota, "slaves": members, "slaves_usage_bytes": null, "stack_id": stack,
            "used_bytes": 0,
        }})
    };
    let peer = |indexer: &Indexer| {
        let suggestion = (!indexer.is_listed && indexer.pool != DEFAULT).then_some(indexer.pool);
        json!({"name": indexer.guid, "content": {
            "active_pool_ids": [indexer.pool, fixed_pool], "eai:acl": null, "label": indexer.label,
            "pool_ids": [indexer.pool, fixed_pool, "auto_generated_pool_forwarder", "auto_generated_pool_free"],
            "pool_suggestion": suggestion, "stack_ids": ["enterprise", FIXED_STACK, "forwarder", "free"], "warning_count": 0,
        }})
    };

    let entries = match list {
        "licenses" => vec![
            license("A1", "enterprise", "enterprise", 500, &[]),
            license("B2", "fixed-sourcetype", FIXED_STACK, 50, &["dns"]),
        ],
        "pools" => vec![
            pool(DEFAULT, "enterprise", "MAX".into()),
            pool(&fixed_pool, FIXED_STACK, "MAX".into()),
            pool("auto_generated_pool_forwarder", "forwarder", "MAX".into()),
            pool("auto_generated_pool_free", "free", "MAX".into()),
            pool("Lab", "enterprise", (50 * GB).into()),
            pool("shop", "enterprise", (100 * GB).into()),
            pool("web", "enterprise", (200 * GB).into()),
        ],
        _ => indexers.iter().map(peer).collect(),
    };
    json!({"entry": entries, "paging": {"total": entries.len(), "perPage": 10_000_000, "offset": 0}, "messages": []})
}

struct Site {
    cluster: Cluster,
    splunk: MockServer,
    indexers: Arc<Mutex<Vec<Indexer>>>,
    zone: String,
    /// The bytes in the log, by day, and by pool or GUID.
    ledger: BTreeMap<String, BTreeMap<String, u64>>,
}

impl Site {
    /// Starts Splunk, and a cluster that was formed three days ago.
    fn start() -> Site {
        let (mut cluster, zone) = (Cluster::empty(), noon_zone());
        let node = cluster.new_node("n1");
        let init =
            format!("cluster init --name eu-1 --operator-dir operator --zone {zone} --admin-password-file password");
        cluster.anonymous(&init).args(node.setup_flags()).clock_offset("-3d").run().succeeds();
        cluster.nodes.push(node);
        cluster.set_clock_offset("-3d");
        cluster.restart(0);
        cluster.set_clock_offset("+0");
        cluster.restart(0);

        let pools = ["web", "shop", "Lab", DEFAULT];
        let indexers = (1..=40).map(|number| Indexer::new(number, number, pools[number % 4], number % 4 != 3));
        let indexers = Arc::new(Mutex::new(Vec::from_iter(indexers)));
        let shared = Arc::clone(&indexers);
        let splunk = MockServer::start(move |request| {
            let list = request.target.trim_start_matches("/services/licenser/").split('?').next().unwrap_or_default();
            Reaction::respond(200, response(list, &shared.lock()).to_string())
        });

        let mut site = Site { cluster, splunk, indexers, zone, ledger: BTreeMap::new() };
        let login = "quartermaster login --addr https://n1.example:8089 --user admin --password-file password";
        site.run(&format!("touch .netrc; mkdir bin; {login}; quartermaster token create --out test.token")).succeeds();
        site.cluster.token = fs::read_to_string(site.cluster.path("test.token")).unwrap().trim().to_owned();
        site
    }

    fn localize(&self, text: &str) -> String {
        let text = text.replace(r#", "https://n2.example:8089", "https://n3.example:8089""#, "");
        text.replace("https://n1.example:8089", &self.cluster.nodes[0].url())
            .replace("https://splunk.example:8089", &self.splunk.url)
            .replace("Europe/Berlin", &self.zone)
            .replace("ca = \"/etc/quartermaster/ca.pem\"", "")
            .replace("/etc/quartermaster/", "")
            .replace("/var/lib/", "")
            .replace("/opt/splunk/var/log/splunk/", "")
    }

    fn run(&self, script: &str) -> Output {
        let script = format!("PATH=$PATH:$PWD/bin\n{}", self.localize(script));
        shell(&self.cluster, &script).env("HOME", self.cluster.path("")).env("TZ", &self.zone).run()
    }

    fn follow(&self, words: &str) -> Output {
        let output = self.run(&block(PAGE, words));
        output.succeeds();
        output
    }

    /// Runs the crontab's line, and returns what cron would mail.
    fn cron(&self) -> String {
        let crontab = block(PAGE, "0 * * * *");
        let variables =
            crontab.lines().filter(|line| line.starts_with("QUARTERMASTER_")).map(|line| format!("export {line}\n"));
        let command = crontab.split_once("0 * * * * ").expect("a command").1.trim();
        self.run(&format!("{}{command} || true", variables.collect::<String>())).succeeds().text()
    }

    /// Logs some usage of the selected indexers. Returns after the agent has reported it.
    fn log(&mut self, days_ago: &[i64], is_selected: impl Fn(&Indexer) -> bool) {
        let mut log = File::options().create(true).append(true).open(self.cluster.path("license_usage.log")).unwrap();
        for days in days_ago {
            let time = Timestamp::now() - (24 * days).hours();
            let millis = time.as_millisecond().unsigned_abs();
            let day = Zone::named(&self.zone).format(quartermaster_types::api::Timestamp::from_millis(millis), "%F");
            for (indexer, size) in self.indexers.lock().iter().zip(1..).filter(|(indexer, _)| is_selected(indexer)) {
                let Indexer { guid, pool, .. } = indexer;
                let bytes = size * 1_000_003 + days.unsigned_abs();
                let (sourcetype, logged_pool) = if size == 8 {
                    ("dns", format!("auto_generated_pool_{FIXED_STACK}"))
                } else {
                    ("app", (*pool).to_owned())
                };
                let time_text = time.strftime("%m-%d-%Y %H:%M:%S%.3f +0000");
                let series = format!(
                    r#"s="/var/log/a" st="{sourcetype}" h="h{size}" o="" idx="main" i="{guid}" pool="{logged_pool}""#
                );
                writeln!(log, "{time_text} INFO  LicenseUsage - type=Usage {series} b={bytes} poolsz=53687091200")
                    .unwrap();

                for key in [guid.as_str(), pool] {
                    *self.ledger.entry(day.clone()).or_default().entry(key.to_owned()).or_default() += bytes;
                }
            }
        }
        self.run("quartermaster agent --config agent.toml --once").succeeds();
    }

    fn billed(&self, day: &str) -> BTreeMap<String, u64> {
        let rows = ["pool", "slave"]
            .map(|by| self.cluster.get(0, &format!("/api/v1/usage/totals?by={by}&from={day}&to={day}&limit=100")));
        let rows = rows.iter().flat_map(|rows| rows["rows"].as_array().expect("a list"));
        rows.map(|row| (row["name"].as_str().unwrap().to_owned(), row["used_bytes"].as_u64().unwrap())).collect()
    }

    /// Returns the audit records that people and scripts have caused.
    fn changes(&self) -> usize {
        let records = self.cluster.run("journal tail --audit --after 0 -o json").succeeds().text();
        records.lines().filter(|record| ["\"admin\"", "\"mirror\""].iter().any(|user| record.contains(user))).count()
    }
}

#[test]
fn a_splunk_site_is_mirrored_without_a_warning() {
    require!(Faketime, Program("curl"), Library("splunk-sdk-3.0.1"));

    let mut site = Site::start();
    site.follow("settings set --zone");
    site.follow("for list in");
    site.run("quartermaster pool import pools.json peers.json --dry-run").succeeds().prints("create");
    site.follow("pool import pools.json").prints("built-in stacks: forwarder, free").prints("no enterprise pool takes");
    site.follow("user create splunk-agent");
    fs::write(site.cluster.path("agent.toml"), site.localize(&block(PAGE, "[[watch]]"))).unwrap();
    site.log(&[3, 2, 1, 0], |_| true);

    site.follow("role put mirror");
    let script = site.cluster.path("bin/mirror_splunk");
    fs::write(&script, site.localize(&block(PAGE, "#!/bin/bash"))).unwrap();
    fs::set_permissions(&script, Permissions::from_mode(0o755)).unwrap();
    assert!(site.cron().contains("applied 40 steps"));

    // One indexer is rebuilt, and a new one suggests its pool. Both are imported before they report.
    site.indexers.lock()[3] = Indexer::new(51, 4, "web", true);
    site.indexers.lock().push(Indexer::new(52, 52, "shop", false));
    assert!(site.cron().contains("applied 2 steps"));
    site.log(&[0], |_| true);

    // Another one reports before the import.
    site.indexers.lock().push(Indexer::new(53, 41, "web", true));
    site.log(&[0], |indexer| indexer.label == "idx-41");
    assert!(site.cron().contains("applied 4 steps"));
    site.follow("--move-to web");

    for (day, expected) in &site.ledger {
        assert_eq!(&site.billed(day), expected, "{day}");
    }
    let yesterday = site.ledger.values().nth_back(1).expect("four days");
    site.follow("quartermaster statement").prints(&yesterday["web"].to_string()).prints(&yesterday["Lab"].to_string());
    site.cluster.run("backup save saved").succeeds();
    // The free space of this machine is not part of the site.
    site.cluster.run("status --check --ignore disk_nearly_full").succeeds();
    assert_eq!(site.cluster.get(0, "/services/licenser/messages?output_mode=json")["entry"], json!([]));

    let [pools, peers] = ["pools", "peers"].map(|list| response(list, &site.indexers.lock()).to_string());
    vendor_client::run(
        "splunk-sdk-3.0.1",
        "splunk_mirror.py",
        &site.cluster,
        &[("QM_POOLS", &pools), ("QM_PEERS", &peers)],
    );

    // A second run changes nothing, and neither does one with a broken file.
    let before = site.changes();
    assert_eq!(site.cron(), "");
    for words in ["for list in", "pool import pools.json"] {
        site.follow(words);
    }
    site.indexers.lock()[0].pool = "web";
    site.follow("for list in");
    site.run("head -c 900 peers.json > cut.json; quartermaster pool import pools.json cut.json")
        .exits(2)
        .prints("truncated");
    assert_eq!(site.changes(), before);
}
