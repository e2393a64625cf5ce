//! Collects a report's daily volume, seats and accounts from audit records.
//!
//! A day's totals are recorded when the day is closed at midnight, and can be recorded again when it is *settled*,
//! after the last late report. Each row cites the record that has its totals, so that an auditor can check it. The most
//! recent days may have changed since their last record, and are taken from the state at the end.
//!
//! The audit records are replayed in order: `Days::before` sees each event, `Days::after` the state after each record,
//! and `Days::finish` returns the result. The vendor sees cited records in full, so only those that close a day are
//! cited.

use std::collections::BTreeMap;
use std::ops::Range;

use quartermaster_core::domain::account::license;
use quartermaster_core::domain::event::{DayTotals, DayUse, Event};
use quartermaster_core::domain::license::entitlement::Entitlement;
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::seat::event::{EndCause, SeatEvent};
use quartermaster_core::domain::seat::queue;
use quartermaster_core::domain::seat::state::Tally;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Day, Moment, WrongDays};
use quartermaster_core::domain::usage::day;

use super::table::Table;
use super::{Scope, columns};

/// Whether a day's volume can still change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Status {
    /// The day has not ended.
    Open,
    /// The day still accepts late reports.
    Provisional,
    /// The day accepts no more reports.
    Final,
    /// Only the totals at midnight are known, so any late reports are missing.
    #[default]
    AsClosed,
}

impl Status {
    const fn name(self) -> &'static str {
        match self {
            Status::Open => "open",
            Status::Provisional => "provisional",
            Status::Final => "final",
            Status::AsClosed => "as_closed",
        }
    }
}

/// The usage of a seat type on one or more days.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SeatUse {
    pub(super) seats: u64,
    pub(super) peak_held: u64,
    peak_workers: u64,
    granted: u64,
    /// Requests that got a seat after waiting. Those in `granted` got one at once.
    served: u64,
    /// Requests that never got a seat, other than those in `by_rule`.
    true_denials: u64,
    /// Requests that an allow list, a deny list or an operator's limit refused.
    by_rule: u64,
}

impl SeatUse {
    /// Adds a later day, keeping the seat count of the day with the peak.
    pub(super) fn add(&mut self, later: &SeatUse) {
        if later.peak_held > self.peak_held {
            self.seats = later.seats;
        }
        self.peak_held = self.peak_held.max(later.peak_held);
        self.peak_workers = self.peak_workers.max(later.peak_workers);
        self.granted += later.granted;
        self.served += later.served;
        self.true_denials += later.true_denials;
        self.by_rule += later.by_rule;
    }

    pub(super) fn cells(self) -> Vec<String> {
        let SeatUse { seats, peak_held, peak_workers, granted, served, true_denials, by_rule } = self;
        [seats, peak_held, peak_workers, granted, served, true_denials, by_rule].map(|count| count.to_string()).into()
    }
}

/// The figures of one day.
#[derive(Debug, Default)]
pub(super) struct DayFacts {
    pub(super) totals: DayTotals,
    /// The record that contains exactly these totals.
    record: Option<u64>,
    pub(super) status: Status,
    bytes_when_closed: u64,
    /// The quotas of the active group's stacks, including unused ones.
    quotas: BTreeMap<Name, u64>,
    pub(super) seats: BTreeMap<Name, SeatUse>,
    pub(super) account_seats: Option<license::AccountSeats>,
    pub(super) peak_accounts: u64,
}

impl DayFacts {
    /// Sets the quotas and seats to what the licenses granted for the whole day, including those that expired during
    /// it.
    fn set_entitlement(&mut self, licenses: &Entitlement<'_>) {
        let quotas = licenses.quotas();
        for (stack, quota) in &mut self.quotas {
            *quota = quotas.get(stack).copied().unwrap_or(0);
        }
        for (seat_type, count) in licenses.seats() {
            self.seats.entry(seat_type).or_default().seats = count;
        }
        self.account_seats = licenses.accounts();
    }

