//! The state of a measurement, which outlives each run.

use std::any::Any;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::ReachedCode;

/// Notes which blocks of their executables some runs reach, without changing these runs.
///
/// A block costs time only when it is first reached, so one meter should serve many runs. Shared libraries are not
/// measured, and neither are executables that exist only on the disk of a node.
#[derive(Default)]
pub struct CodeMeter {
    executables: Mutex<Vec<Arc<dyn Measured>>>,
}

/// The breakpoints with which the loader measures one executable.
pub trait Measured: Any + Send + Sync {
    /// Returns the blocks that have been hit.
    fn reached(&self) -> ReachedCode;
}

impl CodeMeter {
    /// Returns the blocks that all runs with this meter have reached so far.
    pub fn reached(&self) -> ReachedCode {
        let mut all = ReachedCode::default();
        for executable in self.executables().iter() {
            all.add(executable.reached());
        }
        all
    }

    /// Locks the list of the executables that have been started, to which the loader adds.
    #[doc(hidden)]
    pub fn executables(&self) -> MutexGuard<'_, Vec<Arc<dyn Measured>>> {
        self.executables.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
