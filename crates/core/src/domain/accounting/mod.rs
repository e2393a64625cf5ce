//! The daily figures that statements are made from, since rules version 8. They affect no seat or quota.
//!
//! A *statement* shows who used how much in a period. Today's measurements are *open*, and move into an [`Archive`]
//! when the day ends. *Seat time* is the number of held seats multiplied by how long they were held. *Worker time*
//! weights it by each session's workers.
//!
//! An operator changes a pool's usage of a day with an *adjustment*, and a slave's with a *correction*, which can also
//! withdraw a warning. In a *notice*, an agent says that a slave's usage may be wrong: incomplete, counted twice, or
//! counted under the wrong name. An operator *settles* such a doubt by accounting for it, or *accepts* it.

pub mod acceptance;
pub mod adjustment;
pub mod correction;
pub mod demand;
pub mod features;
pub mod figure;
pub(super) mod forgotten;
pub mod late_usage;
pub(super) mod legacy;
pub mod lost;
pub mod notice;
pub mod outside;
pub mod seats;
pub mod settlement;
pub mod shares;
pub mod silence;
pub mod volume;
pub mod withdrawal;

use std::sync::Arc;

use acceptance::{AcceptedLoss, Cause};
use adjustment::{Adjustment, Target};
use correction::estimate::{self, Evidence};
use correction::{Basis, Correction, Corrections};
use demand::{DayDemand, OpenDemand};
use features::{OpenSource, SourceTime};
use forgotten::{DiscardedSequences, Removals, removal_parts};
use late_usage::LateUsage;
use notice::Notices;
use outside::{OpenOutside, OutsideDay};
use seats::{OpenDay, SeatTime, Unit};
use serde::{Deserialize, Serialize};
use settlement::Days;
use silence::ClosedSilence;
use volume::Volume;
use withdrawal::{Meter, Withdrawal};

use super::name::{Map, Name, SlaveId};
use super::pool::PoolUid;
use super::state::State;
use super::time::{Day, Moment, WrongDays};

/// Maximum number of days in an archive.
pub const MAX_DAYS: u32 = 400;
/// Maximum number of rows in an archive. This is enough for [`MAX_POOLS`](super::pool::MAX_POOLS) pools or
/// [`MAX_USERS`](super::account::MAX_USERS) seat holders on every day.
pub const MAX_ROWS: usize = 5_000_000;

/// The figures of past days, and today's seat time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Accounting {
    /// The volume of the days that are too old for [`Usage::days`](super::usage::day::Usage::days).
    pub volume: Archive<Volume>,
    pub seats: Archive<SeatTime>,
    /// Today's measurements for each [`Unit`]. `None` before the rules version that measures it.
    open: [Option<Arc<OpenDay>>; 2],

    // The rest is empty before rules version 9.
    pub workers: Archive<SeatTime>,
    pub demand: Archive<DayDemand>,
    open_demand: Option<Arc<OpenDemand>>,
    /// The days of which a part is missing.
    lost: Archive<()>,
    /// The time at which the cluster was restored. It is cleared when the day on which the backup was made is closed.
    restored_at: Option<Moment>,
    adjustments: Map<Target, Arc<Adjustment>>,

    // These are empty before rules version 10.
    pub(super) late_usage: LateUsage,
    forgotten: DiscardedSequences,

    // This is empty before rules version 11.
    pub(super) notices: Notices,

    // These are empty before rules version 16.
    corrections: Corrections,
    withdrawals: Map<(Day, Meter), Arc<Withdrawal>>,
    /// The final days that a correction has changed, each with the time of the latest change.
    revised_days: Map<Day, Moment>,

    // These are empty before rules version 17.
    /// The silent or missed days that an operator has settled.
    settled_days: Map<SlaveId, Vec<Days>>,
    closed_silences: Map<SlaveId, Vec<ClosedSilence>>,

    // These are empty before rules version 18.
    accepted_losses: Map<SlaveId, Vec<AcceptedLoss>>,
    removals: Removals,

    // These are empty before rules version 20.
    /// The seat time of the features of each source. All of these archives share one limit of rows.
    pub features: Map<Name, Archive<SourceTime>>,
    open_features: Map<Name, OpenSource>,
    pub outside: Archive<OutsideDay>,
    open_outside: Map<Name, OpenOutside>,
}

