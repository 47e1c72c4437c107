//! The report of a run: outcome, digests and counters.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use seedbed_core::api::history;
use seedbed_core::api::probe::MissedProbe;
use seedbed_core::base::{Counters, Diagnostic, Failure};
use seedbed_core::kernel::ListedPreemption;
use seedbed_linux::program::ReachedCode;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use super::judge::Judged;
use super::phases::Ended;
use super::prepare::{Prepared, Run};
use crate::metric::Metrics;
use crate::scenario::freeze::FrozenFault;
use crate::scenario::plan::Frozen;
use crate::scenario::{self, Bounds};

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// All checks passed, and the run was not vacuous.
    Pass,
    /// A check failed.
    Fail,
    /// A check gave up, or the run was [vacuous](Report::vacuous), missed a minimum of `[expect.run]`, or exceeded a
    /// time or memory limit.
    Unknown,
}

/// The report of one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// The reason why the run tested nothing, if it did not. Such a run is *vacuous*. Unless it also has a violation,
    /// its outcome is unknown, and `failure` has the same value as this field.
    ///
    /// | signature | a run counts only if |
    /// |---|---|
    /// | `vacuous:no-operation-completed`, `vacuous:only-setup` | an operation that a client invoked after the setup phase has succeeded |
    /// | `vacuous:no-operation-after-heal` | an operation that was invoked after the heal has succeeded |
    /// | `vacuous:no-write` | a [write](seedbed_core::api::history::Op::class) has succeeded, if clients tried one |
    /// | `vacuous:no-write-after-heal` | a write that was invoked after the heal has succeeded, if clients tried one |
    /// | `vacuous:no-read` | a read has succeeded, if clients tried one |
    /// | `vacuous:CHECK` | no check returns [`Verdict::Vacuous`](seedbed_core::check::Verdict::Vacuous), as it does if none of the operations that it examines has succeeded |
    ///
    /// A run that ends early because of a failure needs neither a read nor an operation after the heal. A run that
    /// fails as its scenario declares is never vacuous.
    #[serde(default)]
    pub vacuous: Option<Failure>,
    /// The digest of the whole run. It covers `world`, the seed, the draws and the faults.
    pub digest: String,
    /// The digest of everything that the system could observe.
    pub world: String,
    /// How long the run lasted, in virtual nanoseconds.
    pub virtual_ns: u64,
    /// The number of events in the digest.
    pub events: u64,
    /// How often programs have stopped at a breakpoint. That is not an event, but costs about as much CPU time.
    #[serde(default)]
    pub breakpoint_hits: u64,
    /// The counters of injected faults, their effects, events and operations.
    pub counters: Counters,
    /// Consistency latency, recovery time and load balance.
    pub metrics: Metrics,
    /// The names of the `sometimes!` and `reachable!` probes that held, including the corresponding [assertions of
    /// programs](seedbed_linux::program#assertions).
    pub held_probes: Vec<String>,
    /// The assertions that programs declared as required in at least one run, and that this run did not hit.
    #[serde(default)]
    pub missed_probes: Vec<MissedProbe>,
    /// The coverage as sorted hashes, if it was requested. Its features are probes that held, consecutive events of a
    /// node, neighbouring events of two nodes, and each fault with the last event of its node.
    pub coverage: Option<Vec<u16>>,
    /// The code that the run's [meter](crate::RunOptions::code_meter) has seen, in this run and in its earlier ones. It
    /// is not serialized, because it does not depend on this run alone.
    #[serde(skip)]
    pub reached_code: ReachedCode,
    /// The CPU time of the setup phase, if other seeds could share that but do not. It is neither deterministic nor
    /// serialized, and is zero unless the run was made with [snapshots](crate::RunOptions::snapshots).
    #[doc(hidden)]
    #[serde(skip)]
    pub setup_cpu: Duration,
    /// Likely errors in the system that do not fail the run. The texts are the same for all seeds.
    pub warnings: Vec<String>,
    /// Values that the scenario drew, by key path.
    pub draws: Vec<(String, String)>,
    /// The parameters and workload arguments that the scenario or its swarm has set: `raft.tick` for a parameter, and
    /// `mixed.reads` for an argument of the workload `mixed`.
    #[serde(default)]
    pub settings: BTreeSet<String>,
    /// The injected faults, one line each.
    pub faults: Vec<String>,
    /// The preemptions of programs at breakpoints and system calls, if the run has failed. The list is empty if there
    /// were more than 65,536.
    #[serde(default)]
    pub preemptions: Vec<ListedPreemption>,
    /// The time of the first power loss that affected unsynced data, in virtual nanoseconds. A crash image counts if it
    /// failed. If this is `None`, no failure of the run is caused by data that a file system lost.
    #[serde(default)]
    pub first_loss_ns: Option<u64>,
    /// Why faults were skipped or never fired. There is one line for each `[[fault]]` to which this happened.
    pub skipped_faults: Vec<String>,
    /// The scenario's expectations for a whole sweep.
    pub expect_sweep: BTreeMap<String, Bounds>,
    /// The host files that programs read, such as executables and libraries, each with the XXH3-128 hash of its
    /// contents in hexadecimal. For a directory, the hash is 32 zeros. The digest is reproducible only with the same
    /// files.
    #[serde(default)]
    pub host_files: BTreeMap<PathBuf, String>,
    /// The host files that programs listed or looked up but did not read, each with its length.
    #[serde(default)]
    pub unread_files: BTreeMap<PathBuf, u64>,
    /// The modification times of the mounted files and directories that programs have seen, in nanoseconds since 1970.
    #[serde(default)]
    pub file_times: BTreeMap<PathBuf, i64>,
    /// The symbolic links of the host that programs have seen, each with its target.
    #[serde(default)]
    pub host_links: BTreeMap<PathBuf, PathBuf>,
    /// The host's processor, if the run had programs. Programs may select their code by the processor's features.
    pub processor: Option<String>,
    /// What programs requested but were denied, although a real host might provide it. This includes calls such as
    /// `io_uring_setup` and, for a program with an [overlay](seedbed_linux::program::Program::overlay), paths outside
    /// the overlay. The feature probes that common runtimes make at every start are omitted.
    #[serde(default)]
    pub declined: BTreeSet<String>,
    /// Remarks that may explain a failure, such as a date that is too early for a certificate, or a daemon that the end
    /// of its step has killed. Some are guessed from phrases in the output, so no verdict may depend on them.
    #[serde(default)]
    pub hints: BTreeSet<String>,
    /// The number of [replies that matched no pattern](seedbed_core::api::history::note_unmatched_reply) after the
    /// setup phase, by shape.
    #[serde(default)]
    pub unmatched_replies: BTreeMap<String, u64>,
    /// The error that takes the place of this report if the server does not start with other seeds either.
    #[serde(skip)]
    pub(super) start_error: Option<Diagnostic>,
    /// Whether the setup has [skipped its trial](crate::system::skip_trial).
    #[serde(skip)]
    pub(super) has_skipped_trial: bool,
    /// The run as a frozen scenario file, if it was requested.
    pub frozen: Option<String>,
    /// The client operations, if they were requested. Only a self-describing format such as JSON can read them back.
    pub history: Option<Vec<history::Line>>,
}

