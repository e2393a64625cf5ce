//! Tests for filtering the journal by time, object and class.

use quartermaster_testkit::world::{license, seats};
use serde_json::{Value, json};

use super::estate::{DAY, Estate, HOUR, lines};

/// All records that fit. They are read in small pages in both directions, which must agree.
async fn found(estate: &Estate, query: &str) -> Value {
    let records = |page: &Value| page["records"].as_array().expect("records").clone();
    let (mut forward, mut after) = (Vec::new(), json!(0));
    loop {
        let page = estate.get(&format!("journal?{query}&limit=2&after={after}")).await;
        forward.extend(records(&page));
        if std::mem::replace(&mut after, page["next"].clone()) == after {
            break;
        }
    }
    let (mut back, mut before) = (Vec::new(), json!(u64::MAX));
    while before != 1 {
        let page = estate.get(&format!("journal?{query}&limit=2&before={before}")).await;
        (back, before) = ([records(&page), back].concat(), page["previous"].clone());
    }
    assert_eq!(forward, back, "{query}");
    forward.into()
}

#[tokio::test]
async fn time_filters_use_the_cluster_zone_and_survive_setting_time_back() {
    let estate = Estate::new();
    estate.ask(200, "PATCH settings", json!({"zone": "Asia/Tokyo"})).await;
    for is_set_back in [false, true] {
        if is_set_back {
            estate.at(9 * DAY);
            estate.set_back(2 * HOUR);
        }
        for hour in 2..40 {
            estate.at(hour * HOUR);
        }
        let all = estate.get("journal?limit=0").await["records"].take();
        for (query, first, last) in [
            ("from=2026-11-23&to=2026-11-23", "2026-11-22T15", "2026-11-23T15"),
            ("from=2026-11-22T22:00&to=2026-11-22T16:00%2B01:00", "2026-11-22T13", "2026-11-22T15:01"),
            ("to=2026-11-22T12:00Z", "", "2026-11-22T12:01"),
            ("from=2026-11-24T00:00Z&to=", "2026-11-24", "9"),
            ("to=2020-01-01", "", ""),
            ("from=2030-01-01", "", ""),
        ] {
            let mut expected = all.as_array().expect("records").clone();
            expected.retain(|record| (first..last).contains(&record["time"].as_str().expect("a time")));
            assert_eq!(found(&estate, query).await, json!(expected), "{query}");
            expected.retain(|record| record["class"] == "audit");
            assert_eq!(found(&estate, &format!("{query}&audit=true")).await, json!(expected), "{query}");
        }
    }
    for bad in ["from=yesterday", "to=2026-02-30", "from=2026-11-23&to=2026-11-22", "audit=some", "to=2026-11-2%C3%A4"]
    {
        estate.refuses(&format!("journal?{bad}")).await;
    }
}

#[tokio::test]
async fn times_and_audit_records_are_found_behind_more_records_than_a_request_reads() {
    let estate = Estate::new();
    (0..51_000).for_each(|_| estate.at(HOUR));
    estate.at(HOUR + 1_000);
    estate.set_back(HOUR);
    estate.at(2 * HOUR);
    estate.pool("web", 1, "a").await;
    for (query, command) in [
        ("from=2026-11-22T12:00", "create_pool"),
        ("audit=true", "create_pool"),
        ("to=2026-11-22T10:30&before=99999", "install_license"),
    ] {
        let commands = lines(&estate.get(&format!("journal?{query}")).await["records"], &["command"]);
        assert_eq!(commands.last().map(String::as_str), Some(command), "{query}");
    }
}

#[tokio::test]
async fn the_records_of_an_object_include_refusals() {
    let estate = Estate::new();
    let main = hex::encode(license("main", 0).id);
    estate.install(seats("desks", "review", 1, 0));
    estate.pool("web", 10, "a").await;
    estate.pool("webshop", 10, "b").await;
    estate.report("a", 11).await;
    estate.ask(409, "PATCH pools/web", json!({"quota": 5_000})).await;
    estate.ask(409, &format!("DELETE licenses/{main}"), json!({})).await;
    estate.ask(201, "POST sessions", json!({})).await;
    estate.ask(409, "POST sessions", json!({})).await;
    estate.at(DAY);
    for (object, expected) in [
        ("web", &["create_pool done", "report_usage done", "edit_pool refused", "close_day done"][..]),
        ("a", &["create_pool done", "report_usage done"]),
        ("a&audit=true", &["create_pool done"]),
        ("main", &["install_license done", "remove_license refused"]),
        (&main.to_uppercase(), &["install_license done", "remove_license refused"]),
        ("review", &["install_license done", "take_seat done", "take_seat refused"]),
        ("admin", &["init_cluster done", "take_seat done", "take_seat refused"]),
        ("1", &["take_seat done", "expire_seats done"]),
        ("we", &[]),
        ("+a+", &["create_pool done", "report_usage done"]),
    ] {
        assert_eq!(
            lines(&found(&estate, &format!("object={object}")).await, &["command", "outcome"]),
            expected,
            "{object}"
        );
    }
    let denial = &found(&estate, "kind=take_seat&outcome=refused").await[0];
    assert_eq!([&denial["actor"], &denial["origin"]["address"]], ["admin", "127.0.0.1"]);
}

#[tokio::test]
async fn a_brief_page_lacks_only_the_events_of_large_records() {
    let estate = Estate::new();
    let slaves: Vec<String> = (0..400).map(|number| format!("slave-{number}")).collect();
    for slave in &slaves {
        estate.pool(slave, 1, slave).await;
    }
    let report = |slave| json!({"slave": slave, "sequence": 1, "rows": [{"bytes": 2}]});
    estate.ask(200, "POST usage", json!({"reports": slaves.iter().map(report).collect::<Value>()})).await;
    estate.at(DAY);
    for (query, large) in [("outcome=done", 2), ("object=slave-7", 2), ("kind=close_day", 1), ("object=none", 0)] {
        let mut expected = estate.get(&format!("journal?limit=0&{query}")).await;
        let records = expected["records"].as_array_mut().expect("records").iter_mut();
        let events: Vec<Value> = records
            .filter(|record| matches!(record["command"].as_str(), Some("report_usage" | "close_day")))
            .map(|record| {
                record.as_object_mut().expect("a record").remove("about");
                std::mem::replace(&mut record["events"], json!([]))
            })
            .collect();
        assert!(events.len() == large && !events.contains(&json!([])), "{query}");
        assert_eq!(estate.get(&format!("journal?limit=0&{query}&brief=true")).await, expected, "{query}");
    }
}
