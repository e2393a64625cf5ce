//! `POST /usage/late`: accepts a backlog that may reach into final days, and tells the operator about its effects.
//!
//! An agent that was cut off until a day became final sends its reports here. Their bytes are stored as late usage
//! beside the day's totals, so they change bills but not warnings.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::accounting::figure;
use quartermaster_core::domain::accounting::late_usage::{self, CountedUsage};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::slave::{MAX_REPORTS_PER_INTENT, Report};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::usage::backlog::{BacklogReport, result_of};
use quartermaster_core::domain::usage::report::CountedReport;
use quartermaster_presentation::health::{Advice, Fact, Finding, Kind, kinds};
use quartermaster_replica::{Consistency, Reply};
use quartermaster_system::zone::Zone;
use quartermaster_types::quantity::human;

use super::{FROM_AGENT, next_report, record_metrics, result, translate, with_agent_headers};
use crate::discovery::NODES;
use crate::native::handlers::accounting::period::day_of;
use crate::native::handlers::{Call, Result, bad_body};
use crate::native::schema;
use crate::native::schema::{Date, Topic, days_text};
use crate::native::views::pool::pool_name;
use crate::native::views::usage::report_status;
use crate::response::Response;
use crate::shedding;

/// How long a change to a final day stays among the items that need attention.
const LISTED_MS: u64 = 7 * 86_400_000;
/// A pool's late usage is negligible if the pool's ordinary usage is at least this many times as large. The ordinary
/// usage is summed over [`COMPARED_DAYS`] days, ending on the last day that has late usage.
const NEGLIGIBLE_RATIO: u64 = 1_000;
const COMPARED_DAYS: u32 = 31;
pub(in crate::native) const CORRECT_BILLS: &str = "correct any bill that you have already sent for these days; `statement --changed-since FILE` gives the differences";

pub(in crate::native) async fn report(call: &mut Call) -> Result {
    let body = call.body.read(&call.head, call.cx.limits.body_bytes).await?;
    let reports = with_license_days(&call.view().state, schema::read_bounded(&body)?)?;
    let is_from_agent = call.head.header(NODES) == Some(FROM_AGENT);
    let response = {
        let reply = call.submit(Command::ReportLateUsage { reports, is_from_agent }, &body).await?;
        respond(call, &reply)
    };

    // Agents send this header to ask for the nodes' URLs, and for the headers by which they detect a restore.
    if call.head.header(NODES).is_none() {
        return Ok(response);
    }
    with_agent_headers(call, response, Consistency::Stale).await
}

fn with_license_days(state: &State, request: schema::Backlog<'_>) -> Result<Vec<BacklogReport>> {
    if !(1..=MAX_REPORTS_PER_INTENT).contains(&request.reports.len()) {
        return Err(bad_body(format!("a request must have between 1 and {MAX_REPORTS_PER_INTENT} reports")));
    }

    let zone = Zone::named(&state.settings.zone);
    let mut reports = Vec::new();
    for sent in request.reports {
        let report = Report::from(&translate(&sent.report)?);
        let day = day_of(Date(zone.local(report.time.unwrap_or(state.now).into()).date()));
        reports.push(BacklogReport { report, day, unsent_at: sent.unsent_at.map(|at| Moment(at.millis())) });
    }
    Ok(reports)
}

fn respond(call: &Call, reply: &Reply) -> Response {
    let state = &*reply.view.state;
    let events = reply.outcome.events();
    let all: Vec<CountedReport<'_>> = events.iter().filter_map(result_of).map(CountedReport::from).collect();

    let mut results = Vec::new();
    for counted in &all {
        let pool = counted.pool.and_then(|uid| pool_name(state, uid));
        let mut empty_compliance_cache = None;
        results.push(result(counted, pool, &mut empty_compliance_cache, state));
        if call.head.dry_run {
            continue;
        }

        // A report for a final day is counted in the metrics, but its bytes are not.
        let (status, _, day) = report_status(&counted.status);
        if day.is_some_and(|day| day < state.calendar.oldest()) {
            call.cx.request_metrics.record_reports(status, 1);
        } else {
            record_metrics(std::slice::from_ref(counted), pool, &call.cx.request_metrics);
        }
    }

    let next = next_report(all.iter().map(|counted| counted.report.slave), state).unwrap_or_default();
    let next_report_in_ms = next + shedding::extra_report_delay_ms(call, &state.settings);
    Response::ok(&schema::UsageAnswer { results, next_report_in_ms })
}

