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
        Kind::AdoptRules => "A new rules version applies from the record that adopts it.",
        Kind::TrustKey | Kind::DistrustKey => "A signed license is valid only while its issuer's key is trusted.",
        Kind::InstallLicense => "A license signed by a trusted key is valid from its start until it expires.",
        Kind::ReplaceLicense => "This product has one license at a time, so a new license replaces the old one.",
        Kind::RemoveLicense => "A removed license stops counting immediately.",
        Kind::RevokeLicense => "A revoked license stops counting, and can never be installed again.",
        Kind::GrantBuiltin | Kind::StartGrant => "A built-in license needs no issuer; a trial is granted once.",
        Kind::StartLicense | Kind::ExpireLicense => "A license is valid from its start until it expires.",
        Kind::ActivateGroup => "One license group is active, and usage is counted in its pools.",
        Kind::CreatePool | Kind::EditPool => "The quotas of a stack's pools cannot exceed the stack's quota.",
        Kind::DeletePool => "When a pool is deleted, its quota returns to the stack, but its usage still counts.",
        Kind::ReportUsage => {
            "Each report is counted once, toward its license day and its slave's pool, even if the quota is exceeded."
        }
        Kind::MoveSlaves => "Moved slaves are removed from their previous pools in the same step.",
        Kind::DescribeSource | Kind::ReadSource => {
            "A source records what another license server reported. It grants nothing."
        }
        Kind::CountRefusals => {
            "When an account is refused many times in one day, the refusals are recorded as a single count."
        }
        Kind::ForgetSource => "Users who edit pools can forget a source.",
        Kind::EditSlave => "Users who edit pools can label a slave.",
        Kind::ForgetSlave => "A slave without usage on the current day can be forgotten.",
        Kind::CreateUser | Kind::EditUser => {
            "Users who manage users can grant only the rights that they have themselves."
        }
        Kind::ChangePassword => {
            "Users can change their own password. Changing another user's password requires the `manage_users` right."
        }
        Kind::DeleteUser => "A deleted user's tokens are revoked with the account.",
        Kind::PutRole => "Users who manage users can give a role only the rights that they have themselves.",
        Kind::DeleteRole => "A role that is not in use can be deleted.",
        Kind::PutUserGroup | Kind::EditUserGroup | Kind::DeleteUserGroup => "The members of a group inherit its roles.",
        Kind::CreateToken | Kind::RevokeToken => "A token has its user's rights until it expires or is revoked.",
        Kind::RecordTokenUse => "The use of a token is recorded at most once an hour.",
        Kind::LockOut => "Too many failed logins lock a user out from that address for a while.",
        Kind::UnlockUser => "Users who manage users can lift a user's lockouts.",
        Kind::ResetAdmin => "Anyone with the key of the cluster's CA can reset an administrator.",
        Kind::CreateTicket | Kind::RevokeTicket | Kind::JoinNode => {
            "A node joins with a ticket, which can be used once."
        }
        Kind::UpdateNode => "A member that gets new addresses keeps its id and its data.",
        Kind::RemoveNode => "A node is removed permanently, and its id is never used again.",
        Kind::Mark => "All nodes compare their state when they reach a marker record.",
        Kind::TakeSeat => {
            "A seat is granted if one is free and the rules allow it; otherwise the client can wait in the queue."
        }
        Kind::KeepSeat => "A heartbeat renews the lease of a seat, or of a place in the queue.",
        Kind::ClaimSeat => "A seat's holder can request a new token for it.",
        Kind::ReturnSeat => "A holder can return a seat or leave the queue.",
        Kind::ReleaseSeat => "Users who manage seats can release another user's seat.",
        Kind::BorrowSeat => "A seat can be borrowed within its type's limits, and then needs no heartbeats.",
        Kind::ReserveSeats => "Reserved seats are kept for their user or group.",
        Kind::SetSeatRules => "Users who manage seats decide who can take seats of a type, and how many.",
        Kind::GrantSeats => "Free seats go to queued clients by priority, then in order of arrival.",
        Kind::ExtendSeats => "An outage does not end sessions or queue entries.",
        Kind::ExpireSeats => "A session or queue entry ends when its lease expires.",
        Kind::SubmitJob | Kind::CancelJob | Kind::EndJob => "A session runs as many jobs at once as it has workers.",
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
        ReportRefusal::Overflow => "had contained fewer bytes",
        ReportRefusal::NotYourSlave => "had come from an account that may report for its slave",
        ReportRefusal::TooManyReportIds => "had used a sequence number instead of a report id",
        ReportRefusal::TooManyBytes => "had been within the daily limits of its slave and its account",
        ReportRefusal::TooManySlaves => "had come from a known slave",
        ReportRefusal::Malformed => "had contained a valid GUID, rows and levels",
    };
    format!("if a refused report {condition}.")
}
