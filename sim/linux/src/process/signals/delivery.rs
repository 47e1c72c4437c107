//! Delivers pending signals to a thread: runs their handlers or default actions, and restarts interrupted calls. This
//! happens after a system call, after a preemption, and when an instruction faults.

use libc::{SA_NODEFER, SA_ONSTACK, SA_RESETHAND, SA_RESTART, SIG_DFL, SIGSEGV, SS_DISABLE, SS_ONSTACK};
use loader::{Context, Delivery, Fault, SignalStack, SignalState};
use seedbed_core::trace::Kind;
use seedbed_core::world;

use crate::abi::errno::*;
use crate::abi::signal::{Action, SS_AUTODISARM, SigInfo, set_of, signal_name};
use crate::abi::{INIT, Result, names, require};
use crate::process::Thread;

/// The signals that mean a crash of the program unless they are handled.
pub(super) const CRASHING: [i32; 6] = [libc::SIGABRT, SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE, libc::SIGTRAP];

/// The most stack that the handler of a fault is assumed to use.
const HANDLER_STACK: usize = 1 << 20;

/// A signal that the thread does not survive.
pub(crate) struct FatalSignal {
    pub signal: i32,
    /// The address of a bad access.
    pub address: usize,
    /// The registers at that moment.
    pub context: Context,
    /// Whether it is a crash of the process: a fault or an abort, and not the act of another process of its program.
    pub is_crash: bool,
}

/// Whether an interrupted call is restarted after a handler has run. Without a handler, it always is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Restart {
    /// Only if the handler has `SA_RESTART`. Otherwise the call fails with `EINTR`. This is Linux's `ERESTARTSYS`.
    IfSaRestart,
    /// This is Linux's `ERESTARTNOINTR`.
    Always,
}

/// A fault whose handler may be running.
pub(super) struct HandledFault {
    cause: FatalSignal,
    /// The stack pointer with which the handler began.
    frame: usize,
    /// The return address, which is stored at `frame` for as long as the handler runs.
    restorer: usize,
}

impl Thread {
    /// Gives the program the result of its call. If a signal has interrupted a restartable call, the result is left
    /// open until the delivery of that signal decides between a restart and `EINTR`.
    #[inline]
    pub(crate) fn finish_call(&self, result: Result) {
        match result {
            Ok(value) => self.context().set_result(value as isize),
            Err(ERESTARTSYS) => self.signals.restart.set(Some(Restart::IfSaRestart)),
            Err(ERESTARTNOINTR) => self.signals.restart.set(Some(Restart::Always)),
            Err(error) => self.context().set_result(-error.0 as isize),
        }
        // After `EINTR`, a temporary mask stays until the handler has been entered, since the old one may block the
        // signal.
        if result != Err(EINTR)
            && let Some(blocked) = self.signals.saved.take()
        {
            self.set_blocked(blocked);
        }
    }

    /// Performs the actions of all signals that wait for their delivery, before the thread returns to the program.
    #[inline]
    pub(crate) fn deliver_signals(&self) -> std::result::Result<(), Box<FatalSignal>> {
        while self.has_signal() && !self.task.has_exited() {
            let info = self.take_signal(self.deliverable()).expect("a signal is deliverable");
            // In a dying process, the pending `SIGKILL` only stands for the signal that is ending the process.
            let info = self.process.signals.fatal.get().unwrap_or(info);
            self.deliver(info, None)?;
        }

        // If no handler was entered, the interrupted call and its temporary mask are still to be dealt with.
        if self.signals.restart.take().is_some() {
            self.context().restart_call();
        }
        if let Some(blocked) = self.signals.saved.take() {
            self.set_blocked(blocked);
        }
        Ok(())
    }

    /// Delivers the signal of a fault. It can be neither blocked nor ignored, since the instruction would be repeated.
    pub(crate) fn deliver_fault(&self, fault: Fault) -> std::result::Result<(), Box<FatalSignal>> {
        let cause = self.fatal(fault.signal, fault.address);
        if self.blocks(fault.signal) || !self.process.signals.is_handled(fault.signal) {
            return Err(self.first_cause(cause));
        }
        let restorer = self.process.signals.action(fault.signal).restorer;
        if self.deliver(SigInfo::from_fault(fault), Some(fault)).is_err() {
            return Err(self.first_cause(cause));
        }
        self.signals.fault.replace(Some(HandledFault { cause, frame: self.context().stack(), restorer }));
        Ok(())
    }

    fn fatal(&self, signal: i32, address: usize) -> FatalSignal {
        FatalSignal { signal, address, context: self.context().clone(), is_crash: true }
    }

    /// Chooses the signal to report for a crash. If the thread is in the handler of a fault, that is the fault, and
    /// otherwise it is `last`. Such a handler often prints a report and then aborts, as that of Rust's std does after a
    /// stack overflow, and the fault explains more than the abort.
    fn first_cause(&self, last: FatalSignal) -> Box<FatalSignal> {
        // A handler that has left by `siglongjmp` is above its frame, or has overwritten it.
        let is_running = |handled: &HandledFault| {
            handled.frame.wrapping_sub(last.context.stack()) < HANDLER_STACK
                && self.memory.read(handled.frame) == Ok(handled.restorer)
        };
        Box::new(self.signals.fault.take().filter(is_running).map_or(last, |handled| handled.cause))
    }

