//! The manifest: the declarations of a system.

use std::collections::BTreeSet;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use seedbed_core::api::event::{Event, Scope, observe_named};
use seedbed_core::api::history::Op;
use seedbed_core::api::rpc::Service;
use seedbed_core::base::data::{Samples, names_in};
use seedbed_core::base::{Diagnostic, Phase};
use seedbed_core::check::{Check, CrashStateCheck, Finished, Invariant, Verdict};
use seedbed_core::kernel::BoxFuture;
use seedbed_core::programs::DynExecutable;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::crash_states::{self, InstalledCheck};
use super::description::Suggested;
use super::obligations::{ObligationKind, note_attempts, note_effects, note_excuse};
use super::planted::{Planted, PlantedInfo};
use super::shared::{Install, PerGroup, Shared};
use super::{Client, Excuse, KeyedSelector, OPERATOR, Protect, ReadError, Selector, System};
use crate::document::{complete, deserialize};
use crate::metric::{self, Consistency, Outcomes};

/// [`crash_states::install`] for one type of check.
type InstallCrashStateCheck<P> = fn() -> Box<dyn InstalledCheck<P>>;

/// The code of a role.
pub(super) struct Role<P> {
    pub name: String,
    pub boot: Rc<dyn Fn(Rc<P>) -> BoxFuture>,
}

/// A workload or an action, which a scenario starts by name.
pub(super) struct Task<P> {
    pub name: String,
    pub start: StartTask<P>,
    /// Reads the arguments without starting the task, and adds the defaults.
    pub complete_args: fn(toml::Table) -> Result<toml::Table, ReadError>,
    /// The schema of the arguments.
    pub args_schema: fn(&mut SchemaGenerator) -> Schema,
}

type StartTask<P> = Rc<dyn Fn(Client<P>, toml::Table) -> Result<BoxFuture, ReadError>>;

/// Says whether a workload or an action can start on this client with these arguments.
type Precondition<P> = Box<dyn Fn(&Client<P>, toml::Table) -> Result<(), ReadError>>;

/// A [`Check`] of the system.
#[derive(Clone)]
pub struct NamedCheck {
    pub(crate) name: &'static str,
    pub(crate) check: fn(&Finished) -> Result<Verdict, String>,
    /// [`Check::IS_SAFETY`].
    pub(crate) is_safety: bool,
}

/// Collects the declarations of a system: its roles, workloads, events, selectors, oracles and planted bugs.
/// [`System::describe`] fills it in.
///
/// ```
/// use std::time::Duration;
///
/// use seedbed::check::Linearizable;
/// use seedbed::models::{Kv, KvOp};
/// use seedbed::{Client, Topology, Manifest, NoArgs, Phase, System, time};
///
/// /// A service whose servers and clients do nothing.
/// struct Idle;
///
/// async fn server(_: std::rc::Rc<NoArgs>) {
///     std::future::pending().await
/// }
///
/// async fn wait(cx: Client<NoArgs>, _: NoArgs) {
///     while cx.running() {
///         time::sleep(Duration::from_millis(100)).await;
///     }
/// }
///
/// impl System for Idle {
///     type Params = NoArgs;
///
///     fn describe(m: &mut Manifest<Self>) {
///         m.name("idle", "Servers that do nothing").role("server", server).client_role("client").ops::<KvOp>();
///         m.workload("wait", wait).suggest(Phase::Main, "wait");
///         m.check::<Linearizable<Kv>>();
///         m.planted("idle.busy").breaks(["linearizable"]).found_by("swarm", 10);
///     }
///
///     fn build(&self, _: &NoArgs, cluster: &mut Topology) {
///         cluster.nodes("server", 3).nodes("client", 1);
///     }
/// }
///
/// let description = seedbed::DynSystem::description(&Idle);
/// assert_eq!(description.roles, ["server", "client"]);
/// assert_eq!(description.checks, ["linearizable"]);
/// ```
pub struct Manifest<S: System> {
    pub(super) shared: Shared,
    pub(super) roles: Vec<Role<S::Params>>,
    pub(super) client_role: Option<String>,
    /// The names in each type of message. They are slow to find, and only a description needs them.
    pub(super) message_names: Vec<fn() -> BTreeSet<&'static str>>,
    pub(super) workloads: Vec<Task<S::Params>>,
    pub(super) actions: Vec<Task<S::Params>>,
    pub(super) preconditions: Vec<(String, Precondition<S::Params>)>,
    pub(super) checks: Vec<NamedCheck>,
    pub(super) crash_state_checks: Vec<(&'static str, InstallCrashStateCheck<S::Params>)>,
    pub(super) recoveries: Vec<(&'static str, Install<Outcomes>)>,
    pub(super) work: Vec<metric::Unit>,
    pub(super) shares: Vec<(&'static str, [&'static str; 2])>,
}

impl<S: System> Manifest<S> {
    pub(crate) fn of(system: &S) -> Manifest<S> {
        let mut manifest = Manifest {
            shared: Shared::default(),
            roles: Vec::new(),
            client_role: None,
            message_names: Vec::new(),
            workloads: Vec::new(),
            actions: Vec::new(),
            preconditions: Vec::new(),
            checks: Vec::new(),
            crash_state_checks: Vec::new(),
            recoveries: Vec::new(),
            work: Vec::new(),
            shares: Vec::new(),
        };
        manifest.event::<seedbed_core::api::event::Booted>().event::<seedbed_core::api::event::Crashed>();
        S::describe(&mut manifest);
        system.declare(&mut manifest);
        manifest.shared.description.add_events_of_programs();
        manifest.shared.description.complete_suggestions();
        manifest
    }

