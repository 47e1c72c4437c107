//! Typed pointers into the memory of a program.

use std::marker::PhantomData;

/// The address of a `T` in the memory of a program. It may be null, misaligned or unmapped.
pub(crate) struct Ptr<T> {
    pub address: usize,
    pointee: PhantomData<fn() -> T>,
}

impl<T> Clone for Ptr<T> {
    fn clone(&self) -> Ptr<T> {
        *self
    }
}

impl<T> Copy for Ptr<T> {}

impl<T> Default for Ptr<T> {
    fn default() -> Ptr<T> {
        Ptr::NULL
    }
}

impl<T> Ptr<T> {
    pub(crate) const NULL: Ptr<T> = Ptr::new(0);

    pub(crate) const fn new(address: usize) -> Ptr<T> {
        Ptr { address, pointee: PhantomData }
    }

    pub(crate) fn is_null(self) -> bool {
        self.address == 0
    }

    /// The element with this index, if the pointer is to an array.
    pub(crate) fn at(self, index: usize) -> Ptr<T> {
        Ptr::new(self.address.wrapping_add(index.wrapping_mul(size_of::<T>())))
    }

    /// The field at this offset in bytes.
    pub(crate) fn field<F>(self, offset: usize) -> Ptr<F> {
        Ptr::new(self.address.wrapping_add(offset))
    }

    /// The same address as a pointer to another type, for arguments such as that of ioctl(2), whose type depends on the
    /// request.
    pub(crate) fn cast<U>(self) -> Ptr<U> {
        self.field(0)
    }
}
