//! The parent's handle of a worker process: start, requests, timeouts and cleanup.
//!
//! A new worker gets its *setup* (limits and executables), which is fixed for its life, and then its *tasks* (the
//! scenarios), which it answers with [`Reply::Ready`]. After that it makes one run for each request. An idle worker can
//! be reused with other tasks, but only with the same setup.
//!
//! A worker enforces the limits of its runs itself, and sends heartbeats. The parent only notices when these cease. The
//! *last words* of a worker are what it has left to explain its death: a reported failure, and its last output.

use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;
use seedbed::Failure;
use seedbed::boundary::isolation;
use seedbed::existing_tests::variables::variables;
use seedbed::host::{Executables, HostFiles};
use twox_hash::XxHash3_64;

use super::changes::Watched;
use super::death::LastWords;
use super::output::{Output, Shown};
use super::protocol::{Inbox, Reply, Request, Setup, TaskText, frame, send};
use super::task::Task;
use super::{Role, Side};
use crate::base::build;
use crate::base::observer::Observer;
use crate::base::stop::Stop;
use crate::catalog::inputs::pinned::Overlay;

/// The hidden command by which this program starts its workers.
pub(crate) const COMMAND: &str = "worker";

/// How long a worker may take until it is ready.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a worker may take to read new tasks, or to exit when it is asked to.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
/// How long a worker may take to exit after it has closed its socket.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which a waiting parent checks for a stop.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The most time that is counted for one poll of the socket. A longer poll means that this process was suspended, as
/// Slurm does to all processes of a task that it preempts.
const MAX_POLL_TIME: Duration = Duration::from_secs(1);
/// A worker counts as blocked when it has used no CPU time for this multiple of a run's time limit, and for at least
/// [`MIN_BLOCKED`].
const BLOCKED_TIMEOUTS: u32 = 5;
const MIN_BLOCKED: Duration = Duration::from_secs(30);

/// The time that a worker gets to locate a hang. It reads its debug information, which takes seconds on a busy host.
const HANG_REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// The signal that asks a worker where its run hangs.
pub(crate) const LOCATE_HANG: Signal = Signal::SIGUSR2;

/// The environment of a worker on [`Side::Second`], which inherits only the `LD_*` variables. `GLIBC_TUNABLES` changes
/// the order in which the allocator reuses memory.
const SECOND_ENVIRONMENT: [(&str, &str); 7] = [
    ("TZ", "Pacific/Chatham"),
    ("LANG", "tr_TR.UTF-8"),
    ("LC_ALL", "tr_TR.UTF-8"),
    ("HOME", "/nonexistent"),
    ("USER", "second"),
    ("TMPDIR", "/"),
    ("GLIBC_TUNABLES", "glibc.malloc.tcache_count=0"),
];

/// How to start a worker.
pub(crate) struct Launch {
    pub(super) program: PathBuf,
    executables: Executables,
    /// The encoded [`Request::Tasks`].
    tasks: Vec<u8>,
    /// The list from which workers are taken and to which they are returned, if they are reused.
    pub(super) idle: Option<IdleWorkers>,
    /// Passes the output of the workers on to the user.
    shown: Arc<Shown>,
    /// The files of the programs, of which all runs must see the same versions.
    pub(super) files: Watched,
    /// How much CPU time a run may take.
    pub timeout: Duration,
    /// How much memory a run may take.
    pub memory: Option<u64>,
}

impl Launch {
    /// Prepares to start this program as a worker for `tasks`, with a memory limit.
    ///
    /// # Errors
    ///
    /// If the executable cannot be found, or the tasks are too large to encode.
    pub(crate) fn new(
        tasks: &[Task<'_>],
        memory: Option<u64>,
        timeout: Duration,
        observer: Arc<dyn Observer>,
    ) -> Result<Launch> {
        let program = build::running()?;
        let text = |task: &Task<'_>| TaskText {
            source: task.scenario.draft().source().clone(),
            planted: task.planted.clone(),
            reseed: task.reseed,
            model: task.model,
            lossless: task.lossless,
        };
        let executables = Executables::provided();
        let files = Watched::new(&executables, tasks);
        let tasks =
            frame(&Request::Tasks(tasks.iter().map(text).collect())).context("too many scenarios for one sweep")?;
        Ok(Launch { program, executables, tasks, idle: None, shown: Shown::new(observer), files, timeout, memory })
    }

