//! Chooses the advice for a pool or stack that needs more volume.

use quartermaster_core::domain::license::stack::POOLABLE_GROUP;
use quartermaster_core::domain::pool::Pool;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_presentation::health::{Advice, option, with_name};
use quartermaster_types::quantity::exact;

use crate::native::schema::{Remedy, Topic};

/// The reason why more volume is needed.
#[derive(Clone, Copy)]
pub(super) enum Need {
    RunsOut,
    OverToday,
    OverOn(Day),
    GateClosed,
    Warnings,
    /// A violation, with the day on which it ends if warnings have caused it.
    Violation(Option<Day>),
}

/// Advises to raise the quota, to activate a license group, or to install a license. `name` is that of a pool or a stack,
/// depending on the `topic`.
pub(super) fn more_volume(state: &State, topic: Topic, name: &str, need: Need) -> Advice {
    let pool = if topic == Topic::Pool { state.pools.by_name.get(name) } else { None };
    let stack = state.licensing.stacks.get(pool.map_or(name, |pool| &pool.stack));

    // Usage stays in its stack, so no other license changes what a free or trial license has counted.
    let active_group = &state.licensing.active_group;
    let fixed_group = stack.map(|stack| &stack.group).filter(|group| *group != POOLABLE_GROUP);
    if fixed_group.is_some_and(|group| group != active_group) && !matches!(need, Need::Violation(_)) {
        let step = format!("wait; new usage counts against license group {active_group}, but earlier usage stays here");
        return Advice::new(&step, "");
    }

    // A stack gets its volume only from licenses, and so does the fixed pool of a free or trial license.
    let can_raise = pool.is_some_and(|pool| !pool.fixed);
    if !can_raise && let Some(unused) = inactive_volume(state) {
        let step = format!("activate license group {POOLABLE_GROUP}, whose {} a day are not in use", exact(unused));
        return Advice::new(&step, &format!("group activate {POOLABLE_GROUP}"));
    }

    let (remedy, target, get_more, getting_more) = if can_raise {
        (Remedy::RaiseQuota, name, "raise the quota", "raising the quota")
    } else {
        (Remedy::InstallLicense, "", "add a license", "adding a license")
    };

    let step = match (need, pool) {
        (Need::RunsOut, None) => "see which pool uses the most".to_owned(),
        (Need::RunsOut, Some(_)) => format!("check top consumers or {get_more}"),
        (Need::OverToday, _) if fixed_group.is_some() => format!("check the top consumers, or {get_more}"),
        (Need::OverToday, None) => {
            format!("see which pool used the most; {getting_more} before midnight avoids the warning")
        }
        (Need::OverToday, Some(_)) => {
            format!("check the top consumers; {getting_more} before midnight avoids the warning")
        }
        (Need::OverOn(_), None) => format!("see which pool used the most, or {get_more}"),
        (Need::OverOn(_), Some(_)) => format!("check that day's top consumers, or {get_more}"),
        (Need::GateClosed, _) => {
            let get_more = if can_raise { "raise its quota" } else { get_more };
            let step = format!("the pool's logs are being diverted; {get_more}, or open its gate for a while");
            return Advice::new(&step, &with_name("pool open", name, "--until 2h")).offer(Remedy::OpenGate, name);
        }
        (Need::Warnings, _) if can_raise => {
            let step = "check those days' top consumers, or simulate a larger quota";
            return Advice::new(step, &with_name("pool edit", name, "--quota SIZE --replay 30d")).offer(remedy, target);
        }
        (Need::Warnings, _) => format!("check those days' top consumers, or {get_more}"),
        (Need::Violation(Some(end)), _) => {
            format!("keep the pool within its quota; without further warnings, the violation ends when {end} begins")
        }
        (Need::Violation(None), _) => "add a license, or wait until midnight; these slaves are only affected while \
            the stack is over its quota"
            .to_owned(),
    };
    let day = if let Need::OverOn(day) = need { Some(day) } else { None };
    Advice::new(&step, &top_consumers(pool, day)).offer(remedy, target)
}

/// Returns the command that shows what has used the volume of a pool or, without one, of all pools.
pub(super) fn top_consumers(pool: Option<&Pool>, day: Option<Day>) -> String {
    let pool = pool.map_or_default(|pool| format!(" {}", option("--pool", &pool.name)));
    let day = day.map_or_default(|day| format!(" --day {day}"));
    format!("usage history --top{pool}{day}")
}

/// Returns the volume of the poolable group if it exceeds that of the active one. That is the case after a site has
/// fallen back to a free license, and has then added a new one.
fn inactive_volume(state: &State) -> Option<u64> {
    let quota_of = |group: &str| {
        let stacks = state.licensing.stacks.values().filter(|stack| stack.group == group);
        stacks.map(|stack| stack.quota_bytes).fold(0, u64::saturating_add)
    };
    Some(quota_of(POOLABLE_GROUP)).filter(|unused| *unused > quota_of(&state.licensing.active_group))
}
