//! The Seats screen and the page of a seat type: holders, queue, history and limits.

use quartermaster_core::domain::account::user::Right;
use quartermaster_presentation::fields::name;
use quartermaster_types::api::{self as api, JournalPage, Seat, SeatBinding, SeatDay, SeatState, SeatType, Topic};
use quartermaster_types::duration;
use serde_json::json;

use super::usage::BarValues;
use super::{features, journal, own_items, period, usage};
use crate::api::Result;
use crate::forms::{ActionId, SEAT_RULES};
use crate::list::{Filter, List, SEARCH};
use crate::url::Url;
use crate::view::{Block, Cell, Chart, Notice, Page, Section, Table, Tone, Unit, grouped};
use crate::visit::Visit;

pub(super) const TYPE_HEADS: [&str; 7] = ["Type", "Held", "Waiting", "Available", "Reserved", "Borrowed", "Workers"];
pub(super) const NO_SEATS: &str = "No license grants seats.";
/// Number of recent refusals that are shown.
const MAX_REFUSALS: usize = 10;
/// Number of days before today that are searched for refusals.
const REFUSAL_DAYS: u16 = 29;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let types = List { title: "Types", name: "seats", heads: &TYPE_HEADS, empty: NO_SEATS, ..List::default() };
    let leases_paused =
        Notice::new(Tone::Info, "Leases are paused.").more("Sessions do not expire while the cluster has no leader.");
    Ok(Page::new("seats", "Seats")
        .notice(visit.is_stale().then_some(leases_paused))
        .links(visit.actions(&[ActionId::BindSeats], ""))
        .section(types.section(visit, |seats| type_row(visit, seats)).await)
        .section(sessions(visit, "").await)
        .section(refusals(visit, "").await))
}

pub(super) fn type_row(visit: &Visit, seats: &SeatType) -> Vec<Cell> {
    let page = visit.page("seat-type").with("name", &seats.product);
    let count = |count, state: SeatState| Cell::number(count).link(page.clone().with("sessions.state", state));
    let binding = seats.binding.as_ref();
    let outside = binding.and_then(|binding| binding.outside);
    let breakdown = outside.map(|outside| format!("{} by jobs and {} outside", grouped(seats.used), grouped(outside)));
    // The bar includes the seats in use outside, but these must not push it beyond the total.
    let held_outside = outside.unwrap_or(0).min(seats.count.saturating_sub(seats.used));

    let available = seats.available.map_or_else(|| Cell::text("unknown"), Cell::number);
    let available = available.note(binding.map_or_default(reading));

    vec![
        visit.named("seat-type", &seats.product).note(&seats.description),
        Cell::share(seats.used + held_outside, seats.count).note(breakdown.unwrap_or_default()),
        count(seats.waiting, SeatState::Waiting),
        if seats.closed { available.further_note("Nobody is allowed") } else { available },
        Cell::number(seats.kept),
        count(seats.borrowed, SeatState::Borrowed),
        Cell::share(seats.used_workers, seats.workers),
    ]
}

/// Describes the age of a bound type's last reading.
fn reading(binding: &SeatBinding) -> String {
    let stale = if binding.stale { "stale, " } else { "" };
    binding
        .age_ms
        .map_or_else(|| "not read yet".to_owned(), |ms| format!("{stale}read {} ago", duration::rough(ms / 1_000)))
}

fn binding_section(visit: &Visit, binding: &SeatBinding) -> Section {
    let seats = |count: Option<u64>| count.map_or_else(|| Cell::text("unknown"), Cell::number);
    let source =
        if visit.may(Right::View) { visit.named("source", &binding.source) } else { Cell::text(&binding.source) };
    let feature = if visit.may(Right::View) {
        features::link(visit, &binding.source, &binding.feature)
    } else {
        Cell::text(&binding.feature)
    };

    Section::new("Binding").block(Block::facts([
        ("Source", source),
        ("Feature", feature),
        ("Spare seats", Cell::number(binding.spare)),
        ("In use outside the queue", seats(binding.outside)),
        ("Of those, reserved for others", Cell::number(binding.reserved)),
        ("Of those, queued at the server", Cell::number(binding.queued)),
        ("Withheld until the next reading", Cell::number(binding.withheld)),
        ("Held but not listed by the server", seats(binding.unmatched)),
        ("Last reading", binding.read_at.map_or_else(|| Cell::text("none"), |time| visit.clock.relative(time))),
    ]))
}

