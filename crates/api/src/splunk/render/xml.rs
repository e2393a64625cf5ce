//! Writes feeds as Atom, the default format. Each content element has one `s:dict`, and every value is text.
//!
//! A feed can be too large for memory, so it is written piece by piece.

use super::value::{Content, Entry, Feed, Fields, Value};

/// Writes the beginning of a feed, up to its entries.
pub(in crate::splunk) fn begin(out: &mut String, feed: &Feed) {
    out.push_str("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    out.push_str("<?xml-stylesheet type=\"text/xml\" href=\"/static/atom.xsl\"?>\n");
    out.push_str("<feed xmlns=\"http://www.w3.org/2005/Atom\" xmlns:s=\"http://dev.splunk.com/ns/rest\"");
    out.push_str(" xmlns:opensearch=\"http://a9.com/-/spec/opensearch/1.1/\">\n");

    element(out, 1, "title", feed.title);
    element(out, 1, "id", &format!("{}{}", feed.base, feed.path));
    element(out, 1, "updated", &feed.updated);
    let build = crate::splunk::BUILD;
    let version = crate::splunk::VERSION;
    line(out, 1, &format!("<generator build=\"{build}\" version=\"{version}\"/>"));
    author(out, 1, "Splunk");
    for relation in &feed.links {
        link(out, 1, &feed.link(relation), relation);
    }

    element(out, 1, "opensearch:totalResults", &feed.total.to_string());
    element(out, 1, "opensearch:itemsPerPage", &feed.per_page.to_string());
    element(out, 1, "opensearch:startIndex", &feed.offset.to_string());
    line(out, 1, "<s:messages/>");
}

/// Writes the end of a feed.
pub(in crate::splunk) fn end(out: &mut String) {
    out.push_str("</feed>\n");
}

/// Writes the beginning of an entry, up to the first key of its content.
pub(in crate::splunk) fn begin_entry(out: &mut String, feed: &Feed, entry: &Entry) {
    line(out, 1, "<entry>");
    element(out, 2, "title", &entry.name);
    element(out, 2, "id", &format!("{}{}", feed.base, entry.path));
    element(out, 2, "updated", &feed.updated);
    link(out, 2, &entry.path, "alternate");
    author(out, 2, entry.acl.owner);
    for relation in &entry.links {
        link(out, 2, &entry.link(relation), relation);
    }
    line(out, 2, "<content type=\"text/xml\">");
    line(out, 3, "<s:dict>");
}

/// Writes the end of an entry.
pub(in crate::splunk) fn end_entry(out: &mut String) {
    line(out, 3, "</s:dict>");
    line(out, 2, "</content>");
    line(out, 1, "</entry>");
}

/// The indentation level of content keys.
const KEYS: usize = 4;

/// Writes one key of a content.
pub(in crate::splunk) fn key(out: &mut String, name: &str, value: &Value) {
    key_at_depth(out, KEYS, name, value);
}

/// Writes the beginning of a dict that is written pair by pair.
pub(in crate::splunk) fn begin_dict(out: &mut String, name: &str) {
    line(out, KEYS, &format!("<s:key name=\"{}\">", escaped(name)));
    line(out, KEYS + 1, "<s:dict>");
}

/// Writes one pair of such a dict.
pub(in crate::splunk) fn pair(out: &mut String, name: &str, number: u64) {
    key_at_depth(out, KEYS + 2, name, &Value::Number(number));
}

/// Writes the end of such a dict.
pub(in crate::splunk) fn end_dict(out: &mut String) {
    line(out, KEYS + 1, "</s:dict>");
    line(out, KEYS, "</s:key>");
}

/// Returns an entry's content with its ACL and its accepted arguments, which XML writes as further keys.
pub(in crate::splunk) fn content_with_metadata(entry: &Entry) -> Content {
    let mut content = entry.content.clone();
    content.insert("eai:acl", acl(entry));
    if let Some(fields) = &entry.fields {
        content.insert("eai:attributes", attributes(fields));
    }
    content
}

