//! Seeded histories of 400 days that favour the edges.

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::RULES_8;

use super::pair::{Pair, USERS};
use super::reference::{DAY, HOUR, License, SEATS};
use super::true_up::STACKS;
use crate::api::fixture::BEGIN;

pub(super) const SLAVES: [&str; 3] = ["S1", "S2", "S3"];
/// The entries that a pool may list. `S1` matches by name, by the longest pattern and by a shorter one.
const MEMBERS: [&str; 5] = ["S1", "S2", "S*", "S1*", "S3*"];
/// East and west, 25 hours apart, off the full hour, and with daylight saving that skips or repeats midnight.
pub(super) const ZONES: [&str; 9] = [
    "UTC",
    "Europe/Berlin",
    "America/Los_Angeles",
    "Pacific/Kiritimati",
    "Pacific/Pago_Pago",
    "Asia/Kathmandu",
    "Australia/Lord_Howe",
    "America/Havana",
    "America/Santiago",
];

/// A linear congruential generator, so that a seed means the same history forever.
pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        ((u128::from(self.0) * u128::from(limit)) >> 64) as u64
    }

    pub(crate) fn one_in(&mut self, cases: u64) -> bool {
        self.below(cases) == 0
    }

    pub(crate) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }

    /// A moment at an edge, or next to it.
    fn near(&mut self, edge: u64) -> u64 {
        edge.saturating_add_signed(self.pick(&[-1_001, -1_000, -500, -1, 0, 0, 1, HOUR as i64]))
    }
}

/// Plays a history in these zones, and compares the views on the way.
pub(super) async fn play(seed: u64, rules: Rules, zones: &[&str]) -> Pair {
    let (mut pair, dice) = (Pair::new(rules), &mut Dice(seed));
    pair.set_zone(dice.pick(zones));
    [STACKS[0], SEATS].into_iter().for_each(|stack| buy(&mut pair, dice, stack, BEGIN));
    pair.set_lease(dice.pick(&[HOUR / 4, 6 * HOUR, DAY, 2 * DAY]));
    while pair.model.days.len() < 400 {
        let is_edge = pass_time(&mut pair, dice).await;
        if is_edge {
            pair.repeat_report(rules);
        }
        for _ in 0..=u64::from(is_edge) {
            match dice.below(100) {
                0..40 => pair.report(dice.pick(&SLAVES), pair.model.now, 10 * (1 + dice.below(12))),
                40..48 => report_late(&mut pair, dice),
                48..76 => use_seats(&mut pair, dice),
                76..94 => change_licenses(&mut pair, dice),
                94..99 => change_pools(&mut pair, dice, if rules >= RULES_8 { &MEMBERS } else { &SLAVES[..2] }),
                _ => pair.set_zone(dice.pick(zones)),
            }
        }
        if dice.one_in(if is_edge { 10 } else { 100 }) {
            pair.compare().await;
            pair.cluster.in_memory.checkpoint();
        }
    }
    pair
}

/// Goes on to the next request. Returns whether it follows an outage or is near an expiry.
async fn pass_time(pair: &mut Pair, dice: &mut Dice) -> bool {
    let (model, is_down) = (&pair.model, dice.one_in(40));
    let longest = if is_down { dice.pick(&[DAY, 3 * DAY, 4 * DAY, 9 * DAY]) } else { 20 * HOUR };
    let (now, mut to) = (model.now, model.now + dice.below(longest));
    let expiry = model.licenses.iter().map(License::until).filter(|at| (now + 1..to).contains(at)).min();
    let midnight = Some(model.days[model.today()].ends).filter(|at| *at < to && dice.one_in(4));
    if let Some(edge) = expiry.or(midnight).filter(|_| !is_down) {
        to = dice.near(edge);
    }
    let (to, is_edge) = (to.max(now + 1), is_down || expiry.is_some());
    let as_of = dice.one_in(if is_down { 4 } else { 150 }).then(|| now + dice.below(to - now));
    pair.pass(to, is_down, as_of).await;
    if is_down {
        change_licenses(pair, dice);
        (0..dice.below(6)).for_each(|_| report_late(pair, dice));
    }
    is_edge
}

