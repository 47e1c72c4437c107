//! Which addresses of this process belong to programs.
//!
//! A run must not depend on where Linux has put the simulator, so programs get only addresses that Linux avoids. The
//! table shows the 128 TiB of a process in units of 4 GiB, with the default of `vm.mmap_rnd_bits`.
//!
//! | from | contents |
//! |---|---|
//! | 0 | common, with the executables that are not position-independent |
//! | 0x1410 | the simulator's libraries, under `ulimit -s unlimited` |
//! | 0x15A0 | common |
//! | 0x2A60 | the simulator's libraries, under `setarch --addr-compat-layout` |
//! | 0x2BF0 | common |
//! | 0x4000 | the slots, one for each program that was started |
//! | 0x5000 | common |
//! | 0x5540 | the simulator's executable |
//! | 0x6000 | common |
//! | 0x6600 | the parking area, for the pages of processes that are not running |
//! | 0x6F00 | the simulator's libraries and its stack |
//!
//! A process shares its slot only with its forks. Any process may map any *common* address, as it could on a machine of
//! its own. Processes that use the same address take turns there: see [`banks`](crate::banks).

use std::ops::Range;

pub(crate) use platform::dispatch::{PARKING, REACH, simulator_libraries};

include!("../../guest/abi.rs");

/// The size of a page in bytes.
pub const PAGE: usize = 4096;

/// The page of the vDSO, which all address spaces share.
pub(crate) const VDSO: usize = SIMULATOR_PAGE + PAGE;

/// The addresses of all slots.
pub(crate) const SLOTTED: Range<usize> = SIMULATOR_PAGE..0x5000_0000_0000;

/// The addresses of executables that are not position-independent. The simulator is position-independent, so it
/// leaves them free.
pub(crate) const FIXED: Range<usize> = 0x1_0000..1 << 31;

/// The common addresses. The first three ranges have 20 TiB each. The last two are there for AddressSanitizer, whose
/// releases have their heap in one or the other, and for the race detector of Go 1.18.
pub(crate) const COMMON: [Range<usize>; 5] = [
    FIXED.start..0x1410_0000_0000,
    0x15A0_0000_0000..0x2A60_0000_0000,
    0x2BF0_0000_0000..SLOTTED.start,
    SLOTTED.end..THREADS_END,
    0x6000_0000_0000..0x6500_0000_0000,
];

/// The code and the thread-locals of programs lie below this address. The signal handlers rely on that to tell a
/// program from the simulator.
pub(crate) const THREADS_END: usize = 0x5540_0000_0000;

/// Whether all addresses of a range are common.
pub(crate) fn is_common(range: &Range<usize>) -> bool {
    COMMON.iter().any(|common| contains(common, range))
}

/// Whether `inner` lies entirely within `outer`.
pub(crate) fn contains(outer: &Range<usize>, inner: &Range<usize>) -> bool {
    outer.start <= inner.start && inner.end <= outer.end
}

/// The addresses that are in both ranges. The result is empty if there are none.
pub(crate) fn intersection(one: &Range<usize>, other: &Range<usize>) -> Range<usize> {
    one.start.max(other.start)..one.end.min(other.end)
}

/// The addresses that the simulator's executable and its heap may have.
pub(crate) fn simulator_executable() -> Range<usize> {
    unsafe extern "C" {
        // The linker defines it.
        static __executable_start: u8;
    }
    let start = (&raw const __executable_start).addr();
    start..start + REACH
}
