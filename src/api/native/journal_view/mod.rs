//! Records and events, as the journal API shows them: everything but secrets. A license's text is shown as its hash;
//! passwords and tokens are not shown. There is no `_` arm.

#![deny(clippy::wildcard_enum_match_arm)]

pub(super) mod job;
pub(super) mod seat;

use serde_json::{Value, json};

use super::schema::{self, JournalRecord};
use crate::api::refusal_messages;
use crate::domain::account::user::{Credential, Token, TokenKind, User};
use crate::domain::cluster::backup::BackupEvent;
use crate::domain::cluster::settings::Settings;
use crate::domain::command::Class;
use crate::domain::event::{DayTotals, Event, ReportCounted};
use crate::domain::license::issuer_key::{Algorithm, TrustedKey};
use crate::domain::license::{License, Term};
use crate::domain::name::{Name, Set, hex};
use crate::domain::origin::{Origin, RefusedRequest};
use crate::domain::pool::{Members, PoolUid, Quota};
use crate::domain::record::{Outcome, Record, Stored};
use crate::domain::slave::{ReportRefusal, ReportStatus};
use crate::domain::state::State;
use crate::signing::format_name;

/// One record, as it was stored and decoded. The names of pools are taken from `state`.
pub fn record(stored: &Stored, record: &Record, state: &State) -> JournalRecord {
    let (events, refused, repeats) = match &record.outcome {
        Outcome::Done(_) | Outcome::Counted(_) => {
            let facts = record.outcome.events();
            (facts.iter().map(|event| self::event(event, state)).collect(), None, None)
        }
        Outcome::Refused(refusal) => {
            let description = refusal_messages::refusal(refusal);
            let refusal = json!({
                "code": description.code, "message": description.message, "numbers": description.numbers,
            });
            (Vec::new(), Some(refusal), None)
        }
        Outcome::Repeated { seq } => (Vec::new(), None, Some(*seq)),
    };
    let (credential, token_id) = credential(record);
    JournalRecord {
        seq: record.seq,
        time: record.at.to_string(),
        actor: record.actor.user.to_string(),
        credential,
        token_id,
        command: record.kind.name(),
        outcome: outcome(&record.outcome),
        events,
        refusal: refused,
        repeats,
        class: match stored.class {
            Class::Audit => "audit",
            Class::Bulk => "bulk",
        },
        origin: record.details.as_ref().map(|details| origin(&details.origin)),
        asked: record.details.as_ref().and_then(|details| details.refused_request.as_ref()).map(asked),
        digest: hex(&stored.digest),
        explanation: None,
    }
}

/// The name of an outcome.
pub(super) const fn outcome(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Done(_) | Outcome::Counted(_) => "done",
        Outcome::Refused(_) => "refused",
        Outcome::Repeated { .. } => "repeated",
    }
}

fn origin(origin: &Origin) -> schema::Origin {
    let Origin { request, address, client, reason } = origin;
    schema::Origin {
        request_id: request.to_string(),
        address: address.to_string(),
        client: client.to_string(),
        reason: reason.to_string(),
    }
}

fn asked(asked: &RefusedRequest) -> schema::Asked {
    let numbers = asked.numbers.iter().map(|(name, number)| (name.to_string(), *number)).collect();
    schema::Asked { object: asked.object.to_string(), numbers }
}

fn credential(record: &Record) -> (&'static str, Option<u64>) {
    match record.actor.credential {
        Credential::System => ("system", None),
        Credential::Password { .. } => ("password", None),
        Credential::Token { id, .. } => ("token", Some(id)),
    }
}

