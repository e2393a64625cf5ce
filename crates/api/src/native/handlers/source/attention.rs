//! Attention items about sources: expiring licenses, verdicts, meters near their limit, and failed readings.

use quartermaster_core::domain::source::verdict::Warnings;
use quartermaster_core::domain::source::{Meter, Source, SourceLicense};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::source::sharing::{SharedUsage, Sharing, all_expiries};
use quartermaster_core::projection::source::{
    NEARLY_FULL, current, expiries, fell_from, is_due, is_silent, is_unlicensed, one_line,
};
use quartermaster_presentation::health::{ItemBuilder as _, Kind, item, kinds, with_name};
use quartermaster_types::duration::rough;

use crate::native::handlers::attention::{Scope, shortlist};
use crate::native::schema::{AttentionItem, Severity, SourceProblem, Topic, amount_text, usage_text};
use crate::native::views;

/// How long a source must be unreadable before it is listed, so that a single failure is ignored.
const UNREAD_MS: u64 = 3 * 60_000;

/// Returns the worst items of each kind, plus one that summarizes the rest. Without a leader no readings arrive, so
/// unread sources are not listed then.
pub(in crate::native) fn items(state: &State, has_leader: bool, scope: &Scope<'_>) -> Vec<AttentionItem> {
    let mut all = all_items(state, has_leader);
    all.sort_by_key(|ranked| ranked.rank);
    shortlist::of_each_kind(all.into_iter().map(|ranked| ranked.item).collect(), scope)
}

/// An item with its position among the items of its kind.
struct RankedItem {
    /// A smaller rank is more urgent.
    rank: u64,
    item: AttentionItem,
}

fn all_items(state: &State, has_leader: bool) -> Vec<RankedItem> {
    let sharing = Sharing::new(state);
    let due = all_expiries(state).into_iter().filter(|expiry| !expiry.is_repeat && is_due(expiry.license, state.now));
    let mut all: Vec<RankedItem> =
        due.map(|expiry| of_license(expiry.source, &expiry.label, expiry.license, state.now)).collect();
    all.extend(sharing.licenses.iter().filter_map(of_shared));

    for (name, source) in &state.sources {
        // A meter that a shared license covers is part of that license's item.
        let meters = sharing.meters(state, name, source).into_iter().filter(|(_, is_covered)| !is_covered);
        all.extend(meters.filter_map(|(meter, _)| of_meter(name, source, meter, state.now)));
        all.extend(of_verdict(name, source, state.now));
        all.extend(fallen(name, source, state.now).map(|item| RankedItem { rank: 0, item }));
        if has_leader {
            all.extend(unread(name, source, state.now));
        }
    }
    all
}

fn source_item(name: &str, severity: Severity, kind: &Kind, text: &str, step: &str) -> AttentionItem {
    let command = with_name("source show", name, "");
    item(severity, Topic::Source, kind, format!("source {name}: {}", one_line(text))).next(step, &command).about(name)
}

fn span(from: Moment, to: Moment) -> String {
    rough(from.seconds().abs_diff(to.seconds()))
}

fn of_license(name: &str, label: &str, license: &SourceLicense, now: Moment) -> RankedItem {
    let span = span(now, license.expires);
    let (severity, kind, text) = if license.expires <= now {
        (
            Severity::Error,
            kinds::SOURCE_LICENSE_EXPIRED,
            format!("license {label} expired {span} ago ({})", license.expires),
        )
    } else {
        (
            Severity::Warn,
            kinds::SOURCE_LICENSE_EXPIRING,
            format!("license {label} expires in {span} ({})", license.expires),
        )
    };
    let item = source_item(name, severity, kind, &text, "install a renewal on that server");
    let item = if license.expires > now { item.due(license.expires.into()) } else { item };
    RankedItem { rank: license.expires.0, item }
}

/// Returns the items for what the server says about itself. A missing license or a violation hides lesser problems.
fn of_verdict(name: &str, source: &Source, now: Moment) -> Vec<RankedItem> {
    let verdict = &source.verdict;
    if is_unlicensed(source, now) {
        // An expired license has its own item.
        if expiries(source, now).any(|license| license.expires <= now) {
            return Vec::new();
        }
        let text = "the server has no valid license";
        let item =
            source_item(name, Severity::Error, kinds::SOURCE_UNLICENSED, text, "install a license on that server");
        return vec![RankedItem { rank: 0, item }];
    }

    if verdict.violation {
        let cause = verdict.warnings.iter().find(|one| one.limit.is_some_and(|limit| one.count >= limit));
        let cause = cause.map(|warnings| format!(": {}", warnings_text(warnings))).unwrap_or_default();
        let text = format!("the server is in violation of its license{cause}");
        let item =
            source_item(name, Severity::Error, kinds::SOURCE_VIOLATION, &text, "ask the vendor to reset the warnings");
        return vec![RankedItem { rank: 0, item }];
    }

    let warned = verdict.warnings.iter().filter(|warnings| warnings.count > 0);
    let mut items: Vec<RankedItem> = warned.map(|warnings| of_warnings(name, warnings)).collect();
    if let Some(message) = verdict.messages.iter().find(|message| message.needs_attention) {
        let item = source_item(name, Severity::Warn, kinds::SOURCE_MESSAGE, &message.text, "see the source's messages");
        items.push(RankedItem { rank: 0, item });
    }
    items
}

