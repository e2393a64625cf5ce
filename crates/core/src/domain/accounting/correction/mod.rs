//! Corrections of a slave's day (since rules version 16).
//!
//! A *correction* sets a slave's figure for a day, moves it to another pool, or does both. Like an
//! [adjustment], it is stored beside the reported totals. It replaces only the earlier correction of
//! the same day, slave and pool, so a repeat changes nothing, and the corrections of different slaves add up.
//!
//! The state does not know what a slave reported on a closed day, so the command carries that. Reports that arrive after
//! a correction count on top of it, unless it is an estimate.

pub mod estimate;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::estimate::Evidence;
use super::acceptance::{self, Cause};
use super::adjustment::{self, MAX_ADJUSTMENTS, MAX_INDEX_CHARS, Target};
use super::settlement::Days;
use super::withdrawal::{self, Meter, Withdrawal};
use super::{Accounting, Part, figure, late_usage, settlement, volume};
use crate::domain::account::right::has_right;
use crate::domain::account::user::Right;
use crate::domain::engine::origin::MAX_REASON_CHARS;
use crate::domain::event::Event;
use crate::domain::name::{Map, Name, Set, SlaveId, check_name, check_range, check_text, shortened};
use crate::domain::pool::PoolUid;
use crate::domain::refusal::Refusal;
use crate::domain::slave::MAX_ROW_BYTES;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Day, Moment, WrongDays};
use crate::domain::usage::day::first_kept;

/// Maximum number of days of slaves in one command, such as a month of 300 slaves.
pub const MAX_CORRECTIONS_PER_COMMAND: usize = 10_000;

/// The usage of one slave in one pool on one day.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SlaveDay {
    pub day: Day,
    pub slave: SlaveId,
    /// The pool that the reports were counted in.
    pub pool: Option<PoolUid>,
}

/// A request to correct usage. With neither `set` nor `move_to`, it removes the corrections.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CorrectUsage {
    /// The usage to correct, with its reported bytes.
    pub usage: Vec<(SlaveDay, u64)>,
    /// The right figure for each entry of `usage`.
    pub set: Option<u64>,
    /// The index whose total `set` changes too.
    pub index: Option<Name>,
    pub move_to: Option<Name>,
    pub reason: Name,
}

/// A request to remove what is left of estimates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DropEstimates {
    /// The estimated usage, with its reported bytes.
    pub usage: Vec<(SlaveDay, u64)>,
    pub reason: Name,
}

impl DropEstimates {
    fn as_undo(&self) -> CorrectUsage {
        CorrectUsage { usage: self.usage.clone(), set: None, index: None, move_to: None, reason: self.reason.clone() }
    }
}

/// A [`CorrectUsage`] or a [`DropEstimates`] that was carried out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageCorrected {
    pub usage: Vec<(SlaveDay, u64)>,
    pub set: Option<u64>,
    pub index: Option<Name>,
    pub move_to: Option<PoolUid>,
    /// The pools to which this usage had been moved before, and whose bills therefore change too.
    pub earlier_receivers: Vec<PoolUid>,
    pub author: Author,
    /// The withdrawals of the corrected pools and their stacks on those days, as they are afterwards. A replay of the
    /// audit records lacks the late reports from which they follow.
    pub withdrawals: Vec<Withdrawal>,
}

/// Who made a correction, when and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    pub user: Name,
    pub at: Moment,
    pub reason: Name,
}

/// The correction of one [`SlaveDay`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correction {
    pub usage: SlaveDay,
    /// The reported bytes at the time of the latest command, and those that have replaced an estimate since.
    pub reported: u64,
    pub set: Option<Amendment>,
    pub moved: Option<Move>,
}

/// The difference between the right figure and the reported one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amendment {
    pub bytes: i64,
    pub index: Option<Name>,
    pub author: Author,
    /// `None` before rules version 17.
    #[serde(skip)]
    pub basis: Option<Basis>,
    /// `None` unless this is an estimate that was set under rules version 18 or later.
    #[serde(skip)]
    pub evidence: Option<Evidence>,
}

/// The figures at the time of an amendment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Basis {
    /// The figure that was set.
    figure: u64,
    /// The bytes that had arrived, including `late`.
    reported: u64,
    late: u64,
}

