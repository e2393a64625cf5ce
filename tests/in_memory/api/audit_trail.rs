//! Every route that changes anything leaves a record with its caller, and a request that waits ends when the node stops.

use std::collections::BTreeSet;
use std::time::Duration;

use quartermaster_api::DialectId;
use quartermaster_core::domain::engine::record::Record;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_replica::Page;
use quartermaster_testkit::world::system;
use serde_json::Value;
use tokio::time::Instant;

use super::fixture::Cluster;
use super::transcripts::{Player, cluster_for, every_write, is_for_route};

/// Parts of the paths of the writing routes for which this test sees no record, and why.
const WITHOUT_RECORD: &[(&str, &str)] = &[
    ("/_reload", "Splunk reloads its files here, and we have none"),
    ("/licenser/local", "Splunk sets its manager here, and we only accept ourselves"),
    ("/api/v1/cluster/time", "needs real clocks; processes::cluster::clocks checks its record"),
    ("/api/v1/cluster/upgrade", "needs real nodes; the tool released.upgrade checks its record"),
    ("/api/v1/login/oidc", "needs a provider; processes::oidc::jobs checks its record"),
    ("/api/v1/oidc/move", "needs a provider; processes::oidc::people checks its record"),
    ("/api/v1/users/{name}/identity", "the same"),
];

/// Requests that get as far as a record, for the routes whose transcripts do not.
const CLUSTER_REQUESTS: &str = r#"POST /api/v1/cluster/leader
idempotency-key: leader

{"node": 1}
===
PATCH /api/v1/cluster/members/1
idempotency-key: move

{"peer": "n1.example:8090"}
===
POST /api/v1/backup

{"node": 1, "began": "2026-11-22T10:00:00Z", "seq": 1, "bytes": 1}
===
"#;
const FUNCTION_REQUESTS: &str = r#"PUT /svc/authenticatedUsers/login
Authorization: none

{"username": "user1", "password": "password"}
===
DELETE /svc/asyncFunctions/FUNCTION1
Authorization: none
nuix-auth-token: TOKEN
===
PUT /svc/asyncFunctions/FUNCTION1/status
Authorization: none
nuix-auth-token: TOKEN

{"status": "STOPPED"}
===
"#;

fn transcripts() -> Vec<(Cluster, String)> {
    let mut transcripts = vec![(Cluster::under(NEWEST_RULES), CLUSTER_REQUESTS.to_owned())];
    for (dialect, mut text) in every_write() {
        if text.contains("PUT /_license") {
            transcripts.push((cluster_for(&dialect, NEWEST_RULES), text.replace(" /_license", " /_xpack/license")));
        }
        if text.contains("/asyncFunctions/FUNCTION1") {
            text += FUNCTION_REQUESTS;
        }
        transcripts.push((cluster_for(&dialect, NEWEST_RULES), text));
    }
    transcripts
}

fn has_caller_after(cluster: &Cluster, after: u64) -> bool {
    let records = cluster.in_memory.journal(Page { after, limit: usize::MAX });
    records.iter().any(|stored| Record::decode(&stored.bytes).expect("a record").actor.user != system().user)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_that_changes_anything_leaves_a_record_with_its_caller() {
    let routes = DialectId::ALL.iter().flat_map(|dialect| dialect.router().routes()).filter(|route| !route.reads());
    let routes: Vec<_> = routes.collect();
    let mut unrecorded: BTreeSet<String> =
        routes.iter().map(|route| format!("{} {}", route.method, route.path)).collect();
    let mut anonymous = Vec::new();

    for (cluster, text) in transcripts() {
        let mut player = Player::new(cluster, false);
        for block in text.split_inclusive("===\n") {
            let before = player.cluster.in_memory.view().state.heads.seq;
            player.play(block.trim_suffix("===\n")).await;
            let Some(exchange) = player.exchanges.pop() else { continue };

            // A path with fixed words wins over one with placeholders.
            let matching = routes.iter().filter(|route| is_for_route(&exchange.request, route.method, route.path));
            let Some(route) = matching.min_by_key(|route| route.path.matches('{').count()) else { continue };
            if has_caller_after(&player.cluster, before) {
                unrecorded.remove(&format!("{} {}", route.method, route.path));
            } else if player.cluster.in_memory.view().state.heads.seq > before && !block.contains("@ ") {
                anonymous.push(exchange.request);
            }
        }
    }

    assert_eq!(anonymous, [""; 0], "these requests have changed something on behalf of the system");
    for (part, why) in WITHOUT_RECORD {
        assert!(
            unrecorded.extract_if(.., |route| route.contains(part)).count() > 0,
            "{part} has a record, although: {why}"
        );
    }
    assert!(unrecorded.is_empty(), "{unrecorded:#?}");
}

#[tokio::test]
async fn a_wait_for_records_ends_when_the_node_stops() {
    for filter in ["audit=true", "audit=false"] {
        let cluster = Cluster::new();
        let last = cluster.in_memory.view().state.heads.seq;
        let target = format!("/api/v1/journal?after={last}&wait_ms=30000&{filter}");
        let stop = async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            cluster.context.stopping.cancel();
        };

        // A simulated clock would not wait for the first check of the password.
        cluster.ask_as("admin", "GET", "/api/v1/whoami", "").await;
        tokio::time::pause();
        let begin = Instant::now();
        let ((status, page), ()) = tokio::join!(cluster.ask_as("admin", "GET", &target, ""), stop);
        assert_eq!((status, begin.elapsed().as_secs()), (200, 5));
        assert_eq!(serde_json::from_str::<Value>(&page).expect("JSON")["next"], last);
        tokio::time::resume();
    }
}
