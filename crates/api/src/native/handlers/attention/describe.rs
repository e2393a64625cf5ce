//! Puts the selected findings into words.

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_presentation::health::{Advice, Fact, kinds};

use super::select::{Rest, Shortlist};
use super::silence;
use crate::native::handlers::accounting::missing_data;
use crate::native::schema::{AttentionItem, Remedy};

/// Returns an item for each finding that is shown, and one that summarizes the rest.
pub(super) fn describe(list: Shortlist<'_>, state: &State, is_overview: bool) -> Vec<AttentionItem> {
    // Slaves tend to fall silent together, so they share an item. An overview would not show that as a summary.
    let count = list.shown.len() + list.rest.as_ref().map_or(0, |rest| rest.count);
    if list.kind == kinds::SLAVE_SILENT && count > 1 {
        let note = silence::joint_note(state, list.shown.values().map(|finding| finding.fact.name.as_str()), count);
        return vec![AttentionItem { summarizes: (!is_overview).then_some(count as u64), ..note }];
    }

    let mut items = Vec::new();
    for mut finding in list.shown.into_values() {
        // Without a name, it has a row of its own in an overview, instead of joining the slave's other items.
        if is_overview && list.kind == kinds::HOST_NAME_MISMATCH {
            finding.fact.name = Name::default();
        }
        items.push(finding.into_item());
    }
    let is_alone = items.is_empty();
    items.extend(list.rest.map(|rest| summary(rest, state, is_alone, is_overview)));
    items
}

/// Returns the item that stands for the unlisted findings. It is as urgent as the worst of them.
fn summary(rest: Rest, state: &State, is_alone: bool, is_overview: bool) -> AttentionItem {
    let Rest { count, are_messages, worst: Fact { kind, topic, severity, mut due_at, .. }, .. } = rest;
    let (mut text, mut advice) = kind.summarize(count);
    let mut summarizes = Some(count as u64);

    if are_messages {
        // Such a kind has the name of its category.
        let command = format!("message list --category {}", kind.name);
        advice = Advice::new("list all of them", &command).offer(Remedy::ListMessages, kind.name);
    } else if kind == kinds::MISSING_DATA {
        // The table of kinds cannot have this command, which contains the period.
        advice = Advice::new("see all of them", &missing_data::recent_statement(state));
    } else if kind == kinds::TOKEN_EXPIRING || kind == kinds::TOKEN_EXPIRED {
        // An overview calls only the named tokens urgent. With the deadline, `status --check` has the same result for
        // a viewer as for an administrator.
        due_at = due_at.filter(|_| !is_overview);

        // If no token is named, this item is the only sign of the problem, so it needs a row of its own.
        if is_alone {
            let which =
                if kind == kinds::TOKEN_EXPIRED { "that expired while in use" } else { "in use that expire soon" };
            text = format!("API tokens {which}: {count}");
            summarizes = summarizes.filter(|_| !is_overview);
        }
    }

    let fact = Fact { severity, due_at, ..Fact::new(kind, topic) };
    AttentionItem { summarizes, ..fact.into_item(text, advice) }
}
