//! Converts journal events to their API form. All matches are exhaustive, so every new event must be handled here.

#![deny(clippy::wildcard_enum_match_arm)]

use quartermaster_core::domain::account::user::{Token, User};
use quartermaster_core::domain::accounting::acceptance::ReopenLosses;
use quartermaster_core::domain::accounting::settlement::SettleUsage;
use quartermaster_core::domain::cluster::backup::BackupEvent;
use quartermaster_core::domain::cluster::node::NodeChange;
use quartermaster_core::domain::event::{DayTotals, DayUse, Event, ReportCounted};
use quartermaster_core::domain::license::{License, Term};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::{PoolUid, Quota};
use quartermaster_core::domain::slave::{Row, pattern};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::backlog::LateUsageReported;
use quartermaster_presentation::convert::{self, name_list};
use quartermaster_presentation::refusal_messages;
use quartermaster_signing::format_name;

use super::{gate, job, oidc, seat, source};
use crate::native::schema;
use crate::native::schema::{Event as ApiEvent, EventTerm};
use crate::native::views::account::token_kind;
use crate::native::views::accounting::usage_adjustment;
use crate::native::views::cluster::{backup, settings};
use crate::native::views::license::algorithm;
use crate::native::views::pool::pool_name;
use crate::native::views::usage::report_status;

