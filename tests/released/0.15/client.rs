//! A program that uses `quartermaster::client` as version 0.15 offers it. It must keep compiling and working.

use std::collections::BTreeMap;
use std::error::Error;
use std::future::pending;
use std::time::Duration;

use quartermaster::client::types::{
    self, Cents, CorrectedWarning, DayState, Event, GateState, Holding, HostMatch, MissingReason, NoticeKind, Percent,
    PeriodPreset, PoolFilter, QueueOrder, QuotaState, QuotaWord, Refusal, Remedy, SeatState, Timestamp, WaitReason,
};
use quartermaster::client::{
    ATTEMPT_TIMEOUT, Acknowledged, ApiError, AsOf, AttemptKind, BacklogReport, CONNECT_TIMEOUT, Client, ClientConfig,
    ClientError, Credential, Discovery, Download, Expected, IdToken, JobEnd, Journal, Loss, LossReason, MAX_NODES,
    MAX_PROOF_BYTES, MAX_RESPONSE_BYTES, Members, Newest, Pace, Period, Program, ProofError, Proxy, Reply, Report,
    ReportResult, Request, Row, Seat, SeatError, SeatRequest, Secret, StatementScope, TIMEOUT, UNREACHABLE_TIMEOUT,
    Verified, host_of, port_of, url_of,
};
use serde_json::json;

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

/// The name of the program's pool, user, role, group, source and bound seat type.
const NAME: &str = "released";
const SLAVE: &str = "released@host";
const LOG: &str = "/var/log/released.log";
const RESERVATION: &str = "HOST_GROUP cluster";
const DAY_MS: u64 = 86_400_000;

/// The keys and licenses that the program needs.
pub(crate) struct Documents {
    /// The key of an installed license for this site, with five seats of the type `solver` and the feature `gpu`.
    pub(crate) issuer: String,
    /// Two licenses for the stack `enterprise`.
    pub(crate) volumes: [Vec<u8>; 2],
    /// A Redis license for 24 RAM shards and a larger one, both of which expire.
    pub(crate) shards: [String; 2],
    /// Two licenses with two seats of the type `lapsing`. The second one expires later.
    pub(crate) lapsing: [String; 2],
    /// A key that the cluster does not know, and a license that is signed with it.
    pub(crate) untrusted: [String; 2],
}

/// Needs nodes that serve plain HTTP and have no OpenID Connect providers, and a license for the stack `enterprise`.
pub(crate) async fn run(nodes: Vec<String>, user: &str, password: &str, documents: Documents) -> Result {
    let anonymous = Client::new(ClientConfig::new(nodes.clone()))?;
    let client = discover(sign_in(nodes, user, password).await?).await?;

    accounts(&client, user).await?;
    identities(&client, &anonymous).await?;

    pools(&client).await?;
    reports(&client).await?;
    gates(&client).await?;
    agents(&client).await?;
    statements(&client).await?;
    corrections(&client).await?;
    backlog(&client).await?;
    notices(&client).await?;

    let program = Program::new(&documents.issuer, "2026-01-01")?;
    licensed_seat(&client, &program).await?;
    proofs(&client, &program).await?;
    sources(&client).await?;
    bound_seats(&client).await?;
    shared_queue(&client, user).await?;

    licenses(&client).await?;
    replacement(&client, documents.volumes).await?;
    levels(&client, documents.shards).await?;
    acceptance(&client, documents.lapsing, user).await?;
    untrusted_license(&client, documents.untrusted).await?;

    journal(&client).await?;
    requests(&client, user).await?;
    cluster(&client).await?;
    documents_of_rare_cases()?;

    client.unbind_seats(NAME).await?;
    client.forget_source(NAME).await?;
    client.delete_pool(NAME).await?;
    client.delete_user_group(NAME).await?;
    client.delete_user(NAME).await?;
    client.delete_role(NAME).await?;
    client.logout().await?;
    assert!(client.whoami().await.expect_err("the login has ended").is_denied());
    Ok(())
}

/// Returns a client that starts with an invalid token, and gets a valid one from its credential source.
async fn sign_in(nodes: Vec<String>, user: &str, password: &str) -> Result<Client> {
    const { assert!(MAX_NODES >= 32 && MAX_PROOF_BYTES <= MAX_RESPONSE_BYTES) };
    assert_eq!((url_of("n1:8089")?.as_str(), host_of("[::1]:8089")?.as_str()), ("https://n1:8089", "::1"));
    assert_eq!(port_of("https://n1.example:8189")?, 8189);

    // Every field is named, so a new one breaks this program.
    let mut config = ClientConfig {
        nodes,
        ca_pem: None,
        credential: Credential::Basic { user: user.to_owned(), password: Secret::new(password) },
        timeout: Some(TIMEOUT),
        attempt_timeout: Some(ATTEMPT_TIMEOUT.max(CONNECT_TIMEOUT)),
        unreachable_patience: Some(UNREACHABLE_TIMEOUT),
    };
    let basic = Client::with_server_name(config.clone(), None, Some("licenses.example"))?;
    assert_eq!(basic.whoami().await?.username, user);
    let token = basic.login(&types::LoginRequest::new(user, password)).await?.token;

    // Plain HTTP does not go through the proxy.
    let proxy = Proxy::new(&config.nodes[0])?;
    config.credential = Credential::Bearer(Secret::new("invalid"));
    let client = Client::with_proxy(config, Some(proxy))?.with_random_start();
    let error = client.whoami().await.expect_err("the token is invalid");
    assert_eq!((error.node_status(), error.is_foreign()), (Some(401), false));

    Ok(client.with_credential_source(move || Some(Credential::Bearer(Secret::new(&token)))))
}

