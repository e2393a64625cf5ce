//! Extracts what the journal keeps of a refused command: the name of its object and its numeric parameters. A refusal
//! has no events, so the record would otherwise not show what was requested.
//!
//! Records are hashed and must be identical on all nodes, so any change here needs a new rules version.

use super::{Command, legacy};
use crate::domain::account::oidc::OidcCommand;
use crate::domain::account::user::UserCommand;
use crate::domain::accounting::correction::SlaveDay;
use crate::domain::cluster::backup::{BackupCommand, ChangeSchedule};
use crate::domain::cluster::node::{NodeCommand, TicketCommand};
use crate::domain::cluster::settings::ChangeSettings;
use crate::domain::engine::origin::RefusedRequest;
use crate::domain::job::JobCommand;
use crate::domain::name::shortened;
use crate::domain::pool::Quota;
use crate::domain::rules::Rules;
use crate::domain::seat::SeatCommand;
use crate::domain::stored::words::Word;

impl RefusedRequest {
    fn new(object: &str, numbers: &[(Word, Option<u64>)]) -> RefusedRequest {
        let numbers = numbers.iter().filter_map(|(name, number)| Some((name.clone(), (*number)?)));
        RefusedRequest { object: shortened(object), numbers: numbers.collect() }
    }

    pub(in crate::domain) fn of(rules: Rules, command: &Command) -> RefusedRequest {
        let mut request = RefusedRequest::from_command(command);
        if !rules.records_all_parameters() && legacy::loses_numbers(command) {
            request.numbers.clear();
        }
        request
    }

    fn from_command(command: &Command) -> RefusedRequest {
        match command {
            Command::InitCluster(init) => RefusedRequest::new(&init.name, &[]),
            Command::ChangeSettings { settings: change, schedule } => settings(change, schedule.unwrap_or_default()),
            Command::AdoptRules { rules } | Command::UpgradeRules { rules } => {
                RefusedRequest::new("", &[(Word::RULES, Some(rules.number().into()))])
            }
            Command::TrustKey(key) => RefusedRequest::new(&key.label, &[]),
            Command::DistrustKey { key } => RefusedRequest::new(key, &[]),
            Command::InstallLicense { license, .. } => RefusedRequest::new(&license.label, &[]),
            Command::ReplaceLicense(replace) => RefusedRequest::new(&replace.license.label, &[]),
            Command::RemoveLicense { license } | Command::RevokeLicense { license, .. } => {
                RefusedRequest::new(&hex::encode(license), &[])
            }
            Command::AcceptExpiry { licenses, .. } => {
                let first = licenses.first().map_or_default(hex::encode);
                RefusedRequest::new(&first, &[(Word::LICENSES, Some(licenses.len() as u64))])
            }
            Command::Mark | Command::ReportNotices(_) => RefusedRequest::default(),
            Command::GrantBuiltin { grant } => RefusedRequest::new(grant.name(), &[]),
            Command::StartGrant(start) => RefusedRequest::new(start.grant.name(), &[]),
            Command::ActivateGroup { group } => RefusedRequest::new(group, &[]),
            Command::CreatePool(create) => {
                RefusedRequest::new(&create.pool, &[(Word::QUOTA_BYTES, bytes(create.quota))])
            }
            Command::EditPool(edit) => {
                RefusedRequest::new(&edit.pool, &[(Word::QUOTA_BYTES, edit.quota.and_then(bytes))])
            }
            Command::MoveSlaves(request) => {
                RefusedRequest::new(&request.pool, &[(Word::SLAVES, Some(request.slaves.len() as u64))])
            }
            Command::Conditional(conditional) => RefusedRequest::from_command(&conditional.command),
            Command::DeletePool { pool } => RefusedRequest::new(pool, &[]),
            Command::ReportUsage { reports } => RefusedRequest::new("", &[(Word::REPORTS, Some(reports.len() as u64))]),
            Command::ReportLateUsage { reports, .. } => {
                RefusedRequest::new("", &[(Word::REPORTS, Some(reports.len() as u64))])
            }
            Command::EditSlave(edit) => RefusedRequest::new(&edit.slave, &[]),
            Command::ForgetSlave { slave } => RefusedRequest::new(slave, &[]),
            Command::SettleUsage(request) => RefusedRequest::new(request.pool.as_deref().unwrap_or_default(), &[]),
            Command::AdjustUsage(request) | Command::UndoAdjustment(request) => {
                RefusedRequest::new(request.pool.as_deref().unwrap_or_default(), &[])
            }
            Command::CorrectUsage(request) => RefusedRequest::new(first(&request.usage), &[(Word::BYTES, request.set)]),
            Command::AcceptLosses(request) => RefusedRequest::new(&request.slave, &[]),
            Command::ReopenLosses(request) => RefusedRequest::new(&request.slave, &[]),
            Command::DropEstimates(request) => RefusedRequest::new(first(&request.usage), &[]),
            Command::Gate(command) => RefusedRequest::new(command.object(), &[]),
            Command::Source(command) => RefusedRequest::new(command.source(), &[]),
            Command::User(command) => user(command),
            Command::Ticket(TicketCommand::Create(create) | TicketCommand::CreateStandby(create)) => {
                RefusedRequest::new("", &[(Word::TTL_MS, Some(create.ttl_ms))])
            }
            Command::Ticket(TicketCommand::Revoke { node }) => RefusedRequest::new("", &[(Word::NODE, Some(*node))]),
            Command::Node(command) => node(command),
            Command::Seat(command) => seat(command),
            Command::Job(command) => job(command),
            Command::SetPolicy { policy, .. } => RefusedRequest::new(policy.name(), &[]),
            Command::SetTime(set) => RefusedRequest::new("", &[(Word::TO_MS, Some(set.to.0))]),
            Command::Backup(BackupCommand::Begin { node }) => RefusedRequest::new("", &[(Word::NODE, Some(*node))]),
            Command::Backup(BackupCommand::End(backup)) => {
                RefusedRequest::new("", &[(Word::NODE, Some(backup.node)), (Word::RECORD, Some(backup.seq))])
            }
            Command::RestoreCluster(restore) => RefusedRequest::new(&restore.from, &[(Word::NODE, Some(restore.node))]),
        }
    }
}

