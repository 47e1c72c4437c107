//! The task of a thread. It resumes the thread, and handles the trap with which the thread comes back.

use std::future::{Future, pending, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use platform::loader::{Counters, Trap};
use seedbed_core::api::task;
use seedbed_core::kernel::{CALL_STEPS, Slice};
use seedbed_core::trace::Kind;
use seedbed_core::trace::digest::Tag;
use seedbed_core::world;

use super::slices::Burst;
use crate::abi::errno::REFUSED;
use crate::abi::{Result, Sysno};
use crate::machine::declined;
use crate::monitor::failures;
use crate::process::Thread;
use crate::process::mappings::MAX_DIRTY;
use crate::process::signals::FatalSignal;
use crate::syscalls::dispatch;

/// Starts a thread, as a task of the running node.
pub(super) fn start(thread: &Rc<Thread>) {
    thread.join_process(task::spawn(run_visibly(thread.clone())).abort_handle());
}

/// Runs a thread, which is [`Thread::running`] during each poll.
async fn run_visibly(thread: Rc<Thread>) {
    let mut this = Rc::downgrade(&thread);
    let mut run = pin!(run(&thread));
    poll_fn(|cx| {
        let outer = Thread::replace_running(std::mem::take(&mut this));
        let poll = run.as_mut().poll(cx);
        this = Thread::replace_running(outer);
        poll
    })
    .await;
}

async fn run(thread: &Thread) {
    let (task, memory) = (&thread.task, &thread.process.memory);
    task.waker.replace(poll_fn(|cx| Poll::Ready(cx.waker().clone())).await);
    let mut burst = Burst::default();
    let mut slice = burst.begin_slice(thread);
    while !task.has_exited() {
        // A call that a signal has interrupted is made again, without a return to the program.
        let trap = if thread.signals.is_interrupted.get() { Trap::Call } else { resume(thread, &mut burst) };
        world::progress::step();

        // The first store to a clean page of a shared mapping faults, and is repeated once the page is dirty.
        let is_page_fault =
            matches!(trap, Trap::Signal { number: libc::SIGSEGV, address } if memory.make_dirty(address, 1));
        // That instruction may need several pages at once, so they stay dirty until the next other trap.
        let allowed_dirty = if is_page_fault { MAX_DIRTY } else { 0 };
        if memory.dirty_pages() > allowed_dirty {
            save_stores(thread).await;
        }
        if is_page_fault || task.has_exited() {
            continue;
        }

        match trap {
            Trap::Call => answer(thread, &mut burst).await,
            Trap::Preempt => {}
            Trap::Counter => {
                let reading = thread.time_stamp_counter();
                thread.context().set_counter(thread.memory, reading);
                burst.spend(thread, if thread.is_in_linker() { 0 } else { CALL_STEPS });
            }
            Trap::Signal { number, address } => failures::fail_signaled(thread, number, address),
        }
        if thread.cpu.budget.get() <= 0 && !task.has_exited() {
            burst.end_slice(thread, slice).await;
            slice = burst.begin_slice(thread);
        }
        while thread.has_signal() && !task.has_exited() {
            if let Err(FatalSignal(signal)) = thread.deliver_signal() {
                failures::fail_signaled(thread, signal, 0);
            }
        }
    }
}

/// Runs the program's code until it traps.
#[inline(always)]
fn resume(thread: &Thread, burst: &mut Burst) -> Trap {
    let process = &thread.process;
    let space = process.memory.space().expect("a process ends after its threads");
    let mut context = thread.context();
    let budget = thread.cpu.budget.get();
    let mut counters = Counters { budget, clock: process.clocks.last_reading() };
    let trap = context.resume(&space, &mut counters);
    process.clocks.set_last_reading(counters.clock);
    thread.call.is_in_linker.set(space.linker().contains(&context.instruction()));
    // The program can write to its counters, so their values are not trusted.
    burst.spend(thread, budget.saturating_sub(counters.budget).clamp(0, Slice::LONGEST.steps.into()) as u32);
    trap
}

async fn save_stores(thread: &Thread) {
    if let Err(store) = thread.process.memory.save_stores(thread.memory).await {
        failures::fail_store(thread, store);
    }
}

/// Answers the system call that the thread has made.
#[inline(always)]
async fn answer(thread: &Thread, burst: &mut Burst) {
    let (number, args) = thread.context().call();
    let call = Sysno::new(number);
    // This call replaces all registers, so it has no result.
    if call == Some(Sysno::rt_sigreturn) {
        if let Err(FatalSignal(signal)) = thread.leave_handler() {
            failures::fail_signaled(thread, signal, 0);
        }
        return;
    }
    thread.call.number.set(call);
    let Some(call) = call else {
        let why = "Linux has no call of this number, or it is newer than the simulator";
        return failures::fail_refused(thread, number, why);
    };
    let result = dispatch(thread, call, args).await;
    if result == Err(REFUSED) {
        return failures::fail_refused(thread, number, &thread.call.refusal.take());
    }
    if let Some(child) = thread.call.child.take() {
        start(&child);
    }
    thread.finish_call(result);
    // The call may have read into a shared mapping.
    if thread.process.memory.dirty_pages() > 0 {
        save_stores(thread).await;
    }
    // How the dynamic linker searches for libraries depends on the machine, so its calls leave no mark on a run.
    if thread.is_in_linker() || thread.task.has_exited() {
        return thread.call.number.set(None);
    }

    let next = record(thread, call, args, result, burst);
    thread.call.number.set(None);
    burst.spend(thread, CALL_STEPS);
    if call == Sysno::sched_yield {
        burst.spend_on_yield();
    }
    match next {
        AfterCall::Continue => {}
        AfterCall::Yield => {
            task::yield_now().await;
            burst.resume();
        }
        AfterCall::Crashed => pending().await,
    }
}

/// How a thread goes on after a system call.
enum AfterCall {
    Continue,
    /// A task with a higher priority is ready, or something that the call has sent on loopback must arrive first.
    Yield,
    /// A fault has crashed the node during the call.
    Crashed,
}

/// Adds a call to the digest, the trace and the declined calls.
#[inline(always)]
fn record(thread: &Thread, call: Sysno, args: [usize; 6], result: Result, burst: &mut Burst) -> AfterCall {
    if let Err(error) = result {
        declined::note_error(call, args, error);
    }
    world::with(|world| {
        burst.restart_after_wait(world.kernel.polls);
        world.kernel.hash(Tag::Syscall, call.id() as u64, result.unwrap_or_else(|error| !error.0 as usize) as u64);
        world.record(world.kernel.here(), Kind::Syscall, |_| describe(thread, call, args, result));
        let has_sent = std::mem::take(&mut world.net.has_looped_back);
        if !world.kernel.current.alive {
            AfterCall::Crashed
        } else if has_sent || world.kernel.is_outranked() {
            AfterCall::Yield
        } else {
            AfterCall::Continue
        }
    })
}

/// A line of trace, such as `thread 101 read(0x3, 0x300000a01000, 0x2000) = 5`.
#[cold]
fn describe(thread: &Thread, call: Sysno, [a, b, c, ..]: [usize; 6], result: Result) -> String {
    let result = match result {
        // So large a number is an address.
        Ok(value) if value >= 1 << 32 => format!("{value:#x}"),
        Ok(value) => value.to_string(),
        Err(error) => error.to_string(),
    };
    format!("thread {} {call}({a:#x}, {b:#x}, {c:#x}) = {result}", thread.id)
}
