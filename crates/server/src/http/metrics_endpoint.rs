//! Serves `/metrics`. The metrics listener requires no credentials; the API listeners require the `read_metrics`
//! permission.
//!
//! Gauges about the replicated state are computed for each scrape, so that a series disappears with its object.
//! `quartermaster_replica::metrics` declares the names of the labels.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::metrics::counter;
use hyper::{Method, StatusCode};
use quartermaster_api::auth::Credentials;
use quartermaster_api::error::{ApiError, BadRequest};
use quartermaster_api::native::missing_providers;
use quartermaster_api::request::Head;
use quartermaster_api::response::Response;
use quartermaster_api::{Context, DialectId};
use quartermaster_core::domain::account::token_use;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::license::{LicenseStatus, Term};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::slave::transient::{is_idle, is_transient};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::license::expiry::{Coverage, ending};
use quartermaster_core::projection::license::licensed_use::{self, Grantors, exceeded};
use quartermaster_core::projection::license::name::display_name;
use quartermaster_core::projection::pool::{self, PoolView};
use quartermaster_core::projection::seat::{self, TypeView};
use quartermaster_core::projection::slave::needs_pool;
use quartermaster_core::projection::stack;
use quartermaster_core::projection::status::forecast::{Basis, Item, forecast};
use quartermaster_core::projection::status::messages::{self, Category};
use quartermaster_core::projection::status::overage::{self, Overage};
use quartermaster_replica::metrics::{self, Exposition, value};
use quartermaster_replica::{Consistency, Status, Unavailable, View};
use quartermaster_signing::format_name;
use quartermaster_types::api::MemberRole;

use super::health::Probe;
use super::seat_metrics::SeatCounters;
use super::{ServerState, gate_metrics, missing_data_metrics, source_metrics};

/// The content type of Prometheus' text format.
const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Maximum number of objects of each kind (pools, stacks, seat types, tokens) that are exported; the rest are omitted.
const MAX_SERIES: usize = 1_000;

/// Maximum number of messages that a scrape counts.
const MAX_MESSAGES: usize = 10_000;

/// Serves the metrics without checking credentials.
pub async fn serve(state: &ServerState, head: &Head) -> Response {
    if head.method != Method::GET && head.method != Method::HEAD {
        let error = BadRequest::WrongMethod { allow: "GET, HEAD".to_owned() };
        return DialectId::Native.error(head, &ApiError::BadRequest(error));
    }
    match render(state, head).await {
        Ok(text) => Response::of(StatusCode::OK, TEXT, text),
        Err(error) => DialectId::Native.error(head, &error),
    }
}

/// Serves the metrics to users with the `read_metrics` permission.
pub(super) async fn serve_authorized(state: &ServerState, head: &Head) -> Response {
    match authorize(state, head).await {
        Ok(()) => serve(state, head).await,
        Err(error) => DialectId::Native.error(head, &error),
    }
}

async fn authorize(state: &ServerState, head: &Head) -> Result<(), ApiError> {
    let credentials = Credentials::from_headers(&head.headers)?;
    let view = state.context.replica.view(Consistency::Stale, head.deadline).await?;
    let caller = state.context.access.authenticate(&credentials, &view.state, head.peer).await?;
    Ok(caller.must(Right::ReadMetrics)?)
}

async fn render(state: &ServerState, head: &Head) -> Result<String, ApiError> {
    let view = state.context.replica.view(Consistency::Stale, head.deadline).await;
    let status = state.context.replica.status();

    let mut text = Exposition::default();
    build_info(&mut text, &status, view.as_ref().map_or_default(|view| &*view.state.cluster_id));
    raft(&mut text, &status);
    standbys(&mut text, &status);
    let lag = state.context.replica.peer_lag();
    text.gauge(metrics::RAFT_PEER_LAG, lag.into_iter().map(|(peer, lag)| (vec![peer.to_string()], value(lag))));
    health(state, &mut text).await;

    let oidc = &state.context.oidc;
    text.gauge(metrics::OIDC_SETTINGS, [(vec![oidc.settings_hash()], 1.0)]);

    // The rest iterates over the whole state and all recorded series, which would block a request thread for too long.
    let seat_counters = Arc::clone(&state.seat_counters);
    let attention = Arc::clone(&state.attention);
    let context = Arc::clone(&state.context);
    let recorder = state.recorder.clone();
    let task = tokio::task::spawn_blocking(move || {
        providers(&mut text, &context, view.as_ref().ok().map(|view| &*view.state));
        if let Ok(view) = view {
            attention.write(&mut text, &context, &view);
            state_metrics(&mut text, view, &context, &seat_counters);
        }
        text.text() + &recorder.as_ref().map_or_default(metrics::Recorder::render)
    });
    Ok(task.await.map_err(|error| Unavailable::Internal(format!("the scrape failed: {error}")))?)
}

