//! The form that forgets the retired ones among the silent slaves of a statement.

use std::collections::BTreeSet;

use hyper::Method;
use quartermaster_api::response::Response;
use quartermaster_types::api::{OpenEntry, RemedyAction, Statement, range_text};

use super::Values;
use super::effects::Effects;
use super::entries::statement;
use crate::api::{Call, Problem, Result};
use crate::url::Url;
use crate::view::{Block, Cell, Choice, Control, Section};
use crate::visit::Visit;

/// The field with the slaves to forget.
pub(super) const RETIRED: &str = "retired";
/// Maximum number of slaves that one form forgets.
const MAX_RETIRED: usize = 500;

/// Returns true if an entry's slave can be forgotten.
pub(crate) fn can_forget(entry: &OpenEntry) -> bool {
    entry.remedies.iter().any(|remedy| remedy.action == RemedyAction::Forget)
}

/// Returns the first entry of each silent slave in the period that the link to the form names.
async fn silent_slaves(visit: &Visit) -> Result<Vec<OpenEntry>> {
    let mut entries = statement(visit, visit.param("from"), visit.param("to")).await?.entries;
    let mut slaves = BTreeSet::new();
    entries.retain(|entry| can_forget(entry) && slaves.insert(entry.slave.clone()));
    Ok(entries)
}

/// Returns a checkbox for each silent slave. Those that hold the statement come first.
pub(super) async fn picker(visit: &Visit) -> Control {
    let entries = silent_slaves(visit).await.unwrap_or_default();
    let choice = |entry: &OpenEntry| {
        let pool = entry.pool.as_deref().unwrap_or(Statement::NO_POOL);
        Choice::new(
            &entry.slave,
            visit.label(&entry.slave),
            &format!("{pool}, silent on {}", range_text(entry.from, entry.to)),
        )
    };
    Control::Checkboxes(entries.iter().take(MAX_RETIRED).map(choice).collect())
}

/// Sends a request for each ticked slave, unless one of them has reported since. The last has the form's idempotency key.
pub(super) async fn forget(visit: &Visit, values: &Values, call: &Call) -> Result<Response> {
    let slaves: Vec<&str> = values.get(RETIRED).lines().collect();
    let Some((last, others)) = slaves.split_last().filter(|_| slaves.len() <= MAX_RETIRED) else {
        return Err(Problem::bad_input(format!("choose 1 to {MAX_RETIRED} slaves")));
    };

    // A slave that is gone is left to the API, which recognizes the repeated requests of a double click.
    let silent = silent_slaves(visit).await?;
    let has_reported = |slave: &&&str| visit.knows_slave(slave) && silent.iter().all(|entry| entry.slave != **slave);
    if let Some(slave) = slaves.iter().find(has_reported) {
        return Err(Problem::bad_input(format!("slave {} is no longer silent", visit.label(slave))));
    }

    let request = |slave: &str, key| {
        let url = Url { pairs: call.url.pairs.clone(), ..Url::api("slaves").join(slave) };
        Call { key, reason: call.reason.clone(), ..Call::new(Method::DELETE, url, "") }
    };
    for (index, slave) in others.iter().enumerate() {
        visit.api.write(&request(slave, format!("{}-{index}", call.key))).await?;
    }
    visit.api.write(&request(last, call.key.clone())).await
}

pub(super) fn effects(visit: &Visit, values: &Values) -> Effects {
    let names = Cell::names(values.get(RETIRED).lines().map(|slave| visit.label(slave)));
    let section = Section::new("Slaves that are forgotten").block(Block::facts([("Slaves", names)]));
    Effects { sections: vec![section], consequences: Vec::new() }
}
