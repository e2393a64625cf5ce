//! A program that uses what version 0.7 added to `quartermaster::client`. It must keep compiling and working.

use std::error::Error;

use quartermaster::client::types::{
    self, HostMatch, MissingReason, NoticeKind, PeriodPreset, PoolFilter, QueueOrder, QuotaWord, WaitReason,
};
use quartermaster::client::{
    Client, ClientConfig, Credential, Discovery, JobEnd, Members, Period, Report, Request, Row, SeatRequest, Secret,
    StatementScope,
};
use serde_json::json;

const NAME: &str = "seventh";
const LOG: &str = "/var/log/seventh.log";

/// Needs nodes that serve plain HTTP, and a license for the stack `enterprise` that has quota to spare.
pub(crate) async fn run(nodes: Vec<String>, user: &str, password: &str) -> Result<(), Box<dyn Error>> {
    let mut config = ClientConfig::new(nodes);
    let token = Client::new(config.clone())?.login(&types::LoginRequest::new(user, password)).await?.token;
    config.credential = Credential::Bearer(Secret::new(&token));
    let client = discover(Client::new(config)?).await?;

    pools(&client).await?;
    notices(&client).await?;
    bind(&client).await?;
    shared_queue(&client, user).await?;

    client.unbind_seats(NAME).await?;
    client.forget_source(NAME).await?;
    Ok(client.delete_pool(NAME).await?)
}

/// Returns a client that starts with the members that an earlier one has saved.
async fn discover(client: Client) -> Result<Client, Box<dyn Error>> {
    let discovery = Discovery::default();
    let client = client.with_discovery(discovery.clone());
    let cluster = client.cluster().await?;
    let former: &[types::FormerMember] = &cluster.former_members;
    assert!(former.is_empty() && !cluster.members[0].trusted_sites.is_empty());

    let members = discovery.members().ok_or("no members were discovered")?;
    assert_eq!(members.nodes.len(), cluster.members.len());
    assert!(discovery.untrusted().is_empty());

    let saved: Members = serde_json::from_value(json!({"cluster_id": cluster.cluster_id, "nodes": members.nodes}))?;
    assert_eq!(saved, members);
    Ok(client.without_discovery().with_discovery(Discovery::new(Some(saved))))
}

async fn pools(client: &Client) -> Result<(), Box<dyn Error>> {
    let mut pool = types::NewPool::new(NAME, "enterprise", QuotaWord::Bytes(100));
    pool.slaves = vec![NAME.to_owned()];
    client.create_pool(&pool).await?;

    let rows = vec![Row { bytes: 200, ..Row::default() }];
    let report = Report { slave: NAME.to_owned(), sequence: Some(1), rows, ..Report::default() };
    client.send(Request::report(&[report])).await?;
    assert!(PoolFilter::Over.matches(&client.pool(NAME).await?));

    let items = client.attention().await?.items;
    let item = items.iter().find(|item| item.name.as_deref() == Some(NAME)).ok_or("no item about the pool")?;
    let _: Option<types::Timestamp> = item.due_at;
    assert_eq!(item.summarizes, None);

    let identity: types::SlaveIdentity = client.slave_identity(NAME, Some(NAME)).await?;
    assert_eq!((identity.host_match, identity.idle_ms.is_some()), (HostMatch::Keep, true));
    Ok(())
}

async fn notices(client: &Client) -> Result<(), Box<dyn Error>> {
    let mut notice = types::SlaveNotice::default();
    notice.slave = NAME.to_owned();
    notice.kind = NoticeKind::Unreadable;
    notice.subject = LOG.to_owned();
    notice.from = client.cluster().await?.time;
    notice.to = notice.from;
    notice.detail = "permission denied".to_owned();

    let mut report = types::NoticeReport::default();
    report.notices = vec![notice];
    let receipt: types::NoticeReceipt = client.report_notices(&report).await?;
    assert!(receipt.denied.is_empty());

    let statement = client.statement(Period::Preset(PeriodPreset::Recent), &StatementScope::All, None).await?;
    let missing: &types::MissingData = statement.missing_data.first().ok_or("no missing data")?;
    assert_eq!((missing.slave.as_str(), missing.pool.as_deref()), (NAME, Some(NAME)));
    assert_eq!((&missing.reason, missing.path.as_deref()), (&MissingReason::Unreadable, Some(LOG)));
    assert!(missing.cause().contains(LOG) && !missing.days().is_empty());
    let overlaps: &[types::PossibleOverlap] = &statement.possible_overlaps;
    assert!(overlaps.is_empty());

    report.notices[0].withdrawn = true;
    client.send(Request::report_notices(&report)).await?;
    assert!(client.renewals(Period::Between(missing.from, missing.to), 90).await?.missing_data.is_empty());
    client.renewals(Period::Preset(PeriodPreset::Observed), 90).await?;
    Ok(())
}

async fn bind(client: &Client) -> Result<(), Box<dyn Error>> {
    client.bind_seats(NAME, &types::NewSeatBinding::new(NAME, "mesher")).await?;
    let reading: types::SourceReading = serde_json::from_value(json!({
        "kind": "flexnet",
        "licenses": [],
        "meters": [{"name": "mesher", "unit": "seats", "daily": false, "limit": 5, "used": 0}],
        "holders": {"interval_ms": 180_000, "hosts": {}},
    }))?;
    Ok(client.report_source(NAME, &reading).await?)
}

async fn shared_queue(client: &Client, user: &str) -> Result<(), Box<dyn Error>> {
    let mut changes = types::SeatRulesChanges::default();
    changes.order = Some(QueueOrder::Fair);
    assert_eq!(
        client.set_seat_rules(NAME, &changes).await?.rules.and_then(|rules| rules.order),
        Some(QueueOrder::Fair)
    );

    let seat = client.take_seat(SeatRequest::new(NAME)).await?;
    let principal = format!("user:{user}");
    let seat_type = client.limit_seats(NAME, &principal, &types::NewSeatLimit::new(1)).await?;
    let limits: Vec<types::SeatLimit> = seat_type.limits.ok_or("no limits")?;
    assert_eq!((&limits[0].principal, limits[0].tokens, limits[0].used), (&principal, 1, 1));

    let checkout: types::CheckoutRequest = serde_json::from_value(json!({"type": NAME, "queue": true}))?;
    let waiting = client.checkout(&checkout).await?.seat;
    assert!(waiting.keeps_places && waiting.why_waiting().is_some());
    assert_eq!((waiting.reason, waiting.limit_of), (Some(WaitReason::Limit), Some(principal)));

    let mut cancellation = types::CancelWaitingRequest::default();
    cancellation.seat_type = Some(NAME.to_owned());
    let result: types::CancelledWaiting = client.cancel_waiting(user, &cancellation).await?;
    assert_eq!(result.cancelled, 1);

    seat.release_after(Some(JobEnd::Unused)).await?;
    assert_eq!(client.seat_type(NAME).await?.binding.ok_or("not bound")?.withheld, 0);
    Ok(())
}