#[expect(clippy::too_many_lines, reason = "one arm for each event, and no `_` arm")]
fn event(event: &Event, state: &State) -> Value {
    match event {
        Event::ClusterInitialized { cluster_id, name, settings, calendar, rules } => json!({
            "event": "cluster_initialized", "cluster_id": cluster_id, "name": name,
            "settings": self::settings(settings), "day": calendar.today.to_string(), "rules": rules,
        }),
        Event::SettingsChanged { settings } => {
            json!({"event": "settings_changed", "settings": self::settings(settings)})
        }
        Event::RulesAdopted { rules } => json!({"event": "rules_adopted", "rules": rules}),
        Event::KeyTrusted { key } => json!({"event": "key_trusted", "key": self::key(key)}),
        Event::KeyDistrusted { key } => json!({"event": "key_distrusted", "key": key}),
        Event::LicenseInstalled { license } => json!({"event": "license_installed", "license": self::license(license)}),
        Event::LicenseRemoved { license } => json!({"event": "license_removed", "license": hex(license)}),
        Event::LicenseStarted { license } => json!({"event": "license_started", "license": hex(license)}),
        Event::LicenseExpired { license } => json!({"event": "license_expired", "license": hex(license)}),
        Event::WarningsReset { stack, through } => {
            json!({"event": "warnings_reset", "stack": stack, "through": through.to_string()})
        }
        Event::GroupActivated { group } => json!({"event": "group_activated", "group": group}),
        Event::PoolCreated { uid, name, stack, quota, members, description, fixed } => json!({
            "event": "pool_created", "pool": name, "number": uid, "stack": stack, "quota_bytes": self::quota(*quota),
            "slaves": self::members(members), "description": description, "fixed": fixed,
        }),
        Event::PoolEdited { name, quota, members, description } => json!({
            "event": "pool_edited", "pool": name, "quota_bytes": self::quota(*quota), "slaves": self::members(members),
            "description": description,
        }),
        Event::PoolDeleted { name } => json!({"event": "pool_deleted", "pool": name}),
        Event::ReportCounted(counted) => report(counted, state),
        Event::DayClosed(closed) => json!({
            "event": "day_closed", "day": closed.day.to_string(), "totals": totals(&closed.totals, state),
            "bulk_head": hex(&closed.bulk_head), "next_day": closed.calendar.today.to_string(),
        }),
        Event::DaySettled { day, totals } => {
            json!({"event": "day_settled", "day": day.to_string(), "totals": self::totals(totals, state)})
        }
        Event::SlaveEdited { slave, label } => json!({"event": "slave_edited", "slave": slave, "label": label}),
        Event::SlaveForgotten { slave } => json!({"event": "slave_forgotten", "slave": slave}),
        Event::UserPut { name, user } => json!({"event": "user_put", "user": name, "account": account(user)}),
        Event::UserDeleted { name } => json!({"event": "user_deleted", "user": name}),
        Event::RolePut { name, rights, builtin } => json!({
            "event": "role_put", "role": name, "builtin": builtin,
            "rights": rights.iter().map(|right| right.name()).collect::<Vec<_>>(),
        }),
        Event::RoleDeleted { name } => json!({"event": "role_deleted", "role": name}),
        Event::TokenPut { token } => json!({"event": "token_put", "token": self::token(token)}),
        Event::TokensEnded { ids } => json!({"event": "tokens_ended", "ids": ids}),
        Event::LockedOut { user, address, until } => {
            json!({"event": "locked_out", "user": user, "address": address, "until": until.to_string()})
        }
        Event::LocksEnded { locks } => {
            let locks: Vec<Value> =
                locks.iter().map(|(user, address)| json!({"user": user, "address": address})).collect();
            json!({"event": "locks_ended", "locks": locks})
        }
        Event::AdminReset { request } => json!({"event": "admin_reset", "request": hex(request)}),
        Event::UserUnlocked { name } => json!({"event": "user_unlocked", "user": name}),
        Event::TicketCreated { ticket } => {
            json!({"event": "ticket_created", "node": ticket.node, "expires": ticket.expires.to_string()})
        }
        Event::TicketsEnded { nodes } => json!({"event": "tickets_ended", "nodes": nodes}),
        Event::NodeJoined { node, address } => json!({
            "event": "node_joined", "node": node, "name": address.name, "peer": address.peer, "api": address.api,
        }),
        Event::NodeRemoved { node } => json!({"event": "node_removed", "node": node}),
        Event::GapClosed { slave, epoch, range } => json!({
            "event": "gap_closed", "slave": slave, "epoch": epoch, "first": range.first, "last": range.last,
        }),
        Event::EpochClosed { slave, epoch } => json!({"event": "epoch_closed", "slave": slave, "epoch": epoch}),
        Event::CalendarChanged { calendar } => json!({
            "event": "calendar_changed", "day": calendar.today.to_string(), "ends": calendar.ends.to_string(),
        }),
        Event::StateMarked => json!({"event": "state_marked"}),
        Event::Seat(event) => seat::event(event),
        Event::UserGroupPut { name, roles } => {
            json!({"event": "user_group_put", "group": name, "roles": name_list(roles)})
        }
        Event::UserGroupMembers { name, joined, left } => {
            json!({"event": "user_group_members", "group": name, "joined": joined, "left": left})
        }
        Event::UserGroupDeleted { name } => json!({"event": "user_group_deleted", "group": name}),
        Event::Job(event) => job::event(event),
        Event::LicenseRevoked { license, series } => json!({
            "event": "license_revoked", "license": hex(license),
            "series": series.as_ref().map(|(format, issue)| json!({"format": format_name(*format), "issue": issue})),
        }),
        Event::PolicySet { policy, choice } => {
            json!({"event": "policy_set", "policy": policy.name(), "choice": choice.name()})
        }
        Event::TimeSet { to, calendar, wrong: _ } => json!({
            "event": "time_set", "to": to.to_string(), "day": calendar.today.to_string(),
            "ends": calendar.ends.to_string(),
        }),
        Event::Backup(event) => backup(event),
        Event::ClusterRestored(restored) => json!({
            "event": "cluster_restored", "from": restored.from, "seq": restored.seq, "cluster_id": restored.cluster_id,
            "node": restored.node, "name": restored.address.name, "peer": restored.address.peer,
            "api": restored.address.api, "tokens_ended": restored.end_tokens,
        }),
    }
}

