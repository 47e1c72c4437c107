//! signalfd(2): a descriptor from which a thread reads its own pending signals and those of its process.

use std::cell::Cell;
use std::rc::Rc;

use seedbed_core::base::wait_queue::{Events, IN, WaitQueue};
use zerocopy::IntoBytes;

use crate::abi::errno::{EAGAIN, EINVAL};
use crate::abi::signal::{SignalSet, UNBLOCKABLE};
use crate::abi::{Result, require};
use crate::fd::stream::{CallingThread, Pollable, Stream, StreamKind, announce, when};
use crate::process::{Process, Thread};

/// The size of `struct signalfd_siginfo`.
const RECORD: usize = 128;

pub(crate) struct SignalFd {
    signals: Cell<SignalSet>,
    arrivals: Rc<WaitQueue>,
}

impl SignalFd {
    pub(crate) fn new(process: &Process, signals: SignalSet) -> SignalFd {
        SignalFd { signals: Cell::new(signals & !UNBLOCKABLE), arrivals: process.signals.arrivals.clone() }
    }

    pub(crate) fn set_signals(&self, signals: SignalSet) {
        self.signals.set(signals & !UNBLOCKABLE);
        announce(&self.arrivals, IN);
    }
}

impl Pollable for SignalFd {
    fn events(&self) -> Events {
        when(Thread::running().is_some_and(|thread| thread.pending_signals() & self.signals.get() != 0), IN)
    }

    /// No event holds for all threads.
    fn announced_events(&self) -> Events {
        0
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.arrivals)
    }
}

impl Stream for SignalFd {
    fn kind(&self) -> StreamKind {
        StreamKind::Anonymous("[signalfd]")
    }

    fn read(&self, _: &dyn CallingThread, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        require(limit >= RECORD, EINVAL)?;
        require(self.events() == IN, EAGAIN)?;
        let thread = Thread::running().expect("a thread is reading");
        for info in std::iter::from_fn(|| thread.take_signal(self.signals.get())).take(limit / RECORD) {
            into.extend(info.for_signalfd().as_bytes());
        }
        Ok(())
    }
}
