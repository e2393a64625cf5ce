//! Sends every method and path that the five vendors document to each of three nodes, and reads each write on another
//! node. This needs no program other than `quartermaster`.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_testkit::{Response, assert_contains};
use serde_json::{Value, json};

use crate::harness::retries::json_headers;
use crate::harness::{ADMIN, Cluster, DEFAULT_POOL, PASSWORD};

const SLAVE: &str = "5D1C7E52-90AB-4C3D-8E6F-0123456789AB";
const SEAT_TYPE: &str = "enterprise-workstation";
const SEAT_HOLDER: &str = "analyst";

/// A client of one node.
struct Client<'a> {
    cluster: &'a Cluster,
    node: usize,
    headers: String,
}

impl<'a> Client<'a> {
    fn new(cluster: &'a Cluster, node: usize, headers: impl Into<String>) -> Client<'a> {
        Client { cluster, node, headers: headers.into() }
    }

    /// Returns a client of the next node, with the same headers.
    fn neighbor(&self) -> Client<'a> {
        Client::new(self.cluster, (self.node + 1) % self.cluster.nodes.len(), &self.headers)
    }

    /// Sends a request such as `GET /about`, and checks the status of the response.
    #[track_caller]
    fn send(&self, request: &str, body: &str, status: u16) -> Response {
        let (method, path) = request.split_once(' ').expect("a method and a path");
        let node = &self.cluster.nodes[self.node];
        let response = self.cluster.retries.send(&[node.api], method, path, &self.headers, body.as_bytes());
        assert_eq!(response.status, status, "{request} at {}: {response:?}", node.name);
        response
    }

    #[track_caller]
    fn get(&self, path: &str) -> Value {
        self.send(&format!("GET {path}"), "", 200).json()
    }

    /// Reads a Splunk entry and its collection in both formats, and returns the entry's content.
    #[track_caller]
    fn entry(&self, collection: &str, name: &str) -> Value {
        let mut content = Value::Null;
        for path in [format!("/services/licenser/{collection}"), format!("/services/licenser/{collection}/{name}")] {
            assert_contains(&self.send(&format!("GET {path}"), "", 200).text(), &format!("<title>{name}</title>"));

            let feed = self.get(&format!("{path}?output_mode=json"));
            let entry = feed["entry"].as_array().into_iter().flatten().find(|entry| entry["name"] == name);
            content = entry.unwrap_or_else(|| panic!("{path} lacks {name}: {feed}"))["content"].clone();
        }
        content
    }
}

fn basic_auth() -> String {
    format!("Authorization: Basic {}\r\n", STANDARD.encode(format!("{ADMIN}:{PASSWORD}")))
}

/// Returns the request body that `license sign` makes of these claims.
fn signed_body(cluster: &Cluster, format: &str, claims: &Value) -> String {
    let key = if format == "elastic" { "rsa.pem" } else { "issuer.pem" };
    fs::write(cluster.path("claims.json"), claims.to_string()).expect("cannot write the claims");
    let sign = format!("license sign --format {format} --key {key} --claims claims.json --request-body");
    cluster.anonymous(&sign).run().succeeds().stdout()
}

#[test]
fn every_documented_method_and_path_works_on_each_node() {
    let mut cluster = Cluster::licensed(3);
    cluster.anonymous("license keygen --algorithm rsa --out rsa.pem").run().succeeds();
    cluster.run("key trust rsa.pem.pub").succeeds();

    // Splunk's API only lists a slave after a report, and a message once a pool is over its quota.
    cluster.write(
        "POST",
        "/api/v1/pools",
        &json!({"name": "tiny", "stack": "enterprise", "quota": 1, "slaves": [SLAVE]}),
    );
    cluster.report(SLAVE, 2);

    let seats = signed_body(&cluster, "nuix", &json!({"shortname": SEAT_TYPE, "count": 3, "workers": 8}));
    cluster.install(seats.as_bytes());
    cluster.write(
        "POST",
        "/api/v1/users",
        &json!({"name": SEAT_HOLDER, "password": PASSWORD, "roles": ["seat_holder"]}),
    );

    for node in 0..3 {
        let splunk = Client::new(&cluster, node, basic_auth());
        splunk_reads(&splunk);
        splunk_licenses(&splunk);
        splunk_pools(&splunk);
        splunk_groups(&splunk);
        elasticsearch(&cluster, node);
        redis(&cluster, node);
        immuta(&cluster, node);
        nuix(&cluster, node);
    }
    cluster.wait_until_equal();
}

fn splunk_reads(client: &Client<'_>) {
    assert_eq!(client.entry("stacks", "enterprise")["quota"], 10_u64 << 40);
    assert_eq!(client.entry("slaves", SLAVE)["active_pool_ids"], json!(["tiny"]));
    assert_eq!(client.entry("localslave", "license")["master_uri"], "self");

    let messages = client.get("/services/licenser/messages?output_mode=json&search=pool_over_quota");
    let id = messages["entry"][0]["name"].as_str().expect("a message");
    assert_eq!(client.entry("messages", id)["pool_id"], "tiny");
}

fn splunk_licenses(client: &Client<'_>) {
    let label = format!("R&D + ops {}", client.node);
    let body = signed_body(client.cluster, "splunk", &json!({"label": label, "quota": "3GB"}));
    let added = client.send("POST /services/licenser/licenses?output_mode=json", &body, 201).json();
    let hash = added["entry"][0]["name"].as_str().expect("a hash");
    for reader in [client, &client.neighbor()] {
        let license = reader.entry("licenses", hash);
        assert_eq!((&license["label"], &license["quota"]), (&json!(label), &json!(3_u64 << 30)));
    }

    client.send(&format!("DELETE /services/licenser/licenses/{hash}"), "", 200);
    client.neighbor().send(&format!("GET /services/licenser/licenses/{hash}"), "", 404);

    // Splunk opens any file that `name` points to. A node only reads from its `license_folder`.
    let outside = format!("name={}", client.cluster.path("signed.license").display());
    assert_contains(&client.send("POST /services/licenser/licenses", &outside, 400).text(), "license_folder");
}