/// Bytes that are billed to another pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    pub to: PoolUid,
    pub bytes: i64,
    pub author: Author,
}

/// What a correction adds to one pool.
#[derive(Debug, Clone)]
pub struct Effect<'a> {
    pub target: Target,
    pub slave: &'a SlaveId,
    pub bytes: i64,
    /// The part of `bytes` that counts against the quota.
    pub counted: i64,
    pub is_move: bool,
    pub author: &'a Author,
}

/// The sums of a pool's corrections on one day. They are wide enough not to saturate, so a correction can be taken out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Sums {
    billed: i128,
    counted: i128,
    estimated: i128,
}

/// The corrections of the days that are kept.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Corrections {
    by_slave: Map<SlaveDay, Arc<Correction>>,
    /// Derived from `by_slave`.
    sums: Map<(Day, Option<PoolUid>), Sums>,
    /// Also derived: the estimates that were set during a silence of their slave.
    silent_days: Map<SlaveId, Set<SlaveDay>>,
}

impl Amendment {
    /// Returns true if the figure gives way to reports.
    #[must_use]
    pub fn is_estimate(&self) -> bool {
        self.evidence.is_some() || self.basis.is_some_and(|basis| basis.reported == 0)
    }

    /// Returns the change that counts against the quota. Late usage never did, so removing it must not make room for
    /// other slaves. A replay of the audit records cannot know how much of an estimate was left, so one for a day without
    /// usage does not count, and any other counts as it was set.
    pub(super) fn counted(&self) -> i64 {
        match self.basis {
            Some(basis) if basis.reported == 0 => 0,
            Some(basis) if self.is_estimate() => clamped(basis.raise().into()),
            Some(basis) if self.bytes < 0 => self.bytes.saturating_add_unsigned(basis.late).min(0),
            Some(_) | None => self.bytes,
        }
    }
}

impl Basis {
    const fn raise(self) -> u64 {
        self.figure.saturating_sub(self.reported)
    }
}

impl Correction {
    /// Returns the bytes that have arrived since a figure was set, given those that the day has now.
    #[must_use]
    pub fn reported_since_set(&self, reported: u64) -> u64 {
        let Some(set) = &self.set else { return 0 };
        let Some(basis) = set.basis else { return reported.saturating_sub(self.reported) };
        // Reports in another pool show only in what is left of an estimate.
        let replaced = if set.is_estimate() { basis.raise().saturating_sub(set.bytes.unsigned_abs()) } else { 0 };
        reported.saturating_sub(basis.reported).max(replaced)
    }

    /// Returns the bytes that an estimate still adds.
    #[must_use]
    pub fn estimated_bytes(&self) -> u64 {
        self.set.as_ref().filter(|set| set.is_estimate()).map_or(0, |set| set.bytes.unsigned_abs())
    }

    fn evidence(&self) -> Option<Evidence> {
        self.set.as_ref()?.evidence
    }

    /// Returns the slave's bytes after the correction.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.reported.saturating_add_signed(self.set.as_ref().map_or(0, |set| set.bytes))
    }

    /// Returns the changes to pools: the amendment, and then both sides of the move.
    pub fn effects(&self) -> impl Iterator<Item = Effect<'_>> {
        let SlaveDay { day, ref slave, pool } = self.usage;
        let set = self.set.iter().map(move |set| Effect {
            target: Target { day, pool, index: set.index.clone() },
            slave,
            bytes: set.bytes,
            counted: set.counted(),
            is_move: false,
            author: &set.author,
        });
        let moved = self.moved.iter().flat_map(move |Move { to, bytes, author }| {
            [(pool, -bytes), (Some(*to), *bytes)].map(|(pool, bytes)| Effect {
                target: Target { day, pool, index: None },
                slave,
                bytes,
                counted: 0,
                is_move: true,
                author,
            })
        });
        set.chain(moved).filter(|effect| effect.bytes != 0)
    }
}

