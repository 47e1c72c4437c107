//! The handle of a running program, and the supervision of a server.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use libc::{SIGKILL, SIGTERM};
use loader::LoadError;
use seedbed_core::api::sync::oneshot;
use seedbed_core::api::{event, node, time};
use seedbed_core::base::failure::ProgramFailure;
use seedbed_core::base::{Failure, FailureKind};
use seedbed_core::trace::OutputStream;
use seedbed_core::world::{self, Crash};

use crate::abi::signal::{SigInfo, SignalSet, set_of};
use crate::exec;
use crate::monitor::failures;
use crate::process::{ExitStatus, Process};

/// The time after which a server that `kill_process` has ended is started again, as with the default of systemd.
const RESTART_DELAY: Duration = Duration::from_millis(100);

/// A [note](seedbed_core::api::event::note) that the `kill_process` fault has killed the server of a node. The node
/// stays up, but the restarted server has lost everything that the old one held in memory.
#[derive(Clone, Copy, Debug)]
pub struct MainProcessKilled;

/// A running program. The process and all its descendants are killed when this value is dropped or the node crashes.
///
/// As for a server, a panic, a fault or an abort in the program fails its node. The caller is responsible for checking
/// the exit code.
#[must_use = "dropping it kills the process"]
pub struct Child {
    /// The main process, or `None` if the program could not be started.
    pub(super) main: Option<Rc<Process>>,
}

impl Child {
    /// Writes a line to standard input, followed by a line break. This method never blocks.
    pub fn write_line(&mut self, line: &str) {
        if let Some(process) = &self.main
            && let Some(input) = &*process.tree.input.borrow()
        {
            input.push(&[line.as_bytes(), b"\n"].concat());
        }
    }

    /// Calls `watcher` for each subsequent line of output, with colour codes removed, and with the stream to which the
    /// line was written.
    ///
    /// The call is made during the program's `write`. A fault that the watcher triggers therefore takes effect before
    /// the thread's next step, and an operation that it records begins before the request is sent.
    ///
    /// The watcher also receives the JSON lines for `setup_complete` and `send_event` from
    /// [the Antithesis SDK](super#assertions), as if they had been written to standard error.
    pub fn watch(&mut self, watcher: impl Fn(&str, OutputStream) + 'static) {
        if let Some(process) = &self.main {
            process.tree.console.watcher.replace(Some(Rc::new(watcher)));
        }
    }

    /// Closes standard input.
    pub fn close_stdin(&mut self) {
        if let Some(process) = &self.main {
            process.tree.input.take();
        }
    }

    /// Returns the next line of standard output without its line break. Returns `None` once the program has terminated
    /// and no descendant still has its standard output open. A line longer than 16 MiB is cut at that length. This
    /// method is cancel-safe.
    pub async fn next_line(&mut self) -> Option<String> {
        self.process().await.next_line().await
    }

    /// Waits for the program to terminate, and returns its exit code, or 128 plus the signal number if a signal
    /// terminated it. This method is cancel-safe.
    pub async fn wait(&mut self) -> i32 {
        let process = self.process().await;
        let status = process.ended().await;
        // After its tests have passed, a process lives on only for the search for leaks. On a host it would have exited
        // with 0 at that point, so whatever has happened since does not count.
        let has_passed = process.tree.test.as_ref().is_some_and(|test| test.has_ended.get());
        if has_passed { 0 } else { status.shell_code() }
    }

    /// Returns the last lines of both output streams below a heading, to be appended to the explanation of a failure.
    /// The text is empty if the program has printed nothing.
    pub fn last_output(&self) -> String {
        self.main.as_deref().map(failures::last_lines).unwrap_or_default()
    }

    /// Describes the goroutines that a [Go test](super::Program::as_test) has left blocked, with their stacks. The text
    /// begins with `leaked`, so that it can follow the name of the test. Returns `None` if there are none, or if the
    /// program has not terminated yet.
    ///
    /// To find them, a test executable that has passed lives on for up to 87 s of virtual time. That is shorter if its
    /// goroutines end, or if they keep running.
    pub fn leak(&self) -> Option<String> {
        self.main.as_ref()?.tree.test.as_ref()?.leak.borrow().clone()
    }

    /// Calls `watcher` whenever a [Go test](super::Program::as_test) is marked as failed, which follows the output of
    /// its message.
    #[doc(hidden)]
    pub fn watch_failures(&mut self, watcher: impl Fn() + 'static) {
        if let Some(test) = self.main.as_ref().and_then(|process| process.tree.test.as_ref()) {
            _ = test.on_failure.set(Box::new(watcher));
        }
    }

    /// Waits until a [test](super::Program::as_test) is about to make the first call after which its schedule can vary,
    /// or has terminated. In the first case, the thread of the test waits until the returned handle is dropped. The
    /// result is `None` if the program has terminated or is not a test.
    #[doc(hidden)]
    pub async fn hold_before_schedule(&mut self) -> Option<oneshot::Sender<()>> {
        let process = self.process().await;
        let test = process.tree.test.as_ref()?;

        // The thread finds this channel in `monitor::choices`, and sends the handle through it.
        let (holder, held) = oneshot::channel();
        test.hold.set(Some(holder));

        // This waits for whichever of the two events comes first.
        let mut held = pin!(held);
        let mut ended = pin!(process.ended());
        poll_fn(|cx| match held.as_mut().poll(cx) {
            Poll::Ready(release) => Poll::Ready(release.ok()),
            Poll::Pending => ended.as_mut().poll(cx).map(|_| None),
        })
        .await
    }

