//! A cluster and the documented model must produce the same true-up report for the same sequence of days.

#[expect(dead_code, reason = "the histories in memory use the rest")]
#[path = "../../in_memory/model/reference.rs"]
mod reference;
#[path = "../../in_memory/model/true_up.rs"]
mod true_up;

use std::fs;
use std::time::Instant;

use quartermaster_testkit::{require, wait_for};
use reference::{DAY, HOUR, License, Model, SEATS, timestamp, written};
use serde_json::{Value, json};
use true_up::rows;

use crate::cluster::outages::{time, token};
use crate::harness::node::quartermaster;
use crate::harness::{ADMIN, Cluster};

/// Three nodes with one clock that the test moves, and the model.
struct Pair {
    cluster: Cluster,
    model: Model,
    /// The start of the model's first day.
    begin: u64,
    /// A node's real time and the instant at which it was read, from which the clock's offset is computed.
    real: (u64, Instant),
    reports: u64,
}

fn ms(value: &Value) -> u64 {
    time(value).as_millisecond() as u64
}

impl Pair {
    /// At 10:00 on the day after tomorrow, so that the real time of day does not matter.
    fn new() -> Pair {
        let mut cluster = Cluster::start_in_zone(3, "Etc/UTC");
        cluster.token = token(&cluster, 300 * DAY);
        let real = (ms(&cluster.view(0)["time"]), Instant::now());
        let begin = (real.0 / DAY + 2) * DAY;
        let mut pair = Pair { cluster, model: Model::new(begin), begin, real, reports: 0 };
        pair.outage_until(0, 10);
        pair
    }

    fn at(&self, day: u64, hour: u64) -> u64 {
        self.begin + day * DAY + hour * HOUR
    }

    fn set_clock(&mut self, to: u64) {
        let real = self.real.0 + self.real.1.elapsed().as_millis() as u64;
        self.cluster.set_clock_offset(&format!("+{}", (to - real) / 1_000));
        self.model.sleep_until(to);
        self.model.wake();
    }

    /// Moves the clock while the nodes run.
    fn go_to(&mut self, day: u64, hour: u64) {
        self.set_clock(self.at(day, hour));
        self.cluster.view(0);
    }

    /// Lets the nodes run through the last seconds before a day.
    fn run_into(&mut self, day: u64) {
        let midnight = self.at(day, 0);
        self.set_clock(midnight - 3_000);
        wait_for("midnight", || {
            let view = self.cluster.view(0);
            if ms(&view["day_ends"]) > midnight { Ok(()) } else { Err(view.to_string()) }
        });
        self.model.run_until(midnight);
    }

    /// This does not wait for the nodes, so the next request is the first one that they receive.
    fn outage_until(&mut self, day: u64, hour: u64) {
        self.cluster.kill_all();
        self.set_clock(self.at(day, hour));
        self.cluster.start_all();
    }

    /// Adds a license for whole days, which are written as dates.
    fn add(&mut self, stack: &'static str, amount: u64, first: u64, last: u64) {
        let (label, date) =
            (format!("L{}", self.model.licenses.len()), |day| written(self.at(day, 0))[..10].to_owned());
        let mut claims = json!({"label": label, "starts": date(first), "expires": date(last)});
        match stack {
            SEATS => claims["seats"] = json!([{"type": "review", "count": amount}]),
            _ => claims["quota"] = json!(amount),
        }
        self.cluster.install(&self.cluster.signed(&claims));
        let licenses = self.cluster.get(0, "/api/v1/licenses");
        let added = licenses["items"].as_array().expect("a list").iter().find(|license| license["label"] == label);
        self.model.now = ms(&added.expect("it is listed")["installed"]);
        let (starts, expires) = (self.at(first, 0), self.at(last + 1, 0) - 1_000);
        self.model.add(License { stack, amount, starts, expires, ..License::default() });
    }

    fn report(&mut self, day: u64, hour: u64, bytes: u64) {
        self.reports += 1;
        let time = self.at(day, hour);
        let body = json!({"slave": "S1", "sequence": self.reports, "time": written(time), "rows": [{"bytes": bytes}]});
        self.cluster.write("POST", "/api/v1/usage", &body);
        self.model.report("S1", time, bytes);
    }

    /// Sends a write that the rules may refuse.
    fn post_once(&self, path: &str, body: &Value) {
        let response = self.cluster.nodes[1].send("POST", path, &self.cluster.token, body.to_string().as_bytes());
        assert!(response.status < 500, "{response:?}");
    }

    fn take(&mut self) {
        self.post_once("/api/v1/sessions", &json!({}));
        self.model.take(ADMIN, false);
    }
}

#[test]
fn the_true_up_report_matches_the_model_after_a_renewal_an_outage_and_a_backlog() {
    require!(Faketime);

    let (mut pair, stack) = (Pair::new(), true_up::STACKS[0]);
    // Day 1 is the last of the old licenses. The nodes are down from day 2 to day 5, and day 3 has a license of its own.
    for (stack, amount, first, last) in
        [(stack, 100, 0, 1), (SEATS, 2, 0, 1), (stack, 70, 2, 99), (SEATS, 3, 2, 99), (stack, 900, 3, 3)]
    {
        pair.add(stack, amount, first, last);
    }
    pair.cluster.write("PATCH", "/api/v1/seats/review", &json!({"borrow_seats": 1}));
    pair.model.most_borrowed = 1;
    pair.report(0, 9, 40);

    pair.go_to(1, 12);
    pair.report(1, 11, 90);
    (0..3).for_each(|_| pair.take());
    pair.post_once("/api/v1/sessions/1/borrow", &json!({"for_ms": 6 * DAY}));
    pair.model.borrow(0, 6 * DAY);
    pair.run_into(2);

    pair.go_to(2, 17);
    pair.report(2, 16, 60);
    (0..2).for_each(|_| pair.take());
    pair.outage_until(5, 9);
    pair.report(5, 8, 65);
    pair.add(stack, 5_000, 5, 99);
    for (day, bytes) in [(2, 5), (3, 500), (4, 500)] {
        pair.report(day, 22, bytes);
    }
    pair.take();
    pair.go_to(9, 9);

    let [ca, file] = ["operator/ca.pem", "report.tar"].map(|name| pair.cluster.path(name).display().to_string());
    let from = timestamp(pair.begin).strftime("%F").to_string();
    pair.cluster.run(&format!("report make --from {from} --out {file}")).succeeds();
    quartermaster(&format!("report verify {file} --ca {ca}")).run().succeeds().prints("good");
    let files = true_up::files(&fs::read(file).expect("saved"));
    assert_eq!(true_up::differences(&pair.model, &files), [""; 0]);
    let volume = ["40 100 0", "90 100 0", "65 70 0", "500 970 0", "500 70 430", "65 5070 0", "0 5070 0"];
    assert_eq!(rows(&files["stack-days.csv"], "used_bytes quota_bytes over_bytes"), volume);
    let seats = ["2 0 0", "2 2 1", "3 3 1", "3 3 1", "3 2 0"];
    assert_eq!(rows(&files["seat-days.csv"], "seats peak_held true_denials"), seats);
}
