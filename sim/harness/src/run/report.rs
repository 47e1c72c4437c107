//! The report of a run: outcome, digests and counters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedbed_core::api::history;
use seedbed_core::api::probe::MissedProbe;
use seedbed_core::base::failure::Requirement;
use seedbed_core::base::{Counters, Failure, FailureKind, Time};
use seedbed_core::kernel::ListedPreemption;
use seedbed_core::programs::{self, HostFiles, ReachedCode};
use seedbed_core::world::{self, World};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use super::ended::Ended;
use super::forks::crash_states::restart::Noted;
use super::injector::strikes::Strikes;
use super::judge::Judged;
use super::obligations::{Obligation, failed_actions};
use super::options::Capture;
use super::prepare::{Prepared, Run};
use super::{Executed, Execution, failpoints};
use crate::metric::{Metrics, WindowFigures};
use crate::scenario::freeze::FrozenFault;
use crate::scenario::replay::Replay;
use crate::scenario::{self, Bounds, KnownBug};
use crate::system::{Evidence, Excuse, Excuses, Release, releases};

/// How a run ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// All checks passed, and the run was not vacuous.
    #[default]
    Pass,
    /// A check failed.
    Fail,
    /// A check gave up, or the run was [vacuous](Report::vacuous), missed a minimum of `[expect.run]`, or exceeded a
    /// time or memory limit.
    Unknown,
    /// The run is that of an existing test, which has skipped itself. [`Report::failure`] has the reason.
    Skipped,
}

/// The report of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// The scenario's path, as given.
    pub scenario: String,
    /// The system's name.
    pub system: String,
    /// The seed.
    pub seed: u64,
    /// How the run ended.
    pub outcome: Outcome,
    /// Why the run did not pass: the earliest violation, or else the reason for an unknown outcome.
    pub failure: Option<Failure>,
    /// All later violations.
    pub later_failures: Vec<Failure>,
    /// The earliest violation, if the run passed because its scenario expects this failure.
    pub declared: Option<Failure>,
    /// The failures that the scenario lists as known. They do not affect the outcome.
    pub known: Vec<Failure>,
    /// The bugs of these failures, as far as the scenario describes them.
    pub known_bugs: BTreeSet<KnownBug>,
    /// If the run has tested nothing, the reason for that. Such a run is *vacuous*. Unless it also has a violation,
    /// its outcome is unknown, and `failure` has the same value as this field.
    ///
    /// | signature | a run counts only if |
    /// |---|---|
    /// | `vacuous:no-operation-completed`, `vacuous:only-setup` | an operation invoked after the setup has succeeded |
    /// | `vacuous:no-operation-after-heal` | an operation that was invoked after the heal has succeeded |
    /// | `vacuous:no-write` | a [write](seedbed_core::api::history::Op::class) has succeeded, if clients tried one |
    /// | `vacuous:no-write-after-heal` | a write that was invoked after the heal has succeeded, if clients tried one |
    /// | `vacuous:no-read` | a read has succeeded, if clients tried one |
    /// | `vacuous:skipped` | its test has not skipped itself; the outcome is then [`Outcome::Skipped`] |
    /// | `vacuous:CHECK` | no check returns [`Verdict::Vacuous`](seedbed_core::check::Verdict::Vacuous) |
    ///
    /// A check returns that verdict if none of the operations that it examines has succeeded.
    ///
    /// A run that ends early because of a failure needs neither a read nor an operation after the heal. A run that
    /// fails as its scenario declares is never vacuous.
    pub vacuous: Option<Failure>,
    /// The digest of the whole run. It covers `world`, the seed, the draws and the faults.
    pub digest: String,
    /// The digest of everything that the system could observe.
    pub world: String,
    /// How long the run lasted, in virtual nanoseconds.
    pub virtual_ns: u64,
    /// The number of events in the digest.
    pub events: u64,
    /// The counters of injected faults, their effects, events and operations.
    pub counters: Counters,
    /// Consistency latency, recovery time and load balance.
    pub metrics: Metrics,
    /// The figures of each `[[expect.window]]`, and of the time before its fault.
    pub windows: Vec<WindowFigures>,
    /// The names of the `sometimes!` and `reachable!` probes that held, including the corresponding assertions of
    /// programs.
    pub held_probes: Vec<String>,
    /// Likely errors in the system that do not fail the run. The texts are the same for all seeds.
    pub warnings: Vec<String>,
    /// Values that the scenario drew, by key path.
    pub draws: Vec<(String, String)>,
    /// The parameters and workload arguments that the scenario or its swarm has set: `raft.tick` for a parameter, and
    /// `mixed.reads` for an argument of the workload `mixed`.
    pub settings: BTreeSet<String>,
    /// The injected faults, one line each.
    pub faults: Vec<String>,
    /// The time of the first power loss that affected unsynced data, in virtual nanoseconds. A crash state counts if it
    /// failed. If this is `None`, no failure of the run is caused by data that a file system lost.
    pub first_loss_ns: Option<u64>,
    /// The virtual time at which the main phase began, in nanoseconds, or 0 if the run ended before it.
    pub main_begins_ns: u64,
    /// Why faults were skipped or never fired. There is one line for each `[[fault]]` to which this happened, and one
    /// for each action that was started and never succeeded.
    pub skipped_faults: Vec<String>,
    /// The keys of `[swarm]` whose kinds of fault were off, and the rules that it has left out.
    pub faults_off: Vec<String>,
    /// What the scenario declares, and how often that took effect. A sweep requires an effect in at least one run.
    pub obligations: Vec<Obligation>,
    /// The tests, tables and assertions that had something to examine.
    pub evidence: Evidence,
    /// The excuses that the run has used.
    pub excuses: Excuses,
    /// The scenario's expectations for a whole sweep.
    pub expect_sweep: BTreeMap<String, Bounds>,
    /// What the run's programs have done. It is empty if the run had none.
    pub programs: ProgramsReport,
    /// Measurements that are not a function of the scenario and the seed. They are not serialized.
    #[serde(skip)]
    pub measured: Measured,
    /// The run as a frozen scenario file, if it was requested.
    pub frozen: Option<String>,
    /// What the faults of that file have hit.
    #[doc(hidden)]
    pub strikes: Option<Strikes>,
    /// The client operations, if they were requested. Only a self-describing format such as JSON can read them back.
    pub history: Option<Vec<history::Line>>,
}

