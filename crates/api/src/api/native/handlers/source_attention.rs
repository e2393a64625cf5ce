//! Attention items about sources: expiring licenses, meters near their limit, and failed readings.

use quartermaster_core::domain::source::Source;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::sources::{current, expiries, is_due, is_silent, one_line};
use quartermaster_types::duration::rough;

use crate::api::native::schema::{AttentionItem, Severity, Topic, amount_text};
use crate::health::{Advice as _, item, with_name};

/// The percentage of its limit at which a meter is nearly full.
const NEARLY_FULL: u128 = 90;
/// How long a source must be unreadable before it is listed, so that a single failure is ignored.
const UNREAD_MS: u64 = 3 * 60_000;

/// Returns at most `per_kind` items of each kind, plus one that summarizes the rest. Without a leader no readings arrive,
/// so unread sources are not listed then.
pub(super) fn items(state: &State, has_leader: bool, per_kind: usize) -> Vec<AttentionItem> {
    let mut all = Vec::new();
    for (name, source) in &state.sources {
        all.extend(of_licenses(name, source, state.now).chain(of_meters(name, source, state.now)));
        all.extend(unread(name, source, state.now).filter(|_| has_leader));
    }
    all.sort_by(|(rank, one), (other_rank, other)| (&one.kind, rank).cmp(&(&other.kind, other_rank)));
    let mut items = Vec::new();
    for alike in all.chunk_by(|(_, one), (_, other)| one.kind == other.kind) {
        items.extend(alike.iter().take(per_kind).map(|(_, one)| one.clone()));
        items.extend(alike.get(per_kind).map(|(_, next)| {
            let text = format!("{} more items like this for other sources", alike.len() - per_kind);
            item(next.severity, Topic::Source, &next.kind, text).next("see all sources", "source list")
        }));
    }
    items
}

/// An item with its sort key within its kind.
type Ranked = (u64, AttentionItem);

fn about(name: &str, severity: Severity, kind: &str, text: &str, step: &str) -> AttentionItem {
    let command = with_name("source show", name, "");
    item(severity, Topic::Source, kind, format!("source {name}: {}", one_line(text))).next(step, &command).about(name)
}

fn span(from: Moment, to: Moment) -> String {
    rough(from.seconds().abs_diff(to.seconds()))
}

fn of_licenses(name: &str, source: &Source, now: Moment) -> impl Iterator<Item = Ranked> {
    expiries(source, now).filter(move |license| is_due(license, now)).map(move |license| {
        let (label, span) = (&license.label, span(now, license.expires));
        let (severity, kind, text) = if license.expires <= now {
            (Severity::Error, "source_license_expired", format!("license {label} expired {span} ago"))
        } else {
            (Severity::Warn, "source_license_expiring", format!("license {label} expires in {span}"))
        };
        (license.expires.0, about(name, severity, kind, &text, "install a renewal on that server"))
    })
}

fn of_meters(name: &str, source: &Source, now: Moment) -> impl Iterator<Item = Ranked> {
    source.description.meters.iter().filter_map(move |meter| {
        let (used, limit) = current(source, meter, now).zip(meter.limit)?;
        let percent = u128::from(used) * 100 / u128::from(limit.max(1));
        let (severity, kind) = match percent {
            _ if used > limit => (Severity::Warn, "source_over_limit"),
            // A gauge can legitimately stay at its limit.
            NEARLY_FULL.. if meter.daily => (Severity::Warn, "source_runs_out"),
            NEARLY_FULL.. => (Severity::Info, "source_near_limit"),
            _ => return None,
        };
        let [used, limit] = [used, limit].map(|amount| amount_text(amount, &meter.unit));
        let text = format!("{} is at {used} of {limit}", meter.name);
        let rank = u64::MAX - u64::try_from(percent).unwrap_or(u64::MAX);
        Some((rank, about(name, severity, kind, &text, "reduce usage on that server, or raise the limit")))
    })
}

fn unread(name: &str, source: &Source, now: Moment) -> Option<Ranked> {
    let found = if is_silent(source, now) {
        let text = format!("no agent has sent a reading for {}", span(source.tried, now));
        about(name, Severity::Warn, "source_silent", &text, "start its agent, or remove the source")
    } else if !source.problem.is_empty() && source.read.is_none_or(|read| read.plus_ms(UNREAD_MS) < now) {
        let text = format!("the agent cannot read it ({})", source.problem.replace('_', " "));
        about(name, Severity::Warn, "source_failing", &text, "run `source check` on the agent's machine")
    } else {
        return None;
    };
    Some((0, found))
}
