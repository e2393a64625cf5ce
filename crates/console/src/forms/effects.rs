//! Previews a correction of a bill: what each pool is billed, and which entries are settled.
//!
//! A dry run does not say which entries a request would settle, so they are looked up in the statement of its days.

use quartermaster_api::response::Response;
use quartermaster_types::api::{BilledDay, CorrectedUsage, LossKind, Statement, range_text};
use quartermaster_types::quantity::{bytes, human};

use super::entries::{earlier_adjustment, non_empty, statement};
use super::{ActionId, Values};
use crate::api::{Result, body};
use crate::view::{Block, Cell, Section, Table};
use crate::visit::Visit;

/// What a form does to the statement of its days.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) sections: Vec<Section>,
    /// A text for each effect that needs another preview if it is new.
    pub(super) consequences: Vec<String>,
}

/// Describes a request, given the response to its dry run.
pub(super) async fn describe(visit: &Visit, id: ActionId, values: &Values, response: &Response) -> Result<Effects> {
    let [from, to] = ["from", "to"].map(|name| values.get(if values.has(name) { name } else { "day" }));
    let statement = statement(visit, from, to).await?;
    let is_of_pool = matches!(id, ActionId::AcceptPoolLosses | ActionId::AdjustPool | ActionId::UndoAdjustment);
    let (name, pool) = (visit.param("name"), non_empty(values.get("pool")));
    let is_affected = |slave: Option<&str>, of: &Option<String>| {
        if is_of_pool { of.as_deref() == pool } else { slave == Some(name) }
    };

    // Somebody else may correct the same days before the confirmation.
    let earlier = statement.adjustments.iter().filter(|one| !one.late && is_affected(one.slave.as_deref(), &one.pool));
    let earlier = earlier.map(|one| format!("{} {:?} {} {};", one.day, one.pool, one.bytes, one.reason));
    let mut effects = Effects { sections: Vec::new(), consequences: vec![earlier.collect()] };

    let mut adjustment = 0;
    if let Ok(corrected) = body::<CorrectedUsage>(response) {
        effects.sections.extend([figures(&corrected), bills(&corrected.pools)]);
        // Today's usage grows all the time.
        let closed = corrected.days.iter().filter(|one| one.day < visit.clock.days_ago(0));
        effects.consequences.extend(closed.map(|one| format!("{} {:?} {}", one.day, one.pool, one.reported_bytes)));
    } else if matches!(id, ActionId::AdjustPool | ActionId::UndoAdjustment) {
        let earlier = earlier_adjustment(&statement, values);
        let amount = i64::try_from(bytes(values.get("bytes")).unwrap_or(0)).unwrap_or(i64::MAX);
        let amount = if values.get("subtract").is_empty() { amount } else { -amount };
        let change = if id == ActionId::AdjustPool { amount } else { -earlier };
        adjustment = earlier.saturating_add(change);

        let rows = statement.pools.iter().filter(|row| row.name.as_deref() == pool);
        let before_bytes = rows.map(|row| row.used_bytes).fold(0, u64::saturating_add);
        let bytes = before_bytes.saturating_add_signed(change);
        let day = BilledDay { day: statement.from, pool: pool.map(str::to_owned), before_bytes, bytes };
        effects.sections.push(bills(&[day]));
    }

    // An adjustment that adds settles the missing data, and one that subtracts the overlaps.
    let is_settled = |kind| match kind {
        _ if id != ActionId::AdjustPool || adjustment == 0 => true,
        LossKind::Estimate => false,
        kind => (kind == LossKind::Overlap) == (adjustment < 0),
    };
    let (title, entries): (_, Vec<_>) = match id {
        ActionId::ReopenLoss => {
            let losses = statement.accepted_losses.iter().filter(|one| is_affected(Some(&one.slave), &one.pool));
            (
                "Entries that are open again",
                losses.map(|one| (&one.slave, range_text(one.from, one.to), &one.cause)).collect(),
            )
        }
        ActionId::UndoCorrection
        | ActionId::UndoAdjustment
        | ActionId::DropEstimate
        | ActionId::MoveUsage
        | ActionId::UndoMove => return Ok(effects),
        _ => {
            let open =
                statement.entries.iter().filter(|one| is_affected(Some(&one.slave), &one.pool) && is_settled(one.kind));
            (
                "Entries that this settles",
                open.map(|one| (&one.slave, range_text(one.from, one.to), &one.cause)).collect(),
            )
        }
    };

    effects.consequences.extend(entries.iter().map(|(slave, days, cause)| format!("{slave} {days} {cause}")));
    let rows = entries
        .iter()
        .map(|(slave, days, cause)| vec![Cell::text(visit.label(slave)), Cell::text(days), Cell::text(cause)]);
    let table = Table::new(&["Slave", "Days", "Cause"], rows);
    effects.sections.push(Section::new(title).block(table.or("There are none on these days.")));
    Ok(effects)
}

fn bills(days: &[BilledDay]) -> Section {
    let rows = days.iter().map(|one| {
        let sign = if one.bytes < one.before_bytes { '-' } else { '+' };
        vec![
            Cell::text(one.day.to_string()),
            Cell::text(one.pool.as_deref().unwrap_or(Statement::NO_POOL)),
            Cell::bytes(one.before_bytes),
            Cell::bytes(one.bytes),
            Cell::figure(format!("{sign}{}", human(one.bytes.abs_diff(one.before_bytes)))),
        ]
    });
    let table = Table::new(&["Day", "Pool", "Before", "After", "Difference"], rows);
    Section::new("What the pools are billed").block(table.or("No pool's bill changes."))
}

fn figures(corrected: &CorrectedUsage) -> Section {
    let rows = corrected.days.iter().map(|one| {
        let origin = one.pool.as_deref().unwrap_or(Statement::NO_POOL);
        let pool = one
            .moved_to
            .as_ref()
            .map_or_else(|| Cell::text(origin), |to| Cell::text(to).note(format!("Moved from {origin}")));
        vec![Cell::text(one.day.to_string()), pool, Cell::bytes(one.reported_bytes), Cell::bytes(one.bytes)]
    });
    let adjustments = corrected.adjustments.iter().map(|one| {
        format!(
            "The pool also has an adjustment of {} on {} ({}), which still applies.",
            one.change(),
            one.day,
            one.reason
        )
    });
    Section::new("The bill afterwards")
        .block(Table::new(&["Day", "Pool", "Reported", "Billed"], rows).or("No figure changes."))
        .blocks(adjustments.chain(corrected.notes.iter().cloned()).map(Block::text))
}