pub(super) async fn seat_type(visit: &Visit) -> Result<Page> {
    let seats: SeatType = visit.api.get(Url::api("seats").join(visit.name()?)).await?;
    let name = &seats.product;
    let (peaks, denials) = history(visit, name).await?;

    let can_cancel = seats.waiting > 0 && seats.limits.is_some() && visit.may(Right::ManageSeats);
    let queue_actions: &[ActionId] = if can_cancel { &[ActionId::CancelWaiting] } else { &[] };

    let binding = seats.binding.as_ref();
    let stale_reading = binding.filter(|binding| binding.stale).map(|binding| {
        let reason = format!("Feature {} of source {} has no recent reading.", binding.feature, binding.source);
        Notice::new(Tone::Warning, "No seats are granted.").more(reason)
    });
    let binding_actions: &[ActionId] =
        if binding.is_some() { &[ActionId::RebindSeats, ActionId::UnbindSeats] } else { &[] };
    let holders = match binding.filter(|binding| !binding.stale && visit.may(Right::View)) {
        Some(binding) => Some(features::holders(visit, &binding.source, &binding.feature).await),
        None => None,
    };

    Ok(Page::new("seats", name)
        .notice(stale_reading)
        .lead(&seats.description)
        .links(visit.history(name))
        .actions(visit.actions(&[ActionId::ReserveSeats], name))
        .actions(visit.actions(queue_actions, name))
        .actions(visit.actions(binding_actions, name))
        .section(own_items::of(visit, Topic::Seats, &[name]).await)
        // The tiles repeat the type's row on the Seats screen, without the name in its first column.
        .section(Section::new("").block(Block::tiles(TYPE_HEADS.into_iter().zip(type_row(visit, &seats)).skip(1))))
        .section(binding.map(|binding| binding_section(visit, binding)))
        .section(sessions(visit, name).await)
        .section(holders)
        .section(peaks)
        .section(denials)
        .section(refusals(visit, name).await)
        .section(rules_section(visit, &seats))
        .section(visit.may(Right::View).then(|| reservations(&seats)))
        .section(token_limits(visit, &seats)))
}

/// Shows the seat rules. Those that name other users require the permission to view.
fn rules_section(visit: &Visit, seats: &SeatType) -> Section {
    let values = json!(seats.rules);
    let names_others = |rule: &str| [name!(SeatRules.allow), name!(SeatRules.deny)].contains(&rule);
    let rules = SEAT_RULES.iter().filter(|rule| visit.may(Right::View) || !names_others(rule.name)).map(|rule| {
        match &values[rule.name] {
            allowed if rule.name == name!(SeatRules.allow) => (rule.label, Cell::names(rule.text(allowed).lines())),
            value => (rule.label, Cell::field(&visit.clock, rule.name, value)),
        }
    });
    let priorities = seats.rules.iter().flat_map(|rules| &rules.priorities).filter(|_| visit.may(Right::View));
    let priorities: Vec<String> = priorities.map(|(principal, priority)| format!("{principal} ({priority})")).collect();
    let priorities = (!priorities.is_empty()).then(|| ("Priorities", Cell::names(&priorities)));
    Section::new("Limits")
        .half()
        .links(visit.actions(&[ActionId::LimitSeats], &seats.product))
        .block(Block::facts(rules.chain(priorities)))
}

fn reservations(seats: &SeatType) -> Section {
    let mut rows = Vec::new();
    for reservation in seats.reservations.iter().flatten() {
        rows.push(vec![Cell::text(&reservation.principal), Cell::share(reservation.used, reservation.seats)]);
    }
    Section::new("Reservations").half().block(Table::new(&["For", "In use"], rows).or("No seats are reserved."))
}

fn token_limits(visit: &Visit, seats: &SeatType) -> Option<Section> {
    if !visit.may(Right::View) {
        return None;
    }

    let limits = seats.limits.as_ref()?;
    let rows = limits.iter().map(|limit| vec![Cell::text(&limit.principal), Cell::share(limit.used, limit.tokens)]);
    let table = Table::new(&["For", "In use"], rows).or("No user or group has a limit.");
    Some(Section::new("Seat limits").half().links(visit.actions(&[ActionId::LimitTokens], &seats.product)).block(table))
}

