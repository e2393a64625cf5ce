//! Findings about slaves that have stopped reporting: all of the site, all or the main ones of a pool, or single ones.

use quartermaster_core::domain::pool::Pool;
use quartermaster_core::domain::slave::transient::DEAD_POOL_MS;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::accounting::missing_data;
use quartermaster_core::projection::status::silence;
use quartermaster_core::projection::status::silent_group::{self, SilentGroup};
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

    let pools = pools.into_iter().map(move |(Pool { name, .. }, since)| {
        let is_old = since.plus_ms(DEAD_POOL_MS) < state.now;
        Fact::new(kinds::ALL_SLAVES_SILENT, Topic::Pool).about(name).note_if(is_old).worded(move || {
            let text = format!("no slave of pool {name} has reported usage for {}", age(since));
            (text, Advice::new(step, &format!("slave list {}", option("--pool", name))))
        })
    });
    site.into_iter().chain(pools).chain(groups.into_iter().map(main_slaves))
}

fn main_slaves(SilentGroup { pool, slaves, bytes, usual_bytes }: SilentGroup<'_>) -> Finding<'_> {
    Fact::new(kinds::MAIN_SLAVES_SILENT, Topic::Pool).about(&pool.name).worded(move || {
        let mut names = Vec::from_iter(slaves.iter().take(MAX_NAMED).map(|slave| slave.label.as_str())).join(", ");
        if slaves.len() > MAX_NAMED {
            names += &format!(" and {} more", slaves.len() - MAX_NAMED);
        }
        let (now, usual) = (human(bytes), human(usual_bytes));
        let text = format!("pool {} has fallen from {usual} to {now} a day since {names} stopped reporting", pool.name);

        let command = forget_command(slaves.iter().take(MAX_FORGOTTEN).map(|slave| slave.id.as_str()));
        (text, Advice::new("check these hosts and their agents, and forget those that are retired", &command))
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
