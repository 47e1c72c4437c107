//! Connections: messages in order and without gaps, over datagrams.
//!
//! Each end of a connection has an id that its node never reuses, and each frame names both ends, so frames of earlier
//! connections are ignored. One timeout detects loss, partition and crash: an end resets the connection when the next
//! frame in order is late. It then starts a new handshake with a higher id, which resets the peer too.

use crate::base::collections::Map;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{BindError, Datagram, UdpSocket};
use crate::api::sync::mpsc;
use crate::api::time::{self, Instant};
use crate::api::{node, task};
use crate::base::{Addr, codec};

/// A port that keeps a connection to each of its peers, for protocols that expect messages in order. For streams
/// of bytes there is [`TcpStream`](super::TcpStream).
///
/// - Between [`Opened`](ConnectionEvent::Opened) and [`Broken`](ConnectionEvent::Broken), messages arrive in order,
///   once and without gaps, whatever the links do.
/// - A lost message breaks the connection: unlike TCP, nothing is retransmitted. A crash breaks it too, and so does a
///   partition or a pause that outlasts the timeout.
/// - Both ends get `Broken` before any later message. An end that receives nothing gets it after 1 to 1.25 times the
///   timeout.
/// - The first message to a peer opens the connection. A broken connection opens again as soon as the links allow.
///
/// ```
/// use std::time::Duration;
/// use seedbed::net::{ConnectionEvent, Connections};
///
/// let timeout = Duration::from_millis(100);
/// let run = seedbed::simulate(1, |sim| {
///     let server = sim.node("server", move || async move {
///         let mut port = Connections::bind(80, timeout).unwrap();
///         loop {
///             if let ConnectionEvent::Message(ping) = port.recv().await {
///                 port.send_to(ping.payload, ping.from);
///             }
///         }
///     });
///     let client = sim.client("client", async move {
///         let mut port = Connections::bind(80, timeout).unwrap();
///         port.send_to(*b"ping", server.port(80));
///         [port.recv().await, port.recv().await, port.recv().await]
///     });
///     sim.run_for(10 * timeout);
///     sim.crash(server);
///     sim.wait(client, 2 * timeout).unwrap()
/// });
/// use ConnectionEvent::{Broken, Message, Opened};
/// assert!(matches!(run.unwrap().value, [Opened(_), Message(_), Broken(_)]));
/// ```
pub struct Connections {
    port: Rc<Port>,
    events: mpsc::UnboundedReceiver<ConnectionEvent>,
    driver: task::JoinHandle<()>,
}

/// An event of the [`Connections`] of a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConnectionEvent {
    /// A connection to this peer was established.
    Opened(Addr),
    /// The next message of a peer.
    Message(Datagram),
    /// The connection to this peer has ended, or did not open in time for waiting messages. Its last messages may be
    /// lost, in both directions.
    Broken(Addr),
}

impl Connections {
    /// Binds `port` on the calling node. All peers use the same `timeout`, which should be several round trips. After a
    /// drop, the port is free as soon as the node runs its other tasks.
    ///
    /// # Panics
    /// If the timeout is zero.
    pub fn bind(port: u16, timeout: Duration) -> Result<Connections, BindError> {
        assert!(!timeout.is_zero(), "connections need a timeout above zero");
        let (sender, events) = mpsc::unbounded_channel();
        let port = Rc::new(Port { socket: UdpSocket::bind(port)?, timeout, ends: RefCell::default(), sender });
        Ok(Connections { driver: task::spawn(port.clone().drive()), port, events })
    }

    /// Sends a message, or buffers it until the connection is open. Never blocks.
    ///
    /// # Panics
    /// As [`UdpSocket::send_to`].
    pub fn send_to(&self, payload: impl Into<Vec<u8>>, to: Addr) {
        let mut ends = self.port.ends.borrow_mut();
        let end = ends.entry(to).or_insert_with(|| End::new(to));
        if end.remote.is_some() {
            return self.port.transmit(end, Some(payload.into()));
        }
        end.unsent.push(payload.into());
        if end.idle {
            self.port.transmit(end, None);
        }
    }

    /// The next event. Cancel-safe.
    pub async fn recv(&mut self) -> ConnectionEvent {
        self.events.recv().await.expect("the port holds the sender")
    }
}

