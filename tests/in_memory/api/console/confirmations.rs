//! A confirmation does no more than its preview has shown.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Answer, Desk, PASSWORD, between, signed, unescape};

const NEW_PREVIEW: &str = "This is a new preview.";

/// What happens between a preview and its confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Meanwhile {
    /// Only today's usage grows.
    Usage,
    /// Ann's waiting job gets its seat.
    JobStarts,
    /// The license `Other` is removed.
    QuotaDrops,
    /// A slave that the pool's pattern matches reports for the first time.
    SlaveAppears,
    /// Another job of Ann takes a seat, with a token for it.
    JobGetsToken,
    /// Ann starts waiting for the type that is bound.
    JobQueues,
}

/// Returns a desk with two licenses, and a user whose job waits for the one seat.
async fn desk() -> Desk {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Other", "quota": "10GB", "expires": "2026-12-20"})).await;
    desk.api("POST", "users", json!({"name": "ann", "password": PASSWORD, "roles": ["seat_holder"]})).await;
    desk.api("PUT", "user-groups/lab", json!({"members": ["ann"]})).await;
    desk.api("PUT", "roles/unused", json!({"rights": ["view"]})).await;
    desk.api("POST", "pools", json!({"name": "db", "stack": "enterprise", "quota": "1GB", "slaves": ["db-*"]})).await;
    desk.api("PUT", "seats/bound/binding", json!({"source": "eda", "feature": "sim"})).await;
    desk.api("POST", "usage", json!({"slave": "idle", "sequence": 1, "rows": []})).await;
    desk.queue("review").await;
    desk
}

impl Desk {
    async fn queue(&self, seat_type: &str) {
        let body = json!({"type": seat_type, "queue": true}).to_string();
        let (status, text) = self.cluster.ask_as("ann", "POST", "/api/v1/sessions", &body).await;
        assert_eq!(status, 202, "{text}");
    }

    async fn license_id(&self, label: &str) -> String {
        self.read(&format!("licenses?search={label}")).await["items"][0]["id"].as_str().expect("an id").to_owned()
    }

    async fn let_happen(&self, meanwhile: Meanwhile) {
        let report = |slave| json!({"slave": slave, "sequence": 2, "rows": [{"bytes": 700 << 20}]});
        match meanwhile {
            Meanwhile::Usage => drop(self.api("POST", "usage", report("web-1")).await),
            Meanwhile::SlaveAppears => drop(self.api("POST", "usage", report("db-1")).await),
            Meanwhile::JobStarts => drop(self.api("DELETE", "sessions/1", Value::Null).await),
            Meanwhile::JobGetsToken => {
                for (user, id) in [("ann", 2), ("admin", 1)] {
                    let (status, text) =
                        self.cluster.ask_as(user, "DELETE", &format!("/api/v1/sessions/{id}"), "").await;
                    assert_eq!(status, 204, "{text}");
                }
                let body = json!({"type": "review", "token": true}).to_string();
                assert_eq!(self.cluster.ask_as("ann", "POST", "/api/v1/sessions", &body).await.0, 201);
            }
            Meanwhile::JobQueues => self.queue("bound").await,
            Meanwhile::QuotaDrops => {
                self.api("DELETE", &format!("licenses/{}", self.license_id("Other").await), Value::Null).await;
            }
        }
    }

    /// Presses the button that saves, after typing whatever the form asks for again.
    async fn confirm(&self, preview: &Answer) -> Answer {
        let name = between(&preview.text, "Type “", "” to confirm").next().map(unescape);
        let mut typed = Vec::from_iter(name.as_deref().map(|name| ("_confirmed", name)));
        if preview.text.contains("name=\"_repeated\"") {
            typed.extend([("password", "another password"), ("_repeated", "another password")]);
        }
        self.send(preview, &typed).await
    }
}

/// A form's address, its input, and the change that gives it a new consequence, if any can.
type Case = (&'static str, Vec<(&'static str, String)>, Option<Meanwhile>);

