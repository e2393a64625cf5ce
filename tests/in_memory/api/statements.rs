//! Tests for statements and the renewal view, with figures that were worked out by hand. `model/statements` checks
//! random histories.

use quartermaster_core::domain::accounting::Accounting;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::state::FIRST_RULES;
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::seats;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, HOUR, REST, lines};
use super::fixture::BEGIN;
use super::seat_bindings::{self, bound, read};

/// The time from the beginning to the first midnight.
const MIDNIGHT: u64 = 14 * HOUR;

async fn take(estate: &Estate) -> Value {
    estate.ask(201, "POST sessions", json!({"type": "cad"})).await["seat"].clone()
}

/// Installs 10 seats, which expire after 60 days and whose lease is a week.
async fn with_seats(estate: Estate) -> Estate {
    estate.install(License { expires: Moment(BEGIN + 60 * DAY), ..seats("ten", "cad", 10, 10) });
    estate.ask(200, "PATCH seats/cad", json!({"lease_ms": 7 * DAY})).await;
    estate
}

pub(super) async fn csv(estate: &Estate, path: &str) -> Vec<String> {
    let (status, text) = estate.cluster.ask_as("admin", "GET", &format!("/api/v1/{path}&format=csv"), "").await;
    assert_eq!(status, 200, "{text}");
    text.strip_prefix('\u{feff}').expect("a byte-order mark").lines().map(str::to_owned).collect()
}

#[tokio::test]
async fn presets_follow_the_calendar() {
    let estate = Estate::new();
    // 1 March 2028 follows a leap day.
    estate.run_until(465 * DAY);
    for (preset, dates) in [
        ("last-month", "2028-02-01 2028-02-29"),
        ("this-month", "2028-03-01 2028-03-01"),
        ("last-quarter", "2027-10-01 2027-12-31"),
        ("this-quarter", "2028-01-01 2028-03-01"),
        ("last-year", "2027-01-01 2027-12-31"),
        ("this-year", "2028-01-01 2028-03-01"),
        ("last-30-days", "2028-01-31 2028-02-29"),
        ("last-90-days", "2027-12-02 2028-02-29"),
        ("last-365-days", "2027-03-02 2028-02-29"),
    ] {
        let statement = estate.get(&format!("statement?period={preset}")).await;
        assert_eq!(lines(&json!([statement]), &["from", "to"]), [dates], "{preset}");
    }
    let last_year = estate.get("statement?period=last-year").await;
    assert_eq!(last_year["notes"], json!(["Volume is only available from 2027-01-26, for 340 of 365 days."]));
}

#[tokio::test]
async fn invalid_queries_are_rejected() {
    let estate = Estate::new();
    for query in [
        "period=yesterday",
        "period=last-month&from=2026-11-01",
        "to=2026-11-01",
        "from=2026-11-02&to=2026-11-01",
        "from=2026-11-23",
        "format=xml",
    ] {
        estate.refuses(&format!("statement?{query}")).await;
        estate.refuses(&format!("renewals?{query}")).await;
    }
    for cost in ["", "-1", "1,200", "1,20.50", "1.200,50", "1.234", "1.", "1e3", "%2B1", "12345678901234"] {
        estate.refuses(&format!("statement?cost={cost}")).await;
    }
    for path in ["statement?stack=enterprise&type=cad", "renewals?within=3661", "renewals?within=4294967296"] {
        estate.refuses(path).await;
    }
    for path in ["statement?stack=none", "statement?stack=", "statement?type=none"] {
        estate.ask(404, &format!("GET {path}"), json!({})).await;
    }
    assert_eq!(estate.get("statement?from=1970-01-01&to=9999-12-31").await["volume_coverage"]["days"], 1);
}

