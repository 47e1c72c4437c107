//! The first stage of a run: from scenario and seed to a world whose nodes are ready to boot.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use check::sort;
use seedbed_core::base::Diagnostic;
use seedbed_core::base::seed::Seed;
use seedbed_core::fault::Fault;
use seedbed_core::kernel::{CpuModel, PreemptionPlan};
use seedbed_core::observation::occurrence::Watch;
use seedbed_core::trace::Recorder;
use seedbed_core::world::{self, Config, Passthrough, World};

use super::forks::crash_states::{Points, PowerLoss};
use super::forks::mark::Mark;
use super::forks::snapshots::Assignment;
use super::forks::{attempt, snapshots};
use super::injector::{Injector, watch_of};
use super::interim::Interim;
use super::liveness::Recovery;
use super::open_loop::OpenLoop;
use super::options::{Variant, Worker};
use super::{Execution, Scope, failpoints};
use crate::metric::{Measures, WindowFigures};
use crate::scenario::action::What;
use crate::scenario::plan::Panics;
use crate::scenario::roster::Roster;
use crate::scenario::{self, Draft, Plan, Scenario, ScenarioError};
use crate::system::{Description, DynSystem, Instance, NodeSpec, OPERATOR, check_replaced, setup};

/// The inputs of a run, with all values of the scenario drawn.
pub(super) struct Run<'a> {
    pub system: &'a dyn DynSystem,
    pub description: Arc<Description>,
    pub scenario: &'a Scenario,
    pub plan: Plan,
    pub seed: u64,
    /// Its planted bugs are sorted, and include those of a frozen scenario.
    pub variant: Variant,
    pub worker: Worker,
}

/// A run whose nodes and oracles are in the world. No node has booted yet.
pub(super) struct Prepared<'a> {
    pub run: &'a Run<'a>,
    pub instance: Rc<dyn Instance>,
    pub nodes: Vec<NodeSpec>,
    pub measures: Measures,
    pub injector: Rc<Injector>,
    pub interim: Interim,
    pub open_loops: RefCell<Vec<OpenLoop>>,
    /// The figures of the windows that have been checked so far.
    pub windows: RefCell<Vec<WindowFigures>>,
    /// The time at which the final workloads were started, once they have been.
    pub final_began: Cell<Option<u64>>,
    pub recovery: RefCell<Recovery>,
    /// Present if the run takes crash states.
    pub points: Option<Rc<Points>>,
    /// See [`Measured::setup_cpu`](super::report::Measured::setup_cpu).
    pub setup_cpu: Duration,
    /// Present if the run has turned out to be an attempt.
    pub attempt: Option<attempt::Notes>,
    pub mark: RefCell<Mark>,
}

impl Prepared<'_> {
    /// The power loss that ends the main phase, if this execution restarts a node on a crash state.
    pub(super) fn loss(&self) -> Option<&PowerLoss> {
        self.points.as_ref()?.loss()
    }

    /// Turns this run into another one with the same setup. Only a process forked for a snapshot does this.
    pub(super) fn continue_as(&mut self, assignment: &Assignment) -> Result<(), ScenarioError> {
        self.adopt_inputs(assignment)?;
        self.injector.plan(&self.run.plan, Seed(self.run.seed));
        Ok(())
    }

    /// Replaces the scenario, the seed and the plan. The new ones are leaked, because they must live as long as the
    /// old.
    pub(super) fn adopt_inputs(&mut self, assignment: &Assignment) -> Result<(), ScenarioError> {
        // Runs are usually planned outside of the simulator, where a system may look at the host.
        let passthrough = Passthrough::begin();
        let draft = Draft::new(assignment.source.clone());
        let scenario = Scenario::of(&draft)?;
        let scenario = Box::leak(Box::new(scenario));
        let mut run =
            Run::plan(self.run.system, scenario, assignment.seed, self.run.variant.clone(), self.run.worker.clone())?;
        drop(passthrough);

        // An option of the run may have replaced the file system.
        run.plan.disk = self.run.plan.disk;
        run.check(self.instance.as_ref(), &self.nodes)?;
        self.run = Box::leak(Box::new(run));
        Ok(())
    }
}

