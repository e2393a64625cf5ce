//! The manual that the binary embeds.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_testkit::{Response, assert_contains};

use crate::harness::Cluster;

/// A reader who has not signed in.
struct Reader {
    cluster: Cluster,
    cache: BTreeMap<String, Response>,
}

impl Reader {
    fn new() -> Reader {
        Reader { cluster: Cluster::start(1), cache: BTreeMap::new() }
    }

    fn get(&mut self, path: &str) -> Response {
        let request = || self.cluster.nodes[0].request("GET", path, "none", b"").expect("no response");
        self.cache.entry(path.to_owned()).or_insert_with(request).clone()
    }

    /// Opens an address as a browser would, and returns the address of the page or heading at which it arrives.
    fn open(&mut self, address: &str) -> String {
        let (path, fragment) = address.split_at(address.find('#').unwrap_or(address.len()));
        let response = self.get(path);
        if let Some(location) = response.header("location") {
            let inherited = if location.contains('#') { "" } else { fragment };
            return self.open(&format!("{location}{inherited}"));
        }

        assert_eq!(response.status, 200, "{address}");
        if let Some(anchor) = fragment.strip_prefix('#') {
            let html = response.text();
            if let Some(moved) = attributes(&html, &format!("<a id=\"{anchor}\" href=\"")).first() {
                return self.open(moved);
            }
            assert!((1..=6).any(|level| html.contains(&format!("<h{level} id=\"{anchor}\">"))), "{address} not found");
        }
        address.to_owned()
    }
}

/// Returns the text between each `start` and the next quotation mark.
fn attributes<'a>(html: &'a str, start: &str) -> Vec<&'a str> {
    html.split(start).skip(1).filter_map(|rest| rest.split('"').next()).collect()
}

fn address_of(link: &str) -> String {
    let name = link.trim_start_matches("../").trim_start_matches("docs/").trim_start_matches("README.md");
    format!("/ui/manual/{name}")
}

#[test]
fn every_listed_page_is_served_with_its_title_and_working_links() {
    let mut reader = Reader::new();
    let mut links = BTreeSet::new();
    for entry in include_str!("../../../docs/SUMMARY.md").lines().filter_map(|line| line.strip_prefix("- [")) {
        let (title, link) = entry.trim_end_matches(')').split_once("](").unwrap();
        let address = address_of(link);
        let html = reader.get(&address).text().replace("&#39;", "'");
        assert_contains(&html, &format!("<title>{title} · Quartermaster manual</title>"));
        assert_contains(&html, &format!("<a href=\"{address}\" aria-current=\"page\">{title}</a>"));
        assert!(!html.contains("<!--"), "{address} has a comment");

        for target in [" href=\"", " src=\""].into_iter().flat_map(|start| attributes(&html, start)) {
            if let Some(anchor) = target.strip_prefix('#') {
                assert_contains(&html, &format!(" id=\"{anchor}\""));
            } else if target != "/ui/" && !target.contains("://") {
                links.insert(target.to_owned());
            }
        }
    }

    assert!(links.contains("/ui/manual/CHANGELOG.md") && links.contains("/ui/manual/console.png"), "{links:?}");
    for link in links {
        assert_eq!(reader.open(&link), link);
    }
}

#[test]
fn the_files_for_monitoring_can_be_downloaded() {
    let mut reader = Reader::new();
    let page = reader.get("/ui/manual/operate/monitoring.md").text();
    assert!(!page.contains("(in prometheus/") && !page.contains("(in grafana/"), "a file is not served: {page}");

    let address = "/ui/manual/prometheus/alerts.rules.yml";
    assert_contains(&page, &format!("href=\"{address}\""));
    assert_eq!(reader.get(address).text(), include_str!("../../../prometheus/alerts.rules.yml"));
    assert_eq!(reader.get("/ui/manual/prometheus/alerts.test.yml").status, 404);
}

#[test]
fn the_addresses_of_the_latest_release_lead_to_their_text() {
    let mut reader = Reader::new();
    for link in include_str!("../../released/0.15/links.txt").lines() {
        reader.open(&address_of(link));
    }
}
