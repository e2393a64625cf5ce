//! A program as it may have been written against the first release's `quartermaster::client`: it goes on compiling and working.

use std::time::Duration;

use quartermaster::client::{
    ANSWER_BYTES, ATTEMPT_TIMEOUT, Acknowledged, ApiError, CONNECT_TIMEOUT, Client, ClientConfig, ClientError,
    Credential, Journal, NODES, Pace, Reply, Report, ReportResult, Request, Row, Secret, TIMEOUT, UNREACHABLE_PATIENCE,
};
use serde_json::json;

/// Reports, edits a pool, reads it back and finds both in the journal.
pub(crate) async fn run(nodes: Vec<String>, user: &str, password: &str) -> Result<u64, ClientError> {
    let config = ClientConfig {
        nodes,
        ca_pem: None,
        credential: Credential::Basic { user: user.to_owned(), password: Secret::new(password) },
        timeout: Some(TIMEOUT),
        attempt_timeout: Some(ATTEMPT_TIMEOUT.max(CONNECT_TIMEOUT)),
        unreachable_patience: Some(UNREACHABLE_PATIENCE),
    };
    assert!(config.nodes.len() <= NODES && ANSWER_BYTES > 0);
    let client: Client = Client::new(config)?.begin_anywhere();
    let report = Report {
        slave: "released-program".to_owned(),
        sequence: Some(1),
        epoch: Some("first".to_owned()),
        rows: vec![Row { bytes: 1_234, sourcetype: Some("syslog".to_owned()), ..Row::default() }],
        ..Report::default()
    };
    let mut pace = Pace::default();
    let answer: Result<Acknowledged, ClientError> = client.report(std::slice::from_ref(&report)).await;
    assert!(pace.after(&answer) > Duration::ZERO);
    let first: ReportResult = answer?.results.remove(0);
    assert!(first.is_counted() && first.sequence == Some(1));
    assert_eq!(client.report(&[report]).await?.results[0].status, "duplicate");

    let create = || Request::post(["pools"]).json(&json!({"name": "a b", "stack": "enterprise", "quota": 5}));
    let made: Reply = client.send(create()).await?;
    assert_eq!((made.status, made.json()?["name"].as_str()), (201, Some("a b")));
    let again = client.send(create()).await.expect_err("there is one of that name");
    assert!(!again.may_have_been_done());
    let ClientError::Refused { status: 409, error, .. } = again else { panic!("{again}") };
    let ApiError { code, .. } = *error;
    assert_eq!(code, "pool_exists");
    assert_eq!(client.send(Request::get(["pools", "a b"])).await?.json()?["quota_bytes"], 5);
    let one: Client = client.only(&client.nodes()[0])?;
    assert!(!one.send(Request::root(["livez"])).await?.text().is_empty());

    let mut journal: Journal = client.journal(0, 50).only("kind", Some("report_usage"));
    let records = journal.page().await?;
    assert!(records.iter().any(|record| record["command"] == "report_usage"));
    Ok(journal.position())
}
