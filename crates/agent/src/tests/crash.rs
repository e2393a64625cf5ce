//! Property test: after random file operations, crashes between any two disk operations, lost responses, and restores
//! of the cluster from its last backup, each byte is counted exactly once in the newest cluster.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::path::Path;

use proptest::prelude::*;
use proptest::sample::Index;
use quartermaster_client::ClientError;

use crate::meter::MeasureResult;
use crate::meter::sending::Batch;
use crate::tests::fixture::{Counted, Fixture, bytes};

/// Number of rotated files that are kept for each log.
const GENERATIONS: usize = 3;

#[derive(Debug, Clone)]
enum Act {
    Append {
        log: usize,
        length: usize,
    },
    Rename {
        log: usize,
    },
    CopyAndCut {
        log: usize,
        seen_between: bool,
    },
    Cut {
        log: usize,
    },
    /// The log is copied and continues to grow.
    Copy {
        log: usize,
        seen_between: bool,
    },
    /// The log is replaced by a longer copy of itself.
    Replace {
        log: usize,
        length: usize,
    },
    /// The log is deleted. The next append creates it again, often with the same inode.
    Delete {
        log: usize,
    },
    Measure,
    Later {
        ms: u64,
    },
    Send {
        answer_lost: bool,
        too_old: bool,
    },
    /// Reports that a restored cluster may have lost are sent again.
    SendAgain {
        answer_lost: bool,
    },
    Backup,
    /// The cluster begins anew from its last backup, or from a disk that has more.
    Restore {
        record: Index,
    },
    /// A node of a cluster that was restored still runs, and gets the next reports.
    SendToOld {
        cluster: Index,
    },
    /// The newest cluster is given up for one that is restored from an older one's disk.
    RestoreOld {
        cluster: Index,
    },
    Kill,
    /// Makes one of the next disk operations fail, as in a crash.
    InjectFault {
        steps: i64,
    },
}

fn act() -> impl Strategy<Value = Act> {
    let log = 0..3_usize;
    prop_oneof![
        6 => (log.clone(), 40..3_000_usize).prop_map(|(log, length)| Act::Append { log, length }),
        2 => log.clone().prop_map(|log| Act::Rename { log }),
        2 => (log.clone(), any::<bool>()).prop_map(|(log, seen_between)| Act::CopyAndCut { log, seen_between }),
        1 => log.clone().prop_map(|log| Act::Cut { log }),
        1 => (log.clone(), any::<bool>()).prop_map(|(log, seen_between)| Act::Copy { log, seen_between }),
        1 => (log.clone(), 40..3_000_usize).prop_map(|(log, length)| Act::Replace { log, length }),
        1 => log.prop_map(|log| Act::Delete { log }),
        5 => Just(Act::Measure),
        1 => (1..2_000_000_u64).prop_map(|ms| Act::Later { ms }),
        4 => (any::<bool>(), any::<bool>()).prop_map(|(answer_lost, too_old)| Act::Send { answer_lost, too_old }),
        3 => any::<bool>().prop_map(|answer_lost| Act::SendAgain { answer_lost }),
        1 => Just(Act::Backup),
        1 => any::<Index>().prop_map(|record| Act::Restore { record }),
        1 => any::<Index>().prop_map(|cluster| Act::SendToOld { cluster }),
        1 => any::<Index>().prop_map(|cluster| Act::RestoreOld { cluster }),
        1 => Just(Act::Kill),
        3 => (1..6_i64).prop_map(|steps| Act::InjectFault { steps }),
    ]
}

/// An agent, and how much was written to its logs.
struct World {
    fixture: Fixture,
    /// Clusters that were restored since, and whether their disks still have all that no later backup covers.
    old: Vec<(Counted, bool)>,
    written: u64,
    torn: Vec<Index>,
    sizes: BTreeMap<String, u64>,
    /// The segments of kept reports before the current act, and how many bytes of each were on disk.
    kept: BTreeMap<String, u64>,
}

impl World {
    /// The base name of a log. Each name begins with the shorter ones, as if the log were a copy of theirs.
    fn log(log: usize) -> String {
        format!("app{}", "0".repeat(log))
    }

    fn name(log: usize, generation: usize) -> String {
        let log = World::log(log);
        if generation == 0 { format!("{log}.log") } else { format!("{log}.log.{generation}") }
    }

