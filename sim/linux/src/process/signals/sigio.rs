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

/// Events are announced while the world is borrowed, so a task sends the signal.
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
            self.waker.take().into_iter().for_each(wake);
        }
    }
}

impl Drop for Notifier {
    fn drop(&mut self) {
        self.task.get().inspect(|task| task.abort());
    }
}

/// Sends the signals of a file until the result is dropped. `None` if the file has no events.
pub(crate) fn watch(file: &Rc<OpenFile>) -> Option<Rc<dyn Watcher>> {
    let notifier = Rc::<Notifier>::default();
    file.pollable().and_then(Pollable::wait_queue)?.watch(Rc::<Notifier>::downgrade(&notifier));
    _ = notifier.task.set(task::spawn(run(Rc::downgrade(&notifier), Rc::downgrade(file))).abort_handle());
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
