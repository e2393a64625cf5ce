//! Dates, code and links in running text.

use serde_json::json;

use super::{Desk, between, encode, unescape};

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
async fn errors_show_code_without_backticks() {
    let desk = Desk::new().await;
    desk.get("/ui/statement?from=2026-11-22&to=2026-11-01").await.is(400, "later than <code>to</code>");

    let form = desk.get("/ui/do/bind-seats").await;
    for (spare, shown) in [("<b>docs/a.md", "<code>&#60;b&#62;docs/a.md</code>"), ("a`b", "`a`b`")] {
        desk.send(&form, &[("type", "x"), ("source", "x"), ("feature", "x"), ("spare", spare)]).await.is(400, shown);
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
