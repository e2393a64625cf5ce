//! The places that a new field of a pool must reach, and in which the compiler does not miss it.

use quartermaster_api::native::openapi::document;
use serde_json::{Value, json};

use super::Desk;

/// The forms that edit a pool.
const FORMS: [&str; 2] = ["edit-pool", "edit-gate"];

/// Returns a new value for a field, and the text with which the pool's page shows it.
fn sample(field: &str) -> (Value, Option<&'static str>) {
    match field {
        "quota" => (json!("7 GB"), Some("7 GB")),
        "slaves" => (json!(["db-7"]), Some("db-7")),
        "description" => (json!("front ends"), Some("front ends")),
        "owner" => (json!("web-team"), Some("owned by web-team")),
        // Only the gate's form shows its thresholds.
        "near_at" => (json!("71%"), None),
        "close_at" => (json!("97%"), None),
        "warn_only" => (json!(true), Some("warn only")),
        _ => panic!("PoolChanges has the new field {field}: add a value for it to `sample`"),
    }
}

/// Returns the value with which the pool's forms open for a field, or `None` if none of them has that field.
async fn form_value(desk: &Desk, field: &str) -> Option<String> {
    for form in FORMS {
        let page = desk.get(&format!("/ui/do/{form}?name=web")).await;
        if page.text.contains(&format!("name=\"{field}\"")) {
            return Some(page.form().remove(field).unwrap_or_default());
        }
    }
    None
}

/// Edits a field of a pool, and returns the places that do not show the change.
async fn omissions(field: &str) -> Vec<&'static str> {
    let (value, page_text) = sample(field);
    let desk = Desk::new().await;
    desk.api("PUT", "user-groups/web-team", json!({})).await;

    let old_etag = desk.read("pools/web").await["etag"].take();
    let old_form = form_value(&desk, field).await;
    let old_page = desk.get("/ui/pool?name=web").await.text;
    let old_export = desk.get("/ui/export/pools.csv").await.text;

    let pool = desk.api("PATCH", "pools/web", json!({field: value})).await;
    assert!(pool["etag"].is_string(), "cannot set {field}: {pool}");

    let journal = desk.read("journal?describe=true&kind=edit_pool&before=1000").await;
    let form = form_value(&desk, field).await;
    let page = desk.get("/ui/pool?name=web").await.text;
    let export = desk.get("/ui/export/pools.csv").await.text;

    let places = [
        (pool["etag"] != old_etag, "the ETag (crates/core/src/domain/version.rs)"),
        (journal["changes"].is_object(), "the journal (crates/api/src/native/handlers/journal/properties.rs)"),
        (form.is_some(), "a form (crates/console/src/forms/actions.rs)"),
        (form != old_form, "the form's values (crates/console/src/forms/subject.rs)"),
        (
            page_text.is_none_or(|text| page.contains(text) && !old_page.contains(text)),
            "the pool's page (crates/console/src/screens/pools.rs)",
        ),
        (export != old_export, "the export (crates/presentation/src/columns.rs)"),
    ];
    places.into_iter().filter(|(is_shown, _)| !is_shown).map(|(_, place)| place).collect()
}

#[tokio::test]
async fn every_field_of_a_pool_is_in_its_etag_the_journal_and_the_console() {
    let document = document();
    let fields = document["components"]["schemas"]["PoolChanges"]["properties"].as_object().expect("a schema");

    // `append_slaves` only changes the meaning of `slaves`, and is not stored.
    for field in fields.keys().filter(|field| *field != "append_slaves") {
        let omissions = omissions(field).await;
        assert!(omissions.is_empty(), "the pool's field {field} is missing from:\n  {}", omissions.join("\n  "));
    }
}