/// Converts an event, taking the names of pools from `state`.
#[expect(clippy::too_many_lines, reason = "one arm for each event, and no `_` arm")]
pub(super) fn event(event: Event, state: &State) -> ApiEvent {
    let texts = |names: Vec<Name>| names.into_iter().map(Into::into).collect();
    match event {
        Event::ClusterInitialized { cluster_id, name, settings: all, calendar, rules } => {
            ApiEvent::ClusterInitialized {
                cluster_id: cluster_id.into(),
                name: name.into(),
                settings: settings(&all),
                day: calendar.today.into(),
                rules: rules.number(),
            }
        }
        Event::SettingsChanged { settings: all } => ApiEvent::SettingsChanged { settings: settings(&all) },
        Event::RulesAdopted { rules } => ApiEvent::RulesAdopted { rules: rules.number() },
        Event::KeyTrusted { key } => ApiEvent::KeyTrusted {
            key: schema::EventKey { id: key.id.into(), algorithm: algorithm(key.algorithm), label: key.label.into() },
        },
        Event::KeyDistrusted { key } => ApiEvent::KeyDistrusted { key: key.into() },
        Event::LicenseInstalled { license } => ApiEvent::LicenseInstalled { license: self::license(&license) },
        Event::LicenseRemoved { license } => ApiEvent::LicenseRemoved { license: hex::encode(license) },
        Event::LicenseStarted { license } => ApiEvent::LicenseStarted { license: hex::encode(license) },
        Event::LicenseExpired { license } => ApiEvent::LicenseExpired { license: hex::encode(license) },
        Event::ExpiryAccepted { license, acceptance } => {
            ApiEvent::ExpiryAccepted { license: hex::encode(license), acceptance: convert::acceptance(&acceptance) }
        }
        Event::ShortagesRecorded { license, short } => {
            let short = short.iter().map(|[kind, name]| format!("{kind} {name}").trim_end().to_owned()).collect();
            ApiEvent::ShortagesRecorded { license: hex::encode(license), short }
        }
        Event::AcceptanceWithdrawn { license } => ApiEvent::AcceptanceWithdrawn { license: hex::encode(license) },
        Event::WarningsReset { stack, through } => {
            ApiEvent::WarningsReset { stack: stack.into(), through: through.into() }
        }
        Event::GroupActivated { group } => ApiEvent::GroupActivated { group: group.into() },
        Event::PoolCreated { uid, name, stack, quota, members: slaves, description, fixed } => ApiEvent::PoolCreated {
            pool: name.into(),
            number: uid,
            stack: stack.into(),
            quota_bytes: bytes(quota),
            slaves: slaves.written(),
            description: description.into(),
            fixed,
        },
        Event::PoolEdited { name, quota, members: slaves, description } => ApiEvent::PoolEdited {
            pool: name.into(),
            quota_bytes: bytes(quota),
            slaves: slaves.written(),
            description: description.into(),
        },
        Event::PoolOwnerSet { pool, owner } => {
            ApiEvent::PoolOwnerSet { pool: pool.into(), owner: owner.map(Into::into) }
        }
        Event::PoolDeleted { name } => ApiEvent::PoolDeleted { pool: name.into() },
        Event::ReportCounted(counted) => report(counted, state),
        Event::LateUsageReported(late) => late_usage(*late, state),
        Event::DayClosed(closed) => ApiEvent::DayClosed {
            day: closed.day.into(),
            totals: totals(&closed.totals, state),
            bulk_head: hex::encode(closed.bulk_head),
            next_day: closed.calendar.today.into(),
        },
        Event::DaySettled { day, totals: all } => ApiEvent::DaySettled { day: day.into(), totals: totals(&all, state) },
        Event::SlaveEdited { slave, label } => ApiEvent::SlaveEdited { slave: slave.into(), label: label.into() },
        Event::SlaveForgotten { slave } => ApiEvent::SlaveForgotten { slave: slave.into() },
        Event::UsageAdjusted(adjusted) => ApiEvent::UsageAdjusted { adjustment: usage_adjustment(&adjusted) },
        Event::UsageSettled(SettleUsage { days, pool }) => {
            ApiEvent::UsageSettled { from: days.from.into(), to: days.to.into(), pool: pool.map(Into::into) }
        }
        Event::UsageCorrected(corrected) => super::correction::event(*corrected, state),
        Event::EstimatesDropped(dropped) => super::correction::dropped(*dropped, state),
        Event::LossesAccepted(accepted) => ApiEvent::LossesAccepted {
            slave: accepted.slave.into(),
            from: accepted.days.from.into(),
            to: accepted.days.to.into(),
            reason: accepted.author.reason.into(),
        },
        Event::LossesReopened(ReopenLosses { slave, days }) => {
            ApiEvent::LossesReopened { slave: slave.into(), from: days.from.into(), to: days.to.into() }
        }
        Event::Gate(event) => gate::event(*event, state),
        Event::Notice(event) => super::notice::event(*event),
        Event::Source(event) => source::event(event),
        Event::RefusalsCounted(counted) => {
            let first = refusal_messages::refusal(&counted.refusal);
            ApiEvent::RefusalsCounted {
                user: counted.user.into(),
                command: counted.kind.name().into(),
                code: first.numbers.code().into(),
                message: first.message,
                count: counted.count,
            }
        }
        Event::UserPut { name, user } => ApiEvent::UserPut { user: name.into(), account: account(user) },
        Event::UserBound { name, source } => ApiEvent::UserBound { user: name.into(), source: source.map(Into::into) },
        Event::Oidc(event) => oidc::event(*event),
        Event::UserDeleted { name } => ApiEvent::UserDeleted { user: name.into() },
        Event::RolePut { name, rights, builtin } => ApiEvent::RolePut {
            role: name.into(),
            builtin,
            rights: rights.iter().map(|right| right.name().into()).collect(),
        },
        Event::RoleDeleted { name } => ApiEvent::RoleDeleted { role: name.into() },
        Event::TokenPut { token } => ApiEvent::TokenPut { token: self::token(token) },
        Event::TokensEnded { ids } => ApiEvent::TokensEnded { ids },
        Event::TokensUsed { ids } => ApiEvent::TokensUsed { ids },
        Event::LockedOut { user, address, until } => {
            ApiEvent::LockedOut { user: user.into(), address: address.into(), until: until.into() }
        }
        Event::LocksEnded { locks } => {
            let lock = |(user, address): (Name, Name)| schema::Lock { user: user.into(), address: address.into() };
            ApiEvent::LocksEnded { locks: locks.into_iter().map(lock).collect() }
        }
        Event::AdminReset { request } => ApiEvent::AdminReset { request: hex::encode(request) },
        Event::UserUnlocked { name } => ApiEvent::UserUnlocked { user: name.into() },
        Event::TicketCreated { ticket } => {
            ApiEvent::TicketCreated { node: ticket.node, expires: ticket.expires.into() }
        }
        Event::TicketsEnded { nodes } => ApiEvent::TicketsEnded { nodes },
        Event::NodeJoined { node, address } => {
            ApiEvent::NodeJoined { node, name: address.name.into(), peer: address.peer.into(), api: address.api.into() }
        }
        Event::StandbySet { node, is_standby } => ApiEvent::StandbySet { node, standby: is_standby },
        Event::NodeChangeRequested(request) => {
            let (change, peer, api) = match request.change {
                NodeChange::Promotion => ("promotion", None, None),
                NodeChange::Move { peer, api } => ("move", peer.map(Into::into), api.map(Into::into)),
                NodeChange::Removal => ("removal", None, None),
                NodeChange::Transfer => ("transfer", None, None),
            };
            ApiEvent::NodeChangeRequested {
                node: request.node,
                name: request.name.into(),
                change: change.into(),
                peer,
                api,
            }
        }
        Event::NodeRemoved { node } => ApiEvent::NodeRemoved { node },
        Event::GapClosed { slave, epoch, range } => {
            ApiEvent::GapClosed { slave: slave.into(), epoch: epoch.into(), first: range.first, last: range.last }
        }
        Event::EpochClosed { slave, epoch } => ApiEvent::EpochClosed { slave: slave.into(), epoch: epoch.into() },
        Event::CalendarChanged { calendar } => {
            ApiEvent::CalendarChanged { day: calendar.today.into(), ends: calendar.ends.into() }
        }
        Event::StateMarked => ApiEvent::StateMarked {},
        Event::Seat(event) => seat::event(event),
        Event::UserGroupPut { name, roles } => ApiEvent::UserGroupPut { group: name.into(), roles: name_list(&roles) },
        Event::UserGroupMembers { name, joined, left } => {
            ApiEvent::UserGroupMembers { group: name.into(), joined: texts(joined), left: texts(left) }
        }
        Event::UserGroupDeleted { name } => ApiEvent::UserGroupDeleted { group: name.into() },
        Event::Job(event) => job::event(event),
        Event::LicenseRevoked { license, series } => ApiEvent::LicenseRevoked {
            license: hex::encode(license),
            series: series
                .map(|(format, issue)| schema::Series { format: format_name(format).into(), issue: issue.into() }),
        },
        Event::PolicySet { policy, choice } => {
            ApiEvent::PolicySet { policy: policy.name().into(), choice: choice.name().into() }
        }
        Event::TimeSet { to, calendar, wrong: _ } => {
            ApiEvent::TimeSet { to: to.into(), day: calendar.today.into(), ends: calendar.ends.into() }
        }
        Event::Backup(BackupEvent::Scheduled { every_ms, keep }) => ApiEvent::BackupsScheduled { every_ms, keep },
        Event::Backup(BackupEvent::Began { node }) => ApiEvent::BackupBegan { node },
        Event::Backup(BackupEvent::Ended(ended)) => ApiEvent::BackupEnded { backup: backup(&ended) },
        Event::ClusterRestored(restored) => ApiEvent::ClusterRestored {
            from: restored.from.into(),
            seq: restored.seq,
            cluster_id: restored.cluster_id.into(),
            node: restored.node,
            name: restored.address.name.into(),
            peer: restored.address.peer.into(),
            api: restored.address.api.into(),
            tokens_ended: restored.end_tokens,
        },
    }
}

