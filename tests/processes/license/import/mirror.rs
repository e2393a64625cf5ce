//! An agent with a `mirror_key`. `guides::splunk` follows a healthy mirror through twelve weeks.

use std::fs;
use std::sync::Arc;

use parking_lot::Mutex;
use quartermaster_testkit::{Command, MockServer, Output, Reaction, noon_zone, require, wait_for, wait_for_text};
use serde_json::{Value, json};

use super::samples::{END, LATER_END, SECRET, elastic, redis, with};
use super::{import, quota_gb, written};
use crate::harness::splunk_manager::{GB, Health, Indexer, Manager, changed, guid, license};
use crate::harness::{Cluster, DEFAULT_POOL};

/// A cluster with an account for mirrors.
struct Site {
    cluster: Cluster,
    zone: String,
}

impl Site {
    fn start() -> Site {
        let zone = noon_zone();
        let cluster = Cluster::start_in_zone(1, &zone);
        cluster.run("role put mirror --right view --right install_licenses --right edit_pools").succeeds();
        cluster.run("user create mirror --role mirror --role reporter --no-password").succeeds();
        cluster.run("token create --of mirror --out mirror.token").succeeds();
        Site { cluster, zone }
    }

    /// Starts a Splunk, which the agent `a` mirrors as the source `splunk`.
    fn with_splunk() -> (Site, Arc<Mutex<Manager>>, MockServer) {
        let site = Site::start();
        let (splunk, server) = Manager::new(&site.zone).serve();
        site.configure("a", "splunk", "splunk", &server);
        site.trust("a");
        (site, splunk, server)
    }

    /// Writes an agent's configuration, and creates a key for it.
    fn configure(&self, agent: &str, source: &str, kind: &str, server: &MockServer) {
        let algorithm = if kind == "elastic" { "rsa" } else { "ed25519" };
        self.cluster.anonymous(&format!("license keygen --algorithm {algorithm} --out {agent}.pem")).run().succeeds();

        let config = format!(
            "state_dir = '{agent}'\naddr = ['{}']\ntoken_file = 'mirror.token'\n\
             [[source]]\nname = '{source}'\nkind = '{kind}'\nurl = '{}'\nzone = '{}'\nmirror_key = '{agent}.pem'\n",
            self.cluster.nodes[0].url(),
            server.url,
            self.zone
        );
        fs::write(self.cluster.path(&format!("{agent}.toml")), config).unwrap();
    }

    fn trust(&self, agent: &str) {
        self.cluster.run(&format!("key trust {agent}.pem.pub")).succeeds();
    }

    fn agent(&self, agent: &str) -> Command {
        self.cluster.anonymous(&format!("agent --config {agent}.toml"))
    }

    fn once(&self, agent: &str) -> Output {
        let output = self.agent(agent).arg("--once").run();
        output.does_not_print(SECRET);
        output
    }

    /// Returns the texts of the warnings about mirrors.
    fn warnings(&self) -> String {
        let attention = self.cluster.get(0, "/api/v1/attention");
        let items = attention["items"].as_array().unwrap().iter().filter(|item| item["kind"] == "mirror_differs");
        Vec::from_iter(items.map(|item| item["text"].as_str().unwrap())).join("\n")
    }

    #[track_caller]
    fn mirrors(&self, agent: &str) {
        self.once(agent).succeeds();
        assert_eq!(self.warnings(), "");
    }

    /// Checks that a run changes no license, and that the command, the check and the cluster name the cause.
    #[track_caller]
    fn is_stuck(&self, agent: &str, cause: &str) {
        let before = written(&self.cluster);
        self.once(agent).exits(1).prints(cause);
        self.cluster.anonymous(&format!("source check --config {agent}.toml")).run().exits(5).prints(cause);
        assert!(self.warnings().contains(cause), "{}", self.warnings());
        assert_eq!(written(&self.cluster), before);
    }

    fn license(&self, label: &str) -> Value {
        let licenses = self.cluster.get(0, "/api/v1/licenses");
        licenses["items"].as_array().unwrap().iter().find(|one| one["label"] == label).cloned().unwrap_or_default()
    }

    fn id(&self, label: &str) -> String {
        self.license(label)["id"].as_str().expect(label).to_owned()
    }

