//! Requests a period's statement, renewal view and seat history, and compares every figure with the model's.

use jiff::SignedDuration;
use jiff::civil::Date;
use serde_json::Value;

use super::books::Figures;
use super::{GROUPS, Run};

const PERCENTILES: [&str; 4] = ["p50", "p90", "p95", "p99"];

/// Formats some fields of an object, followed by the percentiles in the field `ranked` unless that is empty.
fn line(item: &Value, fields: &str, ranked: &str) -> String {
    let own = fields.split(' ').map(|field| item.get(field).expect(field));
    let percentiles = PERCENTILES.iter().filter(|_| !ranked.is_empty()).map(|name| &item[ranked][name]);
    own.chain(percentiles).map(|value| value.to_string().replace('"', "")).collect::<Vec<_>>().join(" ")
}

fn items(list: &Value) -> &[Value] {
    list.as_array().expect("a list")
}

fn lines(list: &Value, fields: &str, ranked: &str) -> Vec<String> {
    items(list).iter().map(|item| line(item, fields, ranked)).collect()
}

fn expiries(renewals: &Value) -> Vec<String> {
    let mut all = lines(&renewals["licenses"], "label expires", "");
    for license in items(&renewals["licenses"]) {
        // The model has no features.
        let losses = items(&license["losses"]).iter().filter(|loss| loss["kind"] != "feature");
        let label = line(license, "label", "");
        all.extend(losses.map(|loss| format!("{label} {}", line(loss, "kind before after peak days_above", "daily"))));
    }
    all
}

/// Lists the state of each day.
fn states(coverage: &Value) -> String {
    let days = items(&coverage["states"]).iter().flat_map(|range| {
        let [from, to] = ["from", "to"].map(|field| line(range, field, "").parse::<Date>().expect("a date"));
        vec![line(range, "state", ""); (to - from).get_days() as usize + 1]
    });
    days.collect::<Vec<_>>().join(" ")
}

fn pools(statement: &Value) -> Vec<String> {
    let fields = "name used_bytes share_ppm cost_cents peak_day peak_bytes days_over deleted";
    let row = |pool: &Value| {
        format!("{} {}", line(pool, fields, ""), pool.get("reported_bytes").unwrap_or(&pool["used_bytes"]))
    };
    items(&statement["pools"]).iter().map(row).collect()
}

impl Run {
    /// Days are counted from the cluster's first day.
    pub(super) async fn compare(&mut self, from: i64, to: i64) {
        let (pair, cost, within) = (&self.pair, self.dice.below(10_000_000), self.dice.below(40));
        let date = |day: i64| pair.model.days[0].date + SignedDuration::from_hours(24 * day);
        let period = format!("from={}&to={}", date(from), date(to));
        let priced = format!("statement?{period}&cost={}.{:02}", cost / 100, cost % 100);
        let (volume, seats) = (pair.get(&priced).await, pair.get(&format!("{priced}&type=review")).await);
        let renewals = pair.get(&format!("renewals?{period}&within={within}")).await;
        let history = pair.get(&format!("seats/review/history?{period}")).await;

        let used_groups = lines(&seats["seat_types"][0]["groups"], "name", "");
        let paying: Vec<&str> = GROUPS
            .into_iter()
            .filter(|group| used_groups.iter().any(|used| used == group) && self.dice.one_in(2))
            .collect();
        let by_workers =
            paying.iter().fold(format!("{priced}&type=review&by=workers"), |path, group| path + "&group=" + group);
        let workers = &pair.get(&by_workers).await["seat_types"][0];

        let figures = Figures { model: &pair.model, books: &self.books, from, to };
        let ([users, groups], (demand, levels)) = (figures.holders(cost, false, &[]), figures.seat_demand());
        let (holders, holder) = (&seats["seat_types"][0], "name held_ms share_ppm cost_cents");
        let summary = "count peak_used never_used true_denials served waited_ms";
        let stack = "stack quota_bytes peak_bytes idle_days days_over";
        let coverage = [&renewals["volume_coverage"], &renewals["seat_coverage"]];
        assert_eq!(&seats["seat_coverage"], coverage[1]);
        assert!(items(&volume["pools"]).is_empty() || &volume["volume_coverage"] == coverage[0]);
        let sum = |list: &Value, field: &str| items(list).iter().filter_map(|item| item[field].as_u64()).sum::<u64>();
        assert_eq!(volume["used_bytes"], sum(&volume["pools"], "used_bytes"));
        assert_eq!(holders["held_ms"], sum(&holders["groups"], "held_ms"));
        let mut days = lines(&history["items"], "day count peak_used", "");
        let first = self.books.adopted.map(|(_, day, _)| date(day as i64).to_string());
        days.retain(|day| first.as_ref().is_some_and(|first| day >= first) && day.split(' ').nth(1) != Some("0"));
        let [worker_users, worker_groups] = figures.holders(cost, true, &paying);
        let worker = "name worker_ms share_ppm cost_cents";
        let has_open_loss =
            renewals["missing_data"].as_array().into_iter().flatten().any(|it| it["holds_final"] == true);
        let checks = [
            ("states", coverage.map(states).to_vec(), figures.states().map(|days| days.join(" ")).to_vec()),
            ("users by workers", lines(&workers["users"], worker, ""), worker_users),
            ("paying groups", lines(&workers["groups"], worker, ""), worker_groups),
            (
                "coverage",
                coverage.map(|it| line(it, "from days complete final", "")).to_vec(),
                figures.coverage(has_open_loss),
            ),
            ("pools", pools(&volume), figures.pools(cost)),
            ("users", lines(&holders["users"], holder, ""), users),
            ("groups", lines(&holders["groups"], holder, ""), groups),
            ("seat demand", lines(&renewals["seat_types"], summary, "percentiles"), vec![demand]),
            ("levels", lines(&renewals["seat_types"][0]["levels"], "seats ms covered_ppm", ""), levels),
            ("stacks", lines(&renewals["stacks"], stack, "percentiles"), figures.stacks()),
            ("expiries", expiries(&renewals), figures.expiries(within)),
            ("seat history", days, figures.seat_history()),
        ];
        for (view, found, expected) in checks {
            self.pair.check(view, &period, found, expected);
        }
    }
}