/// The part of a report that concerns programs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProgramsReport {
    /// The files of the host on which the digest depends.
    pub files: HostFiles,
    /// The releases that the servers have printed, if the scenario says how to recognize them.
    pub releases: BTreeSet<Release>,
    /// What programs requested but were denied, although a real host might provide it. This includes calls such as
    /// `io_setup` and, for a program with an overlay, paths outside the overlay.
    pub declined: BTreeSet<String>,
    /// Remarks that may explain a failure, such as a date that is too early for a certificate, or a daemon that the end
    /// of its step has killed. Some are guessed from phrases in the output, so no verdict may depend on them.
    pub hints: BTreeSet<String>,
    /// The number of [replies that matched no pattern](seedbed_core::api::history::note_unmatched_reply) after the
    /// setup phase, by shape.
    pub unmatched_replies: BTreeMap<String, u64>,
    /// The panics of Rust programs that have not failed the run: the first description for each `FILE:LINE`.
    pub excused_panics: BTreeMap<String, String>,
    /// The assertions that programs declared as required in at least one run, and that this run did not hit.
    pub missed_probes: Vec<MissedProbe>,
    /// The preemptions of programs at breakpoints and system calls, if the run has failed. The list is empty if there
    /// were more than 65,536.
    pub preemptions: Vec<ListedPreemption>,
    /// How often programs have stopped at a breakpoint. That is not an event, but costs about as much CPU time.
    pub breakpoint_hits: u64,
    /// What the seed could vary, if a program was run as a test.
    pub choices: programs::Choices,
    /// The loops with [breakpoints](crate::RunOptions::spin_loops) in which a thread has spun, and how each has ended.
    pub spin_loops: BTreeMap<String, programs::LoopEnd>,
    /// The knobs of a cluster test that did not have their defaults, with their values.
    pub knobs: BTreeMap<String, String>,
    /// The enabled failpoints that a cluster test has reached, and how often each has fired.
    pub failpoints: BTreeMap<String, u64>,
    /// The points of the test suite, if the run has tried one of them.
    #[doc(hidden)]
    pub points: Option<super::forks::attempt::Points>,
    /// The fault points of a cluster test, if the run has listed them.
    #[doc(hidden)]
    pub fault_points: Option<super::forks::fault_points::Listed>,
    /// Whether the swarm of a cluster test has disturbed it, if it has one.
    #[doc(hidden)]
    pub is_disturbed: Option<bool>,
    /// The number of nodes, with those that a cluster test has added.
    #[doc(hidden)]
    pub nodes: u64,
}

/// What was measured during a run, and may differ when it is repeated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Measured {
    /// The code that the run's [meter](crate::RunOptions::code_meter) has seen, in this run and in its earlier ones.
    pub code: ReachedCode,
    /// The CPU time of the setup phase, if other seeds could share that but do not. It is zero without snapshots.
    pub setup_cpu: Duration,
    /// Whether a tool has made the run a second time, because its first worker process died.
    pub is_retry: bool,
    /// All files of the host, if a tool has left only those that were read in [`ProgramsReport::files`].
    pub host_files: HostFiles,
}