fn of_warnings(name: &str, warnings: &Warnings) -> RankedItem {
    let step = "keep usage on that server within its quota";
    // Warnings without a known limit rank last.
    let remaining = warnings.limit.map_or(u64::MAX, |limit| limit.saturating_sub(warnings.count));
    let item = if remaining <= 1 {
        let text = format!("{}; one more will cause a violation", warnings_text(warnings));
        source_item(name, Severity::Warn, kinds::SOURCE_LAST_WARNING, &text, step)
    } else {
        source_item(name, Severity::Info, kinds::SOURCE_WARNINGS, &warnings_text(warnings), step)
    };
    RankedItem { rank: remaining, item }
}

fn warnings_text(warnings: &Warnings) -> String {
    format!("{} has {}", warnings.meter, views::source::warnings(warnings))
}

/// A quantity that is compared with a limit.
struct Usage<'a> {
    label: &'a str,
    unit: &'a str,
    used: u64,
    limit: u64,
    daily: bool,
    estimated: bool,
}

fn of_meter(name: &str, source: &Source, meter: &Meter, now: Moment) -> Option<RankedItem> {
    let (used, limit) = current(source, meter, now).zip(meter.limit)?;
    let estimated = source.verdict.estimated.contains(&meter.name);
    let usage = Usage { label: &meter.name, unit: &meter.unit, used, limit, daily: meter.daily, estimated };
    of_usage(name, &usage, "reduce usage on that server, or raise the limit")
}

fn of_shared(shared: &SharedUsage<'_>) -> Option<RankedItem> {
    let SharedUsage { license, ref sources, used, limit, estimated } = *shared;
    let label = format!("license {}, which {} sources share,", license.label, sources.len());
    let usage = Usage { label: &label, unit: &license.unit, used, limit, daily: false, estimated };
    let mut ranked = of_usage(sources.first()?, &usage, "reduce usage on those servers, or raise the limit")?;
    ranked.item.command = Some("quartermaster source licenses".to_owned());
    Some(ranked)
}

fn of_usage(name: &str, usage: &Usage<'_>, step: &str) -> Option<RankedItem> {
    let percent = u128::from(usage.used) * 100 / u128::from(usage.limit.max(1));
    let (severity, kind) = match percent {
        _ if usage.used > usage.limit => (Severity::Warn, kinds::SOURCE_OVER_LIMIT),
        // A daily counter keeps growing, so it is about to run out. Other meters, such as a number of nodes, can stay
        // at their limit without harm.
        NEARLY_FULL.. if usage.daily => (Severity::Warn, kinds::SOURCE_RUNS_OUT),
        NEARLY_FULL.. => (Severity::Info, kinds::SOURCE_NEAR_LIMIT),
        _ => return None,
    };

    let amounts = usage_text(usage.used, usage.limit, usage.unit);
    let text = format!("{} is at {amounts}{}", usage.label, if usage.estimated { " (estimate)" } else { "" });
    // Invert the percentage, so that the fullest meter gets the smallest rank and comes first.
    let rank = u64::MAX - u64::try_from(percent).unwrap_or(u64::MAX);
    Some(RankedItem { rank, item: source_item(name, severity, kind, &text, step) })
}

/// Reports the first daily counter that went down within its day.
fn fallen(name: &str, source: &Source, now: Moment) -> Option<AttentionItem> {
    let mut meters = source.description.meters.iter();
    let (meter, peak) = meters.find_map(|meter| Some((meter, fell_from(source, meter, now)?)))?;
    let text = format!("{} fell from {} before the end of its day", meter.name, amount_text(peak, &meter.unit));
    let step = "check the source's `zone` in the agent's settings";
    Some(source_item(name, Severity::Info, kinds::SOURCE_COUNTER_FELL, &text, step))
}

fn unread(name: &str, source: &Source, now: Moment) -> Option<RankedItem> {
    let item = if is_silent(source, now) {
        let text = format!("no agent has sent a reading for {}", span(source.tried, now));
        source_item(name, Severity::Warn, kinds::SOURCE_SILENT, &text, "start its agent, or remove the source")
    } else if !source.problem.is_empty() && source.read.is_none_or(|read| read.plus_ms(UNREAD_MS) < now) {
        let text = match SourceProblem::from(source.problem.as_str()) {
            SourceProblem::NotManager => "the server is a license peer, not the license manager".to_owned(),
            SourceProblem::Violation => "the server is in violation of its license".to_owned(),
            SourceProblem::Unlicensed => "the server has no valid license".to_owned(),
            _ => format!("the agent cannot read it ({})", source.problem.replace('_', " ")),
        };
        source_item(name, Severity::Warn, kinds::SOURCE_FAILING, &text, "run `source check` on the agent's machine")
    } else {
        return None;
    };
    Some(RankedItem { rank: source.read.map_or(0, |read| read.0), item })
}
