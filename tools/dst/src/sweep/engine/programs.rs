//! Gives the shards on a cluster the programs of this host, and checks that the copies run as the originals do.
//!
//! Only a run shows which libraries and commands a program uses. So a few trial runs on this host choose the files of
//! the [shard inputs](crate::catalog::shard_inputs), and a shard that needs another one leaves a note for the next
//! submission.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use seedbed::Report;
use seedbed::host::Executables;
use seedbed::host::image::{image_named, root_of_image};

use crate::base::exit::BadInput;
use crate::catalog::shard_inputs::ShardInputs;
use crate::exec::batch::Batch;
use crate::exec::pool::shard::Shard;
use crate::exec::subject::RunSubject;
use crate::exec::worker::capture::Capture;
use crate::exec::worker::task::Task;
use crate::exec::worker::{self, Run, Runner, death};
use crate::sweep::results::SweepDirectory;
use crate::sweep::summary::Summary;

/// The number of trial runs of each scenario.
const TRIALS: u64 = 4;

/// The programs of a sweep, which may have none.
pub(super) struct Programs<'a> {
    pub directory: &'a SweepDirectory,
    pub subjects: &'a [RunSubject<'a>],
    pub batch: &'a Batch,
}

impl Programs<'_> {
    /// The indices of the scenarios that have programs.
    fn scenarios(&self) -> impl Iterator<Item = usize> {
        (0..self.subjects.len()).filter(|index| !self.subjects[*index].loaded.entry.description.executables.is_empty())
    }

    fn tasks(&self) -> Vec<Task<'_>> {
        self.subjects.iter().map(RunSubject::task).collect()
    }

    fn name(&self, Run { scenario, seed }: Run) -> String {
        format!("seed {seed} of `{}`", self.directory.definition.scenarios[scenario].path)
    }

    /// Writes the inputs of the shards, or adds the files that shards have missed.
    ///
    /// # Errors
    ///
    /// If a file cannot be copied, a scenario cannot be run, or it runs differently with the copies.
    pub(super) fn ship(&self) -> Result<()> {
        if self.scenarios().next().is_none() {
            return Ok(());
        }
        let directory = self.directory;
        self.batch.observer.say("copying the programs for the shards, after trial runs\n");

        let mut inputs = ShardInputs::open(&directory.path)?;
        for (name, built) in &directory.definition.executables {
            inputs.add_executable(name, built);
        }
        let samples = self.try_scenarios(&mut inputs)?;
        self.add_missed(&mut inputs)?;
        inputs.list_neighbours();
        let mounts = self.scenarios().flat_map(|index| &self.subjects[index].loaded.entry.description.mounts);
        for mount in mounts.collect::<BTreeSet<&PathBuf>>() {
            inputs.add_mount(mount);
        }
        for (_, image) in directory.definition.executables.iter().filter(|(name, _)| image_named(name).is_some()) {
            inputs.add_mount(&root_of_image(&image.path));
        }
        inputs.write()?;
        directory.forget_missed();

        // Switch this process to the copies for the check, and back again even if the check fails.
        let originals = Executables::provided();
        inputs.provide();
        let checked = self.check_samples(&samples);
        originals.provide();
        checked
    }

    /// Makes the trial runs, and adds the files that they use. Returns the first finished run of each scenario.
    fn try_scenarios(&self, inputs: &mut ShardInputs) -> Result<Vec<(Run, Box<Report>)>> {
        let plan = self.directory.definition.plan(Shard::WHOLE);
        self.batch.with_runner(&self.tasks(), |runner| {
            let mut samples = Vec::new();
            for scenario in self.scenarios() {
                let mut sample = None;
                let mut problem = String::new();
                for run in (0..TRIALS).filter_map(|nth| plan.run(scenario, nth)) {
                    match with_inputs(runner, run) {
                        Ok(report) => {
                            inputs.add_run(&report);
                            sample.get_or_insert((run, report));
                        }
                        Err(why) => problem = format!("{}: {why}", self.name(run)),
                    }
                }
                let title =
                    format!("a trial run must show which files the programs use, but no trial run finished: {problem}");
                samples.push(sample.ok_or_else(|| BadInput::error(title, "sweep this scenario without --on first"))?);
            }
            Ok(samples)
        })
    }

    /// Adds the files that shards have missed, and all other files that those runs use, such as the libraries of a
    /// command.
    fn add_missed(&self, inputs: &mut ShardInputs) -> Result<()> {
        self.batch.with_runner(&self.tasks(), |runner| {
            for missed in self.directory.missed() {
                if inputs.has_copy(&missed.file) {
                    continue;
                }
                let run = Run { scenario: missed.scenario, seed: missed.seed };
                // A run that ends its process has no report, and gets its files one at a time.
                if let Ok(report) = with_inputs(runner, run) {
                    inputs.add_run(&report);
                }
                inputs.add_file(&missed.file);
                if !inputs.has_copy(&missed.file) {
                    let title = format!("{} needs `{}`, which cannot be read", self.name(run), missed.file.display());
                    return Err(BadInput::error(title, "make it readable on this host"));
                }
            }
            Ok(())
        })
    }

    /// Repeats trial runs with the copies, and checks that their digests are unchanged.
    fn check_samples(&self, samples: &[(Run, Box<Report>)]) -> Result<()> {
        self.batch.with_runner(&self.tasks(), |runner| {
            for (run, report) in samples {
                let found = match with_inputs(runner, *run) {
                    Ok(again) if again.digest == report.digest => continue,
                    Ok(again) => again.digest,
                    Err(why) => format!("none: {why}"),
                };
                let how = format!("expected the digest {}, found {found}", report.digest);
                let title = format!("{} runs differently with the copies of its programs: {how}", self.name(*run));
                let help = "mount by absolute paths, keep files that change out of the mounts, and sweep with --verify";
                return Err(BadInput::error(title, help));
            }
            Ok(())
        })
    }

    /// Repeats the run of each bug with the files of this host. One that differs is an error of the sweep.
    pub(super) fn confirm(&self, summary: &mut Summary) {
        let Summary { failures, errors, .. } = summary;
        let swept = &self.directory.definition.scenarios;
        // A run that has ended its process has nothing to compare.
        let comparable = failures.iter_mut().filter(|failure| failure.repeats && failure.at_ns.is_some());
        let (runs, mut failures): (Vec<Run>, Vec<_>) = comparable
            .filter_map(|failure| {
                let scenario = self.scenarios().find(|index| swept[*index].path == failure.scenario)?;
                Some((Run { scenario, seed: failure.seed }, failure))
            })
            .unzip();
        if runs.is_empty() {
            return;
        }
        let repeated = self.batch.run(&self.tasks(), &runs, |index, report| {
            let failure = &mut *failures[index];
            failure.repeats = report.as_ref().is_some_and(|report| {
                report.events == failure.events && report.violations().any(|it| it.identity == failure.identity)
            });
            if let Some(report) = report.filter(|_| failure.repeats) {
                self.subjects[runs[index].scenario].task().save(failure.record.clone(), &report, &*self.batch.observer);
            } else {
                errors.push(format!(
                    "{} failed with {} on its shard, but runs differently on this host: the shard has a different \
                     processor, or the run uses a file outside its mounts",
                    self.name(runs[index]),
                    failure.identity
                ));
            }
            ControlFlow::Continue(())
        });
        if let Err(error) = repeated {
            errors.push(format!("cannot reproduce the bugs on this host: {error:#}"));
        }
    }
}

/// Makes a run, and returns its report with all that it has seen of the host. It must finish.
fn with_inputs(runner: &mut dyn Runner, run: Run) -> Result<Box<Report>> {
    let report = worker::traced(runner, run, &Capture { inputs: true, ..Capture::default() }, drop)?;
    ensure!(!death::is_death(&report), "the run has ended its process, or has reached a limit");
    Ok(report)
}