    fn act(&mut self, act: &Act) {
        self.kept = self.fixture.meter().kept.synced();
        match *act {
            Act::Append { log, length } => {
                self.fixture.append(&World::name(log, 0), &bytes(length));
                self.wrote(log, length);
            }
            Act::Rename { log } => {
                self.make_room(log);
                self.moved(log, 0);
            }
            Act::CopyAndCut { log, seen_between } => self.copy_and_cut(log, seen_between),
            Act::Cut { log } => {
                // Bytes that have not been measured yet would be lost.
                self.measure_for_sure();
                if self.fixture.log(&World::name(log, 0)).exists() {
                    self.fixture.cut(&World::name(log, 0));
                }
            }
            Act::Copy { log, seen_between } => self.copy(log, seen_between),
            Act::Replace { log, length } => {
                let live = World::name(log, 0);
                if let Ok(mut longer) = fs::read(self.fixture.log(&live)) {
                    longer.extend(bytes(length));
                    self.fixture.replace(&live, &longer);
                    self.wrote(log, length);
                }
            }
            Act::Delete { log } => {
                // Bytes that have not been measured yet would be lost.
                self.measure_for_sure();
                let live = World::name(log, 0);
                if self.fixture.log(&live).exists() {
                    self.fixture.delete(&live);
                }
            }
            Act::Measure => self.look(),
            Act::Later { ms } => self.fixture.now_ms += ms,
            Act::Send { answer_lost, too_old } => self.send(answer_lost, too_old),
            Act::SendAgain { answer_lost } => {
                self.fixture.cluster.too_old = false;
                let batch = self.fixture.meter().begin_resending();
                self.exchange(&batch, answer_lost);
            }
            Act::Backup => {
                self.fixture.cluster.back_up();
                self.old.iter_mut().for_each(|(_, is_whole)| *is_whole = false);
            }
            Act::Restore { record } => {
                let cluster = &self.fixture.cluster;
                let least = cluster.covered;
                let record = least + record.index(cluster.accepted.len() - least + 1);
                self.restore(cluster.restored(record));
            }
            Act::SendToOld { cluster } if !self.old.is_empty() => {
                let cluster = cluster.index(self.old.len());
                std::mem::swap(&mut self.fixture.cluster, &mut self.old[cluster].0);
                self.send(false, false);
                std::mem::swap(&mut self.fixture.cluster, &mut self.old[cluster].0);
            }
            Act::RestoreOld { cluster } if !self.old.is_empty() => {
                let (old, is_whole) = &self.old[cluster.index(self.old.len())];
                if *is_whole {
                    self.restore(old.restored(old.accepted.len()));
                }
            }
            Act::SendToOld { .. } | Act::RestoreOld { .. } => {}
            Act::Kill => self.revive(),
            Act::InjectFault { steps } => self.fixture.faults.fail_after(steps),
        }
        if self.fixture.faults.has_failed() {
            self.revive();
        }
    }

    fn wrote(&mut self, log: usize, length: usize) {
        self.written += length as u64;
        *self.sizes.entry(World::log(log)).or_default() += length as u64;
    }

    fn send(&mut self, answer_lost: bool, too_old: bool) {
        self.fixture.cluster.too_old = too_old;
        let now = self.fixture.now_ms;
        if self.fixture.meter().seal(now, false).is_err() || self.fixture.faults.has_failed() {
            return;
        }
        self.fixture.deny_late_usage(now);
        // If a failed write has crashed the agent, nothing is sent.
        let Ok(batch) = self.fixture.meter().begin_sending() else { return };
        self.exchange(&batch, answer_lost);
    }

    fn exchange(&mut self, batch: &Batch, answer_lost: bool) {
        let now = self.fixture.now_ms;
        let answer = self.fixture.cluster.take(&batch.reports);
        if batch.left.contains(&self.fixture.cluster.id) {
            // The client ignores this response.
            let refused = ClientError::Unknown { tried: Vec::new(), key: String::new() };
            drop(self.fixture.meter().sending_failed(batch, &refused));
        } else if !answer_lost {
            drop(self.fixture.meter().handle_response(batch, &answer, now));
        }
    }

    fn restore(&mut self, mut restored: Counted) {
        // Each restored cluster gets a unique id.
        restored.id = format!("C{}", self.old.len() + 1);
        let old = std::mem::replace(&mut self.fixture.cluster, restored);
        self.old.push((old, true));
    }