/// A piece of [`Accounting`] in a checkpoint. New variants go at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Part {
    Volume(Day, Arc<Volume>),
    Seats(Day, Arc<SeatTime>),
    Open(Arc<OpenDay>),
    Workers(Day, Arc<SeatTime>),
    OpenWorkers(Arc<OpenDay>),
    Demand(Day, Arc<DayDemand>),
    OpenDemand(Arc<OpenDemand>),
    Lost(Day),
    RestoredAt(Moment),
    Adjustment(Arc<Adjustment>),
    Forgotten(DiscardedSequences),
    Correction(Arc<Correction>),
    Withdrawal(Arc<Withdrawal>),
    RevisedDay(Day, Moment),
    SettledDays(SlaveId, Vec<Days>),
    ClosedSilences(SlaveId, Vec<ClosedSilence>),
    CorrectionWithBasis(Arc<Correction>, Basis),
    CorrectionWithEvidence(Arc<Correction>, Basis, Evidence),
    AcceptedLosses(SlaveId, Vec<AcceptedLoss>),
    Removals(Vec<(u64, Moment)>),
    Features(Name, Day, Arc<SourceTime>),
    OpenFeatures(Name, OpenSource),
    Outside(Day, Arc<OutsideDay>),
    OpenOutside(Name, OpenOutside),
}

impl Accounting {
    /// Returns what a checkpoint stores: most data as parts, and the two collections that have their own kinds of chunk.
    pub(super) fn stored(&self) -> (impl Iterator<Item = Part>, &LateUsage, &Notices) {
        let Accounting {
            volume,
            seats,
            open,
            workers,
            demand,
            open_demand,
            lost,
            restored_at,
            adjustments,
            late_usage,
            forgotten,
            notices,
            corrections,
            withdrawals,
            revised_days,
            settled_days,
            closed_silences,
            accepted_losses,
            removals,
            features,
            open_features,
            outside,
            open_outside,
        } = self;

        let [open_seats, open_workers] = open.clone();
        let forgotten = (*forgotten != DiscardedSequences::default()).then(|| Part::Forgotten(forgotten.clone()));
        let parts = volume
            .parts(Part::Volume)
            .chain(seats.parts(Part::Seats))
            .chain(open_seats.map(Part::Open))
            .chain(workers.parts(Part::Workers))
            .chain(open_workers.map(Part::OpenWorkers))
            .chain(demand.parts(Part::Demand))
            .chain(open_demand.clone().map(Part::OpenDemand))
            .chain(lost.parts(|day, _| Part::Lost(day)))
            .chain(restored_at.map(Part::RestoredAt))
            .chain(adjustments.values().cloned().map(Part::Adjustment))
            .chain(forgotten)
            .chain(corrections.parts())
            .chain(withdrawals.values().cloned().map(Part::Withdrawal))
            .chain(revised_days.iter().map(|(day, at)| Part::RevisedDay(*day, *at)))
            .chain(settled_days.iter().map(|(slave, days)| Part::SettledDays(slave.clone(), days.clone())))
            .chain(closed_silences.iter().map(|(slave, all)| Part::ClosedSilences(slave.clone(), all.clone())))
            .chain(accepted_losses.iter().map(|(slave, all)| Part::AcceptedLosses(slave.clone(), all.clone())))
            .chain(removal_parts(removals))
            .chain(
                features
                    .iter()
                    .flat_map(|(name, days)| days.parts(move |day, time| Part::Features(name.clone(), day, time))),
            )
            .chain(open_features.iter().map(|(name, open)| Part::OpenFeatures(name.clone(), open.clone())))
            .chain(outside.parts(Part::Outside))
            .chain(open_outside.iter().map(|(name, open)| Part::OpenOutside(name.clone(), *open)));
        (parts, late_usage, notices)
    }

    pub(super) fn load(&mut self, part: Part) {
        match part {
            Part::Volume(day, volume) => self.volume.insert(day, volume),
            Part::Seats(day, time) => self.seats.insert(day, time),
            Part::Open(open) => self.open[Unit::Seats as usize] = Some(open),
            Part::Workers(day, time) => self.workers.insert(day, time),
            Part::OpenWorkers(open) => self.open[Unit::Workers as usize] = Some(open),
            Part::Demand(day, demand) => self.demand.insert(day, demand),
            Part::OpenDemand(open) => self.open_demand = Some(open),
            Part::Lost(day) => self.lost.insert(day, Arc::default()),
            Part::RestoredAt(at) => self.restored_at = Some(at),
            Part::Adjustment(adjustment) => _ = self.adjustments.insert(adjustment.target.clone(), adjustment),
            Part::Forgotten(forgotten) => self.forgotten = forgotten,
            Part::Correction(correction) => self.corrections.load(correction, None, None),
            Part::CorrectionWithBasis(correction, basis) => self.corrections.load(correction, Some(basis), None),
            Part::CorrectionWithEvidence(correction, basis, evidence) => {
                self.corrections.load(correction, Some(basis), Some(evidence));
            }
            Part::Withdrawal(entry) => _ = self.withdrawals.insert((entry.day, entry.meter.clone()), entry),
            Part::RevisedDay(day, at) => _ = self.revised_days.insert(day, at),
            Part::SettledDays(slave, days) => _ = self.settled_days.insert(slave, days),
            Part::ClosedSilences(slave, all) => _ = self.closed_silences.insert(slave, all),
            Part::AcceptedLosses(slave, all) => _ = self.accepted_losses.insert(slave, all),
            Part::Removals(removals) => self.removals.extend(removals),
            Part::Features(source, day, time) => self.features.entry(source).or_default().insert(day, time),
            Part::OpenFeatures(source, open) => _ = self.open_features.insert(source, open),
            Part::Outside(day, types) => self.outside.insert(day, types),
            Part::OpenOutside(seat_type, open) => _ = self.open_outside.insert(seat_type, open),
        }
    }

