//! Shows the slaves with missing data in statements, the renewal view and `status`.

use std::collections::BTreeSet;

use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::is_silent;
use quartermaster_core::projection::accounting::missing_data::{self, Shortfall};
use quartermaster_core::projection::accounting::remedies::can_forget;
use quartermaster_core::projection::source::one_line;
use quartermaster_presentation::health::{Advice, Fact, Finding, kinds, with_name};

use super::sheet::{Cell, text};
use crate::native::schema::{MissingData, MissingReason, NoticeSubject, Topic};
use crate::native::views::accounting::{name_of, own_label, settle_command};

/// Maximum number of entries in a response.
pub(super) const MAX_LISTED: usize = 10_000;
/// Maximum number of slaves in a cell of a CSV file.
const MAX_SLAVES_PER_CELL: usize = 100;

/// Returns the entries for a response, and adds notes about them.
pub(super) fn list(state: &State, shortfalls: &[Shortfall<'_>], notes: &mut Vec<String>) -> Vec<MissingData> {
    if let Some(slaves) = missing_data::loss_text(shortfalls) {
        notes.push(format!("Data of {slaves} is missing, so the volume may be too low."));
    }
    notes.extend(missing_data::possible_loss_notes(shortfalls));
    if shortfalls.len() > MAX_LISTED {
        notes.push(format!("Only {MAX_LISTED} of {} entries about missing data are listed.", shortfalls.len()));
    }

    let rank =
        |shortfall: &Shortfall<'_>| Rank::new(shortfall.reason, shortfall.is_loss(), shortfall.holds_final(state));
    let ranked = shortfalls.iter().map(|shortfall| (rank(shortfall), shortfall)).collect();
    most_important(ranked, MAX_LISTED).map(|shortfall| entry(state, shortfall)).collect()
}

/// The importance of an entry, highest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Loss,
    HoldsFinal,
    Notice,
    Forgotten,
    Silence,
}

impl Rank {
    const fn new(reason: MissingReason, is_loss: bool, holds_final: bool) -> Rank {
        match reason {
            _ if is_loss => Rank::Loss,
            _ if holds_final => Rank::HoldsFinal,
            MissingReason::Forgotten => Rank::Forgotten,
            MissingReason::Silent => Rank::Silence,
            _ => Rank::Notice,
        }
    }
}

/// Returns at most `room` items in the order of their ranks. Forgotten and silent slaves share what the others leave,
/// because a site can have any number of either.
fn most_important<T>(mut items: Vec<(Rank, T)>, room: usize) -> impl Iterator<Item = T> {
    items.sort_by_key(|(rank, _)| *rank);
    let [forgotten, silent] =
        [Rank::Forgotten, Rank::Silence].map(|first| items.partition_point(|(rank, _)| *rank < first));

    let shared_room = room.saturating_sub(forgotten);
    let kept_silences = (items.len() - silent).min(shared_room / 2);
    let forgotten_end = silent.min(forgotten + shared_room - kept_silences);
    items.drain(forgotten_end..silent);
    items.into_iter().take(room).map(|(_, item)| item)
}

pub(super) fn entry(state: &State, shortfall: &Shortfall<'_>) -> MissingData {
    MissingData {
        slave: shortfall.slave.to_owned(),
        pool: name_of(state, shortfall.pool(state)),
        reason: shortfall.reason,
        from: shortfall.days.from.into(),
        to: shortfall.days.to.into(),
        path: shortfall.notice.map(|notice| notice.key.subject.to_string()),
        detail: shortfall.notice.map(|notice| notice.detail.to_string()),
        holds_final: shortfall.holds_final(state),
        settle_with: settle_with(state, shortfall),
        label: own_label(state, shortfall.slave),
    }
}

/// Returns the command that settles an entry, unless it is closed.
fn settle_with(state: &State, shortfall: &Shortfall<'_>) -> Option<String> {
    let slave = shortfall.slave;
    Some(match shortfall.reason {
        MissingReason::Forgotten => return None,
        // Settling the days of a retired host would have to be repeated for each bill.
        MissingReason::Silent
            if state.slaves.get(slave).is_some_and(|slave| is_silent(state, slave) && can_forget(state, slave)) =>
        {
            with_name("quartermaster slave forget", slave, "")
        }
        _ => settle_command(slave, shortfall.days),
    })
}

