//! Fault plans: sequences of faults that are written by hand or generated from a seed.

use std::ops::RangeInclusive;

use fastrand::Rng;

/// The longest round trip that the default settings are made for.
pub(super) const MAX_ROUND_TRIP_MS: u64 = 300;
/// The slowest sync that they are made for.
pub(super) const MAX_SYNC_MS: u64 = 500;
/// The number of steps in a seeded plan.
const STEPS: RangeInclusive<usize> = 3..=6;
/// The largest errors of a clock: one that a leader follows by itself, one that needs a majority, and one that needs an
/// administrator.
const MAX_CLOCK_ERRORS_MS: [i64; 3] = [50_000, 2 * 86_400_000, 400 * 86_400_000];

/// Nodes by their rank when a step begins: 0 is the leader, and the others follow by id.
pub(super) type Ranks = Vec<usize>;

/// Something that lasts for one step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Fault {
    /// All packets between the two groups are lost.
    Cut(Ranks, Ranks),
    /// Packets from the first group to the second are lost.
    OneWay(Ranks, Ranks),
    /// Connections from the first group to the second are reset; those in the other direction work.
    Firewall(Ranks, Ranks),
    /// The links of these nodes have a round trip of so many milliseconds.
    RoundTrip(Ranks, u64),
    /// The links of these nodes carry 1 Mbit/s.
    Throttle(Ranks),
    /// The syncs of these nodes take so many milliseconds.
    SlowSyncs(Ranks, u64),
    /// The syncs of these nodes do not return.
    HangingSyncs(Ranks),
    /// The disks of these nodes have no room for a snapshot.
    LowSpace(Ranks),
    /// The disks of these nodes have no room at all. The nodes are restarted after the step.
    FullDisk(Ranks),
    /// These nodes are killed, and start again after the step.
    Crash(Ranks),
    /// The machines of these nodes lose power, and start again after the step.
    PowerCut(Ranks),
    /// The wall clock of this node steps by so many milliseconds, and steps back after the step.
    WrongClock(usize, i64),
    /// An operator asks this node to take the lead.
    Transfer(usize),
    /// At the start of the step, the connections of these nodes are closed so many times.
    DropConnections(Ranks, u32),
    /// This node loses its disk, and tries to come back under its old id. That lasts until it is replaced, at the
    /// latest after the last step.
    EmptyDisk(usize),
    /// If a majority is connected, an operator replaces the node that has lost its disk.
    Replace,
}

/// What clients do during a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Load {
    /// They work, and the step ends on time, wherever the cluster is.
    Brief,
    /// They work, and the step lasts until the cluster has coped with it.
    Busy,
    /// They send nothing. Afterwards the cluster must have coped with it.
    Quiet,
    /// Like `Quiet`, and then as many nodes fail as the status tolerates.
    Lasting,
}

/// Faults that replace those of the step before, and last for at least `ms` milliseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Step {
    pub load: Load,
    pub ms: u64,
    pub faults: Vec<Fault>,
}

/// One run. It ends with the healing of all faults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Plan {
    /// Also decides what the clients ask for, and the order in which tasks run.
    pub seed: u64,
    pub nodes: usize,
    /// Whether the logs are purged after each step, so that a node that lags needs a snapshot.
    pub purges: bool,
    /// True if an operator keeps adding and removing another voter, regardless of the faults.
    pub has_visitors: bool,
    pub steps: Vec<Step>,
}

