//! The output of `shrink`: the scenario file and a summary.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use sim::Report;

use crate::base::text::{self, count, short};
use crate::runner::shrink::Original;
use crate::runner::shrink::case::Case;
use crate::runner::shrink::judge::Cutoff;
use crate::runner::shrink::passes::nodes;
use crate::runner::shrink::search::Shrunk;
use crate::runner::shrink::triggers::{Necessity, SEEDS};
use crate::runner::target::Target;

/// The input of both outputs.
pub(crate) struct Output<'a> {
    /// Where the run came from.
    pub target: &'a Target<'a>,
    /// The run.
    pub original: &'a Original,
    /// The result of the search.
    pub shrunk: &'a Shrunk,
    /// CPU time.
    pub cpu: Duration,
}

/// How large a case and its run are.
struct Size {
    faults: usize,
    nodes: usize,
    clients: usize,
    operations: u64,
    virtual_ns: u64,
}

impl Output<'_> {
    /// The scenario file, with its replay line.
    pub(crate) fn scenario(&self, file: Option<&Path>) -> String {
        let signature = &self.original.failure.signature;
        let from = self.target.loaded.scenario.path().escape_debug();
        let mut text = format!("# `{signature}`, shrunk from seed {} of {from}\n", self.original.case.seed);
        text += &format!("# Replay it: {}\n", self.replay(file));
        let comments = match &self.shrunk.necessity {
            Some(necessity) => {
                text += &format!("# Failure rate: {} of the next {SEEDS} seeds.\n", necessity.with);
                comments(necessity)
            }
            None => Vec::new(),
        };
        if let Some(why) = self.unfinished() {
            text += &format!("# This scenario may not be minimal: {why}.\n");
        }
        text + "\n" + &self.shrunk.case.text(&self.target.loaded.entry.description.suggested, &comments)
    }

    /// The command that replays the result.
    pub(crate) fn replay(&self, file: Option<&Path>) -> String {
        let name = file.map_or_else(|| "FILE".to_owned(), |file| file.display().to_string());
        text::replay_line(&name, self.shrunk.case.seed, &self.target.planted)
    }

    /// The reason why the search ended early, if it did.
    fn unfinished(&self) -> Option<String> {
        let runs = count(self.shrunk.runs, "run");
        Some(match self.shrunk.cutoff? {
            Cutoff::Interrupt => format!("the search was interrupted after {runs}"),
            Cutoff::Runs => format!("the search ended after {runs}, see --shrink-runs"),
            Cutoff::Time => format!("the search ran out of time after {runs}, see --for"),
        })
    }

    /// A table of the sizes before and after.
    pub(crate) fn summary(&self, file: Option<&Path>) -> String {
        let (before, after) = self.sizes();
        let row = |name: &str, before: String, after: String| format!("{name:<12}{before:>8}{after:>8}\n");
        let number = |name, before: u64, after: u64| row(name, before.to_string(), after.to_string());
        let mut text = row("", "before".to_owned(), "after".to_owned());
        text += &number("faults", before.faults as u64, after.faults as u64);
        text += &number("nodes", before.nodes as u64, after.nodes as u64);
        text += &number("clients", before.clients as u64, after.clients as u64);
        text += &number("operations", before.operations, after.operations);
        text += &row("virtual time", short(before.virtual_ns), short(after.virtual_ns));
        text += &format!("{}, {:.1}s of CPU\n", count(self.shrunk.runs, "candidate"), self.cpu.as_secs_f64());
        if let Some(why) = self.unfinished() {
            text += &format!("the scenario may not be minimal: {why}\n");
        }
        match file {
            Some(_) => text + &format!("{}\n", self.replay(file)),
            None => text,
        }
    }

    /// The summary and the scenario as JSON.
    pub(crate) fn json(&self, file: Option<&Path>) -> serde_json::Value {
        let (before, after) = self.sizes();
        json!({
            "type": "shrunk",
            "signature": self.original.failure.signature,
            "system": self.target.loaded.entry.description.name,
            "planted": self.target.planted,
            "seed": self.shrunk.case.seed,
            "before": before.json(),
            "after": after.json(),
            "candidates": self.shrunk.runs,
            "cpu_seconds": self.cpu.as_secs_f64(),
            "unfinished": self.unfinished(),
            "scenario": self.scenario(file),
        })
    }

    fn sizes(&self) -> (Size, Size) {
        let size = |case: &Case, report: &Report| {
            let entry = self.target.loaded.entry;
            let of_ops = |name: &str| report.counters.get(name).copied().unwrap_or(0);
            Size {
                faults: case.faults.len(),
                nodes: nodes::of(case, entry).map_or(0, |nodes| nodes.len()),
                clients: nodes::clients(case, entry),
                operations: ["ops_ok", "ops_failed", "ops_unknown"].into_iter().map(of_ops).sum(),
                virtual_ns: report.virtual_ns,
            }
        };
        (size(&self.original.case, &self.original.report), size(&self.shrunk.case, &self.shrunk.report))
    }
}

impl Size {
    fn json(&self) -> serde_json::Value {
        let Size { faults, nodes, clients, operations, virtual_ns } = self;
        json!({
            "faults": faults, "nodes": nodes, "clients": clients, "operations": operations, "virtual_ns": virtual_ns,
        })
    }
}

/// A comment for each fault: how often the case fails without it.
fn comments(necessity: &Necessity) -> Vec<String> {
    necessity.without.iter().map(|without| format!("Failure rate without this fault: {without} of {SEEDS}.")).collect()
}
