//! The answer of `dst retest`, with its evidence.

use std::collections::BTreeSet;

use owo_colors::OwoColorize;
use seedbed::scenario::Replay;
use seedbed::system::Excuse;
use serde_json::json;

use crate::analysis::rate::{self, Rate};
use crate::base::exit::Exit;
use crate::base::lines::Lines;
use crate::base::text::{self, WIDTH, count};
use crate::report::checked;
use crate::report::highlighted;
use crate::sweep::retest::answer::{Answer, Doubt, Failed, Unfinished};
use crate::sweep::retest::budget::{self, Lack};
use crate::sweep::retest::sample::{OtherScenario, Sampled};
use crate::sweep::summary::Summary;

/// The most warnings that the text shows.
const MAX_WARNINGS: usize = 3;

/// The functions that the failing run has reached, and that today's runs do not.
pub(crate) struct Unreached {
    pub names: Vec<String>,
    /// The number of today's runs that were measured.
    pub runs: u64,
}

/// The result of the command.
pub(crate) struct Retested {
    /// The answer for the old bug.
    pub answer: Answer,
    /// A run with a failure that the old code is not known to have had.
    pub new_failure: Option<Failed>,
    pub unreached: Option<Unreached>,
    /// The kinds of site at which the test no longer has fault points.
    pub missing_sites: Vec<String>,
    /// The number of seeds with which a shrunk file has passed, if none has failed.
    pub passed_in_shrunk: Option<u64>,
    /// The samples of the other scenarios in which the sweep saw the bug.
    pub other_scenarios: Vec<OtherScenario>,
    /// The table `[replay]` of the saved run.
    pub bug: Replay,
    /// The scenario that was searched.
    pub scenario: String,
    /// How often the old code had the bug.
    pub before: Rate,
    /// The number of seeds that must pass at that rate.
    pub needed: Option<u64>,
    /// The number of seeds that could have shown the bug with the new code, and have passed.
    pub passed: u64,
    /// The number of independent chances that the bug has had in them.
    pub trials: u64,
    /// The number of seeds with another failure that the old code had too.
    pub failed_otherwise: u64,
    /// The signatures of those failures.
    pub other_failures: BTreeSet<String>,
    /// The keys of the scenario that have changed since the bug was found.
    pub changed_keys: Vec<String>,
    /// The search as a sweep.
    pub summary: Summary,
}

impl Retested {
    pub(crate) fn exit(&self) -> Exit {
        match self.answer {
            _ if self.new_failure.is_some() => Exit::BugFound,
            Answer::Fixed => Exit::Passed,
            Answer::Fails(_) | Answer::UnmetExpectation(_) => Exit::BugFound,
            Answer::Inconclusive(_) | Answer::Unfinished(_) => Exit::Inconclusive,
        }
    }

    /// The evidence, and the answer in the last line.
    pub(crate) fn text(&self) -> Lines {
        let name = self.bug.failure.as_deref().map_or("the bug".to_owned(), text::signature);
        let mut text = Lines::from(format!("{name} in {}\n", self.scenario));
        if self.before.failed > 0 {
            text += &format!("  before: {} failed\n", self.before);
        }
        if self.failed_otherwise > 0 {
            let seeds = count(self.failed_otherwise, "seed");
            let names = Vec::from_iter(self.other_failures.iter().map(|signature| text::signature(signature)));
            text += &format!("  {} {seeds} still had another failure: {}\n", "note:".yellow(), names.join(", "));
        }
        text += &self.caveats();

        let conclusion = match &self.answer {
            Answer::Fixed => {
                text += &self.grounds();
                format!("FIXED: {}", self.improvement()).green().to_string()
            }
            Answer::UnmetExpectation(why) => format!("FAILS IN ANOTHER WAY: {why}").red().to_string(),
            Answer::Fails(failed) => {
                text += failed.details();
                let is_same = self.bug.failure.as_ref().is_none_or(|signature| *signature == failed.failure.signature);
                failed.conclusion(if is_same { "STILL FAILS" } else { "FAILS IN ANOTHER WAY" })
            }
            Answer::Inconclusive(doubt) => {
                format!("INCONCLUSIVE: {}", self.why_inconclusive(doubt)).yellow().to_string()
            }
            Answer::Unfinished(it) => format!("INCONCLUSIVE: {}", self.why_unfinished(it)).yellow().to_string(),
        };
        text += &format!("{}\n", conclusion.bold());

        // The last line must be the verdict, and an old bug that is still there outweighs a new failure.
        let Some(failed) = &self.new_failure else { return text };
        let title = "another failure, which may be a second bug, a new one, or the old one in another form";
        let other = Lines::from(format!("{title}\n")) + failed.details();
        let other = other + format!("{}\n", failed.conclusion("FAILS IN ANOTHER WAY").bold());
        if matches!(self.answer, Answer::Fails(_)) { other + "\n" + text } else { text + "\n" + other }
    }

