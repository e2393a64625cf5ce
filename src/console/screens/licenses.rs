//! Licenses: what do we own, until when, and does it count?

use serde_json::Value;

use crate::console::api::{Fields as _, Result, plain};
use crate::console::list::{Filter, List, SEARCH};
use crate::console::url::Url;
use crate::console::view::{Block, Cell, Page, Section, Table, Tone, grouped, words};
use crate::console::visit::Visit;
use crate::signing::quantity;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let groups = visit.api.get(Url::api("groups")).await?;
    let active = groups.list("items").iter().find(|group| group["active"] == true).map(|group| &group["name"]);
    let licenses = List {
        title: "Installed",
        name: "licenses",
        filters: &[SEARCH, Filter::Choice("state", "State", &["valid", "expired", "not_yet_valid", "untrusted"])],
        heads: &["License", "State", "Gives", "Ends", "Format"],
        empty: "No license yet: slaves are counted, but nothing is allowed.",
        ..List::default()
    };
    let licenses = licenses.section(visit, |license| {
        let is_elsewhere = |term: &Value| term.get("group").is_some_and(|group| Some(group) != active);
        let is_idle = license["state"] == "valid" && license.list("terms").iter().any(is_elsewhere);
        vec![
            link(visit, name(license), license.text("id")).note(license.text("owner")),
            if is_idle { Cell::badge(Tone::Info, "valid").note("Its group is not active") } else { state(license) },
            gives(license),
            visit.clock.end(license.text("expires")),
            Cell::text(license.text("format")),
        ]
    });
    let rows = groups.list("items").iter().map(|group| {
        let state = match group["active"].as_bool() {
            Some(true) => Cell::badge(Tone::Good, "active"),
            _ => Cell::links(visit.actions(&["activate-group"], group.text("name"))),
        };
        vec![Cell::text(group.text("name")), Cell::text(plain(&group["stacks"])), state]
    });
    let groups = Table::new(&["Group", "Stacks", "State"], rows).or("No groups yet.");
    Ok(Page::new("licenses", "Licenses")
        .links(visit.actions(&["install-license"], ""))
        .section(licenses.await)
        .section(Section::new("Groups").half().block(groups))
        .section(keys(visit).await.half()))
}

async fn keys(visit: &Visit) -> Section {
    let list = List {
        title: "Issuer keys",
        name: "keys",
        heads: &["Key", "State", "Actions"],
        empty: "No key is trusted yet, so no license can be installed.",
        ..List::default()
    };
    let section = list.section(visit, |key| {
        let (state, actions) = match key["distrusted_since"] {
            Value::Null => (Cell::badge(Tone::Good, "trusted"), visit.actions(&["distrust-key"], key.text("id"))),
            _ => (Cell::badge(Tone::Bad, "distrusted"), Vec::new()),
        };
        vec![Cell::text(key.text("label")).note(key.text("id")), state, Cell::links(actions)]
    });
    section.await.links(visit.actions(&["trust-key"], ""))
}

pub(super) async fn license(visit: &Visit) -> Result<Page> {
    let license = visit.api.get(Url::api("licenses").join(visit.name()?)).await?;
    let id = license.text("id");
    let field = |name: &str, value| (words(name), Cell::field(&visit.clock, name, value));
    let origin =
        ["format", "kind", "issue", "key", "created", "installed", "id"].map(|name| field(name, &license[name]));
    let page = Page::new("licenses", name(&license))
        .links(visit.history(id))
        .links(visit.actions(&["license-text", "remove-license", "revoke-license"], id))
        .section(Section::new("License").half().block(facts(visit, &license)))
        .section(Section::new("Origin").half().block(Block::facts(origin)));
    Ok(license.list("terms").iter().filter_map(Value::as_object).fold(page, |page, term| {
        page.section(
            Section::new("Term").half().block(Block::facts(term.iter().map(|(name, value)| field(name, value)))),
        )
    }))
}

pub(in crate::console) fn facts(visit: &Visit, license: &Value) -> Block {
    Block::facts([
        ("Label", Cell::text(license.text("label"))),
        ("Owner", Cell::text(license.text("owner"))),
        ("State", state(license)),
        ("Gives", gives(license)),
        ("Starts", visit.clock.time(license.text("starts"))),
        ("Ends", visit.clock.end(license.text("expires"))),
    ])
}

pub(super) fn link(visit: &Visit, text: &str, id: &str) -> Cell {
    Cell::text(text).link(visit.page("license").with("name", id))
}

fn name(license: &Value) -> &str {
    license.text(if license.text("label").trim().is_empty() { "id" } else { "label" })
}

/// Whether it counts, and why not.
fn state(license: &Value) -> Cell {
    let (tone, why) = match license.text("state") {
        "valid" => (Tone::Good, ""),
        "expired" => (Tone::Bad, "It no longer counts"),
        "untrusted" => (Tone::Bad, "Its key is not trusted"),
        "not_yet_valid" => (Tone::Info, "It counts from its start"),
        _ => (Tone::Warning, ""),
    };
    Cell::badge(tone, license.text("state")).note(why)
}

fn gives(license: &Value) -> Cell {
    let gift = |term: &Value| {
        Some(
            match ["stack", "seats", "accounts", "level", "features"].into_iter().find(|key| !term[key].is_null())? {
                "stack" => format!("{} a day in {}", quantity::human(term.number("quota_bytes")), term.text("stack")),
                "seats" => format!("{} × {} seat", grouped(term.number("count")), term.text("seats")),
                "accounts" => format!("{} accounts", grouped(term.number("accounts"))),
                "level" => {
                    format!("{} {}", term["limit"].as_u64().map_or("unlimited".to_owned(), grouped), term.text("level"))
                }
                _ => plain(&term["features"]),
            },
        )
    };
    Cell::text(
        license.list("terms").iter().filter_map(gift).filter(|gift| !gift.is_empty()).collect::<Vec<_>>().join("; "),
    )
}
