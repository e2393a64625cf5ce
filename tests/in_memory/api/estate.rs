//! An in-memory cluster with a stack of 1,000 bytes a day, and helpers to populate and query it.

use std::cell::Cell;

use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_replica::Page;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{issuer, license, system};
use serde_json::{Value, json};

use super::fixture::{BEGIN, Cluster, PASSWORD, stamp};

pub(super) const HOUR: u64 = 3_600_000;
pub(super) const DAY: u64 = 24 * HOUR;
/// The pool that comes with the stack.
pub(super) const REST: &str = "auto_generated_pool_enterprise";

pub(super) struct Estate {
    pub(super) cluster: Cluster,
    sequence: Cell<u64>,
}

impl Estate {
    /// Under the newest rules, at 2026-11-22T10:00:00Z.
    pub(super) fn new() -> Estate {
        Estate::under(NEWEST_RULES)
    }

    /// Like [`Estate::new`], for a test whose subject is a certain rules version.
    pub(super) fn under(rules: Rules) -> Estate {
        let estate = Estate::of(Cluster::under(rules));
        estate.run(Command::TrustKey(issuer()));
        estate.install(license("main", 1_000));
        estate
    }

    pub(super) fn of(cluster: Cluster) -> Estate {
        Estate { cluster, sequence: Cell::new(0) }
    }

    pub(super) fn run(&self, command: Command) {
        let admin = Actor { user: "admin".into(), credential: Credential::Password { version: 1 } };
        let outcome = self.cluster.in_memory.submit(admin, None, command).outcome;
        assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
    }

    pub(super) fn install(&self, license: License) {
        self.run(Command::InstallLicense { license: Box::new(license), replaced: None });
    }

    /// Lets time pass until so long after the beginning.
    pub(super) fn at(&self, ms: u64) {
        self.cluster.in_memory.set_time(stamp(BEGIN + ms));
        self.cluster.in_memory.submit(system(), None, Command::Mark);
    }

    /// Like [`Estate::at`], but the cluster runs on every day in between.
    pub(super) fn run_until(&self, ms: u64) {
        let now = self.cluster.in_memory.view().state.now.0 - BEGIN;
        (now..ms).step_by(DAY as usize).skip(1).chain([ms]).for_each(|ms| self.at(ms));
    }

    /// Sets cluster time back to so long after the beginning.
    pub(super) fn set_back(&self, ms: u64) {
        self.cluster.in_memory.set_time(stamp(BEGIN + ms));
        self.run(Command::SetTime(self.cluster.in_memory.right_time()));
    }

    /// Returns the response to `METHOD PATH`, which must have this status.
    pub(super) async fn ask(&self, status: u16, request: &str, body: Value) -> Value {
        self.ask_as("admin", status, request, body).await
    }

    pub(super) async fn ask_as(&self, user: &str, status: u16, request: &str, body: Value) -> Value {
        let (method, path) = request.split_once(' ').expect("a method and a path");
        let (found, text) = self.cluster.ask_as(user, method, &format!("/api/v1/{path}"), &body.to_string()).await;
        assert_eq!(found, status, "{request}: {text}");
        serde_json::from_str(&text).unwrap_or_default()
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        self.ask(200, &format!("GET {path}"), json!({})).await
    }

    pub(super) async fn refuses(&self, path: &str) {
        assert_eq!(self.ask(400, &format!("GET {path}"), json!({})).await["error"]["done"], "no");
    }

    pub(super) async fn pool(&self, name: &str, quota: u64, slave: &str) {
        self.ask(201, "POST pools", json!({"name": name, "stack": "enterprise", "quota": quota, "slaves": [slave]}))
            .await;
    }

    /// Creates a user who may report for this slave or pattern.
    pub(super) async fn reporter(&self, name: &str, slave: Option<&str>) {
        let user = json!({"name": name, "password": PASSWORD, "roles": ["reporter"], "slave": slave});
        self.ask(201, "POST users", user).await;
    }

    pub(super) async fn report(&self, slave: &str, bytes: u64) {
        self.report_rows(slave, json!([{"bytes": bytes, "host": slave}])).await;
    }

    pub(super) async fn report_rows(&self, slave: &str, rows: Value) {
        self.sequence.set(self.sequence.get() + 1);
        self.ask(200, "POST usage", json!({"slave": slave, "sequence": self.sequence.get(), "rows": rows})).await;
    }
}

// A fuzz target shares the fixture's file, and does not have the test kit.
impl Cluster {
    /// Checks that the whole state survives a checkpoint and a replay.
    #[track_caller]
    pub(crate) fn assert_durable(&self) {
        assert_durable(&self.in_memory.view().state, &self.in_memory.journal(Page { after: 0, limit: usize::MAX }));
    }
}

/// These fields of each item of a list, as a line.
pub(super) fn lines(list: &Value, fields: &[&str]) -> Vec<String> {
    let cell = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let line = |item: &Value| fields.iter().map(|field| cell(&item[field])).collect::<Vec<_>>().join(" ");
    list.as_array().expect("a list").iter().map(line).collect()
}