    /// Sets the name by which scenario files refer to the system, and a one-sentence summary.
    pub fn name(&mut self, name: &str, doc: &str) -> &mut Self {
        self.shared.description.name = name.to_owned();
        self.shared.description.doc = doc.to_owned();
        self
    }

    /// Declares a role, and the code that its nodes run at each boot.
    pub fn role<F, Fut>(&mut self, name: &str, boot: F) -> &mut Self
    where
        F: Fn(Rc<S::Params>) -> Fut + 'static,
        Fut: Future<Output = ()> + 'static,
    {
        self.shared.description.roles.push(name.to_owned());
        let boot = Rc::new(move |params| Box::pin(boot(params)) as BoxFuture);
        self.roles.push(Role { name: name.to_owned(), boot });
        self
    }

    /// Declares an `Executable` of `seedbed-programs`, which nodes can start. It is built or located before the
    /// first run.
    pub fn executable(&mut self, executable: impl DynExecutable + 'static) -> &mut Self {
        self.shared.description.executables.push(Arc::new(executable));
        self
    }

    /// Lets the workers of `dst` boot the system once for several runs, which continue from forks of the process.
    ///
    /// The system's own code must then behave the same whatever was planned on its thread before. In particular it must
    /// not depend on the order of a `HashMap`, whose keys come from a counter of the thread.
    #[doc(hidden)]
    pub fn allow_snapshots(&mut self) -> &mut Self {
        self.shared.description.allows_snapshots = true;
        self
    }

    /// Lets the seeds of `seeds_per_setup` share their run up to a mark that a workload sets through
    /// [`Control`](crate::control::Control), and not only up to the main phase.
    #[doc(hidden)]
    pub fn mark_end_of_setup(&mut self) -> &mut Self {
        self.shared.description.marks_end_of_setup = true;
        self
    }

    /// Declares that the system's programs may have [failpoints](crate::failpoints), which only a run reveals. Setting
    /// `failpoints` in `[run]` is then no mistake, even if there are none.
    #[doc(hidden)]
    pub fn failpoints_in_programs(&mut self) -> &mut Self {
        self.shared.description.has_failpoints_in_programs = true;
        self
    }

    /// Declares a file or a directory on the host that programs mount. If it
    /// does not exist, the tools report an error before the first run.
    pub fn mount(&mut self, path: impl Into<PathBuf>) -> &mut Self {
        self.shared.description.mounts.push(path.into());
        self
    }

    /// Declares a package that provides executables or mounts of the system. If one of those is missing, the error
    /// lists the declared packages.
    pub fn package(&mut self, name: &str) -> &mut Self {
        self.shared.description.packages.push(name.to_owned());
        self
    }

    /// Declares the role of the nodes on which workloads run.
    pub fn client_role(&mut self, name: &str) -> &mut Self {
        self.shared.description.roles.push(name.to_owned());
        self.client_role = Some(name.to_owned());
        self
    }

