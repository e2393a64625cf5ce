//! A program that uses what version 0.5 added to `quartermaster::client`. It must keep compiling and working.

use std::error::Error;

use quartermaster::client::types::{self, DayState, GateState, Holding, Percent, PeriodPreset, QuotaWord};
use quartermaster::client::{
    Client, ClientConfig, ClientError, Credential, IdToken, JobEnd, LossReason, Period, Report, Request, Row,
    SeatRequest, Secret, StatementScope,
};
use serde_json::json;

const NAME: &str = "fifth";
const SLAVE: &str = "fifth@host";
const RESERVATION: &str = "HOST_GROUP cluster";

/// Needs nodes that serve plain HTTP and have no OpenID Connect providers, and a license for the stack `enterprise`.
/// `licenses` are two more that the cluster would accept.
pub(crate) async fn run(
    nodes: Vec<String>,
    user: &str,
    password: &str,
    licenses: [Vec<u8>; 2],
) -> Result<(), Box<dyn Error>> {
    let _: fn(ClientError) -> LossReason = LossReason::NotReplaced;

    let mut config = ClientConfig::new(nodes);
    let anonymous = Client::new(config.clone())?;
    let login = anonymous.login(&types::LoginRequest::new(user, password)).await?;
    config.credential = Credential::Bearer(Secret::new(&login.token));
    let client = Client::with_server_name(config, None, Some("licenses.example"))?;

    gates(&client).await?;
    agents(&client).await?;
    adjustments(&client).await?;
    identities(&client, &anonymous).await?;
    holders(&client).await?;
    jobs(&client).await?;
    replacement(&client, licenses).await?;

    client.unbind_seats(NAME).await?;
    client.forget_source(NAME).await?;
    Ok(client.delete_pool(NAME).await?)
}

async fn gates(client: &Client) -> Result<(), Box<dyn Error>> {
    let mut pool = types::NewPool::new(NAME, "enterprise", QuotaWord::Bytes(100));
    pool.slaves = vec![SLAVE.to_owned()];
    pool.near_at = Some("50%".parse::<Percent>()?);
    pool.warn_only = Some(true);
    let gate: types::PoolGate = client.create_pool(&pool).await?.gate.ok_or("no gate")?;
    assert_eq!((gate.budget_bytes, gate.near_at, gate.warn_only), (Some(100), Percent(5_000), true));

    let mut changes = types::PoolChanges::default();
    changes.close_at = Some(Percent(7_550));
    changes.warn_only = Some(false);
    assert_eq!(client.edit_pool(NAME, &changes).await?.gate.ok_or("no gate")?.close_at.to_string(), "75.5%");

    let mut opening = types::GateOpening::default();
    opening.until = Some("2h".to_owned());
    assert!(client.open_gate(NAME, &opening).await?.gate.ok_or("no gate")?.open_until.is_some());
    client.cancel_opening(NAME).await?;
    assert!(client.pool(NAME).await?.gate.ok_or("no gate")?.open_until.is_none());
    Ok(())
}

async fn agents(client: &Client) -> Result<(), Box<dyn Error>> {
    let headroom = client.headroom(&[SLAVE.to_owned()]).await?;
    assert!(headroom.tracks_agents && headroom.pools[NAME].gate.is_some());

    let mut gate = types::EnforcedGate::default();
    gate.pool = NAME.into();
    gate.slave = SLAVE.into();
    gate.state = GateState::Closed;
    gate.until = headroom.day_ends;

    let mut check_in = types::AgentCheckIn::default();
    check_in.host = NAME.into();
    check_in.id = NAME.into();
    check_in.gates.push(gate);
    client.send(Request::post(["agents"]).json(&check_in)).await?;
    assert_eq!(client.list::<types::Agent>("agents").await?[0].closed_pools, [NAME]);

    client.forget_agents(NAME).await?;
    assert!(client.list::<types::Agent>("agents").await?.is_empty());
    Ok(())
}

