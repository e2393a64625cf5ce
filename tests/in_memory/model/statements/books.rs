//! The manual's rules for statements and the renewal view. Every figure is computed from the model's raw reports and
//! sessions, and is written as a line of text.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::super::reference::{DAY, Holding, Model, SEATS, written};
use super::super::true_up::STACKS;

/// The facts that the model does not track itself. Days are identified by their index in the model.
#[derive(Default)]
pub(super) struct Books {
    /// The time at which rules version 8 was adopted, its day, and whether a seat had been requested before.
    pub adopted: Option<(u64, usize, bool)>,
    /// The first day whose volume was still kept when rules version 8 was adopted.
    pub first_kept: usize,
    /// Each user's groups, from the day of each change on.
    pub groups: BTreeMap<(&'static str, usize), BTreeSet<&'static str>>,
    /// The start, expiry and amount of each license of the source.
    pub source_licenses: Vec<(u64, u64, u64)>,
    /// The highest reading of the source's meter on each day.
    pub readings: BTreeMap<usize, u64>,
    /// The days of which a restore or a long outage has lost a part.
    pub lost: BTreeSet<usize>,
    /// The latest adjustment for each day and pool.
    pub adjustments: BTreeMap<(usize, Option<usize>), i64>,
    /// The sum of the late usage for each day and pool.
    pub late_usage: BTreeMap<(usize, Option<usize>), i64>,
}

/// Gives each weight its rounded-down part, and then one more to those who lost most by the rounding.
fn apportion(total: u64, weights: &[u64]) -> Vec<u64> {
    let whole = u128::from(weights.iter().sum::<u64>());
    if whole == 0 {
        return vec![0; weights.len()];
    }
    let exact: Vec<u128> = weights.iter().map(|weight| u128::from(*weight) * u128::from(total)).collect();
    let mut parts: Vec<u128> = exact.iter().map(|exact| exact / whole).collect();
    while parts.iter().sum::<u128>() < total.into() {
        let lost = |at: &usize| exact[*at].saturating_sub(parts[*at] * whole);
        let neediest = (0..parts.len()).min_by_key(|at| Reverse(lost(at))).expect("a part");
        parts[neediest] += 1;
    }
    parts.into_iter().map(|part| part as u64).collect()
}

fn or_null(value: Option<impl ToString>) -> String {
    value.map_or("null".to_owned(), |value| value.to_string())
}

/// Name, amount, share and cost of each row, largest first.
fn charged<K: Ord + Copy>(amounts: BTreeMap<K, u64>, cost: Option<u64>) -> Vec<(K, String)> {
    let mut rows: Vec<_> = amounts.into_iter().collect();
    rows.sort_by_key(|(name, amount)| (Reverse(*amount), *name));
    let weights: Vec<u64> = rows.iter().map(|(_, amount)| *amount).collect();
    let (shares, costs) = (apportion(1_000_000, &weights), apportion(cost.unwrap_or(0), &weights));
    let cost = |at: usize| or_null(cost.and((weights[0] > 0).then_some(costs[at])));
    let line = |(at, (name, amount))| (name, format!("{amount} {} {}", shares[at], cost(at)));
    rows.into_iter().enumerate().map(line).collect()
}

/// The 50th, 90th, 95th and 99th percentile.
fn ranks(values: &[u64]) -> String {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    let rank = |percent: usize| sorted.get((percent * sorted.len()).div_ceil(100).checked_sub(1)?);
    [50, 90, 95, 99].map(|percent| or_null(rank(percent))).join(" ")
}

/// The peak, and the number of days above a limit.
fn above(days: &[u64], limit: u64) -> String {
    let count = days.iter().filter(|used| **used > limit).count();
    format!("{} {}", or_null(days.iter().max()), or_null((!days.is_empty()).then_some(count)))
}

/// The figures of one period, which may begin before the cluster did and end in the future.
pub(super) struct Figures<'a> {
    pub model: &'a Model,
    pub books: &'a Books,
    pub from: i64,
    pub to: i64,
}