    /// Copies a log in pieces; the agent may measure between them.
    fn copy(&mut self, log: usize, seen_between: bool) {
        let (live, copy) = (World::name(log, 0), World::name(log, 1));
        if !self.fixture.log(&live).exists() {
            return;
        }
        if self.fixture.state().scanned_watches.is_empty() {
            // An agent that finds both files in its first scan counts both.
            self.measure_for_sure();
        }
        self.make_room(log);
        let whole = fs::read(self.fixture.log(&live)).expect("read");
        let half = whole.len() / 2;
        for chunk in [&[][..], &whole[..half], &whole[half..]] {
            self.fixture.append(&copy, chunk);
            if seen_between {
                self.look();
                if self.fixture.faults.has_failed() {
                    self.revive();
                }
            }
        }
    }

    fn copy_and_cut(&mut self, log: usize, seen_between: bool) {
        self.copy(log, seen_between);
        let live = World::name(log, 0);
        if self.fixture.log(&live).exists() {
            self.fixture.cut(&live);
        }
    }

    /// Measures once; writing to disk may fail.
    fn look(&mut self) {
        let now = self.fixture.now_ms;
        drop(self.fixture.meter().measure(now));
    }

    /// Renames the rotated files; the oldest is measured and then deleted.
    fn make_room(&mut self, log: usize) {
        if self.fixture.log(&World::name(log, GENERATIONS)).exists() {
            self.measure_for_sure();
            self.fixture.delete(&World::name(log, GENERATIONS));
        }
        for generation in (1..GENERATIONS).rev() {
            self.moved(log, generation);
        }
    }

    fn moved(&mut self, log: usize, generation: usize) {
        let (from, to) = (World::name(log, generation), World::name(log, generation + 1));
        if self.fixture.log(&from).exists() {
            self.fixture.rename(&from, &to);
        }
    }

    fn measure_for_sure(&mut self) {
        self.fixture.faults.fail_after(0);
        while self.fixture.measure() != MeasureResult::All {}
    }

    /// Restarts the agent after a crash or power failure: unsynced bytes may be complete, cut off, missing or zero.
    fn revive(&mut self) {
        // A segment that the agent could not delete any more is still whole.
        let mut synced = std::mem::take(&mut self.kept);
        synced.extend(self.fixture.meter().kept.synced());
        synced.insert("spool".to_owned(), self.fixture.meter().synced());
        self.fixture.kill();
        for entry in fs::read_dir(self.fixture.state_dir()).expect("a directory") {
            let path = entry.expect("an entry").path();
            let name = path.file_name().expect("a name").to_string_lossy().into_owned();
            if name == "spool" || name.starts_with("kept-") {
                self.tear(&path, synced.get(&name).copied().unwrap_or_default());
            }
        }
        self.fixture.restart();
    }

    fn tear(&mut self, path: &Path, synced: u64) {
        let size = fs::metadata(path).expect("a file").len();
        if let Some(torn) = self.torn.pop().filter(|_| size > synced) {
            let kept = synced + torn.index(usize::try_from(size - synced).expect("small")) as u64;
            let file = OpenOptions::new().write(true).open(path).expect("writable");
            file.set_len(kept).expect("cut");
            if kept.is_multiple_of(2) {
                file.set_len(size).expect("zeros");
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_byte_counts_exactly_once(
        acts in prop::collection::vec(act(), 1..120),
        torn in prop::collection::vec(any::<Index>(), 60),
    ) {
        let mut world = World {
            fixture: Fixture::new(), old: Vec::new(), written: 0, torn, sizes: BTreeMap::new(), kept: BTreeMap::new()
        };
        for act in &acts {
            world.act(act);
        }
        world.fixture.restart();
        world.fixture.cluster.too_old = false;
        prop_assert_eq!(world.fixture.finish(), world.written);
        prop_assert_eq!(world.fixture.state().set_aside_bytes, 0);
        // Each byte is also counted under the log that it was written to.
        prop_assert_eq!(world.fixture.cluster.by_log(), world.sizes);
    }
}

#[test]
fn an_interrupted_first_start_creates_exactly_one_identity() {
    for steps in 1..12 {
        let mut fixture = Fixture::new();
        fixture.kill();
        for name in ["spool", "slave"] {
            fs::remove_file(fixture.state_dir().join(name)).expect("deleted");
        }
        fixture.append("a", &bytes(100));
        fixture.faults.fail_after(steps);
        drop(fixture.open());
        fixture.restart();
        assert_eq!(fixture.finish(), 100, "ended at step {steps}");
        assert!(!fixture.state().after_loss);
    }
}
