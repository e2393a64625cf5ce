//! Selects the findings that a request gets to see, and counts the others.
//!
//! If ten pools will run out today, the worst three are listed by default, and a fourth item counts the other seven.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quartermaster_presentation::health::{Fact, Finding, Kind, MAX_PER_KIND, Visibility, kinds};

use crate::error::BadRequest;
use crate::native::schema::{Severity, Topic};
use crate::request::Head;

const DEFAULT_PER_KIND: usize = 3;

/// The items that a request asks for.
pub(super) struct Scope<'a> {
    /// Maximum number of items of each kind. The worst ones are listed, and one extra item summarizes the rest.
    per_kind: usize,
    /// True for a request without parameters, whose response favors brevity over detail.
    pub(super) is_overview: bool,
    /// The names of the requested objects, or none for all objects.
    names: BTreeSet<&'a str>,
}

impl<'a> Scope<'a> {
    pub(super) fn of(head: &'a Head) -> Result<Scope<'a>, BadRequest> {
        let requested = head.number("per_kind")?;
        let per_kind = requested.map_or(DEFAULT_PER_KIND, |number| usize::try_from(number).unwrap_or(usize::MAX));
        if !(1..=MAX_PER_KIND).contains(&per_kind) {
            let what = format!("expected a number from 1 to {MAX_PER_KIND}");
            return Err(BadRequest::BadQuery { name: "per_kind", what });
        }

        let names = head.query.iter().filter(|(param, name)| param == "name" && !name.is_empty());
        let names: BTreeSet<&str> = names.map(|(_, name)| name.as_str()).collect();
        Ok(Scope { per_kind, is_overview: requested.is_none() && names.is_empty(), names })
    }

    /// Selects as many items as a request can.
    pub(super) const fn everything() -> Scope<'a> {
        Scope { per_kind: MAX_PER_KIND, is_overview: false, names: BTreeSet::new() }
    }

    /// Returns true if the request is about all objects, or about one of the fact's names.
    fn includes(&self, fact: &Fact) -> bool {
        let mut names = std::iter::once(&fact.name).chain(&fact.other_names);
        self.names.is_empty() || names.any(|name| self.names.contains(name.as_str()))
    }
}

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
pub(super) fn select<'a>(findings: impl Iterator<Item = Finding<'a>>, scope: &Scope<'_>) -> Vec<Shortlist<'a>> {
    let mut lists: Vec<Shortlist<'a>> = Vec::new();
    for (position, finding) in findings.filter(|finding| scope.includes(&finding.fact)).enumerate() {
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
