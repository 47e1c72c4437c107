//! Carries out a sweep, from its [`Options`] to its evaluated summary.
//!
//! | module | contents |
//! |---|---|
//! | `subjects` | loads and validates the scenarios |
//! | `local` | makes the runs on this host |
//! | `progress`, `meter`, `checkpoint` | show the progress of these runs, measure their cost, and save their bugs |
//! | `job`, `follow` | submit the shards to a cluster instead, and wait for them |
//! | `programs` | copies the programs that the shards on a cluster need |
//! | `listener` | the interface for everything that the user sees during a sweep |
//! | `symbols` | names the code that the runs have reached, at the end |

mod checkpoint;
mod follow;
pub(crate) mod job;
pub(crate) mod listener;
mod local;
pub(crate) mod meter;
mod programs;
mod progress;
mod subjects;
pub mod symbols;

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::base::command_line::DST;
use crate::base::exit::BadInput;
use crate::catalog::registry::Registry;
use crate::catalog::saved;
use crate::catalog::shard_inputs::ShardInputs;
use crate::exec::batch::Batch;
use crate::exec::pool::shard::Shard;
use crate::exec::subject::RunSubject;
use crate::sweep::definition::{Definition, Request};
use crate::sweep::results::SweepDirectory;
use crate::sweep::summary::{Minimums, Summary};
use job::{JobFile, JobOptions};
use listener::Listener;
use local::Local;
use programs::Programs;
use subjects::Files;
use symbols::Store;

/// What a sweep runs, and where.
pub(crate) struct Options {
    /// Scenario files and directories; the default directory if there are none.
    pub scenarios: Vec<PathBuf>,
    /// The runs of each scenario.
    pub request: Request,
    /// The minimums that are enforced.
    pub minimums: Minimums,
    /// Where the runs are made.
    pub place: Place,
}

/// Where the runs of a sweep are made.
pub(crate) enum Place {
    /// On this host.
    Host {
        /// The only shard to run; `None` for the whole sweep.
        shard: Option<Shard>,
        /// The directory in which the results are saved.
        results: Option<PathBuf>,
        /// Whether the new digests of corpus entries are recorded.
        refresh: bool,
    },
    /// As a job of a cluster.
    Cluster(JobOptions),
}

/// A sweep whose options and scenarios are valid.
pub(crate) struct Sweep<'a> {
    options: Options,
    registry: &'a Registry<'a>,
    definition: Definition,
    subjects: Vec<RunSubject<'a>>,
}

impl<'a> Sweep<'a> {
    /// Loads the scenarios and prepares their executables. No result is written yet.
    ///
    /// # Errors
    ///
    /// If there is nothing to run, a scenario is invalid, or an option does not fit the scenarios.
    pub(crate) fn new(options: Options, registry: &'a Registry<'a>, batch: &Batch) -> Result<Sweep<'a>> {
        let observer = &*batch.observer;
        let subjects = subjects::named(&options.scenarios, &options.request, registry, observer)?;
        if matches!(options.place, Place::Host { refresh: true, .. }) {
            check_refresh(&subjects)?;
        }
        let executables = subjects::executables(&subjects, observer)?;
        if options.request.measures_code && executables.is_empty() {
            let title = "--coverage expected a scenario that runs an executable, found none";
            let help = "remove the flag: it measures unmodified programs, and not systems that are compiled into `dst`";
            return Err(BadInput::error(title, help));
        }
        let mut definition = Definition { executables, ..Definition::new(options.request.clone(), &subjects) };
        definition.end_suites_after_first_tier(&subjects, batch)?;
        if matches!(options.place, Place::Cluster(_)) {
            job::check_size(&definition)?;
        }
        Ok(Sweep { options, registry, definition, subjects })
    }

    /// Makes the runs that the results directory does not have yet, and returns the summary of all.
    ///
    /// # Errors
    ///
    /// If the results cannot be written, or the runs cannot begin.
    pub(crate) fn run(&self, batch: &Batch, listener: &dyn Listener) -> Result<Summary> {
        let Sweep { options, registry, definition, subjects } = self;
        let minimums = options.minimums;
        match &options.place {
            Place::Host { shard, results, refresh } => {
                let directory = results.as_ref().map(|results| self.directory_in(results)).transpose()?;
                let directory = directory.as_ref();
                let shard = *shard;
                let local = Local { definition, subjects, registry, directory, shard, minimums, batch, listener };
                let mut summary = local.run()?;
                if *refresh {
                    summary.refresh_digests();
                }
                Ok(summary)
            }
            Place::Cluster(job) => {
                let directory = self.directory_in(&job.results)?;
                let mut summary = job.run(&Programs { directory: &directory, subjects, batch }, listener)?;
                symbols::add_code_coverage(&mut summary, definition, Store::Merged(&directory));
                summary.judge(minimums);
                listener.write_bundles(&mut summary, subjects, &batch.renewed());
                directory.add_to_trends(&mut summary);
                Ok(summary)
            }
        }
    }

    /// Prepares the results directory, and returns the job for the user to submit.
    ///
    /// # Errors
    ///
    /// If the sweep is not for a cluster, the directory cannot be prepared, or no shard is left.
    pub(crate) fn job_file(&self, batch: &Batch) -> Result<JobFile> {
        let Place::Cluster(job) = &self.options.place else {
            return Err(BadInput::error("a sweep on this host has no job file", "add --on"));
        };
        job.prepare_file(&Programs { directory: &self.directory_in(&job.results)?, subjects: &self.subjects, batch })
    }

    fn directory_in(&self, results: &Path) -> Result<SweepDirectory> {
        SweepDirectory::create(results, self.definition.clone())
    }
}

