//! The console's pages and exports.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Answer, Desk, OURS, PASSWORD, between, encode, unescape};

/// Every page that links lead to from this one, except for the manual and pages of another moment.
async fn crawl(desk: &Desk, first: &str) -> BTreeMap<String, Answer> {
    let moment = |target: &str| between(target, "at=", "&").next().map(str::to_owned);
    let (mut pages, mut open) = (BTreeMap::new(), vec![first.to_owned()]);
    while let Some(target) = open.pop() {
        let is_console = target.starts_with("/ui/") && !target.starts_with("/ui/manual/");
        if is_console && moment(&target) == moment(first) && !pages.contains_key(&target) {
            let page = desk.get(&target).await;
            // Combining every period with every sort order would multiply the number of pages.
            if !target.contains("period=") {
                open.extend(
                    between(&page.text, " href=\"", "\"").map(|link| unescape(link.trim_end_matches("#period"))),
                );
            }
            pages.insert(target, page);
        }
    }
    pages
}

#[tokio::test]
async fn every_link_works_and_names_are_escaped() {
    let desk = Desk::new().await;
    for name in ["\"'><script>", "=1+1", "\u{202e}שלום", "a&b=c?#%41+"] {
        desk.install(json!({"label": name, "owner": name, "quota": 1})).await;
        let pool = [
            ("name", name),
            ("quota", "1B"),
            ("slaves", name),
            ("description", "</textarea><script>"),
            ("_reason", name),
        ];
        desk.act("create-pool", &pool).await;
        desk.api("POST", "usage", json!({"slave": name, "sequence": 1, "rows": [{"bytes": 5, "host": name}]})).await;
        desk.act("create-role", &[("name", name)]).await;
        // New user names cannot contain invisible characters.
        let user = name.trim_start_matches('\u{202e}');
        desk.act("create-user", &[("name", user), ("password", PASSWORD), ("_repeated", PASSWORD)]).await;
        desk.api("POST", "sessions", json!({"type": "review", "client": name, "queue": true})).await;
        desk.api("POST", "sessions", json!({"type": name})).await;
    }
    let pages = crawl(&desk, "/ui/").await;
    assert!(pages.len() > 150, "{}", pages.len());
    for (target, page) in &pages {
        page.is(200, "");
        assert!(page.headers["content-security-policy"].to_str().unwrap().starts_with("default-src 'none'"));
        if target.contains("/export/") {
            assert!(page.headers["content-disposition"].to_str().unwrap().starts_with("attachment"));
            assert!(
                target.contains(".jsonl") || !(page.text.contains(",\"=") || page.text.contains("\n\"=")),
                "{target}"
            );
        } else if !target.contains("/assets/") {
            assert!(!page.text.contains("<script>") && !page.text.contains(" style="), "{target}");
            assert!(target.contains("/do/") || !page.text.contains("<p class=\"notice bad"), "{target}\n{}", page.text);
            assert!(
                target.contains("/do/") || between(&page.text, ">", "<").all(|text| !text.contains('\u{202e}')),
                "{target}"
            );
            assert_eq!(page.headers["cache-control"], "no-store");
        }
    }
    pages["/ui/pools"].is(200, "&#34;&#39;&#62;&#60;script&#62;");
    pages["/ui/export/slaves.csv"].is(200, "\"'=1+1\"");
}

#[tokio::test]
async fn odd_parameters_break_no_page() {
    let desk = Desk::new().await;
    let places = "?at pool?name license?name record?name seat-type?name user?name pools?search slaves?name pools?pools.after \
                  usage?from usage?to usage?by usage?period journal?journal.from journal?journal.after journal?journal.kind ?done \
                  do/set-policy?name do/revoke-token?name do/remove-node?name export/usage.csv?to export/journal.csv?from";
    let long = "é".repeat(4_000);
    for place in places.split(' ') {
        for value in [
            "",
            "\"><script>",
            "..",
            "\r\n\0",
            "0",
            "digest",
            "18446744073709551615",
            "9999-12-31",
            "1970-01-01",
            &long,
        ] {
            let page = desk.get(&format!("/ui/{place}={}", encode(value))).await;
            assert!(page.status < 500 && !page.text.contains("<script>"), "{place}={value}: {}", page.text);
        }
    }
}

#[tokio::test]
async fn problems_are_listed_once_and_a_summary_links_to_the_rest() {
    let desk = Desk::new().await;
    // No message exists for a seat type that is fully used, or for a missing backup.
    for target in ["/ui/", "/ui/messages"] {
        let page = desk.get(target).await;
        let main = page.text.split_once("<main").expect("has a main element").1;
        assert!(main.contains("No seat of review is available") && main.contains("No backup"), "{main}");
        assert_eq!(main.matches("Pool web is over its quota").count(), 1, "{main}");
    }

    for name in ["a", "b", "c"] {
        desk.api("POST", "pools", json!({"name": name, "stack": "enterprise", "quota": 1, "slaves": [name]})).await;
        desk.api("POST", "usage", json!({"slave": name, "sequence": 1, "rows": [{"bytes": 2}]})).await;
    }
    let rest = "/ui/messages?category=pool_over_quota";
    // These pools are far over their quotas, so the summary is urgent, and has its own row.
    desk.get("/ui/").await.is(200, rest);
    desk.get("/ui/messages").await.is(200, rest);
    desk.get(rest).await.is(200, "Pool web is over its quota");

    desk.api("PATCH", "pools/c", json!({"quota": 2})).await;
    desk.api("POST", "usage", json!({"slave": "c", "sequence": 2, "rows": [{"bytes": 1}]})).await;
    desk.get("/ui/").await.is(200, "href=\"/ui/messages\">Show 1 more item<");
}

