//! The settings of the only terminal. A program's standard output can be a terminal, so that its runtime does not
//! buffer lines.
//!
//! The settings can be changed and read back, but have no effect. The terminal passes bytes on unchanged and has no
//! input, like a pseudoterminal after cfmakeraw(3).

use std::cell::Cell;

/// The kernel's `struct termios` has four words of flags, and 20 bytes for the line discipline and the control
/// characters. `struct termios2` adds the input and the output speed.
pub(crate) const TERMIOS_WORDS: usize = 9;
pub(crate) const TERMIOS2_WORDS: usize = 11;

pub(crate) struct Terminal {
    /// A `struct termios2`.
    pub settings: [Cell<u32>; TERMIOS2_WORDS],
    /// A `struct winsize`. Zeros say that the size is unknown, as on a new pseudoterminal.
    pub size: [Cell<u32>; 2],
}

impl Default for Terminal {
    fn default() -> Terminal {
        /// `c_cflag`: 38,400 baud, eight bits, and the receiver is on. All other flags and characters are zero.
        const CONTROL_FLAGS: u32 = libc::B38400 | libc::CS8 | libc::CREAD;
        const BAUD: u32 = 38_400;
        Terminal {
            settings: [0, 0, CONTROL_FLAGS, 0, 0, 0, 0, 0, 0, BAUD, BAUD].map(Cell::new),
            size: Default::default(),
        }
    }
}
