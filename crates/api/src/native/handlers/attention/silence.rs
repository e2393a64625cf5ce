//! Findings about slaves that have stopped reporting: all of the site, all or the main ones of a pool, or single ones.

use std::collections::BTreeSet;

use quartermaster_core::domain::pool::Pool;
use quartermaster_core::domain::slave::Slave;
use quartermaster_core::domain::slave::transient::DEAD_POOL_MS;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::accounting::missing_data;
use quartermaster_core::projection::status::silent_group::{self, SilentGroup};
use quartermaster_core::projection::status::{dead_slaves, silence};
use quartermaster_core::projection::usage::UsageHistory;
use quartermaster_presentation::health::{Advice, Fact, Finding, forget_command, kinds, option};
use quartermaster_types::duration::{self, DAY_MS};
use quartermaster_types::quantity::{counted, human};

use crate::native::schema::{AttentionItem, Topic};

/// How long a silent slave stays listed. After that it has probably been retired.
const LISTED_MS: u64 = 3 * DAY_MS;
/// Maximum number of slaves that a text names, and that a command forgets.
const MAX_NAMED: usize = 3;
const MAX_FORGOTTEN: usize = 100;
/// The longest silence that `IF_RESTING` ends.
const WEEKEND_MS: u64 = 3 * DAY_MS;
const IF_RESTING: &str = "if they rest on weekends, run `settings set --silent-after 3d`, which also delays the alert about any silent slave";

/// Returns a warning if metering has stopped altogether, and the pools in which it has. A site that only rests for a
/// weekend lists no pool, and a dead pool stays listed through that weekend.
pub(super) fn stopped_metering<'a>(
    state: &'a State,
    usage: &UsageHistory,
) -> impl Iterator<Item = Finding<'a>> + use<'a> {
    let step = "check the slaves' network and credentials; if all of them are retired, remove them with `slave forget`";
    let age = move |since: Moment| duration::rough(state.now.seconds() - since.seconds());
    let site = silence::of_site(state).map(|since| {
        Fact::new(kinds::ALL_SLAVES_SILENT, Topic::Slave).worded(move || {
            let may_be_weekend = state.now <= since.plus_ms(WEEKEND_MS);
            let step = if may_be_weekend { format!("{step}; {IF_RESTING}") } else { step.to_owned() };
            (format!("no slave has reported usage for {}", age(since)), Advice::new(&step, "slave list"))
        })
    });

    let pools = silence::of_pools(state);
    let mut groups = silent_group::all(state, usage);
    groups.retain(|group| pools.iter().all(|(pool, _)| pool.uid != group.pool.uid));

    // A slave that another warning covers is not named again, so that ignoring that warning suffices.
    let warned = pools.iter().filter(|(_, since)| since.plus_ms(DEAD_POOL_MS) >= state.now).map(|(pool, _)| pool.uid);
    let warned: BTreeSet<_> = warned.collect();
    let main: BTreeSet<_> = groups.iter().flat_map(|group| &group.slaves).map(|slave| &slave.id).collect();
    let dead = if site.is_some() { Vec::new() } else { dead_slaves::all(state, usage) };
    let dead = dead
        .into_iter()
        .filter(|(slave, pool)| !main.contains(&slave.id) && !pool.is_some_and(|uid| warned.contains(&uid)));
    let dead: Vec<&Slave> = dead.map(|(slave, _)| slave).collect();
    let dead = (!dead.is_empty()).then(|| dead_hosts(dead));

    let pools = pools.into_iter().map(move |(Pool { name, .. }, since)| {
        let is_old = since.plus_ms(DEAD_POOL_MS) < state.now;
        Fact::new(kinds::ALL_SLAVES_SILENT, Topic::Pool).about(name).note_if(is_old).worded(move || {
            let text = format!("no slave of pool {name} has reported usage for {}", age(since));
            (text, Advice::new(step, &format!("slave list {}", option("--pool", name))))
        })
    });
    site.into_iter().chain(pools).chain(groups.into_iter().map(main_slaves)).chain(dead)
}

fn dead_hosts(slaves: Vec<&Slave>) -> Finding<'_> {
    Fact::new(kinds::DEAD_SLAVES, Topic::Slave).worded(move || {
        let text = format!("no report for eight days or more from {}, which holds up the bill", names(&slaves));
        (text, forget_retired(&slaves))
    })
}

fn names(slaves: &[&Slave]) -> String {
    let names = Vec::from_iter(slaves.iter().take(MAX_NAMED).map(|slave| slave.label.as_str())).join(", ");
    if slaves.len() > MAX_NAMED { format!("{names} and {} more", slaves.len() - MAX_NAMED) } else { names }
}

fn forget_retired(slaves: &[&Slave]) -> Advice {
    let command = forget_command(slaves.iter().take(MAX_FORGOTTEN).map(|slave| slave.id.as_str()));
    Advice::new("check these hosts and their agents, and forget those that are retired", &command)
}

fn main_slaves(SilentGroup { pool, slaves, bytes, usual_bytes }: SilentGroup<'_>) -> Finding<'_> {
    Fact::new(kinds::MAIN_SLAVES_SILENT, Topic::Pool).about(&pool.name).worded(move || {
        let names = names(&slaves);
        let (now, usual) = (human(bytes), human(usual_bytes));
        let text = format!("pool {} has fallen from {usual} to {now} a day since {names} stopped reporting", pool.name);
        (text, forget_retired(&slaves))
    })
}

/// Returns a note for each slave that has fallen silent recently, the newest first.
pub(super) fn silent_slaves(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let silent = missing_data::silent_slaves(state).into_iter();
    silent.filter(|slave| slave.last_report.plus_ms(LISTED_MS) > state.now).map(|slave| {
        let note = Fact::new(kinds::SLAVE_SILENT, Topic::Slave).about(&slave.id);
        note.worded(move || (format!("slave {} has stopped reporting", slave.label), check_agents()))
    })
}

/// Returns the one note about several silent slaves, which names the newest of them.
pub(super) fn joint_note<'a>(state: &State, newest: impl Iterator<Item = &'a str>, count: usize) -> AttentionItem {
    let labels: Vec<&str> = newest.filter_map(|id| state.slaves.get(id)).map(|slave| slave.label.as_str()).collect();
    let slaves = counted(count as u64, "slave");
    let text = format!("{slaves} have stopped reporting, most recently {}", labels.join(", "));
    Fact::new(kinds::SLAVE_SILENT, Topic::Slave).into_item(text, check_agents())
}

fn check_agents() -> Advice {
    Advice::new("check the agents; unreported usage is not counted", "slave list --state silent")
}