/// Charts the daily peaks of the selected period and, if there were any, its true denials.
async fn history(visit: &Visit, seat_type: &str) -> Result<(Section, Option<Section>)> {
    let (from, to) = period::days(visit);
    let url = Url::api("seats").join(seat_type).join("history").with("from", from).with("to", to);
    let days = visit.api.get::<api::Page<SeatDay>>(url).await?.items;
    let chart = |title, series, values: fn(&SeatDay) -> BarValues| {
        let bars = usage::daily_bars(from, to, |date| days.iter().find(|day| day.day == date).map(values));
        Section::new(title).block(Block::Chart(Chart::new(title, Unit::Seats, &[series], &bars)))
    };

    let mut peaks = chart("Peak by day", "Peak", |day| BarValues { parts: vec![peak(day)], limit: Some(day.count) });
    peaks.note = match days.iter().filter(|day| day.peak_used > 0).max_by_key(|day| peak(day)) {
        // Only a bound type has `peak_seats`. Its note says "jobs", because seats in use outside are not included.
        Some(day) if day.peak_seats.is_some() => {
            format!("jobs held at most {} of {}", grouped(peak(day)), grouped(day.count))
        }
        Some(day) => format!("at most {} of {}", grouped(day.peak_used), grouped(day.count)),
        None if days.iter().any(|day| day.peak_seats.is_some()) => "no job held a seat".to_owned(),
        None => "no seat was used".to_owned(),
    };

    let has_denials = days.iter().any(|day| day.true_denials > 0);
    let denials = has_denials.then(|| {
        chart("True denials by day", "True denials", |day| BarValues { parts: vec![day.true_denials], limit: None })
    });
    let no_denials = (!has_denials).then_some(Block::Empty("There were no true denials in this period."));
    Ok((peaks.presets(period::presets(visit, Some((from, to)))).blocks(no_denials), denials))
}

/// Returns a day's peak. For a bound type, it counts the other server's seats, of which one job may hold several.
pub(super) fn peak(day: &SeatDay) -> u64 {
    day.peak_seats.unwrap_or(day.peak_used)
}

/// Lists the holders and the queue of one seat type, or of all types if `seat_type` is empty.
async fn sessions(visit: &Visit, seat_type: &str) -> Section {
    let list = List {
        title: if visit.may(Right::View) { "Holders and queue" } else { "Your seats" },
        name: "sessions",
        fixed_params: &[("type", seat_type)],
        filters: &[SEARCH, Filter::Choice("state", "State", SeatState::WORDS)],
        heads: &["User", "Type", "Workers", "State", "Held for", "Client", "Last heartbeat", "Lease ends", "Actions"],
        empty: if visit.may(Right::View) {
            "No seats are held or queued."
        } else {
            "You have no held or queued seats. Other users' seats are not shown."
        },
        ..List::default()
    };
    list.section(visit, |seat: &Seat| session_row(visit, seat)).await
}

fn session_row(visit: &Visit, seat: &Seat) -> Vec<Cell> {
    let state = match seat.state {
        SeatState::Waiting => {
            let waited = duration::rough(visit.clock.now.millis().saturating_sub(seat.since.millis()) / 1_000);
            let position = seat.position.unwrap_or(0);
            let reason = seat.why_waiting().map_or_default(|reason| format!("; {reason}"));
            Cell::badge(Tone::Warning, "waiting").note(format!("{waited}, position {position}{reason}"))
        }
        SeatState::Borrowed => Cell::badge(Tone::Info, "borrowed").note("Valid offline until its proof expires"),
        other => Cell::badge(Tone::Good, other.as_str()),
    };

    let action = match seat.state {
        _ if seat.user != visit.identity.username => ActionId::ReleaseSeat,
        SeatState::Waiting => ActionId::LeaveQueue,
        _ => ActionId::ReturnSeat,
    };

    vec![
        Cell::text(&seat.user),
        visit.named("seat-type", &seat.product),
        Cell::number(seat.workers),
        state,
        seat.held_ms.map_or(Cell::text(""), |ms| Cell::span(ms, seat.since)),
        Cell::text(if seat.client.is_empty() { &seat.address } else { &seat.client }).note(&seat.address),
        visit.clock.relative(seat.last_beat),
        visit.clock.relative(seat.ends),
        Cell::links(visit.actions(&[action], &seat.seat.to_string())),
    ]
}

async fn refusals(visit: &Visit, seat_type: &str) -> Option<Section> {
    if !visit.may(Right::ReadJournal) {
        return None;
    }

    let url = Url::api("journal").with("kind", "take_seat").with("outcome", "refused").with("object", seat_type);
    // `u64::MAX` makes the search run backward from the journal's end.
    let url = url.with("from", visit.clock.days_ago(REFUSAL_DAYS)).with("before", u64::MAX).with("limit", MAX_REFUSALS);
    let table = |page: JournalPage| Table::new(&journal::HEADS, journal::rows(visit, &page)).or("No recent refusals.");
    Some(Section::new("Recent refusals").block(visit.api.get(url).await.map(table)))
}
