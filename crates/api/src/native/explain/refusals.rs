//! Explains each refusal: its rule, its subjects, and the conditions under which the request would have succeeded.
//!
//! Each condition starts with "if" and follows "It would have succeeded". Messages and hints are in `refusal_messages`.

#![deny(clippy::wildcard_enum_match_arm)]

use std::fmt::Display;

use quartermaster_core::domain::account::oidc::OidcRefusal;
use quartermaster_core::domain::account::user::Right::ManageUsers;
use quartermaster_core::domain::engine::record::Record;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_presentation::refusal_messages::{RangeError, truncate};
use quartermaster_types::quantity::at_least;

use super::Subject::{
    self, Accounts, Gauge, Jobs, Keys, Licenses, Nodes, Pool, Right, Role, Roles, Seat, SeatTypes, Seats, Slave, Stack,
    Stacks, User, UserGroups,
};
use super::{HolderFilter, TimeFormat, volume};

/// Why a request was refused.
pub(super) struct Reason {
    pub rule: &'static str,
    pub would_pass_if: Vec<String>,
    pub subjects: Vec<Subject>,
}

fn because(rule: &'static str, would_pass_if: impl Into<Vec<String>>, subjects: impl Into<Vec<Subject>>) -> Reason {
    Reason { rule, would_pass_if: would_pass_if.into(), subjects: subjects.into() }
}

fn missing(what: &str, name: &dyn Display, subjects: impl Into<Vec<Subject>>) -> Reason {
    because(
        "A request can only refer to objects that exist.",
        [format!("if the {what} {} had existed.", truncate(&name.to_string()))],
        subjects,
    )
}

/// Returns the suffix that adds a unit to the names of a refusal's values, so that `read` becomes `read_bytes`.
pub(super) const fn unit(refusal: &Refusal) -> &'static str {
    if matches!(refusal, Refusal::AuditThreshold { .. }) { "_bytes" } else { "" }
}

