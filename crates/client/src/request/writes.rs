//! Typed writes.
//!
//! Each entry of the table below defines two functions with the same name: a constructor of [`Request`], and a method
//! of [`Client`] that sends that request and deserializes the response.

use std::time::Duration;

use bytes::Bytes;
use serde_json::json;

use crate::types::{
    AgentCheckIn, BeatRequest, BorrowAnswer, BorrowRequest, CancelWaitingRequest, CancelledWaiting, CheckoutRequest,
    Cluster, CorrectedUsage, ExpiringLicense, GateOpening, GrantRequest, Group, GroupLinks, IdTokenRequest, Key,
    License, LoginAnswer, LoginRequest, MemberAddresses, MovedPeople, MovedSlaves, NewAdjustment, NewChoice,
    NewCorrection, NewIdentity, NewKey, NewLeader, NewPassword, NewPool, NewReservation, NewSeatBinding, NewSeatLimit,
    NewTicket, NewToken, NewUser, NewUserGroup, NoticeReceipt, NoticeReport, Page, PeopleMove, Pool, PoolChanges,
    ReleaseRequest, Role, RoleRights, SavedBackup, Seat, SeatAnswer, SeatRulesChanges, SeatType, Settings,
    SettingsChanges, Slave, SlaveChanges, SourceReading, Ticket, TokenAnswer, TrustRules, User, UserChanges, UserGroup,
    UserGroupChanges,
};
use crate::{BacklogReport, Client, ClientError, Report, Request};