    pub(super) fn stacks(&self) -> BTreeMap<&Name, DayUse> {
        let idle = self.quotas.iter().map(|(stack, quota)| (stack, DayUse { used_bytes: 0, quota_bytes: *quota }));
        let mut stacks: BTreeMap<&Name, DayUse> = idle.collect();
        stacks.extend(self.totals.stacks.iter().map(|(stack, used)| (stack, *used)));
        stacks
    }
}

/// Collects all days from the start of a report. Days after its end are kept too, because their date may be corrected.
pub(super) struct Days {
    from: Day,
    /// The totals of the recent days in the latest state, with all late reports so far.
    retained: Map<Day, DayTotals>,
    period: Period,
    /// The seats held at the start of the current day, if it began before rules version 7. Since then the state tracks
    /// this itself.
    held_at_day_start: Map<Name, Tally>,
    /// The last record that closed a day.
    closed_by: u64,
    /// The time of a restore during the current day, or 0 if there was none.
    restored_at: Moment,
    peak_accounts: u64,
}

/// The days of a report.
#[derive(Default)]
pub(super) struct Period {
    pub(super) days: BTreeMap<Day, DayFacts>,
    /// The days between a backup and its restore.
    pub(super) lost: Vec<Range<Day>>,
    /// The name and stack of every pool that has ever existed.
    pools: BTreeMap<PoolUid, [String; 2]>,
}

/// Returns the totals of a day that an event records.
pub(super) fn totals_in(event: &Event) -> Option<(Day, &DayTotals)> {
    match event {
        Event::DayClosed(closed) => Some((closed.day, &closed.totals)),
        Event::DaySettled { day, totals } => Some((*day, totals)),
        _other => None,
    }
}

impl Days {
    pub(super) fn new(from: Day, state: &State) -> Days {
        let retained = state.usage.days.update(state.calendar.today, day::totals(state));
        Days {
            from,
            retained,
            period: Period::default(),
            held_at_day_start: Map::new(),
            closed_by: 0,
            restored_at: Moment(0),
            peak_accounts: 0,
        }
    }

    /// Processes an event, given the state before it.
    pub(super) fn before(&mut self, state: &State, seq: u64, event: &Event) {
        // This is the status of the totals in the event, if it has any. They are stored after the `match`.
        let mut status = Status::Final;
        match event {
            Event::PoolCreated { uid, name, stack, .. } => {
                self.period.pools.insert(*uid, [name.to_string(), stack.to_string()]);
            }
            Event::DayClosed(closed) => {
                self.close(state, closed.totals.bytes);
                self.closed_by = seq;

                // If the day had ended before the restore, the days since the backup are lost.
                if std::mem::take(&mut self.restored_at) >= state.calendar.ends {
                    self.period.lost.push(closed.day..closed.calendar.today);
                }
                // The day still accepts late reports. Settling it, or `finish`, will replace this status.
                if closed.day >= closed.calendar.oldest() {
                    status = Status::AsClosed;
                }
            }
            Event::ClusterRestored(restored) => self.restored_at = restored.now,
            Event::Seat(SeatEvent::Ended { ids, cause: EndCause::LeaseEndedEarlier }) => {
                self.count_unserved(state, ids)
            }
            Event::TimeSet { wrong: Some(wrong), .. } => self.redate(*wrong),
            _other => {}
        }

        if let Some((day, totals)) = totals_in(event).filter(|(day, _)| *day >= self.from) {
            let facts = self.period.days.entry(day).or_default();
            // Days are normally settled by the record that closes a later day, which can be cited. An upgrade settles
            // days too, but citing its record would show the administrator's name to the vendor. The earlier citation
            // then stays, provided that it has the same totals.
            if seq == self.closed_by {
                facts.record = Some(seq);
            } else if facts.totals != *totals {
                facts.record = None;
            }
            facts.totals = totals.clone();
            facts.status = status;
        }
    }

