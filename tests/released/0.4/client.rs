//! A program that uses what version 0.4 added to `quartermaster::client`. It must keep compiling and working.

use std::error::Error;

use quartermaster::client::types::{self, Cents, PeriodPreset, QuotaState, QuotaWord};
use quartermaster::client::{
    AttemptKind, Client, ClientConfig, Credential, IdToken, MAX_NODES, MAX_PROOF_BYTES, MAX_RESPONSE_BYTES, Period,
    Proxy, Report, Request, Row, SeatRequest, Secret, StatementScope, TIMEOUT, UNREACHABLE_TIMEOUT,
};
use serde_json::json;

const NAME: &str = "fourth";
const SLAVE: &str = "fourth@host";

/// Needs nodes that serve plain HTTP and have no OpenID Connect providers, and a license for the stack `enterprise`.
pub(crate) async fn run(nodes: Vec<String>, user: &str, password: &str) -> Result<(), Box<dyn Error>> {
    const { assert!(MAX_NODES >= 32 && MAX_PROOF_BYTES <= MAX_RESPONSE_BYTES) };
    assert!(UNREACHABLE_TIMEOUT < TIMEOUT);

    let mut config = ClientConfig::new(nodes);
    let anonymous = Client::new(config.clone())?;
    let login = anonymous.login(&types::LoginRequest::new(user, password)).await?;
    config.credential = Credential::Bearer(Secret::new(&login.token));
    // Plain HTTP does not go through the proxy.
    let proxy = Proxy::new(&config.nodes[0])?;
    let client = Client::with_proxy(config, Some(proxy))?.with_random_start();

    accounts(&client).await?;
    identities(&client, &anonymous).await?;
    pools(&client).await?;
    statements(&client).await?;
    bound_seats(&client).await?;
    cluster(&client).await?;

    client.delete_pool(NAME).await?;
    client.delete_user_group(NAME).await?;
    client.delete_user(NAME).await?;
    client.delete_role(NAME).await?;
    client.logout().await?;
    assert!(client.whoami().await.expect_err("the login has ended").is_denied());
    Ok(())
}

async fn accounts(client: &Client) -> Result<(), Box<dyn Error>> {
    assert_eq!(client.put_role(NAME, &types::RoleRights::new(["view"])).await?.rights, ["view"]);
    let mut user = types::NewUser::new(NAME, "the first long password");
    user.roles = vec![NAME.to_owned()];
    assert_eq!(client.create_user(&user).await?.roles, [NAME]);
    client.set_password(NAME, &types::NewPassword::new("the second long password")).await?;
    assert!(client.unlock_user(NAME).await?.lock_outs.is_empty());

    let mut changes = types::UserChanges::default();
    changes.source = Some(Some(NAME.to_owned()));
    assert_eq!(client.edit_user(NAME, &changes).await?.source.as_deref(), Some(NAME));

    client.put_user_group(NAME, &types::NewUserGroup::default()).await?;
    let mut members = types::UserGroupChanges::default();
    members.add.push(NAME.to_owned());
    assert_eq!(client.edit_user_group(NAME, &members).await?.member_count, 1);

    let mut request = types::NewToken::default();
    request.restricted = true;
    let token = client.create_token(&request).await?.facts;
    assert!(token.restricted && token.last_used.is_none());
    Ok(client.revoke_token(token.id).await?)
}

async fn identities(client: &Client, anonymous: &Client) -> Result<(), Box<dyn Error>> {
    // Every field of a rule and a link is named, so a new one breaks this program.
    let mut trust = types::TrustRules::default();
    trust.rules.push(types::TrustRule { provider: "ci".to_owned(), claims: [("sub".into(), "job".into())].into() });
    assert_eq!(client.set_trust(NAME, &trust).await?.trust, trust.rules);

    let mut links = types::GroupLinks::default();
    links.links.push(types::GroupLink { provider: "corp".to_owned(), group: "staff".to_owned() });
    assert_eq!(client.set_links(NAME, &links).await?.links, links.links);

    assert!(client.check_oidc(None).await?.providers.is_empty());
    let rejected = anonymous.login_with_id_token(&types::IdTokenRequest::new("invalid")).await;
    assert!(rejected.is_err_and(|error| error.is_denied()));

    let job = anonymous.clone().with_id_token(IdToken::new(Secret::new("invalid")).with_user(Some(NAME.to_owned())))?;
    assert!(job.whoami().await.expect_err("the token is invalid").is_denied());
    job.end_id_token_login().await?;

    let job = anonymous.clone().with_id_token(IdToken::from_file("missing.jwt"))?;
    assert!(job.whoami().await.expect_err("the file is missing").to_string().contains("missing.jwt"));
    Ok(())
}

