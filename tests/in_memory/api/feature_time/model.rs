//! Compares the seat time of random readings with a ledger, which adds up the server's true state minute by minute.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_testkit::seeds;
use serde_json::{Value, json};

use super::{add_group, checkout, failure, reading, send, statement, waiting, without_solver};
use crate::api::estate::Estate;
use crate::model::history::Dice;

const MINUTE: u64 = 60_000;
const DAY_MINUTES: u64 = 24 * 60;
/// The estate begins at 10:00 on 2026-11-22. The ledger counts the minutes since the midnight before that.
const FIRST_MINUTE: u64 = 10 * 60;
const FIRST_DATE: u64 = 22;
const MAX_GAP_MINUTES: u64 = 120;
/// The users as the server prints them, and their groups.
const USERS: [(&str, &str); 5] = [("ann", "cad"), ("Ann", "cad"), ("bob", "cad"), ("JÖRG", "cae"), ("dan", "-")];

/// What is true at the server when it is read.
#[derive(Default)]
struct Server {
    /// The milliseconds of seat time that each user and their group cause in a minute.
    rates: Vec<(String, &'static str, u64)>,
    demand: u64,
    issued: u64,
}

#[derive(Default)]
struct Ledger {
    now: u64,
    /// The minute of the last reading, and what it showed unless it has ended.
    read: Option<u64>,
    server: Option<Server>,
    users: BTreeMap<String, u64>,
    groups: BTreeMap<String, u64>,
    levels: BTreeMap<u64, u64>,
    full_ms: u64,
    unknown_days: BTreeSet<u64>,
    /// True once the date was set back, which merges days.
    has_lost_dates: bool,
}

impl Ledger {
    fn has_lapsed(&self, at: u64) -> bool {
        self.read.is_none_or(|read| at > read + MAX_GAP_MINUTES)
    }

    fn pass_minute(&mut self) {
        if self.has_lapsed(self.now + 1) {
            self.unknown_days.insert(self.now / DAY_MINUTES);
        } else if let Some(server) = &self.server {
            for (user, group, ms) in &server.rates {
                *self.users.entry(user.clone()).or_default() += ms;
                *self.groups.entry((*group).to_owned()).or_default() += ms;
            }
            *self.levels.entry(server.demand).or_default() += MINUTE;
            self.full_ms += if server.demand >= server.issued { MINUTE } else { 0 };
        }
        self.now += 1;
    }

    fn read(&mut self, server: Server) {
        if self.has_lapsed(self.now) {
            self.unknown_days.insert(self.now / DAY_MINUTES);
        }
        self.read = Some(self.now);
        self.server = Some(server);
    }

    fn set_back(&mut self, minutes: u64) {
        let to = self.now - minutes;
        if to / DAY_MINUTES < self.now / DAY_MINUTES {
            self.has_lost_dates = true;
            if self.has_lapsed(self.now) {
                self.server = None;
            }
        }
        self.read = self.read.map(|read| if read > to { read - minutes } else { read });
        self.now = to;
    }

