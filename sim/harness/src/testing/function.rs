//! The test of a function with `#[seedbed::test]`.

use std::fmt::Debug;
use std::pin::Pin;
use std::time::Duration;

use seedbed_core::driver::Sim;
use seedbed_core::driver::simulation::SimulationBuilder;
use seedbed_core::world::panics;

use super::search::{Cause, Search};
use super::template::{Subject, serve_if_template};
use super::{RunResult, Test, describe};

/// How long an `async fn` may take in virtual time, unless its test has a `timeout`.
pub const TIMEOUT: Duration = Duration::from_secs(3600);

/// The result of a test function: success, or the reason for its failure.
type Returned = Result<(), String>;

/// The function of a test, as a program of the host.
type Program<'a> = &'a (dyn Fn(&Sim) -> Returned + Sync);

/// What the function of a test may return.
#[diagnostic::on_unimplemented(message = "a test returns `()` or `Result<(), E>` with `E: Debug`, not `{Self}`")]
pub trait TestResult {
    /// Returns success, or the reason for the failure.
    fn verdict(self) -> Returned;
}

impl TestResult for () {
    fn verdict(self) -> Returned {
        Ok(())
    }
}

impl<E: Debug> TestResult for Result<(), E> {
    fn verdict(self) -> Returned {
        self.map_err(|error| format!("the test returned the error {error:?}"))
    }
}

/// Runs the code of a test on a node of its own, to its end.
#[track_caller]
pub fn on_a_node(sim: &Sim, timeout: Duration, code: Pin<Box<dyn Future<Output = Returned>>>) -> Returned {
    match sim.wait(sim.client("test", code), timeout) {
        Ok(verdict) => verdict,
        // The world's failure already explains the problem, and fails the test.
        Err(_) if seedbed_core::world::has_failed() => Ok(()),
        Err(_) => Err(format!("the test did not finish within its `timeout`, {timeout:?} of virtual time")),
    }
}

/// The attributes of a test function that concern its runs.
#[derive(Clone, Copy, Debug, Default)]
pub struct TestAttributes {
    /// `#[ignore]`
    pub is_ignored: bool,
    /// `#[should_panic]`
    pub should_panic: bool,
}

impl Test {
    /// Runs `program` in a new `world` for each seed, and panics at the first failure.
    #[doc(hidden)]
    #[track_caller]
    pub fn function(
        &self,
        TestAttributes { is_ignored, should_panic }: TestAttributes,
        world: &dyn Fn() -> SimulationBuilder,
        program: Program<'_>,
    ) {
        // Only a failure of the function or in its world is the panic that `#[should_panic]` asks for. A test that
        // expects one fails by returning.
        let is_broken = |why: &str| if should_panic { eprintln!("{why}") } else { panic!("{why}") };
        if let Err(error) = world().build() {
            return is_broken(&format!("the `world` of the test is invalid: {error}"));
        }
        let run_seed = |seed| run(world().seed(seed), program);
        let subject = Subject::next(self, "");
        if serve_if_template(&subject, &run_seed) {
            return;
        }

        let searched = Search::new(self, &subject, &run_seed).first_failure(self.seeds(), (), &|(), _| {});
        let Some(failed) = searched.failed else { return };
        let why = format!("FAIL with seed {}: {}", failed.seed, failed.why);
        let repeat = self.repeat_line(&failed, is_ignored);
        match (should_panic, failed.cause) {
            (false, _) => panic!("{why}\n{repeat}"),
            (true, Cause::Nondeterminism) => is_broken(&why),
            (true, _) => {
                // The name of the test must not match `expected`.
                eprint!("{repeat}");
                panic!("{why}");
            }
        }
    }
}

fn run(world: SimulationBuilder, program: Program<'_>) -> RunResult {
    let simulated = world.build().expect("the seed makes no world invalid").run(|sim| {
        // Caught here, since a failure in the world is often the cause of the panic, and must not be lost.
        panics::catch(|| program(sim)).map_err(|panic| format!("the test panicked: {}", panic.message()))??;
        match sim.polls() == 0 && sim.live_tasks() > 0 {
            true => Err("no task of the test has run: advance time with `Sim::wait` or `Sim::run_for`".to_owned()),
            false => Ok(()),
        }
    });
    match simulated {
        Ok(run) => {
            let reasons: Vec<String> = run.failures.iter().map(describe).chain(run.value.err()).collect();
            let failure = (!reasons.is_empty()).then(|| reasons.join("\n"));
            RunResult { digest: format!("{:032x}", run.digest), failure, is_vacuous: false, report: None }
        }
        Err(error) => RunResult::error(error),
    }
}
