//! Parses Splunk's XML, and converts an Atom feed, which is its default response, to the form of its JSON response.

use roxmltree::{Document, Node};
use serde_json::{Map, Value, json};

/// Maximum nesting of elements. The parser is recursive, and a real feed has a dozen levels.
const MAX_DEPTH: usize = 40;
/// Maximum number of attributes of one element, and of namespaces. The parser needs quadratic time for both.
const MAX_ATTRIBUTES: usize = 200;

pub(super) fn parse(text: &str) -> Result<Document<'_>, String> {
    let mut depth = 0_usize;
    let mut namespaces = 0;
    let mut rest = text;
    while let Some((_, tag)) = rest.split_once('<') {
        // Comments, CDATA and processing instructions may contain text that looks like a closing tag.
        let opaque = [("!--", "-->"), ("![CDATA[", "]]>"), ("?", "?>")];
        if let Some((inner, end)) = opaque.iter().find_map(|(begin, end)| Some((tag.strip_prefix(begin)?, end))) {
            rest = inner.split_once(end).unwrap_or_default().1;
            continue;
        }

        let (tag, after) = split_tag(tag);
        rest = after;
        depth = if tag.starts_with('/') { depth.saturating_sub(1) } else { depth + usize::from(!tag.ends_with('/')) };
        namespaces += tag.matches("xmlns").count();
        if depth > MAX_DEPTH || tag.matches('=').count().max(namespaces) > MAX_ATTRIBUTES {
            return Err("the XML is nested too deeply, or has too many attributes".to_owned());
        }
    }
    Document::parse(text).map_err(|error| format!("invalid or truncated XML: {error}"))
}

/// Splits the text at the first `>` outside of quotation marks.
fn split_tag(text: &str) -> (&str, &str) {
    let mut quote = None;
    for (index, letter) in text.char_indices() {
        match (quote, letter) {
            (None, '>') => return text.split_at(index),
            (None, '"' | '\'') => quote = Some(letter),
            (Some(open), _) if open == letter => quote = None,
            _ => {}
        }
    }
    (text, "")
}

pub(super) fn to_json(feed: Node<'_, '_>) -> Value {
    let total = children(feed, "totalResults").find_map(|node| text(node).parse::<u64>().ok());
    let messages = children(feed, "messages").flat_map(|node| children(node, "msg"));
    json!({
        "entry": Value::from_iter(children(feed, "entry").map(|entry| json!({ "content": content(entry) }))),
        "paging": { "total": total },
        "messages": Value::from_iter(messages.map(|message| json!({ "type": message.attribute("type") }))),
    })
}

/// Returns an entry's keys as strings and lists of strings. A nested dictionary becomes the list of its keys.
fn content(entry: Node<'_, '_>) -> Map<String, Value> {
    let dicts = children(entry, "content").flat_map(|node| children(node, "dict"));
    let mut fields = Map::new();
    for key in dicts.flat_map(|node| children(node, "key")) {
        let value = match (children(key, "list").next(), children(key, "dict").next()) {
            (Some(list), _) => children(list, "item").map(text).collect(),
            (_, Some(dict)) => children(dict, "key").filter_map(|inner| inner.attribute("name")).collect(),
            (None, None) => Value::from(text(key)),
        };
        fields.insert(key.attribute("name").unwrap_or_default().to_owned(), value);
    }
    fields
}

fn children<'a, 'input>(node: Node<'a, 'input>, name: &'static str) -> impl Iterator<Item = Node<'a, 'input>> {
    node.children().filter(move |child| child.tag_name().name() == name)
}

fn text<'a>(node: Node<'a, '_>) -> &'a str {
    node.text().unwrap_or_default().trim()
}
