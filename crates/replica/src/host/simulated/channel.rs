//! The standard library's bounded channel, with a receiver that can also wait in simulated time.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvError, RecvTimeoutError, SendError, TryIter, TryRecvError, TrySendError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use super::{Process, threads};

pub(crate) struct SyncSender<T> {
    inner: mpsc::SyncSender<T>,
    sent: Arc<Notify>,
}

pub(crate) struct Receiver<T> {
    inner: mpsc::Receiver<T>,
    sent: Arc<Notify>,
}

pub(crate) fn sync_channel<T>(capacity: usize) -> (SyncSender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::sync_channel(capacity);
    let sent = Arc::new(Notify::new());
    (SyncSender { inner: sender, sent: Arc::clone(&sent) }, Receiver { inner: receiver, sent })
}

impl<T> SyncSender<T> {
    pub(crate) fn try_send(&self, value: T) -> Result<(), TrySendError<T>> {
        self.inner.try_send(value)?;
        self.sent.notify_one();
        Ok(())
    }

    pub(crate) fn send(&self, value: T) -> Result<(), SendError<T>> {
        if Process::current().is_none() {
            return self.inner.send(value);
        }

        match self.inner.try_send(value) {
            Ok(()) => self.sent.notify_one(),
            Err(TrySendError::Disconnected(value)) => return Err(SendError(value)),
            Err(TrySendError::Full(_)) => panic!("a full queue blocks the replica's thread"),
        }
        Ok(())
    }
}

impl<T> Receiver<T> {
    pub(crate) fn try_recv(&self) -> Result<T, TryRecvError> {
        self.inner.try_recv()
    }

    pub(crate) fn try_iter(&self) -> TryIter<'_, T> {
        self.inner.try_iter()
    }

    pub(crate) fn recv(&self) -> Result<T, RecvError> {
        if threads::is_simulated() { threads::block_on(self.receive()) } else { self.inner.recv() }
    }

    pub(crate) fn recv_timeout(&self, limit: Duration) -> Result<T, RecvTimeoutError> {
        if !threads::is_simulated() {
            return self.inner.recv_timeout(limit);
        }

        match threads::block_on(timeout(limit, self.receive())) {
            Ok(received) => received.map_err(RecvTimeoutError::from),
            Err(_) => Err(RecvTimeoutError::Timeout),
        }
    }

    async fn receive(&self) -> Result<T, RecvError> {
        loop {
            match self.inner.try_recv() {
                Ok(value) => return Ok(value),
                Err(TryRecvError::Disconnected) => return Err(RecvError),
                Err(TryRecvError::Empty) => self.sent.notified().await,
            }
        }
    }
}
