//! How runs and searches report to their caller while they are under way.

use std::sync::Arc;

/// Receives the messages that a command shows while it works: the output of runs, and the progress of searches.
pub trait Observer: Send + Sync {
    /// Shows `text`, which consists of whole lines.
    fn say(&self, text: &str);

    /// Begins a search of at most `limit` runs. The search ends when the value is dropped.
    fn search(&self, limit: u64) -> Box<dyn Progress + '_>;
}

/// The progress of one search.
pub trait Progress {
    /// Counts finished runs.
    fn made(&mut self, runs: u64);

    /// Sets the status message.
    fn now(&mut self, what: String);
}

/// An observer that passes on progress but discards output. It serves repeated runs, whose output was shown already or
/// is of no interest.
pub(crate) struct OnlyProgress(pub Arc<dyn Observer>);

impl Observer for OnlyProgress {
    fn say(&self, _: &str) {}

    fn search(&self, limit: u64) -> Box<dyn Progress + '_> {
        self.0.search(limit)
    }
}

/// An observer that discards everything.
#[cfg(test)]
pub(crate) struct Silent;

#[cfg(test)]
impl Observer for Silent {
    fn say(&self, _: &str) {}

    fn search(&self, _: u64) -> Box<dyn Progress + '_> {
        Box::new(Silent)
    }
}

#[cfg(test)]
impl Progress for Silent {
    fn made(&mut self, _: u64) {}

    fn now(&mut self, _: String) {}
}
