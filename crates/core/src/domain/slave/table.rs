//! The table of all slaves, which consists of an array of slaves and a separate index by GUID.
//!
//! A slave's *slot* is its position in the array. A *frozen view* is a clone of the state that readers use while writes
//! continue, and which shares all unchanged memory with it.
//!
//! Every report changes a slave. The slave and the tree nodes on its path must then be copied, because a frozen view
//! still refers to the old ones. The index changes only when a slave is added or removed. The array is a tree with a
//! small branching factor, so a copy updates tens of reference counts instead of hundreds, however many slaves exist.

use std::cmp::Ordering;
use std::fmt;
use std::hint::black_box;
use std::ops::Bound;
use std::sync::Arc;

use equivalent::{Comparable, Equivalent};
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;

use super::Slave;
use super::lookup_cache::LookupCache;
use super::slot_array::SlotArray;
use super::transient::host_of;
use crate::domain::name::{Map, Name, Set, SlaveId};
use crate::domain::usage::report::CountedReport;

/// Number of leading bytes of a GUID that are stored inline in the index. Most GUIDs differ in these bytes, so most
/// comparisons do not have to follow the pointer to the full GUID.
const HEAD: usize = 8;

/// Number of slaves that are prefetched together. Their data fits into the L1 cache until it is used.
pub(in crate::domain) const PREFETCHED: usize = 64;

/// A GUID with a copy of its first bytes. Ordered and serialized like the GUID.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "SlaveId", into = "SlaveId")]
pub struct SlaveKey {
    head: u64,
    id: SlaveId,
}

impl SlaveKey {
    #[must_use]
    pub fn id(&self) -> &SlaveId {
        &self.id
    }
}

impl From<SlaveId> for SlaveKey {
    fn from(id: SlaveId) -> SlaveKey {
        SlaveKey { head: head(&id), id }
    }
}

impl From<SlaveKey> for SlaveId {
    fn from(key: SlaveKey) -> SlaveId {
        key.id
    }
}

/// Returns the first bytes as one number; a shorter GUID is padded with zeros. Different numbers are ordered like
/// their GUIDs.
#[inline]
fn head(id: &str) -> u64 {
    let padded = || std::array::from_fn(|index| id.as_bytes().get(index).copied().unwrap_or(0));
    u64::from_be_bytes(id.as_bytes().first_chunk::<HEAD>().copied().unwrap_or_else(padded))
}

impl Equivalent<SlaveKey> for str {
    fn equivalent(&self, key: &SlaveKey) -> bool {
        *self == *key.id
    }
}

impl Comparable<SlaveKey> for str {
    #[inline]
    fn compare(&self, key: &SlaveKey) -> Ordering {
        head(self).cmp(&key.head).then_with(|| self.cmp(&key.id))
    }
}

/// A hint about where a slave is stored. The next lookup tries this slot first, which saves a search of the index, but
/// always checks the slave that it finds there. Slots are neither stored nor compared.
#[derive(Debug, Clone, Copy, Default)]
pub struct Slot {
    number: Option<usize>,
    /// True if the lookup cache had it.
    cached: bool,
}

impl Slot {
    /// Returns the slot's number, which no other slave has in the same state, or `None` if the slave was not found.
    pub fn number(self) -> Option<usize> {
        self.number
    }
}

/// All slots are equal, so that a hint does not affect the comparison of the reports that carry it.
impl PartialEq for Slot {
    fn eq(&self, _other: &Slot) -> bool {
        true
    }
}

impl Eq for Slot {}

/// The result of a lookup: the slave, if it is known, and its slot.
#[derive(Clone, Copy)]
pub struct SlaveLookup<'a> {
    pub slave: Option<&'a Arc<Slave>>,
    pub slot: Slot,
}

/// Slaves, ordered by GUID. A clone is a frozen view.
#[derive(Clone, Default)]
pub struct Slaves {
    index: Map<SlaveKey, usize>,
    slots: SlotArray,
    /// Slots of slaves that were removed.
    free_slots: Set<usize>,
    /// The slots in which reporting slaves were last found.
    lookup_cache: LookupCache,
    /// The host and the id of each slave that is named `TEAM@HOST`.
    teams: Set<(Name, SlaveId)>,
}

