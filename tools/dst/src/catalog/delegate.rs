//! Passes a command to another `dst`, which has something that this one was built without.
//!
//! The other executable is built on demand, replaces this process, and gets the same arguments. That starts the command
//! again, so a command must hand over before it prints or changes anything.

use std::env;
use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

/// The original standard output, if this process exists only for one command, and so may be replaced.
static STDOUT: OnceLock<File> = OnceLock::new();

/// Declares that a delegate may replace this process, and write to this standard output.
pub(crate) fn allow(stdout: File) {
    STDOUT.get_or_init(|| stdout);
}

/// Another `dst`.
pub(crate) struct Delegate {
    /// Brings the executable up to date, and returns its path.
    build: fn() -> io::Result<PathBuf>,
    /// A build that has failed is not repeated for each scenario.
    failure: OnceLock<io::Error>,
}

impl Delegate {
    pub(crate) fn new(build: fn() -> io::Result<PathBuf>) -> Delegate {
        Delegate { build, failure: OnceLock::new() }
    }

    /// Builds the executable, and replaces this process by it. Like execve(2), it returns only if that fails.
    pub(crate) fn take_over(&self) -> &io::Error {
        self.failure.get_or_init(|| match self.command() {
            Ok(mut command) => command.exec(),
            Err(error) => error,
        })
    }

    fn command(&self) -> io::Result<Command> {
        let stdout = STDOUT.get().ok_or_else(|| io::Error::other("only `main` passes a command to another `dst`"))?;
        let mut command = Command::new((self.build)()?);
        command.args(env::args_os().skip(1)).stdout(stdout.try_clone()?);
        Ok(command)
    }
}
