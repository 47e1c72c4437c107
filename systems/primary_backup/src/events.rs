//! What the servers and the view service report.

use seedbed::{NodeId, event};

use crate::view::View;

event! {
    /// The view service chose the next view, which is neither durable nor announced yet.
    "pb.proposed" => pub struct Proposed {
        /// The number of the view.
        pub number: u64,
        /// The primary of the view.
        pub primary: NodeId,
        /// The incarnation of the primary.
        pub primary_incarnation: u32,
    }

    /// The view service decided on a view, which is now durable. A restarted view service reports its last decision
    /// again.
    "pb.view" => pub struct ViewDecided {
        /// The number of the view.
        pub number: u64,
        /// The primary of the view.
        pub primary: NodeId,
        /// The incarnation of the primary.
        pub primary_incarnation: u32,
        /// The backup of the view.
        pub backup: Option<NodeId>,
        /// The incarnation of the backup; 0 without a backup.
        pub backup_incarnation: u32,
    }

    /// The primary acknowledged a view to the view service.
    "pb.acked" => pub struct Acked {
        /// The number of the view.
        pub number: u64,
    }

    /// The view service learned that the backup has the whole state: the backup may take over from now on.
    "pb.ready" => pub struct Ready {
        /// The number of the view.
        pub number: u64,
    }

    /// The view service has restarted. For half a second from now on it takes no silence for a failure.
    "pb.grace_period" => pub struct GracePeriod {
        /// The number of the view that it has restored.
        pub number: u64,
    }

    /// A primary has not reached its backup. It blocks all operations, and pauses before it tries again.
    "pb.backing_off" => pub struct BackingOff {
        /// The number of the primary's view.
        pub number: u64,
    }

    /// The view service received a ping.
    "pb.heard" => pub struct Heard {
        /// The sender's node.
        pub server: NodeId,
        /// The sender's incarnation.
        pub incarnation: u32,
        /// The time at which the sender surely was alive, on the view service's clock; 0 if the ping proves nothing.
        pub alive_ns: u64,
    }

    /// A server learned that it is primary.
    "pb.became_primary" => pub struct BecamePrimary {
        /// The number of the view.
        pub view: u64,
        /// Whether the server has the service's state.
        pub initialised: bool,
    }

    /// A backup received the whole state.
    "pb.synced" => pub struct Synced {
        /// The number of the view.
        pub view: u64,
    }

    /// A server applied an operation.
    "pb.applied" => pub struct Applied {
        /// The number of the server's view.
        pub view: u64,
        /// The index of the operation, from 1.
        pub index: u64,
        /// The hash of all operations up to this one, in order.
        pub digest: u64,
        /// Whether the operation is confirmed: true on the primary, which applies after the backup; false on the
        /// backup.
        pub confirmed: bool,
    }

    /// A primary executed a client's new request.
    "pb.completed" => pub struct Completed {
        /// The number of the primary's view.
        pub view: u64,
    }
}

impl Proposed {
    /// The event for a view that has a primary.
    pub fn new(view: &View) -> Proposed {
        let primary = view.primary.expect("a proposed view has a primary");
        Proposed { number: view.number, primary: primary.node, primary_incarnation: primary.incarnation }
    }
}

impl ViewDecided {
    /// The event for a view that has a primary.
    pub fn new(view: &View) -> ViewDecided {
        let primary = view.primary.expect("a decided view has a primary");
        ViewDecided {
            number: view.number,
            primary: primary.node,
            primary_incarnation: primary.incarnation,
            backup: view.backup.map(|backup| backup.node),
            backup_incarnation: view.backup.map_or(0, |backup| backup.incarnation),
        }
    }
}
