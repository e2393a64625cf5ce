//! A Splunk license manager whose licenses, pools and indexers a test can change. The fields of its responses are those
//! that Splunk publishes.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use quartermaster_system::zone::zone_or_utc;
use quartermaster_testkit::{MockServer, Reaction};
use serde_json::{Value, json};

use super::DEFAULT_POOL;

pub(crate) const GB: u64 = 1 << 30;
pub(crate) const FIXED_STACK: &str =
    "fixed-sourcetype_8D5CE731E83A7D11CF05F4FBA3465C457E53DE68FD64FB8F25E97F9D4D6A90C0";

pub(crate) fn guid(number: usize) -> String {
    format!("5E0C7A{number:02}-91B4-4D2F-A3C8-7F61D09B42EA")
}

/// Returns an enterprise license that lasts from 2024 to 2099.
pub(crate) fn license(label: &str, gb: u64) -> Value {
    json!({
        "creation_time": 1_704_067_200, "expiration_time": 4_102_444_799_u64, "features": ["Auth", "LocalSearch"],
        "group_id": "Enterprise", "label": label, "license_hash": format!("{:0>64}", hex::encode_upper(label)),
        "max_violations": 5, "quota": gb * GB, "sourcetypes": [], "stack_id": "enterprise", "type": "enterprise",
        "window_period": 30,
    })
}

pub(crate) fn changed(mut license: Value, changes: &Value) -> Value {
    license.as_object_mut().expect("an object").extend(changes.as_object().expect("an object").clone());
    license
}

pub(crate) fn fixed_sourcetype_license() -> Value {
    changed(license("DNS", 50), &json!({"type": "fixed-sourcetype", "stack_id": FIXED_STACK, "sourcetypes": ["dns"]}))
}

#[derive(Clone)]
pub(crate) struct Indexer {
    pub(crate) guid: String,
    pub(crate) label: String,
    pub(crate) pool: &'static str,
}