impl Drop for Connections {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// The incarnation of a node, and a count within it: a later end has a higher number.
type EndId = (u32, u64);

#[derive(Serialize, Deserialize)]
struct Frame {
    from: EndId,
    /// Absent in a handshake: the sender does not know the other end yet.
    to: Option<EndId>,
    /// The number of messages before this frame.
    sequence: u64,
    /// Absent in a handshake and in a keepalive.
    message: Option<Vec<u8>>,
}

/// This node's end of one connection.
struct End {
    peer: Addr,
    id: EndId,
    /// The other end, once the connection is open.
    remote: Option<EndId>,
    unsent: Vec<Vec<u8>>,
    sent: u64,
    received: u64,
    /// Messages that arrived out of order.
    out_of_order: Map<u64, Vec<u8>>,
    /// When the last frame came in order.
    last_received: Instant,
    /// Whether nothing was sent since the last round of keepalives.
    idle: bool,
}

impl End {
    fn new(peer: Addr) -> End {
        crate::node_local! {
            static ENDS: Cell<u64> = Cell::new(0);
        }
        End {
            peer,
            id: (node::incarnation(), ENDS.with(|ends| ends.replace(ends.get() + 1))),
            remote: None,
            unsent: Vec::new(),
            sent: 0,
            received: 0,
            out_of_order: Map::new(),
            last_received: time::now(),
            idle: true,
        }
    }
}

struct Port {
    socket: UdpSocket,
    timeout: Duration,
    ends: RefCell<Map<Addr, End>>,
    sender: mpsc::UnboundedSender<ConnectionEvent>,
}

impl Port {
    /// A task of its own, so that connections stay open while their owner waits for a disk.
    async fn drive(self: Rc<Port>) {
        let mut rounds = time::interval(self.timeout / 4);
        rounds.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
        loop {
            crate::select! {
                datagram = self.socket.recv_from() => match codec::decode(&datagram.payload) {
                    Ok(frame) => self.receive(datagram.from, frame),
                    Err(error) => tracing::warn!(from = %datagram.from, %error, "malformed frame"),
                },
                _ = rounds.tick() => self.keep_alive(),
            }
        }
    }

    fn keep_alive(&self) {
        for end in self.ends.borrow_mut().values_mut() {
            if end.last_received.elapsed() >= self.timeout {
                self.reset(end);
            }
            if end.idle {
                self.transmit(end, None);
            }
            end.idle = true;
        }
    }

    fn receive(&self, peer: Addr, frame: Frame) {
        let mut ends = self.ends.borrow_mut();
        let end = ends.entry(peer).or_insert_with(|| End::new(peer));
        match end.remote {
            Some(remote) if frame.from < remote => return,
            Some(remote) if frame.from > remote => self.reset(end),
            _ => {}
        }
        if frame.to.is_some_and(|to| to != end.id) {
            return;
        }
        if end.remote.replace(frame.from).is_none() {
            self.report(ConnectionEvent::Opened(peer));
            self.transmit(end, None);
            for message in std::mem::take(&mut end.unsent) {
                self.transmit(end, Some(message));
            }
        }
        if frame.sequence == end.received {
            end.last_received = time::now();
        }
        if let Some(message) = frame.message.filter(|_| frame.sequence >= end.received) {
            end.out_of_order.insert(frame.sequence, message);
        }
        while let Some(payload) = end.out_of_order.remove(&end.received) {
            end.received += 1;
            self.report(ConnectionEvent::Message(Datagram { from: peer, payload }));
        }
    }

    fn reset(&self, end: &mut End) {
        if end.remote.is_some() || !end.unsent.is_empty() {
            self.report(ConnectionEvent::Broken(end.peer));
        }
        *end = End::new(end.peer);
    }

    fn transmit(&self, end: &mut End, message: Option<Vec<u8>>) {
        let frame = Frame { from: end.id, to: end.remote, sequence: end.sent, message };
        end.sent += u64::from(frame.message.is_some());
        end.idle = false;
        self.socket.send_to(codec::encode(&frame).expect("a message within the codec's limit"), end.peer);
    }

    fn report(&self, event: ConnectionEvent) {
        // The receiver is dropped only together with the driver.
        let _ = self.sender.send(event);
    }
}
