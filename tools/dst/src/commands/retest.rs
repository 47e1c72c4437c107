//! `dst retest`: tells whether the bug of a saved run is fixed.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Args;
use seedbed::Outcome;
use seedbed::host::Executables;
use seedbed::scenario::{Draft, Replay, Source};

use crate::analysis::rate::Rate;
use crate::analysis::retest::{self, Evidence, Goal, continue_if};
use crate::base::exit::{BadScenarios, Exit};
use crate::base::observer::{Observer, OnlyProgress};
use crate::base::text::count;
use crate::catalog::registry::Registry;
use crate::catalog::saved::name::RunName;
use crate::catalog::{programs, saved, scenarios};
use crate::commands::console::Console;
use crate::commands::flags::{self, CurrentBuild, Parallel, Planted, RunArgs};
use crate::commands::origin::Origin;
use crate::exec::batch::Batch;
use crate::exec::subject::Subject;
use crate::exec::worker::Workers;
use crate::exec::worker::capture::Capture;
use crate::report::retest::{Answer, Retested};

/// With this many known failures, measuring one more costs about as many runs as it saves the search.
const ENOUGH_FAILURES: u64 = 5;
/// The first seed with which a rate is measured. The sweep has not counted these seeds already.
const FIRST_SEED_OF_MEASUREMENT: u64 = 1 << 52;
/// The number of seeds that are tried if the rate of the bug is unknown.
const SEEDS_WITHOUT_RATE: u64 = 200;

/// `dst retest`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RetestArgs {
    /// A scenario file, a saved run, or a bundle directory written by `dst sweep --bundles`
    #[arg(value_name = "SCENARIO")]
    scenario: PathBuf,
    /// The run as the sweep has named it; not needed for a saved run
    #[arg(value_name = "SEED@DIGEST")]
    seed: Option<RunName>,
    #[command(flatten)]
    planted: Planted,
    /// Disable the planted bugs that a saved run lists, which stands for their fix
    #[arg(long, conflicts_with = "planted")]
    no_planted: bool,
    /// Stop starting new runs after this much real time; the answer is then inconclusive
    #[arg(long = "for", value_name = "DURATION", value_parser = flags::timeout, default_value = "10m")]
    lasts: Duration,
    #[command(flatten)]
    parallel: Parallel,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Almost any edit turns a seed into another run, which may pass although the bug is still there. So this command first \
tries the seed on today's code, and then further seeds of the scenario in which the bug was found. Their number \
follows from how often the bug occurred. If few failures are known, it measures that rate with the saved inputs.

Examples:
  # take the replay command that the sweep printed, and replace `replay` with `retest`
  cargo dst retest SCENARIO SEED@DIGEST
  # allow more time for a rare bug
  cargo dst retest SCENARIO SEED@DIGEST --for 1h

The exit code is 0 if the bug is fixed, and 1 if a seed still fails. It is 4 if the time ran out, if the faults that \
led to the bug no longer take effect, or if the rate of the bug is unknown.";

/// Runs the command.
///
/// # Errors
///
/// If the input names no run, or a run cannot be made.
pub(crate) fn run(args: &RetestArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let run = RunArgs {
        scenario: args.scenario.clone(),
        seed: args.seed.clone(),
        planted: args.planted.clone(),
        build: CurrentBuild { is_current: true },
    };
    let origin = &Origin::of(&run, registry, console)?;
    let batch = args.parallel.batch(workers, console).interruptible()?;
    let batch = &Batch { observer: Arc::new(OnlyProgress(batch.observer.clone())), ..batch };
    let retest = Retest { args, origin, registry, console, batch, began: Instant::now() };
    let result = retest.run()?;
    if args.json {
        console.json(&result.json())?;
    } else {
        console.print(&result.text())?;
    }
    Ok(result.exit())
}

struct Retest<'a> {
    args: &'a RetestArgs,
    origin: &'a Origin<'a>,
    registry: &'a Registry<'a>,
    console: &'a Console,
    batch: &'a Batch,
    began: Instant,
}

