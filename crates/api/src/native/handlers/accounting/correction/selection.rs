//! Finds the days of slaves that a request means, and what was reported on them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use quartermaster_core::domain::accounting::correction::{self, Correction, MAX_CORRECTIONS_PER_COMMAND, SlaveDay};
use quartermaster_core::domain::accounting::{adjustment, late_usage, silence};
use quartermaster_core::domain::name::{SlaveId, check_name};
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::slave::spelling::known_as;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::Day;
use quartermaster_core::domain::usage::day::first_kept;
use quartermaster_core::domain::usage::placement::expected_pool;
use quartermaster_core::projection::usage::slave_figures::{SlaveFigures, Unknown};
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_replica::View;

use super::super::period::day_of;
use super::figure;
use crate::error::ApiError;
use crate::native::handlers::{Result, bad_body, missing};
use crate::native::schema::{Date, NewCorrection, days_text};
use crate::native::views::accounting::{name_of, pool_option};
use crate::native::views::pool::pool_name;

/// Maximum number of patterns in a request. Each is compared with every slave of every day.
const MAX_PATTERNS: usize = 100;

/// The usage that a request selects.
pub(super) struct Selection {
    /// The days of slaves, in order, with their reported bytes.
    pub(super) usage: Vec<(SlaveDay, u64)>,
    /// Sentences about what was left out.
    pub(super) notes: Vec<String>,
}

/// The slaves and the pool that a request names.
struct Filter<'a> {
    state: &'a State,
    named: BTreeSet<SlaveId>,
    prefixes: BTreeSet<&'a str>,
    pool: Option<&'a str>,
}

impl<'a> Filter<'a> {
    fn new(state: &'a State, request: &'a NewCorrection) -> Result<Filter<'a>> {
        let pool = request.pool.as_deref();
        let mut filter = Filter { state, named: BTreeSet::new(), prefixes: BTreeSet::new(), pool };
        for name in &request.slaves {
            let name = name.trim();
            check_name(Word::SLAVE, name)
                .map_err(|_invalid| bad_body(format!("invalid slave {:?}", truncate(name))))?;
            match name.strip_suffix('*') {
                Some(prefix) => filter.prefixes.insert(prefix),
                None => filter.named.insert(known_as(state, name)),
            };
        }

        if filter.prefixes.len() > MAX_PATTERNS {
            return Err(bad_body(format!("a correction can have at most {MAX_PATTERNS} patterns")));
        }
        if let Some(pool) = pool.filter(|name| !state.pools.histories.values().any(|pool| pool.name == *name)) {
            return Err(missing("pool", pool));
        }
        Ok(filter)
    }

    fn has_slave(&self, slave: &SlaveId) -> bool {
        self.named.contains(slave) || self.prefixes.iter().any(|prefix| slave.starts_with(prefix))
    }

    fn has_pool(&self, pool: Option<PoolUid>) -> bool {
        self.pool.is_none_or(|name| pool.and_then(|uid| pool_name(self.state, uid)).is_some_and(|other| other == name))
    }

    /// Returns the named slaves, and the existing ones that match a pattern.
    fn known_slaves(&self) -> Result<BTreeSet<&SlaveId>> {
        let mut slaves: BTreeSet<&SlaveId> = self.named.iter().collect();
        for prefix in &self.prefixes {
            let later = self.state.slaves.range(Bound::Included(prefix), Bound::Unbounded).map(|slave| &slave.id);
            slaves.extend(later.take_while(|id| id.starts_with(prefix)).take(MAX_CORRECTIONS_PER_COMMAND + 1));
        }
        check_count(slaves.len())?;
        Ok(slaves)
    }
}

