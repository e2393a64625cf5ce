//! The Renewals screen: the licenses that expire soon, and how many seats and how much volume were needed.
//!
//! The API computes all figures.

use std::collections::BTreeMap;

use quartermaster_core::domain::accounting::MAX_DAYS;
use quartermaster_types::api::{
    self, Date, DayState, ExpiringContract, ExpiringLicense, ExpiryLoss, PeriodCoverage, PeriodPreset, Renewals,
    SeatDay, SeatDemand, SeatLevel, Sufficiency, Verdict, VolumeDemand, percent_text,
};
use quartermaster_types::quantity;

use super::period_form::{self, MAX_ROWS, MAX_SEAT_TYPES};
use super::usage::BarValues;
use super::{period, usage};
use crate::api::Result;
use crate::forms::ActionId;
use crate::url::Url;
use crate::view::{
    Block, Cell, Chart, Control, Input, Link, Page, Section, Table, Tone, Unit, hours, joined, readable, sentence,
};
use crate::visit::Visit;

/// Maximum number of rows for the numbers of held seats, besides the row for 0. More numbers are grouped into ranges.
const MAX_LEVELS: u64 = 12;
/// Maximum number of stacks that get a chart.
const MAX_CHARTS: usize = 10;

/// Returns the API request for the page.
pub(crate) fn request(visit: &Visit) -> Url {
    period::add_to(Url::api("renewals").with("within", visit.param("within").trim()), visit, PeriodPreset::Observed)
}

/// Lists the period's missing data, with the remedies that its statement has.
async fn missing_data(visit: &Visit, renewals: &Renewals) -> Result<Option<Section>> {
    if renewals.missing_data.is_empty() {
        return Ok(None);
    }
    let statement = visit.api.get(Url::api("statement").with("from", renewals.from).with("to", renewals.to)).await?;
    Ok(super::missing_data::section(&super::missing_data::Buttons::new(visit, &statement), &renewals.missing_data))
}

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let inputs = |days: &str| vec![Input::new("within", "Expiring within days", Control::Line("number")).value(days)];
    let mut page = Page::new("renewals", "Renewals");
    page.is_live = false;

    let renewals: Renewals = match visit.api.get(request(visit)).await {
        Ok(renewals) => renewals,
        Err(problem) => {
            let form = period_form::correction(visit, inputs(visit.param("within")));
            return Ok(page.problem(problem).section(form));
        }
    };

    let Renewals { from, to, within_days, .. } = renewals;
    page.menus = vec![
        period_form::period_menu(visit, (from, to), period::presets_with_observed(visit, (from, to))),
        period_form::options_menu(visit, "Expiries", inputs(&within_days.to_string())),
    ];

    // Licenses that belong to a contract are summarized in its row. The others get a table of their own.
    let separate = renewals.separate_licenses();
    let (first, second) = match (&separate[..], &renewals.contracts[..]) {
        (_, []) => (licenses(visit, &separate), None),
        ([], all) => (contracts(visit, all), None),
        (_, all) => (licenses(visit, &separate), Some(contracts(visit, all))),
    };
    page = page
        .lead(&format!("What expires within {within_days} days, and what was needed from {from} to {to}"))
        .links([period_form::csv_link(visit, "export/renewals.csv")])
        .section(first.blocks(notes(&renewals)))
        .section(second)
        .section((!renewals.stacks.is_empty()).then(|| stacks(&renewals.stacks)))
        .section(missing_data(visit, &renewals).await?);

    // The charts cover the part of the period for which daily figures are retained.
    let today = visit.clock.days_ago(0);
    let oldest_retained = Date(today.0 - chrono::Days::new((MAX_DAYS - 1).into()));
    let charted = (from.max(oldest_retained), to.min(today));
    for stack in renewals.stacks.iter().filter(|stack| stack.peak_bytes > 0).take(MAX_CHARTS) {
        let section = Section::new(&format!("Volume of {}", stack.stack));
        let facts = Block::facts([("Today's quota", verdict(stack.verdict.as_ref()))]);
        page = page.section(section.block(facts).block(usage::of_stack(visit, charted, &stack.stack).await));
    }
    for demand in renewals.seat_types.iter().take(MAX_SEAT_TYPES) {
        page = page.section(seats(demand, seat_chart(visit, charted, &demand.product).await));
    }

    let more = period_form::truncation(renewals.seat_types.len(), MAX_SEAT_TYPES, "seat types");
    Ok(page.section(more.map(|more| Section::new("").block(more))))
}