impl ProgramsReport {
    /// Whether the seed has chosen one of a list of points. Any change to the run would give it another one.
    #[doc(hidden)]
    pub fn has_points(&self) -> bool {
        self.points.is_some() || self.fault_points.is_some()
    }

    /// Takes what is known at the end of the phases. The other fields also depend on the checks.
    pub(super) fn at_end(world: &mut World) -> ProgramsReport {
        let files = std::mem::take(&mut world.host.files);
        let now = Time::from_nanos(world.kernel.now);
        let spin_loops = world.host.spin_loops.iter().map(|(name, it)| (name.clone(), it.end(now))).collect();
        ProgramsReport { files, spin_loops, missed_probes: world.probes.of_programs.missed(), ..Default::default() }
    }
}

impl Report {
    /// Creates the report of an empty, passing run. The caller fills in the fields that it knows.
    pub fn new(scenario: impl Into<String>, system: impl Into<String>, seed: u64) -> Report {
        Report { scenario: scenario.into(), system: system.into(), seed, ..Report::default() }
    }

    /// Encodes the report for another process of the same executable. Unlike generic code, this function is optimized
    /// even if the caller's crate is not.
    #[doc(hidden)]
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        super::forks::snapshots::try_encode(self).map_err(|error| error.to_string())
    }

    /// The inverse of [`Report::encode`].
    #[doc(hidden)]
    pub fn decode(bytes: &[u8]) -> Result<Box<Report>, String> {
        bincode::deserialize(bytes).map_err(|error| error.to_string())
    }

    /// Counts the known and the declared failures among the excuses.
    #[doc(hidden)]
    pub fn count_expected_failures(&mut self) {
        if !self.known.is_empty() {
            self.excuses.insert(Excuse::KnownFailure, self.known.len() as u64);
        }
        if self.declared.is_some() {
            self.excuses.insert(Excuse::DeclaredFailure, 1);
        }
    }

    /// Whether the run had programs, which always read files of the host.
    pub fn has_programs(&self) -> bool {
        !self.programs.files.read.is_empty()
    }

    /// Whether there are any [violations](Report::violations).
    pub(super) fn has_violation(&self) -> bool {
        self.violations().next().is_some()
    }

    /// Whether the run is [vacuous](Report::vacuous), and nothing else is wrong with it.
    pub fn is_only_vacuous(&self) -> bool {
        self.vacuous.is_some() && self.failure == self.vacuous
    }

    /// Returns all failures that are not known, including declared and inconclusive ones.
    pub fn violations(&self) -> impl Iterator<Item = &Failure> {
        self.failure.iter().chain(&self.later_failures).chain(&self.declared)
    }
}

