//! Shows the changes that a dry run reports. Only what is known to be harmless is collapsed.

use quartermaster_core::domain::license::BuiltinGrant;
use quartermaster_types::api::{Change, DryRunChanges, LicenseState};

use crate::view::{Block, Cell, Table, words};
use crate::visit::Visit;

pub(super) const NONE: &str = "No quotas, seats, features or states would change.";

/// Returns the changes that need the reader's attention, followed by the others under the collapsed `summary`.
pub(super) fn blocks(visit: &Visit, dry_run: &DryRunChanges, summary: &str) -> Vec<Block> {
    // The form already shows which slaves are added and removed.
    let changes = dry_run.changes.iter().filter(|change| !change.before.is_array() && !change.after.is_array());
    let (details, shown): (Vec<&Change>, Vec<&Change>) = changes.partition(|change| is_detail(change));

    let mut blocks = Vec::new();
    if !shown.is_empty() {
        blocks.push(Block::Table(table(visit, &shown)));
    }
    let free = Some(hex::encode(BuiltinGrant::ElasticBasic.id()));
    if dry_run.changes.iter().any(|change| change.license == free && change.before.is_null()) {
        blocks.push(Block::text("Elasticsearch falls back to its free license, whose limit covers no paid features."));
    }
    if dry_run.more_changes > 0 {
        blocks.push(Block::text(format!("And {} more.", dry_run.more_changes)));
    }
    if !details.is_empty() {
        let summary = if shown.is_empty() { summary } else { "What else changes" };
        blocks.push(Block::Collapsed(summary.to_owned(), table(visit, &details)));
    }
    blocks
}

fn table(visit: &Visit, changes: &[&Change]) -> Table {
    // A first license enables so many features that a row for each would bury its amounts.
    let (gained, shown): (Vec<&Change>, Vec<&Change>) =
        changes.iter().partition(|change| change.kind == "feature" && change.after == true && change.from.is_none());
    let features = (!gained.is_empty()).then(|| {
        let names = Cell::names(gained.iter().map(|change| &change.name)).note("Features");
        vec![names, Cell::text("Enabled"), Cell::text("no"), Cell::text("yes")]
    });

    let rows = shown.into_iter().map(|change| {
        let value = |value| Cell::field(&visit.clock, &change.field, value);
        let name = change.display_name.as_ref().unwrap_or(&change.name);
        let object =
            Cell::text(if change.kind == "limit" { words(name) } else { name.clone() }).note(words(&change.kind));
        let from = change.from.map(|from| format!("From {}.", visit.clock.minute(from)));
        vec![
            object,
            Cell::text(if change.kind == "limit" { "Licensed".to_owned() } else { words(&change.field) })
                .note(from.unwrap_or_default()),
            value(&change.before),
            value(&change.after),
        ]
    });
    Table::new(&["Object", "Property", "Before", "After"], rows.chain(features))
}

/// Returns true if a change takes nothing away, and says nothing that the rest of the preview does not imply.
pub(super) fn is_detail(change: &Change) -> bool {
    let Change { kind, before, after, .. } = change;
    match change.field.as_str() {
        // The preview already names the licenses that are replaced or removed, and a renewed one is expected to expire.
        "state" => {
            let is = |state: LicenseState| after == state.as_str();
            let is_renewed = is(LicenseState::Superseded) || (is(LicenseState::Expired) && change.from.is_some());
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

pub(super) fn is_increase(change: &Change) -> bool {
    change.after.as_u64() > change.before.as_u64()
}