/// Returns a client that starts with the members that an earlier one has saved.
async fn discover(client: Client) -> Result<Client> {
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

async fn accounts(client: &Client, admin: &str) -> Result {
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

    assert_eq!(client.whoami().await?.seat, None);
    assert!(client.users().await?.contains(&client.user(admin).await?));
    assert!(client.roles().await?.contains(&client.role(NAME).await?));
    assert!(client.user_groups().await?.iter().any(|group| group.name == NAME));
    assert_eq!(client.user_group(NAME).await?.member_count, 1);
    assert_eq!(client.user_rights(admin).await?.rights.len(), client.rights().await?.items.len());

    let role = Request::put(["roles", NAME]).json(&json!({"rights": ["view"]})).if_absent();
    let taken = client.send(role).await.expect_err("it exists");
    assert!(matches!(taken.refusal(), Some(Refusal::NameTaken { .. })), "{taken}");

    let mut request = types::NewToken::default();
    request.restricted = true;
    let token = client.create_token(&request).await?.facts;
    assert!(token.restricted && token.last_used.is_none());
    assert!(client.tokens().await?.iter().any(|listed| listed.id == token.id));

    (request.renewing, request.ttl_ms) = (true, Some(2 * DAY_MS));
    assert_eq!(
        (token.renews_for_ms, client.create_token(&request).await?.facts.renews_for_ms),
        (None, Some(2 * DAY_MS))
    );
    Ok(client.revoke_token(token.id).await?)
}

async fn identities(client: &Client, anonymous: &Client) -> Result {
    assert!(client.oidc().await?.warnings.is_empty());

    // Every field of a rule and a link is named, so a new one breaks this program.
    let mut trust = types::TrustRules::default();
    trust.rules.push(types::TrustRule { provider: "ci".to_owned(), claims: [("ref".into(), "main".into())].into() });
    let trusted = client.set_trust(NAME, &trust).await?;
    assert!(trusted.trust == trust.rules && trusted.broad_trust == trust.rules);
    trust.intended = Some(trust.rules.clone());
    assert_eq!(client.set_trust(NAME, &trust).await?.intended_trust, trust.rules);

    let mut links = types::GroupLinks::default();
    links.links.push(types::GroupLink { provider: "corp".to_owned(), group: "staff".to_owned() });
    assert_eq!(client.set_links(NAME, &links).await?.links, links.links);

    let mut identity = types::NewIdentity::default();
    identity.provider = "corp".into();
    identity.subject = "7".into();
    assert!(client.attach_identity(NAME, &identity).await.is_err_and(|error| error.to_string().contains("corp")));

    let mut request = types::PeopleMove::default();
    request.from_issuer = "https://former.example".into();
    request.provider = "corp".into();
    assert!(client.move_people(&request).await.is_err_and(|error| error.to_string().contains("corp")));

    assert!(client.check_oidc(None).await?.providers.is_empty());
    let rejected = anonymous.login_with_id_token(&types::IdTokenRequest::new("invalid")).await;
    assert!(rejected.is_err_and(|error| error.is_denied()));

    let job = anonymous.clone().with_id_token(IdToken::new(Secret::new("invalid")).with_user(Some(NAME.to_owned())))?;
    let job = job.expecting_seats(&[SeatRequest::new(NAME)]);
    assert!(job.whoami().await.expect_err("the token is invalid").is_denied());
    job.end_id_token_login().await?;

    let job = anonymous.clone().with_id_token(IdToken::from_file("missing.jwt"))?;
    assert!(job.whoami().await.expect_err("the file is missing").to_string().contains("missing.jwt"));
    Ok(())
}

async fn pools(client: &Client) -> Result {
    let before = client.stack("enterprise").await?.unallocated_bytes.ok_or("no unallocated bytes")?;
    let mut pool = types::NewPool::new(NAME, "enterprise", QuotaWord::Bytes(10));
    pool.owner = Some(NAME.to_owned());
    pool.slaves = vec!["released@*".to_owned()];
    pool.near_at = Some("50%".parse::<Percent>()?);
    pool.warn_only = Some(true);
    assert_eq!(client.clone().with_dry_run().send(Request::post(["pools"]).json(&pool)).await?.status, 200);
    let created = client.clone().with_reason("order 4711")?.create_pool(&pool).await?;
    assert_eq!(created.owner, pool.owner);

    let again = client.create_pool(&pool).await.expect_err("there is one of that name");
    assert!(!again.may_have_been_done());
    let ClientError::Refused { status: 409, error, .. } = again else { panic!("{again}") };
    let ApiError { code, .. } = *error;
    assert_eq!(code, "pool_exists");

    let mut changes = types::PoolChanges::default();
    changes.quota = Some(QuotaWord::Bytes(100));
    let edit = || Request::edit_pool(NAME, &changes).if_match(created.etag.as_deref());
    let edited: Reply = client.send(edit()).await?;
    assert_eq!((edited.status, edited.read::<types::Pool>()?.quota_bytes), (200, Some(100)));
    let stale = client.send(edit()).await.expect_err("it has changed");
    assert!(matches!(stale.refusal(), Some(Refusal::ChangedMeanwhile { .. })), "{stale}");

    assert!(client.pools().await?.iter().any(|listed| listed.name == NAME));
    assert_eq!(client.stack("enterprise").await?.unallocated_bytes, Some(before - 100));
    Ok(())
}

fn report(sequence: u64, bytes: u64, time: Option<Timestamp>) -> Report {
    // Every field is named, so a new one breaks this program.
    Report {
        slave: SLAVE.to_owned(),
        sequence: Some(sequence),
        epoch: None,
        report_id: None,
        pool: None,
        time: time.map(|time| time.to_string()),
        rows: vec![Row { bytes, sourcetype: None, host: None, source: None, index: None }],
        levels: BTreeMap::new(),
    }
}

/// Reports 200 bytes, which is twice the pool's quota.
async fn reports(client: &Client) -> Result {
    let response: std::result::Result<Acknowledged, ClientError> = client.report(&[report(1, 95, None)]).await;
    assert!(Pace::default().after(&response) > Duration::ZERO);
    let first: ReportResult = response?.results.remove(0);
    assert!(first.is_counted() && first.sequence == Some(1));
    assert_eq!(client.report(&[report(1, 95, None)]).await?.results[0].status, "duplicate");

    let headroom: types::Headroom = client.headroom(&[SLAVE.to_owned()]).await?;
    assert_eq!((headroom.slaves[SLAVE].as_deref(), &headroom.pools[NAME].state), (Some(NAME), &QuotaState::Near));

    client.send(Request::report(&[report(2, 105, None)])).await?;
    assert!(PoolFilter::Over.matches(&client.pool(NAME).await?));
    assert_eq!(client.slave(SLAVE).await?.used_bytes, 200);
    assert!(client.slaves().await?.iter().any(|listed| listed.slave == SLAVE));
    assert!(client.stacks().await?.iter().any(|stack| stack.id == "enterprise" && stack.used_bytes == 200));
    assert!(!client.usage_hours().await?.hours.is_empty());

    let moved = client.move_slaves(NAME, &types::MovedSlaves::new([SLAVE])).await?;
    assert!(moved.slaves.iter().any(|slave| slave == SLAVE));
    let identity: types::SlaveIdentity = client.slave_identity(SLAVE, Some(NAME)).await?;
    assert!(identity.host_match == HostMatch::Keep && identity.idle_ms.is_some());

    let items = client.attention().await?.items;
    let item = items.iter().find(|item| item.remedy == Some(Remedy::RaiseQuota)).ok_or("no item about the pool")?;
    assert_eq!((item.name.as_deref(), item.target.as_deref()), (Some(NAME), Some(NAME)));
    assert_eq!((item.day, item.summarizes, item.can_accept), (Some(headroom.day), None, false));
    let _: (Option<Timestamp>, types::Forecast) = (item.due_at, client.forecast().await?);

    let message = client.messages().await?.pop().ok_or("no message about the pool")?;
    assert_eq!(client.message(&message.id).await?.id, message.id);
    Ok(())
}

async fn gates(client: &Client) -> Result {
    let gate: types::PoolGate = client.pool(NAME).await?.gate.ok_or("no gate")?;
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

async fn agents(client: &Client) -> Result {
    let headroom = client.headroom(&[SLAVE.to_owned()]).await?;
    assert!(headroom.pools[NAME].gate.is_some());

    let mut gate = types::EnforcedGate::default();
    gate.pool = NAME.into();
    gate.slave = SLAVE.into();
    gate.state = GateState::Closed;
    gate.until = headroom.day_ends;

    let mut check_in = types::AgentCheckIn::default();
    check_in.host = NAME.into();
    check_in.id = NAME.into();
    check_in.gates.push(gate);
    client.check_in_agent(&check_in).await?;
    assert_eq!(client.agents().await?[0].closed_pools, [NAME]);

    client.forget_agents(NAME).await?;
    assert!(client.list::<types::Agent>("agents").await?.is_empty());
    Ok(())
}

async fn statements(client: &Client) -> Result {
    let today = client.headroom(&[SLAVE.to_owned()]).await?.day;
    let scope = StatementScope::Stack("enterprise".to_owned());
    let statement = client.statement(Period::Since(today), &scope, Some("12.50".parse::<Cents>()?)).await?;
    assert!(statement.pools.iter().any(|pool| pool.name.as_deref() == Some(NAME) && pool.used_bytes == 200));
    assert_eq!(statement.pools.iter().filter_map(|pool| pool.cost_cents).sum::<u64>(), 1_250);

    let request = Request::statement(Period::Preset(PeriodPreset::LastYear), &StatementScope::All, None);
    assert_eq!(client.send(request).await?.read::<types::Statement>()?.used_bytes, 0);
    assert_eq!(client.renewals(Period::Between(today, today), 90).await?.to, today);
    client.renewals(Period::Preset(PeriodPreset::Observed), 90).await?;
    Ok(())
}

async fn corrections(client: &Client) -> Result {
    let client = client.clone().with_reason("wrong unit")?;
    let today = client.headroom(&[SLAVE.to_owned()]).await?.day;
    client.adjust_usage(&types::NewAdjustment::new(today, Some(NAME.to_owned()), -30)).await?;
    assert_eq!(client.pool(NAME).await?.adjusted_bytes, Some(170));

    let mut correction = types::NewCorrection::new(vec![SLAVE.to_owned()], today, today);
    correction.set_bytes = Some(80);
    let corrected: types::CorrectedUsage = client.correct_usage(&correction).await?;
    let day: &types::CorrectedDay = &corrected.days[0];
    assert_eq!((day.day, day.slave.as_str(), day.pool.as_deref(), &day.moved_to), (today, SLAVE, Some(NAME), &None));
    assert_eq!((day.reported_bytes, day.bytes, &day.warning), (200, 80, &Some(CorrectedWarning::Avoided)));
    assert_eq!(corrected.adjustments.len(), 1);
    let bill: &types::BilledDay = &corrected.pools[0];
    assert_eq!((bill.day, bill.pool.as_deref(), bill.before_bytes, bill.bytes), (today, Some(NAME), 170, 50));

    let statement = client.statement(Period::Since(today), &StatementScope::All, None).await?;
    assert!(statement.pools.iter().any(|pool| pool.name.as_deref() == Some(NAME) && pool.used_bytes == 50));
    let history: types::UsageHistory = client.send(Request::usage_days()).await?.read()?;
    assert!(history.days.iter().any(|day| day.state == Some(DayState::Provisional) && day.reported_bytes.is_some()));
    assert!(history.unadjusted_days.is_empty());

    // A figure for today is no estimate.
    (correction.set_bytes, correction.drop_estimate) = (None, true);
    client.correct_usage(&correction).await?;
    assert_eq!(client.pool(NAME).await?.adjusted_bytes, Some(50));

    (correction.drop_estimate, correction.undo) = (false, true);
    client.send(Request::correct_usage(&correction)).await?;
    assert_eq!(client.pool(NAME).await?.adjusted_bytes, Some(170));
    Ok(())
}

async fn backlog(client: &Client) -> Result {
    let terms: types::LateUsageTerms = client.headroom(&[SLAVE.to_owned()]).await?.late_usage.ok_or("no late usage")?;
    assert_eq!(terms.zone, client.settings().await?.zone);

    // The cluster did not exist on that day.
    let old = Timestamp::from_millis(terms.final_before.millis() - DAY_MS);
    let reports =
        [report(3, 1, Some(old)), report(4, 1, None)].map(|one| BacklogReport::new(one, Some(terms.unsent_at)));
    assert_eq!((reports[0].report.sequence, reports[0].unsent_at), (Some(3), Some(terms.unsent_at)));

    let results = client.report_late(&reports).await?.results;
    assert_eq!((results[0].reason.as_deref(), results[1].status.as_str()), (Some("too_old"), "accepted"));
    let again = client.send(Request::report_late(&reports[1..])).await?.json()?;
    assert_eq!(again["results"][0]["status"], "duplicate");
    Ok(())
}

async fn notices(client: &Client) -> Result {
    let mut notice = types::SlaveNotice::default();
    notice.slave = SLAVE.to_owned();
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
    assert_eq!((missing.slave.as_str(), missing.pool.as_deref()), (SLAVE, Some(NAME)));
    assert_eq!((&missing.reason, missing.path.as_deref()), (&MissingReason::Unreadable, Some(LOG)));
    assert!(missing.cause().contains(LOG) && !missing.days().is_empty());
    let overlaps: &[types::PossibleOverlap] = &statement.possible_overlaps;
    assert!(overlaps.is_empty());
    closing(client, &statement, missing).await?;

    report.notices[0].withdrawn = true;
    client.send(Request::report_notices(&report)).await?;
    assert!(client.renewals(Period::Between(missing.from, missing.to), 90).await?.missing_data.is_empty());
    Ok(())
}

async fn closing(client: &Client, open: &types::Statement, missing: &types::MissingData) -> Result {
    assert!(!open.is_final() && !open.not_final_because.is_empty() && open.cluster_id.is_some());
    let estimates: &[types::OpenEstimate] = &open.open_estimates;
    let mut steps = open.tasks.iter().flat_map(|task: &types::ClosingTask| &task.steps);
    assert!(estimates.is_empty() && steps.any(|step: &types::ClosingStep| step.command == missing.settle_with));
    assert!(open.tasks.len() <= types::ClosingTask::MAX_LISTED);

    let entry: &types::OpenEntry = open.entries.first().ok_or("no open entry")?;
    assert_eq!(
        (entry.slave.as_str(), entry.pool.as_deref(), &entry.kind),
        (SLAVE, Some(NAME), &types::LossKind::Unreadable)
    );
    assert!(entry.from <= entry.to && entry.cause.contains(LOG));
    let accepts = |remedy: &types::EntryRemedy| remedy.action == types::RemedyAction::Accept && remedy.bytes.is_none();
    assert!(entry.remedies.iter().any(accepts));

    let client = client.clone().with_reason("the disk was lost")?;
    let mut decision = types::NewAdjustment::new(missing.from, None, 0);
    (decision.slave, decision.settle) = (Some(SLAVE.to_owned()), Some(true));
    client.adjust_usage(&decision).await?;
    let statement = client.statement(Period::Preset(PeriodPreset::Recent), &StatementScope::All, None).await?;
    let loss: &types::AcceptedLoss = statement.accepted_losses.first().ok_or("no accepted loss")?;
    assert_eq!((loss.slave.as_str(), &loss.kind), (SLAVE, &types::LossKind::Unreadable));

    (decision.settle, decision.reopen) = (None, true);
    client.adjust_usage(&decision).await?;
    Ok(())
}

async fn licensed_seat(client: &Client, program: &Program) -> Result {
    let mut request = SeatRequest::licensed("solver", program.clone());
    (request.workers, request.all_workers, request.wait) = (Some(2), true, Some(Duration::from_secs(60)));
    (request.grace, request.notice) = (Duration::ZERO, Duration::ZERO);
    let seat: Seat = client.take_seat(request).await?;
    let Verified { seat: number, workers, features, valid_for, lease, .. } = seat.verified().ok_or("not verified")?;
    assert_eq!((number, workers, seat.details().state), (seat.details().seat, 2, SeatState::Held));
    assert!(seat.has_feature("gpu") && features.len() == 1 && valid_for > lease);
    let solver = client.seat_types().await?.into_iter().find(|kind| kind.product == "solver").ok_or("no type")?;
    assert_eq!((solver.count, solver.used), (5, 1));
    seat.release().await?;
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

async fn proofs(client: &Client, program: &Program) -> Result {
    let mut request = SeatRequest::new("solver");
    request.client = NAME.to_owned();
    let taken: types::SeatAnswer = client.check_out(&request, true, pending(), |_progress: &str| {}).await?;
    assert!(taken.token.is_some());
    let nonce = "ab".repeat(16);
    let proof: Vec<u8> = client.seat_proof(taken.seat.seat, &nonce).await?;
    assert!(proof.len() <= MAX_PROOF_BYTES);
    let fresh = Expected::fresh("solver", NAME, &nonce);
    assert_eq!(program.verify(&proof, &fresh)?.seat, taken.seat.seat);
    let replayed = program.verify(&proof, &Expected::fresh("solver", NAME, "cd".repeat(16)));
    assert_eq!(replayed, Err(ProofError::Replayed));
    assert_eq!(program.verify(&proof, &Expected::borrowed("solver", NAME)), Err(ProofError::NotBorrowed));
    let later = Timestamp::from_millis(taken.seat.since.millis() + 2 * DAY_MS);
    assert_eq!(program.verify_at(&proof, &fresh, later).map_err(|error| error.code()), Err("wrong_clock"));
    Ok(client.return_session(taken.seat.seat).await?)
}

/// Binds a seat type to a source with five seats, two of which are reserved for this cluster.
async fn sources(client: &Client) -> Result {
    let mut binding = types::NewSeatBinding::new(NAME, "mesher");
    binding.reservations = Some(vec![RESERVATION.to_owned()]);
    let bound = client.bind_seats(NAME, &binding).await?.binding.ok_or("not bound")?;
    assert!(bound.stale && bound.reservations == [RESERVATION]);

    let mut holder = types::FeatureHolder::default();
    holder.state = Holding::Reserved;
    holder.seats = 2;
    holder.name = RESERVATION.into();
    let mut survey = types::SourceSurvey::default();
    survey.holders.insert("mesher".to_owned(), vec![holder.clone()]);
    let reading: types::SourceReading = serde_json::from_value(json!({
        "kind": "flexnet",
        "licenses": [{"id": "m", "label": "mesher", "kind": "feature", "meter": "mesher", "unit": "seats", "amount": 5}],
        "meters": [{"name": "mesher", "unit": "seats", "daily": false, "limit": 5, "used": 0}],
        "holders": {"interval_ms": 180_000, "hosts": {}},
        "survey": survey,
    }))?;
    client.report_source(NAME, &reading).await?;

    assert_eq!(client.source(NAME).await?.name, NAME);
    assert!(client.sources().await?.iter().any(|source| source.name == NAME));
    assert!(client.source_features().await?.iter().any(|one| one.source == NAME && one.reserved == Some(2)));
    assert_eq!(client.source_holders().await?[0].holder, holder);
    assert!(client.source_licenses().await?.iter().any(|license| license.sources == [NAME]));
    Ok(())
}

async fn bound_seats(client: &Client) -> Result {
    assert_eq!(client.seat_type(NAME).await?.available, Some(5));
    assert_eq!(client.reserve_seats(NAME, "user:released", &types::NewReservation::new(1)).await?.kept, 1);

    let mut checkout = types::CheckoutRequest::default();
    checkout.seat_type = Some(NAME.to_owned());
    let id = client.checkout(&checkout).await?.seat.seat;
    let session = client.session(id).await?;
    assert!(session.bound && !session.overcommitted);
    assert!(client.seat_queue(NAME).await?.is_empty());
    assert_eq!(client.beat_session(id, &types::BeatRequest::default()).await?.seat, id);
    client.release_session(id, &types::ReleaseRequest::default()).await?;

    for end in [JobEnd::Succeeded, JobEnd::Refused] {
        client.take_seat(SeatRequest::new(NAME)).await?.release_after(Some(end)).await?;
    }
    assert!(client.sessions().await?.is_empty());
    Ok(())
}

async fn shared_queue(client: &Client, user: &str) -> Result {
    let mut changes = types::SeatRulesChanges::default();
    changes.order = Some(QueueOrder::Fair);
    assert_eq!(
        client.set_seat_rules(NAME, &changes).await?.rules.and_then(|rules| rules.order),
        Some(QueueOrder::Fair)
    );

    let withheld = client.seat_type(NAME).await?.binding.ok_or("not bound")?.withheld;
    let seat = client.take_seat(SeatRequest::new(NAME)).await?;
    let principal = format!("user:{user}");
    let seat_type = client.limit_seats(NAME, &principal, &types::NewSeatLimit::new(1)).await?;
    let limits: Vec<types::SeatLimit> = seat_type.limits.ok_or("no limits")?;
    assert_eq!((&limits[0].principal, limits[0].tokens, limits[0].used), (&principal, 1, 1));

    let checkout: types::CheckoutRequest = serde_json::from_value(json!({"type": NAME, "queue": true}))?;
    let waiting = client.checkout(&checkout).await?.seat;
    assert!(waiting.why_waiting().is_some());
    assert_eq!((waiting.reason, waiting.limit_of), (Some(WaitReason::Limit), Some(principal)));

    let mut cancellation = types::CancelWaitingRequest::default();
    cancellation.seat_type = Some(NAME.to_owned());
    let result: types::CancelledWaiting = client.cancel_waiting(user, &cancellation).await?;
    assert_eq!(result.cancelled, 1);

    seat.release_after(Some(JobEnd::Unused)).await?;
    assert_eq!(client.seat_type(NAME).await?.binding.ok_or("not bound")?.withheld, withheld);
    Ok(())
}

async fn licenses(client: &Client) -> Result {
    let stack = client.stack("enterprise").await?;
    assert!(client.license_group(&stack.group).await?.active);
    assert!(client.license_groups().await?.items.iter().any(|group| group.name == stack.group));

    let license = client.license(&stack.licenses[0]).await?;
    assert!(!license.unused && client.licenses().await?.iter().any(|listed| listed.id == license.id));
    assert_eq!(license.superseded_by, None);
    assert!(!client.send(Request::license_text(&license.id)).await?.text().is_empty());

    let key = client.issuer_key(&license.key.ok_or("not signed")?).await?;
    assert!(client.issuer_keys().await?.contains(&key));
    Ok(())
}

async fn replacement(client: &Client, [old, new]: [Vec<u8>; 2]) -> Result {
    let replaced = [client.install_license(old).await?.id];
    let installed = client.replace_licenses(&replaced, new).await?;
    assert!(client.licenses().await?.iter().all(|license| license.id != replaced[0]));
    Ok(client.remove_license(&installed.id).await?)
}

async fn shards(client: &Client) -> Result<types::LicensedUse> {
    let page: types::Page<types::LicensedUse> = client.license_use().await?;
    Ok(page
        .items
        .into_iter()
        .find(|item| item.kind == "level" && item.name == "ram_shards")
        .ok_or("no licensed shards")?)
}

async fn levels(client: &Client, [license, renewal]: [String; 2]) -> Result {
    let old = client.install_license(license).await?;
    assert!(old.display_name().contains("Redis Enterprise"));
    let before = shards(client).await?;
    assert_eq!((before.vendor.as_deref(), before.used, before.limit), (Some("redis"), None, Some(24)));
    assert!(before.next_expiry.is_some() && before.licenses == [old.id.as_str()]);

    // A whole number may be written with a fraction of zero.
    let report: Report =
        serde_json::from_value(json!({"slave": NAME, "sequence": 1.0, "rows": [], "levels": {"ram_shards": 23.0}}))?;
    client.report(&[report]).await?;
    assert_eq!(shards(client).await?.used, Some(23));

    let query = types::LicenseWarningsQuery::new(vec![types::PlannedLicense::new(renewal.as_str(), Vec::new())]);
    assert!(query.licenses[0].document == renewal && query.licenses[0].instead_of.is_empty());
    let planned: types::LicenseWarnings = client.license_warnings(&query).await?;
    let _: &Vec<String> = &planned.warnings;

    let installed = client.install_license(renewal).await?;
    let replaced: &types::ReplacedLicense = installed.replaced.first().ok_or("no replaced license")?;
    assert!(replaced.id == old.id && replaced.text.contains("Redis Enterprise"));
    assert_eq!(planned.added, [installed.id]);
    Ok(())
}

async fn acceptance(client: &Client, [old, renewal]: [String; 2], user: &str) -> Result {
    let old = client.install_license(old).await?;
    let query = types::LicenseWarningsQuery::new(vec![types::PlannedLicense::new(renewal.as_str(), Vec::new())]);
    let request = Request::license_warnings(&query).query("renews", &old.id);
    let warnings: types::LicenseWarnings = client.send(request).await?.read()?;
    let renewed: types::ExpiringLicense = warnings.renewed.ok_or("the renewed license is missing")?;
    assert_eq!(renewed.name(), renewed.display_name.as_deref().unwrap_or(&renewed.label));
    assert_eq!((&renewed.id, renewed.losses.len(), renewed.acceptance), (&old.id, 1, None));
    client.install_license(renewal).await?;

    let ids = [old.id.clone()];
    let accepted: types::Page<types::ExpiringLicense> = client.accept_expiry(&ids).await?;
    let acceptance = accepted.items[0].acceptance.clone().ok_or("the acceptance is missing")?;
    assert_eq!((acceptance.user.as_str(), Some(acceptance.expires)), (user, old.expires));
    assert!(acceptance.at < acceptance.expires);

    let remainder: &types::Remainder = &acceptance.remaining[0];
    assert_eq!((remainder.kind.as_str(), remainder.name.as_str(), remainder.amount), ("seats", "lapsing", Some(2)));
    assert_eq!(client.license(&old.id).await?.acceptance.as_ref(), Some(&acceptance));

    let event = json!({"event": "expiry_accepted", "license": old.id, "acceptance": acceptance});
    assert!(matches!(serde_json::from_value(event)?, Event::ExpiryAccepted { license, .. } if license == old.id));

    client.withdraw_acceptance(&ids).await?;
    assert_eq!(client.license(&old.id).await?.acceptance, None);
    Ok(())
}

async fn untrusted_license(client: &Client, [public_key, license]: [String; 2]) -> Result {
    let licenses =
        [license.as_str(), "nothing that was signed"].map(|text| types::PlannedLicense::new(text, Vec::new()));
    let mut query = types::LicenseWarningsQuery::new(licenses.into());
    assert!(query.assumed_keys.is_empty());

    let untrusted = client.license_warnings(&query).await?;
    let positions: Vec<usize> = untrusted.refused.iter().map(|refused| refused.index).collect();
    assert_eq!(positions, [0, 1]);

    query.assumed_keys.push(public_key);
    let assumed = client.license_warnings(&query).await?;
    assert_eq!((assumed.added.len(), assumed.refused.len()), (1, 1));
    let refused: &types::RefusedLicense = &assumed.refused[0];
    let message: &String = &refused.message;
    assert!(refused.index == 1 && !message.is_empty());
    Ok(())
}

async fn journal(client: &Client) -> Result {
    let mut journal: Journal = client.journal(0, 50).only("kind", Some("report_usage"));
    assert!(journal.page().await?.iter().any(|record| record["command"] == "report_usage"));
    assert!(journal.position() > 0);
    assert_eq!(client.record(1).await?.command, "init_cluster");

    let last = client.cluster().await?.applied_seq;
    let request = Request::journal().query("before", last + 1).query("object", NAME).query("describe", true);
    let page: types::JournalPage = client.send(request).await?.read()?;
    assert!(!page.changes.is_empty());

    // The newest of these is the refused repetition.
    let Newest { records, searched_to, .. } =
        client.journal(0, 50).only("kind", Some("create_pool")).newest(last, 2).await?;
    let record = records.iter().find(|record| record["origin"]["reason"] == "order 4711").ok_or("no record")?;
    let created = record["seq"].as_u64().ok_or("no number")?;
    assert!(searched_to <= created);

    let then: Client = client.clone().at(created);
    assert_eq!(then.pool(NAME).await?.quota_bytes, Some(10));
    let AsOf { record: answered, time, .. } = then.answered_as_of().ok_or("no moment")?;
    assert_eq!((answered, Some(time.as_str())), (created, record["time"].as_str()));
    Ok(())
}

/// Uses the constructors that the other functions do not call themselves.
async fn requests(client: &Client, user: &str) -> Result {
    assert!(client.openapi().await?["paths"].is_object());

    let reads = [
        Request::whoami(),
        Request::user(user),
        Request::pools(),
        Request::pool(NAME),
        Request::slave(SLAVE),
        Request::license_use(),
        Request::get(["settings"]),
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

    let _: [fn() -> Request; 3] = [Request::true_up_report, Request::journal_chain, Request::journal_checksums];
    let _: fn(u64) -> Request = Request::seat_proof;
    Ok(())
}

async fn cluster(client: &Client) -> Result {
    let mut settings = types::SettingsChanges::default();
    settings.retention_days = Some(40);
    assert_eq!(client.change_settings(&settings).await?.retention_days, 40);
    assert!(client.finalize_upgrade().await?.rules >= 16);

    let cluster: types::Cluster = client.cluster().await?;
    assert_eq!(cluster.leader, Some(cluster.members[0].id));
    let transfer: Option<&types::SnapshotTransfer> = cluster.members[0].snapshot_transfer.as_ref();
    assert!(transfer.is_none() && cluster.members[0].unreachable_peers.is_empty());
    let rivals: Option<&types::TwoClusters> = cluster.two_clusters.as_ref();
    assert!(
        rivals.is_none() && !cluster.members[0].standby && cluster.members.iter().any(|member| member.ca_end.is_some())
    );
    assert_eq!(client.signed_position().await?.cluster_id, cluster.cluster_id);
    assert!(!client.only(&client.nodes()[0])?.send(Request::root(["livez"])).await?.text().is_empty());

    let mut download: Download = client.download(Request::backup()).await?;
    assert!(!download.node().is_empty() && download.number("no-such-header").is_none());
    let mut backup = Vec::new();
    while let Some(piece) = download.next().await? {
        backup.extend_from_slice(&piece);
    }
    assert!(backup.starts_with(b"backup.json"));

    let mut request = types::NewTicket::new("00".repeat(32));
    request.standby = true;
    let ticket = client.create_ticket(&request).await?;
    client.revoke_ticket(ticket.node).await?;

    let over_tls = Client::new(ClientConfig::new([client.nodes()[0].replace("http:", "https:")]))?;
    let kind = over_tls.cluster().await.expect_err("the node serves plain HTTP").tried()[0].kind();
    assert_eq!(kind, AttemptKind::NotTls);
    assert!(!kind.is_certificate_error());
    Ok(())
}

/// Reads what the cluster only sends in cases that this program does not cause.
fn documents_of_rare_cases() -> Result {
    let _: fn(ClientError) -> LossReason = LossReason::NotReplaced;

    let numbers = json!({"seat": 7, "user": "ann", "until": "2026-04-05T11:00:00Z", "site_bound": true});
    let refusal = serde_json::from_value(json!({"code": "seat_is_borrowed", "numbers": numbers}))?;
    assert!(matches!(refusal, Refusal::SeatIsBorrowed { site_bound: true, .. }));

    let unmatched: types::MissingData = serde_json::from_value(json!({
        "slave": NAME, "reason": "unreadable", "from": "2026-03-28", "to": "2026-03-31",
        "path": types::UNMATCHED_WATCHES_SUBJECT,
    }))?;
    assert!(!unmatched.is_loss());
    assert!(!MissingReason::Gap.is_loss(&format!("{}log_bytes_total", types::COUNTER_SUBJECT_PREFIX)));

    let withdrawal: types::Withdrawal = serde_json::from_value(json!({
        "day": "2026-03-28", "pool": NAME, "stack": null, "by": "ann", "at": "2026-03-29T11:00:00Z", "in_force": true,
    }))?;
    assert!(withdrawal.in_force && withdrawal.pool.is_some());
    Ok(())
}
