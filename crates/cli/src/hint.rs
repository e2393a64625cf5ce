//! The command that goes with a refusal's hint. The API's hints are for all clients, and name none.

use quartermaster_client::ApiError;
use quartermaster_client::types::Refusal;

pub(super) const LOGIN: &str =
    "sign in: quartermaster login --addr URL --ca FILE --user NAME; or add --token-file FILE";

/// What helps, for a user of the command line.
pub(super) fn of(status: u16, error: &ApiError) -> Option<String> {
    let refusal = error.refusal();
    let hint = match (&refusal, error.hint.as_deref()) {
        _ if status == 401 => return Some(LOGIN.to_owned()),
        (Some(Refusal::NoSeatLeft { .. }), _) => "wait for one with --wait, or see who holds them",
        (Some(Refusal::NoWorkersLeft { .. }), _) => "ask for fewer workers, wait with --wait, or see who holds them",
        (Some(Refusal::SeatIsBorrowed { .. }), _) => "have it returned, or end it while its proof stays valid",
        (Some(Refusal::BorrowBeyondLimit { .. }), _) => {
            "a borrowed seat counts until its proof expires, also if it was returned; an operator can allow more"
        }
        _ if error.code == "membership" => "see the members and their versions",
        (_, Some(hint)) if hint.contains("quartermaster ") => return Some(hint.to_owned()),
        (_, Some(hint)) => hint,
        (_, None) => return None,
    };
    let command = match (refusal, status) {
        (Some(refusal), _) => for_refusal(&refusal),
        (None, 403) => "user whoami",
        (None, 404) => error.numbers["what"].as_str().map_or("", list_of),
        (None, _) if error.code == "membership" => "cluster members",
        (None, _) if error.code.contains("key") => "key list",
        (None, _) => "",
    };
    Some(if command.is_empty() { hint.to_owned() } else { format!("{hint}: quartermaster {command}") })
}

/// The command that lists things of the kind that the API did not find.
fn list_of(what: &str) -> &'static str {
    match what {
        "key" => "key list",
        "license" => "license list",
        "group" => "group list",
        "stack" => "stack list",
        "pool" => "pool list",
        "slave" => "slave list --search PART",
        "user" => "user list",
        "user group" => "user-group list",
        "role" => "role list",
        "token" => "token list",
        "seat type" => "seat list",
        "node" | "member" => "cluster members",
        "message" => "message list",
        _ if what.contains("record") => "journal tail",
        _ if what.contains("seat") || what.contains("session") => "seat sessions",
        _ => "",
    }
}

fn for_refusal(refusal: &Refusal) -> &'static str {
    use Refusal as R;
    match refusal {
        R::NoSuchKey { .. } | R::KeyExists { .. } | R::KeyDistrusted { .. } => "key list",
        R::NoSuchLicense { .. } | R::LicenseExists { .. } | R::LicenseSuperseded { .. } => "license list",
        R::LicenseExpired { .. }
        | R::LicenseRevoked { .. }
        | R::LicenseRemovedForGood { .. }
        | R::LicenseNotYetValid { .. }
        | R::OtherCluster { .. }
        | R::BorrowBeyondLicense { .. }
        | R::BadStack { .. } => "license inspect FILE",
        R::TrialUsed { .. } | R::GroupUnavailable { .. } | R::SeatTypeExpired { .. } => "license add FILE",
        R::NoSuchGroup { .. } | R::LastLicenseOfActiveGroup { .. } => "group list",
        R::NoSuchStack { .. } | R::StackNotPoolable { .. } | R::PoolIsFixed { .. } => "stack list",
        R::NoSuchPool { .. } | R::QuotaBeyondStack { .. } => "pool list",
        R::PoolExists { .. } | R::MaxPoolExists { .. } => "pool edit NAME --quota SIZE",
        R::CatchAllExists { .. } => "pool edit NAME --no-slaves",
        R::SlaveInOtherPool { .. } => "slave move SLAVE --to POOL",
        R::NoSuchSource { .. } => "source list",
        R::NoSuchSlave { .. } => "slave list --search PART",
        R::SlaveReportedToday { .. } => "slave forget --silent-for 2d",
        R::NoSuchUser { .. } | R::UserExists { .. } | R::RoleInUse { .. } | R::NoAccountSeat { .. } => "user list",
        R::LastAdministrator { .. } => "user edit NAME --role admin",
        R::NotAllowed { .. } | R::RightBeyondOwn { .. } | R::NotYourSeat { .. } => "user whoami",
        R::NoSuchRole { .. } => "role list",
        R::RoleIsBuiltin { .. } => "role put NAME --right RIGHT",
        R::NoSuchUserGroup { .. } | R::RoleInGroup { .. } => "user-group list",
        R::NoSuchToken { .. } => "token list",
        R::SeatTokenOnly { .. } | R::RestrictedToken { .. } | R::CredentialStale { .. } => "login",
        R::NoSuchTicket { .. } | R::TicketExpired { .. } | R::NodeWasRemoved { .. } => "cluster ticket --help",
        R::NoSuchNode { .. } => "cluster members",
        R::RulesUnknown { .. } => "cluster upgrade",
        R::NoSuchSeatType { .. } => "seat list",
        R::NoSuchSeat { .. }
        | R::NoSeatLeft { .. }
        | R::NoWorkersLeft { .. }
        | R::SeatsPerUser { .. }
        | R::SeatsPerAddress { .. }
        | R::SeatNotGranted { .. }
        | R::ConcurrentUsers { .. } => "seat sessions",
        R::SeatEnded { .. } => "seat take TYPE",
        R::SeatIsBorrowed { .. } => "seat release ID --even-borrowed",
        R::BorrowBeyondLimit { .. } => "seat rules TYPE --borrow-seats N",
        R::SeatNotAllowed { .. } | R::ReservedBeyondCount { .. } => "seat show TYPE",
        R::SignedBasicRefused { .. } | R::NoSuchChoice { .. } => "settings set --policy NAME=CHOICE",
        R::ChangedMeanwhile { .. } | R::NameTaken { .. } => "journal tail --audit",
        // the message says all
        _other => "",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_hint_names_a_command() {
        let hint = |status, code: &str, numbers| {
            of(status, &ApiError { code: code.into(), message: String::new(), numbers, hint: Some("look".into()) })
        };
        assert_eq!(hint(404, "not_found", json!({"what": "pool"})).unwrap(), "look: quartermaster pool list");
        assert_eq!(hint(404, "no_such_role", json!({"name": "x"})).unwrap(), "look: quartermaster role list");
        assert_eq!(hint(401, "unauthenticated", json!({})).unwrap(), LOGIN);
    }
}
