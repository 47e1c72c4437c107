//! The kernel alone, without a world. No future is ever polled.

use std::panic::Location;
use std::task::Waker;

use platform::waker::{VTable, WakeByToken};

use super::*;
use crate::base::seed::Draw;
use crate::base::slab::Id;

const NODE: NodeId = NodeId::new(0);

/// No waker of this kind is ever made, so all wakers are foreign to the kernel.
struct Unused;

static UNUSED: VTable = VTable::new::<Unused>();

impl WakeByToken for Unused {
    fn wake(_: usize) {}

    fn on_clone() -> &'static VTable {
        &UNUSED
    }
}

fn kernel() -> Kernel {
    let mut kernel = Kernel::new(Seed(1), Wakers { vtable: &UNUSED, run: 1 });
    kernel.configure(Policy::Fifo, CpuModel::default());
    kernel.add_cpu();
    kernel.start_cpu(NODE);
    kernel.horizon = 100;
    kernel
}

fn spawn(kernel: &mut Kernel) -> TaskId {
    kernel.spawn_on(NODE, Box::pin(async {}), Location::caller())
}

#[test]
fn due_events_come_before_polls_and_the_horizon_before_its_events() {
    let mut kernel = kernel();
    let task = spawn(&mut kernel);
    kernel.deliver_at(100, Draw(0), Id::new(2, 0));
    kernel.deliver_at(0, Draw(0), Id::new(1, 0));
    kernel.add_timer(50, Waker::noop());
    assert!(matches!(kernel.next(), Step::Deliver(token) if token.slot() == 1));
    let Step::Poll { future, .. } = kernel.next() else { panic!("the task is ready") };
    assert_eq!(kernel.current.task, task);
    kernel.polled(future, false);
    assert!(matches!((kernel.next(), kernel.now), (Step::Wake(_), 50)));
    assert!(matches!((kernel.next(), kernel.now), (Step::Stop(Stop::Horizon), 100)));
}

#[test]
fn a_cancelled_timer_does_not_move_time() {
    let mut kernel = kernel();
    let timer = kernel.add_timer(50, Waker::noop());
    kernel.cancel_timer(timer, 50);
    assert!(matches!(kernel.next(), Step::DropDeferred));
    kernel.deferred_drops.clear();
    assert!(matches!((kernel.next(), kernel.now), (Step::Stop(Stop::Idle), 0)));
}

#[test]
fn a_stopped_cpu_leaves_its_futures_in_spawn_order_whatever_their_slots() {
    let mut kernel = kernel();
    let [first, second] = [(); 2].map(|()| spawn(&mut kernel));
    kernel.abort(first);
    let third = spawn(&mut kernel);
    assert!(third.slot() < second.slot());
    kernel.stop_cpu(NODE);
    let owners = kernel.deferred_drops.iter().map(|deferred| match deferred {
        DeferredDrop::Future(owner, _) => (owner.task, owner.alive),
        _ => panic!("only futures were left"),
    });
    assert_eq!(owners.collect::<Vec<_>>(), [(first, false), (second, false), (third, false)]);
}
