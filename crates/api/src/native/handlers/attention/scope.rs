//! The query parameters that select attention items.

use std::collections::BTreeSet;

use quartermaster_presentation::health::{Fact, MAX_PER_KIND};

use crate::error::BadRequest;
use crate::native::schema::AttentionItem;
use crate::request::Head;

const DEFAULT_PER_KIND: usize = 3;

/// The items that a request asks for. Producers filter by name before they shorten their lists, so that an object's
/// items are found however many others are worse.
pub(in crate::native) struct Scope<'a> {
    /// Maximum number of items of each kind. The worst ones are listed, and one extra item summarizes the rest.
    pub(in crate::native) per_kind: usize,
    /// True for a request without parameters, whose response favors brevity over detail.
    pub(in crate::native) is_overview: bool,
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
    pub(super) fn selects(&self, fact: &Fact) -> bool {
        let mut names = std::iter::once(&fact.name).chain(&fact.other_names);
        self.names.is_empty() || names.any(|name| self.names.contains(name.as_str()))
    }

    pub(in crate::native) fn includes_all(&self) -> bool {
        self.names.is_empty()
    }

    pub(in crate::native) fn includes(&self, name: &str) -> bool {
        self.includes_all() || self.names.contains(name)
    }

    pub(in crate::native) fn includes_item(&self, item: &AttentionItem) -> bool {
        self.includes_all() || item.name.iter().chain(&item.target).any(|name| self.includes(name))
    }
}
