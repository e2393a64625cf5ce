//! Conversions between domain types and their API forms, which the command line needs for its offline checks.

use quartermaster_core::domain::account::oidc::{GroupLink, TrustRule};
use quartermaster_core::domain::cluster::backup::ChangeSchedule;
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::license::acceptance::{Acceptance, Remainder};
use quartermaster_core::domain::license::{License, Term};
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::seat::rules::{Principal, SeatRules};
use quartermaster_signing::format_name;
use quartermaster_types::api as schema;

/// Converts a group link from its API form.
#[must_use]
pub fn group_link(link: &schema::GroupLink) -> GroupLink {
    GroupLink { provider: Name::from(&link.provider), group: Name::from(&link.group) }
}

/// Converts a trust rule from its API form.
#[must_use]
pub fn trust_rule(rule: &schema::TrustRule) -> TrustRule {
    let claims = rule.claims.iter().map(|(name, value)| (Name::from(name), Name::from(value))).collect();
    TrustRule { provider: Name::from(&rule.provider), claims }
}

/// Converts a request to the arguments of its command.
#[must_use]
pub fn domain_changes(request: &schema::SettingsChanges) -> (ChangeSettings, ChangeSchedule) {
    let schedule = ChangeSchedule { every_ms: request.backup_every_ms, keep: request.backup_keep };
    let settings = ChangeSettings {
        zone: request.zone.as_deref().map(Into::into),
        retention_days: request.retention_days,
        retention_bytes: request.retention_bytes,
        report_interval_ms: request.report_interval_ms,
        silent_after_ms: request.silent_after_ms,
        squash_threshold: request.squash_threshold,
        lockout_failures: request.lockout_failures,
        lockout_ms: request.lockout_ms,
        session_ms: request.session_ms,
    };
    (settings, schedule)
}

/// Converts a license to its API form, without the fields that only an installed license has.
#[must_use]
pub fn license(license: &License, state: schema::LicenseState) -> schema::License {
    schema::License {
        id: hex::encode(license.id),
        format: format_name(license.format).into(),
        state,
        label: license.label.to_string(),
        owner: license.owner.to_string(),
        kind: license.kind.to_string(),
        issue: license.issue.to_string(),
        created: license.created.into(),
        starts: license.starts.into(),
        expires: license.expires.unless_never(),
        terms: license.terms.iter().map(term).collect(),
        ..schema::License::default()
    }
}

/// Converts an acceptance to its API form.
pub fn acceptance(acceptance: &Acceptance) -> schema::Acceptance {
    let remainder = |Remainder { kind, name, amount }: &Remainder| schema::Remainder {
        kind: kind.to_string(),
        name: name.to_string(),
        amount: Some(*amount).filter(|amount| *amount != u64::MAX),
    };
    schema::Acceptance {
        user: acceptance.user.to_string(),
        at: acceptance.at.into(),
        expires: acceptance.expires.into(),
        remaining: acceptance.remaining.iter().map(remainder).collect(),
    }
}

/// Converts a license term to its API form.
pub fn term(term: &Term) -> schema::Term {
    match term {
        Term::Meter(meter) => schema::Term::Volume {
            group: meter.group.to_string(),
            stack: meter.stack.to_string(),
            quota_bytes: meter.quota_bytes,
            max_violations: meter.max_violations,
            window_days: meter.window_days,
            features: name_list(&meter.features),
            sourcetypes: name_list(&meter.sourcetypes),
        },
        Term::Accounts(grant) => schema::Term::Accounts {
            accounts: grant.seats,
            soft_accounts: grant.soft_seats,
            hard_expiration: grant.hard_expiration,
            hard_delete: grant.hard_delete,
            notice: grant.notice.to_string(),
            notice_on_expire: grant.notice_on_expire.to_string(),
        },
        Term::SeatLimits(limits) => schema::Term::Limits {
            limits_of: limits.seat_type.to_string(),
            users: limits.users,
            legal_holds: limits.holds,
        },
        Term::Seats(grant) => schema::Term::Seats {
            seats: grant.seat_type.to_string(),
            description: grant.description.to_string(),
            count: grant.count,
            workers: grant.workers,
            can_choose_workers: grant.can_choose_workers,
            audited: grant.audited,
            audit_threshold_bytes: grant.audit_threshold_bytes,
        },
        Term::Level(level) => schema::Term::Level { level: level.level.to_string(), limit: level.limit },
        Term::Features(features) => schema::Term::Features { features: name_list(features) },
        Term::Cluster(cluster) => schema::Term::Cluster { cluster: cluster.to_string() },
        Term::Issue(issue) => schema::Term::Issue { series: issue.series.to_string(), number: issue.number },
        Term::Program(terms) => schema::Term::Program {
            sites: terms.sites.iter().map(hex::encode).collect(),
            releases_until: terms.releases_until.unless_never(),
            grace_ms: terms.grace_ms,
            borrow_ms: terms.borrow_ms,
        },
    }
}

/// Converts a seat type's rules to their API form, without the order, which is stored separately.
pub fn seat_rules(rules: &SeatRules) -> schema::SeatRules {
    let names = |names: &Set<Principal>| names.iter().map(ToString::to_string).collect();
    schema::SeatRules {
        allow: rules.allow.as_ref().map(names),
        deny: names(&rules.deny),
        per_user: rules.per_user,
        per_address: rules.per_address,
        priorities: rules.priorities.iter().map(|(principal, priority)| (principal.to_string(), *priority)).collect(),
        lease_ms: rules.lease_ms,
        place_ms: rules.place_ms,
        borrow_seats: rules.borrow_seats,
        borrow_ms: rules.borrow_ms,
        order: None,
    }
}

/// Converts a set of names to a list.
pub fn name_list(names: &Set<Name>) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}