    /// Counts queued requests whose lease ran out before the current day began. As in the state, they are denials of
    /// the last closed day.
    fn count_unserved(&mut self, state: &State, ids: &[u64]) {
        let Some(facts) = self.period.days.values_mut().next_back() else { return };
        for entry in ids.iter().filter_map(|id| state.seats.queue_entries.get(id)) {
            let used = facts.seats.entry(entry.seat_type.clone()).or_default();
            if queue::is_restricted(&state.seats, entry) {
                used.by_rule += 1;
            } else {
                used.true_denials += 1;
            }
        }
    }

    /// Forgets the days after `last`, except the newest, which later events may still add to.
    pub(super) fn forget_after(&mut self, last: Day) {
        let newest = self.period.days.split_off(&Day(last.0 + 1)).pop_last();
        self.period.days.extend(newest);
    }

    /// Processes the state after a record.
    pub(super) fn after(&mut self, state: &State) {
        self.peak_accounts = self.peak_accounts.max(state.accounts.seats_taken);
    }

    /// Records the seats, accounts and quotas of the state's current day, whose volume is `bytes`.
    fn close(&mut self, state: &State, bytes: u64) {
        let today = state.calendar.today;
        let seats = &state.seats;

        // Prepare for the next day even if this one is before the report.
        let held = if state.rules.has_exact_seat_history() { Map::new() } else { seats.tallies.clone() };
        let held_at_day_start = std::mem::replace(&mut self.held_at_day_start, held);
        let peak_accounts = std::mem::take(&mut self.peak_accounts);
        if today < self.from {
            return;
        }

        let counted = seats.days.range((today, Name::default())..).map(|((_, seat_type), _)| seat_type);
        let own = seats.types.keys().chain(counted).filter(|seat_type| !seats.bindings.is_external(seat_type));
        let used = own.map(|seat_type| {
            let day = seats.days.get(&(today, seat_type.clone())).copied().unwrap_or_default();
            let held_at_day_start = held_at_day_start.get(seat_type).copied().unwrap_or_default();
            let used = SeatUse {
                seats: seats.types.get(seat_type).map_or(0, |kind| kind.count),
                peak_held: day.peak_held.max(held_at_day_start.held),
                peak_workers: day.peak_workers.max(held_at_day_start.workers),
                granted: day.granted,
                served: day.served,
                true_denials: day.no_seats + day.no_workers + day.expired + day.unserved,
                by_rule: day.by_rule,
            };
            (seat_type.clone(), used)
        });

        let active = state.licensing.stacks.values().filter(|stack| stack.group == state.licensing.active_group);
        let mut facts = DayFacts {
            bytes_when_closed: bytes,
            quotas: active.map(|stack| (stack.id.clone(), stack.quota_bytes)).collect(),
            seats: used.collect(),
            account_seats: license::seats(state),
            peak_accounts,
            ..DayFacts::default()
        };
        if state.rules.covers_last_day() {
            facts.set_entitlement(&Entitlement::today(state));
        }
        self.period.days.insert(today, facts);
    }

    /// Moves days with a wrong date to the right one, as the state does.
    fn redate(&mut self, wrong: WrongDays) {
        for (day, moved) in self.period.days.split_off(&wrong.from) {
            let facts = self.period.days.entry(wrong.right_date(day)).or_default();
            facts.totals.add(&moved.totals);
            facts.record = None;
            facts.status = moved.status;
            facts.bytes_when_closed = facts.bytes_when_closed.saturating_add(moved.bytes_when_closed);
            facts.account_seats = facts.account_seats.or(moved.account_seats);
            facts.peak_accounts = facts.peak_accounts.max(moved.peak_accounts);
            for (seat_type, used) in moved.seats {
                facts.seats.entry(seat_type).and_modify(|sum| sum.add(&used)).or_insert(used);
            }
        }
    }