async fn adjustments(client: &Client) -> Result<(), Box<dyn Error>> {
    let rows = vec![Row { bytes: 95, ..Row::default() }];
    client.report(&[Report { slave: SLAVE.to_owned(), sequence: Some(1), rows, ..Report::default() }]).await?;

    let today = client.headroom(&[SLAVE.to_owned()]).await?.day;
    let adjustment = types::NewAdjustment::new(today, Some(NAME.to_owned()), -30);
    client.clone().with_reason("old logs were counted")?.adjust_usage(&adjustment).await?;
    assert_eq!(client.pool(NAME).await?.adjusted_bytes, Some(65));

    let statement = client.statement(Period::Preset(PeriodPreset::Recent), &StatementScope::All, None).await?;
    assert!(statement.pools.iter().any(|pool| pool.name.as_deref() == Some(NAME) && pool.used_bytes == 65));
    let history: types::UsageHistory = client.send(Request::get(["usage", "days"])).await?.read()?;
    assert!(history.days.iter().any(|day| day.state == Some(DayState::Provisional) && day.reported_bytes.is_some()));
    Ok(())
}

async fn identities(client: &Client, anonymous: &Client) -> Result<(), Box<dyn Error>> {
    client.create_user(&types::NewUser::new(NAME, "the first long password")).await?;
    let mut trust = types::TrustRules::default();
    trust.rules.push(types::TrustRule { provider: "ci".to_owned(), claims: [("ref".into(), "main".into())].into() });
    assert_eq!(client.set_trust(NAME, &trust).await?.broad_trust, trust.rules);
    assert_eq!(client.check_oidc(None).await?.warnings.len(), 1);
    trust.intended = Some(trust.rules.clone());
    assert_eq!(client.set_trust(NAME, &trust).await?.intended_trust, trust.rules);

    let mut identity = types::NewIdentity::default();
    identity.provider = "corp".into();
    identity.subject = "7".into();
    assert!(client.attach_identity(NAME, &identity).await.is_err_and(|error| error.to_string().contains("corp")));

    let mut request = types::PeopleMove::default();
    request.from_issuer = "https://former.example".into();
    request.provider = "corp".into();
    let moved: Result<types::MovedPeople, ClientError> = client.move_people(&request).await;
    assert!(moved.is_err_and(|error| error.to_string().contains("corp")));

    let job = anonymous.clone().with_id_token(IdToken::new(Secret::new("invalid")))?;
    let job = job.expecting_seats(&[SeatRequest::new(NAME)]);
    assert!(job.whoami().await.expect_err("the token is invalid").is_denied());
    Ok(client.delete_user(NAME).await?)
}

async fn holders(client: &Client) -> Result<(), Box<dyn Error>> {
    let mut binding = types::NewSeatBinding::new(NAME, "simulator");
    binding.reservations = Some(vec![RESERVATION.to_owned()]);
    assert_eq!(client.bind_seats(NAME, &binding).await?.binding.ok_or("not bound")?.reservations, [RESERVATION]);

    let mut holder = types::FeatureHolder::default();
    holder.state = Holding::Reserved;
    holder.seats = 2;
    holder.name = RESERVATION.into();
    let mut survey = types::SourceSurvey::default();
    survey.holders.insert("simulator".to_owned(), vec![holder.clone()]);
    let reading = json!({
        "kind": "flexnet", "licenses": [], "holders": {"interval_ms": 180_000, "hosts": {}}, "survey": survey,
        "meters": [{"name": "simulator", "unit": "seats", "daily": false, "limit": 5, "used": 0}],
    });
    client.send(Request::post(["sources", NAME, "readings"]).json(&reading)).await?;

    let features = client.list::<types::SourceFeature>("source-features").await?;
    assert!(features.iter().any(|feature| feature.source == NAME && feature.reserved == Some(2)));
    assert_eq!(client.list::<types::SourceHolder>("source-holders").await?[0].holder, holder);
    Ok(())
}

async fn jobs(client: &Client) -> Result<(), Box<dyn Error>> {
    // Under rules 9, the first of these was 0, because success was wrongly taken as evidence of a checkout.
    for (end, withheld) in [(JobEnd::Succeeded, 5), (JobEnd::Refused, 5)] {
        let mut request = SeatRequest::new(NAME);
        request.workers = Some(5);
        client.take_seat(request).await?.release_after(Some(end)).await?;

        let seat_type: types::SeatType = client.send(Request::get(["seats", NAME])).await?.read()?;
        assert_eq!(seat_type.binding.ok_or("not bound")?.withheld, withheld);
    }
    Ok(())
}

async fn replacement(client: &Client, [old, new]: [Vec<u8>; 2]) -> Result<(), Box<dyn Error>> {
    let replaced = [client.install_license(old).await?.id];
    let installed = client.replace_licenses(&replaced, new).await?;
    assert!(client.licenses().await?.iter().all(|license| license.id != replaced[0]));
    Ok(client.remove_license(&installed.id).await?)
}
