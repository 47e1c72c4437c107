//! `O_ASYNC`: the owner of an open file gets `SIGIO` when input arrives.

use std::cell::{Cell, OnceCell, RefCell};
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::task::{Poll, Waker};

use seedbed_core::api::task::{self, AbortHandle};
use seedbed_core::base::wait_queue::{Events, HUP, IN, Watcher};

use crate::abi::signal::SigInfo;
use crate::fd::OpenFile;
use crate::fd::stream::Pollable;
use crate::process::ProcessTable;

/// Watches a file for input. It cannot send the signal itself, because events are announced while the world is
/// borrowed. So it wakes a task, which does that.
#[derive(Default)]
struct Notifier {
    is_due: Cell<bool>,
    waker: RefCell<Option<Waker>>,
    task: OnceCell<AbortHandle>,
}

impl Watcher for Notifier {
    fn notify(self: Rc<Self>, events: Events, wake: &mut dyn FnMut(Waker)) {
        if events & (IN | HUP) != 0 {
            self.is_due.set(true);
            if let Some(waker) = self.waker.take() {
                wake(waker);
            }
        }
    }
}

impl Drop for Notifier {
    fn drop(&mut self) {
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }
}

/// Sends the signals of a file until the result is dropped. `None` if the file has no events.
pub(crate) fn watch(file: &Rc<OpenFile>) -> Option<Rc<dyn Watcher>> {
    let notifier = Rc::<Notifier>::default();
    let queue = file.pollable().and_then(Pollable::wait_queue)?;
    queue.watch(Rc::<Notifier>::downgrade(&notifier));
    let task = task::spawn(run(Rc::downgrade(&notifier), Rc::downgrade(file))).abort_handle();
    _ = notifier.task.set(task);
    Some(notifier)
}

async fn run(notifier: Weak<Notifier>, file: Weak<OpenFile>) {
    poll_fn(|cx| {
        let Some((notifier, file)) = notifier.upgrade().zip(file.upgrade()) else { return Poll::Ready(()) };
        notifier.waker.replace(Some(cx.waker().clone()));
        if notifier.is_due.take() {
            for owner in ProcessTable::of_node().process_or_group(file.owner.get()) {
                owner.send(SigInfo::from_kernel(libc::SIGIO));
            }
        }
        Poll::Pending
    })
    .await;
}
