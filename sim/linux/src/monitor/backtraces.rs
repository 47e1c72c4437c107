//! Describes the threads of a program for failures and for the trace: their backtraces, and what they are waiting for.

use loader::{Context, Frame, GOROOT, is_generated};
use seedbed_core::base::failure::short;
use seedbed_core::base::{Time, rust};
use seedbed_core::trace::{Kind, Payload, Preemption};
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, Passthrough};

use super::{MAX_LISTED, goroutines};
use crate::abi::Sysno;
use crate::fd::console::printable;
use crate::process::{Process, Thread};

/// The most frames of one thread that a failure shows.
pub(super) const MAX_FRAMES: usize = 12;

/// Whether a source file belongs to the standard library of Rust or Go. The tests of Go's library do not count.
pub(super) fn is_file_of_std(file: &str) -> bool {
    rust::is_file_of_std(file) || (file.starts_with(GOROOT) && !file.ends_with("_test.go"))
}

/// Whether a frame belongs to the program, and not to std, the C library or code that Go has generated.
pub(super) fn is_own(frame: &Frame) -> bool {
    let is_std = |name: &str| {
        let is_of_std = matches!(rust::crate_of(name), Some("std" | "core" | "alloc" | "atomics"));
        is_of_std || name.starts_with("__rust") || name.starts_with("__tsan")
    };
    if !frame.is_in_executable {
        return false;
    }
    match &frame.site {
        Some((file, _)) => !is_file_of_std(file) && !is_generated(file),
        // Without debug information there is only the name.
        None => !is_std(&frame.function) && !["main", "_start"].contains(&&*frame.function),
    }
}

/// A copy of a frame with the short form of its file's path.
pub(super) fn shortened(frame: &Frame) -> Frame {
    Frame { site: frame.site.as_ref().map(|(file, line)| (short(file).to_owned(), *line)), ..frame.clone() }
}

/// Formats a backtrace, with one line for each of the program's own frames. If there are none, all frames are shown.
pub(crate) fn show(frames: &[Frame]) -> String {
    let has_own = frames.iter().any(is_own);
    let shown = frames.iter().filter(|frame| !has_own || is_own(frame)).take(MAX_FRAMES);
    shown.map(|frame| format!("\n    {}", shortened(frame))).collect()
}

/// The frames of each thread, innermost first. There are none once the process has ended.
fn backtraces(process: &Process, contexts: &[Context]) -> Vec<Vec<Frame>> {
    let _passthrough = Passthrough::begin();
    let _busy = Busy::in_simulator();
    process.memory().space().map_or(Vec::new(), |space| space.backtraces(&contexts.iter().collect::<Vec<_>>()))
}

/// The frames of a thread, innermost first.
pub(crate) fn frames(thread: &Thread) -> Vec<Frame> {
    let context = thread.context().clone();
    frames_at(&thread.process, context)
}

/// The frames that a thread had when it had these registers.
pub(super) fn frames_at(process: &Process, context: Context) -> Vec<Frame> {
    backtraces(process, &[context]).concat()
}

/// Each thread with what it waits for, and its backtrace. Threads in the same place share one backtrace. The
/// goroutines of a Go program follow, and replace the threads that are idle in its scheduler.
pub(super) fn describe_threads(process: &Process) -> String {
    /// The lines that name some threads, and their backtrace.
    struct Place {
        threads: String,
        backtrace: String,
    }

    let goroutines = goroutines::describe(goroutines::all(process));
    let mut threads = process.threads();
    if !goroutines.is_empty() && !process.is_stopped() {
        let idles = |call| matches!(call, Sysno::futex | Sysno::nanosleep | Sysno::epoll_wait | Sysno::epoll_pwait);
        threads.retain(|thread| !thread.call.number.get().is_some_and(idles));
    }

    let contexts: Vec<Context> = threads.iter().map(|thread| thread.context().clone()).collect();
    let backtraces = backtraces(process, &contexts);
    // If any stack has the program's own code, the backtraces of a runtime's threads, such as libtest's, are omitted.
    let has_own = !goroutines.is_empty() || backtraces.iter().flatten().any(is_own);
    let mut places: Vec<Place> = Vec::new();
    for (thread, frames) in threads.iter().zip(&backtraces).take(MAX_LISTED) {
        let is_shown = !has_own || frames.iter().any(is_own);
        let backtrace = if is_shown { show(frames) } else { String::new() };
        let line = format!("\n  {} {}", thread.title(), activity(thread));
        match places.iter_mut().find(|place| place.backtrace == backtrace) {
            Some(place) => place.threads.push_str(&line),
            None => places.push(Place { threads: line, backtrace }),
        }
    }
    String::from_iter(places.into_iter().map(|place| place.threads + &place.backtrace)) + &goroutines
}

