//! Sets of signals, their actions and their names.

use libc::{SIG_DFL, SIGKILL, SIGSTOP};

/// A set of signals. Bit `n - 1` stands for signal `n`.
pub(crate) type SignalSet = u64;

/// The set that has only this signal.
pub(crate) const fn set_of(signal: i32) -> SignalSet {
    1 << (signal - 1)
}

/// The signals that can be neither blocked nor handled.
pub(crate) const UNBLOCKABLE: SignalSet = set_of(SIGKILL) | set_of(SIGSTOP);

/// The kernel's `struct sigaction`, which differs from that of the C library.
#[derive(Clone, Copy)]
pub(crate) struct Action {
    /// The address of a function, `SIG_DFL` or `SIG_IGN`.
    pub handler: usize,
    pub flags: usize,
    /// The code to which the handler returns. It calls `rt_sigreturn`.
    pub restorer: usize,
    /// The signals that are blocked while the handler runs.
    pub mask: SignalSet,
}

impl Action {
    pub(crate) const DEFAULT: Action = Action { handler: SIG_DFL, flags: 0, restorer: 0, mask: 0 };

    pub(crate) fn from_words([handler, flags, restorer, mask]: [usize; 4]) -> Action {
        Action { handler, flags, restorer, mask: mask as SignalSet }
    }

    pub(crate) fn to_words(self) -> [usize; 4] {
        [self.handler, self.flags, self.restorer, self.mask as usize]
    }

    /// Whether it has one of the `SA_` flags.
    pub(crate) fn has(self, flag: i32) -> bool {
        self.flags & flag as u32 as usize != 0
    }
}

/// The name of a signal in a failure, such as `SIGSEGV`.
pub(crate) fn signal_name(signal: i32) -> String {
    let names = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM";
    names.split(' ').nth(signal as usize - 1).map_or_else(|| format!("signal-{signal}"), |name| format!("SIG{name}"))
}
