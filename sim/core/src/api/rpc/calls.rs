//! The table of a node's pending calls, which matches replies to callers.

use std::task::{Poll, Waker};

use super::wire::{self, CallId, Frame};
use crate::base::NodeId;
use crate::base::ports::Port;
use crate::base::slab::{Id, Slab};
use crate::world;

enum Reply {
    Awaited(Option<Waker>),
    Here(Vec<u8>),
}

/// The open calls of one incarnation. Each id contains the incarnation, so a reply to an earlier incarnation finds no
/// call.
#[derive(Default)]
pub(crate) struct Calls {
    open: Slab<Reply>,
    incarnation: u32,
}

impl Calls {
    fn open(&mut self, incarnation: u32) -> CallId {
        self.incarnation = incarnation;
        let id = self.open.insert(Reply::Awaited(None));
        CallId { incarnation, slot: id.slot(), generation: id.generation() }
    }

    fn reply(&mut self, call: CallId) -> Option<&mut Reply> {
        if call.incarnation == self.incarnation { self.open.get_mut(call.in_slab()) } else { None }
    }

    fn finish(&mut self, call: CallId) -> Option<Waker> {
        if call.incarnation != self.incarnation {
            return None;
        }
        match self.open.remove(call.in_slab())? {
            Reply::Awaited(waker) => waker,
            Reply::Here(_) => None,
        }
    }
}

impl CallId {
    fn in_slab(self) -> Id<Reply> {
        Id::new(self.slot, self.generation)
    }
}

impl Port for Calls {
    /// Delivers a reply. Only the first reply to a call counts.
    fn receive(&mut self, payload: Vec<u8>) -> Option<Waker> {
        let (frame, _) = wire::split(&payload)?;
        let (Frame::Reply(id) | Frame::Malformed(id)) = frame else { return None };
        let reply = self.reply(id)?;
        let Reply::Awaited(waker) = reply else { return None };
        let waker = waker.take();
        *reply = Reply::Here(payload);
        waker
    }

    fn close(&mut self) -> Vec<Waker> {
        self.open.drain().filter_map(|reply| if let Reply::Awaited(waker) = reply { waker } else { None }).collect()
    }
}

/// An open call of the running node. Dropping it frees the slot.
pub(super) struct Call {
    pub id: CallId,
    node: NodeId,
}

impl Call {
    pub(super) fn open() -> Call {
        world::with(|world| {
            let here = world.kernel.here();
            let incarnation = world.kernel.current.incarnation;
            if !world.kernel.current.alive {
                // A crashed caller gets an id that matches no slot.
                return Call { id: CallId { incarnation: 0, slot: u32::MAX, generation: 0 }, node: here };
            }
            Call { id: world.node(here).sockets.replies::<Calls>().open(incarnation), node: here }
        })
    }

    /// Awaits the next reply frame.
    pub(super) async fn reply(&self) -> Vec<u8> {
        std::future::poll_fn(|cx| {
            world::with(|world| {
                let calls = world.node(self.node).sockets.replies::<Calls>();
                let Some(reply) = calls.reply(self.id) else { return Poll::Pending };
                match reply {
                    Reply::Here(payload) => {
                        let payload = std::mem::take(payload);
                        *reply = Reply::Awaited(None);
                        Poll::Ready(payload)
                    }
                    Reply::Awaited(waker) => {
                        if !waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
                            let old = waker.replace(cx.waker().clone());
                            world.kernel.discard(old);
                        }
                        Poll::Pending
                    }
                }
            })
        })
        .await
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        world::try_with(|world| {
            let waker = world.node(self.node).sockets.replies::<Calls>().finish(self.id);
            world.kernel.discard(waker);
        });
    }
}