/// Returns a note about the final days that have changed lately, and a warning about those whose usage was refused.
pub(in crate::native) fn findings(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let counted = significant_changes(state);
    let bytes = total_bytes(&counted);
    let changes = counted.iter().map(|late| (late.target.day, late.at));
    let changed = of_recent_days(state, kinds::LATE_USAGE, changes, CORRECT_BILLS, move |days| {
        format!("late usage of {} has changed days that were final: {days}", human(bytes))
    });

    let refusals = late_usage::refused(state, Day(0), state.calendar.today).map(|late| (late.day, late.at));
    let step = "see the statement for the slaves and the reasons, and fix the cause or adjust the usage";
    let refused = of_recent_days(state, kinds::LATE_USAGE_REFUSED, refusals, step, |days| {
        format!("late usage was refused, and may be missing from {days}")
    });
    changed.into_iter().chain(refused)
}

/// Returns the late usage that arrived within [`LISTED_MS`], except in pools whose bill it hardly changes. For example, a
/// machine that was switched off spreads its first few lines over the days of its absence.
fn significant_changes(state: &State) -> Vec<&CountedUsage> {
    let listed = state.now.minus_ms(LISTED_MS)..=state.now;
    let mut by_pool: BTreeMap<Option<PoolUid>, Vec<&CountedUsage>> = BTreeMap::new();
    for late in late_usage::counted(state, Day(0), state.calendar.today).filter(|late| listed.contains(&late.at)) {
        by_pool.entry(late.target.pool).or_default().push(late);
    }

    let mut volumes = BTreeMap::new();
    let mut significant = Vec::new();
    for (pool, changes) in by_pool {
        let last_day = changes.iter().map(|late| late.target.day).max().unwrap_or_default();
        let mut reported: u64 = 0;
        for day in (0..COMPARED_DAYS).map(|age| last_day.back(age)) {
            let volume = volumes.entry(day).or_insert_with(|| figure::reported(state, day).unwrap_or_default());
            reported = reported.saturating_add(volume.bytes_of(pool));
        }
        if total_bytes(&changes).saturating_mul(NEGLIGIBLE_RATIO) > reported {
            significant.extend(changes);
        }
    }
    significant
}

fn total_bytes(changes: &[&CountedUsage]) -> u64 {
    changes.iter().map(|late| late.bytes.unsigned_abs()).fold(0, u64::saturating_add)
}

/// Returns a finding about the days that have changed within [`LISTED_MS`], if any have. `text` receives their list.
pub(in crate::native) fn of_recent_days(
    state: &State,
    kind: &'static Kind,
    changes: impl Iterator<Item = (Day, Moment)>,
    step: &'static str,
    text: impl FnOnce(String) -> String + 'static,
) -> Option<Finding<'static>> {
    let listed = state.now.minus_ms(LISTED_MS)..=state.now;
    let days: BTreeSet<Day> = changes.filter(|(_, at)| listed.contains(at)).map(|(day, _)| day).collect();
    let first = *days.first()?;
    let last = *days.last()?;
    Some(Fact::new(kind, Topic::Stack).worded(move || {
        let dates: Vec<Date> = days.into_iter().map(Date::from).collect();
        (text(days_text(&dates)), Advice::new(step, &format!("statement --from {first} --to {last}")))
    }))
}
