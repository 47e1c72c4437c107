//! The execution context of a thread of a program: a set of registers that can be resumed.

use crate::loader::{AddressSpace, BadAddress, Memory, SYS_ATTACH, SYS_PREEMPT, arch};

// The places of the general registers, in the order of Linux's `sigcontext`.
pub(crate) const R8: usize = 0;
pub(crate) const R9: usize = 1;
pub(crate) const R10: usize = 2;
pub(crate) const RDI: usize = 8;
pub(crate) const RSI: usize = 9;
pub(crate) const RDX: usize = 12;
pub(crate) const RAX: usize = 13;
pub(crate) const RCX: usize = 14;
pub(crate) const RSP: usize = 15;
pub(crate) const RIP: usize = 16;

/// The bytes below the stack pointer that a function may use.
const RED_ZONE: usize = 128;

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
    /// It cannot go on after a fault, or the signal that interrupts it has come.
    Signal {
        /// The signal.
        number: i32,
        /// The address of a bad access.
        address: usize,
    },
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
        let mut registers = Registers { general: [0; 18], fs, mxcsr: 0x1F80, fcw: 0x37F };
        (registers.general[RIP], registers.general[RSP]) = (instruction, stack);
        Context { registers, vectors: Box::new(Vectors([0; _])), is_trapped: false }
    }

    /// Runs the thread until it traps.
    #[inline(always)]
    pub fn resume(&mut self, space: &AddressSpace, counters: &mut Counters) -> Trap {
        loop {
            // SAFETY: an address space proves that this thread is prepared, and that no other thread runs programs.
            return match unsafe { arch::switch(self, space.memory(), counters) } {
                None if self.registers.general[RAX] == SYS_PREEMPT => Trap::Preempt,
                None if self.registers.general[RAX] == SYS_ATTACH => {
                    self.set_result(0);
                    continue;
                }
                None => Trap::Call,
                Some((libc::SIGSEGV, 0)) if counter_read(space.memory(), self.instruction()).is_some() => Trap::Counter,
                Some((number, address)) => Trap::Signal { number, address },
            };
        }
    }

    /// Raises `SIGTRAP` with the registers and the stack of the thread, so that a debugger shows its frames. The thread
    /// and its memory stay as they are, with or without a debugger.
    pub fn stop_debugger(&self, space: &AddressSpace) {
        let mut copy = self.clone();
        (copy.registers.general[RCX], copy.registers.general[RIP]) =
            (self.instruction(), arch::breakpoint as *const () as usize);
        // SAFETY: as in `resume`.
        unsafe { arch::switch(&mut copy, space.memory(), &mut Counters { budget: 0, clock: 0 }) };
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
        if !(memory.start..memory.end).contains(&address) {
            return Err(BadAddress);
        }
        self.registers.fs = address;
        Ok(())
    }

    /// The child of a call of clone(2): it continues in the same place, on another stack and with the result 0.
    pub fn child(&self, stack: usize) -> Context {
        let mut child = self.clone();
        (child.registers.general[RAX], child.registers.general[RSP]) = (0, stack);
        child
    }

    /// The thread as it enters the handler of a signal, which returns to `restorer`. The handler gets a `siginfo_t` and
    /// a `ucontext_t` with the general registers. The caller keeps `self` for the return.
    ///
    /// `information` is the first words of the `siginfo_t`: the signal, its code, and its sender.
    pub fn in_handler(
        &self,
        memory: Memory,
        information: [usize; 3],
        handler: usize,
        restorer: usize,
    ) -> Result<Context, BadAddress> {
        // The frame follows Linux's `struct rt_sigframe`: the return address, the `ucontext_t` and the `siginfo_t`.
        // These offsets and sizes count words.
        const UCONTEXT: usize = 1;
        const UCONTEXT_LEN: usize = 122;
        /// The registers follow `uc_flags`, `uc_link` and the three words of `uc_stack`.
        const REGISTERS: usize = UCONTEXT + 5;
        const SIGINFO: usize = UCONTEXT + UCONTEXT_LEN;
        const SIGINFO_LEN: usize = 16;

        let mut frame = [0; SIGINFO + SIGINFO_LEN];
        frame[0] = restorer;
        frame[REGISTERS..][..self.registers.general.len()].copy_from_slice(&self.registers.general);
        frame[SIGINFO..][..information.len()].copy_from_slice(&information);

        // At the entry of a function, the stack pointer is one word below a multiple of 16.
        let below_frame = self.stack().wrapping_sub(RED_ZONE + size_of_val(&frame));
        let stack = (below_frame & !15).wrapping_sub(size_of::<usize>());
        memory.write(stack, frame)?;

        let mut context = Context::new(handler, stack, self.registers.fs);
        let arguments = &mut context.registers.general;
        arguments[RDI] = information[0];
        arguments[RSI] = stack + size_of::<usize>() * SIGINFO;
        arguments[RDX] = stack + size_of::<usize>() * UCONTEXT;
        Ok(context)
    }
}
