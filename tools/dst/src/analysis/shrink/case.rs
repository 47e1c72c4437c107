//! The case that is being reduced: a scenario without draws, and the seed with which it fails.

use seedbed::fs::DiskConfig;
use seedbed::net::LinkConfig;
use seedbed::scenario::{Expect, FaultEntry, Replay, RunTable, ScenarioFile, WorkloadEntry};
use seedbed::system::Suggested;
use seedbed::{FailureKind, Phase};
use toml::{Table, Value};

use super::observations::Observations;
use super::passes::firings;
use super::values::{drop_defaults, unwrap_singletons};
use crate::base::text::count;
use crate::catalog::registry::Entry;

/// A table of a scenario that has settings.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Section {
    System,
    Run,
    Network,
    Disk,
    CrashStates,
}

impl Section {
    /// All of them, in the order of the file.
    pub(crate) const ALL: [Section; 5] =
        [Section::System, Section::Run, Section::Network, Section::Disk, Section::CrashStates];

    /// The values that its settings have by default.
    pub(crate) fn defaults(self, entry: &Entry<'_>) -> Table {
        let defaults = match self {
            Section::System => entry.system.instantiate(Table::new()).ok().map(|instance| instance.params()),
            Section::Run => Table::try_from(RunTable::default()).ok(),
            Section::Network => Table::try_from(LinkConfig::default()).ok(),
            Section::Disk => Table::try_from(DiskConfig::default()).ok(),
            Section::CrashStates => None,
        };
        defaults.unwrap_or_default()
    }
}

/// A scenario without draws, and the seed with which it fails.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Case {
    /// The seed.
    pub seed: u64,
    /// The planted bugs that are on.
    pub planted: Vec<String>,
    /// The scenario. It has no default values, lists the system's suggested workloads too, and has only faults that
    /// happen once.
    pub file: ScenarioFile,
}

impl Case {
    /// Makes a case of a frozen run. Each fault strikes at its time, or at the event at which it struck in the middle
    /// of a step.
    pub(crate) fn of_frozen(
        mut file: ScenarioFile,
        seed: u64,
        observations: &Observations,
        failure: &FailureKind,
        entry: &Entry<'_>,
    ) -> Case {
        let planted = file.replay.take().map(|replay| replay.planted).unwrap_or_default();
        file.description.clear();

        // An expectation stays only if missing it is the failure, since a smaller run would miss the others. The known
        // failures stay too, since one of them might otherwise end the run first.
        let Expect { mut run, mut windows, known, .. } = file.expect;
        run.retain(|counter, _| Some(counter.as_str()) == failure.counter());
        windows.retain(|window| matches!(failure, FailureKind::BrokenBound { bound, .. } if window.has_bound(bound)));
        file.expect = Expect { run, windows, known, ..Expect::default() };

        for fault in &mut file.faults {
            thaw(fault, observations);
            fault.name.take_if(|name| !file.expect.measures_around(name));
        }

        let mut case = Case { seed, planted, file };
        for section in Section::ALL {
            drop_defaults(case.section_mut(section), &section.defaults(entry));
        }
        case.drop_default_args(entry);
        case
    }

    /// Removes default values from the arguments of workloads and actions.
    fn drop_default_args(&mut self, entry: &Entry<'_>) {
        let Ok(instance) = entry.system.instantiate(self.params()) else { return };
        for workload in &mut self.file.workloads {
            if let Ok(defaults) = instance.workload_args(&workload.name, Table::new()) {
                drop_defaults(&mut workload.args, &defaults);
            }
        }
        for fault in &mut self.file.faults {
            let Some(Value::Table(action)) = fault.what.get_mut("action") else { continue };
            let name = action.get("name").and_then(Value::as_str).unwrap_or_default();
            if let Ok(defaults) = instance.action_args(name, Table::new())
                && let Some(Value::Table(args)) = action.get_mut("args")
            {
                drop_defaults(args, &defaults);
                if args.is_empty() {
                    action.remove("args");
                }
            }
        }
    }

    /// The parameters of the system.
    pub(crate) fn params(&self) -> Table {
        params(&self.file.system)
    }

    /// The number of faults or of listed preemptions, for the progress bar.
    pub(crate) fn size(&self) -> String {
        match &self.file.preemptions {
            Some(listed) => count(listed.len() as u64, "preemption"),
            None => count((self.file.faults.len() + firings::listed(&self.file).len()) as u64, "fault"),
        }
    }

    pub(crate) fn section(&self, section: Section) -> &Table {
        match section {
            Section::System => &self.file.system,
            Section::Run => &self.file.run,
            Section::Network => &self.file.network,
            Section::Disk => &self.file.disk,
            Section::CrashStates => &self.file.crash_states,
        }
    }

    pub(crate) fn section_mut(&mut self, section: Section) -> &mut Table {
        match section {
            Section::System => &mut self.file.system,
            Section::Run => &mut self.file.run,
            Section::Network => &mut self.file.network,
            Section::Disk => &mut self.file.disk,
            Section::CrashStates => &mut self.file.crash_states,
        }
    }

    /// A copy of the case with another seed.
    pub(crate) fn with_seed(&self, seed: u64) -> Case {
        Case { seed, ..self.clone() }
    }

    /// The table `[replay]`, with the seed and the planted bugs.
    pub(crate) fn replay(&self) -> Replay {
        Replay { seed: self.seed, planted: self.planted.clone(), ..Replay::default() }
    }

    /// The scenario as it is run and written, without `[replay]`.
    pub(crate) fn to_file(&self, suggested: &[Suggested]) -> ScenarioFile {
        ScenarioFile { workloads: workloads_to_write(&self.file.workloads, suggested), ..self.file.clone() }
    }
}

/// The workloads that a file must list. Suggested workloads are implied, so an empty phase needs a disabled entry.
pub(super) fn workloads_to_write(workloads: &[WorkloadEntry], suggested: &[Suggested]) -> Vec<WorkloadEntry> {
    let mut written = Vec::new();
    for phase in [Phase::Setup, Phase::Main, Phase::Final] {
        let own: Vec<_> = workloads.iter().filter(|it| it.phase == phase).cloned().collect();
        let implied: Vec<_> = suggested.iter().filter(|it| it.phase == phase).map(WorkloadEntry::from).collect();
        if own == implied {
            continue;
        }
        if own.is_empty() {
            written.push(WorkloadEntry { enabled: Some(false.into()), ..implied[0].clone() });
        }
        written.extend(own);
    }
    written
}

/// The parameters in a table `[system]`.
pub(crate) fn params(system: &Table) -> Table {
    let mut params = system.clone();
    params.remove("name");
    params
}

/// Prepares a frozen fault for shrinking. An event is counted from the beginning of the main phase, instead of from a
/// time, because its number survives more changes to the run.
fn thaw(fault: &mut FaultEntry, observations: &Observations) {
    // The time of a cluster test's fault counts from its call.
    if fault.call.is_none()
        && let Some(when) =
            fault.at.zip(fault.when.as_ref()).and_then(|(at, when)| observations.equivalent_trigger(at, when))
    {
        fault.at = None;
        fault.when = Some(when);
    }
    unwrap_singletons(&mut fault.what);

    // `in_flight` has this value by default.
    for (_, arguments) in fault.what.as_table_mut().into_iter().flatten() {
        if let Value::Table(arguments) = arguments
            && arguments.get("in_flight").and_then(Value::as_str) == Some("drop")
        {
            arguments.remove("in_flight");
        }
    }
}
