//! The seat time of the features of other license servers, and the bills and verdicts that depend on it.

mod bills;
mod model;
mod outside;
mod renewals;

use quartermaster_presentation::credentials::DISCARDED;
use serde_json::{Value, json};

use super::estate::{Estate, HOUR};

/// The time from the estate's beginning to the midnight at which 2026-11-23 begins.
const MONDAY: u64 = 14 * HOUR;
const ON_MONDAY: &str = "from=2026-11-23&to=2026-11-23";

fn checkout(user: &str, host: &str, seats: u64) -> Value {
    json!({"state": "checked_out", "user": user, "name": host, "seats": seats})
}

fn waiting(state: &str, seats: u64) -> Value {
    json!({"state": state, "name": "somebody", "seats": seats})
}

/// Returns a reading of the feature `solver`, and of the unused feature `viewer`, which is permanent.
pub(super) fn reading(issued: u64, used: u64, holders: &[Value]) -> Value {
    let meter =
        |name, limit, used| json!({"name": name, "unit": "seats", "daily": false, "limit": limit, "used": used});
    let license = |name, amount, expires: Option<&str>| {
        json!({
            "id": name, "label": name, "kind": "", "meter": name, "unit": "seats", "amount": amount, "starts": null,
            "expires": expires,
        })
    };
    json!({
        "kind": "flexnet",
        "meters": [meter("solver", issued, used), meter("viewer", 3, 0)],
        "licenses": [license("solver", issued, Some("2026-12-10T00:00:00.000Z")), license("viewer", 3, None)],
        "holders": {"interval_ms": 30_000, "hosts": {}},
        "survey": {"holders": {"solver": holders}},
    })
}

fn without_solver() -> Value {
    let mut reading = reading(0, 0, &[]);
    for list in ["meters", "licenses"] {
        reading[list].as_array_mut().expect("a list").remove(0);
    }
    reading
}

fn failure() -> Value {
    json!({"kind": "flexnet", "problem": "unreachable"})
}

async fn send(estate: &Estate, reading: &Value) {
    estate.ask(204, "POST sources/eda/readings", reading.clone()).await;
}

/// Sends a reading at each of these hours after the beginning of Monday, and lets the last hour pass.
async fn keep_reading(estate: &Estate, hours: std::ops::Range<i64>, reading: &Value) {
    let at = |hour: i64| MONDAY.saturating_add_signed(hour * HOUR.cast_signed());
    for hour in hours.clone() {
        estate.at(at(hour));
        send(estate, reading).await;
    }
    estate.at(at(hours.end));
}

/// Creates a group of accounts without passwords.
async fn add_group(estate: &Estate, group: &str, members: &[&str]) {
    for name in members {
        estate.ask(201, "POST users", json!({"name": name, "password": format!("{DISCARDED}random")})).await;
    }
    estate.ask(200, &format!("PUT user-groups/{group}"), json!({"roles": [], "members": members})).await;
}

async fn statement(estate: &Estate, query: &str) -> Value {
    estate.get(&format!("statement?source=eda&feature=solver&{query}")).await
}

/// Returns the name, the hours and the cost of each user or group of a statement's only type.
fn charges(statement: &Value, list: &str) -> Vec<String> {
    let charge = |row: &Value| {
        let hours = row["held_ms"].as_f64().expect("a time") / HOUR as f64;
        format!("{} {hours} {}", row["name"].as_str().unwrap_or("-"), row["cost_cents"])
    };
    statement["seat_types"][0][list].as_array().expect("a list").iter().map(charge).collect()
}
