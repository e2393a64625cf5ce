//! The effect of a list of faults on each node and link.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::machine::Ending;
use super::plan::{Fault, Ranks};
use crate::host::disk::HANGS;
use crate::host::network::{Link, Links};

/// The speed of a throttled link.
const THROTTLED_BITS_PER_SECOND: u32 = 1_000_000;
/// The free space of a nearly full disk. It is enough for the log, but not for a snapshot.
const LOW_SPACE_BYTES: u64 = 1 << 20;

/// The faults of a step, by the nodes' ids.
#[derive(Debug, Clone, Default)]
pub(super) struct Conditions {
    pub links: Links,
    pub down: BTreeMap<u64, Ending>,
    pub free_bytes: BTreeMap<u64, u64>,
    /// The node whose clock is wrong, and its error in milliseconds. Several wrong clocks could set cluster time.
    pub wrong_clock: Option<(u64, i64)>,
    pub transfer: Option<u64>,
    /// The nodes whose connections are dropped, and how often.
    pub drops: (Vec<u64>, u32),
    /// The member that loses its disk in this step.
    pub wiped: Option<u64>,
    pub replaces: bool,
    sync_times: Vec<(u64, Duration)>,
}

impl Conditions {
    /// `ids` has the members by rank. `emptied` is the one that has lost its disk in an earlier step.
    pub(super) fn new(faults: &[Fault], ids: &[u64], emptied: Option<u64>) -> Conditions {
        let mut conditions = Conditions::default();
        for fault in faults {
            conditions.add(fault, ids);
        }
        if let Some(id) = emptied.or(conditions.wiped) {
            conditions.down.insert(id, Ending::Kill);
        }
        conditions
    }

    fn add(&mut self, fault: &Fault, ids: &[u64]) {
        let of = |ranks: &Ranks| ranks.iter().map(|&rank| ids[rank]).collect::<Vec<_>>();
        match fault {
            Fault::Cut(one, other) => self.both_ways(&of(one), &of(other), |link| link.drops = true),
            Fault::OneWay(from, to) => self.one_way(&of(from), &of(to), |link| link.drops = true),
            Fault::Firewall(from, to) => self.one_way(&of(from), &of(to), |link| link.rejects = true),
            Fault::RoundTrip(ranks, ms) => {
                self.both_ways(&of(ranks), ids, |link| link.delay = Duration::from_millis(*ms / 2));
            }
            Fault::Throttle(ranks) => {
                self.both_ways(&of(ranks), ids, |link| link.bits_per_second = Some(THROTTLED_BITS_PER_SECOND));
            }
            Fault::SlowSyncs(ranks, ms) => self.sync_times.extend(each(of(ranks), Duration::from_millis(*ms))),
            Fault::HangingSyncs(ranks) => self.sync_times.extend(each(of(ranks), HANGS)),
            Fault::LowSpace(ranks) => self.free_bytes.extend(each(of(ranks), LOW_SPACE_BYTES)),
            Fault::FullDisk(ranks) => self.free_bytes.extend(each(of(ranks), 0_u64)),
            Fault::Crash(ranks) => self.down.extend(each(of(ranks), Ending::Kill)),
            Fault::PowerCut(ranks) => self.down.extend(each(of(ranks), Ending::PowerCut)),
            Fault::WrongClock(rank, ms) => self.wrong_clock = Some((ids[*rank], *ms)),
            Fault::Transfer(rank) => self.transfer = Some(ids[*rank]),
            Fault::DropConnections(ranks, times) => self.drops = (of(ranks), *times),
            Fault::EmptyDisk(rank) => self.wiped = Some(ids[*rank]),
            Fault::Replace => self.replaces = true,
        }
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

    pub(super) fn sync_time(&self, node: u64) -> Duration {
        self.sync_times.iter().filter(|(slow, _)| *slow == node).map(|(_, time)| *time).max().unwrap_or_default()
    }

    /// The longest round trip plus the slowest sync that returns.
    pub(super) fn slowest_round(&self) -> Duration {
        let delay = self.links.values().map(|link| link.delay).max();
        let sync = self.sync_times.iter().map(|(_, time)| *time).filter(|time| *time != HANGS).max();
        2 * delay.unwrap_or_default() + sync.unwrap_or_default()
    }

    /// Returns true if the links allow one node to open a connection to another.
    pub(super) fn can_connect(&self, from: u64, to: u64) -> bool {
        let link = |direction| self.links.get(&direction).copied().unwrap_or_default();
        !link((from, to)).rejects && !link((from, to)).drops && !link((to, from)).drops
    }

    /// Returns true if a link is broken or a disk hangs.
    pub(super) fn has_obstacles(&self) -> bool {
        self.links.values().any(|link| link.drops || link.rejects) || self.has_hang()
    }

    pub(super) fn has_hang(&self) -> bool {
        self.sync_times.iter().any(|(_, time)| *time == HANGS)
    }

    pub(super) fn clock_error_ms(&self, node: u64) -> i64 {
        self.wrong_clock.filter(|(id, _)| *id == node).map_or(0, |(_, ms)| ms)
    }

    /// Returns the nodes that belong to a connected majority: its nodes run, have working disks with free space, and all
    /// reach each other.
    pub(super) fn connected_majority(&self, ids: &[u64]) -> BTreeSet<u64> {
        let reaches = |from: u64, to: u64| self.links.get(&(from, to)).is_none_or(|link| !link.drops && !link.rejects);
        let works =
            |id: u64| !self.down.contains_key(&id) && !self.free_bytes.contains_key(&id) && self.sync_time(id) != HANGS;

        let mut connected = BTreeSet::new();
        for set in 0..1_u32 << ids.len() {
            let group: Vec<u64> = (0..ids.len()).filter(|bit| set >> bit & 1 == 1).map(|bit| ids[bit]).collect();
            let is_connected = group.iter().all(|&node| works(node) && group.iter().all(|&other| reaches(node, other)));
            if is_connected && group.len() > ids.len() / 2 {
                connected.extend(group);
            }
        }
        connected
    }
}

fn each<T: Copy>(ids: Vec<u64>, value: T) -> impl Iterator<Item = (u64, T)> {
    ids.into_iter().map(move |id| (id, value))
}

#[test]
fn a_majority_is_connected_if_all_of_it_is_well_and_reaches_each_other() {
    use Fault::{Crash, Cut, EmptyDisk, Firewall, HangingSyncs, OneWay, SlowSyncs};
    let has_one =
        |ids: &[u64], faults: &[Fault]| !Conditions::new(faults, ids, None).connected_majority(ids).is_empty();
    let three = &[2, 1, 3];
    let five = &[1, 2, 3, 4, 5];
    assert!(has_one(three, &[Cut(vec![0], vec![1, 2]), SlowSyncs(vec![1, 2], 500)]));
    assert!(has_one(five, &[Cut(vec![0], vec![2, 3, 4]), Crash(vec![1])]));
    assert!(!has_one(three, &[Crash(vec![0]), HangingSyncs(vec![1])]));
    assert!(!has_one(three, &[Crash(vec![0]), EmptyDisk(1)]));
    assert!(!has_one(three, &[OneWay(vec![0], vec![1, 2]), Firewall(vec![1], vec![2])]));
    assert!(!has_one(five, &[Cut(vec![0, 1], vec![2, 3, 4]), Crash(vec![4])]));
}