    /// The failure rates before and after the fix.
    fn improvement(&self) -> String {
        let seeds = Rate { failed: 0, runs: self.passed };
        let before = if self.before.failed > 0 { format!("was {}, ", self.before.share()) } else { String::new() };
        let unit = if self.bug.request.is_some() { " at each fault point" } else { "" };
        format!("{seeds} failed ({before}now below {}{unit})", rate::upper_bound(self.trials))
    }

    fn why_inconclusive(&self, doubt: &Doubt) -> String {
        let passed = count(self.passed, "seed");
        let elsewhere = |scenario: &str, why: &str| format!("`{scenario}` had the bug too, and {why}");
        match doubt {
            Doubt::UnknownRate => format!(
                "{passed} passed, but the old rate of the bug is unknown; name the run as the sweep did, on the same \
                 machine, or use its bundle"
            ),
            Doubt::LostOriginal(path) => format!(
                "{passed} passed, but only the original scenario can show a fix; run this command where `{path}` exists"
            ),
            Doubt::Milder(why) => {
                format!("no seed failed, but {why} when the bug was found; undo that, or find the bug again with it")
            }
            Doubt::Interrupted => format!("{passed} passed before the interruption"),
            Doubt::NoEvidence(why) => why.clone(),
            Doubt::SkippedWitness(it) => format!("{it} only in some runs, and the others may have had the bug"),
            Doubt::SkippedPoints(points) => format!(
                "no seed failed, but {} that had a verdict can no longer be tried; adapt the tests to the edit",
                count(*points as u64, "fault point")
            ),
            Doubt::MissingSites => {
                let help = "if the fix has removed them on purpose, repeat this command with a --label";
                format!("no seed failed, but the test has lost kinds of fault point; {help}")
            }
            Doubt::MissingScenario(scenario) => {
                elsewhere(scenario, "it is missing; if that is on purpose, repeat this command with a --label")
            }
            Doubt::UnfinishedSample(scenario) => elsewhere(scenario, "its sample is not complete"),
            Doubt::InconclusiveSample { scenario, why } => elsewhere(scenario, why),
        }
    }

    fn why_unfinished(&self, Unfinished { rest, real }: &Unfinished) -> String {
        let lack = match &rest.lack {
            Lack::Seeds => format!("{} must", self.needed.unwrap_or_default()),
            Lack::Fault(fault) => format!("the fault `{fault}` took effect in too few of them"),
            Lack::Margin => "the bug may only have become rarer".to_owned(),
        };
        format!(
            "{} passed before the time ran out, but {lack}; the rest takes about {} of CPU time, so raise --for to \
             about {}",
            count(self.passed, "seed"),
            budget::estimate(rest.cpu),
            budget::estimate(*real)
        )
    }

    /// The changes of the scenario, and the warnings and excuses that a sweep would show.
    fn caveats(&self) -> String {
        let mut lines = Vec::new();
        if !self.changed_keys.is_empty() {
            lines.push(format!("changed in the scenario: {}", self.changed_keys.join(", ")));
        }
        if !self.missing_sites.is_empty() {
            lines.push(format!("warning: the test no longer has fault points at: {}", self.missing_sites.join(", ")));
        }
        for other in self.other_scenarios.iter().filter(|other| other.outcome == Sampled::Missing) {
            lines.push(format!("warning: {} had the bug too, and is missing", other.scenario));
        }
        if let Some(Unreached { names, runs }) = &self.unreached {
            let functions = count(names.len() as u64, "function");
            lines.push(format!(
                "warning: the failing run reached {functions} that {} did not:",
                count(*runs, "new run")
            ));
            lines.push(format!("  {}", text::one_line(WIDTH - 4, &names.join(", "))));
        }
        lines.extend(self.summary.warnings.iter().take(MAX_WARNINGS).map(|it| format!("warning: {}", it.text)));
        let mut excuses = self.summary.excuses.clone();
        lines.extend(checked::unconfirmed_recoveries(&excuses));
        excuses.remove(&Excuse::UnconfirmedRecovery);
        lines.extend(checked::excuses(&excuses));
        lines.iter().map(|line| format!("  {line}\n")).collect()
    }

