//! Shortens the preview of an installation, so that its button fits on the screen.
//!
//! Only what is known to be harmless is collapsed. A preview with drops and warnings can therefore still be longer.

use quartermaster_api::response::Response;
use quartermaster_types::api::{Change, DryRunChanges, DryRunReplay, LicenseState};

use super::preview::{NO_CHANGES, changes_table, more_changes, replay_section, unaffected_pools};
use crate::api::body;
use crate::view::{Block, Section};
use crate::visit::Visit;

/// Adds the changes in the response to a dry run to the section of the licenses. Returns that section, followed by the
/// replay unless it has nothing to say.
pub(super) async fn sections(visit: &Visit, licenses: Section, response: &Response) -> Vec<Section> {
    let Ok(dry_run) = body::<DryRunChanges>(response) else { return vec![licenses] };
    let (details, shown): (Vec<&Change>, Vec<&Change>) = dry_run.changes.iter().partition(|one| is_detail(one));
    let table = |changes: &[&Change]| (!changes.is_empty()).then(|| changes_table(visit, changes.iter().copied()));
    let summary = if shown.is_empty() { "What changes" } else { "What else changes" };
    let licenses = licenses
        .blocks(dry_run.changes.is_empty().then_some(Block::Empty(NO_CHANGES)))
        .blocks(table(&shown).map(Block::Table))
        .blocks(more_changes(&dry_run))
        .blocks(table(&details).map(|table| Block::Collapsed(summary.to_owned(), table)));

    let Ok(DryRunReplay { replay }) = body(response) else { return vec![licenses] };
    let section = replay_section(visit, &replay);
    let unaffected = unaffected_pools(visit, &replay).await;
    let drops: Vec<&Change> = shown.into_iter().filter(|change| !is_increase(change)).collect();
    if replay.days.iter().any(|day| day.over) || !replay.seats.is_empty() || drops.iter().any(|one| needs_notes(one)) {
        return vec![licenses, section.blocks(unaffected)];
    }

    let has_results = !replay.days.is_empty() || drops.iter().any(|change| change.field == "quota_bytes");
    [licenses.blocks(unaffected)].into_iter().chain(has_results.then(|| section.collapsed())).collect()
}

/// Returns true if the harm of a drop may only appear in the replay's notes, such as refused jobs or usage without a pool.
fn needs_notes(drop: &Change) -> bool {
    matches!(drop.kind.as_str(), "seats" | "group") || drop.name == "accounts" || drop.after.is_null()
}

/// Returns true if a change takes nothing away, and says nothing that the list of licenses does not imply.
fn is_detail(change: &Change) -> bool {
    let Change { kind, before, after, .. } = change;
    match change.field.as_str() {
        // The list names the licenses that are replaced. If one expires before its renewal starts, that is no news.
        "state" => {
            let is = |state: LicenseState| after == state.as_str();
            let is_renewed = is(LicenseState::Expired) && change.from.is_some();
            after.is_null() || is(LicenseState::Valid) || is(LicenseState::NotYetValid) || is_renewed
        }
        "active" | "enabled" => after == true,
        "over" | "in_violation" => after != true,
        // The table has no rows for the slaves of a pool.
        "slaves" => true,
        // A longer window holds more warnings.
        "window_days" => before.is_null() || after.as_u64() < before.as_u64(),
        "max_violations" => is_increase(change),
        // A total that grows stays visible, because it shows a license that counts twice.
        "quota_bytes" | "seats" | "workers" => is_increase(change) && (kind == "pool" || before.as_u64() <= Some(0)),
        _ => false,
    }
}

fn is_increase(change: &Change) -> bool {
    change.after.as_u64() > change.before.as_u64()
}