/// Shows the notes on the period. They are only a warning if data is missing, and not if the period merely begins
/// before the cluster does, or includes today.
fn notes(renewals: &Renewals) -> Option<Block> {
    let coverage = [&renewals.volume_coverage, &renewals.seat_coverage];
    let has_gap = |coverage: &PeriodCoverage| {
        let mut unknown = coverage.states.iter().filter(|days| days.state == DayState::Unknown);
        coverage.from.is_some_and(|first| unknown.any(|days| days.to > first))
    };
    if coverage.into_iter().flatten().any(has_gap) || !renewals.missing_data.is_empty() {
        return period_form::notes(&renewals.notes, coverage).map(Block::Notice);
    }
    (!renewals.notes.is_empty()).then(|| Block::text(renewals.notes.join(" ")))
}

pub(super) fn verdict(verdict: Option<&Verdict>) -> Cell {
    let Some(verdict) = verdict else { return Cell::text("") };
    let tone = match verdict.result {
        Sufficiency::Enough => Tone::Good,
        Sufficiency::Short => Tone::Warning,
        Sufficiency::Unknown | Sufficiency::Other => Tone::Info,
    };
    Cell::badge(tone, verdict.result.as_str()).note(verdict.explanation())
}

fn contracts(visit: &Visit, contracts: &[ExpiringContract]) -> Section {
    let row = |contract: &ExpiringContract| {
        let waited = contract.waited_ms.map(|ms| quartermaster_types::duration::rough(ms / 1_000));
        vec![
            visit.named("source", &contract.source),
            visit.clock.end(Some(contract.expires)),
            Cell::number(contract.features),
            Cell::number(contract.reduced),
            Cell::figure(waited.unwrap_or_default()),
            Cell::text(contract.shortfalls()),
            verdict(contract.verdict.as_ref()),
            Cell::links(vec![source_button(visit, &contract.source)]),
        ]
    };

    let heads = [
        "Source",
        "Expires",
        "Features",
        "Reduced features",
        "Jobs waited",
        "Short features",
        "Without renewal",
        "Actions",
    ];
    Section::new("Expiring contracts")
        .block(Block::Table(Table::new(&heads, contracts.iter().take(MAX_ROWS).map(row))))
        .blocks(period_form::truncation(contracts.len(), MAX_ROWS, "contracts"))
}

/// Lists expiring licenses, with a row for each entitlement that is lost.
fn licenses(visit: &Visit, licenses: &[ExpiringLicense]) -> Section {
    let mut rows: Vec<Vec<Cell>> = Vec::new();
    for license in licenses.iter().take(MAX_ROWS) {
        let license_cells = || {
            let name = match &license.sources[..] {
                [] => Cell::text(license.name()).link(visit.page("license").with("name", &license.id)),
                [first, ..] => Cell::text(license.name())
                    .link(visit.page("source").with("name", first))
                    .note(format!("On {}", joined(&license.sources))),
            };
            let name = match &license.acceptance {
                Some(acceptance) => name.note(format!("Expiry accepted by {}", acceptance.user)),
                None => name,
            };
            let next = license
                .next
                .iter()
                .map(|next| format!("License {:.8} follows on {}", next.id, visit.clock.minute(next.from)));
            [next.fold(name, Cell::further_note), visit.clock.end(Some(license.expires))].into_iter()
        };

        let (named, more) = quartermaster_presentation::losses::shortened(license);
        let mut losses: Vec<[Cell; 3]> = named.iter().map(loss_cells).collect();
        if let Some(text) = more.or_else(|| named.is_empty().then(|| "Nothing".to_owned())) {
            losses.push([Cell::text(text), Cell::figure(""), Cell::text("")]);
        }
        // The buttons act on the whole license, so only its first row has them.
        let mut buttons = buttons(visit, license);
        let row = |loss| license_cells().chain(loss).chain([Cell::links(std::mem::take(&mut buttons))]).collect();
        rows.extend(losses.into_iter().map(row));
    }

    let table = Table::new(&["License", "Expires", "What is lost", "Peak use", "Without renewal", "Actions"], rows);
    Section::new("Expiring licenses")
        .block(table.or("No license expires in this time."))
        .blocks(period_form::truncation(licenses.len(), MAX_ROWS, "licenses"))
}

