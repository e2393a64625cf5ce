//! The rule behind each command that was carried out, and behind each usage report that was not counted.

#![deny(clippy::wildcard_enum_match_arm)]

use quartermaster_core::domain::command::CommandKind as Kind;
use quartermaster_core::domain::slave::ReportRefusal;
use quartermaster_core::domain::time::MAX_LATE_DAYS;

/// The rule by which a command of this kind is carried out.
pub(super) const fn of_command(kind: Kind) -> &'static str {
    match kind {
        Kind::PassTime => "Tokens, lock-outs and tickets expire on time, and the license day follows the time zone.",
        Kind::CloseDay => "At the end of a license day, each pool and stack that is over its quota gets a warning.",
        Kind::InitCluster => "A cluster is created once, with one node and one administrator.",
        Kind::ChangeSettings | Kind::SetPolicy => "Whoever manages the cluster may change its settings.",
        Kind::AdoptRules => "Newer rules decide from the record on that adopts them.",
        Kind::TrustKey | Kind::DistrustKey => "A signed license is valid only while its issuer's key is trusted.",
        Kind::InstallLicense => "A license that a trusted key signed is valid from its start until it expires.",
        Kind::ReplaceLicense => "This product has one license in force: a new one takes its place.",
        Kind::RemoveLicense => "A license that is removed stops counting at once.",
        Kind::RevokeLicense => "A revoked license stops counting, and can never be installed again.",
        Kind::GrantBuiltin | Kind::StartGrant => "A built-in license needs no issuer; a trial is granted once.",
        Kind::StartLicense | Kind::ExpireLicense => "A license is valid from its start until it expires.",
        Kind::ActivateGroup => "One license group is active, and usage is counted in its pools.",
        Kind::CreatePool | Kind::EditPool => "A pool may have what the other pools leave of its stack's quota.",
        Kind::DeletePool => "A deleted pool's quota goes back to its stack; what it used stays counted.",
        Kind::ReportUsage => "Each report counts once, on its own day and in its slave's pool, even beyond the quota.",
        Kind::MoveSlaves => "Slaves that move leave all pools that name them in the same step.",
        Kind::DescribeSource | Kind::ReadSource => "A source is what another license server said. It grants nothing.",
        Kind::CountRefusals => "Refusals that an account repeats many times in a day are counted together.",
        Kind::ForgetSource => "Whoever edits pools may forget a source.",
        Kind::EditSlave => "Whoever edits pools may label a slave.",
        Kind::ForgetSlave => "A slave that has used nothing on the open day can be forgotten.",
        Kind::CreateUser | Kind::EditUser => "Whoever manages users may give them rights, but only their own.",
        Kind::ChangePassword => "Users may change their own password; whoever manages users may change others.",
        Kind::DeleteUser => "A deleted user's tokens are revoked with the account.",
        Kind::PutRole => "Whoever manages users may put their own rights into a role.",
        Kind::DeleteRole => "A role that nobody has can be deleted.",
        Kind::PutUserGroup | Kind::EditUserGroup | Kind::DeleteUserGroup => "A group's members have its roles.",
        Kind::CreateToken | Kind::RevokeToken => "A token has its user's rights until it expires or is revoked.",
        Kind::RecordTokenUse => "The use of a token is recorded at most once an hour.",
        Kind::LockOut => "Too many failed logins lock a user out from that address for a while.",
        Kind::UnlockUser => "Whoever manages users may lift a user's lock-outs.",
        Kind::ResetAdmin => "Whoever has the key of the cluster's CA may reset an administrator.",
        Kind::CreateTicket | Kind::RevokeTicket | Kind::JoinNode => {
            "A node joins with a ticket, which can be used once."
        }
        Kind::UpdateNode => "A member that gets new addresses keeps its id and its data.",
        Kind::RemoveNode => "A node is removed permanently, and its id is never used again.",
        Kind::Mark => "All nodes compare their state at a mark.",
        Kind::TakeSeat => "A seat is granted if one is free and the type's rules allow it; else the client may queue.",
        Kind::KeepSeat => "A heartbeat renews the lease of a seat, or of a place in the queue.",
        Kind::ClaimSeat => "A seat's holder may have a new token for it.",
        Kind::ReturnSeat => "A holder may give back a seat, or leave the queue.",
        Kind::ReleaseSeat => "Whoever manages seats may take one away.",
        Kind::BorrowSeat => "A seat may be borrowed within its type's limits, and needs no heartbeats then.",
        Kind::ReserveSeats => "Reserved seats are kept for their user or group.",
        Kind::SetSeatRules => "Whoever manages seats decides who may have how many of a type.",
        Kind::GrantSeats => "Free seats go to the queue: by priority, then in order of arrival.",
        Kind::ExtendSeats => "An outage ends no seat, and no place in the queue.",
        Kind::ExpireSeats => "A seat, or a place in the queue, expires with its lease.",
        Kind::SubmitJob | Kind::CancelJob | Kind::EndJob => "A session runs as many jobs at once as it has workers.",
        Kind::CloseSession => "A session that is closed ends after its jobs.",
        Kind::SetTime => "An administrator may set cluster time by the clocks of a majority of nodes.",
        Kind::Backup => "The cluster records its backups and what became of them.",
        Kind::RestoreCluster => "A restored cluster goes on from the last saved record, under a new id.",
    }
}

/// What would have made a report count.
pub(super) fn of_report(refusal: &ReportRefusal) -> String {
    let condition = match refusal {
        ReportRefusal::TooOld => &format!("had come within {MAX_LATE_DAYS} days after its license day"),
        ReportRefusal::GapClosed => "had come before its gap in the sequence was closed",
        ReportRefusal::EpochClosed => "had come before its epoch was closed",
        ReportRefusal::TimeRequired => "had had a sequence, or a time within the last hour",
        ReportRefusal::Unidentified => "had had a sequence or a report id",
        ReportRefusal::Overflow => "had had fewer bytes",
        ReportRefusal::NotYourSlave => "had come from an account that may report for its slave",
        ReportRefusal::TooManyReportIds => "had had a sequence in place of a report id",
        ReportRefusal::TooManyBytes => "had been within the daily limits of its slave and its account",
        ReportRefusal::TooManySlaves => "had come from a known slave",
        ReportRefusal::Malformed => "had had a well-formed GUID, rows and levels",
    };
    format!("A refused report {condition}.")
}
