//! JSON as Elasticsearch writes it: members in insertion order, pretty or compact, and filtered by `filter_path`.

use serde_json::Value;

use crate::wildcard;

/// Maximum number of patterns in a `filter_path`, and of segments in a pattern. Both limit the cost of matching.
const MAX_PATTERNS: usize = 64;
const MAX_SEGMENTS: usize = 16;

/// A value whose members keep their order.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Node {
    /// An object.
    Object(Vec<(String, Node)>),
    /// A list.
    List(Vec<Node>),
    /// Anything else.
    Leaf(Value),
}

macro_rules! leaves {
    ($($source:ty),*) => {
        $(impl From<$source> for Node {
            fn from(value: $source) -> Node {
                Node::Leaf(value.into())
            }
        })*
    };
}

leaves!(&str, String, bool, u16, i32, u64, i64, Value);

/// Creates an object with these members.
pub(super) fn object<'a>(members: impl IntoIterator<Item = (&'a str, Node)>) -> Node {
    Node::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

/// Creates a list of these items.
pub(super) fn list<T: Into<Node>>(items: impl IntoIterator<Item = T>) -> Node {
    Node::List(items.into_iter().map(Into::into).collect())
}

impl Node {
    /// Returns the value as text.
    pub(super) fn text(&self, pretty: bool) -> String {
        let mut out = String::new();
        self.write(&mut out, pretty.then_some(0));
        if pretty {
            out.push('\n');
        }
        out
    }

    /// Appends the value to `out`. `depth` is the level of indentation, or `None` for compact output.
    fn write(&self, out: &mut String, depth: Option<usize>) {
        match self {
            Node::Leaf(value) => out.push_str(&value.to_string()),
            Node::Object(members) => {
                let colon = if depth.is_some() { " : " } else { ":" };
                write_bracketed(out, ['{', '}'], depth, members, |out, (name, value), inner| {
                    out.push_str(&Value::from(name.as_str()).to_string());
                    out.push_str(colon);
                    value.write(out, inner);
                });
            }
            Node::List(items) => {
                write_bracketed(out, ['[', ']'], depth, items, |out, item, inner| item.write(out, inner));
            }
        }
    }

    /// Keeps only what `filter_path` selects; an empty object if that is nothing.
    pub(super) fn filtered(self, filter: &Filter) -> Node {
        if filter.include.is_empty() && filter.exclude.is_empty() {
            return self;
        }
        let includes_everything = filter.include.is_empty();
        filter.keep(self, &mut Vec::new(), includes_everything).unwrap_or(Node::Object(Vec::new()))
    }
}

/// Writes entries between brackets. With a `depth`, each entry is on its own line, one level deeper than that.
fn write_bracketed<T>(
    out: &mut String,
    [open, close]: [char; 2],
    depth: Option<usize>,
    entries: &[T],
    mut write: impl FnMut(&mut String, &T, Option<usize>),
) {
    out.push(open);
    for (index, entry) in entries.iter().enumerate() {
        if index > 0 {
            out.push(',');
        }
        if let Some(depth) = depth {
            out.push('\n');
            out.push_str(&"  ".repeat(depth + 1));
        }
        write(out, entry, depth.map(|depth| depth + 1));
    }

    match depth {
        Some(depth) if !entries.is_empty() => {
            out.push('\n');
            out.push_str(&"  ".repeat(depth));
        }
        Some(_) => out.push(' '),
        None => {}
    }
    out.push(close);
}

/// A `filter_path`: dotted paths in which `*` matches within one name, and `**` matches any number of names. A path
/// after a `-` is excluded. For example, `license,-**.uid` keeps everything in `license` except members named `uid`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Filter {
    include: Vec<Vec<String>>,
    exclude: Vec<Vec<String>>,
}

