//! What to run: a scenario with its planted bugs.

use crate::base::command_line::CommandLine;
use crate::catalog::scenarios::Loaded;
use crate::exec::worker::task::Task;

/// A scenario, and the planted bugs that are on in its runs.
#[derive(Clone)]
pub struct RunSubject<'a> {
    pub loaded: Loaded<'a>,
    pub planted: Vec<String>,
}

impl<'a> RunSubject<'a> {
    /// The task that a worker needs to run this scenario.
    pub fn task(&self) -> Task<'a> {
        let RunSubject { loaded: Loaded { scenario, entry, .. }, planted } = self;
        Task::new(scenario.clone(), entry.system, planted.clone())
    }

    /// The command that replays one of its runs.
    pub fn replay_line(&self, seed: u64) -> CommandLine {
        self.task().replay_line(seed)
    }
}
