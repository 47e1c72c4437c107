//! Access to memory through the pointers of a system call.

use std::ops::Range;

use platform::errno::Errno;
use zerocopy::{FromBytes, Immutable, IntoBytes};

use super::SpaceId;
use crate::arch;
use crate::base::FIXED;

/// A pointer leads to memory that the caller does not have, or must not write: `EFAULT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadAddress;

impl From<BadAddress> for Errno {
    fn from(_: BadAddress) -> Errno {
        Errno(libc::EFAULT)
    }
}

/// A type for which any bytes are a value. It has no padding, which would show a program bytes of the simulator.
pub trait Plain: FromBytes + IntoBytes + Immutable + Copy {}

impl<T: FromBytes + IntoBytes + Immutable + Copy> Plain for T {}

/// The memory that the system calls of a process may touch: its slot, and the common addresses that it has
/// claimed. Each access fails once the address space is gone.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    pub(crate) space: SpaceId,
    /// The bounds of its slot.
    pub(crate) start: usize,
    pub(crate) end: usize,
    /// Whether it has claimed all of [`FIXED`]. This saves a lookup of the claims for the data of such an executable.
    pub(crate) has_fixed_addresses: bool,
    /// See [`Memory::with_unprotect`].
    pub(crate) unprotect: fn(usize, usize) -> bool,
}

impl Memory {
    pub(crate) fn new(space: SpaceId, Range { start, end }: Range<usize>) -> Memory {
        Memory { space, start, end, has_fixed_addresses: false, unprotect: |_, _| false }
    }

    /// Its address space. A process and its forks have the same addresses, so an address alone does not identify a
    /// location.
    #[inline]
    pub fn space(self) -> SpaceId {
        self.space
    }

    /// The same memory, in which pages may be read-only until their first write. A write that faults calls `unprotect`
    /// with its address and its length, and is repeated if that returns true.
    pub fn with_unprotect(self, unprotect: fn(usize, usize) -> bool) -> Memory {
        Memory { unprotect, ..self }
    }

    /// Whether these bytes lie where the process may have mappings.
    #[inline]
    pub fn has(self, address: usize, len: usize) -> bool {
        let Some(end) = address.checked_add(len) else { return false };
        let lies_in = |start, limit| start <= address && end <= limit;
        lies_in(self.start, self.end)
            || (self.has_fixed_addresses && lies_in(FIXED.start, FIXED.end))
            || self.space.has_claimed(address..end)
    }

    /// Copies `len` bytes between the program's memory at `address` and a buffer of the simulator.
    ///
    /// # Safety
    ///
    /// One of the pointers must be `address`, and the other must be valid for its access of `len` bytes.
    #[inline]
    unsafe fn copy(self, address: usize, to: *mut u8, from: *const u8, len: usize) -> Result<(), BadAddress> {
        if len == 0 {
            return Ok(());
        }
        if !self.has(address, len) || !self.space.enter() {
            return Err(BadAddress);
        }

        // SAFETY: the caller vouches for the buffer. The other range has been checked to lie in the address space,
        // which holds no Rust value, and a fault there only ends the copy.
        let try_copy = || unsafe { arch::copy(to, from, len) } == 0;
        if try_copy() {
            return Ok(());
        }

        let is_store = to.addr() == address;
        if !self.prepare(address, len, is_store) {
            return Err(BadAddress);
        }
        // `unprotect` is code of the loader's caller, so the address space is entered again after it.
        if self.space.enter() && try_copy() { Ok(()) } else { Err(BadAddress) }
    }

    /// Removes the causes of a fault for which the program is not to blame: deferred memory, copy-on-write, and the
    /// protection that `unprotect` lifts. Returns whether there were any.
    #[cold]
    fn prepare(self, address: usize, len: usize, is_store: bool) -> bool {
        let is_handled = self.space.handle_fault(address..address + len, is_store);
        let is_unprotected = is_store && (self.unprotect)(address, len);
        is_handled || is_unprotected
    }

    /// Reads a value, which need not be aligned.
    #[inline]
    pub fn read<T: Plain>(self, address: usize) -> Result<T, BadAddress> {
        let mut value = T::new_zeroed();
        // SAFETY: the value has this size, and any bytes are valid for a `Plain` type.
        unsafe { self.copy(address, (&raw mut value).cast(), address as *const u8, size_of::<T>()) }?;
        Ok(value)
    }

    /// Writes a value, which need not be aligned.
    #[inline]
    pub fn write<T: Plain>(self, address: usize, value: T) -> Result<(), BadAddress> {
        // SAFETY: the value has this size, and a `Plain` type has no uninitialized padding.
        unsafe { self.copy(address, address as *mut u8, (&raw const value).cast(), size_of::<T>()) }
    }

    /// Appends `len` bytes to `into`.
    #[inline]
    pub fn read_bytes(self, address: usize, len: usize, into: &mut Vec<u8>) -> Result<(), BadAddress> {
        into.reserve(len);
        // SAFETY: the vector has room for the bytes, and they are initialized once the copy has succeeded.
        unsafe {
            self.copy(address, into.as_mut_ptr().add(into.len()), address as *const u8, len)?;
            into.set_len(into.len() + len);
        }
        Ok(())
    }

    /// Writes bytes. After an error, some of them may have been written.
    #[inline]
    pub fn write_bytes(self, address: usize, bytes: &[u8]) -> Result<(), BadAddress> {
        // SAFETY: the source and its length come from a slice.
        unsafe { self.copy(address, address as *mut u8, bytes.as_ptr(), bytes.len()) }
    }

    /// Reads a C string without its NUL, or the first `limit` bytes of a longer one.
    pub fn read_string(self, address: usize, limit: usize) -> Result<Vec<u8>, BadAddress> {
        /// The string is read in aligned chunks of this size. It divides the size of a page, so that no chunk reaches
        /// into the next page, which may be unmapped.
        const CHUNK: usize = 128;

        let mut bytes = Vec::new();
        while bytes.len() < limit {
            let before = bytes.len();
            let at = address.checked_add(before).ok_or(BadAddress)?;
            self.read_bytes(at, (limit - before).min(CHUNK - at % CHUNK), &mut bytes)?;
            if let Some(end) = bytes[before..].iter().position(|byte| *byte == 0) {
                bytes.truncate(before + end);
                break;
            }
        }
        Ok(bytes)
    }
}
