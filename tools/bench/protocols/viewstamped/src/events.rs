//! The events that replicas report, and the folds with which the simulator follows them.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::check::Invariant;
use seedbed::event::{Crashed, On};
use seedbed::system::{Keep, Protect, Selector};
use seedbed::{NodeId, ensure, event};

event! {
    /// A replica counts towards quorums, because it has booted for the first time or has recovered.
    "vr.joined" => pub struct Joined {
        /// The replica's view.
        pub view: u64,
        /// The length of its log.
        pub op: usize,
        /// The size of a quorum.
        pub quorum: usize,
    }

    /// A replica has left normal operation, or has given up on an earlier view change.
    "vr.view_change_started" => pub struct ViewChangeStarted {
        /// The view to which it wants to change.
        pub view: u64,
    }

    /// A replica has become the primary.
    "vr.became_primary" => pub struct BecamePrimary {
        /// The new view.
        pub view: u64,
        /// The length of the log with which the view starts.
        pub op: usize,
    }

    /// A backup has taken the log of a view from a `StartView` message.
    "vr.became_backup" => pub struct BecameBackup {
        /// The new view.
        pub view: u64,
        /// The length of its log.
        pub op: usize,
    }

    /// A backup has completed a state transfer.
    "vr.caught_up" => pub struct CaughtUp {
        /// The replica's view.
        pub view: u64,
        /// The length of its log.
        pub op: usize,
    }

    /// A replica has executed a committed request.
    "vr.executed" => pub struct Executed {
        /// The op-number.
        pub op: usize,
        /// The client that sent the request.
        pub client: usize,
        /// The client's number for the request.
        pub number: u64,
    }
}

/// Checks that all replicas execute the same request at each op-number.
#[derive(Default)]
pub struct Agreement(BTreeMap<usize, (usize, u64)>);

impl Invariant for Agreement {
    const NAME: &'static str = "agreement";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Executed>(|this, _, &Executed { op, client, number }| {
            let (first_client, first_number) = *this.0.entry(op).or_insert((client, number));
            ensure!(
                (client, number) == (first_client, first_number),
                op,
                "op {op} is request {number} of client-{client}, but was {first_number} of client-{first_client}"
            );
            Ok(())
        });
    }
}

/// Selects the primary of the latest view, so that faults can be aimed at it.
#[derive(Default)]
pub struct Primary(Option<(u64, NodeId)>);

impl Selector for Primary {
    const NAME: &'static str = "primary";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<BecamePrimary>(|this, moment, event| this.0 = this.0.max(Some((event.view, moment.node))));
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.0.iter().map(|&(_, node)| node).collect()
    }
}

/// Enforces the paper's assumption that at most f replicas are down or recovering, since logs are only in memory.
#[derive(Default)]
pub struct QuorumSurvives {
    joined: BTreeSet<NodeId>,
    quorum: usize,
}

impl Protect for QuorumSurvives {
    fn subscribe(on: &mut On<Self>) {
        on.fold::<Joined>(|this, moment, event| {
            this.joined.insert(moment.node);
            this.quorum = event.quorum;
        });
        on.fold::<Crashed>(|this, moment, _| {
            this.joined.remove(&moment.node);
        });
    }

    fn memories(&self) -> Vec<Keep> {
        vec![Keep::any(self.quorum, self.joined.iter().copied())]
    }
}
