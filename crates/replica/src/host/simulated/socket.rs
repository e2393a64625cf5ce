//! A connection in the simulated network. It has no task of its own: the reader waits until the next packet is due.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::ReadBuf;
use tokio::time::{Instant, Sleep, sleep_until};

use super::network::{Direction, Network};

/// Maximum size of a packet. The connections on a throttled link take turns with one packet each.
const MAX_PACKET_BYTES: usize = 4 << 10;
/// Maximum size of a packet that passes a link which drops large ones.
const MAX_SMALL_PACKET_BYTES: usize = 1_400;
/// Maximum number of packets in flight in one direction.
const MAX_PACKETS: usize = 256;

struct Packet {
    /// An empty packet ends the stream.
    bytes: Bytes,
    arrival: Instant,
    /// True if `arrival` includes the wait for a throttled link.
    is_throttled: bool,
}

/// One direction of a connection.
pub(super) struct Pipe {
    pub is_reset: bool,
    packets: VecDeque<Packet>,
    /// If the reader has closed its socket, the time at which the writer can know that.
    abandoned: Option<Instant>,
    timer: Pin<Box<Sleep>>,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pipe {
    fn new() -> Pipe {
        let timer = Box::pin(sleep_until(Instant::now()));
        Pipe { is_reset: false, packets: VecDeque::new(), abandoned: None, timer, reader: None, writer: None }
    }

    pub(super) fn wake(&mut self) {
        for waker in [self.reader.take(), self.writer.take()].into_iter().flatten() {
            waker.wake();
        }
    }
}

fn poll_until(timer: &mut Pin<Box<Sleep>>, time: Instant, waker: &Waker) -> Poll<()> {
    if time <= Instant::now() {
        return Poll::Ready(());
    }
    timer.as_mut().reset(time);
    timer.as_mut().poll(&mut Context::from_waker(waker))
}

/// One end of a connection.
pub(crate) struct Socket {
    pub(super) local: u64,
    pub(super) peer: u64,
    network: Arc<Network>,
    incoming: Arc<Mutex<Pipe>>,
    outgoing: Arc<Mutex<Pipe>>,
}

impl Socket {
    pub(super) fn pair(network: &Arc<Network>, (from, to): Direction) -> (Socket, Socket) {
        let there = Arc::new(Mutex::new(Pipe::new()));
        let back = Arc::new(Mutex::new(Pipe::new()));
        let end =
            |local, peer, incoming, outgoing| Socket { local, peer, network: Arc::clone(network), incoming, outgoing };
        (end(from, to, Arc::clone(&back), Arc::clone(&there)), end(to, from, there, back))
    }

    pub(super) fn pipes(&self) -> [Weak<Mutex<Pipe>>; 2] {
        [Arc::downgrade(&self.incoming), Arc::downgrade(&self.outgoing)]
    }

    /// Returns when something that is sent now reaches the peer.
    fn arrival(&self) -> Instant {
        Instant::now() + self.network.link((self.local, self.peer)).delay
    }

    pub(super) fn receive(&self, waker: &Waker, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut guard = self.incoming.lock();
        let pipe = &mut *guard;
        if pipe.is_reset {
            return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
        }

        pipe.reader = Some(waker.clone());
        let Some(packet) = pipe.packets.front_mut() else { return Poll::Pending };
        let direction = (self.peer, self.local);
        let link = self.network.link(direction);
        if link.drops || (link.drops_large && packet.bytes.len() > MAX_SMALL_PACKET_BYTES) {
            return Poll::Pending;
        }

        ready!(poll_until(&mut pipe.timer, packet.arrival, waker));
        if packet.bytes.is_empty() {
            return Poll::Ready(Ok(()));
        }
        if let Some(rate) = link.bits_per_second
            && !packet.is_throttled
        {
            packet.is_throttled = true;
            packet.arrival = self.network.occupy(direction, packet.bytes.len(), rate);
            ready!(poll_until(&mut pipe.timer, packet.arrival, waker));
        }

        let count = packet.bytes.len().min(buffer.remaining());
        buffer.put_slice(&packet.bytes.split_to(count));
        if packet.bytes.is_empty() {
            pipe.packets.pop_front();
        }
        self.network.count_received(self.local, count);
        pipe.reader = None;
        pipe.wake();
        Poll::Ready(Ok(()))
    }

    pub(super) fn send(&self, waker: &Waker, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut guard = self.outgoing.lock();
        let pipe = &mut *guard;
        let is_known = |time: Instant| time <= Instant::now() && !self.network.link((self.peer, self.local)).drops;
        if pipe.is_reset || pipe.abandoned.is_some_and(is_known) {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        if bytes.is_empty() || pipe.abandoned.is_some() {
            return Poll::Ready(Ok(bytes.len()));
        }
        if pipe.packets.len() >= MAX_PACKETS {
            pipe.writer = Some(waker.clone());
            return Poll::Pending;
        }

        // Setting the reader's timer from here saves one poll of its task for each message.
        let arrival = self.arrival();
        if pipe.packets.is_empty()
            && let Some(reader) = &pipe.reader
            && poll_until(&mut pipe.timer, arrival, reader).is_ready()
        {
            reader.wake_by_ref();
        }

        let count = bytes.len().min(MAX_PACKET_BYTES);
        pipe.packets.push_back(Packet { bytes: Bytes::copy_from_slice(&bytes[..count]), arrival, is_throttled: false });
        Poll::Ready(Ok(count))
    }

    /// Ends the outgoing stream.
    pub(super) fn finish(&self) {
        let mut pipe = self.outgoing.lock();
        pipe.packets.push_back(Packet { bytes: Bytes::new(), arrival: self.arrival(), is_throttled: false });
        pipe.wake();
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.finish();
        let mut pipe = self.incoming.lock();
        pipe.abandoned = Some(self.arrival());
        pipe.wake();
    }
}
