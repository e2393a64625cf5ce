//! Messages for refusals: a code for programs, a sentence and a hint for people, and the numbers. There is no `_` arm,
//! so a new refusal stops the build until it has a message. All dialects share the texts. Each dialect has its own
//! format, and its own status where its product uses another.

#![deny(clippy::wildcard_enum_match_arm)]

use hyper::StatusCode;
use quartermaster_core::domain::name::hex;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_types::api::Refusal as Numbers;
use quartermaster_types::duration;
use quartermaster_types::quantity::volume;

use super::shown;

/// A refusal as text.
pub struct RefusalMessage {
    pub status: StatusCode,
    /// What happened.
    pub message: String,
    /// Its code, and the numbers and names in the message.
    pub numbers: Numbers,
    /// What the client can do about it.
    pub hint: &'static str,
}

fn describe(status: StatusCode, message: String, numbers: Numbers, hint: &'static str) -> RefusalMessage {
    RefusalMessage { status, message, numbers, hint }
}

fn missing(numbers: fn(String) -> Numbers, what: &str, name: &str, hint: &'static str) -> RefusalMessage {
    let message = format!("no such {what}: {}", shown(name));
    describe(StatusCode::NOT_FOUND, message, numbers(shown(name)), hint)
}

fn conflict(message: String, numbers: Numbers, hint: &'static str) -> RefusalMessage {
    describe(StatusCode::CONFLICT, message, numbers, hint)
}

fn bad(message: String, numbers: Numbers, hint: &'static str) -> RefusalMessage {
    describe(StatusCode::BAD_REQUEST, message, numbers, hint)
}

