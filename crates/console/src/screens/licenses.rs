//! The Licenses screen and the page of a single license, with license groups and issuer keys.
//!
//! A license *lapses* if it expires without a renewal.

use std::collections::BTreeSet;

use quartermaster_core::projection::status::messages::Category;
use quartermaster_presentation::fields::{name, names};
use quartermaster_presentation::vendors;
use quartermaster_types::api::{self as api, Group, Key, License, LicenseState, Message, Term, Topic};
use quartermaster_types::quantity;
use serde_json::{Value, json};

use super::{license_use, own_items};
use crate::api::Result;
use crate::forms::ActionId;
use crate::list::{Filter, List, SEARCH};
use crate::url::Url;
use crate::view::{Block, Cell, Page, Section, Table, Tone, grouped, joined, quota_text, words};
use crate::visit::Visit;

/// Maximum number of licenses or messages that are read, which is one page of the API.
const MAX_ITEMS: usize = 10_000;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let groups: api::Page<Group> = visit.api.get(Url::api("groups")).await?;
    let active_group = groups.items.iter().find(|group| group.active).map(|group| &group.name);
    let lapses = lapses(visit).await?;
    let has_other_groups = groups.items.iter().any(|group| !group.active && vendors::is_group_used(group));
    let shows_groups = has_other_groups || vendors::is_used("splunk", &installed(visit).await?);

    let licenses = List {
        title: "Installed",
        name: "licenses",
        filters: &[SEARCH, Filter::Choice("state", "State", LicenseState::WORDS)],
        heads: &["License", "State", "Grants", "Expires", "Format"],
        empty: "No licenses yet. Usage is counted, but there is no quota.",
        sorted_by: "Expires",
        ..List::default()
    };
    let row = |license: &License| list_row(visit, license, active_group, lapses.contains(&license.id));
    // `unused` is only set on the cluster's initial built-in license.
    let is_hidden = |license: &License| license.unused;
    let licenses = licenses.section_without(visit, is_hidden, row);

    Ok(Page::new("licenses", "Licenses")
        .links(visit.actions(&[ActionId::IssueLicense], ""))
        .actions(visit.actions(&[ActionId::InstallLicense], ""))
        .section(licenses.await)
        .section(shows_groups.then(|| group_section(visit, &groups.items).half()))
        .section(keys(visit).await.half()))
}

fn list_row(visit: &Visit, license: &License, active_group: Option<&String>, is_lapsing: bool) -> Vec<Cell> {
    let is_in_inactive_group = |term: &Term| matches!(term, Term::Volume { group, .. } if Some(group) != active_group);
    let has_inactive_volume = license.state == LicenseState::Valid && license.terms.iter().any(is_in_inactive_group);
    let state = if has_inactive_volume && !is_lapsing {
        Cell::badge(Tone::Info, "valid").note("Its group is not active")
    } else {
        installed_state(visit, license, is_lapsing)
    };

    let accepted = license.acceptance.as_ref().map(|acceptance| format!("Expiry accepted by {}", acceptance.user));
    vec![
        link(visit, &license.display_name(), &license.id).note(&license.owner),
        accepted.into_iter().fold(state, Cell::further_note),
        entitlements(visit, license),
        visit.clock.end(license.expires),
        Cell::text(words(&license.format)),
    ]
}

pub(crate) async fn installed(visit: &Visit) -> Result<Vec<License>> {
    Ok(visit.api.get::<api::Page<License>>(Url::api("licenses").with("limit", MAX_ITEMS)).await?.items)
}

/// Returns the ids of the licenses that expire soon, or have expired, without a renewal.
async fn lapses(visit: &Visit) -> Result<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    for category in [Category::LicenseExpiring, Category::LicenseExpired] {
        let url = Url::api("messages").with("category", category.name()).with("plain", true);
        let messages: api::Page<Message> = visit.api.get(url.with("limit", MAX_ITEMS)).await?;
        ids.extend(messages.items.into_iter().filter_map(|message| message.license));
    }
    Ok(ids)
}

