//! The passes that reset settings to their defaults, make the latency constant, and choose the `fifo` schedule.
//!
//! A *case* is a scenario with a seed. A pass returns simpler *candidates* for a failing case, in the order in which
//! they are tried, and the first that still fails replaces the case. A setting is reset by removing its key, unless it
//! is *pinned* (see [`is_pinned`]).

use toml::{Table, Value};

use super::firings;
use super::{Context, nodes, work};
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::{Case, Section};
use crate::catalog::programs;

/// Resets settings to their defaults: whole tables first, then single keys.
pub(super) fn reset(case: &Case, context: &Context<'_>) -> Vec<Candidate> {
    let mut all = reset_sections(case, context);
    all.extend(reset_workloads(case));
    all
}

/// Resets the settings in tables such as `[run]` and `[network]`.
fn reset_sections(case: &Case, context: &Context<'_>) -> Vec<Candidate> {
    let runs_programs = programs::SYSTEMS.contains(&context.entry.description.name.as_str());

    // A default must not bring back more nodes. A case whose nodes cannot be determined counts as the largest.
    let node_count = |system: &Table| nodes::of(system, context.entry).map_or(usize::MAX, |nodes| nodes.len());
    let nodes_before = node_count(&case.file.system);

    // Without its list of firings, a cluster test would get its drawn faults back.
    let mut kept_keys = vec![firings::KEY];
    if context.entry.description.name == programs::TEST {
        // The defaults are too small for a test that no longer fails, and so runs to its end.
        kept_keys.extend(["quiet", "event_budget"]);
    }

    let mut all = Vec::new();
    for section in Section::ALL {
        for table in simpler_tables(section, case.section(section)) {
            let is_allowed = match section {
                // Without one of its arguments a program is another system, which may fail for another reason.
                Section::System if runs_programs => false,
                Section::System => node_count(&table) <= nodes_before,
                Section::Run => kept_keys.iter().all(|key| table.get(*key) == case.file.run.get(*key)),
                Section::Network | Section::Disk | Section::CrashStates => true,
            };
            if is_allowed {
                all.push(Candidate::of_section(section, table));
            }
        }
    }
    all
}

/// Resets single settings of the workloads.
fn reset_workloads(case: &Case) -> Vec<Candidate> {
    let mut all = Vec::new();
    for (index, workload) in case.file.workloads.iter().enumerate() {
        if workload.restart {
            all.push(Candidate::of_file(move |file| file.workloads[index].restart = false));
        }
        if workload.on.is_some() {
            all.push(Candidate::of_file(move |file| file.workloads[index].on = None));
        }
        // The passes in `work` set `ops` and `omit`, so these must stay.
        for key in workload.args.keys().filter(|key| !["ops", "omit"].contains(&key.as_str())) {
            all.push(work::with_args(index, without(&workload.args, key)));
        }
    }
    all
}

/// The variants of a table: first the one with only its pinned settings, and then those that lack one setting. In
/// `[system]`, that can also be a setting of an inner table such as `raft`.
fn simpler_tables(section: Section, table: &Table) -> Vec<Table> {
    let mut all = Vec::new();
    let mut pinned = table.clone();
    pinned.retain(|key, value| is_pinned(section, key, value));
    // If only one setting can be reset, the loop below proposes the same table.
    let resettable = table.len() - pinned.len();
    if resettable > 1 {
        all.push(pinned.clone());
    }
    for (key, value) in table.iter().filter(|(key, _)| !pinned.contains_key(*key)) {
        all.push(without(table, key));
        if let (Section::System, Value::Table(inner)) = (section, value)
            && inner.len() > 1
        {
            for inner_key in inner.keys() {
                let mut table = table.clone();
                table.insert(key.clone(), without(inner, inner_key).into());
                all.push(table);
            }
        }
    }
    all
}

fn without(table: &Table, key: &str) -> Table {
    let mut table = table.clone();
    table.remove(key);
    table
}

/// Whether a setting must not be reset, because it is required or another pass has set it.
fn is_pinned(section: Section, key: &str, value: &Value) -> bool {
    match (section, key) {
        (Section::System, "name") | (Section::Run, "main" | "spin_loops") => true,
        // The default model permits the most, so a failure under it says less about real file systems.
        (Section::Disk, "model") => true,
        (Section::Run, "schedule") => value.as_str() == Some("fifo"),
        (Section::Network, "latency") => value.get("constant").is_some(),
        _ => false,
    }
}

/// Removes randomness from the latency and the schedule.
pub(super) fn no_jitter(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let settings = [
        (Section::Network, "latency", Value::Table(toml::toml! { constant = "1ms" })),
        (Section::Run, "schedule", Value::from("fifo")),
    ];
    let mut all = Vec::new();
    for (section, key, value) in settings {
        let mut table = case.section(section).clone();
        let previous = table.insert(key.to_owned(), value);
        // A constant latency and the `fifo` schedule are exactly the values that are pinned.
        let was_without_jitter = previous.is_some_and(|previous| is_pinned(section, key, &previous));
        if !was_without_jitter {
            all.push(Candidate::of_section(section, table));
        }
    }
    all
}