/// Returns the CSV cell that lists these entries, as in `web-1 (gap), web-2 (silent)`.
pub(super) fn cell<'a>(entries: impl IntoIterator<Item = &'a MissingData>) -> Cell {
    // A slave can have several entries with one reason, of which the most important counts.
    let mut ranked: Vec<_> =
        entries.into_iter().map(|entry| (Rank::new(entry.reason, entry.is_loss(), entry.holds_final), entry)).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    let mut distinct = BTreeSet::new();
    ranked.retain(|(_, entry)| distinct.insert((&entry.slave, entry.reason.to_string())));

    let kept = most_important(ranked, MAX_SLAVES_PER_CELL);
    let mut slaves: Vec<String> = kept.map(|entry| format!("{} ({})", entry.slave, entry.reason)).collect();
    slaves.sort_unstable();

    let mut listed = slaves.join(", ");
    if distinct.len() > slaves.len() {
        listed += &format!(" and {} more", distinct.len() - slaves.len());
    }
    text("missing_data", &listed)
}

/// Returns a finding for the worst shortfall of each slave.
pub(in crate::native) fn findings(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let mut slaves = BTreeSet::new();
    let worst = missing_data::recent(state).into_iter().filter(move |shortfall| slaves.insert(shortfall.slave));
    worst.map(move |shortfall| {
        let fact = Fact::new(kinds::MISSING_DATA, Topic::Slave).about(shortfall.slave).note_if(!shortfall.is_loss());
        fact.worded(move || words(state, &shortfall))
    })
}

/// Returns the command that lists all recent shortfalls.
pub(in crate::native) fn recent_statement(state: &State) -> String {
    let period = missing_data::recent_period(state);
    format!("statement --from {} --to {}", period.from, period.to)
}

fn words(state: &State, shortfall: &Shortfall<'_>) -> (String, Advice) {
    let entry = entry(state, shortfall);
    let verb = if shortfall.is_loss() { "lacks" } else { "may lack" };
    let cause = match entry.reason {
        MissingReason::Silent => "it has stopped reporting".to_owned(),
        MissingReason::Unreadable if !shortfall.is_loss() => entry.detail.clone().unwrap_or_default(),
        _ => entry.cause(),
    };
    let text = format!("slave {} {verb} data for {}: {}", entry.slave, entry.days(), one_line(&cause));

    let advice = match entry.reason {
        MissingReason::Silent if state.slaves.get(shortfall.slave).is_some_and(|slave| is_silent(state, slave)) => {
            let command = with_name("slave forget", &entry.slave, "");
            Advice::new("start its agent, or forget the slave if it is retired", &command)
        }
        MissingReason::Silent => Advice::new(repair(&entry), "agent list"),
        _ => Advice::new(repair(&entry), &recent_statement(state)),
    };
    (text, advice)
}

/// Says how to end an entry without losing usage.
pub(super) fn repair(entry: &MissingData) -> &'static str {
    let subject = NoticeSubject::of(entry.path.as_deref().unwrap_or_default());
    match entry.reason {
        MissingReason::Silent => "start its agent, or forget the agent if its host is gone",
        MissingReason::Unreadable if subject == NoticeSubject::DeniedSlave => {
            "widen the user's pattern with `user edit --slave`, or give the agent another user; its usage is then billed"
        }
        MissingReason::Unreadable if subject == NoticeSubject::UncountedFile => {
            "watch or exclude the file; settle any days that stay listed with `usage adjust`"
        }
        MissingReason::Unreadable if subject == NoticeSubject::Counter => {
            "repair the counter or its settings; unless it continues from its old values, this becomes a gap"
        }
        MissingReason::Unreadable if !entry.is_loss() => {
            "if the host has logs, correct its agent's paths; settle any days that stay listed with `usage adjust`"
        }
        MissingReason::Unreadable => "let the agent read it; its usage is then billed",
        MissingReason::Missed => {
            "report each of these days with `usage report --late`, or settle it with `usage adjust`"
        }
        MissingReason::Gap if !entry.is_loss() => {
            "if logs were shipped in that time, add an estimate with `usage adjust`"
        }
        MissingReason::Gap | MissingReason::Forgotten | MissingReason::Other => {
            "set the right figure with `usage adjust`, or accept the loss with the command in the statement"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgotten_and_silent_slaves_share_the_room_that_others_leave() {
        for (given, expected) in [
            ([2, 20, 20], [2, 4, 4]),
            ([2, 1, 20], [2, 1, 7]),
            ([2, 20, 1], [2, 7, 1]),
            ([12, 1, 1], [10, 0, 0]),
            ([1, 2, 3], [1, 2, 3]),
        ] {
            let ranks = [Rank::Loss, Rank::Forgotten, Rank::Silence];
            let items = (0..3).rev().flat_map(|kind| std::iter::repeat_n((ranks[kind], kind), given[kind]));
            let kept: Vec<usize> = most_important(items.collect(), 10).collect();
            assert_eq!([0, 1, 2].map(|kind| kept.iter().filter(|other| **other == kind).count()), expected);
        }
    }
}
