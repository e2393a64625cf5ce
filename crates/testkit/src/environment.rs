//! Directories, ports and time zones that work wherever and whenever the tests run.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::time::UNIX_EPOCH;

use parking_lot::Mutex;
use rustix::fs::Mode;
use tempfile::TempDir;

/// These ports are below the ephemeral range, so no outgoing connection can take the port of a stopped node.
const PORTS: Range<u16> = 12_000..30_000;
const PORTS_PER_BLOCK: u16 = 100;

/// Replaces the caller's umask with the usual one, for this process and its children.
pub(crate) fn reset_umask() {
    rustix::process::umask(Mode::WGRP | Mode::WOTH);
}

/// Creates a temporary directory whose path needs no quoting in command lines or configuration files.
pub fn temp_dir() -> TempDir {
    reset_umask();

    let parent = std::env::temp_dir();
    let is_plain = parent.to_string_lossy().chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    let created = if is_plain && parent.is_absolute() { TempDir::new_in(parent) } else { TempDir::new_in("/tmp") };
    created.expect("cannot create a temporary directory")
}

/// Returns a loopback address on which nothing listens, and which no other test receives while this process runs.
pub fn free_address() -> SocketAddr {
    static BLOCKS: Mutex<Vec<PortBlock>> = Mutex::new(Vec::new());

    let mut blocks = BLOCKS.lock();
    loop {
        let Some(port) = blocks.last_mut().and_then(|block| block.unused.next()) else {
            blocks.push(PortBlock::reserve());
            continue;
        };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        if TcpListener::bind(address).is_ok() {
            return address;
        }
    }
}

/// A range of TCP ports that belongs to this process.
struct PortBlock {
    unused: Range<u16>,
    /// A UDP socket on the first port. It keeps other test processes out, and the kernel releases it on exit.
    _lock: UdpSocket,
}

impl PortBlock {
    fn reserve() -> PortBlock {
        for first in PORTS.step_by(PORTS_PER_BLOCK.into()) {
            if let Ok(lock) = UdpSocket::bind((Ipv4Addr::LOCALHOST, first)) {
                return PortBlock { unused: first..first + PORTS_PER_BLOCK, _lock: lock };
            }
        }
        panic!("all ports in {PORTS:?} are reserved");
    }
}

pub fn unix_seconds() -> u64 {
    UNIX_EPOCH.elapsed().expect("the clock is set").as_secs()
}

/// Returns a time zone in which it is between 12:00 and 13:00, so that no day ends during a test.
pub fn noon_zone() -> String {
    let utc_hour = (unix_seconds() / 3_600 % 24).cast_signed();
    // The sign of these names is inverted: Etc/GMT-9 is nine hours ahead of UTC.
    format!("Etc/GMT{:+}", utc_hour - 12)
}
