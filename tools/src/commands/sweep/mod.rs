//! `dst sweep`: runs many seeds of many scenarios, and reports the bugs found. Also `dst resume` and `dst merge`, which
//! continue a sweep from its folder of results.
//!
//! `subjects` loads the scenarios. `local` makes the runs of this machine, with `progress` and a `checkpoint` for each
//! new bug. `cluster` submits a job instead, and `follow` waits for it. `out` writes the bundles.

mod checkpoint;
mod cluster;
mod follow;
mod local;
pub(crate) mod merge;
mod out;
mod progress;
pub(crate) mod resume;
mod subjects;

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use crate::base::exit::{BadInput, Exit};
use crate::commands::console::Console;
use crate::commands::flags::{self, Parallel, Planted, duration};
use crate::commands::reports::Reports;
use crate::runner::pool::shard::Shard;
use crate::runner::registry::Registry;
use crate::runner::results::SweepFolder;
use crate::runner::subject::Subject;
use crate::runner::sweep::definition::{Definition, Request, SEEDS_OF_LABEL, StopAfter, first_seed_of};
use crate::runner::worker::Workers;
use cluster::ClusterFlags;
use local::Local;
pub(crate) use out::Bundles;

/// The time of a sweep that is given neither seeds nor a time.
const DEFAULT_TIME: Duration = Duration::from_secs(60);

/// `dst sweep`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct SweepArgs {
    /// Scenario files, or folders to look for them in; folders named `large` below these are left out [default:
    /// scenarios]
    #[arg(value_name = "SCENARIO|FOLDER")]
    pub scenarios: Vec<PathBuf>,
    /// The seeds of each scenario: A to B-1, or 0 to N-1
    #[arg(long, value_name = "A..B|N", value_parser = flags::seeds)]
    pub seeds: Option<Range<u64>>,
    /// Count the seeds from a number that is derived from LABEL, such as the date or the commit, and not from 0
    #[arg(long, value_name = "LABEL", value_parser = NonEmptyStringValueParser::new())]
    pub fresh: Option<String>,
    /// Start no run after this time; scenarios share the time equally, and each runs at least once [default: 60s,
    /// unless --seeds is given]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub lasts: Option<Duration>,
    #[command(flatten)]
    pub parallel: Parallel,
    /// Make only the I-th of every N runs; `cargo dst merge` adds up the --results of the shards
    #[arg(long, value_name = "slice:I/N")]
    pub shard: Option<Shard>,
    /// Keep the results in DIR while the sweep goes on; the same command resumes from there
    #[arg(long, value_name = "DIR")]
    pub results: Option<PathBuf>,
    #[command(flatten)]
    pub planted: Planted,
    /// Also search for this planted bug, in runs that are not counted, and fail unless it is found
    #[arg(long = "canary", value_name = "NAME", conflicts_with = "planted")]
    pub canaries: Vec<String>,
    /// Record the new digests of kept runs that have drifted
    #[arg(long, conflicts_with_all = ["results", "shard"])]
    pub refresh: bool,
    /// Judge every minimum of `[expect.sweep]`, however few runs there are
    #[arg(long, conflicts_with = "shard")]
    pub strict: bool,
    /// Run every seed twice, the second time in another process and environment, to detect nondeterminism
    #[arg(long)]
    pub verify: bool,
    /// Stop at the first run that does not pass
    #[arg(long, conflicts_with = "max_failures")]
    pub fail_fast: bool,
    /// Stop after N runs that did not pass
    #[arg(long, value_name = "N")]
    pub max_failures: Option<NonZeroU64>,
    #[command(flatten)]
    pub reports: Reports,
    #[command(flatten)]
    pub bundles: Bundles,
    #[command(flatten)]
    cluster: ClusterFlags,
}

const EXAMPLES: &str = "\
Examples:
  # all scenarios, for a minute
  cargo dst sweep
  # each scenario of a folder, with seeds 0 to 999
  cargo dst sweep scenarios/kv --seeds 1000
  # one scenario, with as many seeds as ten minutes allow
  cargo dst sweep scenarios/kv/crash.toml --for 10m
  # how many seeds does it take to find this planted bug?
  cargo dst sweep scenarios/kv --planted rsm.executes-again --fail-fast
  # the runs that are kept as regression tests
  cargo dst sweep seeds
  # with every scenario, counter, percentile and probe
  cargo dst sweep scenarios/kv --seeds 200 --verbose
  # a system with long runs that need much memory
  cargo dst sweep scenarios/kv --timeout 10m --memory 16GiB
  # for CI: each seed twice, with output for machines
  cargo dst sweep --seeds 200 --verify --json
  # for CI: a page, a test report, and a folder with trace and history for each distinct bug
  cargo dst sweep --seeds 200 --markdown summary.md --junit report.xml --out bugs
  # each night: new seeds, and the proof that the sweep can find a bug
  cargo dst sweep --fresh 2026-12-26 --for 1h --canary rsm.executes-again --results results
  # half of the runs; see `cargo dst merge --help`
  cargo dst sweep --seeds 1000 --shard slice:1/2 --results results
  # 200 shards of an hour each, on Slurm
  cargo dst sweep --for 1h --on slurm --shards 200 --results results -- --partition=batch
  # on Kubernetes, where the claim `dst` holds the folder of results
  cargo dst sweep --for 1h --on kubernetes --shards 200 --image dst:1 --volume dst --results results

With --planted, the sweep skips the systems without that bug, and reports whether it is found.

