//! Signals, as far as servers need them: handlers, masks, waits, and interrupted calls.
//!
//! A signal is delivered after a system call or a preemption. Signals are not queued, and carry no data. A fault is
//! never delivered: it fails the node.

use std::cell::{Cell, RefCell};

use libc::{SA_NODEFER, SA_RESETHAND, SA_RESTART, SIG_DFL, SIG_IGN};
use platform::loader::Context;

use super::{ExitStatus, Process, Thread};
use crate::abi::Result;
use crate::abi::errno::{EINTR, ERESTARTSYS};
use crate::abi::signal::{Action, SignalSet, UNBLOCKABLE, set_of};

/// The signal of `pthread_cancel`. The C library ignores it unless a thread of the process has sent it.
const SIGCANCEL: i32 = 32;

/// The signals that a daemon ignores by default, and those that mean a failure unless they are handled.
const HARMLESS: [i32; 7] =
    [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH, libc::SIGTSTP, libc::SIGTTIN, libc::SIGTTOU];

const FATAL: [i32; 6] = [libc::SIGABRT, libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE, libc::SIGTRAP];

/// A signal that the thread does not survive, and that is a failure of its node.
pub(crate) struct FatalSignal(pub i32);

#[derive(Default)]
pub(crate) struct OfProcess {
    /// The signals whose action was set.
    actions: RefCell<Vec<(i32, Action)>>,
    /// The signals that every thread blocked when they came.
    pending: Cell<SignalSet>,
}

#[derive(Default)]
pub(crate) struct OfThread {
    pub blocked: Cell<SignalSet>,
    pending: Cell<SignalSet>,
    /// The mask to restore after a call that has one of its own.
    saved: Cell<Option<SignalSet>>,
    /// Whether a signal has interrupted the last call, which has no result yet. It is made again unless it gets one.
    pub is_interrupted: Cell<bool>,
    /// One for each handler that is running, innermost last.
    frames: RefCell<Vec<Frame>>,
}

/// What the return of a handler restores.
struct Frame {
    /// The stack pointer with which the handler began.
    stack: usize,
    context: Context,
    blocked: SignalSet,
    restarts: bool,
}

impl OfProcess {
    pub(crate) fn action(&self, signal: i32) -> Action {
        self.actions.borrow().iter().find(|(known, _)| *known == signal).map_or(Action::DEFAULT, |(_, action)| *action)
    }

    pub(crate) fn set_action(&self, signal: i32, action: Action) {
        let mut actions = self.actions.borrow_mut();
        actions.retain(|(known, _)| *known != signal);
        actions.push((signal, action));
    }

    pub(super) fn is_handled(&self, signal: i32) -> bool {
        ![SIG_DFL, SIG_IGN].contains(&self.action(signal).handler)
    }

    fn is_ignored(&self, signal: i32) -> bool {
        let handler = self.action(signal).handler;
        handler == SIG_IGN || handler == SIG_DFL && HARMLESS.contains(&signal)
    }
}

impl Process {
    /// Sends a signal from 1 to 64. As on Linux, the oldest thread that does not block it gets it.
    pub(crate) fn send(&self, signal: i32) {
        let threads = self.threads();
        match threads.iter().find(|thread| thread.signals.blocked.get() & set_of(signal) == 0) {
            Some(thread) => thread.raise(signal),
            None => {
                self.signals.pending.update(|pending| pending | set_of(signal));
                for thread in &threads {
                    thread.task.wake();
                }
            }
        }
    }
}

impl Thread {
    /// Sends a signal to this thread.
    pub(crate) fn raise(&self, signal: i32) {
        if !self.process.signals.is_ignored(signal) || self.signals.blocked.get() & set_of(signal) != 0 {
            self.signals.pending.update(|pending| pending | set_of(signal));
            self.task.wake();
        }
    }

    #[inline]
    pub(crate) fn pending_signals(&self) -> SignalSet {
        self.signals.pending.get() | self.process.signals.pending.get()
    }

    /// Whether a signal waits for its delivery.
    #[inline]
    pub(crate) fn has_signal(&self) -> bool {
        self.pending_signals() & !self.signals.blocked.get() != 0
    }

    /// Takes the lowest pending signal of a set.
    pub(crate) fn take_signal(&self, among: SignalSet) -> Option<i32> {
        let signal = (1..=64).find(|signal| self.pending_signals() & among & set_of(*signal) != 0)?;
        let is_own = self.signals.pending.get() & set_of(signal) != 0;
        let pending = if is_own { &self.signals.pending } else { &self.process.signals.pending };
        pending.update(|set| set & !set_of(signal));
        Some(signal)
    }

