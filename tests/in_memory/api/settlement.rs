//! When a statement is final, and how its open entries are settled.

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use serde_json::{Value, json};

use super::adjustments::adjust;
use super::corrections::correct;
use super::estate::{DAY, Estate, lines};

const BOTH_RULES: [Rules; 2] = [OLDEST_SERVED_RULES, NEWEST_RULES];
const PERIOD: &str = "from=2026-11-22&to=2026-12-01";

/// The slaves `web-1` and `shop-1` report 10 bytes on each of 15 days, and `web-2` 300 on the first few. Ann owns `shop`.
async fn site(rules: Rules, days_of_web_2: u64) -> Estate {
    let estate = Estate::under(rules);
    estate.pool("web", 500, "web-*").await;
    estate.pool("shop", 100, "shop-*").await;
    estate.reporter("ann", Some("shop-*")).await;
    estate.ask(200, "PUT user-groups/team", json!({"roles": [], "members": ["ann"]})).await;
    estate.ask(200, "PATCH pools/shop", json!({"owner": "team"})).await;
    for day in 0..15 {
        estate.at(day * DAY);
        estate.report("web-1", 10).await;
        estate.report("shop-1", 10).await;
        if day < days_of_web_2 {
            estate.report("web-2", 300).await;
        }
    }
    estate
}

async fn statement(estate: &Estate) -> Value {
    estate.get(&format!("statement?{PERIOD}")).await
}

/// Returns `final`, which must be the same for the owner of another pool.
async fn is_final(estate: &Estate) -> bool {
    let own = estate.ask_as("ann", 200, &format!("GET statement?{PERIOD}"), json!({})).await;
    assert_eq!(own["volume_coverage"], statement(estate).await["volume_coverage"]);
    assert!(!own.to_string().contains("web"), "{own}");

    let is_final = own["volume_coverage"]["final"] == true;
    assert_eq!(own["notes"].to_string().contains("another pool has an open entry"), !is_final, "{own}");
    is_final
}

async fn missing(estate: &Estate) -> Vec<String> {
    let fields = ["slave", "pool", "reason", "from", "to", "holds_final"];
    statement(estate).await.get("missing_data").map_or_default(|entries| lines(entries, &fields))
}

async fn notify(estate: &Estate, kind: &str, subject: &str) {
    let at = "2026-11-23T12:00:00Z";
    let notice = json!({"slave": "web-1", "kind": kind, "subject": subject, "from": at, "to": at, "bytes": 5});
    estate.ask(200, "POST notices", json!({"notices": [notice]})).await;
}

/// Sends a request for the pool `web` on the day of the notices.
async fn adjust_web(estate: &Estate, bytes: i64, fields: Value) -> u16 {
    let mut body = json!({"day": "2026-11-23", "pool": "web", "bytes": bytes});
    body.as_object_mut().expect("an object").extend(fields.as_object().cloned().unwrap_or_default());
    adjust(estate, "admin", body).await
}

async fn set(estate: &Estate, slave: &str, (from, to): (&str, &str), bytes: Option<u64>) -> u16 {
    let request = json!({"slaves": [slave], "from": from, "to": to, "set_bytes": bytes, "undo": bytes.is_none()});
    correct(&estate.cluster, "admin", &request).await.0
}

async fn send_backlog(estate: &Estate, slave: &str, day: &str, bytes: u64) {
    let now = estate.get("cluster").await["time"].clone();
    let report = json!({"slave": slave, "epoch": day, "sequence": bytes, "time": format!("{day}T12:00:00Z"), "rows": [{"bytes": bytes}]});
    let response = estate.ask(200, "POST usage/late", json!({"reports": [{"report": report, "unsent_at": now}]})).await;
    assert_eq!(response["results"][0]["status"], "late", "{response}");
}

#[tokio::test]
async fn a_loss_or_an_overlap_holds_final_and_a_doubt_does_not() {
    for rules in BOTH_RULES {
        for (kind, subject, holds) in [
            ("gap", "/var/log/app.log", true),
            ("unreadable", "/var/log/app.log", true),
            ("existing_content", "new-epoch", true),
            ("gap", "counter bytes_total", false),
            ("unreadable", "its watches", false),
            ("unreadable", "uncounted file /var/log/app.1.log", false),
        ] {
            let estate = site(rules, 0).await;
            assert!(is_final(&estate).await);
            notify(&estate, kind, subject).await;
            assert_eq!(is_final(&estate).await, !holds, "{rules} {subject}");

            let command = "quartermaster usage adjust --day 2026-11-23 --slave web-1 --add 0B --reason TEXT";
            assert!(statement(&estate).await.to_string().contains(command), "{rules} {subject}");
            assert_eq!(adjust_web(&estate, 0, json!({"settle": true})).await, 204);
            assert!(is_final(&estate).await && missing(&estate).await.is_empty(), "{rules} {subject}");
        }
    }
}