impl<'a> Retest<'a> {
    fn run(&self) -> Result<Retested> {
        let mut bug = self.origin.record.clone().unwrap_or_default();
        let searched = self.scenario_to_search(&mut bug)?;
        let [failed, runs] = bug.rate.unwrap_or_default();
        let mut before = Rate { failed, runs };

        // The scenario in a bundle is a copy, which lacks a fix of its settings or its included files.
        // A frozen run always has its planted bugs, and a saved attempt adds nothing to its original.
        let uses_original = self.args.scenario.is_dir() || self.args.no_planted || bug.request.is_some();
        let own = if uses_original { &searched } else { &self.origin.subject };
        let mut evidence = Evidence::new(&bug, Goal::OneBug);
        _ = evidence.add(Box::new(self.batch.observe(&own.task(), self.origin.seed, &Capture::default(), drop)?));
        if evidence.failing.is_some() {
            return Ok(self.conclude(own, &bug, &evidence, before, None));
        }

        if let Some(request) = &bug.request {
            return self.try_points(&searched, &bug, request, before);
        }

        let mut independent = before.of_groups(searched.loaded.scenario.draft().seeds_per_setup());
        if independent.failed < ENOUGH_FAILURES && bug.failure.is_some() {
            let measured = self.measure(&searched, &mut bug, ENOUGH_FAILURES - independent.failed)?;
            before += measured;
            independent += measured;
        }
        let needed = independent.seeds_to_refute();
        let evidence = self.search(&searched, &bug, needed.unwrap_or(SEEDS_WITHOUT_RATE))?;
        Ok(self.conclude(&searched, &bug, &evidence, before, needed))
    }

