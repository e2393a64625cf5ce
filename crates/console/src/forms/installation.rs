//! The effects in the preview of an installation. Its replay is collapsed or omitted unless it shows some harm.

use quartermaster_api::response::Response;
use quartermaster_types::api::{Change, DryRunChanges, DryRunReplay};

use super::changes::{self, is_detail, is_increase};
use super::replay;
use crate::api::body;
use crate::view::{Block, Section};
use crate::visit::Visit;

/// Adds the changes in the response to a dry run to the section of the licenses. Returns that section, followed by the
/// replay unless it has nothing to say.
pub(super) async fn sections(visit: &Visit, licenses: Section, response: &Response) -> Vec<Section> {
    let Ok(dry_run) = body::<DryRunChanges>(response) else { return vec![licenses] };
    let licenses = licenses
        .blocks(dry_run.changes.is_empty().then_some(Block::Empty(changes::NONE)))
        .blocks(changes::blocks(visit, &dry_run, "What changes"));

    let Ok(DryRunReplay { replay }) = body(response) else { return vec![licenses] };
    let section = replay::section(visit, &replay);
    let unaffected = replay::unaffected_pools(visit, &replay).await;
    let drops: Vec<&Change> =
        dry_run.changes.iter().filter(|change| !is_detail(change) && !is_increase(change)).collect();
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
