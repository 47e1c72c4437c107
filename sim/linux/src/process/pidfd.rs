//! pidfd_open(2): a descriptor that stands for a process, and is readable once that has ended.

use std::rc::Rc;

use seedbed_core::base::wait_queue::{Events, IN, WaitQueue};

use super::Process;
use crate::fd::stream::{Pollable, Stream, StreamKind, when};

pub(crate) struct PidFd(pub Rc<Process>);

impl Pollable for PidFd {
    fn events(&self) -> Events {
        when(self.0.has_ended(), IN)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.0.relations.changed)
    }
}

impl Stream for PidFd {
    fn kind(&self) -> StreamKind {
        StreamKind::Anonymous("[pidfd]")
    }
}
