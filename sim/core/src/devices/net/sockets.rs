//! Sockets: the mailboxes of a node, and its reply port.

use std::any::Any;
use std::collections::VecDeque;
use std::task::Waker;

use super::udp::Udp;
use crate::base::ports::{BindError, Port, REPLY_PORT};
use crate::base::slab::Slab;
use crate::base::{Addr, PerSecond};
use crate::trace::RecordId;

/// A datagram that waits in a mailbox, and the record of its arrival, if there is one.
pub(crate) struct Arrived {
    pub from: Addr,
    pub arrival: Option<RecordId>,
    pub payload: Vec<u8>,
}

pub(crate) struct Mailbox {
    port: u16,
    pub queue: VecDeque<Arrived>,
    pub waker: Option<Waker>,
}

/// The sockets of one incarnation.
#[derive(Default)]
pub struct Sockets {
    bound: Vec<Mailbox>,
    /// The sockets of programs, which get the datagrams for ports without a mailbox.
    pub udp: Slab<Udp>,
    /// The receiver at the reply port, from the first call on.
    replies: Option<Box<dyn Port>>,
    /// Datagrams and segments received in this run: the node's share of the load.
    pub received: PerSecond,
}

impl Sockets {
    pub(crate) fn bind(&mut self, port: u16) -> Result<(), BindError> {
        if self.is_bound(port) {
            return Err(BindError::InUse(port));
        }
        self.bound.push(Mailbox { port, queue: VecDeque::new(), waker: None });
        Ok(())
    }

    fn is_bound(&self, port: u16) -> bool {
        self.has_mailbox(port) || self.udp.iter().any(|(_, udp)| udp.local.port() == port)
    }

    pub(super) fn has_mailbox(&self, port: u16) -> bool {
        self.bound.iter().any(|mailbox| mailbox.port == port)
    }

    /// The receiver at the reply port. Its type is the same for the whole run.
    #[inline]
    pub(crate) fn replies<P: Port + Default>(&mut self) -> &mut P {
        let port = self.replies.get_or_insert_with(|| Box::new(P::default()));
        (port.as_mut() as &mut dyn Any).downcast_mut().expect("one kind of port receives replies")
    }

    pub(crate) fn unbind(&mut self, port: u16) -> Option<Waker> {
        let at = self.bound.iter().position(|mailbox| mailbox.port == port)?;
        self.bound.remove(at).waker
    }

    /// A node has a handful of ports: a scan beats a map.
    #[inline]
    pub(crate) fn mailbox(&mut self, port: u16) -> Option<&mut Mailbox> {
        self.bound.iter_mut().find(|mailbox| mailbox.port == port)
    }

    /// Puts a message into the mailbox of its port. Gives it back if no socket is bound to the port.
    #[inline]
    pub(crate) fn receive(
        &mut self,
        from: Addr,
        port: u16,
        payload: Vec<u8>,
        arrival: Option<RecordId>,
    ) -> Result<Option<Waker>, Vec<u8>> {
        if port == REPLY_PORT {
            return Ok(self.replies.as_mut().and_then(|port| port.receive(payload)));
        }
        let Some(mailbox) = self.mailbox(port) else { return Err(payload) };
        mailbox.queue.push_back(Arrived { from, arrival, payload });
        Ok(mailbox.waker.take())
    }

    /// Closes all ports, which loses their datagrams. Returns the wakers of the waiting tasks.
    pub(crate) fn close(&mut self) -> Vec<Waker> {
        self.udp = Slab::default();
        let bound = self.bound.drain(..).filter_map(|mailbox| mailbox.waker);
        bound.chain(self.replies.iter_mut().flat_map(|port| port.close())).collect()
    }
}
