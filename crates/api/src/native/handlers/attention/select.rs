//! Selects the findings that a request gets to see, and counts the others.
//!
//! If ten pools will run out today, the worst three are listed by default, and a fourth item counts the other seven.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartermaster_presentation::health::{Fact, Finding, Kind, Visibility, kinds};

use super::Scope;
use crate::native::schema::{Severity, Topic};

/// The position of a finding within its kind, worst first: whether it is a note, its rank, and when it was found.
type Place = (bool, Reverse<u128>, usize);

/// The worst findings of one kind and topic.
pub(super) struct Shortlist<'a> {
    pub(super) kind: &'static Kind,
    topic: Topic,
    pub(super) shown: BTreeMap<Place, Finding<'a>>,
    pub(super) rest: Option<Rest>,
}

/// The findings that are only counted.
pub(super) struct Rest {
    pub(super) count: usize,
    pub(super) worst: Fact,
    place: Place,
    pub(super) are_messages: bool,
}

/// Returns the shortlists in the order of their first findings. The other findings are dropped as they arrive.
pub(super) fn select<'a>(findings: impl IntoIterator<Item = Finding<'a>>, scope: &Scope<'_>) -> Vec<Shortlist<'a>> {
    let mut lists: Vec<Shortlist<'a>> = Vec::new();
    for (position, finding) in findings.into_iter().filter(|finding| scope.selects(&finding.fact)).enumerate() {
        let Fact { kind, topic, severity, rank, visibility, ref name, .. } = finding.fact;
        let place = (severity == Severity::Info, Reverse(rank), position);

        // A finding that is always shown competes with no other, so it gets a list of its own.
        let existing = lists.iter().rposition(|list| list.kind == kind && list.topic == topic);
        let index = existing.filter(|_| visibility != Visibility::Always).unwrap_or(lists.len());
        if index == lists.len() {
            lists.push(Shortlist { kind, topic, shown: BTreeMap::new(), rest: None });
        }
        let list = &mut lists[index];

        // One wrong entry of a pool can miss many slaves, and an overview needs only one example.
        let is_repeat = scope.is_overview
            && kind == kinds::POOL_ENTRY_UNMATCHED
            && list.shown.values().any(|shown| shown.fact.name == *name);
        if visibility == Visibility::Never || is_repeat {
            list.omit(place, finding.fact);
            continue;
        }

        list.shown.insert(place, finding);
        if list.shown.len() > scope.per_kind
            && let Some((place, mildest)) = list.shown.pop_last()
        {
            list.omit(place, mildest.fact);
        }
    }
    lists
}

impl Shortlist<'_> {
    fn omit(&mut self, place: Place, fact: Fact) {
        let Some(rest) = &mut self.rest else {
            self.rest = Some(Rest { count: 1, are_messages: fact.is_message, worst: fact, place });
            return;
        };

        rest.count += 1;
        rest.are_messages &= fact.is_message;
        if place < rest.place {
            rest.place = place;
            rest.worst = fact;
        }
    }
}
