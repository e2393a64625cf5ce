//! Signed licenses on real nodes, tested with Elasticsearch's own clients and an independently written issuer.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

use quartermaster_testkit::{Command, require};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::quartermaster;
use crate::harness::vendor_client;

/// An issuer key of the kind, made by the binary under test and trusted; its private half's file.
fn issuer(cluster: &Cluster, algorithm: &str) -> String {
    let key = cluster.path(&format!("{algorithm}.pem")).to_string_lossy().into_owned();
    quartermaster(&format!("license keygen --algorithm {algorithm} --out {key}")).run().succeeds();
    let public = fs::read_to_string(format!("{key}.pub")).expect("keygen writes the public half");
    cluster.write("POST", "/api/v1/keys", &json!({"public_key": public, "label": algorithm}));
    key
}

/// The document that another issuer's script signs with openssl.
fn signed_elsewhere(key: &str, spec: &Value, version: u32) -> String {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients/elastic_sign.py");
    Command::new("python3")
        .arg(script)
        .arg(key)
        .arg(spec.to_string())
        .arg(version.to_string())
        .run()
        .succeeds()
        .stdout()
}

#[test]
fn elasticsearchs_own_clients_work_while_a_node_is_down() {
    require!(Library("elasticsearch-8.19.3"), Library("elasticsearch-9.5.1"), Program("openssl"));

    let mut cluster = Cluster::start(3);
    let key = issuer(&cluster, "rsa");
    let follower = cluster.follower();
    cluster.nodes[follower].kill();
    let token = cluster.token.clone();
    for (package, trial) in [("elasticsearch-8.19.3", "left"), ("elasticsearch-9.5.1", "used")] {
        let environment = [("QM_RSA_KEY", key.as_str()), ("QM_TOKEN", token.as_str()), ("QM_TRIAL", trial)];
        vendor_client::run(package, "elastic.py", &cluster, &environment);
    }
    cluster.restart(follower);
    cluster.wait_until_equal();
    let shown: Vec<Value> = (0..3).map(|index| cluster.get(index, "/_license")).collect();
    assert!(shown.iter().all(|one| *one == shown[0] && one["license"]["type"] == "basic"), "{shown:?}");
}

#[test]
fn elasticsearchs_javascript_clients_find_all_nodes_and_compress() {
    require!(
        Library("js-elasticsearch-8.19.1"),
        Library("js-elasticsearch-9.3.4"),
        Program("openssl"),
        Program("python3")
    );

    let cluster = Cluster::start(3);
    let key = issuer(&cluster, "rsa");
    for package in ["js-elasticsearch-8.19.1", "js-elasticsearch-9.3.4"] {
        let license = |kind: &str| {
            let spec = json!({
                "uid": format!("{kind} for {package}"), "type": kind, "issue_date_in_millis": 1_700_000_000_000_u64,
                "expiry_date_in_millis": 4_000_000_000_000_u64, "max_nodes": 7, "issued_to": "a", "issuer": "b",
            });
            signed_elsewhere(&key, &spec, 5)
        };
        let (platinum, gold) = (license("platinum"), license("gold"));
        vendor_client::run(package, "elastic.js", &cluster, &[("QM_PLATINUM", &platinum), ("QM_GOLD", &gold)]);
    }
}

