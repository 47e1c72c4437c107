//! The [samples](sample) that `dst retest` takes first. They are cheap, so it says at once how each has fared.

use std::path::Path;

use anyhow::Result;
use seedbed::scenario::{Replay, Sighting};

use super::{EarlyFailure, Retest};
use crate::analysis::rate::Rate;
use crate::base::exit::BadScenarios;
use crate::base::text::count;
use crate::catalog::saved::file::in_project;
use crate::catalog::scenarios;
use crate::commands::kind;
use crate::exec::subject::RunSubject;
use crate::sweep::retest::answer::Failed;
use crate::sweep::retest::evidence::Goal;
use crate::sweep::retest::sample::{self, OtherScenario, Sampled};
use crate::sweep::retest::scenario;
use crate::sweep::seeds;

/// What the saved seed and the samples have shown.
#[derive(Default)]
pub(super) struct Samples<'a> {
    pub failure: Option<EarlyFailure<'a>>,
    /// A run of another scenario with a failure that the old code is not known to have had.
    pub new_failure: Option<Failed>,
    /// The number of seeds with which a shrunk file has passed, if none has failed.
    pub passed_in_shrunk: Option<u64>,
    pub others: Vec<OtherScenario>,
}

impl<'a> Retest<'a> {
    /// Takes the samples, up to the first that has the bug. `of_saved_seed` is the failure of the saved seed.
    pub(super) fn samples(
        &self,
        named: &RunSubject<'a>,
        original: &RunSubject<'a>,
        bug: &Replay,
        of_saved_seed: Option<EarlyFailure<'a>>,
    ) -> Result<Samples<'a>> {
        let mut samples = Samples { failure: of_saved_seed, ..Samples::default() };
        match &samples.failure {
            Some(_) => self.console.say("the saved seed still fails\n"),
            None => {
                self.sample_regressions(named, original, bug, &mut samples)?;
                if samples.failure.is_none() {
                    self.sample_shrunk_file(named, bug, &mut samples)?;
                }
            }
        }
        for other in &bug.also_in {
            if samples.failure.is_some() || self.batch.stop.is_interrupted() {
                break;
            }
            let bug = &sample::bug_in(other, bug, &in_project(original.loaded.scenario.path()));
            self.sample_other_scenario(other, bug, &original.planted, &mut samples)?;
        }
        Ok(samples)
    }

    /// Takes a sample of each other regression scenario that the project keeps for this failure of the original.
    fn sample_regressions(
        &self,
        named: &RunSubject<'a>,
        original: &RunSubject<'a>,
        bug: &Replay,
        samples: &mut Samples<'a>,
    ) -> Result<()> {
        let from = in_project(original.loaded.scenario.path());
        let named_file = Path::new(named.loaded.scenario.path()).canonicalize().ok();
        for (file, _) in scenarios::regressions()? {
            // A scenario that is invalid by now is for a sweep of the corpus to report.
            let replay = scenarios::read(&file).and_then(|scenario| scenario.plan(0)).ok().and_then(|plan| plan.replay);
            let Some(kept) = replay.filter(|kept| kept.from.as_ref() == Some(&from) && kept.failure == bug.failure)
            else {
                continue;
            };
            if samples.failure.is_none()
                && file.canonicalize().ok() != named_file
                && let Ok(loaded) = scenarios::load_one(&file, self.registry)
            {
                self.sample_shrunk_file(&RunSubject { loaded, planted: original.planted.clone() }, &kept, samples)?;
            }
        }
        Ok(())
    }

    /// Takes a sample of a shrunk file or a regression scenario, if it has failed with other seeds too.
    fn sample_shrunk_file(&self, file: &RunSubject<'a>, bug: &Replay, samples: &mut Samples<'a>) -> Result<()> {
        // The copy in a bundle lacks any fix of the settings, and the rate of a pinned file is that of one schedule.
        let is_bundle = self.args.scenario.is_dir() && !bug.is_regression();
        if bug.shrunk_rate.is_none() || is_bundle || scenario::is_pinned(&file.loaded) {
            self.console.say("the saved seed does not show the bug, which may be luck\n");
            return Ok(());
        }

        // The faults of the record are those of the original scenario.
        let bug = &Replay { faults: Vec::new(), ..bug.clone() };
        let seeds = &*seeds::for_bug(file, bug, self.batch)?;
        // Shrinking has removed settings that other seeds may need to pass, so other failures are ignored.
        let search = self.search_of(file, bug, Goal::OnlyBug, seeds);
        let evidence = sample::search(search, sample::size(bug.shrunk_rate), &self.budget)?;
        let name = if bug.is_regression() { file.loaded.scenario.path() } else { "the shrunk file" };
        if let Some(failing) = evidence.failing {
            self.console.say(format!("{name} still fails, with seed {}\n", failing.report.seed));
            samples.failure = Some(EarlyFailure::Derived(Box::new(file.clone()), failing));
        } else {
            let passed = count(evidence.passed, "seed");
            self.console.say(format!("{name} passes {passed}, but only the original can show a fix\n"));
            samples.passed_in_shrunk = Some(evidence.passed);
        }
        Ok(())
    }

    /// Takes a sample of another scenario. `bug` is the record for that scenario.
    fn sample_other_scenario(
        &self,
        other: &Sighting,
        bug: &Replay,
        planted: &[String],
        samples: &mut Samples<'a>,
    ) -> Result<()> {
        let path = &other.scenario;
        let mut result = OtherScenario {
            scenario: path.clone(),
            before: Rate::of_bug(bug),
            needed: sample::size(other.rate),
            passed: 0,
            outcome: Sampled::Missing,
        };
        if !Path::new(path).is_file() {
            samples.others.push(result);
            return Ok(());
        }

        let loaded = scenarios::load_one(path.as_ref(), self.registry).map_err(BadScenarios::from)?;
        let loaded = kind::current_scenario(scenario::unpinned(loaded)?)?;
        let subject = &RunSubject { loaded, planted: planted.to_vec() };
        let seeds = &*seeds::for_bug(subject, bug, self.batch)?;
        result.needed = result.needed.max(seeds.points());
        let evidence = sample::search(self.search_of(subject, bug, Goal::Fix, seeds), result.needed, &self.budget)?;
        result.passed = evidence.passed;
        result.outcome = Sampled::of(&evidence, result.needed);
        samples.others.push(result);

        let rate = evidence.rate();
        if let Some(failing) = evidence.failing {
            self.console.say(format!("{path} had the bug too, and still fails, with seed {}\n", failing.report.seed));
            samples.failure = Some(EarlyFailure::Elsewhere(self.save(failing, subject, bug, Some(rate))));
        } else {
            self.console.say(format!("{path} had the bug too, and passes {}\n", count(evidence.passed, "seed")));
        }
        if let Some(failing) = evidence.new_failure.filter(|_| samples.new_failure.is_none()) {
            let rate = Rate { failed: failing.count, runs: evidence.runs };
            samples.new_failure = Some(self.save(failing, subject, bug, Some(rate)));
        }
        Ok(())
    }
}
