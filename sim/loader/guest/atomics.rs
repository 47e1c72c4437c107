//! Counted atomics. LLVM's pass `tsan` turns each atomic operation of a program into a call of a function here, which
//! spends a step of the thread's budget first. Outside of the simulator the budget never ends.
//!
//! When a thread stops before an operation, the simulator can ask it to stop after that operation too. What follows may
//! be a plain access in unsafe code, or an atomic one in the precompiled standard library, and neither is counted.

#![no_std]
#![allow(dead_code)]

use core::arch::asm;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicI64, AtomicPtr, AtomicU8, AtomicU16, AtomicU32, AtomicU64, fence};

include!("abi.rs");

/// The budget until the first operation has found out where the program runs, and permanently outside the simulator.
static OWN: AtomicI64 = AtomicI64::new(1);
static CURRENT: AtomicPtr<AtomicI64> = AtomicPtr::new((&raw const OWN).cast_mut());

#[inline(always)]
fn counted<T>(operation: impl FnOnce() -> T) -> T {
    // SAFETY: the pointer is to `OWN`, or into the simulator's page, which is never unmapped.
    let budget = unsafe { &*CURRENT.load(Relaxed) };
    // Two steps without a lock: real threads may lose counts, and those of the simulator do not run at once.
    let left = budget.load(Relaxed).wrapping_sub(1);
    budget.store(left, Relaxed);
    let stops_again = left <= 0 && stop();
    let result = operation();
    if stops_again {
        stop();
    }
    result
}

/// Returns to the simulator, if there is one, and tells whether it has answered with 0 to ask for a second stop.
#[cold]
#[inline(never)]
fn stop() -> bool {
    let result: usize;
    if CURRENT.load(Relaxed).addr() == BUDGET {
        // SAFETY: the gate preserves what a C function preserves.
        unsafe {
            asm!(
                "lea rcx, [rip + 2f]; jmp [r11]; 2:",
                inlateout("rax") SYS_PREEMPT => result, in("r11") GATE, clobber_abi("C"),
            );
        }
        return result == 0;
    }
    // SAFETY: the call has no arguments and touches no memory.
    unsafe { asm!("syscall", inlateout("rax") SYS_ATTACH => result, out("rcx") _, out("r11") _) };
    match result {
        0 => CURRENT.store(BUDGET as *mut AtomicI64, Relaxed),
        _ => OWN.store(i64::MAX, Relaxed),
    }
    false
}

/// The functions for one width. Each ignores the orderings that it is given: none is stronger than `SeqCst`.
macro_rules! width {
    ($bits:literal, $atomic:ty, $value:ty) => {
        width!($bits, $atomic, $value: "store" swap, "exchange" swap, "fetch_add" fetch_add, "fetch_sub" fetch_sub,
            "fetch_and" fetch_and, "fetch_or" fetch_or, "fetch_xor" fetch_xor, "fetch_nand" fetch_nand);
        const _: () = {
            #[unsafe(export_name = concat!("__tsan_atomic", $bits, "_load"))]
            extern "C" fn load(atomic: &$atomic) -> $value {
                counted(|| atomic.load(SeqCst))
            }

            #[unsafe(export_name = concat!("__tsan_atomic", $bits, "_compare_exchange_val"))]
            extern "C" fn compare_exchange(atomic: &$atomic, expected: $value, new: $value) -> $value {
                let (Ok(old) | Err(old)) = counted(|| atomic.compare_exchange(expected, new, SeqCst, SeqCst));
                old
            }
        };
    };
    ($bits:literal, $atomic:ty, $value:ty: $($name:literal $method:ident),*) => {$(
        const _: () = {
            #[unsafe(export_name = concat!("__tsan_atomic", $bits, "_", $name))]
            extern "C" fn update(atomic: &$atomic, value: $value) -> $value {
                counted(|| atomic.$method(value, SeqCst))
            }
        };
    )*};
}

width!(8, AtomicU8, u8);
width!(16, AtomicU16, u16);
width!(32, AtomicU32, u32);
width!(64, AtomicU64, u64);

#[unsafe(no_mangle)]
extern "C" fn __tsan_atomic_thread_fence() {
    fence(SeqCst);
}

#[unsafe(no_mangle)]
extern "C" fn __tsan_atomic_signal_fence() {}
