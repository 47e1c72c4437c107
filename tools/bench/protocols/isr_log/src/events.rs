//! The steps on which the guarantees depend.

use seedbed::{NodeId, event};

event! {
    /// The controller has stored a new epoch.
    "isr_log.elected" by partition => pub(crate) struct Elected {
        pub partition: usize,
        pub epoch: u64,
        pub leader: NodeId,
        pub isr: Vec<NodeId>,
    }
    /// The controller has stored the ISR that a leader proposed.
    "isr_log.isr_changed" by partition => pub(crate) struct IsrChanged {
        pub partition: usize,
        pub isr: Vec<NodeId>,
    }
    /// A broker has read a log of `end` records from its disk.
    "isr_log.recovered" by partition => pub(crate) struct Recovered {
        pub partition: usize,
        pub end: usize,
    }
    /// A broker has begun to lead, with a log of `end` records.
    "isr_log.became_leader" by partition => pub(crate) struct BecameLeader {
        pub partition: usize,
        pub epoch: u64,
        pub end: usize,
    }
    /// A broker has learned of an epoch that it does not lead.
    "isr_log.became_follower" by partition => pub(crate) struct BecameFollower {
        pub partition: usize,
        pub epoch: u64,
    }
    /// A leader has stored a client's write.
    "isr_log.appended" by partition => pub(crate) struct Appended {
        pub partition: usize,
        pub offset: usize,
        pub key: String,
    }
    /// A leader has raised its high watermark: the first `end` records are committed.
    "isr_log.committed" by partition => pub(crate) struct Committed {
        pub partition: usize,
        pub epoch: u64,
        pub end: usize,
    }
    /// A follower has cut its log to `end` records.
    "isr_log.truncated" by partition => pub(crate) struct Truncated {
        pub partition: usize,
        pub end: usize,
    }
}