A sweep runs seed 0 of every scenario, then seed 1, and so on. With --for, the scenario with the \
least time so far is next. Each shard has every N-th seed of each scenario, and the whole time.

With --on, the nodes and this machine share --results, and the summary comes from there alone. The engine repeats \
a shard that was lost or cut, but not for a bug. Ctrl-C cancels the job. The same command submits only the shards \
that have not ended.

A canary is searched for first, in the scenarios of its system with the same seeds, for at most a tenth of the time.

A minimum of `[expect.sweep]` is judged once its scenario has had 200 runs, or its own `sweep_seeds`. A shorter sweep \
only lists the minimums that it has not reached. --strict judges them all, which suits fixed seeds that are known to \
reach them. An unmet expectation is no bug of the system, but the exit code is 1.

Worker processes make the runs. A run that hangs, aborts, overflows its stack or \
exits costs one seed: the run fails, for example with `process:hang`, which names the place, and has a replay line. \
A run that exceeds --memory, or is still making progress at the end of --timeout, is `unknown`. After three hangs or \
timeouts the sweep abandons the scenario.
If another program killed a run, or memory ran out in a process that had made other runs, the run is repeated in a fresh process, \
and only that result counts. A process that has grown to half of --memory is replaced.

The shortest run of each bug is repeated in a fresh process. If the run differs there, it depends on more than its \
seed: it has no replay line, the first event that differs is shown, and the exit code is 3. With --verify the second \
process makes the runs in another order, and has another environment, locale, time zone, folder, number of threads \
and addresses. So --verify also finds state that a run leaves behind for the next one, such as a `static` counter.

Ctrl-C, SIGTERM or SIGHUP stops a sweep and prints a summary; the exit code is 3 unless a bug was found. A second Ctrl-C \
stops at once. A sweep that is killed leaves its bugs in --out, --junit and --markdown, and the two reports say that \
it has not ended. --results is written for each new bug, and at least every 30 seconds.";

impl SweepArgs {
    /// The flags that choose the runs.
    fn request(&self) -> Result<Request> {
        let sorted = |names: &[String]| names.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect();
        let mut seeds = self.seeds.clone();
        if let (Some(seeds), Some(label)) = (&mut seeds, &self.fresh) {
            if seeds.end > SEEDS_OF_LABEL {
                let title = format!("expected at most {SEEDS_OF_LABEL} seeds with --fresh, found {seeds:?}");
                return Err(BadInput::error(title, "with --fresh, --seeds counts from the first seed of the label"));
            }
            *seeds = first_seed_of(label) + seeds.start..first_seed_of(label) + seeds.end;
        }
        let stop_after = match self.max_failures {
            _ if self.fail_fast => StopAfter::Failures(1),
            most => most.map_or(StopAfter::Never, |most| StopAfter::Failures(most.into())),
        };
        Ok(Request {
            budget: self.lasts.or(seeds.is_none().then_some(DEFAULT_TIME)),
            seeds,
            label: self.fresh.clone(),
            shards: self.shard.map(|shard| shard.of).or(self.cluster.shards).unwrap_or(1),
            planted: sorted(&self.planted.names),
            canaries: sorted(&self.canaries),
            verify: self.verify,
            stop_after,
            limits: self.parallel.limits.get(),
        })
    }

    /// Validates the flags and the scenarios, and prepares the executables.
    fn define<'a>(&self, registry: &'a Registry<'_>, console: &Console) -> Result<(Definition, Vec<Subject<'a>>)> {
        let request = self.request()?;
        let subjects = subjects::named(&self.scenarios, &request, registry, console)?;
        if self.refresh && subjects.iter().all(|subject| subject.loaded.kept_run().is_none()) {
            let help = "name files that `cargo dst replay --keep` wrote, or their directory";
            return Err(BadInput::error("--refresh expected a kept run among the scenarios, found none", help));
        }
        let executables = subjects::executables(&subjects, console)?;
        let definition = Definition { executables, ..Definition::new(request, &subjects) };
        self.cluster.check(&definition)?;
        Ok((definition, subjects))
    }
}

/// Sweeps.
///
/// # Errors
///
/// If there is nothing to run, a scenario is wrong, or the output cannot be written.
pub(crate) fn run(args: &SweepArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    if let Some(results) = args.results.as_ref().filter(|_| args.cluster.print) {
        let folder = SweepFolder::create(results, args.define(registry, console)?.0)?;
        return args.cluster.print(&folder, args.parallel.jobs, console);
    }
    args.reports.of(registry, console, |files| {
        let (definition, subjects) = args.define(registry, console)?;
        let minimums = flags::minimums(args.strict);
        let out = args.bundles.check()?;
        let create = |results: &PathBuf| SweepFolder::create(results, definition.clone());
        let folder = args.results.as_ref().map(create).transpose()?;
        let batch = args.parallel.batch(workers, console).interruptible()?;
        if let Some(folder) = folder.as_ref().filter(|_| args.cluster.on.is_some()) {
            let summary = args.cluster.run(folder, args.parallel.jobs, &batch.stop, console)?;
            return Ok(merge::conclude(folder, summary, minimums, out.zip(Some(subjects)), &batch.renewed()));
        }
        let local = Local {
            definition: &definition,
            subjects: &subjects,
            folder: folder.as_ref(),
            batch,
            minimums,
            registry,
            console,
            files,
            json: args.reports.json,
            out: out.as_ref(),
        };
        let mut summary = local.run(args.shard)?;
        if args.refresh {
            summary.refresh_digests();
        }
        Ok(summary)
    })
}
