//! Converts a refusal from its stored form in the journal to its public form: a code, with numbers and names.
//!
//! Nearly every variant maps to the public one of the same meaning.

use quartermaster_core::domain::account::oidc::OidcRefusal;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_types::api::Refusal as Wire;

use super::truncate;

/// Returns the public form of a refusal. Names come from the request, so they are truncated.
#[expect(clippy::too_many_lines, reason = "one arm for each refusal, and no `_` arm")]
pub(super) fn to_wire(refusal: &Refusal) -> Wire {
    match refusal {
        Refusal::RuleBroken { .. } => Wire::RuleBroken {},
        Refusal::ClusterState { initialized } => Wire::ClusterState { initialized: *initialized },
        Refusal::CredentialStale => Wire::CredentialStale {},
        Refusal::NotAllowed { needs } => Wire::NotAllowed { needs: needs.name().into() },
        Refusal::IdempotencyMismatch { key } => Wire::IdempotencyMismatch { key: truncate(key) },
        Refusal::BadName { what, name } => Wire::BadName { what: what.to_string(), name: truncate(name) },
        Refusal::OutOfRange { what, asked, least, most } => {
            Wire::OutOfRange { what: what.to_string(), asked: *asked, least: *least, most: *most }
        }
        Refusal::RulesUnknown { asked, current, newest } => {
            Wire::RulesUnknown { asked: *asked, current: *current, newest: *newest }
        }
        Refusal::TooMany { what, limit } => Wire::TooMany { what: what.to_string(), limit: *limit },
        Refusal::AccountLimit { limit, most } => {
            Wire::AccountLimit { what: limit.what().to_owned(), limit_bytes: *most }
        }
        Refusal::NoSuchKey { key } => Wire::NoSuchKey { name: truncate(key) },
        Refusal::KeyExists { key } => Wire::KeyExists { key: truncate(key) },
        Refusal::KeyDistrusted { key, since } => Wire::KeyDistrusted { key: truncate(key), since: (*since).into() },
        Refusal::NoSuchLicense { license } => Wire::NoSuchLicense { name: truncate(license) },
        Refusal::LicenseExists { license } => Wire::LicenseExists { license: hex::encode(license) },
        Refusal::LicenseExpired { expired } => Wire::LicenseExpired { expired: expired.unless_never() },
        Refusal::LastLicenseOfActiveGroup { group } => Wire::LastLicenseOfActiveGroup { group: truncate(group) },
        Refusal::BadStack { stack, group } => Wire::BadStack { stack: truncate(stack), group: truncate(group) },
        Refusal::TrialUsed => Wire::TrialUsed {},
        Refusal::NoSuchGroup { group } => Wire::NoSuchGroup { name: truncate(group) },
        Refusal::GroupUnavailable { group } => Wire::GroupUnavailable { group: truncate(group) },
        Refusal::NoSuchStack { stack } => Wire::NoSuchStack { name: truncate(stack) },
        Refusal::NoSuchPool { pool } => Wire::NoSuchPool { name: truncate(pool) },
        Refusal::PoolExists { pool } => Wire::PoolExists { pool: truncate(pool) },
        Refusal::PoolIsFixed { pool, stack } => Wire::PoolIsFixed { pool: truncate(pool), stack: truncate(stack) },
        Refusal::StackNotPoolable { stack } => Wire::StackNotPoolable { stack: truncate(stack) },
        Refusal::MaxPoolExists { pool } => Wire::MaxPoolExists { pool: truncate(pool) },
        Refusal::QuotaBeyondStack { asked_bytes, free_bytes } => {
            Wire::QuotaBeyondStack { asked_bytes: *asked_bytes, free_bytes: *free_bytes }
        }
        Refusal::CatchAllExists { pool } => Wire::CatchAllExists { pool: truncate(pool) },
        Refusal::SlaveInOtherPool { slave, pool } => {
            Wire::SlaveInOtherPool { slave: truncate(slave), pool: truncate(pool) }
        }
        Refusal::NoSuchSlave { slave } => Wire::NoSuchSlave { name: truncate(slave) },
        Refusal::NoSuchSource { source } => Wire::NoSuchSource { name: truncate(source) },
        Refusal::SlaveReportedToday { slave } => Wire::SlaveReportedToday { slave: truncate(slave) },
        Refusal::NoSuchUser { user } => Wire::NoSuchUser { name: truncate(user) },
        Refusal::UserExists { user } => Wire::UserExists { user: truncate(user) },
        Refusal::LastAdministrator { user } => Wire::LastAdministrator { user: truncate(user) },
        Refusal::NoSuchRole { role } => Wire::NoSuchRole { name: truncate(role) },
        Refusal::RoleIsBuiltin { role } => Wire::RoleIsBuiltin { role: truncate(role) },
        Refusal::RoleInUse { role, user } => Wire::RoleInUse { role: truncate(role), user: truncate(user) },
        Refusal::RightBeyondOwn { right } => Wire::RightBeyondOwn { right: right.name().into() },
        Refusal::NoSuchToken { id } => Wire::NoSuchToken { name: id.to_string() },
        Refusal::NoSuchTicket { node } => Wire::NoSuchTicket { name: node.to_string() },
        Refusal::TicketExpired { node, expired } => Wire::TicketExpired { node: *node, expired: (*expired).into() },
        Refusal::NoSuchNode { node } => Wire::NoSuchNode { name: node.to_string() },
        Refusal::NodeWasRemoved { node } => Wire::NodeWasRemoved { node: *node },
        Refusal::NoSuchSeatType { seat_type } => Wire::NoSuchSeatType { name: truncate(seat_type) },
        Refusal::SeatTypeExpired { seat_type, expired } => {
            Wire::SeatTypeExpired { r#type: truncate(seat_type), last_expires: expired.unless_never() }
        }
        Refusal::NoSeatLeft { seat_type, count, held, kept, waiting } => {
            Wire::NoSeatLeft { r#type: truncate(seat_type), count: *count, held: *held, kept: *kept, waiting: *waiting }
        }
        Refusal::NoWorkersLeft { seat_type, asked, free, workers } => Wire::NoWorkersLeft {
            r#type: truncate(seat_type),
            asked: *asked,
            free: *free,
            workers: *workers,
            limit_of: None,
        },
        Refusal::SeatNotAllowed { seat_type, user } => {
            Wire::SeatNotAllowed { r#type: truncate(seat_type), user: truncate(user) }
        }
        Refusal::SeatsPerUser { seat_type, user, limit } => {
            Wire::SeatsPerUser { r#type: truncate(seat_type), user: truncate(user), limit: *limit, limit_of: None }
        }
        // `TokenLimit` is an operator's limit on the seats of a user or group. It has no public code of its own,
        // because released clients only treat the codes that they know as a lack of seats (exit status 75). A request
        // that can never fit becomes `NoWorkersLeft`, which they do not retry. Any other becomes `SeatsPerUser`.
        Refusal::TokenLimit { seat_type, principal, limit, held, asked, .. } if asked > limit => Wire::NoWorkersLeft {
            r#type: truncate(seat_type),
            asked: *asked,
            free: limit.saturating_sub(*held),
            workers: *limit,
            limit_of: Some(principal.to_string()),
        },
        Refusal::TokenLimit { seat_type, user, principal, limit, .. } => Wire::SeatsPerUser {
            r#type: truncate(seat_type),
            user: truncate(user),
            limit: u32::try_from(*limit).unwrap_or(u32::MAX),
            limit_of: Some(principal.to_string()),
        },
        Refusal::SeatsPerAddress { seat_type, address, limit } => {
            Wire::SeatsPerAddress { r#type: truncate(seat_type), address: truncate(address), limit: *limit }
        }
        Refusal::NoSuchSeat { id } => Wire::NoSuchSeat { name: id.to_string() },
        Refusal::SeatEnded { id } => Wire::SeatEnded { seat: *id },
        Refusal::NotYourSeat { id } => Wire::NotYourSeat { seat: *id },
        Refusal::SeatTokenOnly { id } => Wire::SeatTokenOnly { seat: *id },
        Refusal::RestrictedToken => Wire::RestrictedToken {},
        Refusal::Oidc(OidcRefusal::NoClaims) => Wire::RuleWithoutClaims {},
        Refusal::Oidc(OidcRefusal::NotTrusted { user }) => Wire::NotTrusted { user: truncate(user) },
        Refusal::Oidc(OidcRefusal::NoLinkedGroup) => Wire::NoLinkedGroup {},
        Refusal::Oidc(OidcRefusal::NameInUse { user }) => Wire::NameInUse { user: truncate(user) },
        Refusal::Oidc(OidcRefusal::PersonalAccount { user }) => Wire::PersonalAccount { user: truncate(user) },
        Refusal::Oidc(OidcRefusal::LastPassword { user }) => Wire::LastPassword { user: truncate(user) },
        Refusal::Oidc(OidcRefusal::LastFullAdministrator { user }) => {
            Wire::LastFullAdministrator { user: truncate(user) }
        }
        Refusal::Oidc(OidcRefusal::Banned) => Wire::Banned {},
        Refusal::Oidc(OidcRefusal::IdentityInUse { user }) => Wire::IdentityInUse { user: truncate(user) },
        Refusal::SeatNotGranted { id } => Wire::SeatNotGranted { seat: *id },
        Refusal::SeatIsBorrowed { id, user, until } => {
            Wire::SeatIsBorrowed { seat: *id, user: truncate(user), until: (*until).into(), site_bound: false }
        }
        Refusal::SeatStaysBorrowed { id, user, until } => {
            Wire::SeatIsBorrowed { seat: *id, user: truncate(user), until: (*until).into(), site_bound: true }
        }
        Refusal::BorrowBeyondLimit { seat_type, borrowed, limit } => {
            Wire::BorrowBeyondLimit { r#type: truncate(seat_type), borrowed: *borrowed, limit: *limit }
        }
        Refusal::BorrowBeyondLicense { seat_type, longest_ms } => {
            Wire::BorrowBeyondLicense { r#type: truncate(seat_type), longest_ms: *longest_ms }
        }
        Refusal::ReadingStale { seat_type, source, feature, read } => Wire::ReadingStale {
            r#type: truncate(seat_type),
            source: truncate(source),
            feature: truncate(feature),
            read_at: read.map(Into::into),
        },
        Refusal::SeatTypeBound { seat_type, source } => {
            Wire::SeatTypeBound { r#type: truncate(seat_type), source: truncate(source) }
        }
        Refusal::SeatTypeLicensed { seat_type } => Wire::SeatTypeLicensed { r#type: truncate(seat_type) },
        Refusal::FeatureBound { feature, seat_type } => {
            Wire::FeatureBound { feature: truncate(feature), r#type: truncate(seat_type) }
        }
        Refusal::ReservedBeyondCount { seat_type, asked, free, count } => {
            Wire::ReservedBeyondCount { r#type: truncate(seat_type), asked: *asked, free: *free, count: *count }
        }
        Refusal::NoSuchUserGroup { group } => Wire::NoSuchUserGroup { name: truncate(group) },
        Refusal::RoleInGroup { role, group } => Wire::RoleInGroup { role: truncate(role), group: truncate(group) },
        Refusal::NoAccountSeat { taken, seats } => Wire::NoAccountSeat { taken: *taken, seats: *seats },
        Refusal::SessionClosing { session } => Wire::SessionClosing { seat: *session },
        Refusal::NoSuchJob { key } => Wire::NoSuchWork { name: truncate(key) },
        Refusal::ConcurrentUsers { seat_type, users, limit } => {
            Wire::ConcurrentUsers { r#type: truncate(seat_type), users: *users, limit: *limit }
        }
        Refusal::LegalHolds { seat_type, holds, limit } => {
            Wire::LegalHolds { r#type: truncate(seat_type), holds: *holds, limit: *limit }
        }
        Refusal::AuditThreshold { seat_type, read, asked, threshold } => {
            Wire::AuditThreshold { r#type: truncate(seat_type), read: *read, asked: *asked, threshold: *threshold }
        }
        Refusal::LicenseRemovedForGood { license } => Wire::LicenseRemovedForGood { license: hex::encode(license) },
        Refusal::LicenseRevoked { license } => Wire::LicenseRevoked { license: hex::encode(license) },
        Refusal::LicenseSuperseded { number, newest } => Wire::LicenseSuperseded { number: *number, newest: *newest },
        Refusal::NotYetValid { starts } => Wire::LicenseNotYetValid { starts: (*starts).into() },
        Refusal::OtherCluster { license, cluster } => {
            Wire::OtherCluster { license: truncate(license), cluster: truncate(cluster) }
        }
        Refusal::LimitBelowUse { level, used, limit } => {
            Wire::LimitBelowUse { level: truncate(level), used: *used, limit: *limit }
        }
        Refusal::FeatureInUse { feature } => Wire::FeatureInUse { feature: truncate(feature) },
        Refusal::NeedsAcknowledgement { from, to, older } => {
            Wire::NeedsAcknowledgement { from: truncate(from), to: truncate(to), older: *older }
        }
        Refusal::SignedBasicRefused => Wire::SignedBasicRefused {},
        Refusal::AdminResetUsed => Wire::AdminResetUsed {},
        Refusal::ChangedMeanwhile { what, name } => {
            Wire::ChangedMeanwhile { what: what.to_string(), name: truncate(name) }
        }
        Refusal::NameTaken { what, name } => Wire::NameTaken { what: what.to_string(), name: truncate(name) },
        Refusal::NoSuchChoice { policy, .. } => Wire::NoSuchChoice {
            policy: policy.name().into(),
            choices: policy.choices().iter().map(|choice| choice.name().to_owned()).collect(),
        },
    }
}