#[expect(clippy::too_many_lines, reason = "one arm for each refusal, and no `_` arm")]
pub(super) fn reason(refusal: &Refusal, record: &Record, time: &TimeFormat<'_>) -> Reason {
    let actor = &record.actor.user;
    match refusal {
        Refusal::RuleBroken { .. } => because(
            "A request that causes an internal error changes nothing.",
            ["if the server had not hit a bug. Please report the bug and include the node's log.".to_owned()],
            [],
        ),
        Refusal::ClusterState { .. } => because(
            "A cluster can be initialized only once, and accepts no other commands until then.",
            ["if the cluster had been initialized exactly once, before any other command.".to_owned()],
            [Nodes],
        ),
        Refusal::CredentialStale => because(
            "Credentials must still be valid when the request is processed.",
            [format!("if {actor} had used valid credentials for an enabled account.")],
            [User(actor.clone())],
        ),
        Refusal::NotAllowed { needs: right } => because(
            "Each command requires a specific permission.",
            [format!("if {actor} had been given a role with the `{}` permission.", right.name())],
            [User(actor.clone()), Right(*right)],
        ),
        Refusal::RightBeyondOwn { right } => because(
            "Users cannot grant a permission that they do not have.",
            [format!("if {actor} had been given a role with the `{}` permission.", right.name())],
            [User(actor.clone()), Right(*right)],
        ),
        Refusal::IdempotencyMismatch { .. } => because(
            "An idempotency key cannot be reused for a different request within a day.",
            ["if the request had used a new idempotency key.".to_owned()],
            [],
        ),
        Refusal::BadName { what, .. } => because(
            "Names and descriptions have a maximum length and cannot contain certain characters.",
            [format!("if the {what} had been valid.")],
            [],
        ),
        Refusal::OutOfRange { what, asked, least, most } => because(
            "Numeric values must be within the allowed range.",
            [RangeError { field: what.as_str(), value: *asked, min: *least, max: *most }.condition()],
            [],
        ),
        Refusal::RulesUnknown { current, newest, .. } => because(
            "The rules version can only increase, and every node must support it.",
            [format!("if a rules version between {current} and {newest} had been requested.")],
            [Nodes],
        ),
        Refusal::TooMany { what, limit } => because(
            "The number of objects of each kind is limited.",
            [format!("if the number of {what} had not exceeded the limit of {limit}.")],
            [],
        ),
        Refusal::NoSuchKey { key } | Refusal::KeyDistrusted { key, .. } => {
            because("Only trusted keys are accepted.", [format!("if key {key} had been trusted.")], [Keys])
        }
        Refusal::KeyExists { key } => {
            because("A key can be added only once.", [format!("if key {key} had not already been trusted.")], [Keys])
        }
        Refusal::NoSuchLicense { license } => missing("license", license, [Licenses]),
        Refusal::LicenseExists { .. } => because(
            "A license can be installed only once.",
            ["if the license had not already been installed.".to_owned()],
            [Licenses],
        ),
        Refusal::LicenseExpired { expired } => because(
            "An expired license cannot be installed.",
            [format!("if the request had arrived before {}.", time(*expired))],
            [Licenses],
        ),
        Refusal::NotYetValid { starts } => because(
            "A license that takes effect on installation cannot be installed before its start date.",
            [format!("if the request had arrived at {} or later.", time(*starts))],
            [Licenses],
        ),
        Refusal::LastLicenseOfActiveGroup { group } => because(
            "The active license group must contain at least one license.",
            [
                format!("if group {group} had contained another license."),
                format!("if a group other than {group} had been active."),
            ],
            [Licenses, Stacks],
        ),
        Refusal::BadStack { stack, .. } => because(
            "Each stack belongs to exactly one license group.",
            [format!("if the license had specified the group that stack {stack} belongs to.")],
            [Stacks],
        ),
        Refusal::TrialUsed => {
            because("A cluster can start only one trial.", ["if this had been the first trial.".to_owned()], [Licenses])
        }
        Refusal::LicenseRemovedForGood { .. } => because(
            "A license's terms can forbid reinstalling it.",
            ["if the license had never been removed.".to_owned()],
            [Licenses],
        ),
        Refusal::LicenseRevoked { .. } => {
            because("Revoking a license is permanent.", ["if the license had not been revoked.".to_owned()], [Licenses])
        }
        Refusal::LicenseSuperseded { newest, .. } => because(
            "An older revision of a license cannot replace a newer one.",
            [format!("if the license's issue number had been {newest} or higher.")],
            [Licenses],
        ),
        Refusal::OtherCluster { cluster, .. } => because(
            "A license issued for a specific cluster is valid only in that cluster.",
            [format!("if the license had been issued for cluster {cluster}.")],
            [],
        ),
        Refusal::LimitBelowUse { level, used, limit } => because(
            "A new license must cover current usage.",
            [
                format!("if the license had allowed {used} {level}."),
                format!("if at most {limit} {level} had been in use."),
            ],
            [Gauge(level.clone()), Licenses],
        ),
        Refusal::FeatureInUse { feature } => because(
            "A new license must cover current usage.",
            [format!("if the license had included the feature {feature}."), format!("if nobody had used {feature}.")],
            [Gauge(feature.clone()), Licenses],
        ),
        Refusal::NeedsAcknowledgement { .. } => because(
            "A license change that removes features or shortens the term must be acknowledged.",
            [format!("if {actor} had acknowledged the change.")],
            [Licenses],
        ),
        Refusal::SignedBasicRefused => because(
            "A policy determines whether signed licenses of type `basic` are accepted.",
            ["if the `elastic_signed_basic` policy had been set to `accept`.".to_owned()],
            [Licenses],
        ),
        Refusal::NoSuchChoice { choice, .. } => missing("policy value", &choice.name(), []),
        Refusal::NoSuchGroup { group } => missing("license group", group, [Stacks]),
        Refusal::GroupUnavailable { group } => because(
            "A license group can be activated only if it contains a license, and a trial cannot be reactivated.",
            [format!("if group {group} had contained a usable license.")],
            [Licenses, Stacks],
        ),
        Refusal::NoSuchStack { stack } => missing("stack", stack, [Stacks]),
        Refusal::NoSuchPool { pool } => missing("pool", pool, [Pool(pool.clone())]),
        Refusal::PoolExists { pool } => because(
            "Pool names must be unique.",
            [format!("if the new pool had not been called {pool}.")],
            [Pool(pool.clone())],
        ),
        Refusal::PoolIsFixed { stack, .. } | Refusal::StackNotPoolable { stack } => because(
            "Only stacks of the Enterprise group can be divided into pools.",
            [format!("if the pool had been in a stack of the Enterprise group instead of {stack}.")],
            [Stack(stack.clone())],
        ),
        Refusal::MaxPoolExists { pool } => because(
            "Only one pool in a stack can have its quota set to MAX.",
            [format!("if this pool or pool {pool} had been given a quota in bytes.")],
            [Pool(pool.clone())],
        ),
        Refusal::QuotaBeyondStack { asked_bytes, free_bytes } => beyond_stack(*asked_bytes, *free_bytes, record),
        Refusal::CatchAllExists { pool } => because(
            "Only one pool in a stack can accept all slaves.",
            [format!("if this pool or pool {pool} had listed its slaves by name.")],
            [Pool(pool.clone())],
        ),
        Refusal::SlaveInOtherPool { slave, pool } => because(
            "A slave can belong to only one pool in a stack.",
            [format!("if slave {slave} had been removed from pool {pool} first.")],
            [Pool(pool.clone()), Slave(slave.clone())],
        ),
        Refusal::NoSuchSlave { slave } => because(
            "A slave is known to the cluster from its first usage report until it is removed.",
            [format!("if slave {slave} had already sent a usage report.")],
            [],
        ),
        Refusal::SlaveReportedToday { slave } => because(
            "A slave that has reported usage on the current day cannot be removed.",
            [format!("if the request had been made on a day when {slave} had reported no usage.")],
            [Slave(slave.clone())],
        ),
        Refusal::NoSuchUser { user } => missing("user", user, [User(user.clone())]),
        Refusal::UserExists { user } => because(
            "User names must be unique.",
            [format!("if the new user had not been called {user}.")],
            [User(user.clone())],
        ),
        Refusal::LastAdministrator { user } => because(
            "At least one user must be able to manage users.",
            ["if another enabled user had held the `manage_users` permission.".to_owned()],
            [User(user.clone()), Right(ManageUsers)],
        ),
        Refusal::NoSuchRole { role } => missing("role", role, [Roles]),
        Refusal::RoleIsBuiltin { role } => because(
            "Built-in roles cannot be changed.",
            [format!("if the request had named a custom role instead of {role}.")],
            [Roles],
        ),
        Refusal::RoleInUse { role, .. } | Refusal::RoleInGroup { role, .. } => because(
            "A role that is in use cannot be deleted.",
            [format!("if role {role} had not been assigned to any user or group.")],
            [Role(role.clone())],
        ),
        Refusal::NoSuchUserGroup { group } => missing("user group", group, [UserGroups]),
        Refusal::NoSuchToken { id } => missing("token", id, []),
        Refusal::NoAccountSeat { seats, .. } => because(
            "The number of accounts cannot exceed the number of licensed seats.",
            [
                "if the licenses had provided a seat for each account.".to_owned(),
                format!("if enough accounts had been disabled to stay within the limit of {seats}."),
            ],
            [Accounts],
        ),
        Refusal::AdminResetUsed => because(
            "A request to reset an administrator account can be used only once.",
            ["if a new reset request had been used.".to_owned()],
            [],
        ),
        Refusal::NoSuchTicket { node } => missing("matching ticket for node", node, [Nodes]),
        Refusal::TicketExpired { expired, .. } => because(
            "A join ticket is valid for a limited time.",
            [format!("if the node had joined before {}.", time(*expired))],
            [Nodes],
        ),
        Refusal::NoSuchNode { node } => missing("node", node, [Nodes]),
        Refusal::NodeWasRemoved { node } => because(
            "A removed node's id is never used again.",
            [format!("if node {node} had joined with a new ticket.")],
            [Nodes],
        ),
        Refusal::NoSuchSeatType { .. } => because(
            "A seat type exists only if a license provides it or it is bound to a source.",
            ["if a license for that seat type had been installed.".to_owned()],
            [SeatTypes],
        ),
        Refusal::SeatTypeExpired { seat_type, .. } => because(
            "Only valid licenses signed with a trusted key provide seats.",
            [format!("if a license for {seat_type} had been valid.")],
            [Seats(seat_type.clone(), HolderFilter::All)],
        ),
        Refusal::ReadingStale { seat_type, source, feature, .. } => because(
            "A bound seat type grants seats only while its feature has a recent reading.",
            [format!("if an agent had read feature {feature} of source {source} within its last three intervals.")],
            [Seats(seat_type.clone(), HolderFilter::All)],
        ),
        Refusal::SeatTypeBound { seat_type, source } => because(
            "The seats of a bound type belong to another license server, so they have no licenses, borrowing or proofs.",
            [format!("if {seat_type} had not been bound to source {source}.")],
            [SeatTypes],
        ),
        Refusal::SeatTypeLicensed { seat_type } => because(
            "A seat type is either licensed or bound, but not both.",
            [format!("if no installed license had provided {seat_type}.")],
            [SeatTypes],
        ),
        Refusal::FeatureBound { feature, seat_type } => because(
            "Only one seat type can be bound to a feature.",
            [format!("if {seat_type} had not been bound to {feature}.")],
            [SeatTypes],
        ),
        Refusal::NoSeatLeft { seat_type, count, held, kept, waiting } => {
            no_seat(seat_type, actor, *count, *held, *kept, *waiting)
        }
        Refusal::NoWorkersLeft { seat_type, asked, free, .. } => because(
            "The number of workers in use cannot exceed the licensed number.",
            [format!("if {} more workers of {seat_type} had been free.", asked.saturating_sub(*free))],
            [Seats(seat_type.clone(), HolderFilter::All)],
        ),
        Refusal::SeatNotAllowed { seat_type, user } => because(
            "A seat type's allow and deny lists determine who can take a seat; deny takes precedence.",
            [format!("if the allow and deny lists of {seat_type} had permitted {user}, directly or through a group.")],
            [Seats(seat_type.clone(), HolderFilter::User(user.clone())), User(user.clone())],
        ),
        Refusal::SeatsPerUser { seat_type, user, limit } => because(
            "A seat type can limit how many seats each user holds or queues for.",
            [
                format!("if {user} had held or queued for fewer than {limit} seats."),
                format!("if the `per_user` limit of {seat_type} had been higher."),
            ],
            [Seats(seat_type.clone(), HolderFilter::User(user.clone()))],
        ),
        Refusal::TokenLimit { seat_type, principal, limit, held, asked, .. } => because(
            "A seat type can limit the tokens that a user, or the members of a group together, hold.",
            [if held + asked > *limit {
                format!("if the limit of {principal} had been at least {}.", held + asked)
            } else {
                format!("if no earlier job had been waiting for room in the limit of {principal}.")
            }],
            [Seats(seat_type.clone(), HolderFilter::All)],
        ),
        Refusal::SeatsPerAddress { seat_type, address, limit } => because(
            "A seat type can limit how many seats can be held or queued for from one address.",
            [
                format!("if clients at {address} had held or queued for fewer than {limit} seats."),
                format!("if the `per_address` limit of {seat_type} had been higher."),
            ],
            [Seats(seat_type.clone(), HolderFilter::Address(address.clone()))],
        ),
        Refusal::ConcurrentUsers { seat_type, users, limit } => because(
            "Licenses can limit the number of concurrent users of a seat type.",
            [
                format!("if fewer than {limit} users had held or queued for a seat."),
                format!("if the licenses had allowed {} concurrent users.", users + 1),
            ],
            [Seats(seat_type.clone(), HolderFilter::All)],
        ),
        Refusal::AccountLimit { limit, .. } => because(
            "Each account has daily limits, so that it cannot exhaust shared resources.",
            [format!("if {actor} had stayed within the daily limit for {}.", limit.what())],
            [],
        ),
        Refusal::NoSuchSource { source } => missing("source", source, []),
        Refusal::NoSuchSeat { id } => missing("seat", id, []),
        Refusal::SeatEnded { id } => because(
            "A session ends when its seat is returned or released, or when its lease expires.",
            [format!("if seat {id} had still been held.")],
            [Seat(*id)],
        ),
        Refusal::NotYourSeat { id } => {
            because("A seat can be used only by its holder.", [format!("if {actor} had held seat {id}.")], [Seat(*id)])
        }
        Refusal::ChangedMeanwhile { .. } => because(
            "A conditional edit applies only if the object still has the specified version.",
            [format!("if nobody had changed the object since {actor} read it.")],
            [],
        ),
        Refusal::NameTaken { what, name } => because(
            "A new object must have a unique name.",
            [format!("if {what} {} had not already existed.", truncate(name))],
            [],
        ),
        Refusal::SeatTokenOnly { id } => because(
            "A seat token cannot be used to create credentials or access other seats.",
            [format!("if {actor} had used a password, a login token or an API token.")],
            [Seat(*id)],
        ),
        Refusal::RestrictedToken => because(
            "A restricted token cannot be used to create credentials.",
            [format!("if {actor} had used a password, a login token or an unrestricted API token.")],
            [],
        ),
        Refusal::Oidc(refusal) => oidc(refusal),
        Refusal::SeatNotGranted { id } => because(
            "A queued request does not hold a seat yet.",
            [format!("if request {id} had been granted a seat.")],
            [Seat(*id)],
        ),
        Refusal::SeatIsBorrowed { id, user, until } => because(
            "A borrowed seat stays with the borrower unless it is released with the `even_borrowed` option.",
            [format!("if {user} had not borrowed the seat (it is due back at {}).", time(*until))],
            [Seat(*id)],
        ),
        Refusal::SeatStaysBorrowed { id, user, until } => because(
            "A borrowed seat of a site-bound license stays borrowed until its proof ends.",
            [format!("if {user} had not borrowed the seat (it is due back at {}).", time(*until))],
            [Seat(*id)],
        ),
        Refusal::BorrowBeyondLicense { seat_type, .. } => because(
            "A seat cannot be borrowed for longer than its licenses allow.",
            [format!("if every license for {} had allowed borrowing for that long.", truncate(seat_type))],
            [],
        ),
        Refusal::BorrowBeyondLimit { seat_type, borrowed, .. } => because(
            "A seat type limits how many seats can be borrowed at the same time.",
            [format!("if the `borrow_seats` limit of {seat_type} had been {} or more.", borrowed + 1)],
            [Seats(seat_type.clone(), HolderFilter::Borrowers)],
        ),
        Refusal::ReservedBeyondCount { seat_type, free, .. } => because(
            "Reservations cannot exceed the licensed number of seats.",
            [format!("if at most {free} seats had been requested.")],
            [Seats(seat_type.clone(), HolderFilter::All)],
        ),
        Refusal::SessionClosing { session } => because(
            "A session that is being closed does not accept new jobs.",
            [format!("if the job had arrived before session {session} was closed.")],
            [Seat(*session)],
        ),
        Refusal::NoSuchJob { key } => missing("job", key, []),
        Refusal::LegalHolds { seat_type, holds, .. } => because(
            "Licenses can limit how many legal holds are open at the same time.",
            [format!("if the licenses had allowed {} legal holds.", holds + 1)],
            [Jobs(seat_type.clone())],
        ),
        Refusal::AuditThreshold { seat_type, read, asked, .. } => because(
            "Audited jobs cannot read more data in one license day than the license's threshold allows.",
            [format!("if the license's threshold had been {} or more.", at_least(read.saturating_add(*asked)))],
            [Jobs(seat_type.clone())],
        ),
    }
}