    /// Declares an event, so that it can trigger faults.
    pub fn event<E: Event>(&mut self) -> &mut Self {
        self.shared.description.add_event(E::kind());
        self
    }

    /// Declares `E` and all other events in its module.
    ///
    /// If several systems share a module and only some of them report an event, move that event to its own module.
    /// Otherwise a system would declare an event that it never reports.
    pub fn events_in_module_of<E: Event>(&mut self) -> &mut Self {
        self.shared.description.add_events_of(E::kind().module);
        self
    }

    /// Declares the kinds of client operation that the type `O` defines, so that they can trigger faults.
    pub fn ops<O: Op>(&mut self) -> &mut Self {
        self.shared.description.ops.extend(O::KINDS.iter().map(|&kind| kind.to_owned()));
        self
    }

    /// Like [`ops`](Manifest::ops), if the clients use only some kinds of the type `O`. A swarm then does not aim
    /// faults at the others.
    pub fn some_ops<O: Op>(&mut self, is_used: impl Fn(&str) -> bool) -> &mut Self {
        self.shared.description.ops.extend(O::KINDS.iter().filter(|kind| is_used(kind)).map(|&kind| kind.to_owned()));
        self
    }

    /// Declares a type whose values nodes send to each other, encoded by [`codec`](seedbed_core::base::codec).
    ///
    /// Faults can be aimed at messages without this declaration. With it, `dst list` shows their names, and a
    /// misspelled name or field is an error in the scenario. The names are those of the enum variants in `T`, outside
    /// of lists and maps, or else the name of the struct. A system that declares some of its messages must declare all
    /// of them.
    ///
    /// ```
    /// # use seedbed::{Manifest, System};
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// enum Gossip {
    ///     Ping,
    ///     Members(Vec<u16>),
    /// }
    ///
    /// # fn describe<S: System>(m: &mut Manifest<S>) {
    /// // A scenario can now have `when = { sent = "Members" }`.
    /// m.messages::<Gossip>();
    /// # }
    /// ```
    pub fn messages<T: Serialize + DeserializeOwned>(&mut self) -> &mut Self {
        self.message_names.push(names_in::<T>);
        self.shared.description.message_samplers.push(Samples::of::<T>);
        self
    }

    /// Declares the requests and the replies of an RPC service as [messages](Manifest::messages).
    pub fn service<V: Service>(&mut self) -> &mut Self {
        self.messages::<V::Request>().messages::<V::Reply>()
    }

    /// Declares a selector, such as `leader`, which scenarios can use as a target.
    pub fn selector<T: Selector>(&mut self) -> &mut Self {
        self.shared.add_selector(T::NAME, Scope::System, T::subscribe, T::nodes);
        self
    }

    /// Declares a selector that takes an argument, as in `leader(field(partition))`.
    pub fn keyed_selector<T: KeyedSelector>(&mut self) -> &mut Self {
        self.shared.add_keyed_selector::<T>();
        self
    }

    /// Declares data that faults must not destroy.
    pub fn protected<T: Protect>(&mut self) -> &mut Self {
        self.shared.add_protected::<T>(Scope::System);
        self
    }

    /// Returns a builder for folds that are kept separately for each group of nodes. See [`PerGroup`].
    pub fn per_group(&mut self) -> PerGroup<'_> {
        PerGroup(&mut self.shared)
    }

    /// Declares a workload, which is the code that clients run. `start` receives the workload's `args` from the
    /// scenario. Use [`NoArgs`](crate::NoArgs) if the workload takes no arguments.
    pub fn workload<A, F, Fut>(&mut self, name: &str, start: F) -> &mut Self
    where
        A: Serialize + DeserializeOwned + JsonSchema + 'static,
        F: Fn(Client<S::Params>, A) -> Fut + 'static,
        Fut: Future<Output = ()> + 'static,
    {
        self.shared.description.workloads.push(name.to_owned());
        self.workloads.push(task(name, start));
        self
    }

    /// Declares the default workload of a phase, for scenarios that do not specify one. It runs on all clients with
    /// default arguments. Without such a declaration, the first workload runs in the main phase, and no workload runs
    /// in the other phases.
    pub fn suggest(&mut self, phase: Phase, workload: &str) -> &mut Self {
        self.shared.description.suggested.push(Suggested { phase, workload: workload.to_owned(), on: None });
        self
    }

