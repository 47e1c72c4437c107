//! The second stage of a run: its phases, in order.
//!
//! 1. *setup*: all nodes boot; `setup` workloads run until they are done.
//! 2. *main*: faults are injected, `main` workloads run.
//! 3. *heal*: every fault is undone, every failpoint is off, every node is up, and links and disks stop failing. Only
//!    the faults that last forever remain, on a minority of each group.
//! 4. *quiet*: the system must make progress. `main` workloads end and `final` ones follow; without `final` ones, each
//!    client must complete an operation that it invoked after the heal, and a write must succeed if they write.
//!
//! The first failure ends the run early.

use seedbed_core::api::history::{self, History};
use seedbed_core::api::probe::ProbeKind;
use seedbed_core::base::collections::Map;
use seedbed_core::base::{Counters, NodeId, Phase};
use seedbed_core::check::Finished;
use seedbed_core::trace::{Kind, Payload};
use seedbed_core::world;

use super::clients::{Clients, Running};
use super::images::PowerLoss;
use super::liveness::{await_progress, await_workloads, await_write};
use super::prepare::Prepared;
use super::report::ProgramsReport;
use super::{Scope, snapshots, warnings};
use crate::scenario::when::prefix_in;
use crate::scenario::{self, Diagnostic, FaultRule, ScenarioError};
use crate::system;

/// A run whose code under test has been dropped.
pub(super) struct Ended<'a> {
    pub prepared: Prepared<'a>,
    pub finished: Finished,
    /// The digest of the world before its teardown, and the number of events in the digest.
    pub world: u128,
    pub events: u64,
    pub counters: Counters,
    pub held_probes: Vec<String>,
    pub warnings: Vec<String>,
    pub programs: ProgramsReport,
}

impl Ended<'_> {
    /// The client operations, without their types.
    pub(super) fn history(&self) -> Vec<history::Line> {
        self.finished.history.lines(|node| self.finished.name_of(node))
    }
}

