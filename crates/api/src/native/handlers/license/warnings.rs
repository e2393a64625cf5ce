//! Adds the consequences of a change of licenses to its response, as warnings.

use std::mem::discriminant;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::license::in_force::{in_force, product_of};
use quartermaster_core::domain::name::from_hex;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::license::changes;
use quartermaster_core::projection::license::consequences::{self, Consequence};
use quartermaster_system::zone::Zone;
use quartermaster_types::duration::DAY_MS;
use quartermaster_types::quantity::counted;

use crate::Call;
use crate::response::Response;
use crate::submit::Preview;

/// Maximum number of warnings of one kind, so that many pools or licenses do not displace the other kinds.
const MAX_PER_KIND: usize = 4;
/// Maximum length of all warnings together. By default, nginx rejects a response whose headers exceed 4 KB.
const MAX_WARNING_BYTES: usize = 1_500;
/// A license that expires within this time is due for renewal. Earlier, a second license for the same product is more
/// likely meant as an addition.
const RENEWAL_PERIOD_MS: u64 = 90 * DAY_MS;

/// Adds the warnings, if the request has changed licenses or is a dry run of such a change.
pub(in crate::native) fn add(call: &Call, mut response: Response) -> Response {
    let Some(Preview { before, after, starts, changes_licenses: true }) = call.head.preview.get().map(AsRef::as_ref)
    else {
        return response;
    };

    let later = starts.map(|starts| (starts, changes::at_start(&before.state, &after.state, starts)));
    let mut periods = vec![(String::new(), consequences::between(&before.state, &after.state))];
    if let Some((starts, [without, with])) = &later {
        let time = Zone::named(&after.state.settings.zone).format((*starts).into(), "%F %R");
        periods.push((format!("from {time}, "), consequences::between(without, with)));
    }

    let mut room = MAX_WARNING_BYTES;
    let mut omitted = 0;
    let mut is_incomplete = false;
    for (prefix, mut all) in periods {
        if is_routine_renewal(&all, &after.state) {
            continue;
        }
        all.retain(|consequence| !is_requested(call, consequence));
        if !call.caller().may(Right::View) {
            is_incomplete |= !all.iter().all(is_about_license);
            all.retain(is_about_license);
        }
        for kind in all.chunk_by(|one, other| discriminant(one) == discriminant(other)) {
            omitted += kind.len();
            for text in kind.iter().take(MAX_PER_KIND).map(|consequence| format!("{prefix}{consequence}")) {
                let Some(left) = room.checked_sub(text.len()) else { break };
                response = response.with_warning(&text);
                room = left;
                omitted -= 1;
            }
        }
    }

    if omitted > 0 {
        response = response.with_warning(&format!("this change has {}", counted(omitted as u64, "more such effect")));
    }
    if is_incomplete {
        response = response.with_warning("this change affects limits or pools; the details need the `view` permission");
    }
    response
}

/// Returns true for the removal of a license that the request names, which is no surprise.
fn is_requested(call: &Call, consequence: &Consequence<'_>) -> bool {
    let Consequence::Removed(license) = consequence else { return false };
    call.path_params.iter().flat_map(|ids| ids.split(',')).any(|id| from_hex(id) == Some(license.id))
}

/// Returns true if the only consequence is that a product's license gives way to its renewal.
fn is_routine_renewal(all: &[Consequence<'_>], after: &State) -> bool {
    let [Consequence::Removed(old)] = all else { return false };
    let Some(new) = product_of(old).and_then(|product| in_force(after, product)) else { return false };
    let was_due = old.expires <= after.now.plus_ms(RENEWAL_PERIOD_MS);
    was_due && new.owner == old.owner && new.starts <= after.now && new.expires > old.expires
}

/// Returns true for the consequences that reveal no quota, pool or usage.
const fn is_about_license(consequence: &Consequence<'_>) -> bool {
    use Consequence::{EarlierExpiry, Edition, Lockout, Removed, RemovedForGood, Untrusted};
    matches!(consequence, Lockout | Removed(_) | RemovedForGood(_) | Untrusted(_) | EarlierExpiry(_) | Edition { .. })
}