    /// Today's version of the scenario in which the bug was found, or the nearest thing to it.
    fn scenario_to_search(&self, bug: &mut Replay) -> Result<Subject<'a>> {
        let Subject { loaded: own, planted } = &self.origin.subject;
        let loaded = match (retest::original(bug, self.registry)?, &bug.from) {
            (Some(original), _) => original,
            (None, None) => own.clone(),
            (None, Some(from)) => {
                self.console.say(&format!("note: `{from}` does not exist here, so the saved scenario is searched\n"));
                if let Some(text) = self.origin.original_text() {
                    self.load(&text)?
                } else {
                    if !self.args.scenario.is_dir() {
                        // These describe a scenario that is lost.
                        bug.rate = None;
                        bug.faults.clear();
                    }
                    own.clone()
                }
            }
        };
        if retest::is_pinned(&loaded) {
            bug.rate = None;
        }
        let planted = if self.args.no_planted { Vec::new() } else { planted.clone() };
        Ok(Subject { loaded: retest::unpinned(loaded, self.registry)?, planted })
    }

    fn load(&self, text: &str) -> Result<scenarios::Loaded<'a>> {
        let draft = Draft::new(Source::new(self.origin.subject.loaded.scenario.path(), text));
        Ok(scenarios::load_draft(&draft, self.registry).map_err(BadScenarios::from)?)
    }

    /// Runs further seeds on the code that had the bug, if that is available, until `wanted` of them have failed.
    fn measure(&self, searched: &Subject<'_>, bug: &mut Replay, wanted: u64) -> Result<Rate> {
        let mut rate = Rate::default();
        let text = self.origin.original_text().unwrap_or_else(|| searched.loaded.scenario.source().to_owned());
        let today = Executables::provided();
        // The code of a native system is this executable.
        let is_same_native =
            self.origin.stored.as_ref().is_some_and(|run| run.inputs.is_none() && run.build == saved::this_build());
        let was_planted = bug.planted.iter().any(|name| !searched.planted.contains(name));
        if !self.origin.provide_saved_inputs(self.console)? && !is_same_native && !was_planted {
            return Ok(rate);
        }
        self.console.say("few failures are known, so the rate of the bug is measured with the saved inputs\n");
        let old = Subject { loaded: retest::unpinned(self.load(&text)?, self.registry)?, planted: bug.planted.clone() };
        let mut progress = self.console.search(0);
        let sampled = retest::sample(&old, FIRST_SEED_OF_MEASUREMENT, self.batch, |report| {
            rate.runs += 1;
            if retest::shows(bug, &report) {
                rate.failed += 1;
                let effective = saved::effective_faults(&report);
                bug.faults.retain(|name| effective.contains(name));
            } else if report.outcome == Outcome::Fail
                && let Some(other) = report.failure
                && !bug.other_failures.contains(&other.signature)
            {
                bug.other_failures.push(other.signature);
            }
            progress.now(format!("{} with the old bug", rate.failed));
            progress.made(1);
            // The search needs about twice as many runs.
            continue_if(rate.failed < wanted && self.began.elapsed() < self.args.lasts / 3)
        });
        today.provide();
        // Another seed may read a file that the saved run has not, and that has changed since.
        if let Err(error) = sampled {
            self.console.say(&format!("note: the measurement has ended early: {error:#}\n"));
        }
        Ok(rate)
    }

    /// Tries all points of the request at which the bug was found, which needs no rate.
    fn try_points(&self, subject: &Subject<'_>, bug: &Replay, request: &str, before: Rate) -> Result<Retested> {
        let seeds = retest::seeds_of_request(subject, request, self.batch)?;
        let total = seeds.len() as u64;
        let mut evidence = Evidence::new(bug, Goal::OneBug);
        let mut progress = self.console.search(total);
        progress.now(format!("of {total} points of `{request}`"));
        retest::run_seeds(subject, seeds, self.batch, |report| {
            progress.made(1);
            evidence.add(report)?;
            continue_if(self.began.elapsed() < self.args.lasts)
        })?;
        Ok(self.conclude(subject, bug, &evidence, before, Some(total - evidence.failed_otherwise)))
    }

    fn search<'b>(&self, subject: &Subject<'_>, bug: &'b Replay, needed: u64) -> Result<Evidence<'b>> {
        let mut evidence = Evidence::new(bug, Goal::OneBug);
        let mut progress = self.console.search(needed);
        progress.now(format!("of {needed} that must pass"));
        retest::sample(subject, 0, self.batch, |report| {
            progress.made(1);
            evidence.add(report)?;
            let is_futile = evidence.runs >= needed && evidence.why_inconclusive().is_some();
            let is_enough = evidence.passed >= needed && evidence.rare_fault().is_none();
            continue_if(!is_enough && !is_futile && self.began.elapsed() < self.args.lasts)
        })?;
        Ok(evidence)
    }

    fn conclude(
        &self,
        subject: &Subject<'_>,
        bug: &Replay,
        evidence: &Evidence<'_>,
        before: Rate,
        needed: Option<u64>,
    ) -> Retested {
        let answer = match evidence.save_failing(subject, self.console) {
            Some((report, replay)) => {
                let mut failures = report.violations().chain(&report.known);
                let same = failures.find(|failure| bug.failure.as_ref() == Some(&failure.signature));
                let failure = same.or(report.failure.as_ref()).expect("the run has failed");
                Answer::Fails { seed: report.seed, failure: Box::new(failure.clone()), replay }
            }
            None => {
                let reason = self.why_inconclusive(evidence, needed).or_else(|| self.why_rate_is_outdated(subject));
                reason.map_or(Answer::Fixed, Answer::Inconclusive)
            }
        };
        Retested {
            answer,
            signature: bug.failure.clone(),
            scenario: subject.loaded.scenario.path().to_owned(),
            before,
            needed,
            passed: evidence.passed,
            failed_otherwise: evidence.failed_otherwise,
            faults: bug.faults.clone(),
            request: bug.request.clone(),
        }
    }

    /// A milder scenario passes without any fix.
    fn why_rate_is_outdated(&self, searched: &Subject<'_>) -> Option<String> {
        // `dst test` generates its scenarios, and adapts them to the code.
        if searched.loaded.entry.description.name == programs::TEST {
            return None;
        }
        let old = retest::unpinned(self.load(&self.origin.original_text()?).ok()?, self.registry).ok()?;
        let table = retest::changed_conditions(old.scenario.source(), searched.loaded.scenario.source())?;
        Some(format!(
            "no seed failed, but `{table}` is not what it was when the bug was found; restore it in the scenario"
        ))
    }

    fn why_inconclusive(&self, evidence: &Evidence<'_>, needed: Option<u64>) -> Option<String> {
        let passed = count(evidence.passed, "seed");
        let Some(needed) = needed else {
            let help = "name the run as the sweep did, on the same machine, or use its bundle";
            return Some(format!("{passed} passed, but the old rate of the bug is unknown; {help}"));
        };
        if evidence.passed < needed && self.batch.stop.is_interrupted() {
            return Some(format!("{passed} passed before the interruption, but {needed} must"));
        }
        if evidence.passed < needed && self.began.elapsed() >= self.args.lasts {
            return Some(format!("{passed} passed before the time ran out, but {needed} must; raise --for"));
        }
        if let Some(why) = evidence.why_inconclusive() {
            return Some(why);
        }
        if let Some(fault) = evidence.rare_fault() {
            return Some(format!(
                "{passed} passed, but the fault `{fault}` took effect in too few of them; raise --for"
            ));
        }
        (evidence.passed < needed).then(|| format!("{passed} passed, but {needed} must"))
    }
}
