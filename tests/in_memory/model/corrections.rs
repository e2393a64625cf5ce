//! Corrections of slaves, between midnights, late reports, late usage, deleted pools and forgotten slaves.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::slave::Report;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::usage::backlog::BacklogReport;
use quartermaster_testkit::{is_seed_count_chosen, seeds, world};
use serde_json::{Value, json};

use super::history::{Dice, SLAVES, change_pools, report_late};
use super::pair::Pair;
use super::reference::{Correction, DAY, Figure, HOUR, License, Model, SEATS};
use super::true_up::STACKS;
use super::views::lines;
use crate::api::corrections::correct;
use crate::api::fixture::BEGIN;

/// Longer than the default retention, so that the oldest corrections reach the archive.
const DAYS: usize = 42;
const CASE_COUNT: usize = Case::Unknown as usize + 1;

/// The situations that the histories of the default seeds must contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Case {
    WithdrawnByCommand,
    WithdrawnAtMidnight,
    ReturnedByReport,
    ReturnedByUndo,
    SetAndMoved,
    TwoPools,
    DeletedPool,
    ForgottenSlave,
    LateUsage,
    Estimate,
    RaisedEstimate,
    ReplacedEstimate,
    RefusedRepeat,
    Unknown,
}

/// A day, and the name of a pool or a stack.
type Warning = (usize, String);

struct Run {
    pair: Pair,
    dice: Dice,
    /// The warnings that are withdrawn now, and those that have ever been.
    withdrawn: BTreeSet<Warning>,
    ever_withdrawn: BTreeSet<Warning>,
    /// The latest request that has set a figure, by day and slave.
    figures: BTreeMap<(usize, &'static str), Value>,
    /// The bytes of each final day, since its last correction or late usage.
    final_days: BTreeMap<usize, Value>,
    cases: BTreeSet<Case>,
}

/// Returns the warnings of closed days that only a wrong figure has caused.
fn withdrawn(model: &Model) -> BTreeSet<Warning> {
    let mut warnings = BTreeSet::new();
    for day in 0..model.today() {
        for (index, pool) in model.pools.iter().enumerate() {
            if model.pool_used(day, index) > model.share(day, index) && !model.is_over(day, index) {
                warnings.insert((day, format!("pool {}", pool.name)));
            }
        }
        for stack in STACKS {
            let amended = model.days[day].amended(|_, pool| pool.is_some_and(|pool| model.pools[pool].stack == stack));
            if (amended..model.stack_used(day, stack)).contains(&model.quota(day, stack)) {
                warnings.insert((day, format!("stack {stack}")));
            }
        }
    }
    warnings
}

impl Run {
    async fn play(seed: u64) -> Run {
        let mut pair = Pair::new(NEWEST_RULES);
        for (stack, amount) in [(STACKS[0], 200), (STACKS[1], 100), (SEATS, 1)] {
            pair.add(License { stack, amount, starts: BEGIN, expires: BEGIN + 900 * DAY, ..License::default() });
        }
        pair.put_pool(STACKS[0], "S1", 60);
        let (withdrawn, ever_withdrawn, figures, final_days, cases) = Default::default();
        let mut run = Run { pair, dice: Dice(seed), withdrawn, ever_withdrawn, figures, final_days, cases };

        while run.pair.model.days.len() < DAYS {
            let now = run.pair.model.now;
            let to = now + 1 + run.dice.below(16 * HOUR);
            let as_of = run.dice.one_in(60).then(|| now + run.dice.below(to - now));
            run.pair.pass(to, false, as_of).await;
            run.note_withdrawals(Some(Case::WithdrawnAtMidnight), None);
            for _ in 0..4 {
                run.act().await;
            }
            if run.dice.one_in(12) {
                run.compare().await;
                run.pair.cluster.in_memory.checkpoint();
            }
        }
        run.compare().await;
        run.pair.cluster.assert_durable();

        // Undoing everything restores every figure and warning, also in the archive.
        let model = &run.pair.model;
        let (from, to) = (model.days[0].date.to_string(), model.days[model.today()].date.to_string());
        let undo = json!({"slaves": ["*"], "from": from, "to": to, "undo": true});
        assert_eq!(correct(&run.pair.cluster, "admin", &undo).await.0, 200);
        run.pair.model.days.iter_mut().for_each(|day| day.corrections.clear());
        run.final_days.clear();
        run.compare().await;
        run.compare_report().await;
        run
    }

