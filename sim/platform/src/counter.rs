//! The processor's time-stamp counter, which a run must not read from the host.
//!
//! After [`trap`], `rdtsc` and `rdtscp` fault on the calling thread. A handler of `SIGSEGV` then supplies the value,
//! and the thread continues after the instruction. See `PR_SET_TSC` in prctl(2).

use std::cell::Cell;
use std::sync::OnceLock;

use libc::{REG_RAX, REG_RCX, REG_RDX, REG_RIP};

const RDTSC: [u8; 2] = [0x0F, 0x31];
const RDTSCP: [u8; 3] = [0x0F, 0x01, 0xF9];

static VIRTUAL_COUNTER: OnceLock<fn(usize) -> Option<u64>> = OnceLock::new();

thread_local! {
    static IS_RELEASED: Cell<bool> = const { Cell::new(false) };
}

/// Makes the counter fault on this thread, and returns whether the host allows that. The process must have a handler
/// for `SIGSEGV` that calls [`handle_fault`].
///
/// Child processes inherit the setting even across execve(2), and the dynamic linker reads the counter. So call
/// [`release`] before this thread starts a process.
pub fn trap() -> bool {
    IS_RELEASED.set(false);
    // SAFETY: the arguments are integers, so the call accesses no memory.
    unsafe { libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV) == 0 }
}

/// Lets this thread read the real counter again.
pub fn release() {
    IS_RELEASED.set(true);
    // SAFETY: the arguments are integers, so the call accesses no memory.
    unsafe { libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_ENABLE) };
}

/// Undoes [`release`], if this thread has called it.
#[inline]
pub fn trap_again() {
    if IS_RELEASED.get() {
        trap();
    }
}

/// Sets the function that supplies the counter to native code. It gets the address of the instruction, and returns
/// `None` for code that needs the real counter. Only the first call has an effect.
pub fn virtualize(read: fn(usize) -> Option<u64>) {
    VIRTUAL_COUNTER.get_or_init(|| read);
}

/// The length of an instruction, if it reads the counter. `byte_at` reads the instruction at an offset, and is asked
/// for no byte beyond its end.
///
/// A signal handler calls this function, so it must not allocate.
pub fn instruction_len(byte_at: impl Fn(usize) -> Option<u8>) -> Option<usize> {
    let is = |opcode: &[u8]| opcode.iter().enumerate().all(|(offset, expected)| byte_at(offset) == Some(*expected));
    [&RDTSC[..], &RDTSCP].into_iter().find(|opcode| is(opcode)).map(<[u8]>::len)
}

/// Completes an instruction of `len` bytes that reads the counter. `general` has the registers in the order of
/// `mcontext_t`. `rdtscp` also reports processor 0.
pub fn complete(general: &mut [usize], len: usize, value: u64) {
    general[REG_RAX as usize] = value as u32 as usize;
    general[REG_RDX as usize] = (value >> 32) as usize;
    general[REG_RIP as usize] += len;
    if len == RDTSCP.len() {
        general[REG_RCX as usize] = 0;
    }
}

/// If a signal is the fault of native code that reads the counter, completes that instruction and returns true.
///
/// # Safety
///
/// The arguments must be those that the kernel has passed to a handler, on a thread that was not running a program.
pub unsafe fn handle_fault(signal: i32, information: *const libc::siginfo_t, context: *mut libc::ucontext_t) -> bool {
    // SAFETY: the kernel passes valid structs, which only this handler uses. `gregs` begins with these 18 words.
    let (general, code) =
        unsafe { (&mut *(&raw mut (*context).uc_mcontext.gregs).cast::<[usize; 18]>(), (*information).si_code) };
    if (signal, code) != (libc::SIGSEGV, libc::SI_KERNEL) {
        return false;
    }

    let instruction = general[REG_RIP as usize];
    // SAFETY: this code stands for a general protection fault, which the processor raises for an instruction that it
    // has fetched. So the bytes of that instruction are mapped.
    let byte_at = |offset| Some(unsafe { *((instruction + offset) as *const u8) });
    let Some(len) = instruction_len(byte_at) else { return false };
    let value = VIRTUAL_COUNTER.get().and_then(|read| read(instruction)).unwrap_or_else(read_real);
    complete(general, len, value);
    true
}

fn read_real() -> u64 {
    release();
    // SAFETY: the instruction has no preconditions once it is enabled.
    let value = unsafe { std::arch::x86_64::_rdtsc() };
    trap();
    value
}
