//! Splunk's statuses and messages for refusals, where they differ from the shared ones. All matches are exhaustive, so
//! a new refusal does not compile until it is handled here.

#![deny(clippy::wildcard_enum_match_arm)]

use hyper::StatusCode;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_presentation::refusal_messages;

use super::errors::{ErrorBody, error, forbidden, missing};
use super::params::truncate;

fn bad(text: impl Into<String>) -> ErrorBody {
    error(StatusCode::BAD_REQUEST, text)
}

fn conflict(text: impl Into<String>) -> ErrorBody {
    error(StatusCode::CONFLICT, text)
}

/// Returns the error for any refusal.
#[expect(clippy::too_many_lines, reason = "one arm for each refusal, and no `_` arm")]
pub(super) fn describe(refusal: &Refusal) -> ErrorBody {
    match refusal {
        Refusal::NotAllowed { needs } => forbidden(*needs),
        Refusal::NoSuchLicense { license: name }
        | Refusal::NoSuchGroup { group: name }
        | Refusal::NoSuchPool { pool: name }
        | Refusal::NoSuchSlave { slave: name }
        | Refusal::NoSuchSource { source: name }
        | Refusal::NoSuchUser { user: name } => missing(name),
        Refusal::LicenseExists { license } => conflict(format!(
            "failed to add because: stack already has this license, cannot add again: {}",
            hex::encode(license).to_ascii_uppercase()
        )),
        Refusal::LicenseExpired { expired } => bad(format!("failed to add because: the license expired at {expired}")),
        Refusal::NoSuchKey { key } => {
            bad(format!("failed to add because: it is signed by a key that is not trusted here: {}", truncate(key)))
        }
        Refusal::KeyDistrusted { key, since } => {
            bad(format!("failed to add because: key {} has not been trusted since {since}", truncate(key)))
        }
        Refusal::LicenseRevoked { license } => bad(format!(
            "failed to add because: license {} was permanently revoked. Ask the issuer for a new one.",
            hex::encode(license).to_ascii_uppercase()
        )),
        Refusal::LicenseSuperseded { number, newest } => {
            bad(format!("failed to add because: issue {number} of this license is superseded by issue {newest}"))
        }
        Refusal::LicenseRemovedForGood { license } => bad(format!(
            "failed to add because: license {} was removed, and its terms do not allow adding it again",
            hex::encode(license).to_ascii_uppercase()
        )),
        Refusal::NotYetValid { starts } => {
            bad(format!("failed to add because: the license is not valid until {starts}"))
        }
        Refusal::OtherCluster { license, cluster } => bad(format!(
            "failed to add because: the license is for cluster {}, but this is cluster {}",
            truncate(license),
            truncate(cluster)
        )),
        Refusal::TrialUsed => bad("This cluster has already used its trial. Install a license."),
        Refusal::BadStack { stack, group } => {
            bad(format!("failed to add because: stack {} cannot be in group {}", truncate(stack), truncate(group)))
        }
        Refusal::LastLicenseOfActiveGroup { group } => bad(format!(
            "Cannot delete the last license of the active group {}: activate another group first.",
            truncate(group)
        )),
        Refusal::GroupUnavailable { group } => bad(format!(
            "Cannot activate group {}: it has no license, or is a trial that has been deactivated. Install a license for it first.",
            truncate(group)
        )),
        Refusal::NoSuchStack { stack } => {
            bad(format!("Stack {} not found. Install a license for it first, or see licenser/stacks.", truncate(stack)))
        }
        Refusal::PoolExists { pool } => conflict(format!("An object with name={} already exists", truncate(pool))),
        Refusal::PoolIsFixed { pool: _, stack } => bad(format!("Can't edit a pool in stack: {}", truncate(stack))),
        Refusal::StackNotPoolable { stack } => bad(format!("Can't create a pool in stack: {}", truncate(stack))),
        Refusal::MaxPoolExists { pool } => bad(format!(
            "Pool {} already has the quota MAX, and a stack can have only one such pool. Specify a number of bytes.",
            truncate(pool)
        )),
        Refusal::QuotaBeyondStack { asked_bytes, free_bytes } => bad(format!(
            "quota of {asked_bytes} bytes exceeds the {free_bytes} bytes left in the stack. Shrink or delete another \
                 pool first."
        )),
        Refusal::CatchAllExists { pool } => bad(format!(
            "Pool {} already accepts all slaves (*). List the slaves by name, or remove * from that pool first.",
            truncate(pool)
        )),
        Refusal::SlaveInOtherPool { slave, pool } => bad(format!(
            "Slave {} already belongs to pool {}. Remove it from that pool first.",
            truncate(slave),
            truncate(pool)
        )),
        Refusal::BadName { what, name } => bad(format!(
            "\"{}\" is not a valid {what} name: use 1 to 100 characters without slashes or control characters.",
            truncate(name)
        )),
        Refusal::OutOfRange { what, asked, least, most } => {
            bad(format!("{what} must be between {least} and {most}, not {asked}."))
        }
        Refusal::TooMany { what, limit } => conflict(format!("Limit of {limit} {what} reached. Remove some first.")),
        Refusal::CredentialStale => error(StatusCode::UNAUTHORIZED, "call not properly authenticated"),
        Refusal::IdempotencyMismatch { key } => error(
            StatusCode::UNPROCESSABLE_ENTITY,
            format!("Idempotency-Key {} was already used for a different request.", truncate(key)),
        ),
        Refusal::RuleBroken { .. } => conflict(
            "An internal error occurred; nothing was changed. This is a bug; please report it and include the node's log.",
        ),
        // No endpoint of this dialect causes these, so they use the shared messages.
        Refusal::ClusterState { .. }
        | Refusal::RulesUnknown { .. }
        | Refusal::KeyExists { .. }
        | Refusal::UserExists { .. }
        | Refusal::LastAdministrator { .. }
        | Refusal::NoSuchRole { .. }
        | Refusal::RoleIsBuiltin { .. }
        | Refusal::RoleInUse { .. }
        | Refusal::RightBeyondOwn { .. }
        | Refusal::NoSuchToken { .. }
        | Refusal::NoSuchTicket { .. }
        | Refusal::TicketExpired { .. }
        | Refusal::NoSuchNode { .. }
        | Refusal::NodeWasRemoved { .. }
        | Refusal::SlaveReportedToday { .. }
        | Refusal::NoSuchSeatType { .. }
        | Refusal::SeatTypeExpired { .. }
        | Refusal::NoSeatLeft { .. }
        | Refusal::NoWorkersLeft { .. }
        | Refusal::SeatNotAllowed { .. }
        | Refusal::TokenLimit { .. }
        | Refusal::SeatsPerUser { .. }
        | Refusal::SeatsPerAddress { .. }
        | Refusal::NoSuchSeat { .. }
        | Refusal::SeatEnded { .. }
        | Refusal::NotYourSeat { .. }
        | Refusal::SeatTokenOnly { .. }
        | Refusal::RestrictedToken
        | Refusal::Oidc(_)
        | Refusal::ChangedMeanwhile { .. }
        | Refusal::NameTaken { .. }
        | Refusal::SeatNotGranted { .. }
        | Refusal::SeatIsBorrowed { .. }
        | Refusal::SeatStaysBorrowed { .. }
        | Refusal::BorrowBeyondLimit { .. }
        | Refusal::BorrowBeyondLicense { .. }
        | Refusal::ReadingStale { .. }
        | Refusal::SeatTypeBound { .. }
        | Refusal::SeatTypeLicensed { .. }
        | Refusal::FeatureBound { .. }
        | Refusal::AccountLimit { .. }
        | Refusal::ReservedBeyondCount { .. }
        | Refusal::NoSuchUserGroup { .. }
        | Refusal::RoleInGroup { .. }
        | Refusal::NoAccountSeat { .. }
        | Refusal::SessionClosing { .. }
        | Refusal::NoSuchJob { .. }
        | Refusal::ConcurrentUsers { .. }
        | Refusal::LegalHolds { .. }
        | Refusal::AuditThreshold { .. }
        | Refusal::NoSuchChoice { .. }
        | Refusal::LimitBelowUse { .. }
        | Refusal::FeatureInUse { .. }
        | Refusal::NeedsAcknowledgement { .. }
        | Refusal::SignedBasicRefused
        | Refusal::AdminResetUsed => {
            let texts = refusal_messages::refusal(refusal);
            error(texts.status, format!("{}; {}.", texts.message, texts.hint))
        }
    }
}
