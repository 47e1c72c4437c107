//! `dst retest`: tells whether the bug of a saved run is fixed.
//!
//! One passing replay proves little, because an edit of the code turns a seed into another run. So the command has
//! three steps:
//!
//! 1. It runs the saved seed on today's code. If the bug occurs, that is the answer.
//! 2. It determines the *rate* of the bug: the share of seeds that failed with the old code.
//! 3. It runs so many seeds on today's code that a bug with that rate would very probably have occurred.
//!
//! Two scenarios are involved. The *named* one is the file on the command line. If that was frozen or shrunk, it allows
//! little variation, so the seeds are taken from the *original* scenario, in which a sweep has found the bug. The
//! variable `bug` is the table `[replay]` of the saved run: its failure, its rate, and the faults that led to it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Args;
use seedbed::host::Executables;
use seedbed::scenario::{Draft, Replay, Source};
use seedbed::{Outcome, Report};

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
use crate::exec::subject::RunSubject;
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
    let origin = &Origin::resolve(&run, registry, console)?;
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

/// One execution of the command.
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
        let mut old_rate = Rate { failed, runs };

        // Step 1: run the saved seed.
        let first_subject = if self.is_named_file_unsuitable(&bug) { &searched } else { &self.origin.subject };
        let mut evidence = Evidence::new(&bug, Goal::OneBug);
        let report = self.batch.observe(&first_subject.task(), self.origin.seed, &Capture::default(), drop)?;
        _ = evidence.add(Box::new(report));
        if evidence.failing.is_some() {
            return Ok(self.conclude(first_subject, &bug, &evidence, old_rate, None));
        }

        // A bug in one request of a test suite is searched for exhaustively, in place of steps 2 and 3.
        if let Some(request) = &bug.request {
            return self.try_points(&searched, &bug, request, old_rate);
        }

        // Step 2: determine the rate. Seeds that share a setup may fail together, so the statistics count them in
        // groups: 10 of 100 seeds in groups of 10 is only 1 of 10. `old_rate` keeps the plain counts for the user.
        let mut independent = old_rate.of_groups(searched.loaded.scenario.draft().seeds_per_setup());
        if independent.failed < ENOUGH_FAILURES && bug.failure.is_some() {
            let measured = self.measure_rate(&searched, &mut bug, ENOUGH_FAILURES - independent.failed)?;
            old_rate += measured;
            independent += measured;
        }

        // Step 3: search today's code.
        let needed = independent.seeds_to_refute();
        let evidence = self.search(&searched, &bug, needed.unwrap_or(SEEDS_WITHOUT_RATE))?;
        Ok(self.conclude(&searched, &bug, &evidence, old_rate, needed))
    }

    /// Whether even the saved seed must run in the original scenario, and not in the named file.
    fn is_named_file_unsuitable(&self, bug: &Replay) -> bool {
        // The copy in a bundle lacks any fix of the settings or of the included files.
        let is_bundle = self.args.scenario.is_dir();
        // A frozen run always has its planted bugs.
        let disables_planted = self.args.no_planted;
        // The saved run of a request adds nothing to the original scenario.
        let is_bug_of_request = bug.request.is_some();
        is_bundle || disables_planted || is_bug_of_request
    }

    /// Today's version of the scenario in which the bug was found, or else a saved version. If the rate in `bug` does
    /// not apply to that scenario, it is removed.
    fn scenario_to_search(&self, bug: &mut Replay) -> Result<RunSubject<'a>> {
        let RunSubject { loaded: named, planted } = &self.origin.subject;
        let loaded = match (retest::original(bug, self.registry)?, &bug.from) {
            (Some(original), _) => original,
            // The named file was not derived from another, so it is the original.
            (None, None) => named.clone(),
            (None, Some(from)) => {
                self.console.say(&format!("note: `{from}` does not exist here, so the saved scenario is searched\n"));
                self.saved_scenario(bug)?
            }
        };

        // A pinned scenario fixes its schedule. The search lets the seeds draw that again, which changes the rate.
        if retest::is_pinned(&loaded) {
            bug.rate = None;
        }
        let planted = if self.args.no_planted { Vec::new() } else { planted.clone() };
        Ok(RunSubject { loaded: retest::unpinned(loaded, self.registry)?, planted })
    }

    /// The scenario to search if the original file is gone: its saved text, or else the file that was named.
    fn saved_scenario(&self, bug: &mut Replay) -> Result<scenarios::Loaded<'a>> {
        if let Some(text) = self.origin.original_text() {
            return self.load(&text);
        }
        if !self.args.scenario.is_dir() {
            // The rate and the names of the faults refer to the lost scenario.
            bug.rate = None;
            bug.faults.clear();
        }
        Ok(self.origin.subject.loaded.clone())
    }

    /// Loads another text under the path of the scenario that was named.
    fn load(&self, text: &str) -> Result<scenarios::Loaded<'a>> {
        let draft = Draft::new(Source::new(self.origin.subject.loaded.scenario.path(), text));
        Ok(scenarios::load_draft(&draft, self.registry).map_err(BadScenarios::from)?)
    }

    /// Runs further seeds on the code that had the bug, if that is available, until `wanted` of them have failed.
    /// Without that code, the result counts no runs.
    ///
    /// The saved inputs replace the executables of this whole process meanwhile, and today's are restored afterwards.
    fn measure_rate(&self, searched: &RunSubject<'_>, bug: &mut Replay, wanted: u64) -> Result<Rate> {
        let mut rate = Rate::default();
        let text = self.origin.original_text().unwrap_or_else(|| searched.loaded.scenario.source().to_owned());
        let today = Executables::provided();

        // The old code is available if its programs were saved, if it is a native system of this very build, or if it
        // differs only by a planted bug.
        let is_same_native =
            self.origin.stored.as_ref().is_some_and(|run| run.inputs.is_none() && run.build == saved::this_build());
        let was_planted = bug.planted.iter().any(|name| !searched.planted.contains(name));
        let has_saved_inputs = self.origin.provide_saved_inputs(self.console)?;
        if !has_saved_inputs && !is_same_native && !was_planted {
            return Ok(rate);
        }

        self.console.say("few failures are known, so the rate of the bug is measured with the saved inputs\n");
        let old =
            RunSubject { loaded: retest::unpinned(self.load(&text)?, self.registry)?, planted: bug.planted.clone() };
        let mut progress = self.console.search(0);
        let sampled = retest::sample(&old, FIRST_SEED_OF_MEASUREMENT, self.batch, |report| {
            add_old_run(&report, &mut rate, bug);
            progress.now(format!("{} with the old bug", rate.failed));
            progress.made(1);
            // The search needs about twice as many runs, so two thirds of the time are left for it.
            continue_if(rate.failed < wanted && self.began.elapsed() < self.args.lasts / 3)
        });
        today.provide();

        // Another seed may read a file that the saved run has not, and that has changed since.
        if let Err(error) = sampled {
            self.console.say(&format!("note: the measurement has ended early: {error:#}\n"));
        }
        Ok(rate)
    }

    /// For a bug of a test suite, tries each *point* of the request that had the bug: each fault at each call between
    /// services that the request causes. This search is exhaustive, so it needs no rate.
    fn try_points(&self, subject: &RunSubject<'_>, bug: &Replay, request: &str, old_rate: Rate) -> Result<Retested> {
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

        // All points must pass, except for those that end in an unrelated failure that is already known.
        let needed = total - evidence.failed_otherwise;
        Ok(self.conclude(subject, bug, &evidence, old_rate, Some(needed)))
    }

    /// Runs seeds on today's code until one shows the bug, `needed` have passed, or the time is over.
    fn search<'b>(&self, subject: &RunSubject<'_>, bug: &'b Replay, needed: u64) -> Result<Evidence<'b>> {
        let mut evidence = Evidence::new(bug, Goal::OneBug);
        let mut progress = self.console.search(needed);
        progress.now(format!("of {needed} that must pass"));
        retest::sample(subject, 0, self.batch, |report| {
            progress.made(1);
            evidence.add(report)?;
            // More seeds cannot help if the runs could not have shown the bug. They do help if one of its faults has
            // only been too rare so far.
            let is_futile = evidence.runs >= needed && evidence.why_inconclusive().is_some();
            let is_enough = evidence.passed >= needed && evidence.rare_fault().is_none();
            continue_if(!is_enough && !is_futile && self.began.elapsed() < self.args.lasts)
        })?;
        Ok(evidence)
    }

    /// Turns the evidence into the answer. `needed` is the number of seeds that must pass, if that is known.
    fn conclude(
        &self,
        subject: &RunSubject<'_>,
        bug: &Replay,
        evidence: &Evidence<'_>,
        old_rate: Rate,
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
            before: old_rate,
            needed,
            passed: evidence.passed,
            failed_otherwise: evidence.failed_otherwise,
            faults: bug.faults.clone(),
            request: bug.request.clone(),
        }
    }

    /// Returns a reason if the conditions of the scenario have changed, since a milder scenario passes without any fix.
    fn why_rate_is_outdated(&self, searched: &RunSubject<'_>) -> Option<String> {
        // `dst test` generates its scenarios, and adapts them to the code.
        if searched.loaded.entry.description.name == programs::TEST {
            return None;
        }
        let old_text = self.origin.original_text()?;
        let old = self.load(&old_text).ok()?;
        let old = retest::unpinned(old, self.registry).ok()?;
        let table = retest::changed_conditions(old.scenario.source(), searched.loaded.scenario.source())?;
        Some(format!(
            "no seed failed, but `{table}` is not what it was when the bug was found; restore it in the scenario"
        ))
    }

    /// Returns a reason if the passing seeds do not suffice to call the bug fixed.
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

/// Counts a run of the old code. It also refines the record of the bug: the faults that all its failures have needed,
/// and the unrelated failures that the old code had too.
fn add_old_run(report: &Report, rate: &mut Rate, bug: &mut Replay) {
    rate.runs += 1;
    if retest::shows(bug, report) {
        rate.failed += 1;
        let effective = saved::effective_faults(report);
        bug.faults.retain(|name| effective.contains(name));
    } else if report.outcome == Outcome::Fail
        && let Some(other) = &report.failure
        && !bug.other_failures.contains(&other.signature)
    {
        bug.other_failures.push(other.signature.clone());
    }
}
