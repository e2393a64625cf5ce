//! What the journal says about changes.

use quartermaster_core::domain::command::Command;
use quartermaster_testkit::world::system;
use serde_json::json;

use super::Desk;

#[tokio::test]
async fn the_journal_says_what_changed() {
    let desk = Desk::new().await;
    let edits = [
        ("PATCH", "pools/web", json!({"quota": "4GB"}), "web: quota from 1 GB to 4 GB"),
        ("PATCH", "pools/web", json!({"close_at": "95%"}), "web: closing threshold from 98% to 95%"),
        ("PATCH", "pools/web", json!({"quota": "6GB"}), "web: quota from 4 GB to 6 GB"),
        ("PATCH", "pools/web", json!({"slaves": ["web-1", "db"]}), "web: added slaves db; removed slaves web-2"),
        ("PATCH", "settings", json!({"retention_days": 40}), "settings: retention in days from 35 to 40"),
        ("PUT", "roles/ci", json!({"rights": ["view"]}), "ci: permissions view"),
        ("PUT", "roles/ci", json!({"rights": ["view", "take_seats"]}), "ci: added permissions take_seats"),
    ];
    for (method, path, body, text) in &edits {
        desk.api(method, path, body.clone()).await;
        // The old value comes from a record that is not on this page.
        let page = desk.read("journal?describe=true&audit=true&before=1000&limit=1").await;
        let seq = page["records"][0]["seq"].to_string();
        assert_eq!(page["changes"][seq.as_str()], json!([text]), "{page}");
    }

    let page = desk.get("/ui/journal").await;
    for (.., text) in edits {
        page.is(200, &format!("<bdi>{text}</bdi>"));
    }
    let (_, rows) = page.text.rsplit_once("<tbody>").unwrap();
    assert!(!rows.contains(">Done<"), "{rows}");
}

#[tokio::test]
async fn a_new_pool_is_not_compared_with_a_deleted_one_of_the_same_name() {
    let desk = Desk::new().await;
    desk.api("PATCH", "pools/web", json!({"close_at": "95%"})).await;
    desk.act("delete-pool?name=web", &[("_confirmed", "web")]).await;
    desk.act("create-pool", &[("name", "web"), ("quota", "2GB")]).await;
    desk.api("PATCH", "pools/web", json!({"close_at": "97%"})).await;

    let page = desk.get("/ui/journal").await;
    page.is(200, "<bdi>web: quota 2 GB</bdi>");
    page.is(200, "web: closing threshold from 98% to 97%");
}

#[tokio::test]
async fn an_explanation_has_the_old_and_new_thresholds() {
    let desk = Desk::new().await;
    // The warning threshold follows, to nine tenths of the closing threshold.
    desk.api("PATCH", "pools/web", json!({"close_at": "50%"})).await;
    let seq = desk.read("journal?kind=edit_pool").await["records"][0]["seq"].clone();

    let record = desk.read(&format!("journal/{seq}?explain=true")).await;
    let expected = json!([
        {"pool": "web", "field": "warning threshold", "from": "90%", "to": "45%"},
        {"pool": "web", "field": "closing threshold", "from": "98%", "to": "50%"},
    ]);
    assert_eq!(record["explanation"]["then"]["gate_changes"], expected);
    desk.get(&format!("/ui/record?name={seq}")).await.is(200, "Gate changes");
}

#[tokio::test]
async fn a_search_continues_beyond_one_request_and_says_how_far_it_came() {
    let desk = Desk::new().await;
    desk.api("PATCH", "pools/web", json!({"quota": "4GB"})).await;
    assert!(!desk.get("/ui/journal?journal.object=web").await.text.contains("Searched back"));

    // One request scans 50,000 records.
    for _ in 0..51_000 {
        desk.cluster.in_memory.submit(system(), None, Command::Mark);
    }

    // With a paused clock, the result does not depend on the speed of this machine.
    tokio::time::pause();
    let page = desk.get("/ui/journal?journal.object=web&bulk=true").await;
    page.is(200, "web: quota from 1 GB to 4 GB");
    page.is(200, "Searched back to the start of the journal.");
    assert!(!page.text.contains("data-live"), "a live page would repeat the search");
}