impl Figures<'_> {
    fn days(&self) -> Vec<usize> {
        let recent = self.model.today().saturating_sub(400)..=self.model.today();
        recent.filter(|day| (self.from..=self.to).contains(&(*day as i64))).collect()
    }

    fn volume_days(&self) -> Vec<usize> {
        let has_data = |day: usize| self.model.days[day].ran || !self.model.days[day].reports.is_empty();
        self.days().into_iter().filter(|day| *day >= self.books.first_kept && has_data(*day)).collect()
    }

    /// The volume of some pools on a day, including adjustments and late usage.
    fn adjusted(&self, day: usize, fits: impl Fn(Option<usize>) -> bool) -> u64 {
        let changes = self
            .books
            .adjustments
            .iter()
            .chain(&self.books.late_usage)
            .filter(|((other, pool), _)| *other == day && fits(*pool));
        self.model.days[day].used(|_, pool| fits(pool)).saturating_add_signed(changes.map(|(_, bytes)| bytes).sum())
    }

    /// The state of each day: for volume, then for seats.
    pub(super) fn states(&self) -> [Vec<&'static str>; 2] {
        let cut = self.books.adopted.filter(|(.., was_used)| *was_used).map(|(_, day, _)| day);
        let seat_days = self.seat_days().into_iter().map(|(day, ..)| day).filter(|day| Some(*day) != cut).collect();
        let today = self.model.today();
        [(self.volume_days(), 3), (seat_days, 0)].map(|(known, late_days)| {
            let state =
                |day: i64| match known.iter().find(|known| **known as i64 == day && !self.books.lost.contains(known)) {
                    None => "unknown",
                    Some(day) if day + late_days >= today => "provisional",
                    Some(_) => "final",
                };
            (self.from..=self.to.min(today as i64)).map(state).collect()
        })
    }

    fn unbroken_seat_days(&self) -> Vec<(usize, u64, u64)> {
        self.seat_days().into_iter().filter(|(day, ..)| !self.books.lost.contains(day)).collect()
    }

    /// The days on which the cluster ran under rules version 8, each with the start and end of its measured time.
    fn seat_days(&self) -> Vec<(usize, u64, u64)> {
        let Some((since, first, _)) = self.books.adopted else { return Vec::new() };
        let measured = self.days().into_iter().filter(|day| *day >= first && self.model.days[*day].ran);
        let bounds =
            |day: usize| (day, self.model.days[day].starts.max(since), self.model.days[day].ends.min(self.model.now));
        measured.map(bounds).collect()
    }

    /// First day, number of days and completeness: for volume, then for seats. An open loss concerns only the volume.
    pub(super) fn coverage(&self, has_open_loss: bool) -> Vec<String> {
        let seat_days: Vec<usize> = self.seat_days().iter().map(|(day, ..)| *day).collect();
        let line = |((days, is_open), states): ((Vec<usize>, bool), Vec<&str>)| {
            let is_complete = !states.contains(&"unknown") && self.to < self.model.today() as i64;
            let is_final = is_complete && !is_open && !states.contains(&"provisional");
            let first = days.first().map(|day| self.model.days[*day].date);
            format!("{} {} {is_complete} {is_final}", or_null(first), days.len())
        };
        [(self.volume_days(), has_open_loss), (seat_days, false)].into_iter().zip(self.states()).map(line).collect()
    }

    pub(super) fn pools(&self, cost: u64) -> Vec<String> {
        let (model, days) = (self.model, self.volume_days());
        // The deleted pools of a name share a row, which is not that of an existing pool.
        type Row<'a> = Option<(&'a str, bool)>;
        let row_of =
            |pool: Option<usize>| pool.map(|pool| (model.pools[pool].name.as_str(), model.pools[pool].deleted));
        let used = |day: usize, row: Row<'_>| self.adjusted(day, |pool| row_of(pool) == row);
        let reported =
            |row: Row<'_>| days.iter().map(|day| model.days[*day].used(|_, pool| row_of(pool) == row)).sum::<u64>();
        let all = (0..model.pools.len()).map(Some).chain([None]).map(row_of);
        let mut sums: BTreeMap<_, u64> = all.map(|row| (row, days.iter().map(|day| used(*day, row)).sum())).collect();
        sums.retain(|row, sum| *sum > 0 || reported(*row) > 0 || matches!(row, Some((_, false))));

        let rows = charged(sums, Some(cost)).into_iter().map(|(row, line)| {
            let peak = days.iter().filter(|day| used(**day, row) > 0).min_by_key(|day| Reverse(used(**day, row)));
            let pools = || (0..model.pools.len()).filter(|pool| row_of(Some(*pool)) == row);
            let over = days.iter().filter(|day| pools().any(|pool| model.is_over(**day, pool))).count();
            let (date, bytes) = (peak.map(|day| model.days[*day].date), peak.map_or(0, |day| used(*day, row)));
            let (name, is_deleted) = (or_null(row.map(|(name, _)| name)), matches!(row, Some((_, true))));
            format!("{name} {line} {} {bytes} {over} {is_deleted} {}", or_null(date), reported(row))
        });
        rows.collect()
    }

    /// The parts of all sessions between two times.
    fn holdings(&self, from: u64, to: u64) -> Vec<Holding> {
        let all = self.model.holdings.values();
        let clipped = all.map(|it| Holding { from: it.from.max(from), until: it.until.min(to), ..*it });
        clipped.filter(|it| it.from < it.until).collect()
    }

    /// The users, and the groups.
    pub(super) fn holders(&self, cost: u64, by_workers: bool, paying: &[&str]) -> [Vec<String>; 2] {
        let (mut users, mut memberships, mut groups) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for (day, from, to) in self.seat_days() {
            for Holding { user, from, until } in self.holdings(from, to) {
                let ms = (until - from) * if by_workers { self.model.workers_of(user) } else { 1 };
                let latest = self.books.groups.range((user, 0)..=(user, day)).next_back();
                *memberships.entry(latest.map_or_default(|(_, groups)| groups.clone())).or_insert(0) += ms;
                *users.entry(Some(user)).or_insert(0) += ms;
            }
        }
        // Unless the paying groups are named, nobody can tell which of several groups is a team.
        let groups_pay = !paying.is_empty() || memberships.keys().all(|names| names.len() < 2);
        for (mut names, ms) in memberships {
            names.retain(|name| paying.is_empty() || paying.contains(name));
            let names: Vec<Option<&str>> =
                if names.is_empty() { vec![None] } else { names.into_iter().map(Some).collect() };
            let count = names.len() as u64;
            for (nth, name) in (0..).zip(names) {
                *groups.entry(name).or_insert(0) += ms / count + u64::from(nth < ms % count);
            }
        }
        [(users, Some(cost)), (groups, groups_pay.then_some(cost))].map(|(sums, cost)| {
            charged(sums, cost).into_iter().map(|(name, line)| format!("{} {line}", or_null(name))).collect()
        })
    }

    /// The seat type's summary, and its levels.
    pub(super) fn seat_demand(&self) -> (String, Vec<String>) {
        let (model, mut levels) = (self.model, BTreeMap::new());
        for (day, from, to) in self.unbroken_seat_days() {
            let held = self.holdings(from, to);
            let edges: BTreeSet<u64> = held.iter().flat_map(|it| [it.from, it.until]).chain([from, to]).collect();
            for (begin, end) in edges.iter().zip(edges.iter().skip(1)) {
                let level = held.iter().filter(|it| (it.from..it.until).contains(begin)).count() as u64;
                if !held.is_empty() || model.quota(day, SEATS) > 0 {
                    *levels.entry(level).or_insert(0) += end - begin;
                }
            }
        }
        let covered = |seats: u64| levels.range(..=seats).map(|(_, ms)| ms).sum::<u64>();
        let total = covered(u64::MAX);
        let enough =
            |percent: u64| or_null((0..).find(|seats| 100 * covered(*seats) >= percent * total).filter(|_| total > 0));
        let days = || self.days().into_iter().map(|day| &model.days[day]);
        let highest = self.peaks(false).into_iter().max();
        let peak = highest.unwrap_or(0);
        let summary = format!(
            "{} {peak} {} {} {} {} {}",
            model.seats(),
            or_null(highest.map(|peak| model.seats().saturating_sub(peak))),
            days().map(|day| day.denials).sum::<u64>(),
            days().map(|day| day.served).sum::<u64>(),
            days().map(|day| day.waited).sum::<u64>(),
            [50, 90, 95, 99].map(enough).join(" "),
        );
        let rows = levels.iter().map(|(seats, ms)| format!("{seats} {ms} {}", covered(*seats) * 1_000_000 / total));
        (summary, rows.collect())
    }

    /// The daily peaks, unless no seat was held, and none was licensed while seat time was measured.
    fn peaks(&self, of_workers: bool) -> Vec<u64> {
        let ran = self.days().into_iter().map(|day| &self.model.days[day]).filter(|day| day.ran);
        let peaks: Vec<u64> = ran.map(|day| if of_workers { day.peak_workers } else { day.peak }).collect();
        let is_licensed =
            self.unbroken_seat_days().iter().any(|(day, from, to)| from < to && self.model.quota(*day, SEATS) > 0);
        if is_licensed || peaks.iter().any(|peak| *peak > 0) { peaks } else { Vec::new() }
    }

    /// Date, licensed seats and peak of each day of the seat history since rules version 8.
    pub(super) fn seat_history(&self) -> Vec<String> {
        let rows = self.seat_days().into_iter().map(|(day, ..)| (&self.model.days[day], self.model.quota(day, SEATS)));
        rows.filter(|(_, seats)| *seats > 0).map(|(day, seats)| format!("{} {seats} {}", day.date, day.peak)).collect()
    }

    /// The volume of all days with data, and of those that lack nothing and on which the stack existed.
    fn stack_days(&self, stack: &str) -> (Vec<u64>, Vec<u64>) {
        let used =
            |day: &usize| self.adjusted(*day, |pool| pool.is_some_and(|pool| self.model.pools[pool].stack == stack));
        let days = self.volume_days();
        let created = self.model.creation_day(stack).unwrap_or(usize::MAX);
        let existing = days.iter().skip_while(|day| **day < created && used(day) == 0);
        (days.iter().map(used).collect(), existing.filter(|day| !self.books.lost.contains(day)).map(used).collect())
    }

    pub(super) fn stacks(&self) -> Vec<String> {
        let model = self.model;
        let rows = STACKS.into_iter().filter_map(|stack| {
            let (days, known) = self.stack_days(stack);
            let exists = !model.installed(stack).is_empty() || model.existing().any(|(_, pool)| pool.stack == stack);
            let (peak, idle) = (days.iter().max().unwrap_or(&0), known.iter().filter(|used| **used == 0).count());
            let is_over = |day: &usize| model.stack_used(*day, stack) > model.quota(*day, stack);
            let over = self.volume_days().into_iter().filter(is_over).count();
            let quota = if exists { model.quota(model.today(), stack) } else { 0 };
            let was_used = self.volume_days().into_iter().any(|day| model.stack_used(day, stack) > 0);
            let mut late = self.books.late_usage.keys().filter(|(day, _)| self.days().contains(day));
            let has_late_usage = late.any(|(_, pool)| pool.is_some_and(|pool| model.pools[pool].stack == stack));
            (exists || was_used || has_late_usage)
                .then(|| format!("{stack} {quota} {peak} {idle} {over} {}", ranks(&known)))
        });
        rows.collect()
    }

    /// A line for each expiring license, and one for each of its losses.
    pub(super) fn expiries(&self, within_days: u64) -> Vec<String> {
        let (model, horizon, mut lines) = (self.model, self.model.now + within_days * DAY, Vec::new());
        let installed = model.licenses.iter().enumerate().filter(|(_, it)| it.removed.is_none());
        for (index, license) in installed.filter(|(_, it)| it.expires <= horizon) {
            let drop = model.drop_of(license);
            lines.extend(
                (drop.is_some() || license.until() > model.now)
                    .then(|| format!("L{index} {}", written(license.expires))),
            );
            let Some((before, after)) = drop else { continue };
            if license.stack == SEATS {
                // Each seat has two workers.
                for (kind, each) in [("seats", 1), ("workers", 2)] {
                    let peaks = self.peaks(kind == "workers");
                    let used = above(&peaks, each * after);
                    lines.push(format!("L{index} {kind} {} {} {used} {}", each * before, each * after, ranks(&[])));
                }
            } else {
                let (days, known) = self.stack_days(license.stack);
                lines.push(format!("L{index} quota_bytes {before} {after} {} {}", above(&days, after), ranks(&known)));
            }
        }
        lines.extend(self.source_expiries(horizon));
        lines
    }

    /// A source's license counts as renewed if the limit is restored within a day. An expired one is listed for 30
    /// days, or for as long as it is the last one.
    fn source_expiries(&self, horizon: u64) -> Vec<String> {
        let (all, now, mut lines) = (&self.books.source_licenses, self.model.now, Vec::new());
        let limit = |at: u64| all.iter().filter(|it| (it.0..it.1).contains(&at)).map(|it| it.2).sum::<u64>();
        let kept = self.days().into_iter().filter(|day| day + 400 > self.model.today());
        let read: Vec<u64> = kept.filter_map(|day| self.books.readings.get(&day).copied()).collect();
        for (index, &(_, expires, _)) in all.iter().enumerate().filter(|(_, it)| it.1 <= horizon) {
            let (before, after) = (limit(expires - 1), limit(now.max(expires + DAY)));
            let is_lost = after < before && (expires + 30 * DAY > now || all.iter().all(|it| it.1 <= expires));
            lines.extend((is_lost || expires > now).then(|| format!("V{index} {}", written(expires))));
            lines.extend(
                is_lost.then(|| format!("V{index} meter {before} {after} {} {}", above(&read, after), ranks(&read))),
            );
        }
        lines
    }
}
