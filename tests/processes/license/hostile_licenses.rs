//! Every API rejects huge and hostile license documents with a 4xx, using at most a fixed multiple of the size limit in
//! memory.

use std::fs;

use quartermaster_signing::MAX_DOCUMENT_BYTES;
use quartermaster_testkit::{exchange, wait_for};

use crate::harness::Cluster;

/// How much memory a node may take for one text, in KB: 96 times the longest text. A JSON value takes up to 32 bytes
/// for two that are sent, and a text is in memory as a body, as a form and as a document.
const MAX_GROWTH_KB: u64 = 96 * (MAX_DOCUMENT_BYTES as u64 >> 10);

/// A text and what it is.
struct Text {
    what: &'static str,
    text: String,
}

/// Repeats `item` between `begin` and `end`, up to the maximum length of a document.
fn filled(what: &'static str, begin: &str, item: &str, end: &str) -> Text {
    let room = MAX_DOCUMENT_BYTES - begin.len() - end.len();
    Text { what, text: format!("{begin}{}{end}", item.repeat(room / item.len())) }
}

/// Attributes or namespaces of different names, as many as fit beside `rest`.
fn numbered(what: &'static str, attribute: &str, rest: &str) -> Text {
    let room = MAX_DOCUMENT_BYTES - rest.len() - 100;
    let mut names = String::new();
    for number in 0.. {
        let next = attribute.replace('#', &format!("{number:x}"));
        if names.len() + next.len() > room {
            break;
        }
        names.push_str(&next);
    }
    Text { what, text: format!("<license{names}>{rest}</license>") }
}

fn texts() -> Vec<Text> {
    let laughs: String = (0..30).map(|at| format!("<!ENTITY a{} \"&a{at};&a{at};&a{at};&a{at};\">", at + 1)).collect();
    vec![
        Text {
            what: "entities",
            text: format!("<!DOCTYPE license [<!ENTITY a0 \"ha\">{laughs}]><license>&a30;</license>"),
        },
        filled("elements", "<license>", "<a/>", "</license>"),
        filled("depth", "<license>", "<a>", ""),
        filled("text", "<license>", "&#65;", "</license>"),
        numbered("attributes", " a#=\"\"", ""),
        numbered("namespaces", " xmlns:a#='b'", &"<a xmlns:c='d'/>".repeat(4_000)),
        filled("lists in JSON", "{\"license\":[", "[],", "[]]}"),
        filled("numbers in JSON", "{\"license\":[", "1,", "1]}"),
        filled("objects in JSON", "{\"licenses\":[", "{},", "{}]}"),
        filled("depth in JSON", "{\"license\":", "[", ""),
        filled("a signature", "{\"license\":{\"uid\":\"u\",\"signature\":\"", "A", "\"}}"),
        filled("a block", "----- LICENSE START -----\n", "QUJD", "\n----- LICENSE END -----"),
        filled("lines", "-----BEGIN QUARTERMASTER LICENSE-----\n", "\n", ""),
        filled("points", "nuix.", ".", ""),
        filled("noise", "", "\u{1F600}\u{FFFF}", ""),
    ]
}

/// Encodes every byte, which makes the largest possible form.
fn percent_encode(text: &str) -> String {
    text.bytes().map(percent_encoding::percent_encode_byte).collect()
}

/// The requests that bring the text to each API.
fn requests(text: &str) -> Vec<(&'static str, &'static str, &'static str, Vec<u8>)> {
    let json = serde_json::json!({ "license": text }).to_string();
    let encoded = percent_encode(text);
    vec![
        ("POST", "/api/v1/licenses", "text/plain", text.as_bytes().to_vec()),
        ("POST", "/services/licenser/licenses", "", format!("name=a.lic&payload={encoded}").into_bytes()),
        ("POST", "/services/licenser/licenses", "", text.as_bytes().to_vec()),
        ("PUT", "/_license?acknowledge=true", "application/json", text.as_bytes().to_vec()),
        ("PUT", "/v1/license", "application/json", json.clone().into_bytes()),
        ("PUT", "/v1/license", "application/json", text.as_bytes().to_vec()),
        ("POST", "/admin/license", "application/json", serde_json::json!({ "key": text }).to_string().into_bytes()),
    ]
}

#[test]
fn hostile_licenses_use_bounded_memory() {
    let cluster = Cluster::start(1);
    let before = cluster.get(0, "/api/v1/licenses");
    let mut worst = (0, String::new());
    for Text { what, text } in texts() {
        for (method, path, kind, body) in requests(&text) {
            let kind = if kind.is_empty() { String::new() } else { format!("Content-Type: {kind}\r\n") };
            let headers = format!("Authorization: Bearer {}\r\n{kind}", cluster.token);
            let before = forget_peak(&cluster);
            let response = wait_for("a response", || {
                let response = exchange(cluster.nodes[0].api, method, path, &headers, &body);
                response.map_err(|error| error.to_string())
            });
            let grown = cluster.nodes[0].memory_kb("VmHWM").saturating_sub(before);
            // Elasticsearch reports an invalid signature in the body of a 200 response.
            let invalid = response.text().contains("\"license_status\":\"invalid\"");
            assert!((400..500).contains(&response.status) || invalid, "{what}: {method} {path}: {response:?}");
            assert!(grown <= MAX_GROWTH_KB, "{what}: {method} {path} took {grown} KB, at most {MAX_GROWTH_KB}");
            if grown > worst.0 {
                worst = (grown, format!("{what}: {method} {path}"));
            }
        }
    }
    eprintln!("the most was {} KB of {MAX_GROWTH_KB}: {}", worst.0, worst.1);
    assert_eq!(cluster.get(0, "/api/v1/licenses"), before, "nothing was installed");
}

/// Resets the node's peak memory in the kernel; returns its current memory.
fn forget_peak(cluster: &Cluster) -> u64 {
    let file = format!("/proc/{}/clear_refs", cluster.nodes[0].pid());
    fs::write(file, "5").expect("a process may clear what is its own user's");
    cluster.nodes[0].memory_kb("VmRSS")
}
