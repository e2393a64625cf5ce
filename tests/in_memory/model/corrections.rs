//! Corrections of slaves, between midnights, late reports, late usage, deleted pools and forgotten slaves.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::slave::Report;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::stored::checkpoint::{Loader, encode_chunks};
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::usage::backlog::BacklogReport;
use quartermaster_testkit::{seeds, world};
use serde_json::{Value, json};

use super::history::{Dice, SLAVES, change_pools, report_late};
use super::pair::Pair;
use super::reference::{Correction, DAY, HOUR, License, Model, SEATS};
use super::true_up::STACKS;
use super::views::lines;
use crate::api::corrections::correct;
use crate::api::fixture::BEGIN;

/// Longer than the default retention, so that the oldest corrections reach the archive.
const DAYS: usize = 42;
const CASE_COUNT: usize = Case::Unknown as usize + 1;

/// The situations that the histories must contain.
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
        let (withdrawn, ever_withdrawn, cases) = Default::default();
        let mut run = Run { pair, dice: Dice(seed), withdrawn, ever_withdrawn, cases };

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
        run.check_checkpoint();

        // Undoing everything restores every figure and warning, also in the archive.
        let model = &run.pair.model;
        let (from, to) = (model.days[0].date.to_string(), model.days[model.today()].date.to_string());
        let undo = json!({"slaves": ["*"], "from": from, "to": to, "undo": true});
        assert_eq!(correct(&run.pair.cluster, "admin", &undo).await.0, 200);
        run.pair.model.days.iter_mut().for_each(|day| day.corrections.clear());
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
            62..64 => self.send_late_usage(),
            64..67 => self.forget(),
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
        let report = Report { epoch: "late".into(), time, ..world::report(slave, model.now, 7) };
        let date = Day((BEGIN / DAY) as u32 + day as u32);
        let reports = vec![BacklogReport { report, day: date, unsent_at: Some(Moment(model.now)) }];
        let (current, today, now) = (model.pool_of(slave), model.today(), model.now);
        model.days[today].places.insert(slave, current);
        *model.days[day].late_usage.entry(pool).or_default() += 7;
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

    /// Sets, moves or restores the usage of one slave on one day on which it has reported.
    async fn correct(&mut self) {
        let (model, dice) = (&self.pair.model, &mut self.dice);
        let day = model.today().saturating_sub(dice.pick(&[0, 1, 1, 2, 4, 5, 9]));
        let slave = dice.pick(&SLAVES);
        let counted = model.days[day].reports.iter().filter(|(by, ..)| *by == slave);
        let pools: BTreeSet<Option<usize>> = counted.map(|(_, pool, _)| *pool).collect();
        let receivers: Vec<usize> = model.existing().map(|(index, _)| index).collect();
        if pools.is_empty() || receivers.is_empty() {
            return;
        }

        let (set, to) = match dice.below(10) {
            0..5 => (Some(10 * dice.below(8)), None),
            5..8 => (None, Some(dice.pick(&receivers))),
            _ => (None, None),
        };
        let (date, is_undo) = (model.days[day].date.to_string(), set.is_none() && to.is_none());
        let request = json!({"slaves": [slave], "from": date, "to": date, "set_bytes": set, "undo": is_undo,
            "move_to": to.map(|pool| &model.pools[pool].name)});
        let total_before = self.total(day).await;
        let (status, response) = correct(&self.pair.cluster, "admin", &request).await;

        // The product must refuse what it cannot know, and may refuse only for these reasons.
        let late_usage = &model.days[day].late_usage;
        let has_late_usage = pools.iter().any(|pool| late_usage.contains_key(pool));
        let is_ambiguous = set.is_some() && pools.len() > 1;
        let may_be_unknown = !late_usage.is_empty() || (day < model.today() && pools.contains(&None));
        if !is_undo && (has_late_usage || is_ambiguous || (status != 200 && may_be_unknown)) {
            assert_eq!(status, 400, "{request}: {response}");
            self.cases.insert(if has_late_usage { Case::LateUsage } else { Case::Unknown });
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
        self.cases.extend((pools.len() > 1 && !is_undo).then_some(Case::TwoPools));
        self.note_withdrawals(Some(Case::WithdrawnByCommand), is_undo.then_some(Case::ReturnedByUndo));
    }

    fn correct_model(&mut self, day: usize, key: (&'static str, Option<usize>), set: Option<u64>, to: Option<usize>) {
        let model = &mut self.pair.model;
        let reported = model.days[day].used(|slave, pool| (slave, pool) == key);
        let old = model.days[day].corrections.remove(&key).unwrap_or_default();
        if set.is_none() && to.is_none() {
            return;
        }

        let change = set.map_or(old.change, |bytes| bytes as i64 - reported as i64);
        let to = to.or(old.moved.map(|(to, _)| to)).filter(|to| Some(*to) != key.1);
        let moved = to.map(|to| (to, reported as i64 + change));
        model.days[day].corrections.insert(key, Correction { change, moved });

        let is_forgotten = !model.days[model.today()].places.contains_key(key.0);
        self.cases.extend((change != 0 && moved.is_some()).then_some(Case::SetAndMoved));
        self.cases.extend(key.1.is_some_and(|pool| model.pools[pool].deleted).then_some(Case::DeletedPool));
        self.cases.extend(is_forgotten.then_some(Case::ForgottenSlave));
    }

    async fn total(&self, day: usize) -> Value {
        let date = self.pair.model.days[day].date;
        self.pair.get(&format!("usage/days?from={date}&to={date}")).await["days"][0]["bytes"].clone()
    }

    /// Compares the common views, the statement of all days, and the slaves within each pool.
    async fn compare(&mut self) {
        self.pair.compare().await;
        let model = &self.pair.model;
        let mut pools: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        model.pools.iter().zip(0..).for_each(|(pool, index)| pools.entry(&pool.name).or_default().push(index));

        let (mut bills, mut slaves, mut found_slaves) = (Vec::new(), Vec::new(), Vec::new());
        let first = model.today().saturating_sub(9);
        for (name, indexes) in pools {
            let fits = |pool: Option<usize>| pool.is_some_and(|pool| indexes.contains(&pool));
            let used: u64 = model.days.iter().map(|day| day.billed(fits)).sum();
            let over = (0..=model.today()).filter(|day| indexes.iter().any(|pool| model.is_over(*day, *pool))).count();
            bills.extend((used > 0 || over > 0).then(|| format!("{name} {used} {over}")));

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
        let mut found = lines(&statement["pools"], "name used_bytes days_over");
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

    fn check_checkpoint(&self) {
        let state = self.pair.cluster.in_memory.view().state;
        let mut loader = Loader::default();
        encode_chunks(&state).for_each(|chunk| loader.take(&chunk).expect("a chunk"));
        assert!(loader.finish().expect("a whole checkpoint").accounting == state.accounting);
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
    assert_eq!(cases.len(), CASE_COUNT, "{cases:?}");
}