impl Slaves {
    /// Returns an empty table.
    #[must_use]
    pub fn new() -> Slaves {
        Slaves::default()
    }

    /// Returns the number of slaves.
    #[must_use]
    pub fn len(&self) -> usize {
        self.index.len()
    }

    /// Returns true if there are no slaves.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.index.is_empty()
    }

    fn find_slot(&self, id: &str) -> Slot {
        let cached = self.lookup_cache.get(id).find(|number| self.get_if(*number, id).is_some());
        let number = cached.or_else(|| self.index.get(id).copied());
        Slot { number, cached: cached.is_some() }
    }

    fn slot_number(&self, id: &str) -> Option<usize> {
        self.find_slot(id).number
    }

    /// Returns the slave in this slot, if it has this GUID.
    fn get_if(&self, number: usize, id: &str) -> Option<&Arc<Slave>> {
        self.slots.get(number).filter(|slave| std::ptr::eq(&*slave.id, id) || *slave.id == *id)
    }

    /// Returns true if there is a slave with this GUID.
    #[must_use]
    pub fn contains_key(&self, id: &str) -> bool {
        self.slot_number(id).is_some()
    }

    /// Returns the slave with this GUID.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<Slave>> {
        self.slots.get(self.slot_number(id)?)
    }

    /// Returns the slave with this GUID, and its slot. Tries the given slot first.
    pub fn find(&self, slot: Slot, id: &str) -> SlaveLookup<'_> {
        let slave = slot.number.and_then(|number| self.get_if(number, id));
        if slave.is_some() {
            return SlaveLookup { slave, slot };
        }
        let slot = self.find_slot(id);
        SlaveLookup { slave: slot.number.and_then(|number| self.slots.get(number)), slot }
    }

    /// Loads these slaves into the CPU cache before their reports are counted. It takes each step for all slaves before
    /// the next step, so that the CPU waits for many cache misses at the same time instead of one after the other.
    /// Returns the slots where the slaves may be.
    pub fn prefetch<'a>(&self, ids: impl Iterator<Item = &'a str>) -> SmallVec<Slot, PREFETCHED> {
        let slots: SmallVec<Slot, PREFETCHED> =
            ids.map(|id| Slot { number: self.lookup_cache.get(id).next(), cached: true }).collect();
        self.prefetch_found(slots.iter().copied());
        slots
    }

    /// Prefetches the slaves of counted reports.
    pub fn prefetch_reporters(&self, reports: &[CountedReport<'_>]) {
        self.prefetch_found(reports.iter().map(|counted| counted.slot));
    }

    fn prefetch_found(&self, slots: impl Iterator<Item = Slot>) {
        self.prefetch_slots(&slots.filter_map(Slot::number).collect::<SmallVec<usize, PREFETCHED>>());
    }

    /// Prefetches the slaves in these slots. `black_box` keeps the compiler from removing the reads.
    fn prefetch_slots(&self, numbers: &[usize]) {
        let slaves: SmallVec<&Slave, PREFETCHED> =
            numbers.iter().filter_map(|number| self.slots.get(*number)).map(|slave| &**slave).collect();
        for slave in &slaves {
            black_box((
                slave.last_report,
                slave.used.day,
                slave.placement,
                slave.epochs.last().map(|epoch| epoch.last),
            ));
        }
        for slave in &slaves {
            // A GUID may lie in two cache lines.
            black_box((slave.id.as_bytes().first().copied(), slave.id.as_bytes().last().copied()));
        }
    }

    /// Returns the slave of a counted report.
    #[must_use]
    pub fn reporter(&self, counted: &CountedReport<'_>) -> Option<&Arc<Slave>> {
        self.find(counted.slot, counted.report.slave).slave
    }

    /// Returns a mutable reference to the slave of a counted report.
    pub(in crate::domain) fn reporter_mut(&mut self, counted: &CountedReport<'_>) -> Option<&mut Arc<Slave>> {
        self.get_mut_from(counted.slot, counted.report.slave)
    }

    /// Returns a mutable reference to the slave with this GUID, trying the given slot first. The slot is cached,
    /// because the slave is likely to report again.
    pub fn get_mut_from(&mut self, slot: Slot, id: &str) -> Option<&mut Arc<Slave>> {
        let Slot { number, cached } = self.find(slot, id).slot;
        let number = number?;
        if !cached {
            self.lookup_cache.put(id, number, self.index.len());
        }
        self.slots.get_mut(number).as_mut()
    }

    /// Returns a mutable reference to the slave with this GUID.
    pub fn get_mut(&mut self, id: &str) -> Option<&mut Arc<Slave>> {
        let number = self.slot_number(id)?;
        self.slots.get_mut(number).as_mut()
    }

    /// Inserts a slave. Returns the one that it replaces.
    pub fn insert(&mut self, id: SlaveId, slave: Arc<Slave>) -> Option<Arc<Slave>> {
        if let Some(number) = self.slot_number(&id) {
            return self.slots.get_mut(number).replace(slave);
        }
        self.add(id, slave);
        None
    }

    /// Adds a new slave. The caller has checked that it is not in the table; otherwise it would be there twice.
    pub(in crate::domain) fn add(&mut self, id: SlaveId, slave: Arc<Slave>) {
        let number = self.free_slots.get_min().copied().unwrap_or(self.index.len());
        self.free_slots.remove(&number);
        self.lookup_cache.put(&id, number, self.index.len() + 1);
        if let Some(host) = host_of(&id) {
            self.teams.insert((host.into(), id.clone()));
        }
        self.index.insert(id.into(), number);
        *self.slots.get_mut(number) = Some(slave);
    }

    /// Removes a slave.
    pub fn remove(&mut self, id: &str) -> Option<Arc<Slave>> {
        let number = self.index.remove(id)?;
        self.free_slots.insert(number);
        if let Some(host) = host_of(id) {
            self.teams.remove(&(host.into(), id.into()));
        }
        self.slots.get_mut(number).take()
    }

    fn at(&self, number: usize) -> &Arc<Slave> {
        self.slots.get(number).expect("every slave in the index is in its slot")
    }

    /// Returns all slaves, ordered by GUID.
    pub fn values(&self) -> impl Iterator<Item = &Arc<Slave>> {
        self.index.values().map(|number| self.at(*number))
    }

    /// Returns all GUIDs in order, without reading the slaves.
    pub fn ids(&self) -> impl Iterator<Item = &SlaveId> {
        self.index.keys().map(SlaveKey::id)
    }

    /// Returns the slaves between two GUIDs, in order.
    pub fn range<'a>(&'a self, from: Bound<&str>, to: Bound<&str>) -> impl Iterator<Item = &'a Arc<Slave>> + use<'a> {
        self.index.range::<_, str>((from, to)).map(|(_, number)| self.at(*number))
    }

    /// Returns the slaves that are named `TEAM@HOST` with this host, ordered by GUID.
    pub fn teams_on<'a>(&'a self, host: &'a Name) -> impl Iterator<Item = &'a Arc<Slave>> {
        let from_host = self.teams.range((host.clone(), SlaveId::default())..);
        from_host.take_while(move |(other, _)| other == host).filter_map(|(_, id)| self.get(id))
    }

    /// Returns what a checkpoint stores.
    pub(in crate::domain) fn stored(&self) -> impl Iterator<Item = &Arc<Slave>> {
        // All fields are rebuilt from the slaves.
        let Slaves { index: _, slots: _, free_slots: _, lookup_cache: _, teams: _ } = self;
        self.values()
    }
}

impl PartialEq for Slaves {
    fn eq(&self, other: &Slaves) -> bool {
        self.len() == other.len() && self.values().eq(other.values())
    }
}

impl Eq for Slaves {}

impl fmt::Debug for Slaves {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.values().map(|slave| (&slave.id, slave))).finish()
    }
}

/// Serialized like any map: the bytes do not depend on the structure in memory.
impl Serialize for Slaves {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(Some(self.len()))?;
        for slave in self.values() {
            map.serialize_entry(&slave.id, slave)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Slaves {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Slaves, D::Error> {
        let map = Map::<SlaveId, Arc<Slave>>::deserialize(from)?;
        let mut slaves = Slaves::new();
        for (id, slave) in map {
            slaves.insert(id, slave);
        }
        Ok(slaves)
    }
}
