//! The structures of signals: `sigset_t`, `struct sigaction`, `siginfo_t` and `struct sigevent`.

use libc::{SIG_DFL, SIGKILL, SIGSTOP};
use loader::Fault;
use zerocopy::FromZeros;

use super::{INIT, names, structures};

/// A set of signals. Bit `n - 1` stands for signal `n`.
pub(crate) type SignalSet = u64;

/// The numbers of all signals.
pub(crate) const SIGNALS: std::ops::RangeInclusive<i32> = 1..=64;

/// The kernel's first real-time signal. Real-time signals are queued, whereas a standard signal is pending at most
/// once.
pub(crate) const SIGRTMIN: i32 = 32;

/// The set that has only this signal.
pub(crate) const fn set_of(signal: i32) -> SignalSet {
    1 << (signal - 1)
}

/// The signals that can be neither blocked nor handled.
pub(crate) const UNBLOCKABLE: SignalSet = set_of(SIGKILL) | set_of(SIGSTOP);

/// A flag of an alternate stack: it is disabled while a handler runs on it.
pub(crate) const SS_AUTODISARM: i32 = 1 << 31;

structures! {
    /// The kernel's `struct sigaction`, which differs from that of the C library.
    struct Action {
        /// The address of a function, `SIG_DFL` or `SIG_IGN`.
        pub handler: usize,
        pub flags: u64,
        /// The code to which the handler returns. It calls `rt_sigreturn`.
        pub restorer: usize,
        /// The signals that are blocked while the handler runs.
        pub mask: SignalSet,
    }

    /// A `siginfo_t`. The fields after `code` are a union in C, and `code` determines what they mean.
    struct SigInfo {
        pub signal: i32,
        pub errno: i32,
        pub code: i32,
        pub padding: i32,
        /// The sender's process id and user id; or a timer's id and overrun count; or the low and the high half of the
        /// address of a fault.
        pub source: [u32; 2],
        /// The `sigval` of a queued signal or a timer, or the status of a child.
        pub value: u64,
        pub rest: [u64; 12],
    }

    /// A `struct sigevent`, which specifies how a timer notifies its process.
    struct SigEvent {
        pub value: u64,
        pub signal: i32,
        /// One of the `SIGEV_` constants.
        pub notify: i32,
        pub thread: i32,
        pub padding: [i32; 11],
    }
}

impl Action {
    pub(crate) const DEFAULT: Action = Action { handler: SIG_DFL, flags: 0, restorer: 0, mask: 0 };

    /// Whether it has one of the `SA_` flags.
    pub(crate) fn has(self, flag: i32) -> bool {
        self.flags & u64::from(flag as u32) != 0
    }
}

impl SigInfo {
    /// A signal that a process has sent. The code is `SI_USER` or `SI_TKILL`.
    pub(crate) fn from_process(signal: i32, code: i32, process: i32, user: u32) -> SigInfo {
        SigInfo { signal, code, source: [process as u32, user], ..SigInfo::new_zeroed() }
    }

    /// A signal that the simulator sends, as a service manager would.
    pub(crate) fn from_init(signal: i32) -> SigInfo {
        SigInfo::from_process(signal, libc::SI_USER, INIT, 0)
    }

    pub(crate) fn from_kernel(signal: i32) -> SigInfo {
        SigInfo { signal, code: libc::SI_KERNEL, ..SigInfo::new_zeroed() }
    }

    pub(crate) fn from_timer(event: &SigEvent, timer: i32) -> SigInfo {
        let SigEvent { signal, value, .. } = *event;
        SigInfo { signal, code: libc::SI_TIMER, source: [timer as u32, 0], value, ..SigInfo::new_zeroed() }
    }

    pub(crate) fn from_fault(Fault { signal, code, address, .. }: Fault) -> SigInfo {
        SigInfo { signal, code, source: [address as u32, (address >> 32) as u32], ..SigInfo::new_zeroed() }
    }

    /// `si_pid`, if a process has sent the signal.
    pub(crate) fn sender(&self) -> i32 {
        self.source[0] as i32
    }

    /// The id of the POSIX timer that has sent the signal, if one has.
    pub(crate) fn timer_id(&self) -> Option<i32> {
        (self.code == libc::SI_TIMER).then_some(self.source[0] as i32)
    }

    /// Sets `si_overrun` in the signal of a POSIX timer.
    pub(crate) fn set_overrun(&mut self, overrun: u32) {
        self.source[1] = overrun;
    }

    /// Converts the information to a `struct signalfd_siginfo`, as an array of 32-bit words.
    pub(crate) fn for_signalfd(&self) -> [u32; 32] {
        // The indices of `ssi_pid`, `ssi_uid`, `ssi_tid`, `ssi_overrun`, `ssi_status`, `ssi_int` and `ssi_ptr`.
        const SENDER: usize = 3;
        const SENDER_USER: usize = 4;
        const TIMER: usize = 6;
        const OVERRUN: usize = 8;
        const STATUS: usize = 10;
        const INTEGER: usize = 11;
        const POINTER: usize = 12;

        let mut words = [0; 32];
        words[..3].copy_from_slice(&[self.signal, self.errno, self.code].map(|field| field as u32));
        if self.code == libc::SI_TIMER {
            [words[TIMER], words[OVERRUN]] = self.source;
        } else {
            [words[SENDER], words[SENDER_USER]] = self.source;
        }
        // A positive code is one of the `CLD_` codes. A `SIGCHLD` that a process has sent has no status.
        if self.signal == libc::SIGCHLD && self.code > 0 {
            words[STATUS] = self.value as u32;
            return words;
        }
        words[INTEGER] = self.value as u32;
        [words[POINTER], words[POINTER + 1]] = [self.value as u32, (self.value >> 32) as u32];
        words
    }
}

/// The name of a signal in a failure, such as `SIGSEGV`.
pub(crate) fn signal_name(signal: i32) -> String {
    names::SIGNAL.name_of(signal).map_or_else(|| format!("signal-{signal}"), str::to_owned)
}