    /// The encoded [`Request::Setup`] for a role.
    fn setup(&self, role: Role, overlay: &Overlay) -> Result<Vec<u8>, String> {
        let Launch { memory, timeout, .. } = *self;
        let executables = Executables { copies: overlay.copies.clone(), ..self.executables.clone() };
        let setup = Setup { memory, timeout, role, executables, variables: variables() };
        frame(&Request::Setup(setup)).map_err(|error| format!("too many mounted files for one sweep: {error}"))
    }

    /// The real time for which a worker may be blocked.
    pub(crate) fn blocked_limit(&self) -> Duration {
        self.timeout.saturating_mul(BLOCKED_TIMEOUTS).max(MIN_BLOCKED)
    }
}

/// Workers that are kept between lists of runs, so that their snapshots and the results of cached steps can be reused.
pub(crate) type IdleWorkers = Arc<Mutex<Vec<WorkerProcess>>>;

/// A running worker, which is killed on drop.
pub struct WorkerProcess {
    /// The number of runs that it has made.
    pub(super) finished_runs: u64,
    /// The duration of its longest run.
    pub(super) longest_run: Duration,
    /// A hash of the setup that it was started with.
    setup_hash: u64,
    role: Role,
    child: Child,
    stream: UnixStream,
    inbox: Inbox,
    output: Output,
    /// The failure with which the current run is ending the worker.
    fatal: Option<Failure>,
    /// The files of the host that the run had used when it reported `fatal`.
    files: HostFiles,
}

/// The result of waiting for a reply.
pub(crate) enum Received {
    /// An answer.
    Reply(Reply),
    /// The worker is gone.
    Closed,
    /// The worker has given no sign of life in time.
    TimedOut,
    /// The sweep ended.
    Stopped,
    /// A reply that cannot be decoded.
    Malformed(String),
}

impl WorkerProcess {
    /// Takes an idle worker or starts one, and waits until it is ready. `None` if the sweep ended meanwhile.
    ///
    /// # Errors
    ///
    /// If the worker does not start, exits, or sends an unexpected reply.
    pub(crate) fn start(
        launch: &Launch,
        role: Role,
        overlay: &Overlay,
        is_repetition: bool,
        stop: &Stop,
    ) -> Result<Option<WorkerProcess>, String> {
        let setup = &launch.setup(role, overlay)?;
        let setup_hash = XxHash3_64::oneshot(setup);
        if let Some(process) = WorkerProcess::reuse_idle(launch, role, setup_hash) {
            return Ok(Some(process));
        }

        let failed = |error: io::Error| format!("cannot start a worker process: {error}");
        let mut process = spawn(launch, role, setup_hash, is_repetition).map_err(failed)?;
        process.send_in_background([&setup[..], &launch.tasks].concat()).map_err(failed)?;

        let why = match process.receive(START_TIMEOUT, stop) {
            Received::Reply(Reply::Ready) => return Ok(Some(process)),
            Received::Stopped => return Ok(None),
            Received::Reply(Reply::Cannot(why)) => why,
            Received::Reply(_) => "it sent an unexpected reply".to_owned(),
            Received::Malformed(why) => why,
            Received::TimedOut => format!("it was not ready within {}", humantime::format_duration(START_TIMEOUT)),
            Received::Closed => {
                let (status, words) = process.end().map_err(failed)?;
                let lines: String = words.output.iter().map(|line| format!("\n  {line}")).collect();
                format!("it exited with {status}{lines}")
            }
        };
        Err(format!("a worker process failed to start: {why}"))
    }

