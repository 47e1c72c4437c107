//! The interface through which the commands reach the crate that runs programs.

pub mod test;

use std::io;
use std::path::Path;

use seedbed_core::programs::{CodeMap, RunningThread};

use crate::scenario::{Draft, Plan};
use crate::system::DynSystem;

/// What the commands of `seedbed-tools` need to run programs. They do not depend on the crate that implements it, so a
/// `dst` for native systems is built without the loader and the model of Linux.
///
/// The only implementation is `seedbed_program_systems::Plugin`. The methods may change in any release.
pub trait ProgramsPlugin: Sync {
    /// Returns the built-in systems as an empty scenario would declare them: with settings, but without executables.
    fn systems(&self) -> Vec<Box<dyn DynSystem>>;

    /// Returns the system that a scenario declares, with its roles, executables and events, or `None` if the system is
    /// not built in. The file is not validated.
    fn system_of(&self, draft: &Draft) -> Option<Box<dyn DynSystem>>;

    /// Returns whether the workload of a run is the test suite of an application.
    fn has_suite(&self, plan: &Plan) -> bool;

    /// Returns the names and values of the variables that a run takes from outside its scenario. `read` reads a file.
    fn secrets(&self, plan: &Plan, read: &dyn Fn(&Path) -> io::Result<Vec<u8>>) -> Vec<(String, String)>;

    /// Reads the symbols and the line tables of an executable.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read.
    fn code_map(&self, executable: &Path) -> io::Result<CodeMap>;

    /// Returns the thread whose system call is being simulated, if there is one.
    fn running_thread(&self) -> Option<RunningThread>;

    /// Makes an attached debugger stop in that thread.
    fn stop_debugger(&self);
}
