//! The row `(outside the queue)` in the statement of a bound type.

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use quartermaster_testkit::world::seats;
use serde_json::{Value, json};

use super::{ON_MONDAY, charges, checkout, keep_reading, reading, waiting};
use crate::api::estate::{DAY, Estate};

/// On Monday, a desktop holds four seats all day, and a job two for twelve hours.
async fn after_monday(rules: Rules) -> Estate {
    let estate = Estate::under(rules);
    estate.ask(200, "PUT seats/sim/binding", json!({"source": "eda", "feature": "solver"})).await;
    estate.ask(200, "PATCH seats/sim", json!({"lease_ms": DAY})).await;

    let others = [checkout("ann", "desk1", 4), waiting("reserved", 3), waiting("queued", 1)];
    let idle = reading(20, 4, &others);
    keep_reading(&estate, -1..6, &idle).await;
    super::send(&estate, &idle).await;
    let job = estate.ask(201, "POST sessions", json!({"type": "sim", "client": "node1 job 7", "workers": 2})).await;
    keep_reading(&estate, 6..18, &reading(20, 6, &[&others[..], &[checkout("batch", "node1", 2)]].concat())).await;
    estate.ask(204, &format!("DELETE sessions/{}", job["seat"]), Value::Null).await;
    keep_reading(&estate, 18..25, &idle).await;
    estate
}

async fn bill(estate: &Estate, period: &str) -> Value {
    estate.get(&format!("statement?type=sim&{period}&cost=1000")).await
}

#[tokio::test]
async fn jobs_pay_only_for_their_share_whatever_becomes_of_the_binding() {
    let estate = after_monday(NEWEST_RULES).await;
    let sent = bill(&estate, ON_MONDAY).await;
    assert_eq!(charges(&sent, "users"), ["(outside the queue) 96 80000", "admin 24 20000"]);
    assert_eq!(charges(&sent, "groups"), ["(outside the queue) 96 80000", "- 24 20000"]);
    assert_eq!(sent["seat_coverage"]["final"], true);

    for request in ["DELETE seats/sim/binding", "DELETE sources/eda"] {
        estate.ask(204, request, Value::Null).await;
        let later = bill(&estate, ON_MONDAY).await;
        assert_eq!((&later["seat_types"], &later["seat_coverage"]), (&sent["seat_types"], &sent["seat_coverage"]));
    }
    estate.cluster.assert_durable();
}

#[tokio::test]
async fn known_days_count_although_others_are_unknown() {
    let estate = after_monday(NEWEST_RULES).await;
    let bill = bill(&estate, "from=2026-11-22&to=2026-11-23").await;
    assert_eq!(charges(&bill, "users")[0], "(outside the queue) 100 80645");
    assert_eq!(bill["not_final_because"], json!(["The seat time of 2026-11-22 is unknown or incomplete."]));
}

#[tokio::test]
async fn a_bill_without_the_use_outside_is_not_final_but_that_of_a_licensed_type_is() {
    let estate = after_monday(OLDEST_SERVED_RULES).await;
    estate.install(seats("review", "review", 1, 0));
    estate.run_until(4 * DAY);

    for _ in 0..2 {
        let bound = bill(&estate, ON_MONDAY).await;
        assert_eq!(
            (charges(&bound, "users"), &bound["seat_coverage"]["final"]),
            (vec!["admin 24 100000".to_owned()], &json!(false))
        );
        assert!(bound["notes"].to_string().contains("sim outside the queue is unknown"), "{bound}");

        let licensed = estate.get("statement?type=review&from=2026-11-23&to=2026-11-25").await;
        assert_eq!(licensed["seat_coverage"]["final"], true);
        estate.cluster.upgrade();
    }
}

#[tokio::test]
async fn only_the_cost_of_a_bound_type_cannot_be_split_by_workers() {
    let estate = after_monday(NEWEST_RULES).await;
    estate.install(seats("review", "review", 1, 4));
    estate.refuses(&format!("statement?type=sim&by=workers&{ON_MONDAY}&cost=1")).await;
    estate.get(&format!("statement?type=sim&by=workers&{ON_MONDAY}")).await;
    estate.get(&format!("statement?type=review&by=workers&{ON_MONDAY}&cost=1")).await;
}
