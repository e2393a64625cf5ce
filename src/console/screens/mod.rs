//! The eight screens, each in a file with the pages of its single things.

mod cluster;
mod journal;
pub(super) mod licenses;
mod people;
mod pools;
mod seats;
mod today;
mod usage;

use futures_util::FutureExt as _;

use super::api::{Problem, Result};
use super::view::Page;
use super::visit::Visit;

/// Their paths below `/ui/`, and their titles.
pub(super) const SCREENS: [(&str, &str); 8] = [
    ("", "Today"),
    ("licenses", "Licenses"),
    ("pools", "Pools and slaves"),
    ("usage", "Usage"),
    ("seats", "Seats"),
    ("journal", "Journal"),
    ("cluster", "Cluster"),
    ("people", "People and settings"),
];

pub(super) async fn show(visit: &Visit, name: &str) -> Result<Page> {
    let page = match name {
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
        "journal" => journal::screen(visit).boxed(),
        "record" => journal::record(visit).boxed(),
        "cluster" => cluster::screen(visit).boxed(),
        "people" => people::screen(visit).boxed(),
        "user" => people::user(visit).boxed(),
        _ => return Err(Problem::no_page()),
    };
    page.await
}
