//! Refuses a new figure that would overwrite usage which the operator has probably not seen.

use quartermaster_core::domain::accounting::correction::{self, SlaveDay};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_presentation::health::option;
use quartermaster_types::quantity::volume;

use super::selection::pool_text;
use crate::native::handlers::{Result, bad_body};

/// Checks that one figure can be meant for all selected days. `usage` has the entries of one slave in the order of their
/// days, and `empty_days` is the number of days on which it has none.
pub(super) fn check_range(
    state: &State,
    usage: &[(SlaveDay, u64)],
    empty_days: usize,
    (from, to): (Day, Day),
) -> Result<()> {
    if let Some(of_day) = usage.chunk_by(|(one, _), (next, _)| one.day == next.day).find(|of_day| of_day.len() > 1) {
        let (SlaveDay { day, slave, .. }, _) = &of_day[0];
        let pools = of_day.iter().map(|(one, _)| pool_text(state, one.pool)).collect::<Vec<_>>().join(" and ");
        return Err(bad_body(format!("slave {slave} had usage {pools} on {day}; choose a pool with --pool")));
    }

    let Some((SlaveDay { day, slave, .. }, highest)) = usage.iter().max_by_key(|(_, bytes)| *bytes) else {
        return Ok(());
    };
    let equal_days =
        usage.iter().filter(|(_, bytes)| bytes == highest).count() + if *highest == 0 { empty_days } else { 0 };
    if equal_days == (from.0..=to.0).count() {
        return Ok(());
    }
    Err(bad_body(format!(
        "slave {slave} has different figures on these days, so one of them may be right; set each wrong day by itself, \
         such as that with {}: quartermaster usage adjust {} --day {day} --set SIZE --reason TEXT",
        volume(*highest),
        option("--slave", slave),
    )))
}

/// Refuses to set a day again after further reports. They may be new usage, which the earlier figure did not include.
pub(super) fn check_repeat(state: &State, usage: &[(SlaveDay, u64)]) -> Result<()> {
    for (one, reported) in usage {
        let Some(old) = correction::get(state, one) else { continue };
        let since = old.reported_since_set(*reported);
        if since > 0 {
            let SlaveDay { day, slave, .. } = one;
            return Err(bad_body(format!(
                "slave {slave} has reported {} more for {day} since its figure was set, and a new figure would replace \
                 that too; if it should, first run: quartermaster usage adjust {} --day {day} --undo --reason TEXT",
                volume(since),
                option("--slave", slave),
            )));
        }
    }
    Ok(())
}