macro_rules! writes {
    ($($(#[$doc:meta])* fn $name:ident($($arg:ident: $type:ty),*) $(-> $response:ty)? $request:block)*) => {
        /// Constructors for the typed writes of [`Client`]. Use them with [`Client::send`] to add a condition or an
        /// idempotency key, or to get the response exactly as the node sent it.
        impl Request {
            $(
                #[doc = concat!("Returns the request that [`Client::", stringify!($name), "`] sends.")]
                #[must_use]
                pub fn $name($($arg: $type),*) -> Request $request
            )*
        }

        /// Typed writes. Each is applied at most once, and honors [`Client::with_reason`] and
        /// [`Client::with_dry_run`]. See [`ClientError`] for the errors.
        impl Client {
            $(
                $(#[$doc])*
                pub async fn $name(&self, $($arg: $type),*) -> Result<writes!(@type $($response)?), ClientError> {
                    let sent = self.send(Request::$name($($arg),*)).await;
                    writes!(@read sent $($response)?)
                }
            )*
        }
    };
    (@type) => { () };
    (@type $response:ty) => { $response };
    (@read $sent:ident) => { $sent.map(drop) };
    (@read $sent:ident $response:ty) => { $sent?.read() };
}

writes! {
    /// Exchanges a user name and password for a token.
    fn login(login: &LoginRequest) -> LoginAnswer {
        Request::post(["login"]).json(login)
    }

    /// Exchanges a job's ID token for a token. [`Client::with_id_token`] does this automatically.
    fn login_with_id_token(login: &IdTokenRequest) -> LoginAnswer {
        Request::post(["login", "oidc"]).json(login)
    }

    /// Revokes the token that this client authenticates with.
    fn logout() {
        Request::post(["logout"])
    }

    /// Creates a user.
    fn create_user(user: &NewUser) -> User {
        Request::post(["users"]).json(user)
    }

    /// Changes a user.
    fn edit_user(name: &str, changes: &UserChanges) -> User {
        Request::patch(["users", name]).json(changes)
    }

    /// Deletes a user and the user's tokens.
    fn delete_user(name: &str) {
        Request::delete(["users", name])
    }

    /// Sets a user's password.
    fn set_password(user: &str, password: &NewPassword) {
        Request::put(["users", user, "password"]).json(password)
    }

    /// Lifts a user's lockouts and resets the count of failed logins.
    fn unlock_user(name: &str) -> User {
        Request::post(["users", name, "unlock"])
    }

    /// Replaces the rules by which jobs sign in as a user.
    fn set_trust(user: &str, rules: &TrustRules) -> User {
        Request::put(["users", user, "trust"]).json(rules)
    }

    /// Lets a person sign in to an existing account through a provider.
    fn attach_identity(user: &str, identity: &NewIdentity) -> User {
        Request::put(["users", user, "identity"]).json(identity)
    }

    /// Moves the accounts that sign in through one OpenID Connect issuer to another provider.
    fn move_people(request: &PeopleMove) -> MovedPeople {
        Request::post(["oidc", "move"]).json(request)
    }

    /// Replaces a user group's links: the groups at OpenID Connect providers whose people become its members.
    fn set_links(group: &str, links: &GroupLinks) -> UserGroup {
        Request::put(["user-groups", group, "links"]).json(links)
    }

    /// Creates or replaces a user group.
    fn put_user_group(name: &str, group: &NewUserGroup) -> UserGroup {
        Request::put(["user-groups", name]).json(group)
    }

    /// Adds users to a group and removes users from it.
    fn edit_user_group(name: &str, changes: &UserGroupChanges) -> UserGroup {
        Request::patch(["user-groups", name]).json(changes)
    }

    /// Deletes a user group. Its members are not deleted.
    fn delete_user_group(name: &str) {
        Request::delete(["user-groups", name])
    }

    /// Creates or replaces a role.
    fn put_role(name: &str, rights: &RoleRights) -> Role {
        Request::put(["roles", name]).json(rights)
    }

    /// Deletes a role that is not assigned to anyone.
    fn delete_role(name: &str) {
        Request::delete(["roles", name])
    }

    /// Creates an API token. Its secret appears only in this response.
    fn create_token(token: &NewToken) -> TokenAnswer {
        Request::post(["tokens"]).json(token)
    }

    /// Revokes a token.
    fn revoke_token(id: u64) {
        Request::delete(["tokens", &id.to_string()])
    }

    /// Trusts an issuer's public key.
    fn trust_key(key: &NewKey) -> Key {
        Request::post(["keys"]).json(key)
    }

    /// Stops trusting a key. The licenses that it signed no longer count.
    fn distrust_key(id: &str) {
        Request::delete(["keys", id])
    }

    /// Installs a license document.
    fn install_license(document: impl Into<Bytes>) -> License {
        Request::post(["licenses"]).body("text/plain; charset=utf-8", document)
    }

    /// Installs a license and removes those with these ids, in one step. Requires rules version 9.
    fn replace_licenses(ids: &[String], document: impl Into<Bytes>) -> License {
        Request::post(["licenses", ids.join(",").as_str(), "replace"]).body("text/plain; charset=utf-8", document)
    }

    /// Removes a license. It can be installed again later.
    fn remove_license(id: &str) {
        Request::delete(["licenses", id])
    }

    /// Revokes a license permanently. If `series` is true, this also revokes all licenses with the same `id` claim,
    /// such as its renewals.
    fn revoke_license(id: &str, series: bool) {
        Request::post(["licenses", id, "revoke"]).query("series", series)
    }

    /// Accepts that these licenses expire, so that the drop causes no warning. Requires rules version 15.
    fn accept_expiry(ids: &[String]) -> Page<ExpiringLicense> {
        Request::post(["licenses", ids.join(",").as_str(), "accept-expiry"])
    }

    /// Withdraws the acceptance of these licenses' expiries.
    fn withdraw_acceptance(ids: &[String]) {
        Request::delete(["licenses", ids.join(",").as_str(), "accept-expiry"])
    }

    /// Creates a built-in license, which needs no issuer.
    fn grant_license(grant: &GrantRequest) -> License {
        Request::post(["grants"]).json(grant)
    }

    /// Makes a license group the active one.
    fn activate_group(name: &str) -> Group {
        Request::post(["groups", name, "activate"])
    }

    /// Creates a pool.
    fn create_pool(pool: &NewPool) -> Pool {
        Request::post(["pools"]).json(pool)
    }

    /// Changes a pool.
    fn edit_pool(name: &str, changes: &PoolChanges) -> Pool {
        Request::patch(["pools", name]).json(changes)
    }

    /// Adjusts a pool's usage of a day. This requires a reason for the journal, which `Client::with_reason` sets.
    fn adjust_usage(adjustment: &NewAdjustment) {
        Request::put(["usage", "adjustments"]).json(adjustment)
    }

    /// Sets or moves the usage of slaves, or removes such corrections. Like [`Client::adjust_usage`], it requires a reason.
    fn correct_usage(correction: &NewCorrection) -> CorrectedUsage {
        Request::put(["usage", "adjustments", "slaves"]).json(correction)
    }

    /// Keeps a pool's gate open for a time, so that its logs pass even if its budget is spent.
    fn open_gate(pool: &str, opening: &GateOpening) -> Pool {
        Request::put(["pools", pool, "opening"]).json(opening)
    }

    /// Cancels the opening of a pool's gate.
    fn cancel_opening(pool: &str) {
        Request::delete(["pools", pool, "opening"])
    }

    /// Reports an agent's problems and the gates that it enforces.
    fn check_in_agent(check_in: &AgentCheckIn) {
        Request::post(["agents"]).json(check_in)
    }

    /// Reports what an agent knows to be wrong with its slaves' usage.
    fn report_notices(report: &NoticeReport) -> NoticeReceipt {
        Request::post(["notices"]).json(report)
    }

    /// Forgets the agents on a host.
    fn forget_agents(host: &str) {
        Request::delete(["agents", host])
    }

    /// Deletes a pool.
    fn delete_pool(name: &str) {
        Request::delete(["pools", name])
    }

    /// Moves slaves from their current pools into `pool`.
    fn move_slaves(pool: &str, slaves: &MovedSlaves) -> Pool {
        Request::post(["pools", pool, "slaves"]).json(slaves)
    }

    /// Changes a slave.
    fn edit_slave(guid: &str, changes: &SlaveChanges) -> Slave {
        Request::patch(["slaves", guid]).json(changes)
    }

    /// Forgets a slave that will not report again.
    fn forget_slave(guid: &str) {
        Request::delete(["slaves", guid])
    }

    /// Submits the licenses and usage that were read from a source.
    fn report_source(name: &str, reading: &SourceReading) {
        Request::post(["sources", name, "readings"]).json(reading)
    }

    /// Forgets a source and its history.
    fn forget_source(name: &str) {
        Request::delete(["sources", name])
    }

    /// Changes the rules of a seat type.
    fn set_seat_rules(seat_type: &str, changes: &SeatRulesChanges) -> SeatType {
        Request::patch(["seats", seat_type]).json(changes)
    }

    /// Binds a seat type to a feature of another license server, or changes its binding.
    fn bind_seats(seat_type: &str, binding: &NewSeatBinding) -> SeatType {
        Request::put(["seats", seat_type, "binding"]).json(binding)
    }

    /// Removes the binding of a seat type. Its sessions continue, and the type is removed with the last of them.
    fn unbind_seats(seat_type: &str) {
        Request::delete(["seats", seat_type, "binding"])
    }

    /// Reserves seats for a principal, which is written as `user:NAME` or `group:NAME`.
    fn reserve_seats(seat_type: &str, principal: &str, reservation: &NewReservation) -> SeatType {
        Request::put(["seats", seat_type, "reservations", principal]).json(reservation)
    }

    /// Limits how many seats a principal (`user:NAME` or `group:NAME`) may hold. If the seat type is bound to another
    /// license server, the limit is a number of seats on that server.
    fn limit_seats(seat_type: &str, principal: &str, limit: &NewSeatLimit) -> SeatType {
        Request::put(["seats", seat_type, "limits", principal]).json(limit)
    }

    /// Cancels the waiting jobs of a user. Their running jobs continue.
    fn cancel_waiting(user: &str, cancellation: &CancelWaitingRequest) -> CancelledWaiting {
        Request::post(["users", user, "cancel-waiting"]).json(cancellation)
    }

    /// Checks out a seat or joins the queue. The caller must send the heartbeats; [`Client::take_seat`] sends them
    /// automatically.
    fn checkout(checkout: &CheckoutRequest) -> SeatAnswer {
        Request::post(["sessions"]).json(checkout).waiting(Duration::from_millis(checkout.wait_ms))
    }

    /// Sends a heartbeat for one of the caller's sessions or queue entries.
    fn beat_session(id: u64, beat: &BeatRequest) -> Seat {
        let request = Request::post(["sessions", &id.to_string(), "beat"]);
        // Heartbeats are frequent, so the optional body is left out if it would be empty.
        if *beat == BeatRequest::default() {
            return request;
        }
        request.json(beat).waiting(Duration::from_millis(beat.wait_ms))
    }

    /// Replaces the token of one of the caller's sessions with a new one.
    fn claim_session(id: u64) -> SeatAnswer {
        Request::post(["sessions", &id.to_string(), "claim"])
    }

    /// Borrows one of the caller's seats for offline use. A seat of a site-bound license cannot be freed early. The
    /// vendor's program needs its [seat proof](crate::Client::seat_proof), and not the proof in this response.
    fn borrow_session(id: u64, borrow: &BorrowRequest) -> BorrowAnswer {
        Request::post(["sessions", &id.to_string(), "borrow"]).json(borrow)
    }

    /// Returns one of the caller's seats, or leaves the queue. For a borrowed seat of a site-bound license, this succeeds,
    /// but the seat stays borrowed until its proof ends.
    fn return_session(id: u64) {
        Request::delete(["sessions", &id.to_string()])
    }

    /// Ends any user's session or queue entry, except a borrowed seat of a site-bound license. Requires the
    /// `manage_seats` right.
    fn release_session(id: u64, release: &ReleaseRequest) {
        Request::post(["sessions", &id.to_string(), "release"]).json(release)
    }

    /// Changes the cluster's settings.
    fn change_settings(changes: &SettingsChanges) -> Settings {
        Request::patch(["settings"]).json(changes)
    }

    /// Sets a policy, which selects a behavior where a product differs from its documentation.
    fn set_policy(name: &str, choice: &NewChoice) -> Settings {
        Request::put(["settings", "policies", name]).json(choice)
    }

    /// Notifies the cluster that a backup was saved and verified.
    fn record_backup(backup: &SavedBackup) {
        Request::post(["backup"]).json(backup)
    }

    /// Creates a ticket, which lets one new node join the cluster.
    fn create_ticket(ticket: &NewTicket) -> Ticket {
        Request::post(["cluster", "tickets"]).json(ticket)
    }

    /// Revokes the unused ticket of a node.
    fn revoke_ticket(node: u64) {
        Request::delete(["cluster", "tickets", &node.to_string()])
    }

    /// Promotes a learner to a voter. Fails until the learner has caught up.
    fn promote_member(node: u64) -> Cluster {
        Request::post(["cluster", "members", &node.to_string(), "promote"])
    }

    /// Changes the addresses of a member.
    fn update_member(node: u64, addresses: &MemberAddresses) -> Cluster {
        Request::patch(["cluster", "members", &node.to_string()]).json(addresses)
    }

    /// Removes a member permanently. Its id is never reused.
    fn remove_member(node: u64) {
        Request::delete(["cluster", "members", &node.to_string()])
    }

    /// Transfers leadership to a voter.
    fn transfer_leader(leader: &NewLeader) -> Cluster {
        Request::post(["cluster", "leader"]).json(leader)
    }

    /// Finalizes an upgrade. Afterwards, nodes of older versions can no longer take part in the cluster.
    fn finalize_upgrade() -> Cluster {
        Request::post(["cluster", "upgrade"])
    }

    /// Sets cluster time from the clocks of a majority of the nodes, even if that moves it backwards.
    fn set_cluster_time() -> Cluster {
        Request::post(["cluster", "time"])
    }
}

// `Client::report` checks the response against the reports, so the table cannot generate it.
impl Request {
    /// Returns the request that [`Client::report`] sends.
    #[must_use]
    pub fn report(reports: &[Report]) -> Request {
        Request::post(["usage"]).json(&json!({ "reports": reports }))
    }

    /// Returns the request that [`Client::report_late`] sends.
    #[must_use]
    pub fn report_late(reports: &[BacklogReport]) -> Request {
        Request::post(["usage", "late"]).json(&json!({ "reports": reports }))
    }
}
