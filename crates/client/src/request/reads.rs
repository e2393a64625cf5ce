//! Typed reads.
//!
//! Each entry of the table below defines a constructor of [`Request`]. An entry with a response type also defines a
//! method of [`Client`] with the same name, which sends that request and deserializes the response. If the type is a
//! `Vec`, the method fetches all pages of the list.
//!
//! An entry has no response type if callers need the raw response, or select its content with query parameters.

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::types::{
    Agent, Attention, Cents, Cluster, Forecast, Group, Headroom, HeadroomQuery, IdTokenRequest, Identity,
    JournalRecord, Key, KnownRight, License, LicenseWarnings, LicenseWarningsQuery, LicensedUse, Message, OidcStatus,
    Page, Pool, Renewals, Rights, Role, Seat, SeatType, Settings, SignedPosition, Slave, SlaveIdentity, Source,
    SourceFeature, SourceHolder, Stack, Statement, Token, UsageHours, User, UserGroup, WatchedLicense,
};
use crate::{Client, ClientError, Period, Request, StatementScope};

/// Number of list items to request at a time. A whole list may be too large for one response.
const PAGE_ITEMS: usize = 10_000;

// The first rule expands each entry twice. `@request` has rules for entries without and with a response type, and
// `@method` for no response type, a list and a single value.
macro_rules! reads {
    ($(
        $(#[$doc:meta])* fn $name:ident($($arg:ident: $type:ty),*) $(-> $response:ident $(<$item:ident>)?)?
        $request:block
    )*) => {
        /// Constructors for reads. Use them with [`Client::send`] to add query parameters, or to get the response
        /// exactly as the node sent it. The request for a list returns one [`Page`].
        impl Request {
            $(reads!(@request $(#[$doc])* fn $name($($arg: $type),*) $request $($response)?);)*
        }

        /// Typed reads. See [`ClientError`] for the errors.
        impl Client {
            $(reads!(@method $(#[$doc])* fn $name($($arg: $type),*) $(-> $response $(<$item>)?)?);)*
        }
    };
    (@request $(#[$doc:meta])* fn $name:ident($($arg:ident: $type:ty),*) $request:block) => {
        $(#[$doc])*
        #[must_use]
        pub fn $name($($arg: $type),*) -> Request $request
    };
    (@request $(#[$doc:meta])* fn $name:ident($($arg:ident: $type:ty),*) $request:block $response:ident) => {
        #[doc = concat!("Returns the request that [`Client::", stringify!($name), "`] sends.")]
        #[must_use]
        pub fn $name($($arg: $type),*) -> Request $request
    };
    (@method $(#[$doc:meta])* fn $name:ident($($arg:ident: $type:ty),*)) => {};
    (@method $(#[$doc:meta])* fn $name:ident($($arg:ident: $type:ty),*) -> Vec<$item:ident>) => {
        $(#[$doc])*
        pub async fn $name(&self, $($arg: $type),*) -> Result<Vec<$item>, ClientError> {
            self.all_pages(&Request::$name($($arg),*)).await
        }
    };
    (@method $(#[$doc:meta])* fn $name:ident($($arg:ident: $type:ty),*) -> $response:ty) => {
        $(#[$doc])*
        pub async fn $name(&self, $($arg: $type),*) -> Result<$response, ClientError> {
            self.send(Request::$name($($arg),*)).await?.read()
        }
    };
}

impl Client {
    /// Returns all items of a list under `/api/v1`, such as `users`, fetching as many pages as needed.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, ClientError> {
        self.all_pages(&Request::get([path])).await
    }

    async fn all_pages<T: DeserializeOwned>(&self, list: &Request) -> Result<Vec<T>, ClientError> {
        let mut items = Vec::new();
        let mut after: Option<String> = None;
        loop {
            let request = list.clone().query("limit", PAGE_ITEMS).maybe("after", after);
            let page: Page<T> = self.send(request).await?.read()?;
            items.extend(page.items);
            after = page.next;
            if after.is_none() {
                return Ok(items);
            }
        }
    }
}

fn in_period(request: Request, period: Period) -> Request {
    match period {
        Period::Preset(preset) => request.query("period", preset),
        Period::Between(from, to) => request.query("from", from).query("to", to),
        Period::Since(from) => request.query("from", from),
    }
}

reads! {
    /// Returns the user that this client authenticates as, with the user's rights.
    fn whoami() -> Identity {
        Request::get(["whoami"])
    }

    /// Returns all users.
    fn users() -> Vec<User> {
        Request::get(["users"])
    }

    /// Returns a user.
    fn user(name: &str) -> User {
        Request::get(["users", name])
    }

    /// Returns a user's rights and the equivalent vendor permissions.
    fn user_rights(name: &str) -> Rights {
        Request::get(["users", name, "rights"])
    }

    /// Returns all rights and the equivalent vendor permissions, on a single page.
    fn rights() -> Page<KnownRight> {
        Request::get(["rights"])
    }

    /// Returns all user groups, without their members.
    fn user_groups() -> Vec<UserGroup> {
        Request::get(["user-groups"])
    }

    /// Returns a user group, including its members.
    fn user_group(name: &str) -> UserGroup {
        Request::get(["user-groups", name])
    }

    /// Returns the OpenID Connect providers of the node that responds.
    fn oidc() -> OidcStatus {
        Request::get(["oidc"])
    }

    /// Has a node read the keys of its OpenID Connect providers, or check an ID token without signing in.
    fn check_oidc(token: Option<&IdTokenRequest>) -> OidcStatus {
        let request = Request::post(["oidc", "check"]).read_only();
        match token {
            Some(token) => request.json(token),
            None => request,
        }
    }

    /// Returns all roles.
    fn roles() -> Vec<Role> {
        Request::get(["roles"])
    }

    /// Returns a role.
    fn role(name: &str) -> Role {
        Request::get(["roles", name])
    }

    /// Returns the caller's tokens, or those of all users if the caller has the `manage_users` right.
    fn tokens() -> Vec<Token> {
        Request::get(["tokens"])
    }

    /// Returns the public keys of all issuers.
    fn issuer_keys() -> Vec<Key> {
        Request::get(["keys"])
    }

    /// Returns an issuer's public key.
    fn issuer_key(id: &str) -> Key {
        Request::get(["keys", id])
    }

    /// Returns all installed licenses.
    fn licenses() -> Vec<License> {
        Request::get(["licenses"])
    }

    /// Returns a license, without its original document.
    fn license(id: &str) -> License {
        Request::get(["licenses", id])
    }

    /// Creates a request for a license's original document.
    fn license_text(id: &str) {
        Request::get(["licenses", id, "text"]).accept("text/plain")
    }

    /// Returns the use and the limit of everything that is licensed, on a single page.
    fn license_use() -> Page<LicensedUse> {
        Request::get(["license-use"])
    }

    /// Returns the warnings about installing several licenses, without installing them.
    fn license_warnings(query: &LicenseWarningsQuery) -> LicenseWarnings {
        Request::post(["license-warnings"]).json(query).read_only()
    }

    /// Returns all license groups, on a single page.
    fn license_groups() -> Page<Group> {
        Request::get(["groups"])
    }

    /// Returns a license group.
    fn license_group(name: &str) -> Group {
        Request::get(["groups", name])
    }

    /// Returns all stacks.
    fn stacks() -> Vec<Stack> {
        Request::get(["stacks"])
    }

    /// Returns a stack.
    fn stack(id: &str) -> Stack {
        Request::get(["stacks", id])
    }

    /// Returns all pools.
    fn pools() -> Vec<Pool> {
        Request::get(["pools"])
    }

    /// Returns a pool, including each slave's usage on the current day.
    fn pool(name: &str) -> Pool {
        Request::get(["pools", name])
    }

    /// Returns the agents that measure usage from another program's counters, or stop logs when a budget is spent.
    fn agents() -> Vec<Agent> {
        Request::get(["agents"])
    }

    /// Returns all slaves.
    fn slaves() -> Vec<Slave> {
        Request::get(["slaves"])
    }

    /// Returns the slave with this GUID.
    fn slave(guid: &str) -> Slave {
        Request::get(["slaves", guid])
    }

    /// Returns how long ago this slave last reported, and whether its agent should use `host` as the slave's id
    /// instead.
    fn slave_identity(guid: &str, host: Option<&str>) -> SlaveIdentity {
        Request::get(["slaves", guid, "identity"]).maybe("host", host)
    }

    /// Returns all sources, which are the other license servers that agents monitor.
    fn sources() -> Vec<Source> {
        Request::get(["sources"])
    }

    /// Returns a source, including its licenses and meters.
    fn source(name: &str) -> Source {
        Request::get(["sources", name])
    }

    /// Creates a request for the daily values of a source's meters, a page of [`SourceDay`](crate::types::SourceDay).
    fn source_days(name: &str) {
        Request::get(["sources", name, "days"])
    }

    /// Returns the features of FlexNet, RLM and similar sources, the fullest first.
    fn source_features() -> Vec<SourceFeature> {
        Request::get(["source-features"])
    }

    /// Returns the checkouts, reservations and queued requests of the sources' features.
    fn source_holders() -> Vec<SourceHolder> {
        Request::get(["source-holders"])
    }

    /// Returns the licenses of all sources, with their usage.
    fn source_licenses() -> Vec<WatchedLicense> {
        Request::get(["source-licenses"])
    }

    /// Returns all active messages.
    fn messages() -> Vec<Message> {
        Request::get(["messages"])
    }

    /// Returns an active message.
    fn message(id: &str) -> Message {
        Request::get(["messages", id])
    }

    /// Returns the pool that each of these slaves would be counted in now, the pools of the slave patterns that the
    /// user may report for, and the usage and quota of all those pools. This is a read, and needs only the
    /// `report_usage` right.
    ///
    /// # Errors
    /// See [`ClientError`]. A request with more than [`MAX_HEADROOM_SLAVES`](crate::types::MAX_HEADROOM_SLAVES) slaves
    /// or with an invalid name is rejected.
    fn headroom(slaves: &[String]) -> Headroom {
        Request::post(["headroom"]).json(&HeadroomQuery::new(slaves)).read_only()
    }

    /// Creates a request for the [`UsageHistory`](crate::types::UsageHistory) of a period.
    fn usage_days() {
        Request::get(["usage", "days"])
    }

    /// Creates a request for the [`UsageTop`](crate::types::UsageTop) of a day.
    fn usage_top() {
        Request::get(["usage", "top"])
    }

    /// Creates a request for the [`UsageTotals`](crate::types::UsageTotals) of a period.
    fn usage_totals() {
        Request::get(["usage", "totals"])
    }

    /// Returns the last 48 hours of usage by stack.
    fn usage_hours() -> UsageHours {
        Request::get(["usage", "hours"])
    }

    /// Creates a request for the [`UsageChanges`](crate::types::UsageChanges) of a day.
    fn usage_changes() {
        Request::get(["usage", "changes"])
    }

    /// Returns the items that need attention, the most urgent first.
    fn attention() -> Attention {
        Request::get(["attention"])
    }

    /// Returns a forecast of the resources that will run out if current trends continue.
    fn forecast() -> Forecast {
        Request::get(["forecast"])
    }

    /// Returns who used how much in a period, and each one's part of `cost`. For CSV, add the query parameter
    /// `format=csv` to [`Request::statement`].
    fn statement(period: Period, scope: &StatementScope, cost: Option<Cents>) -> Statement {
        let request = in_period(Request::get(["statement"]), period).maybe("cost", cost);
        match scope {
            StatementScope::All => request,
            StatementScope::Stack(stack) => request.query("stack", stack),
            StatementScope::SeatType(seat_type) => request.query("type", seat_type),
        }
    }

    /// Returns the licenses that expire within this many days, and the demand for seats and volume in a period. For
    /// CSV, add the query parameter `format=csv` to [`Request::renewals`].
    fn renewals(period: Period, within_days: u32) -> Renewals {
        in_period(Request::get(["renewals"]), period).query("within", within_days)
    }

    /// Returns all seat types.
    fn seat_types() -> Vec<SeatType> {
        Request::get(["seats"])
    }

    /// Returns a seat type, including its rules and reservations.
    fn seat_type(name: &str) -> SeatType {
        Request::get(["seats", name])
    }

    /// Returns a seat type's queue in order. Callers without the `view` right get only their own entries.
    fn seat_queue(seat_type: &str) -> Vec<Seat> {
        Request::get(["seats", seat_type, "queue"])
    }

    /// Creates a request for a seat type's daily usage, a page of [`SeatDay`](crate::types::SeatDay).
    fn seat_days(seat_type: &str) {
        Request::get(["seats", seat_type, "history"])
    }

    /// Returns the caller's sessions and queue entries, or those of all users if the caller has the `view` right.
    fn sessions() -> Vec<Seat> {
        Request::get(["sessions"])
    }

    /// Returns a session or a queue entry.
    fn session(id: u64) -> Seat {
        Request::get(["sessions", &id.to_string()])
    }

    /// Creates a request for the proof of one of the caller's seats. See [`Client::seat_proof`].
    fn seat_proof(id: u64) {
        Request::get(["sessions", &id.to_string(), "proof"])
    }

    /// Returns the cluster's settings.
    fn settings() -> Settings {
        Request::get(["settings"])
    }

    /// Creates a request for a signed true-up report, to be passed to [`Client::download`].
    fn true_up_report() {
        Request::get(["reports", "true-up"])
    }

    /// Creates a request for a backup, to be passed to [`Client::download`].
    fn backup() {
        Request::get(["backup"])
    }

    /// Returns the state of the cluster and its members.
    fn cluster() -> Cluster {
        Request::get(["cluster"])
    }

    /// Creates a request for a [`JournalPage`](crate::types::JournalPage). See [`Client::journal`].
    fn journal() {
        Request::get(["journal"])
    }

    /// Returns the current journal position, signed by the node that responds.
    fn signed_position() -> SignedPosition {
        Request::get(["journal", "checkpoint"])
    }

    /// Creates a request for the [`JournalChain`](crate::types::JournalChain) up to a record.
    fn journal_chain() {
        Request::get(["journal", "chain"])
    }

    /// Creates a request for the journal's [`Digest`](crate::types::Digest) as of a record.
    fn journal_digest() {
        Request::get(["journal", "digest"])
    }

    /// Creates a request for the [`Checksums`](crate::types::Checksums) of a batch of a node's files.
    fn journal_checksums() {
        Request::get(["journal", "checksums"])
    }

    /// Returns the journal record with this sequence number.
    fn record(seq: u64) -> JournalRecord {
        Request::get(["journal", &seq.to_string()])
    }

    /// Returns the OpenAPI document of the native API.
    fn openapi() -> Value {
        Request::get(["openapi.json"])
    }
}