/// Shows an installed license's state. An expiry is highlighted only if the license lapses without a renewal.
fn installed_state(visit: &Visit, license: &License, is_lapsing: bool) -> Cell {
    let state = match (license.state, is_lapsing) {
        (LicenseState::Valid, true) => Cell::badge(Tone::Warning, "expires soon"),
        (LicenseState::Expired, false) => Cell::badge(Tone::Info, "expired"),
        _ => state(visit, license),
    };
    let link = |state: Cell, id: &String| {
        state.note("Another license is in force").link(visit.page("license").with("name", id))
    };
    license.superseded_by.iter().fold(state, link)
}

/// Lists the license groups. Splunk's predefined groups always exist, so those without a license are collapsed.
fn group_section(visit: &Visit, groups: &[Group]) -> Section {
    let (used, unused): (Vec<&Group>, Vec<&Group>) = groups.iter().partition(|group| vendors::is_group_used(group));
    let activate = |group: &Group| Cell::links(visit.actions(&[ActionId::ActivateGroup], &group.name));

    let used = used.into_iter().map(|group| {
        let state = if group.active { Cell::badge(Tone::Good, "active") } else { Cell::badge(Tone::Info, "inactive") };
        let actions = if group.active { Cell::links(Vec::new()) } else { activate(group) };
        vec![Cell::text(&group.name), Cell::names(&group.stacks), state, actions]
    });
    let unused = (!unused.is_empty()).then(|| {
        let rows = unused.iter().map(|&group| vec![Cell::text(&group.name), activate(group)]);
        let summary = format!("{} without a license", quantity::counted(unused.len() as u64, "group"));
        Block::Collapsed(summary, Table::new(&["Group", "Actions"], rows))
    });

    let used = Table::new(&["Group", "Stacks", "State", "Actions"], used).or("No group has a license.");
    Section::new("Groups").block(used).blocks(unused)
}

async fn keys(visit: &Visit) -> Section {
    let list = List {
        title: "Issuer keys",
        name: "keys",
        heads: &["Key", "State", "Actions"],
        empty: "No key is trusted yet. A file that was signed for you needs its issuer's public key.",
        ..List::default()
    };

    let section = list.section(visit, |key: &Key| {
        let (state, actions) = match key.distrusted_since {
            None => (Cell::badge(Tone::Good, "trusted"), visit.actions(&[ActionId::DistrustKey], &key.id)),
            Some(_) => (Cell::badge(Tone::Bad, "distrusted"), Vec::new()),
        };
        vec![Cell::text(&key.label).note(&key.id), state, Cell::links(actions)]
    });
    section.await.links(visit.actions(&[ActionId::TrustKey], ""))
}

pub(super) async fn license(visit: &Visit) -> Result<Page> {
    let license: License = visit.api.get(Url::api("licenses").join(visit.name()?)).await?;
    let id = &license.id;
    let fields = json!(license);
    let field = |name: &str, value: &Value| (words(name), Cell::field(&visit.clock, name, value));
    // The API's `issue` field is an id that a license shares with its reissued versions, so it is labeled "Series id".
    let origin = names!(License: format kind issue key created installed id)
        .map(|name| field(if name == name!(License.issue) { "series_id" } else { name }, &fields[name]));

    let is_lapsing = lapses(visit).await?.contains(id);
    let state = installed_state(visit, &license, is_lapsing);
    let mut actions = vec![
        ActionId::RenewLicense,
        ActionId::ReplaceLicense,
        ActionId::LicenseText,
        ActionId::RemoveLicense,
        ActionId::RevokeLicense,
    ];
    if license.key.is_none() {
        // A built-in license has no document.
        actions.retain(|id| ![ActionId::LicenseText, ActionId::RevokeLicense].contains(id));
    }
    if is_lapsing || license.acceptance.is_some() || (license.expires.is_some() && license.superseded_by.is_none()) {
        actions.insert(
            2,
            if license.acceptance.is_some() { ActionId::WithdrawAcceptance } else { ActionId::AcceptExpiry },
        );
    }

    let mut page = Page::new("licenses", &license.display_name())
        .links(visit.history(id))
        .actions(visit.actions(&actions, id))
        .section(own_items::of(visit, Topic::License, &[id]).await)
        .section(Section::new("License").half().block(facts_with(visit, &license, state)))
        .section(Section::new("Origin").half().block(Block::facts(origin)))
        .section(license_use::of_license(visit, id).await);

    let hides_features = vendors::hides_features(&license.format, &license.terms);
    for term in &license.terms {
        let Some(title) = term_title(term) else { continue };
        let term = json!(term);
        let shown = term.as_object().into_iter().flatten().filter(|(name, _)| !hides_features || *name != "features");
        let facts = Block::facts(shown.map(|(name, value)| field(name, value)));
        page = page.section(Section::new(&title).half().block(facts));
    }
    Ok(page)
}

