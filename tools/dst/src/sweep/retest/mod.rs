//! Searches for the bug of a saved run in code that has changed.
//!
//! That the run itself passes says little. Any edit shifts the schedule, and a shrunk or frozen run names its
//! preemptions and its faults by offsets and times that no longer fit. So the search is a sweep of the scenario in
//! which the bug was found, and has the verdict of that sweep. A pass must also have had the chance to show the bug.
//! A shrunk file is fitted to the old code, so it can show that the bug is still there, but never that it is gone.
//!
//! | module | contents |
//! |---|---|
//! | `scenario` | what is searched |
//! | `evidence` | whether the runs could have shown the bug |
//! | `changes` | whether the scenario has become milder |
//! | `forbidden` | whether the programs can still print the line that showed the bug |
//! | `budget` | how long a search must be, and may be |
//! | `sample` | the short searches of a shrunk file, and of other scenarios that had the bug |
//! | `answer` | whether all this shows that the bug is fixed |
//! | `functions` | the code that runs reach |
//! | `corpus` | the search for the bug of a corpus entry |

pub(crate) mod answer;
pub(crate) mod budget;
pub(crate) mod changes;
pub mod corpus;
pub(crate) mod evidence;
pub(crate) mod forbidden;
pub(crate) mod functions;
pub(crate) mod sample;
pub(crate) mod scenario;

use std::ops::ControlFlow;
use std::slice;

use anyhow::{Result, bail};
use seedbed::scenario::{DECLARED, Replay};
use seedbed::{Outcome, Report};

use super::confirm::confirm;
use super::definition::{Definition, Request};
use super::summary::{Minimums, Summary};
use super::tally::Tally;
use super::totals::Totals;
use super::verdict::findings::Topic;
use crate::analysis::rate::MIN_SEEDS;
use crate::exec::batch::Batch;
use crate::exec::pool::sample::Sample;
use crate::exec::subject::RunSubject;
use crate::exec::worker::{Run, RunResult, Side};
use crate::sweep::seeds::Seeds;
use evidence::{Evidence, Goal, RunClass};

/// The number of runs that are handed to the workers at once.
const RUNS_PER_BATCH: u64 = 1_000;

/// A search for a saved bug.
#[derive(Clone, Copy)]
pub(crate) struct Search<'s, 'a> {
    pub subject: &'s RunSubject<'a>,
    /// The table `[replay]` of the saved run, which describes the bug and the sweep that found it.
    pub bug: &'s Replay,
    pub goal: Goal,
    pub seeds: &'s dyn Seeds,
    pub first_seed: u64,
    pub batch: &'s Batch,
}

/// What a search has shown.
pub(crate) struct Searched<'s> {
    pub evidence: Evidence<'s>,
    /// The summary of its runs, without those that had a failure which the search disregards.
    pub summary: Summary,
}

