//! A customer's cluster in memory, with a clock that may be wrong.

use std::sync::Arc;

use hyper::HeaderMap;
use quartermaster::client::Expected;
use quartermaster::client::types::Timestamp;
use quartermaster_api::auth::token;
use quartermaster_api::{Context, Limits};
use quartermaster_core::domain::account::user::{Actor, Credential, TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::license::{Format, LicenseId};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::rules::ChangeSeatRules;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, Stamp};
use quartermaster_replica::Replica;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::SigningKey;
use quartermaster_signing::{read_license, sign};
use quartermaster_system::identity::{CurrentSigner, site};
use quartermaster_testkit::world::{stamp, system};
use serde_json::{Value, json};

use crate::api::fixture::{BEGIN, Cluster};
use crate::audit::Keys;

pub(super) const MINUTE: u64 = 60_000;
pub(super) const HOUR: u64 = 60 * MINUTE;
pub(super) const DAY: u64 = 24 * HOUR;
/// Release dates before and after the end of [`OLD_RELEASES`].
pub(super) const OLD: &str = "2025-01-01";
pub(super) const NEW: &str = "2026-06-01";
pub(super) const OLD_RELEASES: &str = "2025-12-31";
const NONCE: &str = "000102030405060708090a0b0c0d0e0f";

pub(super) fn time(ms: u64) -> Value {
    json!(Timestamp::from_millis(ms))
}

fn vendor() -> SigningKey {
    SigningKey::from_pem(include_str!("../../../examples/example-issuer.pem")).expect("a key")
}

pub(super) fn live(is_renewal: bool) -> Expected {
    let mut expected = Expected::fresh("solver", "", NONCE);
    expected.is_renewal = is_renewal;
    expected
}

pub(super) fn saved() -> Expected {
    Expected::borrowed("solver", "")
}

pub(super) struct Customer {
    pub(super) cluster: Cluster,
    token: String,
    site: String,
    /// The true time, which programs use to verify proofs.
    pub(super) now: u64,
    /// How far the cluster's clock is ahead of it.
    pub(super) ahead: i64,
}

impl Customer {
    pub(super) fn new(rules: Rules) -> Customer {
        let Cluster { in_memory, .. } = Cluster::under(rules);
        let keys = Keys::of("0b7c9a54-3f0e-4b6e-9a51-5a1f6f3c2d10", 2100);
        let mut context = Context::new(Replica::InMemory(in_memory.clone()), Limits::default());
        context.signer = Some(CurrentSigner::new(Arc::new(keys.signer)));
        let (token, hash) = token::fresh().expect("a token");
        let (cluster, site) = (Cluster { in_memory, context: Arc::new(context) }, site(&keys.ca).expect("a site"));
        let customer = Customer { cluster, token, site: hex::encode(site), now: BEGIN, ahead: 0 };
        assert!(customer.accepts(Command::TrustKey(vendor().public().expect("a key").trusted("vendor".into()))));
        let (user, kind, label, ttl_ms) = ("admin".into(), TokenKind::Api, "".into(), 366 * DAY);
        assert!(customer.accepts(Command::User(UserCommand::CreateToken { user, hash, kind, label, ttl_ms })));
        customer
    }

    pub(super) fn adopt(&self, rules: Rules) {
        self.cluster.in_memory.submit(system(), None, Command::UpgradeRules { rules });
    }

    pub(super) fn state(&self) -> Arc<State> {
        self.cluster.in_memory.view().state
    }

    pub(super) fn submit(&self, command: Command) -> Outcome {
        let admin = Actor { user: "admin".into(), credential: Credential::Password { version: 1 } };
        self.cluster.in_memory.submit(admin, None, command).outcome
    }

    pub(super) fn accepts(&self, command: Command) -> bool {
        matches!(self.submit(command), Outcome::Done(_))
    }

