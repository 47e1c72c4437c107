//! The types that a knob can have.

use std::time::Duration;

/// The type of a [`knob!`](crate::knob): an unsigned integer or a `Duration`. Do not implement it for other types.
#[diagnostic::on_unimplemented(message = "expected an unsigned integer or a `Duration` for a knob, found `{Self}`")]
pub trait Value: Copy {
    /// Whether its number counts nanoseconds.
    #[doc(hidden)]
    const IS_DURATION: bool = false;

    #[doc(hidden)]
    fn to_number(self) -> u64;

    /// The number lies between two results of `to_number`.
    #[doc(hidden)]
    fn from_number(number: u64) -> Self;
}

macro_rules! integers {
    ($($type:ty),+) => {$(
        impl Value for $type {
            fn to_number(self) -> u64 {
                self as u64
            }

            fn from_number(number: u64) -> $type {
                number as $type
            }
        }
    )+};
}

integers!(u8, u16, u32, u64, usize);

impl Value for Duration {
    const IS_DURATION: bool = true;

    fn to_number(self) -> u64 {
        self.as_nanos().try_into().unwrap_or(u64::MAX)
    }

    fn from_number(number: u64) -> Duration {
        Duration::from_nanos(number)
    }
}
