//! A thread of a program is a task of the kernel, which resumes it and answers its calls.
//!
//! # Time
//!
//! A thread runs in steps: a counted atomic is one, and a system call is [`CALL_STEPS`]. The scheduler grants it a
//! slice of steps. At the end of the slice the thread sleeps for the time that the steps took, so other threads run
//! meanwhile as on other processors, and a loop on a flag or on the clock ends.

use std::cell::{Cell, RefCell, RefMut};
use std::future::{Future, pending, poll_fn};
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

use loader::{Counters, Memory, Plain, Trap};

use super::futex::Key;
use super::mappings::MAX_DIRTY;
use super::{End, Process, next_id, signals};
use crate::api::task::{self, AbortHandle};
use crate::api::time::{self, Instant};
use crate::base::{Errno, Time};
use crate::kernel::{CALL_NS, CALL_STEPS, Slice};
use crate::linux::errno::*;
use crate::linux::{Result, Sysno, declined, require};
use crate::trace::digest::Tag;
use crate::trace::record::Kind;
use crate::world;

/// The slices of a thread that does not wait double after each this many, up to [`Slice::LONGEST`].
const SLICES_TO_DOUBLE: u32 = 32;

thread_local!(static RUNNING: RefCell<Weak<Thread>> = const { RefCell::new(Weak::new()) });

pub(crate) struct Thread {
    pub(crate) process: Rc<Process>,
    pub(crate) id: i32,
    pub(crate) memory: Memory,
    /// A buffer for transfers.
    pub(crate) scratch: Cell<Vec<u8>>,
    /// Its registers.
    pub(super) context: RefCell<loader::Thread>,
    pub(super) name: RefCell<String>,
    pub(super) signals: signals::OfThread,
    /// The call that it is in.
    pub(super) call: Cell<Option<Sysno>>,
    /// Whether that call is one of the dynamic linker.
    is_in_linker: Cell<bool>,
    /// Why that call was refused.
    refusal: Cell<String>,
    /// What it has printed of a line, or of the report of a panic.
    pub(super) unfinished_output: Cell<String>,
    /// What it has written of a line of assertions.
    pub(super) unfinished_assertion: Cell<Vec<u8>>,
    /// The steps that are left of its slice, and all that it has taken.
    budget: Cell<i64>,
    pub(super) steps: Cell<u64>,
    /// The number of random words that it has drawn.
    draws: Cell<u64>,
    /// The word that is cleared at its exit, for those who join it.
    clear_on_exit: Cell<usize>,
    task: Cell<Option<AbortHandle>>,
    pub(super) waker: RefCell<Waker>,
    has_exited: Cell<bool>,
}

/// What a thread has done since it last waited.
#[derive(Default)]
struct Burst {
    /// The number of polls when it was last seen running.
    polls: u64,
    /// The steps whose time has not passed yet.
    steps: u64,
    slices: u32,
    time: Duration,
}

/// The time that steps take on a processor that no fault slows down.
pub(super) fn cpu_time(steps: u64) -> Duration {
    Duration::from_nanos(steps * CALL_NS / u64::from(CALL_STEPS))
}

/// The random words of a thread from an index on. Each thread of each incarnation has a stream of its own.
pub(super) fn random_words(thread: i32, from: u64) -> impl Iterator<Item = u64> {
    let (key, incarnation) =
        world::with(|world| (world.node(world.kernel.here()).random, world.kernel.current.incarnation));
    (from..=u64::MAX).map(move |index| key.draw(u64::from(incarnation) << 32 | thread as u64, index).0)
}

/// A crash or the end of the run ends a process even if its `Child` was leaked. Its image would block all later runs.
impl Drop for Thread {
    fn drop(&mut self) {
        if !self.has_exited.get() && self.process.threads().is_empty() {
            self.process.end(End::Signaled(libc::SIGKILL));
        }
    }
}

