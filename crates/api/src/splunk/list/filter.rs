//! The `search` argument, which filters the entries of a list.
//!
//! `foo` matches any field, and `field=value` matches only the named field. Both ignore case, and `*` matches any text.
//! All terms must match. `OR` separates alternatives, and `NOT` negates the next term. The vendor's full grammar is not
//! public.

use crate::error::ApiError;
use crate::splunk::params::{bad_argument, truncate};
use crate::splunk::render::value::{Content, Value};
use crate::wildcard;

/// Maximum length of a search in characters.
const MAX_SEARCH_CHARS: usize = 1_000;
/// Maximum number of terms of a search.
const MAX_TERMS: usize = 32;

/// Categories of messages that later Splunk versions renamed, as (old, new). A search finds them by both names.
const RENAMED: [(&str, &str); 2] =
    [("orphan_slave", "orphan_peer"), ("pool_violated_slave_count", "pool_violated_peer_count")];

/// A search: an entry matches if it matches all terms of one of the inner lists.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::splunk) struct Search {
    alternatives: Vec<Vec<Term>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Term {
    negated: bool,
    /// The field; `None` for any.
    field: Option<String>,
    /// The pattern in lower case. If no field is named, it has a `*` at both ends.
    pattern: String,
}

impl Search {
    /// Parses a search.
    ///
    /// # Errors
    /// Fails if `text` is too long, has an unterminated quote, or has an `OR` or `NOT` without a term.
    pub(in crate::splunk) fn parse(text: &str) -> Result<Search, ApiError> {
        if text.chars().count() > MAX_SEARCH_CHARS {
            return Err(bad_argument(format!("search can have at most {MAX_SEARCH_CHARS} characters.")));
        }
        let invalid = |reason: &str| bad_argument(format!("search \"{}\": {reason}.", truncate(text)));
        let words = words(text).ok_or_else(|| invalid("unterminated quote"))?;
        if words.len() > MAX_TERMS {
            return Err(invalid("too many terms"));
        }

        let mut alternatives = vec![Vec::new()];
        let mut negated = false;
        for word in &words {
            match word.as_str() {
                "OR" if !negated && alternatives.last().is_some_and(|terms: &Vec<Term>| !terms.is_empty()) => {
                    alternatives.push(Vec::new());
                }
                "OR" => return Err(invalid("OR must be between two terms")),
                "AND" => {}
                "NOT" => negated = !negated,
                word => {
                    let term = term(word, std::mem::take(&mut negated));
                    alternatives.last_mut().expect("there is always one list").push(term);
                }
            }
        }

        if negated || (alternatives.len() > 1 && alternatives.last().is_some_and(Vec::is_empty)) {
            return Err(invalid("expected a term at the end"));
        }
        Ok(Search { alternatives })
    }

    /// Returns true if every entry matches.
    pub(in crate::splunk) fn matches_everything(&self) -> bool {
        self.alternatives.iter().all(Vec::is_empty)
    }

    /// Returns true if an entry matches.
    pub(in crate::splunk) fn matches(&self, name: &str, content: &Content) -> bool {
        self.alternatives.iter().any(|terms| terms.iter().all(|term| term.matches(name, content)))
    }

    /// Replaces a message's category with its new name in `RENAMED`, if a term matches that name but not the old one.
    pub(in crate::splunk) fn use_new_names(&self, content: &mut Content) {
        let Some(category) = content.get_mut("category") else { return };
        let renamed = RENAMED.into_iter().find(|(old, _)| category.any(&|text: &str| text == *old));
        let Some((old, new)) = renamed else { return };

        let mut terms = self.alternatives.iter().flatten().filter(|term| !term.negated && term.applies_to("category"));
        if terms.any(|term| wildcard::matches(&term.pattern, new) && !wildcard::matches(&term.pattern, old)) {
            *category = Value::text(new);
        }
    }
}

impl Term {
    fn matches(&self, name: &str, content: &Content) -> bool {
        let matches_text = |text: &str| wildcard::matches(&self.pattern, &text.to_lowercase());
        let matches_field = |(key, value): (&&str, &Value)| {
            let is_renamed = |text: &str| RENAMED.iter().any(|(old, new)| text == *old && matches_text(new));
            value.any(&matches_text) || (*key == "category" && value.any(&is_renamed))
        };

        let found = match self.field.as_deref() {
            Some("name" | "title") => matches_text(name),
            Some(field) => content.get_key_value(field).is_some_and(matches_field),
            None => matches_text(name) || content.iter().any(matches_field),
        };
        found != self.negated
    }

