//! What a preview collapses, and what it never does.

use serde_json::{Value, json};

use super::{Answer, Desk, Pairs, signed};

const NOT_SAVED: &str = "Nothing is saved until you confirm this preview.";

impl Desk {
    async fn submit(&self, action: &str, typed: Pairs<'_>) -> Answer {
        self.send(&self.get(&format!("/ui/do/{action}")).await, typed).await
    }

    async fn preview(&self, action: &str, claims: Value) -> Answer {
        self.send(&self.get(&format!("/ui/do/{action}")).await, &[("text", &signed(claims))]).await
    }
}

impl Answer {
    /// Checks that the page shows some texts at once, and has others only in collapsed parts.
    #[track_caller]
    fn divides(&self, shown: &[&str], collapsed: &[&str]) {
        let main = self.text.split_once("<main").expect("a page").1;
        let parts = main.split("<details").map(|part| part.split_once("</details>").map_or(part, |(_, rest)| rest));
        let visible: String = parts.collect();
        for text in shown {
            assert!(visible.contains(text), "{text} is not visible in {visible}");
        }
        for text in collapsed {
            assert!(main.contains(text) && !visible.contains(text), "{text} is not collapsed in {main}");
        }
    }
}

#[tokio::test]
async fn a_first_license_shows_no_details_and_no_replay() {
    let desk = Desk::empty().await;
    let form = desk.get("/ui/do/issue-license").await;
    let preview = desk.send(&form, &[("quota", "500GB"), ("seats", "sim=4")]).await;
    preview.divides(&["500 GB a day", "4 seats of sim"], &["Window days", "name=\"quota\""]);
    assert!(!preview.text.contains("had been in effect"), "{}", preview.text);
}

#[tokio::test]
async fn a_total_that_grows_stays_visible() {
    let preview = Desk::new().await.preview("install-license", json!({"quota": "50GB"})).await;
    preview.divides(&[">100 GB<", ">150 GB<", "web on 1 day"], &["auto_generated_pool", "type=\"file\""]);
}

#[tokio::test]
async fn drops_and_their_replay_stay_visible() {
    let desk = Desk::new().await;
    let id = desk.read("licenses?search=Acme").await["items"][0]["id"].as_str().unwrap().to_owned();
    let replace = format!("replace-license?name={id}");
    let seat = json!([{"type": "review", "count": 1}]);

    let smaller = desk.preview(&replace, json!({"quota": "2GB", "seats": seat})).await;
    smaller.divides(&[">100 GB<", ">2 GB<", "auto_generated_pool", "Over quota"], &[]);
    let enough = desk.preview(&replace, json!({"quota": "50GB", "seats": seat})).await;
    enough.divides(&[">100 GB<", ">50 GB<", "web on 1 day"], &["on 0 days"]);
    let without_seats = desk.preview(&replace, json!({"quota": "100GB"})).await;
    without_seats.divides(&[">review<", "would have been refused"], &[]);
    let stricter = desk.preview(&replace, json!({"quota": "100GB", "seats": seat, "max_violations": 2})).await;
    stricter.divides(&["Max violations"], &[]);
}

#[tokio::test]
async fn an_equal_renewal_that_starts_on_time_has_only_details() {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Soon", "quota": "50GB", "expires": "2026-12-10"})).await;
    let id = desk.read("licenses?search=Soon").await["items"][0]["id"].as_str().unwrap().to_owned();
    let preview =
        desk.preview(&format!("renew-license?name={id}"), json!({"quota": "50GB", "starts": "2026-12-11"})).await;
    preview.divides(&["50 GB a day"], &[">Expired<", ">Before<"]);
    assert!(!preview.text.contains("had been in effect"), "{}", preview.text);
}

#[tokio::test]
async fn a_file_that_is_already_installed_says_that_nothing_changes() {
    let desk = Desk::new().await;
    let file = signed(json!({"quota": "5GB"}));
    desk.act("install-license", &[("text", &file)]).await;
    desk.send(&desk.get("/ui/do/install-license").await, &[("text", &file)]).await.divides(&["would change"], &[]);
}

