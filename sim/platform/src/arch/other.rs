//! Stubs with the interface of `x86_64`, so that the loader compiles on other architectures.
//!
//! No program can run there. [`prepare_thread`] always fails, so no address space is ever created.

use super::registers::{Counters, Fault, Registers};
use crate::base::LoadError;

pub(crate) const COMPONENTS: u64 = 0;

pub(crate) fn enabled_components() -> u64 {
    0
}

pub(crate) fn extended_components() -> &'static [(u64, std::ops::Range<usize>)] {
    &[]
}

/// Raw system calls cannot be trapped here.
pub fn trap_system_calls() -> bool {
    false
}

pub(crate) const TICK: i32 = libc::SIGVTALRM;

pub(crate) struct Ticks;

impl Ticks {
    pub(crate) fn restart(&self) -> Result<(), LoadError> {
        check_platform()
    }
}

pub(crate) unsafe fn prepare_thread(_: Option<i32>) -> Result<Ticks, LoadError> {
    check_platform().map(|()| Ticks)
}

/// Checks that this host can run programs.
pub fn check_platform() -> Result<(), LoadError> {
    let found = std::env::consts::ARCH;
    Err(LoadError::Host(format!("programs run only on x86-64, but this host is {found}: use an x86-64 host")))
}

pub(crate) unsafe fn switch(_: &mut Registers, _: &mut Counters) -> Option<Fault> {
    unreachable!("there is no address space")
}

pub(crate) unsafe fn step(_: &mut Registers, _: &mut Counters) -> Option<Fault> {
    unreachable!("there is no address space")
}

pub(crate) fn cpuid(_: u32, _: u32) -> [u32; 4] {
    unreachable!("there is no address space")
}

pub(crate) unsafe extern "C" fn breakpoint() {}

pub(crate) unsafe fn copy(to: *mut u8, from: *const u8, len: usize) -> usize {
    // SAFETY: without address spaces, all memory is the simulator's, and its pointers are valid.
    unsafe { to.copy_from(from, len) };
    0
}
