//! Measures from which moment on a failure was inevitable.
//!
//! The run is reseeded at evenly spaced times up to the failure, and then at more times within the steepest rise of the
//! failure rate.

use std::ops::ControlFlow;

use anyhow::{Result, ensure};
use check::sort;
use seedbed::{Failure, Reseed, Stream};

use crate::base::exit::BadInput;
use crate::base::observer::Progress;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::Run;
use crate::exec::worker::task::Task;

/// The number of evenly spaced times at which a run is reseeded.
const MOMENTS: u64 = 12;
/// The default of `--tries`.
pub(crate) const TRIES: u16 = 8;

/// The results of reseeding at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sample {
    /// Virtual nanoseconds since the run began.
    pub at_ns: u64,
    /// The number of runs that reproduced the failure.
    pub failed: u64,
    /// The first reseed number that avoided the failure.
    pub first_pass: Option<u64>,
}

/// A failing run, and how to reseed it.
pub(crate) struct Search<'a> {
    /// The scenario.
    pub subject: &'a RunSubject<'a>,
    /// The seed of the run.
    pub seed: u64,
    /// The failure of the run.
    pub failure: &'a Failure,
    /// The reseeded stream, or `None` for all.
    pub only: Option<Stream>,
    /// The number of runs per sample.
    pub tries: u64,
}

impl Search<'_> {
    /// Samples [`MOMENTS`] times before the failure, then half as many within the steepest rise.
    pub(crate) fn measure(&self, batch: &Batch) -> Result<Vec<Sample>> {
        let mut progress = batch.observer.search((MOMENTS + MOMENTS / 2) * self.tries);
        progress.now(format!("reseeding at {MOMENTS} times"));
        let end = self.failure.at_ns.max(1);
        let mut samples = self.rates(&mut *progress, batch, spread(0, end, MOMENTS))?;
        // The failure is certain at its own time, and the steepest rise may come just before.
        let certain = Sample { at_ns: end, failed: self.tries, first_pass: None };
        if let Some((from, to)) = steepest(&[&samples[..], &[certain]].concat()) {
            let mut times = spread(from, to, MOMENTS / 2 + 1);
            // The first time is `from`, which has been sampled.
            times.remove(0);
            samples.extend(self.rates(&mut *progress, batch, times)?);
            sort::by_key(&mut samples, |sample| sample.at_ns);
        }
        Ok(samples)
    }

    /// Repeats the run with other draws from each of these times on.
    fn rates(&self, progress: &mut dyn Progress, batch: &Batch, times: Vec<u64>) -> Result<Vec<Sample>> {
        let task = |at_ns: &u64| {
            let reseed = Reseed { at_ns: *at_ns, number: 0, only: self.only };
            Task { reseed: Some((self.seed, reseed)), ..self.subject.task() }
        };
        let tasks: Vec<Task<'_>> = times.iter().map(task).collect();
        let runs: Vec<Run> =
            (0..times.len()).flat_map(|scenario| (1..=self.tries).map(move |seed| Run { scenario, seed })).collect();
        let mut samples: Vec<Sample> =
            times.into_iter().map(|at_ns| Sample { at_ns, failed: 0, first_pass: None }).collect();

        let mut limit = None;
        batch.run(&tasks, &runs, |nth, report| {
            progress.made(1);
            limit = report.as_ref().and_then(|it| it.failure.clone()).filter(|it| it.kind.is_limit());
            if limit.is_some() {
                return ControlFlow::Break(());
            }
            let Run { scenario, seed } = runs[nth];
            let fails = report.is_some_and(|report| {
                report.violations().next().is_some_and(|failure| failure.identity == self.failure.identity)
            });
            let sample = &mut samples[scenario];
            if fails {
                sample.failed += 1;
            } else {
                sample.first_pass.get_or_insert(seed);
            }
            ControlFlow::Continue(())
        })?;
        if let Some(limit) = limit {
            return Err(BadInput::error(
                "a run has exceeded a limit, so the failure rates are unknown",
                limit.explanation,
            ));
        }
        ensure!(!batch.stop.is_interrupted(), "interrupted: the failure rates are incomplete");
        Ok(samples)
    }
}

/// Returns `count` evenly spaced times in `from..to`, rounded as far as their distance allows.
fn spread(from: u64, to: u64, count: u64) -> Vec<u64> {
    let step = (to - from) / count;
    // The unit of rounding is the greatest power of ten that is at most a tenth of the step, or else 1.
    let unit = 10_u64.pow((step / 10).max(1).ilog10());
    let mut all = Vec::new();
    for n in 0..count {
        let at = from + (u128::from(to - from) * u128::from(n) / u128::from(count)) as u64;
        // Rounding `from` down would leave the range.
        all.push(if at == from { at } else { at / unit * unit });
    }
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
