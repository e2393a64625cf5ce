//! The Statement and Renewals screens, and the shares on the Usage screen.

use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::accounting::adjustment::AdjustUsage;
use quartermaster_core::domain::command::Command;
use serde_json::json;

use super::super::fixture::{BEGIN, stamp};
use super::{Desk, between, encode};
use crate::api::corrections::{correct, request};

/// Pool `web` has used 3 GB on the first day, and another pool 1 GB on the second.
async fn after_two_days() -> Desk {
    let mut desk = Desk::new().await;
    desk.cluster.in_memory.set_time(stamp(BEGIN + 86_400_000));
    desk.api("POST", "usage", json!({"slave": "db-1", "sequence": 1, "rows": [{"bytes": 1_u64 << 30}]})).await;
    desk.sign_in("admin").await;
    desk
}

#[tokio::test]
async fn the_usage_screen_shows_the_shares_of_the_whole_period() {
    let page = after_two_days().await.get("/ui/usage?from=2026-11-22&to=2026-11-23").await;
    for text in ["· 75%", "· 25%", "2026-11-22 to 2026-11-23"] {
        page.is(200, text);
    }
}

#[tokio::test]
async fn the_screens_and_their_files_follow_the_form() {
    let desk = after_two_days().await;
    let page = desk.get("/ui/statement?from=2026-11-22&to=2026-11-23&for=&cost=2,000.00").await;
    for text in ["1,500.00", "500.00", "only partly covered", "Seats of review by user"] {
        page.is(200, text);
    }
    let file = desk.get("/ui/export/statement.csv?period=this-month&for=type:review&cost=7").await;
    file.is(200, "\"user\",,\"review\",\"admin\",,0.25,100.0000,7.00");
    assert_eq!(file.headers["content-disposition"], "attachment; filename=\"statement-2026-11-01-to-2026-11-23.csv\"");
    desk.get("/ui/statement?cost=much").await.is(400, "value=\"much\"");

    desk.get("/ui/renewals?period=this-month").await.is(200, "1 seat covers 99% of the time");
    desk.get("/ui/export/renewals.csv?within=30").await.is(200, "\"seat_level\",\"review\"");
    desk.get("/ui/renewals?within=-1").await.is(400, "value=\"-1\"");
    for place in ["statement?cost=", "statement?for=type:", "statement?period=", "renewals?from=", "renewals?within="] {
        let page = desk.get(&format!("/ui/{place}{}", encode("\"><script>"))).await;
        assert!(matches!(page.status, 400 | 404) && !page.text.contains("<script>"), "{place}: {}", page.text);
    }
}

#[tokio::test]
async fn both_screens_show_missing_data_as_text() {
    let desk = after_two_days().await;
    let noon = "2026-11-22T12:00:00Z";
    let gap =
        json!({"slave": "web-1", "kind": "gap", "subject": "/log/<b>", "from": noon, "to": noon, "detail": "deleted"});
    desk.api("POST", "notices", json!({"notices": [gap]})).await;

    for screen in ["statement", "renewals"] {
        let page = desk.get(&format!("/ui/{screen}?from=2026-11-22&to=2026-11-22")).await;
        page.is(200, "was not counted: deleted");
        page.is(200, "class=\"notice warning\"");
        assert!(!page.text.contains("/log/<b>"), "{}", page.text);
    }
}

#[tokio::test]
async fn the_renewal_view_starts_at_the_first_observed_day() {
    let desk = after_two_days().await;
    desk.get("/ui/renewals").await.is(200, "needed from 2026-11-22 to 2026-11-22");
    desk.get("/ui/export/renewals.csv").await.is(200, "2026-11-22,2026-11-22,true,\"stack\"");
    desk.get("/ui/renewals?period=last-365-days").await.is(200, "needed from 2025-11-23 to 2026-11-22");
}

