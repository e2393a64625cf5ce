//! Keeps other clusters from running beside a load test under `cargo test`, which runs all tests in one process.
//! `.config/nextest.toml` does the same for nextest.

use std::cell::RefCell;
use std::thread;

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

static MACHINE: RwLock<()> = RwLock::new(());

#[expect(dead_code, reason = "the guards are only held")]
enum Turn {
    Shared(RwLockReadGuard<'static, ()>),
    Alone(RwLockWriteGuard<'static, ()>),
}

thread_local! {
    /// Each test has its own thread, so its turn ends with the test.
    static TURN: RefCell<Option<Turn>> = const { RefCell::new(None) };
}

/// Blocks until the current test may start a cluster.
pub(crate) fn wait_for_turn() {
    let thread = thread::current();
    // A thread without a name belongs to a test that may already have its turn.
    let Some(test) = thread.name() else { return };
    if TURN.with_borrow(Option::is_some) {
        return;
    }

    let turn = if test.starts_with("load::") { Turn::Alone(MACHINE.write()) } else { Turn::Shared(MACHINE.read()) };
    TURN.set(Some(turn));
}
