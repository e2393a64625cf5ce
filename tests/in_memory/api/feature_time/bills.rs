//! Statements of a feature.

use quartermaster_core::domain::state::OLDEST_SERVED_RULES;
use quartermaster_presentation::bill_changes::compare;
use serde_json::{Value, json};

use super::{MONDAY, ON_MONDAY, add_group, charges, checkout, failure, keep_reading, reading, statement};
use crate::api::estate::{DAY, Estate};
use crate::api::fixture::PASSWORD;

/// On Monday, Ann holds two seats all day, and Bob one for half of it.
async fn after_monday(estate: &Estate) {
    add_group(estate, "cad", &["ann"]).await;
    let ann = checkout("ANN", "desk1", 2);
    keep_reading(estate, -1..12, &reading(10, 3, &[ann.clone(), checkout("bob", "desk2", 1)])).await;
    keep_reading(estate, 12..25, &reading(10, 2, &[ann])).await;
}

#[tokio::test]
async fn a_cost_is_split_among_users_and_groups_even_after_the_source_is_forgotten() {
    let estate = Estate::new();
    after_monday(&estate).await;

    let query = format!("{ON_MONDAY}&cost=1000");
    let bill = statement(&estate, &query).await;
    assert_eq!(charges(&bill, "users"), ["ann 48 80000", "bob 12 20000"]);
    assert_eq!(charges(&bill, "groups"), ["cad 48 80000", "- 12 20000"]);
    assert_eq!((&bill["seat_coverage"]["final"], &bill["notes"]), (&json!(true), &json!([])));

    let path = format!("/api/v1/statement?source=eda&feature=solver&{query}&format=csv");
    let (_, csv) = estate.cluster.ask_as("admin", "GET", &path, "").await;
    let row = csv.lines().find(|line| line.contains("\"bob\"")).expect("a row");
    assert!(row.contains(r#""user",,"solver","bob",,12.00,20.0000,200.00"#) && row.ends_with("\"eda\""), "{row}");

    estate.ask(204, "DELETE sources/eda", Value::Null).await;
    assert_eq!(statement(&estate, &query).await, bill);
    estate.cluster.assert_durable();
}

#[tokio::test]
async fn names_expire_with_the_retention_but_groups_stay_for_400_days() {
    let estate = Estate::new();
    after_monday(&estate).await;
    let query = format!("{ON_MONDAY}&cost=1000");
    let sent = statement(&estate, &query).await;

    estate.run_until(MONDAY + 35 * DAY);
    assert_eq!(statement(&estate, &query).await, sent, "Monday is the oldest of 35 closed days");

    estate.run_until(MONDAY + 36 * DAY);
    let bill = statement(&estate, &query).await;
    assert_eq!(charges(&bill, "users"), ["- 60 null"]);
    assert_eq!(charges(&bill, "groups"), charges(&sent, "groups"));
    assert!(bill["notes"].to_string().contains("up to 2026-11-23 are no longer kept"), "{bill}");
    assert!(!format!("{:?}", estate.cluster.in_memory.view().state.accounting).contains("bob"));

    let [sent, bill] = [sent, bill].map(|statement| serde_json::from_value(statement).unwrap());
    let changes = compare(&sent, &bill).unwrap();
    assert!(changes.rows.iter().all(|row| row.subject.kind == "group" && row.cost_cents.unwrap().difference == 0));
    assert_eq!((changes.rows.len(), changes.notes.len()), (2, 1));

    estate.run_until(MONDAY + 400 * DAY);
    assert_eq!(charges(&statement(&estate, &query).await, "groups"), ["cad 48 80000", "- 12 20000"]);
    estate.run_until(MONDAY + 403 * DAY);
    assert!(estate.cluster.in_memory.view().state.accounting.features.is_empty());
}

#[tokio::test]
async fn without_names_the_time_belongs_to_other_users() {
    let estate = Estate::new();
    keep_reading(&estate, -1..25, &reading(10, 2, &[checkout("", "desk1", 2)])).await;
    estate.run_until(MONDAY + 40 * DAY);

    let bill = statement(&estate, &format!("{ON_MONDAY}&cost=10")).await;
    assert_eq!(charges(&bill, "users"), ["- 48 1000"]);
    assert!(bill["notes"].to_string().contains("user_names = true"), "{bill}");
}

#[tokio::test]
async fn a_shared_handle_does_not_move_the_tokens_of_one_user_to_another() {
    let estate = Estate::new();
    let second = json!({"state": "checked_out", "user": "bob", "name": "desk2", "seats": 1, "since": "later"});
    keep_reading(
        &estate,
        0..10,
        &reading(20, 11, &[checkout("ann", "desk1", 10), checkout("bob", "desk2", 1), second]),
    )
    .await;

    // The server does not say which lines share a seat. Each user has one, and the other nine are divided 9 to 1.
    assert_eq!(charges(&statement(&estate, ON_MONDAY).await, "users"), ["ann 91 null", "bob 19 null"]);
}

#[tokio::test]
async fn only_a_gap_of_over_two_hours_keeps_a_bill_from_becoming_final() {
    for (hours_of_failure, expected) in [(1, ("ann 23 null", true)), (2, ("ann 22 null", false))] {
        let estate = Estate::new();
        let reading = reading(10, 1, &[checkout("ann", "desk1", 1)]);
        keep_reading(&estate, -1..5, &reading).await;
        keep_reading(&estate, 5..5 + hours_of_failure, &failure()).await;
        keep_reading(&estate, 5 + hours_of_failure..25, &reading).await;

        let bill = statement(&estate, ON_MONDAY).await;
        assert_eq!((&*charges(&bill, "users")[0], bill["seat_coverage"]["final"] == true), expected);
    }
}

#[tokio::test]
async fn nothing_is_measured_before_the_upgrade_is_finalized() {
    let estate = Estate::under(OLDEST_SERVED_RULES);
    after_monday(&estate).await;
    let bill = statement(&estate, &format!("{ON_MONDAY}&cost=1000")).await;
    assert_eq!((charges(&bill, "users").len(), &bill["seat_coverage"]["final"]), (0, &json!(false)));
    assert!(bill["notes"].to_string().contains("once the upgrade is finalized"), "{bill}");

    estate.cluster.upgrade();
    keep_reading(&estate, 25..73, &reading(10, 1, &[checkout("ann", "desk1", 1)])).await;
    let bill = statement(&estate, "from=2026-11-24&to=2026-11-25").await;
    assert_eq!(charges(&bill, "users"), ["ann 47 null"]);
    assert_eq!(crate::api::estate::lines(&bill["seat_coverage"]["states"], &["state"]), ["unknown", "final"]);
}

#[tokio::test]
async fn a_request_must_name_one_feature_and_may_see_it() {
    let estate = Estate::new();
    after_monday(&estate).await;
    for query in
        ["source=eda", "feature=solver", "source=eda&feature=solver&type=x", "source=eda&feature=solver&by=workers"]
    {
        estate.refuses(&format!("statement?{query}")).await;
    }
    for query in ["source=eda&feature=typo", "source=typo&feature=solver"] {
        for route in ["statement", "renewals"] {
            estate.ask(404, &format!("GET {route}?{query}"), Value::Null).await;
        }
    }

    estate.ask(201, "POST users", json!({"name": "olga", "password": PASSWORD, "roles": []})).await;
    estate.ask(200, "PUT user-groups/web", json!({"roles": [], "members": ["olga"]})).await;
    estate.ask(201, "POST pools", json!({"name": "web", "stack": "enterprise", "quota": 1, "owner": "web"})).await;
    estate.ask_as("olga", 200, "GET statement", Value::Null).await;
    estate.ask_as("olga", 403, "GET statement?source=eda&feature=solver", Value::Null).await;
}

#[tokio::test]
async fn a_cost_that_is_no_longer_split_among_the_groups_is_no_refund() {
    let estate = Estate::new();
    add_group(&estate, "cad", &["ann"]).await;
    let reading = reading(10, 1, &[checkout("ann", "desk1", 1)]);
    keep_reading(&estate, -1..12, &reading).await;
    let query = format!("{ON_MONDAY}&cost=1000");
    let sent = serde_json::from_value(statement(&estate, &query).await).unwrap();

    for (second_group, group_cost) in [(json!([]), Some(0)), (json!(["ann"]), None)] {
        estate.ask(200, "PUT user-groups/cae", json!({"roles": [], "members": second_group})).await;
        let changes = compare(&sent, &serde_json::from_value(statement(&estate, &query).await).unwrap()).unwrap();
        for row in &changes.rows {
            let expected = if row.subject.kind == "group" { group_cost } else { Some(0) };
            assert_eq!(row.cost_cents.map(|cost| cost.difference), expected, "{row:?}");
        }
    }
}
