//! The list of items that need attention, shown on the Today screen and in the header of every page.
//!
//! A `Digest` shortens the list: it groups related items into rows, and counts those that it leaves out.

use std::ops::Range;

use quartermaster_core::domain::account::user::Right;
use quartermaster_presentation::health::{self, Digest, Kind, Row, kinds};
use quartermaster_types::api::{AttentionItem, Remedy, Severity, Topic};
use quartermaster_types::quantity::counted;

use crate::forms::{self, ActionId};
use crate::url::Url;
use crate::view::{Cell, Link, Prose, Summary, Table, Tone, grouped, readable, sentence};
use crate::visit::Visit;

/// Returns the badge and the list for the page header. `items` is sorted with the most severe one first.
pub(crate) fn summary(visit: &Visit, items: &[AttentionItem]) -> Summary {
    let Some(worst) = items.first() else {
        return Summary { badge: Cell::badge(Tone::Good, "Nothing needs attention"), list: None, more: None };
    };

    let digest = Digest::new(items, visit.clock.now);
    // A row counts once, however many problems its object has.
    let merged = count_problems(digest.rows.iter().flat_map(|row| row.others.iter().copied()));
    let text = match count_problems(items) - merged {
        0 => counted(items.iter().map(|item| item.summarizes.unwrap_or(1)).sum(), "note"),
        1 => "1 item needs attention".to_owned(),
        count => format!("{} items need attention", grouped(count)),
    };
    let tone = if health::is_urgent(worst, visit.clock.now) { Tone::Bad } else { tone(worst.severity) };
    Summary {
        badge: Cell::badge(tone, &text),
        list: Some(table(visit, &digest.rows)),
        more: link_to_omitted(visit, &digest),
    }
}

/// Counts the errors and warnings. A note asks for no action.
fn count_problems<'a>(items: impl IntoIterator<Item = &'a AttentionItem>) -> u64 {
    items.into_iter().filter(|item| tone(item.severity) != Tone::Info).map(|item| item.summarizes.unwrap_or(1)).sum()
}

/// Returns the title of a list of these items.
pub(super) fn title(items: &[AttentionItem]) -> &'static str {
    if count_problems(items) == 0 { "Notes" } else { "Needs attention" }
}