/// Only the runs of programs depend on the processor.
fn processor_of(files: &seedbed_core::world::host::HostFiles) -> Option<String> {
    (!files.read.is_empty()).then(|| seedbed_linux::program::processor().to_owned())
}

impl Report {
    /// Creates the report of an empty, passing run. The caller fills in the fields that it knows.
    pub fn new(scenario: impl Into<String>, system: impl Into<String>, seed: u64) -> Report {
        Report {
            scenario: scenario.into(),
            system: system.into(),
            seed,
            outcome: Outcome::Pass,
            failure: None,
            later_failures: Vec::new(),
            declared: None,
            known: Vec::new(),
            vacuous: None,
            digest: String::new(),
            world: String::new(),
            virtual_ns: 0,
            events: 0,
            breakpoint_hits: 0,
            counters: Counters::new(),
            metrics: Metrics::default(),
            held_probes: Vec::new(),
            missed_probes: Vec::new(),
            coverage: None,
            reached_code: ReachedCode::default(),
            setup_cpu: Duration::ZERO,
            warnings: Vec::new(),
            draws: Vec::new(),
            settings: BTreeSet::new(),
            faults: Vec::new(),
            preemptions: Vec::new(),
            first_loss_ns: None,
            skipped_faults: Vec::new(),
            expect_sweep: BTreeMap::new(),
            host_files: BTreeMap::new(),
            unread_files: BTreeMap::new(),
            file_times: BTreeMap::new(),
            host_links: BTreeMap::new(),
            processor: None,
            declined: BTreeSet::new(),
            hints: BTreeSet::new(),
            unmatched_replies: BTreeMap::new(),
            start_error: None,
            has_skipped_trial: false,
            frozen: None,
            history: None,
        }
    }

    /// Whether the run is [vacuous](Report::vacuous), and nothing else is wrong with it.
    pub fn is_only_vacuous(&self) -> bool {
        self.vacuous.is_some() && self.failure == self.vacuous
    }

    /// Returns all violations, including declared ones.
    pub fn violations(&self) -> impl Iterator<Item = &Failure> {
        self.failure.iter().chain(&self.later_failures).chain(&self.declared)
    }
}