/// Writes the metrics that are derived from the replicated state.
fn state_metrics(text: &mut Exposition, view: View, context: &Context, seat_counters: &SeatCounters) {
    let state = &view.state;
    licenses(text, state);
    source_metrics::write(text, state);
    gate_metrics::write(text, state);
    missing_data_metrics::write(text, state);
    runs_out(text, &forecast(state, &view.usage));
    use_and_limits(text, state);
    shortfalls(text, state);
    volumes(text, state);
    overages(text, state);

    // Start every counter at zero: if a series only appeared with the first report, `rate` would miss it.
    let mut reported = context.request_metrics.bytes_by_pool(&state.pools);
    for pool in state.pools.by_name.values().take(MAX_SERIES) {
        reported.entry(vec![pool.stack.to_string(), pool.name.to_string()]).or_default();
    }
    text.gauge(metrics::USAGE_BYTES, reported);

    backups(text, state);
    tokens(text, state);
    quartermaster_api::gauges(text, state);
    slaves(text, state);
    seats(text, state, seat_counters);
    self::messages(text, state);
}

fn build_info(text: &mut Exposition, status: &Status, cluster_id: &str) {
    let build = [
        env!("CARGO_PKG_VERSION"),
        quartermaster_presentation::build_info::REVISION,
        quartermaster_presentation::build_info::RUSTC,
        quartermaster_presentation::build_info::OPENRAFT,
        quartermaster_presentation::build_info::ROCKSDB,
    ];
    text.gauge(metrics::BUILD_INFO, [(build.to_vec(), 1.0)]);

    let own = status.members.iter().find(|member| member.id == status.node);
    let name = own.map_or_default(|member| member.member.name.clone());
    text.gauge(metrics::NODE_INFO, [(vec![status.node.to_string(), name, cluster_id.to_owned()], 1.0)]);
}

/// Converts a condition to a sample: 1 for true, 0 for false.
pub(super) fn flag(is_set: bool) -> f64 {
    value(u64::from(is_set))
}

fn raft(text: &mut Exposition, status: &Status) {
    let role = status.members.iter().find(|member| member.id == status.node).map_or("", |member| member.role.as_str());
    text.one(metrics::RAFT_HAS_LEADER, flag(status.quorum_lost.is_none()));
    text.one(metrics::RAFT_QUORUM_LOST, status.quorum_lost.map_or(0.0, |lost| lost.as_secs_f64()));
    text.one(metrics::RAFT_IS_LEADER, flag(status.leader == Some(status.node)));
    let states = ["leader", "follower", "learner", "candidate", "shutdown"];
    text.gauge(metrics::RAFT_STATE, states.map(|state| (vec![state], flag(state == role))));
    text.one(metrics::CLOCKS_AGREE, flag(status.clocks_ahead_ms.is_some()));
    text.one(metrics::RAFT_TERM, value(status.term));

    let learners = status.members.iter().filter(|member| member.role == MemberRole::Learner).count() as u64;
    text.one(metrics::RAFT_VOTERS, value(status.members.len() as u64 - learners));
    text.one(metrics::RAFT_LEARNERS, value(learners));
    text.one(metrics::JOURNAL_SEQ, value(status.applied_seq));
}

fn standbys(text: &mut Exposition, status: &Status) {
    let mut up = Vec::new();
    let mut behind = Vec::new();
    for standby in status.members.iter().filter(|member| member.is_standby) {
        let name = standby.member.name.as_str();
        up.push((vec![name], flag(standby.applied_seq.is_some() && standby.down_since.is_none())));
        behind.extend(standby.behind_records.map(|records| (vec![name], value(records))));
    }
    text.gauge(metrics::STANDBY_UP, up);
    text.gauge(metrics::STANDBY_BEHIND, behind);
}

async fn health(state: &ServerState, text: &mut Exposition) {
    let mut series = Vec::new();
    for probe in [Probe::Live, Probe::Ready] {
        let local_only = false;
        let checks = state.health.checks(probe, local_only, state.is_stopping()).await;
        series.extend(checks.into_iter().map(|check| (vec![probe.name(), check.name], flag(check.ok))));
    }
    text.gauge(metrics::HEALTHCHECK, series);
}

