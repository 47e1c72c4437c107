//! Mutations: planted bugs in the simulated environment.

use std::collections::VecDeque;

use super::World;
use super::requests::Requests;
use crate::base::NodeId;
use crate::base::collections::Map;
use crate::base::seed::{Draw, Key, Purpose, Seed};
use crate::devices::net::Message;
use crate::trace::record::Kind;

/// A mutation of the simulated environment. It violates one assumption of the code under test, to show whether a
/// scenario's checks notice (mutation testing: DeMillo, Lipton and Sayward, "Hints on Test Data Selection", 1978).
///
/// A mutation is enabled by its [`name`](Mutation::name), like a planted bug. In a scenario, it lasts until the run
/// heals.
///
/// Network mutations also apply to the plain sockets of native nodes and programs. On such a socket, a datagram counts
/// as a *reply* if its receiver has sent an unanswered datagram to its sender. On a TCP connection, a *request* is
/// everything that the connecting end has written since the accepting end last wrote, and the next write of the
/// accepting end is the reply.
///
/// ```
/// use std::time::Duration;
/// use seedbed::{Mutation, Simulation, time};
///
/// let run = Simulation::builder().plant([Mutation::SleepEndsEarly.name()]).build()?.run(|sim| {
///     sim.node("a", || time::sleep(Duration::from_secs(2)));
///     sim.run_until_idle();
/// })?;
/// assert_eq!(Duration::from_nanos(run.virtual_ns).as_secs(), 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mutation {
    /// Syncing a file succeeds but has no effect.
    SyncDoesNothing,
    /// One sync in eight succeeds but drops some sectors, so later sectors become durable before earlier ones.
    SyncWritesAPart,
    /// Syncing a directory succeeds but has no effect.
    DirSyncDoesNothing,
    /// A rename durably removes the file that it replaces before the new name is durable.
    RenameInTwoSteps,
    /// Reads bypass the page cache. Bytes beyond the durable length read as zeros.
    StaleReads,
    /// One message in eight is sent twice. On a TCP connection, the data of one write in eight is sent twice.
    Duplicates,
    /// A restarted node receives the last messages of its previous incarnation again. With TCP, each repeated request
    /// arrives on a new connection.
    OldMessages,
    /// One reply in eight is lost. With TCP, the connection is reset instead of delivering the reply.
    RepliesLost,
    /// One call in eight ignores its reply and sends its request again. With TCP, the copy is sent on a new connection,
    /// and the reply to the copy is ignored instead.
    CallsRetried,
    /// Sleeps, timeouts and intervals take only half of the requested time.
    SleepEndsEarly,
    /// Each wall clock is ten seconds behind during every other half second. Neighbouring nodes alternate.
    ClockStepsBack,
}

impl Mutation {
    /// All mutations of the disks, the network and time.
    pub const ALL: &[Mutation] = &[
        Mutation::SyncDoesNothing,
        Mutation::SyncWritesAPart,
        Mutation::DirSyncDoesNothing,
        Mutation::RenameInTwoSteps,
        Mutation::StaleReads,
        Mutation::Duplicates,
        Mutation::OldMessages,
        Mutation::RepliesLost,
        Mutation::CallsRetried,
        Mutation::SleepEndsEarly,
        Mutation::ClockStepsBack,
    ];

