//! The consistency metric of replicated state machines: a command is visible once every member has executed it, or has
//! a snapshot that includes it.
//!
//! [`declare`](super::declare()) declares it. Any other system needs one line in its manifest:
//! `m.per_group().consistency::<rsm::testing::ExecutedByAll>()`. The members are those of the Raft group, as in
//! [`raft::testing::metrics`]. Each group numbers its sessions, so a command is identified by its group, its session
//! and its number.

use raft::testing::metrics::{ByMembers, Groups};
use seedbed::GroupId;
use seedbed::metric::{Consistency, Watch};

use crate::notes::{Begun, Executed};

/// The consistency latency of a group: from the start of a command until every member has executed it.
#[derive(Default)]
pub struct ExecutedByAll(ByMembers);

impl Groups for ExecutedByAll {
    fn members_of(&mut self, _: GroupId) -> &mut ByMembers {
        &mut self.0
    }
}

impl Consistency for ExecutedByAll {
    fn subscribe(on: &mut Watch<Self>) {
        // Servers send commands too, and an operation may take several.
        on.note::<Begun>(|_, spans, moment, note| spans.begin_unconfirmed(moment, note.key));
        ByMembers::follow(on);
        on.note::<Executed>(|this, spans, moment, note| this.0.applied(spans, moment, note.index, note.key));
    }
}
