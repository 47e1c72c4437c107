//! The interface of a system under test.
//!
//! [`System::describe`] declares roles, workloads, events, selectors, oracles and known bugs. It needs no parameters,
//! so it suffices for listing, validation and completion. [`System::build`] creates the nodes for given parameters. The
//! system's code runs on those nodes and uses `sim::{time, task, net, rpc, fs, rand}`.
//!
//! A system has the events that its own lines report, or those of a library that it uses. [`Manifest::events_in_module_of`]
//! adds all events of a module at once, since a module's events are one vocabulary. A known bug is declared in one
//! place, with everything that tests and tools need to search for it: see [`Planted`].

mod description;
mod images;
mod instance;
mod manifest;
mod names;
mod planted;
mod read;

use std::future::Future;
use std::rc::Rc;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::event::On;
use crate::api::history::{self, Call, Op, OpError};
use crate::base::NodeId;

pub use crate::base::NodeSpec;
pub use crate::base::document::ReadError;
pub(crate) use crate::base::{OPERATOR, of_role};
pub use description::{Description, EventInfo, Suggested};
pub(crate) use images::Opener;
#[doc(hidden)]
pub use instance::{ClientSlot, Instance};
pub use instance::{DynSystem, RoleMain, Schemas};
pub use manifest::{Manifest, PerGroup};
pub(crate) use manifest::{NamedCheck, NamedSelector};
pub use planted::{Planted, PlantedInfo, Search};

/// A system under test.
pub trait System: Send + Sync + Sized + 'static {
    /// The keys of a scenario's `[system]` table, or [`NoArgs`]. `dst list` and editors show their documentation,
    /// defaults and bounds.
    ///
    /// `#[schemars(range(min = 1, max = 100))]` bounds a number, here and in the arguments of workloads and actions. A
    /// value outside the bounds is an error of the scenario. Use [`Cluster::refuse`] for constraints over several
    /// parameters.
    type Params: Serialize + DeserializeOwned + JsonSchema + Clone + 'static;

    /// Lists roles, workloads, events, selectors, oracles and known bugs.
    fn describe(manifest: &mut Manifest<Self>);

    /// Adds the nodes to the cluster.
    fn build(&self, params: &Self::Params, cluster: &mut Cluster);
}

/// The parameters of a system, or the arguments of a workload or an action, that has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NoArgs {}

/// The maximum size of a cluster. Each ordered pair of nodes has a link of about 300 bytes, so more nodes would exceed
/// a run's memory.
pub const MAX_NODES: usize = 2_000;

/// The nodes of a cluster, in order: at most [`MAX_NODES`].
///
/// ```
/// use sim::Cluster;
///
/// let mut cluster = Cluster::default();
/// cluster.nodes("worker", 2).group("shard-1", "shard", 3).group("shard-2", "shard", 3);
/// assert_eq!(cluster.list()[0].name, "worker-0");
/// assert_eq!(cluster.list()[0].group, "worker");
/// assert_eq!(cluster.list()[2].name, "shard-1-0");
/// assert_eq!(cluster.list()[2].role, "shard");
/// ```
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    nodes: Vec<NodeSpec>,
    operators: Option<usize>,
    /// The number of requested nodes, which may exceed the maximum.
    asked: usize,
    /// Why there cannot be such a cluster.
    refused: Option<String>,
}

impl Cluster {
    /// Adds `count` nodes of a role, named `role-0`, `role-1` and so on, to the group of the role's name.
    pub fn nodes(&mut self, role: &str, count: usize) -> &mut Self {
        self.group(role, role, count)
    }

    /// Adds `count` nodes of a role to a group, named `group-0`, `group-1` and so on. The group is made if it is new.
    pub fn group(&mut self, group: &str, role: &str, count: usize) -> &mut Self {
        let first = self.nodes.iter().filter(|node| node.group == group).count();
        self.asked = self.asked.saturating_add(count);
        // A cluster that is too large is an error of the scenario; there is no need to make it.
        let count = count.min((MAX_NODES + 1).saturating_sub(self.nodes.len()));
        self.nodes.extend((first..first + count).map(|i| NodeSpec {
            name: format!("{group}-{i}"),
            role: role.to_owned(),
            group: group.to_owned(),
        }));
        self
    }

    /// Sets the number of operators, named `operator-0` and so on. A system with actions has one by default.
    pub fn operators(&mut self, count: usize) -> &mut Self {
        self.operators = Some(count);
        self
    }

    /// Refuses parameters that do not go together: the scenario is an error then, with this explanation. A single
    /// parameter that cannot be is refused where it is read.
    ///
    /// ```
    /// use sim::Cluster;
    ///
    /// fn build(servers: usize, quorum: usize, cluster: &mut Cluster) {
    ///     cluster.nodes("server", servers);
    ///     if quorum > servers {
    ///         cluster.refuse(format!("a quorum of {quorum} needs more than {servers} servers"));
    ///     }
    /// }
    /// # build(3, 5, &mut Cluster::default());
    /// ```
    pub fn refuse(&mut self, why: impl Into<String>) -> &mut Self {
        self.refused.get_or_insert(why.into());
        self
    }

    /// All nodes.
    pub fn list(&self) -> &[NodeSpec] {
        &self.nodes
    }
}

