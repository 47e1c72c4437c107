//! The consistency metric of replicated state machines: a command is visible once every member has executed it, or has
//! a snapshot that includes it.
//!
//! [`declare`](crate::declare) declares it. Any other system needs one line in its manifest:
//! `m.per_group().consistency::<rsm::ExecutedByAll>()`. The members are those of the Raft group, as in
//! [`raft::testing::metrics`]. Each group numbers its sessions, so a command is known by its group, its session and its
//! number.

use raft::Index;
use raft::testing::metrics::{ByMembers, Groups};
use sim::GroupId;
use sim::metric::{Consistency, Watch};

/// A client begins a command.
struct Begun {
    key: u64,
}

/// A note for metrics: a replica has executed all entries up to an index.
pub struct Executed {
    /// The index in the log of the group.
    pub index: Index,
    /// The command at that index, if it belongs to a session.
    pub key: Option<u64>,
}

/// The key of a command: the log numbers sessions, and a session numbers its commands.
fn key(session: u64, number: u64) -> u64 {
    session << 32 | number & 0xffff_ffff
}

/// Notes that a client begins a command of its session.
pub(crate) fn begun(group: GroupId, session: u64, number: u64) {
    sim::event::note_of(group, Begun { key: key(session, number) });
}

/// Notes that a replica has executed all entries up to an index, and which command of which session is there.
pub(crate) fn executed(group: GroupId, index: Index, command: Option<(u64, u64)>) {
    sim::event::note_of(group, Executed { index, key: command.map(|(session, number)| key(session, number)) });
}

/// See the module.
#[derive(Default)]
pub struct ExecutedByAll(ByMembers);

impl Groups for ExecutedByAll {
    fn members_of(&mut self, _: GroupId) -> &mut ByMembers {
        &mut self.0
    }
}

impl Consistency for ExecutedByAll {
    fn subscribe(on: &mut Watch<Self>) {
        on.note::<Begun>(|_, spans, moment, note| spans.begin(moment, note.key));
        ByMembers::follow(on);
        on.note::<Executed>(|this, spans, moment, note| this.0.applied(spans, moment, note.index, note.key));
    }
}