#[test]
fn a_license_from_an_independent_issuer_is_accepted_unless_modified() {
    require!(Program("openssl"), Program("python3"));

    let cluster = Cluster::start(1);
    let key = issuer(&cluster, "rsa");
    let path = cluster.path("independent.json");
    let file = path.to_string_lossy().into_owned();
    for version in 2..=5 {
        let spec = json!({
            "uid": format!("independent {version}"), "type": "platinum", "issue_date_in_millis": 1_700_000_000_000_u64,
            "expiry_date_in_millis": 4_000_000_000_000_u64, "max_nodes": 7, "issued_to": "Åse \"& Co\"", "issuer": "another",
        });
        let document = signed_elsewhere(&key, &spec, version);
        fs::write(&path, &document).expect("a file");
        quartermaster(&format!("license inspect {file} --key {key}.pub -o json")).run().succeeds();
        let forged = document.replacen("\"max_nodes\": 7", "\"max_nodes\": 8", 1);
        assert_ne!(forged, document);
        let response =
            cluster.write("PUT", "/_license?acknowledge=true", &serde_json::from_str(&forged).expect("is JSON"));
        assert_eq!(response, json!({"acknowledged": true, "license_status": "invalid"}));
        fs::write(&path, &forged).expect("a file");
        let inspected = quartermaster(&format!("license inspect {file} --key {key}.pub -o json")).run();
        assert_ne!(inspected.code(), Some(0), "{inspected:?}");
        let response =
            cluster.write("PUT", "/_license?acknowledge=true", &serde_json::from_str(&document).expect("is JSON"));
        assert_eq!(response, json!({"acknowledged": true, "license_status": "valid"}), "version {version}");
        assert_eq!(cluster.get(0, "/_license")["license"]["uid"], format!("independent {version}"));
        fs::write(&path, &document).expect("a file");
    }
    // Like any other license, it is listed, and cannot be installed again once it has been revoked.
    let all = cluster.get(0, "/api/v1/licenses");
    let shown = all["items"].as_array().and_then(|items| items.iter().find(|item| item["format"] == "elastic"));
    let id = shown.expect("it is listed like any other")["id"].as_str().expect("an id").to_owned();
    cluster.run(&format!("license revoke {id} --yes")).succeeds();
    assert_eq!(cluster.get(0, "/_license")["license"]["type"], "basic");
    let document = fs::read_to_string(&path).expect("a file");
    let response =
        cluster.write("PUT", "/_license?acknowledge=true", &serde_json::from_str(&document).expect("is JSON"));
    assert_eq!(response, json!({"acknowledged": true, "license_status": "invalid"}));
    cluster.run(&format!("license add {file}")).fails().prints_to_stderr("revoked");
}

/// A node without a majority responds when the timeout in the request expires. It must not respond earlier, or wait
/// until the client gives up.
#[test]
fn a_node_without_a_majority_waits_as_long_as_the_client_does() {
    require!(Program("openssl"), Program("python3"));

    let mut cluster = Cluster::start(3);
    let key = issuer(&cluster, "rsa");
    let spec = json!({
        "uid": "u", "type": "platinum", "issue_date_in_millis": 1, "expiry_date_in_millis": 4_000_000_000_000_u64,
        "max_nodes": 7, "issued_to": "a", "issuer": "b",
    });
    let document = signed_elsewhere(&key, &spec, 5);
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let request = |method: &str, path: &str, body: &str| {
        let begun = Instant::now();
        let response = cluster.request(0, method, path, body.as_bytes()).expect("a response");
        assert_eq!(response.status, 503, "{method} {path}: {response:?}");
        let kind = response.json()["error"]["type"].as_str().unwrap_or_default().to_owned();
        (begun.elapsed(), kind)
    };
    let long = Duration::from_secs(3);
    let request = &request;
    let (short, waited): (Vec<_>, _) = thread::scope(|scope| {
        let last = scope.spawn(|| request("GET", "/_license?master_timeout=3s", "").0);
        let asked = [
            ("GET", "master_timeout=400ms"),
            ("GET", "master_timeout=400000micros"),
            ("PUT", "master_timeout=400000000nanos"),
            ("PUT", "timeout=400ms"),
            ("PUT", "timeout=400ms&master_timeout=-1"),
            ("POST", "timeout=1h&master_timeout=400ms"),
        ];
        let asked = asked.map(|(method, times)| {
            let body = if method == "GET" { "" } else { document.as_str() };
            scope.spawn(move || (method, times, request(method, &format!("/_license?{times}"), body)))
        });
        let asked = asked.into_iter().map(|one| one.join().expect("a response")).collect();
        (asked, last.join().expect("a response"))
    });
    assert!(waited >= long, "{waited:?}");
    for (method, unit, (took, kind)) in short {
        assert!(took >= Duration::from_millis(400) && took < waited, "{method} {unit}: {took:?} of {waited:?}");
        let known = ["master_not_discovered_exception", "process_cluster_event_timeout_exception"];
        assert!(known.contains(&kind.as_str()), "{method} {unit}: {kind}");
    }
    for (method, times) in [("GET", "timeout=0"), ("PUT", "timeout=30s&master_timeout=0")] {
        let (took, kind) = request(method, &format!("/_license?{times}"), if method == "GET" { "" } else { &document });
        assert!(took < waited && kind == "master_not_discovered_exception", "{method} {times}: {took:?}, {kind}");
    }
}

