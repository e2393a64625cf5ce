//! For each refusal: its rule, what would have satisfied that rule, and what it is about. There is no `_` arm.

#![deny(clippy::wildcard_enum_match_arm)]

use std::fmt::Display;

use quartermaster_core::domain::account::user::Right::ManageUsers;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::record::Record;
use quartermaster_core::domain::refusal::Refusal;

use super::Subject::{
    self, Accounts, Gauge, Jobs, Keys, Licenses, Nodes, Pool, Right, Role, Roles, Seat, SeatTypes, Seats, Slave, Stack,
    Stacks, User, UserGroups,
};
use super::TimeFormat;
use super::{Whose, volume};
use crate::api::shown;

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
        "What a request names must exist.",
        [format!("There had been a {what} {}.", shown(&name.to_string()))],
        subjects,
    )
}

/// The unit that the names of a refusal's numbers lack.
pub(super) const fn unit(refusal: &Refusal) -> &'static str {
    if matches!(refusal, Refusal::AuditThreshold { .. }) { "_bytes" } else { "" }
}

#[expect(clippy::too_many_lines, reason = "one arm for each refusal, and no `_` arm")]
pub(super) fn reason(refusal: &Refusal, record: &Record, time: &TimeFormat<'_>) -> Reason {
    let actor = &record.actor.user;
    match refusal {
        Refusal::RuleBroken { .. } => because(
            "A request on which a rule fails changes nothing.",
            ["The rule had had no bug: report it with the node's log.".to_owned()],
            [],
        ),
        Refusal::ClusterState { .. } => because(
            "A cluster is initialized once, before all other commands.",
            ["The commands had come in that order.".to_owned()],
            [Nodes],
        ),
        Refusal::CredentialStale => because(
            "A credential must still be valid when its request is decided.",
            [format!("{actor} had logged in again, with an enabled account.")],
            [User(actor.clone())],
        ),
        Refusal::NotAllowed { needs: right } => because(
            "A command needs its right.",
            [format!("{actor} had had a role with the right {}.", right.name())],
            [User(actor.clone()), Right(*right)],
        ),
        Refusal::RightBeyondOwn { right } => because(
            "Nobody can give a right that they do not have.",
            [format!("{actor} had had a role with the right {}.", right.name())],
            [User(actor.clone()), Right(*right)],
        ),
        Refusal::IdempotencyMismatch { .. } => because(
            "An idempotency key belongs to one request for a day.",
            ["The request had had a new key.".to_owned()],
            [],
        ),
        Refusal::BadName { what, .. } => because(
            "Names and texts are limited in length and characters.",
            [format!("The {what} had been well-formed.")],
            [],
        ),
        Refusal::OutOfRange { what, least, most, .. } => {
            because("Each number has its range.", [format!("The value of {what} had been {least} to {most}.")], [])
        }
        Refusal::RulesUnknown { current, newest, .. } => because(
            "Rules only get newer, and all nodes must know them.",
            [format!("Rules {current} to {newest} had been asked for.")],
            [Nodes],
        ),
        Refusal::TooMany { what, limit } => because(
            "All that a cluster keeps has a limit.",
            [format!("The number of {what} had stayed within {limit}.")],
            [],
        ),
        Refusal::NoSuchKey { key } | Refusal::KeyDistrusted { key, .. } => {
            because("Only trusted keys are accepted.", [format!("Key {key} had been trusted.")], [Keys])
        }
        Refusal::KeyExists { key } => {
            because("A key is trusted once.", [format!("Key {key} had not been trusted yet.")], [Keys])
        }
        Refusal::NoSuchLicense { license } => missing("license", license, [Licenses]),
        Refusal::LicenseExists { .. } => {
            because("A license is installed only once.", ["It had not been installed yet.".to_owned()], [Licenses])
        }
        Refusal::LicenseExpired { expired } => because(
            "An expired license cannot be installed.",
            [format!("It had come before {}.", time(*expired))],
            [Licenses],
        ),
        Refusal::NotYetValid { starts } => because(
            "A license that would be in force at once must have started.",
            [format!("It had come at {} or later.", time(*starts))],
            [Licenses],
        ),
        Refusal::LastLicenseOfActiveGroup { group } => because(
            "The active group keeps at least one license.",
            [format!("Group {group} had had another license."), format!("Another group than {group} had been active.")],
            [Licenses, Stacks],
        ),
        Refusal::BadStack { stack, .. } => because(
            "A stack belongs to one group.",
            [format!("The license had named the group of stack {stack}.")],
            [Stacks],
        ),
        Refusal::TrialUsed => because(
            "A trial is granted once in a cluster's life.",
            ["It had been the first trial.".to_owned()],
            [Licenses],
        ),
        Refusal::LicenseRemovedForGood { .. } => {
            because("A license can forbid being added again.", ["It had never been removed.".to_owned()], [Licenses])
        }
        Refusal::LicenseRevoked { .. } => {
            because("A revoked license is never valid again.", ["It had not been revoked.".to_owned()], [Licenses])
        }
        Refusal::LicenseSuperseded { newest, .. } => because(
            "An older issue of a license cannot follow a newer one.",
            [format!("It had been issue {newest} or later.")],
            [Licenses],
        ),
        Refusal::OtherCluster { cluster, .. } => because(
            "What names a cluster is valid for that cluster only.",
            [format!("It had been created for {cluster}.")],
            [],
        ),
        Refusal::LimitBelowUse { level, used, limit } => because(
            "A new license must cover what is in use.",
            [format!("It had allowed {used} {level}."), format!("At most {limit} {level} had been in use.")],
            [Gauge(level.clone()), Licenses],
        ),
        Refusal::FeatureInUse { feature } => because(
            "A new license must cover what is in use.",
            [format!("It had had the feature {feature}."), format!("Nobody had used {feature}.")],
            [Gauge(feature.clone()), Licenses],
        ),
        Refusal::NeedsAcknowledgement { .. } => because(
            "A change of license that ends something must be acknowledged.",
            [format!("{actor} had acknowledged it.")],
            [Licenses],
        ),
        Refusal::SignedBasicRefused => because(
            "A policy decides on signed licenses of type basic.",
            ["The policy elastic_signed_basic had been accept.".to_owned()],
            [Licenses],
        ),
        Refusal::NoSuchChoice { choice, .. } => missing("choice", &choice.name(), []),
        Refusal::NoSuchGroup { group } => missing("license group", group, [Stacks]),
        Refusal::GroupUnavailable { group } => because(
            "Only a group with a license can be activated, and never a trial that was left.",
            [format!("Group {group} had had a license that can be used.")],
            [Licenses, Stacks],
        ),
        Refusal::NoSuchStack { stack } => missing("stack", stack, [Stacks]),
        Refusal::NoSuchPool { pool } => missing("pool", pool, [Pool(pool.clone())]),
        Refusal::PoolExists { pool } => because(
            "Each pool has its own name.",
            [format!("The new pool had not been called {pool}.")],
            [Pool(pool.clone())],
        ),
        Refusal::PoolIsFixed { stack, .. } | Refusal::StackNotPoolable { stack } => because(
            "Only stacks of group Enterprise can be divided into pools.",
            [format!("The pool had been in such a stack, not in {stack}.")],
            [Stack(stack.clone())],
        ),
        Refusal::MaxPoolExists { pool } => because(
            "One pool of a stack can have the quota MAX.",
            [format!("This pool or pool {pool} had had a quota in bytes.")],
            [Pool(pool.clone())],
        ),
        Refusal::QuotaBeyondStack { asked_bytes, free_bytes } => beyond_stack(*asked_bytes, *free_bytes, record),
        Refusal::CatchAllExists { pool } => because(
            "One pool of a stack can take all slaves.",
            [format!("This pool or pool {pool} had named its slaves.")],
            [Pool(pool.clone())],
        ),
        Refusal::SlaveInOtherPool { slave, pool } => because(
            "One pool of a stack can name a slave.",
            [format!("Slave {slave} had been taken out of pool {pool} first.")],
            [Pool(pool.clone()), Slave(slave.clone())],
        ),
        Refusal::NoSuchSlave { slave } => because(
            "A slave is known from its first report until it is forgotten.",
            [format!("Slave {slave} had reported before.")],
            [],
        ),
        Refusal::SlaveReportedToday { slave } => because(
            "A slave that has used something on the open day cannot be forgotten.",
            [format!("The day had been closed, and {slave} had used nothing since.")],
            [Slave(slave.clone())],
        ),
        Refusal::NoSuchUser { user } => missing("user", user, [User(user.clone())]),
        Refusal::UserExists { user } => because(
            "Each user has a name of their own.",
            [format!("The new user had not been called {user}.")],
            [User(user.clone())],
        ),
        Refusal::LastAdministrator { user } => because(
            "Somebody must always be able to manage users.",
            ["Another enabled user had had the right manage_users.".to_owned()],
            [User(user.clone()), Right(ManageUsers)],
        ),
        Refusal::NoSuchRole { role } => missing("role", role, [Roles]),
        Refusal::RoleIsBuiltin { role } => because(
            "Built-in roles cannot be changed.",
            [format!("It had been a role of your own, not {role}.")],
            [Roles],
        ),
        Refusal::RoleInUse { role, .. } | Refusal::RoleInGroup { role, .. } => because(
            "A role that is in use cannot be deleted.",
            [format!("No user or group had had role {role}.")],
            [Role(role.clone())],
        ),
        Refusal::NoSuchUserGroup { group } => missing("user group", group, [UserGroups]),
        Refusal::NoSuchToken { id } => missing("token", id, []),
        Refusal::NoAccountSeat { seats, .. } => because(
            "No more accounts take a seat than licenses allow.",
            [
                "Licenses had had a seat for each account.".to_owned(),
                format!("Enough accounts had been disabled to stay within {seats}."),
            ],
            [Accounts],
        ),
        Refusal::AdminResetUsed => because(
            "A request to reset an administrator can be used once.",
            ["It had been a new request.".to_owned()],
            [],
        ),
        Refusal::NoSuchTicket { node } => missing("matching ticket for node", node, [Nodes]),
        Refusal::TicketExpired { expired, .. } => because(
            "A ticket is valid for a limited time.",
            [format!("The node had joined before {}.", time(*expired))],
            [Nodes],
        ),
        Refusal::NoSuchNode { node } => missing("node", node, [Nodes]),
        Refusal::NodeWasRemoved { node } => because(
            "A removed node's id is never used again.",
            [format!("Node {node} had joined with a new ticket.")],
            [Nodes],
        ),
        Refusal::NoSuchSeatType { .. } => because(
            "Seats come from licenses.",
            ["A license with such seats had been installed.".to_owned()],
            [SeatTypes],
        ),
        Refusal::SeatTypeExpired { seat_type, .. } => because(
            "Only licenses that are valid and trusted give seats.",
            [format!("A license for {seat_type} had counted.")],
            [Seats(seat_type.clone(), Whose::All)],
        ),
        Refusal::NoSeatLeft { seat_type, count, held, kept, waiting } => {
            no_seat(seat_type, actor, [*count, *held, *kept, *waiting])
        }
        Refusal::NoWorkersLeft { seat_type, asked, free, .. } => because(
            "No more workers are in use than licenses give.",
            [format!("{} more of the workers of {seat_type} had been free.", asked.saturating_sub(*free))],
            [Seats(seat_type.clone(), Whose::All)],
        ),
        Refusal::SeatNotAllowed { seat_type, user } => because(
            "A seat type's allow and deny lists say who may have it; deny wins.",
            [format!("The lists of {seat_type} had admitted {user}, by name or by group.")],
            [Seats(seat_type.clone(), Whose::User(user.clone())), User(user.clone())],
        ),
        Refusal::SeatsPerUser { seat_type, user, limit } => because(
            "A seat type can limit the seats and queue places of one user.",
            [
                format!("{user} had had fewer than {limit}."),
                format!("The limit per_user of {seat_type} had been higher."),
            ],
            [Seats(seat_type.clone(), Whose::User(user.clone()))],
        ),
        Refusal::SeatsPerAddress { seat_type, address, limit } => because(
            "A seat type can limit the seats and queue places of one address.",
            [
                format!("{address} had had fewer than {limit}."),
                format!("The limit per_address of {seat_type} had been higher."),
            ],
            [Seats(seat_type.clone(), Whose::Address(address.clone()))],
        ),
        Refusal::ConcurrentUsers { seat_type, users, limit } => because(
            "Licenses can limit how many users have seats of a type at once.",
            [
                format!("Fewer than {limit} had held or waited for one."),
                format!("Licenses had allowed {} users.", users + 1),
            ],
            [Seats(seat_type.clone(), Whose::All)],
        ),
        Refusal::AccountLimit { limit, .. } => because(
            "Each account has daily limits, so that it cannot fill what all accounts share.",
            [format!("{actor} had written fewer {} on that day.", limit.what())],
            [],
        ),
        Refusal::NoSuchSource { source } => missing("source", source, []),
        Refusal::NoSuchSeat { id } => missing("seat", id, []),
        Refusal::SeatEnded { id } => because(
            "A seat ends when it is returned or released, or its lease runs out.",
            [format!("Seat {id} had still been held.")],
            [Seat(*id)],
        ),
        Refusal::NotYourSeat { id } => {
            because("Only its holder may use a seat.", [format!("{actor} had held seat {id}.")], [Seat(*id)])
        }
        Refusal::ChangedMeanwhile { .. } => because(
            "An edit that names a version is made only to that version.",
            [format!("Nobody had changed it since {actor} read it.")],
            [],
        ),
        Refusal::NameTaken { what, name } => {
            because("What is new needs a name of its own.", [format!("There had been no {what} {}.", shown(name))], [])
        }
        Refusal::SeatTokenOnly { id } => because(
            "A seat's token creates no credential and touches no other seat.",
            [format!("{actor} had used a password, a login or an API token.")],
            [Seat(*id)],
        ),
        Refusal::RestrictedToken => because(
            "A restricted token cannot create credentials.",
            [format!("{actor} had used a password, a login or an unrestricted token.")],
            [],
        ),
        Refusal::SeatNotGranted { id } => {
            because("A place in the queue is no seat yet.", [format!("Place {id} had come up.")], [Seat(*id)])
        }
        Refusal::SeatIsBorrowed { id, user, until } => because(
            "A borrowed seat stays with its holder, unless it is released with even_borrowed.",
            [format!("{user} had not borrowed it until {}.", time(*until))],
            [Seat(*id)],
        ),
        Refusal::BorrowBeyondLicense { seat_type, .. } => because(
            "A seat is borrowed for no longer than its licenses allow.",
            [format!("Each license of {} had allowed a borrow of this length.", shown(seat_type))],
            [],
        ),
        Refusal::BorrowBeyondLimit { seat_type, borrowed, .. } => because(
            "A seat type limits how many seats are borrowed at once.",
            [format!("The limit borrow_seats of {seat_type} had been {} or more.", borrowed + 1)],
            [Seats(seat_type.clone(), Whose::Borrowers)],
        ),
        Refusal::ReservedBeyondCount { seat_type, free, .. } => because(
            "No more seats are reserved than licenses give.",
            [format!("At most {free} had been asked for.")],
            [Seats(seat_type.clone(), Whose::All)],
        ),
        Refusal::SessionClosing { session } => because(
            "A session that is closing takes no more jobs.",
            [format!("The job had come before session {session} was closed.")],
            [Seat(*session)],
        ),
        Refusal::NoSuchJob { key } => missing("job", key, []),
        Refusal::LegalHolds { seat_type, holds, .. } => because(
            "Licenses can limit how many legal holds are open at once.",
            [format!("Licenses had allowed {}.", holds + 1)],
            [Jobs(seat_type.clone())],
        ),
        Refusal::AuditThreshold { seat_type, read, asked, .. } => because(
            "Audited jobs read no more on a license day than the threshold allows.",
            [format!("The threshold had been {} or more.", volume(read.saturating_add(*asked)))],
            [Jobs(seat_type.clone())],
        ),
    }
}

