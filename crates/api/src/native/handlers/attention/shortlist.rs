//! Limits the items of a kind to the worst ones, and a summary of the rest.
//!
//! If ten pools will run out today, the worst three are listed by default, and a fourth item counts the other seven.

use quartermaster_presentation::health::{Advice as _, item};

use super::Scope;
use super::silence::ALL_SILENT;
use crate::native::schema::{AttentionItem, Topic};

/// Shortens each kind in a list whose items come worst first.
pub(super) fn of_each_kind(mut items: Vec<AttentionItem>, scope: &Scope<'_>) -> Vec<AttentionItem> {
    items.retain(|item| scope.includes_item(item));
    items.sort_by(|one, other| one.kind.cmp(&other.kind));
    let kinds = items.chunk_by(|one, other| one.kind == other.kind);
    kinds.flat_map(|problems| of_one_kind(problems, scope, AttentionItem::clone)).collect()
}

/// Returns the items for problems of one kind, which come worst first. Only those that are needed are built.
pub(super) fn of_one_kind<T>(
    problems: &[T],
    scope: &Scope<'_>,
    to_item: impl Fn(&T) -> AttentionItem,
) -> Vec<AttentionItem> {
    let mut items: Vec<AttentionItem> = problems.iter().take(scope.per_kind).map(&to_item).collect();
    let Some(worst_omitted) = problems.get(scope.per_kind).map(&to_item) else { return items };

    let rest = summary(&worst_omitted, plural(&worst_omitted.kind), problems.len() - scope.per_kind);
    items.push(match worst_omitted.topic {
        Topic::Pool if worst_omitted.kind == "violation_ahead" => {
            rest.next("list the pools by their warnings", "pool list --sort warnings")
        }
        Topic::Pool if worst_omitted.kind == ALL_SILENT => {
            rest.next("list the silent slaves", "slave list --state silent")
        }
        Topic::Pool => rest.next("list the fullest pools", "pool list --sort fullest"),
        Topic::Stack => rest.next("list the stacks", "stack list"),
        Topic::Seats => rest.next("list the seat types", "seat list"),
        _ => rest.next("resolve the listed ones to see the others", ""),
    });
    items
}

/// Returns the summary of `count` problems that are not listed. It ranks like the worst of them.
pub(super) fn summary(worst: &AttentionItem, plural: &str, count: usize) -> AttentionItem {
    let summary = item(worst.severity, worst.topic, &worst.kind, format!("more {plural}: {count}"));
    AttentionItem { due_at: worst.due_at, ..summary.summarizes(count) }
}

fn plural(kind: &str) -> &'static str {
    match kind {
        "stack_runs_out" => "stacks that will use up their quota today",
        "pool_runs_out" => "pools that will use up their quota today",
        "violation_ahead" => "pools that are heading for a violation",
        ALL_SILENT => "pools whose slaves have stopped reporting",
        "no_seat_free" => "seat types without an available seat",
        "seats_run_out" => "seat types that will run out",
        "seats_paused" => "seat types that grant no seats",
        "broad_trust_rule" => "trust rules that may admit strangers",
        "provider_unavailable" => "providers that this node cannot use",
        _ => "problems of this kind",
    }
}
