//! `dst retest`: tells whether the bug of a saved run is fixed.
//!
//! One passing replay proves little, because an edit of the code makes a seed produce a different run. So the command
//! has four steps:
//!
//! 1. It runs the saved seed on today's code, and then `samples`: of a regression scenario, of a shrunk file, and of
//!    each other scenario in which the sweep saw the bug. If the bug occurs, step 3 only measures what is left of it.
//! 2. It determines the *rate* of the bug: the share of seeds that failed with the `old_code`.
//! 3. It runs so many seeds on today's code that a bug with that rate would very probably have occurred, and goes on
//!    for at least [`MIN_SEARCH`], since a partial fix makes a bug rarer.
//! 4. If no seed has failed, it decides whether the runs justify the answer "fixed".
//!
//! Two scenarios are involved. The *named* one is the file on the command line. If that was frozen or shrunk, it allows
//! little variation, so the seeds are taken from the *original* scenario, in which a sweep has found the bug. The
//! variable `bug` is the table `[replay]` of the saved run: its failure, its rate, and the faults that led to it.

mod old_code;
mod samples;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use seedbed::Failure;
use seedbed::scenario::{Draft, Replay, Source};

use crate::analysis::rate::Rate;
use crate::base::exit::{BadScenarios, Exit};
use crate::base::observer::{Observer, OnlyProgress};
use crate::catalog::registry::Registry;
use crate::catalog::saved::name::RunName;
use crate::catalog::scenarios;
use crate::commands::console::Console;
use crate::commands::flags::{self, CurrentBuild, NoPlanted, Parallel, Planted, RunArgs};
use crate::commands::kind;
use crate::commands::origin::Origin;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::capture::Capture;
use crate::exec::worker::{Workers, death};
use crate::report::retest::{Retested, Unreached};
use crate::sweep::definition::first_seed_of;
use crate::sweep::retest::answer::{Answer, Doubt, Effort, Facts, Failed, decide};
use crate::sweep::retest::budget::{self, Budget, Lack, MIN_SEARCH, Rest};
use crate::sweep::retest::evidence::{Evidence, Failing, Goal};
use crate::sweep::retest::{Search, Searched, scenario};
use crate::sweep::seeds::{self, Seeds};
use old_code::Before;

/// With this many known failures, measuring one more costs about as many runs as it saves the search.
const ENOUGH_FAILURES: u64 = 5;
/// The number of seeds that are tried if the rate of the bug is unknown.
const SEEDS_WITHOUT_RATE: u64 = 200;

/// `dst retest`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RetestArgs {
    /// A scenario file, a saved run, or a bundle directory from `dst sweep --bundles`
    #[arg(value_name = "SCENARIO")]
    scenario: PathBuf,
    /// The run name that the sweep printed; not needed for a saved run
    #[arg(value_name = "SEED@DIGEST")]
    seed: Option<RunName>,
    #[command(flatten)]
    planted: Planted,
    #[command(flatten)]
    no_planted: NoPlanted,
    /// Stop starting new runs after this much real time; the answer is inconclusive if the search is not complete by
    /// then [default: 20 minutes of CPU time]
    #[arg(long = "for", value_name = "DURATION", value_parser = flags::timeout)]
    lasts: Option<Duration>,
    /// Derive the first seed from this label, instead of starting at 0
    #[arg(long, value_name = "LABEL", value_parser = NonEmptyStringValueParser::new())]
    label: Option<String>,
    #[command(flatten)]
    parallel: Parallel,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
After almost any edit, the same seed gives a different run, which may pass although the bug is still there. So this \
command tries the failing seed on the current code, then a sample of the shrunk file or kept scenario, if any, and of \
each other scenario in which the sweep saw the bug, and then the original scenario. The rarer the bug was, the more \
seeds of that must pass, and the search takes at least ten seconds of CPU time. If few failures are known, it first \
measures the failure rate with the saved programs or the saved executable.

