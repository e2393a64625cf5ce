//! Tests of what users are told about licenses, with signed documents of all six formats.

mod acceptance;
mod expiry;
mod life_cycle;
mod names;
mod overview;
mod succession;
mod takeover;
mod timeline;
mod warnings;

use hyper::HeaderMap;
use quartermaster_api::response::Response;
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_signing as signing;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::SigningKey;
use serde_json::{Value, json};

use super::estate::{Estate, lines};
use super::fixture::{Cluster, PASSWORD, basic};

/// The day after the one on which the cluster starts.
const TOMORROW: &str = "2026-11-23";
const LATER: &str = "2030-12-31";

/// A new cluster that trusts a key for each format.
struct Site {
    estate: Estate,
}

struct Installed {
    id: String,
    warnings: Vec<String>,
}

impl Site {
    async fn new() -> Site {
        Site::under(NEWEST_RULES).await
    }

    async fn under(rules: Rules) -> Site {
        let estate = Estate::of(Cluster::under(rules));
        estate.cluster.begin();
        for format in [Format::Native, Format::Elastic] {
            let public_key = key(format).public().expect("a key").to_pem();
            estate.ask(201, "POST keys", json!({"public_key": public_key, "label": "issuer"})).await;
        }
        Site { estate }
    }

    fn sign(&self, format: Format, claims: &Value) -> String {
        let claims = ClaimsFile(claims.as_object().expect("an object").clone());
        let now = self.estate.cluster.in_memory.view().state.now;
        signing::sign(format, &key(format), claims, now).expect("valid claims")
    }

    async fn install(&self, format: Format, claims: Value) -> Installed {
        self.post("licenses", format, claims).await
    }

    async fn replace(&self, old: &Installed, format: Format, claims: Value) -> Installed {
        self.post(&format!("licenses/{}/replace", old.id), format, claims).await
    }

    /// Installs a license, and checks that a dry run gives the same warnings.
    async fn post(&self, path: &str, format: Format, claims: Value) -> Installed {
        let document = self.sign(format, &claims);
        let (dry_run, _) = self.send("admin", &format!("POST /api/v1/dry-run/{path}"), &document).await;
        let (response, body) = self.send("admin", &format!("POST /api/v1/{path}"), &document).await;
        assert_eq!(response.status, 201, "{body}");
        assert_eq!(warnings(&dry_run), warnings(&response));
        Installed { id: body["id"].as_str().expect("an id").to_owned(), warnings: warnings(&response) }
    }

    async fn send(&self, user: &str, request: &str, body: &str) -> (Response, Value) {
        let (method, target) = request.split_once(' ').expect("a method and a path");
        let mut headers = HeaderMap::new();
        headers.insert("authorization", basic(user, PASSWORD).parse().expect("a header"));
        headers.insert("content-type", "application/json".parse().expect("a header"));
        let (response, text) = self.estate.cluster.ask(method, target, headers, body).await;
        (response, serde_json::from_str(&text).unwrap_or(Value::String(text)))
    }

    async fn report_levels(&self, levels: Value) {
        let sequence = self.estate.cluster.in_memory.view().state.heads.seq;
        let report = json!({"slave": "db-1", "sequence": sequence, "rows": [], "levels": levels});
        self.estate.ask(200, "POST usage", report).await;
    }

    /// Returns this field of the attention items of one kind.
    async fn attention(&self, kind: &str, field: &str) -> Vec<String> {
        let all = lines(&self.estate.get("attention").await["items"], &["kind", field]);
        all.iter().filter_map(|line| line.strip_prefix(&format!("{kind} "))).map(str::to_owned).collect()
    }
}

fn key(format: Format) -> SigningKey {
    let pem = match format {
        Format::Elastic => include_str!("../transcripts/issuer-rsa.pem"),
        _ => include_str!("../transcripts/issuer.pem"),
    };
    SigningKey::from_pem(pem).expect("a key")
}

/// Returns the claims for an amount of whatever a format licenses.
fn claims(format: Format, amount: u64, expires: &str) -> Value {
    match format {
        Format::Splunk => json!({"label": "Logs", "quota": amount, "expiration_time": expires}),
        Format::Elastic => {
            json!({"type": "platinum", "issued_to": "Acme", "issuer": "IT", "max_nodes": amount, "expiry_date": expires})
        }
        Format::Redis => json!({"owner": "Acme", "shards_limit": amount, "expiration_date": expires}),
        Format::Immuta => json!({"seats": amount, "expires": expires}),
        Format::Nuix => json!({"shortname": "review", "count": amount, "expiry": expires}),
        _ => json!({"label": "Logs", "quota": amount, "expires": expires}),
    }
}

fn with(mut claims: Value, name: &str, value: impl Into<Value>) -> Value {
    claims[name] = value.into();
    claims
}

fn warnings(response: &Response) -> Vec<String> {
    let headers = response.headers.iter().filter(|(name, _)| name.as_str().ends_with("warning"));
    headers.map(|(_, value)| String::from_utf8_lossy(value.as_bytes()).into_owned()).collect()
}
