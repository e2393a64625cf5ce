//! Converts trust rules, group links and their events to their API form.

use quartermaster_core::domain::account::oidc::{GroupLink, Identity, OidcEvent, TrustRule};

use crate::native::schema;
use crate::native::schema::Event;

pub(super) fn event(event: OidcEvent) -> Event {
    match event {
        OidcEvent::TrustSet { user, rules } => {
            Event::TrustSet { user: user.into(), rules: rules.iter().map(rule).collect() }
        }
        OidcEvent::LinksSet { group, links } => {
            Event::LinksSet { group: group.into(), links: links.iter().map(link).collect() }
        }
        OidcEvent::PersonSet { user, identity: who } => {
            Event::PersonSet { user: user.into(), identity: who.as_ref().map(identity) }
        }
        OidcEvent::SignedIn { user, identity: who } => Event::SignedIn { user: user.into(), identity: identity(&who) },
        OidcEvent::TrustMarked { user, rules } => {
            Event::TrustMarked { user: user.into(), rules: rules.iter().map(rule).collect() }
        }
        OidcEvent::Vouched { user, voucher } => Event::Vouched { user: user.into(), groups: voucher.groups.len() },
        OidcEvent::Banned { user, identity: who } => Event::Banned { user: user.into(), identity: identity(&who) },
        OidcEvent::PeopleMoved { from, provider, issuer } => {
            Event::PeopleMoved { from: from.into(), provider: provider.into(), issuer: issuer.into() }
        }
        OidcEvent::JobAdmitted { user, token, seat_types, .. } => Event::JobAdmitted {
            user: user.into(),
            token,
            seat_types: seat_types.into_iter().map(String::from).collect(),
        },
        OidcEvent::LoginLapsed { user, token, until } => {
            Event::LoginLapsed { user: user.into(), token, until: until.into() }
        }
    }
}

pub(in crate::native) fn rule(rule: &TrustRule) -> schema::TrustRule {
    let claims = rule.claims.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    schema::TrustRule { provider: rule.provider.to_string(), claims }
}

pub(in crate::native) fn link(link: &GroupLink) -> schema::GroupLink {
    schema::GroupLink { provider: link.provider.to_string(), group: link.group.to_string() }
}

pub(in crate::native) fn identity(identity: &Identity) -> schema::OidcIdentity {
    let Identity { provider, issuer, subject } = identity;
    schema::OidcIdentity { provider: provider.to_string(), issuer: issuer.to_string(), subject: subject.to_string() }
}