    /// Returns the number of adjustments and corrections, which share one limit.
    fn change_count(&self) -> usize {
        self.adjustments.len() + self.corrections.len()
    }

    /// Corrects the dates of days that were closed under a wrong clock.
    pub(super) fn redate(&mut self, wrong: WrongDays) {
        self.volume.redate(wrong);
        self.seats.redate(wrong);
        self.workers.redate(wrong);
        self.demand.redate(wrong);
        self.lost.redate(wrong);
        self.outside.redate(wrong);
        features::redate(self, wrong);
        self.late_usage.redate(wrong);
        self.notices.redate(wrong);
        adjustment::redate(self, wrong);
        correction::redate(self, wrong);
        edit_by_slave(&mut self.settled_days, |days| days.redate(wrong));
        edit_by_slave(&mut self.closed_silences, |closed| closed.days.redate(wrong));
        edit_by_slave(&mut self.accepted_losses, |accepted| accepted.loss.days.redate(wrong));
    }
}

/// Applies a counted report for an earlier day to what had been assumed about that day.
pub(super) fn earlier_day_reported(state: &mut State, day: Day, slave: &str, pool: Option<PoolUid>, bytes: u64) {
    silence::reported(state, slave, day);
    if acceptance::covers(state, slave, day, Cause::is_lack_of_reports) {
        acceptance::remove(state, slave, Days::only(day), Cause::is_lack_of_reports);
    }
    if estimate::exist_on(state, day) {
        estimate::reported(state, day, slave, pool, bytes);
    }
}

fn edit_by_slave<T: Clone>(all: &mut Map<SlaveId, Vec<T>>, edit: impl Fn(&mut T)) {
    for (slave, mut items) in all.clone() {
        items.iter_mut().for_each(&edit);
        all.insert(slave, items);
    }
}

/// Keeps some items, and only the slaves that still have any.
fn retain_by_slave<T: Clone>(all: &mut Map<SlaveId, Vec<T>>, keep: impl Fn(&T) -> bool) {
    for (slave, items) in all.clone().iter().filter(|(_, items)| !items.iter().all(&keep)) {
        let kept: Vec<T> = items.iter().filter(|item| keep(item)).cloned().collect();
        if kept.is_empty() {
            all.remove(slave);
        } else {
            all.insert(slave.clone(), kept);
        }
    }
}

/// Figures by day, oldest first. After cluster time has been set back, a day can have several entries, which add up.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Archive<T>(Arc<Vec<(Day, Arc<T>)>>);

impl<T> Archive<T> {
    /// Returns the oldest day.
    #[must_use]
    pub fn first(&self) -> Option<Day> {
        self.0.first().map(|(day, _)| *day)
    }

    /// Returns the entries of a day.
    pub fn on(&self, day: Day) -> impl Iterator<Item = &Arc<T>> {
        let later = &self.0[self.0.partition_point(|(other, _)| *other < day)..];
        later.iter().take_while(move |(other, _)| *other == day).map(|(_, entry)| entry)
    }

    fn parts(&self, part: impl Fn(Day, Arc<T>) -> Part) -> impl Iterator<Item = Part> {
        self.0.iter().map(move |(day, entry)| part(*day, Arc::clone(entry)))
    }

    fn insert(&mut self, day: Day, entry: Arc<T>) {
        let at = self.0.partition_point(|(other, _)| *other <= day);
        Arc::make_mut(&mut self.0).insert(at, (day, entry));
    }

    /// Adds an entry, and drops the oldest days that exceed the limits. Days are counted instead of comparing their
    /// dates, so that a clock that jumps ahead cannot empty the archive.
    fn push(&mut self, day: Day, entry: T, rows_of: fn(&T) -> usize) {
        self.insert(day, Arc::new(entry));

        let mut rows = 0;
        let mut kept = 0;
        let days = self.0.chunk_by(|(one, _), (other, _)| one == other);
        for entries in days.rev().take(MAX_DAYS as usize) {
            rows += entries.iter().map(|(_, entry)| rows_of(entry)).sum::<usize>();
            if rows > MAX_ROWS {
                break;
            }
            kept += entries.len();
        }

        let dropped = self.0.len() - kept;
        Arc::make_mut(&mut self.0).drain(..dropped);
    }

    fn redate(&mut self, wrong: WrongDays) {
        let entries = Arc::make_mut(&mut self.0);
        entries.iter_mut().for_each(|(day, _)| *day = wrong.right_date(*day));
        entries.sort_by_key(|(day, _)| *day);
    }
}
