//! A program that uses what version 0.10 added to `quartermaster::client`. It must keep compiling and working.

use std::error::Error;

use quartermaster::client::types::{self, Refusal};
use quartermaster::client::{Client, ClientConfig, Credential, Secret};
use serde_json::json;

/// Needs nodes that serve plain HTTP. `license` is signed with `public_key`, which the cluster does not know.
pub(crate) async fn run(
    nodes: Vec<String>,
    user: &str,
    password: &str,
    public_key: String,
    license: &str,
) -> Result<(), Box<dyn Error>> {
    let mut config = ClientConfig::new(nodes);
    let token = Client::new(config.clone())?.login(&types::LoginRequest::new(user, password)).await?.token;
    config.credential = Credential::Bearer(Secret::new(&token));
    let client = Client::new(config)?;

    plan(&client, public_key, license).await?;
    borrowed_seat()
}

async fn plan(client: &Client, public_key: String, license: &str) -> Result<(), Box<dyn Error>> {
    let licenses = [license, "nothing that was signed"].map(|text| types::PlannedLicense::new(text, Vec::new()));
    let mut query = types::LicenseWarningsQuery::new(licenses.into());
    assert!(query.assumed_keys.is_empty());

    let untrusted = client.license_warnings(&query).await?;
    let positions: Vec<usize> = untrusted.refused.iter().map(|refused| refused.index).collect();
    assert_eq!(positions, [0, 1]);

    query.assumed_keys.push(public_key);
    let assumed = client.license_warnings(&query).await?;
    assert_eq!((assumed.added.len(), assumed.refused.len()), (1, 1));
    let refused: &types::RefusedLicense = &assumed.refused[0];
    let message: &String = &refused.message;
    assert!(refused.index == 1 && !message.is_empty());
    Ok(())
}

fn borrowed_seat() -> Result<(), Box<dyn Error>> {
    let mut refusal = json!({
        "code": "seat_is_borrowed", "numbers": {"seat": 7, "user": "ann", "until": "2026-04-05T11:00:00Z"},
    });
    assert!(matches!(serde_json::from_value(refusal.clone())?, Refusal::SeatIsBorrowed { site_bound: false, .. }));

    refusal["numbers"]["site_bound"] = true.into();
    assert!(matches!(serde_json::from_value(refusal)?, Refusal::SeatIsBorrowed { site_bound: true, .. }));
    Ok(())
}
