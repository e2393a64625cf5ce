//! The console's screens. Each module has one screen and the detail pages that belong to it.

pub(super) mod attention;
mod cluster;
mod features;
mod journal;
pub(super) mod licenses;
mod people;
mod period;
pub(super) mod period_form;
mod pools;
pub(super) mod renewals;
mod seats;
mod settings;
mod sources;
pub(super) mod statement;
mod today;
mod top;
mod totals;
mod usage;
mod week_earlier;

use futures_util::FutureExt as _;
use quartermaster_core::domain::account::user::Right;

use super::api::{Problem, Result};
use super::view::Page;
use super::visit::Visit;

/// The path below `/ui/` and the title of each screen.
const SCREENS: [(&str, &str); 12] = [
    ("", "Today"),
    ("licenses", "Licenses"),
    ("pools", "Pools and slaves"),
    ("usage", "Usage"),
    ("seats", "Seats"),
    ("sources", "Sources"),
    ("statement", "Statement"),
    ("renewals", "Renewals"),
    ("journal", "Journal"),
    ("cluster", "Cluster"),
    ("people", "People"),
    ("settings", "Settings"),
];

/// Returns the screens that this user may see.
pub(super) fn open_to(visit: &Visit) -> impl Iterator<Item = (&'static str, &'static str)> {
    SCREENS.into_iter().filter(|(name, _)| match *name {
        "journal" => visit.may(Right::ReadJournal),
        "seats" => visit.may(Right::View) || visit.may(Right::TakeSeats),
        "pools" | "statement" => visit.may(Right::View) || !visit.identity.pools.is_empty(),
        "people" => true,
        _ => visit.may(Right::View),
    })
}

pub(super) async fn show(visit: &Visit, name: &str) -> Result<Page> {
    let first = open_to(visit).next().map_or("", |(name, _)| name);
    let page = match if name.is_empty() { first } else { name } {
        "" => today::screen(visit).boxed(),
        "messages" => today::messages(visit).boxed(),
        "licenses" => licenses::screen(visit).boxed(),
        "license" => licenses::license(visit).boxed(),
        "pools" => pools::screen(visit).boxed(),
        "pool" => pools::pool(visit).boxed(),
        "slave" => pools::slave(visit).boxed(),
        "usage" => usage::screen(visit).boxed(),
        "seats" => seats::screen(visit).boxed(),
        "seat-type" => seats::seat_type(visit).boxed(),
        "sources" => sources::screen(visit).boxed(),
        "feature" => features::page(visit).boxed(),
        "source" => sources::source(visit).boxed(),
        "statement" => statement::screen(visit).boxed(),
        "renewals" => renewals::screen(visit).boxed(),
        "journal" => journal::screen(visit).boxed(),
        "record" => journal::record(visit).boxed(),
        "cluster" => cluster::screen(visit).boxed(),
        "people" => people::screen(visit).boxed(),
        "settings" => settings::screen(visit).boxed(),
        "user" => people::user(visit).boxed(),
        _ => return Err(Problem::no_page()),
    };
    page.await
}
