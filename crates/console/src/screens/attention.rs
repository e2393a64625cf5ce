//! The list of items that need attention, shown on the Today screen and in the header of every page.

use quartermaster_types::api::{AttentionItem, Remedy, Severity, Topic};

use super::licenses;
use crate::view::{Cell, Summary, Table, Tone, sentence};
use crate::visit::Visit;

pub(super) const HEADS: [&str; 3] = ["Level", "Issue", "Details"];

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
        vec![level(item.severity), what, place(visit, item)]
    };
    Table::new(&HEADS, items.iter().map(row))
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

/// Returns a link to the page for an item's next step.
fn place(visit: &Visit, item: &AttentionItem) -> Cell {
    if item.remedy == Some(Remedy::ListMessages) {
        return Cell::text("Show all").link(visit.page("messages").with("category", &item.kind));
    }

    let screen = |title, page| Cell::text(title).link(visit.page(page));
    match (item.topic, item.name.as_deref()) {
        (Topic::License, Some(id)) => licenses::link(visit, "License", id),
        (Topic::Pool, Some(name)) => visit.named("pool", name),
        (Topic::Slave, Some(id)) => visit.slave(id, Some("Slave")),
        (Topic::Seats, Some(name)) => visit.named("seat-type", name),
        (Topic::Source, Some(name)) => visit.named("source", name),
        (Topic::Source, None) => screen("Sources", "sources"),
        (Topic::License, None) => screen("Licenses", "licenses"),
        (Topic::Agent, host) => Cell::text(host.unwrap_or_default()),
        (Topic::Token, _) => screen("Tokens", "people"),
        (Topic::Stack, _) if item.kind.starts_with("late_usage") => {
            Cell::text("Statement").link(visit.page("statement").with("period", "last-90-days"))
        }
        (Topic::Stack, _) => screen("Usage", "usage"),
        (Topic::Pool, None) => Cell::text("Pools").link(visit.page("pools").with("sort", "pools.-Used today")),
        (Topic::Slave, None) => Cell::text("Slaves").link(visit.page("pools").with("slaves.state", "silent")),
        (Topic::Seats, None) => screen("Seats", "seats"),
        _ => screen("Cluster", "cluster"),
    }
}
