//! Describes a type that has free seats, but none that a new job could get. The text says what the free ones are kept for.

use quartermaster_core::projection::seat::{IdleSeats, Obstacle};
use quartermaster_presentation::health::{ItemBuilder as _, option, with_name};
use quartermaster_types::quantity::counted;

use crate::native::schema::{AttentionItem, Remedy};

/// Returns the description of a type with `count` seats. `unit` is the word for what a request's size counts.
pub(in crate::native) fn text(name: &str, count: u64, waiting: u64, idle: IdleSeats<'_>, unit: &str) -> String {
    let total = counted(count, "seat");
    let purposes = purposes(idle, unit);
    format!("Seat type {name} has {} of {total} free but unavailable ({purposes}), {waiting} waiting", idle.free)
}

/// Lists what the free seats are kept for.
pub(super) fn purposes(idle: IdleSeats<'_>, unit: &str) -> String {
    let IdleSeats { free, reserved, owner, kept_for, .. } = idle;
    let mut purposes = Vec::new();
    if reserved > 0 {
        let owner = owner.map_or_else(|| "several users or groups".to_owned(), ToString::to_string);
        purposes.push(format!("{reserved} reserved for {owner}"));
    }

    let others = free - reserved;
    if others > 0 {
        purposes.push(match kept_for {
            Some(entry) => {
                let size = counted(entry.need.least, unit);
                format!("{others} kept for request {} of {}, which needs {size}", entry.id, entry.user)
            }
            None => format!("{others} without enough workers"),
        });
    }
    purposes.join("; ")
}

/// Adds the step that would put the free seats to use.
pub(in crate::native) fn with_advice(item: AttentionItem, name: &str, idle: IdleSeats<'_>) -> AttentionItem {
    let item = item.offer(Remedy::ReleaseSeat, name);
    match idle.obstacle {
        Obstacle::Reservations => {
            item.next("reduce the reservations if their owners do not need them", &with_name("seat show", name, ""))
        }
        Obstacle::Request(id) => {
            let step = format!("wait for the holders to finish, or remove the request with `seat release {id}`");
            item.next(&step, &with_name("seat queue", name, ""))
        }
        Obstacle::Shortage => {
            let sessions = format!("seat sessions {}", option("--type", name));
            item.next("release a seat whose workers are unused, or buy more workers", &sessions)
        }
    }
}