impl<'s> Search<'s, '_> {
    /// Runs seeds until `wants_more` returns false, a signal arrives, or too many runs have hung.
    ///
    /// As in a sweep, native runs share their workers. If one differs from its isolated run, the search starts again
    /// with isolation, and `wants_more` gets fresh evidence.
    ///
    /// # Errors
    ///
    /// If a run cannot be made, or is not deterministic.
    pub(crate) fn run(&self, mut wants_more: impl FnMut(&Evidence<'_>, &Report) -> bool) -> Result<Searched<'s>> {
        if let Some(searched) = self.attempt(&self.batch.without_isolation(), &mut wants_more)? {
            return Ok(searched);
        }
        Ok(self.attempt(self.batch, &mut wants_more)?.expect("the batch of a search isolates its runs"))
    }

    /// Makes the runs with this batch. Returns `None` if they need an isolation that it lacks.
    fn attempt(
        &self,
        batch: &Batch,
        wants_more: &mut dyn FnMut(&Evidence<'_>, &Report) -> bool,
    ) -> Result<Option<Searched<'s>>> {
        let Search { bug, seeds, first_seed, .. } = *self;
        let subject = self.swept();
        let definition = Definition::new(Request::default(), slice::from_ref(&subject));
        let mut tally = Tally::new(&definition, slice::from_ref(&subject), Totals::new(&definition));
        let mut evidence = Evidence::new(bug, self.goal, seeds.points());

        let tasks = [subject.task()];
        // Even a short search repeats a run that follows others, which exposes state that they have left behind.
        let sample = Sample::with_seed(seeds.nth(first_seed, MIN_SEEDS - 1).unwrap_or(first_seed));
        let mut is_over = false;
        let mut needs_isolation = false;
        while !is_over && !batch.stop.is_interrupted() {
            let next = (evidence.runs..evidence.runs + RUNS_PER_BATCH).filter_map(|n| seeds.nth(first_seed, n));
            let runs = Vec::from_iter(next.map(|seed| Run { scenario: 0, seed }));
            if runs.is_empty() {
                break;
            }
            batch.sweep(&tasks, &runs, Side::First, &sample, |done| {
                if matches!(done.result, RunResult::NeedsIsolation { .. }) {
                    needs_isolation = true;
                    return Ok(ControlFlow::Break(()));
                }
                let Some(report) = tally.receive(done)? else {
                    is_over = true;
                    return Ok(ControlFlow::Break(()));
                };
                let class = evidence.add(&report);
                is_over = !wants_more(&evidence, &report) || evidence.has_too_many_hangs();

                // Only the first failure is reported, so the others need no confirmation.
                let is_first_failure = class == RunClass::Failing && tally.totals.counts.failed == 0;
                if report.outcome != Outcome::Fail || (is_first_failure && self.goal != Goal::Measurement) {
                    tally.count(report);
                }
                Ok(if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })?;
            if needs_isolation {
                return Ok(None);
            }
        }

        if tally.totals.counts.failed > 0 && tally.has_no_worker {
            // The failure answers the question, although it can no longer be repeated here.
            return Ok(Some(Searched { evidence, summary: tally.summary(Minimums::WithEnoughRuns, &batch.stop) }));
        }
        if tally.totals.counts.failed > 0 {
            confirm(&mut tally, &batch.runners(&tasks)?, &batch.stop.renewed(), &*batch.observer);
            // The confirmation withdraws a hang that was only a slow run.
            evidence.failing.take_if(|_| tally.totals.counts.failed == 0);
        }
        let summary = tally.summary(Minimums::WithEnoughRuns, &batch.stop);
        if let Some(harness) = summary.harness_examples.first() {
            bail!("seed {} of `{}`: {}", harness.error.seed, harness.error.scenario, harness.error.what);
        }
        Ok(Some(Searched { evidence, summary }))
    }

    /// The subject without the expectations that a search cannot meet.
    fn swept(&self) -> RunSubject<'s> {
        let mut subject = self.subject.clone();
        // A sweep would give a saved run only its own seed.
        subject.loaded.replay = None;
        let bounds = &mut subject.loaded.expectations.bounds;
        // A scenario may declare the very failure that is now fixed.
        bounds.remove(DECLARED);
        if self.bug.request.is_some() {
            bounds.values_mut().for_each(|bounds| bounds.min = 0);
        }
        subject
    }
}

impl Searched<'_> {
    /// Why the runs say nothing about the bug, or would not pass as a sweep, although none of them has failed.
    pub(crate) fn why_inconclusive(&self) -> Option<String> {
        if let Some(why) = self.evidence.why_inconclusive() {
            return Some(why);
        }
        if let Some(unknown) = self.summary.failures.first() {
            return Some(format!("with seed {}, {}", unknown.seed, unknown.explanation.lines().next()?));
        }
        // A frozen run also lists the faults that had no effect, of which a sweep would complain. Any one suffices.
        let is_frozen = self.evidence.bug.frozen.is_some() && self.summary.scenarios[0].faults() > 0;
        let mut findings = self.summary.findings().into_iter();
        findings.find(|it| !(is_frozen && it.topic == Topic::UnmetExpectation)).map(|finding| finding.explanation)
    }
}
