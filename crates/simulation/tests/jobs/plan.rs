//! The jobs and faults of one seed. All times are in seconds.

use fastrand::Rng;
use quartermaster_cli::job_seats::OnLoss;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::binding::Binding;
use quartermaster_simulation::{ADDRESSES, Fault};
use quartermaster_testkit::world;

use crate::policy::{Edit, Rule, USERS};

/// The type that is bound to the FlexNet server. The others are licensed.
pub(crate) const BOUND: &str = "base";
pub(crate) const TYPES: [&str; 3] = [BOUND, "mesh", "solver"];
/// The exit code of a program that the server has refused.
pub(crate) const NO_LICENSE: u8 = 3;
/// A wait that is longer than any plan, so that only a deadlock uses it up.
pub(crate) const LONG_WAIT: u64 = 4 * 3_600;

/// The numbers of seats of all types.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Capacity {
    pub(crate) issued: u64,
    pub(crate) spare: u64,
    pub(crate) mesh: u64,
    pub(crate) solver: u64,
}

impl Capacity {
    pub(crate) fn licensed(self, seat_type: &str) -> u64 {
        if seat_type == "mesh" { self.mesh } else { self.solver }
    }

    /// Returns the commands that create the types.
    pub(crate) fn commands(self) -> [Command; 3] {
        TYPES.map(|name| {
            if name == BOUND {
                let binding = Binding { source: "eda".into(), feature: "sim".into(), spare: self.spare };
                return Command::Seat(SeatCommand::Bind { seat_type: BOUND.into(), binding, reservations: None });
            }
            let license = Box::new(world::seats(name, name, self.licensed(name), 0));
            Command::InstallLicense { license, replaced: None }
        })
    }
}

#[derive(Debug, Clone)]
pub(crate) struct JobPlan {
    pub(crate) user: &'static str,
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
    /// The administrator reverts the edit when the episode ends.
    Edit(Edit),
    Account(&'static str, AccountChange),
    /// The administrator runs `seat cancel` for a user.
    CancelWaiting(&'static str),
}

/// What can happen to the account of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AccountChange {
    /// The user changes their own password.
    NewPassword,
    /// The administrator does.
    PasswordReset,
    /// The administrator enables the user again when the episode ends.
    Disabling,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Episode {
    pub(crate) from: u64,
    pub(crate) until: u64,
    pub(crate) incident: Incident,
}

#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) capacity: Capacity,
    pub(crate) fault_percent: u8,
    pub(crate) jobs: Vec<JobPlan>,
    pub(crate) episodes: Vec<Episode>,
}

pub(crate) fn pick<T: Copy>(random: &mut Rng, values: &[T]) -> T {
    values[random.usize(..values.len())]
}

impl Plan {
    /// Returns a few jobs of one user, which meet many faults.
    pub(crate) fn of_faults(random: &mut Rng) -> Plan {
        // Jobs only compete if they are alike.
        let kinds: &[&[&str]] = match random.u8(..4) {
            0 => &[&[BOUND]],
            1 => &[&["solver"], &["solver", "mesh"], &["mesh"]],
            _ => &[&[BOUND], &["solver"], &[BOUND, "solver"]],
        };
        let count = random.usize(2..=4);
        let spare = random.u64(0..=1);
        let issued = spare + random.u64(1..=2);
        let licensed = pick(random, &[1, 1, 2]);
        Plan {
            capacity: Capacity { issued, spare, mesh: licensed, solver: licensed },
            fault_percent: pick(random, &[0, 5, 25]),
            jobs: (0..count).map(|index| JobPlan::new(random, index, kinds)).collect(),
            episodes: (0..random.u8(1..=3)).map(|_| Episode::new(random, count)).collect(),
        }
    }

    /// Returns a team's regression and single jobs, whose rules and accounts change. `solver` is the rare type.
    pub(crate) fn of_team(random: &mut Rng) -> Plan {
        let kinds: &[&[&str]] = match random.u8(..4) {
            0 => &[&[BOUND]],
            1 => &[&["mesh", "solver"], &["mesh"], &["solver"]],
            2 => &[&[BOUND, "solver"], &[BOUND], &["solver"]],
            _ => &[&[BOUND, "mesh", "solver"], &[BOUND, "mesh"], &["mesh", "solver"], &[BOUND], &["mesh"]],
        };
        let spare = random.u64(0..=1);
        let issued = spare + pick(random, &[2, 3, 20]);
        let capacity = Capacity { issued, spare, mesh: random.u64(2..=3), solver: pick(random, &[1, 1, 2]) };

        let regression = JobPlan { submitted: 0, wait: Some(LONG_WAIT), ..JobPlan::of_team(random, kinds[0]) };
        let mut jobs = vec![regression; random.usize(3..=6)];
        for _ in 0..random.u8(2..=5) {
            let types = pick(random, kinds);
            jobs.push(JobPlan::of_team(random, types));
        }

        let mut episodes = Vec::new();
        if random.bool() {
            let fair = |seat_type| Incident::Edit(Edit::Rule { seat_type, rule: Rule::Fair });
            episodes.extend(TYPES.map(|seat_type| Episode { from: 0, until: LONG_WAIT, incident: fair(seat_type) }));
        }
        // The manual recommends a limit for a rare type. It may be set before the regression, or while that waits.
        if random.u8(..3) == 0 {
            let incident = Incident::Edit(Edit::Rule { seat_type: "solver", rule: Rule::Limit(jobs[0].user, 1) });
            episodes.push(Episode { from: pick(random, &[0, 5]), until: LONG_WAIT, incident });
        }
        episodes.extend((0..random.u8(1..=4)).map(|_| Episode::of_team(random, &jobs)));
        Plan { capacity, fault_percent: pick(random, &[0, 0, 0, 5]), jobs, episodes }
    }
}

impl JobPlan {
    fn new(random: &mut Rng, index: usize, kinds: &[&'static [&'static str]]) -> JobPlan {
        // Only the first job outlasts a whole lease, which keeps a seed quick.
        let longest = if index == 0 { pick(random, &[200, 400, 1_500]) } else { pick(random, &[20, 200]) };
        let preparation = pick(random, &[1, 1, 5, 45]);
        JobPlan {
            user: USERS[0],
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

    fn of_team(random: &mut Rng, types: &'static [&'static str]) -> JobPlan {
        let longest = pick(random, &[2, 10, 60, 90]);
        JobPlan {
            user: pick(random, &USERS),
            submitted: random.u64(..60),
            types,
            wait: if random.u8(..3) == 0 { pick(random, &[None, None, Some(5)]) } else { Some(LONG_WAIT) },
            grace: 0,
            on_loss: None,
            entrance: Entrance::AllNodes,
            preparation: 1,
            duration: 1 + random.u64(longest / 2..=longest),
            hides_exit_code: false,
            ignores_sigterm: false,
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

    fn of_team(random: &mut Rng, jobs: &[JobPlan]) -> Episode {
        let job = &jobs[random.usize(..jobs.len())];
        let incident = match random.u8(..13) {
            0..2 => Incident::Account(job.user, AccountChange::NewPassword),
            2 => Incident::Account(job.user, pick(random, &[AccountChange::PasswordReset, AccountChange::Disabling])),
            3..5 => Episode::new(random, jobs.len()).incident,
            5 => Incident::CancelWaiting(job.user),
            _ => Incident::Edit(Edit::random(random, job.types)),
        };

        let from = random.u64(1..80);
        Episode { from, until: from + random.u64(5..120), incident }
    }
}
