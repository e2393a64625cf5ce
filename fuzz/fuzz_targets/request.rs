//! Sends an arbitrary request as an administrator. No API may panic or respond with a 5xx, and Splunk's must return one
//! complete document. The input has the format of the tests' transcripts: the method and target, the headers, an empty
//! line, and the body.
#![no_main]

use std::cell::RefCell;

use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderName, HeaderValue};
use libfuzzer_sys::fuzz_target;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::{Actor, Credential, TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_fuzz::{TRUSTED, requests, seed};

#[path = "../../tests/in_memory/api/fixture.rs"]
#[allow(dead_code)]
mod fixture;

/// A token of the administrator.
const TOKEN: &str = "qm_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
/// How many requests one cluster answers before a new one replaces it, because each request may change its state.
const REQUESTS: usize = 200;

thread_local! {
    // Time is paused, so that requests that wait for a seat or a job end at once.
    static RUNTIME: tokio::runtime::Runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("starts");
    static CLUSTER: RefCell<(usize, Option<fixture::Cluster>)> = const { RefCell::new((0, None)) };
}

fn fresh() -> fixture::Cluster {
    let cluster = fixture::Cluster::new();
    cluster.begin();
    let admin = || Actor { user: "admin".into(), credential: Credential::Password { version: 1 } };
    let token = UserCommand::CreateToken {
        user: "admin".into(),
        hash: sha256(&[TOKEN.as_bytes()]),
        kind: TokenKind::Session,
        label: "fuzz".into(),
        ttl_ms: 3_600_000,
    };
    cluster.in_memory.submit(admin(), None, Command::User(token));
    for key in TRUSTED.values() {
        cluster.in_memory.submit(admin(), None, Command::TrustKey(key.clone()));
    }
    cluster
}

fuzz_target!(init: seed(requests()), |text: &str| {
    let (head, body) = text.split_once("\n\n").unwrap_or((text, ""));
    let mut lines = head.lines();
    let Some((method, target)) = lines.next().and_then(|line| line.split_once(' ')) else { return };
    if method.is_empty() || hyper::Method::from_bytes(method.as_bytes()).is_err() {
        return;
    }
    let mut headers = HeaderMap::new();
    for line in lines.take(50) {
        let Some((name, value)) = line.split_once(": ") else { return };
        let (Ok(name), Ok(value)) = (name.parse::<HeaderName>(), value.parse::<HeaderValue>()) else { return };
        // Checking passwords is slow, and other tests cover it.
        if name != AUTHORIZATION && name != "cookie" {
            headers.append(name, value);
        }
    }
    let bearer = HeaderValue::from_str(&format!("Bearer {TOKEN}")).expect("is a value");
    headers.insert(AUTHORIZATION, bearer);
    // Requests for logins and users also contain passwords.
    let slow = ["login", "auth", "users", "authenticate", "password"];
    if slow.iter().any(|word| target.contains(word)) {
        return;
    }
    CLUSTER.with_borrow_mut(|(answered, cluster)| {
        if *answered % REQUESTS == 0 {
            *cluster = Some(fresh());
        }
        *answered += 1;
        let cluster = cluster.as_ref().expect("there is one");
        let (response, answer) = RUNTIME.with(|runtime| runtime.block_on(cluster.ask(method, target, headers, body)));
        assert!(response.status.as_u16() < 500, "{}: {answer}", response.status);
        if target.starts_with("/services") && !answer.is_empty() {
            let json = serde_json::from_str::<serde_json::Value>(&answer).is_ok();
            assert!(json || roxmltree::Document::parse(&answer).is_ok(), "no document: {answer}");
        }
    });
});
