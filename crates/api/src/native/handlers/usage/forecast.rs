//! `GET /forecast`: describes in plain language when quotas, seats and licenses will run out.

use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::license::name::name_and_id;
use quartermaster_core::projection::status::forecast::{Basis, Item, Quota, Trend, forecast};
use quartermaster_types::quantity::{human, used_of};

use crate::native::handlers::seat::idle;
use crate::native::handlers::{Call, Result};
use crate::native::schema;
use crate::native::schema::ForecastKind;
use crate::response::Response;

pub(in crate::native) fn get(call: &Call) -> Result {
    let state = &call.view().state;
    let usage = &call.view().usage;
    let items = forecast(state, usage).into_iter().map(|prediction| item(prediction, state.now)).collect();
    Ok(Response::ok(&schema::Forecast { day_ends_at: state.calendar.ends.into(), items }))
}

pub(in crate::native) fn item(Item { at, name, basis }: Item<'_>, now: Moment) -> schema::ForecastItem {
    let time_left = rough_duration(at.0.saturating_sub(now.0));
    let used_up = |noun: &str, quota: Quota| {
        let usage = used_of(quota.used_bytes, quota.quota_bytes);
        let pace = human(quota.bytes_per_hour);
        format!(
            "{noun} {name} has used {usage} today, and at {pace} per hour the remaining quota will last {time_left}."
        )
    };

    let (kind, text) = match basis {
        Basis::Stack(quota) => (ForecastKind::Stack, used_up("Stack", quota)),
        Basis::Pool(quota) => (ForecastKind::Pool, used_up("Pool", quota)),
        Basis::Warnings { count, limit, trend, last_day, .. } => {
            let assumption = match trend {
                Trend::Daily => format!(", at the end of {last_day}, if it keeps exceeding its quota every day"),
                Trend::Weekly { days_over } => {
                    format!(" if it keeps exceeding its quota on {days_over} of every 7 days")
                }
            };
            let text = format!(
                "Pool {name} has {count} of {limit} warnings, and will be in violation in {time_left}{assumption}."
            );
            (ForecastKind::Warnings, text)
        }
        Basis::NoSeats { count, waiting, idle: None } => {
            (ForecastKind::Seats, format!("No seat of {name} is available: {count} licensed, {waiting} waiting."))
        }
        Basis::NoSeats { count, waiting, idle: Some(seats) } => {
            (ForecastKind::Seats, format!("{}.", idle::text(name, count, waiting, seats, "worker")))
        }
        Basis::Seats { count, peak, peak_before } => (
            ForecastKind::Seats,
            format!(
                "The weekly peak of {name} rose from {peak_before} to {peak} of {count} seats. At that rate, seats \
                 will run out in {time_left}."
            ),
        ),
        Basis::License(license) => {
            let ends = if at < license.expires { "gives way to another" } else { "expires" };
            (ForecastKind::License, format!("License {} {ends} in {time_left}.", name_and_id(license)))
        }
    };

    let license = if let Basis::License(license) = basis { Some(hex::encode(license.id)) } else { None };
    schema::ForecastItem { kind, name: name.to_owned(), license, runs_out_at: at.into(), text }
}

/// Formats a duration in the largest unit that it has at least two of.
fn rough_duration(ms: u64) -> String {
    let mut units = [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes")].into_iter();
    let unit = units.find(|(unit, _)| ms / unit >= 2);
    unit.map_or_else(|| "less than 2 minutes".to_owned(), |(unit, name)| format!("{} {name}", ms / unit))
}
