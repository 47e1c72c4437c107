//! Access to memory through the pointers of a system call.

use std::ffi::c_char;

use crate::loader::{PAGE, arch};

/// A pointer leads to memory that the caller does not have, or must not write: `EFAULT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadAddress;

/// A type for which any bytes are a value.
///
/// # Safety
///
/// Every bit pattern must be valid.
pub unsafe trait Plain: Copy {
    /// The value whose bytes are all zero.
    fn zeroed() -> Self {
        // SAFETY: guaranteed by the implementor.
        unsafe { std::mem::zeroed() }
    }
}

macro_rules! plain {
    ($($type:ty),*) => {$(
        // SAFETY: the type consists of integers.
        unsafe impl Plain for $type {}
    )*};
}

plain!(u8, u16, u32, u64, usize, i8, i16, i32, i64);
plain!(libc::stat, libc::statx, libc::flock, libc::epoll_event, libc::pollfd, libc::sockaddr_in);

// SAFETY: an array has no bytes besides those of its elements.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}

/// The memory that the system calls of a process may touch.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    pub(crate) start: usize,
    pub(crate) end: usize,
    pub(crate) unprotect: fn(usize, usize) -> bool,
}

impl Memory {
    /// The memory of the simulator itself, for a handler that has interrupted it. Only null pointers are noticed.
    ///
    /// # Safety
    ///
    /// Each other address that is used with the result must be valid for its access.
    pub(crate) unsafe fn of_simulator() -> Memory {
        Memory { start: PAGE, end: usize::MAX, unprotect: |_, _| false }
    }

    /// The same memory, in which pages may be read-only until their first write. A write that faults calls `unprotect`
    /// with its address and its length, and is repeated if that returns true.
    pub fn with_unprotect(self, unprotect: fn(usize, usize) -> bool) -> Memory {
        Memory { unprotect, ..self }
    }

    /// Copies `len` bytes between the caller's `address` and a buffer.
    ///
    /// # Safety
    ///
    /// One of the pointers is `address`, and the other is valid for the copy.
    #[inline]
    unsafe fn copy(self, address: usize, to: *mut u8, from: *const u8, len: usize) -> Result<(), BadAddress> {
        let is_own = address >= self.start && address.checked_add(len).is_some_and(|end| end <= self.end);
        // SAFETY: an address space holds no Rust value, and a fault in it only ends the copy.
        let copy = || unsafe { arch::copy(to, from, len) } == 0;
        let again = || to.addr() == address && (self.unprotect)(address, len) && copy();
        if len == 0 || is_own && (copy() || again()) { Ok(()) } else { Err(BadAddress) }
    }

    /// Reads a value, which need not be aligned.
    #[inline]
    pub fn read<T: Plain>(self, address: usize) -> Result<T, BadAddress> {
        let mut value = T::zeroed();
        // SAFETY: the value has this size, and takes any bytes.
        unsafe { self.copy(address, (&raw mut value).cast(), address as *const u8, size_of::<T>()) }?;
        Ok(value)
    }

    /// Writes a value, with its padding if it has any.
    #[inline]
    pub fn write<T: Plain>(self, address: usize, value: T) -> Result<(), BadAddress> {
        // SAFETY: the value has this size.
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
        // SAFETY: pointer and length are those of a slice.
        unsafe { self.copy(address, address as *mut u8, bytes.as_ptr(), bytes.len()) }
    }

    /// Reads a C string without its NUL, or the first `limit` bytes of a longer one.
    pub fn read_string(self, address: usize, limit: usize) -> Result<Vec<u8>, BadAddress> {
        let mut bytes = Vec::new();
        while bytes.len() < limit {
            match self.read::<c_char>(address.checked_add(bytes.len()).ok_or(BadAddress)?)? {
                0 => break,
                byte => bytes.push(byte as u8),
            }
        }
        Ok(bytes)
    }
}
