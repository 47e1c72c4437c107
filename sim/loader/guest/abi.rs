// What the simulator and its code inside of programs agree on. Each side includes this file.

/// The address of a page that all programs share with the simulator.
pub(crate) const SIMULATOR_PAGE: usize = 0x4000_0000_0000;

/// In that page: the number of steps that the running thread may still take, an `i64`.
pub(crate) const BUDGET: usize = SIMULATOR_PAGE;

/// In that page: the last reading of `CLOCK_MONOTONIC` in nanoseconds, a `u64`.
pub(crate) const CLOCK: usize = SIMULATOR_PAGE + 16;

/// In that page: the address of the gate, which takes a system call without a trap. The caller jumps there with the
/// registers of `syscall`, and with its return address in `rcx`. The gate preserves what a C function preserves.
pub(crate) const GATE: usize = SIMULATOR_PAGE + 8;

/// A system call that returns 0 in the simulator. Linux does not have it.
pub(crate) const SYS_ATTACH: usize = 0x5EED0;

/// A call of the gate: the budget is spent.
pub(crate) const SYS_PREEMPT: usize = 0x5EED1;
