//! `dst retest`: tells whether the bug of a saved run is fixed.
//!
//! One passing replay proves little, because an edit of the code makes a seed produce a different run. So the command
//! has four steps:
//!
//! 1. It runs the saved seed on today's code. If the bug occurs, a short search only measures what is left of it.
//! 2. If a shrunk file is named, it searches that file, which is cheap. If that passes, step 4 may be short.
//! 3. It determines the *rate* of the bug: the share of seeds that failed with the `old_code`.
//! 4. It runs so many seeds on today's code that a bug with that rate would very probably have occurred, and goes on
//!    for at least [`MIN_SEARCH`], since a partial fix makes a bug rarer.
//!
//! Two scenarios are involved. The *named* one is the file on the command line. If that was frozen or shrunk, it allows
//! little variation, so the seeds are taken from the *original* scenario, in which a sweep has found the bug. The
//! variable `bug` is the table `[replay]` of the saved run: its failure, its rate, and the faults that led to it.

mod old_code;

use std::cell::Cell;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use seedbed::scenario::{Draft, Replay, Source};

use crate::analysis::rate::{MIN_SEEDS, Rate};
use crate::base::exit::{BadScenarios, Exit};
use crate::base::observer::{Observer, OnlyProgress};
use crate::base::text::count;
use crate::catalog::registry::Registry;
use crate::catalog::saved::name::RunName;
use crate::catalog::scenarios;
use crate::commands::console::Console;
use crate::commands::flags::{self, CurrentBuild, Parallel, Planted, RunArgs};
use crate::commands::origin::Origin;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::capture::Capture;
use crate::exec::worker::{Workers, death};
use crate::report::retest::{Answer, Failed, Retested, Unreached};
use crate::sweep::definition::first_seed_of;
use crate::sweep::retest::changes::Changes;
use crate::sweep::retest::evidence::{Evidence, Failing, Goal};
use crate::sweep::retest::seeds::{self, Seeds};
use crate::sweep::retest::shrunk::{self, Finding};
use crate::sweep::retest::{Search, Searched, scenario};
use old_code::Before;

/// With this many known failures, measuring one more costs about as many runs as it saves the search.
const ENOUGH_FAILURES: u64 = 5;
/// The number of seeds that are tried if the rate of the bug is unknown.
const SEEDS_WITHOUT_RATE: u64 = 200;
/// The least real time of a search that finds nothing, unless `--for` is shorter.
const MIN_SEARCH: Duration = Duration::from_secs(10);
/// The real time for which the original scenario is searched after a shrunk file has passed, unless `--for` is given.
const SEARCH_AFTER_SHRUNK: Duration = Duration::from_secs(15);
/// The default of `--for`.
const DEFAULT_TIME: Duration = Duration::from_secs(600);
/// The real time for which a search goes on to give each point [`MIN_SEEDS`] trials. That many cannot be required,
/// since a round of a large application takes minutes.
const POINT_SEARCH_TIME: Duration = Duration::from_secs(60);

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
    /// Disable the planted bugs that a saved run lists, as if they were fixed
    #[arg(long, conflicts_with = "planted")]
    no_planted: bool,
    /// Stop starting new runs after this much real time; the answer is inconclusive if too few have passed by then
    /// [default: 10m, or 15s after a shrunk file has passed]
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
command tries the failing seed on the current code, then other seeds with the shrunk file, if any, and then with the \
original scenario. The rarer the bug was, the more seeds must pass, and the search lasts at least ten seconds. If few \
failures are known, it measures the failure rate with the saved inputs.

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
    let lasts = Cell::new(args.lasts.unwrap_or(DEFAULT_TIME));
    let retest = Retest { args, origin, registry, console, batch, began: Instant::now(), lasts };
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
    /// The real time after which no run is begun.
    lasts: Cell<Duration>,
}