impl Selection {
    pub(super) fn of(view: &View, request: &NewCorrection) -> Result<Selection> {
        let state = &*view.state;
        let filter = Filter::new(state, request)?;
        let (from, to) = (day_of(request.from), day_of(request.to));
        if to > state.calendar.today {
            return Err(bad_body(format!("the day must not be after today, {}", state.calendar.today)));
        }

        if request.undo || request.drop_estimate {
            // A pool that was billed for a move has as much reason to undo it as the one that had the usage.
            let is_in_pool = |one: &Correction| {
                filter.has_pool(one.usage.pool)
                    || one.moved.as_ref().is_some_and(|moved| filter.has_pool(Some(moved.to)))
            };
            let selected = correction::between(state, from, to)
                .filter(|one| filter.has_slave(&one.usage.slave) && is_in_pool(one))
                .filter(|one| request.undo || one.estimated_bytes() > 0);
            let selected: Vec<&Correction> = selected.collect();
            check_count(selected.len())?;
            return Ok(Selection { usage: with_latest_figures(view, &selected), notes: Vec::new() });
        }

        check_retained(state, from)?;
        let known = filter.known_slaves()?;
        let mut usage = Vec::new();
        let mut empty_days = Vec::new();
        let mut crowded_days = Vec::new();
        for day in (from.0..=to.0).map(Day) {
            let figures = SlaveFigures::new(state, &view.usage, day);
            let of_day = reported_on(day, &figures, &filter, &known)?;
            if request.set_bytes.is_some() && of_day.is_empty() {
                empty_days.push(empty_day(day, &figures, &filter));
            }
            usage.extend(of_day.into_iter().filter(|(one, _)| filter.has_pool(one.pool)));
            check_count(usage.len())?;

            if !filter.prefixes.is_empty() && !figures.has_all_slaves() {
                crowded_days.push(Date::from(day));
            }
        }

        if request.set_bytes.is_some() {
            figure::check_range(state, &usage, empty_days.len(), (from, to))?;
            figure::check_repeat(state, &usage)?;
            for entry in empty_days {
                usage.extend(entry?.map(|entry| (entry, 0)));
            }
            usage.sort();
        }

        let mut notes = unused_names(&filter, &usage)?;
        if !crowded_days.is_empty() {
            let days = days_text(&crowded_days);
            notes
                .push(format!("Patterns may miss slaves that have been removed, because {days} had too many to keep."));
        }
        Ok(Selection { usage, notes })
    }
}

fn check_count(count: usize) -> Result<()> {
    if count <= MAX_CORRECTIONS_PER_COMMAND {
        return Ok(());
    }
    Err(bad_body(format!(
        "a correction can cover at most {MAX_CORRECTIONS_PER_COMMAND} days of slaves; choose fewer slaves or days"
    )))
}

/// Returns the usage of corrections, which are in the order of their days. It includes the reports that have arrived since
/// each correction, if those are known.
fn with_latest_figures(view: &View, corrections: &[&Correction]) -> Vec<(SlaveDay, u64)> {
    let mut usage = Vec::new();
    for of_day in corrections.chunk_by(|one, next| one.usage.day == next.usage.day) {
        let figures = SlaveFigures::new(&view.state, &view.usage, of_day[0].usage.day);
        for one in of_day {
            let mut by_pool = figures.of(&one.usage.slave).into_iter().flatten();
            let latest = by_pool.find(|(pool, _)| *pool == one.usage.pool);
            usage.push((one.usage.clone(), latest.map_or(one.reported, |(_, bytes)| bytes)));
        }
    }
    usage
}

fn check_retained(state: &State, day: Day) -> Result<()> {
    let first_day = adjustment::first_day(state);
    if day < first_day {
        return Err(bad_body(format!("the cluster has no usage before {first_day}")));
    }
    let first_kept = first_kept(state);
    if day < first_kept {
        return Err(use_pool_form(&format!("usage by slave is kept only from {first_kept} on"), day, "--pool POOL"));
    }
    Ok(())
}

/// Returns what the selected slaves have reported on a day, in all pools.
fn reported_on(
    day: Day,
    figures: &SlaveFigures<'_>,
    filter: &Filter<'_>,
    known: &BTreeSet<&SlaveId>,
) -> Result<BTreeMap<SlaveDay, u64>> {
    // A figure that was set for a day without reports must be found again, so that it can be changed or moved.
    let corrected = correction::between(filter.state, day, day).filter(|one| filter.has_slave(&one.usage.slave));
    let mut usage: BTreeMap<SlaveDay, u64> = corrected.map(|one| (one.usage.clone(), 0)).collect();

    let mut slaves: BTreeSet<SlaveId> = usage.keys().map(|one| one.slave.clone()).collect();
    slaves.extend(figures.slaves().filter(|slave| filter.has_slave(slave)).chain(known.iter().copied()).cloned());
    for slave in slaves {
        for (pool, bytes) in figures.of(&slave).map_err(|why| unknown(filter.state, &slave, day, why))? {
            usage.insert(SlaveDay { day, slave: slave.clone(), pool }, bytes);
        }
    }
    Ok(usage)
}

