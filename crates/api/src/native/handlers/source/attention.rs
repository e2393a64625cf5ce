//! Attention items about sources: expiring licenses, verdicts, meters near their limit, and failed readings.

use quartermaster_core::domain::source::verdict::Warnings;
use quartermaster_core::domain::source::{Meter, Source, SourceLicense};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::source_sharing::{SharedUsage, Sharing, all_expiries};
use quartermaster_core::projection::sources::{
    NEARLY_FULL, current, expiries, fell_from, is_due, is_silent, is_unlicensed, one_line,
};
use quartermaster_presentation::health::{Advice as _, item, with_name};
use quartermaster_types::duration::rough;

use crate::native::schema::{AttentionItem, Severity, SourceProblem, Topic, amount_text, usage_text};
use crate::native::views;

/// How long a source must be unreadable before it is listed, so that a single failure is ignored.
const UNREAD_MS: u64 = 3 * 60_000;

/// Returns at most `per_kind` items of each kind, plus one that summarizes the rest. Without a leader no readings arrive,
/// so unread sources are not listed then.
pub(in crate::native) fn items(state: &State, has_leader: bool, per_kind: usize) -> Vec<AttentionItem> {
    let sharing = Sharing::new(state);
    let due = all_expiries(state).into_iter().filter(|expiry| !expiry.is_repeat && is_due(expiry.license, state.now));
    let mut all: Vec<Ranked> =
        due.map(|expiry| of_license(expiry.source, &expiry.label, expiry.license, state.now)).collect();
    all.extend(sharing.licenses.iter().filter_map(of_shared));
    for (name, source) in &state.sources {
        let meters = sharing.meters(state, name, source).into_iter().filter(|(_, is_covered)| !is_covered);
        all.extend(meters.filter_map(|(meter, _)| of_meter(name, source, meter, state.now)));
        all.extend(of_verdict(name, source, state.now));
        all.extend(fallen(name, source, state.now).map(|one| (0, one)));
        all.extend(unread(name, source, state.now).filter(|_| has_leader));
    }
    all.sort_by(|(rank, one), (other_rank, other)| (&one.kind, rank).cmp(&(&other.kind, other_rank)));
    let mut items = Vec::new();
    for alike in all.chunk_by(|(_, one), (_, other)| one.kind == other.kind) {
        items.extend(alike.iter().take(per_kind).map(|(_, one)| one.clone()));
        items.extend(alike.get(per_kind).map(|(_, next)| {
            let count = alike.len() - per_kind;
            let summary = item(next.severity, Topic::Source, &next.kind, format!("{count} more items like this"));
            AttentionItem { due_at: next.due_at, ..summary.next("see all sources", "source list").summarizes(count) }
        }));
    }
    items
}

/// An item with its sort key within its kind. A smaller key is more urgent.
type Ranked = (u64, AttentionItem);

fn about(name: &str, severity: Severity, kind: &str, text: &str, step: &str) -> AttentionItem {
    let command = with_name("source show", name, "");
    item(severity, Topic::Source, kind, format!("source {name}: {}", one_line(text))).next(step, &command).about(name)
}

fn span(from: Moment, to: Moment) -> String {
    rough(from.seconds().abs_diff(to.seconds()))
}

fn of_license(name: &str, label: &str, license: &SourceLicense, now: Moment) -> Ranked {
    let span = span(now, license.expires);
    let (severity, kind, text) = if license.expires <= now {
        (Severity::Error, "source_license_expired", format!("license {label} expired {span} ago"))
    } else {
        (Severity::Warn, "source_license_expiring", format!("license {label} expires in {span}"))
    };
    let found = about(name, severity, kind, &text, "install a renewal on that server");
    (license.expires.0, if license.expires > now { found.due(license.expires.into()) } else { found })
}