impl Corrections {
    pub(super) fn len(&self) -> usize {
        self.by_slave.len()
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = Part> {
        // The ignored fields are rebuilt.
        let Corrections { by_slave, sums: _, silent_days: _ } = self;
        by_slave.values().cloned().map(|one| match (one.set.as_ref().and_then(|set| set.basis), one.evidence()) {
            (Some(basis), Some(evidence)) => Part::CorrectionWithEvidence(one, basis, evidence),
            (Some(basis), None) => Part::CorrectionWithBasis(one, basis),
            (None, _) => Part::Correction(one),
        })
    }

    pub(super) fn load(&mut self, mut correction: Arc<Correction>, basis: Option<Basis>, evidence: Option<Evidence>) {
        if let Some(set) = &mut Arc::make_mut(&mut correction).set {
            (set.basis, set.evidence) = (basis, evidence);
        }
        self.insert(correction);
    }

    /// Adds a correction whose key is new, unless it changes nothing.
    fn insert(&mut self, correction: Arc<Correction>) {
        if correction.set.is_some() || correction.moved.is_some() {
            self.add_to_sums(&correction, 1);
            if let Some(Evidence::SilentSince(_)) = correction.evidence() {
                self.silent_days.entry(correction.usage.slave.clone()).or_default().insert(correction.usage.clone());
            }
            self.by_slave.insert(correction.usage.clone(), correction);
        }
    }

    fn remove(&mut self, usage: &SlaveDay) -> Option<Arc<Correction>> {
        let correction = self.by_slave.remove(usage)?;
        self.add_to_sums(&correction, -1);
        if let Some(days) = self.silent_days.get_mut(&usage.slave) {
            days.remove(usage);
            if days.is_empty() {
                self.silent_days.remove(&usage.slave);
            }
        }
        Some(correction)
    }

    fn add_to_sums(&mut self, correction: &Correction, sign: i128) {
        let is_estimate = correction.set.as_ref().is_some_and(Amendment::is_estimate);
        for Effect { target, bytes, counted, is_move, .. } in correction.effects() {
            let key = (target.day, target.pool);
            let mut sums = self.sums.remove(&key).unwrap_or_default();
            sums.billed += sign * i128::from(bytes);
            sums.counted += sign * i128::from(counted);
            if is_estimate && !is_move {
                sums.estimated += sign * i128::from(bytes);
            }
            if sums != Sums::default() {
                self.sums.insert(key, sums);
            }
        }
    }
}

fn clamped(bytes: i128) -> i64 {
    i64::try_from(bytes).unwrap_or(if bytes < 0 { -i64::MAX } else { i64::MAX })
}

/// Returns the correction of a slave's day, if it has one.
#[must_use]
pub fn get<'a>(state: &'a State, usage: &SlaveDay) -> Option<&'a Correction> {
    state.accounting.corrections.by_slave.get(usage).map(Arc::as_ref)
}

/// Returns the corrections of a range of days, in order.
pub fn between(state: &State, from: Day, to: Day) -> impl Iterator<Item = &Correction> {
    let first = SlaveDay { day: from, slave: SlaveId::default(), pool: None };
    let later = state.accounting.corrections.by_slave.range(first..).map(|(_, correction)| &**correction);
    later.take_while(move |correction| correction.usage.day <= to)
}

/// Returns a slave's corrections on a day, one for each pool.
pub fn of_slave<'a>(state: &'a State, day: Day, slave: &SlaveId) -> impl Iterator<Item = &'a Correction> + use<'a> {
    let key = |pool| SlaveDay { day, slave: slave.clone(), pool };
    let all = &state.accounting.corrections.by_slave;
    let may_exist = all.get_max().is_some_and(|(last, _)| last.day >= day);
    may_exist.then(|| all.range(key(None)..=key(Some(PoolUid::MAX)))).into_iter().flatten().map(|(_, one)| &**one)
}

/// Returns the effects of the corrections of a range of days, in the order of the days.
pub fn effects(state: &State, from: Day, to: Day) -> impl Iterator<Item = Effect<'_>> {
    between(state, from, to).flat_map(Correction::effects)
}

/// Returns what corrections add to a pool on a day.
pub(super) fn sum(state: &State, day: Day, pool: Option<PoolUid>) -> i64 {
    state.accounting.corrections.sums.get(&(day, pool)).map_or(0, |sums| clamped(sums.billed))
}