fn licenses(text: &mut Exposition, state: &State) {
    let mut info = Vec::new();
    let mut starts = Vec::new();
    let mut ends = Vec::new();
    let mut counts: BTreeMap<(&'static str, &'static str), u64> = BTreeMap::new();
    for status in ["valid", "expired", "not_yet_valid", "untrusted"] {
        counts.insert(("native", status), 0);
    }

    for (id, license) in state.licensing.licenses.iter() {
        // Labels use the first 12 hex digits of the id.
        let id = hex::encode(&id[..6]);
        let dialect = format_name(license.format);
        let status = match license.status(state, state.now) {
            LicenseStatus::Valid => "valid",
            LicenseStatus::Expired => "expired",
            LicenseStatus::NotYetValid => "not_yet_valid",
            LicenseStatus::Untrusted => "untrusted",
            LicenseStatus::Superseded => "superseded",
        };
        *counts.entry((dialect, status)).or_default() += 1;

        // Despite its name, the `stack` label holds the seat type or the kind of a license that grants no volume.
        let stack = match license.terms.first() {
            Some(Term::Meter(meter)) => meter.stack.to_string(),
            Some(Term::Seats(grant)) => grant.seat_type.to_string(),
            Some(Term::SeatLimits(limits)) => limits.seat_type.to_string(),
            Some(Term::Accounts(_)) => license.kind.to_string(),
            Some(Term::Level(_) | Term::Features(_) | Term::Cluster(_) | Term::Issue(_) | Term::Program(_)) | None => {
                String::new()
            }
        };
        let kind = license.kind.to_string();
        let owner = license.owner.to_string();
        info.push((vec![id.clone(), dialect.to_owned(), stack.clone(), kind, owner, license.label.to_string()], 1.0));
        starts.push((vec![id.clone(), stack.clone()], value(license.starts.seconds())));
        ends.extend(ending(state, license).map(|period| (vec![id, stack], value(period.expires.seconds()))));
    }

    text.gauge(metrics::LICENSE_INFO, info);
    let names =
        state.licensing.licenses.iter().map(|(id, license)| (vec![hex::encode(&id[..6]), display_name(license)], 1.0));
    text.gauge(metrics::LICENSE_NAME, names);
    text.gauge(metrics::LICENSE_START, starts);
    text.gauge(metrics::LICENSE_EXPIRY, ends);
    text.gauge(
        metrics::LICENSES,
        counts.into_iter().map(|((dialect, status), count)| (vec![dialect, status], value(count))),
    );
}

/// Exports the use and the limit of everything that is licensed.
fn use_and_limits(text: &mut Exposition, state: &State) {
    let grantors = Grantors::new(state);
    let mut used = Vec::new();
    let mut limits = Vec::new();
    for row in licensed_use::all(state).take(MAX_SERIES) {
        let [kind, name] = row.allowance.labels();
        let vendor = grantors.vendor(row.allowance).unwrap_or("native");
        let series = |amount: u64| (vec![vendor, kind, name], value(amount));
        used.extend(row.used.map(series));
        limits.extend(row.limit.map(series));
    }
    text.gauge(metrics::LICENSED_IN_USE, used);
    text.gauge(metrics::LICENSED_LIMIT, limits);
}

/// Exports how much capacity will be lost when each license expires, and by how much each limit is exceeded.
fn shortfalls(text: &mut Exposition, state: &State) {
    let coverage = Coverage::new(state);
    let mut covered = Vec::new();
    let mut lost = Vec::new();
    for license in state.licensing.licenses.values().filter(|license| ending(state, license).is_some()) {
        let id = hex::encode(&license.id[..6]);
        let losses = coverage.warned_losses(license);
        for loss in &losses {
            let [kind, name] = loss.allowance.labels().map(str::to_owned);
            // `u64::MAX` stands for an unlimited entitlement.
            let amount = if loss.before == u64::MAX { f64::INFINITY } else { value(loss.before - loss.after) };
            lost.push((vec![id.clone(), kind, name], amount));
        }
        covered.push((vec![id], flag(losses.is_empty())));
    }
    text.gauge(metrics::LICENSE_COVERED, covered);
    text.gauge(metrics::LICENSE_LOSS, lost);

    let excess = exceeded(state)
        .take(MAX_SERIES)
        .map(|excess| (excess.allowance.labels().to_vec(), value(excess.used - excess.limit)));
    text.gauge(metrics::LIMIT_EXCESS, excess);
}