fn cases() -> Vec<Case> {
    use Meanwhile::{JobGetsToken, JobQueues, JobStarts, QuotaDrops, SlaveAppears};
    let typed = |name, text: &str| vec![(name, text.to_owned())];
    let license = |quota| typed("text", &signed(json!({"quota": quota, "seats": [{"type": "review", "count": 1}]})));
    vec![
        ("install-license", license("5GB"), None),
        ("issue-license", typed("quota", "5GB"), None),
        ("renew-license?name=ACME", license("100GB"), None),
        ("replace-license?name=ACME", license("50GB"), Some(QuotaDrops)),
        ("accept-expiry?name=OTHER", vec![], None),
        ("remove-license?name=OTHER", vec![], None),
        ("revoke-license?name=OTHER", vec![], None),
        ("activate-group?name=Enterprise", vec![], None),
        ("edit-pool?name=db", typed("slaves", ""), Some(SlaveAppears)),
        ("delete-pool?name=db", vec![], None),
        ("forget-slave?name=idle", vec![], None),
        ("release-seat?name=2", vec![], Some(JobStarts)),
        ("cancel-waiting?name=review", typed("user", "ann"), None),
        ("unbind-seats?name=bound", vec![], Some(JobQueues)),
        ("edit-user?name=ann", typed("disabled", "true"), Some(JobStarts)),
        ("set-password?name=ann", vec![], Some(JobGetsToken)),
        ("delete-user?name=ann", vec![], Some(JobStarts)),
        ("edit-user-group?name=lab", typed("members", ""), None),
        ("delete-user-group?name=lab", vec![], None),
        ("delete-role?name=unused", vec![], None),
        ("edit-settings", typed("retention_days", "60"), None),
    ]
}

#[tokio::test]
async fn every_form_asks_again_for_a_new_kind_of_consequence_and_not_for_usage() {
    for (form, typed, cause) in cases() {
        for meanwhile in [Meanwhile::Usage].into_iter().chain(cause) {
            let desk = desk().await;
            let form = form.replace("ACME", &desk.license_id("Acme").await);
            let mut preview =
                desk.get(&format!("/ui/do/{}", form.replace("OTHER", &desk.license_id("Other").await))).await;
            if !typed.is_empty() {
                let typed: Vec<(&str, &str)> = typed.iter().map(|(name, text)| (*name, text.as_str())).collect();
                preview = desk.send(&preview, &typed).await;
            }
            preview.is(200, "");

            desk.let_happen(meanwhile).await;
            let records = desk.cluster.in_memory.view().state.heads.seq;
            let mut answer = desk.confirm(&preview).await;
            if meanwhile != Meanwhile::Usage {
                answer.is(200, NEW_PREVIEW);
                assert_eq!(desk.cluster.in_memory.view().state.heads.seq, records, "{form} has saved something");
                answer = desk.confirm(&answer).await;
            }
            answer.is(303, "");
        }
    }
}

#[tokio::test]
async fn removing_a_license_asks_again_if_another_amount_would_remain() {
    let desk = desk().await;
    desk.install(json!({"label": "Third", "quota": "1GB"})).await;
    let preview = desk.get(&format!("/ui/do/remove-license?name={}", desk.license_id("Third").await)).await;
    preview.is(200, ">110 GB<");

    desk.let_happen(Meanwhile::QuotaDrops).await;
    let again = desk.confirm(&preview).await;
    again.is(200, NEW_PREVIEW);
    again.is(200, ">100 GB<");
}

