//! The progress of the snapshot that this node is receiving, for its log and for the status.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::types::SnapshotTransfer;

/// Minimum interval between two log lines about the progress.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// A transfer is not complete until the snapshot is installed.
const MAX_PERCENT: u8 = 99;

/// Tracks the incoming snapshot. There is at most one at a time.
#[derive(Default)]
pub(crate) struct SnapshotProgress(Mutex<Option<ActiveTransfer>>);

struct ActiveTransfer {
    transfer: SnapshotTransfer,
    logged: Instant,
}

/// Ends the transfer when it is dropped.
pub(super) struct TransferGuard<'a>(&'a SnapshotProgress);

impl Drop for TransferGuard<'_> {
    fn drop(&mut self) {
        *self.0.0.lock() = None;
    }
}

impl SnapshotProgress {
    pub(super) fn begin(&self) -> TransferGuard<'_> {
        *self.0.lock() = Some(ActiveTransfer { transfer: SnapshotTransfer::default(), logged: Instant::now() });
        TransferGuard(self)
    }

    /// Returns the transfer that is running, if any.
    pub(crate) fn get(&self) -> Option<SnapshotTransfer> {
        self.0.lock().as_ref().map(|running| running.transfer)
    }

    /// Counts bytes that have arrived, and returns their total.
    pub(super) fn add_bytes(&self, bytes: usize) -> u64 {
        let mut running = self.0.lock();
        let Some(ActiveTransfer { transfer, logged }) = running.as_mut() else { return 0 };
        transfer.received_bytes += bytes as u64;

        if logged.elapsed() >= LOG_INTERVAL {
            *logged = Instant::now();
            let SnapshotTransfer { received_bytes, percent } = *transfer;
            tracing::info!(received_bytes, percent, "still receiving a snapshot");
        }
        transfer.received_bytes
    }

    /// Sets the share that has arrived. The unit is bytes for a full snapshot, and records for an incremental one.
    pub(crate) fn set_share(&self, done: u64, total: u64) {
        if let Some(running) = self.0.lock().as_mut() {
            let percent = done.saturating_mul(100) / total.max(1);
            running.transfer.percent = u8::try_from(percent).unwrap_or(MAX_PERCENT).min(MAX_PERCENT);
        }
    }
}
