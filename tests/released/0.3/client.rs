//! A program that uses what version 0.3 added to `quartermaster::client`: it goes on compiling and working.

use std::collections::BTreeMap;
use std::error::Error;
use std::future::pending;
use std::time::Duration;

use quartermaster::client::types::{self, Refusal, SeatState, Timestamp};
use quartermaster::client::{
    Client, ClientConfig, Credential, Expected, Loss, LossReason, PROOF_BYTES, Program, ProofError, Report, Request,
    Row, Seat, SeatError, SeatRequest, Secret, Verified, host_of, url_of,
};
use serde_json::json;

/// Needs a license of `issuer` for this cluster's site, with five seats of the type `solver` and the feature `gpu`.
pub(crate) async fn run(nodes: Vec<String>, user: &str, password: &str, issuer: &str) -> Result<(), Box<dyn Error>> {
    assert_eq!((url_of("n1:8089")?.as_str(), host_of("[::1]:8089")?.as_str()), ("https://n1:8089", "::1"));
    let mut config = ClientConfig::new(nodes);
    config.credential = Credential::Basic { user: user.to_owned(), password: Secret::new(password) };
    let client = Client::new(config)?;
    typed_reads(&client, user).await?;
    conditional_writes(&client).await?;
    let program = Program::new(issuer, "2026-01-01")?;
    licensed_seat(&client, &program).await?;
    proofs(&client, &program).await
}

async fn typed_reads(client: &Client, user: &str) -> Result<(), Box<dyn Error>> {
    // Every field is named, so a new one breaks this program.
    let row = Row { bytes: 77, sourcetype: None, host: None, source: None, index: None };
    let report = Report {
        slave: "third-program".to_owned(),
        sequence: Some(1),
        epoch: None,
        report_id: None,
        pool: None,
        time: None,
        rows: vec![row],
        levels: BTreeMap::new(),
    };
    assert!(client.report(&[report]).await?.results[0].is_counted());
    let slave: types::Slave = client.slave("third-program").await?;
    assert_eq!(slave.used_bytes, 77);
    assert!(client.slaves().await?.iter().any(|listed| listed.slave == slave.slave));

    let cluster: types::Cluster = client.cluster().await?;
    assert_eq!(cluster.leader, Some(cluster.members[0].id));
    assert_eq!(client.whoami().await?.username, user);
    assert_eq!(client.settings().await?.retention_days, 35);
    assert_eq!(client.record(1).await?.command, "init_cluster");
    assert!(client.stacks().await?.iter().any(|stack| stack.id == "enterprise" && stack.used_bytes >= 77));
    assert_eq!(client.list::<types::License>("licenses").await?.len(), client.licenses().await?.len());
    assert!(client.list::<types::Source>("sources").await?.is_empty());
    let _: (Vec<types::Message>, types::Forecast) = (client.messages().await?, client.forecast().await?);
    Ok(())
}

async fn conditional_writes(client: &Client) -> Result<(), Box<dyn Error>> {
    let create = Request::post(["pools"]).json(&json!({"name": "third", "stack": "enterprise", "quota": 5}));
    let pool: types::Pool = client.send(create).await?.read()?;
    assert!(client.pools().await?.iter().any(|listed| listed.name == pool.name));
    let edit = |text| Request::patch(["pools", "third"]).json(&json!({"description": text}));
    client.send(edit("first").if_match(pool.etag.as_deref())).await?;
    let stale = client.send(edit("second").if_match(pool.etag.as_deref())).await.expect_err("it has changed");
    assert!(matches!(stale.refusal(), Some(Refusal::ChangedMeanwhile { .. })), "{stale}");
    assert_eq!(client.pool("third").await?.description, "first");

    let role = || Request::put(["roles", "third"]).json(&json!({"rights": ["view"]})).if_absent();
    client.send(role()).await?;
    let taken = client.send(role()).await.expect_err("it exists");
    assert!(matches!(taken.refusal(), Some(Refusal::NameTaken { .. })), "{taken}");
    Ok(())
}

async fn licensed_seat(client: &Client, program: &Program) -> Result<(), Box<dyn Error>> {
    let mut request = SeatRequest::licensed("solver", program.clone());
    (request.workers, request.all_workers, request.wait) = (Some(2), true, Some(Duration::from_secs(60)));
    (request.grace, request.notice) = (Duration::ZERO, Duration::ZERO);
    let seat: Seat = client.take_seat(request).await?;
    let Verified { seat: number, workers, features, valid_for, lease, .. } = seat.verified().ok_or("not verified")?;
    assert_eq!((number, workers, seat.details().state), (seat.details().seat, 2, SeatState::Held));
    assert!(seat.has_feature("gpu") && features.len() == 1 && valid_for > lease);
    let solver = client.seat_types().await?.into_iter().find(|kind| kind.product == "solver").ok_or("no type")?;
    assert_eq!((solver.count, solver.used), (5, 1));
    seat.give_back().await?;
    assert!(client.sessions().await?.is_empty());

    let unknown: SeatError = client.take_seat(SeatRequest::new("nothing")).await.expect_err("no such type");
    assert!(matches!(unknown, SeatError::Client(_)) && !unknown.is_temporary(), "{unknown}");

    client.send(Request::patch(["seats", "solver"]).json(&json!({"lease_ms": 10_000}))).await?;
    let mut seat = client.take_seat_until(SeatRequest::new("solver"), pending(), |_progress: &str| {}).await?;
    let renewed: types::Seat = seat.renewed().await?;
    client.send(Request::post(["sessions", &renewed.seat.to_string(), "release"]).json(&json!({}))).await?;
    let Loss { reason, stop_by: _, .. } = seat.lost().await;
    assert_eq!(reason, LossReason::Released);
    Ok(())
}

async fn proofs(client: &Client, program: &Program) -> Result<(), Box<dyn Error>> {
    let mut request = SeatRequest::new("solver");
    request.client = "third".to_owned();
    let taken: types::SeatAnswer = client.check_out(&request, true, pending(), |_progress: &str| {}).await?;
    assert!(taken.token.is_some());
    let nonce = "ab".repeat(16);
    let proof: Vec<u8> = client.seat_proof(taken.seat.seat, &nonce).await?;
    assert!(proof.len() <= PROOF_BYTES);
    let fresh = Expected::fresh("solver", "third", &nonce);
    assert_eq!(program.verify(&proof, &fresh)?.seat, taken.seat.seat);
    let replayed = program.verify(&proof, &Expected::fresh("solver", "third", "cd".repeat(16)));
    assert_eq!(replayed, Err(ProofError::Replayed));
    assert_eq!(program.verify(&proof, &Expected::borrowed("solver", "third")), Err(ProofError::NotBorrowed));
    let later = Timestamp::from_millis(taken.seat.since.millis() + 2 * 86_400_000);
    assert_eq!(program.verify_at(&proof, &fresh, later).map_err(|error| error.code()), Err("wrong_clock"));
    Ok(())
}
