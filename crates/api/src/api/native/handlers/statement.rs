//! `GET /statement`: who used how much in a period, and what each of them pays.

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::statement::{self, Holders, Period, SeatDays, split};

use super::period::{self, Gaps, bad};
use super::sheet::{self, Sheet, maybe, percent, text, value};
use super::{Call, Result, missing};
use crate::api::native::schema::{
    Cents, PeriodCoverage, PeriodPreset, Statement, StatementHolder, StatementPool, StatementSeatType, WHOLE_PPM,
    hours_text,
};
use crate::api::response::Response;

const COLUMNS: &[&str] = &[
    "from",
    "to",
    "complete",
    "kind",
    "stack",
    "type",
    "name",
    "used_bytes",
    "seat_hours",
    "share_percent",
    "cost",
    "peak_day",
    "peak_bytes",
    "days_over",
];

pub(in crate::api::native) fn get(call: &Call) -> Result {
    let state = &*call.view().state;
    let period = period::requested(call, PeriodPreset::LastMonth)?;
    let is_csv = sheet::is_requested(call)?;
    let cost = call.head.param("cost").map(str::parse::<Cents>).transpose();
    let cost = cost.map_err(|error| bad("cost", error.to_string()))?.map(|cost| cost.0);
    let (stack, seat_type) = (call.head.param("stack"), call.head.param("type"));
    if stack.is_some() && seat_type.is_some() {
        return Err(bad("type", "cannot be combined with `stack`"));
    }

    let pools = if seat_type.is_none() { pools(state, period, stack, cost)? } else { Vec::new() };
    let measured = SeatDays::new(state, period);
    let mut types = measured.types(state);
    types.retain(|name| stack.is_none() && seat_type.is_none_or(|wanted| name == wanted));
    if let Some(name) = seat_type.filter(|_| types.is_empty()) {
        return Err(missing("seat type", name));
    }
    let seat_cost = cost.filter(|_| seat_type.is_some());
    let seat_types: Vec<_> = types.iter().map(|name| seats(name, measured.holders(name), seat_cost)).collect();

    let mut gaps = Gaps::new(state, period);
    let volume_coverage = (!pools.is_empty() || types.is_empty()).then(|| gaps.of_volume());
    let seat_coverage = (!types.is_empty()).then(|| gaps.of_seats(&measured));
    let mut notes = gaps.notes;
    if seat_types.iter().any(|one| state.seats.bindings.is_external(&one.product)) {
        notes.push(
            "Bound seat types show only the jobs of the queue, and not others who use the same license server."
                .to_owned(),
        );
    }
    let oldest = state.calendar.oldest();
    if !pools.is_empty() && period.to >= oldest {
        notes.push(format!("Late usage reports can still add volume to the days from {}.", oldest.max(period.from)));
    }
    let used_bytes = pools.iter().map(|pool| pool.used_bytes).fold(0, u64::saturating_add);
    if seat_cost.is_some() && seat_types.iter().all(|seats| seats.held_ms == 0) {
        notes.push("The cost was not split, because no seat of this type was held.".to_owned());
    } else if cost.is_some() && seat_type.is_none() && used_bytes == 0 {
        notes.push(
            "The cost was not split, because there is no volume. To split it by seat time, choose a seat type.".into(),
        );
    }
    let (from, to) = (period.from.into(), period.to.into());
    let statement =
        Statement { from, to, volume_coverage, seat_coverage, notes, cost_cents: cost, used_bytes, pools, seat_types };
    Ok(if is_csv { csv(&statement) } else { Response::ok(&statement) })
}

/// Returns the share and the part of the cost for each weight. A cost cannot be split if all weights are 0.
fn shares(weights: &[u64], cost: Option<u64>) -> impl Iterator<Item = (u64, Option<u64>)> + use<> {
    let costs = cost.filter(|_| weights.iter().any(|weight| *weight > 0)).map(|cost| split(cost, weights));
    split(WHOLE_PPM, weights).into_iter().enumerate().map(move |(at, ppm)| (ppm, costs.as_ref().map(|all| all[at])))
}

fn pools(state: &State, period: Period, stack: Option<&str>, cost: Option<u64>) -> Result<Vec<StatementPool>> {
    let mut sums = statement::pools(state, period);
    if let Some(stack) = stack {
        let id = stack.to_ascii_lowercase();
        sums.retain(|sum| !id.is_empty() && *sum.stack == *id);
        if sums.is_empty() && !state.licensing.stacks.contains_key(id.as_str()) {
            return Err(missing("stack", stack));
        }
    }
    let shares = shares(&sums.iter().map(|sum| sum.bytes).collect::<Vec<_>>(), cost);
    let rows = sums.into_iter().zip(shares).map(|(sum, (share_ppm, cost_cents))| StatementPool {
        deleted: sum.name.is_some() && !sum.exists,
        name: sum.name.map(Into::into),
        stack: sum.stack.into(),
        used_bytes: sum.bytes,
        share_ppm,
        cost_cents,
        peak_day: sum.peak_day.map(Into::into),
        peak_bytes: sum.peak_bytes,
        days_over: sum.days_over,
    });
    Ok(rows.collect())
}

fn seats(seat_type: &str, Holders { users, groups }: Holders, cost: Option<u64>) -> StatementSeatType {
    let held_ms = users.iter().map(|(_, ms)| *ms).fold(0, u64::saturating_add);
    let rows = |sums: Vec<(Option<Name>, u64)>| {
        let shares = shares(&sums.iter().map(|(_, ms)| *ms).collect::<Vec<_>>(), cost);
        let rows = sums.into_iter().zip(shares).map(|((name, held_ms), (share_ppm, cost_cents))| StatementHolder {
            name: name.map(Into::into),
            held_ms,
            share_ppm,
            cost_cents,
        });
        rows.collect()
    };
    StatementSeatType { product: seat_type.to_owned(), held_ms, users: rows(users), groups: rows(groups) }
}

/// Totals are omitted, so that the rows of each kind can be summed.
fn csv(statement: &Statement) -> Response {
    let Statement { from, to, .. } = statement;
    let mut sheet = Sheet::new(COLUMNS, vec![value("from", from), value("to", to)]);
    let complete = |coverage: &Option<PeriodCoverage>| maybe("complete", coverage.as_ref().map(|it| it.complete));
    for pool in &statement.pools {
        sheet.row(&[
            complete(&statement.volume_coverage),
            text("kind", "pool"),
            text("stack", &pool.stack),
            text("name", pool.name.as_deref().unwrap_or(Statement::NO_POOL)),
            value("used_bytes", pool.used_bytes),
            value("share_percent", percent(pool.share_ppm)),
            maybe("cost", pool.cost_cents.map(Cents)),
            maybe("peak_day", pool.peak_day),
            value("peak_bytes", pool.peak_bytes),
            value("days_over", pool.days_over),
        ]);
    }
    for seats in &statement.seat_types {
        let groups = seats.groups.iter().map(|group| ("group", group, Statement::NO_GROUP));
        for (kind, holder, unnamed) in
            groups.chain(seats.users.iter().map(|user| ("user", user, Statement::OTHER_USERS)))
        {
            sheet.row(&[
                complete(&statement.seat_coverage),
                text("kind", kind),
                text("type", &seats.product),
                text("name", holder.name.as_deref().unwrap_or(unnamed)),
                value("seat_hours", hours_text(holder.held_ms)),
                value("share_percent", percent(holder.share_ppm)),
                maybe("cost", holder.cost_cents.map(Cents)),
            ]);
        }
    }
    sheet.into_response(&format!("statement-{from}-to-{to}"))
}