impl Judged<'_> {
    /// Sums up the execution.
    pub(super) fn conclude(self, execution: &Execution<'_>, capture: &Capture, noted: Noted) -> Executed {
        let faults_of_first_execution = execution.restart.as_ref().map(|restart| restart.faults);
        let frozen = capture.freeze.then(|| self.freeze(faults_of_first_execution));
        let strikes = capture.freeze.then(|| self.ended.prepared.injector.strikes());
        let history = capture.history.then(|| self.ended.history());
        let start_error = self.start_error();
        let loss = self.ended.prepared.loss().cloned();

        let mut report = Report { frozen, strikes, history, ..self.report() };
        if let Some(loss) = loss {
            loss.mention_in(&mut report);
        }
        super::forks::fault_points::mention_in(&mut report);
        Executed { report, has_skipped_smoke_test: crate::system::setup::has_skipped_smoke_test(), start_error, noted }
    }

    /// The report, without frozen scenario and history.
    fn report(mut self) -> Report {
        let evidence = self.take_evidence();
        let (obligations, excuses) = self.take_obligations();
        let outcome = self.outcome();
        let programs = self.take_programs_report();

        let Ended { prepared, finished, world, events, counters, held_probes, warnings, .. } = self.ended;
        let Prepared { run, injector, setup_cpu, windows, .. } = prepared;
        let faults = injector.lines();
        let mut failures = self.failures.into_iter();
        let failure = failures.next();

        Report {
            scenario: run.scenario.path().to_owned(),
            system: run.plan.system_name().to_owned(),
            seed: run.seed,
            outcome,
            failure: failure.or_else(|| self.vacuous.clone()),
            vacuous: self.vacuous,
            later_failures: failures.collect(),
            declared: self.declared,
            known: self.known,
            known_bugs: self.known_bugs,
            digest: format!("{:032x}", digest(run, world, &faults)),
            world: format!("{world:032x}"),
            virtual_ns: finished.end_ns,
            events,
            counters,
            metrics: self.metrics,
            windows: windows.into_inner(),
            held_probes,
            warnings,
            draws: run.plan.draws.clone(),
            faults_off: run.plan.faults_off.clone(),
            settings: run.plan.names_of_settings(),
            faults,
            main_begins_ns: injector.main_begins(),
            first_loss_ns: world::with(|world| world.disks.first_loss_ns),
            skipped_faults: injector.skipped().into_iter().chain(failed_actions(&obligations)).collect(),
            obligations,
            evidence,
            excuses,
            expect_sweep: run.plan.expect_sweep(),
            programs,
            measured: Measured { setup_cpu, ..Measured::default() },
            frozen: None,
            strikes: None,
            history: None,
        }
    }

    fn outcome(&self) -> Outcome {
        assert!(self.declared.is_none() || self.failures.is_empty(), "a declared failure hides an undeclared one");
        let is_skip = |vacuous: &Failure| vacuous.kind == FailureKind::Vacuous(Requirement::Test);
        match self.failures.first() {
            None if self.vacuous.as_ref().is_some_and(is_skip) => Outcome::Skipped,
            None if self.vacuous.is_some() => Outcome::Unknown,
            None => Outcome::Pass,
            Some(failure) if failure.kind.is_inconclusive() => Outcome::Unknown,
            Some(_) => Outcome::Fail,
        }
    }

    /// Completes the part of the report that [`ProgramsReport::at_end`] has begun.
    fn take_programs_report(&mut self) -> ProgramsReport {
        let mut programs = std::mem::take(&mut self.ended.programs);
        programs.releases = releases();
        programs.is_disturbed = self.ended.prepared.injector.is_disturbed_by_draws();
        programs.nodes = self.ended.prepared.nodes.len() as u64;
        failpoints::mention_in(&mut programs);
        programs.unmatched_replies = self.ended.finished.history.unmatched_replies();
        if let Some(notes) = &mut self.ended.prepared.attempt {
            programs.points = notes.points.take();
        }

        let has_failed = !self.failures.is_empty() || self.declared.is_some();
        world::with(|world| {
            programs.breakpoint_hits = world.host.breakpoint_hits;
            programs.choices = world.host.choices;
            programs.hints = std::mem::take(&mut world.host.hints);
            programs.excused_panics = std::mem::take(&mut world.faults.excused_panics).into_iter().collect();
            programs.declined = world.host.declined.drain(..).collect();
            if has_failed {
                programs.preemptions = world.preemptions.take_happened();
            }
        });
        programs
    }

    /// The run as a scenario without randomness. `faults` replace those of this execution.
    fn freeze(&self, faults: Option<&[FrozenFault]>) -> String {
        let Ended { prepared: Prepared { run, instance, injector, .. }, world, counters, .. } = &self.ended;
        let frozen = Some(format!("{world:032x}"));
        let replay = Replay { seed: run.seed, planted: run.variant.planted.clone(), frozen, ..Replay::default() };
        let mut plan = run.plan.clone().with_defaults(instance.as_ref());
        plan.run.firings = failpoints::drawn_firings();
        if let Some(max_down) = injector.max_down_of_calls() {
            // Even an empty list keeps the swarms of the test from adding faults to the listed ones.
            plan.run.firings.get_or_insert_default();
            plan.run.max_down = max_down;
        }

        // A minimum stays only if this run failed by it: otherwise it would fail the file once a fault is removed or
        // the bug is fixed. A maximum is a guarantee of the system, and always stays.
        for (name, bounds) in &mut plan.expect.run {
            let mut failures = self.failures.iter().chain(&self.declared);
            let has_failed_by_counter = failures.any(|failure| failure.kind.counter() == Some(name));
            let has_reached_minimum = counters.get(name).is_some_and(|count| *count >= bounds.min);
            if !has_failed_by_counter || has_reached_minimum {
                bounds.min = 0;
            }
        }
        plan.expect.run.retain(|_, bounds| !bounds.always_hold());

        plan.expect.windows.retain(|window| self.ended.prepared.applies(window));

        // A rate belongs to the faults that the original scenario draws.
        for known in &mut plan.expect.known {
            known.rate = None;
        }
        scenario::freeze(run.scenario, &plan, &replay, faults.unwrap_or(&injector.frozen_faults()))
    }
}

/// The digest of a run covers the digest of its world, its seed, its draws and its faults.
fn digest(run: &Run<'_>, world: u128, faults: &[String]) -> u128 {
    let mut hasher = XxHash3_128::new();
    hasher.write(&world.to_le_bytes());
    hasher.write(&run.seed.to_le_bytes());
    let draws = run.plan.draws.iter().flat_map(|(path, value)| [path, "=", value, "\0"]);
    let faults = faults.iter().flat_map(|line| [line, "\0"]);
    for text in draws.chain(faults) {
        hasher.write(text.as_bytes());
    }
    hasher.finish_128()
}
