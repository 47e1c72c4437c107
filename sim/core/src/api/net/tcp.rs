//! TCP for native nodes, with an interface modelled on tokio's.

use std::future::poll_fn;
use std::net::{Ipv4Addr, Shutdown, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::socket::{Family, Protocol, Socket};
use crate::base::ports::KeepAlive;
use crate::base::wait_queue::{Events, IN, OUT};
use crate::base::{Addr, Errno};
use crate::devices::net::options::Setting;
use crate::world;

/// The backlog that tokio asks for.
const BACKLOG: u32 = 128;

/// The result of a call, unless it would block. Then the task is woken at the next of these events.
#[inline]
fn or_wait<T>(socket: &Socket, events: Events, cx: &Context<'_>, result: Result<T, Errno>) -> Poll<io::Result<T>> {
    if let Err(Errno(libc::EAGAIN | libc::EINPROGRESS | libc::EALREADY)) = result {
        socket.wait_queue().sleep(events, cx.waker());
        return Poll::Pending;
    }
    Poll::Ready(result.map_err(io::Error::from))
}

/// A program on the same node may use a loopback address.
fn addr_of(socket: &Socket, address: SocketAddr) -> Addr {
    world::with(|world| world.node_at(address.ip())).unwrap_or(socket.node()).port(address.port())
}

/// A socket that listens for TCP connections. Dropping it resets any connections that have not been accepted yet.
///
/// ```
/// use std::time::Duration;
/// use seedbed::net::{TcpListener, TcpStream};
/// use tokio::io::{AsyncReadExt, AsyncWriteExt};
///
/// let run = seedbed::simulate(1, |sim| {
///     let server = sim.node("server", || async {
///         let listener = TcpListener::bind(80).unwrap();
///         while let Ok((mut stream, _)) = listener.accept().await {
///             stream.write_all(b"hello").await.unwrap();
///         }
///     });
///     let greeting = sim.client("client", async move {
///         let mut text = String::new();
///         TcpStream::connect(server.port(80)).await?.read_to_string(&mut text).await?;
///         std::io::Result::Ok(text)
///     });
///     sim.wait(greeting, Duration::from_secs(1))
/// })?;
/// assert_eq!(run.value??, "hello");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct TcpListener(Socket);

impl TcpListener {
    /// Listens on `port` of the calling node, or on a free port if `port` is 0. As in tokio, `SO_REUSEADDR` is set and
    /// the backlog is 128. TCP ports are separate from [`UdpSocket`](super::UdpSocket) ports.
    ///
    /// # Errors
    /// Returns `AddrInUse` if the port is in use.
    pub fn bind(port: u16) -> io::Result<TcpListener> {
        let socket = Socket::new(Family::Ipv4, Protocol::Tcp);
        socket.set(Setting::ReuseAddress, 1)?;
        socket.bind(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), port))?;
        socket.listen(BACKLOG)?;
        Ok(TcpListener(socket))
    }

    /// Waits for the next connection, and returns it with the peer's address. This method is cancel-safe.
    ///
    /// # Errors
    /// Returns EBADF if the listener belongs to an incarnation that has crashed.
    pub async fn accept(&self) -> io::Result<(TcpStream, Addr)> {
        let (socket, peer) = poll_fn(|cx| or_wait(&self.0, IN, cx, self.0.accept())).await?;
        Ok((TcpStream(socket), addr_of(&self.0, peer)))
    }

    /// Returns the address to which the listener is bound.
    pub fn local_addr(&self) -> Addr {
        addr_of(&self.0, self.0.local_addr())
    }
}

/// A TCP connection, which is read and written through tokio's [`AsyncRead`] and [`AsyncWrite`]. Dropping the stream
/// closes the connection. See [`TcpListener`] for an example, and [the module documentation](super#tcp) for the effects
/// of faults.
///
/// Reads and writes may be short. They fail with the same errors as on Linux: `ConnectionReset`, `BrokenPipe` and
/// `TimedOut`.
pub struct TcpStream(Socket);

impl TcpStream {
    /// Connects the calling node to a listener.
    ///
    /// # Errors
    /// Returns `ConnectionRefused` if the other node is powered on but nothing is listening, `TimedOut` if it does not
    /// respond for 131 s, and `NetworkUnreachable` if `to` is not a node of the cluster.
    pub async fn connect(to: Addr) -> io::Result<TcpStream> {
        TcpStream::connect_to_ip(SocketAddr::new(to.node.host().ip().into(), to.port)).await
    }