#[tokio::test]
async fn the_input_stays_open_if_there_is_nothing_to_install() {
    let desk = Desk::empty().await;
    desk.act("issue-license", &[("quota", "5GB")]).await;
    let form = desk.get("/ui/do/issue-license").await;
    desk.send(&form, &[("quota", "5GB")]).await.divides(&["nothing to install", "name=\"quota\""], &[]);
    desk.send(&form, &[("quota", "5")]).await.divides(&["unit is missing", "name=\"quota\""], &[]);
}

#[tokio::test]
async fn a_preview_says_that_nothing_is_saved_and_collapses_its_input() {
    let desk = Desk::new().await;
    desk.api("PUT", "user-groups/g", json!({})).await;
    let forms: [(&str, Pairs, &str); 5] = [
        ("edit-pool?name=web", &[("slaves", "web-1\nweb-2\nweb-3")], "No reports have been received from web-3"),
        ("edit-settings", &[("backup_keep", "1")], "Excess backups are deleted"),
        ("edit-user-group?name=g", &[("members", "admin")], "added admin"),
        ("cancel-waiting?name=review", &[("user", "admin")], "to admin"),
        ("reserve-seats?name=review", &[("for", "user:amdin"), ("seats", "1")], "User amdin does not exist"),
    ];
    for (action, typed, shown) in forms {
        assert!(!desk.get(&format!("/ui/do/{action}")).await.text.contains(NOT_SAVED), "{action}");
        let input = format!("name=\"{}\"", typed[0].0);
        desk.submit(action, typed).await.divides(&[NOT_SAVED, shown, "class=\"beside\""], &[&input]);
    }
}

#[tokio::test]
async fn a_new_quota_is_shown_once() {
    let desk = Desk::new().await;
    let raised = desk.submit("edit-pool?name=web", &[("quota", "6GB")]).await;
    raised.divides(&["from 1 GB to 6 GB", ">99 GB<", ">94 GB<", "on 0 days"], &["Would be"]);
    assert!(!raised.text.contains(">6 GB<"), "{}", raised.text);

    let lowered = desk.submit("edit-pool?name=web", &[("quota", "512MB")]).await;
    lowered.divides(&["from 1 GB to 512 MB", "Would be", "Over quota"], &[]);
    assert!(!lowered.text.contains(">512 MB<"), "{}", lowered.text);

    // The form does not say how much MAX is.
    let limited = desk.submit("edit-pool?name=auto_generated_pool_enterprise", &[("quota", "50GB")]).await;
    limited.divides(&["from MAX to 50 GB", ">99 GB<"], &[]);
}

#[tokio::test]
async fn a_form_that_is_confirmed_by_name_keeps_its_effect_and_its_fields() {
    let desk = Desk::new().await;
    let delete = desk.get("/ui/do/delete-pool?name=web").await;
    delete.divides(&[NOT_SAVED, "move to the next pool", ">1 GB<", "name=\"_confirmed\"", "class=\"beside\""], &[]);
    desk.get("/ui/do/release-seat?name=1").await.divides(&[NOT_SAVED, "name=\"even_borrowed\""], &[]);

    let attach = desk.get("/ui/do/attach-identity?name=admin").await;
    attach.divides(&["name=\"provider\""], &[]);
    assert!(!attach.text.contains("this field is required"), "{}", attach.text);
}

#[tokio::test]
async fn the_input_stays_open_after_an_error_a_conflict_or_no_change() {
    let desk = Desk::new().await;
    let edit = "edit-pool?name=web";
    let input = "name=\"quota\"";
    desk.submit(edit, &[]).await.divides(&["You have not changed anything", input], &[]);
    desk.submit(edit, &[("quota", "1TB")]).await.divides(&["notice bad", input], &[]);

    let preview = desk.submit(edit, &[("quota", "2GB")]).await;
    desk.api("PATCH", "pools/web", json!({"description": "theirs"})).await;
    let conflict = desk.send(&preview, &[]).await;
    conflict.divides(&[NOT_SAVED, "changed this while you were editing", "from 1 GB to 2 GB", input], &[]);
    assert!(!conflict.text.contains("This is a new preview"), "{}", conflict.text);
}

