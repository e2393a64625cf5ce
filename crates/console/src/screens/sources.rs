//! The Sources screen: the licenses of other license servers, with their usage and expiry.
//!
//! Servers such as FlexNet have many features, whose licenses are shown by contract.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::source::MAX_SOURCES;
use quartermaster_core::projection::select::fullness;
use quartermaster_types::api::{
    self as api, Severity, Source, SourceDay, SourceLicense, SourceMessage, SourceMeter, SourceState, Topic,
    WatchedLicense, amount_text, limit_text,
};

use super::{features, own_items, period};
use crate::api::Result;
use crate::forms::ActionId;
use crate::list::{List, SEARCH};
use crate::url::Url;
use crate::view::{Bar, Block, Cell, Chart, Page, Section, Table, Tone, Unit, joined, words};
use crate::visit::Visit;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let licenses = List {
        title: "Licenses",
        name: "source-licenses",
        heads: &["License", "Sources", "Grants", "In use", "Expires"],
        empty: "No licenses have been found on other servers.",
        sorted_by: "Expires",
        ..List::default()
    };
    let licenses = licenses.section(visit, |license: &WatchedLicense| license_row(visit, license));

    let sources = List {
        title: "Servers",
        name: "sources",
        filters: &[SEARCH],
        heads: &["Source", "Product", "State", "Last read"],
        empty: "No sources yet. Add a [[source]] to an agent's settings to monitor Splunk, Elasticsearch, Redis Enterprise, FlexNet or RLM.",
        ..List::default()
    };
    let sources = sources.section(visit, |source: &Source| {
        let product = Cell::text(words(source.kind.as_str()));
        vec![visit.named("source", &source.name), product, state(source), visit.clock.relative(source.read_at)]
    });

    let lead = "Licenses and usage reported by other license servers. They grant no entitlements in this cluster.";
    let page = Page::new("sources", "Sources").lead(lead);
    Ok(match features::list(visit, "").await {
        // If any server has features, the lists of features and licenses are long. The servers then come first, so that
        // a failing one is noticed.
        Some(features) => page.section(sources.await).section(features).section(licenses.await),
        None => page.section(licenses.await).section(sources.await),
    })
}

/// Lists the `count` fullest sources, each with its fullest meter. Returns `None` if there is no source.
pub(super) async fn fullest(visit: &Visit, count: usize) -> Result<Option<Section>> {
    let url = Url::api("sources").with("fullest_meter", "true").with("limit", MAX_SOURCES);
    let mut sources = visit.api.get::<api::Page<Source>>(url).await?.items;
    if sources.is_empty() {
        return Ok(None);
    }
    sources.sort_by_key(|source| {
        Reverse(source.meters.first().and_then(|meter| Some(fullness(meter.used?, meter.limit?))))
    });

    let rows = sources.iter().take(count).map(|source| {
        let used = source.meters.first().map_or_else(
            || Cell::text("unknown"),
            |meter| {
                let is_estimate =
                    source.verdict.as_ref().is_some_and(|verdict| verdict.estimated.contains(&meter.name));
                let note = if is_estimate { format!("{} (estimate)", meter.name) } else { meter.name.clone() };
                usage(meter.used, meter.limit, &meter.unit).note(note)
            },
        );
        // Some servers do not report an expiry, so a missing one must not read as "never".
        let expiry = source.next_expiry.map_or_else(|| Cell::text(""), |time| visit.clock.end(Some(time)));
        vec![visit.named("source", &source.name), used, expiry, state(source)]
    });
    let table = Table::new(&["Source", "In use", "Next expiry", "State"], rows);
    Ok(Some(Section::new("Fullest sources").block(Block::Table(table))))
}