fn backup(event: &BackupEvent) -> Value {
    match event {
        BackupEvent::Scheduled { every_ms, keep } => {
            json!({"event": "backups_scheduled", "every_ms": every_ms, "keep": keep})
        }
        BackupEvent::Began { node } => json!({"event": "backup_began", "node": node}),
        BackupEvent::Ended(backup) => json!({"event": "backup_ended", "backup": schema::Backup::from(&**backup)}),
    }
}

fn settings(settings: &Settings) -> Value {
    json!(super::handlers::settings::settings(settings))
}

fn quota(quota: Quota) -> Option<u64> {
    match quota {
        Quota::Max => None,
        Quota::Bytes(bytes) => Some(bytes),
    }
}

/// A pool's members as the API writes them: GUIDs, and `*` for all others.
pub(super) fn members(members: &Members) -> Vec<String> {
    let all = members.all.then(|| "*".to_owned());
    all.into_iter().chain(members.named.iter().map(ToString::to_string)).collect()
}

fn key(key: &TrustedKey) -> Value {
    json!({"id": key.id, "algorithm": algorithm(key.algorithm), "label": key.label})
}

/// An algorithm's name.
pub(super) const fn algorithm(algorithm: Algorithm) -> &'static str {
    match algorithm {
        Algorithm::Ed25519 => "ed25519",
        Algorithm::Rsa2048 => "rsa2048",
    }
}

fn license(license: &License) -> Value {
    let terms: Vec<Value> = license
        .terms
        .iter()
        .map(|term| match term {
            Term::Accounts(grant) => json!({
                "accounts": grant.seats, "soft_accounts": grant.soft_seats, "hard_expiration": grant.hard_expiration,
                "hard_delete": grant.hard_delete,
            }),
            Term::SeatLimits(limits) => json!({
                "limits_of": limits.product, "users": limits.users, "legal_holds": limits.holds,
            }),
            Term::Seats(grant) => json!({
                "seats": grant.product, "count": grant.count, "workers": grant.workers,
                "can_choose_workers": grant.can_choose_workers,
            }),
            Term::Meter(meter) => json!({
                "group": meter.group, "stack": meter.stack, "quota_bytes": meter.quota_bytes,
                "max_violations": meter.max_violations, "window_days": meter.window_days,
            }),
            Term::Level(level) => json!({"level": level.level, "limit": level.limit}),
            Term::Features(features) => json!({"features": name_list(features)}),
            Term::Cluster(cluster) => json!({"cluster": cluster}),
            Term::Issue(issue) => json!({"series": issue.series, "number": issue.number}),
        })
        .collect();
    json!({
        "id": hex(&license.id), "format": format_name(license.format), "key": license.key, "label": license.label,
        "owner": license.owner, "kind": license.kind, "issue": license.issue, "created": license.created.to_string(),
        "starts": license.starts.to_string(), "expires": license.expires.unless_never(), "terms": terms,
    })
}