/// A fold over events that selects nodes by their current state, such as the leader or the primary.
///
/// ```
/// use sim::NodeId;
/// use sim::event::{Crashed, On};
/// use sim::system::Selector;
///
/// sim::event! {
///     /// A node holds the token.
///     "example.got_token" => pub struct GotToken {}
/// }
///
/// /// In a scenario: `crash = "token-holder"`.
/// #[derive(Default)]
/// struct TokenHolder(Option<NodeId>);
///
/// impl Selector for TokenHolder {
///     const NAME: &'static str = "token-holder";
///
///     fn subscribe(on: &mut On<Self>) {
///         on.fold::<GotToken>(|this, moment, _| this.0 = Some(moment.node));
///         on.fold::<Crashed>(|this, moment, _| this.0 = this.0.filter(|holder| *holder != moment.node));
///     }
///
///     fn nodes(&self) -> Vec<NodeId> {
///         self.0.into_iter().collect()
///     }
/// }
/// ```
///
/// A frozen run does not call selectors, so they must not affect the run: no `sim::rand`, and no `HashMap` (each new
/// map changes the keys of later maps on the thread).
pub trait Selector: Default + 'static {
    /// The name in scenario files.
    const NAME: &'static str;

    /// Subscribes to the events of the fold.
    fn subscribe(on: &mut On<Self>);

    /// The nodes, in a deterministic order. Empty if there is none at present.
    fn nodes(&self) -> Vec<NodeId>;
}

/// A fold over events that tracks the last copies of data. Faults spare them, because even a correct system could not
/// survive their loss.
///
/// ```
/// use std::collections::BTreeSet;
///
/// use sim::NodeId;
/// use sim::event::{Crashed, On};
/// use sim::system::Protect;
///
/// sim::event! {
///     /// A node has a copy of the data in memory.
///     "example.copied" => pub struct Copied {}
/// }
///
/// /// The nodes with a copy: one of them must stay up.
/// #[derive(Default)]
/// struct Copies(BTreeSet<NodeId>);
///
/// impl Protect for Copies {
///     fn subscribe(on: &mut On<Self>) {
///         on.fold::<Copied>(|this, moment, _| {
///             this.0.insert(moment.node);
///         });
///         on.fold::<Crashed>(|this, moment, _| {
///             this.0.remove(&moment.node);
///         });
///     }
///
///     fn memories(&self) -> Vec<Vec<NodeId>> {
///         vec![self.0.iter().copied().collect()]
///     }
/// }
/// ```
pub trait Protect: Default + 'static {
    /// Subscribes to the events of the fold.
    fn subscribe(on: &mut On<Self>);

    /// Sets of nodes: of each, at least one must keep its memory. A fault that would leave a set without does not
    /// happen.
    fn memories(&self) -> Vec<Vec<NodeId>>;

    /// Sets of nodes in each of which at least one disk must stay intact. A fault that would violate this is skipped:
    /// `wipe`, `bit_rot`, `bad_sectors`, or a `disk` that lies about syncs or misdirects writes. To keep two of three
    /// disks intact, return all three pairs.
    ///
    /// The simulator counts a disk as damaged while it has a rotten, bad or misdirected sector, after a lying sync, and
    /// from a wipe until the next durable write. Only the system knows when a wiped disk has caught up, so it must omit
    /// the node from its sets until then.
    fn disks(&self) -> Vec<Vec<NodeId>> {
        Vec::new()
    }
}

/// The current sets of a [`Protect`].
#[derive(Clone, Debug, Default)]
pub struct Protected {
    pub(crate) memories: Vec<Vec<NodeId>>,
    pub(crate) disks: Vec<Vec<NodeId>>,
}

/// The client that a workload runs on, or the operator that acts.
pub struct Client<P> {
    /// The system's parameters.
    pub params: Rc<P>,
    /// The index of this client, from 0.
    pub index: usize,
    /// How many clients run the workload.
    pub count: usize,
    pub(crate) stop: Rc<std::cell::Cell<bool>>,
}

impl<P> Client<P> {
    /// Whether the workload should continue: false once its phase is over.
    pub fn running(&self) -> bool {
        !self.stop.get()
    }

    /// Runs `work` and records it in the history as the operation `op`. If the client crashes first, the outcome is
    /// unknown.
    ///
    /// ```
    /// # use sim::{Client, OpError, models::{KvOp, KvRet}};
    /// # async fn ask(op: &KvOp) -> Option<KvRet> { None }
    /// async fn workload(cx: Client<()>, _: sim::NoArgs) {
    ///     let op = KvOp::Get { key: "k".into() };
    ///     // Without an answer, it may still be executed later.
    ///     let _value = cx.record(op.clone(), async { ask(&op).await.ok_or(OpError::Unknown) }).await;
    /// }
    /// ```
    ///
    /// # Errors
    /// The error of `work`.
    pub async fn record<O: Op>(
        &self,
        op: O,
        work: impl Future<Output = Result<O::Ret, OpError>>,
    ) -> Result<O::Ret, OpError> {
        let call = self.invoke(op);
        let outcome = work.await;
        call.end_with(outcome.clone());
        outcome
    }

    /// Begins an operation.
    pub fn invoke<O: Op>(&self, op: O) -> Call<O> {
        history::invoke(op)
    }
}