    /// Prepares [`Site::once_later`]. The test's own login would end with the day.
    fn take_over_clock(&mut self) {
        self.cluster.run("token create --out test.token").succeeds();
        self.cluster.token = fs::read_to_string(self.cluster.path("test.token")).unwrap().trim().to_owned();
        self.cluster.set_clock_offset("+0");
        self.cluster.restart(0);
    }

    /// Moves the clocks of the cluster and of Splunk to so many days from now, and runs the agent `a` then.
    fn once_later(&mut self, splunk: &Mutex<Manager>, days: i64) -> Output {
        let offset = format!("+{days}d");
        let day = self.cluster.view(0)["day"].clone();
        if splunk.lock().clock_offset != days * 86_400 {
            splunk.lock().clock_offset = days * 86_400;
            self.cluster.set_clock_offset(&offset);
            wait_for("the day ends", || if self.cluster.view(0)["day"] == day { Err(day.to_string()) } else { Ok(()) });
        }
        self.agent("a").arg("--once").clock_offset(&offset).run()
    }
}

/// Starts an Elasticsearch or Redis Enterprise server, whose license can be replaced.
fn server_with(license: Value) -> (Arc<Mutex<Value>>, MockServer) {
    let license = Arc::new(Mutex::new(license));
    let shared = Arc::clone(&license);
    let server = MockServer::start(move |request| {
        let body = if request.target.contains("license") { shared.lock().clone() } else { json!({"nodes": {}}) };
        Reaction::respond(200, body.to_string())
    });
    (license, server)
}

#[test]
fn a_renewal_in_elasticsearch_or_redis_enterprise_arrives_by_itself() {
    let site = Site::start();
    let search = |changes| elastic(with(json!({"status": "active"}), changes));
    let renewed_search =
        search(json!({"uid": "search-2", "expiry_date_in_millis": LATER_END * 1_000, "max_resource_units": 20}));
    let shorter_search = search(json!({"uid": "search-3", "issued_to": "Other", "max_resource_units": 8}));
    let renewed_cache = with(redis(), json!({"expiration_date": "2091-01-01T00:00:00Z", "shards_limit": 50}));
    let shorter_cache =
        with(redis(), json!({"expiration_date": "2089-01-01T00:00:00Z", "owner": "Other", "shards_limit": 45}));
    let trial_cache = with(redis(), json!({"features": ["trial"], "activation_date": "2025-01-01T00:00:00Z"}));

    for (kind, path, field, steps, unpaid) in [
        (
            "elastic",
            "/_license?accept_enterprise=true",
            "/license/max_resource_units",
            [(search(json!({})), 16), (renewed_search, 20), (shorter_search, 8)],
            search(json!({"type": "basic"})),
        ),
        (
            "redis",
            "/v1/license",
            "/shards_limit",
            [(redis(), 40), (renewed_cache, 50), (shorter_cache, 45)],
            trial_cache,
        ),
    ] {
        let (license, server) = server_with(Value::Null);
        site.configure(kind, kind, kind, &server);
        site.trust(kind);
        for (current, amount) in steps {
            *license.lock() = current;
            site.once(kind).succeeds();
            assert_eq!(site.cluster.get(0, path).pointer(field), Some(&json!(amount)));

            let licenses = site.cluster.get(0, "/api/v1/licenses");
            assert_eq!(licenses["items"].as_array().unwrap().iter().filter(|one| one["format"] == kind).count(), 1);
        }

        let paid = std::mem::replace(&mut *license.lock(), unpaid);
        site.is_stuck(kind, "the server has no paid license");
        *license.lock() = paid;
        site.mirrors(kind);
    }
}

#[test]
fn another_signers_license_in_force_is_superseded_but_not_removed() {
    let site = Site::start();
    import(&site.cluster, &[&redis()], "").succeeds();
    let (license, server) = server_with(with(redis(), json!({"expiration_date": "2089-01-01T00:00:00Z"})));
    site.configure("a", "cache", "redis", &server);
    site.trust("a");
    site.is_stuck("a", "ends later");

    *license.lock() = with(redis(), json!({"expiration_date": "2091-01-01T00:00:00Z", "owner": "Other"}));
    site.is_stuck("a", "has another owner");

    *license.lock() = with(redis(), json!({"expiration_date": "2091-01-01T00:00:00Z"}));
    site.mirrors("a");
    site.cluster.run("license list").succeeds().prints("superseded by");
    assert_eq!(site.cluster.get(0, "/v1/license")["expiration_date"], "2091-01-01T00:00:00Z");
}