/// Returns the actions for an expiring license. Renew stands out if what remains would not be enough.
fn buttons(visit: &Visit, license: &ExpiringLicense) -> Vec<Link> {
    if let Some(source) = license.sources.first() {
        return vec![source_button(visit, source)];
    }

    if license.next.is_some() && license.losses.is_empty() {
        return Vec::new();
    }

    let is_short = license.verdict.as_ref().is_some_and(|verdict| verdict.result == Sufficiency::Short);
    let mut buttons = visit.actions(&[ActionId::RenewLicense], &license.id);
    for renew in &mut buttons {
        renew.is_primary = is_short && license.acceptance.is_none();
    }
    if license.acceptance.is_some() {
        buttons.extend(visit.actions(&[ActionId::WithdrawAcceptance], &license.id));
    } else if !license.losses.is_empty() {
        buttons.extend(visit.actions(&[ActionId::AcceptExpiry], &license.id));
    }
    buttons
}

/// The licenses of a source are renewed on its own server, so there is only its page to offer.
fn source_button(visit: &Visit, source: &str) -> Link {
    let mut button = Link::new("Inspect", visit.page("source").with("name", source));
    button.object = readable(source);
    button
}

/// Returns the cells of the columns "What is lost", "Peak use" and "Without renewal".
pub(crate) fn loss_cells(loss: &ExpiryLoss) -> [Cell; 3] {
    let used = match (loss.peak, loss.current) {
        (Some(peak), _) => {
            let usual = loss.daily.as_ref().map(|daily| format!("95% of days: {}", loss.needed(daily.p95)));
            Cell::figure(loss.needed(peak)).note(usual.unwrap_or_default())
        }
        (None, Some(current)) => Cell::figure(loss.needed(current)).note("In use now"),
        (None, None) => Cell::figure(""),
    };
    // Capitalize the text, unless it is the name that another license server gives to the quantity.
    let name = if loss.kind == "level" { loss.name.replace('_', " ") } else { loss.name.clone() };
    let entitlement = if loss.source.is_some() {
        loss.what.clone()
    } else {
        sentence(&loss.what.replace(&loss.name, &name)).trim_end_matches('.').into()
    };
    [Cell::text(entitlement).note(loss.change()), used, verdict(loss.verdict.as_ref())]
}

fn stacks(stacks: &[VolumeDemand]) -> Section {
    let row = |stack: &VolumeDemand| {
        let mut cells = vec![Cell::text(&stack.stack), Cell::quota(stack.quota_bytes)];
        match &stack.percentiles {
            Some(daily) => {
                let volumes = [daily.p50, daily.p90, daily.p95, daily.p99, stack.peak_bytes];
                cells.extend(volumes.map(quantity::at_least).map(Cell::figure));
            }
            None => cells.extend([""; 5].map(Cell::figure)),
        }
        cells.extend([stack.idle_days, stack.days_over].map(|days| Cell::number(days.into())));
        cells
    };

    let heads = [
        "Stack",
        "Quota today",
        "Median day",
        "90% of days",
        "95% of days",
        "99% of days",
        "Peak day",
        "Idle days",
        "Over quota",
    ];
    Section::new("Daily volume")
        .block(Block::Table(Table::new(&heads, stacks.iter().take(MAX_ROWS).map(row))))
        .blocks(period_form::truncation(stacks.len(), MAX_ROWS, "stacks"))
}

