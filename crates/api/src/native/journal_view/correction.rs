//! Converts the correction of slaves' usage to its API form.

use quartermaster_core::domain::accounting::correction::{SlaveDay, UsageCorrected};
use quartermaster_core::domain::accounting::withdrawal::{Meter, Withdrawal};
use quartermaster_core::domain::state::State;

use crate::native::schema;
use crate::native::views::accounting::name_of;

pub(super) fn event(event: UsageCorrected, state: &State) -> schema::Event {
    let UsageCorrected { usage, set, index, move_to, earlier_receivers: _, author, withdrawals } = event;
    schema::Event::UsageCorrected {
        days: days(usage, state),
        set_bytes: set,
        index: index.map(Into::into),
        move_to: name_of(state, move_to),
        reason: author.reason.into(),
        withdrawals: withdrawals.into_iter().map(|one| withdrawal(one, state)).collect(),
    }
}

pub(super) fn dropped(event: UsageCorrected, state: &State) -> schema::Event {
    schema::Event::EstimatesDropped {
        days: days(event.usage, state),
        reason: event.author.reason.into(),
        withdrawals: event.withdrawals.into_iter().map(|one| withdrawal(one, state)).collect(),
    }
}

fn days(usage: Vec<(SlaveDay, u64)>, state: &State) -> Vec<schema::ReportedDay> {
    let day = |(SlaveDay { day, slave, pool }, bytes)| schema::ReportedDay {
        day: day.into(),
        slave: slave.into(),
        pool: name_of(state, pool),
        bytes,
    };
    usage.into_iter().map(day).collect()
}

fn withdrawal(
    Withdrawal { day, meter, usage: _, by, at, is_in_force }: Withdrawal,
    state: &State,
) -> schema::Withdrawal {
    let (pool, stack) = match meter {
        Meter::Pool(pool) => (name_of(state, Some(pool)), None),
        Meter::Stack(stack) => (None, Some(stack.into())),
    };
    schema::Withdrawal { day: day.into(), pool, stack, by: by.into(), at: at.into(), in_force: is_in_force }
}
