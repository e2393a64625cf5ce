//! Compares the agent's count with a model exporter that knows how many bytes each team has really shipped.

use std::time::Instant;

use proptest::prelude::*;

use crate::counter::scrape::Scrape;
use crate::tests::counters::{by_slave, counter};
use crate::tests::fixture::Fixture;

const TEAMS: usize = 3;

/// What happens to one series between two scrapes, apart from its growth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    None,
    Hidden,
    Reset,
    NotANumber,
    /// The response also has an older sample of the series, before or after the current one.
    Repeated {
        is_stale_first: bool,
    },
}

#[derive(Debug, Clone)]
struct Round {
    seconds: i64,
    restarts_exporter: bool,
    restarts_agent: bool,
    hides_start_time: bool,
    series: [(u64, Fault); TEAMS],
}

#[derive(Debug, Default)]
struct Exporter {
    now: i64,
    started: i64,
    values: [u64; TEAMS],
    shipped: [u64; TEAMS],
}

impl Exporter {
    /// Plays a round, and returns the response to the scrape at its end.
    fn play(&mut self, round: &Round) -> String {
        if round.restarts_exporter {
            self.started = self.now + 1;
            self.values = [0; TEAMS];
        }
        self.now += round.seconds;

        let mut lines = Vec::new();
        if !round.hides_start_time {
            lines.push(format!("process_start_time_seconds {}\n", self.started));
        }
        for (team, (bytes, fault)) in round.series.into_iter().enumerate() {
            if fault == Fault::Reset {
                self.values[team] = 0;
            }
            self.values[team] += bytes;
            self.shipped[team] += bytes;

            let value = self.values[team] as f64;
            let samples = match fault {
                // Like most exporters, this one creates a series with its first byte.
                _ if self.values[team] == 0 => vec![],
                Fault::Hidden => vec![],
                Fault::None | Fault::Reset => vec![value],
                Fault::NotANumber => vec![f64::NAN],
                Fault::Repeated { is_stale_first: true } => vec![value / 2.0, value],
                Fault::Repeated { is_stale_first: false } => vec![value, value / 2.0],
            };
            lines.extend(samples.iter().map(|value| format!("b{{t=\"{team}\"}} {value}\n")));
        }
        lines.concat()
    }
}

fn history(faults: Vec<Fault>, hidden_start_times: f64) -> impl Strategy<Value = Vec<Round>> {
    let seconds = prop_oneof![9 => Just(5), 1 => 5..5_000_i64];
    let series = (prop_oneof![Just(0), 1..1_000_000_u64], prop::sample::select(faults));
    let flags = [0.1, 0.2, hidden_start_times].map(prop::bool::weighted);
    let round = (seconds, flags, prop::array::uniform3(series)).prop_map(|(seconds, flags, series)| {
        let [restarts_exporter, restarts_agent, hides_start_time] = flags;
        Round { seconds, restarts_exporter, restarts_agent, hides_start_time, series }
    });
    prop::collection::vec(round, 1..25)
}

/// Returns the counted and the shipped bytes of each team after each round. The exporter has shipped 9 MB for each team
/// before the agent starts, and its first responses may hide them.
fn run(empty_responses: usize, rounds: &[Round]) -> Vec<[(u64, u64); TEAMS]> {
    let (mut fixture, counter) = (Fixture::new(), counter());
    let mut exporter =
        Exporter { now: 1_700_000_000, started: 1_600_000_000, values: [9_000_000; TEAMS], ..Exporter::default() };
    let baseline = Round {
        seconds: 0,
        restarts_exporter: false,
        restarts_agent: false,
        hides_start_time: false,
        series: [(0, Fault::None); TEAMS],
    };
    let empty = Round { series: [(0, Fault::Hidden); TEAMS], ..baseline.clone() };

    let mut totals = Vec::new();
    for round in std::iter::repeat_n(&empty, empty_responses).chain([&baseline]).chain(rounds) {
        if round.restarts_agent {
            fixture.restart();
        }
        let text = exporter.play(round);
        let now_ms = exporter.now * 1_000;
        let scrape = Scrape::parse(&text, &counter.settings, now_ms, Some(now_ms)).expect("valid");
        fixture.now_ms = now_ms.cast_unsigned();
        fixture.meter().count_scrape(&counter, &scrape, Instant::now(), now_ms.cast_unsigned()).expect("counted");

        let counted = by_slave(&mut fixture);
        let counted = |team| counted.get(&format!("{team}@h")).copied().unwrap_or(0);
        totals.push(std::array::from_fn(|team| (counted(team), exporter.shipped[team])));
    }
    totals
}

/// Returns the faults that lose no information, because a later response makes up for them.
fn harmless_faults() -> Vec<Fault> {
    let repeats = [true, false].map(|is_stale_first| Fault::Repeated { is_stale_first });
    [&[Fault::None, Fault::None, Fault::Hidden, Fault::NotANumber], &repeats[..]].concat()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn usage_never_exceeds_what_was_shipped(empty in 0..3_usize, rounds in history([harmless_faults(), vec![Fault::Reset]].concat(), 0.2)) {
        for (counted, shipped) in run(empty, &rounds).concat() {
            prop_assert!(counted <= shipped, "counted {counted} of {shipped} bytes");
        }
    }

    #[test]
    fn usage_is_exact_without_faults(empty in 0..3_usize, rounds in history(vec![Fault::None], 0.0)) {
        for (counted, shipped) in run(empty, &rounds).concat() {
            prop_assert_eq!(counted, shipped);
        }
    }

    #[test]
    fn usage_catches_up_after_hidden_and_repeated_series(empty in 0..3_usize, mut rounds in history(harmless_faults(), 0.2)) {
        rounds.push(Round { series: [(0, Fault::None); TEAMS], ..rounds[0].clone() });
        rounds.iter_mut().for_each(|round| round.restarts_exporter = false);
        for (counted, shipped) in run(empty, &rounds).pop().expect("a round") {
            prop_assert_eq!(counted, shipped);
        }
    }
}