/// Returns the first of the slaves that a command names.
fn first<T>(usage: &[(SlaveDay, T)]) -> &str {
    usage.first().map_or("", |(usage, _)| &usage.slave)
}

fn settings(change: &ChangeSettings, schedule: ChangeSchedule) -> RefusedRequest {
    RefusedRequest::new(
        change.zone.as_deref().unwrap_or_default(),
        &[
            (Word::RETENTION_DAYS, change.retention_days.map(u64::from)),
            (Word::RETENTION_BYTES, change.retention_bytes),
            (Word::REPORT_INTERVAL_MS, change.report_interval_ms),
            (Word::SILENT_AFTER_MS, change.silent_after_ms),
            (Word::SQUASH_THRESHOLD, change.squash_threshold.map(u64::from)),
            (Word::LOCKOUT_FAILURES, change.lockout_failures.map(u64::from)),
            (Word::LOCKOUT_MS, change.lockout_ms),
            (Word::SESSION_MS, change.session_ms),
            (Word::BACKUP_EVERY_MS, schedule.every_ms),
            (Word::BACKUP_KEEP, schedule.keep.map(u64::from)),
        ],
    )
}

fn bytes(quota: Quota) -> Option<u64> {
    match quota {
        Quota::Max => None,
        Quota::Bytes(bytes) => Some(bytes),
    }
}

fn node(command: &NodeCommand) -> RefusedRequest {
    match command {
        NodeCommand::Join(join) => RefusedRequest::new(&join.address.name, &[(Word::NODE, Some(join.node))]),
        NodeCommand::Remove { node }
        | NodeCommand::Update { node, .. }
        | NodeCommand::EndStandby { node }
        | NodeCommand::Request { node, .. } => RefusedRequest::new("", &[(Word::NODE, Some(*node))]),
    }
}

