//! Tells whoever installs licenses what that means for the acceptances of expiries.

use quartermaster_core::domain::license::License;
use quartermaster_core::domain::license::grants::stated;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::NEVER;
use quartermaster_core::projection::license::changes::only_in;
use quartermaster_core::projection::license::expiry::Coverage;
use quartermaster_core::projection::license::name::name_and_id;

/// Says for each license that replaces an accepted one whether it has kept the acceptance.
pub(super) fn inheritances(before: &State, after: &State) -> Vec<String> {
    let is_accepted = |old: &&License| before.licensing.acceptances.contains_key(&old.id);
    let accepted: Vec<&License> = only_in(before, after).filter(is_accepted).collect();
    if accepted.is_empty() {
        return Vec::new();
    }

    let coverage = Coverage::new(after);
    let mut notes = Vec::new();
    for new in only_in(after, before).filter(|new| new.expires != NEVER) {
        let amounts = stated(new);
        let related = accepted.iter().filter(|old| stated(old).keys().any(|allowance| amounts.contains_key(allowance)));
        let Some(old) = related.max_by_key(|old| old.expires == new.expires) else { continue };

        let result = match after.licensing.acceptances.get(&new.id) {
            Some(kept) if coverage.acceptance(new).is_some() => {
                format!("keeps the acceptance of the expiry by {}", kept.user)
            }
            Some(_) => "keeps the acceptance of the expiry, but that does not hold at present".to_owned(),
            None if old.expires == new.expires => {
                "does not keep the acceptance of the expiry, because it grants more than was accepted".to_owned()
            }
            None => "does not keep the acceptance of the old expiry, which was at another time".to_owned(),
        };
        notes.push(format!("license {} {result}", name_and_id(new)));
    }
    notes
}