#[test]
fn a_server_cannot_add_a_license_of_another_format() {
    let site = Site::start();
    let (_, server) =
        server_with(with(redis(), json!({"shortname": "review", "configuredCount": 9, "configuredWorkers": 9})));
    site.configure("a", "cache", "redis", &server);
    site.trust("a");
    site.is_stuck("a", "does not list the licenses of Redis Enterprise");

    let config = fs::read_to_string(site.cluster.path("a.toml")).unwrap();
    fs::write(site.cluster.path("a.toml"), config.replace("'redis'", "'elastic'")).unwrap();
    site.once("a").exits(2).prints("--algorithm rsa");
}

#[test]
fn each_fault_of_the_setup_is_named_until_it_is_repaired() {
    let site = Site::start();
    let (splunk, server) = Manager::new(&site.zone).serve();
    site.configure("a", "splunk", "splunk", &server);
    site.is_stuck("a", "is not trusted");
    site.trust("a");

    site.cluster.run("role put mirror --right view --right install_licenses").succeeds();
    site.is_stuck("a", "user mirror lacks the `edit_pools` permission");
    site.cluster.run("role put mirror --right view --right install_licenses --right edit_pools").succeeds();

    splunk.lock().health = Health::Paged;
    splunk.lock().indexers.push(Indexer::new(1, DEFAULT_POOL));
    site.is_stuck("a", "only 1 of 2 entries");
    splunk.lock().health = Health::Up;
    site.mirrors("a");

    splunk.lock().zone = "Asia/Kathmandu".to_owned();
    site.is_stuck("a", "the server's time zone is UTC+05:45");
    splunk.lock().zone.clone_from(&site.zone);
    splunk.lock().licenses[0]["is_unlimited"] = true.into();
    site.is_stuck("a", "Splunk Main is unlimited");
    splunk.lock().licenses[0]["is_unlimited"] = false.into();
    site.mirrors("a");
}

#[test]
fn only_the_first_source_and_key_are_used() {
    let (site, _splunk, server) = Site::with_splunk();
    site.mirrors("a");

    // A second agent with the same key is no rival.
    let config = fs::read_to_string(site.cluster.path("a.toml")).unwrap();
    fs::write(site.cluster.path("twin.toml"), config.replace("state_dir = 'a'", "state_dir = 'twin'")).unwrap();
    site.mirrors("twin");

    let (_, other_server) = Manager { licenses: vec![license("Other", 7)], ..Manager::new(&site.zone) }.serve();
    site.configure("b", "another", "splunk", &other_server);
    site.configure("c", "splunk", "splunk", &server);
    site.trust("b");
    site.trust("c");
    site.is_stuck("b", "the cluster already mirrors source splunk");
    site.is_stuck("c", "the source is already mirrored with key");

    site.once("a").succeeds();
    assert_eq!(site.warnings().lines().count(), 2);
}

#[test]
fn the_mirror_takes_over_listed_copies_and_leaves_other_signers_licenses() {
    let (site, splunk, _server) = Site::with_splunk();
    splunk.lock().licenses.push(license("Old", 30));
    import(&site.cluster, &[&splunk.lock().response("licenses")], "").succeeds();
    let [main, old] = ["Main", "Old"].map(|label| site.license(label));

    splunk.lock().licenses.pop();
    site.once("a").exits(1).prints("is not among the server's current licenses, but still adds 30 GB");
    assert!(site.license("Main")["id"] == main["id"] && site.license("Main")["key"] != main["key"]);
    assert_eq!((site.license("Old"), quota_gb(&site.cluster)), (old, 130));

    // The command would ask whether this is the same license, and so nothing is removed either.
    splunk.lock().licenses = vec![license("New", 30)];
    site.is_stuck("a", "Splunk New in source splunk may already be installed as Splunk Old");

    site.cluster.run(&format!("license remove {} --yes", site.id("Old"))).succeeds();
    site.mirrors("a");
    assert_eq!((site.license("Main"), quota_gb(&site.cluster)), (Value::Null, 30));

    // Among the mirror's own copies, an earlier expiry needs no confirmation.
    splunk.lock().licenses[0]["expiration_time"] = END.into();
    site.mirrors("a");
    assert_eq!(site.license("New")["expires"], "2090-01-01T00:00:00.000Z");

    splunk.lock().licenses.push(license("Revoked", 5));
    site.mirrors("a");
    site.cluster.run(&format!("license revoke {} --yes", site.id("Revoked"))).succeeds();
    site.mirrors("a");
    assert_eq!(quota_gb(&site.cluster), 30);
}