    /// Like [`Manifest::suggest`], but runs the workload only on the clients that match the target `on`, such as
    /// `client-0`.
    pub fn suggest_on(&mut self, phase: Phase, workload: &str, on: &str) -> &mut Self {
        self.shared.description.suggested.push(Suggested {
            phase,
            workload: workload.to_owned(),
            on: Some(on.to_owned()),
        });
        self
    }

    /// Declares an operator action, such as adding a server or moving a shard. `start` receives the action's `args`
    /// from the scenario.
    ///
    /// A system with actions has an extra node, `operator-0`, that runs them. Use
    /// [`Topology::operators`](super::Topology::operators) to add more operators.
    ///
    /// The future returns whether the action has succeeded. If so, the event `action.NAME` occurs on the operator, and
    /// can trigger faults.
    pub fn action<A, F, Fut>(&mut self, name: &str, start: F) -> &mut Self
    where
        A: Serialize + DeserializeOwned + JsonSchema + 'static,
        F: Fn(Client<S::Params>, A) -> Fut + 'static,
        Fut: Future<Output = bool> + 'static,
    {
        if self.actions.is_empty() {
            self.shared.description.roles.push(OPERATOR.to_owned());
        }
        self.shared.description.actions.push(name.to_owned());
        let counted: Rc<str> = name.into();
        self.actions.push(task(name, move |client, args| perform(counted.clone(), Box::pin(start(client, args)))));
        self.named_event(&action_event(name), &[], false)
    }

    /// Like [`Manifest::action`], for an action that applies to one group of nodes. The group must have one of `roles`.
    ///
    /// A scenario can select the group with the argument `group`. It is an error in the scenario if that group does not
    /// exist or has another role. Without the argument, the action chooses among
    /// [`group::of_roles`](seedbed_core::api::group::of_roles).
    pub fn group_action<A, F, Fut>(&mut self, name: &str, roles: &[&str], start: F) -> &mut Self
    where
        A: Serialize + DeserializeOwned + JsonSchema + 'static,
        F: Fn(Client<S::Params>, A) -> Fut + 'static,
        Fut: Future<Output = bool> + 'static,
    {
        let roles = roles.iter().map(|&role| role.to_owned()).collect();
        self.shared.description.group_actions.insert(name.to_owned(), roles);
        self.action(name, start)
    }

    /// Declares the arguments of a [`Manifest::group_action`] that identify nodes by their position in the group,
    /// starting at 0. Each argument is a number or a list of numbers. It is an error in the scenario if a position is
    /// out of range for any group that the action may choose.
    pub fn positions(&mut self, action: &str, args: &[&str]) -> &mut Self {
        self.shared.description.positions.insert(action.to_owned(), args.iter().map(|&arg| arg.to_owned()).collect());
        self
    }