async fn pools(client: &Client) -> Result<(), Box<dyn Error>> {
    let mut pool = types::NewPool::new(NAME, "enterprise", QuotaWord::Bytes(10));
    pool.owner = Some(NAME.to_owned());
    pool.slaves = vec!["fourth@*".to_owned()];
    let created = client.create_pool(&pool).await?;
    assert_eq!(created.owner, pool.owner);

    let mut changes = types::PoolChanges::default();
    changes.quota = Some(QuotaWord::Bytes(100));
    client.send(Request::edit_pool(NAME, &changes).if_match(created.etag.as_deref())).await?;
    assert_eq!(client.edit_pool(NAME, &changes).await?.quota_bytes, Some(100));

    let rows = vec![Row { bytes: 95, ..Row::default() }];
    client.report(&[Report { slave: SLAVE.to_owned(), sequence: Some(1), rows, ..Report::default() }]).await?;
    let headroom: types::Headroom = client.headroom(&[SLAVE.to_owned()]).await?;
    assert_eq!(headroom.slaves[SLAVE].as_deref(), Some(NAME));
    assert_eq!(headroom.pools[NAME].state, QuotaState::Near);

    let moved = client.move_slaves(NAME, &types::MovedSlaves::new([SLAVE])).await?;
    assert!(moved.slaves.iter().any(|slave| slave == SLAVE));
    Ok(())
}

async fn statements(client: &Client) -> Result<(), Box<dyn Error>> {
    let today = client.headroom(&[SLAVE.to_owned()]).await?.day;
    let scope = StatementScope::Stack("enterprise".to_owned());
    let statement = client.statement(Period::Since(today), &scope, Some("12.50".parse::<Cents>()?)).await?;
    assert!(statement.pools.iter().any(|pool| pool.name.as_deref() == Some(NAME) && pool.used_bytes == 95));
    assert_eq!(statement.pools.iter().filter_map(|pool| pool.cost_cents).sum::<u64>(), 1_250);

    let request = Request::statement(Period::Preset(PeriodPreset::LastYear), &StatementScope::All, None);
    assert_eq!(client.send(request).await?.read::<types::Statement>()?.used_bytes, 0);
    assert_eq!(client.renewals(Period::Between(today, today), 90).await?.to, today);
    Ok(())
}

async fn bound_seats(client: &Client) -> Result<(), Box<dyn Error>> {
    let mut binding = types::NewSeatBinding::new(NAME, "simulator");
    binding.spare = 1;
    assert!(client.bind_seats(NAME, &binding).await?.binding.ok_or("not bound")?.stale);

    let reading = json!({
        "kind": "flexnet", "licenses": [], "holders": {"interval_ms": 180_000, "hosts": {}},
        "meters": [{"name": "simulator", "unit": "seats", "daily": false, "limit": 5, "used": 2}],
    });
    client.send(Request::post(["sources", NAME, "readings"]).json(&reading)).await?;
    let mut rules = types::SeatRulesChanges::default();
    rules.per_user = Some(Some(1));
    assert_eq!(client.set_seat_rules(NAME, &rules).await?.binding.ok_or("not bound")?.outside, Some(2));
    assert_eq!(client.reserve_seats(NAME, "user:fourth", &types::NewReservation::new(1)).await?.kept, 1);

    // Only one seat is left, so each checkout shows that the previous session has ended.
    let mut checkout = types::CheckoutRequest::default();
    checkout.seat_type = Some(NAME.to_owned());
    client.take_seat(SeatRequest::new(NAME)).await?.release().await?;
    let id = client.checkout(&checkout).await?.seat.seat;
    assert_eq!(client.beat_session(id, &types::BeatRequest::default()).await?.seat, id);
    client.return_session(id).await?;
    let id = client.checkout(&checkout).await?.seat.seat;
    client.release_session(id, &types::ReleaseRequest::default()).await?;

    client.unbind_seats(NAME).await?;
    Ok(client.forget_source(NAME).await?)
}

async fn cluster(client: &Client) -> Result<(), Box<dyn Error>> {
    let mut settings = types::SettingsChanges::default();
    settings.retention_days = Some(40);
    assert_eq!(client.change_settings(&settings).await?.retention_days, 40);
    assert!(client.finalize_upgrade().await?.rules >= 8);

    let ticket = client.create_ticket(&types::NewTicket::new("00".repeat(32))).await?;
    client.revoke_ticket(ticket.node).await?;

    let over_tls = Client::new(ClientConfig::new([client.nodes()[0].replace("http:", "https:")]))?;
    let kind = over_tls.cluster().await.expect_err("the node serves plain HTTP").tried()[0].kind();
    assert_eq!(kind, AttemptKind::NotTls);
    assert!(!kind.is_certificate_error());
    Ok(())
}