fn of_verdict(name: &str, source: &Source, now: Moment) -> Vec<Ranked> {
    let verdict = &source.verdict;
    if is_unlicensed(source, now) {
        // An expired license has its own item.
        let is_explained = expiries(source, now).any(|license| license.expires <= now);
        let (text, step) = ("the server has no valid license", "install a license on that server");
        return Vec::from_iter(
            (!is_explained).then(|| (0, about(name, Severity::Error, "source_unlicensed", text, step))),
        );
    }
    let counted = |one: &Warnings| format!("{} has {}", one.meter, views::source::warnings(one));
    if verdict.violation {
        let cause = verdict.warnings.iter().find(|one| one.limit.is_some_and(|limit| one.count >= limit));
        let cause = cause.map(|one| format!(": {}", counted(one))).unwrap_or_default();
        let text = format!("the server is in violation of its license{cause}");
        return vec![(
            0,
            about(name, Severity::Error, "source_violation", &text, "ask the vendor to reset the warnings"),
        )];
    }
    let warned = verdict.warnings.iter().filter(|one| one.count > 0).map(|one| {
        let step = "keep usage on that server within its quota";
        let left = one.limit.map_or(u64::MAX, |limit| limit.saturating_sub(one.count));
        if left <= 1 {
            let text = format!("{}; one more will cause a violation", counted(one));
            (left, about(name, Severity::Warn, "source_last_warning", &text, step))
        } else {
            (left, about(name, Severity::Info, "source_warnings", &counted(one), step))
        }
    });
    let message = verdict.messages.iter().find(|message| message.needs_attention);
    let message =
        message.map(|one| about(name, Severity::Warn, "source_message", &one.text, "see the source's messages"));
    warned.chain(message.map(|one| (0, one))).collect()
}

/// A quantity that is compared with a limit.
struct Usage<'a> {
    what: &'a str,
    unit: &'a str,
    used: u64,
    limit: u64,
    daily: bool,
    estimated: bool,
}

fn of_meter(name: &str, source: &Source, meter: &Meter, now: Moment) -> Option<Ranked> {
    let (used, limit) = current(source, meter, now).zip(meter.limit)?;
    let estimated = source.verdict.estimated.contains(&meter.name);
    let usage = Usage { what: &meter.name, unit: &meter.unit, used, limit, daily: meter.daily, estimated };
    of_usage(name, &usage, "reduce usage on that server, or raise the limit")
}

fn of_shared(shared: &SharedUsage<'_>) -> Option<Ranked> {
    let SharedUsage { license, ref sources, used, limit, estimated } = *shared;
    let what = format!("license {}, which {} sources share,", license.label, sources.len());
    let usage = Usage { what: &what, unit: &license.unit, used, limit, daily: false, estimated };
    let (rank, mut found) = of_usage(sources.first()?, &usage, "reduce usage on those servers, or raise the limit")?;
    found.command = Some("quartermaster source licenses".to_owned());
    Some((rank, found))
}

fn of_usage(name: &str, usage: &Usage<'_>, step: &str) -> Option<Ranked> {
    let percent = u128::from(usage.used) * 100 / u128::from(usage.limit.max(1));
    let (severity, kind) = match percent {
        _ if usage.used > usage.limit => (Severity::Warn, "source_over_limit"),
        // A gauge can legitimately stay at its limit.
        NEARLY_FULL.. if usage.daily => (Severity::Warn, "source_runs_out"),
        NEARLY_FULL.. => (Severity::Info, "source_near_limit"),
        _ => return None,
    };
    let amounts = usage_text(usage.used, usage.limit, usage.unit);
    let text = format!("{} is at {amounts}{}", usage.what, if usage.estimated { " (estimate)" } else { "" });
    let rank = u64::MAX - u64::try_from(percent).unwrap_or(u64::MAX);
    Some((rank, about(name, severity, kind, &text, step)))
}

/// Reports the first daily counter that went down within its day.
fn fallen(name: &str, source: &Source, now: Moment) -> Option<AttentionItem> {
    let mut meters = source.description.meters.iter();
    let (meter, peak) = meters.find_map(|meter| Some((meter, fell_from(source, meter, now)?)))?;
    let text = format!("{} fell from {} before the end of its day", meter.name, amount_text(peak, &meter.unit));
    Some(about(name, Severity::Info, "source_counter_fell", &text, "check the source's `zone` in the agent's settings"))
}

fn unread(name: &str, source: &Source, now: Moment) -> Option<Ranked> {
    let found = if is_silent(source, now) {
        let text = format!("no agent has sent a reading for {}", span(source.tried, now));
        about(name, Severity::Warn, "source_silent", &text, "start its agent, or remove the source")
    } else if !source.problem.is_empty() && source.read.is_none_or(|read| read.plus_ms(UNREAD_MS) < now) {
        let text = match SourceProblem::from(source.problem.as_str()) {
            SourceProblem::NotManager => "the server is a license peer, not the license manager".to_owned(),
            SourceProblem::Violation => "the server is in violation of its license".to_owned(),
            SourceProblem::Unlicensed => "the server has no valid license".to_owned(),
            _ => format!("the agent cannot read it ({})", source.problem.replace('_', " ")),
        };
        about(name, Severity::Warn, "source_failing", &text, "run `source check` on the agent's machine")
    } else {
        return None;
    };
    Some((source.read.map_or(0, |read| read.0), found))
}
