//! The rule behind each successful command, and behind each usage report that was not counted.

#![deny(clippy::wildcard_enum_match_arm)]

use quartermaster_core::domain::command::CommandKind as Kind;
use quartermaster_core::domain::slave::ReportRefusal;
use quartermaster_core::domain::time::MAX_LATE_DAYS;

/// Returns the rule under which a command of this kind succeeds.
pub(super) const fn of_command(kind: Kind) -> &'static str {
    match kind {
        Kind::PassTime => "Tokens, lockouts and tickets expire on schedule, and the license day follows the time zone.",
        Kind::CloseDay => "At the end of a license day, each pool and stack that is over its quota gets a warning.",
        Kind::InitCluster => "A cluster is created once, with one node and one administrator.",
        Kind::ChangeSettings | Kind::SetPolicy => "Users who manage the cluster can change its settings.",
        Kind::AdoptRules => "A new rules version takes effect at the record that adopts it.",
        Kind::TrustKey | Kind::DistrustKey => "A signed license is valid only while its issuer's key is trusted.",
        Kind::InstallLicense => "A license signed by a trusted key is valid from its start date until it expires.",
        Kind::ReplaceLicense => "This product allows only one license at a time, so a new one replaces the old one.",
        Kind::RemoveLicense => "A removed license stops counting immediately.",
        Kind::RevokeLicense => "A revoked license stops counting, and can never be installed again.",
        Kind::GrantBuiltin | Kind::StartGrant => "A built-in license needs no issuer; a trial is granted only once.",
        Kind::StartLicense | Kind::ExpireLicense => "A license is valid from its start date until it expires.",
        Kind::ActivateGroup => "Only one license group is active at a time, and usage counts against its pools.",
        Kind::CreatePool | Kind::EditPool => "The quotas of a stack's pools cannot exceed the stack's quota.",
        Kind::DeletePool => "When a pool is deleted, its quota returns to the stack, but its usage still counts.",
        Kind::ReportUsage => {
            "Each report is counted once, toward its license day and its slave's pool, even if the quota is exceeded."
        }
        Kind::MoveSlaves => "Moved slaves are removed from their previous pools in the same step.",
        Kind::DescribeSource | Kind::ReadSource => {
            "A source only mirrors another license server's data and grants no entitlements."
        }
        Kind::CountRefusals => {
            "If many of an account's requests are refused in one day, only their number is recorded."
        }
        Kind::ForgetSource => "Users who can edit pools may forget a source.",
        Kind::EditSlave => "Users who can edit pools may label a slave.",
        Kind::ForgetSlave => "A slave without usage on the current day can be forgotten.",
        Kind::CreateUser | Kind::EditUser => "User administrators can grant only rights that they hold.",
        Kind::ChangePassword => {
            "Users can change their own password. Changing another user's password requires the `manage_users` right."
        }
        Kind::DeleteUser => "Deleting a user also revokes their tokens.",
        Kind::PutRole => "User administrators can add only rights that they hold to a role.",
        Kind::DeleteRole => "A role that is not in use can be deleted.",
        Kind::PutUserGroup | Kind::EditUserGroup | Kind::DeleteUserGroup => "The members of a group inherit its roles.",
        Kind::CreateToken | Kind::RevokeToken => "A token has its user's rights until it expires or is revoked.",
        Kind::RecordTokenUse => "The use of a token is recorded at most once an hour.",
        Kind::LockOut => "Too many failed logins from one address temporarily lock the user out from there.",
        Kind::UnlockUser => "User administrators can unlock a user.",
        Kind::ResetAdmin => "Anyone with the cluster's CA key can reset an administrator.",
        Kind::CreateTicket | Kind::RevokeTicket | Kind::JoinNode => {
            "A node needs a single-use ticket to join the cluster."
        }
        Kind::UpdateNode => "A member keeps its id and data when its addresses change.",
        Kind::RemoveNode => "Removing a node is permanent, and its id is never reused.",
        Kind::Mark => "All nodes compare their state when they reach a marker record.",
        Kind::TakeSeat => {
            "A seat is granted if one is free and the rules allow it; otherwise the client can wait in the queue."
        }
        Kind::KeepSeat => "A heartbeat renews the lease of a seat, or of a place in the queue.",
        Kind::ClaimSeat => "A seat's holder can request a new token for it.",
        Kind::ReturnSeat => "A holder can return a seat or leave the queue.",
        Kind::ReleaseSeat => "Users who manage seats can release another user's seat.",
        Kind::BorrowSeat => "Seat types limit borrowing. A borrowed seat needs no heartbeats.",
        Kind::ReserveSeats => "Reserved seats are kept for their user or group.",
        Kind::SetSeatRules => "Users who manage seats control who can take each type of seat, and how many.",
        Kind::GrantSeats => "Free seats go to queued clients by priority, then in order of arrival.",
        Kind::ExtendSeats => "An outage does not end sessions or queue entries.",
        Kind::ExpireSeats => "A session or queue entry ends when its lease expires.",
        Kind::SubmitJob | Kind::CancelJob | Kind::EndJob => "A session can run one job per worker at a time.",
        Kind::CloseSession => "A closed session ends when its jobs have finished.",
        Kind::SetTime => "An administrator can set cluster time from the clocks of a majority of nodes.",
        Kind::Backup => "The cluster records its backups and their outcomes.",
        Kind::RestoreCluster => "A restored cluster continues from the last saved record, under a new id.",
    }
}

/// Returns the condition under which a refused report would have been counted.
pub(super) fn of_report(refusal: &ReportRefusal) -> String {
    let condition = match refusal {
        ReportRefusal::TooOld => &format!("had arrived within {MAX_LATE_DAYS} days after its license day"),
        ReportRefusal::GapClosed => "had arrived before its gap in the sequence was closed",
        ReportRefusal::EpochClosed => "had arrived before its epoch was closed",
        ReportRefusal::TimeRequired => "had included a sequence number, or a time within the last hour",
        ReportRefusal::Unidentified => "had included a sequence number or a report id",
        ReportRefusal::Overflow => "had not overflowed the byte counters",
        ReportRefusal::NotYourSlave => "had come from an account authorized to report for that slave",
        ReportRefusal::TooManyReportIds => "had used a sequence number instead of a report id",
        ReportRefusal::TooManyBytes => "had been within the daily limits for its slave and account",
        ReportRefusal::TooManySlaves => "had come from a known slave",
        ReportRefusal::Malformed => "had contained a valid GUID, rows and levels",
    };
    format!("if the rejected report {condition}.")
}
