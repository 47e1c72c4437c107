//! `dst likelihood`: shows from which moment on a failure was inevitable.
//!
//! The run is reseeded at evenly spaced times up to the failure, and then at more times within the steepest rise of the
//! failure rate. `chart` draws the result for a terminal, and `svg` for the page of `explain`.

mod chart;
mod svg;

use std::ops::ControlFlow;

use anyhow::{Result, ensure};
use serde_json::json;
use sim::{Failure, Reseed, Stream};

use crate::batch::{Batch, jobs};
use crate::cli::LikelihoodArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::origin::{self, FailingRun};
use crate::progress::Progress;
use crate::recording::Recording;
use crate::registry::Registry;
use crate::stop::Stop;
use crate::sweep::Target;
use crate::worker::task::Task;
use crate::worker::{Run, Workers};

/// The default of `--moments`.
pub(crate) const MOMENTS: u16 = 12;
/// The default of `--tries`.
pub(crate) const TRIES: u16 = 8;

/// The results of reseeding at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Virtual nanoseconds since the run began.
    pub at_ns: u64,
    /// The number of runs that reproduced the failure.
    pub failed: u64,
    /// The first reseed number that avoided the failure.
    pub first_pass: Option<u64>,
}

/// Runs the command.
///
/// # Errors
///
/// If the input names no run that fails, or a run cannot be made.
pub fn run(args: &LikelihoodArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let (target, seed) = origin::of(&args.run, registry)?;
    let stop = if workers == Workers::Processes { Stop::on_signals()? } else { Stop::default() };
    let batch = Batch { workers, limits: &args.limits, jobs: jobs(args.jobs), stop: &stop, console };
    let failing = FailingRun::of(&target, seed, &batch)?;
    origin::check_bundle(&target, &args.run, &failing.report)?;
    let (failure, tries) = (&failing.failure, u64::from(args.tries));
    let samples =
        Search { target: &target, seed, failure, only: args.only, tries }.measure(&batch, args.moments.into())?;
    let replay = target.replay_line(seed);
    if args.json {
        let line =
            |sample: &Sample| json!({ "at_ns": sample.at_ns, "failed": sample.failed, "spared": sample.first_pass });
        console.json(&json!({
            "type": "likelihood",
            "signature": failing.failure.signature,
            "at_ns": failing.failure.at_ns,
            "only": args.only.map(Stream::name),
            "tries": tries,
            "moments": samples.iter().map(line).collect::<Vec<_>>(),
            "replay": replay,
        }))?;
    } else {
        let chart = chart::Chart {
            samples: &samples,
            tries,
            failure,
            faults: &failing.report.faults,
            only: args.only,
            replay: &replay,
        };
        console.print(&chart.text())?;
    }
    Ok(Exit::Passed)
}

/// Measures with the default settings, and draws the chart for the page of `explain`.
///
/// # Errors
///
/// If the run does not fail, or a run cannot be made.
pub(crate) fn html(target: &Target<'_>, run: &Recording, batch: &Batch<'_>) -> Result<String> {
    let (seed, tries) = (run.report.seed, u64::from(TRIES));
    let failure = &origin::failure(target, seed, &run.report)?;
    let samples = &Search { target, seed, failure, only: None, tries }.measure(batch, MOMENTS.into())?;
    let chart = chart::Chart {
        samples,
        tries,
        failure,
        faults: &run.report.faults,
        only: None,
        replay: &target.replay_line(seed),
    };
    Ok(svg::html(&chart))
}

struct Search<'a> {
    target: &'a Target<'a>,
    seed: u64,
    failure: &'a Failure,
    only: Option<Stream>,
    tries: u64,
}

impl Search<'_> {
    /// Samples `count` times before the failure, then half as many within the steepest rise.
    fn measure(&self, batch: &Batch<'_>, count: u64) -> Result<Vec<Sample>> {
        let mut progress = Progress::new(batch.console, (count + count / 2) * self.tries);
        progress.now(format!("reseeding at {count} times"));
        let end = self.failure.at_ns.max(1);
        let mut samples = self.rates(&mut progress, batch, spread(0, end, count))?;
        // The failure is certain at its own time, and the steepest rise may come just before.
        let certain = Sample { at_ns: end, failed: self.tries, first_pass: None };
        if let Some((from, to)) = steepest(&[&samples[..], &[certain]].concat()) {
            samples.extend(self.rates(&mut progress, batch, spread(from, to, count / 2 + 1).split_off(1))?);
            samples.sort_by_key(|sample| sample.at_ns);
        }
        Ok(samples)
    }

    /// Repeats the run with other draws from each of these times on.
    fn rates(&self, progress: &mut Progress<'_>, batch: &Batch<'_>, times: Vec<u64>) -> Result<Vec<Sample>> {
        let task = |at_ns: &u64| {
            let reseed = Reseed { at_ns: *at_ns, number: 0, only: self.only };
            Task { reseed: Some((self.seed, reseed)), ..self.target.task() }
        };
        let tasks: Vec<Task<'_>> = times.iter().map(task).collect();
        let runs: Vec<Run> =
            (0..times.len()).flat_map(|scenario| (1..=self.tries).map(move |seed| Run { scenario, seed })).collect();
        let mut samples: Vec<Sample> =
            times.into_iter().map(|at_ns| Sample { at_ns, failed: 0, first_pass: None }).collect();
        batch.run(&tasks, &runs, |nth, report| {
            progress.made(1);
            let Run { scenario, seed } = runs[nth];
            let fails = report.is_some_and(|report| {
                report.violations().next().is_some_and(|failure| failure.signature == self.failure.signature)
            });
            let sample = &mut samples[scenario];
            sample.failed += u64::from(fails);
            if !fails {
                sample.first_pass.get_or_insert(seed);
            }
            ControlFlow::Continue(())
        })?;
        ensure!(!batch.stop.is_interrupted(), "interrupted: the failure rates are incomplete");
        Ok(samples)
    }
}

/// Returns `count` evenly spaced times in `from..to`, rounded as far as their distance allows.
fn spread(from: u64, to: u64, count: u64) -> Vec<u64> {
    let step = (to - from) / count;
    let unit =
        std::iter::successors(Some(1), |unit: &u64| unit.checked_mul(10)).take_while(|unit| unit * 10 <= step).last();
    let rounded = |at: u64| at / unit.unwrap_or(1) * unit.unwrap_or(1);
    let mut all: Vec<u64> = (0..count)
        .map(|n| from + (u128::from(to - from) * u128::from(n) / u128::from(count)) as u64)
        .map(|at| if at == from { at } else { rounded(at) })
        .collect();
    all.dedup();
    all
}

/// The interval with the steepest rise of the failure rate. The last interval wins a tie.
fn steepest(samples: &[Sample]) -> Option<(u64, u64)> {
    let pairs = samples.iter().zip(samples.iter().skip(1));
    let rising = pairs.filter(|(before, after)| after.failed > before.failed);
    rising.max_by_key(|(before, after)| after.failed - before.failed).map(|(before, after)| (before.at_ns, after.at_ns))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_steepest_rise_is_looked_at_again() {
        let sample = |at_ns, failed| Sample { at_ns, failed, first_pass: None };
        assert_eq!(steepest(&[sample(0, 1), sample(10, 3), sample(20, 9), sample(30, 9)]), Some((10, 20)));
        assert_eq!(steepest(&[sample(0, 9), sample(10, 9)]), None);
        assert_eq!(spread(0, 10, 4), [0, 2, 5, 7]);
        assert_eq!(spread(5, 6, 3), [5]);
    }
}
