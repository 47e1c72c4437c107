//! The names that the Unix sockets of a node have bound.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use seedbed_core::base::Errno;

use super::endpoint::Endpoint;
use crate::abi::Result;
use crate::abi::errno::{EADDRINUSE, ECONNREFUSED};
use crate::host::declined::decline;

/// Linux's limit with the usual `RLIMIT_NOFILE`. Sockets can hold each other in a chain, which is closed recursively.
const MAX_IN_FLIGHT: usize = 1024;

/// What a socket is found by. A path counts only through its inode, so the file can be renamed and linked.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Inode(u64),
    /// Each type of socket has an abstract namespace of its own.
    Abstract(i32, Vec<u8>),
}

#[derive(Default)]
pub(super) struct Namespace {
    bound: RefCell<BTreeMap<Key, Weak<Endpoint>>>,
    /// The number of names that the kernel has chosen.
    autobound: Cell<u32>,
    /// The sockets to which descriptors were sent.
    holders: RefCell<Vec<Weak<Endpoint>>>,
    /// Each unread message with descriptors has a clone of this.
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
        // Closed sockets leave whenever the table has doubled, which takes constant time for each.
        if bound.len().is_power_of_two() {
            bound.retain(|_, endpoint| endpoint.strong_count() > 0);
        }
        bound.insert(key, Rc::downgrade(endpoint));
        Ok(())
    }

    /// A free abstract name of five hexadecimal digits: see "Autobind feature" in unix(7).
    pub(super) fn free_name(&self, style: i32) -> Vec<u8> {
        let names = std::iter::repeat_with(|| self.autobound.replace(self.autobound.get() + 1) % 0x10_0000);
        let mut names = names.map(|number| format!("{number:05x}").into_bytes());
        names.find(|name| self.find(&Key::Abstract(style, name.clone())).is_err()).expect("the names never end")
    }

    /// Notes that descriptors are sent to a socket, and returns what their message has to keep until it is dropped.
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

/// A socket that waits in its own queue is never closed. Linux collects such garbage at once; here it ends with the
/// incarnation, so that no run leaks memory.
impl Drop for Namespace {
    fn drop(&mut self) {
        for holder in self.holders.take().iter().filter_map(Weak::upgrade) {
            drop(holder.queue.take());
        }
    }
}