    /// Why the passing seeds could have shown the bug.
    fn grounds(&self) -> String {
        let Replay { faults, request, witnesses, .. } = &self.bug;
        let mut text = match request {
            Some(request) => format!("  all fault points of `{request}` were tried\n"),
            None if faults.is_empty() => String::new(),
            None => format!("  its faults still take effect: {}\n", faults.join(", ")),
        };
        for other in self.other_scenarios.iter().filter(|other| other.outcome == Sampled::Passed) {
            let OtherScenario { scenario, passed, before, .. } = other;
            text += &format!("  {scenario} passed {} too; before, {before} failed\n", count(*passed, "seed"));
        }
        if !witnesses.is_empty() {
            text += &format!(
                "  in each run that counts: {}\n",
                Vec::from_iter(witnesses.iter().map(ToString::to_string)).join(", ")
            );
        }
        text
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        let mut object = json!({
            "type": "retest",
            "signature": self.bug.failure,
            "scenario": self.scenario,
            "before": self.before,
            "needed": self.needed,
            "passed": self.passed,
            "passed_in_shrunk": self.passed_in_shrunk,
            "other_scenarios": self.other_scenarios,
            "missing_sites": self.missing_sites,
            "unreached_functions": self.unreached.as_ref().map_or(&[][..], |unreached| &unreached.names),
            "failed_otherwise": self.failed_otherwise,
            "other_failures": self.other_failures,
            "faults": self.bug.faults,
            "witnesses": self.bug.witnesses,
            "changed_keys": self.changed_keys,
            "warnings": self.summary.warnings,
            "excuses": self.summary.excuses,
            "exit_code": self.exit() as u8,
        });
        match &self.answer {
            Answer::Fixed => {
                object["verdict"] = json!("fixed");
                object["bound"] = json!(rate::upper_bound(self.trials));
                // The fields of the JSON output are never removed.
                object["bound_is_for_shrunk_file"] = json!(false);
            }
            Answer::UnmetExpectation(why) => {
                object["verdict"] = json!("fails");
                object["reason"] = json!(why);
            }
            Answer::Fails(failed) => failed.add_to(&mut object),
            Answer::Inconclusive(doubt) => {
                object["verdict"] = json!("inconclusive");
                object["reason"] = json!(self.why_inconclusive(doubt));
            }
            Answer::Unfinished(unfinished) => {
                object["verdict"] = json!("inconclusive");
                object["reason"] = json!(self.why_unfinished(unfinished));
                object["remaining_cpu_seconds"] = json!(unfinished.rest.cpu.as_secs_f64());
            }
        }
        object["old_bug"] = object["verdict"].clone();
        if let Some(failed) = &self.new_failure
            && !matches!(self.answer, Answer::Fails(_))
        {
            failed.add_to(&mut object);
        }
        object
    }
}

impl Failed {
    /// Its rate, the start of its explanation, and its replay line.
    fn details(&self) -> Lines {
        let mut text = self.rate.map_or(String::new(), |rate| format!("  now: {rate} failed\n"));
        // The first line of a failed test does not say which assertion has failed.
        let prefixes = [if self.rate.is_some() { "       " } else { "  now: " }, "       ", "       "];
        let lines = self.failure.explanation.lines().map(str::trim).filter(|line| !line.is_empty());
        for (prefix, line) in prefixes.into_iter().zip(lines) {
            text += &format!("{prefix}{}\n", text::one_line(WIDTH - prefix.len(), line));
        }
        Lines::from(text) + "  " + highlighted(&self.replay) + "\n"
    }

    fn conclusion(&self, how: &str) -> String {
        format!("{how}: {} with seed {}", text::signature(&self.failure.signature), self.seed).red().to_string()
    }

    fn add_to(&self, object: &mut serde_json::Value) {
        object["now"] = json!(self.rate);
        object["verdict"] = json!("fails");
        object["seed"] = json!(self.seed);
        object["failure"] = super::run::failure_object(&self.failure);
        object["replay"] = json!(self.replay);
    }
}
