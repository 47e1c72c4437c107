//! Type-erased systems, and their instances with the parameters of a run.

use std::any::Any;
use std::rc::Rc;

use schemars::{Schema, SchemaGenerator};
use seedbed_core::api::arrivals::Arrivals;
use seedbed_core::base::{Date, Diagnostic};
use seedbed_core::kernel::BoxFuture;
use seedbed_core::world::RoleMain;

use super::crash_states::Opener;
use super::manifest::{Manifest, NamedCheck, Task};
use super::selectors::NamedSelector;
use super::shared::Protections;
use super::{Client, Description, NodeSpec, OPERATOR, ReadError, Swarm, System, Topology, names};
use crate::document::{deserialize, overlay, read};
use crate::metric::Measures;

/// Captures a check of crash states as it is now. The argument has the parameters that faults have replaced on a node.
pub(crate) type MakeOpener = Box<dyn Fn(toml::Table) -> Rc<dyn Opener>>;

/// A type-erased [`System`], which lets tools handle different systems uniformly. The trait is sealed, and is
/// implemented for every [`System`].
pub trait DynSystem: sealed::Sealed + Send + Sync {
    /// Returns the static description of the system.
    fn description(&self) -> Description;

    /// Returns the schemas of the system's settings, with their types, defaults and documentation.
    fn schemas(&self, generator: &mut SchemaGenerator) -> Schemas;

    /// See [`System::for_scenario`].
    #[doc(hidden)]
    fn declared_by(&self, text: &str) -> Option<Box<dyn DynSystem>>;

    /// See [`System::before_run`].
    #[doc(hidden)]
    fn before_run(&self, params: &dyn Fn() -> toml::Table, date: Date) -> Result<Box<dyn Any>, Diagnostic>;

    /// Whether the system objects to this combination of parameters. This is much cheaper than
    /// [`DynSystem::instantiate`], and does not notice a wrong type or a value out of bounds.
    #[doc(hidden)]
    fn refuses(&self, params: toml::Table) -> bool;

    /// Reads parameters and builds the cluster.
    #[doc(hidden)]
    fn instantiate(&self, params: toml::Table) -> Result<Box<dyn Instance>, ReadError>;
}

mod sealed {
    pub trait Sealed {}
    impl<S: super::System> Sealed for S {}
    pub trait SealedInstance {}
    impl<S: super::System> SealedInstance for super::Typed<S> {}
}

/// The settings of a system, as JSON schemas.
#[derive(Clone, Debug)]
pub struct Schemas {
    /// The keys of `[system]`.
    pub params: Schema,
    /// The arguments of each workload.
    pub workloads: Vec<(String, Schema)>,
    /// The arguments of each action.
    pub actions: Vec<(String, Schema)>,
}

/// A system with the parameters of one run, for tools.
#[doc(hidden)]
pub trait Instance: sealed::SealedInstance {
    /// The nodes, in order.
    fn nodes(&self) -> Vec<NodeSpec>;
    /// All parameters, with their defaults. Empty if they cannot be written as TOML.
    fn params(&self) -> toml::Table;
    /// The role of the client nodes.
    fn client_role(&self) -> Option<String>;
    /// See [`System::swarm`].
    fn swarm(&self) -> Swarm;
    /// The code of a role, with the instance's parameters or with some of them replaced.
    #[doc(hidden)]
    fn boot(&self, role: &str, with: Option<&toml::Table>) -> Result<Option<RoleMain>, ReadError>;
    #[doc(hidden)]
    fn workload(&self, name: &str, client: ClientSlot, args: toml::Table) -> Result<Option<BoxFuture>, ReadError>;
    /// `None` if there is no such action.
    #[doc(hidden)]
    fn action(&self, name: &str, args: toml::Table) -> Result<Option<BoxFuture>, ReadError>;
    /// All arguments of a workload, with the defaults of those that `args` leaves out.
    ///
    /// # Errors
    ///
    /// If the workload cannot start with these arguments.
    fn workload_args(&self, name: &str, args: toml::Table) -> Result<toml::Table, ReadError>;
    /// As [`Instance::workload_args`], for an action.
    fn action_args(&self, name: &str, args: toml::Table) -> Result<toml::Table, ReadError>;
    /// Checks the [preconditions](Manifest::precondition) of a workload or an action that runs on so many clients.
    fn admits(&self, name: &str, clients: usize, args: &toml::Table) -> Result<(), ReadError>;
    #[doc(hidden)]
    fn install_selectors(&self) -> Vec<NamedSelector>;
    #[doc(hidden)]
    fn install_protected(&self) -> Vec<Protections>;
    #[doc(hidden)]
    fn install_invariants(&self);
    /// Subscribes the check of crash states with this name to the events of the run.
    #[doc(hidden)]
    fn install_crash_state_check(self: Rc<Self>, name: &str) -> Option<MakeOpener>;
    #[doc(hidden)]
    fn install_measures(&self) -> Measures;
    #[doc(hidden)]
    fn checks(&self) -> Vec<NamedCheck>;
}

