//! A program that uses what version 0.6 added to `quartermaster::client`. It must keep compiling and working.

use std::error::Error;

use quartermaster::client::types::{self, QuotaWord, Remedy, Timestamp};
use quartermaster::client::{BacklogReport, Client, ClientConfig, Credential, Report, Request, Row, Secret};
use serde_json::json;

const NAME: &str = "sixth";
const DAY_MS: u64 = 86_400_000;

/// Needs nodes that serve plain HTTP, and a license for the stack `enterprise` that has quota to spare.
pub(crate) async fn run(nodes: Vec<String>, user: &str, password: &str) -> Result<(), Box<dyn Error>> {
    let client = sign_in(nodes, user, password).await?;

    accounts(&client, user).await?;
    licenses(&client).await?;
    pools(&client).await?;
    backlog(&client).await?;
    agents(&client).await?;
    sources(&client).await?;
    seats(&client).await?;
    journal(&client).await?;
    requests(&client, user).await?;

    client.unbind_seats(NAME).await?;
    client.forget_source(NAME).await?;
    Ok(client.delete_pool(NAME).await?)
}

/// Returns a client that starts with an invalid token, and gets a valid one from its credential source.
async fn sign_in(nodes: Vec<String>, user: &str, password: &str) -> Result<Client, Box<dyn Error>> {
    let mut config = ClientConfig::new(nodes);
    let token = Client::new(config.clone())?.login(&types::LoginRequest::new(user, password)).await?.token;

    config.credential = Credential::Bearer(Secret::new("invalid"));
    let client = Client::new(config)?;
    let error = client.whoami().await.expect_err("the token is invalid");
    assert_eq!((error.node_status(), error.is_foreign()), (Some(401), false));

    Ok(client.with_credential_source(move || Some(Credential::Bearer(Secret::new(&token)))))
}

async fn accounts(client: &Client, user: &str) -> Result<(), Box<dyn Error>> {
    assert_eq!(client.whoami().await?.seat, None);
    assert!(client.users().await?.contains(&client.user(user).await?));
    assert!(client.tokens().await?.iter().any(|token| token.user == user));
    assert!(client.roles().await?.contains(&client.role("admin").await?));
    assert_eq!(client.user_rights(user).await?.rights.len(), client.rights().await?.items.len());
    assert!(client.oidc().await?.warnings.is_empty());

    client.put_user_group(NAME, &types::NewUserGroup::default()).await?;
    assert!(client.user_groups().await?.iter().any(|group| group.name == NAME));
    assert_eq!(client.user_group(NAME).await?.member_count, 0);
    Ok(client.delete_user_group(NAME).await?)
}

async fn licenses(client: &Client) -> Result<(), Box<dyn Error>> {
    let stack = client.stack("enterprise").await?;
    assert!(client.license_group(&stack.group).await?.active);
    assert!(client.license_groups().await?.items.iter().any(|group| group.name == stack.group));

    let license = client.license(&stack.licenses[0]).await?;
    assert!(!license.unused);
    assert!(!client.send(Request::license_text(&license.id)).await?.text().is_empty());

    let key = client.issuer_key(&license.key.ok_or("not signed")?).await?;
    assert!(client.issuer_keys().await?.contains(&key));
    Ok(())
}

async fn pools(client: &Client) -> Result<(), Box<dyn Error>> {
    let before = client.stack("enterprise").await?.unallocated_bytes.ok_or("no unallocated bytes")?;
    let mut pool = types::NewPool::new(NAME, "enterprise", QuotaWord::Bytes(100));
    pool.slaves = vec![NAME.to_owned()];
    client.create_pool(&pool).await?;
    assert_eq!(client.stack("enterprise").await?.unallocated_bytes, Some(before - 100));

    client.send(Request::report(&[report(1, None)])).await?;
    let items = client.attention().await?.items;
    assert!(items.iter().any(|item| item.remedy == Some(Remedy::RaiseQuota) && item.target.as_deref() == Some(NAME)));

    let message = client.messages().await?.pop().ok_or("no message about the pool")?;
    assert_eq!(client.message(&message.id).await?.id, message.id);
    Ok(())
}

fn report(sequence: u64, time: Option<Timestamp>) -> Report {
    Report {
        slave: NAME.to_owned(),
        sequence: Some(sequence),
        time: time.map(|time| time.to_string()),
        rows: vec![Row { bytes: 200, ..Row::default() }],
        ..Report::default()
    }
}

