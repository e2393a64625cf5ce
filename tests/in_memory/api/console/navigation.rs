//! How the console leads to the next action: its navigation, primary buttons and attention items.

use serde_json::json;

use super::{Answer, Desk, PASSWORD, between, unescape};

/// Returns the targets of the links that can be clicked without opening a menu.
fn visible_links(page: &Answer) -> Vec<String> {
    let parts = page.text.split("</details>").filter_map(|part| part.split("<details").next());
    parts.flat_map(|part| between(part, " href=\"/ui/", "\"")).map(unescape).collect()
}

#[tokio::test]
async fn common_tasks_are_at_most_two_clicks_from_today() {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Soon", "quota": "50GB", "expires": "2026-12-10"})).await;
    let tasks: [&[&str]; 13] = [
        &["pool?name=web"],
        &["do/edit-pool?name=web"],
        &["do/renew-license?"],
        &["licenses", "do/install-license"],
        &["pools", "do/create-pool"],
        &["pool?name=web", "do/move-slaves?name=web"],
        &["pool?name=web", "journal?journal.object=web"],
        &["seats", "do/return-seat?"],
        &["seat-type?name=review", "do/reserve-seats?"],
        &["people", "do/create-user"],
        &["people", "do/create-token"],
        &["user?name=admin", "do/set-password?"],
        &["statement", "export/statement.csv"],
    ];
    for clicks in tasks {
        let mut page = desk.get("/ui/").await;
        for &click in clicks {
            let link = visible_links(&page).into_iter().find(|link| link.starts_with(click));
            let link = link.unwrap_or_else(|| panic!("no link to {click} on {}", page.target));
            page = desk.get(&format!("/ui/{link}")).await;
            page.is(200, "");
        }
    }
}

#[tokio::test]
async fn the_navigation_has_only_groups_with_a_visible_screen() {
    let mut desk = Desk::new().await;
    desk.api("POST", "users", json!({"name": "u", "password": PASSWORD})).await;
    for (user, expected) in [("admin", "Volume Licenses Reports Administration"), ("u", "Administration")] {
        desk.sign_in(user).await;
        let page = desk.get("/ui/").await;
        let groups: Vec<&str> = between(&page.text, "<ul aria-label=\"", "\"").collect();
        assert_eq!(groups.join(" "), expected);
    }
}

#[tokio::test]
async fn a_page_has_one_primary_action_and_a_menu_for_the_rest() {
    let desk = Desk::new().await;
    for (target, primary, other) in [
        ("pool?name=web", "edit-pool?name=web", "do/edit-gate"),
        ("slave?name=web-1", "move-slave?name=web-1", "do/forget-slave"),
        ("user?name=admin", "edit-user?name=admin", "do/delete-user"),
    ] {
        let page = desk.get(&format!("/ui/{target}")).await;
        let buttons: Vec<&str> = between(&page.text, "primary\" href=\"/ui/do/", "\"").collect();
        assert_eq!(buttons, [primary]);
        page.is(200, other);
        assert!(!visible_links(&page).iter().any(|link| link.starts_with(other)), "{target}");
    }
}

#[tokio::test]
async fn rare_actions_are_not_highlighted() {
    let desk = Desk::new().await;
    for (screen, action) in [("journal", "signed-position"), ("seats", "bind-seats")] {
        let page = desk.get(&format!("/ui/{screen}")).await;
        page.is(200, action);
        assert!(!page.text.contains("primary\" href"), "{screen}");
    }
}

#[tokio::test]
async fn every_attention_item_has_an_action_that_the_user_may_take() {
    let mut desk = Desk::new().await;
    desk.api("POST", "users", json!({"name": "u", "password": PASSWORD, "roles": ["viewer"]})).await;
    for (user, may_change) in [("admin", true), ("u", false)] {
        desk.sign_in(user).await;
        let page = desk.get("/ui/messages").await;
        assert!(between(&page.text, "<tr><td", "</tr>").all(|row| row.contains("class=\"button\"")), "{}", page.text);
        for label in [">Raise quota<", ">Release a seat<", ">Edit settings<"] {
            assert_eq!(page.text.contains(label), may_change, "{user}: {label}");
        }
    }
}

#[tokio::test]
async fn a_pool_that_cannot_be_edited_needs_a_license_instead_of_a_quota() {
    let desk = Desk::new().await;
    desk.api("POST", "grants", json!({"grant": "splunk_forwarder"})).await;
    desk.act("activate-group?name=Forwarder", &[]).await;
    // With a larger license in another group, the advice would be to activate that group.
    let larger = desk.read("licenses?search=Acme").await;
    desk.api("DELETE", &format!("licenses/{}", larger["items"][0]["id"].as_str().unwrap()), json!({})).await;
    desk.api("POST", "usage", json!({"slave": "edge", "sequence": 1, "rows": [{"bytes": 1_u64 << 40}]})).await;

    let all = desk.read("attention").await;
    let item = all["items"].as_array().unwrap().iter().find(|item| item["name"] == "auto_generated_pool_forwarder");
    assert_eq!(item.map(|item| &item["remedy"]), Some(&json!("install_license")), "{all}");
}

#[tokio::test]
async fn the_true_up_report_is_under_reports() {
    let page = Desk::new().await.get("/ui/do/true-up").await;
    let reports = between(&page.text, "<ul aria-label=\"Reports\"", "</ul>").next().unwrap();
    assert!(reports.contains("href=\"/ui/do/true-up\" aria-current"), "{reports}");
    page.is(200, "printable page, report.html");
}
