//! Adds the consequences of a change of licenses to its response, as warnings.

use std::mem::discriminant;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::name::from_hex;
use quartermaster_core::projection::changes;
use quartermaster_core::projection::consequences::{self, Consequence};
use quartermaster_system::zone::Zone;
use quartermaster_types::quantity::counted;

use crate::Call;
use crate::response::Response;
use crate::submit::Preview;

/// Maximum number of warnings of one kind, so that many pools or licenses do not displace the other kinds.
const MAX_PER_KIND: usize = 4;
/// Maximum length of all warnings together. By default, nginx rejects a response whose headers exceed 4 KB.
const MAX_WARNING_BYTES: usize = 1_500;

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

/// Returns true for the consequences that reveal no quota, pool or usage.
const fn is_about_license(consequence: &Consequence<'_>) -> bool {
    use Consequence::{EarlierExpiry, Edition, Lockout, Removed, RemovedForGood, Untrusted};
    matches!(consequence, Lockout | Removed(_) | RemovedForGood(_) | Untrusted(_) | EarlierExpiry(_) | Edition { .. })
}
