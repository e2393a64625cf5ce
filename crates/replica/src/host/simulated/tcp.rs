//! Tokio's TCP types, as far as the replica uses them, on either the real or the simulated network.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;

use super::socket::Socket;
use super::{Process, network};

pub(crate) enum TcpListener {
    Real(tokio::net::TcpListener),
    Simulated(Mutex<mpsc::Receiver<Socket>>),
}

impl TcpListener {
    pub(crate) fn from_std(listener: std::net::TcpListener) -> io::Result<TcpListener> {
        tokio::net::TcpListener::from_std(listener).map(TcpListener::Real)
    }

    pub(crate) async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match self {
            TcpListener::Real(listener) => {
                listener.accept().await.map(|(stream, from)| (TcpStream::Real(stream), from))
            }
            TcpListener::Simulated(backlog) => {
                let socket = poll_fn(|context| backlog.lock().poll_recv(context)).await;
                let socket = socket.expect("only one process has the node's address");
                let from = network::address(socket.peer);
                Ok((TcpStream::Simulated(socket), from))
            }
        }
    }
}

pub(crate) enum TcpStream {
    Real(tokio::net::TcpStream),
    Simulated(Socket),
}

impl TcpStream {
    pub(crate) async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
        match Process::current() {
            Some(process) => process.world.network.connect(process.node, address).await.map(TcpStream::Simulated),
            None => tokio::net::TcpStream::connect(address).await.map(TcpStream::Real),
        }
    }

    pub(crate) fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        match self {
            TcpStream::Real(stream) => stream.set_nodelay(nodelay),
            TcpStream::Simulated(_) => Ok(()),
        }
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            TcpStream::Real(stream) => stream.local_addr(),
            TcpStream::Simulated(socket) => Ok(network::address(socket.local)),
        }
    }

    pub(crate) fn peer_addr(&self) -> io::Result<SocketAddr> {
        match self {
            TcpStream::Real(stream) => stream.peer_addr(),
            TcpStream::Simulated(socket) => Ok(network::address(socket.peer)),
        }
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            TcpStream::Real(stream) => Pin::new(stream).poll_read(context, buffer),
            TcpStream::Simulated(socket) => socket.receive(context.waker(), buffer),
        }
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            TcpStream::Real(stream) => Pin::new(stream).poll_write(context, bytes),
            TcpStream::Simulated(socket) => socket.send(context.waker(), bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            TcpStream::Real(stream) => Pin::new(stream).poll_shutdown(context),
            TcpStream::Simulated(socket) => {
                socket.finish();
                Poll::Ready(Ok(()))
            }
        }
    }
}