/// Checks that there are corpus entries, and that their new digests can be recorded.
fn check_refresh(subjects: &[RunSubject<'_>]) -> Result<()> {
    let mut entries = subjects.iter().filter(|subject| subject.loaded.saved_run().is_some()).peekable();
    if entries.peek().is_none() {
        let help = format!("specify files that `{DST} replay --keep` wrote, or their directory");
        return Err(BadInput::error("--refresh expected a corpus entry among the scenarios, found none", help));
    }
    for entry in entries {
        saved::file::destination(Path::new(entry.loaded.scenario.path()))?;
    }
    Ok(())
}

/// Runs the rest of one shard of a sweep that another process has defined.
///
/// # Errors
///
/// If the sweep has no such shard, or belongs to another build or to other scenarios.
pub(crate) fn resume(
    directory: &SweepDirectory,
    index: u64,
    registry: &Registry<'_>,
    batch: Batch,
    listener: &dyn Listener,
) -> Result<Summary> {
    let request = &directory.definition.request;
    if !(1..=request.shards).contains(&index) {
        let title = format!("expected a shard from 1 to {}, found {index}", request.shards);
        return Err(BadInput::error(title, format!("`{DST} merge` lists the unfinished shards")));
    }
    let files = if ShardInputs::exists(&directory.path) { Files::Copies } else { Files::Host };
    let subjects = subjects::of(directory, files, registry, &*batch.observer)?;
    let local = Local {
        definition: &directory.definition,
        subjects: &subjects,
        registry,
        directory: Some(directory),
        shard: Some(Shard { index, of: request.shards }),
        minimums: Minimums::WithEnoughRuns,
        batch: &Batch { limits: batch.limits.or(request.limits), ..batch },
        listener,
    };
    local.run()
}

/// Adds up and evaluates the shards of a sweep, writes its bundles, and keeps its record.
///
/// # Errors
///
/// If a shard is of another sweep, or bundles are wanted and the build or the scenarios are not those of the sweep.
pub(crate) fn merge(
    directory: &SweepDirectory,
    minimums: Minimums,
    registry: &Registry<'_>,
    batch: &Batch,
    listener: &dyn Listener,
) -> Result<Summary> {
    // Only bundles repeat runs. Without them, a merge needs neither the scenarios nor the build of the sweep.
    let subjects = if listener.wants_bundles() {
        subjects::of(directory, Files::Host, registry, &*batch.observer)?
    } else {
        Vec::new()
    };
    batch.observer.say(&format!("merging {}\n", directory.quoted()));
    let mut summary = directory.merge()?;
    symbols::add_code_coverage(&mut summary, &directory.definition, Store::Merged(directory));
    summary.judge(minimums);
    listener.write_bundles(&mut summary, &subjects, batch);
    directory.add_to_trends(&mut summary);
    Ok(summary)
}