/// Exports the time at which each quota or seat type is forecast to run out. Licenses already have an expiry metric.
fn runs_out(text: &mut Exposition, forecast: &[Item<'_>]) {
    let series = forecast.iter().filter_map(|item| {
        let kind = match item.basis {
            Basis::Stack(_) => "stack",
            Basis::Pool(_) => "pool",
            Basis::Warnings { .. } => "warnings",
            Basis::NoSeats { .. } | Basis::Seats { .. } => "seats",
            Basis::License(_) => return None,
        };
        Some((vec![kind, item.name], value(item.at.seconds())))
    });
    // The forecast lists the soonest item first. In reverse, that one replaces any other with the same labels.
    text.gauge(metrics::RUNS_OUT, series.rev().collect::<BTreeMap<_, _>>());
}

/// A provider that accounts refer to counts as down if this node lacks it.
fn providers(text: &mut Exposition, context: &Context, state: Option<&State>) {
    let configured =
        context.oidc.iter().map(|provider| (vec![&*provider.settings.name], flag(provider.problem().is_none())));
    let missing = state.into_iter().flat_map(|state| missing_providers(context, state)).take(MAX_SERIES);
    let series = configured.chain(missing.map(|name| (vec![name], flag(false))));
    text.gauge(metrics::OIDC_PROVIDER_UP, series.collect::<BTreeMap<_, _>>());
}

/// Labels tokens by id only, because the metrics port requires no credentials and user names are not public.
fn tokens(text: &mut Exposition, state: &State) {
    let expiring = token_use::expiring(state).take(MAX_SERIES);
    text.gauge(metrics::TOKEN_EXPIRY, expiring.map(|token| (vec![token.id.to_string()], value(token.end().seconds()))));
}

fn backups(text: &mut Exposition, state: &State) {
    let last = state.backups.last_success(state.now).map_or(0, |ended| ended.seconds());
    text.one(metrics::BACKUP_LAST_SUCCESS, value(last));
    text.one(metrics::BACKUP_INTERVAL, value(state.backups.every_ms / 1_000));
}

fn volumes(text: &mut Exposition, state: &State) {
    // A node that is partitioned at midnight does not see the new day start. It must not report yesterday's usage
    // as today's.
    let is_day_over = state.now >= state.calendar.ends;
    let used = |bytes: u64| if is_day_over { 0 } else { bytes };

    let stacks = || stack::stacks(state, None).take(MAX_SERIES);
    text.gauge(metrics::STACK_QUOTA, stacks().map(|view| (vec![&view.stack.id], value(view.stack.quota_bytes))));
    text.gauge(metrics::STACK_USED, stacks().map(|view| (vec![&view.stack.id], value(used(view.used_bytes)))));

    let views: Vec<PoolView<'_>> = pool::pools(state).take(MAX_SERIES).collect();
    let info = views.iter().map(|PoolView { pool, .. }| {
        let owner = state.pools.owners.get(&pool.name).map_or("", Name::as_str);
        (vec![pool.stack.as_str(), pool.name.as_str(), owner], value(1))
    });
    text.gauge(metrics::POOL_INFO, info);

    let mut pool_gauge = |name: &str, number: &dyn Fn(&PoolView<'_>) -> u64| {
        text.gauge(name, views.iter().map(|view| (vec![&view.pool.stack, &view.pool.name], value(number(view)))));
    };
    let limit = |view: &PoolView<'_>| {
        stack::stack(state, &view.pool.stack).map_or(0, |view| u64::from(view.stack.max_violations))
    };
    pool_gauge(metrics::POOL_USED, &|view| used(view.used_bytes));
    pool_gauge(metrics::POOL_QUOTA, &|view| view.effective_quota_bytes);
    pool_gauge(metrics::POOL_WARNINGS, &|view| view.days_over.len() as u64);
    pool_gauge(metrics::POOL_WARNINGS_LIMIT, &limit);
    pool_gauge(metrics::POOL_VIOLATION, &|view| u64::from(view.in_violation));

    let start_of_today = state.calendar.starts[0];
    text.one(metrics::DAY_ROLLOVER, value(start_of_today.seconds()));
    text.one(metrics::DAY_ENDS, value(state.calendar.ends.seconds()));
}