    async fn act(&mut self) {
        let (pair, dice) = (&mut self.pair, &mut self.dice);
        match dice.below(100) {
            0..42 => pair.report(dice.pick(&SLAVES), pair.model.now, 10 * (1 + dice.below(12))),
            42..54 => {
                report_late(pair, dice);
                self.note_withdrawals(None, Some(Case::ReturnedByReport));
            }
            54..62 => change_pools(pair, dice, &["S1", "S2", "S3*"]),
            62..65 => self.send_late_usage(),
            65..67 => self.forget(),
            67..72 => self.estimate().await,
            72..77 => self.repeat().await,
            _ => self.correct().await,
        }
    }

    /// Notes the cases that apply if a warning has just been withdrawn, or has just returned.
    fn note_withdrawals(&mut self, if_more: Option<Case>, if_fewer: Option<Case>) {
        let now = withdrawn(&self.pair.model);
        self.cases.extend(if_more.filter(|_| !now.is_subset(&self.withdrawn)));
        self.cases.extend(if_fewer.filter(|_| !now.is_superset(&self.withdrawn)));
        self.ever_withdrawn.extend(now.clone());
        self.withdrawn = now;
    }

    fn send_late_usage(&mut self) {
        let (model, slave) = (&mut self.pair.model, self.dice.pick(&SLAVES));
        let Some(day) = model.today().checked_sub(4) else { return };
        let Some(&pool) = model.days[day].places.get(slave) else { return };
        if pool.is_some_and(|pool| model.pools[pool].deleted) {
            return;
        }

        let time = Some(Moment(model.days[day].starts));
        self.pair.reports += 1;
        let report = Report { epoch: "late".into(), time, ..world::report(slave, self.pair.reports, 7) };
        let date = Day((BEGIN / DAY) as u32 + day as u32);
        let reports = vec![BacklogReport { report, day: date, unsent_at: Some(Moment(model.now)) }];
        let now = model.now;
        model.place_today(slave);
        *model.days[day].late_usage.entry((slave, pool)).or_default() += 7;
        self.final_days.remove(&day);
        self.pair.last_reports.insert(slave, now);
        assert!(self.pair.accepts("admin", Command::ReportLateUsage { reports, is_from_agent: false }));
    }

    fn forget(&mut self) {
        let slave = self.dice.pick(&SLAVES);
        if self.pair.accepts("admin", Command::ForgetSlave { slave: slave.into() }) {
            self.pair.model.days.iter_mut().for_each(|day| _ = day.places.remove(slave));
            self.pair.last_reports.remove(slave);
        }
    }

    /// Returns the pools in which a slave has usage or a figure on a day.
    fn pools_of(&self, day: usize, slave: &str) -> BTreeSet<Option<usize>> {
        let day = &self.pair.model.days[day];
        let reported = day.reports.iter().map(|(by, pool, _)| (*by, *pool));
        let all = reported.chain(day.late_usage.keys().chain(day.corrections.keys()).copied());
        all.filter(|(by, _)| *by == slave).map(|(_, pool)| pool).collect()
    }

    /// Sets a figure for a day without usage.
    async fn estimate(&mut self) {
        let (model, dice) = (&self.pair.model, &mut self.dice);
        let (day, slave) = (model.today().saturating_sub(dice.pick(&[0, 0, 1, 2, 4])), dice.pick(&SLAVES));
        let (bytes, pool) = (10 * dice.below(12), model.pool_of(slave));
        let exists = model.days[model.today()].places.contains_key(slave);
        let Some(index) = pool.filter(|_| exists && self.pools_of(day, slave).is_empty()) else { return };

        let date = model.days[day].date.to_string();
        let request =
            json!({"slaves": [slave], "from": date, "to": date, "set_bytes": bytes, "pool": model.pools[index].name});
        let (status, response) = correct(&self.pair.cluster, "admin", &request).await;
        assert_eq!(status, 200, "{request}: {response}");
        self.correct_model(day, (slave, pool), Some(bytes), None);
        self.figures.insert((day, slave), request);
        self.cases.insert(Case::Estimate);
    }

    /// Sends the latest figure of some day again, whatever has happened since.
    async fn repeat(&mut self) {
        let nth = self.dice.below(8) as usize;
        let Some(request) = self.figures.values().nth_back(nth) else { return };
        let path = format!("statement?from={}", self.pair.model.days[0].date);
        let before = self.pair.get(&path).await;
        let (status, _) = correct(&self.pair.cluster, "admin", request).await;
        assert_matches!(status, 200 | 400 | 404, "{request}");
        assert_eq!(self.pair.get(&path).await["pools"], before["pools"], "a repeat changes no bill: {request}");
    }

