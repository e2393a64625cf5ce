//! Sums up the days of a true-up report into one row for each stack and seat type, and writes the notes about
//! incomplete days. The `columns` module defines the cells of each row.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartermaster_core::domain::event::DayUse;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::time::Day;

use super::days::{Period, SeatUse, Status};
use super::table::Table;
use super::{Scope, columns};

/// Groups the daily usage by stack.
pub(super) fn by_stack(period: &Period) -> BTreeMap<&Name, Vec<(Day, DayUse)>> {
    let mut stacks: BTreeMap<&Name, Vec<(Day, DayUse)>> = BTreeMap::new();
    for (day, facts) in &period.days {
        for (stack, used) in facts.stacks() {
            stacks.entry(stack).or_default().push((*day, used));
        }
    }
    stacks
}

pub(super) fn stacks(period: &Period) -> Table {
    let mut table = Table::new(&columns::STACKS);
    for (stack, days) in by_stack(period) {
        // Unlike `max_by_key`, this picks the earliest of several equal days.
        let Some((peak_day, peak)) = days.iter().min_by_key(|(_, used)| Reverse(used.used_bytes)) else { continue };
        let sum =
            |value: fn(DayUse) -> u64| days.iter().map(|(_, used)| u128::from(value(*used))).sum::<u128>().to_string();
        table.push(vec![
            stack.to_string(),
            sum(|used| used.used_bytes),
            peak_day.to_string(),
            peak.used_bytes.to_string(),
            peak.quota_bytes.to_string(),
            sum(|used| u64::from(used.is_over())),
            sum(|used| used.used_bytes.saturating_sub(used.quota_bytes)),
        ]);
    }
    table
}

pub(super) fn seats(period: &Period) -> Table {
    let mut types: BTreeMap<&Name, (Day, SeatUse)> = BTreeMap::new();
    for (day, facts) in &period.days {
        for (seat_type, used) in &facts.seats {
            let Some((peak_day, sum)) = types.get_mut(seat_type) else {
                types.insert(seat_type, (*day, *used));
                continue;
            };
            if used.peak_held > sum.peak_held {
                *peak_day = *day;
            }
            sum.add(used);
        }
    }

    let mut table = Table::new(&columns::SEATS);
    for (seat_type, (peak_day, sum)) in types {
        table.push([vec![seat_type.to_string(), peak_day.to_string()], sum.cells()].concat());
    }
    table
}

/// Returns notes on data that is missing or may still change.
pub(super) fn notes(period: &Period, scope: &Scope) -> Vec<String> {
    let mut notes = Vec::new();
    let days_with = |status| period.days.iter().filter(move |(_, facts)| facts.status == status).map(|(day, _)| day);
    if let Some(day) = days_with(Status::Provisional).chain(days_with(Status::Open)).next() {
        notes.push(format!("Usage from {day} onward is not final, because those days still accept reports."));
    }
    if let Some(day) = days_with(Status::AsClosed).next_back() {
        notes.push(format!(
            "Days marked as_closed (the latest is {day}) do not include reports that arrived after the day ended."
        ));
    }

    let missing = (scope.from.0..=scope.to.0).map(Day).filter(|day| !period.days.contains_key(day));
    let (lost, down): (Vec<Day>, Vec<Day>) = missing.partition(|day| period.lost.iter().any(|days| days.contains(day)));
    if !lost.is_empty() {
        notes.push(format!(
            "Usage for {} of the days in this period was lost in a restore. Those days have no rows.",
            lost.len()
        ));
    }
    if !down.is_empty() {
        notes.push(format!(
            "The cluster was not running on {} of the days in this period. Those days have no rows.",
            down.len()
        ));
    }

    let unpooled: u128 = period.days.values().map(|facts| u128::from(facts.totals.unpooled_bytes)).sum();
    if unpooled > 0 {
        notes.push(format!(
            "{unpooled} bytes came from slaves without a pool and do not count against any stack. See days.csv."
        ));
    }

    match &scope.people {
        Some(people) if people.is_empty() => notes.push("Refusals are counted but not listed.".to_owned()),
        Some(_) => notes.push("All refusals are counted, but only those of the selected users are listed.".to_owned()),
        None => {}
    }
    notes
}