/// The forms that only the next test sends, each with an input that has a preview.
const FURTHER_CASES: &[(&str, &[(&str, &str)])] = &[
    ("reserve-seats?name=review", &[("for", "user:nobody"), ("seats", "1")]),
    ("limit-tokens?name=review", &[("for", "user:nobody"), ("tokens", "1")]),
    ("edit-trust?name=ann", &[("trust", "")]),
    ("edit-links?name=lab", &[("links", "")]),
    ("correct-day?DAY", &[("set_bytes", "5GB")]),
    ("add-refused-usage?DAY", &[("set_bytes", "5GB")]),
    ("move-usage?DAY", &[("move_to", "db")]),
    ("undo-move?DAY", &[("pool", "web")]),
    ("undo-correction?DAY", &[("pool", "web")]),
    ("drop-estimate?DAY", &[]),
    ("accept-loss?DAY", &[]),
    ("reopen-loss?DAY", &[]),
    ("accept-pool-losses?DAY", &[("pool", "web")]),
    ("adjust-pool?DAY", &[("bytes", "1GB"), ("pool", "web")]),
    ("undo-adjustment?DAY", &[("pool", "web")]),
];

/// Returns another value for an input.
fn other_value(name: &str, value: &str) -> String {
    match (name, value) {
        ("user", _) => "bob".to_owned(),
        ("for", _) => "user:bob".to_owned(),
        ("pool" | "move_to", "web") => "db".to_owned(),
        ("pool" | "move_to", _) => "web".to_owned(),
        ("day" | "from", _) => "2026-11-21".to_owned(),
        ("roles", _) => "admin".to_owned(),
        ("text", _) => signed(json!({"quota": "7GB"})),
        ("subtract" | "even_borrowed", _) => "true".to_owned(),
        ("disabled", _) => String::new(),
        _ => format!("1{value}"),
    }
}

#[tokio::test]
async fn no_input_of_any_form_can_be_changed_after_its_preview() {
    let further = FURTHER_CASES.iter().map(|(form, typed)| {
        let typed = typed.iter().chain(&[("_reason", "ticket 7")]).map(|(name, text)| (*name, (*text).to_owned()));
        (*form, typed.collect())
    });

    let mut changed = 0;
    for (form, typed) in cases().into_iter().map(|(form, typed, _)| (form, typed)).chain(further) {
        let desk = desk().await;
        desk.api("POST", "users", json!({"name": "bob", "password": PASSWORD, "roles": ["seat_holder"]})).await;
        let form = form.replace("DAY", "name=web-1&from=2026-11-22&to=2026-11-22");
        let form =
            form.replace("ACME", &desk.license_id("Acme").await).replace("OTHER", &desk.license_id("Other").await);
        let mut preview = desk.get(&format!("/ui/do/{form}")).await;
        if !typed.is_empty() {
            let typed: Vec<(&str, &str)> = typed.iter().map(|(name, text)| (*name, text.as_str())).collect();
            preview = desk.send(&preview, &typed).await;
        }
        preview.is(200, "");

        // A password is typed after its preview, which does not depend on it.
        let names = between(&preview.text, "<input", ">").chain(between(&preview.text, "<textarea", ">"));
        let names = names.chain(between(&preview.text, "<select", ">"));
        let names = names.filter(|tag| !tag.contains("\"hidden\"") && !tag.contains("\"file\""));
        let names = names.filter_map(|tag| between(tag, " name=\"", "\"").next());
        let names = names.filter(|name| !name.starts_with('_') && *name != "q" && !form.starts_with("set-password"));

        let records = desk.cluster.in_memory.view().state.heads.seq;
        for name in BTreeSet::from_iter(names) {
            let other = other_value(name, preview.form().get(name).map_or("", String::as_str));
            let mut typed = vec![(name, other.as_str())];
            let label = between(&preview.text, "Type “", "” to confirm").next().map(unescape);
            typed.extend(label.as_deref().map(|label| ("_confirmed", label)));

            assert_ne!(desk.send(&preview, &typed).await.status, 303, "{form} has saved another {name}");
            assert_eq!(desk.cluster.in_memory.view().state.heads.seq, records, "{form} has saved another {name}");
            changed += 1;
        }
    }
    assert!(changed > 60, "{changed}");
}