/// Returns the net sum of the amendments in a pool or stack on a day.
pub(super) fn amended(state: &State, day: Day, meter: &Meter) -> i64 {
    let sums = &state.accounting.corrections.sums;
    if let Meter::Pool(pool) = meter {
        return sums.get(&(day, Some(*pool))).map_or(0, |sums| clamped(sums.counted));
    }

    let of_day = sums.range((day, None)..).take_while(|((other, _), _)| *other == day);
    clamped(of_day.filter(|((_, pool), _)| meter.includes(state, *pool)).map(|(_, sums)| sums.counted).sum())
}

/// Returns the final days that a correction has changed, each with the time of the latest change.
pub fn revised_days(state: &State) -> impl Iterator<Item = (Day, Moment)> {
    state.accounting.revised_days.iter().map(|(day, at)| (*day, *at))
}

pub(in crate::domain) fn correct(state: &State, user: &Name, request: &CorrectUsage) -> Result<Vec<Event>, Refusal> {
    completed(state, checked(state, user, request)?, Event::UsageCorrected, corrected)
}

/// Decides the removal of what is left of some estimates. Their days keep their moves.
pub(in crate::domain) fn drop_estimates(
    state: &State,
    user: &Name,
    request: &DropEstimates,
) -> Result<Vec<Event>, Refusal> {
    let mut event = checked(state, user, &request.as_undo())?;
    event.usage.retain(|(usage, _)| get(state, usage).is_some_and(|old| old.estimated_bytes() > 0));
    completed(state, event, Event::EstimatesDropped, estimates_dropped)
}

/// Checks the state that `apply` would leave, and returns the event with its withdrawals.
fn completed(
    state: &State,
    mut event: UsageCorrected,
    variant: fn(Box<UsageCorrected>) -> Event,
    apply: fn(&mut State, &UsageCorrected),
) -> Result<Vec<Event>, Refusal> {
    let mut after = state.clone();
    apply(&mut after, &event);

    if let Some(deficit) = deficit(state, &after, &event) {
        check_range(Word::SUBTRACTED_BYTES, deficit.subtracted, 0, deficit.available)?;
    }
    if after.accounting.change_count() > MAX_ADJUSTMENTS {
        return Err(Refusal::TooMany { what: Word::ADJUSTMENTS, limit: MAX_ADJUSTMENTS as u64 });
    }

    let mut meters = BTreeSet::new();
    for (usage, _) in &event.usage {
        meters.extend(Meter::of_pool(state, usage.pool).map(|meter| (usage.day, meter)));
    }
    event.withdrawals = withdrawal::after_correction(&after, meters, &event.author);
    Ok(vec![variant(Box::new(event))])
}

/// Checks a request, and returns its event without the withdrawals.
fn checked(state: &State, user: &Name, request: &CorrectUsage) -> Result<UsageCorrected, Refusal> {
    let CorrectUsage { usage, set, index, move_to, reason } = request.clone();
    if usage.len() > MAX_CORRECTIONS_PER_COMMAND {
        return Err(Refusal::TooMany { what: Word::ADJUSTMENTS, limit: MAX_CORRECTIONS_PER_COMMAND as u64 });
    }
    check_text(Word::REASON, &reason, MAX_REASON_CHARS)?;
    check_text(Word::INDEX, index.as_deref().unwrap_or_default(), MAX_INDEX_CHARS)?;
    check_range(Word::BYTES, set.unwrap_or(0), 0, MAX_ROW_BYTES)?;

    // A figure decides whether a day has a warning, so changing it needs the permission that can also reset warnings.
    let is_undo = set.is_none() && move_to.is_none();
    let has_amendment = |(usage, _): &(SlaveDay, u64)| get(state, usage).is_some_and(|old| old.set.is_some());
    let changes_figure = set.is_some() || (is_undo && usage.iter().any(has_amendment));
    if changes_figure && !has_right(state, user, Right::ManageTrust) {
        return Err(Refusal::NotAllowed { needs: Right::ManageTrust });
    }

    // The archive lacks the quotas of pools, so a correction of an archived day can only be removed.
    let first = if is_undo { volume::first_day(state) } else { first_kept(state).max(adjustment::first_day(state)) };
    for (SlaveDay { day, slave, .. }, _) in &usage {
        check_name(Word::SLAVE, slave)?;
        check_range(Word::DAY_NUMBER, day.0.into(), first.0.into(), state.calendar.today.0.into())?;
    }

    let find = |name: Name| {
        state
            .pools
            .by_name
            .get(&name)
            .map(|pool| pool.uid)
            .ok_or_else(|| Refusal::NoSuchPool { pool: shortened(&name) })
    };
    let move_to = move_to.map(find).transpose()?;
    let author = Author { user: user.clone(), at: state.now, reason };
    let moves = usage.iter().filter_map(|(usage, _)| get(state, usage)?.moved.as_ref());
    let earlier_receivers = moves.map(|moved| moved.to).collect::<BTreeSet<_>>().into_iter().collect();
    Ok(UsageCorrected { usage, set, index, move_to, earlier_receivers, author, withdrawals: Vec::new() })
}

