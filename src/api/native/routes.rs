//! The route table of `/api/v1`: one route for each endpoint.

use std::sync::LazyLock;

use hyper::StatusCode;

use super::handlers::{
    account, audit, backup, cluster, forecast, history, journal, license, openapi, pool, seat, session, settings,
    slave, usage, user_group,
};
use super::schema;
use crate::api::Needs;
use crate::api::router::{Route, Router, Shape, later, now, one, one_or_lines, page};
use crate::domain::account::user::Right;

const NOBODY: Needs = Needs::Nobody;
const SOMEBODY: Needs = Needs::Somebody;
const EDIT_POOLS: Needs = Needs::Right(Right::EditPools);
const INSTALL_LICENSES: Needs = Needs::Right(Right::InstallLicenses);
const MANAGE_CLUSTER: Needs = Needs::Right(Right::ManageCluster);
const MANAGE_SEATS: Needs = Needs::Right(Right::ManageSeats);
const MANAGE_TRUST: Needs = Needs::Right(Right::ManageTrust);
const MANAGE_USERS: Needs = Needs::Right(Right::ManageUsers);
const READ_JOURNAL: Needs = Needs::Right(Right::ReadJournal);
const READ_LICENSE_TEXT: Needs = Needs::Right(Right::ReadLicenseText);
const REPORT_USAGE: Needs = Needs::Right(Right::ReportUsage);
const TAKE_SEATS: Needs = Needs::Right(Right::TakeSeats);
const VIEW: Needs = Needs::Right(Right::View);

const CREATED: &[StatusCode] = &[StatusCode::CREATED];

/// How many first segments all paths share.
const SHARED: usize = 2;

pub(super) static ROUTER: LazyLock<Router> = LazyLock::new(|| Router::new(ROUTES, SHARED));

