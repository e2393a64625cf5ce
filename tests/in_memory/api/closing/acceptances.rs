//! Accepting the loss of one slave, and taking that back.

use quartermaster_core::domain::state::NEWEST_RULES;
use serde_json::json;

use super::*;

const ACCEPTED: [&str; 6] = ["slave", "pool", "kind", "from", "to", "reason"];

#[tokio::test]
async fn accepting_a_gap_leaves_the_overlap_of_another_slave_open() {
    let estate = site(NEWEST_RULES, &[("web-1", 15), ("web-2", 15)]).await;
    notify(&estate, "web-1", "gap", "a.log", (2, 5)).await;
    notify(&estate, "web-2", "existing_content", "new-epoch", (3, 3)).await;
    let command = "quartermaster usage adjust --from 2026-11-24 --to 2026-11-27 --slave web-1 --add 0B --reason TEXT";
    assert_eq!(statement(&estate).await["missing_data"][0]["settle_with"], command);

    for _ in 0..2 {
        assert_eq!(accept(&estate, "web-1", (2, 5)).await, 204);
        let found = statement(&estate).await;
        assert_eq!(listed(&found, "accepted_losses", &ACCEPTED), ["web-1 web gap 2026-11-24 2026-11-27 =typo"]);
        assert_eq!(listed(&found, "possible_overlaps", &["slave"]), ["web-2"]);
        assert_eq!((found.get("missing_data"), bill(&estate).await), (None, (200, false)));
    }

    assert_eq!(accept(&estate, "web-2", (0, 9)).await, 204);
    assert_eq!(bill(&estate).await, (200, true));
    estate.cluster.assert_durable();

    let records = estate.get("journal?kind=adjust_usage&object=web-2").await["records"].clone();
    assert_eq!(lines(&records[0]["events"], &["event", "slave"]), ["losses_accepted web-2"]);
    let own = estate.ask_as("ann", 200, &format!("GET statement?{PERIOD}"), json!({})).await;
    assert!(!own.to_string().contains("web"), "{own}");
}

#[tokio::test]
async fn an_acceptance_covers_no_later_entry_and_can_be_reopened_in_part() {
    let estate = site(NEWEST_RULES, &[("web-1", 15)]).await;
    notify(&estate, "web-1", "gap", "a.log", (2, 5)).await;
    accept(&estate, "web-1", (0, 9)).await;
    notify(&estate, "web-1", "gap", "b.log", (2, 2)).await;
    assert_eq!(listed(&statement(&estate).await, "missing_data", &["path"]), ["b.log"]);

    assert_eq!(reopen(&estate, "web-1", (3, 4)).await, 204);
    let found = statement(&estate).await;
    assert_eq!(listed(&found, "accepted_losses", &["from", "to"]), ["2026-11-24 2026-11-24", "2026-11-27 2026-11-27"]);
    assert!(listed(&found, "missing_data", &["path", "from", "to"]).contains(&"a.log 2026-11-25 2026-11-26".into()));
    assert_eq!(bill(&estate).await, (100, false));
}

#[tokio::test]
async fn reopening_keeps_a_figure_and_also_takes_back_the_settlement_of_a_pool() {
    let estate = site(NEWEST_RULES, &[("web-1", 15), ("web-2", 15)]).await;
    for slave in ["web-1", "web-2"] {
        notify(&estate, slave, "gap", "a.log", (2, 3)).await;
    }
    adjust(&estate, "admin", json!({"pool": "web", "day": date(2), "to": date(3), "bytes": 0, "settle": true})).await;
    assert_eq!(change(&estate, "web-1", (2, 2), "set_bytes", json!(30)).await, 200);

    assert_eq!(reopen(&estate, "web-1", (0, 9)).await, 204);
    let open = listed(&statement(&estate).await, "missing_data", &["slave", "from", "to"]);
    assert_eq!((open, bill(&estate).await), (vec!["web-1 2026-11-25 2026-11-25".to_owned()], (220, false)));
}

#[tokio::test]
async fn refused_usage_that_was_accepted_stays_listed_and_can_still_be_billed() {
    let estate = site(NEWEST_RULES, &[("web-1", 5)]).await;
    estate.ask(204, "DELETE slaves/web-1", json!({})).await;
    send_refused(&estate, "web-1", 2, 50).await;
    assert_eq!(bill(&estate).await, (50, false));

    accept(&estate, "web-1", (2, 2)).await;
    assert_eq!(bill(&estate).await, (50, true));
    assert_eq!(listed(&statement(&estate).await, "accepted_losses", &["cause"]), ["50 B of late usage was refused"]);

    estate.at(15 * DAY);
    send_refused(&estate, "web-1", 2, 7).await;
    assert_eq!(listed(&statement(&estate).await, "excluded_adjustments", &["bytes"]), ["7"]);
    reopen(&estate, "web-1", (2, 2)).await;
    assert_eq!(listed(&statement(&estate).await, "excluded_adjustments", &["bytes"]), ["57"]);

    assert_eq!(change(&estate, "web-1", (2, 2), "set_bytes", json!(67)).await, 200);
    assert_eq!(bill(&estate).await, (107, true));
}

#[tokio::test]
async fn an_accepted_silence_stays_listed_unless_its_usage_arrives() {
    let estate = site(NEWEST_RULES, &[("web-1", 8)]).await;
    accept(&estate, "web-1", (0, 9)).await;
    assert_eq!(bill(&estate).await, (80, true));

    deliver(&estate, "web-1", 9, 10).await;
    let accepted = listed(&statement(&estate).await, "accepted_losses", &["kind", "from", "to"]);
    assert_eq!((accepted, bill(&estate).await), (vec!["silent 2026-11-29 2026-11-30".to_owned()], (90, true)));
}

#[tokio::test]
async fn a_request_that_cannot_be_meant_is_refused() {
    let estate = site(NEWEST_RULES, &[("web-1", 15)]).await;
    assert_eq!(accept(&estate, "wbe-1", (2, 2)).await, 404);
    assert_eq!(accept(&estate, "web-*", (2, 2)).await, 400);
    assert_eq!(reopen(&estate, "web-1", (2, 99)).await, 400);
    for fields in [
        json!({"slave": "web-1", "bytes": 5}),
        json!({"slave": "web-1", "bytes": 0}),
        json!({"slave": "web-1", "bytes": 0, "settle": true, "pool": "web"}),
        json!({"slave": "web-1", "bytes": 0, "settle": true, "reopen": true}),
        json!({"pool": "web", "bytes": 0, "reopen": true}),
    ] {
        let mut body = fields.clone();
        body["day"] = date(2).into();
        assert_eq!(adjust(&estate, "admin", body).await, 400, "{fields}");
    }
}
