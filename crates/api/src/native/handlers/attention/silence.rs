//! Findings about slaves that have stopped reporting: all of the site, all of one pool, or single ones.

use quartermaster_core::domain::pool::Pool;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::accounting::missing_data;
use quartermaster_core::projection::status::silence;
use quartermaster_presentation::health::{Advice, Fact, Finding, ItemBuilder as _, item, kinds, option};
use quartermaster_types::duration::{self, DAY_MS};
use quartermaster_types::quantity::counted;

use super::Scope;
use crate::native::schema::{AttentionItem, Severity, Topic};

/// How long a silent slave stays listed. After that it has probably been retired.
const LISTED_MS: u64 = 3 * DAY_MS;
/// How long a silent pool warns. After that it is a note.
const WARNED_MS: u64 = 35 * DAY_MS;
/// The longest silence that `IF_RESTING` ends.
const WEEKEND_MS: u64 = 3 * DAY_MS;
const IF_RESTING: &str = "if they rest on weekends, run `settings set --silent-after 3d`, which also delays the alert about any silent slave";

/// Returns a warning if metering has stopped altogether, and the pools in which it has. A site that only rests for a
/// weekend lists no pool, and a dead pool stays listed through that weekend.
pub(super) fn stopped_metering(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let step = "check the slaves' network and credentials; if all of them are retired, remove them with `slave forget`";
    let age = move |since: Moment| duration::rough(state.now.seconds() - since.seconds());
    let site = silence::of_site(state).map(|since| {
        Fact::new(kinds::ALL_SLAVES_SILENT, Topic::Slave).worded(move || {
            let may_be_weekend = state.now <= since.plus_ms(WEEKEND_MS);
            let step = if may_be_weekend { format!("{step}; {IF_RESTING}") } else { step.to_owned() };
            (format!("no slave has reported usage for {}", age(since)), Advice::new(&step, "slave list"))
        })
    });

    let pools = silence::of_pools(state).into_iter().map(move |(Pool { name, .. }, since)| {
        let is_old = since.plus_ms(WARNED_MS) < state.now;
        Fact::new(kinds::ALL_SLAVES_SILENT, Topic::Pool).about(name).note_if(is_old).worded(move || {
            let text = format!("no slave of pool {name} has reported usage for {}", age(since));
            (text, Advice::new(step, &format!("slave list {}", option("--pool", name))))
        })
    });
    site.into_iter().chain(pools)
}

/// Returns a note that names the slaves which have fallen silent recently.
pub(super) fn silent_slaves(state: &State, scope: &Scope<'_>) -> Option<AttentionItem> {
    let mut silent = missing_data::silent_slaves(state);
    silent.retain(|slave| slave.last_report.plus_ms(LISTED_MS) > state.now && scope.includes(&slave.id));

    let (text, name) = match silent[..] {
        [] => return None,
        [only] => (format!("slave {} has stopped reporting", only.label), &*only.id),
        _ => {
            let newest: Vec<&str> = silent.iter().take(scope.per_kind).map(|slave| slave.label.as_str()).collect();
            let slaves = counted(silent.len() as u64, "slave");
            (format!("{slaves} have stopped reporting, most recently {}", newest.join(", ")), "")
        }
    };
    let step = "check the agents; unreported usage is not counted";
    let note = item(Severity::Info, Topic::Slave, kinds::SLAVE_SILENT, text).next(step, "slave list --state silent");
    Some(if name.is_empty() && !scope.is_overview { note.summarizes(silent.len()) } else { note.about(name) })
}
