//! All that a replicated log without I/O needs to run under the simulator. An adapter implements [`Replica`], and
//! passes a [`Log`] to `tools::main`.
//!
//! A server hands some [`Input`]s to its replica and takes a [`Step`] from it. The records of the step go to a journal.
//! Once they are durable, the checks see the replica's state, its messages leave, and its decided commands are applied
//! to a register.
//!
//! | file | contents |
//! |---|---|
//! | `server` | that loop |
//! | `links` | datagrams or connections between servers |
//! | `connections` | frames over TCP, and heartbeats that detect a break |
//! | `journal` | records on the node's disk |
//! | `clients` | the workloads, and the operator's actions |
//! | `checks` | the events, and the invariants over them |
//! | `stored` | the comparison of what a replica holds in memory with its storage |

mod checks;
mod clients;
mod connections;
mod journal;
mod links;
mod server;
mod stored;

use std::fmt::Debug;
use std::marker::PhantomData;
use std::rc::Rc;

use schemars::JsonSchema;
use seedbed::check::Linearizable;
use seedbed::models::{Register, RegisterOp};
use seedbed::scenario::Diagnostic;
use seedbed::system::Swarm;
use seedbed::{Manifest, Phase, System, Time, Topology};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use checks::{Decided, Round, State};
pub use stored::Contents;

/// A server, counted from 1, as most crates want: server 1 is the node `server-0`.
pub type ServerId = u64;

/// One replica of the crate under test.
pub trait Replica: Sized + 'static {
    /// The name in scenarios.
    const NAME: &'static str;
    /// A summary in one sentence.
    const DOC: &'static str;
    /// The size of the smallest cluster that the crate supports.
    const MIN_SERVERS: u64 = 1;
    /// The table `[system.config]` of scenarios. Its keys declare their ranges for swarms, as those of [`Params`] do.
    type Config: Serialize + DeserializeOwned + JsonSchema + Clone + Default;
    /// A message between replicas.
    type Message: Serialize + DeserializeOwned + Debug;
    /// A write to storage. A crash keeps a prefix of the records, and tears none.
    type Record: Serialize + DeserializeOwned;

    /// Starts a replica from the records of its earlier incarnations.
    fn start(id: ServerId, params: Rc<Params<Self::Config>>, records: Vec<Self::Record>) -> Self;

    /// Hands an input to the crate.
    fn handle(&mut self, input: Input<Self::Message>);

    /// Takes the crate's output since the last step, if there is any.
    fn step(&mut self) -> Option<Step<Self::Message, Self::Record>>;

    /// What the crate shows through its interface, and what it has written to its storage, in this order. The entries
    /// before the position `from` are left out. Returns `None` while the crate has writes that no step has taken.
    fn contents(&self, from: u64) -> Option<[Contents; 2]>;

    /// The members in the replica's current configuration.
    fn members(&self) -> Vec<ServerId>;

    /// Adds the adapter's own declarations, such as planted bugs, to those of the kit.
    fn describe(_: &mut Manifest<Log<Self>>) {}

    /// Whether the journal is synced. Only a planted bug turns this off, and only for a crate that does not verify its
    /// storage itself, so that it is the kit's invariants that report the loss.
    fn syncs() -> bool {
        true
    }

    /// Whether the messages of a step wait for its records. Like [`syncs`](Replica::syncs), it is for a planted bug.
    fn waits_for_sync() -> bool {
        true
    }
}

/// An entry of the log. A snapshot is the list of all its commands, so that it hides nothing from the checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Command {
    /// Writes a unique value to the register.
    Write(i64),
    /// Reads the register for the request of this unique number.
    Read(u64),
    /// An entry of the protocol, such as a change of members, with a number that distinguishes it from other such
    /// entries.
    Internal(u64),
}

/// What happens to a replica.
#[derive(Debug)]
pub enum Input<M> {
    /// A tick of the clock.
    Tick,
    /// A message of that server.
    Message(ServerId, M),
    /// A client asks for a command. The replica may drop it.
    Propose(Command),
    /// An administrative command. The replica may refuse it.
    Admin(Admin),
    /// One more step is durable.
    Persisted,
    /// The connection to that server has broken.
    Disconnected(ServerId),
    /// A broken connection is open again.
    Reconnected(ServerId),
}

/// An administrative command of the operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Admin {
    /// Compact the decided part of the log.
    Compact,
    /// Take over the leadership.
    TransferLeader,
    /// Request a snapshot from the leader.
    RequestSnapshot,
    /// Make these servers the members.
    Reconfigure(Vec<ServerId>),
}

