//! Forks the simulator's own process in the middle of a run.
//!
//! The child is an exact copy of the run: its world, and the memory of all its programs. Both processes can go on
//! independently, so a cluster that has been booted once can have many continuations.
//!
//! # Invariants
//!
//! 1. **The child has only the run's thread.** The other threads of the parent may have held locks at the moment of the
//!    fork. The C library releases its own, and the run must need no others. The thread that would join the run's
//!    thread does not exist in the child, so the child must end with [`Parent::exit`].
//! 2. **The child regains what fork(2) does not inherit**: Syscall User Dispatch, the timer that finds spin loops, and
//!    a descriptor of its own pagemap.
//! 3. **The two share no memory that a program can change.** The child copies each file in the host's memory, and maps
//!    the copy in place of the original. The parent waits for that. If a mapping cannot be replaced, the fork fails.
//! 4. **The child has no effect on the host**, apart from the messages that it sends to its parent. A run writes no
//!    files, and reads the host's files only through mappings and at explicit offsets.
//! 5. **No child outlives its parent** by more than a moment. It is killed when its [`Child`] is dropped. If the parent
//!    dies, a waiting child sees the end of its socket, and a running one gets the signal of [`Parent::die_with`].
//!
//! A violation of the first invariant shows as a child that uses no CPU time, which [`Child::receive`] gives up on.

use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// The interval at which a waiting parent looks at its child.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A child that has used no CPU time in this many intervals is deadlocked. That is ten seconds, which allows for a host
/// that is swapping.
const MAX_IDLE_POLLS: u32 = 200;

/// The unit of the times in proc_pid_stat(5), which is the same on all architectures that can run programs.
const CLOCK_TICK: Duration = Duration::from_millis(10);

static IS_CHILD: AtomicBool = AtomicBool::new(false);

static IN_CHILDREN: OnceLock<fn() -> bool> = OnceLock::new();

/// Sets the function with which the loader of programs establishes the second and the third invariant in each later
/// child. If it returns false, the fork fails. Only the first call has an effect.
pub fn call_in_children(restore: fn() -> bool) {
    IN_CHILDREN.get_or_init(|| restore);
}

/// Whether this process was created by [`fork`].
pub fn is_child() -> bool {
    IS_CHILD.load(Ordering::Relaxed)
}

/// The result of [`fork`] in each of the two processes: its handle of the other one.
pub enum Forked {
    /// This is the original process.
    InParent(Child),
    /// This is the copy.
    InChild(Parent),
}

/// Forks the process. The calling thread must be the only one that is executing a run, and its calls of the C library
/// must reach the host instead of the simulation.
///
/// # Errors
///
/// If the host refuses another process, or the child cannot get memory of its own. No child is left then.
pub fn fork() -> io::Result<Forked> {
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_read_timeout(Some(POLL_INTERVAL))?;
    // SAFETY: the child gets a copy of all memory. It never returns to code that expects other threads, because
    // `Parent` ends the process when it is dropped.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        0 => {
            IS_CHILD.store(true, Ordering::Relaxed);
            drop(ours);
            let parent = Parent(theirs);
            if !become_independent() {
                parent.exit();
            }
            // The parent waits for this empty message, so that it changes no shared memory before the child has a copy.
            parent.send(&[]);
            Ok(Forked::InChild(parent))
        }
        pid => {
            drop(theirs);
            let child = Child { pid: pid as u32, is_reaped: Mutex::new(false), stream: ours };
            match child.receive(child.pid, &|_| true) {
                Some(_) => Ok(Forked::InParent(child)),
                None => Err(io::Error::other("the child cannot continue the run")),
            }
        }
    }
}

/// Establishes the second and the third invariant in a new child, and returns whether that has worked.
fn become_independent() -> bool {
    // Even without programs, the run's own raw calls are trapped.
    #[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    crate::dispatch::trap_system_calls();
    // A parent supervises its child through `/proc`.
    cfg!(target_os = "linux") && IN_CHILDREN.get().is_none_or(|restore| restore())
}

/// What a process has used since its parent began to wait for it.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// Its process id on the host.
    pub pid: u32,
    /// Its CPU time, in the program and in the kernel.
    pub cpu: Duration,
}

/// A child process, which is killed on drop.
pub struct Child {
    pid: u32,
    is_reaped: Mutex<bool>,
    stream: UnixStream,
}

impl Child {
    /// Its process id on the host.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Sends a message. If the child is gone, [`Child::receive`] reports that.
    pub fn send(&self, message: &[u8]) {
        _ = write_message(&self.stream, message);
    }

    /// Waits for the child's next message, and returns `None` if it ends without one.
    ///
    /// While it waits, it supervises the process `working`, which is the child itself or a child of the child. It kills
    /// that process if it is deadlocked, or if `may_continue` returns false, which is called twenty times a second.
    pub fn receive(&self, working: u32, may_continue: &dyn Fn(Usage) -> bool) -> Option<Vec<u8>> {
        let initial_cpu = cpu_time(working).unwrap_or_default();
        let mut latest_cpu = initial_cpu;
        let mut idle_polls = 0;
        read_message(&self.stream, &mut || {
            // A process that has ended has no entry in `/proc`, and its parent is about to report that.
            let Some(cpu) = cpu_time(working) else { return };
            idle_polls = if cpu == latest_cpu { idle_polls + 1 } else { 0 };
            latest_cpu = cpu;

            let is_deadlocked = idle_polls > MAX_IDLE_POLLS;
            if is_deadlocked || !may_continue(Usage { pid: working, cpu: cpu.saturating_sub(initial_cpu) }) {
                kill(working);
            }
        })
    }

