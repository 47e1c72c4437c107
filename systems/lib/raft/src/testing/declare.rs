//! The declarations of every system on Raft: events, the selector `leader`, the protection of disks, and the
//! invariants.

use seedbed::system::PerGroup;
use seedbed::system::Swarm;
use seedbed::{Manifest, System, Time};

use super::checks::{
    CommittedOnDisks, Durability, DurableVote, ElectionSafety, FastBackup, FreshReads, Leader, LeaderAppendOnly,
    LeaderCompleteness, LogMatching, MajorityOfDisks, Monotonic, Ordering, Quorums, SameState, StateMachineSafety,
    TransferTargetUpToDate,
};
use crate::events::BecameLeader;

/// Declares the messages, events, selectors, protections and invariants, for each group of nodes that runs Raft: see
/// [`seedbed::group`].
pub fn declare<S: System>(m: &mut Manifest<S>) {
    m.events_in_module_of::<BecameLeader>().event::<storage::BackingOff>().messages::<crate::messages::Message>();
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

/// The faults that servers with this configuration survive. They never read the wall clock.
pub fn swarm(config: &crate::Config) -> Swarm {
    let drift_ppm = ((config.clock_drift * 1e6) as u32).min(250_000);
    Swarm { full_disks: true.into(), drift_ppm, clock_offset: Time::from_secs(60), ..Swarm::default() }
}

/// Adds the corruption or the loss of one disk to the swarm of a system whose only group is `server`.
///
/// A server that has lost data stops taking part, and a change of the membership could then leave no quorum. So the
/// damage replaces the action `SYSTEM.members`, in large groups without spares.
pub fn with_corruption(swarm: Swarm, system: &str, servers: usize, spares: usize) -> Swarm {
    match servers > 3 && spares == 0 {
        true => Swarm {
            corruption: "server-0".into(),
            wipes: "server-0".into(),
            actions: Some(vec![format!("{system}.transfer")]),
            ..swarm
        },
        false => swarm,
    }
}
