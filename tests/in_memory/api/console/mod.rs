//! Tests the console without a browser: every page and action, rights, forged forms and unusual names. Tests that need a
//! browser or several nodes are in `scripts/tools/console/console_check.py`.

mod closing;
mod confirmations;
mod corrections;
mod details;
mod forms;
mod journal;
mod manual;
mod navigation;
mod overview;
mod owners;
mod pages;
mod pool_fields;
mod previews;
mod prose;
mod statements;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use hyper::HeaderMap;
use quartermaster_api::request::{Head, Raw, Request};
use quartermaster_api::response::Content;
use quartermaster_console::{Console, Manual};
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::SigningKey;
use quartermaster_signing::sign;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::fixture::{BEGIN, Cluster, PASSWORD};

type Pairs<'a> = &'a [(&'a str, &'a str)];

const OURS: Pairs = &[("sec-fetch-site", "same-origin")];

/// A cluster with a license, a pool, a slave and a seat, and a user of its console.
struct Desk {
    cluster: Cluster,
    console: Console,
    cookie: String,
}

struct Answer {
    target: String,
    status: u16,
    headers: HeaderMap,
    body: String,
    /// The body without the tags around dates and subjects, so that tests can look for whole sentences.
    text: String,
}

fn head(method: &str, target: &str, headers: Pairs) -> Head {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let headers = headers
        .iter()
        .map(|(name, value)| (name.parse().expect("a name"), value.as_bytes().try_into().expect("a value")));
    let raw = Raw {
        method: method.parse().expect("a method"),
        path: path.into(),
        query: query.into(),
        headers: headers.collect(),
    };
    Head::of(raw, Ipv4Addr::LOCALHOST.into(), Instant::now() + Duration::from_secs(300)).0
}

fn issuer() -> SigningKey {
    SigningKey::from_pem(include_str!("../transcripts/issuer.pem")).expect("is a key")
}

fn signed(claims: Value) -> String {
    signed_as(Format::Native, claims)
}

fn signed_as(format: Format, claims: Value) -> String {
    let claims = ClaimsFile::parse(&claims.to_string()).expect("are claims");
    sign(format, &issuer(), claims, Moment(BEGIN)).expect("can be signed")
}

fn encode(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

fn unescape(html: &str) -> String {
    "<>\"'&"
        .chars()
        .fold(html.to_owned(), |text, letter| text.replace(&format!("&#{};", letter as u32), &letter.to_string()))
}

fn between<'a>(text: &'a str, begin: &'a str, end: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(begin).skip(1).filter_map(move |rest| rest.split(end).next())
}

fn without_tags(html: &str, open: &str, close: &str) -> String {
    let mut parts = html.split(open);
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |text, part| text + &part.replacen(close, "", 1))
}

impl Answer {
    /// Returns the fields that a browser would submit for the page's form.
    fn form(&self) -> BTreeMap<String, String> {
        let form =
            between(&self.text, "class=\"edit\"", "</form>").next().unwrap_or_else(|| panic!("no form: {}", self.text));
        let attribute = |tag, name| between(tag, name, "\"").next().map_or_default(unescape);
        let mut values = BTreeMap::<String, String>::new();
        for input in between(form, "<input", ">")
            .filter(|tag| !(tag.contains("\"checkbox\"") || tag.contains("\"radio\"")) || tag.ends_with(" checked"))
        {
            let value = values.entry(attribute(input, " name=\"")).and_modify(|value| value.push('\n')).or_default();
            value.push_str(&attribute(input, " value=\""));
        }
        for (tag, text) in between(form, "<textarea", "</textarea>").filter_map(|area| area.split_once(">\n")) {
            values.insert(attribute(tag, " name=\""), unescape(text).replace('\n', "\r\n"));
        }
        for select in between(form, "<select", "</select>") {
            let chosen = between(select, "<option", ">").find(|tag| tag.ends_with(" selected")).unwrap_or(select);
            values.insert(attribute(select, " name=\""), attribute(chosen, " value=\""));
        }
        values
    }

    #[track_caller]
    fn is(&self, status: u16, text: &str) {
        assert!(
            self.status == status && self.text.contains(text),
            "{}: {}, not {status} with {text}\n{}",
            self.target,
            self.status,
            self.text
        );
    }
}