fn account(user: &User) -> Value {
    json!({
        "roles": name_list(&user.roles), "disabled": user.disabled, "slave": user.slave,
        "password_version": user.password_version,
    })
}

/// A set of names as a list.
pub(super) fn name_list(names: &Set<crate::domain::name::Name>) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

fn token(token: &Token) -> Value {
    json!({
        "id": token.id, "version": token.version, "user": token.user, "kind": token_kind(token.kind),
        "label": token.label, "expires": token.expires.unless_never(),
    })
}

/// The name of a token's kind.
pub(super) const fn token_kind(kind: TokenKind) -> &'static str {
    match kind {
        TokenKind::Session => "session",
        TokenKind::Api => "api",
        TokenKind::Seat => "seat",
    }
}

fn report(counted: &ReportCounted, state: &State) -> Value {
    let (status, reason, day) = report_status(&counted.status);
    json!({
        "event": "report_judged", "slave": counted.slave, "sequence": counted.sequence, "epoch": counted.epoch,
        "report_id": counted.report_id, "status": status, "reason": reason, "day": day,
        "pool": counted.pool.and_then(|uid| pool_name(state, uid)), "stack": counted.stack, "bytes": counted.bytes,
        "rows": counted.rows.iter().map(|row| json!({
            "bytes": row.bytes, "sourcetype": row.sourcetype, "host": row.host, "source": row.source,
            "index": row.index,
        })).collect::<Vec<_>>(),
        "levels": counted.levels.iter().map(|level| (level.name.to_string(), json!(level.value)))
            .collect::<serde_json::Map<_, _>>(),
    })
}

/// A report's status, the reason for a refusal, and the day on which a late report was counted.
pub(super) fn report_status(status: &ReportStatus) -> (&'static str, Option<&'static str>, Option<String>) {
    match status {
        ReportStatus::Accepted => ("accepted", None, None),
        ReportStatus::Duplicate => ("duplicate", None, None),
        ReportStatus::Late(day) => ("late", None, Some(day.to_string())),
        ReportStatus::Refused(refusal) => ("refused", Some(reason(refusal)), None),
    }
}

/// Why a report was not counted.
pub(super) const fn reason(refusal: &ReportRefusal) -> &'static str {
    match refusal {
        ReportRefusal::TooOld => "too_old",
        ReportRefusal::GapClosed => "gap_closed",
        ReportRefusal::EpochClosed => "epoch_closed",
        ReportRefusal::TimeRequired => "time_required",
        ReportRefusal::Unidentified => "unidentified",
        ReportRefusal::Overflow => "overflow",
        ReportRefusal::NotYourSlave => "not_your_slave",
        ReportRefusal::TooManyReportIds => "too_many_report_ids",
        ReportRefusal::Malformed => "malformed",
    }
}

/// A pool's name, even if the pool was deleted.
pub(super) fn pool_name(state: &State, uid: PoolUid) -> Option<&Name> {
    state.pools.names.get(&uid).or_else(|| Some(&state.pools.histories.get(&uid)?.name))
}

fn totals(totals: &DayTotals, state: &State) -> Value {
    let pools: serde_json::Map<String, Value> = totals
        .pools
        .iter()
        .map(|(uid, used)| {
            let name = pool_name(state, *uid).map_or_else(|| format!("#{uid}"), |name| name.to_string());
            (name, json!({"used_bytes": used.used_bytes, "quota_bytes": used.quota_bytes}))
        })
        .collect();
    let stacks: serde_json::Map<String, Value> = totals
        .stacks
        .iter()
        .map(|(name, used)| (name.to_string(), json!({"used_bytes": used.used_bytes, "quota_bytes": used.quota_bytes})))
        .collect();
    json!({
        "bytes": totals.bytes, "unpooled_bytes": totals.unpooled_bytes, "reports": totals.reports, "pools": pools,
        "stacks": stacks,
    })
}