impl<'a> Run<'a> {
    /// Draws the values of the scenario.
    pub(super) fn plan(
        system: &'a dyn DynSystem,
        scenario: &'a Scenario,
        mut seed: u64,
        mut variant: Variant,
        worker: Worker,
    ) -> Result<Self, ScenarioError> {
        let description = worker.description.clone().unwrap_or_else(|| Arc::new(system.description()));
        let mut plan = scenario.plan_for(system, &description, seed)?;
        if let Some(frozen) = plan.frozen() {
            seed = frozen.seed;
            variant.planted.extend_from_slice(&frozen.planted);
        }
        sort::ascending(&mut variant.planted);
        variant.planted.dedup();
        if let Some(model) = variant.model {
            plan.disk.model = model;
        }
        Ok(Run { system, description, scenario, plan, seed, variant, worker })
    }

    /// Whether other seeds have the same setup.
    pub(super) fn shares_setup(&self) -> bool {
        self.plan.run.seeds_per_setup > 1
    }

    /// Whether that setup lasts until a [mark](super::forks::mark).
    pub(super) fn shares_up_to_mark(&self) -> bool {
        self.shares_setup() && self.description.marks_end_of_setup
    }

    /// The seed of the world until the setup ends.
    pub(super) fn setup_seed(&self) -> u64 {
        scenario::setup_seed(self.seed, self.plan.run.seeds_per_setup)
    }

    /// The error for a problem in `[system]` that only this run has revealed.
    pub(super) fn refusal(&self, problem: Diagnostic) -> ScenarioError {
        let problem = Diagnostic { title: format!("{} (seed {})", problem.title, self.seed), ..problem };
        self.scenario.system_error(&self.plan, &problem.into())
    }

    /// Calls [`System::before_run`](crate::System::before_run).
    pub(super) fn before_run(&self) -> Result<Box<dyn Any>, ScenarioError> {
        let held = self.system.before_run(&|| self.plan.system_params(), self.plan.run.date);
        held.map_err(|problem| self.scenario.system_error(&self.plan, &problem.into()))
    }

    /// The settings of the run's world.
    pub(super) fn world(&self, recorder: Option<Recorder>) -> Config {
        let table = &self.plan.run;
        Config {
            seed: Seed(self.setup_seed()),
            date: table.date,
            policy: table.schedule,
            cpu: CpuModel { wake_jitter: table.wake_jitter.duration(), ..CpuModel::default() },
            preemptions: PreemptionPlan {
                breakpoints: table.breakpoints,
                memory_breakpoints: table.memory_breakpoints,
                stall: table.stall,
                preemptions: table.preemptions.clone(),
                spin_loops: [&table.spin_loops[..], &self.variant.spin_loops].concat(),
            },
            network: *self.plan.network.get_ref(),
            disks: self.plan.disk,
            event_budget: table.event_budget,
            planted: self.variant.planted.clone(),
            checks: self.variant.checks.clone(),
            lossless: self.variant.lossless,
            known: self.plan.expect.harmless_signatures(),
            recorder,
            ..Config::default()
        }
    }

