//! Compares a scenario with the version in which a bug was found.
//!
//! A milder scenario passes without any fix. But a fix may well be a setting of the servers, or need more time. So each
//! changed key is listed, and only those that describe the test, as opposed to the system under test, prevent the
//! answer "fixed".

use std::collections::BTreeSet;

use seedbed::Failure;
use seedbed::scenario::{Plan, Replay};
use toml::Value;

use crate::catalog::scenarios::Loaded;
use crate::exec::recording;

/// The number of seeds whose plans are compared, since the number of nodes and the lengths of phases may be drawn.
const COMPARED_SEEDS: u64 = 10;

/// The differences between two versions of a scenario.
#[derive(Default)]
pub(crate) struct Changes {
    /// The keys whose values differ, such as `run.main` or `fault.0.do.kill`.
    pub keys: Vec<String>,
    /// Why the new version may pass without a fix, as a clause.
    pub why_milder: Option<String>,
}

impl Changes {
    pub(crate) fn between(old: &Loaded<'_>, new: &Loaded<'_>, bug: &Replay) -> Changes {
        let [old_file, new_file] = [old, new].map(|it| it.scenario.source().parse().ok().map(Value::Table));
        let mut paths = Vec::new();
        find_differences(old_file.as_ref(), new_file.as_ref(), &[], &mut paths);
        paths.retain(|path| !path.first().is_some_and(|key| ["description", "replay", "inputs"].contains(&&**key)));

        let condition = paths.iter().find(|path| is_condition(&Vec::from_iter(path.iter().map(String::as_str)), bug));
        let why_milder = match condition {
            Some(path) => Some(format!("`{}` is not what it was", path.join("."))),
            None if paths.is_empty() => None,
            None => (0..COMPARED_SEEDS).find_map(|seed| why_smaller(old, new, seed)).map(str::to_owned),
        };
        Changes { keys: paths.iter().map(|path| path.join(".")).collect(), why_milder }
    }
}

/// Adds the paths of the values that differ below `path`.
fn find_differences(old: Option<&Value>, new: Option<&Value>, path: &[String], found: &mut Vec<Vec<String>>) {
    let below = |key: &dyn ToString| [path, &[key.to_string()]].concat();
    let keys =
        BTreeSet::from_iter([old, new].into_iter().flatten().filter_map(Value::as_table).flat_map(|it| it.keys()));
    match (old, new) {
        _ if old == new => {}
        (None | Some(Value::Table(_)), None | Some(Value::Table(_))) if !keys.is_empty() => {
            for key in keys {
                find_differences(old.and_then(|it| it.get(key)), new.and_then(|it| it.get(key)), &below(key), found);
            }
        }
        (Some(Value::Array(old)), Some(Value::Array(new))) if old.len() == new.len() && old[0].is_table() => {
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                find_differences(Some(old), Some(new), &below(&index), found);
            }
        }
        _ => found.push(path.to_vec()),
    }
}

/// Whether a key determines what the system must withstand, or what is checked.
fn is_condition(path: &[&str], bug: &Replay) -> bool {
    let is_of = |kind| bug.failure.as_ref().is_some_and(|signature| Failure::signature_matches(signature, kind));
    match path {
        // A trigger may have to change with the code. The search checks that its fault still takes effect.
        ["fault", _, "when" | "until", ..] => false,
        // `why_smaller` compares the length of the main phase.
        ["run", "main" | "seeds_per_setup" | "check_budget", ..] => false,
        // A limit matters only to the failure that consists in exceeding it.
        ["run", "setup_timeout", ..] => is_of("program:not-ready") || is_of("liveness:setup"),
        ["run", "event_budget", ..] => is_of("runaway"),
        ["run", "quiet", ..] => is_of("liveness") || is_of("servers") || is_of("replicas") || is_of("program:suite"),
        ["expect", "run", ..] => is_of("expect"),
        ["expect", ..] => false,
        // The fix may be in the code of a client, or in the request that it sends, but not in how replies are judged.
        ["system", "roles", "client", "command" | "args" | "env" | "files" | "image", ..] => false,
        ["system", "roles", "client", "operations", _, "run" | "send" | "http" | "call" | "body", ..] => false,
        ["system", "roles", "client", ..] | ["system", "roles", _, "dump", ..] | ["system", "invariants", ..] => true,
        ["system", ..] => false,
        _ => true,
    }
}

/// Returns a clause if a seed's run is smaller with the new scenario.
fn why_smaller(old: &Loaded<'_>, new: &Loaded<'_>, seed: u64) -> Option<&'static str> {
    let old_plan = old.plan(seed).ok()?;
    let new_plan = new.plan(seed).ok()?;
    if new_plan.run.main < old_plan.run.main {
        return Some("`run.main` is shorter than it was");
    }
    let nodes = |loaded: &Loaded<'_>, plan: &Plan| recording::nodes(loaded.entry.system, plan).ok();
    let remaining = nodes(new, &new_plan)?;
    let has_lost_node = nodes(old, &old_plan)?.iter().any(|node| !remaining.contains(node));
    has_lost_node.then_some("the scenario lacks a node that it had")
}
