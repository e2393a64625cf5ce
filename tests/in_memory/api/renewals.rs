//! Renewals and exceeded limits, as the manual describes them: messages, forecast, previews, replays and borrowing.

use std::assert_matches;

use quartermaster_core::domain::state::FIRST_RULES;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, lines};
use super::fixture::PASSWORD;
use super::transcripts::{public_key, signed};

/// Both spellings of "when the old one ends".
const ON_TIME: [&str; 2] = ["2026-11-26", "2026-11-25T23:59:59Z"];

fn claims(quota: &str, seats: u64, dates: &str) -> String {
    format!("native stack = 'a'; quota = '{quota}'; {dates}; seats = [{{type = 'cad', count = {seats}}}]")
}

fn renewal(quota: &str, seats: u64, starts: &str) -> String {
    claims(quota, seats, &format!("label = 'new'; starts = {starts}; expires = 2027-11-25"))
}

async fn post(estate: &Estate, path: &str, claims: &str) -> Value {
    let (status, text) = estate.cluster.ask_as("admin", "POST", &format!("/api/v1/{path}"), &signed(claims)).await;
    assert_matches!(status, 200 | 201, "{text}");
    serde_json::from_str(&text).expect("JSON")
}

async fn open_stack_a(estate: &Estate) {
    estate.ask(200, "PATCH pools/auto_generated_pool_a", json!({"slaves": ["*"]})).await;
}

/// Adds 100 GB and 2 seats until the end of 25 November, of which 50 GB and both seats are used. Returns the id.
async fn old(estate: &Estate) -> String {
    estate.ask(201, "POST keys", json!({"public_key": public_key()})).await;
    let old = post(estate, "licenses", &claims("100GB", 2, "label = 'old'; expires = 2026-11-25")).await;
    open_stack_a(estate).await;
    estate.report("s", 50 << 30).await;
    estate.ask(200, "PATCH seats/cad", json!({"borrow_seats": 2})).await;
    for _ in 0..2 {
        estate.ask(201, "POST sessions", json!({})).await;
    }
    old["id"].as_str().expect("an id").to_owned()
}

/// The messages without the names of their licenses.
async fn messages(estate: &Estate) -> Vec<String> {
    let texts = lines(&estate.get("messages").await["items"], &["text"]);
    texts.iter().map(|text| text.split_once(") ").map_or(&**text, |(_, rest)| rest).to_owned()).collect()
}

#[tokio::test]
async fn an_expiry_covered_by_a_renewal_causes_no_warning() {
    for starts in ON_TIME {
        let estate = Estate::new();
        old(&estate).await;
        let all = "the quota of stack a drops from 100 GB to 0 bytes; seats of cad drop from 2 to 0";
        assert_eq!(messages(&estate).await, [format!("ends at 2026-11-25T23:59:59.000Z: {all}")]);
        post(&estate, "licenses", &renewal("100GB", 3, starts)).await;
        let (_, listed) = estate.cluster.ask_as("admin", "GET", "/services/licenser/licenses", "").await;
        assert_eq!([">VALID<", ">EXPIRED<"].map(|status| listed.matches(status).count()), [2, 1]);
        for day in [1, 5] {
            estate.at(day * DAY);
            assert_eq!(messages(&estate).await, [""; 0]);
            assert_eq!(lines(&estate.get("forecast").await["items"], &["name"]), ["new"]);
        }
        estate.at(400 * DAY);
        assert_eq!(messages(&estate).await.len(), 1, "of the renewal alone");
    }
}