fn splunk_pools(client: &Client<'_>) {
    assert_eq!(client.entry("pools", DEFAULT_POOL)["quota"], "MAX");

    client.send("POST /services/licenser/pools", "name=shop&quota=50MB&stack_id=enterprise&slaves=a", 201);
    assert_eq!(client.neighbor().entry("pools", "shop")["quota"], 50 << 20);

    client.send("POST /services/licenser/pools/shop", "quota=2GB&slaves=b&append_slaves=true&description=web", 200);
    let pool = client.neighbor().entry("pools", "shop");
    assert_eq!((&pool["quota"], &pool["slaves"]), (&json!(2_u64 << 30), &json!(["a", "b"])));

    client.send("DELETE /services/licenser/pools/shop", "", 200);
    client.neighbor().send("GET /services/licenser/pools/shop", "", 404);
}

fn splunk_groups(client: &Client<'_>) {
    for group in ["Free", "Enterprise"] {
        assert_eq!(client.entry("groups", group)["is_active"], false);
        client.send(&format!("POST /services/licenser/groups/{group}"), "is_active=1", 200);
        assert_eq!(client.neighbor().entry("groups", group)["is_active"], true);
    }
}

fn elasticsearch(cluster: &Cluster, node: usize) {
    let client = Client::new(cluster, node, json_headers(&cluster.token));
    for (method, kind) in [("PUT", "platinum"), ("POST", "basic")] {
        let uid = format!("{kind}-{node}");
        let license = json!({
            "uid": uid, "type": kind, "issue_date_in_millis": 1_700_000_000_000_u64, "max_nodes": 4,
            "expiry_date_in_millis": 4_000_000_000_000_u64, "issued_to": "Shop", "issuer": "IT", "signature": "none",
        });
        let unsigned = json!({"licenses": [license]});
        let request = format!("{method} /_license?master_timeout=-1&timeout=-1");
        assert_contains(&client.send(&request, &unsigned.to_string(), 400).text(), "license sign --format elastic");

        let body = signed_body(cluster, "elastic", &unsigned);
        if kind == "basic" {
            assert_eq!(client.send(&request, &body, 200).json()["acknowledged"], false, "a downgrade");
        }
        let installed = client.send(&format!("{request}&acknowledge=true"), &body, 200).json();
        assert_eq!(installed, json!({"acknowledged": true, "license_status": "valid"}));
        assert_eq!(client.neighbor().get("/_license")["license"]["uid"], uid);
    }
}

fn redis(cluster: &Cluster, node: usize) {
    let client = Client::new(cluster, node, basic_auth() + "Content-Type: application/json\r\n");
    for (path, shards) in [("/v1/license", 10 + node), ("/license", 20 + node)] {
        let body = signed_body(cluster, "redis", &json!({"shards_limit": shards, "expiration_date": "2199-12-31"}));
        client.send(&format!("PUT {path}"), &body, 200);
        for reader in [&client, &client.neighbor()] {
            assert_eq!(reader.get(path)["shards_limit"], shards);
        }
    }
}

fn immuta(cluster: &Cluster, node: usize) {
    let client = Client::new(cluster, node, json_headers(&cluster.token));
    let seats = 30 + node;
    let body = signed_body(cluster, "immuta", &json!({"seats": seats}));
    let id = client.send("POST /admin/license", &body, 200).json()["id"].clone();

    // The documentation's example for deleting a license uses GET by mistake.
    assert_eq!(client.get(&format!("/admin/license/{id}"))["deleted"], false);
    for reader in [&client, &client.neighbor()] {
        assert_eq!(reader.get("/admin/license")[0]["id"], id);
        assert_eq!(reader.get("/admin/license/licenseStatus")["licenseSeats"], seats);
    }

    assert_eq!(client.send(&format!("DELETE /admin/license/{id}"), "", 200).json()["deleted"], true);
    assert_eq!(client.neighbor().get("/admin/license"), json!([]));
}

fn nuix(cluster: &Cluster, node: usize) {
    let headers = "Accept: application/vnd.nuix.v1+json\r\nContent-Type: application/json\r\n";
    let anonymous = Client::new(cluster, node, headers);
    assert_eq!(anonymous.get("/licenses")[0]["count"], 3);
    assert_eq!(anonymous.get("/about")["startupTime"], Value::Null);

    let login = json!({"username": SEAT_HOLDER, "password": PASSWORD, "licenseShortName": SEAT_TYPE, "workers": 2});
    let session = anonymous.send("PUT /authenticatedUsers/login", &login.to_string(), 201).json();
    assert_eq!(session["workersGranted"], 2);
    let free = &anonymous.neighbor().get("/licenses")[0];
    assert_eq!((&free["count"], &free["workers"]), (&json!(2), &json!(6)));

    let token = session["authToken"].as_str().expect("a token");
    let client = Client::new(cluster, node, format!("nuix-auth-token: {token}\r\n"));
    assert!(client.get("/about")["startupTime"].is_u64());

    let logout = format!("DELETE /authenticatedUsers/{SEAT_HOLDER}");
    anonymous.send(&logout, "", 401);
    assert_eq!(client.send(&logout, "", 200).json(), json!({"success": true}));
    assert_eq!(anonymous.neighbor().get("/licenses")[0]["count"], 3);
}