/// The output of a replica. All but `early` takes effect when the records of this step and of all earlier steps are
/// durable.
pub struct Step<M, R> {
    /// Messages that may leave at once.
    pub early: Vec<(ServerId, M)>,
    /// Writes to storage.
    pub records: Vec<R>,
    /// All other messages.
    pub messages: Vec<(ServerId, M)>,
    /// Decided parts of the log. They may repeat earlier parts, as a snapshot does.
    pub decided: Vec<Decided>,
    /// Reads that bypass the log, each with the length of the log that must be applied first.
    pub reads: Vec<(Command, u64)>,
    /// The state after the step.
    pub state: State,
}

/// The table `[system]` of scenarios.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Params<C: Default> {
    /// The number of members at the beginning.
    #[schemars(range(min = 1, max = 9), extend("one_of" = [1, 2, 3, 3, 3, 3, 4, 5, 5, 7]))]
    pub servers: u64,
    /// The number of further servers, which the action `reconfigure` may add.
    #[schemars(range(max = 9), extend("one_of" = [0, 0, 1, 2]))]
    pub spares: u64,
    /// The number of clients.
    #[schemars(range(min = 1, max = 9), extend("limits" = [1, 5]))]
    pub clients: usize,
    /// Whether servers talk over TCP connections, which keep the order and report each break to both ends. Otherwise
    /// they send datagrams.
    #[schemars(extend("chance" = 0.33))]
    pub connections: bool,
    /// The maximum number of inputs in one step.
    #[schemars(range(min = 1), extend("limits" = [2, 100]))]
    pub inputs: usize,
    /// Whether a server takes further inputs while it waits for its disk.
    #[schemars(extend("chance" = 0.4))]
    pub pipeline: bool,
    /// The settings of the crate under test.
    pub config: C,
}

impl<C: Default> Default for Params<C> {
    fn default() -> Self {
        Params {
            servers: 3,
            spares: 0,
            clients: 2,
            connections: true,
            inputs: 1,
            pipeline: false,
            config: C::default(),
        }
    }
}

/// The system: servers with a replica each, and clients.
pub struct Log<R>(PhantomData<fn() -> R>);

impl<R> Default for Log<R> {
    fn default() -> Self {
        Log(PhantomData)
    }
}

impl<R: Replica> System for Log<R> {
    type Params = Params<R::Config>;

    fn describe(m: &mut Manifest<Self>) {
        m.name(R::NAME, R::DOC).role("server", server::boot::<R>).client_role("client").ops::<RegisterOp>();
        m.workload("mixed", clients::mixed).suggest(Phase::Main, "mixed");
        m.workload("read-all", clients::read_all).suggest_on(Phase::Final, "read-all", "client-0");
        m.action("compact", |_, at| clients::admin(at, Admin::Compact));
        m.action("transfer-leader", |_, at| clients::admin(at, Admin::TransferLeader));
        m.action("request-snapshot", |_, at| clients::admin(at, Admin::RequestSnapshot));
        m.action("reconfigure", clients::reconfigure);
        m.events_in_module_of::<State>().selector::<checks::Leaders>().check::<Linearizable<Register>>();
        m.invariant::<checks::Agreement>().invariant::<checks::Leaders>().invariant::<checks::Monotonic>();
        m.event::<stored::Differs>().invariant::<stored::Stored>();
        m.planted("log.skips-write").breaks(["stored"]).found_by("swarm", 20);
        m.planted("log.reads-locally").breaks(["linearizable"]).found_by("swarm", 20);
        R::describe(m);
    }

    fn build(&self, params: &Self::Params, cluster: &mut Topology) {
        if params.servers < R::MIN_SERVERS {
            let error = Diagnostic::error(format!("expected at least {} servers", R::MIN_SERVERS));
            cluster.refuse(error.help("the crate supports no smaller cluster"));
        }
        // Servers come first: `links` takes the index of a node for its number.
        cluster.nodes("server", (params.servers + params.spares) as usize).nodes("client", params.clients);
    }

    fn swarm(&self, _: &Self::Params) -> Swarm {
        Swarm {
            // The time of a few elections.
            timeout: Time::from_millis(300),
            // The journal belongs to the kit, and is not under test.
            disk_errors: false.into(),
            client_restarts: true,
            drift_ppm: 100_000,
            ..Swarm::default()
        }
    }
}
