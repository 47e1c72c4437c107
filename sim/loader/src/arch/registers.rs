//! What the simulator and a thread of a program exchange at a switch.

// The indices of the general registers in `Registers::general`, in the order of Linux's `struct sigcontext`. The
// assembly in this directory uses the same numbers.
pub(crate) const R8: usize = 0;
pub(crate) const R9: usize = 1;
pub(crate) const R10: usize = 2;
pub(crate) const R11: usize = 3;
pub(crate) const R12: usize = 4;
pub(crate) const R13: usize = 5;
pub(crate) const R14: usize = 6;
pub(crate) const R15: usize = 7;
pub(crate) const RDI: usize = 8;
pub(crate) const RSI: usize = 9;
pub(crate) const RBP: usize = 10;
pub(crate) const RBX: usize = 11;
pub(crate) const RDX: usize = 12;
pub(crate) const RAX: usize = 13;
pub(crate) const RCX: usize = 14;
pub(crate) const RSP: usize = 15;
pub(crate) const RIP: usize = 16;
pub(crate) const FLAGS: usize = 17;

/// The bits of RFLAGS that are kept for a program: the arithmetic flags, the direction flag, and the ID flag, which a
/// program toggles to find out whether the processor has `cpuid`.
pub(crate) const PROGRAM_FLAGS: usize = 0x20_0CD5;

/// The control words of SSE and x87 with which a program and a handler begin.
const MXCSR: u32 = 0x1F80;
const FCW: u32 = 0x37F;

/// The registers of a suspended thread.
#[derive(Clone)]
#[repr(C)]
pub(crate) struct Registers {
    /// The general registers, the instruction pointer and the flags, indexed by [`R8`] to [`FLAGS`].
    pub general: [usize; 18],
    /// The thread pointer.
    pub fs: usize,
    /// The control words of SSE and x87.
    pub mxcsr: u32,
    pub fcw: u32,
    /// Valid only if `is_trapped` is set.
    pub vectors: Box<Vectors>,
    /// Whether a signal has stopped the thread. It then expects all of its registers back, not only those that a C
    /// function preserves.
    pub is_trapped: bool,
}

impl Registers {
    /// The registers of a thread that has not run yet.
    pub(crate) fn new(instruction: usize, stack: usize, fs: usize) -> Registers {
        let mut general = [0; 18];
        general[RIP] = instruction;
        general[RSP] = stack;
        Registers { general, fs, mxcsr: MXCSR, fcw: FCW, vectors: Box::new(Vectors([0; _])), is_trapped: false }
    }

    /// Resets the control words, and discards the saved vector registers, so that the next switch clears them.
    pub(crate) fn reset_vectors(&mut self) {
        self.mxcsr = MXCSR;
        self.fcw = FCW;
        self.is_trapped = false;
    }

    /// The general registers, with the flags reduced to [`PROGRAM_FLAGS`].
    pub(crate) fn state(&self) -> [usize; 18] {
        let mut state = self.general;
        state[FLAGS] &= PROGRAM_FLAGS;
        state
    }
}

/// The vector registers up to AVX-512, as `xsave` stores them.
#[derive(Clone)]
#[repr(C, align(64))]
pub(crate) struct Vectors(pub [u8; 2688]);

/// The values that a running thread reads and changes without a trap, in the page that it shares with the simulator.
#[derive(Clone, Copy, Debug)]
pub struct Counters {
    /// The steps until it is preempted. Each counted atomic takes one.
    pub budget: i64,
    /// The last reading of the monotonic clock, in nanoseconds. Each reading adds one.
    pub clock: u64,
}

/// A signal that the host has sent to a running thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The signal.
    pub signal: i32,
    /// The `si_code`, such as `SEGV_ACCERR`.
    pub code: i32,
    /// The address of a bad access, or of the instruction.
    pub address: usize,
    /// The vector of the processor's exception, such as 14 for a page fault.
    pub trap_number: usize,
    /// The error code of the exception.
    pub error_code: usize,
}