    /// Waits for the child's next message without limits. This is for a caller whose own parent supervises the child.
    pub fn receive_unsupervised(&self) -> Option<Vec<u8>> {
        read_message(&self.stream, &mut || {})
    }

    /// Waits until the child has exited, but no longer than `timeout`.
    pub fn await_exit(&self, timeout: Duration) {
        is_closed_within(&self.stream, timeout);
    }

    /// Kills the child and waits for it, which adds its CPU time to that of this process's children.
    pub fn end(&self) {
        let mut is_reaped = self.is_reaped.lock().unwrap_or_else(PoisonError::into_inner);
        // Once the child is reaped, its id may belong to another process.
        if *is_reaped {
            return;
        }
        *is_reaped = true;

        kill(self.pid);
        // SAFETY: waitpid(2) accepts a null pointer for the status, and then accesses no memory.
        let wait = || unsafe { libc::waitpid(self.pid as i32, std::ptr::null_mut(), 0) };
        while wait() == -1 && io::Error::last_os_error().kind() == ErrorKind::Interrupted {}
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.end();
    }
}

/// The connection of a child to its parent. Dropping it ends the process.
pub struct Parent(UnixStream);

impl Parent {
    /// Sends a message, or ends the process if the parent is gone.
    pub fn send(&self, message: &[u8]) {
        if write_message(&self.0, message).is_err() {
            self.exit();
        }
    }

    /// Waits for the parent's next message, or ends the process if the parent is gone.
    pub fn receive(&self) -> Vec<u8> {
        read_message(&self.0, &mut || {}).unwrap_or_else(|| self.exit())
    }

    /// Lets Linux kill this process when its parent dies.
    ///
    /// That happens as soon as the *thread* that has forked it exits (see `PR_SET_PDEATHSIG` in prctl(2)). A child that
    /// must outlive that thread calls this function later, when the main thread has adopted it.
    pub fn die_with(&self) {
        crate::isolation::die_with_parent();

        // A parent that has died before the call sends no signal, but its end of the socket is closed.
        if is_closed_within(&self.0, Duration::ZERO) {
            self.exit();
        }
    }

    /// Ends the process without running any destructor or handler, which belong to the parent.
    pub fn exit(&self) -> ! {
        crate::fatal::exit(0)
    }
}

impl Drop for Parent {
    fn drop(&mut self) {
        self.exit();
    }
}

/// Whether the other end closes a socket in time. poll(2) reports that as `POLLHUP` even if no events are requested.
fn is_closed_within(stream: &UnixStream, timeout: Duration) -> bool {
    let mut socket = libc::pollfd { fd: stream.as_raw_fd(), events: 0, revents: 0 };
    // SAFETY: the pointer refers to one `pollfd`, and the count is 1.
    unsafe { libc::poll(&raw mut socket, 1, timeout.as_millis() as i32) == 1 }
}

fn kill(pid: u32) {
    // SAFETY: the arguments are integers, so the call accesses no memory.
    unsafe { libc::kill(pid as i32, libc::SIGKILL) };
}

/// The CPU time of the calling thread, which is the time that a snapshot of its run would save. Its calls of the C
/// library must reach the host.
pub fn cpu_time_of_thread() -> Option<Duration> {
    cpu_time("thread-self")
}

/// The CPU time of an entry of `/proc`. The clocks of clock_getcpuclockid(3) cannot be read on the thread of a run.
#[allow(clippy::disallowed_methods, reason = "it concerns the host")]
fn cpu_time(pid: impl std::fmt::Display) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name of the command, which is field 2, may contain spaces. `utime` and `stime` are fields 14 and 15.
    let (_, after_name) = stat.rsplit_once(") ")?;
    let ticks: Option<u32> = after_name.split(' ').skip(11).take(2).map(|field| field.parse::<u32>().ok()).sum();
    Some(CLOCK_TICK * ticks?)
}

/// Writes the length of a message, and then its bytes.
fn write_message(mut stream: &UnixStream, message: &[u8]) -> io::Result<()> {
    stream.write_all(&[&(message.len() as u64).to_le_bytes(), message].concat())
}

/// Reads a message, and calls `on_timeout` whenever the timeout of the socket expires.
fn read_message(mut stream: &UnixStream, on_timeout: &mut dyn FnMut()) -> Option<Vec<u8>> {
    let mut fill = |mut buffer: &mut [u8]| {
        while !buffer.is_empty() {
            match stream.read(buffer).map_err(|error| error.kind()) {
                Ok(read @ 1..) => buffer = &mut buffer[read..],
                Err(ErrorKind::WouldBlock) => on_timeout(),
                Err(ErrorKind::Interrupted) => {}
                Ok(0) | Err(_) => return None,
            }
        }
        Some(())
    };
    let mut len = [0; size_of::<u64>()];
    fill(&mut len)?;
    let mut message = vec![0; u64::from_le_bytes(len) as usize];
    fill(&mut message)?;
    Some(message)
}