impl<'a> Retest<'a> {
    fn run(&self) -> Result<Retested> {
        let mut bug = self.origin.record.clone().unwrap_or_default();
        let subject = &self.scenario_to_search(&mut bug)?;

        let first_seed = self.args.label.as_deref().map_or(0, first_seed_of);

        // Step 1: run the saved seed.
        let loaded = scenario::with_test_expectations(self.origin.subject.loaded.clone())?;
        let named = &RunSubject { loaded, planted: subject.planted.clone() };
        let first_subject = if self.is_named_file_unsuitable(&bug) { subject } else { named };
        let seed = seeds::like_saved(first_subject, &bug, self.origin.seed, self.batch)?;
        let report = self.batch.observe(&first_subject.task(), seed, &Capture::default(), drop)?;
        let mut of_saved_seed = Evidence::new(&bug, Goal::Fix, 0);
        of_saved_seed.add(&report);
        let mut first_failure = of_saved_seed.failing.map(|failing| (first_subject.clone(), failing));
        let new_in_saved_seed = of_saved_seed.new_failure;

        // Step 2: search a shrunk file.
        let mut passed_in_shrunk = None;
        if first_failure.is_none() {
            match self.search_shrunk(named, &bug, first_seed)? {
                Some(Finding::Fails(failure)) => first_failure = Some(*failure),
                Some(Finding::Passes(passed)) => passed_in_shrunk = Some(passed),
                Some(Finding::Inconclusive(_)) | None => {}
            }
        }

        // Step 3: determine the rate.
        let seeds = &Seeds::for_bug(subject, &bug, self.batch)?;
        let before = if first_failure.is_some() {
            Before { rate: Rate::of_bug(&bug), needed: None }
        } else if passed_in_shrunk.is_some() {
            Before { rate: Rate::of_bug(&bug), needed: Rate::of_bug(&bug).seeds_to_refute() }
        } else {
            self.before(subject, &mut bug, seeds)?
        };

        // Step 4: search today's code.
        let search = Search { subject, bug: &bug, goal: Goal::Fix, seeds, first_seed, batch: self.batch };
        let search_began = Instant::now();
        let searched = self.search(search, before.needed.unwrap_or(SEEDS_WITHOUT_RATE), first_failure.is_some())?;
        let took = search_began.elapsed();
        let evidence = &searched.evidence;

        let changes = self.changes(subject, &bug, &report.measured.host_files)?;
        let needed = if passed_in_shrunk.is_some() { Some(MIN_SEEDS) } else { before.needed };
        let answer = match self.failure(search, evidence, first_failure) {
            Some(failed) => Answer::Fails(failed),
            None => self.answer_without_failure(search, &searched, needed, took, &changes)?,
        };
        let new_failure = match (evidence.new_failure.clone(), new_in_saved_seed) {
            (Some(failing), _) => {
                let rate = Rate { failed: failing.count, runs: evidence.runs };
                Some(self.save(failing, subject, &bug, Some(rate)))
            }
            (None, failing) => failing.map(|failing| self.save(failing, first_subject, &bug, None)),
        };
        Ok(Retested {
            unreached: if matches!(answer, Answer::Fixed) { self.unreached(search) } else { None },
            answer,
            new_failure,
            scenario: subject.loaded.scenario.path().to_owned(),
            before: before.rate,
            needed: before.needed,
            passed: evidence.passed,
            passed_in_shrunk,
            trials: evidence.trials(),
            failed_otherwise: evidence.failed_otherwise,
            other_failures: evidence.other_failures.clone(),
            missing_sites: evidence.missing_sites(),
            changed_keys: changes.keys,
            summary: searched.summary,
            bug: bug.clone(),
        })
    }