Examples:
  # take the replay command that the sweep printed, and replace `replay` with `retest`
  cargo dst retest SCENARIO SEED@DIGEST
  # allow more time for a rare bug
  cargo dst retest SCENARIO SEED@DIGEST --for 1h
  # search again, with other seeds
  cargo dst retest SCENARIO SEED@DIGEST --label second

The exit code is 0 if the bug is fixed, and 1 if a seed still fails. It is 4 if time ran out, the faults behind the \
bug no longer take effect, the failing test or check no longer runs, or the failure rate is unknown.";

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
    let first_seed = args.label.as_deref().map_or(0, first_seed_of);
    let retest = Retest { args, origin, registry, console, batch, first_seed, budget: Budget::start(args.lasts) };
    let result = retest.run()?;
    if args.json {
        console.json(&result.json())?;
    } else {
        console.print(result.text())?;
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
    first_seed: u64,
    budget: Budget,
}

/// A run with the bug that was found before the search of the original scenario.
enum EarlyFailure<'a> {
    /// A run of that scenario, with the saved seed.
    Original(Failing),
    /// A run of a shrunk or frozen version of it.
    Derived(Box<RunSubject<'a>>, Failing),
    /// A run of another scenario, which is saved already.
    Elsewhere(Failed),
}

impl<'a> Retest<'a> {
    fn run(&self) -> Result<Retested> {
        let mut bug = self.origin.record.clone().unwrap_or_default();
        let subject = &self.scenario_to_search(&mut bug)?;

        // Step 1: run the saved seed and the samples.
        let loaded = kind::current_scenario(self.origin.subject.loaded.clone())?;
        let named = &RunSubject { loaded, planted: subject.planted.clone() };
        let first_subject = if self.is_named_file_unsuitable(&bug) { subject } else { named };
        let seed = seeds::like_saved(first_subject, &bug, self.origin.seed, self.batch)?;
        let report = self.batch.observe(&first_subject.task(), seed, &Capture::default(), drop)?;
        let mut of_saved_seed = Evidence::new(&bug, Goal::Fix, 0);
        of_saved_seed.add(&report);
        let Evidence { failing, new_failure: new_in_saved_seed, .. } = of_saved_seed;
        let early_failure = failing.map(|failing| {
            if first_subject.loaded.scenario.source() == subject.loaded.scenario.source() {
                EarlyFailure::Original(failing)
            } else {
                EarlyFailure::Derived(Box::new(first_subject.clone()), failing)
            }
        });
        let samples = self.samples(named, subject, &bug, early_failure)?;
        let has_failed = samples.failure.is_some();

        // Step 2: determine the rate.
        let seeds = &*seeds::for_bug(subject, &bug, self.batch)?;
        let before = if has_failed || self.lacks_original(&bug) {
            Before { rate: Rate::of_bug(&bug), needed: None }
        } else {
            self.before(subject, &mut bug, seeds)?
        };

        // Step 3: search today's code.
        let search = self.search_of(subject, &bug, Goal::Fix, seeds);
        let (searched, effort) = self.search(search, before.needed.unwrap_or(SEEDS_WITHOUT_RATE), has_failed)?;
        let evidence = &searched.evidence;

        // Step 4: answer.
        let changes = self.changes(subject, &bug, &report.measured.host_files)?;
        let answer = match self.failure(search, evidence, samples.failure) {
            Some(failed) => Answer::Fails(failed),
            None => {
                let unmet = searched.summary.findings().into_iter().find(|it| it.verdict.exit() == Exit::BugFound);
                let facts = Facts {
                    evidence,
                    others: &samples.others,
                    needed: before.needed,
                    lost_original: bug.from.as_deref().filter(|_| self.lacks_original(&bug)),
                    unmet_expectation: unmet.map(|finding| finding.explanation),
                    why_milder: changes.why_milder.as_deref(),
                    why_inconclusive: searched.why_inconclusive(),
                    skipped_witness: evidence.skipped,
                    skipped_points: evidence.tried_and_skipped_points().1,
                    has_label: self.args.label.is_some(),
                    is_interrupted: self.batch.stop.is_interrupted(),
                    is_out_of_time: self.budget.is_over(),
                    effort,
                    elapsed: self.budget.real_time(),
                };
                self.answer(search, facts)?
            }
        };
        let new_failure = match (evidence.new_failure.clone(), new_in_saved_seed) {
            (Some(failing), _) => {
                let rate = Rate { failed: failing.count, runs: evidence.runs };
                Some(self.save(failing, subject, &bug, Some(rate)))
            }
            (None, Some(failing)) => Some(self.save(failing, first_subject, &bug, None)),
            (None, None) => samples.new_failure,
        };
        Ok(Retested {
            unreached: if matches!(answer, Answer::Fixed) { self.unreached(search) } else { None },
            answer,
            new_failure,
            scenario: subject.loaded.scenario.path().to_owned(),
            before: before.rate,
            needed: before.needed,
            passed: evidence.passed,
            passed_in_shrunk: samples.passed_in_shrunk,
            other_scenarios: samples.others,
            trials: evidence.trials(),
            failed_otherwise: evidence.failed_otherwise,
            other_failures: evidence.other_failures.clone(),
            missing_sites: evidence.missing_sites(),
            changed_keys: changes.keys,
            summary: searched.summary,
            bug: bug.clone(),
        })
    }

