//! The settings of the only terminal. A program's standard output can be a terminal, so that its runtime does not
//! buffer lines.
//!
//! The settings can be changed and read back, but have no effect. The terminal passes bytes on unchanged and has no
//! input, like a pseudoterminal after cfmakeraw(3). Only a command that is [attached](super::attached) has input, which
//! the user's real terminal edits and echoes as these settings say.

use std::cell::Cell;

use seedbed_core::programs::InputModes;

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

impl Terminal {
    /// Gives the terminal a size, and the settings of Linux's `tty_std_termios`.
    pub(crate) fn make_interactive(&self, [rows, columns]: [u16; 2]) {
        use libc::{ECHO, ECHOCTL, ECHOE, ECHOK, ECHOKE, ICANON, ICRNL, IEXTEN, ISIG, IXON, ONLCR, OPOST};
        /// The line discipline, followed by Linux's default control characters, `INIT_C_CC`.
        const CHARACTERS: &[u8; 20] = b"\0\x03\x1c\x7f\x15\x04\0\x01\0\x11\x13\x1a\0\x12\x0f\x17\x16\0\0\0";

        let [input, output, _control, local, characters @ ..] = &self.settings;
        input.set(ICRNL | IXON);
        output.set(OPOST | ONLCR);
        local.set(ISIG | ICANON | ECHO | ECHOE | ECHOK | ECHOCTL | ECHOKE | IEXTEN);
        let (chunks, _) = CHARACTERS.as_chunks();
        for (word, bytes) in characters.iter().zip(chunks) {
            word.set(u32::from_le_bytes(*bytes));
        }

        // The first word of the size holds `ws_row` and `ws_col`.
        self.size[0].set(u32::from(columns) << 16 | u32::from(rows));
    }

    /// The flags that decide how the user's real terminal edits and echoes input.
    pub(crate) fn input_modes(&self) -> InputModes {
        let [input, _output, _control, local, ..] = &self.settings;
        InputModes { input: input.get(), local: local.get() }
    }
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
