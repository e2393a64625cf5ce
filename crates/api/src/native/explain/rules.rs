//! The rule behind each successful command, and behind each usage report that was not counted.

#![deny(clippy::wildcard_enum_match_arm)]

use quartermaster_core::domain::command::CommandKind as Kind;
use quartermaster_core::domain::slave::ReportRefusal;
use quartermaster_core::domain::time::MAX_LATE_DAYS;

/// Returns the rule under which a command of this kind succeeds.
#[expect(clippy::too_many_lines, reason = "it is a table with one arm per kind of command")]
pub(super) const fn of_command(kind: Kind) -> &'static str {
    match kind {
        Kind::PassTime => {
            "Tokens, lockouts and tickets expire on schedule, and license days follow the cluster's time zone."
        }
        Kind::CloseDay => "At the end of a license day, each pool and stack that is over its quota gets a warning.",
        Kind::InitCluster => "A cluster is initialized only once, and starts with one node and one administrator.",
        Kind::ChangeSettings | Kind::SetPolicy => {
            "Changing the cluster's settings requires the `manage_cluster` right."
        }
        Kind::AdoptRules => "A new rules version takes effect as soon as the cluster adopts it.",
        Kind::TrustKey | Kind::DistrustKey => "A signed license is valid only while its issuer's key is trusted.",
        Kind::InstallLicense => "A license signed by a trusted key is valid from its start date until it expires.",
        Kind::ReplaceLicense => "A new license replaces the old ones in a single step, so they never count together.",
        Kind::RemoveLicense => "Removing a license immediately withdraws its entitlements.",
        Kind::RevokeLicense => "A revoked license becomes invalid and can never be installed again.",
        Kind::GrantBuiltin | Kind::StartGrant => {
            "Built-in licenses do not need to be signed by an issuer. A trial can be started only once."
        }
        Kind::StartLicense | Kind::ExpireLicense => "A license is valid from its start date until it expires.",
        Kind::ActivateGroup => "Only one license group is active at a time, and usage counts against its pools.",
        Kind::CreatePool | Kind::EditPool => "The combined quota of a stack's pools cannot exceed the stack's quota.",
        Kind::DeletePool => {
            "Deleting a pool returns its quota to the stack. Usage already reported still counts against the stack."
        }
        Kind::ReportUsage => {
            "Each usage report is counted once against the slave's pool for that license day, even if over quota."
        }
        Kind::MoveSlaves => "Moving slaves into a pool also removes them from their previous pools.",
        Kind::DescribeSource | Kind::ReadSource => {
            "A source only mirrors another license server's data and grants no entitlements."
        }
        Kind::CountRefusals => {
            "After an account has had many refusals in one day, further ones are counted but not audited individually."
        }
        Kind::AdjustUsage => "An adjustment requires the `manage_cluster` right, and cannot make usage negative.",
        Kind::OpenGate => "Opening a gate requires the `edit_pools` right, and overrides all thresholds.",
        Kind::ChangeGate | Kind::CheckInAgent => "A pool's gate has the strictest state that any agent enforces.",
        Kind::ForgetAgents => "Removing an agent requires the `edit_pools` right.",
        Kind::ForgetSource => "Removing a source requires the `edit_pools` right.",
        Kind::EditSlave => "Labeling a slave requires the `edit_pools` right.",
        Kind::ForgetSlave => "A slave can be removed only if it has reported no usage on the current day.",
        Kind::CreateUser | Kind::EditUser => "Administrators can grant only rights that they have themselves.",
        Kind::ChangePassword => {
            "Users can change their own password. Changing another user's password requires the `manage_users` right."
        }
        Kind::DeleteUser => "Deleting a user also revokes their tokens.",
        Kind::PutRole => "Administrators can add a right to a role only if they have that right themselves.",
        Kind::DeleteRole => "A role can be deleted only if it is not in use.",
        Kind::PutUserGroup | Kind::EditUserGroup | Kind::DeleteUserGroup => "The members of a group inherit its roles.",
        Kind::CreateToken | Kind::RevokeToken => "A token acts on behalf of its owner until it expires or is revoked.",
        Kind::SetTrust | Kind::SetLinks => {
            "Administrators can admit jobs and people only to rights that they have themselves."
        }
        Kind::AttachIdentity | Kind::MovePeople => {
            "Only an administrator with all rights can change whom an account belongs to."
        }
        Kind::SignIn => {
            "A job signs in as the user that trusts its ID token, and a person as a member of a linked group."
        }
        Kind::RecordTokenUse => "A token's last-used time is updated at most once an hour.",
        Kind::LockOut => {
            "After too many failed logins from one address, the user is temporarily blocked from that address."
        }
        Kind::UnlockUser => "Unlocking a user requires the `manage_users` right.",
        Kind::ResetAdmin => "Anyone with the cluster's CA key can reset an administrator account.",
        Kind::CreateTicket | Kind::RevokeTicket | Kind::JoinNode => {
            "A node needs a single-use ticket to join the cluster."
        }
        Kind::UpdateNode => "A member keeps its id and data when its addresses change.",
        Kind::RemoveNode => "Removing a node is permanent, and its id is never reused.",
        Kind::Mark => "All nodes compare their state when they reach a marker record.",
        Kind::TakeSeat => {
            "A seat is granted if its type's rules allow it and one is free. A client can also queue for a seat."
        }
        Kind::KeepSeat => "A heartbeat renews the lease on a seat or queue entry.",
        Kind::ClaimSeat => "The holder of a seat can request a new seat token.",
        Kind::ReturnSeat => "Users can return their own seats or leave the queue.",
        Kind::ReleaseSeat => "Releasing another user's seat requires the `manage_seats` right.",
        Kind::BorrowSeat => {
            "A seat can be borrowed within the limits set for its type, and needs no heartbeats while borrowed."
        }
        Kind::ReserveSeats => "A reserved seat is available only to the user or group it is reserved for.",
        Kind::SetSeatRules => "Changing a seat type's access rules and limits requires the `manage_seats` right.",
        Kind::BindSeats | Kind::UnbindSeats => "Changing a seat type's binding requires the `manage_seats` right.",
        Kind::GrantSeats => "Free seats go to queued clients by priority, then in order of arrival.",
        Kind::ExtendSeats => "Leases are extended after an outage, so that sessions and queue entries survive it.",
        Kind::ExpireSeats => "A session or queue entry ends when its lease expires.",
        Kind::SubmitJob | Kind::CancelJob | Kind::EndJob => "A session can run one job per worker at a time.",
        Kind::CloseSession => "A session that is being closed ends once its jobs have finished.",
        Kind::SetTime => "An administrator can reset cluster time to match the clocks of a majority of nodes.",
        Kind::Backup => "The cluster records its backups and their outcomes.",
        Kind::RestoreCluster => "A restored cluster gets a new id and resumes from the last record that was backed up.",
    }
}

/// Returns the condition under which a refused report would have been counted.
pub(super) fn of_report(refusal: &ReportRefusal) -> String {
    let condition = match refusal {
        ReportRefusal::TooOld => &format!("had arrived within {MAX_LATE_DAYS} days of the end of its license day"),
        ReportRefusal::GapClosed => "had arrived while the cluster was still waiting for its sequence number",
        ReportRefusal::EpochClosed => "had arrived before its epoch was closed",
        ReportRefusal::TimeRequired => "had included a sequence number, or a timestamp within the last hour",
        ReportRefusal::Unidentified => "had included a sequence number or a report id",
        ReportRefusal::Overflow => "had not overflowed the byte counters",
        ReportRefusal::NotYourSlave => "had come from an account authorized to report for that slave",
        ReportRefusal::TooManyReportIds => "had used a sequence number instead of a report id",
        ReportRefusal::TooManyBytes => "had been within the daily limits for its slave and account",
        ReportRefusal::TooManySlaves => "had come from a slave already known to the cluster",
        ReportRefusal::Malformed => "had contained a valid GUID and well-formed rows and levels",
    };
    format!("if the rejected report {condition}.")
}
