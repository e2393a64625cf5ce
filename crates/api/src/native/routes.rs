//! The route table of `/api/v1`: one route for each endpoint.
//!
//! A route has a method, a path, the required permission and a handler. `operation`, `request`, `response` and `query`
//! describe it in the OpenAPI document.
//!
//! A `quick` route may run on the thread that received the request, a `long` one gets an extended deadline, and a
//! `versioned` one supports `ETag` and `If-Match`. `for_owners` also admits the owners of pools who lack the
//! permission. `for_lapsed` also admits tokens that are no longer valid except for their seats.
//!
//! A write waits for the cluster's latest state, unless it has `stale_view`. That saves the frequent routes of reporters
//! and seats a round trip to the leader, and lets those for members answer a dry run without a majority.

use std::sync::LazyLock;

use hyper::StatusCode;
use quartermaster_core::domain::account::user::Right;

use super::handlers::account::{oidc, user_group};
use super::handlers::accounting::{adjustment, correction, renewal, statement};
use super::handlers::cluster::{backup, settings};
use super::handlers::gate::agent;
use super::handlers::journal::audit;
use super::handlers::seat::session;
use super::handlers::usage::{forecast, headroom, history};
use super::handlers::{account, attention, cluster, gate, journal, license, openapi, pool, seat, slave, source, usage};
use super::parameters::*;
use super::schema;
use crate::Needs;
use crate::router::{Route, Router, Shape, async_route, one, one_or_lines, page, sync_route};

const PUBLIC: Needs = Needs::Public;
const AUTHENTICATED: Needs = Needs::Authenticated;
const EDIT_POOLS: Needs = Needs::Right(Right::EditPools);
const INSTALL_LICENSES: Needs = Needs::Right(Right::InstallLicenses);
const MANAGE_CLUSTER: Needs = Needs::Right(Right::ManageCluster);
const MANAGE_SEATS: Needs = Needs::Right(Right::ManageSeats);
const MANAGE_TRUST: Needs = Needs::Right(Right::ManageTrust);
const MANAGE_USERS: Needs = Needs::Right(Right::ManageUsers);
const READ_JOURNAL: Needs = Needs::Right(Right::ReadJournal);
const READ_LICENSE_TEXT: Needs = Needs::Right(Right::ReadLicenseText);
const REPORT_USAGE: Needs = Needs::Right(Right::ReportUsage);
const SAVE_BACKUPS: Needs = Needs::Right(Right::SaveBackups);
const TAKE_SEATS: Needs = Needs::Right(Right::TakeSeats);
const VIEW: Needs = Needs::Right(Right::View);

const CREATED: &[StatusCode] = &[StatusCode::CREATED];

/// The number of leading segments that all paths share.
const SHARED: usize = 2;

pub(super) static ROUTER: LazyLock<Router> = LazyLock::new(|| Router::new(ROUTES, SHARED));