    /// Replaces the mask until the call has returned, and the handler that interrupts it. A null pointer keeps it.
    pub(crate) fn block_during_call(&self, mask: usize) -> Result<()> {
        if mask != 0 {
            let mask = self.memory.read::<SignalSet>(mask)? & !UNBLOCKABLE;
            self.signals.saved.set(Some(self.signals.blocked.replace(mask)));
        }
        Ok(())
    }

    /// Gives the program the result of its call. After `ERESTARTSYS`, the signal's action decides on that.
    #[inline]
    pub(crate) fn finish_call(&self, result: Result) {
        self.signals.is_interrupted.set(result == Err(ERESTARTSYS));
        if result != Err(ERESTARTSYS) {
            self.context().set_result(result.map_or_else(|error| -error.0 as isize, |value| value as isize));
        }
        // After `EINTR`, the mask of the call stays until the handler has been entered.
        if result != Err(EINTR)
            && let Some(blocked) = self.signals.saved.take()
        {
            self.signals.blocked.set(blocked);
        }
    }

    /// Performs the action of a signal that waits for its delivery.
    pub(crate) fn deliver_signal(&self) -> std::result::Result<(), FatalSignal> {
        let Some(signal) = self.take_signal(!self.signals.blocked.get()) else { return Ok(()) };
        let action = self.process.signals.action(signal);
        // The mask that holds after the signal. The interrupted call may have had one of its own.
        let blocked = self.signals.saved.take().unwrap_or(self.signals.blocked.get());
        match action.handler {
            _ if self.process.signals.is_ignored(signal) => self.signals.blocked.set(blocked),
            SIG_DFL if FATAL.contains(&signal) => return Err(FatalSignal(signal)),
            SIG_DFL => self.process.end(ExitStatus::Signaled(signal)),
            _ => self.enter_handler(signal, action, blocked)?,
        }
        Ok(())
    }

    /// Lets the thread continue in the handler of a signal. Its return restores the mask `blocked`.
    fn enter_handler(&self, signal: i32, action: Action, blocked: SignalSet) -> std::result::Result<(), FatalSignal> {
        let is_interrupted = self.signals.is_interrupted.take();
        let restarts = is_interrupted && action.has(SA_RESTART);
        if is_interrupted && !restarts {
            self.context().set_result(-EINTR.0 as isize);
        }

        let (code, sender) = if signal == SIGCANCEL { (libc::SI_TKILL, self.process.id) } else { (libc::SI_USER, 0) };
        let information = [signal, code, sender].map(|field| field as u32 as usize);
        let in_handler = self.context().in_handler(self.memory, information, action.handler, action.restorer);
        // The stack has no room for the frame of the signal.
        let in_handler = in_handler.map_err(|_| FatalSignal(libc::SIGSEGV))?;
        let stack = in_handler.stack();
        let context = std::mem::replace(&mut *self.context(), in_handler);

        let mut frames = self.signals.frames.borrow_mut();
        // A handler that has left by `siglongjmp` never returns.
        frames.retain(|frame| frame.stack > stack);
        frames.push(Frame { stack, context, blocked, restarts });

        let own = if action.has(SA_NODEFER) { 0 } else { set_of(signal) };
        self.signals.blocked.update(|blocked| (blocked | action.mask | own) & !UNBLOCKABLE);
        if action.has(SA_RESETHAND) {
            self.process.signals.set_action(signal, Action::DEFAULT);
        }
        Ok(())
    }

    /// Returns from a handler, as rt_sigreturn(2) does.
    pub(crate) fn leave_handler(&self) -> std::result::Result<(), FatalSignal> {
        // The handler has popped its return address. Frames after its own belong to handlers that never returned.
        let stack = self.context().stack().wrapping_sub(size_of::<usize>());
        let mut frames = self.signals.frames.borrow_mut();
        let index = frames.iter().rposition(|frame| frame.stack == stack).ok_or(FatalSignal(libc::SIGSEGV))?;
        let frame = frames.drain(index..).next().expect("the frame was found");
        self.signals.blocked.set(frame.blocked);
        *self.context() = frame.context;
        self.signals.is_interrupted.set(frame.restarts);
        Ok(())
    }
}
