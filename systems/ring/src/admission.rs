//! Admission control: an overloaded node sheds the requests that it cannot answer in time.
//!
//! Without it, an overload sustains itself (a *metastable failure*). Once the queue of a store is longer than the
//! timeout, each write to that replica times out, and is executed all the same. The coordinator repeats it at one
//! fallback node after another, and each of those hands it to all owners again. Likewise, clients repeat the reads that
//! miss their quorum. That extra work keeps the queues long at a load that the nodes could otherwise handle.
//!
//! - A write is dropped if it has waited for half of its sender's timeout, which leaves the other half for its
//!   execution. Cassandra drops expired mutations too.
//! - Only one client's write at a time joins the queue of the store, so writes that have begun elsewhere come first.
//! - A client's read is refused while several requests wait for the CPU, like Riak's reply `overload`.
//!
//! A dropped write gets no reply, because its refusal would have to be durable, and would cost as much as the write.

use std::cell::Cell;
use std::rc::Rc;

use seedbed::sync::{Mutex, MutexGuard};
use seedbed::{observe, planted, time};

use crate::Params;
use crate::events::Shed;
use crate::messages::Request;

/// Reads are refused while so many requests wait for the CPU.
const MAX_BACKLOG: usize = 3;

/// The queues of a node.
pub(super) struct Admission {
    params: Rc<Params>,
    /// The number of accepted requests whose tasks have not run yet.
    backlog: Cell<usize>,
    /// The queue of clients' writes, which leads into `store`.
    clients: Mutex<()>,
    /// The queue of all writes.
    store: Mutex<()>,
}

/// The permission to execute a request. That of a write holds back the next write until it is dropped.
#[derive(Default)]
pub(super) struct Permit<'a> {
    _client: Option<MutexGuard<'a, ()>>,
    _store: Option<MutexGuard<'a, ()>>,
}

impl Admission {
    pub(super) fn new(params: &Rc<Params>) -> Admission {
        Admission { params: params.clone(), backlog: Cell::new(0), clients: Mutex::new(()), store: Mutex::new(()) }
    }

    fn sheds_load(&self) -> bool {
        if planted!("ring.admits-everything") {
            return false;
        }
        self.params.load_shedding
    }

    /// Decides whether a request that has just arrived gets a task, which must begin with [`Admission::admit`].
    pub(super) fn accept(&self, request: &Request) -> bool {
        if matches!(request, Request::Get { .. }) && self.backlog.get() >= MAX_BACKLOG && self.sheds_load() {
            observe!(Shed { is_write: false });
            return false;
        }
        self.backlog.set(self.backlog.get() + 1);
        true
    }

    /// Waits until an accepted request may be executed. None if it is dropped.
    pub(super) async fn admit(&self, request: &Request) -> Option<Permit<'_>> {
        self.backlog.set(self.backlog.get() - 1);
        let request = if let Request::Fenced(_, request) = request { request } else { request };
        let timeout = match request {
            Request::Put(_) if self.sheds_load() => self.params.client_timeout.duration(),
            Request::Merge(_) if self.sheds_load() => self.params.attempt(),
            _ => return Some(Permit::default()),
        };
        let permit = async {
            let client = if matches!(request, Request::Put(_)) { Some(self.clients.lock().await) } else { None };
            Permit { _client: client, _store: Some(self.store.lock().await) }
        };
        let permit = time::timeout(timeout / 2, permit).await.ok();
        if permit.is_none() {
            observe!(Shed { is_write: true });
        }
        permit
    }
}
