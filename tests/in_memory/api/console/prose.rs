//! Dates, code and links in running text.

use serde_json::json;

use super::{Desk, PASSWORD, between, encode, signed, unescape};

#[tokio::test]
async fn dates_are_kept_on_one_line() {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Soon", "quota": "50GB", "expires": "2026-12-10"})).await;
    for (target, date) in [("/ui/statement", "2026-11-01"), ("/ui/licenses", "2026-12-1")] {
        let body = desk.get(target).await.body;
        assert!(body.contains(&format!("<span class=\"date\">{date}")), "{body}");
    }
}

#[tokio::test]
async fn hints_and_refusals_show_code_without_backticks() {
    let mut desk = Desk::new().await;
    let form = desk.get("/ui/do/install-license").await;
    let damaged = signed(json!({"quota": "1GB"})).replace("-----END", "");
    desk.send(&form, &[("text", &damaged)]).await.is(400, "<code>quartermaster license sign</code>");
    desk.send(&form, &[("text", "{}")]).await.is(400, "<a href=\"/ui/manual/guides/licenses.md\">the manual</a>");

    desk.api("POST", "users", json!({"name": "u", "password": PASSWORD, "roles": ["viewer"]})).await;
    desk.sign_in("u").await;
    desk.get("/ui/do/create-pool").await.is(403, "<code>edit_pools</code>");
}

#[tokio::test]
async fn labels_and_input_stay_text_in_warnings_and_errors() {
    let desk = Desk::new().await;
    let label = "see docs/concepts.md, `x`, or run quartermaster status";

    desk.install(json!({"label": label, "seats": [{"type": "cad", "count": 1}], "expires": "2026-12-10"})).await;
    let id = desk.read("licenses?search=concepts").await["items"][0]["id"].as_str().unwrap().to_owned();
    let renewal = signed(json!({"seats": [{"type": "cad", "count": 1}], "expires": "2027-12-10"}));
    let preview = desk.send(&desk.get("/ui/do/install-license").await, &[("text", &renewal)]).await;
    assert!(unescape(preview.section("Consequences")).contains(label), "{}", preview.text);
    assert!(unescape(desk.get("/ui/").await.section("Needs attention")).contains(label));

    let renew = desk.get(&format!("/ui/do/renew-license?name={id}")).await;
    let refused = desk.send(&renew, &[("text", &signed(json!({"quota": "1GB"})))]).await;
    let bind = desk.get("/ui/do/bind-seats").await;
    let invalid = desk.send(&bind, &[("type", "x"), ("source", "x"), ("feature", "x"), ("spare", label)]).await;
    for page in [refused, invalid] {
        let error = between(&page.text, "<strong role=\"alert\">", "</strong>").last().unwrap();
        assert!(!error.contains('<') && unescape(error).contains(label), "{error}");
    }
}

#[tokio::test]
async fn user_text_that_looks_like_markup_stays_text() {
    let desk = Desk::new().await;
    for text in ["`<b>`", "a ` b", "see docs/concepts.md", "run quartermaster status", "2026-11-2é"] {
        let page = desk.get(&format!("/ui/pool?name={}", encode(text))).await;
        let error = between(&page.text, "<strong role=\"alert\">", "</strong>").next().unwrap();
        assert!(!error.contains('<') && unescape(error).contains(text), "{error}");

        desk.api("PATCH", "pools/web", json!({"description": text})).await;
        let page = desk.get("/ui/pool?name=web").await;
        assert_eq!(between(&page.text, "class=\"lead\"><bdi>", "<").next().map(unescape).unwrap(), text);
    }
}
