//! Query parameters with a fixed set of values, and the hints of errors in a body.

use hyper::HeaderMap;
use quartermaster_api::native::routes::ROUTES;
use quartermaster_api::router::ParameterType;
use quartermaster_types::api::WARNING_HEADER;
use serde_json::{Value, json};

use super::estate::Estate;
use super::fixture::{PASSWORD, basic};

/// The names of the filters that have a fixed set of values, on any route.
const ENUMERATED: [&str; 5] = ["category", "kind", "outcome", "severity", "state"];

struct Answer {
    status: u16,
    body: Value,
    warning: Option<String>,
}

async fn get(estate: &Estate, target: &str) -> Answer {
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().expect("a header"));
    let (response, text) = estate.cluster.ask("GET", target, headers, "").await;

    let warning = response.headers.iter().find(|(name, _)| name == WARNING_HEADER);
    Answer {
        status: response.status.as_u16(),
        body: serde_json::from_str(&text).unwrap_or_default(),
        warning: warning.map(|(_, value)| value.to_str().expect("text").to_owned()),
    }
}

#[tokio::test]
async fn every_enumerated_filter_ignores_case_and_warns_about_unknown_values() {
    let estate = Estate::new();
    estate.report("web-1", 2_000).await;

    for route in ROUTES {
        for parameter in route.query.iter().filter(|parameter| ENUMERATED.contains(&parameter.name)) {
            let target = format!("{}?{}", route.path, parameter.name);
            let ParameterType::Filter(values) = parameter.kind else { panic!("{target} needs `enum_filter`") };

            for value in values() {
                let lower = get(&estate, &format!("{target}={}", value.to_lowercase())).await;
                let upper = get(&estate, &format!("{target}={}", value.to_uppercase())).await;
                assert_eq!((upper.status, upper.warning, lower.warning), (200, None, None), "{target}={value}");
                assert_eq!(upper.body, lower.body, "{target}={value}");
            }

            let unknown = get(&estate, &format!("{target}=no%0Asuch")).await;
            let items = unknown.body.get("items").or_else(|| unknown.body.get("records"));
            assert_eq!((unknown.status, items), (200, Some(&json!([]))), "{target}");
            assert!(unknown.warning.is_some_and(|warning| warning.ends_with(&values().join(", "))), "{target}");
        }
    }

    assert_eq!(estate.get("slaves?state=Active").await["items"][0]["slave"], "web-1");
    assert_eq!(estate.get("licenses?state=Valid").await["items"][0]["state"], "valid");
    assert_eq!(estate.get("messages?severity=info").await["items"][0]["severity"], "INFO");
}

#[tokio::test]
async fn other_choices_ignore_case_but_reject_unknown_values() {
    let estate = Estate::new();
    assert_eq!(estate.get("usage/top?by=Slave").await, estate.get("usage/top?by=slave").await);
    estate.refuses("usage/top?by=slaves").await;
}

#[tokio::test]
async fn only_a_body_that_cannot_be_parsed_leads_to_the_schema() {
    let estate = Estate::new();
    for (body, is_malformed) in [(json!({"zone": "Europe/Berln"}), false), (json!({"zones": "UTC"}), true)] {
        let error = estate.ask(400, "PATCH settings", body).await["error"].take();
        assert_eq!(error["code"], "bad_body");
        assert_eq!(error["hint"].as_str().unwrap().contains("schema"), is_malformed, "{error}");
    }
}