/// Returns the title of a term's section, or `None` if the rest of the page says everything about the term.
fn term_title(term: &Term) -> Option<String> {
    Some(match term {
        Term::Level { .. } | Term::Features { .. } => return None,
        Term::Volume { stack, .. } => format!("Volume for {stack}"),
        Term::Seats { seats, .. } => format!("Seats of {seats}"),
        Term::Limits { limits_of, .. } => format!("Limits of {limits_of}"),
        Term::Accounts { .. } => "Accounts of this cluster".to_owned(),
        Term::Issue { .. } => "Revision".to_owned(),
        _ => "Conditions".to_owned(),
    })
}

pub(crate) fn facts(visit: &Visit, license: &License) -> Block {
    facts_with(visit, license, state(visit, license))
}

fn facts_with(visit: &Visit, license: &License, state: Cell) -> Block {
    let accepted = license.acceptance.as_ref().map(|acceptance| ("Expiry accepted by", Cell::text(&acceptance.user)));
    let facts = [
        ("Label", Cell::text(&license.label)),
        ("Owner", Cell::text(&license.owner)),
        ("State", state),
        ("Grants", entitlements(visit, license)),
        ("Starts", visit.clock.time(license.starts)),
        ("Expires", visit.clock.end(license.expires)),
    ];
    Block::facts(facts.into_iter().chain(accepted))
}

pub(super) fn link(visit: &Visit, text: &str, id: &str) -> Cell {
    Cell::text(text).link(visit.page("license").with("name", id))
}

/// Shows whether a license is valid, and if not, why.
fn state(visit: &Visit, license: &License) -> Cell {
    let start = format!("Starts {}", visit.clock.minute(license.starts));
    let (tone, reason) = match license.state {
        LicenseState::Valid => (Tone::Good, ""),
        LicenseState::Expired => (Tone::Bad, "No longer valid"),
        LicenseState::Untrusted => (Tone::Bad, "Signing key is not trusted"),
        LicenseState::NotYetValid => (Tone::Info, &*start),
        LicenseState::Superseded => (Tone::Info, ""),
        LicenseState::Other => (Tone::Warning, ""),
    };
    Cell::badge(tone, license.state.as_str()).note(reason)
}

pub(crate) fn entitlements(visit: &Visit, license: &License) -> Cell {
    let has_limit = license.terms.iter().any(|term| matches!(term, Term::Level { limit: Some(_), .. }));
    let describe = |term: &Term| match term {
        Term::Volume { quota_bytes, stack, .. } => Some(format!("{} a day in {stack}", quota_text(*quota_bytes))),
        Term::Seats { count: 1, seats, .. } => Some(format!("1 seat of {seats}")),
        Term::Seats { count, seats, .. } => Some(format!("{} seats of {seats}", grouped(*count))),
        Term::Accounts { accounts, soft_accounts: 0, .. } => Some(quantity::of_accounts(*accounts)),
        Term::Accounts { accounts, soft_accounts, .. } => {
            let total = accounts.saturating_add(*soft_accounts);
            Some(format!("{}, or {total} with its soft seats", quantity::of_accounts(*accounts)))
        }
        Term::Level { level, limit: Some(limit) } => Some(quantity::of_level(*limit, &level.replace('_', " "))),
        Term::Level { level, limit: None } if !has_limit => Some(format!("unlimited {}", level.replace('_', " "))),
        Term::Features { features } if !features.is_empty() => Some(joined(features)),
        Term::Program { releases_until: Some(until), .. } => {
            Some(format!("releases until {}", visit.clock.minute(*until)))
        }
        _ => None,
    };
    Cell::text(license.terms.iter().filter_map(describe).collect::<Vec<_>>().join("; "))
}
