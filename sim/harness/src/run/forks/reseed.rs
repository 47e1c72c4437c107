//! Reseeding from a moment on, which shows whether a failure was inevitable by then.

use std::fmt;
use std::str::FromStr;

use seedbed_core::base::seed::{Purpose, Seed};
use seedbed_core::world::World;
use serde::{Deserialize, Serialize};

use crate::system::OPERATOR;

/// Switches a run to another seed at a given moment. From `at_ns` on, draws come from the new seed, and everything
/// before that moment is the same as in the original run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reseed {
    /// Virtual nanoseconds since the run began.
    pub at_ns: u64,
    /// The index of the new seed. Each number yields different draws.
    pub number: u64,
    /// The only stream to reseed, or `None` to reseed all streams.
    pub only: Option<Stream>,
}

/// A source of randomness that can be reseeded separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stream {
    /// Latency, loss and duplication of messages.
    Network,
    /// Latency and errors of disks, and the outcomes of crashes and of drawn crash states.
    Disk,
    /// The order in which tasks are woken, and the delays of their wake-ups.
    Schedule,
    /// The targets and durations of faults, and the firing of failpoints.
    Faults,
    /// `seedbed::rand` on clients and operators, which determines the operations and their times.
    Clients,
    /// `seedbed::rand` on all other nodes, such as election timeouts.
    Servers,
}

impl Stream {
    /// All streams.
    pub const ALL: [Stream; 6] =
        [Stream::Network, Stream::Disk, Stream::Schedule, Stream::Faults, Stream::Clients, Stream::Servers];

    /// The stream's name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Stream::Network => "network",
            Stream::Disk => "disk",
            Stream::Schedule => "schedule",
            Stream::Faults => "faults",
            Stream::Clients => "clients",
            Stream::Servers => "servers",
        }
    }
}

impl fmt::Display for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Stream {
    type Err = String;

    fn from_str(text: &str) -> Result<Stream, String> {
        let names = Stream::ALL.map(Stream::name).join(", ");
        Stream::ALL.into_iter().find(|stream| stream.name() == text).ok_or(format!("expected one of {names}"))
    }
}

impl Reseed {
    /// The number with which a run leaves a setup that it shares with other seeds.
    pub(in crate::run) const AFTER_SHARED_SETUP: u64 = u64::MAX;

    /// The seed of the new draws.
    pub(in crate::run) fn seed(self, original: Seed) -> Seed {
        Seed(original.key(Purpose::Reseed, "").draw(0, self.number).0)
    }

    /// Whether this stream changes.
    pub(in crate::run) fn changes(self, stream: Stream) -> bool {
        self.only.is_none_or(|only| only == stream)
    }

    /// Reseeds the world. The injector reseeds its rules by itself. `clients` is the role of the clients.
    pub(in crate::run) fn apply(self, world: &mut World, original: Seed, clients: Option<&str>) {
        let seed = self.seed(original);
        if self.changes(Stream::Network) {
            world.net.reseed(seed);
            for node in &mut world.nodes {
                node.net_stack.reseed(seed, &node.name);
            }
        }
        if self.changes(Stream::Disk) {
            for (disk, node) in world.disks.by_node.iter_mut().zip(&world.nodes) {
                disk.reseed(seed, &node.name);
            }
        }
        if self.changes(Stream::Schedule) {
            world.kernel.reseed(seed);
            world.preemptions.reseed(seed);
        }
        if self.changes(Stream::Faults) {
            world.probes.reseed(seed);
        }
        for node in &mut world.nodes {
            let is_client = Some(node.role.as_str()) == clients || node.role == OPERATOR;
            if self.changes(if is_client { Stream::Clients } else { Stream::Servers }) {
                node.random = seed.key(Purpose::Node, &node.name);
            }
        }
    }
}
