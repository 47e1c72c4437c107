//! The main loop of a thread. Each thread of a program is a task of the simulator, which runs the program's code until
//! it traps, handles that trap (a system call, a breakpoint, a fault or the end of a time slice), and resumes the code.

use std::future::{Future, pending, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use loader::{Breakpoint, Counters, Fault, TestEvent, Trap};
use seedbed_core::api::task;
use seedbed_core::kernel::{CALL_STEPS, Site, SiteKind, Slice};
use seedbed_core::observation::occurrence::Occurrence;
use seedbed_core::trace::Kind;
use seedbed_core::trace::digest::Tag;
use seedbed_core::world::profile::Consumer;
use seedbed_core::world::progress::{self, Work};
use seedbed_core::world::{self, fatal};

use super::polling::CallEffect;
use super::slices::Slices;
use super::{errno, interpreters, occurrences, preempt};
use crate::abi::errno::ENOSYS;
use crate::abi::{Result, Sysno};
use crate::binfmt::watched_functions;
use crate::fd::control;
use crate::host::declined::decline;
use crate::monitor::{choices, deadlocks, failures, goroutines, leaks, runtimes};
use crate::process::mappings::MAX_DIRTY;
use crate::process::memory::VirtualMemory;
use crate::process::{FollowUp, Thread};
use crate::syscalls::inotify::Observed;
use crate::syscalls::{describe, dispatch};

/// Starts a thread, as a task of the running node.
pub(super) fn start(thread: &Rc<Thread>) {
    let task = task::spawn(run_as_current(thread.clone())).abort_handle();
    thread.join_process(task);
}

/// Runs a thread, and makes it the result of [`Thread::running`] whenever its task is being polled.
async fn run_as_current(thread: Rc<Thread>) {
    let mut this = Rc::downgrade(&thread);
    let mut run = pin!(run(&thread));
    poll_fn(|cx| {
        let outer = Thread::replace_running(std::mem::take(&mut this));
        progress::switch_to(Work::Trap(thread.call.number.get().map(|call| call.name())));
        let poll = run.as_mut().poll(cx);
        this = Thread::replace_running(outer);
        poll
    })
    .await;
}

/// Alternates between the program's code and the handling of its traps, until the thread exits.
async fn run(thread: &Thread) {
    let task = &thread.task;
    let memory = thread.process.memory();
    let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
    task.waker.replace(waker);
    let mut slices = Slices::new();
    slices.begin(thread);
    // A cluster test can add triggers while the thread is running.
    let watches_calls = world::with(|world| !world.listeners.watch.syscalls.is_empty()) || control::exists();
    let mut calls_beside_others = 0;

    while !task.has_exited() {
        // This wait registers no waker, because `SIGCONT` wakes all threads of the process.
        poll_fn(|_| if thread.process.is_stopped() { Poll::Pending } else { Poll::Ready(()) }).await;
        if let Err(signal) = thread.deliver_signals() {
            return failures::end_by_signal(thread, *signal).await;
        }
        if thread.process.is_stopped() {
            continue;
        }

        // The watchdog's profile attributes real time either to the simulator or to the program.
        if progress::step() {
            world::with(|world| world.sample_work());
        }
        progress::switch_to(Work::Program);
        let trap = resume(thread, &memory, &mut slices);
        if progress::step() {
            sample_program(thread);
        }
        progress::switch_to(Work::Trap(None));

        // The first store to a clean page of a shared mapping faults, and is repeated once the page is dirty.
        let is_page_fault = match trap {
            Trap::Signal(Fault { signal: libc::SIGSEGV, address, .. }) => memory.make_dirty(address, 1),
            _ => false,
        };
        // One instruction may store to several pages, so they stay dirty until a trap of another kind.
        let allowed_dirty = if is_page_fault { MAX_DIRTY } else { 0 };
        if memory.dirty_pages() > allowed_dirty {
            save_stores(thread).await;
        }
        if is_page_fault || task.has_exited() {
            continue;
        }

        match trap {
            Trap::Call => {
                answer(thread, &memory, &mut slices, watches_calls).await;
                if slices.preempts_at_sites && !task.has_exited() {
                    interpreters::after_call(thread, &memory, &mut calls_beside_others);
                }
            }
            Trap::Preempt => {
                let space = memory.space().filter(|space| space.has_atomic_sites());
                let site = space.and_then(|space| space.site_of_atomic(&thread.context()));
                if let Some(site) = site {
                    choices::before_atomic(thread, &site);
                    slices.hit_atomic(thread, &site);
                }
            }
            Trap::Breakpoint => hit_breakpoint(thread, &memory, &mut slices).await,
            Trap::FirstCall => {
                let name = memory.space().and_then(|space| space.function_at(thread.context().instruction()));
                let name = name.expect("the thread has stopped at the entry of a function");
                let prefixes = watched_functions().map(|functions| functions.prefixes_of(&name)).unwrap_or_default();
                let call = Occurrence::FirstCall { name: &name, prefixes: &prefixes };
                occurrences::announce(thread, call, &mut slices).await;
            }
            Trap::Spin => {
                let instruction = thread.context().instruction();
                let has_breakpoint = memory.change("mprotect", |space| space.break_spin_loop(instruction)) == Ok(true);
                // Generated code cannot get a breakpoint, but the loader has proved that the loop changes nothing.
                if !has_breakpoint {
                    slices.end_as_poller(thread);
                }
            }
            Trap::Random => {
                let space = memory.space().expect("a process ends after its threads");
                thread.context().set_random(&space, thread.random_word());
                slices.spend(thread, CALL_STEPS);
            }
            Trap::Delay => delay(thread, &memory, &mut slices),
            Trap::Counter => {
                slices.has_read_clock = true;
                let reading = thread.time_stamp_counter();
                thread.context().set_counter(thread.memory, reading);
                slices.spend(thread, if thread.is_in_linker() { 0 } else { CALL_STEPS });
            }
            Trap::Signal(fault) if Some(fault.signal) == fatal::hang_signal() => failures::exit_hanging(thread),
            Trap::Signal(fault) => {
                if let Err(signal) = thread.deliver_fault(fault) {
                    return failures::end_by_signal(thread, *signal).await;
                }
                slices.spend(thread, CALL_STEPS);
            }
        }

        if let Some(test) = &thread.process.tree.test {
            deadlocks::watch(&thread.process, test);
        }
        if thread.cpu.budget.get() <= 0 && !task.has_exited() {
            slices.renew(thread).await;
        }
    }
}

/// Handles one round of a loop that does nothing but `pause`.
///
/// Computation takes no virtual time, so a runtime that times such a loop would make it longer and longer, without end.
/// A round therefore takes time if the thread has just read a clock. Any other loop is a backoff that nobody measures,
/// and is not worth a trap in each round.
fn delay(thread: &Thread, memory: &VirtualMemory, slices: &mut Slices) {
    if slices.has_read_clock {
        thread.context().skip_pause();
        slices.spend(thread, CALL_STEPS);
        thread.cpu.end_slice();
    } else if let Some(space) = memory.space() {
        space.release_delay_loop(thread.context().instruction());
    }
}

/// Charges the time of the watchdog's latest ticks to the program's own code.
#[cold]
fn sample_program(thread: &Thread) {
    let name = thread.process.name().to_string();
    world::with(|world| world.sample(Consumer::Program { name, node: world.name_of(world.kernel.here()) }));
}

/// Runs the program's code until it traps.
#[inline(always)]
fn resume(thread: &Thread, memory: &VirtualMemory, slices: &mut Slices) -> Trap {
    let process = &thread.process;
    let space = memory.space().expect("a process ends after its threads");
    let mut context = thread.context();
    let mut budget = thread.cpu.budget.get();
    if space.has_atomic_sites() {
        budget = budget.min(slices.steps_until_site(thread));
    }
    let clock = process.clocks.before_next_reading();
    let mut counters = Counters { budget, clock };
    let trap = context.resume(&space, &mut counters);

    process.clocks.set_last_reading(counters.clock);
    slices.has_read_clock |= counters.clock != clock;
    thread.call.is_in_linker.set(space.linker().contains(&context.instruction()));
    // The program can write to its counters, so their values are not trusted.
    let spent = budget.saturating_sub(counters.budget).clamp(0, Slice::LONGEST.steps.into());
    slices.spend(thread, spent as u32);
    trap
}

async fn hit_breakpoint(thread: &Thread, memory: &VirtualMemory, slices: &mut Slices) {
    let instruction = thread.context().instruction();
    let breakpoint = memory.space().and_then(|space| space.breakpoint_at(instruction).cloned());
    let charge = |slices: &mut Slices| {
        world::with(|world| world.host.breakpoint_hits += 1);
        slices.spend(thread, CALL_STEPS);
    };
    match breakpoint.expect("the thread has stopped at a breakpoint") {
        Breakpoint::Synchronization { name, is_in_go_library } => {
            charge(slices);
            slices.hit(thread, Site { name: &name, kind: kind_of_site(is_in_go_library) });
        }
        Breakpoint::Access(access) => {
            // The loader removes this breakpoint after some hits, and the hit that does so must be ignored.
            let counts = memory.space().is_some_and(|space| space.pass_access(instruction, &access));
            if counts {
                charge(slices);
                slices.hit(thread, Site { name: &access.name, kind: SiteKind::Own });
            }
        }
        Breakpoint::Dispatch(access) => {
            // A test runner executes far more bytecodes between two tests than these do in their threads.
            if thread.process.thread_count() == 1 {
                access.exhaust();
            }
            if memory.space().is_some_and(|space| space.pass_access(instruction, &access)) {
                charge(slices);
                interpreters::hit_dispatch(thread, memory, slices, &access.name);
            }
        }
        Breakpoint::SpinLoop => charge(slices),
        Breakpoint::Test(event) => report_test_event(thread, event),
        // This breakpoint costs no steps, so that watching a function does not change the run.
        Breakpoint::Function(names) => {
            for name in names {
                occurrences::announce(thread, Occurrence::Function(&name), slices).await;
            }
        }
    }
}

fn kind_of_site(is_in_library: bool) -> SiteKind {
    if is_in_library { SiteKind::Library } else { SiteKind::Own }
}

/// Passes an event of a Go test executable to the monitor. Only the main process is checked for leaks and deadlocks,
/// since a test executable in a child process is merely a helper of the test.
fn report_test_event(thread: &Thread, event: TestEvent) {
    let process = &thread.process;
    let test = if process.is_main() { process.tree.test.as_ref() } else { None };
    match (event, test) {
        (TestEvent::Schedule | TestEvent::Draw, _) => choices::before_go_function(thread, test, event),
        (TestEvent::Failure, _) => {
            goroutines::record(process);
            test.and_then(|test| test.on_failure.get()).inspect(|on_failure| on_failure());
        }
        (TestEvent::Start, Some(test)) => leaks::begin_tests(process, test),
        (TestEvent::Exit, Some(test)) => leaks::end_tests(thread, test),
        (TestEvent::Timeout, Some(_)) => deadlocks::check_at_timeout(process),
        (_, None) => {}
    }
}

/// Writes the dirty pages of shared mappings to the page cache. If that fails, the process dies of `SIGBUS`.
async fn save_stores(thread: &Thread) {
    if let Err(store) = thread.process.memory().save_stores(thread.memory).await {
        failures::fail_store(thread, store);
    }
}

/// Answers the system call that the thread has made.
#[inline(always)]
async fn answer(thread: &Thread, memory: &VirtualMemory, slices: &mut Slices, watches_calls: bool) {
    let (number, args) = thread.context().call();
    let Some(call) = Sysno::new(number) else {
        thread.finish_call(Err(decline(format_args!("the system call {number}"), ENOSYS)));
        return slices.spend(thread, CALL_STEPS);
    };

    // If a runtime has begun to print a crash report, this call may show that the report is complete.
    if !thread.unfinished.report.borrow().is_empty() {
        runtimes::before_call(thread, call, args);
        if thread.task.has_exited() {
            return;
        }
    }
    // A Go test may also fail by `log.Fatal`, which just exits. Its goroutines are recorded while they still exist.
    if call == Sysno::exit_group && args[0] as u8 != 0 {
        goroutines::record(&thread.process);
    }

    if let Some(test) = &thread.process.tree.test {
        choices::before_call(thread, test, call, args).await;
    }

    let watched = if watches_calls { occurrences::watched_calls(thread, call, args) } else { Vec::new() };
    let mut error = None;
    if !watched.is_empty() {
        error = occurrences::announce_entry(thread, call, args, &watched, slices).await;
        // A fault that has killed the process here must also prevent the call.
        if thread.task.has_exited() || thread.process.is_dying() {
            return;
        }
    }

    thread.call.number.set(Some(call));
    progress::switch_to(Work::Trap(Some(call.name())));
    slices.has_read_clock = matches!(call, Sysno::clock_gettime | Sysno::gettimeofday);
    let observed = if thread.process.inotify.is_empty() { None } else { Observed::before(thread, call, args) };
    let result = match error {
        None => dispatch(thread, call, args).await,
        Some(name) => Box::pin(errno::fail(thread, call, args, &name)).await,
    };
    if let (Some(observed), Ok(result)) = (observed, result) {
        observed.report(thread, result);
    }

    // The handlers of clone(2) and execve(2) only prepare the new thread, because they are in a lower layer.
    match thread.call.follow_up.take() {
        None => {}
        Some(FollowUp::Child(child)) => {
            if child.process.id == thread.process.id {
                interpreters::prepare_for_thread(thread, memory);
            }
            start(&child);
            let process = child.process.clone();
            drop(child);
            if process.id != thread.process.id {
                thread.wait_for_vfork(&process).await;
            }
        }
        Some(FollowUp::Exec(loaded)) => {
            // The call is recorded first, because the trace reads its arguments from the memory of the old program.
            if record(thread, call, args, result, slices) == AfterCall::Crashed {
                return pending().await;
            }
            let main = Box::pin(thread.exec(*loaded)).await;
            return start(&main);
        }
    }

    thread.finish_call(result);
    // The call may have read into a shared mapping.
    if memory.dirty_pages() > 0 {
        save_stores(thread).await;
    }
    // How the dynamic linker searches for libraries depends on the host, so its calls leave no mark on a run.
    if thread.is_in_linker() || thread.task.has_exited() {
        return thread.call.number.set(None);
    }

    let next = record(thread, call, args, result, slices);
    thread.call.number.set(None);
    thread.call.has_deadline.set(false);
    if next == AfterCall::Crashed {
        return pending().await;
    }

    for seen in watched.iter().filter(|_| result.is_ok()) {
        occurrences::announce(thread, Occurrence::SyscallExit(seen), slices).await;
    }
    if next == AfterCall::Preempted {
        preempt::await_end(thread).await;
    }
    if slices.counts_hits && is_site(call) && !is_of_rust_runtime(memory, call) {
        let kind = kind_of_site(thread.process.exe().file.contents.is_go());
        slices.hit(thread, Site { name: call.name(), kind });
    }

    // Signals are delivered before the thread yields, so that no other takes the one that has interrupted this call.
    if let Err(signal) = thread.deliver_signals() {
        return failures::end_by_signal(thread, *signal).await;
    }
    let has_cloned = slices.preempts_at_sites && matches!(call, Sysno::clone | Sysno::fork);
    if (next == AfterCall::Yield || has_cloned) && !thread.task.has_exited() {
        task::yield_now().await;
        slices.resume();
    }
}

/// Whether a call is a site, after which a thread can be preempted. The excluded calls are those with which a runtime
/// manages its memory and its threads. They are frequent, and the code that follows them has breakpoints of its own.
fn is_site(call: Sysno) -> bool {
    use Sysno::*;
    let manages_memory = matches!(call, mmap | munmap | mremap | mprotect | madvise | brk);
    let manages_signals = matches!(call, rt_sigaction | rt_sigprocmask | rt_sigreturn | sigaltstack | tgkill);
    let waits = matches!(call, futex | nanosleep | sched_yield | epoll_wait | epoll_pwait);
    !(manages_memory || manages_signals || waits || matches!(call, getpid | gettid | clock_gettime | gettimeofday))
}

/// Whether Rust's runtime makes a call to start a thread. A preemption there would only move the threads apart.
fn is_of_rust_runtime(memory: &VirtualMemory, call: Sysno) -> bool {
    use Sysno::*;
    let starts_thread = matches!(call, clone3 | rseq | set_robust_list | sched_getaffinity | prctl);
    starts_thread && memory.space().is_some_and(|space| space.has_atomic_sites())
}

/// How a thread goes on after a system call.
#[derive(PartialEq, Eq)]
enum AfterCall {
    Continue,
    /// A task with a higher priority is ready, or something that the call has sent on loopback must arrive first.
    Yield,
    /// The fault `preempt` is waiting for a thread of the node.
    Preempted,
    /// A fault has crashed the node during the call.
    Crashed,
}

/// Adds a call to the digest and the trace, and charges it to the thread.
#[inline(always)]
fn record(thread: &Thread, call: Sysno, args: [usize; 6], result: Result, slices: &mut Slices) -> AfterCall {
    world::with(|world| {
        slices.spend_on_call(thread, CallEffect::of(call, result), world.kernel.polls);

        // The "result" of rt_sigreturn(2) is a restored register of the program. It may be uninitialised, so it must
        // stay out of the digest.
        let value = if call == Sysno::rt_sigreturn { 0 } else { result.unwrap_or_else(|error| !error.0 as usize) };
        world.kernel.hash(Tag::Syscall, call.id() as u64, value as u64);
        world.record(world.kernel.here(), Kind::Syscall, |_| {
            format!("thread {} {}", thread.id, describe(thread.memory, call, args, result))
        });

        let has_looped_back = std::mem::take(&mut world.net.has_looped_back);
        if !world.kernel.current.alive {
            AfterCall::Crashed
        } else if world.preemptions.forced.pending(world.kernel.here()).is_some() && is_site(call) {
            AfterCall::Preempted
        } else if has_looped_back || world.kernel.is_outranked() {
            AfterCall::Yield
        } else {
            AfterCall::Continue
        }
    })
}
