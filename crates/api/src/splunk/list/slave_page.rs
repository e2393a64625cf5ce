//! Selects a page of slaves in the default order, which is by id, ignoring case.
//!
//! The state orders ids by their bytes, so all of them have to be looked at. Unlike the general sort, this reads only
//! the ids and copies none. Most are dismissed after one comparison with the last id that the page can have.

use std::cmp::Ordering;

use quartermaster_core::domain::name::Name;

use super::query::{ListQuery, SortMode};
use super::sort::number;
use crate::splunk::render::entries::{RenderContext, Row};
use crate::splunk::routes::Kind;

/// Maximum position at which such a page ends, because the ids up to there are sorted without yielding.
const MAX_END: usize = 50_000;
/// Number of ids that are read before yielding to other tasks.
const IDS_PER_YIELD: usize = 20_000;

/// Returns the number of all rows and those of the page, or `None` if the query needs the general sort.
pub(super) async fn select<'a>(context: &RenderContext<'a>, query: &ListQuery) -> Option<(usize, Vec<Row<'a>>)> {
    let slaves = &context.state.slaves;
    let end = query.offset.saturating_add(query.count?);
    // The license master is always listed, so the ids are not all numbers unless its own is one.
    let is_alphabetical = query.sort_mode == SortMode::Auto && number(&context.master).is_none();
    let has_default_order = is_alphabetical && query.sort_key.is_none() && !query.descending;
    if context.collection.kind != Kind::Slaves
        || !has_default_order
        || !query.search.matches_everything()
        || end > MAX_END
    {
        return None;
    }

    let mut first: Vec<&Name> = if slaves.contains_key(&context.master) { Vec::new() } else { vec![&context.master] };
    let total = slaves.len() + first.len();
    let mut last: Option<&Name> = None;
    for (index, id) in slaves.ids().enumerate() {
        if last.is_none_or(|last| compare(id, last).is_lt()) {
            first.push(id);
        }
        if first.len() > 2 * end {
            keep_first(&mut first, end);
            last = first.last().copied();
        }
        if (index + 1).is_multiple_of(IDS_PER_YIELD) {
            tokio::task::yield_now().await;
        }
    }

    keep_first(&mut first, end);
    Some((total, first.into_iter().skip(query.offset).map(|id| Row::Slave(slaves.get(id))).collect()))
}

fn keep_first(ids: &mut Vec<&Name>, count: usize) {
    // The ids are nearly in order, so the stable sort takes about linear time.
    ids.sort_by(|one, other| compare(one, other));
    ids.truncate(count);
}

/// Compares ids as the general sort does: in lower case, and then in the order of the state.
fn compare(one: &str, other: &str) -> Ordering {
    let difference = one.bytes().zip(other.bytes()).find(|(left, right)| !left.eq_ignore_ascii_case(right));
    if let Some((left, right)) = difference
        && left.is_ascii()
        && right.is_ascii()
    {
        return left.to_ascii_lowercase().cmp(&right.to_ascii_lowercase());
    }

    let [left, right] = [one, other].map(|id| id.chars().flat_map(char::to_lowercase));
    left.cmp(right).then_with(|| one.cmp(other))
}