    /// Returns whether it was the main thread that called `exit`. Returns `None` if no thread did, or if the thread
    /// says nothing about the caller: in a signal handler, and after an `exec`, which makes any thread the main one.
    #[doc(hidden)]
    pub fn has_main_thread_exited(&self) -> Option<bool> {
        let process = self.main.as_ref().filter(|process| process.execs.get() == 0)?;
        Some(process.exiting_thread.get()? == process.id)
    }

    /// Returns the names of the processes that the program has left running, such as a daemon. The list is empty until
    /// the program itself has terminated.
    pub fn orphans(&self) -> Vec<String> {
        let Some(main) = &self.main else { return Vec::new() };
        let running = main.tree.processes();
        if running.iter().any(|process| Rc::ptr_eq(process, main)) {
            return Vec::new();
        }
        running.iter().map(|process| process.name().to_string()).collect()
    }

    /// Sends a signal to the program.
    ///
    /// # Panics
    ///
    /// Panics if `signal` is not between 1 and 64.
    pub fn signal(&self, signal: i32) {
        assert!((1..=64).contains(&signal), "expected a signal number from 1 to 64, found {signal}");
        if let Some(process) = &self.main {
            process.send(SigInfo::from_init(signal));
        }
    }

    /// Acts as the service manager of a server, until its node is down.
    pub(super) async fn supervise(&mut self) {
        let mut orphans: Vec<Rc<Process>> = Vec::new();
        while let Some(main) = self.main.clone() {
            let status = main.ended().await;
            let tree = &main.tree;
            let sent = tree.sent_by_faults.take();
            match classify_ending(status, sent) {
                Ending::Terminated => {
                    tree.terminate().await;
                    return world::crash(&[node::this()], Crash::Process);
                }
                // A server may refuse to start while an orphan holds its port or its lock. Its service manager then
                // stops all processes of the service, and starts it again.
                Ending::Unexpected
                    if matches!(status, ExitStatus::Exited(_)) && orphans.iter().any(|orphan| !orphan.has_ended()) =>
                {
                    let why = format!("{} has exited beside the orphans of its predecessor", main.name());
                    return world::with(|world| world.restart_later(world.kernel.here(), why));
                }
                Ending::Unexpected => return failures::fail_ended(&main, status),
                // The code that talks to the server through its pipes must start again too, so the whole node restarts.
                Ending::Killed if tree.program.is_read => {
                    let why = format!("{} was killed", main.name());
                    return world::with(|world| world.restart_later(world.kernel.here(), why));
                }
                Ending::Killed => {
                    event::note(MainProcessKilled);
                    time::sleep(RESTART_DELAY).await;
                    orphans = tree.processes();
                    self.main = loaded_or_fail(&tree.program.name, exec::start_main(tree));
                    self.close_stdin();
                }
            }
        }
    }

    /// Returns the main process. If there is none, the run has failed or the node has crashed, so this never returns.
    async fn process(&self) -> &Process {
        if let Some(process) = &self.main { process } else { pending().await }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        if let Some(process) = &self.main {
            // The watcher must not get half a line.
            process.tree.console.watcher.take();
            process.tree.kill();
        }
    }
}

impl std::fmt::Debug for Child {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Child").finish_non_exhaustive()
    }
}

/// Returns the process that was started, or fails the run if the program could not be loaded.
pub(super) fn loaded_or_fail(name: &str, result: Result<Rc<Process>, LoadError>) -> Option<Rc<Process>> {
    match result {
        Ok(process) => Some(process),
        Err(why) => {
            fail_to_load(name, why);
            None
        }
    }
}

fn fail_to_load(name: &str, why: LoadError) {
    if let LoadError::Host(why) = why {
        return world::fail_host(why);
    }
    let text = format!("{} cannot start {name}: {why}", node::this().name());
    let kind = FailureKind::Program { name: name.to_owned(), how: ProgramFailure::CannotLoad };
    world::with(|world| world.fail(Failure::new(kind, world.kernel.now, text)));
}

/// The reason for which the main process of a server has ended.
enum Ending {
    /// It has obeyed the fault `terminate`, or was killed while it did so.
    Terminated,
    /// The fault `kill_process` has ended it.
    Killed,
    Unexpected,
}

/// Explains an exit status, given the signals that faults have sent to the server.
fn classify_ending(status: ExitStatus, sent: SignalSet) -> Ending {
    let was_sent = |signal: i32| sent & set_of(signal) != 0;
    // A shell that wraps the server reports the server's fatal signal as an exit code.
    let is_due_to = |signal: i32| was_sent(signal) && status.shell_code() == ExitStatus::Signaled(signal).shell_code();

    if was_sent(SIGTERM) && (status == ExitStatus::Exited(0) || is_due_to(SIGTERM) || is_due_to(SIGKILL)) {
        Ending::Terminated
    } else if is_due_to(SIGKILL) {
        Ending::Killed
    } else {
        Ending::Unexpected
    }
}
