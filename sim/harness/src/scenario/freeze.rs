//! Freezing: a run as a scenario file, with every draw pinned, and with the injected faults in place of the rules.
//!
//! The file is written from the typed plan and includes all defaults, so a later change of a default does not change
//! the replay.

use std::fmt::Write;

use seedbed_core::api::fs::DiskConfig;
use seedbed_core::api::net::LinkConfig;
use seedbed_core::fault::Fault;
use serde::Serialize;
use toml::ser::ValueSerializer;

use super::parse::Scenario;
use super::plan::{Every, Exact, Expect, Frozen, ImagesTable, Plan, RunTable, WorkloadTable};

/// An injected fault, with the nodes that it hit and a unique name.
#[derive(Clone, Debug)]
pub(crate) struct FrozenFault {
    /// The name of its rule, made unique.
    pub name: String,
    /// The fault, with its resolved targets.
    pub fault: Fault<Vec<String>>,
    /// The time at which the fault fired.
    pub exact: Exact,
    /// The trigger that finds its moment within that nanosecond, if an occurrence has triggered it.
    pub when: Option<toml::Table>,
    /// The duration, if the fault had one.
    pub lasts: Option<Every>,
}

/// The tables that are copied from the plan, in the order of the file.
#[derive(Serialize)]
struct Tables<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    description: &'a str,
    system: &'a toml::Table,
    run: &'a RunTable,
    network: &'a LinkConfig,
    disk: &'a DiskConfig,
    images: Option<&'a ImagesTable>,
    expect: &'a Expect,
    workload: &'a [WorkloadTable],
}

/// Writes a scenario that replays this run: with any seed it gives `plan`, with `faults` as its rules.
pub(crate) fn freeze(scenario: &Scenario, plan: &Plan, frozen: &Frozen, faults: &[FrozenFault]) -> String {
    let tables = Tables {
        description: &plan.description,
        system: plan.system.get_ref(),
        run: &plan.run,
        network: plan.network.get_ref(),
        disk: &plan.disk,
        images: plan.images.as_ref(),
        expect: &plan.expect,
        workload: &plan.workloads,
    };
    let mut text = format!(
        "# A frozen run of {} with seed {}. All draws are fixed, and the faults are the ones that were injected.\n\
         # Replay it: cargo dst replay <this file>\n\n",
        scenario.path().escape_debug(),
        frozen.seed,
    );
    text += &toml::to_string(&tables).expect("what was read from TOML can be written as TOML");
    text += &frozen_table(frozen);
    faults.iter().for_each(|fault| text += &fault_table(fault));
    text
}

fn frozen_table(frozen: &Frozen) -> String {
    let Frozen { seed, scenario, planted, buggify, world, processor } = frozen;
    // By hand, because a serializer of TOML refuses seeds that do not fit into 63 bits.
    let mut text = format!("\n[frozen]\nseed = {seed}\nscenario = {}\n", inline(scenario));
    for (key, list) in [("planted", planted), ("buggify", buggify)] {
        let _ = writeln!(text, "{key} = {}", inline(list));
    }
    let _ = writeln!(text, "world = {}", inline(world));
    if let Some(processor) = processor {
        let _ = writeln!(text, "processor = {}", inline(processor));
    }
    text
}

fn fault_table(fault: &FrozenFault) -> String {
    let mut text = format!("\n[[fault]]\nname = {}\nexact = {}\n", inline(&fault.name), inline(&fault.exact));
    if let Some(when) = &fault.when {
        let _ = writeln!(text, "when = {}", inline(when));
    }
    if let Some(lasts) = &fault.lasts {
        let _ = writeln!(text, "for = {}", inline(&lasts.to_string()));
    }
    let _ = writeln!(text, "do = {}", inline(&fault.fault));
    text
}

/// A value on one line, where a serializer for documents would open a table of its own.
fn inline(value: &(impl Serialize + ?Sized)) -> String {
    let mut buffer = String::new();
    value.serialize(ValueSerializer::new(&mut buffer)).expect("what was read from TOML can be written as TOML");
    buffer
}