impl Desk {
    /// Signs in to a cluster that has not been used yet.
    async fn empty() -> Desk {
        let cluster = Cluster::new();
        cluster.begin();
        let mut desk =
            Desk { console: Console::new(cluster.context.clone(), Manual::default()), cluster, cookie: String::new() };
        desk.sign_in("admin").await;
        desk
    }

    async fn new() -> Desk {
        let desk = Desk::empty().await;
        desk.act("trust-key", &[("public_key", &issuer().public().expect("is a key").to_pem()), ("label", "issuer")])
            .await;
        desk.install(json!({"label": "Acme", "quota": "100GB", "seats": [{"type": "review", "count": 1}]})).await;
        desk.act("create-pool", &[("name", "web"), ("quota", "1GB"), ("slaves", "web-1\r\nweb-2\r\n")]).await;
        desk.api("POST", "usage", json!({"slave": "web-1", "sequence": 1, "rows": [{"bytes": 3_u64 << 30}]})).await;
        desk.api("POST", "sessions", json!({"type": "review"})).await;
        desk
    }

    async fn install(&self, claims: Value) {
        self.act("install-license", &[("text", &signed(claims))]).await;
    }

    async fn api(&self, method: &str, path: &str, body: Value) -> Value {
        let (_, text) = self.cluster.ask_as("admin", method, &format!("/api/v1/{path}"), &body.to_string()).await;
        serde_json::from_str(&text).unwrap_or_default()
    }

    async fn read(&self, path: &str) -> Value {
        self.api("GET", path, Value::Null).await
    }

    async fn ask(&self, method: &str, target: &str, headers: Pairs<'_>, body: &str) -> Answer {
        let head = Arc::new(head(method, target, &[headers, &[("cookie", &self.cookie)]].concat()));
        let response = self.console.serve(Request { head, body: Bytes::from(body.to_owned()).into() }).await;
        let bytes = match response.body {
            Content::Whole(bytes) => bytes.to_vec(),
            Content::Stream(chunks) => {
                chunks.map(|chunk| chunk.expect("comes whole")).collect::<Vec<_>>().await.concat()
            }
        };
        let (headers, body) = (response.headers.into_iter().collect(), String::from_utf8(bytes).expect("is text"));
        let text = without_tags(&body, "<span class=\"date\">", "</span>");
        let text = without_tags(&text, "<b class=\"subject\">", "</b>");
        Answer { target: target.to_owned(), status: response.status.as_u16(), headers, body, text }
    }

    async fn get(&self, target: &str) -> Answer {
        self.ask("GET", target, &[], "").await
    }

    /// Sends a page's form with some fields changed.
    async fn send(&self, page: &Answer, typed: Pairs<'_>) -> Answer {
        let mut form = page.form();
        for (name, value) in typed {
            assert!(page.text.contains(&format!("name=\"{name}\"")), "{} has no field {name}", page.target);
            form.insert((*name).to_owned(), (*value).to_owned());
        }
        let pairs: Vec<String> = form.iter().map(|(name, value)| format!("{name}={}", encode(value))).collect();
        self.ask("POST", &page.target, OURS, &pairs.join("&")).await
    }

    /// Takes an action to its end, through its preview if it has one.
    async fn act(&self, action: &str, typed: Pairs<'_>) {
        let answer = self.send(&self.get(&format!("/ui/do/{action}")).await, typed).await;
        let answer = if answer.status == 200 { self.send(&answer, &[]).await } else { answer };
        answer.is(303, "");
        self.get(answer.headers["location"].to_str().expect("is text")).await.is(200, "Done: ");
    }

    async fn sign_in(&mut self, user: &str) {
        self.cookie.clear();
        self.sign_in_at(&self.get("/ui/").await, user).await.is(303, "");
    }

    async fn sign_in_at(&mut self, page: &Answer, user: &str) -> Answer {
        let answer = self.send(page, &[("_user", user), ("_password", PASSWORD)]).await;
        self.cookie = answer.headers["set-cookie"].to_str().expect("is text").split(';').take(1).collect();
        answer
    }
}