pub(super) fn table(visit: &Visit, rows: &[Row<'_>]) -> Table {
    Table::new(&["Level", "Issue", "Action"], rows.iter().map(|row| cells(visit, row)))
}

/// Returns a link that counts the problems that a digest leaves out, if there are any.
pub(super) fn link_to_omitted(visit: &Visit, digest: &Digest<'_>) -> Option<Link> {
    let label = match digest.omitted {
        0 => return None,
        1 => "Show 1 more item".to_owned(),
        count => format!("Show {} more items", grouped(count)),
    };
    Some(Link::new(label, visit.page("messages")))
}

/// Shows a row of related items. The worst one is the headline, and each distinct remedy gets a button.
fn cells(visit: &Visit, row: &Row<'_>) -> Vec<Cell> {
    let mut buttons: Vec<Link> = Vec::new();
    for button in row.items().flat_map(|item| std::iter::once(action(visit, item)).chain(accept_button(visit, item))) {
        if buttons.iter().all(|earlier| earlier.label != button.label) {
            buttons.push(button);
        }
    }
    vec![badge(visit, row.worst), issue(visit, row).link(page_of(visit, row.worst)), Cell::links(buttons)]
}

pub(super) fn badge(visit: &Visit, item: &AttentionItem) -> Cell {
    if health::is_urgent(item, visit.clock.now) { Cell::badge(Tone::Bad, "urgent") } else { level(item.severity) }
}

pub(super) fn issue(visit: &Visit, row: &Row<'_>) -> Cell {
    let describe = |item: &AttentionItem| sentence(&visit.clock.localize(&item.text));
    let others: Vec<String> = row.others.iter().copied().map(describe).collect();
    let text = describe(row.worst);
    let subject = subject(row.worst, &text).unwrap_or_default();
    Cell::headline(&text, subject).prose_note(next_step(visit, row.worst).after(&others.join(" ")))
}

/// Finds the words that name an item's object, such as "Pool web".
fn subject(item: &AttentionItem, text: &str) -> Option<Range<usize>> {
    let name = item.name.as_deref()?;
    if item.topic == Topic::License {
        // A license is named by its label and the start of its id.
        let id = format!("({name:.8})");
        return Some(0..text.find(&id)? + id.len());
    }

    let is_whole = |start: &usize| {
        text[..*start].ends_with(' ') && text[start + name.len()..].starts_with([' ', ',', ':', '.', '\''])
    };
    let start = text.match_indices(name).map(|(start, _)| start).find(is_whole)?;
    let is_second_word = text.find(' ') == Some(start - 1);
    Some(if is_second_word { 0 } else { start }..start + name.len())
}

pub(super) fn next_step(visit: &Visit, item: &AttentionItem) -> Prose {
    // The API's advice for these items names a command, which the console's forms make unnecessary.
    let step = if kinds::NO_LICENSE.includes(item) {
        "upload a license, or issue your own"
    } else if item.can_accept {
        "install a renewal, or accept the expiry if the drop is intended"
    } else {
        &item.next_step
    };
    let step = sentence(&visit.clock.localize(step));
    if Kind::of(item).is_some_and(|kind| kind.has_name_in_step) { Prose::plain(&step) } else { Prose::fixed(&step) }
}

pub(super) const fn tone(severity: Severity) -> Tone {
    match severity {
        Severity::Error => Tone::Bad,
        Severity::Warn => Tone::Warning,
        _ => Tone::Info,
    }
}

pub(super) fn level(severity: Severity) -> Cell {
    let word = match severity {
        Severity::Error => "problem",
        Severity::Warn => "warning",
        _ => "note",
    };
    Cell::badge(tone(severity), word)
}

/// Returns the button for an item. It opens the form of the remedy if the user can submit that, or else the item's page.
fn action(visit: &Visit, item: &AttentionItem) -> Link {
    if let Some(button) = remedy_button(visit, item) {
        return button;
    }

    let label = match item.remedy {
        _ if item.summarizes.is_some() => "Show all",
        Some(Remedy::ReleaseSeat) if visit.may(Right::ManageSeats) && !visit.is_historical() => "Release a seat",
        _ => "Inspect",
    };
    let mut link = Link::new(label, page_of(visit, item));
    // Screen readers announce this name, to tell links with the same label apart.
    link.object = readable(item.name.as_deref().unwrap_or(item.topic.as_str()));
    link
}

/// Returns the button that opens the form of an item's remedy, if there is one that the user can submit.
pub(super) fn remedy_button(visit: &Visit, item: &AttentionItem) -> Option<Link> {
    let (id, label) = form_of(item.remedy?)?;
    let mut button = forms::button(visit, id, item.target.as_deref().unwrap_or_default())?;
    label.clone_into(&mut button.label);
    Some(button)
}

/// Returns the button that accepts the expiry that an item is about, if that would end the item.
pub(super) fn accept_button(visit: &Visit, item: &AttentionItem) -> Option<Link> {
    forms::button(visit, ActionId::AcceptExpiry, item.name.as_deref().filter(|_| item.can_accept)?)
}

/// Returns the id of the form that applies a remedy, and the label of its button.
const fn form_of(remedy: Remedy) -> Option<(ActionId, &'static str)> {
    Some(match remedy {
        Remedy::InstallLicense => (ActionId::InstallLicense, "Install a license"),
        Remedy::RenewLicense => (ActionId::RenewLicense, "Renew"),
        Remedy::RaiseQuota => (ActionId::EditPool, "Raise quota"),
        Remedy::OpenGate => (ActionId::OpenGate, "Open gate"),
        Remedy::MoveSlave => (ActionId::MoveSlave, "Move slave"),
        Remedy::EditBinding => (ActionId::RebindSeats, "Change binding"),
        Remedy::EditSettings => (ActionId::EditSettings, "Edit settings"),
        Remedy::UnlockUser => (ActionId::UnlockUser, "Unlock"),
        Remedy::EditTrust => (ActionId::EditTrust, "Edit trust rules"),
        Remedy::CreateToken => (ActionId::CreateToken, "New token"),
        Remedy::Inspect | Remedy::ListMessages | Remedy::ReleaseSeat | Remedy::Other => return None,
    })
}

/// Returns the page that shows what an item is about.
fn page_of(visit: &Visit, item: &AttentionItem) -> Url {
    if item.remedy == Some(Remedy::ListMessages) {
        return visit.page("messages").with("category", &item.kind);
    }

    match (item.topic, item.name.as_deref()) {
        (Topic::License, Some(id)) => visit.page("license").with("name", id),
        (Topic::Pool, Some(name)) => visit.page("pool").with("name", name),
        (Topic::Slave, Some(id)) => visit.page("slave").with("name", id),
        (Topic::Seats, Some(name)) => visit.page("seat-type").with("name", name),
        (Topic::Source, Some(name)) => visit.page("source").with("name", name),
        (Topic::Source, None) => visit.page("sources"),
        (Topic::License, None) => visit.page("licenses"),
        // An agent has no page, but its slaves are named after its host.
        (Topic::Agent, host) => visit.page("pools").with("search", host.unwrap_or_default()),
        (Topic::Token, _) => visit.page("people"),
        (Topic::Stack, _) if kinds::LATE_USAGE.includes(item) || kinds::LATE_USAGE_REFUSED.includes(item) => {
            visit.page("statement").with("period", "last-90-days")
        }
        (Topic::Stack, _) => visit.page("usage"),
        (Topic::Pool, None) if kinds::VIOLATION_AHEAD.includes(item) => {
            visit.page("pools").with("sort", "pools.-Days over")
        }
        (Topic::Pool, None) => visit.page("pools"),
        (Topic::Slave, None) => visit.page("pools").with("slaves.state", "silent"),
        (Topic::Seats, None) => visit.page("seats"),
        _ => visit.page("cluster"),
    }
}