#[test]
fn redis_licenses_are_the_same_on_every_node() {
    require!(Library("redis-enterprise-0.10.0"));

    let cluster = Cluster::start(3);
    let key = issuer(&cluster, "ed25519");
    let claims = cluster.path("redis.toml");
    fs::write(
        &claims,
        "owner = \"Corp\"\nram_shards_limit = 48\nflash_shards_limit = 16\nfeatures = [\"bigstore\"]\n\
         expiration_date = \"2999-01-01T00:00:00Z\"\n",
    )
    .expect("a claims file");
    let out = cluster.path("redis.lic").to_string_lossy().into_owned();
    let claims = claims.to_string_lossy().into_owned();
    quartermaster(&format!("license sign --format redis --key {key} --claims {claims} --out {out}")).run().succeeds();
    let text = fs::read_to_string(&out).expect("a document");
    let body = json!({ "license": text }).to_string();
    assert_eq!(cluster.request(0, "GET", "/v1/license", b"").expect("a response").status, 404);
    let response = cluster.request(1, "PUT", "/v1/license", body.as_bytes()).expect("a response");
    assert_eq!((response.status, response.body.len()), (200, 0), "{response:?}");
    let levels = json!({"slave": "R1", "sequence": 1, "rows": [], "levels": {"ram_shards": 9, "flash_shards": 2}});
    cluster.write("POST", "/api/v1/usage", &levels);
    let shown: Vec<Value> = (0..3).map(|index| cluster.get(index, "/v1/license")).collect();
    assert!(shown.iter().all(|one| *one == shown[0]), "{shown:?}");
    assert_eq!(shown[0]["license"], text);
    assert_eq!((&shown[0]["shards_limit"], &shown[0]["ram_shards_in_use"]), (&json!(64), &json!(9)));
    vendor_client::run("redis-enterprise-0.10.0", "redis.py", &cluster, &[("QM_LICENSE", &text)]);
    let metrics = cluster.request(2, "GET", "/metrics", b"").expect("a response");
    let metrics = metrics.text();
    for line in [
        "license_shards_limit{cluster=\"test\",shard_type=\"ram\"} 48",
        "cluster_shards_limit{cluster=\"test\",shard_type=\"flash\"} 16",
        "bdb_shards_used{bdb=\"all\",cluster=\"test\",shard_type=\"ram\"} 9",
        "license_expiration_days{cluster=\"test\"} ",
    ] {
        assert!(metrics.contains(line), "{line} is not in {metrics}");
    }
}

#[test]
fn status_and_metrics_report_expiring_and_exceeded_limits() {
    let cluster = Cluster::start(1);
    for claims in [
        json!({"quota": 100, "expires": "2090-12-31"}),
        json!({"quota": 100, "starts": "2091-01-01", "expires": "2091-12-31"}),
        json!({"quota": 10, "starts": "2092-01-01"}),
    ] {
        cluster.install(&cluster.signed(&claims));
    }
    // The limit on nodes comes from the built-in license that every new cluster has.
    cluster.write("POST", "/api/v1/usage", &json!({"slave": "s", "sequence": 1, "levels": {"nodes": 1_006}}));
    cluster.run("status").prints_to_stdout("nodes: 1006 in use, but licenses allow 1000");
    let metrics = String::from_utf8(cluster.request(0, "GET", "/metrics", b"").expect("metrics").body).expect("text");
    for (name, end) in [
        ("quartermaster_license_covered", "} 0"),
        ("quartermaster_license_covered", "} 1"),
        ("quartermaster_license_loss", r#"kind="quota_bytes",name="enterprise"} 90"#),
        ("quartermaster_limit_excess", r#"{kind="level",name="nodes"} 6"#),
    ] {
        assert_eq!(metrics.lines().filter(|line| line.starts_with(name) && line.ends_with(end)).count(), 1, "{name}");
    }
}
