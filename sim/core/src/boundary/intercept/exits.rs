//! The C library's functions that end the process. In a run, they report their caller first.

use super::super::refuse::{End, report_end};
use super::*;

/// Defines interposed functions that never return: `name(..), end;`.
macro_rules! exits {
    ($($name:ident ($($arg:ident: $type:ty),*), $end:expr;)*) => {
        $(
            /// As the function of this name in the C library.
            #[unsafe(no_mangle)]
            unsafe extern "C" fn $name($($arg: $type),*) -> ! {
                if is_inside() {
                    report_end($end);
                }
                // SAFETY: the C library's function of this name has this signature.
                unsafe { pass_on!($name($($arg: $type),*) -> !) }
            }
        )*

        /// A reference to this list links the functions above.
        pub(super) static LINKED: &[Function] = &[$(Function($name as *const c_void)),*];
    };
}

exits! {
    exit(code: c_int), End::Exit(code);
    _exit(code: c_int), End::Exit(code);
    abort(), End::Abort;
}