#[tokio::test]
async fn saving_a_changed_input_says_that_the_preview_is_new() {
    let desk = Desk::new().await;
    let first = desk.submit("edit-pool?name=web", &[("quota", "2GB")]).await;
    assert!(!first.text.contains("This is a new preview"), "{}", first.text);
    desk.send(&first, &[("quota", "5GB")]).await.divides(&["This is a new preview", "from 1 GB to 5 GB"], &[]);
}

#[tokio::test]
async fn quotas_are_shown_in_one_unit_but_entered_and_exported_exactly() {
    let desk = Desk::new().await;
    desk.install(json!({"quota": "36GB"})).await;
    let preview = desk.preview("install-license", json!({"quota": "1400GB"})).await;
    preview.divides(&[">1.37 TB (1400 GB) a day", ">136 GB<", ">1.5 TB<"], &[]);
    desk.send(&preview, &[]).await.is(303, "");

    desk.act("edit-pool?name=web", &[("quota", "1100GB")]).await;
    assert_eq!(desk.get("/ui/do/edit-pool?name=web").await.form()["quota"], "1100 GB");
    desk.get("/ui/export/pools.csv").await.is(200, &(1_100_u64 << 30).to_string());
}

#[tokio::test]
async fn a_warning_rounds_the_volume_in_use_up() {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Rest", "quota": "3GB"})).await;
    desk.api("POST", "usage", json!({"slave": "web-1", "sequence": 2, "rows": [{"bytes": 1}]})).await;
    let id = desk.read("licenses?search=Acme").await["items"][0]["id"].as_str().unwrap().to_owned();
    let warning = "drops from 103 GB to 3 GB, below the 3.01 GB in use.";

    let preview = desk.get(&format!("/ui/do/remove-license?name={id}")).await;
    preview.divides(&[warning, "from 1 to 0, below the 1 in use."], &[]);
    let done = desk.send(&preview, &[("_confirmed", "Acme")]).await;
    desk.get(done.headers["location"].to_str().unwrap()).await.is(200, warning);
}

#[tokio::test]
async fn a_long_replay_shows_every_warning_but_only_some_days() {
    let desk = Desk::new().await;
    for pool in ["a", "b", "c"] {
        desk.api("POST", "pools", json!({"name": pool, "stack": "enterprise", "quota": "9GB", "slaves": [pool]})).await;
        desk.api("POST", "usage", json!({"slave": pool, "sequence": 1, "rows": [{"bytes": 5_u64 << 30}]})).await;
    }
    let id = desk.read("licenses?search=Acme").await["items"][0]["id"].as_str().unwrap().to_owned();
    let claims = json!({"quota": "2GB", "seats": [{"type": "review", "count": 1}]});
    let preview = desk.preview(&format!("replace-license?name={id}"), claims).await;

    for name in ["pool a", "pool b", "pool c", "stack enterprise"] {
        preview.divides(&[&format!("The {name} would have been over its quota")], &[]);
    }
    let (shown, all) = preview.text.split_once("All days that").expect("a collapsed table");
    assert_eq!([shown, all].map(|part| part.matches("data-label=\"Would be\"").count()), [3, 4]);
}

#[tokio::test]
async fn a_quota_is_compared_with_all_that_the_pool_has_counted_today() {
    let desk = Desk::new().await;
    desk.api("POST", "usage", json!({"slave": "web-2", "sequence": 1, "rows": [{"bytes": 1 << 30}]})).await;
    desk.act("move-slave?name=web-2", &[("name", "auto_generated_pool_enterprise")]).await;
    desk.submit("edit-pool?name=web", &[("quota", "3.5GB")]).await.divides(&["4 GB of 3.5 GB", "Over quota"], &[]);
}

