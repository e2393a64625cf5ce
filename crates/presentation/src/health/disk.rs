//! Findings about a node's disk.
//!
//! Usage records are deleted after the *retention period*, or earlier if the journal reaches its size limit or the disk
//! fills up.

use quartermaster_types::api::{Member, Remedy, Timestamp};
use quartermaster_types::duration::DAY_MS;
use quartermaster_types::quantity::human;

use super::attention::fact;
use super::{Advice, Finding, kinds};

/// A disk is nearly full if it has less than this much free space, or less than 10%.
const MIN_FREE_BYTES: u64 = 1 << 30;
const MAKE_ROOM: &str = "enlarge the node's disk, or keep fewer usage records";

pub(super) fn findings(member: &Member, now: Timestamp) -> impl Iterator<Item = Finding<'_>> {
    [fills_up(member, now), nearly_full(member, now), skipped_merges(member), short_history(member)]
        .into_iter()
        .flatten()
}

/// Returns a step with the command that changes the retention limit.
fn set_limit(step: &str) -> Advice {
    Advice::new(step, "settings set --retention-bytes SIZE").offer(Remedy::EditSettings, "")
}

fn fills_up(member: &Member, now: Timestamp) -> Option<Finding<'_>> {
    let forecast = member.disk_forecast.as_ref()?;
    let name = &member.name;
    let full = Timestamp::from_millis(now.millis().saturating_add(DAY_MS * u64::from(forecast.days_left)));
    Some(fact(kinds::DISK_FILLS_UP).about(name).due(full).worded(move || {
        let when = match forecast.days_left {
            0 => "within a day".to_owned(),
            1 => "in about a day".to_owned(),
            days => format!("in about {days} days"),
        };
        let then =
            if forecast.drops_records { "the oldest usage records will be dropped early" } else { "the node will stop" };
        let rate = human(forecast.bytes_per_day);
        let text = format!(
            "the disk of {name} is too small for the retention period: at {rate} a day it will be full {when}, and {then}"
        );
        (text, set_limit(MAKE_ROOM))
    }))
}

fn nearly_full(member: &Member, now: Timestamp) -> Option<Finding<'_>> {
    let (free, total) = member.disk_free_bytes.zip(member.disk_total_bytes)?;
    if free >= MIN_FREE_BYTES.max(total / 10) {
        return None;
    }

    Some(fact(kinds::DISK_NEARLY_FULL).about(&member.name).due(now).worded(move || {
        let text = format!("node {} is low on disk space: {} of {} free", member.name, human(free), human(total));
        (text, set_limit(MAKE_ROOM))
    }))
}

fn skipped_merges(member: &Member) -> Option<Finding<'_>> {
    if !member.skips_merges {
        return None;
    }

    Some(fact(kinds::MERGES_SKIPPED).about(&member.name).worded(|| {
        (format!("node {} does not have enough disk space to compact its journal", member.name), set_limit(MAKE_ROOM))
    }))
}

/// Returns a finding if a member keeps fewer days of history than configured.
fn short_history(member: &Member) -> Option<Finding<'_>> {
    let past = member.short_past.as_ref()?;
    let keeps = || format!("{} keeps only {} of {} days of history", member.name, past.days, past.retention_days);
    if !past.dropped_for_room {
        return Some(fact(kinds::SHORT_PAST).about(&member.name).worded(move || {
            let [audit, limit] = [past.audit_bytes, past.retention_bytes].map(human);
            let text = format!("{}; audit records use {audit} of the {limit} retention limit", keeps());
            (text, set_limit("raise the retention limit"))
        }));
    }

    // A forecast means that the disk is still too small. Without one, the history grows back by itself.
    let grows_back = member.disk_forecast.is_none();
    Some(fact(kinds::DROPPED_FOR_ROOM).about(&member.name).note_if(grows_back).worded(move || {
        let text = format!("{}: older usage records were dropped because a disk was nearly full", keeps());
        (text, if grows_back { Advice::new("query another node for those days", "") } else { set_limit(MAKE_ROOM) })
    }))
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
            short_history(&Member { short_past: Some(past), ..n1() }).expect("a finding").into_item().text
        };
        assert!(text(false).starts_with("n1 keeps only 4 of 35 days of history; audit records use 89 MB of the 64 MB"));
        assert!(
            text(true)
                .ends_with("of 35 days of history: older usage records were dropped because a disk was nearly full")
        );
        assert_eq!(findings(&n1(), Timestamp::default()).count(), 0);
    }

    #[test]
    fn a_disk_that_fills_up_is_listed_with_its_days_and_what_happens_then() {
        let text = |days_left, drops_records| {
            let disk_forecast = Some(DiskForecast { days_left, bytes_per_day: 768 << 20, drops_records });
            fills_up(&Member { disk_forecast, ..n1() }, Timestamp::default()).expect("a finding").into_item().text
        };
        assert!(text(13, false).ends_with("at 768 MB a day it will be full in about 13 days, and the node will stop"));
        assert!(text(0, true).ends_with("within a day, and the oldest usage records will be dropped early"));
    }

    #[test]
    fn a_disk_is_nearly_full_below_a_tenth_or_a_gigabyte() {
        for (free_mb, total_mb, is_listed) in [(9_000, 100_000, true), (11_000, 100_000, false), (900, 2_000, true)] {
            let (disk_free_bytes, disk_total_bytes) = (Some(free_mb << 20), Some(total_mb << 20));
            let member = Member { disk_free_bytes, disk_total_bytes, ..n1() };
            assert_eq!(nearly_full(&member, Timestamp::default()).is_some(), is_listed);
        }
    }
}
