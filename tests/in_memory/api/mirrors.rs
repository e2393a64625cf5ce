//! Tests which mirror a cluster follows, and its warning. The process tests run the agent that sends these readings.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_19};
use quartermaster_testkit::world::{issuer, system};
use serde_json::{Value, json};

use super::estate::{Estate, HOUR, lines};

const MINUTE: u64 = 60_000;
/// The estate begins at ten o'clock.
const MIDNIGHT: u64 = 14 * HOUR;
const INDEXER: &str = "5E0C7A01-91B4-4D2F-A3C8-7F61D09B42EA";

async fn read(estate: &Estate, source: &str, used: u64, mirror: Value) {
    let meter = |name| json!({"name": name, "unit": "bytes", "daily": true, "limit": 1_000, "used": used});
    let license = json!({"id": "a", "label": "a", "kind": "enterprise", "meter": "stack enterprise", "unit": "bytes"});
    let meters = [meter("stack enterprise"), meter("pool web")];
    let reading = json!({"kind": "splunk", "licenses": [license], "meters": meters, "mirror": mirror});
    estate.ask(204, &format!("POST sources/{source}/readings"), reading).await;
}

async fn mark(estate: &Estate, source: &str, key: &str, problem: Option<&str>) {
    read(estate, source, 0, json!({"key": key, "problem": problem})).await;
}

/// Returns the mirrored sources, each with its key.
async fn holders(estate: &Estate) -> Vec<String> {
    let sources = estate.get("sources").await;
    let mirrored = sources["items"].as_array().unwrap().iter().filter(|source| source["mirror_key"].is_string());
    lines(&Value::from_iter(mirrored.cloned()), &["name", "mirror_key"])
}

async fn warnings(estate: &Estate) -> Vec<String> {
    let all = lines(&estate.get("attention").await["items"], &["kind", "text"]);
    all.into_iter().filter(|line| line.contains("mirror")).collect()
}

#[tokio::test]
async fn the_first_source_and_key_keep_their_place_under_both_rules() {
    for (rules, kind) in [(RULES_19, "source_message"), (NEWEST_RULES, "mirror_differs")] {
        let estate = Estate::under(rules);
        let key = issuer().id;
        mark(&estate, "z", &key, None).await;
        mark(&estate, "a", "second", Some("")).await;
        mark(&estate, "z", "rival", Some("")).await;
        mark(&estate, "z", &key, Some("it is\u{7}refused")).await;
        assert_eq!(holders(&estate).await, [format!("z {key}")]);

        // Neither a restarted agent nor a failed reading clears the problem.
        mark(&estate, "z", &key, None).await;
        let failed = json!({"kind": "splunk", "problem": "timeout", "mirror": {"key": key.as_str()}});
        estate.ask(204, "POST sources/z/readings", failed).await;
        assert_eq!(warnings(&estate).await, [format!("{kind} source z: the mirror differs: it is refused")]);
        estate.cluster.assert_durable();

        mark(&estate, "z", &key, Some(&"long ".repeat(1_000))).await;
        mark(&estate, "z", &key, Some("")).await;
        assert_eq!(warnings(&estate).await, [""; 0]);

        // A silent source is still the mirrored one, until it is forgotten.
        estate.at(5 * HOUR);
        mark(&estate, "a", "second", None).await;
        assert_eq!(holders(&estate).await, [format!("z {key}")]);
        estate.ask(204, "DELETE sources/z", Value::Null).await;
        mark(&estate, "a", "second", None).await;
        assert_eq!(holders(&estate).await, ["a second"]);
    }
}

#[tokio::test]
async fn the_order_of_two_mirrors_survives_the_upgrade() {
    let estate = Estate::under(RULES_19);
    mark(&estate, "z", "first", Some("")).await;
    mark(&estate, "a", "second", Some("second mirror")).await;
    assert!(estate.cluster.in_memory.view().state.sources.values().all(|source| source.mirror.signers.is_empty()));

    estate.cluster.in_memory.submit(system(), None, Command::UpgradeRules { rules: NEWEST_RULES });
    for (source, key, problem) in
        [("a", "second", "second mirror"), ("z", "first", ""), ("a", "second", "second mirror")]
    {
        mark(&estate, source, key, Some(problem)).await;
        assert_eq!(holders(&estate).await, ["z first"]);
    }
    assert_eq!(warnings(&estate).await, ["mirror_differs source a: the mirror differs: second mirror"]);
}

#[tokio::test]
async fn a_key_lapses_once_its_source_is_read_without_it() {
    let estate = Estate::new();
    mark(&estate, "s", "old", Some("refused")).await;

    estate.at(HOUR);
    mark(&estate, "s", "new", Some("")).await;
    estate.at(HOUR + 9 * MINUTE);
    mark(&estate, "s", "new", None).await;
    assert_eq!(holders(&estate).await, ["s old"]);
    estate.at(HOUR + 10 * MINUTE);
    mark(&estate, "s", "new", None).await;
    assert_eq!((holders(&estate).await, warnings(&estate).await), (vec!["s new".to_owned()], vec![]));

    for minutes in [11, 21] {
        estate.at(HOUR + minutes * MINUTE);
        read(&estate, "s", 0, Value::Null).await;
    }
    assert_eq!(holders(&estate).await, [""; 0]);
}

#[tokio::test]
async fn yesterdays_usage_is_compared_only_if_both_figures_are_complete() {
    // The slave, its bytes, Splunk's bytes, the minutes from the last reading to midnight, and the expected result.
    for (slave, here, there, minutes, differs) in [
        (INDEXER, 470, 500, 5, true),
        (INDEXER, 530, 500, 10, true),
        (INDEXER, 475, 500, 5, false),
        (INDEXER, 40, 50, 5, false),
        (INDEXER, 39, 50, 5, true),
        (INDEXER, 900, 500, 11, false),
        ("web-1", 100, 500, 5, false),
    ] {
        let estate = Estate::new();
        estate.pool("web", 1_000, slave).await;
        estate.at(MIDNIGHT - minutes * MINUTE);
        estate.report(slave, here).await;
        read(&estate, "s", there, json!({"key": "k", "problem": ""})).await;
        assert_eq!(warnings(&estate).await, [""; 0]);

        estate.at(MIDNIGHT + MINUTE);
        let warning = format!(
            "mirror_differs source s: the mirror differs: on 2026-11-22, its pools used {here} B here, but {there} B in Splunk"
        );
        assert_eq!(warnings(&estate).await, Vec::from_iter(differs.then_some(warning)), "{here} and {there}");

        // A silent indexer is listed as missing data, which explains the difference.
        estate.at(MIDNIGHT + 23 * HOUR);
        let is_listed = estate.get("statement?from=2026-11-22&to=2026-11-22").await["missing_data"][0].is_object();
        assert_eq!(warnings(&estate).await.len(), usize::from(differs && !is_listed));
    }
}

#[tokio::test]
async fn a_source_with_features_cannot_be_mirrored() {
    let reading = json!({"kind": "flexnet", "licenses": [], "meters": [], "mirror": {"key": "k"}});
    Estate::new().ask(400, "POST sources/s/readings", reading).await;
}
