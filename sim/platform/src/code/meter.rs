//! The state of a measurement, which outlives each run.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
use std::sync::{Arc, Mutex, PoisonError};

#[cfg(all(target_os = "linux", target_env = "gnu"))]
use super::OneShots;
use super::ReachedCode;

/// Notes which blocks of their executables some runs reach, without changing these runs.
///
/// A block costs time only when it is first reached, so one meter should serve many runs. Shared libraries are not
/// measured, and neither are executables that exist only on the disk of a node.
#[derive(Default)]
pub struct CodeMeter {
    /// The breakpoints of each executable that has been started.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    pub(crate) executables: Mutex<Vec<Arc<OneShots>>>,
}

impl CodeMeter {
    /// Returns the blocks that all runs with this meter have reached so far.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    pub fn reached(&self) -> ReachedCode {
        let mut all = ReachedCode::default();
        for executable in self.executables.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            all.add(executable.reached());
        }
        all
    }

    /// Returns no blocks, because this platform runs no programs.
    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    pub fn reached(&self) -> ReachedCode {
        ReachedCode::default()
    }
}