#[tokio::test]
async fn a_pool_page_shows_its_entries_and_its_adjustments() {
    let desk = after_two_days().await;
    let day = stamp(BEGIN).calendar.today;
    let adjust = AdjustUsage { day, pool: Some("web".into()), index: None, bytes: -5, reason: "typo".into() };
    let admin = Actor { user: "admin".into(), credential: Credential::Password { version: 1 } };
    desk.cluster.in_memory.submit(admin, None, Command::AdjustUsage(Box::new(adjust)));

    let page = desk.get("/ui/pool?name=web").await;
    for text in ["web-1, web-2", "2026-11-22 (reported: 3 GB)", "Adjusted", "-5 B", "typo"] {
        page.is(200, text);
    }
    let file = desk.get("/ui/export/usage.csv?pool=web&from=2026-11-22&to=2026-11-22").await.text;
    assert!(
        file.contains("\"day_billed_bytes\"\n") && file.ends_with("\"2026-11-22\",\"true\",3221225467\n"),
        "{file}"
    );
}

#[tokio::test]
async fn the_pages_of_a_slave_and_both_pools_show_a_correction_with_its_reason() {
    let desk = after_two_days().await;
    let pools = ["/ui/pool?name=web", "/ui/pool?name=auto_generated_pool_enterprise"];
    assert!(!desk.get(pools[0]).await.text.contains("Corrections"));

    let body = request("web-1", json!({"move_to": "auto_generated_pool_enterprise"}));
    assert_eq!(correct(&desk.cluster, "admin", &body).await.0, 200);
    for path in [pools[0], pools[1], "/ui/slave?name=web-1", "/ui/statement"] {
        let page = desk.get(path).await;
        page.is(200, "Moved");
        page.is(200, "/ui/slave?name=web-1");
        assert!(page.text.contains("typo") && !page.text.contains("<b>typo"), "{path}");
    }
    assert!(!desk.get("/ui/slave?name=web-2").await.text.contains("Corrections"));
}

#[tokio::test]
async fn only_a_corrected_slaves_page_says_so_and_the_journal_says_how() {
    let desk = after_two_days().await;
    let body = request("web-1", json!({"set_bytes": 1 << 20, "move_to": "auto_generated_pool_enterprise"}));
    assert_eq!(correct(&desk.cluster, "admin", &body).await.0, 200);

    desk.get("/ui/slave?name=web-1").await.is(200, "Some days were adjusted");
    assert!(!desk.get("/ui/slave?name=db-1").await.text.contains("adjust"));

    let row =
        "usage of web-1: set to 1 MB; moved to auto_generated_pool_enterprise; on 2026-11-22; reported 3 GB; in web";
    desk.get("/ui/journal").await.is(200, row);
    let record = desk.cluster.in_memory.view().state.heads.seq;
    let page = desk.get(&format!("/ui/record?name={record}")).await;
    assert!(page.text.contains("3 GB") && !page.text.contains("[{"), "{}", page.text);
}

#[tokio::test]
async fn a_chart_shows_small_usage_and_a_list_says_that_a_day_is_not_kept() {
    let desk = after_two_days().await;
    desk.install(json!({"label": "Large", "quota": "10TB"})).await;
    let page = desk.get("/ui/usage?from=2026-08-01&to=2026-11-23").await;
    let heights = between(&page.text, "<rect class=\"series", ">").flat_map(|tag| between(tag, "height=\"", "%"));
    assert!(heights.map(|height| height.parse::<f64>().unwrap()).any(|height| height > 2.0), "{}", page.text);

    desk.get("/ui/pool?name=web&day=2026-11-01").await.is(200, "not kept for this day");
    desk.get("/ui/pool?name=web&day=2026-11-23").await.is(200, "No usage was reported on this day");
}

