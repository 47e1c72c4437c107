//! Freezing: a run as a scenario file, with every draw pinned, and with the injected faults in place of the rules.
//!
//! The file is written from the typed plan and includes all defaults, so a later change of a default does not change
//! the replay.

use std::collections::BTreeMap;

use seedbed_core::base::Time;
use seedbed_core::fault::Fault;
use serde::Serialize;
use toml::{Table, Value};

use super::fault_rule::Every;
use super::file::{FaultEntry, ScenarioFile, WorkloadEntry};
use super::parse::Scenario;
use super::plan::{Expect, Plan, RunTable, WorkloadTable};
use super::replay::Replay;
use crate::document::from_toml;

/// An injected fault, with the nodes that it hit and a unique name.
#[derive(Clone, Debug)]
pub(crate) struct FrozenFault {
    /// The name of its rule, made unique.
    pub name: String,
    /// The fault, with its resolved targets.
    pub fault: Fault<Vec<String>>,
    /// The call of a cluster test that has started its rule.
    pub call: Option<u64>,
    /// The time at which the fault fired, from that call or else from the beginning of the main phase.
    pub at: Time,
    /// The trigger that finds its moment within that nanosecond, if it fired inside a poll or a delivery.
    pub when: Option<Table>,
    /// The duration, if the fault had one.
    pub lasts: Option<Every>,
}

/// Writes a scenario that replays this run: with any seed it gives `plan`, with `faults` as its rules.
pub(crate) fn freeze(scenario: &Scenario, plan: &Plan, replay: &Replay, faults: &[FrozenFault]) -> String {
    let file = ScenarioFile {
        description: plan.description.clone(),
        system: plan.system.get_ref().clone(),
        run: table(&RunTable { preemptions: None, ..plan.run.clone() }),
        preemptions: plan.run.preemptions.clone(),
        network: table(plan.network.get_ref()),
        disk: table(&plan.disk),
        crash_states: plan.crash_states.as_ref().map(table).unwrap_or_default(),
        workloads: plan.workloads.iter().map(workload_entry).collect(),
        faults: faults.iter().map(fault_entry).collect(),
        // The steps of a situation are rules, which a frozen run has replaced by their faults.
        expect: Expect { reaches: BTreeMap::new(), ..plan.expect.clone() },
        replay: Some(replay.clone()),
        ..ScenarioFile::default()
    };
    format!(
        "# A frozen run of {} with seed {}. All draws are fixed, and the faults are the ones that were injected.\n\
         # Replay it: cargo dst replay <this file>\n\n{file}",
        scenario.path().escape_debug(),
        replay.seed,
    )
}

fn workload_entry(workload: &WorkloadTable) -> WorkloadEntry {
    WorkloadEntry {
        name: workload.name.get_ref().clone(),
        phase: workload.phase,
        on: workload.on.as_ref().map(|on| on.get_ref().clone()),
        args: workload.given_args(),
        rate: workload.rate,
        restart: workload.restart,
        enabled: None,
    }
}

fn fault_entry(fault: &FrozenFault) -> FaultEntry {
    let when = fault.when.clone().map(|when| from_toml(when).expect("the injector has written a valid trigger"));
    FaultEntry {
        name: Some(fault.name.clone()),
        call: fault.call,
        at: Some(fault.at),
        when,
        lasts: fault.lasts,
        ..FaultEntry::new(table(&fault.fault))
    }
}

fn table(settings: &impl Serialize) -> Table {
    // `Table::try_from` would refuse a variant with named fields, which most faults are.
    match Value::try_from(settings).expect("what was read from TOML can be written as TOML") {
        Value::Table(table) => table,
        other => unreachable!("settings and faults are tables, but this is {other}"),
    }
}
