//! The stored layout of commands. Those about accounts, seats and sources have their own files.
//!
//! A released variant can never change, so a command that gained a field has a further variant here. `conversions!`
//! maps in both directions between these variants and the `Command` that the rest of the code uses. The variants listed
//! after `same:` have the same name and fields in both enums.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::domain::account::user::UserCommand;
use crate::domain::accounting::acceptance::{AcceptLosses, ReopenLosses};
use crate::domain::accounting::adjustment::AdjustUsage;
use crate::domain::accounting::correction::{CorrectUsage, DropEstimates};
use crate::domain::accounting::notice::ReportNotices;
use crate::domain::accounting::settlement::SettleUsage;
use crate::domain::cluster::InitCluster;
use crate::domain::cluster::backup::{BackupCommand, ChangeSchedule};
use crate::domain::cluster::node::{NodeCommand, TicketCommand};
use crate::domain::cluster::policy::{Choice, Policy};
use crate::domain::cluster::restore::RestoreCluster;
use crate::domain::cluster::settings::ChangeSettings;
use crate::domain::cluster::time::SetTime;
use crate::domain::command::Command;
use crate::domain::gate::GateCommand;
use crate::domain::gate::agent::CheckIn;
use crate::domain::gate::policy::PolicyChange;
use crate::domain::job::JobCommand;
use crate::domain::license::acceptance::Short;
use crate::domain::license::in_force::{ReplaceLicense, StartGrant};
use crate::domain::license::issuer_key::TrustedKey;
use crate::domain::license::{BuiltinGrant, License, LicenseId};
use crate::domain::name::Name;
use crate::domain::pool::{CreatePool, EditPool, Members, MoveSlaves, Quota};
use crate::domain::rules::Rules;
use crate::domain::seat::SeatCommand;
use crate::domain::slave::EditSlave;
use crate::domain::source::SourceCommand;
use crate::domain::time::Moment;
use crate::domain::usage::backlog::BacklogReport;
use crate::domain::usage::batch::ReportBatch;
use crate::domain::version::Conditional;

/// The stored form of [`Command`]. New variants go at the end.
#[derive(Serialize, Deserialize)]
pub(in crate::domain) enum StoredCommand {
    InitCluster(InitCluster),
    ChangeSettings(ChangeSettings),
    AdoptRules { rules: Rules },
    TrustKey(TrustedKey),
    DistrustKey { key: Name },
    InstallLicense(Box<License>),
    RemoveLicense { license: LicenseId },
    GrantBuiltin { grant: BuiltinGrant },
    ActivateGroup { group: Name },
    CreatePool(PoolCreation),
    EditPool(PoolEdit),
    DeletePool { pool: Name },
    ReportUsage { reports: ReportBatch },
    EditSlave(EditSlave),
    ForgetSlave { slave: Name },
    User(UserCommand),
    Ticket(TicketCommand),
    Node(NodeCommand),
    Mark,
    Seat(SeatCommand),
    Job(JobCommand),
    SetPolicy { policy: Policy, choice: Choice },
    ReplaceLicense(ReplaceLicense),
    StartGrant(StartGrant),
    RevokeLicense { license: LicenseId, series: bool },
    UpgradeRules { rules: Rules },
    SetTime(SetTime),
    ChangeSchedule { settings: ChangeSettings, schedule: ChangeSchedule },
    Backup(BackupCommand),
    RestoreCluster(Box<RestoreCluster>),
    Conditional(Box<Conditional>),
    MoveSlaves(MoveSlaves),
    Source(SourceCommand),
    CreateOwnedPool { create: PoolCreation, owner: Name },
    EditOwnedPool { edit: PoolEdit, owner: Option<Name> },
    Gate(StoredGateCommand),
    AdjustUsage(Box<AdjustUsage>),
    InstallInstead { license: Box<License>, replaced: Vec<LicenseId> },
    ReportLateUsage { reports: Vec<BacklogReport> },
    ReportNotices(ReportNotices),
    AcceptExpiry { licenses: Vec<LicenseId>, undo: bool },
    CorrectUsage(Box<CorrectUsage>),
    ReportLateUsageOfAgent { reports: Vec<BacklogReport> },
    UndoAdjustment(Box<AdjustUsage>),
    SettleUsage(SettleUsage),
    AcceptShownExpiry { licenses: Vec<LicenseId>, undo: bool, short: BTreeMap<LicenseId, Short> },
    AcceptLosses(Box<AcceptLosses>),
    ReopenLosses(ReopenLosses),
    DropEstimates(Box<DropEstimates>),
}

/// The stored form of [`GateCommand`], and of pool commands with a gate policy. New variants go at the end.
#[derive(Serialize, Deserialize)]
pub(in crate::domain) enum StoredGateCommand {
    CreatePool { create: PoolCreation, owner: Option<Name>, policy: PolicyChange },
    EditPool { edit: PoolEdit, owner: Option<Option<Name>>, policy: PolicyChange },
    Open { pool: Name, until: Option<Moment> },
    CheckIn(CheckIn),
    ForgetAgents { host: Name },
}

