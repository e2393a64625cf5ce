//! `ETag`, `If-Match` and `If-None-Match`.

use hyper::HeaderMap;
use quartermaster_testkit::world::seats;
use serde_json::{Value, json};

use super::estate::{DAY, Estate};
use super::fixture::{PASSWORD, basic};

/// The status, the `ETag` and the body of the response to a request with one more header.
async fn ask(
    estate: &Estate,
    request: &str,
    (name, value): (&'static str, &str),
    body: &Value,
) -> (u16, Option<String>, Value) {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().expect("a header"));
    headers.insert(name, value.parse().expect("a header"));
    let (response, text) = estate.cluster.ask(method, &format!("/api/v1/{path}"), headers, &body.to_string()).await;
    let headers: HeaderMap = response.headers.into_iter().collect();
    let etag = headers.get("etag").map(|etag| etag.to_str().expect("text").to_owned());
    (response.status.as_u16(), etag, serde_json::from_str(&text).unwrap_or_default())
}

async fn etag(estate: &Estate, path: &str) -> Option<String> {
    ask(estate, &format!("GET {path}"), ("accept", "*/*"), &json!({})).await.1
}

#[tokio::test]
async fn the_second_edit_of_the_same_version_is_refused() {
    let estate = Estate::new();
    estate.install(seats("seats", "review", 5, 0));
    estate.pool("web", 10, "a").await;
    estate.report("a", 1).await;
    estate.ask(201, "POST users", json!({"name": "u", "password": PASSWORD})).await;
    estate.ask(200, "PUT roles/r", json!({"rights": ["view"]})).await;
    estate.ask(200, "PUT user-groups/g", json!({})).await;
    for (request, first, second) in [
        ("PATCH pools/web", json!({"slaves": ["a", "b"]}), json!({"slaves": ["a", "c"]})),
        ("PATCH slaves/a", json!({"label": "one"}), json!({"label": "two"})),
        ("PATCH users/u", json!({"disabled": true}), json!({"roles": ["viewer"]})),
        ("PUT roles/r", json!({"rights": ["take_seats"]}), json!({"rights": ["edit_pools"]})),
        ("PUT user-groups/g", json!({"members": ["u"]}), json!({"roles": ["viewer"]})),
        ("PATCH seats/review", json!({"per_user": 1}), json!({"per_user": 2})),
        ("PATCH settings", json!({"backup_keep": 3}), json!({"retention_days": 9})),
    ] {
        let path = request.split_once(' ').unwrap().1;
        let old = etag(&estate, path).await.expect(path);
        let (status, new, _) = ask(&estate, request, ("if-match", &old), &first).await;
        assert!(status == 200 && new.as_ref().is_some_and(|new| *new != old), "{request}");
        let saved = estate.get(path).await;
        let (status, _, refusal) = ask(&estate, request, ("if-match", &old), &second).await;
        assert_eq!((status, &refusal["error"]["code"]), (412, &json!("changed_meanwhile")), "{request}");
        assert_eq!(estate.get(path).await, saved, "{request}");
        let both = format!("{old}, W/{}", new.unwrap());
        assert_eq!(ask(&estate, request, ("if-match", &both), &second).await.0, 200, "{request}");
    }
}

#[tokio::test]
async fn the_etag_ignores_usage_but_changes_when_a_pool_is_recreated() {
    let estate = Estate::new();
    estate.pool("web", 10, "a").await;
    estate.report("a", 1).await;
    let before = [etag(&estate, "pools/web").await, etag(&estate, "slaves/a").await, etag(&estate, "settings").await];
    estate.report("a", 50).await;
    estate.at(DAY);
    assert_eq!(
        [etag(&estate, "pools/web").await, etag(&estate, "slaves/a").await, etag(&estate, "settings").await],
        before
    );
    let old = ("if-match", before[0].as_deref().unwrap());
    assert_eq!(ask(&estate, "DELETE pools/web", old, &json!({})).await.0, 204);
    assert_eq!(ask(&estate, "DELETE pools/web", old, &json!({})).await.0, 404);
    estate.pool("web", 10, "a").await;
    assert_eq!(ask(&estate, "DELETE pools/web", old, &json!({})).await.0, 412);
}

#[tokio::test]
async fn if_none_match_creates_but_never_replaces() {
    let (estate, rights) = (Estate::new(), json!({"rights": ["view"]}));
    assert_eq!(ask(&estate, "PUT roles/r", ("if-match", "*"), &rights).await.0, 412);
    assert_eq!(ask(&estate, "PUT roles/r", ("if-none-match", "*"), &rights).await.0, 200);
    assert_eq!(ask(&estate, "PUT roles/r", ("if-none-match", "*"), &rights).await.2["error"]["code"], "name_taken");
    for (header, status) in [(("if-match", ""), 400), (("if-match", "abc"), 400), (("if-match", "\"abc\""), 412)] {
        assert_eq!(ask(&estate, "PUT roles/r", header, &rights).await.0, status, "{header:?}");
    }
}
