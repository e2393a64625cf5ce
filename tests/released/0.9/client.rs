//! A program that uses what version 0.9 added to `quartermaster::client`. It must keep compiling and working.

use std::error::Error;

use quartermaster::client::types::{self, MissingReason};
use quartermaster::client::{Client, ClientConfig, Credential, Request, Secret};
use serde_json::json;

const NAME: &str = "ninth";

/// Needs nodes that serve plain HTTP, and a Redis license that expires. `renewal` is a larger one that also expires.
pub(crate) async fn run(nodes: Vec<String>, user: &str, password: &str, renewal: String) -> Result<(), Box<dyn Error>> {
    let mut config = ClientConfig::new(nodes);
    let token = Client::new(config.clone())?.login(&types::LoginRequest::new(user, password)).await?.token;
    config.credential = Credential::Bearer(Secret::new(&token));
    let client = Client::new(config)?;

    renew(&client, renewal).await?;
    missing_data(&client).await
}

async fn renew(client: &Client, renewal: String) -> Result<(), Box<dyn Error>> {
    let limits = client.license_use().await?.items;
    let shards = limits.into_iter().find(|item| item.name == "ram_shards").ok_or("no licensed shards")?;
    let next_expiry: Option<types::Timestamp> = shards.next_expiry;
    assert!(next_expiry.is_some());

    let query = types::LicenseWarningsQuery::new(vec![types::PlannedLicense::new(renewal.as_str(), Vec::new())]);
    assert!(query.licenses[0].document == renewal && query.licenses[0].instead_of.is_empty());
    client.send(Request::license_warnings(&query)).await?;
    let planned: types::LicenseWarnings = client.license_warnings(&query).await?;
    let _: &Vec<String> = &planned.warnings;

    let installed = client.install_license(renewal).await?;
    let replaced: &types::ReplacedLicense = installed.replaced.first().ok_or("no replaced license")?;
    assert_eq!(replaced.id, shards.licenses[0]);
    assert!(replaced.text.contains("Redis Enterprise"));
    assert_eq!(planned.added, [installed.id]);
    Ok(())
}

async fn missing_data(client: &Client) -> Result<(), Box<dyn Error>> {
    let headroom = client.headroom(&[NAME.to_owned()]).await?;
    assert!(headroom.tracks_unmatched_watches);
    assert_eq!(headroom.unknown_slaves, Some(vec![NAME.to_owned()]));

    let unmatched: types::MissingData = serde_json::from_value(json!({
        "slave": NAME, "reason": "unreadable", "from": "2026-03-28", "to": "2026-03-31",
        "path": types::UNMATCHED_WATCHES_SUBJECT,
    }))?;
    assert!(!unmatched.is_loss());
    assert!(!MissingReason::Gap.is_loss(&format!("{}log_bytes_total", types::COUNTER_SUBJECT_PREFIX)));
    assert!(MissingReason::Gap.is_loss("/var/log/app.log"));
    Ok(())
}
