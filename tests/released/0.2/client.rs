//! A program that uses what version 0.2 added to `quartermaster::client`: it goes on compiling and working.

use quartermaster::client::{
    AsOf, Client, ClientConfig, ClientError, Credential, Download, Newest, Request, Secret, port_of,
};
use serde_json::json;

/// Creates a pool on trial and with a reason, finds its record, reads it as of then, and downloads a backup.
pub(crate) async fn run(nodes: Vec<String>, user: &str, password: &str) -> Result<(), ClientError> {
    assert_eq!(port_of("https://n1.example:8189")?, 8189);
    let mut config = ClientConfig::new(nodes);
    config.credential = Credential::Basic { user: user.to_owned(), password: Secret::new(password) };
    let client: Client = Client::new(config)?;
    let create = || Request::post(["pools"]).json(&json!({"name": "second", "stack": "enterprise", "quota": 5}));
    assert_eq!(client.clone().with_dry_run().send(create()).await?.status, 200);
    assert_eq!(client.clone().with_reason("order 4711")?.send(create()).await?.status, 201);
    client.send(Request::delete(["pools", "second"])).await?;

    let last = client.send(Request::get(["cluster"])).await?.json()?["applied_seq"].as_u64().expect("a number");
    let Newest { records, searched_to, .. } =
        client.journal(0, 50).only("kind", Some("create_pool")).newest(last, 1).await?;
    assert_eq!(records[0]["origin"]["reason"], "order 4711");
    let created = records[0]["seq"].as_u64().expect("a number");
    assert!(searched_to <= created);

    let then: Client = client.clone().at(created);
    assert_eq!(then.send(Request::get(["pools", "second"])).await?.json()?["quota_bytes"], 5);
    let AsOf { record, time, .. } = then.answered_as_of().expect("a moment");
    assert_eq!((record, Some(time.as_str())), (created, records[0]["time"].as_str()));

    let mut download: Download = client.download(Request::get(["backup"])).await?;
    assert_eq!((download.node(), download.number("no-such-header")), (client.nodes()[0].as_str(), None));
    let mut backup = Vec::new();
    while let Some(piece) = download.next().await? {
        backup.extend_from_slice(&piece);
    }
    assert!(backup.starts_with(b"backup.json"));
    Ok(())
}