    /// Performs the action of one signal. Returns an error if the process does not survive it.
    #[cold]
    fn deliver(&self, info: SigInfo, fault: Option<Fault>) -> std::result::Result<(), Box<FatalSignal>> {
        let signal = info.signal;
        let action = self.process.signals.action(signal);
        world::with(|world| {
            world.record(world.kernel.here(), Kind::Syscall, |_| {
                format!(
                    "thread {} --- {} {{si_code={}}} ---",
                    self.id,
                    signal_name(signal),
                    names::SIGNAL_CODE.show(info.code)
                )
            });
        });

        // A code of at most 0 marks a signal from user space (Linux's `SI_FROMUSER`). If another process has sent it,
        // not even `SIGABRT` is a crash of this one. The simulator's own signals come from init.
        let sender = info.sender();
        let is_from_other_process = info.code <= 0 && sender != self.process.id && sender != INIT;
        let terminated = || Box::new(FatalSignal { is_crash: false, ..self.fatal(signal, 0) });
        match action.handler {
            _ if self.process.is_dying() => return Err(terminated()),
            _ if self.process.signals.is_ignored(signal) => {}
            SIG_DFL if super::STOPPING.contains(&signal) => self.process.stop(signal),
            SIG_DFL if CRASHING.contains(&signal) && !is_from_other_process => {
                return Err(self.first_cause(self.fatal(signal, 0)));
            }
            SIG_DFL => return Err(terminated()),
            _ => self.enter_handler(info, fault, action)?,
        }
        Ok(())
    }

    /// Pushes a signal frame, and makes the thread continue in the handler.
    fn enter_handler(
        &self,
        info: SigInfo,
        fault: Option<Fault>,
        action: Action,
    ) -> std::result::Result<(), Box<FatalSignal>> {
        match self.signals.restart.take() {
            Some(Restart::IfSaRestart) if !action.has(SA_RESTART) => self.context().set_result(-EINTR.0 as isize),
            Some(_) => self.context().restart_call(),
            None => {}
        }

        let stack = self.alternate_stack();
        let is_on_stack = stack.flags & SS_ONSTACK != 0;
        let uses_stack = is_on_stack || (action.has(SA_ONSTACK) && stack.size != 0);
        let delivery = Delivery {
            signal: info.signal,
            information: zerocopy::transmute!(info),
            fault,
            handler: action.handler,
            restorer: action.restorer,
            alternate_stack: uses_stack.then(|| stack.base..stack.base.saturating_add(stack.size)),
            // The interrupted call may have had a mask of its own.
            saved: SignalState { mask: self.signals.saved.take().unwrap_or(self.blocked()), stack },
        };
        let entered = self.context().enter_handler(self.memory, &delivery);
        if entered.is_err() {
            // The stack has no room for the frame.
            let stack = self.context().stack();
            return Err(Box::new(self.fatal(SIGSEGV, stack)));
        }

        if stack.flags & SS_AUTODISARM != 0 {
            self.signals.alternate_stack.take();
        }
        let deferred = if action.has(SA_NODEFER) { 0 } else { set_of(info.signal) };
        self.set_blocked(self.blocked() | action.mask | deferred);
        if action.has(SA_RESETHAND) {
            self.process.signals.actions.borrow_mut().insert(info.signal, Action { handler: SIG_DFL, ..action });
        }
        Ok(())
    }

    /// Returns from a handler, as rt_sigreturn(2) does. That call restores all registers, so its "result" must be the
    /// value that `rax` had before the signal.
    pub(crate) fn leave_handler(&self) -> Result {
        // The handler's `ret` has popped the return address from the frame.
        let frame = self.context().stack().wrapping_sub(size_of::<usize>());
        self.signals.fault.borrow_mut().take_if(|handled| handled.frame == frame);

        let restored = self.context().leave_handler(self.memory);
        let Ok(SignalState { mask, stack }) = restored else {
            // The frame is gone, so the thread has nowhere to return to.
            self.process.set_action(SIGSEGV, Action::DEFAULT);
            self.set_blocked(!set_of(SIGSEGV));
            self.send(SigInfo::from_kernel(SIGSEGV));
            return Err(EFAULT);
        };
        self.set_blocked(mask);
        // Linux ignores this error, as when an outer handler is still running on the stack.
        _ = self.set_alternate_stack(stack);
        let (result, _) = self.context().call();
        Ok(result)
    }

    /// The alternate stack as sigaltstack(2) reports it.
    pub(crate) fn alternate_stack(&self) -> SignalStack {
        let stack = self.signals.alternate_stack.get();
        // The stack grows down, so the test is `base < pointer <= base + size`, as in Linux's `on_sig_stack`.
        let is_on_it = self.context().stack().wrapping_sub(stack.base).wrapping_sub(1) < stack.size;
        let state = match stack.size {
            0 => SS_DISABLE,
            _ if is_on_it && stack.flags & SS_AUTODISARM == 0 => SS_ONSTACK,
            _ => 0,
        };
        SignalStack { flags: stack.flags | state, ..stack }
    }

    pub(crate) fn set_alternate_stack(&self, SignalStack { base, flags, size, .. }: SignalStack) -> Result<()> {
        require(self.alternate_stack().flags & SS_ONSTACK == 0, EPERM)?;
        let stack = match flags & !SS_AUTODISARM {
            SS_DISABLE => SignalStack::default(),
            0 | SS_ONSTACK if size < libc::MINSIGSTKSZ => return Err(ENOMEM),
            0 | SS_ONSTACK => SignalStack { base, flags: flags & SS_AUTODISARM, padding: 0, size },
            _ => return Err(EINVAL),
        };
        self.signals.alternate_stack.set(stack);
        Ok(())
    }
}
