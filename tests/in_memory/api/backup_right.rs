//! The permission `save_backups`, before and after the rules that introduce it.

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::state::RULES_18;
use serde_json::{Value, json};

use super::estate::Estate;
use super::fixture::PASSWORD;

/// Creates a user and a role of the same name.
async fn add_user(estate: &Estate, name: &str, rights: &[&str]) {
    estate.ask(200, &format!("PUT roles/{name}"), json!({"rights": rights})).await;
    estate.ask(201, "POST users", json!({"name": name, "password": PASSWORD, "roles": [name]})).await;
}

fn saved() -> Value {
    json!({"node": 1, "began": "2026-11-22T10:00:00Z", "seq": 1, "bytes": 1})
}

/// Returns true if the user is admitted to the download. A cluster in memory has no files, and so fails afterwards.
async fn may_download(estate: &Estate, user: &str) -> bool {
    estate.cluster.ask_as(user, "GET", "/api/v1/backup", "").await.0 != 403
}

#[tokio::test]
async fn the_permission_exists_only_after_the_upgrade_which_gives_it_to_the_administrators() {
    let estate = Estate::under(RULES_18);
    let lists_it = async |path| estate.get(path).await.to_string().contains("save_backups");

    let position = estate.get("cluster").await["applied_seq"].clone();
    let refusal = estate.ask(409, "PUT roles/backup", json!({"rights": ["save_backups"]})).await;
    assert!(refusal.to_string().contains("requires an upgrade of every node"), "{refusal}");
    assert_eq!(estate.get("cluster").await["applied_seq"], position, "nothing is proposed");
    assert!(!lists_it("roles/admin").await && !lists_it("rights").await);

    estate.cluster.upgrade();
    assert!(lists_it("roles/admin").await && lists_it("rights").await);

    add_user(&estate, "backup", &["save_backups"]).await;
    assert!(may_download(&estate, "backup").await);
    estate.ask_as("backup", 204, "POST backup", saved()).await;
    estate.ask_as("backup", 403, "GET cluster", Value::Null).await;
}

#[tokio::test]
async fn the_earlier_permissions_still_allow_backups() {
    for estate in [Estate::under(RULES_18), Estate::new()] {
        add_user(&estate, "three", &["manage_cluster", "manage_users", "read_license_text"]).await;
        add_user(&estate, "one", &["manage_cluster"]).await;
        add_user(&estate, "none", &["view"]).await;

        for (user, downloads, status) in [("three", true, 204), ("one", false, 204), ("none", false, 403)] {
            assert_eq!(may_download(&estate, user).await, downloads, "{user}");
            estate.ask_as(user, status, "POST backup", saved()).await;
        }
    }
}

#[tokio::test]
async fn a_role_with_all_earlier_permissions_stays_that_of_a_full_administrator() {
    let estate = Estate::under(RULES_18);
    add_user(&estate, "root", &Right::known(RULES_18).map(Right::name).collect::<Vec<_>>()).await;
    estate.cluster.upgrade();

    // It may change a user who has the role `admin`, and counts as the administrator that must remain.
    estate.ask_as("root", 200, "PATCH users/admin", json!({"roles": ["viewer"]})).await;
    estate.ask_as("root", 200, "PATCH users/admin", json!({"roles": ["admin"]})).await;
}
