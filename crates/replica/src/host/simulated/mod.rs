//! The machine as tests see it. Code that runs in a simulated [`Process`] gets a simulated clock, network and disk. All
//! other code gets the real ones.
//!
//! Only one task or thread of a [`Simulation`] runs at a time, in an order that depends on nothing but the seed.
//! Tokio's own random numbers cannot be seeded in a stable build, so nothing may depend on them. They decide two
//! things:
//!
//! - which branch `select!` polls first. Here it is always the first one;
//! - the order in which a `watch` channel wakes its receivers. Neither the scheduler nor [`FuturesUnordered`] here
//!   depends on the order of wakeups.

mod channel;
pub(crate) mod disk;
mod futures;
pub(crate) mod network;
mod process;
mod raft_runtime;
mod scheduler;
mod socket;
mod tcp;
mod threads;

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

pub(crate) use channel::{Receiver, SyncSender, sync_channel};
pub(crate) use futures::FuturesUnordered;
use futures_util::future::BoxFuture;
pub(crate) use process::Process;
use quartermaster_system::space::Space;
pub(crate) use raft_runtime::RaftRuntime;
pub(crate) use scheduler::{Outcome, Simulation};
pub(crate) use tcp::{TcpListener, TcpStream};
pub(crate) use threads::{Thread, block_on, spawn_blocking, spawn_thread};

use super::real;

macro_rules! select {
    (biased; $($branches:tt)*) => { tokio::select! { biased; $($branches)* } };
    ($($branches:tt)*) => { tokio::select! { biased; $($branches)* } };
}
pub(crate) use select;

pub(crate) fn wall_time() -> Duration {
    Process::current().map_or_else(real::wall_time, |process| process.wall_time())
}

pub(crate) fn random() -> u64 {
    let Some(process) = Process::current() else { return real::random() };
    process.world.rng.lock().u64(..)
}

pub(crate) fn task<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> BoxFuture<'static, T> {
    let future: BoxFuture<'static, T> = Box::pin(future);
    match Process::current() {
        Some(process) => process.adopt(future),
        None => real::task(future),
    }
}

#[track_caller]
pub(crate) fn may_block() {
    let Some(process) = Process::current() else { return real::may_block() };
    // Node 0 is the test itself, which may block.
    assert!(process.node == 0 || threads::is_simulated(), "a task blocks the thread of node {}", process.node);
}

pub(crate) fn yield_thread() {
    if Process::current().is_none() {
        real::yield_thread();
    }
}

pub(crate) fn space(path: &Path) -> io::Result<Space> {
    match Process::current() {
        Some(process) => Ok(process.disk.space()),
        None => real::space(path),
    }
}

pub(crate) fn write_at(file: &File, path: &Path, bytes: &[u8], offset: u64) -> io::Result<()> {
    if let Some(process) = Process::current() {
        process.disk.before_write(file, path, bytes.len(), offset)?;
    }
    real::write_at(file, path, bytes, offset)
}

pub(crate) fn sync_data(file: &File, path: &Path) -> io::Result<()> {
    let Some(process) = Process::current() else { return real::sync_data(file, path) };
    process.disk.sync(path);
    Ok(())
}

pub(crate) fn sync_database<T>(dir: &Path, sync: impl FnOnce() -> T) -> T {
    if let Some(process) = Process::current() {
        process.disk.sync_database(dir);
    }
    real::sync_database(dir, sync)
}

pub(crate) fn flush_database<T>(flush: impl FnOnce() -> T) -> T {
    if let Some(process) = Process::current() {
        process.disk.wait();
    }
    real::flush_database(flush)
}

pub(crate) fn allows_background_work() -> bool {
    Process::current().is_none() && real::allows_background_work()
}