#[tokio::test]
async fn a_smaller_or_late_renewal_says_what_drops() {
    let estate = Estate::new();
    old(&estate).await;
    post(&estate, "licenses", &renewal("10GB", 2, ON_TIME[0])).await;
    post(&estate, "licenses", &renewal("90GB", 1, "2026-11-28")).await;
    let text =
        |ends, drops| format!("{ends} at 2026-11-25T23:59:59.000Z: the quota of stack a {drops} from 100 GB to 10 GB");
    assert_eq!(messages(&estate).await, [text("ends", "drops")]);
    estate.at(5 * DAY);
    assert_eq!(messages(&estate).await, [text("ended", "dropped")]);
    estate.at(6 * DAY);
    assert_eq!(messages(&estate).await, [""; 0]);

    let seat = "seats = [{type = 'cam', count = 1}]";
    post(&estate, "licenses", &format!("native features = ['mesh', 'solver']; expires = 2026-12-01; {seat}")).await;
    post(&estate, "licenses", &format!("native features = ['mesh']; starts = 2026-12-02; {seat}")).await;
    assert_eq!(messages(&estate).await, ["ends at 2026-12-01T23:59:59.000Z: feature solver ends"]);
}

#[tokio::test]
async fn a_resolved_expiry_does_not_reappear_with_the_next_one() {
    let estate = Estate::new();
    old(&estate).await;
    post(&estate, "licenses", &renewal("100GB", 2, "2026-11-28")).await;
    post(&estate, "licenses", &claims("60GB", 2, "starts = 2027-11-26")).await;
    estate.at(380 * DAY);
    let dropped = "ended at 2027-11-25T23:59:59.000Z: the quota of stack a dropped from 100 GB to 60 GB";
    assert_eq!(messages(&estate).await, [dropped]);
}

#[tokio::test]
async fn previews_and_replays_judge_a_license_as_of_its_start() {
    let estate = Estate::new();
    let old = old(&estate).await;
    let changes = |answer: &Value| {
        let all = lines(&answer["changes"], &["kind", "field", "before", "after", "from"]).into_iter();
        all.filter(|line| line.starts_with("stack quota") || line.starts_with("seats")).collect::<Vec<_>>()
    };
    let drops = |bytes: u64, seats, from| {
        [format!("stack quota_bytes {} {bytes} {from}", 100_u64 << 30), format!("seats seats 2 {seats} {from}")]
    };
    let plain = "dry-run/licenses?changes=true&replay=30d";
    let instead = &format!("{plain}&instead_of={old}");
    for (starts, from) in ON_TIME.into_iter().zip(["2026-11-26T00:00:00.000Z", "2026-11-25T23:59:59.000Z"]) {
        for path in [plain, instead] {
            let smaller = post(&estate, path, &renewal("10GB", 1, starts)).await;
            assert_eq!(changes(&smaller), drops(10 << 30, 1, from));
            assert_eq!(lines(&smaller["replay"]["days"], &["quota_bytes", "over"]), ["10737418240 true"; 2]);
            assert_eq!(lines(&smaller["replay"]["seats"], &["lacking"]), ["seats"]);
            let equal = post(&estate, path, &renewal("100GB", 2, starts)).await;
            assert!(changes(&equal).is_empty() && equal["replay"].to_string().contains("no difference"), "{equal}");
        }
    }

    let equal = renewal("100GB", 2, ON_TIME[0]) + "; id = '5f0c2f3e-8d0e-4a55-9d70-0d8b3c1f6a01'";
    let new = post(&estate, "licenses", &equal).await;
    assert_eq!(post(&estate, instead, &equal).await["replay"]["days"], json!([]), "also once it is installed");
    let removal = format!("DELETE dry-run/licenses/{}?changes=true", new["id"].as_str().expect("an id"));
    assert_eq!(changes(&estate.ask(200, &removal, json!({})).await), drops(0, 0, "2026-11-26T00:00:00.000Z"));
}

#[tokio::test]
async fn borrowing_reaches_across_a_renewal_that_has_a_seat() {
    let (whole, cut) = ("2026-11-27T10:00:00.000Z false", "2026-11-26T00:00:00.000Z true");
    for (estate, seats, starts, expected) in [
        (Estate::new(), 2, ON_TIME[0], [whole, whole, whole]),
        (Estate::new(), 1, ON_TIME[1], [whole, cut, whole]),
        (Estate::new(), 2, "2026-11-26T00:00:01Z", [cut; 3]),
        (Estate::under(FIRST_RULES), 2, ON_TIME[0], ["2026-11-25T23:59:59.000Z true"; 3]),
    ] {
        old(&estate).await;
        post(&estate, "licenses", &renewal("100GB", seats, starts)).await;
        let mut borrowed = Vec::new();
        for id in [1, 2, 1] {
            borrowed.push(estate.ask(200, &format!("POST sessions/{id}/borrow"), json!({"for_ms": 5 * DAY})).await);
        }
        assert_eq!(lines(&borrowed.into(), &["ends", "shortened"]), expected);
    }
}

