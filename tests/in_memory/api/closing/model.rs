//! Corrections, acceptances and backlogs in a pool of 150 slaves, compared with a ledger of each slave's day.

use std::collections::BTreeMap;

use quartermaster_testkit::seeds;
use serde_json::json;

use super::*;
use crate::model::history::Dice;

const SLAVES: u64 = 150;
const DAYS: u64 = 10;
/// The number of slaves to which something happens. They are the smallest, and join on different days.
const TROUBLED: u64 = 4;

/// Whether an entry exists, and whether it is accepted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Entry {
    #[default]
    Absent,
    Open,
    Accepted,
}

impl Entry {
    fn replace(&mut self, old: Entry, new: Entry) {
        if *self == old {
            *self = new;
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct SlaveDay {
    reported: u64,
    /// The figure of an estimate.
    estimate: Option<u64>,
    /// The entry for that estimate, if any of it is left.
    review: Entry,
    /// The bytes that are billed to `shop`.
    moved: Option<u64>,
    gap: Entry,
}

impl SlaveDay {
    fn rest(self) -> u64 {
        self.estimate.unwrap_or(0).saturating_sub(self.reported)
    }

    fn billed(self) -> u64 {
        self.reported + self.rest()
    }
}

struct Run {
    estate: Estate,
    dice: Dice,
    /// By slave and day.
    ledger: BTreeMap<(u64, u64), SlaveDay>,
}

fn name(slave: u64) -> String {
    format!("web-{slave}")
}

impl Run {
    async fn new(seed: u64) -> Run {
        let estate = Estate::new();
        estate.pool("web", 500, "web-*").await;
        estate.pool("shop", 100, "shop-*").await;

        let mut ledger = BTreeMap::new();
        for day in 0..DAYS + 4 {
            estate.at(day * DAY);
            let mut reports = Vec::new();
            for slave in (0..SLAVES).filter(|slave| *slave >= TROUBLED || *slave <= day) {
                let reported = if slave < TROUBLED { 10 } else { 20 + slave };
                reports.push(json!({"slave": name(slave), "sequence": day + 1, "rows": [{"bytes": reported}]}));
                ledger.extend((day < DAYS).then_some(((slave, day), SlaveDay { reported, ..SlaveDay::default() })));
            }
            estate.ask(200, "POST usage", json!({"reports": reports})).await;
        }
        Run { estate, dice: Dice(seed), ledger }
    }

    async fn act(&mut self) {
        let (estate, dice) = (&self.estate, &mut self.dice);
        let slave = dice.below(TROUBLED);
        let day = slave + dice.below(4);
        let days = (day, day + dice.below(3));
        let (name, action) = (name(slave), dice.below(8));
        let range = self.ledger.range_mut((slave, days.0)..=(slave, days.1)).map(|(_, one)| one);
        let mut range: Vec<&mut SlaveDay> = range.collect();
        let first = &mut *range[0];

        match action {
            // A figure would settle the gap, which has tests of its own.
            0 if first.gap == Entry::Absent && first.estimate.is_none() => {
                notify(estate, &name, "gap", "a.log", (day, day)).await;
                first.gap = Entry::Open;
            }
            1 if first.gap == Entry::Absent && first.estimate.is_none() => {
                let figure = first.reported + 10 * (1 + dice.below(3));
                assert_eq!(change(estate, &name, (day, day), "set_bytes", json!(figure)).await, 200);
                (first.estimate, first.moved) = (Some(figure), first.moved.and(Some(figure)));
            }
            2 | 3 => {
                let bytes = 1 + dice.below(15);
                deliver(estate, &name, day, bytes).await;
                first.reported += bytes;
                if first.estimate.is_some() {
                    first.review.replace(Entry::Absent, Entry::Open);
                }
            }
            4 => {
                assert_eq!(change(estate, &name, days, "move_to", json!("shop")).await, 200);
                range.into_iter().for_each(|one| one.moved = Some(one.billed()));
            }
            5 | 6 => {
                let is_accepted = action == 5;
                let status =
                    if is_accepted { accept(estate, &name, days).await } else { reopen(estate, &name, days).await };
                assert_eq!(status, 204);

                let (old, new) =
                    if is_accepted { (Entry::Open, Entry::Accepted) } else { (Entry::Accepted, Entry::Open) };
                range
                    .into_iter()
                    .flat_map(|one| [&mut one.gap, &mut one.review])
                    .for_each(|entry| entry.replace(old, new));
            }
            7 => {
                assert_eq!(change(estate, &name, days, "drop_estimate", json!(true)).await, 200);
                for one in range.into_iter().filter(|one| one.rest() > 0) {
                    (one.estimate, one.review, one.moved) = (None, Entry::Absent, one.moved.and(Some(one.reported)));
                }
            }
            _ => {}
        }
    }

    /// Returns the slaves and days of a list's rows of a kind.
    fn days_in(statement: &Value, list: &str, kind: Option<&str>) -> Vec<(u64, u64)> {
        let rows =
            statement[list].as_array().into_iter().flatten().filter(|row| kind.is_none_or(|kind| row["kind"] == kind));
        let mut found = Vec::new();
        for row in rows {
            let slave = (0..TROUBLED).find(|slave| row["slave"] == name(*slave)).expect("a troubled slave");
            let [from, to] = ["from", "to"].map(|end| (0..DAYS).find(|day| row[end] == date(*day)).expect("a day"));
            found.extend((from..=to).map(|day| (slave, day)));
        }
        found.sort_unstable();
        found
    }

    /// Compares the statement with the ledger. Returns which of its four lists have rows.
    async fn compare(&self) -> [bool; 4] {
        let found = statement(&self.estate).await;
        let total: u64 = self.ledger.values().map(|one| one.billed()).sum();
        let moved: u64 = self.ledger.values().filter_map(|one| one.moved).sum();
        let pools = listed(&found, "pools", &["name", "used_bytes"]);
        assert!(
            pools.contains(&format!("web {}", total - moved)) && pools.contains(&format!("shop {moved}")),
            "{pools:?}"
        );

        let select = |fits: &dyn Fn(&SlaveDay) -> bool| -> Vec<(u64, u64)> {
            self.ledger.iter().filter(|(_, one)| fits(one)).map(|(key, _)| *key).collect()
        };
        let gaps = [Entry::Open, Entry::Accepted].map(|entry| select(&|one| one.gap == entry));
        assert_eq!(
            [Run::days_in(&found, "missing_data", None), Run::days_in(&found, "accepted_losses", Some("gap"))],
            gaps
        );

        // A run of estimates can include days that have nothing left.
        let rests = [Entry::Open, Entry::Accepted].map(|entry| select(&|one| one.review == entry && one.rest() > 0));
        let mut runs =
            [Run::days_in(&found, "open_estimates", None), Run::days_in(&found, "accepted_losses", Some("estimate"))];
        runs.iter_mut().for_each(|days| days.retain(|key| self.ledger[key].rest() > 0));
        assert_eq!(runs, rests);

        assert_eq!(found["volume_coverage"]["final"], gaps[0].is_empty() && rests[0].is_empty());
        [&gaps[0], &gaps[1], &rests[0], &rests[1]].map(|days| !days.is_empty())
    }
}

#[tokio::test]
async fn corrections_and_acceptances_in_a_large_pool_agree_with_the_ledger() {
    let mut seen = [false; 4];
    for seed in seeds(1..4) {
        let mut run = Run::new(seed).await;
        for _ in 0..120 {
            run.act().await;
            seen.iter_mut().zip(run.compare().await).for_each(|(seen, has_rows)| *seen |= has_rows);
        }
        run.estate.cluster.assert_durable();
    }
    assert_eq!(seen, [true; 4], "the histories contain open and accepted gaps and estimates");
}
