//! The jobs and faults of one seed. All times are in seconds.

use fastrand::Rng;
use quartermaster_cli::job_seats::OnLoss;
use quartermaster_simulation::{ADDRESSES, Fault};

/// The type that is bound to the FlexNet server. The others are licensed.
pub(crate) const BOUND: &str = "base";
pub(crate) const LICENSED: [&str; 2] = ["mesh", "solver"];
/// The exit code of a program that the server has refused.
pub(crate) const NO_LICENSE: u8 = 3;
/// A wait that is longer than any plan, so that only a deadlock uses it up.
pub(crate) const LONG_WAIT: u64 = 4 * 3_600;

#[derive(Debug, Clone)]
pub(crate) struct JobPlan {
    pub(crate) submitted: u64,
    pub(crate) types: &'static [&'static str],
    pub(crate) wait: Option<u64>,
    pub(crate) grace: u64,
    pub(crate) on_loss: Option<OnLoss>,
    pub(crate) entrance: Entrance,
    /// The time until the program checks out from the server.
    pub(crate) preparation: u64,
    pub(crate) duration: u64,
    /// True for a script that exits with 0 whatever its program does.
    pub(crate) hides_exit_code: bool,
    pub(crate) ignores_sigterm: bool,
}

/// The addresses that a job is given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Entrance {
    LoadBalancer,
    /// The job has to discover the other nodes.
    OneNode,
    AllNodes,
}

impl Entrance {
    pub(crate) fn addresses(self) -> usize {
        if self == Entrance::AllNodes { ADDRESSES.len() } else { 1 }
    }
}

/// The ways in which all processes of a job stand still.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freeze {
    Suspension,
    /// The monotonic clock stops too.
    Sleep,
    /// Both clocks stop, as in a virtual machine.
    MachinePause,
}

/// A number in an incident is the index of a job.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Incident {
    Outage,
    /// The same fault on every request of one job or of all, to the first address or to all.
    Path {
        job: Option<usize>,
        fault: Fault,
        is_total: bool,
    },
    Freeze(usize, Freeze),
    Kill(usize),
    Cancel(usize),
    OperatorRelease(usize),
    ReplaceToken,
    /// Desktops take every seat of the server that becomes free.
    Rush,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Episode {
    pub(crate) from: u64,
    pub(crate) until: u64,
    pub(crate) incident: Incident,
}

#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) issued: u64,
    pub(crate) spare: u64,
    /// The number of seats of each licensed type.
    pub(crate) licensed: u64,
    pub(crate) fault_percent: u8,
    pub(crate) jobs: Vec<JobPlan>,
    pub(crate) episodes: Vec<Episode>,
}

fn pick<T: Copy>(random: &mut Rng, values: &[T]) -> T {
    values[random.usize(..values.len())]
}

impl Plan {
    pub(crate) fn new(random: &mut Rng) -> Plan {
        // Jobs only compete if they are alike.
        let kinds: &[&[&str]] = match random.u8(..4) {
            0 => &[&[BOUND]],
            1 => &[&["solver"], &["solver", "mesh"], &["mesh"]],
            _ => &[&[BOUND], &["solver"], &[BOUND, "solver"]],
        };
        let count = random.usize(2..=4);
        let spare = random.u64(0..=1);
        Plan {
            issued: spare + random.u64(1..=2),
            spare,
            licensed: pick(random, &[1, 1, 2]),
            fault_percent: pick(random, &[0, 5, 25]),
            jobs: (0..count).map(|index| JobPlan::new(random, index, kinds)).collect(),
            episodes: (0..random.u8(1..=3)).map(|_| Episode::new(random, count)).collect(),
        }
    }
}

impl JobPlan {
    fn new(random: &mut Rng, index: usize, kinds: &[&'static [&'static str]]) -> JobPlan {
        // Only the first job outlasts a whole lease, which keeps a seed quick.
        let longest = if index == 0 { pick(random, &[200, 400, 1_500]) } else { pick(random, &[20, 200]) };
        let preparation = pick(random, &[1, 1, 5, 45]);
        JobPlan {
            submitted: random.u64(..=20 * index as u64),
            types: pick(random, kinds),
            wait: if random.u8(..4) == 0 { pick(random, &[None, Some(300)]) } else { Some(LONG_WAIT) },
            grace: if random.u8(..10) == 0 { 600 } else { 0 },
            on_loss: if random.u8(..5) == 0 { Some(pick(random, &[OnLoss::Stop, OnLoss::Continue])) } else { None },
            entrance: pick(random, &[Entrance::LoadBalancer, Entrance::OneNode, Entrance::AllNodes]),
            preparation,
            duration: preparation + random.u64(longest * 2 / 3..longest),
            hides_exit_code: random.bool(),
            ignores_sigterm: random.bool(),
        }
    }
}

impl Episode {
    fn new(random: &mut Rng, jobs: usize) -> Episode {
        let job = if random.bool() { 0 } else { random.usize(..jobs) };
        let incident = match random.u8(..16) {
            0..2 => Incident::Outage,
            2..5 => Incident::Path {
                job: pick(random, &[None, Some(job)]),
                fault: Fault::random(random),
                is_total: random.bool(),
            },
            5..7 => Incident::Freeze(job, Freeze::Suspension),
            7 => Incident::Freeze(job, Freeze::Sleep),
            8 => Incident::Freeze(job, Freeze::MachinePause),
            9 => Incident::Kill(job),
            10 => Incident::Cancel(job),
            11 => Incident::OperatorRelease(job),
            12 => Incident::ReplaceToken,
            _ => Incident::Rush,
        };

        // The lengths lie around those of a queue entry, a short lease and a default lease.
        let (shortest, longest) = pick(random, &[(5, 70), (70, 300), (600, 1_300)]);
        let from = random.u64(1..200);
        Episode { from, until: from + random.u64(shortest..longest), incident }
    }
}
