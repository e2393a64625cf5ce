//! The list of items that need attention, shown on the Today screen and in the header of every page.

use quartermaster_core::domain::account::user::Right;
use quartermaster_types::api::{AttentionItem, Remedy, Severity, Topic};

use crate::forms;
use crate::url::Url;
use crate::view::{Cell, Link, Summary, Table, Tone, readable, sentence};
use crate::visit::Visit;

pub(crate) fn summary(visit: &Visit, items: &[AttentionItem]) -> Summary {
    let badge = match items {
        [] => Cell::badge(Tone::Good, "Nothing needs attention"),
        [one] => Cell::badge(tone(one.severity), "1 item needs attention"),
        [worst, ..] => Cell::badge(tone(worst.severity), &format!("{} items need attention", items.len())),
    };
    Summary { badge, list: (!items.is_empty()).then(|| table(visit, items)) }
}

pub(super) fn table(visit: &Visit, items: &[AttentionItem]) -> Table {
    let row = |item: &AttentionItem| {
        let what = Cell::text(sentence(&item.text)).note(sentence(&item.next_step));
        vec![level(item.severity), what.link(place(visit, item)), Cell::links(vec![action(visit, item)])]
    };
    Table::new(&["Level", "Issue", "Action"], items.iter().map(row))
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
    if let Some((id, label)) = item.remedy.and_then(form_of)
        && let Some(mut button) = forms::button(visit, id, item.target.as_deref().unwrap_or_default())
    {
        label.clone_into(&mut button.label);
        return button;
    }

    let label = match item.remedy {
        Some(Remedy::ListMessages) => "Show all",
        Some(Remedy::ReleaseSeat) if visit.may(Right::ManageSeats) && !visit.is_historical() => "Release a seat",
        _ => "Inspect",
    };
    let mut link = Link::new(label, place(visit, item));
    link.about = readable(item.name.as_deref().unwrap_or(item.topic.as_str()));
    link
}

/// Returns the id of the form that applies a remedy, and the label of its button.
const fn form_of(remedy: Remedy) -> Option<(&'static str, &'static str)> {
    Some(match remedy {
        Remedy::InstallLicense => ("install-license", "Install a license"),
        Remedy::RenewLicense => ("renew-license", "Renew"),
        Remedy::RaiseQuota => ("edit-pool", "Raise quota"),
        Remedy::OpenGate => ("open-gate", "Open gate"),
        Remedy::MoveSlave => ("move-slave", "Move slave"),
        Remedy::EditBinding => ("rebind-seats", "Change binding"),
        Remedy::EditSettings => ("edit-settings", "Edit settings"),
        Remedy::UnlockUser => ("unlock-user", "Unlock"),
        Remedy::EditTrust => ("edit-trust", "Edit trust rules"),
        Remedy::CreateToken => ("create-token", "New token"),
        Remedy::Inspect | Remedy::ListMessages | Remedy::ReleaseSeat | Remedy::Other => return None,
    })
}

/// Returns the page that shows what an item is about.
fn place(visit: &Visit, item: &AttentionItem) -> Url {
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
        (Topic::Stack, _) if item.kind.starts_with("late_usage") => {
            visit.page("statement").with("period", "last-90-days")
        }
        (Topic::Stack, _) => visit.page("usage"),
        (Topic::Pool, None) => visit.page("pools").with("sort", "pools.-Used today"),
        (Topic::Slave, None) => visit.page("pools").with("slaves.state", "silent"),
        (Topic::Seats, None) => visit.page("seats"),
        _ => visit.page("cluster"),
    }
}
