//! The output of `shrink`: the scenario file and a summary.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use seedbed::Scenario;
use seedbed::scenario::{Draft, Replay, Source};
use serde_json::json;

use crate::analysis::rate::Rate;
use crate::analysis::shrink::Original;
use crate::analysis::shrink::judge::Cutoff;
use crate::analysis::shrink::search::Shrunk;
use crate::analysis::shrink::size::Size;
use crate::analysis::shrink::triggers::{Necessity, SEEDS};
use crate::base::command_line::CommandLine;
use crate::base::lines::Lines;
use crate::base::text::{self, count, short, toml_comment};
use crate::catalog::inputs::Inputs;
use crate::catalog::saved::{self, SavedRun, name};
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::capture::Capture;
use crate::exec::worker::task::Task;

/// The data from which the scenario file and the summary are made.
pub(crate) struct Output<'a> {
    /// Where the run came from.
    pub subject: &'a RunSubject<'a>,
    /// The run.
    pub original: &'a Original,
    /// The result of the search.
    pub shrunk: &'a Shrunk,
    /// The CPU time that the search took.
    pub cpu: Duration,
}

impl Output<'_> {
    /// Makes the run of the result, and returns it as a saved run. `original` is the run that was shrunk.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(crate) fn saved_run(&self, mut original: SavedRun, file: Option<&Path>, batch: &Batch) -> Result<SavedRun> {
        let case = &self.shrunk.case;
        let system = self.subject.loaded.entry.system;
        let text = self.scenario(file);
        // The digest must be that of this text, which need not be written as the last candidate was.
        let task =
            Task::new(Scenario::of(&Draft::new(Source::new("minimal.toml", &text)))?, system, case.planted.clone());
        let report = batch.observe(&task, case.seed, &Capture::default(), drop)?;
        original.derive(self.subject.loaded.scenario.path(), text);
        let rate = self.shrunk.necessity.as_ref().map(|necessity| necessity.rate);
        let replay = Replay {
            seed: case.seed,
            planted: case.planted.clone(),
            frozen: None,
            digest: name::digest(&report),
            shrunk_rate: rate.filter(|rate| rate.failed > 0).map(|rate| [rate.failed, rate.runs]),
            ..original.replay
        };
        Ok(SavedRun { replay, outline: saved::outline(&report), inputs: Inputs::of_run(system, &report), ..original })
    }

    /// The scenario file, with its replay line.
    fn scenario(&self, file: Option<&Path>) -> String {
        let case = &self.shrunk.case;
        let from = saved::file::in_project(self.subject.loaded.scenario.path());
        let signature = text::signature(&self.original.failure.signature);
        let mut head = format!("`{signature}`, shrunk from seed {} of {from}\n", self.original.case.seed);
        head += &format!("Replay it: {}\n", self.replay(file));
        let comments = match &self.shrunk.necessity {
            Some(necessity) => {
                let Rate { failed, runs } = necessity.rate;
                head += &format!("Failure rate: {failed} of the next {runs} seeds.\n");
                comments(necessity)
            }
            None => Vec::new(),
        };
        if let Some(why) = self.why_unfinished() {
            head += &format!("This scenario may not be minimal: {why}.\n");
        }
        head.extend(self.notes().iter().map(|note| format!("Note: {note}.\n")));
        let mut scenario = case.to_file(&self.subject.loaded.entry.description.suggested);
        scenario.replay = Some(case.replay());
        for (fault, comment) in scenario.faults.iter_mut().zip(comments) {
            fault.comment = Some(comment);
        }
        format!("{}\n{scenario}", toml_comment(&head))
    }

    /// The command that replays the result.
    pub(crate) fn replay(&self, file: Option<&Path>) -> CommandLine {
        CommandLine::new("replay", file.unwrap_or("FILE".as_ref()))
    }

    /// How the result differs from the original, other than by being smaller.
    fn notes(&self) -> Vec<String> {
        let Shrunk { case, innocent, .. } = self.shrunk;
        let note = |bug: &String| {
            if innocent.contains(bug) {
                format!("the failure does not need {bug}, which is now disabled")
            } else {
                format!("this may be a different bug: {bug}, which is now disabled, may have caused the original")
            }
        };
        let disabled = self.original.case.planted.iter().filter(|bug| !case.planted.contains(bug));
        let mut notes: Vec<String> = disabled.map(note).collect();
        let (before, after) = self.sizes();
        // The search does not try to shorten the run of a broken bound.
        if !after.is_within(&before) && case.file.expect.windows.is_empty() {
            let larger = "the run is larger without the exact timing of its faults, and no smaller one was found";
            notes.push(larger.to_owned());
        }
        notes
    }

    /// The reason why the search ended early, if it did.
    fn why_unfinished(&self) -> Option<String> {
        let runs = count(self.shrunk.runs, "run");
        let limit = self.shrunk.limit;
        Some(match self.shrunk.cutoff? {
            Cutoff::Interrupt => format!("the search was interrupted after {runs}"),
            // Nothing can be removed from an attempt.
            Cutoff::Runs if self.original.report.programs.has_points() => return None,
            Cutoff::Runs => format!("the search was cut short by --max-runs {limit}, so try a higher limit"),
            Cutoff::Time => format!("the search ran out of time after {runs}, see --for"),
        })
    }

    /// A table of the sizes before and after.
    pub(crate) fn summary(&self, file: Option<&Path>) -> Lines {
        let (before, after) = self.sizes();
        let row = |name: &str, before: String, after: String| format!("{name:<12}{before:>8}{after:>8}\n");
        let number = |name, before: u64, after: u64| row(name, before.to_string(), after.to_string());
        let mut text = row("", "before".to_owned(), "after".to_owned());
        text += &number("faults", before.faults, after.faults);
        if before.preemptions + after.preemptions > 0 {
            text += &number("preemptions", before.preemptions, after.preemptions);
        }
        text += &number("nodes", before.nodes, after.nodes);
        text += &number("clients", before.clients, after.clients);
        text += &number("operations", before.operations, after.operations);
        text += &row("virtual time", short(before.virtual_ns), short(after.virtual_ns));
        text += &format!("{}, {:.1}s of CPU\n", count(self.shrunk.runs, "candidate"), self.cpu.as_secs_f64());
        if let Some(why) = self.why_unfinished() {
            text += &format!("the scenario may not be minimal: {why}\n");
        }
        text.extend(self.notes().iter().map(|note| format!("{note}\n")));
        if file.is_some() { Lines::from(text) + self.replay(file) + "\n" } else { text.into() }
    }

    /// The summary and the scenario as JSON.
    pub(crate) fn json(&self, scenario: &str) -> serde_json::Value {
        let (before, after) = self.sizes();
        json!({
            "type": "shrunk",
            "signature": self.original.failure.signature,
            "identity": self.original.failure.identity,
            "system": self.subject.loaded.entry.description.name,
            "planted": self.shrunk.case.planted,
            "seed": self.shrunk.case.seed,
            "before": before,
            "after": after,
            "candidates": self.shrunk.runs,
            "cpu_seconds": self.cpu.as_secs_f64(),
            "unfinished": self.why_unfinished(),
            "notes": self.notes(),
            "scenario": scenario,
        })
    }

    fn sizes(&self) -> (Size, Size) {
        let Output { original, shrunk, .. } = self;
        let entry = self.subject.loaded.entry;
        (Size::of(&original.case, &original.report, entry), Size::of(&shrunk.case, &shrunk.report, entry))
    }
}

/// A comment for each fault: how often the case fails without it. There are none if no other seed fails even with all
/// faults, because the rates then say nothing about a fault.
fn comments(necessity: &Necessity) -> Vec<String> {
    if necessity.with == 0 {
        return Vec::new();
    }
    necessity.without.iter().map(|without| format!("Failure rate without this fault: {without} of {SEEDS}.")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_have_failure_rates_only_if_another_seed_fails_with_all_of_them() {
        assert_eq!(
            comments(&Necessity { with: 3, without: vec![0], rate: Rate::default() }),
            ["Failure rate without this fault: 0 of 20."]
        );
        assert_eq!(comments(&Necessity { with: 0, without: vec![0], rate: Rate::default() }), [""; 0]);
    }
}
