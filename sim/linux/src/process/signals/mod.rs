//! Signals: the actions of a process, the masks of its threads, and the sending of a signal, which includes the choice
//! of the thread that receives it. See signal(7).
//!
//! | file | contents |
//! |---|---|
//! | `pending` | the queue of a thread or a process |
//! | `delivery` | the entry into a handler and the return from it; interrupted calls |
//! | `signalfd`, `sigio` | signalfd(2); the signal of `O_ASYNC` |
//! | `timers` | the timers that send signals |

mod delivery;
mod pending;
pub(crate) mod sigio;
pub(crate) mod signalfd;
pub(crate) mod timers;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

pub(crate) use delivery::FatalSignal;
use delivery::{CRASHING, HandledFault, Restart};
use libc::{SIG_DFL, SIG_IGN};
use loader::SignalStack;
use pending::Pending;
use seedbed_core::base::wait_queue::{IN, WaitQueue};

use super::{Process, StateChange, Thread};
use crate::abi::signal::{Action, SIGNALS, SigInfo, SignalSet, UNBLOCKABLE, set_of};
use crate::fd::stream::announce;

/// The signals that are ignored by default.
const IGNORED_BY_DEFAULT: [i32; 4] = [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH];

/// The signals that stop a process by default.
const STOPPING: [i32; 4] = [libc::SIGSTOP, libc::SIGTSTP, libc::SIGTTIN, libc::SIGTTOU];

/// The signal state that the threads of a process share.
#[derive(Default)]
pub(crate) struct OfProcess {
    /// The signals whose action was set.
    actions: RefCell<BTreeMap<i32, Action>>,
    pending: Pending,
    /// The signal that is ending the process. As on Linux, each thread then has a pending `SIGKILL`.
    fatal: Cell<Option<SigInfo>>,
    /// Announces each signal for the process or one of its threads, also if it is blocked.
    pub arrivals: Rc<WaitQueue>,
}

/// The signal state of one thread.
#[derive(Default)]
pub(crate) struct OfThread {
    blocked: Cell<SignalSet>,
    pending: Pending,
    /// Whether it was chosen to take the pending signals of the process. This corresponds to Linux's `TIF_SIGPENDING`.
    is_chosen: Cell<bool>,
    /// The mask to restore after a call with a temporary mask, such as ppoll(2). This is Linux's `saved_sigmask`.
    saved: Cell<Option<SignalSet>>,
    /// Set if a signal has interrupted the last call, which has no result yet.
    restart: Cell<Option<Restart>>,
    /// The stack of sigaltstack(2). Its size is 0 while there is none.
    alternate_stack: Cell<SignalStack>,
    /// The last fault that a handler was given.
    fault: RefCell<Option<HandledFault>>,
}

impl OfProcess {
    pub(super) fn fork(&self) -> OfProcess {
        OfProcess { actions: self.actions.clone(), ..OfProcess::default() }
    }

    /// Restores the default of each signal that is not ignored, as execve(2) does.
    pub(super) fn reset_handlers(&self) {
        let mut actions = self.actions.borrow_mut();
        actions.retain(|_, action| action.handler == SIG_IGN);
        actions.values_mut().for_each(|action| *action = Action { handler: SIG_IGN, ..Action::DEFAULT });
    }

    /// The signals that are pending for the process as a whole.
    pub(crate) fn pending_set(&self) -> SignalSet {
        self.pending.set()
    }

    pub(crate) fn action(&self, signal: i32) -> Action {
        self.actions.borrow().get(&signal).copied().unwrap_or(Action::DEFAULT)
    }

    pub(crate) fn is_handled(&self, signal: i32) -> bool {
        ![SIG_DFL, SIG_IGN].contains(&self.action(signal).handler)
    }

    pub(crate) fn is_ignored(&self, signal: i32) -> bool {
        let handler = self.action(signal).handler;
        handler == SIG_IGN || (handler == SIG_DFL && IGNORED_BY_DEFAULT.contains(&signal))
    }
}

impl Process {
    /// Sets the action of a signal. If the signal is now ignored, its pending instances are discarded, as POSIX
    /// requires.
    pub(crate) fn set_action(&self, signal: i32, action: Action) {
        if self.signals.is_ignored(signal) {
            self.timers.rearm_ignored(signal);
        }
        self.signals.actions.borrow_mut().insert(signal, Action { mask: action.mask & !UNBLOCKABLE, ..action });
        if self.signals.is_ignored(signal) {
            self.discard_signals(&|info| info.signal == signal);
        }
    }

