//! The features of FlexNet, RLM and similar sources, and who holds them.

use quartermaster_types::api::{self as api, Holding, Source, SourceFeature, SourceHolder};

use super::sources;
use crate::api::{Problem, Result};
use crate::list::{List, SEARCH};
use crate::url::Url;
use crate::view::{Block, Cell, Link, Page, Section, Tone};
use crate::visit::Visit;

const HEADS: [&str; 6] = ["Feature", "In use", "Reserved", "Queued", "Seat type", "Source"];

pub(super) fn link(visit: &Visit, source: &str, feature: &str) -> Cell {
    Cell::text(feature).link(visit.page("feature").with("source", source).with("name", feature))
}

fn row(visit: &Visit, one: &SourceFeature) -> Vec<Cell> {
    let seats = |count: Option<u64>| count.map_or_else(|| Cell::text("unknown"), Cell::number);
    vec![
        link(visit, &one.source, &one.feature),
        sources::usage(one.used, one.issued, "seats"),
        seats(one.reserved),
        seats(one.queued),
        one.seat_type.as_ref().map_or_else(|| Cell::text(""), |name| visit.named("seat-type", name)),
        visit.named("source", &one.source),
    ]
}

/// Lists the features of one source, or of all if `source` is empty. Returns `None` if there are none.
pub(super) async fn list(visit: &Visit, source: &str) -> Option<Section> {
    let first: api::Page<SourceFeature> =
        visit.api.get(Url::api("source-features").with("source", source).with("limit", 1)).await.ok()?;
    first.items.first()?;
    let list = List {
        title: "Features, fullest first",
        name: "source-features",
        only: &[("source", source)],
        filters: &[SEARCH],
        heads: &HEADS,
        empty: "No features.",
        ..List::default()
    };
    Some(list.section(visit, |one| row(visit, one)).await)
}

pub(super) async fn holders(visit: &Visit, source: &str, feature: &str) -> Section {
    let list = List {
        title: "Holders at the server",
        name: "source-holders",
        only: &[("source", source), ("feature", feature)],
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

pub(super) async fn page(visit: &Visit) -> Result<Page> {
    let url = Url::api("source-features").with("source", visit.param("source")).with("feature", visit.name()?);
    let found: api::Page<SourceFeature> = visit.api.get(url).await?;
    let one = found.items.first().ok_or_else(Problem::no_page)?;
    let source: Source = visit.api.get(Url::api("sources").join(&one.source)).await?;
    let meter = source.meters.iter().find(|meter| meter.name == one.feature).ok_or_else(Problem::no_page)?;

    let can_bind = one.seat_type.is_none() && !visit.actions(&["bind-seats"], "").is_empty();
    let form = Url::page("do").join("bind-seats").with("source", &one.source).with("feature", &one.feature);
    let tiles = HEADS.into_iter().zip(row(visit, one)).skip(1).chain([("Read", visit.clock.relative(one.read_at))]);
    Ok(Page::new("sources", &one.feature)
        .actions(can_bind.then(|| Link::new("Bind a seat type", form)))
        .section(Section::new("").block(Block::tiles(tiles)))
        .section(holders(visit, &one.source, &one.feature).await)
        .section(sources::history(visit, &one.source, meter).await?)
        .section(sources::licenses(visit, source.licenses.iter().filter(|license| license.meter == one.feature))))
}
