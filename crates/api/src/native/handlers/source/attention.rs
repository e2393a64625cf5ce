//! Findings about sources: expiring licenses, verdicts, meters near their limit, and failed readings.

use quartermaster_core::domain::source::verdict::Warnings;
use quartermaster_core::domain::source::{Meter, Source};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::source::sharing::{Expiry, SharedUsage, Sharing, all_expiries};
use quartermaster_core::projection::source::{
    Lowering, NEARLY_FULL, current, expiries, fell_from, is_due, is_silent, is_unlicensed, lowerings, one_line,
};
use quartermaster_presentation::health::{Advice, Fact, Finding, Kind, kinds, with_name};
use quartermaster_types::duration::rough;

use crate::native::schema::{SourceProblem, Topic, amount_text, usage_text};
use crate::native::views;

/// How long a source must be unreadable before it is listed, so that a single failure is ignored.
const UNREAD_MS: u64 = 3 * 60_000;

/// Returns the findings by kind. Without a leader no readings arrive, so unread sources are not listed then.
pub(in crate::native) fn findings(state: &State, has_leader: bool) -> Vec<Finding<'_>> {
    let sharing = Sharing::new(state);
    let due = all_expiries(state).into_iter().filter(|expiry| !expiry.is_repeat && is_due(expiry.license, state.now));
    let mut all: Vec<Finding<'_>> = due.map(|expiry| of_license(expiry, state.now)).collect();
    all.extend(sharing.licenses.iter().filter_map(of_shared));

    for (name, source) in &state.sources {
        // A meter that a shared license covers is part of that license's item.
        let meters = sharing.meters(state, name, source).into_iter().filter(|(_, is_covered)| !is_covered);
        all.extend(meters.filter_map(|(meter, _)| of_meter(name, source, meter, state.now)));
        let overlaps = lowerings(source, state.now).filter(|one| one.is_renewed && is_due(one.license, state.now));
        all.extend(overlaps.map(|lowering| of_overlap(name, &lowering, state.now)));
        all.extend(of_verdict(name, source, state.now));
        all.extend(fallen(name, source, state.now));
        all.extend(super::mirror::finding(state, name, source));
        if has_leader {
            all.extend(unread(name, source, state.now));
        }
    }
    all.sort_by_key(|finding| finding.fact.kind.name);
    all
}

fn fact(kind: &'static Kind, name: &str) -> Fact {
    Fact::new(kind, Topic::Source).about(name)
}

/// Words a finding with the source's name before its text, and with the command that shows the source.
fn worded<'a>(fact: Fact, step: &'static str, text: impl FnOnce() -> String + 'a) -> Finding<'a> {
    let name = fact.name.clone();
    fact.worded(move || {
        (format!("source {name}: {}", one_line(&text())), Advice::new(step, &with_name("source show", &name, "")))
    })
}

fn span(from: Moment, to: Moment) -> String {
    rough(from.seconds().abs_diff(to.seconds()))
}

fn of_license(Expiry { source, license, label, .. }: Expiry<'_>, now: Moment) -> Finding<'_> {
    let step = "install a renewal on that server";
    let expires = license.expires;
    let earliest_first = u64::MAX - expires.0;
    if expires <= now {
        let error = fact(kinds::SOURCE_LICENSE_EXPIRED, source).ranked(earliest_first);
        return worded(error, step, move || format!("license {label} expired {} ago ({expires})", span(now, expires)));
    }

    let warning = fact(kinds::SOURCE_LICENSE_EXPIRING, source).ranked(earliest_first).due(expires);
    worded(warning, step, move || format!("license {label} expires in {} ({expires})", span(now, expires)))
}

fn of_overlap<'a>(name: &str, lowering: &Lowering<'a>, now: Moment) -> Finding<'a> {
    let Lowering { license, limits, .. } = *lowering;
    let step = "if the newer license is a further purchase, renew this one on that server";
    worded(fact(kinds::SOURCE_OVERLAP_ENDS, name).ranked(u64::MAX - license.expires.0), step, move || {
        let [before, after] = limits
            .map(|limit| if limit == u64::MAX { "unlimited".to_owned() } else { amount_text(limit, &license.unit) });
        let (label, meter, expires) = (&license.label, &license.meter, license.expires);
        format!("license {label} expires in {} ({expires}): {meter} drops from {before} to {after}", span(now, expires))
    })
}

/// Returns what the server says about itself. A missing license or a violation hides lesser problems.
fn of_verdict<'a>(name: &str, source: &'a Source, now: Moment) -> Vec<Finding<'a>> {
    let verdict = &source.verdict;
    if is_unlicensed(source, now) {
        // An expired license has its own item.
        if expiries(source, now).any(|license| license.expires <= now) {
            return Vec::new();
        }
        let step = "install a license on that server";
        return vec![worded(fact(kinds::SOURCE_UNLICENSED, name), step, || "the server has no valid license".into())];
    }

    if verdict.violation {
        return vec![worded(fact(kinds::SOURCE_VIOLATION, name), "ask the vendor to reset the warnings", move || {
            let cause = verdict.warnings.iter().find(|one| one.limit.is_some_and(|limit| one.count >= limit));
            let cause = cause.map_or_default(|warnings| format!(": {}", warnings_text(warnings)));
            format!("the server is in violation of its license{cause}")
        })];
    }

    let warned = verdict.warnings.iter().filter(|warnings| warnings.count > 0);
    let mut findings: Vec<Finding<'a>> = warned.map(|warnings| of_warnings(name, warnings)).collect();
    if let Some(message) = verdict.messages.iter().find(|message| message.needs_attention) {
        let step = "see the source's messages";
        findings.push(worded(fact(kinds::SOURCE_MESSAGE, name), step, move || message.text.to_string()));
    }
    findings
}