#[tokio::test]
async fn silence_holds_final_only_after_seven_days_of_reports() {
    for rules in BOTH_RULES {
        let estate = site(rules, 6).await;
        assert_eq!(missing(&estate).await, ["web-2 web silent 2026-11-27 2026-12-01 false"]);
        assert!(is_final(&estate).await);

        let estate = site(rules, 7).await;
        assert_eq!(missing(&estate).await, ["web-2 web silent 2026-11-28 2026-12-01 true"]);
        assert!(!is_final(&estate).await);
        assert_eq!(statement(&estate).await["missing_data"][0]["settle_with"], "quartermaster slave forget web-2");
        estate.ask(204, "DELETE slaves/web-2", json!({})).await;
        assert!(is_final(&estate).await);
    }
}

#[tokio::test]
async fn settling_keeps_an_adjustment_and_a_plain_zero_removes_it() {
    for rules in BOTH_RULES {
        let estate = site(rules, 0).await;
        assert_eq!(adjust_web(&estate, 7, json!({})).await, 204);
        notify(&estate, "gap", "a.log").await;
        assert_eq!(adjust_web(&estate, 0, json!({"settle": true})).await, 204);
        assert_eq!((statement(&estate).await["used_bytes"].clone(), is_final(&estate).await), (json!(207), true));

        notify(&estate, "gap", "b.log").await;
        assert_eq!(adjust_web(&estate, 0, json!({})).await, 204);
        assert_eq!((statement(&estate).await["used_bytes"].clone(), is_final(&estate).await), (json!(200), true));
    }
}

#[tokio::test]
async fn an_adjustment_settles_only_what_it_can_account_for_and_only_while_it_lasts() {
    for (kind, wrong, right) in [("gap", -3, 3), ("existing_content", 3, -3)] {
        let estate = site(NEWEST_RULES, 0).await;
        notify(&estate, kind, "subject").await;
        for (bytes, settle, settles) in
            [(0, Some(false), false), (wrong, None, false), (right, None, true), (0, Some(false), false)]
        {
            assert_eq!(adjust_web(&estate, bytes, json!({"settle": settle})).await, 204);
            assert_eq!(is_final(&estate).await, settles, "{kind} {bytes}");
        }
    }
}

#[tokio::test]
async fn a_second_adjustment_is_refused_on_request_unless_it_is_equal() {
    for rules in BOTH_RULES {
        let estate = site(rules, 0).await;
        for (bytes, status) in [(-2, 204), (-2, 204), (-3, 400)] {
            assert_eq!(adjust_web(&estate, bytes, json!({"keep_earlier": true})).await, status);
        }
        assert_eq!(statement(&estate).await["used_bytes"], 198);
        assert_eq!(adjust_web(&estate, -3, json!({})).await, 204);
        assert_eq!(statement(&estate).await["used_bytes"], 197);
    }
}

#[tokio::test]
async fn a_range_settles_every_entry_of_its_pool_and_its_days() {
    let estate = site(NEWEST_RULES, 7).await;
    notify(&estate, "gap", "a.log").await;
    let range = |pool: &str, to: &str| json!({"pool": pool, "to": to, "settle": true});

    assert_eq!(adjust_web(&estate, 0, range("shop", "2026-12-01")).await, 204);
    assert_eq!(missing(&estate).await.len(), 2);
    assert_eq!(adjust_web(&estate, 0, range("web", "2026-11-30")).await, 204);
    assert_eq!(missing(&estate).await, ["web-2 web silent 2026-12-01 2026-12-01 true"]);
    assert_eq!(adjust_web(&estate, 0, range("web", "2026-12-01")).await, 204);
    assert!(is_final(&estate).await);

    // What goes wrong afterwards is a new entry.
    notify(&estate, "gap", "b.log").await;
    assert!(!is_final(&estate).await);

    for (bytes, fields, status) in [
        (0, range("wbe", "2026-12-01"), 404),
        (0, range("web", "2026-11-22"), 400),
        (0, range("web", "9999-12-31"), 400),
        (5, range("web", "2026-12-01"), 400),
        (0, json!({"to": "2026-12-01"}), 400),
    ] {
        assert_eq!(adjust_web(&estate, bytes, fields.clone()).await, status, "{fields}");
    }
}

