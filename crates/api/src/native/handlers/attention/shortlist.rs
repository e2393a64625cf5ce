//! Limits the items of a kind to the worst ones, and a summary of the rest.
//!
//! If ten pools will run out today, the worst three are listed by default, and a fourth item counts the other seven.

use quartermaster_presentation::health::Kind;

use super::Scope;
use crate::native::schema::AttentionItem;

/// Shortens each kind in a list whose items come worst first.
pub(in crate::native) fn of_each_kind(mut items: Vec<AttentionItem>, scope: &Scope<'_>) -> Vec<AttentionItem> {
    items.retain(|item| scope.includes_item(item));
    items.sort_by(|one, other| one.kind.cmp(&other.kind));
    let kinds = items.chunk_by(|one, other| one.kind == other.kind);
    kinds.flat_map(|problems| of_one_kind(problems, scope.per_kind, AttentionItem::clone)).collect()
}

/// Returns up to `limit` items for problems of one kind, which come worst first, and then a summary of the rest. Only
/// the items that are needed are built.
pub(in crate::native) fn of_one_kind<T>(
    problems: &[T],
    limit: usize,
    to_item: impl Fn(&T) -> AttentionItem,
) -> Vec<AttentionItem> {
    let mut items: Vec<AttentionItem> = problems.iter().take(limit).map(&to_item).collect();
    items.extend(problems.get(limit).map(|worst_omitted| summary(&to_item(worst_omitted), problems.len() - limit)));
    items
}

/// Returns the summary of `count` problems that are not listed, of which `worst` is the first.
pub(super) fn summary(worst: &AttentionItem, count: usize) -> AttentionItem {
    Kind::of(worst).expect("this node builds its items from the table").summary(worst, count)
}
