//! Searches the seeds of a test for a failure that repeats.
//!
//! Runs are made in the test's own process, which is fastest. The last run, and each that does not pass, is then
//! compared with an isolated run of its seed, which is what the printed command will make. If the two differ, the
//! search starts again, and all runs are isolated.

use std::io;
use std::ops::RangeInclusive;

use seedbed_core::boundary::isolation::Diagnosis;

use super::settings::Settings;
use super::template::{Addresses, Reply, Subject, Template};
use super::{RunResult, Test};
use crate::run::vacuous::is_mostly_vacuous;

/// The number of further processes that must repeat a failure. Two processes may agree by chance, for example on the
/// order of two keys, or on the calibration of a clock.
const CONFIRMATIONS: usize = 3;

/// The first seed that did not pass.
pub(super) struct FailedSeed {
    pub seed: u64,
    pub why: String,
    pub cause: Cause,
}

/// Why a seed did not pass.
#[derive(PartialEq)]
pub(super) enum Cause {
    Failure,
    /// A failure that depends on the addresses in this executable, so that another build would not repeat it.
    FailureOfThisExecutable,
    /// Its run tested nothing, like most others.
    Vacuous,
    /// Two isolated runs of the seed differed, or could not be made.
    Nondeterminism,
}

/// The result of searching some seeds.
pub(super) struct Searched<T> {
    pub failed: Option<FailedSeed>,
    /// The sum over the runs that count.
    pub sum: T,
}

/// Why a pass over the seeds ends early.
enum Stop {
    /// The runs need isolation from now on.
    Restart,
    Failed(FailedSeed),
}

/// The runs of one subject of a test.
pub(super) struct Search<'a> {
    test: &'a Test,
    subject: &'a Subject,
    run: &'a dyn Fn(u64) -> RunResult,
    /// The digest of a saved run. A run with another digest is compared, although it passes.
    recorded_digest: Option<&'a str>,
    is_isolated: bool,
    /// Forks of one template share its heap addresses, so only a second template shows a dependence on those.
    templates: [Option<Template>; 2],
}

