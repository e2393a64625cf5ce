//! The reasons and the commands that a statement names, and what happens to silent slaves.

use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES, RULES_17};
use serde_json::json;

use super::*;

const BOTH_RULES: [Rules; 2] = [OLDEST_SERVED_RULES, NEWEST_RULES];

/// Sends what the manual's script sends for a day.
async fn run_script(estate: &Estate, day: u64) {
    let sequence = BEGIN / DAY + day;
    let report =
        json!({"slave": "web-db", "epoch": "backups", "sequence": sequence, "time": time(day), "rows": [{"bytes": 5}]});
    let response = estate.ask(200, "POST usage/late", json!({"reports": [{"report": report}]})).await;
    assert_ne!(response["results"][0]["status"], "refused", "{response}");
}

#[tokio::test]
async fn one_command_forgets_the_slaves_that_hold_final_and_an_owner_sees_none() {
    for rules in BOTH_RULES {
        let estate = site(rules, &[("web-1", 8), ("web-brief", 2), ("shop-1", 9), ("web-2", 15)]).await;
        estate.ask(200, "PATCH slaves/web-1", json!({"label": "front"})).await;
        let found = statement(&estate).await;
        assert_eq!(commands(&found)[0], "slave forget shop-1 web-1");
        assert_eq!(found["not_final_because"], json!(["Reports have stopped: slaves front, shop-1."]));
        assert!(
            listed(&found, "missing_data", &["settle_with"]).contains(&"quartermaster slave forget web-brief".into())
        );

        let own = estate.ask_as("ann", 200, &format!("GET statement?{PERIOD}"), json!({})).await;
        assert_eq!(
            own["not_final_because"],
            json!(["Reports have stopped: slave shop-1.", "Another pool has an open entry."])
        );
        assert_eq!(own.get("tasks"), None);

        for slave in ["shop-1", "web-1"] {
            estate.ask(204, &format!("DELETE slaves/{slave}"), json!({})).await;
        }
        assert_eq!((bill(&estate).await, statement(&estate).await.get("tasks")), ((290, true), None));
    }
}

#[tokio::test]
async fn every_reason_is_named() {
    let estate = site(NEWEST_RULES, &[("web-1", 15)]).await;
    change(&estate, "web-1", (2, 2), "set_bytes", json!(4)).await;
    let reasons = json!([
        "The volume of 2026-11-01 to 2026-11-21 is unknown or incomplete.",
        "The volume of 2026-12-03 to 2026-12-06 can still grow.",
        "Corrections without an index are not included. Repeat them with --index, and do not undo them.",
    ]);
    assert_eq!(estate.get("statement?from=2026-11-01&by=index").await["not_final_because"], reasons);
}

#[tokio::test]
async fn refused_usage_is_compared_and_set_before_it_is_accepted() {
    let estate = site(NEWEST_RULES, &[("web-1", 5)]).await;
    estate.ask(204, "DELETE slaves/web-1", json!({})).await;
    for (day, bytes) in [(2, 50), (2, 51), (3, 52)] {
        send_refused(&estate, "web-1", day, bytes).await;
    }
    let expected = [
        "usage history --by slave --from 2026-11-23 --to 2026-11-25",
        // The day has 10 bytes, and two of its reports were refused.
        "usage adjust --day 2026-11-24 --slave web-1 --pool web --set 111B --reason TEXT",
        "usage adjust --from 2026-11-24 --to 2026-11-25 --slave web-1 --add 0B --reason TEXT",
    ];
    assert_eq!(commands(&statement(&estate).await), expected);
}

#[tokio::test]
async fn a_script_is_not_forgotten_until_its_missed_nights_are_reported() {
    for rules in BOTH_RULES {
        let estate = Estate::under(rules);
        for day in (0..7).chain([8]) {
            estate.run_until((day + 1) * DAY);
            run_script(&estate, day).await;
        }
        estate.run_until(14 * DAY);

        let found = statement(&estate).await;
        let late = "usage report --late --slave web-db --epoch backups --sequence 20786 --time 2026-11-29T12:00:00";
        assert!(commands(&found)[0].starts_with(late) && !found.to_string().contains("slave forget"), "{found}");
        let error = estate.ask(409, "DELETE slaves/web-db", json!({})).await["error"].clone();
        assert_eq!(error["message"], "slave web-db has missed days that are not settled: 2026-11-29");

        run_script(&estate, 7).await;
        estate.run_until(17 * DAY);
        estate.ask(204, "DELETE slaves/web-db", json!({})).await;
        assert_eq!(bill(&estate).await, (45, true));
    }
}

