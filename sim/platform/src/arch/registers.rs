//! What the simulator and a thread of a program exchange at a switch.

// The places of the general registers, in the order of Linux's `sigcontext`.
pub(crate) const R8: usize = 0;
pub(crate) const R9: usize = 1;
pub(crate) const R10: usize = 2;
pub(crate) const R12: usize = 4;
pub(crate) const R14: usize = 6;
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

/// The flags that a program sets: those of arithmetic, the direction, and the one with which it probes for `cpuid`.
pub(crate) const PROGRAM_FLAGS: usize = 0x20_0CD5;

/// The control words of SSE and x87 with which a program and a handler begin.
const MXCSR: u32 = 0x1F80;
const FCW: u32 = 0x37F;

/// What is saved at each switch.
#[derive(Clone)]
#[repr(C)]
pub(crate) struct Registers {
    /// The flags come last.
    pub general: [usize; 18],
    /// The thread pointer.
    pub fs: usize,
    /// The control words of SSE and x87.
    pub mxcsr: u32,
    pub fcw: u32,
    pub vectors: Box<Vectors>,
    /// Whether a signal has stopped the thread. It then expects all of its registers back, not only those that a C
    /// function preserves.
    pub is_trapped: bool,
}

impl Registers {
    /// The registers of a thread that has not run yet.
    pub(crate) fn new(instruction: usize, stack: usize, fs: usize) -> Registers {
        let mut general = [0; 18];
        (general[RIP], general[RSP]) = (instruction, stack);
        Registers { general, fs, mxcsr: MXCSR, fcw: FCW, vectors: Box::new(Vectors([0; _])), is_trapped: false }
    }

    /// Gives the vector registers their initial values.
    pub(crate) fn reset_vectors(&mut self) {
        (self.mxcsr, self.fcw, self.is_trapped) = (MXCSR, FCW, false);
    }

    /// The general registers, with those flags that a program sets.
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

/// What a running thread reads and changes without a trap.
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
    /// The processor's number of the exception.
    pub trap_number: usize,
    /// The error code of the exception.
    pub error_code: usize,
}

const RDTSC: [u8; 2] = [0x0F, 0x31];
const RDTSCP: [u8; 3] = [0x0F, 0x01, 0xF9];

/// The length of an instruction, if it reads the time-stamp counter. `byte` reads the instruction at an offset.
pub(crate) fn counter_read(byte: impl Fn(usize) -> Option<u8>) -> Option<usize> {
    let matches = |code: &&[u8]| code.iter().enumerate().all(|(offset, expected)| byte(offset) == Some(*expected));
    [&RDTSC[..], &RDTSCP].into_iter().find(matches).map(<[u8]>::len)
}

/// Completes an instruction of `len` bytes that reads the counter. `rdtscp` also reports processor 0.
pub(crate) fn complete_counter_read(general: &mut [usize], len: usize, value: u64) {
    (general[RAX], general[RDX]) = (value as u32 as usize, (value >> 32) as usize);
    general[RIP] += len;
    if len == RDTSCP.len() {
        general[RCX] = 0;
    }
}
