//! `--replay 30d`: what a change of a pool or a license would have meant in the last days.

use clap::Args;
use serde_json::Value;

use super::print::{self, Field, Kind};
use super::report::PATIENCE;
use super::{Context, Failure};
use crate::client::{Client, Request};
use crate::span;

const DAY_MS: u64 = 86_400_000;

const DAYS: [Field; 7] = [
    ("DAY", "/day", Kind::Plain),
    ("KIND", "/kind", Kind::Plain),
    ("NAME", "/name", Kind::Plain),
    ("USED", "/used_bytes", Kind::Bytes),
    ("QUOTA", "/quota_bytes", Kind::Bytes),
    ("WAS OVER", "/was_over", Kind::Plain),
    ("WOULD BE OVER", "/over", Kind::Plain),
];

const SEATS: [Field; 5] = [
    ("TIME", "/time", Kind::Plain),
    ("TYPE", "/type", Kind::Plain),
    ("USER", "/user", Kind::Plain),
    ("LACKING", "/lacking", Kind::Plain),
    ("RECORD", "/record", Kind::Plain),
];

#[derive(Debug, Clone, Copy, Args)]
pub(super) struct Replay {
    /// Change nothing; show which of the last days (such as 30d) would have been over, and which seats refused
    #[arg(long, value_name = "DAYS", value_parser = days)]
    replay: Option<u64>,
}

impl Replay {
    pub(super) const fn is_asked(self) -> bool {
        self.replay.is_some()
    }

    /// Makes a change and gives its answer to `done`, or only shows its replay.
    pub(super) async fn send(
        self,
        context: &Context,
        client: Client,
        change: Request,
        done: impl FnOnce(Value) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let Some(days) = self.replay else { return done(client.send(change).await?.json()?) };
        // A dry run has a path of its own, which a node that knows no replay cannot take for the change.
        let request = change.query("replay", format!("{days}d")).waiting(PATIENCE);
        let answer = client.with_dry_run().send(request).await?.json()?;
        let too_old = || Failure::failed("this node cannot replay; nothing was changed").hint("upgrade it");
        show(context, answer.get("replay").ok_or_else(too_old)?)
    }

    /// The same for a change that has no answer to show.
    pub(super) async fn send_and_say(
        self,
        context: &Context,
        client: Client,
        change: Request,
        done: &str,
    ) -> Result<(), Failure> {
        let say = |_| {
            context.out.say(done);
            Ok(())
        };
        self.send(context, client, change, say).await
    }
}

fn show(context: &Context, replay: &Value) -> Result<(), Failure> {
    let list = |name: &str| replay[name].as_array().map(Vec::as_slice).unwrap_or_default();
    context.out.either(replay, || {
        if context.out.is_csv() {
            return context.out.table(&[list("days"), list("seats")].concat(), &[&DAYS[..], &SEATS].concat());
        }
        let tables = [(list("days"), &DAYS[..]), (list("seats"), &SEATS)].into_iter();
        tables.filter(|(rows, _)| !rows.is_empty()).map(|(rows, columns)| print::table(rows, columns) + "\n").collect()
    })?;
    let text = |value: &Value| print::cell(Some(value), Kind::Plain);
    list("notes").iter().for_each(|note| context.out.say(&text(note)));
    context.out.say(&format!("Replayed {} to {}. Nothing was changed.", text(&replay["from"]), text(&replay["to"])));
    Ok(())
}

/// Whole days: `30d`, `4 weeks`, or a bare number.
fn days(text: &str) -> Result<u64, String> {
    let span = || span::duration(text).ok().map(span::millis).filter(|ms| ms.is_multiple_of(DAY_MS));
    let days = text.trim().parse().ok().or_else(|| span().map(|ms| ms / DAY_MS));
    days.ok_or_else(|| "whole days are needed, such as 30d".to_owned())
}