fn license_row(visit: &Visit, watched: &WatchedLicense) -> Vec<Cell> {
    let license = &watched.license;
    let sources = match &watched.sources[..] {
        [only] => visit.named("source", only),
        several => Cell::text(joined(several)),
    };
    let note = if watched.estimated { format!("{} (estimate)", license.meter) } else { license.meter.clone() };
    let used = usage(watched.used, watched.limit, &license.unit).note(note);
    vec![label(license), sources, entitlement(license), used, expiry(visit, license)]
}

/// Shows one source with its features or, if its kind has none, with its meters.
pub(super) async fn source(visit: &Visit) -> Result<Page> {
    let source: Source = visit.api.get(Url::api("sources").join(visit.name()?)).await?;
    let verdict = source.verdict.clone().unwrap_or_default();
    let facts = [
        ("Product", Cell::text(words(source.kind.as_str()))),
        ("State", state(&source)),
        ("Last read", visit.clock.relative(source.read_at)),
    ];
    let warnings = verdict.warnings.iter().map(|one| ("Warnings", Cell::text(one.to_string()).note(&one.meter)));
    let mirror = source.mirror_key.as_ref().map(|key| ("Mirrored with key", Cell::text(key)));
    let facts = Block::facts(facts.into_iter().chain(mirror).chain(warnings));

    let page = Page::new("sources", &source.name)
        .links(visit.history(&source.name))
        .actions(visit.actions(&[ActionId::ForgetSource], &source.name))
        .section(own_items::of(visit, Topic::Source, &[&source.name]).await)
        .section(Section::new("Source").half().block(facts));
    if source.kind.has_features() {
        let features = features::list(visit, &source.name).await;
        return Ok(page
            .section(contracts(visit, &source.licenses))
            .section(messages(&verdict.messages))
            .section(features));
    }

    let meters = source.meters.iter().map(|meter| {
        let name = Cell::text(&meter.name).link(visit.here().with("meter", &meter.name));
        let name = if verdict.estimated.contains(&meter.name) { name.note("estimate") } else { name };
        vec![name, usage(meter.used, meter.limit, &meter.unit), visit.clock.relative(meter.read_at)]
    });

    // Chart the meter that the user chose, or else the first one that has a license.
    let with_license: BTreeSet<&String> = source.licenses.iter().map(|license| &license.meter).collect();
    let licensed = |meter: &&SourceMeter| with_license.contains(&meter.name);
    let chosen = source.meters.iter().find(|meter| meter.name == visit.param("meter"));
    let history = match chosen.or_else(|| source.meters.iter().find(licensed)) {
        Some(meter) => Some(history(visit, &source.name, meter).await?),
        None => None,
    };

    Ok(page
        .section(licenses(visit, &source.licenses))
        .section(messages(&verdict.messages))
        .section(history)
        .section(Section::new("Meters").block(Table::new(&["Meter", "In use", "Read"], meters).or("None."))))
}

pub(super) fn licenses<'a>(visit: &Visit, all: impl IntoIterator<Item = &'a SourceLicense>) -> Section {
    let rows = all.into_iter().map(|one| vec![label(one), entitlement(one), expiry(visit, one)]);
    Section::new("Licenses").half().block(Table::new(&["License", "Grants", "Expires"], rows).or("None."))
}

/// Counts the features of each expiry date.
fn contracts(visit: &Visit, licenses: &[SourceLicense]) -> Section {
    let mut by_date = BTreeMap::new();
    for license in licenses {
        // The first part of the key sorts licenses without an expiry date last.
        let key = (license.expires.is_none(), license.expires, &license.kind);
        let (_, count) = by_date.entry(key).or_insert((license, 0_u64));
        *count += 1;
    }
    let rows = by_date.into_values().map(|(first, count)| vec![expiry(visit, first), Cell::number(count)]);
    Section::new("Contracts").half().block(Table::new(&["Expires", "Features"], rows).or("None."))
}

