//! The suite in a run with ordinary faults.
//!
//! It must pass at the end of the setup. During the faults it is repeated as the load, and only its `tolerant` tests
//! must pass. After the heal, all tests must pass again, unless a fault has interrupted one. That may have left data
//! behind, so only an outage is a bug then.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use seedbed::attempt::fail_as_vacuous;
use seedbed::system::{Excuse, extend_quiet, fault_free_since, note_excuse, note_warning};
use seedbed::{Client, NoArgs, history, rand, time};

use super::execution::{Executed, execute};
use super::traffic::Known;
use super::verdict::{self, Failed, Usual};
use super::{suite, traffic};
use crate::servers::base::PAUSE;
use crate::servers::config::params::Params;

/// The bound of the pause after each execution during the faults, in milliseconds. The last one is repeated. They grow
/// because the start of a test runner costs a second of CPU time and hardly any virtual time.
const MAX_PAUSES_MS: [u64; 7] = [500, 500, 500, 1000, 2000, 4000, 8000];

/// The earlier results of the suite in this run, against which later executions are judged.
#[derive(Default)]
struct Progress {
    /// When the setup has ended, in virtual nanoseconds.
    set_up_ns: u64,
    /// The results of the two selections of tests in the setup.
    during_faults: Usual,
    after_heal: Usual,
    /// The first message of each test that has failed during the faults.
    first_messages: BTreeMap<String, String>,
    /// Whether a request has failed during the faults that succeeds without them.
    has_failed_request: bool,
    /// The number of executions during the faults that have not ended, because the client has crashed.
    unfinished: u32,
}

thread_local! {
    // Each run has a thread of its own, so this survives a crash of the client.
    static PROGRESS: RefCell<Progress> = RefCell::default();
}

/// Runs both selections of tests at the end of the setup. If they are the same, the second execution shows that the
/// suite can be repeated on the data that it has left, so that no fault is blamed if it cannot.
pub(super) async fn try_without_faults(params: &Rc<Params>) {
    let suite = suite(params);
    let Some(during_faults) = verdict::require_pass(params, &suite.during_faults).await else { return };
    let after_heal = if suite.after_heal == suite.during_faults {
        let mut repeated = during_faults.clone();
        if let Some(failure) = repeated.repeat(params).await {
            let name = failure.name();
            let message = &failure.message;
            return fail_as_vacuous(&format!(
                "a mix of faults needs a suite that can run again on its own data, but then {name} fails: {message}"
            ));
        }
        repeated
    } else {
        let Some(after_heal) = verdict::require_pass(params, &suite.after_heal).await else { return };
        after_heal
    };
    traffic::stop();
    during_faults.note_evidence();
    after_heal.note_evidence();
    let progress = Progress { set_up_ns: history::now_ns(), during_faults, after_heal, ..Progress::default() };
    PROGRESS.set(progress);
}

/// The workload `tests`: it repeats the suite until its phase ends. The last execution may finish, and so clean up.
pub(crate) async fn during_faults(cx: Client<Params>, _: NoArgs) {
    let suite = suite(&cx.params);
    let mut bounds = MAX_PAUSES_MS.into_iter().map(Duration::from_millis);
    let mut bound = Duration::ZERO;
    while cx.running() && cx.params.is_set_up() {
        PROGRESS.with_borrow_mut(|progress| progress.unfinished += 1);
        traffic::record(&cx.params, Known::default());
        let result = execute(&cx.params, &suite.during_faults, None).await;
        PROGRESS.with_borrow_mut(|progress| progress.judge_during_faults(&cx.params, result));

        bound = bounds.next().unwrap_or(bound);
        let end_of_phase = async {
            while cx.running() {
                time::sleep(PAUSE).await;
            }
        };
        _ = time::timeout(rand::duration(Duration::ZERO, bound), end_of_phase).await;
    }
}

/// The workload `tests-after-heal`. It makes only one attempt, since a test may repair what it has found.
pub(crate) async fn after_heal(cx: Client<Params>, _: NoArgs) {
    let suite = suite(&cx.params);
    let usual_duration = PROGRESS.with_borrow(|progress| progress.after_heal.duration);
    extend_quiet(suite.recovery.duration() + 2 * usual_duration);
    time::sleep(suite.recovery.duration()).await;

    traffic::record(&cx.params, Known::default());
    let result = execute(&cx.params, &suite.after_heal, None).await;
    PROGRESS.with_borrow(|progress| progress.judge_after_heal(&cx.params, result));
}

impl Progress {
    /// Whether the run has had no fault so far. The restart of a server in the setup does not count as one.
    fn is_unharmed(&self) -> bool {
        fault_free_since().is_some_and(|since| since <= self.set_up_ns)
    }

    fn judge_during_faults(&mut self, params: &Params, result: Executed) {
        self.unfinished -= 1;
        // Even a test that passes may have lost the request with which it cleans up.
        self.has_failed_request |= self.during_faults.has_failed_request();
        let failures = self.during_faults.failures(suite(params), result);
        if self.is_unharmed() {
            return verdict::report_without_faults(&failures);
        }

        let (tolerant, excused): (Vec<_>, Vec<_>) =
            failures.into_iter().partition(|failure| failure.is_tolerant(suite(params)));
        verdict::report(&tolerant, "during the faults");
        for failure in excused {
            note_excuse(Excuse::TestDuringFaults);
            self.first_messages.entry(failure.name().to_owned()).or_insert(failure.message);
        }
    }

    fn judge_after_heal(&self, params: &Params, result: Executed) {
        let failures = self.after_heal.failures(suite(params), result);
        if self.is_unharmed() {
            return verdict::report_without_faults(&failures);
        }
        if !failures.is_empty()
            && let Some(outage) = self.after_heal.outage(params, 0)
        {
            return outage.report("after the heal", &failures);
        }

        let was_interrupted = self.was_interrupted(&failures);
        let (excused, bugs): (Vec<_>, Vec<_>) =
            failures.into_iter().partition(|failure| was_interrupted && !failure.is_tolerant(suite(params)));
        verdict::report(&bugs, "after the heal");
        for failure in excused {
            note_excuse(Excuse::InterruptedTest);
            let name = failure.name();
            note_warning(format!(
                "{name} keeps failing after faults have interrupted a test: either it or the application does not \
                 clean up"
            ));
        }
    }

    /// Whether a fault has kept some test from running to its end, given the failures after the heal. A test that has
    /// failed in the same way before may only have noticed the same bug.
    fn was_interrupted(&self, failures: &[Failed]) -> bool {
        let has_failed_differently = |(name, first): (&String, &String)| {
            failures.iter().all(|failure| failure.name() != name || failure.message != *first)
        };
        self.has_failed_request || self.unfinished > 0 || self.first_messages.iter().any(has_failed_differently)
    }
}
