//! What pages and forms say in the less common states of a site.

use quartermaster_core::domain::time::Moment;
use quartermaster_types::api::Timestamp;
use serde_json::{Value, json};

use super::super::fixture::{PASSWORD, stamp};
use super::{BEGIN, Desk, between};

const DAY_MS: u64 = 86_400_000;

#[tokio::test]
async fn only_the_affected_pool_and_slave_remark_on_refused_usage() {
    let mut desk = Desk::new().await;
    desk.act("create-pool", &[("name", "db"), ("quota", "1GB"), ("slaves", "db-1")]).await;
    let report = |slave: &str, sequence: u64| json!({"slave": slave, "sequence": sequence, "rows": [{"bytes": 1}]});
    for day in 0..=10 {
        desk.cluster.in_memory.set_time(stamp(BEGIN + day * DAY_MS));
        desk.api("POST", "usage", report("db-1", day + 1)).await;
    }
    desk.sign_in("admin").await;
    desk.api("DELETE", "slaves/web-1", Value::Null).await;
    let mut late = report("web-1", 2);
    late["time"] = Moment(BEGIN).to_string().into();
    let refused = desk.api("POST", "usage/late", json!({"reports": [{"report": late}]})).await;
    assert_eq!(refused["results"][0]["reason"], "forgotten", "{refused}");

    for (page, is_affected) in [("pool?name=web", true), ("pool?name=db", false), ("slave?name=db-1", false)] {
        let text = desk.get(&format!("/ui/{page}")).await.text;
        // The days before the cluster existed are unknown everywhere.
        let days = between(&text, "incomplete or missing for ", ".").next().unwrap_or_default();
        assert_eq!(days.ends_with("2026-11-22"), is_affected, "{page}: {days}");
    }
}

#[tokio::test]
async fn a_pool_does_not_inherit_the_usage_of_a_deleted_one() {
    let desk = Desk::new().await;
    desk.api("DELETE", "pools/web", Value::Null).await;
    desk.act("create-pool", &[("name", "web"), ("quota", "2GB"), ("slaves", "web-3")]).await;
    desk.api("POST", "usage", json!({"slave": "web-3", "sequence": 1, "rows": [{"bytes": 7}]})).await;

    assert_eq!(desk.read("usage/top?pool=web").await["bytes"], (3_u64 << 30) + 7);
    assert_eq!(desk.read("usage/top?pool=web&current=true").await["bytes"], 7);
    let page = desk.get("/ui/pool?name=web").await;
    assert!(page.text.contains("web-3") && !page.text.contains("web-1"), "{}", page.text);
}

#[tokio::test]
async fn a_seat_type_that_nobody_may_use_has_no_available_seats() {
    let desk = Desk::new().await;
    desk.api("DELETE", "sessions/1", Value::Null).await;
    for (allow, available) in [("nobody", 0), ("everybody", 1)] {
        desk.act("limit-seats?name=review", &[("allow", allow)]).await;
        assert_eq!(desk.read("seats").await["items"][0]["available"], available);
        for page in ["/ui/", "/ui/seats"] {
            assert_eq!(desk.get(page).await.text.contains("Nobody is allowed"), available == 0, "{page}");
        }
    }
}

#[tokio::test]
async fn a_double_click_does_not_lengthen_a_token() {
    let desk = Desk::new().await;
    let form = desk.get("/ui/do/create-token").await;
    for click in 0..2 {
        desk.cluster.in_memory.set_time(stamp(BEGIN + 60_000 * click));
        desk.send(&form, &[("label", "twice"), ("ttl_ms", "30d"), ("_own_password", PASSWORD)]).await;
    }

    let tokens = desk.read("tokens").await;
    let token = tokens["items"].as_array().unwrap().iter().find(|token| token["label"] == "twice").expect("a token");
    let time = |field: &str| token[field].as_str().unwrap().parse::<Timestamp>().unwrap().millis();
    assert!(time("created") > BEGIN);
    assert_eq!(time("expires") - time("created"), 30 * DAY_MS);
}

#[tokio::test]
async fn the_csv_list_of_licenses_has_their_names() {
    let csv = Desk::new().await.get("/ui/export/licenses.csv").await.body.replace('"', "");
    assert!(csv.lines().any(|line| line.ends_with(",Acme")), "{csv}");
}

#[tokio::test]
async fn errors_use_the_terms_of_the_form() {
    let desk = Desk::new().await;
    desk.get("/ui/statement?cost=1%2C000").await.is(400, "Total cost: expected an amount such as 1200");

    desk.act("edit-settings", &[("backup_every_ms", "never")]).await;
    assert_eq!(desk.read("settings").await["backup_every_ms"], 0);

    let form = desk.get("/ui/do/delete-user?name=admin").await;
    let refusal = desk.send(&form, &[("_confirmed", "admin")]).await;
    assert!(refusal.text.contains("admin") && !refusal.text.contains("Admin "), "{}", refusal.text);
}

#[tokio::test]
async fn the_journal_of_a_pool_has_a_move_out_of_its_pattern() {
    let desk = Desk::new().await;
    for (pool, slaves) in [("apps", "app-*"), ("db", "db-*"), ("lab", "lab-1")] {
        desk.act("create-pool", &[("name", pool), ("quota", "1GB"), ("slaves", slaves)]).await;
    }
    desk.api("POST", "usage", json!({"slave": "app-9", "sequence": 1, "rows": [{"bytes": 1}]})).await;
    desk.api("POST", "pools/lab/slaves", json!({"slaves": ["app-9"]})).await;

    for (pool, moves) in [("apps", 1), ("db", 0), ("lab", 1)] {
        let found = desk.read(&format!("journal?after=0&kind=move_slaves&object={pool}")).await;
        assert_eq!(found["records"].as_array().map(Vec::len), Some(moves), "{pool}: {found}");
    }
}