async fn backlog(client: &Client) -> Result<(), Box<dyn Error>> {
    let terms: types::LateUsageTerms = client.headroom(&[NAME.to_owned()]).await?.late_usage.ok_or("no late usage")?;
    assert_eq!(terms.zone, client.settings().await?.zone);

    // The cluster did not exist on that day.
    let old = Timestamp::from_millis(terms.final_before.millis() - DAY_MS);
    let reports = [report(2, Some(old)), report(3, None)].map(|one| BacklogReport::new(one, Some(terms.unsent_at)));
    assert_eq!((reports[0].report.sequence, reports[0].unsent_at), (Some(2), Some(terms.unsent_at)));

    let results = client.report_late(&reports).await?.results;
    assert_eq!((results[0].reason.as_deref(), results[1].status.as_str()), (Some("too_old"), "accepted"));
    let again = client.send(Request::report_late(&reports[1..])).await?.json()?;
    assert_eq!(again["results"][0]["status"], "duplicate");

    let history: types::UsageHistory = client.send(Request::usage_days()).await?.read()?;
    assert!(history.unadjusted_days.is_empty());
    assert!(!client.usage_hours().await?.hours.is_empty());
    Ok(())
}

async fn agents(client: &Client) -> Result<(), Box<dyn Error>> {
    let mut check_in = types::AgentCheckIn::default();
    check_in.host = NAME.into();
    check_in.id = NAME.into();
    client.check_in_agent(&check_in).await?;
    assert!(client.agents().await?.iter().any(|agent| agent.host == NAME));
    Ok(client.forget_agents(NAME).await?)
}

async fn sources(client: &Client) -> Result<(), Box<dyn Error>> {
    client.bind_seats(NAME, &types::NewSeatBinding::new(NAME, "mesher")).await?;
    let reading: types::SourceReading = serde_json::from_value(json!({
        "kind": "flexnet",
        "licenses": [{"id": "m", "label": "mesher", "kind": "feature", "meter": "mesher", "unit": "seats", "amount": 5}],
        "meters": [{"name": "mesher", "unit": "seats", "daily": false, "limit": 5, "used": 2}],
        "holders": {"interval_ms": 180_000, "hosts": {}},
        "survey": {"holders": {"mesher": [{"state": "checked_out", "seats": 2, "name": "desk-1"}]}},
    }))?;
    client.report_source(NAME, &reading).await?;

    assert_eq!(client.source(NAME).await?.name, NAME);
    assert!(client.sources().await?.iter().any(|source| source.name == NAME));
    assert!(client.source_features().await?.iter().any(|feature| feature.source == NAME));
    assert!(client.source_holders().await?.iter().any(|one| one.holder.name == "desk-1"));
    assert!(client.source_licenses().await?.iter().any(|license| license.sources == [NAME]));
    Ok(())
}

async fn seats(client: &Client) -> Result<(), Box<dyn Error>> {
    assert_eq!(client.seat_type(NAME).await?.available, Some(3));

    let mut checkout = types::CheckoutRequest::default();
    checkout.seat_type = Some(NAME.to_owned());
    let id = client.checkout(&checkout).await?.seat.seat;
    let session = client.session(id).await?;
    assert!(session.bound && !session.overcommitted);
    assert!(client.seat_queue(NAME).await?.is_empty());
    Ok(client.return_session(id).await?)
}

async fn journal(client: &Client) -> Result<(), Box<dyn Error>> {
    let cluster = client.cluster().await?;
    let transfer: Option<&types::SnapshotTransfer> = cluster.members[0].snapshot_transfer.as_ref();
    assert_eq!(transfer.map(|transfer| (transfer.received_bytes, transfer.percent)), None);
    assert!(cluster.members[0].unreachable_peers.is_empty());
    assert_eq!(client.signed_position().await?.cluster_id, cluster.cluster_id);

    let request =
        Request::journal().query("before", cluster.applied_seq + 1).query("object", NAME).query("describe", true);
    let page: types::JournalPage = client.send(request).await?.read()?;
    assert!(!page.changes.is_empty());
    Ok(())
}

/// Uses the constructors that the other functions do not call themselves.
async fn requests(client: &Client, user: &str) -> Result<(), Box<dyn Error>> {
    assert!(client.openapi().await?["paths"].is_object());

    let reads = [
        Request::whoami(),
        Request::user(user),
        Request::pools(),
        Request::pool(NAME),
        Request::slave(NAME),
        Request::headroom(&[NAME.to_owned()]),
        Request::source_days(NAME),
        Request::seat_days(NAME),
        Request::usage_top(),
        Request::usage_totals(),
        Request::usage_changes(),
        Request::cluster(),
        Request::record(1),
        Request::journal_digest().query("seq", 1),
    ];
    for request in reads {
        assert!(client.send(request).await?.json()?.is_object());
    }

    let _: [fn() -> Request; 4] =
        [Request::backup, Request::true_up_report, Request::journal_chain, Request::journal_checksums];
    let _: fn(u64) -> Request = Request::seat_proof;
    Ok(())
}
