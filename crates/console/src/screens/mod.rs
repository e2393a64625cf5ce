//! The console's screens. Each module has one screen and the detail pages that belong to it.

pub(super) mod attention;
mod cluster;
mod features;
mod first_steps;
mod journal;
mod license_use;
pub(super) mod licenses;
mod missing_data;
mod own_items;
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
use super::view::{Page, ScreenGroup, ScreenLink};
use super::visit::Visit;

/// The groups of the navigation, with the path below `/ui/` and the title of each screen.
const GROUPS: [(&str, &[(&str, &str)]); 6] = [
    ("", &[("", "Today")]),
    ("Volume", &[("pools", "Pools and slaves"), ("usage", "Usage")]),
    ("", &[("seats", "Seats")]),
    ("Licenses", &[("licenses", "Installed"), ("sources", "Sources"), ("renewals", "Renewals")]),
    ("Reports", &[("statement", "Statement"), ("journal", "Journal"), ("do/true-up", "True-up report")]),
    ("Administration", &[("cluster", "Cluster"), ("people", "People"), ("settings", "Settings")]),
];

/// Returns the screens that this user may see.
pub(super) fn navigation(visit: &Visit) -> Vec<ScreenGroup> {
    let mut groups = Vec::new();
    for (title, all) in GROUPS {
        let visible = all.iter().filter(|(name, _)| may_see(visit, name));
        let screens: Vec<_> =
            visible.map(|&(name, label)| ScreenLink { name, title: label, url: visit.page(name) }).collect();
        if !screens.is_empty() {
            groups.push(ScreenGroup { title, screens });
        }
    }
    groups
}

fn may_see(visit: &Visit, screen: &str) -> bool {
    match screen {
        "journal" => visit.may(Right::ReadJournal),
        "do/true-up" => visit.may(Right::ReadJournal) && !visit.is_historical(),
        "seats" => visit.may(Right::View) || visit.may(Right::TakeSeats),
        "pools" | "statement" => visit.may(Right::View) || !visit.identity.pools.is_empty(),
        "people" => true,
        _ => visit.may(Right::View),
    }
}

/// Builds the page at `/ui/NAME`. An empty name selects the first screen that the user may see.
pub(super) async fn show(visit: &Visit, name: &str) -> Result<Page> {
    let start_screen = navigation(visit).first().map_or("", |group| group.screens[0].name);
    let name = if name.is_empty() { start_screen } else { name };

    let page = match name {
        "" => today::screen(visit).boxed(),
        "messages" => today::messages(visit).boxed(),
        "licenses" => licenses::screen(visit).boxed(),
        "license" => licenses::license(visit).boxed(),
        "pools" => pools::screen(visit).boxed(),
        "pool" => pools::pool(visit).boxed(),
        "slaves" => pools::slaves_of_pool(visit).boxed(),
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