    /// Searches the named file if it is a shrunk one, and reports the result at once.
    fn search_shrunk(&self, named: &RunSubject<'a>, bug: &Replay, first_seed: u64) -> Result<Option<Finding<'a>>> {
        // The copy in a bundle lacks any fix of the settings.
        if self.args.scenario.is_dir() {
            return Ok(None);
        }
        let has_time = || self.began.elapsed() < self.lasts.get() / 2;
        let finding = shrunk::search(named, bug, first_seed, self.batch, has_time)?;
        let result = match &finding {
            None => return Ok(None),
            Some(Finding::Fails(_)) => "still fails".to_owned(),
            Some(Finding::Inconclusive(why)) => format!("is no evidence: {why}"),
            Some(Finding::Passes(passed)) => {
                self.lasts.set(self.args.lasts.unwrap_or(self.began.elapsed() + SEARCH_AFTER_SHRUNK));
                format!("passes {}", count(*passed, "seed"))
            }
        };
        self.console.say(&format!("the shrunk file {result}; now searching the original scenario\n"));
        Ok(finding)
    }

    /// The functions that are no longer reached, if there are any. The answer does not depend on them, so an error is
    /// only noted.
    fn unreached(&self, search: Search<'_, '_>) -> Option<Unreached> {
        let note = |error: &anyhow::Error| self.console.say(&format!("note: cannot compare the coverage: {error:#}\n"));
        self.unreached_functions(search).inspect_err(note).ok()?.filter(|unreached| !unreached.names.is_empty())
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
        let loaded = match (scenario::original(bug, self.registry)?, &bug.from) {
            (Some(original), _) => original,
            // The named file was not derived from another, so it is the original.
            (None, None) => named.clone(),
            (None, Some(from)) => {
                self.console.say(&format!("note: `{from}` does not exist here, so the saved scenario is searched\n"));
                self.saved_scenario(bug)?
            }
        };

        // A pinned scenario fixes its schedule. The search lets the seeds draw that again, which changes the rate.
        if scenario::is_pinned(&loaded) {
            bug.rate = None;
        }
        let planted = if self.args.no_planted { Vec::new() } else { planted.clone() };
        Ok(RunSubject { loaded: scenario::with_test_expectations(scenario::unpinned(loaded)?)?, planted })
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

    /// Runs seeds on today's code until `needed` have passed, the rate of a failure is known, or the time is over.
    fn search<'s>(&self, search: Search<'s, '_>, needed: u64, has_failed: bool) -> Result<Searched<'s>> {
        let began = Instant::now();
        let mut progress = self.console.search(if has_failed { 0 } else { needed });
        search.run(|evidence, report| {
            let has_failed = has_failed || evidence.failing.is_some();
            progress.now(if has_failed {
                "measuring how often it fails".into()
            } else if evidence.completed() >= needed {
                "checking that the bug has not just become rarer".into()
            } else {
                format!("of {needed} that must pass")
            });
            progress.made(1);
            let is_early = began.elapsed() < MIN_SEARCH;
            if self.is_late() {
                false
            } else if has_failed {
                is_early && evidence.rate().failed < ENOUGH_FAILURES && !death::is_cut_short(report)
            } else if evidence.suffices(needed) {
                let wants_rounds = evidence.trials() < MIN_SEEDS && began.elapsed() < POINT_SEARCH_TIME;
                is_early || wants_rounds || evidence.rare_fault().is_some()
            } else {
                !evidence.is_futile(needed)
            }
        })
    }

    fn is_late(&self) -> bool {
        self.began.elapsed() >= self.lasts.get()
    }

    /// Saves a run that still has the bug, if there is one: the `first` from before the search, or else the search's.
    fn failure(
        &self,
        search: Search<'_, '_>,
        evidence: &Evidence<'_>,
        first: Option<(RunSubject<'_>, Failing)>,
    ) -> Option<Failed> {
        let save = |failing, subject, rate| self.save(failing, subject, search.bug, rate);
        let found = evidence.failing.clone();
        let Some((first_subject, first)) = &first else {
            return Some(save(found?, search.subject, Some(evidence.rate())));
        };

        // The rate is that of the searched scenario. A shrunk version may fail far more often.
        let is_same_scenario = first_subject.loaded.scenario.source() == search.subject.loaded.scenario.source();
        Some(match found.filter(|found| found.failure.signature == first.failure.signature) {
            Some(found) if is_same_scenario => {
                let faults = &first.faults & &found.faults;
                save(Failing { faults, ..first.clone() }, first_subject, Some(evidence.rate()))
            }
            Some(found) => save(found, search.subject, Some(evidence.rate())),
            None => {
                let rate = is_same_scenario.then_some(Rate { failed: 1, runs: evidence.runs + 1 });
                save(first.clone(), first_subject, rate)
            }
        })
    }

    fn save(&self, failing: Failing, subject: &RunSubject<'_>, bug: &Replay, rate: Option<Rate>) -> Failed {
        let replay = failing.save(subject, bug, rate, self.console);
        Failed { seed: failing.report.seed, failure: Box::new(failing.failure), rate, replay }
    }

    /// The answer after a search in which no seed has failed. `needed` seeds must pass, if that number is known.
    fn answer_without_failure(
        &self,
        search: Search<'_, '_>,
        searched: &Searched<'_>,
        needed: Option<u64>,
        took: Duration,
        changes: &Changes,
    ) -> Result<Answer> {
        let Searched { evidence, summary } = searched;
        if let Some(finding) = summary.findings().into_iter().find(|it| it.verdict.exit() == Exit::BugFound) {
            return Ok(Answer::UnmetExpectation(finding.explanation));
        }

        let passed = count(evidence.passed, "seed");
        let Some(needed) = needed else {
            let help = "name the run as the sweep did, on the same machine, or use its bundle";
            return Ok(Answer::Inconclusive(format!(
                "{passed} passed, but the old rate of the bug is unknown; {help}"
            )));
        };
        let advice = |has: u64, needs: u64| self.advice_on_time(took, needs as f64 / has.max(1) as f64);
        let why = if let Some(why) = &changes.why_milder {
            format!("no seed failed, but {why} when the bug was found; undo that, or find the bug again with it")
        } else if self.batch.stop.is_interrupted() {
            format!("{passed} passed before the interruption")
        } else if let Some(why) = searched.why_inconclusive().filter(|_| evidence.runs >= MIN_SEEDS || !self.is_late())
        {
            why
        } else if let Some(witness) = evidence.skipped
            && !self.old_code_skips_too(search, evidence.runs)?
        {
            format!("{witness} only in some runs, and the others may have had the bug")
        } else if let skipped @ 1.. = self.newly_skipped_points(search, evidence)? {
            let points = count(skipped as u64, "fault point");
            format!(
                "no seed failed, but {points} that had a verdict can no longer be tried; adapt the tests to the edit"
            )
        } else if !evidence.missing_sites().is_empty() && self.args.label.is_none() {
            let help = "if the fix has removed them on purpose, repeat this command with a --label";
            format!("no seed failed, but the test has lost kinds of fault point; {help}")
        } else if evidence.completed() < needed {
            let advice = advice(evidence.completed(), needed);
            format!("{passed} passed before the time ran out, but {needed} must; {advice}")
        } else if let Some((fault, runs)) = evidence.rare_fault() {
            format!(
                "{passed} passed, but the fault `{fault}` took effect in too few of them; {}",
                advice(runs, MIN_SEEDS)
            )
        } else {
            return Ok(Answer::Fixed);
        };
        Ok(Answer::Inconclusive(why))
    }

    /// Estimates the time of a command whose search is `factor` times as long as this one.
    fn advice_on_time(&self, search: Duration, factor: f64) -> String {
        // The measurement of the rate may take a third of the time.
        let seconds = (1.5 * factor * search.as_secs_f64()).ceil() as u64;
        let rounded = if seconds > 60 { seconds.next_multiple_of(60) } else { seconds };
        let time = humantime::format_duration(Duration::from_secs(rounded)).to_string().replace(' ', "");
        format!("raise --for to about {time}")
    }
}
