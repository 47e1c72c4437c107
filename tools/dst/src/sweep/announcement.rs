//! The first run with each bug. It is saved before it is shown, so that its replay line works whatever becomes of the
//! sweep.

use seedbed::Report;
use seedbed::scenario::Replay;

use super::bugs::replay_table_of_failure;
use crate::base::command_line::CommandLine;
use crate::base::observer::Observer;
use crate::exec::subject::RunSubject;

/// A failing run that has been saved.
pub struct Announcement<'a> {
    pub subject: RunSubject<'a>,
    /// The index of its scenario in the sweep.
    pub scenario: usize,
    pub report: Report,
}

impl Announcement<'_> {
    /// Saves the run, which is the first of `runs` to have its failure. Returns the command that replays it.
    pub fn save(&self, runs: u64, observer: &dyn Observer) -> CommandLine {
        let mut record = self.record();
        if self.subject.loaded.saved_run().is_none() {
            record.rate = Some([1, runs]);
        }
        let task = self.subject.task();
        task.save(record, &self.report, observer);
        task.named_replay_line(&self.report)
    }

    pub fn failure(&self) -> &seedbed::Failure {
        self.report.failure.as_ref().expect("only a failing run is announced")
    }

    /// The table `[replay]`, without what only the whole sweep knows.
    pub(super) fn record(&self) -> Replay {
        replay_table_of_failure(&self.subject, &self.report, self.failure())
    }
}
