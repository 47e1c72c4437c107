//! The time slices of a thread.
//!
//! A thread runs in steps: a counted atomic is one, and a system call is `CALL_STEPS`. The scheduler grants it a slice
//! of steps. At the end of the slice the thread sleeps for the time that the steps took, so other threads run meanwhile
//! as on other processors, and a loop on a flag or on the clock ends.

use std::time::Duration;

use seedbed_core::api::time;
use seedbed_core::base::Time;
use seedbed_core::kernel::Slice;
use seedbed_core::trace::Kind;
use seedbed_core::world;

use crate::monitor::{backtraces, failures};
use crate::process::clocks::cpu_time;
use crate::process::{Thread, random_words};

/// The slices of a thread that does not wait double after each this many, up to [`Slice::LONGEST`].
const SLICES_TO_DOUBLE: u32 = 32;

/// The most steps that are added to one sched_yield(2).
const MAX_YIELD_STEPS: u32 = 4096;

/// What a thread has done since it last waited.
#[derive(Default)]
pub(super) struct Burst {
    /// The number of polls of the kernel when the thread was last seen running. If that has changed, it has waited.
    polls: u64,
    /// The steps whose time has not passed yet.
    steps: u64,
    slices: u32,
    time: Duration,
}

impl Burst {
    /// Charges steps to the thread and its process.
    #[inline(always)]
    pub(super) fn spend(&mut self, thread: &Thread, steps: u32) {
        thread.cpu.budget.update(|budget| budget - i64::from(steps));
        thread.cpu.steps.update(|sum| sum + u64::from(steps));
        thread.process.clocks.steps.update(|sum| sum + u64::from(steps));
        self.steps += u64::from(steps);
    }

    /// Lets each further yield take longer. A loop of yields must not take millions of polls to let a second pass.
    pub(super) fn spend_on_yield(&mut self) {
        self.steps += u64::from(self.slices.min(MAX_YIELD_STEPS));
    }

    /// Begins a new burst if the thread has waited in a call. `polls` is the kernel's number of polls.
    #[inline(always)]
    pub(super) fn restart_after_wait(&mut self, polls: u64) {
        if polls != self.polls {
            *self = Burst { polls, ..Burst::default() };
        }
    }

    /// Continues the burst after other tasks have run, although the thread has not waited for anything.
    pub(super) fn resume(&mut self) {
        self.polls = world::with(|world| world.kernel.polls);
    }

    /// Gives the thread its next slice.
    pub(super) fn begin_slice(&mut self, thread: &Thread) -> Slice {
        let is_alone = thread.process.thread_count() == 1;
        let slice = if is_alone { Slice::LONGEST } else { world::with(|world| world.kernel.next_slice()) };
        let doublings = (self.slices / SLICES_TO_DOUBLE).min(31);
        let steps = (u64::from(slice.steps) << doublings).min(Slice::LONGEST.steps.into());
        // Doubled slices are even. They would always end a loop at one place, and starve the waiters for a lock there.
        // So the slice of a thread that spins is one step shorter half of the time.
        let spins = !is_alone && doublings > 0 && self.time >= Duration::from_millis(1);
        let is_shortened = spins && toss_coin(thread);
        thread.cpu.budget.set(steps as i64 - i64::from(is_shortened));
        self.resume();
        slice
    }

    /// Ends a slice, and sleeps for the time that its steps took.
    pub(super) async fn end_slice(&mut self, thread: &Thread, slice: Slice) {
        let process = &thread.process;
        let steps = std::mem::take(&mut self.steps);
        self.slices += 1;
        self.time += cpu_time(steps);
        if self.time > process.program.livelock {
            return failures::fail_livelock(thread, process.program.livelock);
        }
        let away = world::with(|world| world.kernel.time_of_steps(steps)).saturating_add(slice.stall);
        let steps_before = process.clocks.steps.get();
        time::sleep(Duration::from_nanos(away)).await;
        let have_others_run = process.clocks.steps.get() != steps_before;
        if have_others_run && world::with(|world| world.kernel.shows(Kind::Preempt)) {
            backtraces::record_preemption(thread, Time::from_nanos(away));
        }
    }
}

/// A random bit from the far end of the thread's stream, so that the program's own draws stay as they are.
fn toss_coin(thread: &Thread) -> bool {
    random_words(thread.id, !thread.cpu.steps.get()).next().is_some_and(|word| word % 2 == 1)
}
