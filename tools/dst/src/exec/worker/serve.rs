//! The worker: `dst worker`, a process that makes runs for a command.
//!
//! One thread reads requests, and another thread executes them. When the parent is gone, the reader ends the process,
//! even during a run. A third thread is the [watchdog](super::watchdog). A worker may have further processes, which are
//! its [snapshots](Snapshots).
//!
//! The requests come in this order: `Setup`, `Tasks`, `Run`, `Run`, ..., `Tasks`, `Run`, ... New tasks make all earlier
//! runs obsolete. The reader sees them first, and sets the flag *cancelled* of the snapshots. The executing thread then
//! skips the queued runs, and clears the flag when it reaches the new tasks.
//!
//! A worker that [isolates](super::Isolation) its runs has only one thread, so that it can fork safely. Each fork
//! starts a watchdog, makes one run, and sends the replies. If the fork dies, the worker dies in the same way, so the
//! parent treats both kinds of worker alike.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{iter, process, thread};

use anyhow::{Context, Result, anyhow};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use seedbed::boundary::isolation::{self, Diagnosis, End};
use seedbed::boundary::{Profile, is_panic_hook_taken};
use seedbed::existing_tests::variables::provide_variables;
use seedbed::scenario::Draft;
use seedbed::{Scenario, Snapshots, Usage};

use super::capture::{Capture, Item, UNBATCHED_RECORDS};
use super::in_process::InProcess;
use super::limits::memory_in_use;
use super::output::MARK;
use super::process::LOCATE_HANG;
use super::protocol::{Inbox, Outbox, Reply, Request, Setup, TaskText};
use super::task::Task;
use super::watchdog::{self, Watchdog};
use super::{Role, Run, RunResult, Side};
use crate::base::command_line::DST;
use crate::base::exit::{BadInput, Exit};
use crate::catalog::registry::Registry;

/// The main function of a worker, which serves requests until the parent closes the connection.
///
/// # Errors
///
/// If no sweep started this process, or the connection fails.
pub(crate) fn run(registry: &Registry<'_>) -> Result<Exit> {
    let stream = connection()?;
    #[cfg(target_os = "linux")]
    nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL).context("cannot tie the worker to its parent")?;
    seedbed::boundary::report_hangs_on(LOCATE_HANG as i32).context("cannot catch the signal that locates a hang")?;

    let mut inbox = Inbox::default();
    let Some(Request::Setup(setup)) = next_request(&mut inbox, &stream) else {
        return Err(anyhow!("the worker got a request before its setup"));
    };
    let snapshots = Arc::new(supervised_snapshots(&setup));
    let requests: Box<dyn Iterator<Item = Request>> = if setup.role.isolates {
        let stream = stream.try_clone()?;
        Box::new(iter::from_fn(move || next_request(&mut inbox, &stream)))
    } else {
        Box::new(read_requests(inbox, stream.try_clone()?, snapshots.clone()).into_iter())
    };
    configure_process(&setup)?;

    // The watchdog and the run send replies too, so the socket is shared with other threads.
    let outbox = Arc::new(Mutex::new(Outbox::new(stream)));
    forward_fatal_failures(outbox.clone());
    let watchdog = if setup.role.isolates { None } else { Some(start_watchdog(&setup, outbox.clone())?) };

    // A worker that runs unmodified programs gives up the network and write access to the host.
    #[cfg(target_os = "linux")]
    if !setup.executables.paths.is_empty() {
        super::confinement::confine();
    }
    let worker = Worker { setup, snapshots, outbox, watchdog };
    worker.serve(requests, registry)?;
    Ok(Exit::Passed)
}

/// A worker that has been set up.
struct Worker {
    setup: Setup,
    snapshots: Arc<Snapshots>,
    outbox: Arc<Mutex<Outbox>>,
    /// An isolating worker has none, since it makes no run itself.
    watchdog: Option<Watchdog>,
}

