//! The state that the Unix sockets of a node share: the names that they have bound, and the count of descriptors in
//! flight.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use seedbed_core::base::Errno;

use super::endpoint::Endpoint;
use crate::abi::Result;
use crate::abi::errno::{EADDRINUSE, ECONNREFUSED};
use crate::host::declined::decline;

/// The most unread messages with descriptors on a node. Linux limits the descriptors in flight to `RLIMIT_NOFILE`,
/// which is usually this number. The limit also bounds the recursion when a chain of sockets that hold each other is
/// closed.
const MAX_IN_FLIGHT: usize = 1024;

/// The key under which a bound socket is found. A path is represented by its inode, so the socket stays reachable if
/// its file is renamed or linked.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Inode(u64),
    /// Each type of socket has an abstract namespace of its own.
    Abstract(i32, Vec<u8>),
}

#[derive(Default)]
pub(super) struct Namespace {
    bound: RefCell<BTreeMap<Key, Weak<Endpoint>>>,
    /// The number of names that autobinding has tried.
    autobound: Cell<u32>,
    /// The sockets to which descriptors were sent.
    holders: RefCell<Vec<Weak<Endpoint>>>,
    /// Each unread message with descriptors holds a clone of this, so the reference count tells how many there are.
    in_flight: Rc<()>,
}

seedbed_core::node_local! {
    static NAMESPACE: Rc<Namespace> = Rc::default();
}

impl Namespace {
    pub(super) fn of_node() -> Rc<Namespace> {
        NAMESPACE.with(Rc::clone)
    }

    pub(super) fn find(&self, key: &Key) -> Result<Rc<Endpoint>> {
        let found = self.bound.borrow().get(key).and_then(Weak::upgrade);
        found.filter(|endpoint| !endpoint.is_closed.get()).ok_or(ECONNREFUSED)
    }

    pub(super) fn bind(&self, key: Key, endpoint: &Rc<Endpoint>) -> Result<()> {
        if self.find(&key).is_ok() {
            return Err(EADDRINUSE);
        }
        let mut bound = self.bound.borrow_mut();
        // The entries of closed sockets are removed only at these sizes, to amortize the cost.
        if bound.len().is_power_of_two() {
            bound.retain(|_, endpoint| endpoint.strong_count() > 0);
        }
        bound.insert(key, Rc::downgrade(endpoint));
        Ok(())
    }

    /// A free abstract name of five hexadecimal digits: see "Autobind feature" in unix(7).
    pub(super) fn free_name(&self, style: i32) -> Vec<u8> {
        loop {
            let number = self.autobound.get();
            self.autobound.set(number + 1);
            let name = format!("{:05x}", number % 0x10_0000).into_bytes();
            if self.find(&Key::Abstract(style, name.clone())).is_err() {
                return name;
            }
        }
    }

    /// Accounts for a message that passes descriptors to `endpoint`. Returns a token, which the message must hold until
    /// it is dropped.
    pub(super) fn admit_rights(&self, endpoint: &Rc<Endpoint>) -> Result<Rc<()>> {
        if Rc::strong_count(&self.in_flight) > MAX_IN_FLIGHT {
            return Err(decline("more than 1,024 unread messages with descriptors", Errno(libc::ETOOMANYREFS)));
        }
        let mut holders = self.holders.borrow_mut();
        holders.retain(|holder| holder.strong_count() > 0 && holder.as_ptr() != Rc::as_ptr(endpoint));
        holders.push(Rc::downgrade(endpoint));
        Ok(self.in_flight.clone())
    }
}

/// A socket whose descriptor is in its own receive queue forms a reference cycle, and is never closed. Linux has a
/// garbage collector for such cycles. Here they are broken when the incarnation ends, so that no run leaks memory.
impl Drop for Namespace {
    fn drop(&mut self) {
        for holder in self.holders.take().iter().filter_map(Weak::upgrade) {
            drop(holder.queue.take());
        }
    }
}