#[tokio::test]
async fn a_license_page_labels_the_series_id() {
    let desk = Desk::new().await;
    let licenses = desk.read("licenses?search=Acme").await;
    let page = desk.get(&format!("/ui/license?name={}", licenses["items"][0]["id"].as_str().expect("an id"))).await;
    page.is(200, ">Series id<");
    assert!(!page.text.contains(">Issue</bdi></dt>"), "{}", page.text);
}

#[tokio::test]
async fn times_in_error_messages_are_in_the_clusters_zone() {
    let desk = Desk::new().await;
    desk.api("PATCH", "settings", json!({"zone": "Asia/Tokyo"})).await;
    // Tokyo is nine hours ahead of UTC, where it is 10:00.
    desk.get("/ui/?at=2030-01-01T00:00:00Z")
        .await
        .is(400, "2030-01-01 09:00 is in the future; cluster time is 2026-11-22 19:00");
}

#[tokio::test]
async fn rights_are_those_of_the_api() {
    let mut desk = Desk::new().await;
    desk.api("POST", "users", json!({"name": "u", "password": PASSWORD, "roles": ["viewer"]})).await;
    desk.sign_in("u").await;
    for (target, page) in crawl(&desk, "/ui/").await {
        if target.starts_with("/ui/journal") { page.is(403, "read_journal") } else { page.is(200, "") }
    }
    desk.ask("POST", "/ui/do/delete-pool?name=web", OURS, "_confirmed=web").await.is(403, "edit_pools");
    desk.get("/ui/export/users.csv").await.is(403, "manage_users");
    desk.cookie.clear();
    desk.get("/ui/export/pools.csv").await.is(401, "Sign in");
}

#[tokio::test]
async fn every_screen_has_a_read_only_historical_view() {
    let desk = Desk::new().await;
    let then = desk.read("cluster").await["applied_seq"].clone();
    desk.act("delete-pool?name=web", &[("_confirmed", "web")]).await;
    let pages = crawl(&desk, &format!("/ui/?at={then}")).await;
    for (target, page) in &pages {
        page.is(200, if target.contains("/export/") { "" } else { "This is a historical view" });
        assert!(!page.text.contains("/ui/do/") && !page.text.contains("Delete pool"), "{target}");
    }
    pages[&format!("/ui/pool?at={then}&name=web")].is(200, "3 GB of 1 GB <span class=\"share\">300%");
    desk.ask("POST", &format!("/ui/do/delete-pool?name=web&at={then}"), OURS, "_confirmed=web")
        .await
        .is(400, "historical view");
}

#[tokio::test]
async fn an_export_has_all_rows_and_all_columns() {
    let desk = Desk::new().await;
    for half in 0..2 {
        let report = |nth| json!({"slave": format!("many-{half}-{nth}"), "sequence": 1, "rows": [{"bytes": 1}]});
        desk.api("POST", "usage", json!({"reports": (0..600).map(report).collect::<Vec<_>>()})).await;
    }
    let page = desk.get("/ui/pools?search=MANY").await;
    assert_eq!(page.text.matches("/ui/slave?").count(), 50);
    page.is(200, "/ui/export/slaves.csv?search=MANY");
    assert_eq!(desk.get("/ui/export/slaves.csv?search=MANY").await.text.lines().count(), 1 + 1_200);
    assert_eq!(desk.get("/ui/export/usage.csv?by=slave").await.text.lines().count(), 1 + 1_201);
    let records = desk.get("/ui/export/journal.jsonl").await.text.lines().count();
    assert_eq!(desk.read("cluster").await["applied_seq"], records);
    desk.act("create-user-group", &[("name", "g")]).await;
    for list in
        "licenses keys pools slaves messages seats sessions users user-groups roles tokens journal usage".split(' ')
    {
        let csv = desk.get(&format!("/ui/export/{list}.csv")).await.text;
        let lines = desk.get(&format!("/ui/export/{list}.jsonl")).await.text;
        let row: Value = serde_json::from_str(lines.lines().last().unwrap()).unwrap();
        for name in row.as_object().unwrap().keys() {
            assert!(csv.lines().next().unwrap().contains(&format!("\"{name}\"")), "{list} lacks {name}");
        }
    }
}

