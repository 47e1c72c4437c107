//! Other draws from a moment on: what shows whether a failure was inevitable by then.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::base::seed::{Purpose, Seed};
use crate::system::OPERATOR;
use crate::world::World;

/// From `at_ns` on, draws come from another seed. Everything before that moment is as in the original run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reseed {
    /// Virtual nanoseconds since the run began.
    pub at_ns: u64,
    /// Which of the other seeds: each number gives draws of its own.
    pub number: u64,
    /// The only stream that changes; all of them, without.
    pub only: Option<Stream>,
}

/// A kind of randomness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stream {
    /// Latency, loss and duplication of messages.
    Network,
    /// Latency and errors of disks, and what is left after a crash.
    Disk,
    /// The order and the delays of task wakes.
    Schedule,
    /// What faults draw: whom they hit, how long they last, and whether points of `buggify!` fire.
    Faults,
    /// `sim::rand` on clients and operators: which operations there are, and when.
    Clients,
    /// `sim::rand` on all other nodes: election timeouts, say.
    Servers,
}

impl Stream {
    /// All streams.
    pub const ALL: [Stream; 6] =
        [Stream::Network, Stream::Disk, Stream::Schedule, Stream::Faults, Stream::Clients, Stream::Servers];

    /// Its name on the command line.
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
    /// The seed of the new draws.
    pub(super) fn seed(self, original: Seed) -> Seed {
        Seed(original.key(Purpose::Reseed, "").draw(0, self.number).0)
    }

    /// Whether this stream changes.
    pub(super) fn changes(self, stream: Stream) -> bool {
        self.only.is_none_or(|only| only == stream)
    }

    /// Puts the new draws in the place of the old ones, except those of fault rules. `clients` is the role of the clients.
    pub(super) fn apply(self, world: &mut World, original: Seed, clients: Option<&str>) {
        let seed = self.seed(original);
        if self.changes(Stream::Network) {
            world.net.reseed(seed);
        }
        if self.changes(Stream::Disk) {
            world.disks.iter_mut().zip(&world.nodes).for_each(|(disk, node)| disk.reseed(seed, &node.name));
        }
        if self.changes(Stream::Schedule) {
            world.kernel.reseed(seed);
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