fn oidc(refusal: &OidcRefusal) -> Reason {
    match refusal {
        OidcRefusal::NoClaims => because(
            "A trust rule must tell one job from another.",
            ["if the rule had named a claim such as `sub`.".to_owned()],
            [],
        ),
        OidcRefusal::NotTrusted { user } => because(
            "An ID token signs in only to an enabled account that trusts it.",
            [format!("if {user} had been enabled, and had trusted the token.")],
            [User(user.clone())],
        ),
        OidcRefusal::NoLinkedGroup => because(
            "A person can sign in only as a member of a linked group.",
            ["if one of the person's groups had been linked to a user group.".to_owned()],
            [UserGroups],
        ),
        OidcRefusal::NameInUse { user } => because(
            "A person never takes over an existing account.",
            [format!("if no account had been called {user}.")],
            [User(user.clone())],
        ),
        OidcRefusal::PersonalAccount { user } => because(
            "A person's access must end soon after their provider withdraws it.",
            [format!("if {user} had been an ordinary account.")],
            [User(user.clone())],
        ),
        OidcRefusal::LastFullAdministrator { user } => because(
            "At least one user must keep all permissions while every provider is down.",
            ["if another enabled user with a password had held all permissions.".to_owned()],
            [User(user.clone())],
        ),
        OidcRefusal::Banned => because(
            "Deleting a disabled account does not let its person back in.",
            ["if an administrator had attached the identity to an enabled account.".to_owned()],
            [],
        ),
        OidcRefusal::IdentityInUse { user } => because(
            "A person has only one account.",
            [format!("if the identity had not belonged to {user}.")],
            [User(user.clone())],
        ),
        OidcRefusal::LastPassword { user } => because(
            "At least one user must be able to manage users while every provider is down.",
            ["if another enabled user with a password had held the `manage_users` permission.".to_owned()],
            [User(user.clone()), Right(ManageUsers)],
        ),
    }
}