#[tokio::test]
async fn today_shows_the_five_fullest_sources_instead_of_the_first_steps() {
    let desk = Desk::empty().await;
    let html = desk.get("/ui/").await.text;
    assert!(html.contains("license issue --from") && !html.contains("Fullest sources"), "{html}");

    for used in 1..=6 {
        let meter = json!({"name": "<i>nodes", "unit": "nodes", "daily": false, "limit": 10, "used": used});
        let reading = json!({"kind": "elastic", "licenses": [], "meters": [meter]}).to_string();
        let path = format!("/api/v1/sources/es-{used}/readings");
        assert_eq!(desk.cluster.ask_as("admin", "POST", &path, &reading).await.0, 204);
    }

    let html = desk.get("/ui/").await.text;
    let (_, table) = html.split_once("Fullest sources").expect("a section");
    assert_eq!(Vec::from_iter(between(table, ">es-", "<")), ["6", "5", "4", "3", "2"]);
    assert!(table.contains("6 of 10") && !html.contains("First steps") && !html.contains("<i>"), "{html}");
}

#[tokio::test]
async fn a_source_page_shows_the_verdict_as_text() {
    let desk = Desk::new().await;
    let report = r#"{"kind": "splunk",
        "licenses": [{"id": "a", "label": "Logs", "kind": "gold", "meter": "m", "amount": 5, "unit": "nodes"}],
        "meters": [{"name": "m", "unit": "nodes", "daily": false, "limit": 5, "used": 4}],
        "verdict": {"violation": true, "warnings": [{"meter": "m", "count": 5, "limit": 5, "window_days": 30}],
            "messages": [{"severity": "ERROR", "text": "<i>Search is off"}], "estimated": ["m"]}}"#;
    assert_eq!(desk.cluster.ask_as("admin", "POST", "/api/v1/sources/lm/readings", report).await.0, 204);
    for (page, more) in [("sources", "m (estimate)"), ("source?name=lm", "Search is off")] {
        let html = desk.get(&format!("/ui/{page}")).await.text;
        let parts = ["violation", "5 of 5 warnings in 30 days", more];
        assert!(parts.iter().all(|part| html.contains(part)) && !html.contains("<i>"), "{html}");
    }
}

#[tokio::test]
async fn a_source_page_shows_licenses_usage_and_history() {
    let desk = Desk::new().await;
    let license = r#"{"id": "a", "label": "<i>Logs", "kind": "gold", "meter": "nodes", "amount": 5, "unit": "nodes"}"#;
    let meter = r#"{"name": "nodes", "unit": "nodes", "daily": false, "limit": 5, "used": 4}"#;
    let report = format!(r#"{{"kind": "elastic", "licenses": [{license}], "meters": [{meter}]}}"#);
    assert_eq!(desk.cluster.ask_as("admin", "POST", "/api/v1/sources/es/readings", &report).await.0, 204);
    for (page, words) in [("sources", "4 of 5"), ("source?name=es", "Daily peak")] {
        let html = desk.get(&format!("/ui/{page}")).await.text;
        assert!(html.contains(words) && html.contains("Logs") && !html.contains("<i>"), "{html}");
    }
    for (list, row) in [("sources", "es,elastic,ok,"), ("source-licenses", ",5,nodes,4,5")] {
        let file = desk.get(&format!("/ui/export/{list}.csv")).await.text;
        assert!(file.replace('"', "").contains(row), "{file}");
    }
}

#[tokio::test]
async fn a_features_page_shows_its_holders() {
    let desk = Desk::new().await;
    let report = r#"{"kind": "rlm", "licenses": [], "holders": {"interval_ms": 30000, "hosts": {}},
        "survey": {"holders": {"a": [{"state": "checked_out", "name": "<i>desk", "seats": 4}]}},
        "meters": [{"name": "a", "unit": "seats", "daily": false, "limit": 5, "used": 4}]}"#;
    assert_eq!(desk.cluster.ask_as("admin", "POST", "/api/v1/sources/eda/readings", report).await.0, 204);
    for (page, words) in [
        ("sources", "/ui/feature?"),
        ("feature?source=eda&name=a", "desk"),
        ("do/bind-seats?source=eda", r#"value="eda""#),
    ] {
        let html = desk.get(&format!("/ui/{page}")).await.text;
        assert!(html.contains(words) && !html.contains("<i>"), "{html}");
    }
    for (list, row) in [("source-features", "eda,a,5,4,0,0,"), ("source-holders", "eda,a,<i>desk,,4,checked_out")] {
        let file = desk.get(&format!("/ui/export/{list}.csv?source=eda&feature=a")).await.text;
        assert!(file.replace('"', "").contains(row), "{file}");
    }
}

#[tokio::test]
async fn the_export_of_licenses_has_what_they_grant() {
    let file = Desk::new().await.get("/ui/export/licenses.csv").await.text.replace('"', "");
    assert!(
        file.lines().next().unwrap().ends_with(",quota_bytes,seats,unused,amount,unit,grants,accepted_by,stack,name"),
        "{file}"
    );
    assert!(file.contains(",107374182400,bytes,100 GB a day to stack enterprise, 1 seat of review"), "{file}");
}