fn messages(messages: &[SourceMessage]) -> Option<Section> {
    let row = |message: &SourceMessage| {
        let tone = match message.severity {
            Severity::Error => Tone::Bad,
            Severity::Warn => Tone::Warning,
            _ => Tone::Info,
        };
        vec![Cell::badge(tone, &message.severity.as_str().to_lowercase()), Cell::text(&message.text)]
    };
    let table = Table::new(&["Severity", "Message"], messages.iter().map(row));
    (!messages.is_empty()).then(|| Section::new("Messages").block(table.or("None.")))
}

/// Charts a meter's daily values. Days without a reading are omitted.
pub(super) async fn history(visit: &Visit, source: &str, meter: &SourceMeter) -> Result<Section> {
    let url = Url::api("sources").join(source).join("days").with("meter", &meter.name);
    let (from, to) = period::days(visit);
    let days: api::Page<SourceDay> = visit.api.get(url.with("from", from).with("to", to)).await?;

    // A feature's demand beyond its checkouts gets a second series.
    let has_demand = days.items.iter().any(|day| day.demand > Some(day.used));
    let series: &[&str] = if has_demand { &["Checked out", "Reserved or queued"] } else { &[&meter.name] };
    let bar = |day: &SourceDay| {
        let further = has_demand.then(|| day.demand.map_or(0, |demand| demand.saturating_sub(day.used)));
        let bar = Bar::for_day(day.day, [day.used].into_iter().chain(further).collect(), day.limit);
        Bar { is_undivided: has_demand && day.demand.is_none(), ..bar }
    };
    let peak = if days.items.iter().any(|day| day.estimated) { "Estimated daily peak" } else { "Daily peak" };
    // A daily meter restarts from 0 each day. It may have grown after the day's last reading, so that is a minimum.
    let (unit, title) = if meter.daily { (Unit::Bytes, "Minimum daily usage") } else { (Unit::Seats, peak) };
    let bars: Vec<Bar> = days.items.iter().map(bar).collect();

    let section =
        Section::new(&format!("{}: days with readings", meter.name)).presets(period::presets(visit, Some((from, to))));
    Ok(if bars.is_empty() {
        section.block(Block::text("There were no readings in this period."))
    } else {
        section.block(Block::Chart(Chart::new(title, unit, series, &bars)))
    })
}

fn label(license: &SourceLicense) -> Cell {
    Cell::text(&license.label).note(&license.kind)
}

fn expiry(visit: &Visit, license: &SourceLicense) -> Cell {
    if license.kind == SourceLicense::UNKNOWN_EXPIRY {
        // The amount is the sort key, which puts this after all dates.
        return Cell::text("unknown").amount(u64::MAX);
    }
    visit.clock.end(license.expires)
}

fn entitlement(license: &SourceLicense) -> Cell {
    let Some(amount) = license.amount else { return Cell::text("") };
    let daily = if license.unit == "bytes" { " a day" } else { "" };
    Cell::text(format!("{}{daily}", limit_text(amount, &license.unit))).amount(amount)
}

pub(super) fn usage(used: Option<u64>, limit: Option<u64>, unit: &str) -> Cell {
    match (used, limit) {
        (None, _) => Cell::text("unknown"),
        (Some(used), None) => Cell::text(amount_text(used, unit)),
        (Some(used), Some(limit)) if unit == "bytes" => Cell::volume(used, limit),
        (Some(used), Some(limit)) => Cell::share(used, limit),
    }
}

fn state(source: &Source) -> Cell {
    let tone = match source.state {
        SourceState::Ok => Tone::Good,
        SourceState::Unlicensed | SourceState::Violation => Tone::Bad,
        _ => Tone::Warning,
    };

    let warnings = source.verdict.iter().flat_map(|verdict| &verdict.warnings).filter(|warning| warning.count > 0);
    let worst_warning = warnings.max_by_key(|warning| warning.count).map(ToString::to_string);
    let note = source.problem.map(|problem| words(problem.as_str())).or(worst_warning);
    Cell::badge(tone, source.state.as_str()).note(note.unwrap_or_default())
}