/// A pool's day from which adjustments would subtract more than it has.
#[derive(Debug, Clone, Copy)]
pub struct Deficit {
    pub day: Day,
    pub pool: Option<PoolUid>,
    pub subtracted: u64,
    pub available: u64,
}

/// Returns the first pool and day that a valid request would take below zero.
#[must_use]
pub fn deficit_of(state: &State, user: &Name, request: &CorrectUsage) -> Option<Deficit> {
    let event = checked(state, user, request).ok()?;
    let mut after = state.clone();
    corrected(&mut after, &event);
    deficit(state, &after, &event)
}

fn deficit(before: &State, after: &State, event: &UsageCorrected) -> Option<Deficit> {
    // Only the pool that reported, and one that an earlier move has added to, can lose bytes.
    let mut lowered: BTreeMap<Day, BTreeSet<Option<PoolUid>>> = BTreeMap::new();
    for (usage, _) in &event.usage {
        let receiver = get(before, usage).and_then(|old| old.moved.as_ref()).map(|moved| Some(moved.to));
        let pools = std::iter::once(usage.pool).chain(receiver);
        let is_lowered = |pool: &Option<PoolUid>| sum(after, usage.day, *pool) < sum(before, usage.day, *pool);
        lowered.entry(usage.day).or_default().extend(pools.filter(is_lowered));
    }

    for (day, pools) in lowered {
        let reported = figure::reported(after, day).unwrap_or_default();
        let reported = figure::with_changes(after, reported, figure::late_changes(after, day, day));
        for pool in pools {
            let subtracted = figure::manual_change(after, day, pool).min(0).unsigned_abs();
            let available = reported.bytes_of(pool);
            if subtracted > available {
                return Some(Deficit { day, pool, subtracted, available });
            }
        }
    }
    None
}

pub(in crate::domain) fn corrected(state: &mut State, event: &UsageCorrected) {
    replace(state, event, |state, old, usage, reported| combine(state, old, usage, reported, event));
}

pub(in crate::domain) fn estimates_dropped(state: &mut State, event: &UsageCorrected) {
    replace(state, event, |_, old, usage, reported| {
        let moved =
            old.and_then(|old| old.moved.clone()).map(|moved| Move { bytes: clamped(reported.into()), ..moved });
        Correction { usage: usage.clone(), reported, set: None, moved }
    });
}

/// Replaces the corrections of an event's usage. `new` takes the old correction, the usage and its reported bytes.
fn replace(
    state: &mut State,
    event: &UsageCorrected,
    new: impl Fn(&State, Option<&Correction>, &SlaveDay, u64) -> Correction,
) {
    // A figure settles its day for as long as it stays.
    let mut figures = Vec::new();
    for (usage, reported) in &event.usage {
        let old = state.accounting.corrections.remove(usage);
        let new = new(state, old.as_deref(), usage, *reported);
        if old.as_ref().and_then(|old| old.set.as_ref()) != new.set.as_ref() {
            acceptance::remove(state, &usage.slave, Days::only(usage.day), |cause| *cause == Cause::Estimate);
        }

        let settles = |correction: &Correction| correction.set.as_ref().is_some_and(|set| set.basis.is_some());
        if (event.set.is_some() && settles(&new)) || (old.as_deref().is_some_and(settles) && !settles(&new)) {
            figures.push(usage);
        }

        let amounts = |correction: &Correction| Vec::from_iter(correction.effects().map(|one| (one.target, one.bytes)));
        if usage.day < state.calendar.oldest() && old.as_deref().map_or_default(amounts) != amounts(&new) {
            state.accounting.revised_days.insert(usage.day, event.author.at);
        }
        state.accounting.corrections.insert(Arc::new(new));
    }

    settlement::mark_slaves(state, &figures, event.set.is_some());
    for entry in &event.withdrawals {
        withdrawal::store(state, entry.clone());
    }
}