    fn discard_signals(&self, is_unwanted: &dyn Fn(&SigInfo) -> bool) {
        self.signals.pending.discard(is_unwanted);
        self.threads().iter().for_each(|thread| thread.signals.pending.discard(is_unwanted));
    }

    /// Drops the pending signal of a POSIX timer that is set again or deleted, as Linux does since 6.13.
    pub(crate) fn discard_signal_of_timer(&self, id: i32) {
        self.discard_signals(&|info| info.timer_id() == Some(id));
    }

    /// Whether a signal is ending the process, so that its threads must not do anything more.
    #[inline]
    pub(crate) fn is_dying(&self) -> bool {
        self.signals.fatal.get().is_some()
    }

    /// Performs the effects that a signal has on the whole process as soon as it is sent: it may stop, continue or kill
    /// the process. `receivers` are the threads that could take it. Returns whether the signal must still be queued.
    ///
    /// Linux does this in `prepare_signal` and `complete_signal`.
    fn prepare_for<'a>(&self, info: SigInfo, mut receivers: impl Iterator<Item = &'a Thread>) -> bool {
        let signal = info.signal;
        if self.has_ended() || self.is_dying() {
            return false;
        }
        let is_default = self.signals.action(signal).handler == SIG_DFL;
        let has_receiver = !self.is_stopped() && receivers.any(|thread| !thread.blocks(signal));

        // A stop signal and `SIGCONT` discard each other's pending instances, whatever their actions are.
        if STOPPING.contains(&signal) {
            self.discard_signals(&|pending| pending.signal == libc::SIGCONT);
            let stops = signal == libc::SIGSTOP || (is_default && (has_receiver || self.is_stopped()));
            if stops {
                self.stop(signal);
            }
            return !stops;
        }
        if signal == libc::SIGCONT {
            self.discard_signals(&|pending| STOPPING.contains(&pending.signal));
            let was_stopped = self.resume();
            if was_stopped {
                self.report(StateChange::Continued);
            }
        }

        // A signal such as `SIGABRT` takes effect only when it is delivered, so that the failure can name the thread.
        let is_fatal = is_default && !IGNORED_BY_DEFAULT.contains(&signal) && !CRASHING.contains(&signal);
        let terminates = is_fatal && (signal == libc::SIGKILL || has_receiver);
        if terminates {
            self.signals.fatal.set(Some(info));
            self.resume();
            for thread in self.threads() {
                thread.signals.pending.add(SigInfo::from_kernel(libc::SIGKILL));
                thread.task.wake();
            }
        }
        !terminates
    }

    /// Sends a signal to the process.
    pub(crate) fn send(&self, info: SigInfo) {
        let threads = self.threads();
        // An ignored signal is queued if it is blocked, because its action may change before it is unblocked. Like
        // Linux, this looks only at the mask of the first thread.
        let is_blocked = threads.first().is_some_and(|first| first.blocks(info.signal));
        let needs_queueing = self.prepare_for(info, threads.iter().map(Rc::as_ref));
        if needs_queueing && (is_blocked || !self.signals.is_ignored(info.signal)) {
            self.signals.pending.add(info);
            self.choose_receivers();
            announce(&self.signals.arrivals, IN);
        }
    }

    /// Wakes threads for the pending signals of the process. Each signal goes to the oldest thread that does not block
    /// it. Linux prefers the main thread too, but may choose any of the others.
    pub(super) fn choose_receivers(&self) {
        let mut unassigned = self.signals.pending.set();
        if unassigned == 0 {
            return;
        }
        for thread in self.threads() {
            let can_take_any = unassigned & !thread.blocked() != 0;
            if can_take_any {
                unassigned &= thread.blocked();
                thread.signals.is_chosen.set(true);
                thread.task.wake();
            }
        }
    }

    /// The number of signals that are queued for it and its threads.
    pub(crate) fn queued_signals(&self) -> usize {
        self.signals.pending.len() + self.threads().iter().map(|thread| thread.signals.pending.len()).sum::<usize>()
    }
}