#[tokio::test]
async fn disabling_an_account_shows_who_is_locked_out() {
    let desk = Desk::new().await;
    for (name, role) in [("ann", "viewer"), ("root", "admin")] {
        desk.api("POST", "users", json!({"name": name, "password": super::PASSWORD, "roles": [role]})).await;
    }
    desk.api("POST", "tokens", json!({"user": "ann"})).await;

    desk.submit("edit-user?name=admin", &[("disabled", "true")]).await.is(200, "This is your own account");
    desk.submit("edit-user?name=root", &[("disabled", "true")]).await.is(303, "");
    let preview = desk.submit("edit-user?name=ann", &[("disabled", "true")]).await;
    preview.is(200, "This change blocks 1 API token of the user.");
    desk.send(&preview, &[]).await.is(303, "");
    desk.get("/ui/user?name=ann").await.is(200, "the token does not work");
}

#[tokio::test]
async fn a_changed_pattern_names_the_slaves_that_leave() {
    let desk = Desk::new().await;
    let kept = desk.submit("edit-pool?name=web", &[("slaves", "web-*")]).await;
    assert!(!kept.text.contains("This change moves"), "{}", kept.text);
    desk.send(&kept, &[]).await.is(303, "");

    let preview = desk.submit("edit-pool?name=web", &[("slaves", "db-*")]).await;
    preview.is(200, "This change moves 1 slave to pool auto_generated_pool_enterprise: web-1.");
    desk.submit("edit-pool?name=web", &[("slaves", "*-prod")]).await.is(400, "can never match");
}

#[tokio::test]
async fn revoking_the_only_volume_is_not_said_to_make_no_difference() {
    let desk = Desk::new().await;
    let id = desk.read("licenses?search=Acme").await["items"][0]["id"].as_str().unwrap().to_owned();
    let preview = desk.get(&format!("/ui/do/revoke-license?name={id}")).await;
    preview.is(200, "drops from 100 GB to 0 bytes");
    assert!(!preview.text.contains("makes no difference"), "{}", preview.text);
}

#[tokio::test]
async fn the_licenses_of_later_years_are_kept_although_they_share_a_uid() {
    const YEAR_MS: u64 = 365 * 86_400_000;
    let desk = Desk::new().await;
    for year in 0..3 {
        let starts = super::BEGIN - 86_400_000 + year * YEAR_MS;
        let license = json!({"license": {
            "status": "active", "uid": "contract-7", "type": "platinum", "issued_to": "Acme", "issuer": "API", "max_nodes": 12,
            "issue_date_in_millis": starts, "start_date_in_millis": starts, "expiry_date_in_millis": starts + YEAR_MS - 1,
        }});
        desk.act("install-license", &[("text", &license.to_string())]).await;
    }

    let licenses = desk.read("licenses").await;
    assert_eq!(licenses["items"].as_array().unwrap().iter().filter(|one| one["issue"] == "contract-7").count(), 3);
}

#[tokio::test]
async fn a_past_expiry_is_refused_in_the_words_of_the_form() {
    let desk = Desk::new().await;
    let form = desk.get("/ui/do/issue-license").await;
    desk.send(&form, &[("quota", "5GB"), ("expires", "2026-11-21")]).await.is(400, "is in the past");
    desk.send(&form, &[("quota", "5GB"), ("expires", "2026-11-22")]).await.is(200, "Will be added");
}

#[tokio::test]
async fn soft_seats_are_shown_with_the_number_that_they_allow() {
    let desk = Desk::new().await;
    let license = super::signed_as(super::Format::Immuta, json!({"seats": 50, "softSeats": 5}));
    desk.act("install-license", &[("text", &license)]).await;
    desk.get("/ui/licenses").await.is(200, "50 accounts of this cluster, or 55 with its soft seats");
}

#[tokio::test]
async fn removing_a_rule_warns_of_a_mistyped_name_but_not_of_one_that_has_the_rule() {
    let desk = Desk::new().await;
    for (form, path, field) in [("reserve-seats", "reservations", "seats"), ("limit-tokens", "limits", "tokens")] {
        desk.api("PUT", &format!("seats/review/{path}/user:ann"), json!({field: 1})).await;
        let form = desk.get(&format!("/ui/do/{form}?name=review")).await;
        desk.send(&form, &[("for", "user:anm"), (field, "0")]).await.is(200, "anm does not exist");
        desk.send(&form, &[("for", "user:ann"), (field, "0")]).await.is(303, "");
    }
}