/// The record names no stack, and under the first rules not even the pool: then all pools are shown.
fn beyond_stack(asked: u64, free: u64, record: &Record) -> Reason {
    let request = record.details.as_ref().and_then(|details| details.refused_request.as_ref());
    let pool = request.map(|request| request.object.clone()).unwrap_or_default();
    let mut conditions =
        Vec::from_iter((free > 0).then(|| format!("The pool had asked for at most {}.", volume(free))));
    let lacking = volume(asked.saturating_sub(free));
    conditions.push(format!("{lacking} more of the stack had been free, by another license or smaller pools."));
    because("A pool may have what the other pools leave of its stack's quota.", conditions, [Pool(pool)])
}

fn no_seat(seat_type: &Name, actor: &Name, [count, held, kept, waiting]: [u64; 4]) -> Reason {
    let needed = held + kept + waiting + 1;
    let mut conditions = Vec::new();
    if needed > count {
        conditions.push(format!("Licenses had given {needed} seats of {seat_type}, not {count}."));
        // A reserved seat that comes back is kept for its owner again.
        if needed - count <= held {
            conditions.push(format!("{} of the held seats had come back, reserved ones aside.", needed - count));
        }
    }
    if held < count && kept > 0 {
        conditions.push(format!("A free seat had been reserved for {actor}."));
    }
    if held + kept < count {
        conditions.push(format!("{actor} had had a higher priority than those who waited."));
    }
    conditions.push(format!("{actor} had asked to wait in the queue."));
    let rule = "No more seats are held than licenses give; reservations and the queue come first.";
    because(rule, conditions, [Seats(seat_type.clone(), Whose::All)])
}