#[tokio::test]
async fn the_teams_of_a_dead_shipper_end_as_closed_lines() {
    for (rules, is_ephemeral, is_closed) in
        [(NEWEST_RULES, false, true), (NEWEST_RULES, true, false), (RULES_17, false, false)]
    {
        for is_forgotten in [true, false] {
            let estate = Estate::under(rules);
            for (host, is_ephemeral) in [("dead", is_ephemeral), ("leaving", false)] {
                let report = json!({"slave": format!("web@{host}"), "epoch": "qm-transient:a", "sequence": 1, "rows": [{"bytes": 5}]});
                estate.ask(200, "POST usage", report).await;
                estate.ask(204, "POST agents", json!({"host": host, "id": host, "ephemeral": is_ephemeral})).await;
            }
            estate.ask(204, "POST agents", json!({"host": "leaving", "id": "leaving", "leaving": true})).await;

            estate.run_until(12 * DAY);
            if is_forgotten && !is_ephemeral {
                estate.ask(204, "DELETE agents/dead", json!({})).await;
            }
            estate.run_until(33 * DAY);
            let expected = Vec::from_iter(is_closed.then_some("web@dead forgotten 2026-11-22 2026-12-01"));
            assert_eq!(listed(&statement(&estate).await, "missing_data", &["slave", "reason", "from", "to"]), expected);
        }
    }
}

#[tokio::test]
async fn the_teams_of_a_host_are_closed_once_when_its_last_agent_is_forgotten() {
    let estate = Estate::new();
    let check_in = async |id| estate.ask(204, "POST agents", json!({"host": "h1", "id": id})).await;
    for slave in ["web@h1", "web@h10"] {
        let report = json!({"slave": slave, "epoch": "qm-transient:a", "sequence": 1, "rows": [{"bytes": 5}]});
        estate.ask(200, "POST usage", report).await;
    }
    for id in ["first", "first", "second"] {
        check_in(id).await;
    }

    estate.run_until(12 * DAY);
    estate.ask(204, "DELETE agents/h1", json!({})).await;
    assert_eq!(listed(&statement(&estate).await, "missing_data", &["slave", "reason"]), ["web@h1 forgotten"]);
}

#[tokio::test]
async fn a_verdict_does_not_add_up_hosts_that_never_ran_together() {
    // The busiest day has 400 bytes, and the quota is 1,000.
    for (large_host, expected) in [(0, "enough"), (450, "unknown")] {
        let estate = Estate::new();
        for day in 0..15 {
            estate.at(day * DAY);
            estate.report("steady", 300).await;
            estate.report(&format!("scaled-{}", day / 2), 100).await;
            if day == 4 {
                estate.report("large", large_host).await;
            }
        }
        let verdict = estate.get(&format!("renewals?{PERIOD}")).await["stacks"][0]["verdict"].clone();
        assert_eq!(verdict["result"], expected, "{verdict}");
    }
}

#[tokio::test]
async fn a_small_host_can_be_moved_beside_100_larger_ones_since_rules_18() {
    for (rules, status) in [(RULES_17, 400), (NEWEST_RULES, 200)] {
        let estate = site(rules, &[]).await;
        let report = |number| json!({"slave": format!("web-{number}"), "sequence": 1, "rows": [{"bytes": 2}]});
        estate.ask(200, "POST usage", json!({"reports": Vec::from_iter((0..100).map(report))})).await;
        estate.report("web-new", 1).await;
        estate.at(15 * DAY);

        let history = estate.get(&format!("usage/days?pool=web&from={0}&to={0}", date(14))).await;
        let rows = lines(&history["days"][0]["rows"], &["name", "used_bytes"]);
        assert_eq!((rows.len(), rows[100].as_str()), (101, "(other) 1"));
        assert_eq!(change(&estate, "web-new", (14, 14), "move_to", json!("shop")).await, status);
    }
}
