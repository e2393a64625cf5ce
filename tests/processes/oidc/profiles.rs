//! Imitates each provider in the manual's table, and signs in with the settings that the table gives.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use super::jobs::{log_in, trusting};
use super::people::Office;
use super::provider::{Key, Provider, base64};

/// Returns the provider's name and its settings for each row.
fn table() -> Vec<(&'static str, String)> {
    let (_, section) = include_str!("../../../docs/reference/oidc.md")
        .split_once("\n## Providers\n")
        .expect("the guide lists providers");
    let rows =
        section.lines().skip_while(|line| !line.starts_with("|---")).skip(1).take_while(|line| line.starts_with('|'));
    let profile = |row: &'static str| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        (cells[1], cells[3].split('`').filter(|code| code.contains(" = ")).collect::<Vec<_>>().join("\n"))
    };
    rows.map(profile).collect()
}

/// Gives the provider the habits of `name`, and returns the claims of a person's ID token.
fn imitate(name: &str, provider: &Provider) -> Value {
    let mut served = provider.served();
    let usual = json!({"preferred_username": "jane", "groups": ["licensing"]});
    match name {
        "oidc-provider" => return json!({}),
        "Keycloak" => return json!({"preferred_username": "jane", "realm_access": {"roles": ["licensing"]}}),
        "Google" => return json!({"email": "jane", "hd": "licensing"}),
        "Entra ID, v1 tokens" => return json!({"upn": "jane", "groups": ["licensing"]}),
        "Entra ID, own signing key" => {
            let keys = served.pages.insert("/keys", json!({"keys": [Key::ec().public()]})).expect("keys were served");
            served.pages.insert("/keys?appid=CLIENT_ID", keys);
        }
        "AD FS" => {
            served.rejects = Some(|request| request.target == "/me");
            return json!({"upn": "jane", "groups": "licensing"});
        }
        "Glewlwyd" => {
            served.rejects =
                Some(|request| request.target == "/token" && !request.body.contains("client_secret=s3%3Acr%2Bt"))
        }
        // `qm:s3:cr+t`
        "django-oidc-provider" => {
            served.rejects = Some(|request| {
                request.target == "/token" && request.header("authorization") != Some("Basic cW06czM6Y3IrdA==")
            })
        }
        "OpenAM, Jenkins" => {
            let mut key = provider.key.public();
            key["n"] = base64(
                [vec![0], URL_SAFE_NO_PAD.decode(key["n"].as_str().expect("a modulus")).expect("base64")].concat(),
            )
            .into();
            served.pages.insert("/keys", json!({"keys": [key]}));
        }
        _ => panic!("the manual lists {name}, which has no imitation"),
    }
    usual
}

#[test]
fn people_sign_in_through_each_provider_of_the_manual() {
    assert!(table().len() > 5);
    for (name, settings) in table() {
        let provider = Provider::start(Key::rsa());
        let claims = imitate(name, &provider);
        let user_info =
            if claims == json!({}) { json!({}) } else { json!({"preferred_username": null, "groups": null}) };
        let settings = settings.replace("JWKS_URI", &format!("{}/keys", provider.server.url));
        let office = Office::with(1, provider, &settings);

        let response = office.sign_in(&claims, &user_info);
        assert_eq!(response.status, 303, "{name}: {}", office.cluster.nodes[0].log_text());
        assert_eq!(office.cluster.get(0, "/api/v1/users/jane")["groups"], json!(["operators"]), "{name}");

        // A person who has lost all groups gets no groups claim at all.
        assert_eq!(office.sign_in(&json!({}), &json!({"groups": null})).status, 403, "{name}");
        assert_eq!(office.cluster.get(0, "/api/v1/tokens?user=jane")["items"], json!([]), "{name}");
    }
}

#[test]
fn user_info_is_needed_only_if_the_token_lacks_the_groups() {
    let office = Office::with(1, Provider::start(Key::ec()), "");
    imitate("AD FS", &office.provider);
    assert_eq!(office.sign_in(&json!({"email": "jane@corp.example", "groups": ["licensing"]}), &json!({})).status, 303);
    assert_eq!(office.sign_in(&json!({"email": "jane@corp.example"}), &json!({})).status, 503);
}

#[test]
fn a_rule_matches_a_member_of_a_list() {
    let provider = Provider::start(Key::ec());
    let cluster = trusting(&provider);
    let token = provider.token(&json!({"project_id": ["7", "42"]}));
    assert_eq!(log_in(&cluster, &token).status, 200);
    assert_eq!(log_in(&cluster, &provider.token(&json!({"project_id": ["4", "2"]}))).status, 401);

    let checked = cluster.write("POST", "/api/v1/oidc/check", &json!({"id_token": token}));
    assert_eq!(checked["token"]["claims"]["project_id"], "7, 42");
}
