//! The Seats screen and the page of a seat type: holders, queue, history and limits.

use quartermaster_api::fields::name;
use quartermaster_core::domain::account::user::Right;
use quartermaster_types::api::{self as api, JournalPage, Seat, SeatDay, SeatState, SeatType};
use serde_json::json;

use super::{journal, usage};
use crate::api::Result;
use crate::forms::SEAT_RULES;
use crate::list::{Filter, List, SEARCH};
use crate::url::Url;
use crate::view::{Block, Cell, Chart, Notice, Page, Section, Table, Tone, Unit};
use crate::visit::Visit;

pub(super) const TYPE_HEADS: [&str; 7] = ["Type", "Held", "Waiting", "Free", "Reserved", "Borrowed", "Workers"];
pub(super) const NO_SEATS: &str = "No license grants seats.";
/// Number of recent refusals that are shown.
const MAX_REFUSALS: usize = 10;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let types = List { title: "Types", name: "seats", heads: &TYPE_HEADS, empty: NO_SEATS, ..List::default() };
    let frozen =
        Notice::new(Tone::Info, "Leases are paused.").more("Sessions do not expire while the cluster has no leader.");
    Ok(Page::new("seats", "Seats")
        .notice(visit.age.map(|_| frozen))
        .section(types.section(visit, |seats| type_row(visit, seats)).await)
        .section(sessions(visit, "").await)
        .section(refusals(visit, "").await))
}

pub(super) fn type_row(visit: &Visit, seats: &SeatType) -> Vec<Cell> {
    let page = visit.page("seat-type").with("name", &seats.product);
    let count = |count, state: SeatState| Cell::number(count).link(page.clone().with("sessions.state", state));
    vec![
        visit.named("seat-type", &seats.product).note(&seats.description),
        Cell::share(seats.used, seats.count),
        count(seats.waiting, SeatState::Waiting),
        Cell::number(seats.free),
        Cell::number(seats.kept),
        count(seats.borrowed, SeatState::Borrowed),
        Cell::share(seats.used_workers, seats.workers),
    ]
}

pub(super) async fn seat_type(visit: &Visit) -> Result<Page> {
    let url = Url::api("seats").join(visit.name()?);
    let seats: SeatType = visit.api.get(url.clone()).await?;
    let name = &seats.product;
    let (from, to) = (visit.clock.days_ago(usage::MONTH), visit.clock.days_ago(0));
    let history: api::Page<SeatDay> = visit.api.get(url.join("history").with("from", from)).await?;
    let chart = |title, series, values: fn(&SeatDay) -> (Vec<u64>, Option<u64>)| {
        let bars = usage::daily_bars(from, to, |date| history.items.iter().find(|day| day.day == date).map(values));
        Section::new(title).half().block(Block::Chart(Chart::new(title, Unit::Seats, &[series], &bars)))
    };
    let all = json!(seats.rules);
    let names_others = |rule: &str| [name!(SeatRules.allow), name!(SeatRules.deny)].contains(&rule);
    let rules = SEAT_RULES
        .iter()
        .filter(|rule| visit.may(Right::View) || !names_others(rule.name))
        .map(|rule| (rule.label, Cell::field(&visit.clock, rule.name, &all[rule.name])));
    let reservations =
        seats.reservations.iter().flatten().map(|reservation| {
            vec![Cell::text(&reservation.principal), Cell::share(reservation.used, reservation.seats)]
        });
    let reservations = Table::new(&["For", "In use"], reservations).or("No seats are reserved.");
    Ok(Page::new("seats", name)
        .lead(&seats.description)
        .links(visit.history(name))
        .links(visit.actions(&["reserve-seats", "limit-seats"], name))
        .section(Section::new("").block(Block::tiles(TYPE_HEADS.into_iter().zip(type_row(visit, &seats)).skip(1))))
        .section(chart("Peak by day", "Peak", |day| (vec![day.peak_used], Some(day.count))))
        .section(chart("True denials by day", "True denials", |day| (vec![day.true_denials], None)))
        .section(sessions(visit, name).await)
        .section(refusals(visit, name).await)
        .section(Section::new("Limits").half().block(Block::facts(rules)))
        .section(visit.may(Right::View).then(|| Section::new("Reservations").half().block(reservations))))
}

/// Lists the holders and the queue of one seat type, or of all types if `seat_type` is empty.
async fn sessions(visit: &Visit, seat_type: &str) -> Section {
    let list = List {
        title: if visit.may(Right::View) { "Holders and queue" } else { "Your seats" },
        name: "sessions",
        only: &[("type", seat_type)],
        filters: &[SEARCH, Filter::Choice("state", "State", SeatState::WORDS)],
        heads: &["User", "Type", "State", "From", "Since", "Last heartbeat", "Expires", "Actions"],
        empty: if visit.may(Right::View) {
            "No seats are held or queued."
        } else {
            "You have no held or queued seats. Other users' seats are not shown."
        },
        ..List::default()
    };
    let row = |seat: &Seat| {
        let state = match seat.state {
            SeatState::Waiting => {
                Cell::badge(Tone::Warning, "waiting").note(format!("Position {}", seat.position.unwrap_or(0)))
            }
            SeatState::Borrowed => Cell::badge(Tone::Info, "borrowed").note("Valid offline until its proof expires"),
            other => Cell::badge(Tone::Good, other.as_str()),
        };
        vec![
            Cell::text(&seat.user),
            visit.named("seat-type", &seat.product),
            state,
            Cell::text(&seat.address).note(&seat.client),
            visit.clock.relative(seat.since),
            visit.clock.relative(seat.last_beat),
            visit.clock.relative(seat.ends),
            Cell::links(visit.actions(&["release-seat"], &seat.seat.to_string())),
        ]
    };
    list.section(visit, row).await
}

async fn refusals(visit: &Visit, seat_type: &str) -> Option<Section> {
    if !visit.may(Right::ReadJournal) {
        return None;
    }
    let url = Url::api("journal").with("kind", "take_seat").with("outcome", "refused").with("object", seat_type);
    let url = url.with("from", visit.clock.days_ago(usage::MONTH)).with("before", u64::MAX).with("limit", MAX_REFUSALS);
    let table = |page: JournalPage| Table::new(&journal::HEADS, journal::rows(visit, &page)).or("No recent refusals.");
    Some(Section::new("Recent refusals").block(visit.api.get(url).await.map(table)))
}