#[tokio::test]
async fn a_limit_that_is_exceeded_has_a_message() {
    let estate = Estate::new();
    let old = old(&estate).await;
    for claims in [
        "redis shards_limit = 10; ram_shards_limit = 12; features = ['bigstore']; expiration_date = 2030-01-01",
        "immuta seats = 0; softSeats = 1",
        &claims("100GB", 1, "sourcetypes = ['syslog']"),
    ] {
        post(&estate, "licenses", claims).await;
    }
    assert_eq!(estate.get("messages?category=limit_exceeded").await["items"], json!([]));
    estate.ask(204, &format!("DELETE licenses/{old}"), json!({})).await;
    estate.ask(201, "POST users", json!({"name": "soft", "password": PASSWORD, "roles": []})).await;
    let levels = json!({"ram_shards": 12, "flash_shards": 4, "feature:bigstore": 1, "feature:crdt": 3});
    let rows = json!([{"bytes": 7, "sourcetype": "csv"}]);
    estate.ask(200, "POST usage", json!({"slave": "db", "sequence": 1, "levels": levels, "rows": rows})).await;
    let expected = [
        "shards: 16 in use, but licenses allow 10",
        "feature crdt: 3 in use, but licenses allow 0",
        "seats of cad: 2 in use, but licenses allow 1",
        "accounts of this cluster: 1 in use, but licenses allow 0",
        "today's volume of sourcetypes that are not licensed: 7 bytes in use, but licenses allow 0 bytes",
    ];
    assert_eq!(messages(&estate).await, expected);
    estate.at(DAY);
    assert_eq!(messages(&estate).await, [expected[3]], "the slave is silent, and the leases have ended");
}

#[tokio::test]
async fn the_observed_period_starts_with_the_cluster_and_is_suggested() {
    let estate = Estate::new();
    let summary = async |query: &str| {
        let view = estate.get(&format!("renewals{query}")).await;
        let is_suggested = view["notes"].to_string().contains("--period observed");
        let verdict = view["stacks"][0]["verdict"]["result"].clone();
        (lines(&json!([view]), &["from", "to"]).concat(), verdict, is_suggested)
    };
    let first_day = ("2025-11-22 2026-11-21".to_owned(), json!("unknown"), false);
    assert_eq!(summary("?period=observed").await, first_day, "a part of a day proves nothing");

    estate.run_until(5 * DAY);
    assert_eq!(summary("").await, ("2025-11-27 2026-11-26".to_owned(), json!("unknown"), true));
    assert_eq!(summary("?period=observed").await, ("2026-11-22 2026-11-26".to_owned(), json!("enough"), false));

    estate.at(7 * DAY);
    assert_eq!(summary("?period=observed").await, ("2026-11-22 2026-11-28".to_owned(), json!("unknown"), false));
}

#[tokio::test]
async fn the_days_before_a_stack_existed_are_not_idle() {
    let estate = Estate::new();
    estate.ask(201, "POST keys", json!({"public_key": public_key()})).await;
    estate.run_until(10 * DAY);
    post(&estate, "licenses", "native stack = 'a'; quota = '100GB'").await;
    open_stack_a(&estate).await;

    // The stack is idle on its first day, and busy on the next five.
    for day in 11..16 {
        estate.at(day * DAY);
        estate.report("s", 70).await;
    }
    estate.at(16 * DAY);

    let stacks = estate.get("renewals?period=observed").await["stacks"].clone();
    assert_eq!(lines(&stacks, &["stack", "idle_days"]), ["a 1", "enterprise 16"]);
    assert_eq!(stacks[0]["percentiles"]["p50"], 70);
    assert_eq!(lines(&json!([stacks[0]["verdict"]]), &["result", "observed_days"]), ["enough 6"]);
}