/// Applies an event to the correction of one slave's day. A move keeps the earlier amendment, and the reverse.
fn combine(
    state: &State,
    old: Option<&Correction>,
    usage: &SlaveDay,
    reported: u64,
    event: &UsageCorrected,
) -> Correction {
    let mut new = Correction { usage: usage.clone(), reported, set: None, moved: None };
    if event.set.is_none() && event.move_to.is_none() {
        return new;
    }

    // A repeated command keeps its first author, so that it changes nothing.
    let author = |same: Option<&Author>| {
        same.filter(|author| author.reason == event.author.reason).unwrap_or(&event.author).clone()
    };

    new.set = old.and_then(|old| old.set.clone());
    if let Some(figure) = event.set {
        let bytes = clamped(i128::from(figure) - i128::from(reported));
        let same = new.set.take().filter(|set| set.bytes == bytes && set.index == event.index);
        let author = author(same.as_ref().map(|set| &set.author));
        let basis = Basis { figure, reported, late: late_usage::of_slave(state, usage) };
        let basis = state.rules.keeps_set_figures().then_some(basis);
        let evidence = same.map_or_else(|| Evidence::of_figure(state, usage, figure, reported), |set| set.evidence);
        let index = event.index.clone();
        new.set = (bytes != 0 || basis.is_some()).then_some(Amendment { bytes, index, author, basis, evidence });
    }

    let earlier = old.and_then(|old| old.moved.as_ref());
    let destination = match event.move_to {
        Some(to) => Some((to, author(earlier.filter(|moved| moved.to == to).map(|moved| &moved.author)))),
        None => earlier.map(|moved| (moved.to, moved.author.clone())),
    };
    if let Some((to, author)) = destination.filter(|(to, _)| Some(*to) != usage.pool) {
        new.moved = Some(Move { to, bytes: clamped(new.bytes().into()), author });
    }
    new
}

/// Drops the entries of days that have left the archive.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let first = volume::first_day(state);
    let Accounting { corrections, withdrawals, revised_days, .. } = &mut state.accounting;
    while let Some((usage, _)) = corrections.by_slave.get_min().filter(|(usage, _)| usage.day < first).cloned() {
        corrections.remove(&usage);
    }
    while withdrawals.get_min().is_some_and(|((day, _), _)| *day < first) {
        *withdrawals = withdrawals.without_min().1;
    }
    while revised_days.get_min().is_some_and(|(day, _)| *day < first) {
        *revised_days = revised_days.without_min().1;
    }
}

/// Corrects the dates of corrections for days that were closed under a wrong clock. Those that then share a key are
/// added up. The warnings of such days are dropped, and so are their withdrawals.
pub(super) fn redate(accounting: &mut Accounting, wrong: WrongDays) {
    for (_, correction) in std::mem::take(&mut accounting.corrections).by_slave {
        let mut later = Arc::unwrap_or_clone(correction);
        later.usage.day = wrong.right_date(later.usage.day);
        if let Some(earlier) = accounting.corrections.remove(&later.usage).map(Arc::unwrap_or_clone) {
            later.reported = later.reported.saturating_add(earlier.reported);
            later.set = [later.set, earlier.set].into_iter().flatten().reduce(|sum, set| Amendment {
                bytes: clamped(i128::from(sum.bytes) + i128::from(set.bytes)),
                basis: None,
                evidence: None,
                ..sum
            });
            later.moved = [later.moved, earlier.moved]
                .into_iter()
                .flatten()
                .reduce(|sum, moved| Move { bytes: sum.bytes.saturating_add(moved.bytes), ..sum });
        }
        accounting.corrections.insert(Arc::new(later));
    }

    accounting.withdrawals =
        accounting.withdrawals.clone().into_iter().filter(|((day, _), _)| *day < wrong.from).collect();
    accounting.revised_days =
        accounting.revised_days.clone().into_iter().filter(|(day, _)| *day < wrong.from).collect();
}