impl Worker {
    /// Answers the requests, in which each list of tasks is followed by the runs of these tasks.
    fn serve(&self, requests: impl Iterator<Item = Request>, registry: &Registry<'_>) -> Result<()> {
        let mut requests = requests.peekable();
        let is_run = |request: &Request| matches!(request, Request::Run(..));
        while let Some(Request::Tasks(texts)) = requests.next() {
            self.snapshots.set_cancelled(false);
            let tasks = match parse_tasks(texts, registry) {
                Ok(tasks) => tasks,
                Err(error) => {
                    let _ = self.send(&Reply::Cannot(format!("{error:#}")));
                    return Err(error);
                }
            };
            self.send(&Reply::Ready)?;

            let mut runner = InProcess::on(self.setup.role.side, &tasks);
            runner.snapshots = Some(self.snapshots.clone());
            while let Some(Request::Run(run, capture)) = requests.next_if(is_run) {
                // The parent has already sent new tasks, and no longer needs this run.
                if self.snapshots.is_cancelled() {
                    continue;
                }
                let is_last = match &self.watchdog {
                    // Code that installs a panic hook once per process would behave differently in a later run.
                    Some(watchdog) => self.answer(run, &capture, &runner, watchdog, is_panic_hook_taken)?,
                    None => self.answer_isolated(run, &capture, &runner)?,
                };
                if is_last {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Makes a run, sends its items as they come, and then its result. `is_last` says afterwards whether the worker
    /// must end, which is also the return value.
    fn answer(
        &self,
        run: Run,
        capture: &Capture,
        runner: &InProcess<'_>,
        watchdog: &Watchdog,
        is_last: fn() -> bool,
    ) -> io::Result<bool> {
        let ((mut result, took), diagnosis) = Diagnosis::of(capture.diagnosis, || {
            watchdog.begin(self.setup.timeout, capture.time_factor());
            let made = make_run(run, capture, runner, self.outbox.clone());
            watchdog.end();
            made
        });
        if let Some(diagnosis) = diagnosis {
            self.send(&Reply::Diagnosis(diagnosis))?;
        }

        let measured = Box::new(result.take_measured());
        let is_last = is_last();
        self.send(&Reply::Ran { seed: run.seed, took, result, measured, is_last })?;
        Ok(is_last)
    }

    /// As [`Worker::answer`], in a fork. If the fork dies, this function does not return.
    fn answer_isolated(&self, run: Run, capture: &Capture, runner: &InProcess<'_>) -> Result<bool> {
        let answer = |is_last: fn() -> bool| -> Result<bool> {
            let watchdog = start_watchdog(&self.setup, self.outbox.clone())?;
            Ok(self.answer(run, capture, runner, &watchdog, is_last)?)
        };
        let in_fork = || {
            if let Err(error) = answer(|| false) {
                _ = self.send(&Reply::Cannot(format!("{error:#}")));
            }
        };
        match isolation::fork(in_fork) {
            Ok(End::Returned) => Ok(false),
            Ok(End::Died(status)) => isolation::exit_as(status),
            // A worker that cannot fork is still good for one isolated run.
            Err(_) => answer(|| true),
        }
    }

    fn send(&self, reply: &Reply) -> io::Result<()> {
        let mut outbox = lock(&self.outbox);
        // If the reply is too large for a frame, nothing has been written yet, and an error can be sent in its place.
        outbox.reply(reply).or_else(|error| outbox.reply(&too_large(reply, &error.to_string())))
    }
}

/// Applies the parts of the setup that affect the whole process.
fn configure_process(setup: &Setup) -> Result<()> {
    setup.executables.clone().provide();
    provide_variables(setup.variables.clone());

    // A run that dies is replayed from its seed: a core dump of each would only fill the disk.
    let (_, hard) = getrlimit(Resource::RLIMIT_CORE).context("cannot read the limit on core dumps")?;
    setrlimit(Resource::RLIMIT_CORE, 0, hard).context("cannot disable core dumps")?;

    match setup.role {
        Role { isolates: true, .. } => isolation::begin(),
        Role { side: Side::Second, .. } => perturb_process(),
        Role { .. } => {}
    }
    Ok(())
}

/// Makes a run that is about to end the process tell the parent why.
fn forward_fatal_failures(outbox: Arc<Mutex<Outbox>>) {
    seedbed::boundary::report_fatal_failures_to(move |failure, files| {
        notify(&outbox, &Reply::Fatal(Box::new(failure), Box::new(files)));
    });
}

/// Starts the thread that sends heartbeats, and reports a run that exceeds its limits.
fn start_watchdog(setup: &Setup, outbox: Arc<Mutex<Outbox>>) -> Result<Watchdog> {
    Profile::enable();
    Watchdog::start(setup.timeout, setup.memory, move |overrun| match overrun {
        Some(overrun) => notify(&outbox, &Reply::Overran(overrun, Profile::current())),
        None => notify(&outbox, &Reply::Alive),
    })
}

/// Sends a reply, and ignores an error. If the parent is gone, the reader of requests ends the process.
fn notify(outbox: &Mutex<Outbox>, reply: &Reply) {
    _ = lock(outbox).reply(reply);
}

/// Creates the worker's snapshots, whose forked children get the limits of a run. A run that exceeds a limit in a child
/// is repeated in the worker itself, where the watchdog can diagnose it.
fn supervised_snapshots(&Setup { timeout, memory, role, .. }: &Setup) -> Snapshots {
    // This callback is polled while a child runs, and returns whether the child may continue.
    let snapshots = Snapshots::new(move |Usage { pid, cpu }| {
        // The worker itself is only waiting, which its own watchdog must not take for a hang.
        watchdog::restart_account();
        cpu < timeout && memory.is_none_or(|limit| memory_in_use(pid) <= Some(limit))
    });

    // The second side of a comparison makes each run from its start, which also shows that snapshots change nothing. A
    // worker for a single run would never reuse a snapshot.
    let is_useful = matches!(role, Role { side: Side::First | Side::Measuring, isolates: false });
    if is_useful { snapshots } else { snapshots.disabled() }
}

/// Adds idle threads and memory, to expose runs that depend on thread ids or addresses.
fn perturb_process() {
    for _ in 0..IDLE_THREADS {
        thread::spawn(|| {
            loop {
                thread::park();
            }
        });
    }
    std::mem::forget(vec![1_u8; IDLE_BYTES]);
}

/// The number of idle threads on the second side of a comparison.
const IDLE_THREADS: usize = 3;
/// The size of the allocation that shifts addresses.
const IDLE_BYTES: usize = 100_000;

/// Takes the socket that the parent passed as stdin. Stdin is empty afterwards, so a system cannot consume requests.
fn connection() -> Result<UnixStream> {
    let not_a_worker =
        || BadInput::error("`dst worker` is started by `dst sweep`", format!("to run scenarios: `{DST} sweep`"));
    let stream = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    stream.local_addr().map_err(|_| not_a_worker())?;
    nix::unistd::dup2_stdin(File::open("/dev/null")?).context("cannot redirect standard input")?;
    Ok(stream)
}

/// Waits for a request. `None` if the parent is gone.
fn next_request(inbox: &mut Inbox, stream: &UnixStream) -> Option<Request> {
    loop {
        if let Some(request) = inbox.next().ok()? {
            return Some(request);
        }
        let read = inbox.fill(stream).ok()?;
        if read == 0 {
            return None;
        }
    }
}

/// Reads the requests after the setup on a separate thread, which ends the process at EOF.
fn read_requests(mut inbox: Inbox, stream: UnixStream, snapshots: Arc<Snapshots>) -> Receiver<Request> {
    let (sender, requests) = mpsc::channel();
    thread::spawn(move || {
        while let Some(request) = next_request(&mut inbox, &stream) {
            // New tasks mean that the parent no longer needs the runs that it has requested so far.
            if matches!(request, Request::Tasks(_)) {
                snapshots.set_cancelled(true);
            }
            if sender.send(request).is_err() {
                return;
            }
        }
        // Cancel first, or the current run would start again from the beginning when its snapshot is gone.
        snapshots.set_cancelled(true);
        snapshots.clear();
        process::exit(0);
    });
    requests
}

fn parse_tasks<'a>(texts: Vec<TaskText>, registry: &'a Registry<'_>) -> Result<Vec<Task<'a>>> {
    let task = |TaskText { source, planted, reseed, model, lossless }| {
        let scenario = Scenario::of_valid(&Draft::new(source))?;
        let entry = registry.of(scenario.draft()).context("the worker does not have the parent's systems")?;
        Ok(Task { scenario, system: entry.system, planted, reseed, model, lossless })
    };
    texts.into_iter().map(task).collect()
}

fn lock(outbox: &Mutex<Outbox>) -> MutexGuard<'_, Outbox> {
    outbox.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes a run, sends its items as they come, and returns its result and its real time.
fn make_run(run: Run, capture: &Capture, runner: &InProcess<'_>, outbox: Arc<Mutex<Outbox>>) -> (RunResult, Duration) {
    // Separate the output of this run from that of the last. A write error must not fail the run.
    let _ = io::stderr().write_all(&[MARK, b'\n']);

    lock(&outbox).unbatched_records = if capture.is_unbatched { usize::MAX } else { UNBATCHED_RECORDS };
    let made = runner.stream(run, capture, move |item| _ = send_item(&item, &outbox));
    // Output without a final newline would otherwise be lost, or attributed to the next run.
    let _ = io::stdout().flush();
    made
}

/// The bytes of a history that one frame holds.
const HISTORY_PART_BYTES: usize = 1 << 20;

/// Sends a record or the history.
fn send_item(item: &Item, outbox: &Mutex<Outbox>) -> io::Result<()> {
    match item {
        Item::Record(record) => lock(outbox).record(record),
        Item::Diagnosis(_) => unreachable!("the worker diagnoses a run after it has ended"),
        Item::History(history) => {
            let json = serde_json::to_string(history)?;
            let mut rest = json.as_str();
            while !rest.is_empty() {
                let (part, later) = rest.split_at(rest.floor_char_boundary(HISTORY_PART_BYTES));
                lock(outbox).reply(&Reply::History { json: part.to_owned(), is_last: later.is_empty() })?;
                rest = later;
            }
            Ok(())
        }
    }
}

/// The error that is sent instead of a reply that could not be sent.
fn too_large(reply: &Reply, error: &str) -> Reply {
    let why = format!("the reply cannot be sent: {error}");
    match reply {
        &Reply::Ran { seed, took, is_last, .. } => {
            Reply::Ran { seed, took, result: RunResult::Broken(why), measured: Box::default(), is_last }
        }
        _ => Reply::Cannot(why),
    }
}
