//! The rules of the original scenario, which the search must not change.
//!
//! A search for failures would gladly wipe every disk or shorten a timeout, and then find a failure that is no bug. So
//! a candidate has the checks, the bounds and the fault budget of the original. It has no new kind of fault, spares the
//! nodes that the original spares, and varies only the settings that a swarm may draw.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use seedbed::scenario::{Every, FaultEntry, Plan, ScenarioFile};
use seedbed::{Phase, Scenario, Strike, Strikes, Time};
use toml::{Table, Value};

use crate::analysis::failing::FailingRun;
use crate::analysis::shrink::case::{Case, Section, params};
use crate::analysis::shrink::passes::kinds::kind_of;
use crate::analysis::shrink::values::{drop_defaults, value_at};
use crate::catalog::programs;
use crate::catalog::registry::Entry;
use crate::catalog::settings::{Setting, Settings};
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::task::Task;

/// The keys of `[run]` that decide what counts as a failure, and which faults are skipped.
const RULE_KEYS: [&str; 8] =
    ["quiet", "setup_timeout", "max_down", "restart_budget", "protect_data", "panics", "event_budget", "check_budget"];

/// The kinds of fault that destroy nothing, so that a system which survives one survives many.
const HARMLESS: [&str; 14] = [
    "partition",
    "isolate",
    "ring",
    "one_way",
    "clog",
    "link",
    "message",
    "reset",
    "forget",
    "pause",
    "slow_cpu",
    "disk_stall",
    "failpoints",
    "cancel",
];

/// The kinds of fault whose firings would add up to more than the system has declared.
const CUMULATIVE: [&str; 3] = ["clock", "load", "reconfigure"];

/// The prefix of the rules that a swarm generates.
const SWARM_PREFIX: &str = "swarm-";

/// The number of further runs of the original whose faults a candidate may have, with programs and without.
const FURTHER_RUNS: u64 = 3;
const FURTHER_NATIVE_RUNS: u64 = 8;

pub(super) struct Rules {
    /// What the original scenario states itself, as opposed to what its swarm draws.
    stated: Plan,
    /// The table `[run]` of a run of the original.
    run: Table,
    /// The faults of that run, with what they have hit.
    pub faults: Vec<(FaultEntry, Strike)>,
    /// Those of a few other runs, in which the system survives the same faults.
    pub further_faults: Vec<(FaultEntry, Strike)>,
    /// Whether a swarm drew them, which knows no limit but the budget and the protections of the system.
    is_swarm: bool,
    /// The nodes that no other may stand in for.
    pub singled_out: BTreeSet<String>,
    /// The run before it was shrunk.
    pub whole: ScenarioFile,
    /// The faults that the system survives with the parameters of that run, and with those of the shrunk one.
    declarations: Vec<Table>,
    /// The time that the system takes to detect a failure, which gives moves their scale.
    pub timeout_ns: u64,
    /// The parameters and the arguments of each workload that may vary.
    pub parameters: Vec<Setting>,
    pub workload_args: BTreeMap<String, Vec<Setting>>,
}

impl Rules {
    /// Reads the rules from the failing run, or from a run of `original` if it was derived from that.
    ///
    /// # Errors
    ///
    /// If that run cannot be made.
    pub(super) fn of(
        failing: &FailingRun,
        subject: &RunSubject<'_>,
        original: Option<&Scenario>,
        batch: &Batch,
    ) -> Result<Rules> {
        let seed = failing.report.seed;
        let entry = subject.loaded.entry;
        let scenario = original.unwrap_or(&subject.loaded.scenario);
        let task = Task { scenario: scenario.clone(), planted: Vec::new(), ..subject.task() };
        let (frozen, strikes) = match original {
            Some(_) => frozen_run(&task, seed, batch)?.context("the original scenario does not finish")?,
            None => (failing.frozen.clone(), failing.report.strikes.clone().unwrap_or_default()),
        };
        let stated = scenario.plan(seed)?;

        let declared = declaration(params(&failing.frozen.system), entry);
        let mut further_faults = Vec::new();
        let further_runs = if task.is_native() { FURTHER_NATIVE_RUNS } else { FURTHER_RUNS };
        for other_seed in (1..=further_runs).map(|nth| seed.wrapping_add(nth)) {
            if !batch.stop.is_interrupted()
                && let Ok(Some((other, strikes))) = frozen_run(&task, other_seed, batch)
                && declaration(params(&other.system), entry) == declared
            {
                further_faults.extend(other.faults.into_iter().zip(strikes.all));
            }
        }

        Ok(Rules {
            is_swarm: stated.swarm.is_some() || strikes.all.iter().any(|strike| strike.rule.starts_with(SWARM_PREFIX)),
            stated,
            run: frozen.run,
            faults: frozen.faults.into_iter().zip(strikes.all).collect(),
            further_faults,
            singled_out: strikes.singled_out,
            whole: ScenarioFile::default(),
            declarations: Vec::new(),
            timeout_ns: Time::from_secs(1).nanos(),
            parameters: Vec::new(),
            workload_args: BTreeMap::new(),
        })
    }