impl Indexer {
    pub(crate) fn new(number: usize, pool: &'static str) -> Indexer {
        Indexer { guid: guid(number), label: format!("idx-{number}"), pool }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Health {
    #[default]
    Up,
    Down,
    /// It lists only a trial, as after a new installation.
    Reinstalled,
    /// A proxy drops the last entry of each list of indexers.
    Paged,
}

#[derive(Clone, Default)]
pub(crate) struct Manager {
    pub(crate) licenses: Vec<Value>,
    /// The quotas of the enterprise pools, in GB. `None` stands for a pool with `MAX` and `*`.
    pub(crate) pools: BTreeMap<&'static str, Option<u64>>,
    pub(crate) indexers: Vec<Indexer>,
    /// Today's bytes by pool.
    pub(crate) used: BTreeMap<&'static str, u64>,
    pub(crate) warning_count: u64,
    pub(crate) health: Health,
    pub(crate) zone: String,
    /// The seconds by which its clock is ahead of the real one.
    pub(crate) clock_offset: i64,
}

impl Manager {
    /// Returns a manager with a license for 100 GB, and the default pool with one indexer.
    pub(crate) fn new(zone: &str) -> Manager {
        Manager {
            licenses: vec![license("Main", 100)],
            pools: [(DEFAULT_POOL, None)].into(),
            indexers: vec![Indexer::new(0, DEFAULT_POOL)],
            zone: zone.to_owned(),
            ..Manager::default()
        }
    }

    pub(crate) fn serve(self) -> (Arc<Mutex<Manager>>, MockServer) {
        let manager = Arc::new(Mutex::new(self));
        let shared = Arc::clone(&manager);
        let server = MockServer::start(move |request| {
            let list = request.target.trim_start_matches("/services/licenser/").split('?').next().unwrap_or_default();
            let manager = shared.lock();
            if manager.health == Health::Down {
                return Reaction::Close;
            }
            Reaction::respond(200, manager.response(list).to_string())
        });
        (manager, server)
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::now() + SignedDuration::from_secs(self.clock_offset)
    }

    /// Deletes a pool, and gives its indexers to another one, which is created with the same quota unless it exists.
    pub(crate) fn replace_pool(&mut self, old: &str, new: &'static str) {
        let quota = self.pools.remove(old).expect("the pool exists");
        self.pools.entry(new).or_insert(quota);
        self.indexers.iter_mut().filter(|indexer| indexer.pool == old).for_each(|indexer| indexer.pool = new);
    }

    /// Returns the bytes that a pool may use today.
    pub(crate) fn effective_quota(&self, pool: &str) -> u64 {
        let sized: u64 = self.pools.values().flatten().sum();
        self.pools[pool].map_or(self.stack_quota("enterprise").saturating_sub(sized * GB), |gb| gb * GB)
    }

    fn is_valid(&self, license: &Value) -> bool {
        let [starts, expires] =
            ["creation_time", "expiration_time"].map(|field| license[field].as_i64().expect("a time"));
        (starts..expires).contains(&self.now().as_second())
    }

    fn stack_quota(&self, stack: &str) -> u64 {
        let valid = self.licenses.iter().filter(|license| license["stack_id"] == stack && self.is_valid(license));
        valid.map(|license| license["quota"].as_u64().expect("a quota")).sum()
    }

    /// Returns the response with one of the lists below `/services/licenser`.
    pub(crate) fn response(&self, list: &str) -> Value {
        let mut entries = if self.health == Health::Reinstalled { trial_entries(list) } else { self.entries(list) };
        let total = entries.len();
        if self.health == Health::Paged && list == "peers" {
            entries.pop();
        }

        let entries = entries.into_iter().map(|(name, content)| json!({"name": name, "content": content}));
        let updated = self.now().to_zoned_datetime(zone_or_utc(&self.zone)).strftime("%FT%T%:z").to_string();
        let paging = json!({"total": total, "perPage": 10_000_000, "offset": 0});
        json!({"updated": updated, "entry": Value::from_iter(entries), "paging": paging, "messages": []})
    }

    fn entries(&self, list: &str) -> Vec<(String, Value)> {
        let has_fixed_stack = self.licenses.iter().any(|license| license["stack_id"] == FIXED_STACK);
        let stacks = Vec::from_iter(["enterprise"].into_iter().chain(has_fixed_stack.then_some(FIXED_STACK)));
        let fixed_pool = has_fixed_stack.then(|| format!("auto_generated_pool_{FIXED_STACK}"));

        let license = |license: &Value| {
            let status = json!({"status": if self.is_valid(license) { "VALID" } else { "EXPIRED" }});
            (license["license_hash"].as_str().expect("a hash").to_owned(), changed(license.clone(), &status))
        };
        let enterprise_pool = |(name, gb): (&&str, &Option<u64>)| {
            let listed = self.indexers.iter().filter(|indexer| indexer.pool == *name);
            let members = Value::from_iter(listed.map(|indexer| indexer.guid.as_str()));
            let mut own =
                json!({"effective_quota": self.effective_quota(name), "used_bytes": self.used.get(name).unwrap_or(&0)});
            if let Some(gb) = gb {
                own = changed(own, &json!({"quota": gb * GB, "peers": members, "slaves": members}));
            }
            let (name, content) = automatic_pool(name, "enterprise");
            (name, changed(content, &own))
        };
        let peer = |indexer: &Indexer| {
            let pools = Vec::from_iter([indexer.pool].into_iter().chain(fixed_pool.as_deref()));
            let content = json!({
                "active_pool_ids": pools, "eai:acl": null, "label": indexer.label, "pool_ids": pools,
                "stack_ids": stacks, "warning_count": self.warning_count,
            });
            (indexer.guid.clone(), content)
        };

        match list {
            "groups" => vec![("Enterprise".to_owned(), json!({"is_active": true, "stack_ids": stacks}))],
            "stacks" => stacks.iter().map(|id| ((*id).to_owned(), json!({"quota": self.stack_quota(id)}))).collect(),
            "licenses" => self.licenses.iter().map(license).collect(),
            "pools" => (self.pools.iter().map(enterprise_pool))
                .chain(fixed_pool.iter().map(|name| automatic_pool(name, FIXED_STACK)))
                .chain([automatic_pool("auto_generated_pool_free", "free")])
                .collect(),
            "peers" => self.indexers.iter().map(peer).collect(),
            _ => Vec::new(),
        }
    }
}

fn automatic_pool(name: &str, stack: &str) -> (String, Value) {
    let content = json!({
        "description": format!("about {name}"), "eai:acl": null, "is_unlimited": false, "peers": ["*"],
        "peers_usage_bytes": null, "quota": "MAX", "slaves": ["*"], "slaves_usage_bytes": null, "stack_id": stack,
        "used_bytes": 0,
    });
    (name.to_owned(), content)
}

fn trial_entries(list: &str) -> Vec<(String, Value)> {
    const STACK: &str = "download-trial";
    const POOL: &str = "auto_generated_pool_download-trial";
    let trial = changed(license("Trial", 1), &json!({"group_id": "Trial", "type": STACK, "stack_id": STACK}));
    match list {
        "groups" => vec![("Trial".to_owned(), json!({"is_active": true, "stack_ids": [STACK]}))],
        "stacks" => vec![(STACK.to_owned(), json!({"quota": GB}))],
        "licenses" => vec![("T".to_owned(), trial)],
        "pools" => vec![automatic_pool(POOL, STACK)],
        "peers" => vec![(guid(99), json!({"active_pool_ids": [POOL], "label": "manager", "warning_count": 0}))],
        _ => Vec::new(),
    }
}
