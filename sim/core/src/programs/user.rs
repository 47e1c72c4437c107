//! The user's terminal or pipes, to which a command such as a shell is attached when it runs on a node of a replay.

use std::io;

/// The flags of a terminal that decide how it treats input, as in termios(3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InputModes {
    /// `c_iflag`.
    pub input: u32,
    /// `c_lflag`.
    pub local: u32,
}

/// The real standard streams to which a command is attached. They are named by their descriptors, 0 to 2.
pub trait UserStreams {
    /// Returns the rows and the columns of a stream, if it is a terminal.
    fn terminal_size(&self, stream: usize) -> Option<[u16; 2]>;

    /// Sets the modes of standard input, if it is a terminal.
    fn set_modes(&self, modes: InputModes);

    /// Waits for input, and returns it. As with read(2), no bytes mean the end of the input. Returns `None` if the user
    /// presses Ctrl-C first, which [`take_interrupt`](UserStreams::take_interrupt) then reports.
    fn read(&self) -> Option<Vec<u8>>;

    /// Writes all bytes to a stream.
    ///
    /// # Errors
    ///
    /// Fails if the stream does, for example because its reader is gone.
    fn write(&self, stream: usize, bytes: &[u8]) -> io::Result<()>;

    /// Returns whether the user has pressed Ctrl-C since the last call.
    fn take_interrupt(&self) -> bool;

    /// Shows a remark of the simulator.
    fn note(&self, text: &str);
}
