//! What a system needs to set up a cluster of programs inside of a run.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use seedbed_core::api::sync::oneshot;
use seedbed_core::base::{Diagnostic, Failure, FailureKind, NodeId};
use seedbed_core::world;

use super::declined;

thread_local! {
    // Each run has a thread of its own.
    static SETUP_ENDS_NS: Cell<Option<u64>> = const { Cell::new(None) };
    static PER_RUN_PARAMS: RefCell<Option<Rc<toml::Table>>> = const { RefCell::new(None) };
    static REFUSAL: RefCell<Option<Diagnostic>> = const { RefCell::new(None) };
    static TIMED_OUT: RefCell<Option<Diagnostic>> = const { RefCell::new(None) };
    static SMOKE_TEST: Cell<SmokeTestState> = const { Cell::new(SmokeTestState::Optional) };
}

/// The state of the smoke test in one execution of a run. See [`skip_smoke_test`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum SmokeTestState {
    Optional,
    Skipped,
    Required,
}

/// Asks whether the setup may skip its *smoke test*, and returns `true` if so. A smoke test is a part of the setup that
/// shows whether the scenario is right, and calls [`time_out_setup`] if it is not. Skipping it leaves the servers in
/// their initial state, which has bugs of its own.
///
/// If a run that has skipped its smoke test does not pass, [`run`](crate::run()) repeats its setup. This function then
/// returns `false`, so that an error in the scenario is reported as such, and not as a bug.
pub fn skip_smoke_test() -> bool {
    let is_skipped = SMOKE_TEST.get() != SmokeTestState::Required;
    if is_skipped {
        SMOKE_TEST.set(SmokeTestState::Skipped);
    }
    is_skipped
}

pub(crate) fn require_smoke_test() {
    SMOKE_TEST.set(SmokeTestState::Required);
}

pub(crate) fn has_skipped_smoke_test() -> bool {
    SMOKE_TEST.get() == SmokeTestState::Skipped
}

/// Returns the virtual time that remains of the scenario's `setup_timeout`, or `None` once the main phase has begun.
pub fn setup_time_left() -> Option<Duration> {
    SETUP_ENDS_NS.get().map(|ends| Duration::from_nanos(ends.saturating_sub(world::now())))
}

pub(crate) fn set_setup_end(ends_ns: Option<u64>) {
    SETUP_ENDS_NS.set(ends_ns);
}

/// Returns the system's parameters as this run has drawn them, once the main phase has begun and if they have a list
/// `per_run`. The parameters that the nodes were booted with may have another seed's values for the keys in that list.
pub fn per_run_params() -> Option<Rc<toml::Table>> {
    PER_RUN_PARAMS.with_borrow(Option::clone)
}

pub(crate) fn set_per_run_params(params: toml::Table) {
    PER_RUN_PARAMS.set(Some(Rc::new(params)));
}

/// Ends the run because of an error in the scenario that only a run can reveal, such as a setup step that fails. The
/// run has no verdict, and [`run`](crate::run()) returns this diagnostic as a scenario error. The diagnostic's
/// [key](Diagnostic::key) is relative to `[system]`.
///
/// If the run has already failed, the call has no effect, because the problem may be a consequence of that failure.
pub fn refuse(mut problem: Diagnostic) {
    if world::has_failed() || !world::with(|world| world.kernel.current.alive) {
        return;
    }
    mask(&mut problem);
    let failure = Failure::new(FailureKind::Scenario, world::now(), problem.title.clone());
    REFUSAL.set(Some(problem));
    world::with(|world| world.fail(failure));
}

/// Fails the run with `program:not-ready`, because a server has not become ready within the setup phase. If that
/// happens with each of the first five seeds, [`run`](crate::run()) returns a scenario error instead.
pub fn fail_as_not_ready(explanation: String) {
    world::with(|world| world.fail(Failure::new(FailureKind::NotReady, world.kernel.now, explanation)));
}

/// Like [`fail_as_not_ready`], if the server is another node than the running one.
#[doc(hidden)]
pub fn report_not_ready(server: &str, explanation: String) {
    let mut failure = Failure::new(FailureKind::NotReady, world::now(), explanation);
    failure.mentions.add_node(server);
    world::with(|world| world.fail(failure));
}

/// Like [`fail_as_not_ready`], for a step of the setup that has not succeeded in time. If that happens with each of the
/// first five seeds, `problem` is the scenario error.
pub fn time_out_setup(mut problem: Diagnostic) {
    if !world::has_failed() {
        mask(&mut problem);
        let help = problem.help.as_deref().unwrap_or_default().replace('\n', "\n  ");
        fail_as_not_ready(format!("the setup did not complete: {}\n  {help}", problem.title));
        TIMED_OUT.set(Some(problem));
    }
}

/// Adds a remark on something that may explain a later failure to the report's [hints](crate::ProgramsReport::hints).
/// It is also shown with the error of [`refuse`], and with that of a server that does not start.
pub fn note_hint(mut hint: String) {
    mask_secrets(&mut hint);
    world::with(|world| world.host.hints.insert(hint));
}

/// What may explain a failure of the setup that has this explanation: the hints, and the requests in vain.
pub(crate) fn hints(explanation: &str) -> Vec<String> {
    world::with(|world| world.host.hints.iter().cloned().chain(declined::describe(world, explanation)).collect())
}

/// The diagnostic of [`refuse`], with its [`hints`].
pub(crate) fn take_refusal() -> Option<Diagnostic> {
    REFUSAL.take().map(with_hints)
}

/// The problem that [`time_out_setup`] was given, if it was called.
pub(crate) fn take_timeout() -> Option<Diagnostic> {
    TIMED_OUT.take().map(with_hints)
}

fn with_hints(problem: Diagnostic) -> Diagnostic {
    let hints = hints(problem.help.as_deref().unwrap_or_default());
    let help = problem.help.iter().cloned().chain(hints).reduce(|all, next| format!("{all}\n{next}"));
    Diagnostic { help, ..problem }
}

/// Runs a future on another node and waits for its result, like an administrator who is logged in to that node. Network
/// faults do not affect the call. Returns `None` if the node is down, or goes down before the future completes.
///
/// Use this function only for setup steps and actions. The code under test must communicate over the network.
pub async fn run_on<T: 'static>(node: NodeId, work: impl Future<Output = T> + 'static) -> Option<T> {
    if !world::with(|world| world.kernel.current.alive && world.kernel.is_up(node)) {
        return None;
    }
    let (sender, receiver) = oneshot::channel();
    world::spawn_on(node, Box::pin(async move { _ = sender.send(work.await) }));
    receiver.await.ok()
}

/// Hides the run's secrets in an error, which may quote a command or its output.
fn mask(problem: &mut Diagnostic) {
    let Diagnostic { title, label, help, .. } = problem;
    [title, label].into_iter().chain(help).for_each(mask_secrets);
}

/// Replaces each value that the run masks by `${NAME}`. Traces and failures need no such call.
pub fn mask_secrets(text: &mut String) {
    world::with(|world| world.kernel.secrets.mask(text));
}