/// Returns the entry that a figure adds to a day without usage, or `None` if the slave is unknown.
fn empty_day(day: Day, figures: &SlaveFigures<'_>, filter: &Filter<'_>) -> Result<Option<SlaveDay>> {
    let state = filter.state;
    let Some(slave) = filter.named.first() else { return Ok(None) };
    // A slave that has been forgotten is still known by its silence, or by a report that was refused.
    let refused = late_usage::all_refused(state, day, day).find(|one| one.slave == *slave).map(|one| one.pool);
    let last_pool = silence::closed_on(state, slave, day).map(|closed| closed.pool).or(refused);
    if last_pool.is_none() && !state.slaves.contains_key(slave) {
        return Ok(None);
    }

    let pool = match filter.pool {
        Some(name) => Some(state.pools.by_name.get(name).ok_or_else(|| missing("pool", name))?.uid),
        None if day == state.calendar.today => expected_pool(state, slave, day),
        None => figures.only_pool(slave).or(last_pool).ok_or_else(|| {
            bad_body(format!("slave {slave} had no usage on {day}, and its pool is not known; name it with --pool"))
        })?,
    };
    Ok(Some(SlaveDay { day, slave: slave.clone(), pool }))
}

/// Returns a note for each name or pattern that selects nothing. Fails for an unknown slave, or if nothing is selected.
fn unused_names(filter: &Filter<'_>, usage: &[(SlaveDay, u64)]) -> Result<Vec<String>> {
    let used: BTreeSet<&SlaveId> = usage.iter().map(|(one, _)| &one.slave).collect();
    let mut names = Vec::new();
    for slave in filter.named.iter().filter(|slave| !used.contains(slave)) {
        if !filter.state.slaves.contains_key(slave) {
            return Err(missing("slave", slave));
        }
        names.push(slave.to_string());
    }
    let unused = filter.prefixes.iter().filter(|prefix| !used.iter().any(|slave| slave.starts_with(**prefix)));
    names.extend(unused.map(|prefix| format!("{prefix}*")));

    let place = filter.pool.map_or_default(|pool| format!(" in pool {pool}"));
    if usage.is_empty() {
        return Err(bad_body(format!("{} had no usage{place} on those days", truncate(&names.join(", ")))));
    }
    Ok(names.into_iter().map(|name| format!("{name} had no usage{place} on those days.")).collect())
}

/// Returns "in pool web" or "outside pools".
pub(super) fn pool_text(state: &State, pool: Option<PoolUid>) -> String {
    let name = pool.and_then(|uid| pool_name(state, uid));
    name.map_or_else(|| "outside pools".to_owned(), |name| format!("in pool {name}"))
}

fn unknown(state: &State, slave: &str, day: Day, why: Unknown) -> ApiError {
    let mut pool_argument = "--pool POOL".to_owned();
    let cause = match why {
        Unknown::Bytes => format!("{day} had too many slaves to keep the usage of slave {slave}"),
        Unknown::Pool => format!("it is not known in which pools slave {slave} was counted on {day}"),
        Unknown::LateUsage(pool) => {
            pool_argument = pool_option(name_of(state, pool).as_deref());
            format!(
                "{day} has late usage {}, and it is not known how much came from slave {slave}",
                pool_text(state, pool)
            )
        }
    };
    use_pool_form(&cause, day, &pool_argument)
}

fn use_pool_form(cause: &str, day: Day, pool_option: &str) -> ApiError {
    bad_body(format!(
        "{cause}; for that day, adjust the pools instead: quartermaster usage adjust --day {day} {pool_option} \
         --subtract SIZE --reason TEXT"
    ))
}