/// Every route.
pub static ROUTES: &[Route] = &[
    async_route("POST", "/api/v1/login", PUBLIC, |call| Box::pin(account::login(call)))
        .operation("login", "Exchange a user name and password for a token")
        .request(one::<schema::LoginRequest>())
        .response(one::<schema::LoginAnswer>()),
    async_route("POST", "/api/v1/login/oidc", PUBLIC, |call| Box::pin(oidc::login(call)))
        .operation("loginWithIdToken", "Exchange a job's OpenID Connect ID token for a token")
        .request(one::<schema::IdTokenRequest>())
        .response(one::<schema::LoginAnswer>()),
    async_route("POST", "/api/v1/logout", AUTHENTICATED, |call| Box::pin(account::logout(call)))
        .operation("logout", "Revoke the token used for this request")
        .for_lapsed(),
    sync_route("GET", "/api/v1/whoami", AUTHENTICATED, account::who_am_i)
        .operation("whoami", "Show the current user and their permissions")
        .for_lapsed()
        .response(one::<schema::Identity>()),
    sync_route("GET", "/api/v1/users", MANAGE_USERS, account::list_users)
        .operation("listUsers", "List users")
        .response(page::<schema::User>())
        .query(&[LIMIT, AFTER, ALL, SEARCH]),
    async_route("POST", "/api/v1/users", MANAGE_USERS, |call| Box::pin(account::create_user(call)))
        .operation("createUser", "Create a user")
        .request(one::<schema::NewUser>())
        .response(one::<schema::User>())
        .statuses(CREATED),
    sync_route("GET", "/api/v1/users/{name}", AUTHENTICATED, account::get_user)
        .operation("getUser", "Show a user; every user can view their own account")
        .versioned()
        .response(one::<schema::User>()),
    async_route("PATCH", "/api/v1/users/{name}", MANAGE_USERS, |call| Box::pin(account::edit_user(call)))
        .operation("editUser", "Change a user's roles or associated slave, or enable or disable the user")
        .versioned()
        .request(one::<schema::UserChanges>())
        .response(one::<schema::User>()),
    async_route("DELETE", "/api/v1/users/{name}", MANAGE_USERS, |call| Box::pin(account::delete_user(call)))
        .operation("deleteUser", "Delete a user and their tokens")
        .versioned(),
    async_route("PUT", "/api/v1/users/{name}/password", AUTHENTICATED, |call| Box::pin(account::password::set(call)))
        .operation("setPassword", "Set a user's password; for other users, this requires the manage_users permission")
        .request(one::<schema::NewPassword>()),
    async_route("POST", "/api/v1/users/{name}/unlock", MANAGE_USERS, |call| Box::pin(account::unlock_user(call)))
        .operation("unlockUser", "Lift a user's lockouts and reset their failed login count on every node")
        .response(one::<schema::User>()),
    async_route("PUT", "/api/v1/users/{name}/trust", MANAGE_USERS, |call| Box::pin(oidc::set_trust(call)))
        .operation("setTrust", "Replace the rules by which jobs sign in as a user with an ID token")
        .versioned()
        .request(one::<schema::TrustRules>())
        .response(one::<schema::User>()),
    async_route("PUT", "/api/v1/users/{name}/identity", MANAGE_USERS, |call| Box::pin(oidc::attach(call)))
        .operation(
            "attachIdentity",
            "Let a person sign in to an existing account through a provider; requires all permissions",
        )
        .request(one::<schema::NewIdentity>())
        .response(one::<schema::User>()),
    sync_route("GET", "/api/v1/users/{name}/rights", AUTHENTICATED, user_group::user_rights)
        .operation("getUserRights", "Show a user's permissions and the equivalent vendor permissions")
        .response(one::<schema::Rights>()),
    sync_route("GET", "/api/v1/rights", AUTHENTICATED, user_group::list_rights)
        .operation("listRights", "List permissions and the equivalent vendor permissions")
        .response(page::<schema::KnownRight>()),
    sync_route("GET", "/api/v1/user-groups", MANAGE_USERS, user_group::list)
        .operation("listUserGroups", "List user groups, omitting their member lists")
        .response(page::<schema::UserGroup>())
        .query(&[LIMIT, AFTER, ALL, SEARCH]),
    sync_route("GET", "/api/v1/user-groups/{name}", MANAGE_USERS, user_group::get)
        .operation("getUserGroup", "Show a user group")
        .versioned()
        .response(one::<schema::UserGroup>()),
    async_route("PUT", "/api/v1/user-groups/{name}", MANAGE_USERS, |call| Box::pin(user_group::put(call)))
        .operation("putUserGroup", "Create or replace a user group")
        .versioned()
        .request(one::<schema::NewUserGroup>())
        .response(one::<schema::UserGroup>()),
    async_route("PATCH", "/api/v1/user-groups/{name}", MANAGE_USERS, |call| Box::pin(user_group::edit(call)))
        .operation("editUserGroup", "Add users to a group or remove them")
        .versioned()
        .request(one::<schema::UserGroupChanges>())
        .response(one::<schema::UserGroup>()),
    async_route("DELETE", "/api/v1/user-groups/{name}", MANAGE_USERS, |call| Box::pin(user_group::delete(call)))
        .operation("deleteUserGroup", "Delete a user group but keep its users")
        .versioned(),
    async_route("PUT", "/api/v1/user-groups/{name}/links", MANAGE_USERS, |call| Box::pin(oidc::set_links(call)))
        .operation("setLinks", "Replace the groups of OpenID Connect providers whose people join a user group")
        .versioned()
        .request(one::<schema::GroupLinks>())
        .response(one::<schema::UserGroup>()),
    sync_route("GET", "/api/v1/oidc", MANAGE_USERS, oidc::get)
        .operation("getOidc", "Show this node's OpenID Connect providers")
        .response(one::<schema::OidcStatus>()),
    async_route("POST", "/api/v1/oidc/check", MANAGE_USERS, |call| Box::pin(oidc::check(call)))
        .operation("checkOidc", "Read the providers' keys now, or check an ID token without logging in")
        .read_only()
        .request(one::<schema::IdTokenRequest>())
        .response(one::<schema::OidcStatus>()),
    async_route("POST", "/api/v1/oidc/move", MANAGE_USERS, |call| Box::pin(oidc::move_people(call)))
        .operation("movePeople", "Move all people of an issuer to another provider; requires all permissions")
        .request(one::<schema::PeopleMove>())
        .response(one::<schema::MovedPeople>()),
    sync_route("GET", "/api/v1/roles", VIEW, account::list_roles)
        .operation("listRoles", "List roles")
        .response(page::<schema::Role>())
        .query(&[LIMIT, AFTER, ALL]),
    sync_route("GET", "/api/v1/roles/{name}", VIEW, account::get_role)
        .operation("getRole", "Show a role")
        .versioned()
        .response(one::<schema::Role>()),
    async_route("PUT", "/api/v1/roles/{name}", MANAGE_USERS, |call| Box::pin(account::put_role(call)))
        .operation("putRole", "Create or replace a role")
        .versioned()
        .request(one::<schema::RoleRights>())
        .response(one::<schema::Role>()),
    async_route("DELETE", "/api/v1/roles/{name}", MANAGE_USERS, |call| Box::pin(account::delete_role(call)))
        .operation("deleteRole", "Delete a role that is not in use")
        .versioned(),
    sync_route("GET", "/api/v1/tokens", AUTHENTICATED, account::list_tokens)
        .operation("listTokens", "List your own tokens, or all tokens if you have the manage_users permission")
        .response(page::<schema::Token>())
        .query(&[LIMIT, AFTER, ALL, filter("user"), SEARCH]),
    async_route("POST", "/api/v1/tokens", AUTHENTICATED, |call| Box::pin(account::create_token(call)))
        .operation("createToken", "Create an API token; the secret is returned only once")
        .request(one::<schema::NewToken>())
        .response(one::<schema::TokenAnswer>())
        .statuses(CREATED),
    async_route("DELETE", "/api/v1/tokens/{id}", AUTHENTICATED, |call| Box::pin(account::delete_token(call)))
        .integer_id()
        .operation("deleteToken", "Revoke a token"),
    sync_route("GET", "/api/v1/keys", VIEW, license::list_keys)
        .operation("listKeys", "List trusted issuer keys")
        .response(page::<schema::Key>())
        .query(&[LIMIT, AFTER, ALL]),
    async_route("POST", "/api/v1/keys", MANAGE_TRUST, |call| Box::pin(license::trust_key(call)))
        .operation("trustKey", "Trust an issuer's public key")
        .request(one::<schema::NewKey>())
        .response(one::<schema::Key>())
        .statuses(CREATED),
    sync_route("GET", "/api/v1/keys/{id}", VIEW, license::get_key)
        .operation("getKey", "Show an issuer key")
        .response(one::<schema::Key>()),
    async_route("DELETE", "/api/v1/keys/{id}", MANAGE_TRUST, |call| Box::pin(license::distrust_key(call)))
        .operation("distrustKey", "Stop trusting a key, which invalidates the licenses that it signed"),
    sync_route("GET", "/api/v1/licenses", VIEW, license::list_licenses)
        .operation("listLicenses", "List installed licenses")
        .response(page::<schema::License>())
        .query(&[LIMIT, AFTER, ALL, filter("stack"), LICENSE_STATE, SEARCH]),
    async_route("POST", "/api/v1/licenses", INSTALL_LICENSES, |call| Box::pin(license::install(call)))
        .operation("installLicense", "Install a license, or only validate it with dry_run=true")
        .query(&[REPLAY, INSTEAD_OF, SHOWS_REPLACED])
        .request(Shape::License)
        .response(one::<schema::License>())
        .statuses(CREATED),
    sync_route("GET", "/api/v1/licenses/{id}", VIEW, license::get)
        .operation("getLicense", "Show a license's details, excluding the original document")
        .response(one::<schema::License>()),
    async_route("DELETE", "/api/v1/licenses/{id}", INSTALL_LICENSES, |call| Box::pin(license::remove(call)))
        .operation("removeLicense", "Remove a license")
        .query(&[REPLAY]),
    async_route("POST", "/api/v1/licenses/{id}/replace", INSTALL_LICENSES, |call| Box::pin(license::replace(call)))
        .operation("replaceLicense", "Install a license instead of this one; separate several ids with commas")
        .query(&[REPLAY, SHOWS_REPLACED])
        .request(Shape::License)
        .response(one::<schema::License>())
        .statuses(CREATED),
    async_route("POST", "/api/v1/licenses/{id}/revoke", INSTALL_LICENSES, |call| Box::pin(license::revoke(call)))
        .operation(
            "revokeLicense",
            "Revoke a license permanently, even if it is not installed; series=true revokes all its revisions",
        )
        .query(&[SERIES, REPLAY]),
    async_route("POST", "/api/v1/licenses/{id}/accept-expiry", INSTALL_LICENSES, |call| {
        Box::pin(license::acceptance::accept(call))
    })
    .operation(
        "acceptExpiry",
        "Accept the drop at a license's expiry, which ends its warning; separate several ids with commas",
    )
    .query(&[SHOWN])
    .response(page::<schema::ExpiringLicense>()),
    async_route("DELETE", "/api/v1/licenses/{id}/accept-expiry", INSTALL_LICENSES, |call| {
        Box::pin(license::acceptance::withdraw(call))
    })
    .operation("withdrawAcceptance", "Withdraw the acceptance of a license's expiry; separate several ids with commas"),
    sync_route("GET", "/api/v1/licenses/{id}/text", READ_LICENSE_TEXT, license::text)
        .operation("getLicenseText", "Download a license's original document")
        .response(Shape::Text),
    async_route("POST", "/api/v1/license-warnings", INSTALL_LICENSES, |call| Box::pin(license::warnings::get(call)))
        .operation("getLicenseWarnings", "Show the warnings about installing several licenses, without installing them")
        .read_only()
        .query(&[REPLAY, INSTEAD_OF, SHOWS_REPLACED, RENEWS])
        .request(one::<schema::LicenseWarningsQuery>())
        .response(one::<schema::LicenseWarnings>()),
    sync_route("GET", "/api/v1/license-use", VIEW, license::list_use)
        .operation("listLicenseUse", "List the use and the limit of everything that is licensed")
        .response(page::<schema::LicensedUse>())
        .query(&[filter("license")]),
    async_route("POST", "/api/v1/grants", INSTALL_LICENSES, |call| Box::pin(license::grant(call)))
        .operation("grant", "Grant a built-in license, which does not need to be signed by an issuer")
        .request(one::<schema::GrantRequest>())
        .response(one::<schema::License>())
        .statuses(CREATED),
    sync_route("GET", "/api/v1/groups", VIEW, license::list_groups)
        .operation("listGroups", "List license groups")
        .response(page::<schema::Group>()),
    sync_route("GET", "/api/v1/groups/{name}", VIEW, license::get_group)
        .operation("getGroup", "Show a license group")
        .response(one::<schema::Group>()),
    async_route("POST", "/api/v1/groups/{name}/activate", EDIT_POOLS, |call| Box::pin(license::activate_group(call)))
        .operation("activateGroup", "Activate a license group")
        .response(one::<schema::Group>()),
    sync_route("GET", "/api/v1/stacks", VIEW, license::list_stacks)
        .operation("listStacks", "List stacks")
        .response(page::<schema::Stack>())
        .query(&[LIMIT, AFTER, ALL]),
    sync_route("GET", "/api/v1/stacks/{id}", VIEW, license::get_stack)
        .operation("getStack", "Show a stack")
        .response(one::<schema::Stack>()),
    sync_route("GET", "/api/v1/pools", VIEW, pool::list)
        .operation("listPools", "List pools")
        .for_owners()
        .response(page::<schema::Pool>())
        .query(&[LIMIT, AFTER, ALL, filter("stack"), POOL_STATE, SEARCH, POOL_SORT]),
    async_route("POST", "/api/v1/pools", EDIT_POOLS, |call| Box::pin(pool::create(call)))
        .operation("createPool", "Create a pool")
        .query(&[REPLAY])
        .request(one::<schema::NewPool>())
        .response(one::<schema::Pool>())
        .statuses(CREATED),
    sync_route("GET", "/api/v1/pools/{name}", VIEW, pool::get)
        .operation("getPool", "Show a pool and today's usage by slave")
        .for_owners()
        .versioned()
        .response(one::<schema::Pool>())
        .query(&[SLAVES_AFTER])
        .quick(),
    async_route("PATCH", "/api/v1/pools/{name}", EDIT_POOLS, |call| Box::pin(pool::edit(call)))
        .operation("editPool", "Change a pool; omitted fields are unchanged")
        .versioned()
        .query(&[REPLAY])
        .request(one::<schema::PoolChanges>())
        .response(one::<schema::Pool>())
        .quick(),
    async_route("DELETE", "/api/v1/pools/{name}", EDIT_POOLS, |call| Box::pin(pool::delete(call)))
        .operation("deletePool", "Delete a pool")
        .versioned()
        .query(&[REPLAY]),
    async_route("POST", "/api/v1/pools/{name}/slaves", EDIT_POOLS, |call| Box::pin(pool::move_slaves(call)))
        .operation("moveSlaves", "Move slaves into a pool, removing them from their current pools")
        .query(&[REPLAY])
        .request(one::<schema::MovedSlaves>())
        .response(one::<schema::Pool>()),
    async_route("PUT", "/api/v1/pools/{name}/opening", EDIT_POOLS, |call| Box::pin(gate::open(call)))
        .operation("openGate", "Keep a pool's gate open until a given time")
        .request(one::<schema::GateOpening>())
        .response(one::<schema::Pool>()),
    async_route("DELETE", "/api/v1/pools/{name}/opening", EDIT_POOLS, |call| Box::pin(gate::cancel_opening(call)))
        .operation("cancelOpening", "Cancel the opening of a pool's gate"),
    sync_route("GET", "/api/v1/agents", VIEW, agent::list)
        .operation("listAgents", "List the agents that have counters or a gate")
        .response(page::<schema::Agent>())
        .query(&[LIMIT, AFTER, ALL, SEARCH]),
    async_route("POST", "/api/v1/agents", REPORT_USAGE, |call| Box::pin(agent::check_in(call)))
        .operation("checkInAgent", "Report an agent's problems and the gates that it enforces").stale_view()
        .request(one::<schema::AgentCheckIn>())
        .quick(),
    async_route("DELETE", "/api/v1/agents/{name}", EDIT_POOLS, |call| Box::pin(agent::forget(call)))
        .operation("forgetAgents", "Forget the agents on the host with this name"),
    sync_route("GET", "/api/v1/slaves", VIEW, slave::list)
        .operation("listSlaves", "List slaves")
        .for_owners()
        .response(page::<schema::Slave>())
        .query(&[LIMIT, AFTER, ALL, filter("pool"), SLAVE_STATE, SILENT_FOR_MS, SEARCH, SLAVE_NAMES, SLAVE_SORT]),
    sync_route("GET", "/api/v1/slaves/{guid}", VIEW, slave::get)
        .operation("getSlave", "Show a slave")
        .for_owners()
        .versioned()
        .response(one::<schema::Slave>())
        .quick(),
    async_route("PATCH", "/api/v1/slaves/{guid}", EDIT_POOLS, |call| Box::pin(slave::edit(call)))
        .operation("editSlave", "Label a slave")
        .versioned()
        .request(one::<schema::SlaveChanges>())
        .response(one::<schema::Slave>()),
    async_route("DELETE", "/api/v1/slaves/{guid}", EDIT_POOLS, |call| Box::pin(slave::forget(call)))
        .operation("forgetSlave", "Remove a decommissioned slave")
        .versioned(),
    sync_route("GET", "/api/v1/slaves/{guid}/identity", REPORT_USAGE, slave::notice::identity)
        .operation("getSlaveIdentity", "Show when your slave last reported, and whether it should take its host's name")
        .response(one::<schema::SlaveIdentity>())
        .query(&[HOST_NAME, WATCH_HASH]),
    async_route("POST", "/api/v1/notices", REPORT_USAGE, |call| Box::pin(slave::notice::report(call)))
        .operation("reportNotices", "Report that your slaves' usage is incomplete, repeated or under another name")
        .request(one::<schema::NoticeReport>())
        .response(one::<schema::NoticeReceipt>()),
    sync_route("GET", "/api/v1/sources", VIEW, source::list)
        .operation("listSources", "List the other license servers that agents monitor")
        .response(page::<schema::Source>())
        .query(&[LIMIT, AFTER, ALL, SEARCH, FULLEST_METER]),
    sync_route("GET", "/api/v1/sources/{name}", VIEW, source::get)
        .operation("getSource", "Show a source with its licenses and meters")
        .response(one::<schema::Source>()),
    async_route("DELETE", "/api/v1/sources/{name}", EDIT_POOLS, |call| Box::pin(source::forget(call)))
        .operation("forgetSource", "Remove a source and its history"),
    async_route("POST", "/api/v1/sources/{name}/readings", REPORT_USAGE, |call| Box::pin(source::report(call)))
        .operation("reportSource", "Submit the licenses and usage read from a source")
        .request(one::<schema::SourceReading>()),
    sync_route("GET", "/api/v1/sources/{name}/days", VIEW, source::days)
        .operation("sourceDays", "Show the daily values of a source's meters")
        .response(page::<schema::SourceDay>())
        .query(&[PERIOD, FROM, TO, filter("meter")]),
    sync_route("GET", "/api/v1/source-features", VIEW, source::feature::features)
        .operation("listSourceFeatures", "List the features of FlexNet, RLM and similar sources, the fullest first")
        .response(page::<schema::SourceFeature>())
        .query(&[LIMIT, AFTER, ALL, filter("source"), filter("feature"), SEARCH, PERIOD, FROM, TO]),
    sync_route("GET", "/api/v1/source-holders", VIEW, source::feature::holders)
        .operation("listSourceHolders", "List the checkouts, reservations and queued requests of those features")
        .response(page::<schema::SourceHolder>())
        .query(&[LIMIT, AFTER, ALL, filter("source"), filter("feature"), SEARCH]),
    sync_route("GET", "/api/v1/source-licenses", VIEW, source::licenses)
        .operation("listSourceLicenses", "List the licenses of all sources, deduplicated, with their usage")
        .response(page::<schema::WatchedLicense>())
        .query(&[LIMIT, AFTER, ALL]),
    sync_route("GET", "/api/v1/messages", VIEW, slave::list_messages)
        .operation("listMessages", "List active messages")
        .response(page::<schema::Message>())
        .query(&[LIMIT, AFTER, ALL, MESSAGE_CATEGORY, MESSAGE_SEVERITY, MESSAGE_SORT, PLAIN]),
    sync_route("GET", "/api/v1/messages/{id}", VIEW, slave::get_message)
        .operation("getMessage", "Show a message")
        .response(one::<schema::Message>())
        .query(&[PLAIN]),
    async_route("POST", "/api/v1/usage", REPORT_USAGE, |call| Box::pin(usage::report(call)))
        .operation("reportUsage", "Report usage as a single report, a batch, or a stream (application/x-ndjson)").stale_view()
        .request(one_or_lines::<schema::UsageRequest<'_>>())
        .response(one_or_lines::<schema::UsageAnswer>())
        .statuses(&[StatusCode::OK, StatusCode::UNPROCESSABLE_ENTITY])
        .quick()
        .long(),
    async_route("POST", "/api/v1/usage/late", REPORT_USAGE, |call| Box::pin(usage::late::report(call)))
        .operation("reportLateUsage", "Report a backlog of usage that may reach into days that are final")
        .request(one::<schema::Backlog<'_>>())
        .response(one::<schema::UsageAnswer>()),
    async_route("POST", "/api/v1/headroom", REPORT_USAGE, |call| Box::pin(headroom::get(call)))
        .operation("getHeadroom", "Show the pools that your slaves are counted in, with today's usage and quotas")
        .read_only()
        .request(one::<schema::HeadroomQuery>())
        .response(one::<schema::Headroom>())
        .quick(),
    async_route("PUT", "/api/v1/usage/adjustments", MANAGE_CLUSTER, |call| Box::pin(adjustment::put(call)))
        .operation("adjustUsage", "Correct a pool's usage on a day; requires the Quartermaster-Reason header")
        .request(one::<schema::NewAdjustment>()),
    async_route("PUT", "/api/v1/usage/adjustments/slaves", MANAGE_CLUSTER, |call| Box::pin(correction::put(call)))
        .operation(
            "correctUsage",
            "Set or move the usage of slaves; requires the Quartermaster-Reason header, and manage_trust to set a figure",
        )
        .request(one::<schema::NewCorrection>())
        .response(one::<schema::CorrectedUsage>()),
    sync_route("GET", "/api/v1/usage/days", VIEW, history::days)
        .operation("usageDays", "Show daily usage, grouped by pool, slave or another dimension")
        .for_owners()
        .response(one::<schema::UsageHistory>())
        .query(&[PERIOD, FROM, TO, BY, LIMIT, filter("name"), USAGE_POOL, CURRENT_POOLS]),
    sync_route("GET", "/api/v1/usage/top", VIEW, history::top)
        .operation("usageTop", "Show a day's top consumers with their share, average, peak and usage a week earlier")
        .for_owners()
        .response(one::<schema::UsageTop>())
        .query(&[BY, DAY_OR_TODAY, LIMIT, USAGE_POOL, CURRENT_POOLS]),
    sync_route("GET", "/api/v1/usage/totals", VIEW, history::totals)
        .operation("usageTotals", "Show a period's top consumers with their total and share")
        .for_owners()
        .response(one::<schema::UsageTotals>())
        .query(&[PERIOD, FROM, TO, BY, LIMIT, USAGE_POOL]),
    sync_route("GET", "/api/v1/usage/hours", VIEW, history::hours)
        .operation("usageHours", "Show the last 48 hours of usage by stack")
        .response(one::<schema::UsageHours>()),
    sync_route("GET", "/api/v1/usage/changes", VIEW, history::changes)
        .operation("usageChanges", "Show the largest changes in a day's usage compared with a week earlier")
        .for_owners()
        .response(one::<schema::UsageChanges>())
        .query(&[BY, DAY_OR_YESTERDAY, LIMIT, USAGE_POOL]),
    sync_route("GET", "/api/v1/attention", VIEW, attention::get)
        .operation(
            "getAttention",
            "List the items that need attention, most urgent first, each with a suggested action",
        )
        .response(one::<schema::Attention>())
        .query(&[PER_KIND, OBJECT_NAMES]),
    sync_route("GET", "/api/v1/forecast", VIEW, forecast::get)
        .operation("getForecast", "Forecast quota overruns, violations, seat shortages and license expiry")
        .response(one::<schema::Forecast>()),
    sync_route("GET", "/api/v1/statement", VIEW, statement::get)
        .operation("getStatement", "Show a period's volume by pool and seat time by user and group, and split a cost")
        .for_owners()
        .response(one::<schema::Statement>())
        .query(&[PERIOD, FROM, TO, COST, filter("stack"), filter("type"), SPLIT_BY, PAYING_GROUP, SHARED_POOL, FORMAT, filter("source"), filter("feature")]),
    sync_route("GET", "/api/v1/renewals", VIEW, renewal::get)
        .operation("getRenewals", "Show the licenses that expire soon, and the demand for seats and volume")
        .response(one::<schema::Renewals>())
        .query(&[WITHIN, PERIOD, FROM, TO, FORMAT, filter("source"), filter("feature")]),
    sync_route("GET", "/api/v1/seats", AUTHENTICATED, seat::list_types)
        .operation("listSeatTypes", "List seat types with their licensed, held, reserved, borrowed and queued counts")
        .response(page::<schema::SeatType>())
        .query(&[LIMIT, AFTER, ALL]),
    sync_route("GET", "/api/v1/seats/{type}", AUTHENTICATED, seat::get_type)
        .operation("getSeatType", "Show a seat type with its rules, limits and reservations")
        .versioned()
        .response(one::<schema::SeatType>()),
    async_route("PATCH", "/api/v1/seats/{type}", MANAGE_SEATS, |call| Box::pin(seat::set_rules(call)))
        .operation("setSeatRules", "Change a seat type's access rules and limits; omitted fields are unchanged")
        .versioned()
        .request(one::<schema::SeatRulesChanges>())
        .response(one::<schema::SeatType>()),
    async_route("PUT", "/api/v1/seats/{type}/reservations/{for}", MANAGE_SEATS, |call| Box::pin(seat::reserve(call)))
        .operation("reserveSeats", "Reserve seats for user:NAME or group:NAME; a count of 0 removes the reservation")
        .versioned()
        .request(one::<schema::NewReservation>())
        .response(one::<schema::SeatType>()),
    async_route("PUT", "/api/v1/seats/{type}/limits/{for}", MANAGE_SEATS, |call| Box::pin(seat::sharing::limit(call)))
        .operation("limitSeats", "Limit the seats of user:NAME or group:NAME; 0 removes the limit")
        .versioned()
        .request(one::<schema::NewSeatLimit>())
        .response(one::<schema::SeatType>()),
    async_route("POST", "/api/v1/users/{user}/cancel-waiting", AUTHENTICATED, |call| {
        Box::pin(seat::sharing::cancel_waiting(call))
    })
    .operation(
        "cancelWaiting",
        "Cancel a user's waiting jobs; for other users, this requires the manage_seats permission",
    )
    .request(one::<schema::CancelWaitingRequest>())
    .response(one::<schema::CancelledWaiting>()),
    async_route("PUT", "/api/v1/seats/{type}/binding", MANAGE_SEATS, |call| Box::pin(seat::binding::bind(call)))
        .operation("bindSeats", "Bind a seat type to a feature of another license server, or change its binding")
        .versioned()
        .request(one::<schema::NewSeatBinding>())
        .response(one::<schema::SeatType>()),
    async_route("DELETE", "/api/v1/seats/{type}/binding", MANAGE_SEATS, |call| Box::pin(seat::binding::unbind(call)))
        .operation("unbindSeats", "Remove a seat type's binding; its sessions continue")
        .versioned(),
    sync_route("GET", "/api/v1/seats/{type}/queue", AUTHENTICATED, seat::queue)
        .operation(
            "listSeatLine",
            "List a seat type's queue in order; users without the view permission see only their own entries",
        )
        .response(page::<schema::Seat>())
        .query(&[LIMIT, AFTER, ALL]),
    sync_route("GET", "/api/v1/seats/{type}/history", AUTHENTICATED, seat::days)
        .operation("seatDays", "Show a seat type's daily usage, peaks and denials")
        .response(page::<schema::SeatDay>())
        .query(&[PERIOD, FROM, TO]),
    sync_route("GET", "/api/v1/sessions", AUTHENTICATED, session::list)
        .operation(
            "listSessions",
            "List sessions and queue entries; users without the view permission see only their own",
        )
        .for_lapsed()
        .response(page::<schema::Seat>())
        .query(&[LIMIT, AFTER, ALL, filter("type"), filter("user"), filter("address"), SESSION_STATE, SEARCH]),
    async_route("POST", "/api/v1/sessions", TAKE_SEATS, |call| Box::pin(session::checkout(call)))
        .operation("checkout", "Check out a seat and any requested workers, or join the queue; returns 202 if queued").stale_view()
        .for_lapsed()
        .request(one::<schema::CheckoutRequest>())
        .response(one::<schema::SeatAnswer>())
        .quick()
        .long()
        .statuses(&[StatusCode::CREATED, StatusCode::ACCEPTED]),
    sync_route("GET", "/api/v1/sessions/{id}", AUTHENTICATED, session::get)
        .integer_id()
        .operation("getSession", "Show a session or a queue entry")
        .for_lapsed()
        .response(one::<schema::Seat>())
        .quick(),
    async_route("DELETE", "/api/v1/sessions/{id}", AUTHENTICATED, |call| Box::pin(session::give_back(call)))
        .integer_id()
        .operation("returnSession", "Return your seat, or leave the queue").stale_view()
        .for_lapsed()
        .quick(),
    async_route("POST", "/api/v1/sessions/{id}/beat", TAKE_SEATS, |call| Box::pin(session::heartbeat(call)))
        .integer_id()
        .operation("beatSession", "Renew your session, or renew your queue entry and wait for a seat").stale_view()
        .for_lapsed()
        .request(one::<schema::BeatRequest>())
        .response(one::<schema::Seat>())
        .quick()
        .long(),
    async_route("POST", "/api/v1/sessions/{id}/claim", TAKE_SEATS, |call| Box::pin(session::claim(call)))
        .integer_id()
        .operation("claimSession", "Replace your session's token with a new one").stale_view()
        .for_lapsed()
        .response(one::<schema::SeatAnswer>())
        .quick()
        .statuses(CREATED),
    async_route("POST", "/api/v1/sessions/{id}/borrow", TAKE_SEATS, |call| Box::pin(session::borrow(call)))
        .integer_id()
        .operation("borrowSession", "Borrow your seat for offline use until a fixed time, and get a signed proof")
        .request(one::<schema::BorrowRequest>())
        .response(one::<schema::BorrowAnswer>()),
    sync_route("GET", "/api/v1/sessions/{id}/proof", TAKE_SEATS, seat::proof::get)
        .for_lapsed()
        .integer_id()
        .operation(
            "proveSession",
            "Get a seat proof, which a vendor's program uses to verify that your seat is licensed",
        )
        .response(one::<schema::SeatProof>())
        .query(&[NONCE]),
    async_route("POST", "/api/v1/sessions/{id}/release", MANAGE_SEATS, |call| Box::pin(session::release(call)))
        .integer_id()
        .operation("releaseSession", "Release another user's seat or queue entry")
        .request(one::<schema::ReleaseRequest>()),
    sync_route("GET", "/api/v1/settings", VIEW, settings::get)
        .operation("getSettings", "Show the cluster's settings")
        .versioned()
        .response(one::<schema::Settings>()),
    async_route("PATCH", "/api/v1/settings", MANAGE_CLUSTER, |call| Box::pin(settings::change(call)))
        .operation("changeSettings", "Change the cluster's settings; omitted fields are unchanged")
        .versioned()
        .request(one::<schema::SettingsChanges>())
        .response(one::<schema::Settings>()),
    async_route("PUT", "/api/v1/settings/policies/{name}", MANAGE_CLUSTER, |call| Box::pin(settings::set_policy(call)))
        .operation(
            "setPolicy",
            "Set a policy, which selects the behavior to follow when a vendor's product and documentation disagree",
        )
        .versioned()
        .request(one::<schema::NewChoice>())
        .response(one::<schema::Settings>()),
    async_route("GET", "/api/v1/reports/true-up", READ_JOURNAL, |call| Box::pin(audit::true_up(call)))
        .operation("trueUpReport", "Download a signed report of entitlements and usage for a period")
        .response(Shape::Archive)
        .query(&[PERIOD, FROM, TO, PERSON, ANONYMOUS, SHORT_EXCERPT])
        .long(),
    async_route("GET", "/api/v1/backup", SAVE_BACKUPS, |call| Box::pin(backup::get(call)))
        .operation("getBackup", "Stream a backup")
        .response(Shape::Archive)
        .long(),
    async_route("POST", "/api/v1/backup", SAVE_BACKUPS, |call| Box::pin(backup::saved(call)))
        .operation("savedBackup", "Record that a backup was saved and verified; manage_cluster also allows this")
        .or_right(Right::ManageCluster)
        .request(one::<schema::SavedBackup>()),
    sync_route("GET", "/api/v1/cluster", VIEW, cluster::get)
        .operation("getCluster", "Show the cluster, its members and this node's replication status")
        .response(one::<schema::Cluster>()),
    async_route("POST", "/api/v1/cluster/tickets", MANAGE_CLUSTER, |call| Box::pin(cluster::create_ticket(call)))
        .operation("createTicket", "Create a single-use ticket for joining the cluster")
        .request(one::<schema::NewTicket>())
        .response(one::<schema::Ticket>())
        .statuses(CREATED),
    async_route("DELETE", "/api/v1/cluster/tickets/{node}", MANAGE_CLUSTER, |call| {
        Box::pin(cluster::revoke_ticket(call))
    })
    .integer_id()
    .operation("revokeTicket", "Revoke an unused ticket"),
    async_route("POST", "/api/v1/cluster/members/{id}/promote", MANAGE_CLUSTER, |call| {
        Box::pin(cluster::members::promote(call))
    })
    .integer_id()
    .operation("promote", "Promote a caught-up learner to a voter").stale_view()
    .response(one::<schema::Cluster>()),
    async_route("PATCH", "/api/v1/cluster/members/{id}", MANAGE_CLUSTER, |call| Box::pin(cluster::members::update_member(call)))
        .integer_id()
        .operation("updateMember", "Change a member's addresses; omitted fields are unchanged").stale_view()
        .request(one::<schema::MemberAddresses>())
        .response(one::<schema::Cluster>()),
    async_route("DELETE", "/api/v1/cluster/members/{id}", MANAGE_CLUSTER, |call| {
        Box::pin(cluster::members::remove_member(call))
    })
    .integer_id()
    .operation("removeMember", "Remove a member permanently; its id is never used again").stale_view(),
    async_route("POST", "/api/v1/cluster/leader", MANAGE_CLUSTER, |call| Box::pin(cluster::members::transfer_leader(call)))
        .operation("transferLeader", "Transfer leadership to a voter").stale_view()
        .request(one::<schema::NewLeader>())
        .response(one::<schema::Cluster>()),
    async_route("POST", "/api/v1/cluster/upgrade", MANAGE_CLUSTER, |call| Box::pin(cluster::upgrade_rules(call)))
        .operation(
            "upgradeRules",
            "Adopt the latest rules version that all members support; older builds cannot join afterwards",
        )
        .response(one::<schema::Cluster>()),
    async_route("POST", "/api/v1/cluster/time", MANAGE_CLUSTER, |call| Box::pin(cluster::set_time(call)))
        .operation("setTime", "Reset cluster time to match the clocks of a majority of nodes").stale_view()
        .response(one::<schema::Cluster>()),
    async_route("GET", "/api/v1/journal", READ_JOURNAL, |call| Box::pin(journal::list(call)))
        .operation(
            "listJournal",
            "List journal records in order; use `wait_ms` to wait for the next record, or `before` to page backwards",
        )
        .response(one::<schema::JournalPage>())
        .query(&[
            AFTER_NUMBER,
            BEFORE,
            LIMIT,
            RECORD_KIND,
            filter("actor"),
            RECORD_OUTCOME,
            WAIT_MS,
            filter("cluster"),
            FROM_TIME,
            TO_TIME,
            OBJECT,
            AUDIT,
            BRIEF,
            DESCRIBE,
            RECORD_SEARCH,
        ])
        .long(),
    sync_route("GET", "/api/v1/journal/checkpoint", VIEW, audit::checkpoint)
        .operation("signPosition", "Get the current journal position, signed by this node")
        .response(one::<schema::SignedPosition>()),
    async_route("GET", "/api/v1/journal/chain", READ_JOURNAL, |call| Box::pin(audit::chain(call)))
        .operation("journalChain", "Recompute the audit chain up to a given record, to compare with a signed position")
        .response(one::<schema::JournalChain>())
        .query(&[SEQ])
        .long(),
    async_route("GET", "/api/v1/journal/digest", VIEW, |call| Box::pin(journal::digest(call)))
        .operation("journalDigest", "Show the journal's digest as of a given record")
        .response(one::<schema::Digest>())
        .query(&[SEQ]),
    async_route("GET", "/api/v1/journal/checksums", VIEW, |call| Box::pin(journal::checksums(call)))
        .operation("verifyChecksums", "Verify the checksums of the next batch of this node's files")
        .response(one::<schema::Checksums>())
        .query(&[AFTER_NUMBER])
        .long(),
    async_route("GET", "/api/v1/journal/{seq}", READ_JOURNAL, |call| Box::pin(journal::get(call)))
        .integer_id()
        .operation("getRecord", "Show a journal record")
        .response(one::<schema::JournalRecord>())
        .query(&[EXPLAIN, PLAIN])
        .long(),
    sync_route("GET", "/api/v1/openapi.json", AUTHENTICATED, openapi)
        .operation("openapi", "Get this OpenAPI document")
        .response(Shape::OpenApi),
];
