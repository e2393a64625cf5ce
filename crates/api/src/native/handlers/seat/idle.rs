//! Describes a type that has free seats, but none that a new job could get. The text says what the free ones are kept for.

use quartermaster_core::projection::seat::{IdleSeats, Obstacle};
use quartermaster_presentation::health::{Advice, option, with_name};
use quartermaster_types::quantity::counted;

use crate::native::schema::Remedy;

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

/// Returns the step that would put the free seats to use.
pub(in crate::native) fn advice(name: &str, idle: IdleSeats<'_>) -> Advice {
    let advice = match idle.obstacle {
        Obstacle::Reservations => {
            Advice::new("reduce the reservations if their owners do not need them", &with_name("seat show", name, ""))
        }
        Obstacle::Request(id) => {
            let step = format!("wait for the holders to finish, or remove the request with `seat release {id}`");
            Advice::new(&step, &with_name("seat queue", name, ""))
        }
        Obstacle::Shortage => {
            let sessions = format!("seat sessions {}", option("--type", name));
            Advice::new("release a seat whose workers are unused, or buy more workers", &sessions)
        }
    };
    advice.offer(Remedy::ReleaseSeat, name)
}
