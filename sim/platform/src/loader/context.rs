//! The execution context of a thread of a program: a set of registers that can be resumed.

use crate::loader::{AddressSpace, BadAddress, Memory, SYS_ATTACH, SYS_PREEMPT, arch};

// The places of the general registers, in the order of Linux's `sigcontext`.
pub(crate) const R8: usize = 0;
pub(crate) const R9: usize = 1;
pub(crate) const R10: usize = 2;
const R12: usize = 4;
pub(crate) const RDI: usize = 8;
pub(crate) const RSI: usize = 9;
const RBP: usize = 10;
const RBX: usize = 11;
pub(crate) const RDX: usize = 12;
pub(crate) const RAX: usize = 13;
pub(crate) const RCX: usize = 14;
pub(crate) const RSP: usize = 15;
pub(crate) const RIP: usize = 16;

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
}

/// The vector registers up to AVX-512, as `xsave` stores them.
#[derive(Clone)]
#[repr(C, align(64))]
pub(crate) struct Vectors(pub [u8; 2688]);

/// The registers of a suspended thread. Its stack and its thread-locals are in its address space.
#[derive(Clone)]
pub struct Context {
    pub(crate) registers: Registers,
    pub(crate) vectors: Box<Vectors>,
    /// Whether a signal has stopped the thread. It then expects all of its registers back, not only those that a C
    /// function preserves.
    pub(crate) is_trapped: bool,
}

/// What a running thread reads and changes without a trap.
#[derive(Clone, Copy, Debug)]
pub struct Counters {
    /// The steps until it is preempted. Each counted atomic takes one.
    pub budget: i64,
    /// The last reading of the monotonic clock, in nanoseconds. Each reading adds one.
    pub clock: u64,
}

/// Why a thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trap {
    /// It makes a system call: see [`Context::call`].
    Call,
    /// Its counted atomics have spent the budget.
    Preempt,
    /// It reads the processor's time-stamp counter: see [`Context::set_counter`].
    Counter,
    /// An instruction has faulted, or the signal that interrupts it has come.
    Signal(Fault),
}

/// A signal that the machine has sent to a running thread.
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

/// The length of the instruction at an address, if it reads the time-stamp counter.
pub(crate) fn counter_read(memory: Memory, address: usize) -> Option<usize> {
    let is_long = || memory.read(address) == Ok(RDTSCP);
    if memory.read(address) == Ok(RDTSC) { Some(RDTSC.len()) } else { is_long().then_some(RDTSCP.len()) }
}

/// Completes an instruction of `len` bytes that reads the counter. `rdtscp` also reports processor 0.
pub(crate) fn complete_counter_read(general: &mut [usize], len: usize, value: u64) {
    (general[RAX], general[RDX]) = (value as u32 as usize, (value >> 32) as usize);
    general[RIP] += len;
    if len == RDTSCP.len() {
        general[RCX] = 0;
    }
}

impl Context {
    pub(crate) fn new(instruction: usize, stack: usize, fs: usize) -> Context {
        let mut registers = Registers { general: [0; 18], fs, mxcsr: MXCSR, fcw: FCW };
        (registers.general[RIP], registers.general[RSP]) = (instruction, stack);
        Context { registers, vectors: Box::new(Vectors([0; _])), is_trapped: false }
    }

    /// Gives the vector registers their initial values.
    pub(crate) fn reset_vectors(&mut self) {
        (self.registers.mxcsr, self.registers.fcw, self.is_trapped) = (MXCSR, FCW, false);
    }

    /// Runs the thread until it traps.
    #[inline(always)]
    pub fn resume(&mut self, space: &AddressSpace, counters: &mut Counters) -> Trap {
        space.enter();
        loop {
            // SAFETY: an address space proves that this thread is prepared, and that no other thread runs programs.
            return match unsafe { arch::switch(self, counters) } {
                None if self.registers.general[RAX] == SYS_PREEMPT => Trap::Preempt,
                None if self.registers.general[RAX] == SYS_ATTACH => {
                    self.set_result(0);
                    continue;
                }
                None => Trap::Call,
                Some(Fault { signal: libc::SIGSEGV, code: libc::SI_KERNEL, .. })
                    if counter_read(space.memory(), self.instruction()).is_some() =>
                {
                    Trap::Counter
                }
                Some(Fault { signal: libc::SIGSEGV, address, .. })
                    if space.memory().space.copy_on_write(address..address.saturating_add(1)) =>
                {
                    continue;
                }
                Some(fault) => Trap::Signal(fault),
            };
        }
    }

    /// Raises `SIGTRAP` with the registers and the stack of the thread, so that a debugger shows its frames. The thread
    /// and its memory stay as they are, with or without a debugger.
    pub fn stop_debugger(&self, space: &AddressSpace) {
        space.enter();
        let mut copy = self.clone();
        (copy.registers.general[RCX], copy.registers.general[RIP]) =
            (self.instruction(), arch::breakpoint as *const () as usize);
        // SAFETY: as in `resume`.
        unsafe { arch::switch(&mut copy, &mut Counters { budget: 0, clock: 0 }) };
    }

    /// The number and the arguments of the system call, until its result is set.
    #[inline]
    pub fn call(&self) -> (usize, [usize; 6]) {
        let general = &self.registers.general;
        (general[RAX], [general[RDI], general[RSI], general[RDX], general[R10], general[R8], general[R9]])
    }

    /// Sets the result of the system call: a negative error number, or a value.
    #[inline]
    pub fn set_result(&mut self, result: isize) {
        self.registers.general[RAX] = result as usize;
    }

    /// Lets the thread make its system call again, in place of a result.
    pub fn restart_call(&mut self) {
        /// The length of `syscall`. The preloaded library has that instruction before the return address of the gate.
        const SYSCALL: usize = 2;
        self.registers.general[RIP] = self.instruction().wrapping_sub(SYSCALL);
    }

    /// The registers that a function preserves, with the stack pointer and the instruction pointer.
    pub fn preserved_registers(&self) -> [usize; 8] {
        [RBX, RBP, R12, R12 + 1, R12 + 2, R12 + 3, RSP, RIP].map(|place| self.registers.general[place])
    }

    /// The base of the segment FS.
    pub fn thread_pointer(&self) -> usize {
        self.registers.fs
    }

    /// Sets what the thread reads from the time-stamp counter.
    pub fn set_counter(&mut self, memory: Memory, value: u64) {
        if let Some(len) = counter_read(memory, self.instruction()) {
            complete_counter_read(&mut self.registers.general, len, value);
        }
    }

    /// The address at which the thread goes on.
    #[inline]
    pub fn instruction(&self) -> usize {
        self.registers.general[RIP]
    }

    /// The stack pointer.
    pub fn stack(&self) -> usize {
        self.registers.general[RSP]
    }

    /// Sets the base of the segment FS, which must lie in the thread's address space.
    pub fn set_thread_pointer(&mut self, memory: Memory, address: usize) -> Result<(), BadAddress> {
        if !memory.has(address, 1) {
            return Err(BadAddress);
        }
        self.registers.fs = address;
        Ok(())
    }

    /// The child of a call of clone(2): it continues in the same place, with this stack pointer and the result 0.
    pub fn child(&self, stack: usize) -> Context {
        let mut child = self.clone();
        (child.registers.general[RAX], child.registers.general[RSP]) = (0, stack);
        child
    }
}