async fn seat_chart(visit: &Visit, (from, to): (Date, Date), seat_type: &str) -> Result<Block> {
    let url = Url::api("seats").join(seat_type).join("history").with("from", from).with("to", to);
    let days = visit.api.get::<api::Page<SeatDay>>(url).await?.items;
    if days.is_empty() {
        return Ok(Block::Empty("No day was recorded."));
    }

    let values = |day: &SeatDay| BarValues { parts: vec![super::seats::peak(day)], limit: Some(day.count) };
    let bars = usage::daily_bars(from, to, |date| days.iter().find(|day| day.day == date).map(values));
    Ok(Block::Chart(Chart::new("Peak by day", Unit::Seats, &["Peak"], &bars)))
}

fn seats(seats: &SeatDemand, chart: Result<Block>) -> Section {
    let users = seats.denied_users.filter(|users| (1..seats.true_denials).contains(users));
    let users = users.map(|users| format!("If each user is counted only once a day, the total is {users}."));
    let repeats_verdict = seats.verdict.as_ref().is_some_and(|verdict| verdict.reason == seats.text);
    let facts = [
        ("Today's seats", verdict(seats.verdict.as_ref())),
        ("Licensed", Cell::number(seats.count)),
        ("Most held at once", Cell::number(seats.peak_used)),
        ("True denials", Cell::number(seats.true_denials).note(users.unwrap_or_default())),
        ("Waiting time", Cell::figure(format!("{} hours", hours(seats.waited_ms))).note(waiters(seats.served))),
    ];

    let section = Section::new(&format!("Seats of {}", seats.product)).half();
    if seats.levels.is_empty() && seats.peak_used == 0 && seats.true_denials == 0 && seats.waited_ms == 0 {
        // Only the verdict and the licensed number say anything about a type without data.
        return section.block(Block::facts(facts.into_iter().take(2)));
    }

    section
        .block(Block::facts(facts))
        .block(chart)
        .blocks((!repeats_verdict).then(|| Block::text(&seats.text)))
        .block(levels("Seats held", &seats.levels).or("No seat time was measured."))
}

fn waiters(served: u64) -> String {
    match served {
        0 => String::new(),
        1 => "For 1 checkout".to_owned(),
        _ => format!("For {served} checkouts"),
    }
}

/// Shows for how long each number of seats was needed. `levels` is sorted by that number, whose column
/// is called `head`.
///
/// Neighboring numbers share a row if there are too many. For example, with a peak of 30 seats and at most 12 rows, the
/// step is 3, and the rows are 0, 1–3, 4–6 and so on.
pub(super) fn levels(head: &str, levels: &[SeatLevel]) -> Table {
    let step = levels.last().map_or(1, |highest| highest.seats.div_ceil(MAX_LEVELS).max(1));
    let mut ranges: BTreeMap<u64, Vec<&SeatLevel>> = BTreeMap::new();
    for level in levels {
        ranges.entry(level.seats.div_ceil(step)).or_default().push(level);
    }

    let rows = ranges.values().filter_map(|range| {
        let first = range.first()?;
        let last = range.last()?;
        let seats =
            if range.len() == 1 { first.seats.to_string() } else { format!("{}–{}", first.seats, last.seats) };
        let ms = range.iter().map(|level| level.ms).fold(0, u64::saturating_add);
        let covers = Cell::bar(&percent_text(last.covered_ppm), last.covered_ppm);
        Some(vec![Cell::text(seats), Cell::figure(hours(ms)), covers])
    });
    Table::new(&[head, "Hours", "Covers"], rows)
}