impl Filter {
    /// Parses the parameter; `None` when it exceeds the limits.
    pub(super) fn parse(text: &str) -> Option<Filter> {
        let mut filter = Filter::default();
        let patterns: Vec<&str> = text.split(',').map(str::trim).filter(|pattern| !pattern.is_empty()).collect();
        if patterns.len() > MAX_PATTERNS {
            return None;
        }

        for pattern in patterns {
            let (list, pattern) = match pattern.strip_prefix('-') {
                Some(rest) => (&mut filter.exclude, rest),
                None => (&mut filter.include, pattern),
            };
            let mut segments: Vec<String> = pattern.split('.').map(str::to_owned).collect();
            // `a.**.**.b` matches the same paths as `a.**.b`, but costs more.
            segments.dedup_by(|one, other| one == "**" && other == "**");
            if segments.len() > MAX_SEGMENTS {
                return None;
            }
            list.push(segments);
        }
        Some(filter)
    }

    /// Filters the node at `path`, and returns `None` if nothing is left of it. `included` is true if the node or one
    /// of its ancestors is already selected.
    fn keep(&self, node: Node, path: &mut Vec<String>, included: bool) -> Option<Node> {
        match node {
            Node::Leaf(_) => included.then_some(node),
            Node::List(items) => {
                let items: Vec<Node> = items.into_iter().filter_map(|item| self.keep(item, path, included)).collect();
                (!items.is_empty()).then_some(Node::List(items))
            }
            Node::Object(members) => {
                let mut kept = Vec::new();
                for (name, value) in members {
                    path.push(name.clone());
                    let excluded = self.exclude.iter().any(|pattern| matches(pattern, path));
                    let included = included || self.include.iter().any(|pattern| matches(pattern, path));
                    if !excluded && let Some(value) = self.keep(value, path, included) {
                        kept.push((name, value));
                    }
                    path.pop();
                }
                (!kept.is_empty()).then_some(Node::Object(kept))
            }
        }
    }
}

fn matches(pattern: &[String], path: &[String]) -> bool {
    match (pattern.split_first(), path.split_first()) {
        (None, None) => true,
        (None, Some(_)) => false,
        (Some((first, rest)), _) if first == "**" => (0..=path.len()).any(|skipped| matches(rest, &path[skipped..])),
        (Some(_), None) => false,
        (Some((first, rest)), Some((name, below))) => wildcard::matches(first, name) && matches(rest, below),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Node {
        object([
            ("license", object([("uid", "u".into()), ("status", "active".into()), ("max_nodes", Value::Null.into())])),
            ("list", list([1_u64, 2])),
            ("none", object([])),
        ])
    }

    fn filtered(filter: &str) -> String {
        sample().filtered(&Filter::parse(filter).expect("is small")).text(false)
    }

    #[test]
    fn a_value_is_written_as_the_product_does() {
        assert_eq!(
            sample().text(false),
            r#"{"license":{"uid":"u","status":"active","max_nodes":null},"list":[1,2],"none":{}}"#
        );
        let pretty = "{\n  \"license\" : {\n    \"uid\" : \"u\",\n    \"status\" : \"active\",\n    \"max_nodes\" : null\n  },\n  \
                      \"list\" : [\n    1,\n    2\n  ],\n  \"none\" : { }\n}\n";
        assert_eq!(sample().text(true), pretty);
    }

    #[test]
    fn a_filter_keeps_what_its_patterns_name() {
        assert_eq!(filtered("license.uid"), r#"{"license":{"uid":"u"}}"#);
        assert_eq!(filtered("license"), r#"{"license":{"uid":"u","status":"active","max_nodes":null}}"#);
        assert_eq!(filtered("*.st*"), r#"{"license":{"status":"active"}}"#);
        assert_eq!(filtered("**.uid,list"), r#"{"license":{"uid":"u"},"list":[1,2]}"#);
        assert_eq!(filtered("-license,-none"), r#"{"list":[1,2]}"#);
        assert_eq!(filtered("license,-**.max_nodes"), r#"{"license":{"uid":"u","status":"active"}}"#);
        assert_eq!(filtered("nothing"), "{}");
    }

    #[test]
    fn matching_cost_is_bounded_by_the_pattern_length() {
        assert_eq!(Filter::parse(&"a,".repeat(MAX_PATTERNS + 1)), None);
        assert_eq!(Filter::parse(&"a.".repeat(MAX_SEGMENTS)), None);
        assert!(!wildcard::matches("*a*a*a*a*a*a*b", &"a".repeat(5_000)));
        assert_eq!(filtered(&"**.".repeat(500)), "{}");
    }
}