/// An error's message for the console and the command line: volumes have units.
#[must_use]
pub fn for_people(refusal: Option<Numbers>, message: &str) -> String {
    match refusal {
        Some(Numbers::QuotaBeyondStack { asked_bytes, free_bytes }) => {
            format!("{} is more than the stack has left: {}", volume(asked_bytes), volume(free_bytes))
        }
        Some(Numbers::AuditThreshold { r#type, read, asked, threshold }) => {
            let [read, asked, threshold] = [read, asked, threshold].map(volume);
            format!("audited work of {type} has read {read} today, and {asked} more would be beyond {threshold}")
        }
        _other => message.to_owned(),
    }
}

/// Describes a refusal.
#[expect(clippy::too_many_lines, reason = "one arm for each refusal, and no `_` arm")]
#[must_use]
pub fn refusal(refusal: &Refusal) -> RefusalMessage {
    match refusal {
        Refusal::RuleBroken { .. } => describe(
            StatusCode::CONFLICT,
            "a rule failed on this request; nothing was changed".to_owned(),
            Numbers::RuleBroken {},
            "this is a bug: report it with the node's log",
        ),
        Refusal::ClusterState { initialized } => conflict(
            state_message(*initialized),
            Numbers::ClusterState { initialized: *initialized },
            "start the node with `quartermaster serve`",
        ),
        Refusal::CredentialStale => describe(
            StatusCode::UNAUTHORIZED,
            "the password or token was changed or revoked meanwhile".to_owned(),
            Numbers::CredentialStale {},
            "log in again",
        ),
        Refusal::NotAllowed { needs } => describe(
            StatusCode::FORBIDDEN,
            format!("this needs the right {}", needs.name()),
            Numbers::NotAllowed { needs: needs.name().into() },
            "ask an administrator for a role that has it",
        ),
        Refusal::IdempotencyMismatch { key } => describe(
            StatusCode::UNPROCESSABLE_ENTITY,
            format!("the idempotency key {} came with another request before", shown(key)),
            Numbers::IdempotencyMismatch { key: shown(key) },
            "use a fresh key for each request, and the same one only to repeat it",
        ),
        Refusal::BadName { what, name } => bad(
            format!("no good name for a {what}: {:?}", shown(name)),
            Numbers::BadName { what: what.to_string(), name: shown(name) },
            "1 to 100 characters, no control characters, no slash, no blanks around it, not . or ..; users without a colon",
        ),
        Refusal::OutOfRange { what, asked, least, most } => bad(
            format!("{what} is {least} to {most}, not {asked}"),
            Numbers::OutOfRange { what: what.to_string(), asked: *asked, least: *least, most: *most },
            "choose a number within these bounds",
        ),
        Refusal::RulesUnknown { asked, current, newest } => bad(
            format!("rules {asked} cannot follow rules {current}; the newest known are {newest}"),
            Numbers::RulesUnknown { asked: *asked, current: *current, newest: *newest },
            "upgrade every node first",
        ),
        Refusal::TooMany { what, limit } => conflict(
            format!("there are {limit} {what} already, which is the most"),
            Numbers::TooMany { what: what.to_string(), limit: *limit },
            "remove some that are not needed any more",
        ),
        Refusal::AccountLimit { limit, most } => describe(
            StatusCode::TOO_MANY_REQUESTS,
            format!("this account has written {} of {} today, which is the most", volume(*most), limit.what()),
            Numbers::AccountLimit { what: limit.what().to_owned(), limit_bytes: *most },
            "stop what repeats these requests; then wait for the next license day, or have the user unlocked",
        ),
        Refusal::NoSuchKey { key } => missing(|name| Numbers::NoSuchKey { name }, "key", key, "see the list of keys"),
        Refusal::KeyExists { key } => conflict(
            format!("key {} is trusted already", shown(key)),
            Numbers::KeyExists { key: shown(key) },
            "nothing is left to do",
        ),
        Refusal::KeyDistrusted { key, since } => conflict(
            format!("key {} is trusted no more since {since}", shown(key)),
            Numbers::KeyDistrusted { key: shown(key), since: (*since).into() },
            "have the license signed again with a key that is trusted",
        ),
        Refusal::NoSuchLicense { license } => {
            missing(|name| Numbers::NoSuchLicense { name }, "license", license, "see the list of licenses")
        }
        Refusal::LicenseExists { license } => conflict(
            format!("license {} is installed already", hex(license)),
            Numbers::LicenseExists { license: hex(license) },
            "nothing is left to do",
        ),
        Refusal::LicenseExpired { expired } => bad(
            format!("the license ended at {expired}"),
            Numbers::LicenseExpired { expired: expired.unless_never() },
            "ask its issuer for a new one",
        ),
        Refusal::LastLicenseOfActiveGroup { group } => conflict(
            format!("this is the last license of the active group {}", shown(group)),
            Numbers::LastLicenseOfActiveGroup { group: shown(group) },
            "install another one or activate another group first",
        ),
        Refusal::BadStack { stack, group } => bad(
            format!("stack {} cannot be in group {}", shown(stack), shown(group)),
            Numbers::BadStack { stack: shown(stack), group: shown(group) },
            "a stack stays in the group of its first license; ask the issuer",
        ),
        Refusal::TrialUsed => conflict(
            "the trial was granted once in this cluster's life already".to_owned(),
            Numbers::TrialUsed {},
            "install a license",
        ),
        Refusal::NoSuchGroup { group } => {
            missing(|name| Numbers::NoSuchGroup { name }, "group", group, "see the list of groups")
        }
        Refusal::GroupUnavailable { group } => conflict(
            format!("group {} cannot be activated: it has no stack, or is a trial that was left", shown(group)),
            Numbers::GroupUnavailable { group: shown(group) },
            "install a license of that group first",
        ),
        Refusal::NoSuchStack { stack } => {
            missing(|name| Numbers::NoSuchStack { name }, "stack", stack, "see the list of stacks")
        }
        Refusal::NoSuchPool { pool } => {
            missing(|name| Numbers::NoSuchPool { name }, "pool", pool, "see the list of pools")
        }
        Refusal::PoolExists { pool } => conflict(
            format!("pool {} exists", shown(pool)),
            Numbers::PoolExists { pool: shown(pool) },
            "edit it, or choose another name",
        ),
        Refusal::PoolIsFixed { pool, stack } => conflict(
            format!("pool {} belongs to stack {}, whose pools are fixed", shown(pool), shown(stack)),
            Numbers::PoolIsFixed { pool: shown(pool), stack: shown(stack) },
            "pools can be changed in stacks of group Enterprise only",
        ),
        Refusal::StackNotPoolable { stack } => bad(
            format!("stack {} takes no pools", shown(stack)),
            Numbers::StackNotPoolable { stack: shown(stack) },
            "pools can be created in stacks of group Enterprise only",
        ),
        Refusal::MaxPoolExists { pool } => conflict(
            format!("pool {} has what the stack leaves (MAX), and a stack has one such pool", shown(pool)),
            Numbers::MaxPoolExists { pool: shown(pool) },
            "give a number of bytes, or give the other pool one first",
        ),
        Refusal::QuotaBeyondStack { asked_bytes, free_bytes } => conflict(
            format!("{asked_bytes} bytes are more than the stack has left: {free_bytes}"),
            Numbers::QuotaBeyondStack { asked_bytes: *asked_bytes, free_bytes: *free_bytes },
            "ask for less, or make another pool of the stack smaller first",
        ),
        Refusal::CatchAllExists { pool } => conflict(
            format!("pool {} takes all slaves (*) already", shown(pool)),
            Numbers::CatchAllExists { pool: shown(pool) },
            "name the slaves, or take `*` out of that pool first",
        ),
        Refusal::SlaveInOtherPool { slave, pool } => conflict(
            format!("slave {} is named by pool {}", shown(slave), shown(pool)),
            Numbers::SlaveInOtherPool { slave: shown(slave), pool: shown(pool) },
            "take it out of that pool first",
        ),
        Refusal::NoSuchSlave { slave } => {
            missing(|name| Numbers::NoSuchSlave { name }, "slave", slave, "a slave is known once it has reported")
        }
        Refusal::NoSuchSource { source } => missing(
            |name| Numbers::NoSuchSource { name },
            "source",
            source,
            "a source is known once an agent has read it",
        ),
        Refusal::SlaveReportedToday { slave } => conflict(
            format!("slave {} has used something on the open license day", shown(slave)),
            Numbers::SlaveReportedToday { slave: shown(slave) },
            "forget it when the day is closed",
        ),
        Refusal::NoSuchUser { user } => {
            missing(|name| Numbers::NoSuchUser { name }, "user", user, "see the list of users")
        }
        Refusal::UserExists { user } => conflict(
            format!("user {} exists", shown(user)),
            Numbers::UserExists { user: shown(user) },
            "choose another name",
        ),
        Refusal::LastAdministrator { user } => conflict(
            format!("{} is the last enabled user that may manage users", shown(user)),
            Numbers::LastAdministrator { user: shown(user) },
            "give another user that right first",
        ),
        Refusal::NoSuchRole { role } => {
            missing(|name| Numbers::NoSuchRole { name }, "role", role, "see the list of roles")
        }
        Refusal::RoleIsBuiltin { role } => conflict(
            format!("role {} came with the cluster", shown(role)),
            Numbers::RoleIsBuiltin { role: shown(role) },
            "create another role",
        ),
        Refusal::RoleInUse { role, user } => conflict(
            format!("{} has role {}", shown(user), shown(role)),
            Numbers::RoleInUse { role: shown(role), user: shown(user) },
            "take the role from its users first",
        ),
        Refusal::RightBeyondOwn { right } => describe(
            StatusCode::FORBIDDEN,
            format!("nobody can give a right that they do not have: {}", right.name()),
            Numbers::RightBeyondOwn { right: right.name().into() },
            "ask somebody who has it",
        ),
        Refusal::NoSuchToken { id } => {
            missing(|name| Numbers::NoSuchToken { name }, "token", &id.to_string(), "see the list of tokens")
        }
        Refusal::NoSuchTicket { node } => missing(
            |name| Numbers::NoSuchTicket { name },
            "ticket for node",
            &node.to_string(),
            "create a new ticket: each can be used once",
        ),
        Refusal::TicketExpired { node, expired } => conflict(
            format!("the ticket for node {node} ended at {}", expired),
            Numbers::TicketExpired { node: *node, expired: (*expired).into() },
            "create a new ticket",
        ),
        Refusal::NoSuchNode { node } => {
            missing(|name| Numbers::NoSuchNode { name }, "node", &node.to_string(), "see the cluster's members")
        }
        Refusal::NodeWasRemoved { node } => conflict(
            format!("node {node} was removed permanently"),
            Numbers::NodeWasRemoved { node: *node },
            "create a ticket and join under a new id",
        ),
        Refusal::NoSuchSeatType { seat_type } => {
            missing(|name| Numbers::NoSuchSeatType { name }, "seat type", seat_type, "see the list of seat types")
        }
        Refusal::SeatTypeExpired { seat_type, expired } => conflict(
            format!("no license of {} counts now: each has ended, has not begun, or lost its key", shown(seat_type)),
            Numbers::SeatTypeExpired { r#type: shown(seat_type), last_expires: expired.unless_never() },
            "install a license for it; sessions that are held go on",
        ),
        Refusal::NoSeatLeft { seat_type, count, held, kept, waiting } => conflict(
            format!(
                "no seat of {} is free: {held} of {count} are held, {kept} more are kept for others, {waiting} wait",
                shown(seat_type)
            ),
            Numbers::NoSeatLeft {
                r#type: shown(seat_type),
                count: *count,
                held: *held,
                kept: *kept,
                waiting: *waiting,
            },
            "wait in the queue with \"queue\": true, or have a seat returned or released",
        ),
        Refusal::NoWorkersLeft { seat_type, asked, free, workers } => conflict(
            format!("{asked} workers of {} are asked for, and {free} of {workers} are free", shown(seat_type)),
            Numbers::NoWorkersLeft { r#type: shown(seat_type), asked: *asked, free: *free, workers: *workers },
            "ask for fewer workers, let it be clamped, or wait in the queue with \"queue\": true",
        ),
        Refusal::SeatNotAllowed { seat_type, user } => describe(
            StatusCode::FORBIDDEN,
            format!("{} may have no seat of {}", shown(user), shown(seat_type)),
            Numbers::SeatNotAllowed { r#type: shown(seat_type), user: shown(user) },
            "ask who manages seats to change the type's allow or deny list",
        ),
        Refusal::SeatsPerUser { seat_type, user, limit } => conflict(
            format!("{} has {limit} seats and places of {} already, which is the most", shown(user), shown(seat_type)),
            Numbers::SeatsPerUser { r#type: shown(seat_type), user: shown(user), limit: *limit },
            "return one of them first",
        ),
        Refusal::SeatsPerAddress { seat_type, address, limit } => conflict(
            format!(
                "{} has {limit} seats and places of {} already, which is the most",
                shown(address),
                shown(seat_type)
            ),
            Numbers::SeatsPerAddress { r#type: shown(seat_type), address: shown(address), limit: *limit },
            "return one of them first, or ask from another machine",
        ),
        Refusal::NoSuchSeat { id } => missing(
            |name| Numbers::NoSuchSeat { name },
            "seat or place in line",
            &id.to_string(),
            "see the list of sessions",
        ),
        Refusal::SeatEnded { id } => describe(
            StatusCode::NOT_FOUND,
            format!("session or place {id} has ended: returned, released, or not heard of for a lease"),
            Numbers::SeatEnded { seat: *id },
            "take a seat again, with a fresh idempotency key",
        ),
        Refusal::NotYourSeat { id } => describe(
            StatusCode::FORBIDDEN,
            format!("session or place {id} is somebody else's"),
            Numbers::NotYourSeat { seat: *id },
            "with the right manage_seats it can be released",
        ),
        Refusal::SeatTokenOnly { id } => describe(
            StatusCode::FORBIDDEN,
            format!("this is the token of seat {id}: it creates no credential and touches no other seat"),
            Numbers::SeatTokenOnly { seat: *id },
            "use a password, a login or an API token",
        ),
        Refusal::RestrictedToken => describe(
            StatusCode::FORBIDDEN,
            "a restricted token cannot create tokens, passwords, users or tickets".to_owned(),
            Numbers::RestrictedToken {},
            "use a password, a login or an unrestricted token",
        ),
        Refusal::SeatNotGranted { id } => conflict(
            format!("{id} is a place in line, not a seat yet"),
            Numbers::SeatNotGranted { seat: *id },
            "wait for it to come up",
        ),
        Refusal::SeatIsBorrowed { id, user, until } => conflict(
            format!("{} has borrowed seat {id} until {} and works offline", shown(user), until),
            Numbers::SeatIsBorrowed { seat: *id, user: shown(user), until: (*until).into() },
            "have it returned, or release it with even_borrowed: its proof stays valid until then",
        ),
        Refusal::BorrowBeyondLimit { seat_type, borrowed, limit } => conflict(
            format!("{borrowed} seats of {} are borrowed, and at most {limit} may be", shown(seat_type)),
            Numbers::BorrowBeyondLimit { r#type: shown(seat_type), borrowed: *borrowed, limit: *limit },
            "have one returned, or ask who manages seats to raise borrow_seats",
        ),
        Refusal::BorrowBeyondLicense { seat_type, longest_ms } => conflict(
            match longest_ms {
                0 => format!("the license of {} allows no borrowing", shown(seat_type)),
                ms => {
                    format!("the license of {} allows a borrow of {} at most", shown(seat_type), duration::format(*ms))
                }
            },
            Numbers::BorrowBeyondLicense { r#type: shown(seat_type), longest_ms: *longest_ms },
            "stay within that, or ask its issuer for a longer borrow_for",
        ),
        Refusal::ReservedBeyondCount { seat_type, asked, free, count } => conflict(
            format!(
                "{asked} seats cannot be kept: of {count} of {}, other reservations leave {free}",
                shown(seat_type)
            ),
            Numbers::ReservedBeyondCount { r#type: shown(seat_type), asked: *asked, free: *free, count: *count },
            "keep fewer, or make another reservation smaller first",
        ),
        Refusal::NoSuchUserGroup { group } => {
            missing(|name| Numbers::NoSuchUserGroup { name }, "user group", group, "see the list of user groups")
        }
        Refusal::RoleInGroup { role, group } => conflict(
            format!("group {} gives role {} to its members", shown(group), shown(role)),
            Numbers::RoleInGroup { role: shown(role), group: shown(group) },
            "take the role from the group first",
        ),
        Refusal::NoAccountSeat { taken, seats } => conflict(
            format!("{taken} accounts take a seat, and licenses allow {seats}"),
            Numbers::NoAccountSeat { taken: *taken, seats: *seats },
            "install a license with more seats, or disable an account first",
        ),
        Refusal::SessionClosing { session } => conflict(
            format!("session {session} was asked to end, and takes no more work"),
            Numbers::SessionClosing { seat: *session },
            "log in again",
        ),
        Refusal::NoSuchJob { key } => missing(
            |name| Numbers::NoSuchWork { name },
            "work",
            key,
            "results are remembered for five minutes after the end",
        ),
        Refusal::ConcurrentUsers { seat_type, users, limit } => conflict(
            format!("users that have seats of {}: {users}; licenses allow {limit} at once", shown(seat_type)),
            Numbers::ConcurrentUsers { r#type: shown(seat_type), users: *users, limit: *limit },
            "have one of them return all seats first",
        ),
        Refusal::LegalHolds { seat_type, holds, limit } => conflict(
            format!("legal holds on seats of {}: {holds}; licenses allow {limit} at once", shown(seat_type)),
            Numbers::LegalHolds { r#type: shown(seat_type), holds: *holds, limit: *limit },
            "wait for one to end, or stop one",
        ),
        Refusal::AuditThreshold { seat_type, read, asked, threshold } => conflict(
            format!(
                "{asked} bytes more than the {read} that audited work of {} has read on this \
                 license day are beyond {threshold}",
                shown(seat_type)
            ),
            Numbers::AuditThreshold { r#type: shown(seat_type), read: *read, asked: *asked, threshold: *threshold },
            "wait for the next license day, or install a license with a higher threshold",
        ),
        Refusal::LicenseRemovedForGood { license } => conflict(
            format!("license {} was removed, and says that it cannot be added again", hex(license)),
            Numbers::LicenseRemovedForGood { license: hex(license) },
            "ask its issuer for a new license",
        ),
        Refusal::LicenseRevoked { license } => conflict(
            format!("license {} was revoked, which is for ever", hex(license)),
            Numbers::LicenseRevoked { license: hex(license) },
            "ask its issuer for a new one",
        ),
        Refusal::LicenseSuperseded { number, newest } => conflict(
            format!("this is issue {number} of the license, and issue {newest} was installed before"),
            Numbers::LicenseSuperseded { number: *number, newest: *newest },
            "install its newest issue",
        ),
        Refusal::NotYetValid { starts } => bad(
            format!("the license begins at {starts}, and would be in force at once"),
            Numbers::LicenseNotYetValid { starts: (*starts).into() },
            "install it when its time has come",
        ),
        Refusal::OtherCluster { license, cluster } => bad(
            format!("the license is for cluster {}, and this one is {}", shown(license), shown(cluster)),
            Numbers::OtherCluster { license: shown(license), cluster: shown(cluster) },
            "ask its issuer for one with this cluster's name",
        ),
        Refusal::LimitBelowUse { level, used, limit } => conflict(
            format!("{used} {} are in use, and the license allows {limit}", shown(level)),
            Numbers::LimitBelowUse { level: shown(level), used: *used, limit: *limit },
            "use less first, or ask its issuer for more",
        ),
        Refusal::FeatureInUse { feature } => conflict(
            format!("the feature {} is in use, and the license lacks it", shown(feature)),
            Numbers::FeatureInUse { feature: shown(feature) },
            "stop using it first, or ask its issuer for a license that has it",
        ),
        Refusal::NeedsAcknowledgement { from, to, older } => conflict(
            format!("something ends when a license of type {} follows one of type {}", shown(to), shown(from)),
            Numbers::NeedsAcknowledgement { from: shown(from), to: shown(to), older: *older },
            "say that you know: acknowledge it",
        ),
        Refusal::SignedBasicRefused => bad(
            "this cluster's policy does not take signed licenses of type basic".to_owned(),
            Numbers::SignedBasicRefused {},
            "grant elastic_basic, or choose elastic_signed_basic=accept",
        ),
        Refusal::AdminResetUsed => conflict(
            "this request to reset an administrator was carried out before".to_owned(),
            Numbers::AdminResetUsed {},
            "create a new one: quartermaster cluster reset-admin",
        ),
        Refusal::ChangedMeanwhile { what, name } => describe(
            StatusCode::PRECONDITION_FAILED,
            format!("somebody changed {} meanwhile", format!("{what} {}", shown(name)).trim_end()),
            Numbers::ChangedMeanwhile { what: what.to_string(), name: shown(name) },
            "read it again, and make your change to what it is now",
        ),
        Refusal::NameTaken { what, name } => describe(
            StatusCode::PRECONDITION_FAILED,
            format!("{what} {} exists", shown(name)),
            Numbers::NameTaken { what: what.to_string(), name: shown(name) },
            "edit it, or choose another name",
        ),
        Refusal::NoSuchChoice { policy, choice } => {
            let names: Vec<&str> = policy.choices().iter().map(|choice| choice.name()).collect();
            bad(
                format!("policy {} is {}, not {}", policy.name(), names.join(" or "), choice.name()),
                Numbers::NoSuchChoice {
                    policy: policy.name().into(),
                    choices: names.iter().map(ToString::to_string).collect(),
                },
                "choose one of these words",
            )
        }
    }
}

fn state_message(initialized: bool) -> String {
    if initialized { "the cluster was initialized already".to_owned() } else { "the log has no cluster yet".to_owned() }
}