/// Exports the excess of closed days, which today's gauges never show if it is reported afterwards.
fn overages(text: &mut Exposition, state: &State) {
    let stacks = overage::of_stacks(state).map(|(stack, overage)| (vec![stack.id.as_str(), ""], overage));
    let pools =
        overage::of_pools(state).map(|(pool, overage)| (vec![pool.stack.as_str(), pool.name.as_str()], overage));
    let all: Vec<_> = stacks.take(MAX_SERIES).chain(pools.take(MAX_SERIES)).collect();

    let mut gauge = |name: &str, number: fn(&Overage) -> u64| {
        text.gauge(name, all.iter().map(|(labels, overage)| (labels.clone(), value(number(overage)))));
    };
    gauge(metrics::OVERAGE, |overage| overage.usage.used_bytes - overage.usage.quota_bytes);
    gauge(metrics::OVERAGE_DAY, |overage| overage.starts.seconds());
}

/// Counts slaves by state. This iterates over all slaves, which takes 0.1 seconds for a million, so it must not run on
/// a thread that handles requests.
fn slaves(text: &mut Exposition, state: &State) {
    let total = state.slaves.len() as u64;
    // An orphan is a slave without a pool. Transient slaves are expected to disappear, so once they stop reporting,
    // they count neither as orphans nor as silent.
    let unpooled = state.placements.orphans.iter().filter_map(|id| state.slaves.get(id));
    let orphans = unpooled.filter(|slave| needs_pool(slave) && !is_idle(state, &slave.id)).count() as u64;
    let violating = pool::pools(state).map(|view| view.warnings.violating).sum::<u64>();
    let silent_before = state.now.minus_ms(state.settings.silent_after_ms);
    let overdue = state.slaves.values().filter(|slave| slave.last_report < silent_before);
    let silent = overdue.filter(|slave| !is_transient(state, slave)).count() as u64;
    let series = [("active", total - silent), ("silent", silent), ("orphan", orphans), ("violating", violating)];
    text.gauge(metrics::SLAVES, series.map(|(state, count)| (vec![state], value(count))));
}

/// All possible results of a checkout. Every seat type exports a series for each result, starting at zero; otherwise
/// an alert would miss the first occurrence.
const CHECKOUTS: [(&str, &str); 6] = [
    ("granted", "ok"),
    ("denied", "no_seats"),
    ("denied", "no_workers"),
    ("denied", "expired"),
    ("denied", "rules"),
    ("error", "no_quorum"),
];

fn seats(text: &mut Exposition, state: &State, seat_counters: &SeatCounters) {
    let views: Vec<TypeView<'_>> = seat::types(state).take(MAX_SERIES).collect();
    let mut seat_gauge = |name: &str, number: &dyn Fn(&TypeView<'_>) -> u64| {
        text.gauge(name, views.iter().map(|view| (vec![&view.seat_type.name], value(number(view)))));
    };
    seat_gauge(metrics::SEATS_LIMIT, &|view| view.seat_type.count);
    seat_gauge(metrics::SEATS_IN_USE, &|view| view.used);
    seat_gauge(metrics::SEATS_AVAILABLE, &|view| view.available);
    seat_gauge(metrics::SEATS_KEPT, &|view| view.tally.held_back);
    seat_gauge(metrics::SEATS_BORROWED, &|view| view.tally.borrowed);
    seat_gauge(metrics::SEATS_WAITING, &|view| view.tally.waiting);
    seat_gauge(metrics::WORKERS_LIMIT, &|view| view.seat_type.workers);
    seat_gauge(metrics::WORKERS_IN_USE, &|view| view.tally.workers);

    for view in &views {
        for (result, reason) in CHECKOUTS {
            let seat_type = metrics::label(&view.seat_type.name);
            counter!(metrics::SEAT_CHECKOUTS, "product" => seat_type, "result" => result, "reason" => reason)
                .increment(0);
        }
    }
    seat_counters.record(state);
}

fn messages(text: &mut Exposition, state: &State) {
    let mut counts: BTreeMap<Category, u64> = Category::ALL.into_iter().map(|category| (category, 0)).collect();
    for message in messages::messages(state).take(MAX_MESSAGES) {
        *counts.entry(message.category).or_default() += 1;
    }
    let series = counts.into_iter().map(|(category, count)| (vec![category.name(), category.severity()], value(count)));
    text.gauge(metrics::MESSAGES, series);
}