    /// Populates the world that this thread has entered.
    pub(super) fn prepare(&self, execution: &Execution<'_>) -> Result<Prepared<'_>, ScenarioError> {
        if execution.scope == Scope::StartWithSmokeTest {
            setup::require_smoke_test();
        }
        snapshots::ON_PROGRESS.set(self.worker.on_progress);
        if self.plan.run.point.is_some() {
            attempt::mark_as_wanted();
        }
        failpoints::prepare(self);

        // A snapshot also serves runs whose triggers wait for other occurrences.
        let mut watch = Watch::default();
        if let (Some(snapshots), Some(origin)) = (&self.worker.snapshots, &execution.snapshot) {
            watch = origin.watch();
            snapshots::take_at(snapshots.clone(), origin.clone());
        }

        let reseed = self.variant.reseed;
        let Run { system, scenario, plan, .. } = self;
        let instance = system.instantiate(plan.system_params()).map_err(|error| scenario.system_error(plan, &error))?;
        let instance: Rc<dyn Instance> = Rc::from(instance);
        let nodes = instance.nodes();
        let client_role = instance.client_role();
        self.check(instance.as_ref(), &nodes)?;
        world::with(|world| self.populate(world, &nodes, client_role.as_deref()));

        // Listeners are called in this order: an invariant sees an event before a fault is triggered by it.
        instance.install_invariants();
        let measures = instance.install_measures();
        let injector = Injector::new(instance.clone(), nodes.clone(), plan, Seed(self.seed), reseed);
        watch.add(&watch_of(&plan.faults));
        world::watch(watch);

        let strike = execution.restart.as_ref().map(|restart| restart.strike.clone());
        let points = self.points(instance.clone(), &nodes, injector.clone(), reseed, strike);
        let interim = Interim::new();
        let setup_cpu = Duration::ZERO;
        Ok(Prepared {
            run: self,
            instance,
            nodes,
            measures,
            injector,
            interim,
            open_loops: RefCell::default(),
            windows: RefCell::default(),
            final_began: Cell::default(),
            recovery: RefCell::default(),
            points,
            setup_cpu,
            attempt: None,
            mark: RefCell::new(Mark::of(self)),
        })
    }

    /// Adds the nodes to the world, and applies the settings that are not a part of its [`Config`].
    fn populate(&self, world: &mut World, nodes: &[NodeSpec], client_role: Option<&str>) {
        let panics = self.plan.run.panics;
        for (index, node) in nodes.iter().enumerate() {
            let id = world.add_node(&node.name, &node.role, &node.group);
            assert_eq!(id.index(), index, "the id of a node is its position in the cluster");

            let is_client = client_role == Some(node.role.as_str());
            if is_client {
                world.net.mark_as_client(id);
            }
            let is_server = !is_client && node.role != OPERATOR;
            world.node(id).is_supervised = is_server && panics == Panics::Restart;
            world.node(id).allows_panics = panics == Panics::Allow;
        }
        if self.plan.network.get_ref().cross_zone_latency.is_some() {
            let roster = Roster::new(nodes.to_vec(), self.plan.run.zones);
            for node in &world.nodes {
                world.net.set_zone(node.id, roster.zone_of(node.id.index()));
            }
        }

        world.host.code_meter.clone_from(&self.worker.code_meter);
        if self.plan.run.failpoints {
            world.probes.enable_failpoints(world.seed);
        }
    }

    /// Checks the names and arguments that this seed has drawn.
    fn check(&self, instance: &dyn Instance, nodes: &[NodeSpec]) -> Result<(), ScenarioError> {
        let Run { scenario, plan, .. } = self;
        scenario::check(scenario, plan, &self.description, nodes)?;
        for workload in &plan.workloads {
            let args = workload.given_args();
            let read = instance.workload_args(workload.name.get_ref(), args);
            read.map_err(|error| scenario.workload_error(workload, &error))?;
        }

        // A fault with unreadable arguments would otherwise restart nodes and change nothing, or do nothing at all.
        for rule in &plan.faults {
            for what in rule.what.get_ref().all() {
                let read = match what {
                    What::Fault(Fault::Action { name, args, .. }) => instance.action_args(name, args.clone()).map(drop),
                    What::Fault(Fault::Reconfigure { with, .. }) => {
                        check_replaced(self.system, plan.system_params(), with)
                    }
                    What::Fault(_) | What::Nemesis(_) => Ok(()),
                };
                read.map_err(|error| scenario.action_error(rule, &error))?;
            }
        }
        scenario::check_preconditions(scenario, plan, instance, nodes)
    }
}
