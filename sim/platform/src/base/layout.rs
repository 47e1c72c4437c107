//! Which addresses of this process belong to programs.

use std::ops::Range;

include!("../../guest/abi.rs");

/// The size of a page in bytes.
pub const PAGE: usize = 4096;

/// The addresses of all address spaces. Linux puts nothing there, under any layout.
pub(crate) const ADDRESSES: Range<usize> = PAGE_OF_SIMULATOR..0x5000_0000_0000;

/// The addresses of executables that are not position-independent. The simulator itself is, so they are free.
pub(crate) const FIXED: Range<usize> = 0x1_0000..1 << 31;

/// The page of the vDSO, which all address spaces share.
pub(crate) const VDSO: usize = PAGE_OF_SIMULATOR + PAGE;

/// The upper half of these addresses, for mappings that are too large for a slot.
pub(crate) const POOL: Range<usize> = 0x4000_0000_0000..ADDRESSES.end;