    /// Adds what follows from the settings of the run, before and after it was shrunk.
    pub(super) fn with_settings_of(mut self, whole: Case, shrunk: &Case, entry: &Entry<'_>) -> Rules {
        let Settings { mut parameters, mut workload_args, .. } = Settings::of(entry.system);
        // With other arguments, a program is another system.
        let runs_programs = programs::SYSTEMS.contains(&entry.description.name.as_str());
        let stated = self.stated.system_params();
        parameters
            .retain(|setting| !runs_programs && setting.swarm.is_some() && value_at(&stated, &setting.name).is_none());
        for (name, args) in &mut workload_args {
            let stated = self.stated.workloads.iter().filter(|workload| workload.name.get_ref() == name);
            let stated = Vec::from_iter(stated.filter_map(|workload| workload.args.as_ref()));
            args.retain(|arg| {
                arg.swarm.is_some() && stated.iter().all(|it| value_at(it.get_ref(), &arg.name).is_none())
            });
        }

        if let Ok(instance) = entry.system.instantiate(shrunk.params()) {
            self.timeout_ns = instance.swarm().timeout.nanos();
        }
        self.declarations = [&whole, shrunk].iter().filter_map(|case| declaration(case.params(), entry)).collect();
        Rules { parameters, workload_args, whole: whole.file, ..self }
    }

    /// Gives a shrunk case the rules back that its own seed did not need, but other seeds do.
    pub(super) fn applied_to(&self, mut case: Case, entry: &Entry<'_>) -> Case {
        let file = &mut case.file;
        for (key, value) in self.run.iter().filter(|(key, _)| RULE_KEYS.contains(&key.as_str())) {
            file.run.entry(key).or_insert_with(|| value.clone());
        }
        drop_defaults(&mut file.run, &Section::Run.defaults(entry));

        // A number may count nodes that are gone. Any other stated parameter may be why the faults are survivable.
        let mut system = file.system.clone();
        restore_stated(&mut system, &self.stated.system_params(), &self.whole.system);
        let restored = Case { file: ScenarioFile { system, ..file.clone() }, ..case.clone() };
        if self.allows_parameters(restored.params(), entry) {
            case = restored;
        }

        // The workloads of the other phases prepare and check the data.
        let file = &mut case.file;
        for workload in self.whole.workloads.iter().filter(|workload| workload.phase != Phase::Main) {
            if !file.workloads.iter().any(|kept| kept.name == workload.name && kept.phase == workload.phase) {
                file.workloads.push(workload.clone());
            }
        }
        file.preemptions = None;
        case
    }

    /// Whether the system accepts these parameters, and survives the same faults with them.
    pub(super) fn allows_parameters(&self, parameters: Table, entry: &Entry<'_>) -> bool {
        declaration(parameters, entry).is_some_and(|declared| self.declarations.contains(&declared))
    }

    /// Whether a fault may strike more often, or on more nodes. A scenario that wipes one disk does not claim that its
    /// system survives the loss of two.
    pub(super) fn may_multiply(&self, fault: &FaultEntry) -> bool {
        let Some(kind) = kind_of(fault) else { return false };
        let is_repeated = || self.faults.iter().filter(|(other, _)| kind_of(other) == Some(kind)).count() > 1;
        let is_unlimited = self.is_swarm || HARMLESS.contains(&kind.as_str()) || is_repeated();
        is_unlimited && !CUMULATIVE.contains(&kind.as_str()) && fault.lasts != Some(Every::Forever)
    }
}

/// Makes a run, and returns it as a frozen scenario, unless it ends its process.
fn frozen_run(task: &Task<'_>, seed: u64, batch: &Batch) -> Result<Option<(ScenarioFile, Strikes)>> {
    let report = FailingRun::freeze(task, seed, batch)?;
    let Some((text, strikes)) = report.frozen.zip(report.strikes) else { return Ok(None) };
    Ok(Some((ScenarioFile::read("frozen.toml", &text)?, strikes)))
}

/// The faults that a system survives with these parameters, unless it refuses them.
fn declaration(parameters: Table, entry: &Entry<'_>) -> Option<Table> {
    let mut declared = Table::try_from(entry.system.instantiate(parameters).ok()?.swarm()).ok()?;
    declared.remove("timeout");
    Some(declared)
}

/// Copies the values of `whole` to `table`, as far as their keys are in `stated` and they are no integers.
fn restore_stated(table: &mut Table, stated: &Table, whole: &Table) {
    for (key, value) in whole {
        match (stated.get(key), value) {
            (None, _) | (_, Value::Integer(_)) => {}
            (Some(Value::Table(stated)), Value::Table(whole)) => {
                let mut inner = table.get(key).and_then(Value::as_table).cloned().unwrap_or_default();
                restore_stated(&mut inner, stated, whole);
                table.extend((!inner.is_empty()).then(|| (key.clone(), inner.into())));
            }
            _ => _ = table.insert(key.clone(), value.clone()),
        }
    }
}
