//! Converts the events about OpenID Connect to their API form.

use quartermaster_core::domain::account::oidc::OidcEvent;

use crate::native::schema::Event;
use crate::native::views::account::{identity, link, rule};

pub(super) fn event(event: OidcEvent) -> Event {
    match event {
        OidcEvent::TrustSet { user, rules } => {
            Event::TrustSet { user: user.into(), rules: rules.iter().map(rule).collect() }
        }
        OidcEvent::LinksSet { group, links } => {
            Event::LinksSet { group: group.into(), links: links.iter().map(link).collect() }
        }
        OidcEvent::PersonSet { user, identity: person } => {
            Event::PersonSet { user: user.into(), identity: person.as_ref().map(identity) }
        }
        OidcEvent::SignedIn { user, identity: person } => {
            Event::SignedIn { user: user.into(), identity: identity(&person) }
        }
        OidcEvent::TrustMarked { user, rules } => {
            Event::TrustMarked { user: user.into(), rules: rules.iter().map(rule).collect() }
        }
        OidcEvent::Vouched { user, voucher } => Event::Vouched { user: user.into(), groups: voucher.groups.len() },
        OidcEvent::Banned { user, identity: person } => {
            Event::Banned { user: user.into(), identity: identity(&person) }
        }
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
