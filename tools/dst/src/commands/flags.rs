//! The flags that several commands have.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use seedbed::{Size, Stream, Time};

use crate::base::exit::BadInput;
use crate::base::seeds::SeedSet;
use crate::catalog::saved::name::RunName;
use crate::commands::console::Console;
use crate::exec::batch::Batch;
use crate::exec::worker::Workers;
use crate::exec::worker::limits::{Limits, Memory};
use crate::sweep::definition::{SEEDS_PER_LABEL, first_seed_of};
use crate::sweep::summary::Minimums;

/// The run that a command is about.
#[derive(Clone, Debug, Args)]
pub(crate) struct RunArgs {
    /// A scenario file, a saved run, or a bundle directory from `dst sweep --bundles`
    #[arg(value_name = "SCENARIO")]
    pub scenario: PathBuf,
    /// A seed to run on the current files, or a run name from a sweep; not needed for a saved run
    #[arg(value_name = "SEED[@DIGEST]")]
    pub seed: Option<RunName>,
    #[command(flatten)]
    pub planted: Planted,
    #[command(flatten)]
    pub build: CurrentBuild,
}

/// `--current-build`
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct CurrentBuild {
    /// Use the current scenario, programs and files instead of the run's saved inputs
    #[arg(id = "current_build", long = "current-build")]
    pub is_current: bool,
}

/// `--planted`
#[derive(Clone, Debug, Args)]
pub struct Planted {
    /// Enable a planted bug (listed by `cargo dst list SYSTEM`) or a mutation (listed by `cargo dst list`)
    #[arg(id = "planted", long = "planted", value_name = "NAME")]
    pub names: Vec<String>,
}

/// `--no-planted`
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct NoPlanted {
    /// Disable the planted bugs that a saved run lists, as if they were fixed
    #[arg(id = "no_planted", long = "no-planted", conflicts_with = "planted")]
    pub is_given: bool,
}

/// The flags of a command that makes many runs.
#[derive(Debug, Args)]
pub struct Parallel {
    /// How many runs to execute in parallel; results are not affected [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    #[command(flatten)]
    pub limits: LimitFlags,
}

impl Parallel {
    /// The batch that these flags ask for.
    pub fn batch(&self, workers: Workers, console: &Console) -> Batch {
        let batch = Batch::new(workers, self.limits.get(), Arc::new(console.clone()));
        Batch { jobs: self.jobs.map_or(batch.jobs, usize::from), ..batch }
    }
}

/// The limits of a run.
#[derive(Clone, Copy, Debug, Args)]
pub struct LimitFlags {
    /// Stop a run after this much CPU time. The run counts as `unknown` if it was still making progress, and otherwise
    /// as a hang [default: 60s]
    #[arg(long, value_name = "DURATION", value_parser = timeout)]
    timeout: Option<Duration>,
    /// Stop a run that uses more memory than this, and count it as `unknown`; an explanation keeps only the events that
    /// fit. `none` disables the limit [default: 4GiB on Linux]
    #[arg(long, value_name = "SIZE", value_parser = memory)]
    memory: Option<Memory>,
}

impl LimitFlags {
    /// The limits that these flags ask for.
    pub fn get(self) -> Limits {
        Limits { timeout: self.timeout, memory: self.memory }
    }
}

/// A worker cannot start with less memory.
const LEAST_MEMORY: u64 = 256 << 20;

fn memory(text: &str) -> Result<Memory, String> {
    let expected = "expected a size such as 512MiB or 16GiB, or `none`";
    match text.trim() {
        "none" | "0" => Ok(Memory(0)),
        text => match text.parse::<Size>().map_err(|_| expected)?.bytes() {
            bytes if bytes < LEAST_MEMORY => {
                Err("must be at least 256MiB, which a worker process needs to start".to_owned())
            }
            bytes => Ok(Memory(bytes)),
        },
    }
}

/// Parses a duration that is above zero.
pub(crate) fn timeout(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err("must be greater than zero".to_owned()),
        timeout => Ok(timeout),
    }
}

/// Parses a duration, such as `2s`.
pub fn duration(text: &str) -> Result<Duration, String> {
    text.parse::<Time>().map(Time::duration)
}

/// The minimums that a sweep enforces, with or without `--strict`.
pub fn minimums(strict: bool) -> Minimums {
    if strict { Minimums::All } else { Minimums::WithEnoughRuns }
}

/// Parses the name of a random stream.
pub(crate) fn stream() -> impl TypedValueParser<Value = Stream> {
    named(&Stream::ALL, Stream::name)
}

/// A parser that accepts the name of any value in `all`.
pub(crate) fn named<T: Copy + Send + Sync>(
    all: &'static [T],
    name: fn(T) -> &'static str,
) -> impl TypedValueParser<Value = T> {
    let names = PossibleValuesParser::new(all.iter().copied().map(name));
    names.map(move |given| *all.iter().find(|value| name(**value) == given).expect("one of the possible values"))
}

/// The seeds that `--seeds` names. With `--label`, it counts from the first seed of the label.
///
/// # Errors
///
/// If the label does not have that many seeds.
pub fn seeds_of_label(seeds: Option<SeedSet>, label: Option<&str>) -> anyhow::Result<Option<SeedSet>> {
    let (Some(relative), Some(label)) = (&seeds, label) else { return Ok(seeds) };
    if relative.bounds().end > SEEDS_PER_LABEL {
        let title = format!("expected at most {SEEDS_PER_LABEL} seeds with --label, found {relative}");
        return Err(BadInput::error(title, "with --label, --seeds counts from the first seed of the label"));
    }
    let first = first_seed_of(label);
    Ok(Some(SeedSet::of(relative.ranges().map(|range| first + range.start..first + range.end))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_a_size_or_none() {
        assert_eq!(memory("1GiB"), Ok(Memory(1 << 30)));
        assert_eq!(memory("2 GB"), Ok(Memory(2_000_000_000)));
        assert_eq!((memory("none"), memory("0")), (Ok(Memory(0)), Ok(Memory(0))));
        assert!(memory("64KiB").unwrap_err().contains("at least"));
        assert!(memory("much").unwrap_err().contains("expected a size"));
    }
}