fn user(command: &UserCommand) -> RefusedRequest {
    match command {
        UserCommand::CreateUser { name, .. }
        | UserCommand::EditUser { name, .. }
        | UserCommand::ChangePassword { name, .. }
        | UserCommand::DeleteUser { name }
        | UserCommand::PutRole { name, .. }
        | UserCommand::DeleteRole { name }
        | UserCommand::PutUserGroup { name, .. }
        | UserCommand::EditUserGroup { name, .. }
        | UserCommand::DeleteUserGroup { name }
        | UserCommand::UnlockUser { name }
        | UserCommand::Oidc(OidcCommand::SetTrust { user: name, .. } | OidcCommand::SetLinks { group: name, .. })
        | UserCommand::Oidc(OidcCommand::Attach { user: name, .. })
        | UserCommand::Oidc(OidcCommand::MovePeople { provider: name, .. })
        | UserCommand::ResetAdmin { name, .. } => RefusedRequest::new(name, &[]),
        UserCommand::CreateToken { user, ttl_ms, .. } => RefusedRequest::new(user, &[(Word::TTL_MS, Some(*ttl_ms))]),
        UserCommand::RevokeToken { id } => RefusedRequest::new("", &[(Word::TOKEN, Some(*id))]),
        UserCommand::Oidc(OidcCommand::SignIn(request)) => RefusedRequest::new(&request.identity.subject, &[]),
        UserCommand::RecordTokenUse { .. } => RefusedRequest::new("", &[]),
        UserCommand::LockOut { user, for_ms, .. } => RefusedRequest::new(user, &[(Word::FOR_MS, Some(*for_ms))]),
    }
}

fn seat(command: &SeatCommand) -> RefusedRequest {
    match command {
        SeatCommand::Checkout { request: checkout, .. } => {
            RefusedRequest::new(checkout.seat_type.as_deref().unwrap_or_default(), &[(Word::WORKERS, checkout.workers)])
        }
        SeatCommand::Heartbeat { id }
        | SeatCommand::Claim { id, .. }
        | SeatCommand::Return { id, .. }
        | SeatCommand::Release { id, .. } => RefusedRequest::new("", &[(Word::SESSION, Some(*id))]),
        SeatCommand::Borrow { id, for_ms } => {
            RefusedRequest::new("", &[(Word::SESSION, Some(*id)), (Word::FOR_MS, Some(*for_ms))])
        }
        SeatCommand::Reserve { seat_type, seats, .. } => RefusedRequest::new(seat_type, &[(Word::SEATS, Some(*seats))]),
        SeatCommand::Bind { seat_type, binding, .. } => {
            RefusedRequest::new(seat_type, &[(Word::SPARE, Some(binding.spare))])
        }
        SeatCommand::Unbind { seat_type } => RefusedRequest::new(seat_type, &[]),
        SeatCommand::Limit { seat_type, tokens, .. } => {
            RefusedRequest::new(seat_type, &[(Word::TOKENS, Some(*tokens))])
        }
        SeatCommand::CancelWaiting { user, .. } => RefusedRequest::new(user, &[]),
        SeatCommand::SetRules { seat_type, changes, .. } => RefusedRequest::new(
            seat_type,
            &[
                (Word::PER_USER, changes.per_user.flatten().map(u64::from)),
                (Word::PER_ADDRESS, changes.per_address.flatten().map(u64::from)),
                (Word::LEASE_MS, changes.lease_ms),
                (Word::PLACE_MS, changes.place_ms),
                (Word::BORROW_SEATS, changes.borrow_seats),
                (Word::BORROW_MS, changes.borrow_ms),
            ],
        ),
    }
}

fn job(command: &JobCommand) -> RefusedRequest {
    match command {
        JobCommand::Submit(request) => {
            let numbers = [
                (Word::SESSION, Some(request.session)),
                (Word::BYTES, Some(request.bytes)),
                (Word::RUN_MS, Some(request.run_ms)),
            ];
            RefusedRequest::new(&request.label, &numbers)
        }
        JobCommand::Cancel { key } => RefusedRequest::new(key, &[]),
        JobCommand::Close { session, .. } => RefusedRequest::new("", &[(Word::SESSION, Some(*session))]),
    }
}
