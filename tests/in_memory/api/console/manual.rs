//! Rendering, redirects and search, with a small manual. `tests/processes/api/manual.rs` checks the real one.

use quartermaster_console::{Console, Manual, ManualEntry};

use super::{Answer, Cluster, Desk, between, encode};

const JOBS: &str = "# Run jobs

Jobs wait in a queue. <!-- hidden -->

<!-- setup: a
hidden command -->

[`run`](../../crates/b.rs), [start](../../README.md#welcome)

## Queue

Type `<b>größe</b>` to wait.

## Queue
";

const MANUAL: Manual = Manual {
    contents: &[
        ManualEntry { part: "Start", title: "Overview", path: "README.md" },
        ManualEntry { part: "Guides", title: "Jobs", path: "docs/guides/jobs.md" },
    ],
    files: &[("README.md", "# Welcome"), ("docs/guides/jobs.md", JOBS), ("docs/inner.md", "# Unlisted queue")],
    downloads: &[],
    redirects: &[
        ("docs/whole.md", "docs/inner.md"),
        ("docs/split.md", "README.md"),
        ("docs/split.md#line", "docs/guides/jobs.md#queue"),
    ],
    screenshot: &[],
};

async fn get(manual: Manual, name: &str) -> Answer {
    let cluster = Cluster::new();
    let desk = Desk { console: Console::new(cluster.context.clone(), manual), cluster, cookie: String::new() };
    desk.get(&format!("/ui/manual/{name}")).await
}

async fn search(query: &str) -> Answer {
    get(MANUAL, &format!("search?q={}", encode(query))).await
}

fn hits(answer: &Answer) -> Vec<&str> {
    between(&answer.text, "class=\"hit\"><a href=\"/ui/manual/", "\"").collect()
}

#[tokio::test]
async fn a_page_has_its_headings_and_links_but_no_comments() {
    let page = get(MANUAL, "guides/jobs.md").await;
    page.is(200, "<title>Jobs · Quartermaster manual</title>");
    page.is(200, "<code>run</code> (in crates/b.rs), <a href=\"/ui/manual/#welcome\">start</a>");
    page.is(200, "<h2 id=\"queue-1\">Queue</h2>");
    page.is(200, "<a href=\"#queue-1\">Queue</a>");
    assert!(!page.text.contains("hidden") && !page.text.contains("inner.md"), "{}", page.text);
}

#[tokio::test]
async fn a_moved_page_redirects_and_a_split_page_links_to_its_sections() {
    let whole = get(MANUAL, "whole.md").await;
    whole.is(302, "");
    assert_eq!(whole.headers["location"], "/ui/manual/inner.md");

    get(MANUAL, "inner.md").await.is(200, "<title>Unlisted queue");
    get(MANUAL, "split.md")
        .await
        .is(200, "<a id=\"line\" href=\"/ui/manual/guides/jobs.md#queue\">Guides › Jobs › Queue");
    get(MANUAL, "missing.md").await.is(404, "Page not found");
}

#[tokio::test]
async fn a_search_lists_the_sections_with_the_most_words_first_and_then_headings() {
    for query in ["WAIT  queue", "How do I queue to wait?"] {
        let found = search(query).await;
        assert_eq!(hits(&found), ["guides/jobs.md#queue", "guides/jobs.md#run-jobs", "guides/jobs.md#queue-1"]);
        found.is(200, "2 sections contain all of these words. Those with only some of them follow.");
    }

    // A word that no section has changes the summary, but not the order.
    let found = search("wait queue firewall").await;
    assert_eq!(hits(&found), hits(&search("wait queue").await));
    found.is(200, "No section contains all of these words. Those with");

    // The middle of a word still matches, but does not count as the word.
    assert_eq!(hits(&search("ueue welcome").await)[..2], ["#welcome", "guides/jobs.md#run-jobs"]);

    for query in ["hidden", "unlisted"] {
        search(query).await.is(200, "No section contains any");
    }
    search(" ").await.is(200, "Enter the words");
}

#[tokio::test]
async fn a_query_is_only_text() {
    let found = search("<b>größe").await;
    assert_eq!(hits(&found), ["guides/jobs.md#queue"]);
    assert!(!found.text.contains("<b>"), "{}", found.text);

    search("q.*e").await.is(200, "No section contains");
    search("\"queue\"").await.is(200, "value=\"&#34;queue&#34;\"");
}

#[tokio::test]
async fn queries_and_results_are_limited() {
    search(&"ö".repeat(200)).await.is(200, "No section contains");
    for query in ["ö".repeat(201), "a ".repeat(21)] {
        search(&query).await.is(400, "at most 20 words and 200 characters");
    }

    let text: &str = "# Seat\n".repeat(31).leak();
    let found = get(Manual { files: vec![("README.md", text)].leak(), ..MANUAL }, "search?q=seat").await;
    found.is(200, "31 sections contain all");
    assert_eq!(hits(&found).len(), 30);
}