impl Judged<'_> {
    /// The report, without frozen scenario and history.
    pub(super) fn report(self) -> Report {
        let Ended {
            prepared: Prepared { run, injector, .. },
            finished,
            world,
            events,
            counters,
            held_probes,
            missed_probes,
            coverage,
            warnings,
            host_files,
        } = self.ended;
        let faults = injector.lines();
        let mut failures = self.failures.into_iter();
        let failure = failures.next();
        let has_failed = failure.is_some() || self.declared.is_some();
        let preemptions = has_failed.then(|| seedbed_core::world::with(|world| world.preemptions.take_happened()));
        Report {
            scenario: run.scenario.path().to_owned(),
            system: run.plan.system_name().to_owned(),
            seed: run.seed,
            outcome: match &failure {
                None if self.vacuous.is_some() => Outcome::Unknown,
                None => Outcome::Pass,
                Some(failure) if failure.kind.is_inconclusive() => Outcome::Unknown,
                Some(_) => Outcome::Fail,
            },
            failure: failure.or_else(|| self.vacuous.clone()),
            vacuous: self.vacuous,
            later_failures: failures.collect(),
            declared: self.declared,
            known: self.known,
            digest: format!("{:032x}", digest(run, world, &faults)),
            world: format!("{world:032x}"),
            virtual_ns: finished.end_ns,
            events,
            counters,
            metrics: self.metrics,
            breakpoint_hits: seedbed_core::world::with(|world| world.host.breakpoint_hits),
            held_probes,
            missed_probes,
            coverage,
            reached_code: ReachedCode::default(),
            setup_cpu: Duration::ZERO,
            warnings,
            draws: run.plan.draws.clone(),
            settings: run.plan.names_of_settings(),
            faults,
            preemptions: preemptions.unwrap_or_default(),
            first_loss_ns: seedbed_core::world::with(|world| world.disks.first_loss_ns),
            skipped_faults: injector.skipped(),
            expect_sweep: run.plan.expect_sweep(),
            processor: processor_of(&host_files),
            host_files: host_files.read.into_iter().map(|(path, hash)| (path, format!("{hash:032x}"))).collect(),
            unread_files: host_files.unread,
            file_times: host_files.modified,
            host_links: host_files.links,
            hints: seedbed_core::world::with(|world| std::mem::take(&mut world.host.hints)),
            declined: seedbed_core::world::with(|world| world.host.declined.drain(..).collect()),
            unmatched_replies: finished.history.unmatched_replies(),
            start_error: None,
            has_skipped_trial: crate::system::setup::has_skipped_trial(),
            frozen: None,
            history: None,
        }
    }

    /// The run as a scenario without randomness. `faults` replace those of this execution.
    pub(super) fn freeze(&self, faults: Option<&[FrozenFault]>) -> String {
        let Ended { prepared: Prepared { run, instance, injector, buggify, .. }, world, counters, .. } = &self.ended;
        let frozen = Frozen {
            seed: run.seed,
            scenario: run.scenario.path().to_owned(),
            planted: run.planted.clone(),
            buggify: buggify.clone(),
            world: format!("{world:032x}"),
            processor: processor_of(&self.ended.host_files),
        };
        let mut plan = run.plan.clone().with_defaults(instance.as_ref());
        // A minimum stays only if this run failed by it: otherwise it would fail the file once a fault is removed or
        // the bug is fixed. A maximum is a guarantee of the system, and always stays.
        plan.expect.run.retain(|name, bounds| {
            let is_unmet =
                self.failures.iter().chain(&self.declared).any(|failure| failure.kind.counter() == Some(name));
            if !is_unmet || counters.get(name).is_some_and(|count| *count >= bounds.min) {
                bounds.min = 0;
            }
            !bounds.always_hold()
        });
        // A rate belongs to the faults that the original scenario draws.
        plan.expect.known.iter_mut().for_each(|known| known.rate = None);
        scenario::freeze(run.scenario, &plan, &frozen, faults.unwrap_or(&injector.frozen_faults()))
    }
}

/// The digest of a run covers the digest of its world, its seed, its draws and its faults.
fn digest(run: &Run<'_>, world: u128, faults: &[String]) -> u128 {
    let mut hasher = XxHash3_128::new();
    hasher.write(&world.to_le_bytes());
    hasher.write(&run.seed.to_le_bytes());
    let draws = run.plan.draws.iter().flat_map(|(path, value)| [path, "=", value, "\0"]);
    let faults = faults.iter().flat_map(|line| [line, "\0"]);
    draws.chain(faults).for_each(|text| hasher.write(text.as_bytes()));
    hasher.finish_128()
}
