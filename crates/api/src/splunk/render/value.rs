//! The data model of feeds and entries. Values have JSON types; XML writes them all as text.
//!
//! A *relation* is the name of a link, such as `edit`, which tells clients what they can do.

use std::collections::BTreeMap;

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::PoolUid;

/// A value of an entry's content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::splunk) enum Value {
    /// Text; also a quota of `MAX`.
    Text(Name),
    /// A whole number: bytes, seconds since 1970, counts.
    Number(u64),
    /// A Boolean: `1` or `0` in XML.
    Flag(bool),
    /// An empty dict: nothing in XML, `null` in JSON.
    Nothing,
    /// A list; may be empty.
    List(Vec<Name>),
    /// A dict.
    Dict(Vec<(Name, Value)>),
    /// Today's usage of a pool by slave. It can be very large, so it is written directly from the state.
    UsedBy(PoolUid),
}

impl Value {
    /// Returns a text value.
    pub(in crate::splunk) fn text(text: impl Into<Name>) -> Value {
        Value::Text(text.into())
    }

    /// Returns a list of names.
    pub(in crate::splunk) fn list<'a>(names: impl IntoIterator<Item = &'a Name>) -> Value {
        Value::List(names.into_iter().cloned().collect())
    }

    /// Returns true if `matches` accepts the value as text, or any item of a list or dict.
    pub(in crate::splunk) fn any(&self, matches: &dyn Fn(&str) -> bool) -> bool {
        match self {
            Value::Text(text) => matches(text),
            Value::Number(number) => matches(&number.to_string()),
            Value::Flag(yes) => matches(if *yes { "1" } else { "0" }) || matches(if *yes { "true" } else { "false" }),
            Value::Nothing | Value::UsedBy(_) => false,
            Value::List(items) => items.iter().any(|item| matches(item)),
            Value::Dict(pairs) => pairs.iter().any(|(_, value)| value.any(matches)),
        }
    }

    /// Returns the text to compare when a feed's entries are sorted by this value.
    pub(in crate::splunk) fn sorted_by(&self) -> String {
        match self {
            Value::Text(text) => text.to_string(),
            Value::Number(number) => number.to_string(),
            Value::Flag(yes) => u8::from(*yes).to_string(),
            Value::List(items) => items.join(","),
            Value::Nothing | Value::UsedBy(_) | Value::Dict(_) => String::new(),
        }
    }
}

/// An entry's content: sorted by key, as in every captured response of Splunk.
pub(in crate::splunk) type Content = BTreeMap<&'static str, Value>;

/// The arguments that an endpoint accepts, for `eai:attributes`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::splunk) struct Fields {
    /// Required arguments.
    pub(in crate::splunk) required: Vec<&'static str>,
    /// Optional arguments.
    pub(in crate::splunk) optional: Vec<&'static str>,
}

/// The access control list of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::splunk) struct Acl {
    /// `nobody` if the entry's path is in Splunk's namespace `/servicesNS/nobody/system`, otherwise `system`.
    pub(in crate::splunk) owner: &'static str,
    /// `system` if the entry's path is in that namespace, otherwise empty.
    pub(in crate::splunk) app: &'static str,
    /// True if the caller may change it.
    pub(in crate::splunk) can_write: bool,
    /// Roles that may see it.
    pub(in crate::splunk) read: Vec<Name>,
    /// Roles that may change it.
    pub(in crate::splunk) write: Vec<Name>,
}

/// One entry of a feed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::splunk) struct Entry {
    /// The entry's name, which is also its title.
    pub(in crate::splunk) name: Name,
    /// The percent-encoded path.
    pub(in crate::splunk) path: String,
    /// Relations beyond `alternate`: `list`, `_reload`, `edit`, `remove`.
    pub(in crate::splunk) links: Vec<&'static str>,
    pub(in crate::splunk) acl: Acl,
    /// The accepted arguments, listed only for single entries.
    pub(in crate::splunk) fields: Option<Fields>,
    pub(in crate::splunk) content: Content,
}

/// A feed's metadata, without its entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::splunk) struct Feed {
    pub(in crate::splunk) title: &'static str,
    /// The base URL of all links.
    pub(in crate::splunk) base: String,
    /// The feed's own path.
    pub(in crate::splunk) path: String,
    /// Cluster time of the state that the response shows.
    pub(in crate::splunk) updated: String,
    /// Relations of the collection: `create`, `_reload`.
    pub(in crate::splunk) links: Vec<&'static str>,
    /// The number of entries after filtering and before paging.
    pub(in crate::splunk) total: usize,
    /// The requested page size; never 0.
    pub(in crate::splunk) per_page: usize,
    /// The index of the page's first entry.
    pub(in crate::splunk) offset: usize,
}

impl Feed {
    /// Returns the path that a relation of the collection links to.
    pub(in crate::splunk) fn link(&self, relation: &str) -> String {
        let word = if relation == "create" { "_new" } else { relation };
        format!("{}/{word}", self.path)
    }
}

impl Entry {
    /// Returns the path that a relation of the entry links to.
    pub(in crate::splunk) fn link(&self, relation: &str) -> String {
        if relation == "_reload" { format!("{}/_reload", self.path) } else { self.path.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_is_found_by_both_of_its_spellings() {
        let is = |text: &'static str| move |found: &str| found == text;
        assert!(Value::Flag(true).any(&is("1")) && Value::Flag(true).any(&is("true")));
        assert!(!Value::Flag(false).any(&is("1")));
    }
}