    /// Sets, moves or restores the usage of one slave on one day on which it has reported.
    async fn correct(&mut self) {
        let day = self.pair.model.today().saturating_sub(self.dice.pick(&[0, 1, 1, 2, 4, 5, 9]));
        let slave = self.dice.pick(&SLAVES);
        let pools = self.pools_of(day, slave);
        let (model, dice) = (&self.pair.model, &mut self.dice);
        let receivers: Vec<usize> = model.existing().map(|(index, _)| index).collect();
        if pools.is_empty() || receivers.is_empty() {
            return;
        }

        let figure_in = |pool: &Option<usize>| Some((*pool, model.days[day].corrections.get(&(slave, *pool))?.set?));
        let figures: Vec<(Option<usize>, Figure)> = pools.iter().filter_map(figure_in).collect();
        let has_estimate = figures.iter().any(|(_, figure)| figure.is_estimate);
        let has_new_reports = figures.iter().any(|(pool, figure)| {
            model.days[day].arrived(|by, other| by == slave && (other == *pool || has_estimate)) > figure.arrived
        });
        self.cases.extend((has_estimate && has_new_reports).then_some(Case::ReplacedEstimate));

        // The model does not know the order of reports, on which the move of an estimate depends.
        let is_moved = |pool| model.days[day].corrections.get(&(slave, pool)).is_some_and(|one| one.moved.is_some());
        let highest =
            if pools.iter().copied().any(is_moved) { model.days[day].arrived(|by, _| by == slave) } else { u64::MAX };
        let (set, to) = match dice.below(10) {
            0..5 => (Some(highest.min(10 * dice.below(8))), None),
            5..8 if !has_estimate => (None, Some(dice.pick(&receivers))),
            _ => (None, None),
        };
        let (date, is_undo) = (model.days[day].date.to_string(), set.is_none() && to.is_none());
        let request = json!({"slaves": [slave], "from": date, "to": date, "set_bytes": set, "undo": is_undo,
            "move_to": to.map(|pool| &model.pools[pool].name)});
        let total_before = self.total(day).await;
        let (status, response) = correct(&self.pair.cluster, "admin", &request).await;

        // The product must refuse what it cannot know, and may refuse only for these reasons.
        let is_ambiguous = set.is_some() && pools.len() > 1;
        let is_overtaken = set.is_some() && has_new_reports;
        let may_be_unknown = day < model.today() && pools.contains(&None);
        if !is_undo && (is_ambiguous || is_overtaken || (status != 200 && may_be_unknown)) {
            assert_eq!(status, 400, "{request}: {response}");
            self.cases.insert(if is_overtaken && !is_ambiguous { Case::RefusedRepeat } else { Case::Unknown });
            return;
        }
        assert_eq!(status, 200, "{request}: {response}");
        if to.is_some() {
            assert_eq!(self.total(day).await, total_before, "a move keeps the day's total");
        }

        let before = self.pair.cluster.in_memory.view().state;
        assert_eq!(correct(&self.pair.cluster, "admin", &request).await.0, 200);
        let after = self.pair.cluster.in_memory.view().state;
        assert!(before.accounting == after.accounting && before.pools == after.pools, "a repeat changes nothing");

        for pool in &pools {
            self.correct_model(day, (slave, *pool), set, to);
        }
        if set.is_some() {
            self.figures.insert((day, slave), request);
        } else if is_undo {
            self.figures.remove(&(day, slave));
        }
        self.cases.extend((pools.len() > 1 && !is_undo).then_some(Case::TwoPools));
        self.note_withdrawals(Some(Case::WithdrawnByCommand), is_undo.then_some(Case::ReturnedByUndo));
    }

