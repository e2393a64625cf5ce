//! Puts the selected findings into words.

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_presentation::health::{Fact, kinds};

use super::select::{Rest, Shortlist};
use crate::native::schema::AttentionItem;

/// Returns an item for each finding that is shown, and one that summarizes the rest.
pub(super) fn describe(list: Shortlist<'_>, state: &State, is_overview: bool) -> Vec<AttentionItem> {
    let mut items = Vec::new();
    for mut finding in list.shown.into_values() {
        // An overview joins the items that have the same name, and this one would hide behind the slave's others.
        if is_overview && list.kind == kinds::HOST_NAME_MISMATCH {
            finding.fact.name = Name::default();
        }
        items.push(finding.into_item());
    }
    items.extend(list.rest.map(summary));
    items
}

/// Returns the item that stands for the unlisted findings. It is as urgent as the worst of them.
fn summary(rest: Rest) -> AttentionItem {
    let Rest { count, worst: Fact { kind, topic, severity, due_at, .. }, .. } = rest;
    let (text, advice) = kind.summarize(count);
    let fact = Fact { severity, due_at, ..Fact::new(kind, topic) };
    AttentionItem { summarizes: Some(count as u64), ..fact.into_item(text, advice) }
}