impl Plan {
    pub(super) fn from_seed(seed: u64) -> Plan {
        let mut rng = Rng::with_seed(seed);
        let nodes = if rng.u8(..3) == 0 { 5 } else { 3 };
        let purges = rng.u8(..3) == 0;
        // Distance and cheap disks last, and other faults come on top.
        let lasting: Vec<Fault> = (0..rng.usize(..3)).map(|_| slowness(&mut rng, nodes)).collect();
        let length = rng.usize(STEPS);
        let step = |_| {
            let load = [Load::Brief, Load::Brief, Load::Busy, Load::Busy, Load::Quiet][rng.usize(..5)];
            let count = [0, 1, 1, 1, 1, 2, 2][rng.usize(..7)];
            let faults = lasting.iter().cloned().chain((0..count).map(|_| failure(&mut rng, nodes))).collect();
            Step { load, ms: rng.u64(if load == Load::Quiet { 1_000..4_000 } else { 200..2_500 }), faults }
        };
        let mut steps: Vec<Step> = (0..length).map(step).collect();
        for step in &mut steps {
            if rng.u8(..4) == 0 {
                step.faults.push(Fault::DropConnections(some(&mut rng, nodes, nodes), rng.u32(1..=8)));
            }
        }
        // Only one disk, because the guarantees end when a majority of them is lost.
        let loses_disk = rng.u8(..4) == 0;
        if loses_disk {
            let emptied = rng.usize(..length);
            steps[emptied].faults.push(Fault::EmptyDisk(some(&mut rng, nodes, 1)[0]));
            if let Some(step) = steps.get_mut(rng.usize(emptied..=length)) {
                step.faults.push(Fault::Replace);
            }
        }
        let has_visitors = !loses_disk && rng.u8(..3) == 0;
        if !has_visitors && rng.u8(..3) == 0 {
            steps[rng.usize(..length)].load = Load::Lasting;
        }
        Plan { seed, nodes, purges, has_visitors, steps }
    }
}

/// From one node to `most`, more often with the leader than by chance.
fn some(rng: &mut Rng, nodes: usize, most: usize) -> Ranks {
    let mut ranks: Ranks = (0..nodes).collect();
    let first = usize::from(rng.bool());
    rng.shuffle(&mut ranks[first..]);
    ranks.truncate(rng.usize(1..=most));
    ranks.sort_unstable();
    ranks
}

fn slowness(rng: &mut Rng, nodes: usize) -> Fault {
    let ranks = if rng.bool() { (0..nodes).collect() } else { some(rng, nodes, nodes - 1) };
    // A third of them are at the limit.
    let mut up_to = |most: u64| rng.u64(20..most * 3 / 2).min(most);
    let round_trip = up_to(MAX_ROUND_TRIP_MS);
    let sync = up_to(MAX_SYNC_MS);
    match rng.u8(..5) {
        0 | 1 => Fault::RoundTrip(ranks, round_trip),
        2 | 3 => Fault::SlowSyncs(ranks, sync),
        _ => Fault::Throttle(ranks),
    }
}

/// Returns a failure of links, disks or machines, for a cluster of any size.
pub(super) fn outage(rng: &mut Rng, nodes: usize) -> Fault {
    if nodes == 1 {
        return Fault::PowerCut(vec![0]);
    }
    // A single wrong clock is harmless only among three or more voters.
    let is_outage = |fault: &Fault| !matches!(fault, Fault::WrongClock(..) | Fault::Transfer(_));
    std::iter::repeat_with(|| failure(rng, nodes)).find(is_outage).expect("the faults never end")
}

fn failure(rng: &mut Rng, nodes: usize) -> Fault {
    let group = some(rng, nodes, nodes / 2 + 1);
    let mut rest: Ranks = (0..nodes).filter(|rank| !group.contains(rank)).collect();
    if rest.len() > 1 && rng.u8(..3) == 0 {
        // One node still reaches both sides.
        rest.remove(rng.usize(..rest.len()));
    }
    let (from, to) = if rng.bool() { (group.clone(), rest) } else { (rest, group.clone()) };
    match rng.u8(..20) {
        0..=3 => Fault::Cut(from, to),
        4 | 5 => Fault::OneWay(from, to),
        6 => Fault::Firewall(from, to),
        7 | 8 => Fault::HangingSyncs(group),
        9 | 10 => Fault::Crash(group),
        11..=13 => Fault::PowerCut(group),
        14 => Fault::PowerCut((0..nodes).collect()),
        15 => Fault::FullDisk(group),
        16 => Fault::LowSpace(group),
        17 | 18 => {
            let most = MAX_CLOCK_ERRORS_MS[rng.usize(..MAX_CLOCK_ERRORS_MS.len())];
            Fault::WrongClock(group[0], rng.i64(-most..=most))
        }
        _ => Fault::Transfer(rng.usize(1..nodes)),
    }
}
