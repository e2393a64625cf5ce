//! Property test: whatever people do with log files, at random, the count equals the bytes that programs wrote.
//! Only a copy that is continued may count in full.

use std::collections::BTreeMap;
use std::fs;

use proptest::prelude::*;

use crate::files::file::REMOUNTS;
use crate::tests::fixture::{Fixture, bytes, lines};

/// The last one is written by a program that does not append.
const LOGS: [&str; 3] = ["worker-1.log", "worker-10.log", "web/worker-1.log"];
/// What each log begins with.
const BANNER: &[u8] = b"the worker has started and reads its configuration\n";

#[derive(Debug, Clone)]
enum Act {
    Write {
        log: usize,
        count: usize,
    },
    RotateByRename {
        log: usize,
    },
    CopyTruncate {
        log: usize,
        elsewhere: bool,
    },
    Compress {
        index: usize,
    },
    Copy {
        log: usize,
        name: usize,
    },
    /// Another program continues a copy.
    WriteCopy {
        index: usize,
        count: usize,
    },
    Backup {
        log: usize,
    },
    Restore {
        log: usize,
        in_place: bool,
    },
    KeepLastLines {
        log: usize,
        in_place: bool,
    },
    Delete {
        log: usize,
    },
    Mount {
        away: bool,
    },
    Restart,
    Measure,
}

fn act() -> impl Strategy<Value = Act> {
    let log = 0..LOGS.len();
    prop_oneof![
        8 => (log.clone(), 1..80_usize).prop_map(|(log, count)| Act::Write { log, count }),
        2 => log.clone().prop_map(|log| Act::RotateByRename { log }),
        2 => (log.clone(), any::<bool>()).prop_map(|(log, elsewhere)| Act::CopyTruncate { log, elsewhere }),
        1 => (0..9_usize).prop_map(|index| Act::Compress { index }),
        2 => (log.clone(), 0..4_usize).prop_map(|(log, name)| Act::Copy { log, name }),
        1 => (0..9_usize, 1..80_usize).prop_map(|(index, count)| Act::WriteCopy { index, count }),
        2 => log.clone().prop_map(|log| Act::Backup { log }),
        2 => (log.clone(), any::<bool>()).prop_map(|(log, in_place)| Act::Restore { log, in_place }),
        1 => (log.clone(), any::<bool>()).prop_map(|(log, in_place)| Act::KeepLastLines { log, in_place }),
        1 => log.prop_map(|log| Act::Delete { log }),
        1 => any::<bool>().prop_map(|away| Act::Mount { away }),
        1 => Just(Act::Restart),
        6 => Just(Act::Measure),
    ]
}

/// An agent, its logs, and how much programs have written to them.
struct World {
    fixture: Fixture,
    written: u64,
    /// The bytes that continued copies share with their originals, if they may be taken for logs with equal beginnings.
    ambiguous: u64,
    /// Where the program that does not append writes next.
    end: u64,
    /// Rotated logs, and copies that were made by hand.
    rotated: Vec<String>,
    copies: Vec<String>,
    /// The sizes of the copies that have not been continued.
    unchanged: BTreeMap<String, u64>,
    names: usize,
    writes: usize,
}

impl World {
    fn new() -> World {
        let fixture = Fixture::new();
        fs::create_dir(fixture.log("web")).expect("a directory");
        World {
            fixture,
            written: 0,
            ambiguous: 0,
            end: 0,
            rotated: Vec::new(),
            copies: Vec::new(),
            unchanged: BTreeMap::new(),
            names: 0,
            writes: 0,
        }
    }

    fn exists(&self, name: &str) -> bool {
        self.fixture.log(name).exists()
    }

    /// A name that was not used before.
    fn fresh(&mut self, before: &str, after: &str) -> String {
        self.names += 1;
        format!("{before}{}{after}", self.names)
    }

    fn write(&mut self, name: &str, count: usize) {
        // A kilobyte identifies a log.
        let empty = fs::metadata(self.fixture.log(name)).map_or(0, |metadata| metadata.len()) == 0;
        let mut text = if empty { [BANNER, &lines(count.max(30))].concat() } else { lines(count) };
        // A log that is exactly as long as it was would pass for a table that was changed in place.
        self.writes += 1;
        text.extend(&lines(29)[..self.writes * 37 % 997]);
        if name == LOGS[2] {
            self.fixture.write_at(name, &text, self.end);
            self.end += text.len() as u64;
        } else {
            self.fixture.append(name, &text);
        }
        self.written += text.len() as u64;
    }