    /// Returns true if the term looks at this field.
    fn applies_to(&self, field: &str) -> bool {
        self.field.as_deref().is_none_or(|own| own == field)
    }
}

/// Parses `text`, `field=value` or `field!=value`. A preceding `NOT` and `!=` cancel each other.
fn term(word: &str, negated: bool) -> Term {
    let is_field =
        |field: &str| !field.is_empty() && field.chars().all(|c| c.is_ascii_alphanumeric() || "_.:".contains(c));
    match word.split_once('=') {
        Some((field, value)) if is_field(field.trim_end_matches('!')) => {
            let is_inequality = field.ends_with('!');
            let field = field.trim_end_matches('!').to_owned();
            Term { negated: negated != is_inequality, field: Some(field), pattern: value.to_lowercase() }
        }
        _ => Term { negated, field: None, pattern: format!("*{}*", word.to_lowercase()) },
    }
}

/// Splits at whitespace outside of quotations, and removes the quotation marks. `None` when a quotation does not end.
fn words(text: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quoted = false;
    // This differs from `!word.is_empty()`, because `""` is a word.
    let mut in_word = false;
    for letter in text.chars() {
        match letter {
            '"' => {
                quoted = !quoted;
                in_word = true;
            }
            letter if letter.is_whitespace() && !quoted => {
                if in_word {
                    words.push(std::mem::take(&mut word));
                }
                in_word = false;
            }
            letter => {
                word.push(letter);
                in_word = true;
            }
        }
    }

    if in_word {
        words.push(word);
    }
    (!quoted).then_some(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finds(search: &str) -> bool {
        let content = Content::from([
            ("stack_id", Value::text("enterprise")),
            ("quota", Value::Number(52_428_800)),
            ("slaves", Value::List(vec!["A1".into(), "B2".into()])),
            ("description", Value::text("team ops")),
        ]);
        Search::parse(search).expect("is a search").matches("Web", &content)
    }

    #[test]
    fn terms_find_fields_and_anything() {
        for search in [
            "",
            "web",
            "ENTER",
            "stack_id=Enterprise",
            "quota=52428800",
            "slaves=b2",
            "name=w*",
            "ops NOT stack_id=free",
        ] {
            assert!(finds(search), "{search}");
        }
        for search in ["nothing", "stack_id=enter", "quota=5", "web nothing", "NOT web", "stack_id!=enterprise"] {
            assert!(!finds(search), "{search}");
        }
        assert!(finds("nothing OR web") && finds("description=\"team ops\"") && finds("\"team ops\""));
    }

    #[test]
    fn a_renamed_category_is_found_by_both_names() {
        let matching = |search: &str| {
            let mut content = Content::from([("category", Value::text("orphan_slave"))]);
            let search = Search::parse(search).expect("is a search");
            let found = search.matches("id", &content);
            search.use_new_names(&mut content);
            found.then(|| content["category"].sorted_by())
        };
        for search in ["", "category=orphan_slave", "category=orphan_*", "NOT category=other", "orphan"] {
            assert_eq!(matching(search).as_deref(), Some("orphan_slave"), "{search}");
        }
        for search in ["category=orphan_peer", "orphan_peer", "category=x OR category=*_peer"] {
            assert_eq!(matching(search).as_deref(), Some("orphan_peer"), "{search}");
        }
        for search in ["category!=orphan_slave", "NOT category=orphan_peer", "category=pool_violated_peer_count"] {
            assert_eq!(matching(search), None, "{search}");
        }
    }

    #[test]
    fn invalid_searches_are_rejected() {
        let long = "x".repeat(MAX_SEARCH_CHARS + 1);
        let many = "x ".repeat(MAX_TERMS + 1);
        for search in ["\"open", "OR web", "web OR", "NOT", "NOT OR x", &long, &many] {
            assert!(Search::parse(search).is_err(), "{search}");
        }
    }

    #[test]
    fn wildcards_do_not_backtrack_exponentially() {
        let text = "a".repeat(1_000);
        assert!(!wildcard::matches(&format!("{}b", "a*".repeat(400)), &text));
        assert!(
            wildcard::matches("*a*", "bab")
                && wildcard::matches("a*b*c", "a12b34c")
                && !wildcard::matches("a*b", "abc")
                && wildcard::matches("*", "")
        );
    }
}
