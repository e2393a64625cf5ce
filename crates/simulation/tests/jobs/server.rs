//! A FlexNet server with one feature, whose status is read by the agent's real parser.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quartermaster_agent::{Schedule, flexnet};
use quartermaster_client::NextReading;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::seat::binding::DEFAULT_INTERVAL_MS;
use quartermaster_core::domain::seat::evidence::{has_started_job, wants_early_reading};
use quartermaster_core::domain::source::survey::{Holder, Holders, Holding, Survey};
use quartermaster_core::domain::source::{Reading, SourceCommand};
use quartermaster_core::domain::state::State;
use quartermaster_types::api;
use quartermaster_types::duration::millis;

/// The pace of an agent with default settings.
pub(crate) const DEFAULT_SCHEDULE: Schedule =
    Schedule { interval: Duration::from_millis(DEFAULT_INTERVAL_MS), is_fixed: false };
/// The number of hosts on which jobs run.
const HOSTS: u64 = 16;

/// A job or a desktop.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Program {
    pub(crate) number: u64,
    pub(crate) is_job: bool,
    pub(crate) seats: u64,
    pub(crate) requeues: u64,
}

impl Program {
    pub(crate) fn host(self) -> String {
        if self.is_job { format!("node{}", self.number % HOSTS) } else { format!("desk{}", self.number) }
    }

    fn line(self, state: &str) -> String {
        let host = self.host();
        format!("  user {host} {host}.example.com 4711 (v1.0) (a/27000 1){state} {} licenses\n", self.seats)
    }
}

#[derive(Default)]
pub(crate) struct Server {
    pub(crate) issued: u64,
    /// The server reserves this many seats for the desktops, and as many for the jobs.
    reserved: u64,
    pub(crate) holders: BTreeMap<u64, Program>,
    pub(crate) queue: VecDeque<Program>,
    /// The seats that desktops and jobs have checked out.
    pub(crate) used: [u64; 2],
}

impl Server {
    pub(crate) fn new(issued: u64, reserved: u64) -> Server {
        Server { issued, reserved, ..Server::default() }
    }

    pub(crate) fn check_out(&mut self, program: Program) -> bool {
        let own = usize::from(program.is_job);
        let fits = self.used[own] + program.seats + self.used[1 - own].max(self.reserved) <= self.issued;
        if fits {
            self.used[own] += program.seats;
            self.holders.insert(program.number, program);
        }
        fits
    }

    pub(crate) fn check_in(&mut self, program: Program) {
        if self.holders.remove(&program.number).is_some() {
            self.used[usize::from(program.is_job)] -= program.seats;
        }
        while self.queue.front().copied().is_some_and(|first| self.check_out(first)) {
            self.queue.pop_front();
        }
    }

    pub(crate) fn lmstat(&self) -> String {
        let Server { issued, reserved, .. } = *self;
        let used: u64 = self.used.iter().map(|used| reserved.max(*used)).sum();
        let mut text =
            format!("Users of sim:  (Total of {issued} licenses issued;  Total of {used} licenses in use)\n");
        text.extend(self.holders.values().map(|program| program.line(", start Mon 3/1 8:05,")));
        text.extend(self.queue.iter().map(|program| program.line(" queued for")));
        for (used, group) in self.used.into_iter().zip(["desktops", "cluster"]).filter(|(used, _)| *used < reserved) {
            text += &format!("  {} RESERVATIONs for HOST_GROUP {group} (a/27000)\n", reserved - used);
        }
        text
    }
}

/// Returns the time from the start of a reading that the cluster has just received to the start of the next.
/// `last_wish` is what the agent remembers between two readings.
pub(crate) fn reading_interval_ms(state: &State, schedule: Schedule, took_ms: u64, last_wish: &mut NextReading) -> u64 {
    let wish = if has_started_job(&state.seats, "eda", state.now) {
        NextReading::AfterStart
    } else if wants_early_reading(state, "eda") {
        NextReading::Early
    } else {
        NextReading::Usual
    };
    let previous = std::mem::replace(last_wish, wish);
    millis(schedule.early_interval(previous, wish, Duration::from_millis(took_ms)).unwrap_or(schedule.interval))
}

/// Returns the command that reports the output of `lmstat` for the source `eda`.
pub(crate) fn survey(output: &str, age_ms: u64, schedule: Schedule) -> Command {
    let mut survey =
        Survey { interval_ms: millis(schedule.interval), age_ms, issued: BTreeMap::new(), holders: Holders::new() };
    let mut reading = Reading { kind: "flexnet".into(), day: None, values: Vec::new(), problem: "".into() };
    for (name, feature) in &flexnet::parse(output).expect("a feature has a count").features {
        reading.values.extend(feature.checked_out().map(|used| (name.into(), used)));
        survey.issued.extend(feature.issued.map(|issued| (name.into(), issued)));
        for holder in &feature.holders {
            let holding = match holder.state {
                api::Holding::Reserved => Holding::Reserved,
                api::Holding::Queued => Holding::Queued,
                _ => Holding::CheckedOut,
            };
            let key = Holder { holding, name: holder.name.as_str().into(), ..Holder::default() };
            *survey.holders.entry((name.into(), key)).or_default() += holder.seats;
        }
    }
    Command::Source(SourceCommand::Survey { source: "eda".into(), reading, verdict: None, survey: Box::new(survey) })
}