pub(super) fn report_late(pair: &mut Pair, dice: &mut Dice) {
    let starts = pair.model.days[pair.model.today().saturating_sub(dice.below(5) as usize)].starts;
    let time = if dice.one_in(2) { dice.near(starts) } else { starts + dice.below(DAY) };
    pair.report(dice.pick(&SLAVES), time.clamp(BEGIN, pair.model.now), 10 * (1 + dice.below(20)));
}

fn use_seats(pair: &mut Pair, dice: &mut Dice) {
    let sessions = pair.model.sessions.len() as u64;
    let session = dice.below(sessions) as usize;
    match dice.below(10) {
        0 if sessions > 0 => pair.beat(session),
        1 | 2 if sessions > 0 => pair.give_back(session),
        3 | 4 if sessions > 0 => pair.borrow(session, dice.pick(&[2 * HOUR, 3 * DAY, 12 * DAY, 60 * DAY])),
        _ => (0..=dice.below(2)).for_each(|_| pair.take(dice.pick(&USERS), dice.one_in(3))),
    }
}

/// Adds a license whose expiry is written in one of the usual ways.
pub(super) fn buy(pair: &mut Pair, dice: &mut Dice, stack: &'static str, starts: u64) {
    let model = &pair.model;
    let days = starts.saturating_sub(model.now) / DAY + dice.pick(&[4, 10, 30, 45]);
    let midnight = dice.pick(&[model.midnight(days), (model.now / DAY + days) * DAY]);
    let mut expires = midnight - dice.pick(&[1_000, 1_000, 1_000, 0, 0, 1, 7 * HOUR]);
    // Together with another one, or on the same day.
    if let Some(other) = model.installed(stack).last().filter(|it| it.expires > starts.max(model.now) + DAY) {
        expires = dice.pick(&[expires, other.expires, other.expires - 2 * HOUR]);
    }
    let amount = dice.pick(&[1, 2, 2, 2, 4]) * if stack == SEATS { 1 } else { 50 };
    let users = (stack == SEATS && dice.one_in(4)).then_some(2);
    pair.add(License { stack, amount, users, starts, expires, ..License::default() });
}

pub(super) fn change_licenses(pair: &mut Pair, dice: &mut Dice) {
    let (stack, now) = (dice.pick(&[STACKS[0], STACKS[0], SEATS, SEATS, STACKS[1]]), pair.model.now);
    let all = pair.model.licenses.iter().enumerate();
    let installed: Vec<_> = all.filter(|(_, it)| it.stack == stack && it.removed.is_none()).collect();
    let last = installed.iter().map(|(_, it)| (it.until(), it.expires)).max().unwrap_or((now, now));
    let may_remove = installed.len() > usize::from(stack != STACKS[1]);
    let expired = installed.iter().rfind(|(_, it)| it.expires <= now).filter(|_| may_remove && dice.one_in(2));
    if let Some((index, _)) = expired {
        pair.remove(*index);
    } else if last.0 < now + 10 * DAY && (stack != STACKS[1] || dice.one_in(3)) {
        let starts = dice.pick(&[last.0, last.0, last.0, last.1, last.0 - 500, last.0 + 1_000, last.0 - DAY, now]);
        buy(pair, dice, stack, starts);
    } else if dice.one_in(8) {
        let starts = now + dice.below(3 * DAY);
        buy(pair, dice, stack, starts);
    } else if may_remove && dice.one_in(8) {
        pair.remove(dice.pick(&installed).0);
    }
}

pub(super) fn change_pools(pair: &mut Pair, dice: &mut Dice, members: &[&'static str]) {
    let is_bold = dice.one_in(10);
    let pools = pair.model.existing().filter(|(_, pool)| is_bold || pool.own.is_some());
    let pools: Vec<usize> = pools.map(|(index, _)| index).collect();
    if !pools.is_empty() && dice.one_in(2) {
        pair.delete_pool(dice.pick(&pools));
    } else {
        pair.put_pool(dice.pick(&STACKS), dice.pick(members), 10 * (1 + dice.below(8)));
    }
}
