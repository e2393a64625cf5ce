//! A TCP relay that makes connections slow.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

/// The delays of a relay.
#[derive(Clone, Copy, Default)]
pub(crate) struct SlowLink {
    /// The time before a new connection is passed on.
    pub(crate) setup: Duration,
    /// The pause after each 4 KB that a client sends.
    pub(crate) pause: Duration,
}

impl SlowLink {
    /// Starts a relay to `server`, and returns its address.
    pub(crate) fn to(self, server: SocketAddr) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").expect("cannot listen");
        let address = listener.local_addr().expect("the listener has no address");
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                thread::spawn(move || self.relay(&client, server));
            }
        });
        address
    }

    fn relay(self, client: &TcpStream, server: SocketAddr) {
        thread::sleep(self.setup);
        let Ok(server) = TcpStream::connect(server) else { return };
        thread::scope(|scope| {
            scope.spawn(|| forward(client, &server, self.pause));
            scope.spawn(|| forward(&server, client, Duration::ZERO));
        });
    }
}

fn forward(mut from: &TcpStream, mut to: &TcpStream, pause: Duration) -> io::Result<()> {
    let mut buffer = [0; 4096];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        to.write_all(&buffer[..count])?;
        if count == buffer.len() {
            thread::sleep(pause);
        }
    }
    to.shutdown(Shutdown::Both)
}
