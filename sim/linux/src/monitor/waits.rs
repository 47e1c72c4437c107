//! Tells the harness what the threads of a program are waiting for.

use seedbed_core::base::Addr;
use seedbed_core::world::{self, Awaits, ThreadState};

use crate::abi::socket::Address;
use crate::abi::{Fd, Sysno};
use crate::process::Thread;

pub(super) fn state_of(thread: &Thread) -> ThreadState {
    let has_timer = thread.call.has_deadline.get() || thread.process.timers.any_is_running();
    let continues_alone = has_timer || !thread.is_blocked();
    ThreadState { id: thread.id, steps: thread.cpu.steps.get(), continues_alone, awaits: awaited_by(thread) }
}

fn awaited_by(thread: &Thread) -> Awaits {
    use Sysno::*;
    let (_, [first, ..]) = thread.context().call();
    let descriptor = Fd(first as i32);
    match thread.call.number.get() {
        Some(recvfrom | recvmsg | recvmmsg) => peer_of(thread, descriptor).map_or(Awaits::Input, Awaits::Peer),
        Some(read | readv | write | writev | sendto | sendmsg) => {
            peer_of(thread, descriptor).map_or(Awaits::Other, Awaits::Peer)
        }
        Some(accept | accept4 | poll | ppoll | select | pselect6 | epoll_wait | epoll_pwait | epoll_pwait2) => {
            Awaits::Input
        }
        _ => Awaits::Other,
    }
}

fn peer_of(thread: &Thread, descriptor: Fd) -> Option<Addr> {
    let Address::Inet(peer) = thread.file(descriptor).ok()?.socket().ok()?.peer().ok()? else { return None };
    let node = world::with(|world| world.node_at(peer.ip().to_canonical()))?;
    Some(node.port(peer.port()))
}
