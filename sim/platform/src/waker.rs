//! Wakers whose whole state is a number, the *token*. A clone is a copy, and a drop does nothing.

use std::task::{RawWaker, RawWakerVTable, Waker};

/// The behaviour of a kind of waker. Its functions may be called on any thread, and at any later time.
pub trait WakeByToken {
    /// Wakes whatever the token stands for, if that still exists.
    fn wake(token: usize);

    /// Is called for each clone of a waker, and returns the kind of the clone.
    fn on_clone() -> &'static VTable;
}

/// The vtable of a kind of waker. It must be a `static`, because its address identifies the kind.
#[derive(Debug)]
pub struct VTable(RawWakerVTable);

impl VTable {
    /// The vtable that calls the functions of `W`.
    pub const fn new<W: WakeByToken>() -> VTable {
        fn clone<W: WakeByToken>(data: *const ()) -> RawWaker {
            RawWaker::new(data, &W::on_clone().0)
        }
        fn wake<W: WakeByToken>(data: *const ()) {
            W::wake(data.addr());
        }
        VTable(RawWakerVTable::new(clone::<W>, wake::<W>, wake::<W>, |_| {}))
    }

    /// Creates a waker of this kind for a token.
    #[inline]
    pub fn waker(&'static self, token: usize) -> Waker {
        // SAFETY: the data pointer is never dereferenced and owns nothing. The functions of the vtable are safe code
        // that uses only its numeric value, so they are sound on any thread.
        unsafe { Waker::new(std::ptr::without_provenance(token), &self.0) }
    }

    /// The token of a waker, if the waker is of this kind.
    #[inline]
    pub fn token_of(&'static self, waker: &Waker) -> Option<usize> {
        std::ptr::eq(waker.vtable(), &self.0).then(|| waker.data().addr())
    }
}
