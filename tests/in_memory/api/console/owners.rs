//! Tests the pool forms with patterns and owners, and the console as the owner of a pool sees it.

use serde_json::json;

use super::{Desk, PASSWORD, between, unescape};

#[tokio::test]
async fn an_owner_sees_their_pool_and_every_link_works() {
    let mut desk = Desk::new().await;
    desk.api("POST", "users", json!({"name": "ann", "password": PASSWORD})).await;
    desk.api("PUT", "user-groups/team", json!({"roles": [], "members": ["ann"]})).await;
    let form = desk.get("/ui/do/create-pool").await;
    let typed = [("name", "shop"), ("quota", "1KB"), ("slaves", "shop-*"), ("owner", "team")];
    desk.send(&form, &typed).await.is(303, "");
    desk.api("POST", "usage", json!({"slave": "shop-1", "sequence": 1, "rows": [{"bytes": 2_048}]})).await;

    desk.sign_in("ann").await;
    for (target, text) in
        [("/ui/", "shop-1"), ("/ui/pool?name=shop", "owned by team"), ("/ui/slave?name=shop-1", "2 KB")]
    {
        let page = desk.get(target).await;
        page.is(200, text);
        assert!(!page.text.contains("web-1") && !page.text.contains("<code>view</code>"), "{}", page.text);
        for link in between(&page.text, "href=\"/ui/", "\"").filter(|link| !link.starts_with("manual")) {
            let link = unescape(link);
            desk.get(&format!("/ui/{}", link.split('#').next().unwrap_or_default())).await.is(200, "");
        }
    }
    assert!(desk.get("/ui/pool?name=shop").await.text.to_lowercase().contains("over quota"));
    // The other pool has used 3 GB, so this one has a quarter of the volume.
    desk.api("POST", "usage", json!({"slave": "shop-1", "sequence": 2, "rows": [{"bytes": (1 << 30) - 2_048}]})).await;
    desk.get("/ui/statement?cost=100").await.is(200, "25.00</bdi><small><bdi>Your pools&#39; share of 100.00");
    for target in ["/ui/pool?name=web", "/ui/slave?name=web-1", "/ui/do/edit-pool?name=shop"] {
        desk.get(target).await.is(403, "");
    }

    desk.sign_in("admin").await;
    desk.act("edit-pool?name=shop", &[("owner", "")]).await;
    let pool = desk.read("pools/shop").await;
    assert_eq!((pool.get("owner"), &pool["slaves"]), (None, &json!(["shop-*"])));
}

#[tokio::test]
async fn a_closed_gate_is_shown_and_can_be_opened() {
    let desk = Desk::new().await;
    desk.api("POST", "pools", json!({"name": "shop", "stack": "enterprise", "quota": 9, "slaves": ["shop@*"]})).await;
    let gate = json!({"pool": "shop", "slave": "shop@a", "state": "closed", "until": "2026-11-23T00:00:00Z"});
    desk.api("POST", "agents", json!({"host": "a", "id": "A", "gates": [gate]})).await;
    for target in ["/ui/", "/ui/pools", "/ui/pool?name=shop"] {
        desk.get(target).await.is(200, "Gate: closed until 2026-11-23 00:00");
    }

    for (action, typed) in [("open-gate", ("until", "2026-11-22 18:00")), ("edit-gate", ("warn_only", "true"))] {
        let form = desk.get(&format!("/ui/do/{action}?name=shop")).await;
        assert!(!form.text.contains("version 0.4"), "{}", form.text);
        desk.send(&form, &[typed]).await.is(303, "");
    }
    desk.api("POST", "agents", json!({"host": "a", "id": "A"})).await;
    desk.get("/ui/pool?name=shop").await.is(200, "Gate: open until 2026-11-22 18:00");

    desk.send(&desk.get("/ui/do/cancel-opening?name=shop").await, &[]).await.is(303, "");
    desk.get("/ui/pool?name=shop").await.is(200, "Gate: warn only");
}