impl Thread {
    /// Sends a signal to this thread.
    pub(crate) fn send(&self, info: SigInfo) {
        let is_wanted = self.blocks(info.signal) || !self.process.signals.is_ignored(info.signal);
        let needs_queueing = self.process.prepare_for(info, std::iter::once(self));
        if needs_queueing && is_wanted {
            self.signals.pending.add(info);
            if !self.blocks(info.signal) {
                self.task.wake();
            }
            announce(&self.process.signals.arrivals, IN);
        }
    }

    /// Takes the pending signals of the thread that it replaces in execve(2).
    pub(super) fn take_over_signals(&self, old: &Thread) {
        while let Some(info) = old.signals.pending.take(SignalSet::MAX) {
            self.signals.pending.add(info);
        }
    }

    /// Takes the alternate stack of the thread that has forked.
    pub(crate) fn inherit_alternate_stack(&self, parent: &Thread) {
        self.signals.alternate_stack.set(parent.signals.alternate_stack.get());
    }

    /// Sends a signal that the thread's own call has caused, such as `SIGPIPE`.
    pub(crate) fn raise(&self, signal: i32) {
        self.send(self.signal_info(signal, libc::SI_USER));
    }

    #[inline]
    pub(crate) fn blocked(&self) -> SignalSet {
        self.signals.blocked.get()
    }

    fn blocks(&self, signal: i32) -> bool {
        self.blocked() & set_of(signal) != 0
    }

    /// Replaces the mask. Of the signals that are pending for the process, this thread takes those that it does not
    /// block, and other threads are woken for those that it now blocks.
    pub(crate) fn set_blocked(&self, mask: SignalSet) {
        let before = self.signals.blocked.replace(mask & !UNBLOCKABLE);
        let shared = self.process.signals.pending.set();
        self.signals.is_chosen.set(shared & !self.blocked() != 0);
        let newly_blocked = self.blocked() & !before;
        if shared & newly_blocked != 0 {
            self.process.choose_receivers();
        }
    }

    /// Sets a temporary mask, as ppoll(2) does. The old mask is restored when the call returns, or, if a signal
    /// interrupts the call, when its handler returns.
    pub(crate) fn block_during_call(&self, mask: SignalSet) {
        self.signals.saved.set(Some(self.blocked()));
        self.set_blocked(mask);
        self.discard_ignored_signals();
    }

    /// Whether a signal interrupts the wait of this thread. An ignored signal does not, and is discarded.
    #[inline]
    pub(crate) fn is_interrupted(&self) -> bool {
        self.discard_ignored_signals();
        self.has_signal()
    }

    /// Discards the deliverable signals if all of them are ignored. Such signals were queued while they were blocked.
    #[inline]
    fn discard_ignored_signals(&self) {
        let mut deliverable = SIGNALS.filter(|signal| self.deliverable() & set_of(*signal) != 0);
        if self.has_signal() && deliverable.all(|signal| self.process.signals.is_ignored(signal)) {
            while self.take_signal(self.deliverable()).is_some() {}
        }
    }

    /// The signals that are pending for the thread or for its process.
    pub(crate) fn pending_signals(&self) -> SignalSet {
        self.signals.pending.set() | self.process.signals.pending.set()
    }

    /// The signals that are pending for the thread itself, whether or not they are also pending for its process.
    pub(crate) fn own_pending_signals(&self) -> SignalSet {
        self.signals.pending.set()
    }

    /// The unblocked signals that are pending for this thread, or for its process if this thread was chosen for them.
    #[inline]
    fn deliverable(&self) -> SignalSet {
        let shared = if self.signals.is_chosen.get() { self.process.signals.pending.set() } else { 0 };
        (self.signals.pending.set() | shared) & !self.blocked()
    }

    /// Whether a signal waits for its delivery to this thread.
    #[inline]
    pub(crate) fn has_signal(&self) -> bool {
        self.deliverable() != 0
    }

    /// Takes a pending signal of a set. Those of the thread come before those of the process.
    pub(crate) fn take_signal(&self, among: SignalSet) -> Option<SigInfo> {
        let mut info = self.signals.pending.take(among).or_else(|| self.process.signals.pending.take(among));
        if self.process.signals.pending.set() == 0 {
            self.signals.is_chosen.set(false);
        }
        if let Some(info) = &mut info {
            self.process.timers.rearm_for_dequeued(info);
        }
        info
    }
}