/// Every route.
pub static ROUTES: &[Route] = &[
    later("POST", "/api/v1/login", NOBODY, |call| Box::pin(account::login(call)))
        .says("login", "A token for a name and a password")
        .takes(one::<schema::LoginRequest>())
        .gives(one::<schema::LoginAnswer>()),
    later("POST", "/api/v1/logout", SOMEBODY, |call| Box::pin(account::logout(call)))
        .says("logout", "End the token that the request came with"),
    now("GET", "/api/v1/whoami", SOMEBODY, account::who_am_i)
        .says("whoami", "Who the credential belongs to, and what it may do")
        .gives(one::<schema::Identity>()),
    now("GET", "/api/v1/users", MANAGE_USERS, account::list_users)
        .says("listUsers", "List users")
        .gives(page::<schema::User>())
        .query(&["limit", "after", "all", "search"]),
    later("POST", "/api/v1/users", MANAGE_USERS, |call| Box::pin(account::create_user(call)))
        .says("createUser", "Create a user")
        .takes(one::<schema::NewUser>())
        .gives(one::<schema::User>())
        .statuses(CREATED),
    now("GET", "/api/v1/users/{name}", SOMEBODY, account::get_user)
        .says("getUser", "Show a user; anybody may see themselves")
        .gives(one::<schema::User>()),
    later("PATCH", "/api/v1/users/{name}", MANAGE_USERS, |call| Box::pin(account::edit_user(call)))
        .says("editUser", "Change a user's roles, slave, or whether it is disabled")
        .takes(one::<schema::UserChanges>())
        .gives(one::<schema::User>()),
    later("DELETE", "/api/v1/users/{name}", MANAGE_USERS, |call| Box::pin(account::delete_user(call)))
        .says("deleteUser", "Delete a user and its tokens"),
    later("PUT", "/api/v1/users/{name}/password", SOMEBODY, |call| Box::pin(account::set_password(call)))
        .says("setPassword", "Set a password: one's own, or anybody's with the right manage_users")
        .takes(one::<schema::NewPassword>()),
    later("POST", "/api/v1/users/{name}/unlock", MANAGE_USERS, |call| Box::pin(account::unlock_user(call)))
        .says("unlockUser", "End a user's lock-outs, and have every node forget its failed logins")
        .gives(one::<schema::User>()),
    now("GET", "/api/v1/users/{name}/rights", SOMEBODY, user_group::user_rights)
        .says("getUserRights", "What a user may do, in our words and in each product's")
        .gives(one::<schema::Rights>()),
    now("GET", "/api/v1/rights", SOMEBODY, user_group::list_rights)
        .says("listRights", "List rights, and what each product calls them")
        .gives(page::<schema::KnownRight>()),
    now("GET", "/api/v1/user-groups", MANAGE_USERS, user_group::list)
        .says("listUserGroups", "List groups of users; without their members")
        .gives(page::<schema::UserGroup>())
        .query(&["limit", "after", "all", "search"]),
    now("GET", "/api/v1/user-groups/{name}", MANAGE_USERS, user_group::get)
        .says("getUserGroup", "Show a group of users")
        .gives(one::<schema::UserGroup>()),
    later("PUT", "/api/v1/user-groups/{name}", MANAGE_USERS, |call| Box::pin(user_group::put(call)))
        .says("putUserGroup", "Create or replace a group of users")
        .takes(one::<schema::NewUserGroup>())
        .gives(one::<schema::UserGroup>()),
    later("PATCH", "/api/v1/user-groups/{name}", MANAGE_USERS, |call| Box::pin(user_group::edit(call)))
        .says("editUserGroup", "Take users into a group and out of it")
        .takes(one::<schema::UserGroupChanges>())
        .gives(one::<schema::UserGroup>()),
    later("DELETE", "/api/v1/user-groups/{name}", MANAGE_USERS, |call| Box::pin(user_group::delete(call)))
        .says("deleteUserGroup", "Delete a group of users; its members stay"),
    now("GET", "/api/v1/roles", VIEW, account::list_roles)
        .says("listRoles", "List roles")
        .gives(page::<schema::Role>())
        .query(&["limit", "after", "all"]),
    now("GET", "/api/v1/roles/{name}", VIEW, account::get_role)
        .says("getRole", "Show a role")
        .gives(one::<schema::Role>()),
    later("PUT", "/api/v1/roles/{name}", MANAGE_USERS, |call| Box::pin(account::put_role(call)))
        .says("putRole", "Create or replace a role")
        .takes(one::<schema::RoleRights>())
        .gives(one::<schema::Role>()),
    later("DELETE", "/api/v1/roles/{name}", MANAGE_USERS, |call| Box::pin(account::delete_role(call)))
        .says("deleteRole", "Delete a role that nobody has"),
    now("GET", "/api/v1/tokens", SOMEBODY, account::list_tokens)
        .says("listTokens", "List one's own tokens; with manage_users, everybody's")
        .gives(page::<schema::Token>())
        .query(&["limit", "after", "all", "user", "search"]),
    later("POST", "/api/v1/tokens", SOMEBODY, |call| Box::pin(account::create_token(call)))
        .says("createToken", "Make an API token; it is shown once")
        .takes(one::<schema::NewToken>())
        .gives(one::<schema::TokenAnswer>())
        .statuses(CREATED),
    later("DELETE", "/api/v1/tokens/{id}", SOMEBODY, |call| Box::pin(account::delete_token(call)))
        .says("deleteToken", "Revoke a token"),
    now("GET", "/api/v1/keys", VIEW, license::list_keys)
        .says("listKeys", "List trusted issuer keys")
        .gives(page::<schema::Key>())
        .query(&["limit", "after", "all"]),
    later("POST", "/api/v1/keys", MANAGE_TRUST, |call| Box::pin(license::trust_key(call)))
        .says("trustKey", "Trust an issuer's public key")
        .takes(one::<schema::NewKey>())
        .gives(one::<schema::Key>())
        .statuses(CREATED),
    now("GET", "/api/v1/keys/{id}", VIEW, license::get_key)
        .says("getKey", "Show an issuer key")
        .gives(one::<schema::Key>()),
    later("DELETE", "/api/v1/keys/{id}", MANAGE_TRUST, |call| Box::pin(license::distrust_key(call)))
        .says("distrustKey", "Trust a key no longer; what it signed stops counting"),
    now("GET", "/api/v1/licenses", VIEW, license::list_licenses)
        .says("listLicenses", "List installed licenses")
        .gives(page::<schema::License>())
        .query(&["limit", "after", "all", "stack", "state", "search"]),
    later("POST", "/api/v1/licenses", INSTALL_LICENSES, |call| Box::pin(license::install(call)))
        .says("installLicense", "Install a license; with dry_run=true only check it")
        .query(&["replay", "instead_of"])
        .takes(Shape::License)
        .gives(one::<schema::License>())
        .statuses(CREATED),
    now("GET", "/api/v1/licenses/{id}", VIEW, license::get)
        .says("getLicense", "Show a license without its document")
        .gives(one::<schema::License>()),
    later("DELETE", "/api/v1/licenses/{id}", INSTALL_LICENSES, |call| Box::pin(license::remove(call)))
        .says("removeLicense", "Remove a license")
        .query(&["replay"]),
    later("POST", "/api/v1/licenses/{id}/revoke", INSTALL_LICENSES, |call| Box::pin(license::revoke(call)))
        .says("revokeLicense", "Revoke a license for ever, installed or not; with series=true every issue of it")
        .query(&["series", "replay"]),
    now("GET", "/api/v1/licenses/{id}/text", READ_LICENSE_TEXT, license::text)
        .says("getLicenseText", "A license's document, byte for byte")
        .gives(Shape::Text),
    later("POST", "/api/v1/grants", INSTALL_LICENSES, |call| Box::pin(license::grant(call)))
        .says("grant", "Make a license that needs no issuer")
        .takes(one::<schema::GrantRequest>())
        .gives(one::<schema::License>())
        .statuses(CREATED),
    now("GET", "/api/v1/groups", VIEW, license::list_groups)
        .says("listGroups", "List license groups")
        .gives(page::<schema::Group>()),
    now("GET", "/api/v1/groups/{name}", VIEW, license::get_group)
        .says("getGroup", "Show a license group")
        .gives(one::<schema::Group>()),
    later("POST", "/api/v1/groups/{name}/activate", EDIT_POOLS, |call| Box::pin(license::activate_group(call)))
        .says("activateGroup", "Make a group the active one")
        .gives(one::<schema::Group>()),
    now("GET", "/api/v1/stacks", VIEW, license::list_stacks)
        .says("listStacks", "List stacks")
        .gives(page::<schema::Stack>())
        .query(&["limit", "after", "all"]),
    now("GET", "/api/v1/stacks/{id}", VIEW, license::get_stack)
        .says("getStack", "Show a stack")
        .gives(one::<schema::Stack>()),
    now("GET", "/api/v1/pools", VIEW, pool::list)
        .says("listPools", "List pools")
        .gives(page::<schema::Pool>())
        .query(&["limit", "after", "all", "stack", "search", "sort"]),
    later("POST", "/api/v1/pools", EDIT_POOLS, |call| Box::pin(pool::create(call)))
        .says("createPool", "Create a pool")
        .query(&["replay"])
        .takes(one::<schema::NewPool>())
        .gives(one::<schema::Pool>())
        .statuses(CREATED),
    now("GET", "/api/v1/pools/{name}", VIEW, pool::get)
        .says("getPool", "Show a pool and what each slave used of it today")
        .gives(one::<schema::Pool>())
        .query(&["slaves_after"])
        .quick(),
    later("PATCH", "/api/v1/pools/{name}", EDIT_POOLS, |call| Box::pin(pool::edit(call)))
        .says("editPool", "Change a pool; absent fields stay")
        .query(&["replay"])
        .takes(one::<schema::PoolChanges>())
        .gives(one::<schema::Pool>())
        .quick(),
    later("DELETE", "/api/v1/pools/{name}", EDIT_POOLS, |call| Box::pin(pool::delete(call)))
        .says("deletePool", "Delete a pool")
        .query(&["replay"]),
    now("GET", "/api/v1/slaves", VIEW, slave::list)
        .says("listSlaves", "List slaves")
        .gives(page::<schema::Slave>())
        .query(&["limit", "after", "all", "pool", "state", "search"]),
    now("GET", "/api/v1/slaves/{guid}", VIEW, slave::get)
        .says("getSlave", "Show a slave")
        .gives(one::<schema::Slave>())
        .quick(),
    later("PATCH", "/api/v1/slaves/{guid}", EDIT_POOLS, |call| Box::pin(slave::edit(call)))
        .says("editSlave", "Label a slave")
        .takes(one::<schema::SlaveChanges>())
        .gives(one::<schema::Slave>()),
    later("DELETE", "/api/v1/slaves/{guid}", EDIT_POOLS, |call| Box::pin(slave::forget(call)))
        .says("forgetSlave", "Forget a slave that will not come back"),
    now("GET", "/api/v1/messages", VIEW, slave::list_messages)
        .says("listMessages", "List messages that stand now")
        .gives(page::<schema::Message>())
        .query(&["limit", "after", "all", "category", "severity", "sort"]),
    now("GET", "/api/v1/messages/{id}", VIEW, slave::get_message)
        .says("getMessage", "Show a message")
        .gives(one::<schema::Message>()),
    later("POST", "/api/v1/usage", REPORT_USAGE, |call| Box::pin(usage::report(call)))
        .says("reportUsage", "Report usage: one report, many, or a stream of lines (application/x-ndjson)")
        .takes(one_or_lines::<schema::UsageRequest>())
        .gives(one_or_lines::<schema::UsageAnswer>())
        .quick()
        .long(),
    now("GET", "/api/v1/usage/days", VIEW, history::days)
        .says("usageDays", "Usage by license day and dimension")
        .gives(one::<schema::UsageHistory>())
        .query(&["from", "to", "by", "limit", "name"]),
    now("GET", "/api/v1/usage/hours", VIEW, history::hours)
        .says("usageHours", "Usage of the last 48 hours, by stack")
        .gives(one::<schema::UsageHours>()),
    now("GET", "/api/v1/usage/changes", VIEW, history::changes)
        .says("usageChanges", "The largest changes of a day's usage against the same weekday a week before")
        .gives(one::<schema::UsageChanges>())
        .query(&["by", "day", "limit"]),
    now("GET", "/api/v1/forecast", VIEW, forecast::get)
        .says("getForecast", "When today's quotas, the warnings left, seats and licenses run out")
        .gives(one::<schema::Forecast>()),
    now("GET", "/api/v1/seats", SOMEBODY, seat::list_types)
        .says("listSeatTypes", "List seat types: what licenses give, what is held, kept, borrowed and waited for")
        .gives(page::<schema::SeatType>())
        .query(&["limit", "after", "all"]),
    now("GET", "/api/v1/seats/{type}", SOMEBODY, seat::get_type)
        .says("getSeatType", "Show a seat type with its rules and reservations")
        .gives(one::<schema::SeatType>()),
    later("PATCH", "/api/v1/seats/{type}", MANAGE_SEATS, |call| Box::pin(seat::set_rules(call)))
        .says("setSeatRules", "Change who may have how much of a seat type; absent fields stay")
        .takes(one::<schema::SeatRulesChanges>())
        .gives(one::<schema::SeatType>()),
    later("PUT", "/api/v1/seats/{type}/reservations/{for}", MANAGE_SEATS, |call| Box::pin(seat::reserve(call)))
        .says("reserveSeats", "Keep seats for user:NAME or group:NAME; 0 ends it")
        .takes(one::<schema::NewReservation>())
        .gives(one::<schema::SeatType>()),
    now("GET", "/api/v1/seats/{type}/queue", SOMEBODY, seat::queue)
        .says("listSeatLine", "List who waits for a seat type, in order; without the right view, one's own places")
        .gives(page::<schema::Seat>())
        .query(&["limit", "after", "all"]),
    now("GET", "/api/v1/seats/{type}/history", SOMEBODY, seat::days)
        .says("seatDays", "Use, peaks and denials of a seat type by day")
        .gives(page::<schema::SeatDay>())
        .query(&["from", "to"]),
    now("GET", "/api/v1/sessions", SOMEBODY, session::list)
        .says("listSessions", "List sessions and queue entries; without the right view, one's own")
        .gives(page::<schema::Seat>())
        .query(&["limit", "after", "all", "type", "user", "address", "state", "search"]),
    later("POST", "/api/v1/sessions", TAKE_SEATS, |call| Box::pin(session::checkout(call)))
        .says("checkout", "Take a seat and workers, or wait in the queue for them; 202 while waiting")
        .takes(one::<schema::CheckoutRequest>())
        .gives(one::<schema::SeatAnswer>())
        .quick()
        .long()
        .statuses(&[StatusCode::CREATED, StatusCode::ACCEPTED]),
    now("GET", "/api/v1/sessions/{id}", SOMEBODY, session::get)
        .says("getSession", "Show a session or a queue entry")
        .gives(one::<schema::Seat>())
        .quick(),
    later("DELETE", "/api/v1/sessions/{id}", SOMEBODY, |call| Box::pin(session::give_back(call)))
        .says("returnSession", "Give back one's own seat, or leave the queue")
        .quick(),
    later("POST", "/api/v1/sessions/{id}/beat", TAKE_SEATS, |call| Box::pin(session::heartbeat(call)))
        .says("beatSession", "Keep one's own session, or one's place and wait for its turn")
        .takes(one::<schema::BeatRequest>())
        .gives(one::<schema::Seat>())
        .quick()
        .long(),
    later("POST", "/api/v1/sessions/{id}/claim", TAKE_SEATS, |call| Box::pin(session::claim(call)))
        .says("claimSession", "Give one's own session a fresh token, in place of the one it had")
        .gives(one::<schema::SeatAnswer>())
        .quick()
        .statuses(CREATED),
    later("POST", "/api/v1/sessions/{id}/borrow", TAKE_SEATS, |call| Box::pin(session::borrow(call)))
        .says("borrowSession", "Take one's own seat along for offline use, until an absolute end, with a signed proof")
        .takes(one::<schema::BorrowRequest>())
        .gives(one::<schema::BorrowAnswer>()),
    later("POST", "/api/v1/sessions/{id}/release", MANAGE_SEATS, |call| Box::pin(session::release(call)))
        .says("releaseSession", "Take somebody's seat or place away")
        .takes(one::<schema::ReleaseRequest>()),
    now("GET", "/api/v1/settings", VIEW, settings::get)
        .says("getSettings", "Show the cluster's settings")
        .gives(one::<schema::Settings>()),
    later("PATCH", "/api/v1/settings", MANAGE_CLUSTER, |call| Box::pin(settings::change(call)))
        .says("changeSettings", "Change the cluster's settings; absent fields stay")
        .takes(one::<schema::SettingsChanges>())
        .gives(one::<schema::Settings>()),
    later("PUT", "/api/v1/settings/policies/{name}", MANAGE_CLUSTER, |call| Box::pin(settings::set_policy(call)))
        .says("setPolicy", "Choose for one policy, where a product and its documentation differ")
        .takes(one::<schema::NewChoice>())
        .gives(one::<schema::Settings>()),
    later("GET", "/api/v1/reports/true-up", READ_JOURNAL, |call| Box::pin(audit::true_up(call)))
        .says("trueUpReport", "What was owned and used in a period, as a signed file")
        .gives(Shape::Archive)
        .query(&["from", "to", "person", "anonymous", "short_excerpt"])
        .long(),
    later("GET", "/api/v1/backup", MANAGE_CLUSTER, |call| Box::pin(backup::get(call)))
        .says("getBackup", "Stream a backup; also needs the rights manage_users and read_license_text")
        .gives(Shape::Archive)
        .long(),
    later("POST", "/api/v1/backup", MANAGE_CLUSTER, |call| Box::pin(backup::saved(call)))
        .says("savedBackup", "Tell the cluster that a backup was saved and read back")
        .takes(one::<schema::SavedBackup>()),
    now("GET", "/api/v1/cluster", VIEW, cluster::get)
        .says("getCluster", "The cluster, its members, and how far this node is")
        .gives(one::<schema::Cluster>()),
    later("POST", "/api/v1/cluster/tickets", MANAGE_CLUSTER, |call| Box::pin(cluster::create_ticket(call)))
        .says("createTicket", "Make a one-time ticket to join")
        .takes(one::<schema::NewTicket>())
        .gives(one::<schema::Ticket>())
        .statuses(CREATED),
    later("DELETE", "/api/v1/cluster/tickets/{node}", MANAGE_CLUSTER, |call| Box::pin(cluster::revoke_ticket(call)))
        .says("revokeTicket", "End an unused ticket"),
    later("POST", "/api/v1/cluster/members/{id}/promote", MANAGE_CLUSTER, |call| Box::pin(cluster::promote(call)))
        .says("promote", "Make a learner that has caught up a voter")
        .gives(one::<schema::Cluster>()),
    later("PATCH", "/api/v1/cluster/members/{id}", MANAGE_CLUSTER, |call| Box::pin(cluster::update_member(call)))
        .says("updateMember", "Change a member's addresses; absent ones stay")
        .takes(one::<schema::MemberAddresses>())
        .gives(one::<schema::Cluster>()),
    later("DELETE", "/api/v1/cluster/members/{id}", MANAGE_CLUSTER, |call| Box::pin(cluster::remove_member(call)))
        .says("removeMember", "Remove a member for good; its id is never used again"),
    later("POST", "/api/v1/cluster/leader", MANAGE_CLUSTER, |call| Box::pin(cluster::transfer_leader(call)))
        .says("transferLeader", "Hand leadership to a voter")
        .takes(one::<schema::NewLeader>())
        .gives(one::<schema::Cluster>()),
    later("POST", "/api/v1/cluster/upgrade", MANAGE_CLUSTER, |call| Box::pin(cluster::upgrade_rules(call)))
        .says("upgradeRules", "Adopt the newest rules that all members know; older builds cannot take part any more")
        .gives(one::<schema::Cluster>()),
    later("POST", "/api/v1/cluster/time", MANAGE_CLUSTER, |call| Box::pin(cluster::set_time(call)))
        .says("setTime", "Set cluster time by the clocks of a majority of nodes")
        .gives(one::<schema::Cluster>()),
    later("GET", "/api/v1/journal", READ_JOURNAL, |call| Box::pin(journal::list(call)))
        .says(
            "listJournal",
            "Records of the journal in order; with wait_ms, wait for the next one; with before, the newest before it",
        )
        .gives(one::<schema::JournalPage>())
        .query(&[
            "after", "before", "limit", "kind", "actor", "outcome", "wait_ms", "cluster", "from", "to", "object",
            "audit", "brief",
        ])
        .long(),
    now("GET", "/api/v1/journal/checkpoint", VIEW, audit::checkpoint)
        .says("signPosition", "Where the journal stands, signed by this node")
        .gives(one::<schema::SignedPosition>()),
    later("GET", "/api/v1/journal/chain", READ_JOURNAL, |call| Box::pin(audit::chain(call)))
        .says("journalChain", "Compute the audit chain again up to a position, to compare it with a signed one")
        .gives(one::<schema::JournalChain>())
        .query(&["seq"])
        .long(),
    later("GET", "/api/v1/journal/digest", VIEW, |call| Box::pin(journal::digest(call)))
        .says("journalDigest", "The journal's digest at a position")
        .gives(one::<schema::Digest>())
        .query(&["seq"]),
    later("GET", "/api/v1/journal/checksums", VIEW, |call| Box::pin(journal::checksums(call)))
        .says("verifyChecksums", "Verify the checksums of the answering node's next files")
        .gives(one::<schema::Checksums>())
        .query(&["after"])
        .long(),
    later("GET", "/api/v1/journal/{seq}", READ_JOURNAL, |call| Box::pin(journal::get(call)))
        .says("getRecord", "One record of the journal")
        .gives(one::<schema::JournalRecord>())
        .query(&["explain"])
        .long(),
    now("GET", "/api/v1/openapi.json", SOMEBODY, openapi).says("openapi", "This document").gives(Shape::OpenApi),
];