    /// Decides on the answer. What the old code has skipped too is no obstacle, but finding that out takes runs, so
    /// they are made only if the answer depends on them.
    fn answer(&self, search: Search<'_, '_>, mut facts: Facts<'_>) -> Result<Answer> {
        if matches!(decide(&facts), Answer::Inconclusive(Doubt::SkippedWitness(_)))
            && self.old_code_skips_too(search, facts.evidence.runs)?
        {
            facts.skipped_witness = None;
        }
        if matches!(decide(&facts), Answer::Inconclusive(Doubt::SkippedPoints(_))) {
            facts.skipped_points = self.newly_skipped_points(search, facts.evidence)?;
        }
        facts.elapsed = self.budget.real_time();
        Ok(decide(&facts))
    }

    /// A search of today's code.
    fn search_of<'s>(
        &'s self,
        subject: &'s RunSubject<'a>,
        bug: &'s Replay,
        goal: Goal,
        seeds: &'s dyn Seeds,
    ) -> Search<'s, 'a> {
        Search { subject, bug, goal, seeds, first_seed: self.first_seed, batch: self.batch }
    }

    /// Whether the named file is a shrunk or frozen one whose original is neither in the project nor saved.
    fn lacks_original(&self, bug: &Replay) -> bool {
        bug.from.as_ref().is_some_and(|from| !Path::new(from).is_file()) && self.origin.original_text().is_none()
    }

    /// The functions that are no longer reached, if there are any. The answer does not depend on them, so an error is
    /// only noted.
    fn unreached(&self, search: Search<'_, '_>) -> Option<Unreached> {
        let note = |error: &anyhow::Error| self.console.say(format!("note: cannot compare the coverage: {error:#}\n"));
        self.unreached_functions(search).inspect_err(note).ok()?.filter(|unreached| !unreached.names.is_empty())
    }

    /// Whether even the saved seed must run in the original scenario, and not in the named file.
    fn is_named_file_unsuitable(&self, bug: &Replay) -> bool {
        // The copy in a bundle lacks any fix of the settings or of the included files.
        let is_bundle = self.args.scenario.is_dir();
        // A frozen run always has its planted bugs.
        let disables_planted = self.args.no_planted.is_given;
        // The saved run of a request adds nothing to the original scenario.
        let is_bug_of_request = bug.request.is_some();
        is_bundle || disables_planted || is_bug_of_request
    }

    /// Today's version of the scenario in which the bug was found, or else a saved version. If the rate in `bug` does
    /// not apply to that scenario, it is removed.
    fn scenario_to_search(&self, bug: &mut Replay) -> Result<RunSubject<'a>> {
        let RunSubject { loaded: named, planted } = &self.origin.subject;
        let loaded = match (scenario::original(bug, self.registry)?, &bug.from) {
            (Some(original), _) => original,
            // The named file was not derived from another, so it is the original.
            (None, None) => named.clone(),
            (None, Some(from)) => {
                self.console.say(format!("note: `{from}` does not exist here, so the saved scenario is searched\n"));
                self.saved_scenario(bug)?
            }
        };

        // A pinned scenario fixes its schedule. The search lets the seeds draw that again, which changes the rate.
        if scenario::is_pinned(&loaded) {
            bug.rate = None;
        }
        let planted = if self.args.no_planted.is_given { Vec::new() } else { planted.clone() };
        Ok(RunSubject { loaded: kind::current_scenario(scenario::unpinned(loaded)?)?, planted })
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

    /// Runs seeds on today's code until the search is complete, the rate of a failure is known, or the budget is over.
    fn search<'s>(&self, search: Search<'s, '_>, needed: u64, has_failed: bool) -> Result<(Searched<'s>, Effort)> {
        let cpu_before = self.budget.cpu.read();
        let real_before = self.budget.real_time();
        let mut progress = self.console.search(if has_failed { 0 } else { needed });
        let searched = search.run(|evidence, report| {
            let cpu = self.budget.cpu.read_roughly() - cpu_before;
            let wants_more = if has_failed || evidence.failing.is_some() {
                progress.now("measuring how often it fails".into());
                cpu < MIN_SEARCH && evidence.rate().failed < ENOUGH_FAILURES && !death::is_cut_short(report)
            } else if let Some(rest) = Rest::of(evidence, needed, cpu) {
                let purpose = match rest.lack {
                    Lack::Seeds => format!("of {needed} that must pass"),
                    Lack::Fault(fault) => format!("too few of them with the fault `{fault}`"),
                    Lack::Margin => "checking that the bug has not just become rarer".to_owned(),
                };
                progress.now(format!("{purpose}; about {} of CPU time left", budget::estimate(rest.cpu)));
                !evidence.is_futile(needed)
            } else {
                !evidence.suffices(needed) && !evidence.is_futile(needed)
            };
            progress.made(1);
            wants_more && !self.budget.is_over()
        })?;
        let effort = Effort { cpu: self.budget.cpu.read() - cpu_before, real: self.budget.real_time() - real_before };
        Ok((searched, effort))
    }

    /// Saves a run that still has the bug, if there is one. A run of the original scenario is preferred, since the rate
    /// that the search has measured applies to it.
    fn failure(
        &self,
        search: Search<'_, '_>,
        evidence: &Evidence<'_>,
        early: Option<EarlyFailure<'_>>,
    ) -> Option<Failed> {
        let Search { subject, bug, .. } = search;
        let save = |failing, rate| self.save(failing, subject, bug, Some(rate));
        let found_like =
            |failure: &Failure| evidence.failing.clone().filter(|found| found.failure.signature == failure.signature);
        Some(match early {
            None => save(evidence.failing.clone()?, evidence.rate()),
            Some(EarlyFailure::Original(first)) => match found_like(&first.failure) {
                Some(found) => save(Failing { faults: &first.faults & &found.faults, ..first }, evidence.rate()),
                None => save(first, Rate { failed: 1, runs: evidence.runs + 1 }),
            },
            Some(EarlyFailure::Derived(derived, first)) => match found_like(&first.failure) {
                Some(found) => save(found, evidence.rate()),
                None => {
                    let replay = first.save_derived(&derived, subject, bug, self.console);
                    Failed { seed: first.report.seed, failure: Box::new(first.failure), rate: None, replay }
                }
            },
            Some(EarlyFailure::Elsewhere(failed)) => match found_like(&failed.failure) {
                Some(found) => save(found, evidence.rate()),
                None => failed,
            },
        })
    }

    fn save(&self, failing: Failing, subject: &RunSubject<'_>, bug: &Replay, rate: Option<Rate>) -> Failed {
        let replay = failing.save(subject, bug, rate, self.console);
        Failed { seed: failing.report.seed, failure: Box::new(failing.failure), rate, replay }
    }
}