#[tokio::test]
async fn a_cost_is_split_to_the_cent_and_names_stay_text_in_csv() {
    let estate = Estate::new();
    estate.pool("=web", 150, "s1").await;
    estate.pool("db", 100, "s2").await;
    for (at, reports) in
        [(0, [("s1", 200), ("s3", 100)]), (DAY, [("s2", 100), ("s3", 100)]), (2 * DAY, [("s2", 100), ("s1", 0)])]
    {
        estate.at(at);
        for (slave, bytes) in reports {
            estate.report(slave, bytes).await;
        }
    }
    estate.run_until(9 * DAY);
    for slave in ["s1", "s2", "s3"] {
        estate.report(slave, 0).await;
    }
    let expected = [
        "from,to,complete,kind,stack,type,name,used_bytes,seat_hours,share_percent,cost,peak_day,peak_bytes,days_over,\
         final,provisional_days,unknown_days,owner,reported_bytes,worker_hours,day,index,adjustment_bytes,reason,sessions,\
         missing_data,overlap_bytes,slave,deleted,source"
            .into(),
        r#"2026-11-22,2026-11-24,true,"pool","enterprise",,"'=web",200,,33.3334,33.34,2026-11-22,200,1,true,,,,200,,,,,,,,,,false,"#.into(),
        format!(r#"2026-11-22,2026-11-24,true,"pool","enterprise",,"{REST}",200,,33.3333,33.33,2026-11-22,100,0,true,,,,200,,,,,,,,,,false,"#),
        r#"2026-11-22,2026-11-24,true,"pool","enterprise",,"db",200,,33.3333,33.33,2026-11-23,100,0,true,,,,200,,,,,,,,,,false,"#.into(),
    ];
    assert_eq!(csv(&estate, "statement?from=2026-11-22&to=2026-11-24&cost=100").await, expected);

    let totals = estate.get("usage/totals?from=2026-11-23&to=2026-11-24").await;
    let rows = lines(&totals["rows"], &["name", "used_bytes", "share_permille"]);
    assert_eq!(rows, ["db 200 666".to_owned(), format!("{REST} 100 333")]);

    let idle = estate.get("statement?from=2026-11-25&to=2026-11-26&cost=100").await;
    assert_eq!(lines(&idle["pools"], &["cost_cents"]), ["null"; 3]);
    assert!(idle["notes"].to_string().contains("The cost was not split"));
}

#[tokio::test]
async fn the_renewal_view_shows_how_many_seats_were_needed() {
    let estate = with_seats(Estate::new()).await;
    // On 23 November, one seat is held for 12 hours and a second one for 6 of them. 24 November is idle.
    estate.at(MIDNIGHT);
    let first = take(&estate).await;
    estate.at(MIDNIGHT + 6 * HOUR);
    let second = take(&estate).await;
    estate.at(MIDNIGHT + 12 * HOUR);
    for seat in [first, second] {
        estate.ask(204, &format!("DELETE sessions/{seat}"), json!({})).await;
    }
    [DAY, 2 * DAY].into_iter().for_each(|later| estate.at(MIDNIGHT + later));

    let period = "from=2026-11-23&to=2026-11-24";
    let renewals = estate.get(&format!("renewals?{period}")).await;
    assert_eq!(renewals["seat_types"][0]["text"], "2 seats cover 99% of the time; 8 of 10 were never used.");
    assert_eq!(renewals["notes"], json!(["Reports can still add volume to the days from 2026-11-23."]));
    let rows = csv(&estate, &format!("renewals?{period}")).await;
    let levels: Vec<_> = rows.iter().filter_map(|row| row.split_once("\"seat_level\",\"cad\"")).collect();
    let levels: Vec<_> = levels.iter().map(|(_, rest)| rest.trim_matches(',').trim_end_matches(",true")).collect();
    assert_eq!(levels, ["0,36.00,75.0000", "1,6.00,87.5000", "2,6.00,100.0000"]);
    let losses = lines(&renewals["licenses"][0]["losses"], &["kind", "before", "after", "peak", "days_above"]);
    assert_eq!(losses, ["seats 10 0 2 1", "workers 10 0 2 1"]);
    assert_eq!(estate.get(&format!("renewals?{period}&within=30")).await["licenses"], json!([]));

    let history = lines(&estate.get("seats/cad/history").await["items"], &["day", "count", "peak_used"]);
    assert_eq!(history, ["2026-11-22 10 0", "2026-11-23 10 2", "2026-11-24 10 0", "2026-11-25 10 0"]);
}

#[tokio::test]
async fn seat_time_is_measured_from_the_upgrade_on() {
    let estate = with_seats(Estate::under(FIRST_RULES)).await;
    take(&estate).await;
    estate.at(MIDNIGHT + 20 * HOUR);
    let before = estate.get("statement?from=2026-11-22").await;
    assert_eq!(lines(&json!([before["seat_coverage"]]), &["from", "days", "complete"]), ["null 0 false"]);
    assert!(before["notes"].to_string().contains("cluster upgrade"));
    let state = estate.cluster.in_memory.view().state;
    assert_eq!(state.accounting, Accounting::default());

    estate.cluster.upgrade();
    estate.at(MIDNIGHT + DAY);
    let after = estate.get("statement?from=2026-11-23&to=2026-11-23&type=cad").await;
    assert_eq!(after["seat_types"][0]["held_ms"], 4 * HOUR);
    assert_eq!(lines(&json!([after["seat_coverage"]]), &["from", "days", "complete"]), ["2026-11-23 1 false"]);
}

#[tokio::test]
async fn setting_time_back_keeps_seat_time_and_corrects_its_dates() {
    let estate = with_seats(Estate::new()).await;
    let held =
        async |period: &str| estate.get(&format!("statement?{period}")).await["seat_types"][0]["held_ms"].clone();
    estate.at(30 * DAY);
    take(&estate).await;
    estate.at(30 * DAY + 2 * HOUR);
    estate.set_back(DAY);
    estate.at(DAY + 3 * HOUR);
    assert_eq!(held("from=2026-11-22&to=2026-11-22").await, 2 * HOUR);
    assert_eq!(held("from=2026-11-23").await, 3 * HOUR);
    // A correction within the day neither loses time nor counts the session from the start of the day again.
    estate.set_back(DAY + 2 * HOUR);
    estate.at(DAY + 3 * HOUR);
    assert_eq!(held("from=2026-11-23").await, 4 * HOUR);
}

#[tokio::test]
async fn days_without_data_do_not_lower_an_average() {
    let estate = Estate::new();
    for (day, bytes) in [(0, 90), (2, 30), (3, 0), (4, 1)] {
        estate.at(day * DAY);
        estate.report("s1", bytes).await;
    }
    assert_eq!(estate.get("usage/top").await["rows"][0]["average_bytes"], 40);
}

#[tokio::test]
async fn a_statement_counts_the_expired_sessions_of_bound_types_even_after_they_are_unbound() {
    let estate = bound(10, 0).await;
    estate.install(seats("seats", "review", 1, 0));
    let expired = async |day: &str| {
        let statement = estate.get(&format!("statement?from={day}&to={day}")).await;
        let has_note = statement["notes"].to_string().contains("2 sessions of a bound type expired");
        (lines(&statement["seat_types"], &["type", "expired_sessions"]).join(", "), has_note)
    };

    // Only the first two count. The others are a returned session, a queue position and a licensed seat.
    seat_bindings::take(&estate, 201, "suspended", 4).await;
    seat_bindings::take(&estate, 201, "cut-off", 1).await;
    let returned = seat_bindings::take(&estate, 201, "finished", 1).await;
    estate.ask(204, &format!("DELETE sessions/{}", returned["seat"]), json!({})).await;
    seat_bindings::take(&estate, 202, "waiting", 10).await;
    estate.ask(201, "POST sessions", json!({"type": "review"})).await;
    assert_eq!(expired("2026-11-22").await, ("review null, sim 0".to_owned(), false));

    estate.at(HOUR);
    assert_eq!(expired("2026-11-22").await, ("review null, sim 2".to_owned(), true));
    estate.at(DAY);
    read(&estate, 10, 0, json!({})).await;
    assert_eq!(expired("2026-11-23").await, ("review null, sim 0".to_owned(), false));

    estate.ask(204, "DELETE seats/sim/binding", json!({})).await;
    estate.run_until(3 * DAY);
    assert_eq!(expired("2026-11-22").await, ("review null, sim 2".to_owned(), true));

    let rows = csv(&estate, "statement?from=2026-11-22&to=2026-11-22&type=sim").await;
    let last_row: Vec<_> = rows[0].split(',').zip(rows[rows.len() - 1].split(',')).collect();
    for cell in [("kind", r#""expired_sessions""#), ("type", r#""sim""#), ("seat_hours", ""), ("sessions", "2")] {
        assert!(last_row.contains(&cell), "{cell:?} is not in {last_row:?}");
    }
}

#[tokio::test]
async fn the_other_pools_pay_for_shared_ones_to_the_cent() {
    let estate = Estate::new();
    for (pool, bytes) in [("web", 20), ("shop", 10), ("platform", 60)] {
        estate.pool(pool, 100, pool).await;
        estate.report(pool, bytes).await;
    }
    estate.report("unlisted", 10).await;

    let path = format!("statement?period=this-month&cost=100&shared=platform&shared={REST}");
    let rows = lines(&estate.get(&path).await["pools"], &["name", "used_bytes", "cost_cents", "shared"]);
    assert_eq!(rows, ["platform 60 0 true", "web 20 6667 null", &format!("{REST} 10 0 true"), "shop 10 3333 null"]);
    let (shared, plain) = (csv(&estate, &path).await, csv(&estate, "statement?period=this-month").await);
    assert!(shared[0] == plain[0] && shared[1].contains("\"shared\"") && !shared[2].contains("shared"), "{shared:?}");

    estate.refuses(&format!("{path}&shared=web&shared=shop")).await;
    estate.refuses(&format!("{path}&by=index")).await;
    estate.refuses("statement?shared=platform").await;
    estate.ask(404, &format!("GET {path}&shared=plattform"), json!({})).await;

    // An owner could compute the volume of any pool from the cost of their own.
    estate.reporter("ann", None).await;
    estate.ask(200, "PUT user-groups/team", json!({"roles": [], "members": ["ann"]})).await;
    estate.ask(200, "PATCH pools/shop", json!({"owner": "team"})).await;
    estate.ask_as("ann", 403, &format!("GET {path}"), json!({})).await;
}
