//! Adjustments, corrections, settlements and accepted losses.

use quartermaster_core::domain::accounting::acceptance::{self, AcceptLosses, Cause, Loss, ReopenLosses};
use quartermaster_core::domain::accounting::adjustment::{self, AdjustUsage};
use quartermaster_core::domain::accounting::correction::{self, CorrectUsage, DropEstimates, SlaveDay};
use quartermaster_core::domain::accounting::notice;
use quartermaster_core::domain::accounting::settlement::{Days, SettleUsage};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::slave::Report;
use quartermaster_core::domain::time::Day;

use super::{cluster, pools, usage};
use crate::history::Who;
use crate::history::author::{Action, Author};
use crate::world::DAY_MS;

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (5, |a| a.administer(Command::AdjustUsage(adjustment(a)))),
    (2, undo_adjustment),
    (3, |a| a.administer(Command::SettleUsage(SettleUsage { days: days(a), pool: a.maybe(85, || pools::pool(a)) }))),
    (8, correct),
    (3, |a| {
        a.administer(Command::DropEstimates(Box::new(DropEstimates {
            usage: vec![corrected(a)],
            reason: "gone".into(),
        })))
    }),
    (4, accept_losses),
    (2, reopen_losses),
    (3, usage::report_late),
    (2, estimate),
    (1, |a| cluster::set_time(a, -(a.number(1..4) * DAY_MS).cast_signed())),
];

/// Reports on several days, so that there is something to correct.
pub(super) fn prepare(a: &mut Author) {
    for _ in 0..a.number(2..7) {
        usage::send(a, vec![usage::next_report(a, "AA-1", "", 30), usage::next_report(a, "BB-2", "", 12)]);
        a.wait(DAY_MS);
    }
}

fn days(a: &Author) -> Days {
    let to = a.recent_day(4);
    Days { from: to.back(a.pick(&[0, 1, 3])), to }
}

fn adjustment(a: &Author) -> Box<AdjustUsage> {
    Box::new(AdjustUsage {
        day: a.recent_day(6),
        pool: a.maybe(85, || pools::pool(a)),
        index: a.maybe(25, || "main".into()),
        bytes: a.pick(&[-30, -5, -5, 0, 10, 10, 40, i64::MAX]),
        reason: "typo".into(),
    })
}

fn undo_adjustment(a: &mut Author) {
    let mut request = adjustment(a);
    if let Some(stored) = a.existing(adjustment::between(a.state(), Day(0), a.today())) {
        request.day = stored.target.day;
        request.pool = stored.target.pool.map(|_| stored.pool_name.clone());
        request.index = stored.target.index.clone();
    }
    a.administer(Command::UndoAdjustment(request));
}

fn day_of(a: &Author, slave: Name, day: Day) -> SlaveDay {
    SlaveDay { day, pool: a.state().slaves.get(&slave).and_then(|slave| slave.pool), slave }
}

/// Returns a slave's day with the bytes that it may have reported.
fn slave_day(a: &Author) -> (SlaveDay, u64) {
    (day_of(a, usage::known(a), a.recent_day(6)), a.pick(&[0, 0, 5, 12, 30]))
}

/// Like [`slave_day`], for a day that has a correction.
fn corrected(a: &Author) -> (SlaveDay, u64) {
    let stored = a.existing(correction::between(a.state(), Day(0), a.today()));
    stored.map_or_else(|| slave_day(a), |stored| (stored.usage.clone(), stored.reported))
}

fn correct(a: &mut Author) {
    let request = CorrectUsage {
        usage: a.several(1..3, || if a.chance(30) { corrected(a) } else { slave_day(a) }),
        set: a.maybe(70, || a.pick(&[0, 0, 3, 20, 20, 60, u64::MAX])),
        index: a.maybe(20, || "main".into()),
        move_to: a.maybe(30, || pools::pool(a)),
        reason: "typo".into(),
    };
    a.administer(Command::CorrectUsage(Box::new(request)));
}

/// Raises yesterday's figure of a slave, which then reports a part of it.
fn estimate(a: &mut Author) {
    let slave = usage::known(a);
    let usage = vec![(day_of(a, slave.clone(), a.today().back(1)), a.pick(&[0, 5]))];
    let request = CorrectUsage { usage, set: Some(40), index: None, move_to: None, reason: "estimate".into() };
    a.send(Who::Admin, Command::CorrectUsage(Box::new(request)));

    let report = Report { time: Some(a.now().minus_ms(DAY_MS)), ..usage::next_report(a, &slave, "", 12) };
    usage::send(a, vec![report]);
}

fn accept_losses(a: &mut Author) {
    let days = days(a);
    let SlaveDay { slave, pool, .. } = day_of(a, usage::known(a), days.to);
    let mut causes = vec![Cause::Silence, Cause::MissedDays, Cause::Refusals(a.now()), Cause::Estimate];
    causes.extend(a.existing(notice::all(a.state())).map(|stored| Cause::Notice(stored.notice.key.clone())));

    let losses = a.several(1..3, || Loss { days, pool, cause: a.pick(&causes) });
    a.administer(Command::AcceptLosses(Box::new(AcceptLosses { slave, days, losses, reason: "lost".into() })));
}

fn reopen_losses(a: &mut Author) {
    let slave = a.existing(acceptance::all(a.state())).map_or_else(|| usage::known(a), |(slave, _)| slave.clone());
    a.administer(Command::ReopenLosses(ReopenLosses { slave, days: days(a) }));
}
