//! What the preview of a license collapses, and what it never does.

use serde_json::{Value, json};

use super::{Answer, Desk, signed};

impl Desk {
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
