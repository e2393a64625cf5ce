//! Seats: who has them, who waits, and are there enough?

use serde_json::{Value, json};

use super::{journal, usage};
use crate::console::api::{Fields as _, Result};
use crate::console::forms::SEAT_RULES;
use crate::console::list::{Filter, List, SEARCH};
use crate::console::url::Url;
use crate::console::view::{Block, Cell, Chart, Notice, Page, Section, Table, Tone, Unit};
use crate::console::visit::Visit;
use crate::domain::account::user::Right;

pub(super) const TYPE_HEADS: [&str; 7] = ["Type", "Held", "Waiting", "Free", "Reserved", "Borrowed", "Workers"];
pub(super) const NO_SEATS: &str = "No license grants seats.";
/// How many of the last refusals are shown.
const REFUSALS: usize = 10;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let types = List { title: "Types", name: "seats", heads: &TYPE_HEADS, empty: NO_SEATS, ..List::default() };
    let frozen = Notice::new(Tone::Info, "No lease ends meanwhile.").more("Time passes only through a leader.");
    Ok(Page::new("seats", "Seats")
        .notice(visit.age.map(|_| frozen))
        .section(types.section(visit, |seats| type_row(visit, seats)).await)
        .section(sessions(visit, "").await)
        .section(refusals(visit, "").await))
}

pub(super) fn type_row(visit: &Visit, seats: &Value) -> Vec<Cell> {
    let page = visit.page("seat-type").with("name", seats.text("type"));
    let count = |state| Cell::number(seats.number(state)).link(page.clone().with("sessions.state", state));
    vec![
        visit.named("seat-type", seats.text("type")).note(seats.text("description")),
        Cell::share(seats.number("used"), seats.number("count")),
        count("waiting"),
        Cell::number(seats.number("free")),
        Cell::number(seats.number("kept")),
        count("borrowed"),
        Cell::share(seats.number("used_workers"), seats.number("workers")),
    ]
}

pub(super) async fn seat_type(visit: &Visit) -> Result<Page> {
    let url = Url::api("seats").join(visit.name()?);
    let seats = visit.api.get(url.clone()).await?;
    let name = seats.text("type");
    let period =
        json!({"from": visit.clock.days_ago(usage::MONTH).to_string(), "to": visit.clock.days_ago(0).to_string()});
    let history = visit.api.get(url.join("history").with("from", period.text("from"))).await?;
    let chart = |title, series, field: &str, limit: &str| {
        let bars =
            usage::daily_bars(&period, history.list("items"), |day| (vec![day.number(field)], day[limit].as_u64()));
        Section::new(title).half().block(Block::Chart(Chart::new(title, Unit::Seats, &[series], &bars)))
    };
    let rules =
        SEAT_RULES.iter().map(|rule| (rule.label, Cell::field(&visit.clock, rule.name, &seats["rules"][rule.name])));
    let reservations = seats.list("reservations").iter().map(|reservation| {
        vec![Cell::text(reservation.text("for")), Cell::share(reservation.number("used"), reservation.number("seats"))]
    });
    let reservations = Table::new(&["For", "In use"], reservations).or("No seats are reserved.");
    Ok(Page::new("seats", name)
        .lead(seats.text("description"))
        .links(visit.history(name))
        .links(visit.actions(&["reserve-seats", "limit-seats"], name))
        .section(Section::new("").block(Block::tiles(TYPE_HEADS.into_iter().zip(type_row(visit, &seats)).skip(1))))
        .section(chart("Peak by day", "Peak", "peak_used", "count"))
        .section(chart("True denials by day", "True denials", "true_denials", ""))
        .section(sessions(visit, name).await)
        .section(refusals(visit, name).await)
        .section(Section::new("Limits").half().block(Block::facts(rules)))
        .section(Section::new("Reservations").half().block(reservations)))
}

/// Who holds a seat of a type, or of any, and who waits for one.
async fn sessions(visit: &Visit, seat_type: &str) -> Section {
    let list = List {
        title: "Holders and queue",
        name: "sessions",
        only: &[("type", seat_type)],
        filters: &[SEARCH, Filter::Choice("state", "State", &["held", "borrowed", "waiting"])],
        heads: &["User", "Type", "State", "From", "Since", "Last heard", "Ends", "Actions"],
        empty: "Nobody holds a seat or waits for one.",
    };
    let row = |seat: &Value| {
        let state = match seat.text("state") {
            "waiting" => Cell::badge(Tone::Warning, "waiting").note(format!("Place {}", seat.number("position"))),
            "borrowed" => Cell::badge(Tone::Info, "borrowed").note("Its proof is good until it ends"),
            other => Cell::badge(Tone::Good, other),
        };
        vec![
            Cell::text(seat.text("user")),
            visit.named("seat-type", seat.text("type")),
            state,
            Cell::text(seat.text("address")).note(seat.text("client")),
            visit.clock.relative(seat.text("since")),
            visit.clock.relative(seat.text("last_beat")),
            visit.clock.relative(seat.text("ends")),
            Cell::links(visit.actions(&["release-seat"], &seat["seat"].to_string())),
        ]
    };
    list.section(visit, row).await
}

async fn refusals(visit: &Visit, seat_type: &str) -> Option<Section> {
    if !visit.may(Right::ReadJournal) {
        return None;
    }
    let url = Url::api("journal").with("kind", "take_seat").with("outcome", "refused").with("object", seat_type);
    let url = url.with("from", visit.clock.days_ago(usage::MONTH)).with("before", u64::MAX).with("limit", REFUSALS);
    let table = |page: Value| Table::new(&journal::HEADS, journal::rows(visit, &page)).or("Nobody was refused lately.");
    Some(Section::new("Last refusals").block(visit.api.get(url).await.map(table)))
}
