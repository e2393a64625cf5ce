//! `POST /headroom`: tells a reporter how much of its pools' quotas is left.
//!
//! An agent that enforces budgets sends the ids of its slaves. The response gives the pool of each slave and of slave
//! patterns such as `web-*`, and each pool's usage, quota and gate. It also has the times that an agent needs to report
//! a backlog to `POST /usage/late`.

use std::sync::Arc;

use quartermaster_core::domain::event::DayUse;
use quartermaster_core::domain::name::check_name;
use quartermaster_core::domain::slave::spelling::known_as;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::{MAX_LATE_DAYS, Moment};
use quartermaster_core::projection::pool::headroom::Headroom;

use crate::native::handlers::{Call, Result, bad_body, gate};
use crate::native::schema;
use crate::native::schema::{MAX_HEADROOM_SLAVES, PoolHeadroom, QuotaState};
use crate::response::Response;

/// Maximum total number of slaves, pools and patterns for which the response is built on the connection's thread. Up to
/// this size, moving the work to another thread would be a large part of its cost.
const MAX_QUICK_ITEMS: usize = 200;

pub(in crate::native) async fn get(call: &mut Call) -> Result {
    let (query, _) = call.json_or_none::<schema::HeadroomQuery>().await?;
    let slaves = query.unwrap_or_default().slaves;
    if slaves.len() > MAX_HEADROOM_SLAVES {
        return Err(bad_body(format!("a request can name at most {MAX_HEADROOM_SLAVES} slaves")));
    }
    for slave in &slaves {
        check_name(Word::SLAVE, slave)?;
    }

    let state = Arc::clone(&call.view().state);
    let user = call.caller().actor.user.clone();
    let now = call.cx.replica.now().unwrap_or_default().max(state.now);

    // The empty prefix selects all patterns.
    let patterns = state.pools.patterns.within("").take(MAX_QUICK_ITEMS).count();
    if slaves.len() + state.pools.by_name.len() + patterns > MAX_QUICK_ITEMS {
        return Ok(call.cx.offload.run(async move { respond(&state, &user, slaves, now) }).await);
    }
    Ok(respond(&state, &user, slaves, now))
}

fn respond(state: &State, user: &str, slaves: Vec<String>, now: Moment) -> Response {
    let headroom = Headroom::of(state, user, slaves);
    let pools = headroom.pools(state).into_iter().map(|(name, DayUse { used_bytes, quota_bytes })| {
        let gate = Some(gate::view(state, &state.pools.by_name[name]));
        (
            name.to_string(),
            PoolHeadroom { used_bytes, quota_bytes, state: QuotaState::of(used_bytes, quota_bytes), gate },
        )
    });
    let is_unknown = |slave: &&String| !state.slaves.contains_key(&known_as(state, slave));
    let unknown_slaves = headroom.slaves.keys().filter(is_unknown).cloned().collect();
    let slaves = headroom.slaves.into_iter().map(|(slave, pool)| (slave, pool.map(|pool| pool.name.to_string())));

    Response::ok(&schema::Headroom {
        now: now.into(),
        day: state.calendar.today.into(),
        day_ends: state.calendar.ends.into(),
        pools: pools.collect(),
        slaves: slaves.collect(),
        patterns: headroom.patterns.into_iter().map(|(pattern, pool)| (pattern, pool.name.to_string())).collect(),
        denied: headroom.denied,
        late_usage: state.rules.has_late_usage().then(|| schema::LateUsageTerms {
            zone: state.settings.zone.to_string(),
            final_before: state.calendar.starts[MAX_LATE_DAYS].into(),
            // The agent attaches this time to reports that it has not sent yet, to show that they cannot have been
            // counted earlier. It is the time of the last record, because this node's clock could be ahead of later
            // records.
            unsent_at: state.now.into(),
        }),
        unknown_slaves: Some(unknown_slaves),
    })
}
