//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use std::time::Duration;

use seedbed::Time;
use seedbed::scenario::Diagnostic;

use crate::hashing::Layout;
use crate::version::Conflicts;

kit::args! {
    /// The keys of `[system]`.
    pub struct Params {
        /// The number of nodes that form the ring at first: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [3, 10]))]
        nodes: usize = 7,
        /// The number of further nodes, which may join later: 0 to 1,000.
        #[schemars(range(min = 0, max = 1_000))]
        #[schemars(extend("one_of" = [0, 1, 3]))]
        spares: usize = 0,
        /// The number of clients.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [1, 5]))]
        clients: usize = 3,
        /// The number of virtual nodes of each node: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [1, 16]))]
        virtual_nodes: u32 = 16,
        /// The number of partitions of the key space: a power of two, up to 65,536.
        #[schemars(range(min = 1, max = 65_536))]
        #[schemars(extend("one_of" = [1, 4, 8, 32]))]
        partitions: u32 = 32,
        /// N: the number of nodes that own a key: 1 to 10. All nodes own it while the ring has fewer.
        #[schemars(range(min = 1, max = 10))]
        #[schemars(extend("limits" = [1, 4]))]
        replicas: usize = 3,
        /// R: how many owners must answer a read: 1 to N. By default 1 with sloppy quorums, and otherwise a majority.
        #[schemars(range(min = 1, max = 10))]
        #[schemars(extend("limits" = [1, 3]))]
        read_quorum: Option<usize> = None,
        /// W: how many nodes have a write before it is acknowledged: 1 to N. By default a majority of N.
        #[schemars(range(min = 1, max = 10))]
        #[schemars(extend("limits" = [1, 3]))]
        write_quorum: Option<usize> = None,
        /// Sloppy quorums with hinted handoff; strict quorums if false.
        #[schemars(extend("chance" = 0.5))]
        sloppy: bool = true,
        /// How conflicts between concurrent writes are resolved.
        #[schemars(extend("one_of" = ["siblings", "siblings", "siblings", "last-writer-wins"]))]
        conflicts: Conflicts = Conflicts::Siblings,
        /// The owners of a key are in so many different zones, if there are. The n-th node is in zone n modulo this
        /// number, as with `zones` of `[run]`.
        #[schemars(range(min = 1, max = 100))]
        #[schemars(extend("one_of" = [1, 1, 3]))]
        zones: u16 = 1,
        /// By how much a node may own more than the average, as a share of it; 0 is without a bound. Not with
        /// `zones`.
        #[schemars(range(min = 0, max = 1_000))]
        #[schemars(extend("limits" = [0.01, 0.2]))]
        load_bound: f64 = 0.0,
        /// How long a node waits for another one.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["20ms", "100ms"]))]
        attempt_timeout: Time = Time::from_millis(50),
        /// How long a client waits for a node.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["100ms", "400ms"]))]
        client_timeout: Time = Time::from_millis(400),
        /// Whether a node sheds the requests that it cannot answer in time. If not, an overload can outlast its cause.
        #[schemars(extend("chance" = 0.8))]
        load_shedding: bool = true,
        /// The interval of hinted handoff.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["30ms", "500ms"]))]
        handoff_interval: Time = Time::from_millis(200),
        /// The interval of anti-entropy.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["100ms", "1s"]))]
        anti_entropy_interval: Time = Time::from_millis(500),
        /// The interval of the failure detector's probes.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["50ms", "200ms"]))]
        probe_interval: Time = Time::from_millis(200),
        /// How long a node is suspected before it is declared dead.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["200ms", "1s"]))]
        suspicion_timeout: Time = Time::from_secs(1),
        /// The grace period of tombstones. It must exceed the longest delay of a message.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["500ms", "3s"]))]
        tombstone_grace: Time = Time::from_secs(10),
        /// How long a client's session remembers a key that no owner has any more.
        #[schemars(extend("maxDuration" = "1h"))]
        session_memory: Time = Time::from_secs(10),
    }
}

impl Params {
    pub(crate) fn attempt(&self) -> Duration {
        self.attempt_timeout.duration()
    }

    pub(crate) fn read_quorum(&self) -> usize {
        self.read_quorum.unwrap_or(if self.sloppy { 1 } else { self.replicas / 2 + 1 })
    }

    pub(crate) fn write_quorum(&self) -> usize {
        self.write_quorum.unwrap_or(self.replicas / 2 + 1)
    }

    pub(crate) fn grace(&self) -> Duration {
        self.tombstone_grace.duration()
    }

    pub(crate) fn layout(&self) -> Layout {
        Layout {
            virtual_nodes: self.virtual_nodes,
            partitions: self.partitions,
            replicas: self.replicas,
            zones: self.zones,
            load_bound: self.load_bound,
        }
    }

    /// What is wrong with the parameters, apart from numbers out of bounds.
    pub(crate) fn problem(&self) -> Option<Diagnostic> {
        let Params { partitions, replicas, zones, load_bound, .. } = *self;
        let all = self.nodes + self.spares;
        let quorums = [("read_quorum", self.read_quorum()), ("write_quorum", self.write_quorum())];
        Some(if !partitions.is_power_of_two() {
            Diagnostic::error(format!("`partitions` must be a power of two, and is {partitions}"))
        } else if replicas > all {
            Diagnostic::error(format!("`replicas` is {replicas}, and there are {all} nodes and spares"))
                .help(format!("set `replicas` to {all} or less"))
        } else if let Some((name, quorum)) = quorums.into_iter().find(|(_, quorum)| *quorum > replicas) {
            Diagnostic::error(format!("`{name}` is {quorum}, and `replicas` is {replicas}"))
                .help(format!("lower `{name}`, or leave it out"))
        } else if zones > 1 && load_bound > 0.0 {
            Diagnostic::error(format!(
                "`zones = {zones}` conflicts with `load_bound = {load_bound}`: the nodes of a \
                 small zone must own more than others"
            ))
            .help("leave one of them out")
        } else {
            return None;
        })
    }

    /// Whether a read must reflect every write that was acknowledged before it began: quorums are strict, and
    /// R + W > N.
    pub fn is_strict(&self) -> bool {
        !self.sloppy && self.read_quorum() + self.write_quorum() > self.replicas
    }
}