fn of_warnings<'a>(name: &str, warnings: &'a Warnings) -> Finding<'a> {
    // Warnings without a known limit rank last.
    let remaining = warnings.limit.map_or(u64::MAX, |limit| limit.saturating_sub(warnings.count));
    let (kind, outlook) = match remaining {
        0 | 1 => (kinds::SOURCE_LAST_WARNING, "; one more will cause a violation"),
        _ => (kinds::SOURCE_WARNINGS, ""),
    };
    let step = "keep usage on that server within its quota";
    worded(fact(kind, name).ranked(u64::MAX - remaining), step, move || warnings_text(warnings) + outlook)
}

fn warnings_text(warnings: &Warnings) -> String {
    format!("{} has {}", warnings.meter, views::source::warnings(warnings))
}

fn of_meter<'a>(name: &str, source: &'a Source, meter: &'a Meter, now: Moment) -> Option<Finding<'a>> {
    let (used, limit) = current(source, meter, now).zip(meter.limit)?;
    let step = "reduce usage on that server, or raise the limit";
    Some(worded(usage_fact(name, used, limit, meter.daily)?, step, move || {
        let estimated = source.verdict.estimated.contains(&meter.name);
        format!("{} is at {}", meter.name, amounts(used, limit, &meter.unit, estimated))
    }))
}

fn of_shared<'a>(shared: &SharedUsage<'a>) -> Option<Finding<'a>> {
    let SharedUsage { license, ref sources, used, limit, estimated } = *shared;
    let name = *sources.first()?;
    let count = sources.len();
    let is_daily = false;
    Some(usage_fact(name, used, limit, is_daily)?.worded(move || {
        let amounts = amounts(used, limit, &license.unit, estimated);
        let text = one_line(&format!("license {}, which {count} sources share, is at {amounts}", license.label));
        let step = "reduce usage on those servers, or raise the limit";
        (format!("source {name}: {text}"), Advice::new(step, "source licenses"))
    }))
}

/// Compares a quantity with its limit, and returns a fact unless there is enough room.
fn usage_fact(name: &str, used: u64, limit: u64, is_daily: bool) -> Option<Fact> {
    let percent = u128::from(used) * 100 / u128::from(limit.max(1));
    let kind = match percent {
        _ if used > limit => kinds::SOURCE_OVER_LIMIT,
        // A daily counter keeps growing, so it is about to run out. Other meters, such as a number of nodes, can stay
        // at their limit without harm.
        NEARLY_FULL.. if is_daily => kinds::SOURCE_RUNS_OUT,
        NEARLY_FULL.. => kinds::SOURCE_NEAR_LIMIT,
        _ => return None,
    };
    Some(fact(kind, name).ranked(percent))
}

fn amounts(used: u64, limit: u64, unit: &str, estimated: bool) -> String {
    usage_text(used, limit, unit) + if estimated { " (estimate)" } else { "" }
}

/// Reports the first daily counter that went down within its day.
fn fallen<'a>(name: &str, source: &'a Source, now: Moment) -> Option<Finding<'a>> {
    let mut meters = source.description.meters.iter();
    let (meter, peak) = meters.find_map(|meter| Some((meter, fell_from(source, meter, now)?)))?;
    let step = "check the source's `zone` in the agent's settings";
    Some(worded(fact(kinds::SOURCE_COUNTER_FELL, name), step, move || {
        format!("{} fell from {} before the end of its day", meter.name, amount_text(peak, &meter.unit))
    }))
}

fn unread<'a>(name: &str, source: &'a Source, now: Moment) -> Option<Finding<'a>> {
    let warning = |kind| fact(kind, name).ranked(u64::MAX - source.read.map_or(0, |read| read.0));
    if is_silent(source, now) {
        let text = move || format!("no agent has sent a reading for {}", span(source.tried, now));
        return Some(worded(warning(kinds::SOURCE_SILENT), "start its agent, or remove the source", text));
    }
    if source.problem.is_empty() || source.read.is_some_and(|read| read.plus_ms(UNREAD_MS) >= now) {
        return None;
    }

    let text = move || match SourceProblem::from(source.problem.as_str()) {
        SourceProblem::NotManager => "the server is a license peer, not the license manager".to_owned(),
        SourceProblem::Violation => "the server is in violation of its license".to_owned(),
        SourceProblem::Unlicensed => "the server has no valid license".to_owned(),
        _ => format!("the agent cannot read it ({})", source.problem.replace('_', " ")),
    };
    Some(worded(warning(kinds::SOURCE_FAILING), "run `source check` on the agent's machine", text))
}