/// A process with all frames of all its threads and goroutines. Unlike a failure, this leaves nothing out.
pub(super) fn all_stacks(process: &Process) -> String {
    let mut text = format!("process {}: {}\n", process.id, printable(&process.title()).trim_end());
    let mut add = |title: String, frames: &[Frame]| {
        text += &format!("  {title}\n");
        text.extend(frames.iter().map(|frame| format!("    {}\n", shortened(frame))));
    };
    let threads = process.threads();
    let contexts = Vec::from_iter(threads.iter().map(|thread| thread.context().clone()));
    for (thread, frames) in threads.iter().zip(backtraces(process, &contexts)) {
        add(format!("{} {}", thread.title(), activity(thread)), &frames);
    }
    for goroutine in goroutines::all(process) {
        add(format!("goroutine {} [{}]", goroutine.status.id, goroutine.status.state), &goroutine.frames);
    }
    text
}

/// What a thread is doing, as the rest of a sentence that begins with its name.
fn activity(thread: &Thread) -> String {
    use Sysno::*;
    let (_, [first, ..]) = thread.context().call();
    if thread.process.is_stopped() {
        return "is stopped by SIGSTOP".to_owned();
    }
    if thread.process.futexes.is_waiting(thread) {
        return format!("waits for {}", awaited(thread, first));
    }
    match thread.call.number.get() {
        Some(call @ (read | readv | recvfrom | recvmsg | write | writev | sendto | sendmsg | connect | accept4)) => {
            format!("waits in {call} on descriptor {}", first as i32)
        }
        Some(call) => format!("waits in {call}"),
        None if thread.cpu.is_polling.get() => "polls".to_owned(),
        None => "runs".to_owned(),
    }
}

/// What a thread waits for at the futex with an address: the end of another thread, a mutex with its holder, or else
/// just the futex.
fn awaited(thread: &Thread, address: usize) -> String {
    let threads = thread.process.threads();
    // pthread_join(3) waits on the word that the kernel clears when the thread exits: see set_tid_address(2).
    if let Some(joined) = threads.iter().find(|other| other.clear_on_exit.get().address == address) {
        return format!("the end of {}", joined.title());
    }
    let Some(owner) = mutex_owner(thread, address) else { return format!("the futex at {address:#x}") };
    match threads.iter().find(|other| other.id == owner) {
        Some(holder) if holder.id == thread.id => format!("the mutex at {address:#x}, which it holds itself"),
        Some(holder) => format!("the mutex at {address:#x}, which {} holds", holder.title()),
        None => format!("the mutex at {address:#x}, which thread {owner} has not unlocked before its end"),
    }
}

/// The id of the thread that holds the `pthread_mutex_t` of glibc at an address, if the memory there looks like one.
/// The locks of Rust, Go and musl do not record their holders.
fn mutex_owner(thread: &Thread, address: usize) -> Option<i32> {
    /// The state of a lock for which threads wait.
    const CONTENDED: i32 = 2;
    /// The bits of the kind that may be set: 0x3 for normal, recursive, error-checking or adaptive, and 0x300 for the
    /// flags of lock elision.
    const KNOWN_KIND_BITS: i32 = 0x303;
    /// Linux's `PID_MAX_LIMIT`.
    const MAX_IDS: i32 = 1 << 22;

    let [state, _recursions, owner, users, kind]: [i32; 5] = thread.memory.read(address).ok()?;
    let is_mutex = state == CONTENDED && users > 0 && kind & !KNOWN_KIND_BITS == 0;
    // Ids are assigned in increasing order, so no thread has a lower one than its process.
    let possible_owners = thread.process.id..thread.process.id + MAX_IDS;
    (is_mutex && possible_owners.contains(&owner)).then_some(owner)
}

/// Writes a preemption to the trace, with the name of its site if it has one. It takes the time `away`, or else lasts
/// until the fault `preempt` ends.
pub(crate) fn record_preemption(thread: &Thread, away: Option<Time>, site: Option<&str>) {
    if !world::with(|world| world.kernel.shows(Kind::Preempt)) {
        return;
    }
    let (frame, goroutine) = thread.process.memory().space().map_or((None, None), |space| {
        let _passthrough = Passthrough::begin();
        let _busy = Busy::in_simulator();
        let context = thread.context();
        (space.find_frame(&context, is_own), space.running_goroutine(&context))
    });

    let who = goroutine.map_or_else(|| thread.title(), |id| format!("goroutine {id}"));
    let shown = frame.as_ref().map_or(String::new(), |frame| format!(" {}", shortened(frame)));
    let named = site.map_or(String::new(), |site| format!(" ({site})"));
    let verb = away.map_or("is held".to_owned(), |away| format!("was preempted for {away:#}"));
    let text = format!("{who} {verb}{shown}{named}");

    let place = frame.filter(|frame| frame.site.is_some()).map(|frame| shortened(&frame).to_string());
    let preemption = Preemption { thread: who, away_ns: away.map(Time::nanos), place, site: site.map(str::to_owned) };
    let payload = Payload::Preemption(Box::new(preemption));
    world::with(|world| world.record_with(world.kernel.here(), Kind::Preempt, |_| (text, payload)));
}
