//! Streams between real nodes. Each is a TCP connection to the server's only real port, and its greeting names the port
//! of the listener. So a stream gets the same check of its cluster as datagrams do, and no client can accept one.

#![allow(missing_docs, reason = "the simulator's types document the methods")]

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Mutex, mpsc};

use super::net::{local, with_sockets};
use super::transport;
use crate::base::Addr;
use crate::base::ports::KeepAlive;

/// The most connections that may wait for `accept`.
const BACKLOG: usize = 128;
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// A greeted connection, and the address of its peer.
type Connection = (tokio::net::TcpStream, Addr);

#[derive(Default)]
pub(super) struct Listeners {
    backlogs: BTreeMap<u16, mpsc::Sender<Connection>>,
    last_ephemeral_port: u16,
}

impl Listeners {
    /// Returns the next high port on which nothing listens.
    fn ephemeral_port(&mut self) -> io::Result<u16> {
        let next = self.last_ephemeral_port.wrapping_add(1).max(FIRST_EPHEMERAL_PORT);
        let mut candidates = (next..=u16::MAX).chain(FIRST_EPHEMERAL_PORT..next);
        let port = candidates.find(|port| !self.backlogs.contains_key(port)).ok_or(ErrorKind::AddrInUse)?;
        self.last_ephemeral_port = port;
        Ok(port)
    }
}

/// Reserves a place in the backlog of the listener on a port, unless there is no listener or no room.
pub(super) fn reserve_backlog(port: u16) -> Option<mpsc::OwnedPermit<Connection>> {
    with_sockets(|sockets| sockets.listeners.backlogs.get(&port).cloned())?.try_reserve_owned().ok()
}

#[derive(Debug)]
pub struct TcpListener {
    local: Addr,
    backlog: Mutex<mpsc::Receiver<Connection>>,
}

impl TcpListener {
    pub fn bind(port: u16) -> io::Result<TcpListener> {
        let (sender, backlog) = mpsc::channel(BACKLOG);
        let port = with_sockets(|sockets| {
            let listeners = &mut sockets.listeners;
            let port = if port == 0 { listeners.ephemeral_port()? } else { port };
            if listeners.backlogs.contains_key(&port) {
                return Err(io::Error::from(ErrorKind::AddrInUse));
            }
            listeners.backlogs.insert(port, sender);
            Ok(port)
        })?;
        Ok(TcpListener { local: local(port), backlog: Mutex::new(backlog) })
    }

    pub async fn accept(&self) -> io::Result<(TcpStream, Addr)> {
        let (stream, peer) = self.backlog.lock().await.recv().await.expect("the sender lives as long as the listener");
        Ok((TcpStream { stream, local: self.local, peer }, peer))
    }

    pub fn local_addr(&self) -> Addr {
        self.local
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        with_sockets(|sockets| sockets.listeners.backlogs.remove(&self.local.port));
    }
}

#[derive(Debug)]
pub struct TcpStream {
    stream: tokio::net::TcpStream,
    local: Addr,
    peer: Addr,
}

impl TcpStream {
    /// Unlike the simulator, this fails with `TimedOut` after a second of silence.
    pub async fn connect(to: Addr) -> io::Result<TcpStream> {
        if to.port == 0 {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        let port = with_sockets(|sockets| sockets.listeners.ephemeral_port())?;
        let (stream, greeting) = transport::connect(port, to).await?;
        if greeting.from != to {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        Ok(TcpStream { stream, local: local(port), peer: to })
    }

    pub fn local_addr(&self) -> Addr {
        self.local
    }

    pub fn peer_addr(&self) -> io::Result<Addr> {
        self.stream.peer_addr().map(|_| self.peer)
    }

    pub async fn peek(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.peek(buffer).await
    }

    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        self.stream.set_nodelay(nodelay)
    }

    pub fn set_keepalive(&self, keep_alive: Option<KeepAlive>) -> io::Result<()> {
        let socket = SockRef::from(&self.stream);
        let Some(KeepAlive { idle, interval, probes }) = keep_alive else { return socket.set_keepalive(false) };
        socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(idle).with_interval(interval).with_retries(probes))
    }

    #[cfg(target_os = "linux")]
    pub fn set_user_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        SockRef::from(&self.stream).set_tcp_user_timeout(timeout)
    }

    /// Only Linux has this option, so the call fails with `Unsupported`.
    #[cfg(not(target_os = "linux"))]
    pub fn set_user_timeout(&self, _: Option<Duration>) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    pub fn set_zero_linger(&self) -> io::Result<()> {
        SockRef::from(&self.stream).set_linger(Some(Duration::ZERO))
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, data)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