impl Thread {
    pub(super) fn new(process: Rc<Process>, id: i32, memory: Memory, context: loader::Thread) -> Rc<Thread> {
        let (scratch, name, signals, call, is_in_linker, refusal, unfinished_output) = Default::default();
        let (budget, steps, draws, clear_on_exit, task, has_exited, unfinished_assertion) = Default::default();
        let (context, waker) = (RefCell::new(context), RefCell::new(Waker::noop().clone()));
        Rc::new(Thread {
            process,
            id,
            memory,
            scratch,
            context,
            name,
            signals,
            call,
            is_in_linker,
            refusal,
            unfinished_output,
            unfinished_assertion,
            budget,
            steps,
            draws,
            clear_on_exit,
            task,
            waker,
            has_exited,
        })
    }

    pub(super) fn start(self: &Rc<Self>) {
        self.process.threads.borrow_mut().push(Rc::downgrade(self));
        self.task.set(Some(task::spawn(self.clone().run_visibly()).abort_handle()));
    }

    pub(super) fn abort(&self) {
        self.has_exited.set(true);
        self.task.get().inspect(|task| task.abort());
    }

    pub(super) fn context(&self) -> RefMut<'_, loader::Thread> {
        self.context.borrow_mut()
    }

    /// The thread that is being polled. A sink of records cannot ask the world, which is borrowed while it runs.
    pub(crate) fn running() -> Option<Rc<Thread>> {
        RUNNING.with_borrow(Weak::upgrade)
    }

    /// Runs, and is [`Thread::running`] in each poll.
    async fn run_visibly(self: Rc<Self>) {
        let mut this = Rc::downgrade(&self);
        let mut run = pin!(self.run());
        poll_fn(|cx| {
            let outer = RUNNING.replace(std::mem::take(&mut this));
            let poll = run.as_mut().poll(cx);
            this = RUNNING.replace(outer);
            poll
        })
        .await;
    }

    async fn run(self: Rc<Self>) {
        self.waker.replace(poll_fn(|cx| Poll::Ready(cx.waker().clone())).await);
        let mut burst = Burst::default();
        let mut slice = self.next_slice(&mut burst);
        while !self.has_exited.get() {
            let trap = if self.signals.is_interrupted.get() { Trap::Call } else { self.resume(&mut burst) };
            world::progress::step();
            let is_page_fault = self.handle_page_fault(trap);
            // The instruction that has faulted may need several pages at once.
            if self.dirty_pages() > if is_page_fault { MAX_DIRTY } else { 0 } {
                self.save_stores().await;
            }
            match trap {
                _ if is_page_fault || self.has_exited.get() => continue,
                Trap::Call => self.answer(&mut burst).await,
                Trap::Preempt => {}
                Trap::Counter => {
                    let reading = self.counter();
                    self.context().set_counter(self.memory, reading);
                    self.spend(if self.is_in_linker() { 0 } else { CALL_STEPS }, &mut burst);
                }
                Trap::Signal { number, address } => self.fault(number, address),
            }
            if self.budget.get() <= 0 && !self.has_exited.get() {
                self.preempt(slice, &mut burst).await;
                slice = self.next_slice(&mut burst);
            }
            while self.has_signal() && !self.has_exited.get() {
                self.deliver_signal();
            }
        }
    }

    #[inline(always)]
    fn resume(&self, burst: &mut Burst) -> Trap {
        let (image, mut context) = (self.process.image.borrow(), self.context());
        let mut counters = Counters { budget: self.budget.get(), clock: self.process.last_reading() };
        let image = image.as_ref().expect("a process ends after its threads");
        let trap = context.resume(image, &mut counters);
        self.process.last_reading.set(counters.clock);
        self.is_in_linker.set(image.linker().contains(&context.instruction()));
        self.spend(
            self.budget.get().saturating_sub(counters.budget).clamp(0, Slice::LONGEST.steps.into()) as u32,
            burst,
        );
        trap
    }

    #[inline(always)]
    fn spend(&self, steps: u32, burst: &mut Burst) {
        self.budget.update(|budget| budget - i64::from(steps));
        burst.steps += u64::from(steps);
        [&self.steps, &self.process.steps].into_iter().for_each(|sum| sum.update(|sum| sum + u64::from(steps)));
    }

    /// Answers the call that the thread has made.
    #[inline(always)]
    async fn answer(&self, burst: &mut Burst) {
        let (number, args) = self.context().call();
        if number == Sysno::rt_sigreturn.id() as usize {
            return self.sigreturn();
        }
        self.call.set(Sysno::new(number));
        let result = match self.call.get() {
            Some(call) => self.call(call, args).await,
            None => Err(self.refuse("Linux has no call of this number, or it is newer than the simulator")),
        };
        if result == Err(REFUSED) {
            return self.fail_refused(number, &self.refusal.take());
        }
        self.finish_call(result);
        // The call may have read into a shared mapping.
        if self.dirty_pages() > 0 {
            self.save_stores().await;
        }
        // How the dynamic linker searches for libraries depends on the machine, so its calls leave no mark on a run.
        if self.is_in_linker.get() || self.has_exited.get() {
            return self.call.set(None);
        }
        if let (Some(call), Err(error)) = (self.call.get(), result) {
            declined::note_error(call, args, error);
        }
        let (is_alive, must_yield) = world::with(|world| {
            if world.kernel.polls != burst.polls {
                *burst = Burst { polls: world.kernel.polls, ..Burst::default() };
            }
            world.kernel.hash(Tag::Syscall, number as u64, result.unwrap_or_else(|error| !error.0 as usize) as u64);
            if world.kernel.shows(Kind::Syscall) {
                world.record(world.kernel.here(), Kind::Syscall, |_| self.describe_call(args, result));
            }
            // What the call has sent on loopback arrives before it returns.
            let has_sent = std::mem::take(&mut world.net.has_looped_back);
            (world.kernel.current.alive, has_sent || world.kernel.is_outranked())
        });
        self.spend(CALL_STEPS, burst);
        if self.call.take() == Some(Sysno::sched_yield) {
            // A loop of yields must not take millions of polls to let a second pass.
            burst.steps += u64::from(burst.slices.min(4096));
        }
        if !is_alive {
            // A fault has crashed the node in this call.
            pending::<()>().await;
        } else if must_yield {
            task::yield_now().await;
            burst.polls = world::with(|world| world.kernel.polls);
        }
    }

    async fn preempt(&self, slice: Slice, burst: &mut Burst) {
        let steps = std::mem::take(&mut burst.steps);
        burst.slices += 1;
        burst.time += cpu_time(steps);
        if burst.time > self.process.program.livelock {
            return self.fail_livelock(self.process.program.livelock);
        }
        let (away, before) = (world::with(|world| world.kernel.time_of_steps(steps)), self.process.steps.get());
        let away = away.saturating_add(slice.stall);
        time::sleep(Duration::from_nanos(away)).await;
        if self.process.steps.get() != before && world::with(|world| world.kernel.shows(Kind::Preempt)) {
            self.record_preemption(Time::from_nanos(away));
        }
    }

    fn next_slice(&self, burst: &mut Burst) -> Slice {
        let is_alone = self.process.threads.borrow().len() == 1;
        let (slice, polls) = world::with(|world| {
            (if is_alone { Slice::LONGEST } else { world.kernel.next_slice() }, world.kernel.polls)
        });
        let steps = u64::from(slice.steps) << (burst.slices / SLICES_TO_DOUBLE).min(31);
        // Doubled slices are even. They would always end a loop at one place, and starve the waiters for a lock there.
        let spins = !is_alone && burst.slices >= SLICES_TO_DOUBLE && burst.time >= Duration::from_millis(1);
        let is_odd = spins && random_words(self.id, !self.steps.get()).next().is_some_and(|word| word % 2 == 1);
        self.budget.set(steps.min(Slice::LONGEST.steps.into()) as i64 - i64::from(is_odd));
        burst.polls = polls;
        slice
    }

    /// Waits until an attempt has a result; `None` after the deadline. An attempt without one registers the waker.
    ///
    /// A signal ends the wait with [`ERESTARTSYS`].
    pub(crate) async fn wait(
        &self,
        deadline: Option<Instant>,
        attempt: &mut dyn FnMut(&Waker) -> Option<Result>,
    ) -> Result<Option<usize>> {
        let mut sleep = deadline.map(time::sleep_until);
        poll_fn(|cx| {
            if let Some(result) = attempt(cx.waker()) {
                Poll::Ready(result.map(Some))
            } else if self.has_signal() {
                Poll::Ready(Err(ERESTARTSYS))
            } else {
                sleep.as_mut().map_or(Poll::Pending, |sleep| Pin::new(sleep).poll(cx).map(|()| Ok(None)))
            }
        })
        .await
    }

    /// The error of a call that is not simulated. `why` also says what to do.
    #[cold]
    pub(crate) fn refuse(&self, why: impl Into<String>) -> Errno {
        self.refusal.set(why.into());
        REFUSED
    }

    pub(crate) fn is_in_linker(&self) -> bool {
        self.is_in_linker.get()
    }

    /// Stores a result, unless the caller has passed a null pointer for it.
    pub(crate) fn put<T: Plain>(&self, address: usize, value: T) -> Result {
        Ok(if address == 0 { 0 } else { self.memory.write(address, value).map(|()| 0)? })
    }

    pub(crate) fn random_bytes(&self) -> impl Iterator<Item = u8> {
        random_words(self.id, self.draws.get())
            .inspect(|_| self.draws.update(|draws| draws + 1))
            .flat_map(u64::to_le_bytes)
    }

    /// clone(2) of a thread. The C library has made its stack and its thread-locals.
    pub(crate) fn clone_thread(
        &self,
        flags: i32,
        stack: usize,
        (parent_at, child_at): (usize, usize),
        tls: usize,
    ) -> Result {
        let (has, shared) =
            (|flag| flags & flag != 0, libc::CLONE_VM | libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_SIGHAND);
        require(flags & shared == shared && stack != 0, EINVAL)?;
        let mut context = self.context().child(stack);
        if has(libc::CLONE_SETTLS) {
            context.set_thread_pointer(self.memory, tls).map_err(|_| EPERM)?;
        }
        let child = Thread::new(self.process.clone(), next_id(), self.memory, context);
        self.put(if has(libc::CLONE_PARENT_SETTID) { parent_at } else { 0 }, child.id)?;
        self.put(if has(libc::CLONE_CHILD_SETTID) { child_at } else { 0 }, child.id)?;
        child.clear_on_exit.set(if has(libc::CLONE_CHILD_CLEARTID) { child_at } else { 0 });
        child.name.replace(self.name.borrow().clone());
        child.signals.blocked.set(self.signals.blocked.get());
        child.start();
        // Either thread may run next, and the slice may be that of a thread which was alone.
        self.budget.set(0);
        Ok(child.id as usize)
    }

    pub(crate) fn exit(&self, code: u8) -> Result {
        self.has_exited.set(true);
        self.process.threads.borrow_mut().retain(|thread| !std::ptr::eq(thread.as_ptr(), self));
        if self.process.threads.borrow().is_empty() {
            return self.exit_group(code);
        }
        if self.memory.write(self.clear_on_exit.get(), 0u32).is_ok() {
            self.process.wake_futex(Key::Address(self.clear_on_exit.get()), 1, u32::MAX);
        }
        self.process.check_for_deadlock();
        Ok(0)
    }

    pub(crate) fn exit_group(&self, code: u8) -> Result {
        if code != 0 && self.is_in_linker() {
            self.process.fail_linking();
        }
        self.process.end(End::Exited(code));
        Ok(0)
    }

    pub(crate) fn sched_yield(&self) -> Result {
        self.budget.set(0);
        Ok(0)
    }

    pub(crate) fn set_tid_address(&self, address: usize) -> Result {
        self.clear_on_exit.set(address);
        Ok(self.id as usize)
    }

    pub(crate) fn arch_prctl(&self, operation: usize, address: usize) -> Result {
        const ARCH_SET_FS: usize = 0x1002;
        // The C library probes for shadow stacks.
        require(operation == ARCH_SET_FS, EINVAL)?;
        self.context().set_thread_pointer(self.memory, address).map(|()| 0).map_err(|_| EPERM)
    }
}
