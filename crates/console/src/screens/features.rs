//! The features of FlexNet, RLM and similar sources, and who holds them.
//!
//! The pages show the last reading, which has a meter with the usage of each feature. A feature's own page adds its
//! demand and its users in a period.

use quartermaster_types::api::{
    self as api, Holding, Renewals, Source, SourceFeature, SourceHolder, SourceState, Statement,
};

use super::{period, period_form, renewals, sources, statement};
use crate::api::{Problem, Result};
use crate::forms::ActionId;
use crate::list::{List, SEARCH};
use crate::url::Url;
use crate::view::{Block, Cell, Link, Notice, Page, Section, Tone, hours, words};
use crate::visit::Visit;

const HEADS: [&str; 6] = ["Feature", "In use", "Reserved", "Queued", "Seat type", "Source"];

pub(super) fn link(visit: &Visit, source: &str, feature: &str) -> Cell {
    Cell::text(feature).link(visit.page("feature").with("source", source).with("name", feature))
}

fn row(visit: &Visit, item: &SourceFeature) -> Vec<Cell> {
    let seats = |count: Option<u64>| count.map_or_else(|| Cell::text("unknown"), Cell::number);
    vec![
        link(visit, &item.source, &item.feature),
        sources::usage(item.used, item.issued, "seats"),
        seats(item.reserved),
        seats(item.queued),
        item.seat_type.as_ref().map_or_else(|| Cell::text(""), |name| visit.named("seat-type", name)),
        visit.named("source", &item.source),
    ]
}

/// Lists the features of one source, or of all if `source` is empty. Returns `None` if there are none.
pub(super) async fn list(visit: &Visit, source: &str) -> Option<Section> {
    let first: api::Page<SourceFeature> =
        visit.api.get(Url::api("source-features").with("source", source).with("limit", 1)).await.ok()?;
    if first.items.is_empty() {
        return None;
    }

    let list = List {
        title: "Features, fullest first",
        name: "source-features",
        fixed_params: &[("source", source)],
        filters: &[SEARCH],
        heads: &HEADS,
        empty: "No features.",
        ..List::default()
    };
    Some(list.section(visit, |feature| row(visit, feature)).await)
}

pub(super) async fn holders(visit: &Visit, source: &str, feature: &str) -> Section {
    let list = List {
        title: "Holders at the server",
        name: "source-holders",
        fixed_params: &[("source", source), ("feature", feature)],
        filters: &[SEARCH],
        heads: &["Holder", "User", "Seats", "State", "Since"],
        empty: "The last reading lists no holders.",
        ..List::default()
    };

    let row = |SourceHolder { holder, .. }: &SourceHolder| {
        let state = match holder.state {
            Holding::Reserved => Cell::badge(Tone::Info, "reserved"),
            Holding::Queued => Cell::badge(Tone::Warning, "queued"),
            _ => Cell::badge(Tone::Good, "checked out"),
        };
        let name = if holder.name.is_empty() { "unknown" } else { &holder.name };
        vec![Cell::text(name), Cell::text(&holder.user), Cell::number(holder.seats), state, Cell::text(&holder.since)]
    };
    list.section(visit, row).await
}

/// Shows one feature of one source, with its holders, history and licenses.
pub(super) async fn page(visit: &Visit) -> Result<Page> {
    let url = Url::api("source-features").with("source", visit.param("source")).with("feature", visit.name()?);
    let matches: api::Page<SourceFeature> = visit.api.get(url).await?;
    let item = matches.items.first().ok_or_else(Problem::no_page)?;
    let source: Source = visit.api.get(Url::api("sources").join(&item.source)).await?;
    let meter = source.meters.iter().find(|meter| meter.name == item.feature).ok_or_else(Problem::no_page)?;

    let can_bind = item.seat_type.is_none() && !visit.actions(&[ActionId::BindSeats], "").is_empty();
    let form =
        Url::page("do").join(ActionId::BindSeats.name()).with("source", &item.source).with("feature", &item.feature);

    // The tiles repeat the feature's row in the list, except for its name.
    let tiles = HEADS.into_iter().zip(row(visit, item)).skip(1).chain([("Read", visit.clock.relative(item.read_at))]);
    let tiles = Section::new("").blocks(outage(&source, item).map(Block::Notice)).block(Block::tiles(tiles));

    let (from, to) = period::days(visit);
    let of_period =
        |url: Url| url.with("source", &item.source).with("feature", &item.feature).with("from", from).with("to", to);
    let renewals: Renewals = visit.api.get(of_period(Url::api("renewals"))).await?;
    let statement: Statement = visit.api.get(of_period(Url::api("statement"))).await?;
    let bill = visit.page("statement").with("for", format!("feature:{}/{}", item.source, item.feature));

    let page = Page::new("sources", &item.feature)
        .links([Link::new("Statement", bill.with("from", from).with("to", to))])
        .actions(can_bind.then(|| Link::new("Bind a seat type", form)))
        .section(tiles)
        .section(holders(visit, &item.source, &item.feature).await)
        .section(sources::history(visit, &item.source, meter).await?)
        .section(demand(&renewals))
        .section(sources::licenses(visit, source.licenses.iter().filter(|license| license.meter == item.feature)));
    Ok(statement.seat_types.iter().flat_map(statement::seat_sections).fold(page, Page::section))
}

/// Says why the last reading is not current, if that is the case.
fn outage(source: &Source, item: &SourceFeature) -> Option<Notice> {
    let cause = match (source.state, source.problem) {
        (SourceState::Silent, _) => "No agent reads this server.".to_owned(),
        (_, Some(problem)) => format!("The server does not answer ({}).", words(problem.as_str()).to_lowercase()),
        _ if item.used.is_none() => "The server's last answer has no count for this feature.".to_owned(),
        _ => return None,
    };
    Some(Notice::new(Tone::Warning, &cause).more("Any holders below are those of the last successful reading."))
}

/// Shows the figures of the renewal sheet, and the time at each demand.
fn demand(renewals: &Renewals) -> Option<Section> {
    let demand = renewals.feature.as_ref()?;
    let usage = &demand.usage;
    let or_unknown = |cell: Option<Cell>| cell.unwrap_or_else(|| Cell::text("unknown"));
    let in_hours = |ms: Option<u64>| or_unknown(ms.map(|ms| Cell::figure(hours(ms))));
    let facts = [
        ("Today's seats", renewals::verdict(Some(&demand.verdict))),
        ("Most checked out", or_unknown(usage.peak.map(Cell::number))),
        ("Demand for 99% of the time", or_unknown(usage.p99.map(Cell::number))),
        ("Hours at the limit", in_hours(usage.full_ms)),
        ("Seat-hours", in_hours(usage.held_ms)),
        ("Last used", Cell::text(usage.last_used.map_or_else(|| "no use recorded".to_owned(), |day| day.to_string()))),
    ];

    let notes = period_form::notes(&renewals.notes, [&None, &None]);
    let section = Section::new(&format!("Demand from {} to {}", renewals.from, renewals.to)).half();
    let levels = renewals::levels("Demand", &demand.levels).or("No seat time was measured.");
    Some(section.block(Block::facts(facts)).block(levels).blocks(notes.map(Block::Notice)))
}