    /// As [`TcpStream::connect`], for a program that listens only on an address such as that of loopback.
    #[doc(hidden)]
    pub async fn connect_to_ip(to: SocketAddr) -> io::Result<TcpStream> {
        let socket = Socket::new(if to.is_ipv4() { Family::Ipv4 } else { Family::Ipv6 }, Protocol::Tcp);
        poll_fn(|cx| or_wait(&socket, OUT, cx, socket.connect(to))).await?;
        Ok(TcpStream(socket))
    }

    /// Returns the local address of the connection.
    pub fn local_addr(&self) -> Addr {
        addr_of(&self.0, self.0.local_addr())
    }

    /// Returns the address of the peer.
    ///
    /// # Errors
    /// Returns `NotConnected` once the connection has ended.
    pub fn peer_addr(&self) -> io::Result<Addr> {
        Ok(addr_of(&self.0, self.0.peer_addr()?))
    }

    /// Reads data without removing it from the stream, waiting if none has arrived. This method is cancel-safe.
    ///
    /// # Errors
    /// Returns the same errors as a read.
    pub async fn peek(&self, buffer: &mut [u8]) -> io::Result<usize> {
        poll_fn(|cx| self.poll_recv(cx, &mut ReadBuf::new(buffer), true)).await
    }

    #[inline]
    fn poll_recv(&self, cx: &Context<'_>, buffer: &mut ReadBuf<'_>, peek: bool) -> Poll<io::Result<usize>> {
        let received = self.0.recv_with(buffer.remaining(), peek, &mut |part| buffer.put_slice(part));
        or_wait(&self.0, IN, cx, received.map(|received| received.len))
    }

    /// Sets `TCP_NODELAY`, with which a small write is sent even while earlier data is unacknowledged. It is off by
    /// default.
    ///
    /// # Errors
    /// Returns EBADF if the stream belongs to an incarnation that has crashed.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        self.set(Setting::NoDelay, nodelay.into())
    }

    /// Sets `SO_KEEPALIVE`, with which a silent peer is probed while no data is waiting to be delivered to it. It is
    /// off by default.
    ///
    /// # Errors
    /// Returns `InvalidInput` if a value is out of range.
    pub fn set_keepalive(&self, keep_alive: Option<KeepAlive>) -> io::Result<()> {
        if let Some(KeepAlive { idle, interval, probes }) = keep_alive {
            self.set(Setting::KeepIdle, idle.as_secs().into())?;
            self.set(Setting::KeepInterval, interval.as_secs().into())?;
            self.set(Setting::KeepCount, probes.into())?;
        }
        self.set(Setting::KeepAlive, keep_alive.is_some().into())
    }

    /// Sets `TCP_USER_TIMEOUT`, the time for which data may wait for the peer, in whole milliseconds. The timeout also
    /// overrides the number of keep-alive probes. It is off by default.
    ///
    /// # Errors
    /// Returns `InvalidInput` if the timeout is 2³¹ ms or longer.
    pub fn set_user_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        self.set(Setting::UserTimeout, timeout.map_or(0, |timeout| timeout.as_millis()))
    }

    /// Sets `SO_LINGER` with a timeout of 0, so that dropping the stream resets the connection and discards unsent
    /// data.
    ///
    /// # Errors
    /// Returns EBADF if the stream belongs to an incarnation that has crashed.
    pub fn set_zero_linger(&self) -> io::Result<()> {
        self.set(Setting::Linger, 0)
    }

    fn set(&self, setting: Setting, value: u128) -> io::Result<()> {
        Ok(self.0.set(setting, value.try_into().map_err(|_| Errno(libc::EINVAL))?)?)
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll_recv(cx, buffer, false).map_ok(drop)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        or_wait(&self.0, OUT, cx, self.0.send(data, None))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        or_wait(&self.0, OUT, cx, self.0.shutdown(Shutdown::Write))
    }
}

impl fmt::Debug for TcpListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TcpListener").field("node", &self.0.node()).finish_non_exhaustive()
    }
}

impl fmt::Debug for TcpStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TcpStream").field("node", &self.0.node()).finish_non_exhaustive()
    }
}