impl<'a> Search<'a> {
    pub(super) fn new(test: &'a Test, subject: &'a Subject, run: &'a dyn Fn(u64) -> RunResult) -> Search<'a> {
        Search { test, subject, run, recorded_digest: None, is_isolated: false, templates: [None, None] }
    }

    /// Makes the run of each seed, until one fails. Vacuous runs are a failure only if most runs are. `add` sums up the
    /// runs, beginning with `initial`.
    pub(super) fn first_failure<T: Clone>(
        &mut self,
        seeds: RangeInclusive<u64>,
        initial: T,
        add: &dyn Fn(&mut T, &RunResult),
    ) -> Searched<T> {
        loop {
            let mut sum = initial.clone();
            match self.pass(seeds.clone(), &mut |result| add(&mut sum, result)) {
                Ok(()) => return Searched { failed: None, sum },
                Err(Stop::Failed(failed)) => return Searched { failed: Some(failed), sum },
                Err(Stop::Restart) => self.is_isolated = true,
            }
        }
    }

    /// Says which digest the next runs are known to have when they are isolated.
    pub(super) fn expect_digest(&mut self, digest: Option<&'a str>) {
        self.recorded_digest = digest;
    }

    fn pass(&mut self, seeds: RangeInclusive<u64>, add: &mut dyn FnMut(&RunResult)) -> Result<(), Stop> {
        let mut runs = 0;
        let mut vacuous = 0;
        let mut first_vacuous = None;
        for seed in seeds.clone() {
            // A test with a single seed would take twice as long.
            let is_sampled = seed == *seeds.end() && runs > 0;
            let result = if self.is_isolated { self.run_isolated(seed)? } else { self.run_here(seed, is_sampled)? };
            add(&result);
            runs += 1;
            let Some(why) = result.failure.clone() else { continue };
            if !result.is_vacuous {
                let cause = self.confirm_in_new_processes(seed, &result)?;
                return Err(Stop::Failed(FailedSeed { seed, why, cause }));
            }
            vacuous += 1;
            first_vacuous.get_or_insert((seed, why));
        }

        let Some((seed, why)) = first_vacuous else { return Ok(()) };
        let why = format!("{why}\n{vacuous} of {runs} runs tested nothing");
        if !is_mostly_vacuous(vacuous, runs) {
            eprintln!("note: seed {seed} does not count: {why}");
            return Ok(());
        }
        Err(Stop::Failed(FailedSeed { seed, why, cause: Cause::Vacuous }))
    }

    /// Makes a run in this process, and compares it with an isolated run if that matters.
    fn run_here(&mut self, seed: u64, is_sampled: bool) -> Result<RunResult, Stop> {
        let settings = Settings::of_process();
        let mut own = (self.run)(seed);
        // A printed command names one seed, and expects the isolated run even if this one passes.
        let is_named = settings.names_one_seed() || self.recorded_digest.is_some_and(|digest| digest != own.digest);
        if own.failure.is_none() && !is_sampled && !is_named && !settings.verify {
            return Ok(own);
        }

        let isolated = match self.isolated(0, seed, false) {
            Ok(reply) => reply.result,
            Err(error) if settings.verify => return Err(cannot_isolate(seed, &error)),
            Err(error) => {
                if let Some(why) = &mut own.failure {
                    *why += &format!("\nwarning: this seed may not repeat, since no new process has tried it: {error}");
                }
                return Ok(own);
            }
        };
        if own.is_same(&isolated) {
            return Ok(own);
        }

        let diagnosis = self.confirm(seed, &isolated, true)?;
        let cause = diagnosis.map(|diagnosis| format!("\n{}", diagnosis.why_isolation_is_needed())).unwrap_or_default();
        eprintln!(
            "note: two runs of seed {seed} differ, so the test starts again, with each run isolated in a new process{}",
            cause.replace('\n', "\n  ")
        );
        Err(Stop::Restart)
    }

    /// Makes an isolated run.
    fn run_isolated(&mut self, seed: u64) -> Result<RunResult, Stop> {
        let Reply { result, output, .. } =
            self.isolated(0, seed, false).map_err(|error| cannot_isolate(seed, &error))?;
        // Unlike the output of another process, this is captured by the test harness.
        print!("{output}");
        if Settings::of_process().verify {
            self.confirm(seed, &result, false)?;
        }
        Ok(result)
    }

    /// Repeats a failing run in further templates: first with random addresses, and if that changes it, with fixed
    /// ones.
    fn confirm_in_new_processes(&mut self, seed: u64, failed: &RunResult) -> Result<Cause, Stop> {
        // Without the first template, the failure already has a warning.
        if self.templates[0].is_none() {
            return Ok(Cause::Failure);
        }
        let repeats_elsewhere = |_| {
            let moved =
                Template::start(self.test, self.subject, Addresses::Random).and_then(|mut it| it.run(seed, false));
            moved.is_ok_and(|moved| moved.result.is_same(failed))
        };
        if (0..CONFIRMATIONS).all(repeats_elsewhere) {
            return Ok(Cause::Failure);
        }
        for _ in 0..CONFIRMATIONS {
            self.templates[1] = None;
            self.confirm(seed, failed, false)?;
        }
        Ok(Cause::FailureOfThisExecutable)
    }

    /// Checks that the second template makes the same run as the first one has.
    fn confirm(&mut self, seed: u64, first: &RunResult, wants_diagnosis: bool) -> Result<Option<Diagnosis>, Stop> {
        let mut repeat =
            |wants_diagnosis| self.isolated(1, seed, wants_diagnosis).map_err(|error| cannot_isolate(seed, &error));
        let Reply { result: second, diagnosis, .. } = repeat(wants_diagnosis)?;
        if first.is_same(&second) {
            return Ok(diagnosis);
        }

        let diagnosis = if wants_diagnosis { diagnosis } else { repeat(true)?.diagnosis };
        let help = diagnosis.map(|diagnosis| format!("\nhelp: {}", diagnosis.help_if_isolation_fails()));
        let line =
            |result: &RunResult| format!("digest {}: {}", result.digest, result.failure.as_deref().unwrap_or("passed"));
        let runs = format!("\n  {}\n  {}", line(first), line(&second));
        let why = format!("not deterministic: two runs differ{runs}{}", help.unwrap_or_default());
        Err(Stop::Failed(FailedSeed { seed, why, cause: Cause::Nondeterminism }))
    }

    /// Makes a run in the template with this index, which is started if necessary.
    fn isolated(&mut self, index: usize, seed: u64, wants_diagnosis: bool) -> io::Result<Reply> {
        let template = match &mut self.templates[index] {
            Some(template) => template,
            unstarted => unstarted.insert(Template::start(self.test, self.subject, Addresses::Fixed)?),
        };
        template.run(seed, wants_diagnosis).inspect_err(|_| self.templates[index] = None)
    }
}

fn cannot_isolate(seed: u64, error: &io::Error) -> Stop {
    let why = format!(
        "the run cannot be repeated in a new process: {error}\n\
         help: the host must let the test executable start itself with the arguments of libtest, and fork"
    );
    Stop::Failed(FailedSeed { seed, why, cause: Cause::Nondeterminism })
}