const fn bytes(quota: Quota) -> Option<u64> {
    match quota {
        Quota::Max => None,
        Quota::Bytes(bytes) => Some(bytes),
    }
}

fn license(license: &License) -> schema::EventLicense {
    schema::EventLicense {
        id: hex::encode(license.id),
        format: format_name(license.format).into(),
        key: license.key.clone().map(Into::into),
        label: license.label.to_string(),
        owner: license.owner.to_string(),
        kind: license.kind.to_string(),
        issue: license.issue.to_string(),
        created: license.created.into(),
        starts: license.starts.into(),
        expires: license.expires.unless_never(),
        terms: license.terms.iter().cloned().map(term).collect(),
    }
}

fn term(term: Term) -> EventTerm {
    match term {
        Term::Accounts(grant) => EventTerm::Accounts {
            accounts: grant.seats,
            soft_accounts: grant.soft_seats,
            hard_expiration: grant.hard_expiration,
            hard_delete: grant.hard_delete,
        },
        Term::SeatLimits(limits) => {
            EventTerm::Limits { limits_of: limits.seat_type.into(), users: limits.users, legal_holds: limits.holds }
        }
        Term::Seats(grant) => EventTerm::Seats {
            seats: grant.seat_type.into(),
            count: grant.count,
            workers: grant.workers,
            can_choose_workers: grant.can_choose_workers,
        },
        Term::Meter(meter) => EventTerm::Volume {
            group: meter.group.into(),
            stack: meter.stack.into(),
            quota_bytes: meter.quota_bytes,
            max_violations: meter.max_violations,
            window_days: meter.window_days,
        },
        Term::Level(level) => EventTerm::Level { level: level.level.into(), limit: level.limit },
        Term::Features(features) => EventTerm::Features { features: name_list(&features) },
        Term::Cluster(cluster) => EventTerm::Cluster { cluster: cluster.into() },
        Term::Issue(issue) => EventTerm::Issue { series: issue.series.into(), number: issue.number },
        Term::Program(terms) => EventTerm::Program { sites: terms.sites.iter().map(hex::encode).collect() },
    }
}

