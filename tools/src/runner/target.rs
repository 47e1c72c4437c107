//! What to run: a scenario with its planted bugs.

use crate::base::text;
use crate::runner::scenarios::Loaded;
use crate::runner::worker::task::Task;

/// A scenario, and the planted bugs that are on in its runs.
pub(crate) struct Target<'a> {
    pub loaded: Loaded<'a>,
    pub planted: Vec<String>,
}

impl<'a> Target<'a> {
    /// The task that a worker needs to run this scenario.
    pub(crate) fn task(&self) -> Task<'a> {
        let Target { loaded: Loaded { scenario, entry, .. }, planted } = self;
        Task::new(scenario.clone(), entry.system, planted.clone())
    }

    /// The command that replays one of its runs. A frozen run brings its seed and planted bugs.
    pub(crate) fn replay_line(&self, seed: u64) -> String {
        let path = self.loaded.scenario.path();
        let line = match self.loaded.frozen {
            None => text::replay_line(path, seed, &self.planted),
            Some(_) => format!("cargo dst replay {}", text::quoted(path)),
        };
        line + &text::known_flags(&self.loaded.scenario)
    }
}
