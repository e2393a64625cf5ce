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
        assert!(!page.text.contains("web-1") && !page.text.contains("`view`"), "{}", page.text);
        for link in between(&page.text, "href=\"/ui/", "\"").filter(|link| !link.starts_with("manual")) {
            let link = unescape(link);
            desk.get(&format!("/ui/{}", link.split('#').next().unwrap_or_default())).await.is(200, "");
        }
    }
    assert!(desk.get("/ui/pool?name=shop").await.text.to_lowercase().contains("over quota"));
    for target in ["/ui/pool?name=web", "/ui/slave?name=web-1", "/ui/do/edit-pool?name=shop"] {
        desk.get(target).await.is(403, "");
    }

    desk.sign_in("admin").await;
    desk.act("edit-pool?name=shop", &[("owner", "")]).await;
    let pool = desk.read("pools/shop").await;
    assert_eq!((pool.get("owner"), &pool["slaves"]), (None, &json!(["shop-*"])));
}
