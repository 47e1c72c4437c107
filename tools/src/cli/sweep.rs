//! `dst sweep`

use std::num::NonZeroU64;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::{Limits, duration};
use crate::sweep::shard::Shard;

/// `dst sweep`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct SweepArgs {
    /// Scenario files, or folders to look for them in; folders named `large` below these are left out [default:
    /// scenarios]
    #[arg(value_name = "SCENARIO|FOLDER")]
    pub scenarios: Vec<PathBuf>,
    /// The seeds of each scenario: A to B-1, or 0 to N-1
    #[arg(long, value_name = "A..B|N", value_parser = seeds)]
    pub seeds: Option<Range<u64>>,
    /// Start no run after this time; scenarios share the time equally, and each runs at least once [default: 60s,
    /// unless --seeds is given]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub lasts: Option<Duration>,
    /// The number of parallel runs, which does not affect the results [default: one per core]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Make only the I-th of every N runs; `cargo dst merge` merges the shards
    #[arg(long, value_name = "slice:I/N", requires = "seeds", conflicts_with = "lasts")]
    pub shard: Option<Shard>,
    /// Switch on a known bug, and report whether it is found; scenarios of systems without the bug are skipped
    #[arg(long, value_name = "NAME")]
    pub planted: Vec<String>,
    /// Count failures with this signature, and go on: as `known` in `[expect]`
    #[arg(long, value_name = "SIGNATURE")]
    pub known: Vec<String>,
    /// Stop as soon as every bug of --planted is found; the exit code is 0 if each is, 1 if one is not
    #[arg(long, requires = "planted", conflicts_with_all = ["fail_fast", "max_failures", "shard"])]
    pub expect_found: bool,
    /// Run every seed twice, the second time in another process that differs in all that must not matter, and compare
    #[arg(long)]
    pub verify: bool,
    /// The limits of a run.
    #[command(flatten)]
    pub limits: Limits,
    /// Stop at the first run that does not pass
    #[arg(long, conflicts_with = "max_failures")]
    pub fail_fast: bool,
    /// Stop after N runs that did not pass
    #[arg(long, value_name = "N")]
    pub max_failures: Option<NonZeroU64>,
    /// Print JSON, one object per line; the last is the summary
    #[arg(long)]
    pub json: bool,
    /// Report files.
    #[command(flatten)]
    pub pages: Pages,
    /// Write a folder in DIR for each distinct bug, with the scenario, trace and history of its shortest run
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Do not search for the smallest failing scenario of each folder of --out
    #[arg(long, requires = "out")]
    pub no_shrink: bool,
}

const EXAMPLES: &str = "\
Examples:
  # all scenarios, for a minute
  cargo dst sweep
  # each scenario of a folder, with seeds 0 to 999
  cargo dst sweep scenarios/kv --seeds 1000
  # one scenario, with as many seeds as ten minutes allow
  cargo dst sweep scenarios/kv/crash.toml --for 10m
  # how many seeds does it take to find this known bug?
  cargo dst sweep scenarios/kv --planted rsm.executes-again --fail-fast
  # in CI: fail unless it is found within 200 seeds
  cargo dst sweep scenarios/kv --planted rsm.executes-again --seeds 200 --expect-found
  # look behind a failure that ends most runs
  cargo dst sweep scenarios/kv/crash.toml --seeds 100 --known liveness:final
  # a system with long runs that need much memory
  cargo dst sweep scenarios/kv --timeout 10m --memory 16GiB
  # for CI: each seed twice, with output for machines
  cargo dst sweep --seeds 200 --verify --json
  # for CI: a page, a test report, and a folder with trace and history for each distinct bug
  cargo dst sweep --seeds 200 --markdown summary.md --junit report.xml --out bugs
  # half of the runs; see `cargo dst merge --help`
  cargo dst sweep --seeds 1000 --shard slice:1/2 --json > 1.json

A sweep runs seed 0 of every scenario, then seed 1, and so on. With --for, the scenario with the \
least time so far is next. With --for and without --seeds, unmet `[expect.sweep]` expectations do \
not fail the sweep, because the number of runs depends on the machine.

Worker processes make the runs. A run that hangs, aborts, overflows its stack, exhausts its memory or \
exits costs one seed: the run fails, for example with `process:hang`, which names the place, and has a replay line. \
After three hangs the sweep abandons the scenario.
If another program killed a run, or memory ran out in a process that had made other runs, the run is repeated in a fresh process, \
and only that result counts. A process that has grown to half of --memory is replaced.

The shortest run of each bug is repeated in a fresh process. If the run differs there, it depends on more than its \
seed: it has no replay line, the first event that differs is shown, and the exit code is 3. With --verify the second \
process makes the runs in another order, and has another environment, locale, time zone, folder, number of threads \
and addresses. So --verify also finds state that a run leaves behind for the next one, such as a `static` counter.

Ctrl-C, SIGTERM or SIGHUP stops a sweep and prints a summary; the exit code is 3 unless a bug was found. A second Ctrl-C \
stops at once.";

/// Files with the summary of a sweep, for other programs.
#[derive(Debug, Args)]
pub struct Pages {
    /// Write a JUnit report, with a test suite per system and a test case per scenario
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Write the summary as Markdown
    #[arg(long, value_name = "FILE")]
    pub markdown: Option<PathBuf>,
}

/// Parses a non-empty range of seeds: `A..B` or `N`.
fn seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |part: &str| {
        let part = part.trim();
        part.parse().map_err(|_| format!("expected A..B or N, such as 100..200 or 1000; `{part}` is not a seed"))
    };
    let range = match text.split_once("..") {
        Some((from, to)) => number(from)?..number(to)?,
        None => 0..number(text)?,
    };
    if range.is_empty() { Err("this range has no seed".to_owned()) } else { Ok(range) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_a_range_or_a_number() {
        assert_eq!(seeds("100"), Ok(0..100));
        assert_eq!(seeds("5..7"), Ok(5..7));
        assert_eq!(seeds("0"), Err("this range has no seed".to_owned()));
        assert!(seeds("7..5").is_err());
        assert!(seeds("-1").is_err());
        assert!(seeds("5..").unwrap_err().contains("A..B or N"));
    }
}
