//! The license in force before rules version 18, when a product had no more than two licenses.
//!
//! Since rules version 17, one renewal can *wait* beside the license in force. Its start removes that license, so the two
//! never count together.

use super::in_force::{is_waiting, of_product, product_of};
use super::{Format, License, LicenseStatus};
use crate::domain::event::Event;
use crate::domain::state::State;

pub(super) fn in_force(state: &State, product: Format) -> Option<&License> {
    // Two have begun only between a renewal's start and the event that follows it.
    let begun = of_product(state, product).filter(|license| !is_waiting(state, license));
    begun.max_by_key(|license| (license.is_trusted(state), license.starts))
}

fn waiting(state: &State, product: Format) -> Option<&License> {
    of_product(state, product).find(|license| is_waiting(state, license))
}

/// Returns the renewal that will take over from a license.
pub(super) fn renewal_of<'a>(state: &'a State, license: &License) -> Option<&'a License> {
    waiting(state, product_of(license)?).filter(|renewal| renewal.id != license.id && renewal.is_trusted(state))
}

/// Returns the licenses that a new one replaces: the one in force, or the waiting renewal if it has not begun either.
pub(super) fn replaced<'a>(state: &'a State, product: Format, license: &License) -> Vec<&'a License> {
    let renewal = waiting(state, product);
    if is_waiting(state, license) {
        return renewal.into_iter().collect();
    }

    // The free license never expires, but is no reason to give up a paid renewal.
    let outlasts = |renewal: &&License| license.key.is_some() && license.expires >= renewal.expires;
    in_force(state, product).into_iter().chain(renewal.filter(outlasts)).collect()
}

/// Returns the event that leaves one license in force at a renewal's start. A renewal whose key is distrusted gives way to
/// a license that is still valid.
pub(super) fn take_over(state: &State, renewal: &License) -> Option<Event> {
    let old = of_product(state, product_of(renewal)?).find(|old| old.id != renewal.id)?;
    let keeps_old = !renewal.is_trusted(state) && old.status(state, renewal.starts) == LicenseStatus::Valid;
    Some(Event::LicenseRemoved { license: if keeps_old { renewal.id } else { old.id } })
}
