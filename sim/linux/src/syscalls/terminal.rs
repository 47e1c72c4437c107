//! The settings of a terminal, as `ioctl_tty(2)` describes them.
//!
//! The only terminal is the standard output of a program, so that its runtime does not buffer lines. It passes bytes on
//! unchanged and has no input, like a pseudoterminal after `cfmakeraw(3)`. Its settings cannot be changed.

use crate::abi::Result;
use crate::abi::errno::ENOTTY;
use crate::process::Thread;

/// `c_cflag`: 38,400 baud, eight bits, and the receiver is on. All other flags and characters are zero.
const CONTROL_FLAGS: u32 = libc::B38400 | libc::CS8 | libc::CREAD;
const BAUD: u32 = 38_400;

/// Answers an `ioctl` on a terminal.
pub(super) fn terminal_ioctl(thread: &Thread, request: libc::Ioctl, argument: usize) -> Result {
    // The kernel's `struct termios` has four words of flags, and 20 bytes for the line discipline and the control
    // characters. `struct termios2` adds the input and the output speed.
    let termios2: [u32; 11] = [0, 0, CONTROL_FLAGS, 0, 0, 0, 0, 0, 0, BAUD, BAUD];
    let words: &[u32] = match request {
        libc::TCGETS => &termios2[..9],
        libc::TCGETS2 => &termios2,
        // A `struct winsize` of zeros says that the size is unknown, as on a new pseudoterminal.
        libc::TIOCGWINSZ => &[0, 0],
        _ => return Err(ENOTTY),
    };
    for (index, word) in words.iter().enumerate() {
        thread.memory.write(argument.wrapping_add(4 * index), *word)?;
    }
    Ok(0)
}
