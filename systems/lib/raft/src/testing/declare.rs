//! The declarations of every system on Raft: events, the selector `leader`, the protection of disks, and the
//! invariants.

use seedbed::system::PerGroup;
use seedbed::{Manifest, System};

use super::checks::{
    CommittedOnDisks, Durability, DurableVote, ElectionSafety, FastBackup, FreshReads, Leader, LeaderAppendOnly,
    LeaderCompleteness, LogMatching, MajorityOfDisks, Monotonic, Ordering, Quorums, SameState, StateMachineSafety,
    TransferTargetUpToDate,
};
use crate::events::BecameLeader;

/// Declares the events, selectors, protections and invariants, for each group of nodes that runs Raft: see
/// [`seedbed::group`].
pub fn declare<S: System>(m: &mut Manifest<S>) {
    m.events_in_module_of::<BecameLeader>().event::<storage::BackingOff>();
    declare_folds(&mut m.per_group());
}

/// Not generic, so it is compiled once.
fn declare_folds(group: &mut PerGroup<'_>) {
    group
        .selector::<Leader>()
        .protected::<MajorityOfDisks>()
        .invariant::<ElectionSafety>()
        .invariant::<LeaderAppendOnly>()
        .invariant::<LogMatching>()
        .invariant::<LeaderCompleteness>()
        .invariant::<StateMachineSafety>()
        .invariant::<DurableVote>()
        .invariant::<Monotonic>()
        .invariant::<Ordering>()
        .invariant::<Durability>()
        .invariant::<CommittedOnDisks>()
        .invariant::<Quorums>()
        .invariant::<FastBackup>()
        .invariant::<TransferTargetUpToDate>()
        .invariant::<FreshReads>()
        .invariant::<SameState>();
}