    /// Declares a precondition of the workload or action `name`. It can depend on the system's parameters, the
    /// arguments, and the number of clients.
    ///
    /// If `holds` returns a diagnostic, the scenario is invalid, and `dst check` reports it too. `holds` runs outside
    /// the simulation. For a condition on the parameters alone, use [`Topology::refuse`](super::Topology::refuse).
    ///
    /// ```
    /// # use seedbed::{Manifest, NoArgs, System, scenario::Diagnostic};
    /// # fn describe<S: System>(m: &mut Manifest<S>) {
    /// m.precondition("only-writer", |cx, _: NoArgs| match cx.count {
    ///     1 => Ok(()),
    ///     count => Err(Diagnostic::error(format!("expected one client, found {count}")).help("set `on`")),
    /// });
    /// # }
    /// ```
    pub fn precondition<A: DeserializeOwned + 'static>(
        &mut self,
        name: &str,
        holds: fn(&Client<S::Params>, A) -> Result<(), Diagnostic>,
    ) -> &mut Self {
        let holds = move |client: &_, args| holds(client, deserialize(args)?).map_err(ReadError::from);
        self.preconditions.push((name.to_owned(), Box::new(holds)));
        self
    }

    /// Declares that a scenario must not combine this workload with any of `others`. The list may include the workload
    /// itself, which then cannot occur twice.
    pub fn excludes(&mut self, workload: &str, others: &[&str]) -> &mut Self {
        let others = others.iter().map(|&other| other.to_owned()).collect();
        self.shared.description.excluded.insert(workload.to_owned(), others);
        self
    }

    /// Declares a check, which evaluates the history when the run has finished.
    pub fn check<C: Check>(&mut self) -> &mut Self {
        self.shared.description.checks.push(C::NAME.to_owned());
        self.checks.push(NamedCheck { name: C::NAME, check: C::check, is_safety: C::IS_SAFETY });
        self
    }

    /// Declares a check that opens the crash states of the nodes of a role.
    pub fn crash_state_check<C: CrashStateCheck<S::Params>>(&mut self, role: &str) -> &mut Self {
        self.shared.description.checks.push(C::NAME.to_owned());
        self.shared.description.crash_state_checks.insert(C::NAME.to_owned(), role.to_owned());
        self.crash_state_checks.push((C::NAME, crash_states::install::<S::Params, C>));
        self
    }

    /// Declares an invariant, which is checked at each event that it subscribes to.
    pub fn invariant<I: Invariant>(&mut self) -> &mut Self {
        self.shared.add_invariant(I::NAME, Scope::System, I::subscribe);
        self
    }

    /// Enables the consistency latency metric, by declaring when an operation is visible on all required nodes. See
    /// [`metric`].
    pub fn consistency<C: Consistency>(&mut self) -> &mut Self {
        self.shared.add_consistency(Scope::System, C::subscribe);
        self
    }

    /// Declares periods of unavailability that only the system can detect, such as the time for which a moving shard is
    /// unavailable. They are reported beside the recovery time, under the name `kind`. See [`metric`].
    pub fn recovery<C: Consistency>(&mut self, kind: &'static str) -> &mut Self {
        self.recoveries.push((kind, Rc::new(|| metric::install(Scope::System, C::subscribe))));
        self
    }

    /// Declares an event as a unit of work for the load balance metric. By default, each datagram that reaches a node
    /// is a unit of work. See [`metric`].
    pub fn work<E: Event>(&mut self) -> &mut Self {
        self.work.push(metric::Unit::event(E::kind().name));
        self
    }

    /// Like [`Manifest::work`], for a [note](seedbed_core::api::event::note), which reports call `name`.
    pub fn work_note<N: 'static>(&mut self, name: &'static str) -> &mut Self {
        self.work.push(metric::Unit::note::<N>(name));
        self
    }

    /// Declares a metric from 0 to 1: the number of `Part` events divided by the number of `Part` and `Rest` events.
    /// See [`metric`].
    pub fn share<Part: Event, Rest: Event>(&mut self, name: &'static str) -> &mut Self {
        self.shares.push((name, [Part::kind().name, Rest::kind().name]));
        self
    }

    /// Declares a planted bug, which the [`planted!`](seedbed_core::planted!) of the same name implements. See
    /// [`Planted`].
    ///
    /// A bug in a library can be declared by every system that exposes it, each with its own scenarios.
    pub fn planted(&mut self, name: &str) -> Planted<'_> {
        let bugs = &mut self.shared.description.planted;
        bugs.push(PlantedInfo { name: name.to_owned(), ..PlantedInfo::default() });
        Planted::new(bugs.last_mut().expect("one was just added"))
    }
}

/// The name of the event that occurs when an action has succeeded.
fn action_event(action: &str) -> String {
    format!("action.{action}")
}

/// Runs an action, and reports its success.
async fn perform(name: Rc<str>, action: Pin<Box<dyn Future<Output = bool>>>) {
    note_attempts(ObligationKind::Action, &name, 1);
    if action.await {
        note_effects(ObligationKind::Action, &name, 1);
        observe_named(&action_event(&name), toml::Table::new());
    } else {
        note_excuse(Excuse::FailedAction);
    }
}

fn task<P, A, F, Fut>(name: &str, start: F) -> Task<P>
where
    A: Serialize + DeserializeOwned + JsonSchema + 'static,
    F: Fn(Client<P>, A) -> Fut + 'static,
    Fut: Future<Output = ()> + 'static,
{
    Task {
        name: name.to_owned(),
        start: Rc::new(move |client, args| Ok(Box::pin(start(client, deserialize(args)?)))),
        complete_args: complete::<A>,
        args_schema: SchemaGenerator::subschema_for::<A>,
    }
}
