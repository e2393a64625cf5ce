//! Pages and searches of Splunk's list of slaves.

use std::future::poll_fn;
use std::pin::pin;

use quartermaster_core::domain::command::Command;
use quartermaster_testkit::world::report;
use serde_json::Value;

use super::estate::{Estate, lines};

/// The id of the fixture's cluster, under which it lists itself.
const MASTER: &str = "0B7C9A54-3F0E-4B6E-9A51-5A1F6F3C2D10";

fn estate_with(ids: &[String]) -> Estate {
    let estate = Estate::new();
    for batch in ids.chunks(1_000) {
        estate.run(Command::ReportUsage { reports: Vec::from_iter(batch.iter().map(|id| report(id, 1, 1))).into() });
    }
    estate
}

async fn list(estate: &Estate, query: &str) -> Value {
    let target = format!("/services/licenser/slaves?output_mode=json&{query}");
    serde_json::from_str(&estate.cluster.ask_as("admin", "GET", &target, "").await.1).expect("JSON")
}

#[tokio::test]
async fn pages_are_ordered_by_id_ignoring_case() {
    let parts = ["0", "a", "A", "b", "Z", "_", "ä", "Ä", "Ö"];
    let mut ids =
        Vec::from_iter(parts.iter().flat_map(|head| ["", "a", "B", "c", "Ä"].map(|tail| format!("{head}{tail}"))));
    let estate = estate_with(&ids);
    ids.push(MASTER.to_owned());
    ids.sort_by_key(|id| (id.to_lowercase(), id.clone()));

    for offset in 0..=ids.len() {
        for mode in ["auto", "alpha"] {
            let feed = list(&estate, &format!("count=3&offset={offset}&sort_mode={mode}")).await;
            assert_eq!(lines(&feed["entry"], &["name"]), ids[offset..ids.len().min(offset + 3)], "{mode} {offset}");
            assert_eq!(feed["paging"]["total"], ids.len());
        }
    }
}

#[tokio::test]
async fn a_search_that_finds_nothing_lets_other_tasks_run() {
    let estate = estate_with(&Vec::from_iter((0..5_000).map(|number| format!("web-{number}"))));
    // Only the first request waits for its password to be checked.
    list(&estate, "count=1").await;

    let mut search = pin!(list(&estate, "search=absent"));
    let mut turns = 0;
    let counting = poll_fn(|context| {
        turns += 1;
        search.as_mut().poll(context)
    });
    assert_eq!(counting.await["paging"]["total"], 0);
    assert!(turns >= 10, "5,000 slaves were searched in {turns} turns");
}