/// The fields that [`CreatePool`] had in the first release.
#[derive(Serialize, Deserialize)]
pub(in crate::domain) struct PoolCreation {
    pool: Name,
    stack: Name,
    quota: Quota,
    members: Members,
    description: Name,
}

/// The fields that [`EditPool`] had in the first release.
#[derive(Serialize, Deserialize)]
pub(in crate::domain) struct PoolEdit {
    pool: Name,
    quota: Option<Quota>,
    members: Option<Members>,
    append: bool,
    description: Option<Name>,
}

conversions! {
    StoredCommand <=> Command;
    same:
        InitCluster(inner),
        AdoptRules { rules },
        TrustKey(inner),
        DistrustKey { key },
        RemoveLicense { license },
        GrantBuiltin { grant },
        ActivateGroup { group },
        DeletePool { pool },
        ReportUsage { reports },
        EditSlave(inner),
        ForgetSlave { slave },
        User(inner),
        Ticket(inner),
        Node(inner),
        Mark {},
        Seat(inner),
        Job(inner),
        SetPolicy { policy, choice },
        ReplaceLicense(inner),
        StartGrant(inner),
        RevokeLicense { license, series },
        UpgradeRules { rules },
        SetTime(inner),
        Backup(inner),
        RestoreCluster(inner),
        Conditional(inner),
        MoveSlaves(inner),
        Source(inner),
        AdjustUsage(inner),
        ReportNotices(inner),
        CorrectUsage(inner),
        UndoAdjustment(inner),
        SettleUsage(inner),
        AcceptLosses(inner),
        ReopenLosses(inner),
        DropEstimates(inner);

    [StoredCommand::AcceptExpiry { licenses, undo }] <=> [Command::AcceptExpiry { licenses, undo, short: None }];
    [StoredCommand::AcceptShownExpiry { licenses, undo, short }]
        <=> [Command::AcceptExpiry { licenses, undo, short: Some(short) }];

    [StoredCommand::ReportLateUsage { reports }]
        <=> [Command::ReportLateUsage { reports, is_from_agent: false }];
    [StoredCommand::ReportLateUsageOfAgent { reports }]
        <=> [Command::ReportLateUsage { reports, is_from_agent: true }];

    [StoredCommand::CreatePool(PoolCreation { pool, stack, quota, members, description })]
        <=> [Command::CreatePool(CreatePool { pool, stack, quota, members, description, owner: None, policy: None })];
    [StoredCommand::CreateOwnedPool { create: PoolCreation { pool, stack, quota, members, description }, owner }]
        <=> [Command::CreatePool(CreatePool { pool, stack, quota, members, description, owner: Some(owner), policy: None })];
    [StoredCommand::Gate(StoredGateCommand::CreatePool {
        create: PoolCreation { pool, stack, quota, members, description }, owner, policy
    })]
        <=> [Command::CreatePool(CreatePool { pool, stack, quota, members, description, owner, policy: Some(policy) })];
    [StoredCommand::EditPool(PoolEdit { pool, quota, members, append, description })]
        <=> [Command::EditPool(EditPool { pool, quota, members, append, description, owner: None, policy: None })];
    [StoredCommand::EditOwnedPool { edit: PoolEdit { pool, quota, members, append, description }, owner }]
        <=> [Command::EditPool(EditPool { pool, quota, members, append, description, owner: Some(owner), policy: None })];
    [StoredCommand::Gate(StoredGateCommand::EditPool {
        edit: PoolEdit { pool, quota, members, append, description }, owner, policy
    })]
        <=> [Command::EditPool(EditPool { pool, quota, members, append, description, owner, policy: Some(policy) })];
    [StoredCommand::Gate(StoredGateCommand::Open { pool, until })]
        <=> [Command::Gate(GateCommand::Open { pool, until })];
    [StoredCommand::Gate(StoredGateCommand::CheckIn(check_in))]
        <=> [Command::Gate(GateCommand::CheckIn(check_in))];
    [StoredCommand::Gate(StoredGateCommand::ForgetAgents { host })]
        <=> [Command::Gate(GateCommand::ForgetAgents { host })];

    [StoredCommand::InstallLicense(license)]
        <=> [Command::InstallLicense { license, replaced: None }];
    [StoredCommand::InstallInstead { license, replaced }]
        <=> [Command::InstallLicense { license, replaced: Some(replaced) }];

    [StoredCommand::ChangeSettings(settings)]
        <=> [Command::ChangeSettings { settings, schedule: None }];
    [StoredCommand::ChangeSchedule { settings, schedule }]
        <=> [Command::ChangeSettings { settings, schedule: Some(schedule) }];
}
