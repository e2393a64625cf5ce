//! Fault plans: sequences of faults that are written by hand or generated from a seed.

use std::fmt;
use std::time::Duration;

use fastrand::Rng;

use super::network::{Link, Links};
use crate::store::slow_disk::HANGS;

/// The longest round trip that the default settings are made for.
pub(super) const MAX_ROUND_TRIP_MS: u64 = 300;
/// The slowest sync that they are made for.
pub(super) const MAX_SYNC_MS: u64 = 500;
/// The number of steps in a seeded plan.
const STEPS: usize = 3;
/// The speed of a throttled link.
const THROTTLED_BITS_PER_SECOND: u32 = 1_000_000;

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
    /// These nodes crash, and start again after the step.
    Crash(Ranks),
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
    /// Also decides what the clients ask for. The threads' timing differs from run to run.
    pub seed: u64,
    pub nodes: usize,
    /// Whether the logs are purged after each step, so that a node that lags needs a snapshot.
    pub purges: bool,
    pub steps: Vec<Step>,
}

impl Plan {
    pub(super) fn from_seed(seed: u64) -> Plan {
        let mut rng = Rng::with_seed(seed);
        let nodes = if rng.u8(..3) == 0 { 5 } else { 3 };
        let purges = rng.u8(..3) == 0;
        // Distance and cheap disks last, and other faults come on top.
        let lasting: Vec<Fault> = (0..rng.usize(..3)).map(|_| slowness(&mut rng, nodes)).collect();
        let step = |_| {
            let load = [Load::Brief, Load::Brief, Load::Busy, Load::Busy, Load::Quiet][rng.usize(..5)];
            let count = [0, 1, 1, 1, 1, 2, 2][rng.usize(..7)];
            let faults = lasting.iter().cloned().chain((0..count).map(|_| failure(&mut rng, nodes))).collect();
            Step { load, ms: rng.u64(if load == Load::Quiet { 1_000..4_000 } else { 200..2_500 }), faults }
        };
        let mut steps: Vec<Step> = (0..STEPS).map(step).collect();
        for step in &mut steps {
            if rng.u8(..4) == 0 {
                step.faults.push(Fault::DropConnections(some(&mut rng, nodes, nodes), rng.u32(1..=8)));
            }
        }
        // Only one disk, because the guarantees end when a majority of them is lost.
        if rng.u8(..3) == 0 {
            let emptied = rng.usize(..STEPS);
            steps[emptied].faults.push(Fault::EmptyDisk(some(&mut rng, nodes, 1)[0]));
            if let Some(step) = steps.get_mut(rng.usize(emptied..=STEPS)) {
                step.faults.push(Fault::Replace);
            }
        }
        Plan { seed, nodes, purges, steps }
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

fn failure(rng: &mut Rng, nodes: usize) -> Fault {
    let group = some(rng, nodes, nodes / 2 + 1);
    let mut rest: Ranks = (0..nodes).filter(|rank| !group.contains(rank)).collect();
    if rest.len() > 1 && rng.u8(..3) == 0 {
        // One node still reaches both sides.
        rest.remove(rng.usize(..rest.len()));
    }
    let (from, to) = if rng.bool() { (group.clone(), rest) } else { (rest, group.clone()) };
    match rng.u8(..12) {
        0..=3 => Fault::Cut(from, to),
        4 | 5 => Fault::OneWay(from, to),
        6 => Fault::Firewall(from, to),
        7 | 8 => Fault::HangingSyncs(group),
        9 | 10 => Fault::Crash(group),
        _ => Fault::Transfer(rng.usize(1..nodes)),
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let purges = if self.purges { " that purge their logs" } else { "" };
        write!(f, "seed {}, {} nodes{purges}, rank 0 leads", self.seed, self.nodes)?;
        (1..).zip(&self.steps).try_for_each(|(number, Step { load, ms, faults })| {
            write!(f, "\n  step {number}: {load:?} for {ms} ms, {faults:?}")
        })
    }
}

/// The faults of a step, by the nodes' ids.
#[derive(Debug, Default)]
pub(super) struct Conditions {
    pub links: Links,
    pub sync_times: Vec<(u64, Duration)>,
    pub crashed: Vec<u64>,
    pub transfer: Option<u64>,
    /// Whose connections are dropped, and how often.
    pub drops: (Vec<u64>, u32),
    /// The member that has lost its disk, in this step or an earlier one.
    pub emptied: Option<u64>,
    pub replaces: bool,
}

impl Conditions {
    /// `ids` has the nodes by rank.
    pub(super) fn new(faults: &[Fault], ids: &[u64]) -> Conditions {
        let mut conditions = Conditions::default();
        let of = |ranks: &Ranks| ranks.iter().map(|&rank| ids[rank]).collect::<Vec<_>>();
        for fault in faults {
            match fault {
                Fault::Cut(one, other) => conditions.both_ways(&of(one), &of(other), |link| link.drops = true),
                Fault::OneWay(from, to) => conditions.one_way(&of(from), &of(to), |link| link.drops = true),
                Fault::Firewall(from, to) => conditions.one_way(&of(from), &of(to), |link| link.rejects = true),
                Fault::RoundTrip(ranks, ms) => {
                    conditions.both_ways(&of(ranks), ids, |link| link.delay = Duration::from_millis(*ms) / 2);
                }
                Fault::Throttle(ranks) => {
                    conditions
                        .both_ways(&of(ranks), ids, |link| link.bits_per_second = Some(THROTTLED_BITS_PER_SECOND));
                }
                Fault::SlowSyncs(ranks, ms) => conditions.slow_down(&of(ranks), Duration::from_millis(*ms)),
                Fault::HangingSyncs(ranks) => conditions.slow_down(&of(ranks), HANGS),
                Fault::Crash(ranks) => {
                    conditions.both_ways(&of(ranks), ids, |link| link.rejects = true);
                    conditions.crashed.extend(of(ranks));
                }
                Fault::Transfer(rank) => conditions.transfer = Some(ids[*rank]),
                Fault::DropConnections(ranks, times) => conditions.drops = (of(ranks), *times),
                Fault::EmptyDisk(rank) => conditions.emptied = Some(ids[*rank]),
                Fault::Replace => conditions.replaces = true,
            }
        }
        conditions
    }

    /// Adds the member that has lost its disk in an earlier step, if there is one.
    pub(super) fn with_emptied(mut self, earlier: Option<u64>, ids: &[u64]) -> Conditions {
        self.emptied = earlier.or(self.emptied);
        if let Some(emptied) = self.emptied {
            // It reaches everybody. Its own port is closed, and another test may get it.
            self.links.retain(|&(from, to), _| from != emptied && to != emptied);
            self.one_way(ids, &[emptied], |link| link.rejects = true);
        }
        self
    }

    fn one_way(&mut self, senders: &[u64], receivers: &[u64], change: impl Fn(&mut Link)) {
        for &from in senders {
            for &to in receivers.iter().filter(|&&to| to != from) {
                change(self.links.entry((from, to)).or_default());
            }
        }
    }

    fn both_ways(&mut self, one: &[u64], other: &[u64], change: impl Fn(&mut Link)) {
        self.one_way(one, other, &change);
        self.one_way(other, one, &change);
    }

    fn slow_down(&mut self, nodes: &[u64], time: Duration) {
        self.sync_times.extend(nodes.iter().map(|&node| (node, time)));
    }

    pub(super) fn sync_time(&self, node: u64) -> Duration {
        self.sync_times.iter().filter(|(slow, _)| *slow == node).map(|(_, time)| *time).max().unwrap_or_default()
    }

    /// The longest round trip plus the slowest sync that returns.
    pub(super) fn slowest_round(&self) -> Duration {
        let delay = self.links.values().map(|link| link.delay).max();
        let sync = self.sync_times.iter().map(|(_, time)| *time).filter(|time| *time != HANGS).max();
        2 * delay.unwrap_or_default() + sync.unwrap_or_default()
    }

    /// Whether a majority of the nodes run, have working disks and all reach each other.
    pub(super) fn has_connected_majority(&self, ids: &[u64]) -> bool {
        let reaches = |from, to| self.links.get(&(from, to)).is_none_or(|link| !link.drops && !link.rejects);
        (0..1_u32 << ids.len()).any(|set| {
            let group = || ids.iter().enumerate().filter(|(bit, _)| set >> bit & 1 == 1).map(|(_, &id)| id);
            let has_disk = |node| self.sync_time(node) != HANGS && self.emptied != Some(node);
            let is_well = |node| has_disk(node) && group().all(|other| reaches(node, other));
            group().count() > ids.len() / 2 && group().all(is_well)
        })
    }
}

#[test]
fn a_majority_is_connected_if_all_of_it_is_well_and_reaches_each_other() {
    use Fault::{Crash, Cut, EmptyDisk, Firewall, HangingSyncs, OneWay, SlowSyncs};
    let has_one = |ids: &[u64], faults: &[Fault]| Conditions::new(faults, ids).has_connected_majority(ids);
    let three = &[2, 1, 3];
    let five = &[1, 2, 3, 4, 5];
    assert!(has_one(three, &[Cut(vec![0], vec![1, 2]), SlowSyncs(vec![1, 2], MAX_SYNC_MS)]));
    assert!(has_one(five, &[Cut(vec![0], vec![2, 3, 4]), Crash(vec![1])]));
    assert!(!has_one(three, &[Crash(vec![0]), HangingSyncs(vec![1])]));
    assert!(!has_one(three, &[Crash(vec![0]), EmptyDisk(1)]));
    assert!(!has_one(three, &[OneWay(vec![0], vec![1, 2]), Firewall(vec![1], vec![2])]));
    assert!(!has_one(five, &[Cut(vec![0, 1], vec![2, 3, 4]), Crash(vec![4])]));
}