    /// Adds the current day and the newest late reports. `state` is the one after the last record.
    pub(super) fn finish(mut self, state: &State, scope: &Scope) -> Period {
        let today = state.calendar.today;
        self.close(state, self.retained.get(&today).map_or(0, |totals| totals.bytes));
        for (day, totals) in self.retained {
            let facts = self.period.days.entry(day).or_default();
            if facts.totals != totals {
                facts.totals = totals;
                facts.record = None;
            }
            facts.status = match day {
                day if day == today => Status::Open,
                day if day >= state.calendar.oldest() => Status::Provisional,
                _older => Status::Final,
            };
        }

        self.period.days.retain(|day, _| scope.has(*day));
        self.period
    }
}

/// Returns the leading cells of a stack's or pool's row, which a record proves.
pub(super) fn use_cells(record: Option<u64>, day: Day, name: impl ToString, used: DayUse) -> Vec<String> {
    let DayUse { used_bytes, quota_bytes } = used;
    let numbers = [used_bytes, quota_bytes, used_bytes.saturating_sub(quota_bytes)].map(|bytes| bytes.to_string());
    [cited(record), day.to_string(), name.to_string()].into_iter().chain(numbers).collect()
}

/// Returns the leading cells of a day's row, which a record proves.
pub(super) fn total_cells(record: Option<u64>, day: Day, totals: &DayTotals) -> Vec<String> {
    let numbers = [totals.reports, totals.bytes, totals.unpooled_bytes].map(|number| number.to_string());
    [cited(record), day.to_string()].into_iter().chain(numbers).collect()
}

fn cited(record: Option<u64>) -> String {
    record.map_or_default(|seq| seq.to_string())
}

impl Period {
    pub(super) fn pool_name(&self, pool: PoolUid) -> &str {
        self.pools.get(&pool).map_or("", |[name, _]| name)
    }

    pub(super) fn stacks(&self) -> Table {
        let mut table = Table::new(&columns::STACK_DAYS);
        for (day, facts) in &self.days {
            for (stack, used) in facts.stacks() {
                // A record proves nothing about a stack that was not used.
                let record = if facts.totals.stacks.contains_key(stack) { facts.record } else { None };
                table.push([use_cells(record, *day, stack, used), vec![facts.status.name().to_owned()]].concat());
            }
        }
        table
    }

    pub(super) fn pools(&self) -> Table {
        let mut table = Table::new(&columns::POOL_DAYS);
        for (day, facts) in &self.days {
            for (uid, used) in &facts.totals.pools {
                let names = self.pools.get(uid).cloned().unwrap_or_default();
                table.push([use_cells(facts.record, *day, uid, *used), names.into()].concat());
            }
        }
        table
    }

    pub(super) fn seats(&self) -> Table {
        let mut table = Table::new(&columns::SEAT_DAYS);
        for (day, facts) in &self.days {
            for (seat_type, used) in &facts.seats {
                table.push([vec![day.to_string(), seat_type.to_string()], used.cells()].concat());
            }
        }
        table
    }

    pub(super) fn accounts(&self) -> Table {
        let mut table = Table::new(&columns::ACCOUNT_DAYS);
        for (day, facts) in &self.days {
            let Some(seats) = facts.account_seats else { continue };
            let numbers = [seats.hard, seats.total - seats.hard, facts.peak_accounts].map(|number| number.to_string());
            table.push([day.to_string()].into_iter().chain(numbers).collect());
        }
        table
    }

    pub(super) fn totals(&self) -> Table {
        let mut table = Table::new(&columns::DAYS);
        for (day, facts) in &self.days {
            let late = facts.totals.bytes.saturating_sub(facts.bytes_when_closed);
            let rest = vec![late.to_string(), facts.status.name().to_owned()];
            table.push([total_cells(facts.record, *day, &facts.totals), rest].concat());
        }
        table
    }
}
