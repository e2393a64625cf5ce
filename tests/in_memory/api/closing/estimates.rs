//! A figure that raises a past day gives way to later reports, and its rest needs a decision.

use quartermaster_core::domain::state::{NEWEST_RULES, RULES_17};
use serde_json::json;

use super::*;

/// `web-1` is cut off on day 7, after 10 of its bytes. That day and the next two are estimated at 40 bytes each.
async fn estimated(rules: Rules) -> Estate {
    let estate = site(rules, &[("web-1", 8)]).await;
    for days in [(7, 7), (8, 9)] {
        assert_eq!(change(&estate, "web-1", days, "set_bytes", json!(40)).await, 200);
    }
    assert_eq!(bill(&estate).await, (70 + 120, true));
    estate
}

async fn open(estate: &Estate) -> Vec<String> {
    listed(&statement(estate).await, "open_estimates", &["pool", "from", "to", "bytes"])
}

#[tokio::test]
async fn a_backlog_replaces_the_estimate_of_a_partial_day() {
    let estate = estimated(NEWEST_RULES).await;
    for (day, bytes) in [(7, 30), (8, 45), (9, 40)] {
        deliver(&estate, "web-1", day, bytes).await;
    }
    assert_eq!(bill(&estate).await, (70 + 40 + 45 + 40, true));
}

#[tokio::test]
async fn one_command_drops_the_rest_of_a_whole_outage_and_keeps_its_move() {
    let estate = estimated(NEWEST_RULES).await;
    assert_eq!(change(&estate, "web-1", (7, 9), "move_to", json!("shop")).await, 200);
    for (day, bytes) in [(7, 5), (8, 40), (9, 20)] {
        deliver(&estate, "web-1", day, bytes).await;
    }
    assert_eq!(open(&estate).await, ["shop 2026-11-29 2026-12-01 45"]);
    assert_eq!(bill(&estate).await, (190, false));
    let days = "usage adjust --from 2026-11-29 --to 2026-12-01 --slave web-1";
    let expected = ["--drop-estimate", "--add 0B"].map(|change| format!("{days} {change} --reason TEXT"));
    assert_eq!(commands(&statement(&estate).await), expected);
    estate.cluster.assert_durable();

    for _ in 0..2 {
        assert_eq!(change(&estate, "web-1", (7, 9), "drop_estimate", json!(true)).await, 200);
        assert_eq!(bill(&estate).await, (70 + 15 + 40 + 20, true));
        assert_eq!(listed(&statement(&estate).await, "pools", &["name", "used_bytes"])[..2], ["shop 75", "web 70"]);
    }
}

#[tokio::test]
async fn a_stray_byte_erases_no_estimate_and_its_rest_can_be_accepted() {
    let estate = estimated(NEWEST_RULES).await;
    deliver(&estate, "web-1", 8, 1).await;
    assert_eq!(bill(&estate).await, (190, false));

    accept(&estate, "web-1", (7, 9)).await;
    assert_eq!(bill(&estate).await, (190, true));
    assert_eq!(listed(&statement(&estate).await, "accepted_losses", &["kind"]), ["estimate"]);
    reopen(&estate, "web-1", (9, 9)).await;
    assert_eq!(open(&estate).await, ["web 2026-12-01 2026-12-01 40"]);

    // The acceptance was of the old figure.
    change(&estate, "web-1", (7, 9), "undo", json!(true)).await;
    assert_eq!(statement(&estate).await.get("accepted_losses"), None);
}

#[tokio::test]
async fn the_end_of_a_silence_holds_its_estimates_even_if_the_slave_is_then_forgotten() {
    let estate = estimated(NEWEST_RULES).await;
    assert_eq!(change(&estate, "web-1", (2, 2), "set_bytes", json!(25)).await, 200);
    estate.cluster.assert_durable();
    estate.at(15 * DAY);
    estate.report("web-1", 10).await;
    assert_eq!(open(&estate).await, ["web 2026-11-29 2026-12-01 110"], "day 2 was not part of the silence");

    assert_eq!(change(&estate, "web-1", (8, 9), "set_bytes", json!(40)).await, 200);
    estate.at(16 * DAY);
    estate.ask(204, "DELETE slaves/web-1", json!({})).await;
    assert_eq!(open(&estate).await, ["web 2026-11-29 2026-12-01 110"]);
}

#[tokio::test]
async fn a_new_host_with_the_name_of_a_forgotten_one_reopens_no_bill() {
    let estate = estimated(NEWEST_RULES).await;
    estate.ask(204, "DELETE slaves/web-1", json!({})).await;
    estate.at(20 * DAY);
    estate.report("web-1", 10).await;
    assert_eq!(bill(&estate).await, (190, true));
}

#[tokio::test]
async fn reports_count_on_top_of_a_lowered_figure_and_of_one_for_today() {
    let estate = site(NEWEST_RULES, &[("web-1", 15)]).await;
    change(&estate, "web-1", (2, 2), "set_bytes", json!(4)).await;
    change(&estate, "web-1", (14, 14), "set_bytes", json!(40)).await;
    deliver(&estate, "web-1", 2, 3).await;
    estate.report("web-1", 3).await;

    assert_eq!(change(&estate, "web-1", (0, 14), "drop_estimate", json!(true)).await, 200);
    assert_eq!(bill(&estate).await, (97, true));
    assert_eq!(estate.get("stacks/enterprise").await["adjusted_bytes"], 43);
}

#[tokio::test]
async fn a_raised_figure_keeps_a_warning_however_much_of_it_is_replaced() {
    let estate = site(NEWEST_RULES, &[("shop-1", 15), ("shop-2", 15)]).await;
    deliver(&estate, "shop-1", 13, 200).await;
    change(&estate, "shop-2", (13, 13), "set_bytes", json!(90)).await;
    change(&estate, "shop-1", (13, 13), "set_bytes", json!(20)).await;
    let warnings = async || estate.get("pools/shop").await["warning_count"].clone();
    assert_eq!(warnings().await, 1, "20 and 90 bytes exceed the quota of 100");

    deliver(&estate, "shop-2", 13, 30).await;
    assert_eq!(warnings().await, 1);
    change(&estate, "shop-2", (13, 13), "drop_estimate", json!(true)).await;
    assert_eq!(warnings().await, 0, "20 and 40 bytes do not");
}

#[tokio::test]
async fn figures_from_before_the_upgrade_behave_as_they_did() {
    let estate = estimated(RULES_17).await;
    deliver(&estate, "web-1", 7, 30).await;
    assert_eq!(bill(&estate).await, (220, true));
    assert_eq!(change(&estate, "web-1", (7, 9), "drop_estimate", json!(true)).await, 409);

    estate.cluster.upgrade();
    assert_eq!(bill(&estate).await, (220, true));
    deliver(&estate, "web-1", 7, 5).await;
    deliver(&estate, "web-1", 8, 5).await;
    assert_eq!(bill(&estate).await, (225, true));
}
