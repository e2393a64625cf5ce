//! `--replay 30d`: shows what effect a change to a pool or license would have had on recent days.
//!
//! The node evaluates the recorded usage again as if the change had been made, and changes nothing. Its response lists
//! days with whether a quota was and would be exceeded, and requests for seats that would have failed.

use clap::Args;
use quartermaster_client::types::DryRunReplay;
use quartermaster_client::{Client, Request};
use quartermaster_presentation::fields::pointer;
use quartermaster_types::duration::{self, DAY_MS};
use serde_json::Value;

use crate::print::{Field, Kind};
use crate::report::TIMEOUT;
use crate::{Context, Failure, Response, print};

const DAYS: [Field; 7] = [
    ("DAY", pointer!(ReplayedDay.day), Kind::Plain),
    ("KIND", pointer!(ReplayedDay.kind), Kind::Plain),
    ("NAME", pointer!(ReplayedDay.name), Kind::Plain),
    ("USED", pointer!(ReplayedDay.used_bytes), Kind::Bytes),
    ("QUOTA", pointer!(ReplayedDay.quota_bytes), Kind::ExactBytes),
    ("WAS OVER", pointer!(ReplayedDay.was_over), Kind::Plain),
    ("WOULD BE OVER", pointer!(ReplayedDay.over), Kind::Plain),
];

const SEATS: [Field; 5] = [
    ("TIME", pointer!(ReplayedSeat.time), Kind::ExactTime),
    ("TYPE", pointer!(ReplayedSeat.product), Kind::Plain),
    ("USER", pointer!(ReplayedSeat.user), Kind::Plain),
    ("LACKING", pointer!(ReplayedSeat.lacking), Kind::Plain),
    ("RECORD", pointer!(ReplayedSeat.record), Kind::Plain),
];

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Replay {
    /// Show how the change would have affected a recent period, such as 30d, without applying it
    #[arg(long, value_name = "DAYS", value_parser = days)]
    replay: Option<u64>,
}

impl Replay {
    pub(crate) const fn is_requested(self) -> bool {
        self.replay.is_some()
    }

    /// Makes a change and passes the response to `on_response`. With `--replay`, only shows the replay.
    pub(crate) async fn send(
        self,
        context: &Context,
        client: Client,
        change: Request,
        on_response: impl FnOnce(Value) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let Some(days) = self.replay else { return on_response(client.send(change).await?.json()?) };
        let request = change.query("replay", format!("{days}d")).waiting(TIMEOUT);
        show(context, &Response::to(request, &client.with_dry_run()).await?)
    }

    /// Like [`Replay::send`], but prints `message` instead of the response.
    pub(crate) async fn send_and_say(
        self,
        context: &Context,
        client: Client,
        change: Request,
        message: &str,
    ) -> Result<(), Failure> {
        let say = |_| {
            context.out.say(message);
            Ok(())
        };
        self.send(context, client, change, say).await
    }
}

fn show(context: &Context, response: &Response<DryRunReplay>) -> Result<(), Failure> {
    let days = response.rows(pointer!(DryRunReplay.replay, Replay.days));
    let seats = response.rows(pointer!(DryRunReplay.replay, Replay.seats));
    context.out.either(response.part(pointer!(DryRunReplay.replay)), || {
        if context.out.is_csv() {
            return context.out.table(&[days, seats].concat(), &[&DAYS[..], &SEATS].concat());
        }
        let tables = [(days, &DAYS[..]), (seats, &SEATS)].into_iter();
        tables.filter(|(rows, _)| !rows.is_empty()).map(|(rows, columns)| print::table(rows, columns) + "\n").collect()
    })?;

    let replay = &response.replay;
    replay.notes.iter().for_each(|note| context.out.say(&print::plain(note)));
    context.out.say(&format!("Replayed {} to {}. Nothing was changed.", replay.from, replay.to));
    Ok(())
}

/// Parses a number of days: `30d`, `4 weeks`, or a bare number.
fn days(text: &str) -> Result<u64, String> {
    let span = || duration::parse(text).ok().map(duration::millis).filter(|ms| ms.is_multiple_of(DAY_MS));
    let days = text.trim().parse().ok().or_else(|| span().map(|ms| ms / DAY_MS));
    days.ok_or_else(|| "expected a whole number of days, such as 30d".to_owned())
}