    /// Takes an idle worker with this role, and gives it the new tasks. A worker that has another setup, or does not
    /// become ready, is ended.
    fn reuse_idle(launch: &Launch, role: Role, setup_hash: u64) -> Option<WorkerProcess> {
        let mut idle = launch.idle.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner);
        let newest = idle.iter().rposition(|process| process.role == role)?;
        let mut process = idle.remove(newest);
        drop(idle);
        if process.setup_hash != setup_hash {
            return None;
        }
        let is_ready = process.replace_tasks(launch);
        is_ready.then_some(process)
    }

    /// Writes to the worker from another thread. The write can block, because the tasks may exceed the socket's buffer
    /// and the worker may never read them.
    fn send_in_background(&self, bytes: Vec<u8>) -> io::Result<()> {
        let mut stream = self.stream.try_clone()?;
        thread::spawn(move || io::Write::write_all(&mut stream, &bytes));
        Ok(())
    }

    /// Gives an idle worker new tasks, and returns whether it has become ready for them. It may first have to finish a
    /// run that its previous user requested, and then did not wait for. If that takes unusually long, a new worker is
    /// cheaper.
    fn replace_tasks(&mut self, launch: &Launch) -> bool {
        let deadline = Instant::now() + GRACE_PERIOD + 2 * self.longest_run;
        if self.send_in_background(launch.tasks.clone()).is_err() {
            return false;
        }
        while Instant::now() < deadline {
            match self.inbox.next_reply() {
                Ok(Some(Reply::Ready)) => return true,
                // These belong to runs of the previous tasks.
                Ok(Some(Reply::Alive | Reply::Ran { is_last: false, .. })) => {}
                Ok(Some(_)) | Err(_) => return false,
                Ok(None) => {
                    // An error is normally the socket's read timeout, so only EOF ends the wait.
                    if let Ok(0) = self.inbox.fill(&self.stream) {
                        return false;
                    }
                }
            }
        }
        false
    }

    /// Sends a request. If the worker is gone, [`WorkerProcess::receive`] reports that.
    pub(crate) fn send(&mut self, request: &Request) {
        let _ = send(&self.stream, request);
    }

    /// Waits for the next reply, until there has been no sign of life for `limit` of real time. The time in which this
    /// process was suspended does not count.
    pub(crate) fn receive(&mut self, limit: Duration, stop: &Stop) -> Received {
        let mut silence = Duration::ZERO;
        loop {
            match self.inbox.next_reply() {
                Ok(Some(Reply::Alive)) => continue,
                // The worker is about to die. Its explanation is kept for `last_words`.
                Ok(Some(Reply::Fatal(failure, files))) => {
                    self.files = *files;
                    self.fatal = Some(*failure);
                    continue;
                }
                Ok(Some(reply)) => return Received::Reply(reply),
                Ok(None) => {}
                Err(why) => return Received::Malformed(why),
            }

            // No complete reply is buffered, so wait for more bytes.
            if stop.drops_runs() {
                return Received::Stopped;
            }
            let began = Instant::now();
            match self.inbox.fill(&self.stream).map_err(|error| error.kind()) {
                Ok(1..) => silence = Duration::ZERO,
                Err(ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted) => {
                    silence += began.elapsed().min(MAX_POLL_TIME);
                }
                Ok(0) | Err(_) => return Received::Closed,
            }
            if silence >= limit {
                return Received::TimedOut;
            }
        }
    }

    /// Whether the worker has exited.
    pub(crate) fn has_exited(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    fn wait_for_exit(&mut self, limit: Duration) {
        let deadline = Instant::now() + limit;
        while !self.has_exited() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// The worker's memory use in bytes, if the operating system reports it.
    pub(crate) fn memory(&self) -> Option<u64> {
        super::limits::memory_in_use(self.child.id())
    }

    /// Waits for the worker to exit, and kills it after a timeout. Returns its exit status and its last words.
    ///
    /// # Errors
    ///
    /// If waiting for the process fails.
    pub(crate) fn end(mut self) -> io::Result<(ExitStatus, LastWords)> {
        // The socket closes shortly before the process exits, and an early kill would hide the real exit status.
        self.wait_for_exit(EXIT_TIMEOUT);
        self.child.kill()?;
        Ok((self.child.wait()?, self.last_words()))
    }

    /// Asks a hanging worker for the location of the hang, then kills it.
    pub(crate) fn kill(mut self) -> LastWords {
        let deadline = Instant::now() + HANG_REPORT_TIMEOUT;
        while !self.has_exited() && Instant::now() < deadline {
            // The signal is repeated, because it may arrive at a point at which the run cannot report its location.
            self.signal_run(LOCATE_HANG);
            thread::sleep(Duration::from_millis(10));
        }
        self.signal_run(Signal::SIGKILL);
        let _ = self.child.wait();
        self.last_words()
    }

    /// Signals a worker that has not exited yet. The run of an isolating worker is in another process of its group.
    fn signal_run(&mut self, signal: Signal) {
        // The id of a worker that has been reaped may belong to another process.
        if !self.has_exited() {
            let pid = Pid::from_raw(self.child.id() as i32);
            _ = if self.role.isolates { signal::killpg(pid, signal) } else { signal::kill(pid, signal) };
        }
    }

    /// Reads what a worker that has ended has left in the socket and in the pipe.
    fn last_words(&mut self) -> LastWords {
        // The replies are discarded, but `receive` stores a `Reply::Fatal` among them in `fatal` and `files`.
        while let Received::Reply(_) = self.receive(POLL_INTERVAL, &Stop::default()) {}
        LastWords {
            failure: self.fatal.take(),
            files: std::mem::take(&mut self.files),
            output: self.output.last_lines(),
        }
    }
}

impl Drop for WorkerProcess {
    fn drop(&mut self) {
        // A worker may have a forked child, which holds a snapshot of a simulation. The CPU time of that child is
        // counted for the command only if the worker reaps it. So such a worker is first asked to exit, by closing its
        // socket.
        if !self.role.isolates && has_children(self.child.id()) && !self.has_exited() {
            let closed = self.stream.shutdown(Shutdown::Write);
            if closed.is_ok() {
                self.wait_for_exit(GRACE_PERIOD);
            }
        }
        // Reaping the worker adds its CPU time to this process, and completes its output.
        self.signal_run(Signal::SIGKILL);
        let _ = self.child.wait();
        self.output.wait();
    }
}

/// Whether the main thread of a process has children, according to proc_tid_children(5).
fn has_children(pid: u32) -> bool {
    std::fs::read(format!("/proc/{pid}/task/{pid}/children")).is_ok_and(|list| !list.is_empty())
}

/// Starts a process from a thread that never ends. Linux sends a worker its parent-death signal as soon as the *thread*
/// that has started it exits, and an idle worker outlives the threads of its runner.
fn spawn_from_lasting_thread(command: Command) -> io::Result<Child> {
    type Order = (Command, Sender<io::Result<Child>>);
    static ORDERS: LazyLock<Sender<Order>> = LazyLock::new(|| {
        let (sender, orders) = mpsc::channel::<Order>();
        thread::spawn(move || {
            for (mut command, reply) in orders {
                let child = command.spawn();
                // The command holds the worker's ends of the socket and the pipe, which would prevent EOF.
                drop(command);
                _ = reply.send(child);
            }
        });
        sender
    });
    let (reply, child) = mpsc::channel();
    ORDERS.send((command, reply)).expect("the thread never ends");
    child.recv().expect("the thread answers each order")
}

/// Starts a worker, with a socket as its stdin, and one pipe as its stdout and stderr.
fn spawn(launch: &Launch, role: Role, setup_hash: u64, is_repetition: bool) -> io::Result<WorkerProcess> {
    let (stream, worker_stream) = UnixStream::pair()?;
    stream.set_read_timeout(Some(POLL_INTERVAL))?;
    let (pipe, writer) = io::pipe()?;

    let mut command = Command::new(&launch.program);
    command.arg(COMMAND).stdin(OwnedFd::from(worker_stream)).stdout(writer.try_clone()?).stderr(writer);
    if role.side == Side::Second {
        let linked = std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"LD_"));
        command.env_clear().envs(linked).envs(SECOND_ENVIRONMENT).current_dir("/");
    }
    if role.isolates {
        isolation::fix_addresses(&mut command);
    }
    // Ctrl-C must reach only the sweep, which then ends its workers.
    command.process_group(0);
    let child = spawn_from_lasting_thread(command)?;

    // The output of a repeated run has been shown already. The second side makes no other runs.
    let shown = match role.side {
        _ if is_repetition => launch.shown.muted(),
        Side::Second => launch.shown.muted(),
        Side::Alone => launch.shown.unlimited(),
        Side::First | Side::Measuring => launch.shown.clone(),
    };
    let output = Output::read(pipe, shown);

    Ok(WorkerProcess {
        finished_runs: 0,
        longest_run: Duration::ZERO,
        setup_hash,
        role,
        child,
        stream,
        inbox: Inbox::default(),
        output,
        fatal: None,
        files: HostFiles::default(),
    })
}