#[tokio::test]
async fn the_statement_opens_on_last_month_once_that_has_data() {
    let mut desk = after_two_days().await;
    desk.get("/ui/statement").await.is(200, "from 2026-11-01 to 2026-11-23");
    desk.get("/ui/export/statement.csv").await.is(200, "2026-11-01,2026-11-23");
    desk.get("/ui/statement?period=last-month").await.is(200, "from 2026-10-01 to 2026-10-31");

    desk.cluster.in_memory.set_time(stamp(BEGIN + 10 * 86_400_000));
    desk.sign_in("admin").await;
    desk.get("/ui/statement").await.is(200, "from 2026-11-01 to 2026-11-30");
}

#[tokio::test]
async fn a_statement_begins_with_its_totals() {
    let desk = after_two_days().await;
    for (query, expected) in [
        ("period=this-month", &["4 GB", "0.25"][..]),
        ("period=this-month&cost=2000", &["2,000.00", "4 GB", "0.25"]),
        ("period=this-month&cost=0.01&for=by:index", &["0.01", "4 GB"]),
        ("period=this-month&cost=7&for=type:review", &["7.00", "0.25"]),
        ("period=last-quarter&cost=7", &["7.00", "Not split", "No data", "No data"]),
    ] {
        let page = desk.get(&format!("/ui/statement?{query}")).await;
        let first = between(&page.text, "<section", "</section>").next().unwrap();
        let values = between(first, "<dd>", "</dd>").flat_map(|value| between(value, "<bdi>", "<"));
        assert_eq!(values.collect::<Vec<_>>(), expected, "{query}");
    }
}

#[tokio::test]
async fn the_period_is_in_the_heading_and_caveats_follow_the_result() {
    let desk = after_two_days().await;
    for (screen, result) in [("statement", "Total volume"), ("renewals", "Expiring licenses")] {
        let page = desk.get(&format!("/ui/{screen}?period=last-quarter")).await;
        let order = ["2026-07-01 to 2026-09-30", "Period: Last quarter", "<section", result, "is not available"];
        assert!(order.map(|text| page.text.find(text).expect(text)).is_sorted(), "{}", page.text);
    }
}

#[tokio::test]
async fn correcting_a_cost_keeps_the_period() {
    let page = after_two_days().await.get("/ui/statement?period=last-quarter&cost=much").await;
    let form = between(&page.text, "class=\"filter\"", "</form>").next().unwrap();
    assert!(form.contains("name=\"period\" value=\"last-quarter\""), "{form}");
}

#[tokio::test]
async fn a_feature_has_its_figures_a_statement_and_a_notice_of_an_outage() {
    let mut desk = Desk::empty().await;
    let holders = [
        json!({"state": "checked_out", "user": "<ann>", "name": "desk1", "seats": 10}),
        json!({"state": "queued", "name": "desk2", "seats": 2}),
    ];
    for hour in [0, 1] {
        desk.cluster.in_memory.set_time(stamp(BEGIN + hour * 3_600_000));
        desk.api("POST", "sources/eda/readings", crate::api::feature_time::reading(10, 10, &holders)).await;
    }
    desk.sign_in("admin").await;

    let address = "/ui/feature?source=eda&name=solver";
    let page = desk.get(address).await;
    for text in [
        "Hours at the limit",
        "Reserved or queued",
        "Seats of solver by user",
        "10.00 seat-hours",
        "Too little on 1 day",
    ] {
        page.is(200, text);
    }
    assert!(!page.text.contains("<ann>") && !page.text.contains("does not answer"), "{}", page.text);

    desk.get("/ui/statement").await.is(200, "Feature viewer on eda");
    desk.get("/ui/statement?for=feature:eda/solver&cost=1234").await.is(200, "1,234.00");
    desk.get("/ui/export/statement.csv?for=feature:eda/solver").await.is(200, "\"solver\",\"<ann>\",,10.00");

    desk.api("POST", "sources/eda/readings", json!({"kind": "flexnet", "problem": "unreachable"})).await;
    desk.get(address).await.is(200, "The server does not answer (unreachable).");
}