#[tokio::test]
async fn a_figure_settles_only_its_own_slave_and_day_until_it_is_undone() {
    let estate = site(NEWEST_RULES, 15).await;
    let day = ("2026-11-23", "2026-11-23");
    notify(&estate, "gap", "a.log").await;
    notify(&estate, "existing_content", "new-epoch").await;

    assert_eq!(set(&estate, "web-2", day, Some(1)).await, 200);
    assert_eq!(set(&estate, "web-1", ("2026-11-24", "2026-11-24"), Some(1)).await, 200);
    assert!(!is_final(&estate).await);

    // A figure that equals the reported one says that it is right.
    assert_eq!(set(&estate, "web-1", day, Some(10)).await, 200);
    assert!(is_final(&estate).await);
    assert_eq!(set(&estate, "web-1", day, None).await, 200);
    assert!(!is_final(&estate).await);
}

#[tokio::test]
async fn a_forgotten_slave_keeps_a_closed_line_until_figures_or_reports_cover_it() {
    let estate = site(NEWEST_RULES, 7).await;
    estate.ask(200, "PATCH pools/web", json!({"slaves": ["web-1", "web-2"]})).await;
    estate.ask(204, "DELETE slaves/web-2", json!({})).await;
    estate.ask(200, "PATCH pools/web", json!({"slaves": ["web-1"]})).await;
    assert_eq!(missing(&estate).await, ["web-2 web forgotten 2026-11-28 2026-12-01 false"]);
    assert!(!estate.get("attention").await.to_string().contains("web-2"));
    assert!(!estate.cluster.scrape().await.contains("web-2"));

    assert_eq!(set(&estate, "web-2", ("2026-12-01", "2026-12-01"), Some(300)).await, 200);
    assert_eq!(missing(&estate).await, ["web-2 web forgotten 2026-11-28 2026-11-30 false"]);
    assert_eq!(lines(&statement(&estate).await["pools"], &["name", "used_bytes"])[0], "web 2500");

    estate.ask(200, "PATCH pools/web", json!({"slaves": ["web-*"]})).await;
    send_backlog(&estate, "web-2", "2026-11-30", 40).await;
    assert_eq!(missing(&estate).await, ["web-2 web forgotten 2026-11-28 2026-11-29 false"]);
    send_backlog(&estate, "web-2", "2026-11-28", 40).await;
    assert!(missing(&estate).await.is_empty());
}

#[tokio::test]
async fn a_dead_hosts_days_take_one_estimate_which_its_backlog_replaces() {
    let days = ("2026-11-29", "2026-12-01");
    let estate = site(NEWEST_RULES, 7).await;
    let billed = async || statement(&estate).await["used_bytes"].clone();
    assert_eq!(set(&estate, "web-2", ("2026-11-28", "2026-12-01"), Some(300)).await, 400);
    for _ in 0..2 {
        assert_eq!(set(&estate, "web-2", days, Some(300)).await, 200);
        assert_eq!(billed().await, 200 + 10 * 300);
    }

    send_backlog(&estate, "web-2", "2026-11-29", 250).await;
    assert_eq!(billed().await, 200 + 10 * 300);
    send_backlog(&estate, "web-2", "2026-11-29", 70).await;
    assert_eq!(billed().await, 200 + 10 * 300 + 20);
    assert_eq!(set(&estate, "web-2", ("2026-11-29", "2026-11-29"), Some(300)).await, 400);
}

#[tokio::test]
async fn a_verdict_adds_the_highest_day_of_a_silent_slave_but_not_of_a_forgotten_one() {
    let verdict =
        async |estate: &Estate| estate.get(&format!("renewals?{PERIOD}")).await["stacks"][0]["verdict"].clone();
    for rules in BOTH_RULES {
        // The busiest day has 320 bytes, and the quota is 1,000.
        let estate = site(rules, 3).await;
        assert_eq!(verdict(&estate).await["result"], "enough");

        estate.report("web-3", 381).await;
        let at = "2026-11-23T12:00:00Z";
        let doubt = json!({"slave": "web-3", "kind": "unreadable", "subject": "its watches", "from": at, "to": at});
        estate.ask(200, "POST notices", json!({"notices": [doubt]})).await;
        let found = verdict(&estate).await;
        assert!(found["result"] == "unknown" && found["reason"].to_string().contains("1001 B"), "{found}");

        estate.ask(204, "DELETE slaves/web-2", json!({})).await;
        assert_eq!(verdict(&estate).await["result"], "enough");
    }
}
