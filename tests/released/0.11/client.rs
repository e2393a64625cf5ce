//! A program that uses what version 0.11 added to `quartermaster::client`. It must keep compiling and working.

use std::error::Error;

use quartermaster::client::types::{self, Event};
use quartermaster::client::{Client, ClientConfig, Credential, Request, Secret};
use serde_json::json;

/// Needs nodes that serve plain HTTP. Each license has two seats of the type `lapsing`, and the second one expires later.
pub(crate) async fn run(
    nodes: Vec<String>,
    user: &str,
    password: &str,
    [old, renewal]: [String; 2],
) -> Result<(), Box<dyn Error>> {
    let mut config = ClientConfig::new(nodes);
    let token = Client::new(config.clone())?.login(&types::LoginRequest::new(user, password)).await?.token;
    config.credential = Credential::Bearer(Secret::new(&token));
    let client = Client::new(config)?;

    let old = client.install_license(old).await?;
    assert_eq!(old.acceptance, None);
    plan(&client, &old, &renewal).await?;
    client.install_license(renewal).await?;

    let acceptance = accept(&client, &old, user).await?;
    events(&old.id, &acceptance)?;
    attention()
}

async fn plan(client: &Client, old: &types::License, renewal: &str) -> Result<(), Box<dyn Error>> {
    let query = types::LicenseWarningsQuery::new(vec![types::PlannedLicense::new(renewal, Vec::new())]);
    assert!(client.license_warnings(&query).await?.renewed.is_none());

    let request = Request::license_warnings(&query).query("renews", &old.id);
    let warnings: types::LicenseWarnings = client.send(request).await?.read()?;
    let renewed: types::ExpiringLicense = warnings.renewed.ok_or("the renewed license is missing")?;
    assert_eq!((&renewed.id, renewed.losses.len(), renewed.acceptance), (&old.id, 1, None));
    Ok(())
}

async fn accept(client: &Client, old: &types::License, user: &str) -> Result<types::Acceptance, Box<dyn Error>> {
    let ids = [old.id.clone()];
    let accepted: types::Page<types::ExpiringLicense> = client.accept_expiry(&ids).await?;
    let acceptance = accepted.items[0].acceptance.clone().ok_or("the acceptance is missing")?;
    assert_eq!((acceptance.user.as_str(), Some(acceptance.expires)), (user, old.expires));
    assert!(acceptance.at < acceptance.expires);

    let remainder: &types::Remainder = &acceptance.remaining[0];
    assert_eq!((remainder.kind.as_str(), remainder.name.as_str(), remainder.amount), ("seats", "lapsing", Some(2)));
    assert_eq!(client.license(&old.id).await?.acceptance.as_ref(), Some(&acceptance));

    client.withdraw_acceptance(&ids).await?;
    assert_eq!(client.license(&old.id).await?.acceptance, None);
    Ok(acceptance)
}

fn events(id: &str, expected: &types::Acceptance) -> Result<(), Box<dyn Error>> {
    let event = serde_json::from_value(json!({"event": "expiry_accepted", "license": id, "acceptance": expected}))?;
    assert!(
        matches!(event, Event::ExpiryAccepted { license, acceptance, .. } if license == id && acceptance == *expected)
    );

    let event = serde_json::from_value(json!({"event": "acceptance_withdrawn", "license": id}))?;
    assert!(matches!(event, Event::AcceptanceWithdrawn { license, .. } if license == id));
    Ok(())
}

fn attention() -> Result<(), Box<dyn Error>> {
    let mut item = json!({"severity": "WARN", "topic": "license", "kind": "license_expiring", "text": "it expires", "next_step": "renew it"});
    assert!(!serde_json::from_value::<types::AttentionItem>(item.clone())?.can_accept);

    item["can_accept"] = true.into();
    assert!(serde_json::from_value::<types::AttentionItem>(item)?.can_accept);
    Ok(())
}