fn account(user: User) -> schema::EventAccount {
    schema::EventAccount {
        roles: name_list(&user.roles),
        disabled: user.disabled,
        slave: user.slave.as_deref().map(pattern::written),
        password_version: user.password_version,
    }
}

fn token(token: Token) -> schema::EventToken {
    schema::EventToken {
        expires: token.end().unless_never(),
        id: token.id,
        version: token.version,
        user: token.user.into(),
        kind: token_kind(token.kind),
        label: token.label.into(),
        restricted: token.kind.is_restricted(),
        renews_for_ms: token.kind.renews_for_ms(),
    }
}

fn row(row: Row) -> schema::EventRow {
    schema::EventRow {
        bytes: row.bytes,
        sourcetype: row.sourcetype.into(),
        host: row.host.into(),
        source: row.source.into(),
        index: row.index.into(),
    }
}

fn late_usage(late: LateUsageReported, state: &State) -> ApiEvent {
    let (status, reason, _) = report_status(&late.report.status);
    ApiEvent::LateUsageReported {
        slave: late.report.slave.into(),
        sequence: late.report.sequence,
        epoch: late.report.epoch.into(),
        status: status.into(),
        reason: reason.map(Into::into),
        day: late.day.into(),
        pool: late.pool.and_then(|uid| pool_name(state, uid)).map(ToString::to_string),
        bytes: late.bytes,
        rows: late.report.rows.into_iter().map(row).collect(),
    }
}

fn report(counted: ReportCounted, state: &State) -> ApiEvent {
    let (status, reason, day) = report_status(&counted.status);
    ApiEvent::ReportJudged {
        slave: counted.slave.into(),
        sequence: counted.sequence,
        epoch: counted.epoch.into(),
        report_id: counted.report_id.into(),
        status: status.into(),
        reason: reason.map(Into::into),
        day: day.map(Into::into),
        pool: counted.pool.and_then(|uid| pool_name(state, uid)).map(ToString::to_string),
        stack: counted.stack.into(),
        bytes: counted.bytes,
        rows: counted.rows.into_iter().map(row).collect(),
        levels: counted.levels.into_iter().map(|level| (level.name.into(), level.value)).collect(),
    }
}

fn totals(totals: &DayTotals, state: &State) -> schema::DayTotals {
    let convert = |&DayUse { used_bytes, quota_bytes }| schema::DayUse { used_bytes, quota_bytes };
    let name = |uid: PoolUid| pool_name(state, uid).map_or_else(|| format!("#{uid}"), ToString::to_string);
    schema::DayTotals {
        bytes: totals.bytes,
        unpooled_bytes: totals.unpooled_bytes,
        reports: totals.reports,
        pools: totals.pools.iter().map(|(uid, used)| (name(*uid), convert(used))).collect(),
        stacks: totals.stacks.iter().map(|(stack, used)| (stack.to_string(), convert(used))).collect(),
    }
}
