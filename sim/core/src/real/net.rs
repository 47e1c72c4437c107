//! Datagrams and streams between real nodes. The simulator's module of the same name documents each item.

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::task::{Poll, Waker};

use super::tcp::Listeners;
pub use super::tcp::{TcpListener, TcpStream};
use super::wire::Frame;
use super::{transport, world};
pub use crate::base::ports::{BindError, Datagram, KeepAlive};
use crate::base::ports::{Port, REPLY_PORT};
use crate::base::{Addr, codec};

/// A mailbox drops further datagrams once it uses this much memory.
const MAILBOX_BYTES: usize = 64 << 20;

#[derive(Default)]
struct Mailbox {
    queue: VecDeque<Datagram>,
    bytes: usize,
    waker: Option<Waker>,
}

fn memory_of(datagram: &Datagram) -> usize {
    size_of::<Datagram>() + datagram.payload.len()
}

#[derive(Default)]
pub(crate) struct Sockets {
    mailboxes: BTreeMap<u16, Mailbox>,
    replies: Option<Box<dyn Port>>,
    pub(super) listeners: Listeners,
}

impl Sockets {
    /// The receiver of RPC replies, which is created on first use.
    pub(crate) fn replies<P: Port + Default>(&mut self) -> &mut P {
        let port: &mut dyn Any = &mut **self.replies.get_or_insert_with(|| Box::new(P::default()));
        port.downcast_mut().expect("there is one kind of receiver")
    }
}

pub(super) fn with_sockets<R>(f: impl FnOnce(&mut Sockets) -> R) -> R {
    world::with(|world| f(&mut world.node(world.kernel.here()).sockets))
}

/// The address of a port on this node.
pub(super) fn local(port: u16) -> Addr {
    world::with(|world| world.kernel.here().port(port))
}

/// Passes a datagram to a port of this node, or drops it.
pub(super) fn deliver(port: u16, datagram: Datagram) {
    let waker = with_sockets(|sockets| {
        if port == REPLY_PORT {
            return sockets.replies.as_mut()?.receive(datagram.payload);
        }
        let mailbox = sockets.mailboxes.get_mut(&port).filter(|mailbox| mailbox.bytes < MAILBOX_BYTES)?;
        mailbox.bytes += memory_of(&datagram);
        mailbox.queue.push_back(datagram);
        mailbox.waker.take()
    });
    if let Some(waker) = waker {
        waker.wake();
    }
}

pub(crate) fn send_from(port: u16, to: Addr, payload: Vec<u8>) {
    let from = local(port);
    if from.node == to.node {
        deliver(to.port, Datagram { from, payload });
    } else {
        transport::send(to.node, &Frame { from_port: port, to_port: to.port, payload });
    }
}

/// A bound port that sends and receives datagrams.
#[derive(Debug)]
pub struct UdpSocket(Addr);

#[allow(missing_docs, reason = "the simulator's type documents the methods")]
impl UdpSocket {
    pub fn bind(port: u16) -> Result<UdpSocket, BindError> {
        if port == REPLY_PORT {
            return Err(BindError::Reserved);
        }
        if with_sockets(|sockets| sockets.mailboxes.contains_key(&port)) {
            return Err(BindError::InUse(port));
        }
        with_sockets(|sockets| sockets.mailboxes.insert(port, Mailbox::default()));
        Ok(UdpSocket(local(port)))
    }

    pub fn local_addr(&self) -> Addr {
        self.0
    }

    pub fn send_to(&self, payload: impl Into<Vec<u8>>, to: Addr) {
        let payload = payload.into();
        assert!(payload.len() as u64 <= codec::LIMIT, "a datagram of {} bytes is over the limit", payload.len());
        send_from(self.0.port, to, payload);
    }

    pub fn recv_from(&self) -> impl Future<Output = Datagram> + '_ {
        poll_fn(|cx| {
            let Some(datagram) = self.try_recv_from() else {
                self.with_mailbox(|mailbox| mailbox.waker = Some(cx.waker().clone()));
                return Poll::Pending;
            };
            Poll::Ready(datagram)
        })
    }

    pub fn try_recv_from(&self) -> Option<Datagram> {
        self.with_mailbox(|mailbox| mailbox.queue.pop_front().inspect(|taken| mailbox.bytes -= memory_of(taken)))
    }

    fn with_mailbox<R>(&self, f: impl FnOnce(&mut Mailbox) -> R) -> R {
        with_sockets(|sockets| f(sockets.mailboxes.get_mut(&self.0.port).expect("the port is bound")))
    }
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        with_sockets(|sockets| sockets.mailboxes.remove(&self.0.port));
    }
}
