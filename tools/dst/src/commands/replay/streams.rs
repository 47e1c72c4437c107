//! The standard streams of `dst`, forwarded to a command inside the simulation.
//!
//! While the command runs, Ctrl-C sets a flag, which the simulator takes and passes on to the command. If the flag is
//! still set at the next Ctrl-C, the simulator is stuck, and `dst` ends. Before and after the command the flag is kept
//! set, so that the first Ctrl-C ends `dst` as usual.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::termios::{InputFlags, LocalFlags, SetArg, Termios, tcgetattr, tcsetattr};
use owo_colors::OwoColorize;
use seedbed::host::{InputModes, UserStreams};
use signal_hook::consts::SIGINT;
use signal_hook::flag;

use crate::commands::console::Console;

/// The index of standard input among the streams.
const STDIN: usize = 0;

/// The rows and columns of a terminal that does not report its size.
const DEFAULT_SIZE: [u16; 2] = [24, 80];

/// How often a wait for input looks for an interrupt, whose signal goes to another thread.
const POLL_MS: u8 = 50;

/// The real time after which the user is told that a silent command is still running.
const SILENCE: Duration = Duration::from_secs(10);

/// The streams of a command. Dropping the value restores the terminal, and the usual effect of Ctrl-C.
pub(super) struct Streams {
    /// Standard input, output and error, indexed by their descriptors.
    files: [File; 3],
    /// The original settings of standard input, if it is a terminal.
    settings: Option<Termios>,
    /// Set by Ctrl-C. If it is set already, Ctrl-C ends `dst`.
    is_interrupted: Arc<AtomicBool>,
    /// Tells [`report_silence`] that the command has written, or waits for input.
    activity: SyncSender<()>,
    console: Console,
}

impl Streams {
    /// Call this before the run, which cannot start threads.
    pub(super) fn new(console: &Console) -> io::Result<Streams> {
        let copy = |stream: BorrowedFd<'_>| stream.try_clone_to_owned().map(File::from);
        let files = [copy(io::stdin().as_fd())?, console.raw_stdout()?, copy(io::stderr().as_fd())?];

        // The first handler ends the process if the flag is set, and the second sets it.
        let is_interrupted = Arc::new(AtomicBool::new(true));
        flag::register_conditional_default(SIGINT, is_interrupted.clone())?;
        flag::register(SIGINT, is_interrupted.clone())?;

        let (activity, receiver) = mpsc::sync_channel(1);
        let watcher_console = console.clone();
        let console = console.clone();
        thread::spawn(move || report_silence(&receiver, &watcher_console));
        Ok(Streams { settings: tcgetattr(&files[STDIN]).ok(), files, is_interrupted, activity, console })
    }

    /// Notes that the command begins, and gets Ctrl-C from now on.
    pub(super) fn begin(&self) {
        self.is_interrupted.store(false, Ordering::Relaxed);
        _ = self.activity.try_send(());
    }
}

/// Prints one note if the command is silent for too long. This needs a thread of its own, because a command may compute
/// without ever returning to the simulator.
fn report_silence(activity: &Receiver<()>, console: &Console) {
    // The first message means that the command has begun.
    let Ok(()) = activity.recv() else { return };
    loop {
        match activity.recv_timeout(SILENCE) {
            Ok(()) => {}
            Err(RecvTimeoutError::Timeout) => break,
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
    console.say(format!("{} the command is still running; press Ctrl-C, twice if necessary\n", "note:".bold()));
}

impl UserStreams for Streams {
    fn terminal_size(&self, stream: usize) -> Option<[u16; 2]> {
        let file = &self.files[stream];
        if !file.is_terminal() {
            return None;
        }
        Some(terminal_size::terminal_size_of(file).map_or(DEFAULT_SIZE, |(columns, rows)| [rows.0, columns.0]))
    }

    fn set_modes(&self, modes: InputModes) {
        if let Some(mut settings) = self.settings.clone() {
            settings.input_flags = InputFlags::from_bits_truncate(modes.input as _);
            settings.local_flags = LocalFlags::from_bits_truncate(modes.local as _);
            _ = tcsetattr(&self.files[STDIN], SetArg::TCSANOW, &settings);
        }
    }

    /// Waits for input. The result is empty at the end of the input, and `None` after Ctrl-C.
    fn read(&self) -> Option<Vec<u8>> {
        let mut input = &self.files[STDIN];
        while !self.is_interrupted.load(Ordering::Relaxed) {
            _ = self.activity.try_send(());
            let ready = poll(&mut [PollFd::new(input.as_fd(), PollFlags::POLLIN)], POLL_MS);
            if ready == Ok(1) {
                let mut bytes = [0; 4096];
                // A terminal that has hung up fails instead of ending.
                let len = input.read(&mut bytes).unwrap_or(0);
                return Some(bytes[..len].to_vec());
            }
        }
        None
    }

    fn write(&self, stream: usize, bytes: &[u8]) -> io::Result<()> {
        _ = self.activity.try_send(());
        (&self.files[stream]).write_all(bytes)
    }

    fn take_interrupt(&self) -> bool {
        self.is_interrupted.swap(false, Ordering::Relaxed)
    }

    fn note(&self, text: &str) {
        self.console.say(format!("{} {text}\n", "note:".bold()));
    }
}

impl Drop for Streams {
    fn drop(&mut self) {
        self.is_interrupted.store(true, Ordering::Relaxed);
        if let Some(settings) = &self.settings {
            _ = tcsetattr(&self.files[STDIN], SetArg::TCSANOW, settings);
        }
    }
}
