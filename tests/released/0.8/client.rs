//! A program that uses what version 0.8 added to `quartermaster::client`. It must keep compiling and working.

use std::collections::BTreeMap;
use std::error::Error;

use quartermaster::client::types::{self, PeriodPreset};
use quartermaster::client::{Client, ClientConfig, Credential, Period, Report, Request, Secret};
use serde_json::json;

const NAME: &str = "eighth";
const LEVEL: &str = "ram_shards";

/// Needs nodes that serve plain HTTP, and a Redis license for 24 RAM shards, which no slave reports yet.
pub(crate) async fn run(nodes: Vec<String>, user: &str, password: &str) -> Result<(), Box<dyn Error>> {
    let mut config = ClientConfig::new(nodes);
    let token = Client::new(config.clone())?.login(&types::LoginRequest::new(user, password)).await?.token;
    config.credential = Credential::Bearer(Secret::new(&token));
    let client = Client::new(config)?;

    levels(&client).await?;
    names(&client).await
}

async fn shards(client: &Client) -> Result<types::LicensedUse, Box<dyn Error>> {
    let page: types::Page<types::LicensedUse> = client.license_use().await?;
    Ok(page.items.into_iter().find(|item| item.kind == "level" && item.name == LEVEL).ok_or("no licensed shards")?)
}

async fn levels(client: &Client) -> Result<(), Box<dyn Error>> {
    client.send(Request::license_use()).await?;
    let before = shards(client).await?;
    assert_eq!((before.vendor.as_deref(), before.used, before.limit), (Some("redis"), None, Some(24)));

    // A whole number may be written with a fraction of zero.
    let report: Report =
        serde_json::from_value(json!({"slave": NAME, "sequence": 1.0, "rows": [], "levels": {"ram_shards": 23.0}}))?;
    assert_eq!(report.levels, BTreeMap::from([(LEVEL.to_owned(), 23)]));
    client.send(Request::report(&[report])).await?;

    let after = shards(client).await?;
    assert_eq!(after.used, Some(23));
    assert!(after.text.contains("23 of 24"));
    Ok(())
}

async fn names(client: &Client) -> Result<(), Box<dyn Error>> {
    let ids: Vec<String> = shards(client).await?.licenses;
    assert!(client.license(&ids[0]).await?.display_name().contains("Redis Enterprise"));

    for license in client.renewals(Period::Preset(PeriodPreset::Recent), 90).await?.licenses {
        assert_eq!(license.name(), license.display_name.as_deref().unwrap_or(&license.label));
    }

    // These fields only have to keep their types.
    let _: fn(types::JournalRecord) -> Option<String> = |record| record.display_name;
    let _: fn(types::Change) -> Option<String> = |change| change.display_name;
    Ok(())
}
