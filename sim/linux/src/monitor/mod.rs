//! Watches programs for failures, and explains them. These are oracles of the simulator, and no part of Linux.
//!
//! | file | contents |
//! |---|---|
//! | `backtraces` | where the threads of a program are, and what they are doing |
//! | `failures` | how a program fails its node or the run |
//! | `panics` | how the panic of a Rust program is noticed |
//! | `runtimes` | how a panic of Go and an uncaught exception of Java are noticed |
//! | `assertions` | the lines of Antithesis' SDK |

pub(crate) mod assertions;
pub(crate) mod backtraces;
pub(crate) mod failures;
mod panics;
pub(crate) mod runtimes;

use std::fmt::Write;
use std::rc::Rc;

use seedbed_core::base::NodeId;
use seedbed_core::world::RunningProgram;

use crate::abi::signal::SigInfo;
use crate::abi::socket::Address;
use crate::abi::{Fd, INIT, Sysno};
use crate::fd::stream::CallingThread;
use crate::process::{Process, Thread};

/// The most threads, and the most connections, that a failure lists.
const MAX_LISTED: usize = 16;

impl CallingThread for Thread {
    fn append_random(&self, len: usize, into: &mut Vec<u8>) {
        into.extend(self.random_bytes().take(len));
    }

    fn write_assertions(&self, bytes: &[u8]) {
        assertions::write(self, bytes);
    }

    fn print(&self, bytes: &[u8], print: &dyn Fn()) {
        runtimes::collect(self, bytes);
        panics::print(self, bytes, print);
    }
}

impl RunningProgram for Process {
    fn terminate(&self) -> bool {
        let is_server = self.program.is_server && !self.has_ended();
        if is_server {
            self.is_terminating.set(true);
            self.send(SigInfo::from_process(libc::SIGTERM, libc::SI_USER, INIT));
        }
        is_server
    }

    fn has_abandoned_line(&self) -> bool {
        let is_waiting = |thread: &Rc<Thread>| {
            thread.call.number.get().is_some_and(|call| ![Sysno::write, Sysno::writev].contains(&call))
        };
        self.program.is_server && self.console.has_partial_line() && self.threads().iter().all(is_waiting)
    }

    fn end_line(&self) {
        self.console.flush();
    }

    fn describe(&self, node: NodeId) -> Option<String> {
        if self.has_ended() {
            return None;
        }
        let mut text = format!("{} on {}:{}", self.name(), node.name(), backtraces::describe_threads(self));
        let descriptors = self.descriptors.borrow();
        let peers = descriptors.files().filter_map(|(fd, file)| match file.socket().ok()?.peer().ok()? {
            Address::Inet(peer) => Some((fd, peer)),
            _ => None,
        });
        for (Fd(number), peer) in peers.take(MAX_LISTED) {
            let name = NodeId::with_ip(peer.ip().to_canonical()).map(|node| format!("{}:{}", node.name(), peer.port()));
            _ = write!(text, "\n  descriptor {number} is connected to {}", name.unwrap_or_else(|| peer.to_string()));
        }
        Some(text + &failures::last_lines(self))
    }
}