/// Explains a quota that does not fit into its stack. The record does not name the stack, so the subject is the pool.
/// The oldest records do not name the pool either. The name is then empty, which shows all pools.
fn beyond_stack(asked: u64, free: u64, record: &Record) -> Reason {
    let request = record.details.as_ref().and_then(|details| details.refused_request.as_ref());
    let pool = request.map_or_default(|request| request.object.clone());

    let mut conditions = Vec::new();
    if free > 0 {
        conditions.push(format!("if the requested quota had been at most {}.", volume(free)));
    }
    let lacking = at_least(asked.saturating_sub(free));
    conditions.push(format!("if another {lacking} had been free in the stack (add a license or shrink other pools)."));
    because("The combined quota of a stack's pools cannot exceed the stack's quota.", conditions, [Pool(pool)])
}

/// Explains a lack of seats. Of `count` seats, `held` were in use and `kept` were reserved for others, while `waiting`
/// clients were ahead in the queue.
fn no_seat(seat_type: &Name, actor: &Name, count: u64, held: u64, kept: u64, waiting: u64) -> Reason {
    let needed = held + kept + waiting + 1;
    let mut conditions = Vec::new();
    if needed > count {
        conditions.push(format!("if there had been {needed} seats of {seat_type} instead of {count}."));
        // Only unreserved seats would have helped, because a reserved seat stays reserved after it is returned.
        if needed - count <= held {
            conditions.push(format!("if {} of the unreserved seats in use had been returned.", needed - count));
        }
    }
    if held < count && kept > 0 {
        conditions.push(format!("if a free seat had been reserved for {actor}."));
    }
    if held + kept < count {
        conditions.push(format!("if {actor} had been given a higher priority than the waiting clients."));
    }
    conditions.push(format!("if {actor} had asked to wait in the queue."));

    let rule = "Seats in use cannot exceed the licensed number. Reservations and queued clients take precedence.";
    because(rule, conditions, [Seats(seat_type.clone(), HolderFilter::All)])
}