    pub(super) fn seat(&self, command: SeatCommand) -> bool {
        self.accepts(Command::Seat(command))
    }

    /// Signs seats of `solver` for this site, with these claims added or replaced.
    pub(super) fn signed(&self, count: u64, workers: u64, changes: &Value) -> String {
        let mut claims = json!({
            "sites": [self.site], "starts": "2026-01-01", "grace": "1h", "borrow_for": "90d",
            "seats": [{"type": "solver", "count": count, "workers": workers}],
        });
        changes.as_object().expect("claims").iter().for_each(|(name, value)| claims[name] = value.clone());
        claims.as_object_mut().expect("claims").retain(|_, value| !value.is_null());
        let claims = ClaimsFile::parse(&claims.to_string()).expect("claims");
        sign(Format::Native, &vendor(), claims, Moment(BEGIN)).expect("signed")
    }

    /// Returns the license's id, unless it is refused.
    pub(super) fn install(&self, document: &str) -> Option<LicenseId> {
        let license = read_license(document, &self.state().licensing.keys).expect("a license");
        let id = license.id;
        self.accepts(Command::InstallLicense { license: Box::new(license), replaced: None }).then_some(id)
    }

    pub(super) fn allow_borrows(&self, lease_ms: u64) {
        let (lease_ms, borrow_seats, borrow_ms) = (Some(lease_ms), Some(100), Some(90 * DAY));
        let changes = Box::new(ChangeSeatRules { lease_ms, borrow_seats, borrow_ms, ..ChangeSeatRules::default() });
        assert!(self.seat(SeatCommand::SetRules { seat_type: "solver".into(), changes, order: None }));
    }

    /// Returns the id of the seat or of the place in the queue, unless the checkout is refused.
    pub(super) fn take(&self, workers: Option<u64>, queue: bool) -> Option<u64> {
        let (seat_type, address, client) = (Some("solver".into()), "::1".into(), "".into());
        let checkout =
            Checkout { seat_type, workers, overflow_policy: OverflowPolicy::Clamp, hash: None, queue, address, client };
        self.seat(SeatCommand::Checkout { request: checkout, short_lease: false }).then(|| self.state().seats.last)
    }

    /// Gives a seat a token and revokes that, which ends even a seat that stays borrowed.
    pub(super) fn revoke(&self, id: u64) {
        let (_, hash) = token::fresh().expect("a token");
        if self.seat(SeatCommand::Claim { id, hash }) {
            let token = self.state().seats.sessions[&id].token.expect("a token");
            assert!(self.accepts(Command::User(UserCommand::RevokeToken { id: token })));
            assert!(!self.state().seats.sessions.contains_key(&id));
        }
    }

    pub(super) async fn proof(&self, id: u64) -> String {
        let mut headers = HeaderMap::new();
        headers.insert("authorization", format!("Bearer {}", self.token).parse().expect("a header"));
        let target = format!("/api/v1/sessions/{id}/proof?nonce={NONCE}");
        let (response, proof) = self.cluster.ask("GET", &target, headers, "").await;
        assert_eq!(response.status, 200, "{proof}");
        proof
    }

    /// Lets time pass. After an outage, leases are extended instead of ended.
    pub(super) fn pass(&mut self, ms: u64, after_outage: bool) {
        self.now += ms;
        self.cluster.in_memory.set_time(Stamp { after_outage, ..stamp(self.now.saturating_add_signed(self.ahead)) });
        // Any command makes the cluster handle its deadlines.
        self.seat(SeatCommand::Heartbeat { id: 0 });
    }

    /// Changes the cluster's clock. An administrator accepts a step back.
    pub(super) fn set_clock(&mut self, ahead: i64) {
        let is_back = ahead < std::mem::replace(&mut self.ahead, ahead);
        self.pass(0, !is_back);
        if is_back {
            assert!(self.accepts(Command::SetTime(self.cluster.in_memory.right_time())));
        }
    }
}
