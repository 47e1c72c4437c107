//! The I/O loop around the core: outputs become messages, jobs and applied entries, and messages become
//! inputs.

use std::rc::Rc;

use seedbed::net::UdpSocket;
use seedbed::{codec, observe};

use super::jobs::Job;
use super::{Apply, Raft};
use crate::core::Output;
use crate::events;
use crate::messages::{Message, Payload};

/// The most buffers that a server keeps for its next messages.
const BUFFERS: usize = 8;

/// The usual size of a buffer in bytes, enough for an append of a small entry. Much larger buffers are not kept.
const BUFFER: usize = 192;

impl Raft {
    /// Performs the output of the core.
    pub(super) fn pump(&self) {
        let mut output = self.0.output.take().unwrap_or_default();
        let mut is_reported = false;
        loop {
            let mut borrowed = self.0.state.borrow_mut();
            let state = &mut *borrowed;
            let is_idle = state.core.is_idle();
            if state.stopped.is_some() || is_idle && is_reported {
                break;
            }
            if !is_idle {
                state.core.output_into(&mut output);
            }
            let clock = || state.clock.ticks();
            state.monitor.output(&state.core, &output, clock);
            drop(borrowed);
            self.report(&output);
            is_reported = true;
            if output.is_empty() {
                break;
            }
            self.carry_out(&mut output);
        }
        self.0.output.set(Some(output));
    }

    /// Leaves the output empty.
    fn carry_out(&self, output: &mut Output) {
        let server = &*self.0;
        for read in &output.reads {
            let answer = server.state.borrow_mut().reads.remove(&read.request);
            if let Some(answer) = answer {
                let _ = answer.send(read.index);
            }
        }
        output.reads.clear();
        if let Some(persist) = output.persist.take() {
            let _ = server.jobs.send(Job::Write(persist));
        }
        output.messages.iter().for_each(|message| self.send(message));
        output.messages.clear();
        for entry in output.committed.drain(..) {
            let index = entry.index;
            let term = entry.term;
            observe!(group: server.options.group, events::Applied { index, term, hash: events::hash(&entry) });
            if let Payload::Membership(membership) = &entry.payload {
                events::members_applied(server.options.group, index, membership);
            }
            let _ = server.applies.send(match entry.payload {
                Payload::Command(command) => Apply::Command { index, term, command },
                Payload::Noop | Payload::Membership(_) => Apply::Noop { index, term },
            });
        }
        if !output.store.is_empty() {
            output.store.drain(..).for_each(|chunk| _ = server.jobs.send(Job::Store(Box::new(chunk))));
        }
        if !output.wanted.is_empty() {
            server.state.borrow_mut().wanted.extend(output.wanted.drain(..).map(|wanted| (wanted.to, wanted)));
            server.wants.notify_one();
        }
    }

    fn send(&self, message: &Message) {
        let to = message.to.node().port(self.0.options.port);
        let state = &mut *self.0.state.borrow_mut();
        let mut bytes = state.buffers.pop().unwrap_or_else(|| Vec::with_capacity(BUFFER));
        bytes.clear();
        codec::encode_into(&mut bytes, message).expect("messages are limited by the configuration");
        state.traffic.messages += 1;
        state.traffic.bytes += bytes.len() as u64;
        if let Some(socket) = &state.socket {
            socket.send_to(bytes, to);
        }
    }

    pub(super) async fn receives(self, socket: Rc<UdpSocket>) {
        while self.0.state.borrow().stopped.is_none() {
            let bytes = socket.recv_from().await.payload;
            // Other datagrams do not come from servers.
            let Ok(message) = codec::decode::<Message>(&bytes) else { continue };
            // The server that this one replaces on its node stays a member for a while, and still gets messages.
            if message.to != self.0.options.id {
                continue;
            }
            {
                let buffers = &mut self.0.state.borrow_mut().buffers;
                if buffers.len() < BUFFERS && bytes.capacity() <= 4 * BUFFER {
                    buffers.push(bytes);
                }
            }
            self.monitored(|monitor, core| monitor.step(core, message));
        }
    }
}
