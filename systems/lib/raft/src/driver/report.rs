//! The events of a server, derived from the output of its core.

use seedbed::observe;

use super::{Raft, monitor};
use crate::core::Output;
use crate::events;
use crate::messages::{Body, Entry, Payload};

impl Raft {
    /// Reports the events that the checks need: see [`events`].
    pub(super) fn report(&self, output: &Output) {
        let group = self.group();
        let state = &mut *self.0.state.borrow_mut();
        let core = &state.core;
        let term = core.term();
        let leads = if core.is_leader() { term } else { 0 };
        for message in &output.messages {
            // Other servers rely on these messages. The others promise nothing that must hold after a crash, such as a
            // pre-vote or a rejected read.
            let promise = matches!(
                message.body,
                Body::RequestVote { .. }
                    | Body::RequestVoteReply { .. }
                    | Body::AppendEntries { .. }
                    | Body::AppendEntriesReply { .. }
                    | Body::InstallSnapshot { .. }
                    | Body::InstallSnapshotReply { .. }
            );
            if promise && message.term > state.acted {
                state.acted = message.term;
                observe!(group: group, events::Acted { term: message.term });
            }
            match message.body {
                Body::RequestVoteReply { granted: true } => {
                    observe!(group: group, events::Voted { term: message.term, candidate: message.to.0 });
                }
                Body::RequestVote { .. } => {
                    observe!(group: group, events::Voted { term: message.term, candidate: message.from.0 })
                }
                Body::TimeoutNow => monitor::timeout_now_sent(group, core, output, message.to),
                _ => {}
            }
        }
        let now = core.is_leader().then_some(term);
        let watched = self.0.leads.borrow();
        if watched.as_ref().is_some_and(|watched| *watched.borrow() != now) {
            watched.iter().for_each(|watched| watched.send(now));
        }
        drop(watched);
        if leads > 0 && state.led != leads {
            state.led = leads;
            observe!(group: group, events::BecameLeader { term });
        }
        let log = core.log();
        let committed = log.commit_index();
        let entries = output.persist.as_ref().map_or(&[][..], |persist| &persist.entries);
        // A committed entry is judged by the memberships up to its index, not by later ones.
        let (before, after) = entries.split_at(entries.partition_point(|entry| entry.index <= committed));
        let mut prev_term = None;
        let mut appended = |entries: &[Entry]| {
            for entry in entries {
                let before = prev_term.or_else(|| log.term(entry.index - 1)).unwrap_or(0);
                let index = entry.index;
                let term = entry.term;
                let hash = events::hash(entry);
                observe!(group: group, events::Appended { index, term, prev_term: before, hash, leads });
                prev_term = Some(entry.term);
                if let Payload::Membership(membership) = &entry.payload {
                    events::members(group, index, false, membership);
                }
            }
        };
        appended(before);
        if committed > state.committed {
            state.committed = committed;
            observe!(group: group, events::Committed {
                index: committed,
                term: log.term(committed).unwrap_or(0),
                leads,
                snapshot: log.snapshot().last.index,
                applied: log.last_applied(),
                last: log.last().index,
            });
        }
        appended(after);
    }
}