    fn replace(&mut self, name: &str, text: &[u8], in_place: bool) {
        if in_place {
            fs::write(self.fixture.log(name), text).expect("written");
        } else {
            self.fixture.replace(name, text);
        }
        if name == LOGS[2] {
            self.end = text.len() as u64;
        }
    }

    fn rotate(&mut self, act: &Act) {
        match *act {
            Act::RotateByRename { log } => {
                let name = self.fresh(&format!("{}.", LOGS[log]), "");
                self.fixture.rename(LOGS[log], &name);
                self.rotated.push(name);
                self.end = if log == 2 { 0 } else { self.end };
            }
            Act::CopyTruncate { log, elsewhere } => {
                let name = if elsewhere { format!("old/{}.", LOGS[log]) } else { format!("{}-", LOGS[log]) };
                let name = self.fresh(&name, "");
                self.fixture.copy(LOGS[log], &name);
                self.fixture.cut(LOGS[log]);
                self.rotated.push(name);
            }
            Act::Compress { index } if index < self.rotated.len() => {
                // Bytes that have not been measured yet would be lost.
                self.fixture.measure();
                let name = self.rotated.remove(index);
                self.fixture.append(&format!("{name}.gz"), &bytes(500));
                self.fixture.delete(&name);
            }
            _ => {}
        }
    }

    fn act(&mut self, act: &Act) {
        if let Act::RotateByRename { log }
        | Act::CopyTruncate { log, .. }
        | Act::Copy { log, .. }
        | Act::Backup { log }
        | Act::Restore { log, .. }
        | Act::KeepLastLines { log, .. }
        | Act::Delete { log } = *act
            && !self.exists(LOGS[log])
        {
            return;
        }
        match *act {
            Act::Write { log, count } => self.write(LOGS[log], count),
            Act::RotateByRename { .. } | Act::CopyTruncate { .. } | Act::Compress { .. } => self.rotate(act),
            Act::Copy { log, name } => {
                let (before, after) =
                    [(".worker.log.X", ""), ("saved-", ".txt"), ("copy-", "/worker.log"), ("x", "~")][name];
                let name = self.fresh(before, after);
                self.fixture.copy(LOGS[log], &name);
                self.unchanged.insert(name.clone(), fs::metadata(self.fixture.log(&name)).expect("copied").len());
                self.copies.push(name);
            }
            Act::WriteCopy { index, count } if index < self.copies.len() => {
                let name = self.copies[index].clone();
                self.ambiguous += self.unchanged.remove(&name).unwrap_or(0);
                self.write(&name, count);
            }
            Act::Backup { log } => self.fixture.copy(LOGS[log], &format!("../backup/{}", LOGS[log])),
            Act::Restore { log, in_place } => {
                if let Ok(text) = fs::read(self.fixture.log(&format!("../backup/{}", LOGS[log]))) {
                    self.fixture.measure();
                    self.replace(LOGS[log], &text, in_place);
                    self.fixture.make_old(LOGS[log]);
                    self.fixture.measure();
                }
            }
            Act::KeepLastLines { log, in_place } => {
                self.fixture.measure();
                let text = fs::read(self.fixture.log(LOGS[log])).expect("read");
                if text.len() > 3_000 && !text[text.len() - 2_000..].contains(&0) {
                    self.replace(LOGS[log], &text[text.len() - 2_000..], in_place);
                    self.fixture.measure();
                }
            }
            Act::Delete { log } => {
                self.fixture.measure();
                self.fixture.delete(LOGS[log]);
                self.end = if log == 2 { 0 } else { self.end };
            }
            Act::Mount { away } => {
                let elsewhere = self.fixture.state_dir().join("away");
                fs::rename(self.fixture.logs(), &elsewhere).expect("renamed");
                if away {
                    self.fixture.measure();
                    self.fixture.now_ms += 5 * 86_400_000;
                    self.fixture.measure();
                }
                self.fixture.restart();
                fs::rename(&elsewhere, self.fixture.logs()).expect("renamed");
                REMOUNTS.set(REMOUNTS.get() + 1);
            }
            Act::Restart => self.fixture.restart(),
            Act::Measure => drop(self.fixture.measure()),
            Act::WriteCopy { .. } => {}
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn each_written_byte_counts_once_whatever_people_do(acts in prop::collection::vec(act(), 1..50)) {
        let mut world = World::new();
        for act in &acts {
            world.act(act);
        }
        let counted = world.fixture.finish();
        let expected = world.written..=world.written + world.ambiguous;
        prop_assert!(expected.contains(&counted), "{counted} is not in {expected:?}");
    }
}
