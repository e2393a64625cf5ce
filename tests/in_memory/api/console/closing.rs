//! The forms on a statement's entries. `scripts/tools/console/month.py` closes a whole month with them.

use quartermaster_core::domain::time::Moment;
use serde_json::{Value, json};

use super::super::fixture::stamp;
use super::{Answer, BEGIN, Desk, between, unescape};

const DAY_MS: u64 = 86_400_000;
const STATEMENT: &str = "/ui/statement?from=2026-11-22&to=2026-11-24&cost=10";
const REASON: (&str, &str) = ("_reason", "ticket 7");

/// Returns a desk ten days later, on which both slaves have been silent since their first day, and one has a gap.
async fn desk() -> Desk {
    let mut desk = Desk::new().await;
    desk.report_of("web-2", 1).await;
    desk.notify("a.log").await;
    for day in 1..=10 {
        desk.cluster.in_memory.set_time(stamp(BEGIN + day * DAY_MS));
    }
    desk.sign_in("admin").await;
    desk
}

impl Desk {
    async fn report_of(&self, slave: &str, sequence: u64) {
        self.api("POST", "usage", json!({"slave": slave, "sequence": sequence, "rows": [{"bytes": 1 << 30}]})).await;
    }

    async fn notify(&self, path: &str) {
        let time = Moment(BEGIN).to_string();
        let notice = json!({"slave": "web-1", "kind": "gap", "subject": path, "from": time, "to": time});
        self.api("POST", "notices", json!({"notices": [notice]})).await;
    }

    /// Follows the statement's first link to a form.
    async fn follow(&self, action: &str) -> Answer {
        let page = self.get(STATEMENT).await;
        let link = between(&page.text, " href=\"", "\"").find(|link| link.starts_with(&format!("/ui/do/{action}?")));
        self.get(&unescape(link.unwrap_or_else(|| panic!("no link to {action} in {}", page.text)))).await
    }

    /// Returns the billed bytes, and whether all entries are settled.
    async fn bill(&self) -> (Value, bool) {
        let statement = self.read("statement?from=2026-11-22&to=2026-11-24").await;
        (statement["used_bytes"].clone(), statement.get("tasks").is_none())
    }
}

#[tokio::test]
async fn a_correction_and_an_acceptance_can_be_undone() {
    let desk = desk().await;
    let open = (json!(4_u64 << 30), false);
    for (action, typed, undo, bytes) in [
        ("correct-day", &[("set_bytes", "5GB"), REASON][..], "undo-correction", 6_u64 << 30),
        ("accept-loss", &[REASON], "reopen-loss", 4 << 30),
    ] {
        assert_eq!(desk.bill().await, open);
        let form = desk.follow(action).await;
        desk.send(&form, &typed[..typed.len() - 1]).await.is(400, "Reason: this field is required");
        let preview = desk.send(&form, typed).await;
        preview.is(200, "a part of a.log was not counted");
        assert_eq!(desk.bill().await, open);

        let done = desk.send(&preview, &[]).await;
        assert!(done.headers["location"].to_str().unwrap().starts_with(STATEMENT), "{:?}", done.headers);
        assert_eq!(desk.bill().await, (json!(bytes), true));

        let preview = desk.send(&desk.follow(undo).await, &[REASON]).await;
        desk.send(&preview, &[]).await.is(303, "");
    }
    assert_eq!(desk.bill().await, open);
}

#[tokio::test]
async fn an_entry_that_appears_after_the_preview_is_not_settled_unseen() {
    for (action, typed) in [("correct-day", &[("set_bytes", "5GB"), REASON][..]), ("accept-loss", &[REASON])] {
        let desk = desk().await;
        let preview = desk.send(&desk.follow(action).await, typed).await;
        desk.notify("b.log").await;

        let again = desk.send(&preview, &[]).await;
        again.is(200, "This is a new preview.");
        again.is(200, "b.log");
        desk.send(&again, &[]).await.is(303, "");
    }
}

#[tokio::test]
async fn only_slaves_that_are_ticked_and_still_silent_are_forgotten() {
    let desk = desk().await;
    let form = desk.follow("forget-slaves").await;
    desk.send(&form, &[]).await.is(400, "choose at least one");

    let preview = desk.send(&form, &[("retired", "web-1\nweb-2")]).await;
    desk.report_of("web-2", 2).await;
    desk.send(&preview, &[]).await.is(400, "web-2 is no longer silent");
    assert_eq!(desk.read("slaves").await["total"], 2);

    let preview = desk.send(&form, &[("retired", "web-1")]).await;
    for _click in 0..2 {
        desk.send(&preview, &[]).await.is(303, "");
    }
    assert_eq!(desk.read("slaves").await["items"][0]["slave"], "web-2");
}

#[tokio::test]
async fn a_viewer_gets_no_buttons() {
    let mut desk = desk().await;
    desk.api("POST", "users", json!({"name": "ann", "password": super::PASSWORD, "roles": ["viewer"]})).await;
    desk.sign_in("ann").await;
    let page = desk.get(STATEMENT).await;
    page.is(200, "Not final until settled");
    assert!(!page.text.contains("back="), "{}", page.text);
}