fn acl(entry: &Entry) -> Value {
    let acl = &entry.acl;
    let perms = vec![("read".into(), Value::List(acl.read.clone())), ("write".into(), Value::List(acl.write.clone()))];
    Value::Dict(vec![
        ("app".into(), Value::text(acl.app)),
        ("can_list".into(), Value::Flag(true)),
        ("can_write".into(), Value::Flag(acl.can_write)),
        ("modifiable".into(), Value::Flag(false)),
        ("owner".into(), Value::text(acl.owner)),
        ("perms".into(), Value::Dict(perms)),
        ("removable".into(), Value::Flag(false)),
        ("sharing".into(), Value::text("system")),
    ])
}

fn attributes(fields: &Fields) -> Value {
    let list = |names: &[&'static str]| Value::List(names.iter().map(|name| (*name).into()).collect());
    Value::Dict(vec![
        ("optionalFields".into(), list(&fields.optional)),
        ("requiredFields".into(), list(&fields.required)),
        ("wildcardFields".into(), Value::List(Vec::new())),
    ])
}

/// Returns the whole response to an error.
pub(in crate::splunk) fn message(kind: &str, code: Option<&str>, text: &str) -> String {
    let code = code.map_or_default(|code| format!(" code=\"{code}\""));
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<response>\n  <messages>\n    <msg type=\"{kind}\"{code}>{}</msg>\n  \
         </messages>\n</response>\n",
        escaped(text)
    )
}

/// Returns the whole response to a login.
pub(in crate::splunk) fn session(key: &str) -> String {
    format!("<response>\n  <sessionKey>{}</sessionKey>\n</response>\n", escaped(key))
}

fn key_at_depth(out: &mut String, depth: usize, name: &str, value: &Value) {
    let name = escaped(name);
    match value {
        Value::Text(text) => line(out, depth, &format!("<s:key name=\"{name}\">{}</s:key>", escaped(text))),
        Value::Number(number) => line(out, depth, &format!("<s:key name=\"{name}\">{number}</s:key>")),
        Value::Flag(yes) => line(out, depth, &format!("<s:key name=\"{name}\">{}</s:key>", u8::from(*yes))),
        Value::Nothing | Value::UsedBy(_) => line(out, depth, &format!("<s:key name=\"{name}\"></s:key>")),
        Value::List(items) => {
            line(out, depth, &format!("<s:key name=\"{name}\">"));
            if items.is_empty() {
                line(out, depth + 1, "<s:list/>");
            } else {
                line(out, depth + 1, "<s:list>");
                for item in items {
                    line(out, depth + 2, &format!("<s:item>{}</s:item>", escaped(item)));
                }
                line(out, depth + 1, "</s:list>");
            }
            line(out, depth, "</s:key>");
        }
        Value::Dict(pairs) => {
            line(out, depth, &format!("<s:key name=\"{name}\">"));
            line(out, depth + 1, "<s:dict>");
            for (name, value) in pairs {
                key_at_depth(out, depth + 2, name, value);
            }
            line(out, depth + 1, "</s:dict>");
            line(out, depth, "</s:key>");
        }
    }
}

fn line(out: &mut String, depth: usize, text: &str) {
    for _ in 0..depth {
        out.push_str("  ");
    }
    out.push_str(text);
    out.push('\n');
}

fn element(out: &mut String, depth: usize, name: &str, text: &str) {
    line(out, depth, &format!("<{name}>{}</{name}>", escaped(text)));
}

fn link(out: &mut String, depth: usize, href: &str, relation: &str) {
    line(out, depth, &format!("<link href=\"{}\" rel=\"{relation}\"/>", escaped(href)));
}

fn author(out: &mut String, depth: usize, name: &str) {
    line(out, depth, "<author>");
    element(out, depth + 1, "name", name);
    line(out, depth, "</author>");
}

/// Escapes text for XML. Characters that XML 1.0 does not allow, such as control characters, become U+FFFD.
pub(in crate::splunk) fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&apos;"),
            '\r' => out.push_str("&#13;"),
            '\n' | '\t' => out.push(letter),
            '\u{FFFE}' | '\u{FFFF}' => out.push('\u{FFFD}'),
            letter if u32::from(letter) < 0x20 => out.push('\u{FFFD}'),
            letter => out.push(letter),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped() {
        assert_eq!(escaped("a<b>&\"'\u{0}\u{FFFF}"), "a&lt;b&gt;&amp;&quot;&apos;\u{FFFD}\u{FFFD}");
    }
}