/// The client that a workload runs on.
#[doc(hidden)]
pub struct ClientSlot {
    pub(crate) index: usize,
    pub(crate) count: usize,
    pub(crate) stop: Rc<std::cell::Cell<bool>>,
    pub(crate) arrivals: Option<Rc<Arrivals>>,
}

impl<S: System> DynSystem for S {
    fn description(&self) -> Description {
        let Manifest { shared, message_names, .. } = Manifest::of(self);
        let mut description = shared.description;
        description.messages.extend(message_names.iter().flat_map(|names| names()));
        Description { failpoints: description.failpoints(), ..description }
    }

    fn schemas(&self, generator: &mut SchemaGenerator) -> Schemas {
        let manifest = Manifest::of(self);
        let mut of = |tasks: &[Task<S::Params>]| {
            tasks.iter().map(|task| (task.name.clone(), (task.args_schema)(generator))).collect()
        };
        let workloads = of(&manifest.workloads);
        let actions = of(&manifest.actions);
        Schemas { params: generator.subschema_for::<S::Params>(), workloads, actions }
    }

    fn declared_by(&self, text: &str) -> Option<Box<dyn DynSystem>> {
        Some(Box::new(self.for_scenario(text)?))
    }

    fn before_run(&self, params: &dyn Fn() -> toml::Table, date: Date) -> Result<Box<dyn Any>, Diagnostic> {
        System::before_run(self, &|| read(params()).ok(), date)
    }

    fn refuses(&self, params: toml::Table) -> bool {
        let mut cluster = Topology::default();
        match deserialize(params) {
            Ok(typed) => self.build(&typed, &mut cluster),
            Err(error) => return error.is_objection(),
        }
        cluster.refused.is_some()
    }

    fn instantiate(&self, params: toml::Table) -> Result<Box<dyn Instance>, ReadError> {
        let typed: S::Params = read(params.clone())?;
        let mut cluster = Topology::default();
        self.build(&typed, &mut cluster);
        let manifest = Manifest::of(self);
        if !manifest.actions.is_empty() {
            cluster.nodes(OPERATOR, cluster.operators.unwrap_or(1));
        }
        let refused = cluster.refused.take();
        let bad_names = || names::problem(&cluster, &manifest.shared.description).map(Diagnostic::error);
        if let Some(problem) = refused.or_else(bad_names) {
            return Err(problem.into());
        }
        Ok(Box::new(Typed::<S> { swarm: self.swarm(&typed), manifest, params, typed: Rc::new(typed), cluster }))
    }
}

struct Typed<S: System> {
    manifest: Manifest<S>,
    params: toml::Table,
    typed: Rc<S::Params>,
    cluster: Topology,
    swarm: Swarm,
}

impl<S: System> Typed<S> {
    fn params_with(&self, with: Option<&toml::Table>) -> Result<Rc<S::Params>, ReadError> {
        let Some(with) = with.filter(|with| !with.is_empty()) else { return Ok(self.typed.clone()) };
        let mut table = self.params.clone();
        overlay(&mut table, with);
        Ok(Rc::new(read(table)?))
    }
}

impl<S: System> Instance for Typed<S> {
    fn nodes(&self) -> Vec<NodeSpec> {
        self.cluster.nodes.clone()
    }

    fn params(&self) -> toml::Table {
        toml::Table::try_from(&*self.typed).unwrap_or_default()
    }

    fn client_role(&self) -> Option<String> {
        self.manifest.client_role.clone()
    }

    fn swarm(&self) -> Swarm {
        self.swarm.clone()
    }