#[test]
fn a_refused_write_never_reaches_the_journal() {
    let (site, splunk, _server) = Site::with_splunk();
    site.mirrors("a");

    // The cluster does not let go of the active group's last license.
    splunk.lock().licenses = vec![changed(license("Lite", 5), &json!({"group_id": "Lite", "stack_id": "lite"}))];
    for _ in 0..2 {
        site.once("a").exits(1).prints("cannot remove Splunk Main");
    }
    site.cluster.run("journal tail --after 0 --actor mirror -o json").succeeds().does_not_print("remove_license");
}

#[test]
fn a_reset_license_is_copied_once_splunk_counts_no_warning() {
    require!(Faketime);
    let (mut site, splunk, _server) = Site::with_splunk();
    site.take_over_clock();
    let warning_count =
        |site: &Site| site.cluster.get(0, &format!("/api/v1/pools/{DEFAULT_POOL}"))["warning_count"].clone();

    // The cluster has no warning yet.
    let expires = splunk.lock().now().as_second() + 5 * 86_400;
    let terms = json!({"quota": 1 << 20, "features": ["ResetWarnings"], "expiration_time": expires});
    splunk.lock().licenses.push(changed(license("Reset", 0), &terms));
    site.mirrors("a");
    assert_eq!(site.license("Reset"), Value::Null);

    // Splunk has counted a warning since its reset.
    site.cluster.report(&guid(0), 101 * GB);
    splunk.lock().warning_count = 1;
    site.once_later(&splunk, 1).succeeds();
    assert_eq!((site.license("Reset"), warning_count(&site)), (Value::Null, json!(1)));

    splunk.lock().warning_count = 0;
    site.once_later(&splunk, 1).succeeds();
    assert_eq!((&site.license("Reset")["acceptance"]["user"], warning_count(&site)), (&json!("mirror"), json!(0)));

    // The next warning stays, and so does the copy until Splunk deletes its original.
    site.cluster.report(&guid(0), 101 * GB);
    site.once_later(&splunk, 2).succeeds();
    assert_eq!((&site.license("Reset")["state"], warning_count(&site)), (&json!("valid"), json!(1)));
    splunk.lock().licenses.pop();
    site.once_later(&splunk, 2).succeeds();
    assert_eq!(site.license("Reset"), Value::Null);
}

#[test]
fn an_expired_copy_of_another_key_is_taken_over_too() {
    require!(Faketime);
    let (mut site, splunk, _server) = Site::with_splunk();
    site.take_over_clock();
    let expires = splunk.lock().now().as_second() + 3_600;
    splunk.lock().licenses.push(changed(license("Old", 30), &json!({"expiration_time": expires})));
    import(&site.cluster, &[&splunk.lock().response("licenses")], "").succeeds();

    site.once_later(&splunk, 1).succeeds();
    assert_eq!(site.license("Old")["state"], "expired");
    splunk.lock().licenses.pop();
    site.once_later(&splunk, 1).succeeds();
    assert_eq!(site.license("Old"), Value::Null);
}

#[test]
fn a_running_agent_mirrors_at_its_start() {
    let (site, splunk, _server) = Site::with_splunk();
    splunk.lock().pools.insert("web", Some(10));

    let _agent = site.agent("a").log_to(site.cluster.path("a.log")).spawn();
    wait_for_text("about web", || site.cluster.get(0, "/api/v1/pools").to_string());
    site.cluster.run("source show splunk").succeeds().prints(site.license("Main")["key"].as_str().unwrap());
}