impl<'a> Prepared<'a> {
    /// Runs the phases of an execution.
    pub(super) fn run_phases(mut self, scope: Scope) -> Result<Ended<'a>, ScenarioError> {
        let healed_ns = self.phases(scope)?;
        self.check_reconfigurations()?;
        if healed_ns.is_some() {
            self.check_functions()?;
        }
        Ok(self.end(healed_ns))
    }

    /// Runs the phases, and leaves the world as it is. Returns the time of the heal, if the run gets there.
    pub(super) fn phases(&mut self, scope: Scope) -> Result<Option<u64>, ScenarioError> {
        let is_only_setup = scope != Scope::AllPhases && self.run.has_setup();
        let healed_ns = match self.set_up(scope)? {
            Some(clients) if !is_only_setup => {
                self.reach_main_phase()?;
                self.later_phases(&clients)?
            }
            _ => None,
        };
        // A workload may have added some.
        self.nodes = self.injector.nodes();
        if let Some(problem) = system::setup::take_refusal() {
            return Err(self.run.refusal(problem));
        }
        Ok(healed_ns)
    }

    /// Reports changes of parameters that are valid alone, but not together. Only the run shows which meet on a node.
    fn check_reconfigurations(&self) -> Result<(), ScenarioError> {
        let mut valid = Vec::new();
        for (rule, with) in self.injector.reconfigurations() {
            if valid.contains(&with) {
                continue;
            }
            system::check_replaced(self.run.system, self.run.plan.system_params(), &with).map_err(|error| {
                let title = format!("the fault `{rule}` conflicts with an earlier `reconfigure` of its node: {error}");
                self.run.refusal(Diagnostic::error(title).help("set the keys that depend on each other in each fault"))
            })?;
            valid.push(with);
        }
        Ok(())
    }

    /// Reports the triggers whose function no program has. That is known only after all programs have been loaded.
    fn check_functions(&self) -> Result<(), ScenarioError> {
        let Some(runtime) = self.run.description.runtime() else { return Ok(()) };
        let mut problems = Vec::new();
        for (_, when, span) in self.run.plan.faults.iter().flat_map(FaultRule::triggers) {
            let Some(name) = &when.function else { continue };
            let is_known = match prefix_in(name) {
                // A swarm asks this of any program, including one that has no symbols.
                Some("") => true,
                Some(prefix) => runtime.has_function(prefix, true),
                None => runtime.has_function(name, false),
            };
            if !is_known {
                problems.push(scenario::unknown_function(name, &runtime.functions()).at(span));
            }
        }
        if problems.is_empty() { Ok(()) } else { Err(self.run.scenario.error(problems)) }
    }

    /// Runs the setup phase, and returns the clients unless the run has failed, or has gone on as an attempt.
    fn set_up(&mut self, scope: Scope) -> Result<Option<Clients>, ScenarioError> {
        let table = &self.run.plan.run;
        world::begin_phase(Phase::Setup);
        system::setup::set_setup_end(Some(world::now() + table.setup_timeout.nanos()));
        let clients = self.boot()?;
        let setup = clients.start(Phase::Setup, self)?;
        if setup.left.get() > 0 {
            record_phase("setup", Payload::Phase(Phase::Setup));
            await_workloads(self, world::now() + table.setup_timeout.nanos(), &setup, Phase::Setup);
        }
        self.make_attempt(scope)?;
        if world::has_failed() || self.attempt.is_some() {
            return Ok(None);
        }
        end_setup();
        Ok(Some(clients))
    }

    /// Up to here, the run may be the same as others. This is where they part.
    fn reach_main_phase(&mut self) -> Result<(), ScenarioError> {
        if let Some(request) = snapshots::at_main_phase() {
            self.continue_as(&request)?;
        }
        if self.run.shares_setup() {
            self.injector.leave_shared_setup();
        } else if self.run.has_snapshots() && self.run.plan.frozen().is_none() {
            let _passthrough = world::Passthrough::begin();
            self.setup_cpu = world::snapshot::cpu_time_of_thread().unwrap_or_default();
        }
        Ok(())
    }

    /// Runs the main phase and the quiet one. Returns the time of the heal, if the run gets there.
    fn later_phases(&self, clients: &Clients) -> Result<Option<u64>, ScenarioError> {
        let table = &self.run.plan.run;
        let injector = &self.injector;
        world::begin_phase(Phase::Main);
        system::faults::begin_main(self.has_background_faults());
        injector.begin_main(table.main.nanos());
        let main = clients.start(Phase::Main, self)?;
        self.main(world::now() + table.main.nanos());
        if world::has_failed() || self.points.as_ref().is_some_and(|points| points.is_only_for_forks()) {
            return Ok(None);
        }

        record_phase("heal", Payload::Heal);
        injector.heal();
        self.interim.heal();
        world::with(|world| {
            world.probes.disable_failpoints();
            world.mutations.heal();
        });
        world::begin_phase(Phase::Final);
        if let Some(loss) = self.loss() {
            loss.reboot();
        }
        let healed = world::now();
        system::faults::begin_quiet(healed + table.quiet.nanos());
        self.quiet(clients, &main, healed)?;
        self.end_lines();
        if let Some(points) = self.points.as_ref().filter(|points| points.check().is_some()) {
            points.visit_all();
        }
        Ok(Some(healed))
    }

    /// Whether links or disks fail at random in the main phase.
    fn has_background_faults(&self) -> bool {
        let network = self.run.plan.network.get_ref();
        let disk = &self.run.plan.disk;
        let links = [*network, network.patched(&network.clients)].map(|link| link.loss);
        let disks = [disk.read_error, disk.write_error, disk.sync_error, disk.corrupt_read, disk.misdirect];
        links.iter().chain(&disks).any(|probability| *probability > 0.0)
    }

    fn main(&self, ends: u64) {
        match self.points.as_ref().filter(|points| points.check().is_none()) {
            Some(points) if points.run_main(ends) => return world::drop_deferred(),
            Some(points) => points.loss().into_iter().for_each(PowerLoss::miss),
            // An idle world is not a deadlock yet, because paused and crashed nodes continue after the heal.
            None => _ = self.run_until(ends, &|| false),
        }
        if !world::has_failed() {
            self.injector.idle_until(ends);
        }
    }

    fn boot(&self) -> Result<Clients, ScenarioError> {
        let clients = Clients::new(system::of_role(&self.nodes, self.instance.client_role().as_deref()));
        for (index, node) in self.nodes.iter().enumerate() {
            let id = NodeId::new(index as u16);
            let main = self.instance.boot(&node.role, None);
            let main = main.map_err(|error| self.run.scenario.system_error(&self.run.plan, &error))?;
            world::set_main(id, main.unwrap_or_else(|| clients.main(id)));
            world::boot(id);
        }
        Ok(clients)
    }

    fn quiet(&self, clients: &Clients, main: &Running, healed: u64) -> Result<(), ScenarioError> {
        let plan = &self.run.plan;
        let mut deadline = healed + plan.run.quiet.nanos();
        let has_final = plan.workloads.iter().any(|workload| workload.phase == Phase::Final);
        if !has_final {
            await_progress(self, plan.run.quiet, main);
            await_write(self, healed, deadline, main);
            if world::now() >= deadline {
                // The clients no longer write, so the wait has taken the time in which they were to stop.
                deadline += plan.run.quiet.nanos();
            }
        }
        main.stop.set(true);
        if !world::has_failed() {
            await_workloads(self, deadline, main, Phase::Main);
        }
        if has_final && !world::has_failed() {
            record_phase("final", Payload::Phase(Phase::Final));
            await_workloads(self, deadline, &clients.start(Phase::Final, self)?, Phase::Final);
        }
        Ok(())
    }

    /// Passes the servers' last unterminated lines of output to the invariants, which would otherwise never see them.
    fn end_lines(&self) {
        for node in (0..self.nodes.len() as u16).map(NodeId::new) {
            for process in world::programs(node).into_iter().filter(|process| process.has_abandoned_line()) {
                let ending = process.clone();
                let deadline = world::now() + self.run.plan.run.quiet.nanos();
                let task = async move {
                    ending.end_line();
                    world::with(|world| world.kernel.halted = true);
                };
                world::spawn_on(node, Box::pin(task));
                self.injector.run_until(deadline, &|| !process.has_abandoned_line());
            }
        }
    }

    /// Collects the results, then tears the world down: the teardown is not part of digest, counters or history.
    fn end(self, healed_ns: Option<u64>) -> Ended<'a> {
        let returned = warnings::returned(self.instance.client_role().as_deref());
        world::drop_deferred();
        let ended = world::with(|world| {
            let history = std::mem::take(&mut world.history);
            let mut counters: Counters =
                world.probes.event_counts().map(|(name, count)| (name.to_owned(), count)).collect();
            counters.append(&mut world.probes.named_events);
            let mut warnings = warnings::all(&self.run.description, &returned, &counters, &history);
            warnings.extend(self.undeclared_messages());
            warnings.extend(self.attempt.iter().flat_map(|notes| notes.warnings.clone()));
            if world.failures.found.is_empty() {
                warnings.extend(warnings::undeclared_assertions(&self.run.plan, &world.probes.of_programs));
                warnings.extend(warnings::missed_preemption(&world.preemptions));
                warnings.extend(healed_ns.and_then(|healed| self.untested_writes(&history, healed)));
            }

            // The warnings have seen only the counters of events. The others follow.
            world.effects.add_to(&mut counters);
            if let fired @ 1.. = world.probes.fired(ProbeKind::Planted) + world.mutations.fired {
                counters.insert("planted".to_owned(), fired);
            }
            self.injector.add_to(&mut counters);
            if self.points.as_ref().is_some_and(|points| points.has_struck()) {
                *counters.entry("crash".to_owned()).or_default() += 1;
            }
            count_operations(&history, &mut counters);
            if let Some(healed) = healed_ns.filter(|_| self.loss().is_none()) {
                self.count_availability(&history, &(healed - self.run.plan.run.main.nanos()..healed), &mut counters);
            }
            let nodes = self.nodes.clone();
            let budget = self.run.plan.run.check_budget;
            let held_probes = world.probes.held();

            // A probe is a counter only if an expectation names it.
            let expect = &self.run.plan.expect;
            let is_expected = |probe: &&String| expect.run.contains_key(*probe) || expect.sweep.contains_key(*probe);
            counters.extend(held_probes.iter().filter(is_expected).map(|probe| (probe.clone(), 1)));

            Ended {
                prepared: self,
                finished: Finished { history, end_ns: world.kernel.now, healed_ns, nodes, budget },
                world: world.kernel.digest.value(),
                events: world.kernel.digest.events(),
                counters,
                held_probes,
                warnings,
                programs: ProgramsReport::at_end(world),
            }
        });
        world::assert_invariants();
        world::end();
        ended
    }
}

pub(super) fn end_setup() {
    system::setup::set_setup_end(None);
    record_phase("main", Payload::Phase(Phase::Main));
    world::with(|world| world.history.end_setup());
}

fn record_phase(name: &'static str, payload: Payload) {
    world::with(|world| world.record_with(NodeId::HOST, Kind::Phase, |_| (name.to_owned(), payload)));
}

/// Counts operations: `ops_ok`, `ops_failed`, `ops_unknown`, and `op.KIND.ok` for each kind that was invoked.
fn count_operations(history: &History, counters: &mut Counters) {
    let mut counts = Map::<_, u64>::new();
    for entry in history.entries() {
        let how = entry.ended.map_or(history::Ended::Unknown, |(_, how)| how);
        *counts.entry((entry.kind, how.name())).or_default() += 1;
    }
    for ((kind, how), count) in counts {
        *counters.entry(format!("ops_{how}")).or_default() += count;
        *counters.entry(format!("op.{kind}.ok")).or_default() += if how == "ok" { count } else { 0 };
    }
}