    fn boot(&self, role: &str, with: Option<&toml::Table>) -> Result<Option<RoleMain>, ReadError> {
        let params = self.params_with(with)?;
        Ok(self.manifest.roles.iter().find(|known| known.name == role).map(|known| {
            let boot = known.boot.clone();
            Rc::new(move || boot(params.clone())) as RoleMain
        }))
    }

    fn workload(&self, name: &str, client: ClientSlot, args: toml::Table) -> Result<Option<BoxFuture>, ReadError> {
        let ClientSlot { index, count, stop, arrivals } = client;
        let client = Client { params: self.typed.clone(), index, count, stop, arrivals };
        start(&self.manifest.workloads, name, client, args)
    }

    fn workload_args(&self, name: &str, args: toml::Table) -> Result<toml::Table, ReadError> {
        complete_args(&self.manifest.workloads, name, args)
    }

    fn action_args(&self, name: &str, args: toml::Table) -> Result<toml::Table, ReadError> {
        complete_args(&self.manifest.actions, name, args)
    }

    fn action(&self, name: &str, args: toml::Table) -> Result<Option<BoxFuture>, ReadError> {
        let client = Client { params: self.typed.clone(), index: 0, count: 1, stop: Rc::default(), arrivals: None };
        start(&self.manifest.actions, name, client, args)
    }

    fn admits(&self, name: &str, clients: usize, args: &toml::Table) -> Result<(), ReadError> {
        let mut of_task = self.manifest.preconditions.iter().filter(|(task, _)| task == name);
        of_task.try_for_each(|(_, holds)| {
            holds(
                &Client { params: self.typed.clone(), index: 0, count: clients, stop: Rc::default(), arrivals: None },
                args.clone(),
            )
        })
    }

    fn install_selectors(&self) -> Vec<NamedSelector> {
        self.manifest.shared.selectors.iter().map(|install| install()).collect()
    }

    fn install_protected(&self) -> Vec<Protections> {
        self.manifest.shared.protected.iter().map(|install| install()).collect()
    }

    fn install_invariants(&self) {
        self.manifest.shared.invariants.iter().for_each(|install| install());
    }

    fn install_crash_state_check(self: Rc<Self>, name: &str) -> Option<MakeOpener> {
        let (_, install) = self.manifest.crash_state_checks.iter().find(|(known, _)| *known == name)?;
        let check = install();
        Some(Box::new(move |with| {
            check.capture(self.params_with(Some(&with)).expect("the parameters of faults are validated"))
        }))
    }

    fn install_measures(&self) -> Measures {
        let spans = self.manifest.shared.consistencies.iter().map(|install| install()).collect();
        let recoveries = self.manifest.recoveries.iter().map(|(kind, install)| (*kind, install())).collect();
        Measures::new(spans, recoveries, &self.manifest.work, &self.manifest.shares)
    }

    fn checks(&self) -> Vec<NamedCheck> {
        self.manifest.checks.clone()
    }
}

/// Checks the parameters that result if a fault replaces some of `params` by those of `with`.
pub(crate) fn check_replaced(
    system: &dyn DynSystem,
    mut params: toml::Table,
    with: &toml::Table,
) -> Result<(), ReadError> {
    overlay(&mut params, with);
    system.instantiate(params).map(drop)
}

/// `None` if there is no task of that name.
fn start<P>(
    tasks: &[Task<P>],
    name: &str,
    client: Client<P>,
    args: toml::Table,
) -> Result<Option<BoxFuture>, ReadError> {
    tasks.iter().find(|task| task.name == name).map(|task| (task.start)(client, args)).transpose()
}

fn complete_args<P>(tasks: &[Task<P>], name: &str, args: toml::Table) -> Result<toml::Table, ReadError> {
    match tasks.iter().find(|task| task.name == name) {
        Some(task) => (task.complete_args)(args),
        None => Ok(args),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overlay_changes_what_it_names_and_no_more() {
        let read = |text: &str| text.parse::<toml::Table>().expect("it is TOML");
        let mut table = read("a = 1\nlist = [1, 2]\n[raft]\ntick = \"20ms\"\npre_vote = true\n");
        overlay(&mut table, &read("b = 2\nlist = [3]\n[raft]\npre_vote = false\n"));
        assert_eq!(table, read("a = 1\nb = 2\nlist = [3]\n[raft]\ntick = \"20ms\"\npre_vote = false\n"));
        overlay(&mut table, &read("raft = 5\n"));
        assert_eq!(table["raft"].as_integer(), Some(5), "what is no table is replaced as a whole");
    }
}