    fn correct_model(&mut self, day: usize, key: (&'static str, Option<usize>), set: Option<u64>, to: Option<usize>) {
        self.final_days.remove(&day);
        let model = &mut self.pair.model;
        let arrived = model.days[day].arrived(|slave, pool| (slave, pool) == key);
        let late = model.days[day].late_usage.get(&key).copied().unwrap_or(0);
        let old = model.days[day].corrections.remove(&key).unwrap_or_default();
        if set.is_none() && to.is_none() {
            return;
        }

        let is_estimate = |bytes| match old.set {
            Some(same) if same.bytes == bytes && same.arrived == arrived => same.is_estimate,
            _ => arrived == 0 || (bytes > arrived && day < model.today()),
        };
        let set = set.map(|bytes| Figure { bytes, arrived, late, is_estimate: is_estimate(bytes) }).or(old.set);
        self.cases.extend(set.is_some_and(|set| set.is_estimate && set.arrived > 0).then_some(Case::RaisedEstimate));
        let change = model.days[day].change(key.0, set);
        let to = to.or(old.moved.map(|(to, _)| to)).filter(|to| Some(*to) != key.1);
        let moved = to.map(|to| (to, arrived as i64 + change));
        model.days[day].corrections.insert(key, Correction { set, moved });

        let is_forgotten = !model.days[model.today()].places.contains_key(key.0);
        self.cases.extend((change != 0 && moved.is_some()).then_some(Case::SetAndMoved));
        self.cases.extend(key.1.is_some_and(|pool| model.pools[pool].deleted).then_some(Case::DeletedPool));
        self.cases.extend(is_forgotten.then_some(Case::ForgottenSlave));
        self.cases.extend((late > 0).then_some(Case::LateUsage));
    }

    /// Checks that only corrections and late usage have changed the days that were final.
    async fn compare_final_days(&mut self) {
        for day in 0..self.pair.model.today().saturating_sub(3) {
            let bytes = self.total(day).await;
            assert_eq!(*self.final_days.entry(day).or_insert_with(|| bytes.clone()), bytes, "day {day}");
        }
    }

    async fn total(&self, day: usize) -> Value {
        let date = self.pair.model.days[day].date;
        self.pair.get(&format!("usage/days?from={date}&to={date}")).await["days"][0]["bytes"].clone()
    }

    /// Compares the common views, the statement of all days, and the slaves within each pool.
    async fn compare(&mut self) {
        self.pair.compare().await;
        self.compare_final_days().await;
        let model = &self.pair.model;
        let mut pools: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        model.pools.iter().zip(0..).for_each(|(pool, index)| pools.entry(&pool.name).or_default().push(index));

        let (mut bills, mut slaves, mut found_slaves) = (Vec::new(), Vec::new(), Vec::new());
        let first = model.today().saturating_sub(9);
        for (name, indexes) in pools {
            // The deleted pools of a name share a line, which an existing one does not pay.
            for is_deleted in [false, true] {
                let line = || indexes.iter().copied().filter(|pool| model.pools[*pool].deleted == is_deleted);
                let used: u64 = model.days.iter().map(|day| day.billed(|pool| line().any(|it| pool == Some(it)))).sum();
                let over =
                    (0..=model.today()).filter(|day| line().any(|pool| model.deserves_warning(*day, pool))).count();
                bills.extend((used > 0 || over > 0).then(|| format!("{name} {is_deleted} {used} {over}")));
            }

            let fits = |pool: Option<usize>| pool.is_some_and(|pool| indexes.contains(&pool));
            for (day, slave) in model.days[first..].iter().flat_map(|day| SLAVES.map(|slave| (day, slave))) {
                let used = day.corrected(|by, pool| by == slave && fits(pool));
                slaves.extend((used > 0).then(|| format!("{name} \"{}\" {slave} {used}", day.date)));
            }
            let history = self.pair.get(&format!("usage/days?pool={name}&from={}", model.days[first].date)).await;
            for day in history["days"].as_array().expect("days") {
                let rows = lines(&day["rows"], "name used_bytes").into_iter().filter(|row| !row.ends_with(" 0"));
                found_slaves.extend(rows.map(|row| format!("{name} {} {row}", day["day"])));
            }
        }

        let statement = self.pair.get(&format!("statement?from={}", model.days[0].date)).await;
        let mut found = lines(&statement["pools"], "name deleted used_bytes days_over");
        found.retain(|row| !row.ends_with(" 0 0") && !row.starts_with("null"));
        self.pair.check("statement", "pools", found, bills);
        self.pair.check("history", "slaves within pools", found_slaves, slaves);
    }

    /// Checks that a true-up report has the reported figures, and every warning that was ever withdrawn.
    async fn compare_report(&mut self) {
        let files = self.pair.finish().await;
        let notes = files["signature.txt"].lines().filter_map(|line| line.strip_prefix("note The warning of "));
        let found: BTreeSet<&str> = notes.filter_map(|note| Some(note.split_once(" was withdrawn by")?.0)).collect();

        let days = &self.pair.model.days;
        let expected = self.ever_withdrawn.iter().map(|(day, subject)| format!("{subject} for {}", days[*day].date));
        let expected = expected.collect();
        self.pair.check("report", "withdrawals", found.into_iter().map(str::to_owned).collect(), expected);
    }
}

#[tokio::test]
async fn corrections_agree_with_the_model() {
    let (mut failures, mut cases) = (Vec::new(), BTreeSet::new());
    for seed in seeds(1..7) {
        let run = Run::play(seed).await;
        failures.extend(run.pair.differences.iter().map(|(view, how)| format!("seed {seed}, {view}: {how}")));
        cases.extend(run.cases);
    }
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(cases.len() == CASE_COUNT || is_seed_count_chosen(), "{cases:?}");
}
