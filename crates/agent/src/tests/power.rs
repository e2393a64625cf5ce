//! Tests in which a power cut takes from the watched files whatever was not synced. `scripts/soak power` cuts real
//! file systems.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};

use crate::tests::fixture::{Fixture, bytes};

thread_local! {
    /// How many bytes of each file are on the simulated disk.
    static ON_DISK: RefCell<BTreeMap<PathBuf, u64>> = RefCell::default();
    /// How often the agent has waited for it.
    static SYNCS: RefCell<usize> = const { RefCell::new(0) };
}

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.path().canonicalize().ok()).collect()
}

fn write_back(path: PathBuf) {
    let length = fs::metadata(&path).map_or(0, |metadata| metadata.len());
    ON_DISK.with_borrow_mut(|on_disk| on_disk.insert(path, length));
}

/// Syncs a file to the simulated disk, or with `file_system` all files in its directory.
pub(crate) fn sync(file: &fs::File, file_system: bool) -> std::io::Result<()> {
    SYNCS.with_borrow_mut(|syncs| *syncs += 1);
    let path = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
    match path.parent().filter(|_| file_system) {
        Some(dir) => files_in(dir).into_iter().for_each(write_back),
        None => write_back(path),
    }
    Ok(())
}

/// Ends the agent, and shortens each file to what is on disk. Returns how many bytes are lost.
fn cut_power(fixture: &mut Fixture) -> u64 {
    fixture.kill();
    let cut = |path: PathBuf| {
        let on_disk = ON_DISK.with_borrow(|on_disk| on_disk.get(&path).copied().unwrap_or(0));
        let file = OpenOptions::new().write(true).open(path).expect("open");
        let length = file.metadata().expect("there").len();
        file.set_len(on_disk).expect("shortened");
        length - on_disk
    };
    files_in(&fixture.logs()).into_iter().map(cut).sum()
}

#[test]
fn after_a_power_cut_only_the_lost_bytes_are_missing() {
    for (old, after_boot) in [(5_000_000, 30_000), (5_000_000, 0), (40_000, 30_000), (40_000, 0), (500, 0), (0, 700)] {
        let mut fixture = Fixture::new();
        fixture.append("app.log", &bytes(old));
        files_in(&fixture.logs()).into_iter().for_each(write_back);
        fixture.measure();
        fixture.append("app.log", &bytes(2_000));
        fixture.finish();
        fixture.append("app.log", &bytes(900));
        let lost = cut_power(&mut fixture);
        fixture.append("app.log", &bytes(after_boot));
        fixture.restart();
        assert_eq!((fixture.finish(), lost), ((old + 2_000 + after_boot) as u64, 900), "{old} bytes, {after_boot}");
    }
}

#[test]
fn a_scan_syncs_only_what_has_grown_and_many_files_at_once() {
    let mut fixture = Fixture::new();
    let names: Vec<String> = (0..200).map(|number| format!("{number}.log")).collect();
    let mut syncs_after_growth = |names: &[String]| {
        names.iter().for_each(|name| fixture.append(name, &bytes(2_000)));
        fixture.finish();
        SYNCS.take()
    };
    assert_eq!([&names[..], &names[..3], &[], &names[..]].map(&mut syncs_after_growth), [1, 3, 0, 1]);
    assert_eq!(cut_power(&mut fixture), 0);
    fixture.restart();
    assert_eq!((fixture.finish(), SYNCS.take()), (403 * 2_000, 0));
}