    const fn elapsed_ms(&self) -> u64 {
        (self.now - FIRST_MINUTE) * MINUTE
    }
}

/// Returns a state of the server, and its reading.
fn random_server(dice: &mut Dice) -> (Server, Value) {
    let mut server = Server { issued: dice.pick(&[6, 6, 6, 12]), ..Server::default() };
    let mut lines = Vec::new();
    let mut used = 0;

    // With shared handles, a user has one seat on a host however many programs run there.
    let shares_handles = dice.one_in(3);
    for (host, (user, group)) in USERS.into_iter().enumerate() {
        if dice.one_in(2) {
            continue;
        }

        let programs = 1 + dice.below(3);
        let seats_each = if shares_handles { 1 } else { 1 + dice.below(2) };
        for program in 0..programs {
            let mut line = checkout(user, &format!("desk{host}"), seats_each);
            line["since"] = json!(format!("Mon 9:0{program}"));
            lines.push(line);
        }

        let seats = if shares_handles { 1 } else { programs * seats_each };
        server.rates.push((user.to_lowercase(), group, seats * MINUTE));
        used += seats;
    }

    if !shares_handles && dice.one_in(4) {
        server.rates.push(("-".to_owned(), "-", 2 * MINUTE));
        used += 2;
    }

    server.demand = used;
    for state in ["reserved", "queued"] {
        if dice.one_in(3) {
            let seats = 1 + dice.below(4);
            lines.push(waiting(state, seats));
            server.demand += seats;
        }
    }

    let reading = reading(server.issued, used, &lines);
    (server, reading)
}

async fn play(estate: &Estate, dice: &mut Dice) -> Ledger {
    let mut ledger = Ledger { now: FIRST_MINUTE, ..Ledger::default() };
    // A third of the histories have long gaps, and a third changes of the clock.
    let (has_long_gaps, changes_clock) = (dice.one_in(3), dice.one_in(3));

    for _ in 0..90 {
        match dice.below(16) {
            0 => {
                send(estate, &failure()).await;
                ledger.server = None;
            }
            1 if has_long_gaps => {
                send(estate, &without_solver()).await;
                ledger.server = None;
            }
            2 if changes_clock && ledger.now > DAY_MINUTES => {
                ledger.set_back(dice.pick(&[10, 50, 200]));
                estate.set_back(ledger.elapsed_ms());
            }
            _ => {
                let (server, reading) = random_server(dice);
                send(estate, &reading).await;
                ledger.read(server);
            }
        }

        let is_long = has_long_gaps && dice.one_in(12);
        let minutes = dice.pick(if is_long { &[121, 300] } else { &[0, 1, 30, 45, 60, 60, 60, 120][..] });
        (0..minutes).for_each(|_| ledger.pass_minute());
        estate.at(ledger.elapsed_ms());
    }
    ledger
}

fn times(rows: &Value) -> BTreeMap<String, u64> {
    let time = |row: &Value| (row["name"].as_str().unwrap_or("-").to_owned(), row["held_ms"].as_u64().expect("a time"));
    rows.as_array().expect("a list").iter().map(time).collect()
}

#[tokio::test]
async fn seat_time_agrees_with_the_ledger() {
    let mut states = BTreeSet::new();
    for seed in seeds(0..24) {
        let estate = Estate::new();
        add_group(&estate, "cad", &["ann", "BOB"]).await;
        add_group(&estate, "cae", &["Jörg"]).await;
        estate.ask(200, "PUT seats/sim/binding", json!({"source": "eda", "feature": "solver"})).await;
        let ledger = play(&estate, &mut Dice(seed)).await;

        let all_days = "from=2026-11-15";
        let bill = statement(&estate, all_days).await;
        assert_eq!(times(&bill["seat_types"][0]["users"]), ledger.users, "seed {seed}");
        assert_eq!(times(&bill["seat_types"][0]["groups"]), ledger.groups, "seed {seed}");

        let demand = &estate.get(&format!("renewals?source=eda&feature=solver&{all_days}")).await["feature"];
        let levels = demand["levels"].as_array().unwrap().iter();
        let levels = levels.map(|level| (level["seats"].as_u64().unwrap(), level["ms"].as_u64().unwrap()));
        assert_eq!(BTreeMap::from_iter(levels), ledger.levels, "seed {seed}");
        assert_eq!(demand["usage"]["full_ms"], ledger.full_ms, "seed {seed}");

        // No job runs, so all use is outside the queue.
        let outside = estate.get(&format!("statement?type=sim&{all_days}")).await;
        assert_eq!(outside["seat_types"][0]["held_ms"], ledger.users.values().sum::<u64>(), "seed {seed}");

        for day in (0..ledger.now / DAY_MINUTES).filter(|_| !ledger.has_lost_dates) {
            let is_final = !ledger.unknown_days.contains(&day);
            states.insert(is_final);
            for subject in ["source=eda&feature=solver", "type=sim"] {
                let bill =
                    estate.get(&format!("statement?{subject}&from=2026-11-{0}&to=2026-11-{0}", FIRST_DATE + day)).await;
                assert_eq!(bill["seat_coverage"]["final"], is_final, "seed {seed}, day {day}, {subject}");
            }
        }
        estate.cluster.assert_durable();
    }
    assert!(states.len() == 2 || seeds(0..24) != (0..24), "the histories have both known and unknown days");
}
