//! Builds the warnings about a node's disk that `status` and the console show. Each has a next step and a suggested
//! command.
//!
//! Usage records are deleted after the *retention period*, or earlier if the journal reaches its size limit or the disk
//! fills up.

use quartermaster_types::api::{AttentionItem, Member, Remedy, Severity, Timestamp, Topic};
use quartermaster_types::duration::DAY_MS;
use quartermaster_types::quantity::human;

use super::attention::warning;
use super::{ItemBuilder as _, item, kinds};

/// A disk is nearly full if it has less than this much free space, or less than 10%.
const MIN_FREE_BYTES: u64 = 1 << 30;
const MAKE_ROOM: &str = "enlarge the node's disk, or keep fewer usage records";
const SET_LIMIT: &str = "settings set --retention-bytes SIZE";

pub(super) fn items(member: &Member, now: Timestamp) -> impl Iterator<Item = AttentionItem> {
    let nearly_full = nearly_full(member).map(|item| item.due(now));
    [fills_up(member, now), nearly_full, skipped_merges(member), short_history(member)].into_iter().flatten()
}

fn fills_up(member: &Member, now: Timestamp) -> Option<AttentionItem> {
    let forecast = member.disk_forecast.as_ref()?;
    let when = match forecast.days_left {
        0 => "within a day".to_owned(),
        1 => "in about a day".to_owned(),
        days => format!("in about {days} days"),
    };
    let then =
        if forecast.drops_records { "the oldest usage records will be dropped early" } else { "the node will stop" };

    let name = &member.name;
    let rate = human(forecast.bytes_per_day);
    let text = format!(
        "the disk of {name} is too small for the retention period: at {rate} a day it will be full {when}, and {then}"
    );
    let full = Timestamp::from_millis(now.millis().saturating_add(DAY_MS * u64::from(forecast.days_left)));
    Some(warning(kinds::DISK_FILLS_UP, text).due(full).next(MAKE_ROOM, SET_LIMIT).offer(Remedy::EditSettings, ""))
}

fn nearly_full(member: &Member) -> Option<AttentionItem> {
    let (free, total) = member.disk_free_bytes.zip(member.disk_total_bytes)?;
    if free >= MIN_FREE_BYTES.max(total / 10) {
        return None;
    }

    let text = format!("node {} is low on disk space: {} of {} free", member.name, human(free), human(total));
    Some(warning(kinds::DISK_NEARLY_FULL, text).next(MAKE_ROOM, SET_LIMIT).offer(Remedy::EditSettings, ""))
}

fn skipped_merges(member: &Member) -> Option<AttentionItem> {
    if !member.skips_merges {
        return None;
    }

    let text = format!("node {} does not have enough disk space to compact its journal", member.name);
    Some(warning(kinds::MERGES_SKIPPED, text).next(MAKE_ROOM, SET_LIMIT).offer(Remedy::EditSettings, ""))
}

/// Returns an item if a member keeps fewer days of history than configured.
fn short_history(member: &Member) -> Option<AttentionItem> {
    let past = member.short_past.as_ref()?;
    let keeps = format!("{} keeps only {} of {} days of history", member.name, past.days, past.retention_days);
    if past.dropped_for_room {
        let text = format!("{keeps}: older usage records were dropped because a disk was nearly full");
        // A forecast means that the disk is still too small. Without one, the history grows back by itself, so the item
        // is only informational.
        return Some(if member.disk_forecast.is_some() {
            warning(kinds::DROPPED_FOR_ROOM, text).next(MAKE_ROOM, SET_LIMIT).offer(Remedy::EditSettings, "")
        } else {
            item(Severity::Info, Topic::Cluster, kinds::DROPPED_FOR_ROOM, text)
                .next("query another node for those days", "")
        });
    }

    let [audit, limit] = [past.audit_bytes, past.retention_bytes].map(human);
    let text = format!("{keeps}; audit records use {audit} of the {limit} retention limit");
    Some(
        item(Severity::Info, Topic::Cluster, kinds::SHORT_PAST, text)
            .next("raise the retention limit", SET_LIMIT)
            .offer(Remedy::EditSettings, ""),
    )
}

#[cfg(test)]
mod tests {
    use quartermaster_types::api::{DiskForecast, ShortPast};

    use super::*;

    fn n1() -> Member {
        Member { name: "n1".into(), ..Member::default() }
    }

    #[test]
    fn shortened_history_is_listed_with_its_reason() {
        let text = |dropped_for_room| {
            let (audit_bytes, retention_bytes) = (89 << 20, 64 << 20);
            let past = ShortPast { days: 4, retention_days: 35, audit_bytes, retention_bytes, dropped_for_room };
            short_history(&Member { short_past: Some(past), ..n1() }).expect("an item").text
        };
        assert!(text(false).starts_with("n1 keeps only 4 of 35 days of history; audit records use 89 MB of the 64 MB"));
        assert!(
            text(true)
                .ends_with("of 35 days of history: older usage records were dropped because a disk was nearly full")
        );
        assert_eq!(items(&n1(), Timestamp::default()).count(), 0);
    }

    #[test]
    fn a_disk_that_fills_up_is_listed_with_its_days_and_what_happens_then() {
        let text = |days_left, drops_records| {
            let disk_forecast = Some(DiskForecast { days_left, bytes_per_day: 768 << 20, drops_records });
            fills_up(&Member { disk_forecast, ..n1() }, Timestamp::default()).expect("an item").text
        };
        assert!(text(13, false).ends_with("at 768 MB a day it will be full in about 13 days, and the node will stop"));
        assert!(text(0, true).ends_with("within a day, and the oldest usage records will be dropped early"));
    }

    #[test]
    fn a_disk_is_nearly_full_below_a_tenth_or_a_gigabyte() {
        for (free_mb, total_mb, is_listed) in [(9_000, 100_000, true), (11_000, 100_000, false), (900, 2_000, true)] {
            let (disk_free_bytes, disk_total_bytes) = (Some(free_mb << 20), Some(total_mb << 20));
            assert_eq!(nearly_full(&Member { disk_free_bytes, disk_total_bytes, ..n1() }).is_some(), is_listed);
        }
    }
}
