//! Mutations: planted bugs in the simulated environment.

use crate::base::collections::Map;
use std::collections::VecDeque;

use super::World;
use super::requests::Requests;
use crate::base::NodeId;
use crate::base::seed::{Draw, Key, Purpose, Seed};
use crate::devices::net::Message;
use crate::trace::record::Kind;

/// A mutation of the simulated environment. It breaks one assumption of the code under test, to show whether a
/// scenario's checks notice (mutation testing: DeMillo, Lipton and Sayward, "Hints on Test Data Selection", 1978).
///
/// A mutation is switched on like a planted bug, by its [`name`](Mutation::name). In a scenario it lasts until the
/// heal.
///
/// The mutations of the network also apply to plain sockets, of native nodes and of programs. There a datagram is a
/// *reply* if its receiver has sent an unanswered one to its sender. On a TCP connection, a *request* is all that the
/// connecting end has written since the other end last wrote, and the next write of the accepting end is its reply.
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
    /// A sync of a file succeeds without effect.
    SyncDoesNothing,
    /// One sync in eight drops some sectors and succeeds, so later sectors become durable before earlier sectors.
    SyncWritesAPart,
    /// A sync of a directory succeeds without effect.
    DirSyncDoesNothing,
    /// A rename removes the old file durably, before the new name is durable.
    RenameInTwoSteps,
    /// A read bypasses the page cache. Bytes beyond the durable length are zeros.
    StaleReads,
    /// One message in eight is sent twice. On a TCP connection, the bytes of one write in eight are.
    Duplicates,
    /// A restarted node receives the last messages of its previous incarnation again. Each request of a TCP
    /// connection comes on a new connection.
    OldMessages,
    /// One reply in eight is lost. A TCP connection is reset in place of the reply.
    RepliesLost,
    /// One call in eight ignores its reply, and sends its request again. With TCP the copy goes on a new connection,
    /// and it is the reply to the copy that is ignored.
    CallsRetried,
    /// Sleeps, timeouts and intervals take half their time.
    SleepEndsEarly,
    /// Each wall clock is ten seconds late in every other half second, neighbouring nodes in turn.
    ClockStepsBack,
}

impl Mutation {
    /// All mutations: of disks, of the network, and of time.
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

    /// The name for `--planted`.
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

    /// The broken assumption, as a sentence without a full stop.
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

    /// The mutation of this name.
    pub fn named(name: &str) -> Option<Mutation> {
        Mutation::ALL.iter().copied().find(|mutation| mutation.name() == name)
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
#[derive(Default)]
pub struct Mutations {
    /// One bit for each mutation that is on.
    on: u16,
    key: Option<Key>,
    opportunities: u64,
    /// The number of times that a mutation fired.
    pub fired: u64,
    /// The last messages that each node received.
    received: Map<NodeId, VecDeque<Message>>,
    pub(super) requests: Requests,
}

impl Mutations {
    pub(super) fn new(seed: Seed, planted: &[String]) -> Mutations {
        let on =
            planted.iter().filter_map(|name| Mutation::named(name)).fold(0, |on, mutation| on | 1 << mutation as u16);
        Mutations { on, key: (on != 0).then(|| seed.key(Purpose::Buggify, "world")), ..Mutations::default() }
    }

    #[inline]
    pub(crate) fn is_on(&self, mutation: Mutation) -> bool {
        self.on & 1 << mutation as u16 != 0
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
        let key = self.mutations.key.filter(|_| self.mutations.is_on(mutation))?;
        self.mutations.opportunities += 1;
        let draw = key.draw(0, self.mutations.opportunities);
        (draw.below(mutation.rarity()) == 0).then(|| {
            self.mutations.fired += 1;
            self.record(self.kernel.current.node, Kind::Fault, |_| mutation.name().to_owned());
            draw.again()
        })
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