    /// Returns the name with which `--planted` enables the mutation.
    pub fn name(self) -> &'static str {
        match self {
            Mutation::SyncDoesNothing => "world.sync-does-nothing",
            Mutation::SyncWritesAPart => "world.sync-writes-a-part",
            Mutation::DirSyncDoesNothing => "world.dir-sync-does-nothing",
            Mutation::RenameInTwoSteps => "world.rename-in-two-steps",
            Mutation::StaleReads => "world.stale-reads",
            Mutation::Duplicates => "world.duplicates",
            Mutation::OldMessages => "world.old-messages",
            Mutation::RepliesLost => "world.replies-lost",
            Mutation::CallsRetried => "world.calls-retried",
            Mutation::SleepEndsEarly => "world.sleep-ends-early",
            Mutation::ClockStepsBack => "world.clock-steps-back",
        }
    }

    /// Returns the assumption that the mutation violates, as a sentence without a full stop.
    pub fn assumption(self) -> &'static str {
        match self {
            Mutation::SyncDoesNothing => "a sync of a file makes its data durable",
            Mutation::SyncWritesAPart => "a sync writes all earlier sectors",
            Mutation::DirSyncDoesNothing => "a sync of a directory makes its entries durable",
            Mutation::RenameInTwoSteps => "a rename replaces a file atomically",
            Mutation::StaleReads => "a read sees unsynced writes",
            Mutation::Duplicates => "a message arrives at most once",
            Mutation::OldMessages => "a restarted node gets no message of an earlier incarnation",
            Mutation::RepliesLost => "an executed call is answered",
            Mutation::CallsRetried => "an answered call is not sent again",
            Mutation::SleepEndsEarly => "a sleep lasts until its deadline",
            Mutation::ClockStepsBack => "the wall clock never goes back",
        }
    }

    /// Returns the mutation with the given name, if there is one.
    pub fn named(name: &str) -> Option<Mutation> {
        Mutation::ALL.iter().copied().find(|mutation| mutation.name() == name)
    }

    /// Its bit in a set of mutations.
    const fn bit(self) -> u16 {
        1 << self as u16
    }

    /// The mutation fires at one in this many opportunities. Some would stop all progress if they always fired.
    fn rarity(self) -> u64 {
        match self {
            Mutation::SyncWritesAPart | Mutation::Duplicates | Mutation::RepliesLost | Mutation::CallsRetried => 8,
            _ => 1,
        }
    }
}

/// The number of messages that [`Mutation::OldMessages`] repeats.
pub(super) const REPEATED: usize = 16;

/// The old messages arrive within this time after the boot. A node needs a moment to recover and to bind its ports.
pub(super) const REPEAT_WITHIN_NS: u64 = 200_000_000;

/// The mutations of one run.
pub struct Mutations {
    /// One bit for each mutation that is on.
    on: u16,
    key: Key,
    /// The number of times that a mutation could have fired, which keys the next draw.
    opportunities: u64,
    /// The number of times that a mutation fired.
    pub fired: u64,
    /// The last messages that each node received.
    received: Map<NodeId, VecDeque<Message>>,
    pub(super) requests: Requests,
}

impl Mutations {
    pub(super) fn new(seed: Seed, planted: &[String]) -> Mutations {
        Mutations {
            on: planted.iter().filter_map(|name| Mutation::named(name)).fold(0, |on, mutation| on | mutation.bit()),
            key: seed.key(Purpose::Failpoint, "world"),
            opportunities: 0,
            fired: 0,
            received: Map::new(),
            requests: Requests::default(),
        }
    }

    #[inline]
    pub(crate) fn is_on(&self, mutation: Mutation) -> bool {
        self.on & mutation.bit() != 0
    }

    /// Whether a mutation of the network is on.
    #[inline]
    pub(crate) fn affect_network(&self) -> bool {
        use Mutation::*;
        self.is_on(Duplicates) || self.is_on(OldMessages) || self.is_on(RepliesLost) || self.is_on(CallsRetried)
    }

    pub fn heal(&mut self) {
        self.on = 0;
    }

    #[cold]
    pub(super) fn remember(&mut self, message: &Message) {
        let received = self.received.entry(message.to.node).or_default();
        received.truncate(REPEATED - 1);
        received.push_front(message.clone());
    }
}

impl World {
    /// Whether a mutation fires at this opportunity.
    #[inline]
    pub(crate) fn mutates(&mut self, mutation: Mutation) -> bool {
        self.mutations.is_on(mutation) && self.draw_mutation(mutation).is_some()
    }

    /// As [`World::mutates`], with a draw for the details.
    #[cold]
    pub(crate) fn draw_mutation(&mut self, mutation: Mutation) -> Option<Draw> {
        if !self.mutations.is_on(mutation) {
            return None;
        }
        self.mutations.opportunities += 1;
        let draw = self.mutations.key.draw(0, self.mutations.opportunities);
        if draw.below(mutation.rarity()) != 0 {
            return None;
        }
        self.mutations.fired += 1;
        self.record(self.kernel.current.node, Kind::Fault, |_| mutation.name().to_owned());
        Some(draw.again())
    }

    /// Performs [`Mutation::OldMessages`] for a node that boots.
    pub(super) fn repeat_old_messages(&mut self, node: NodeId) {
        for message in self.mutations.received.remove(&node).unwrap_or_default() {
            if let Some(draw) = self.draw_mutation(Mutation::OldMessages) {
                self.transmit(message, draw.below(REPEAT_WITHIN_NS));
            }
        }
        self.repeat_old_requests(node);
    }
}
