//! Gives the run of a test the user's `RUST_LOG` in place of the saved one.
//!
//! Printing takes system calls, so other logs make it another run. Its failure mostly stays, and the user is told.

use anyhow::Result;
use seedbed::Report;
use seedbed::existing_tests::variables::RUST_LOG;
use seedbed::scenario::{Draft, Replay, Source};

use super::Origin;
use crate::analysis::shrink::values::set_at;
use crate::base::command_line::CommandLine;
use crate::base::exit::BadScenarios;
use crate::base::text;
use crate::catalog::registry::Registry;
use crate::catalog::{executables, programs, scenarios};
use crate::commands::console::Console;
use crate::commands::flags::RunArgs;

impl<'a> Origin<'a> {
    /// As [`Origin::resolve`], for a command that only shows the run, and so may change its logs.
    ///
    /// # Errors
    ///
    /// As [`Origin::resolve`].
    pub(crate) fn with_logs(args: &RunArgs, registry: &'a Registry<'_>, console: &Console) -> Result<Origin<'a>> {
        let mut origin = Origin::load(args, registry, console)?;
        let Some(value) = origin.other_rust_log() else { return Ok(origin) };
        let loaded = &origin.subject.loaded;
        let path = loaded.scenario.path().to_owned();
        let mut file: toml::Table = loaded.scenario.source().parse()?;
        set_at(&mut file, &format!("system.env.{RUST_LOG}"), value.as_str().into());
        let draft = Draft::new(Source::new(&path, &file.to_string()));
        // The environment is a part of the test's system, which is therefore made again.
        origin.subject.loaded = scenarios::load_draft(&draft, registry).map_err(BadScenarios::from)?;
        executables::prepare([origin.subject.loaded.entry.system], console)?;
        Ok(Origin { new_rust_log: Some(value), ..origin })
    }

    /// The user's value, if the run is that of a test and was saved with another.
    fn other_rust_log(&self) -> Option<String> {
        let given = std::env::var(RUST_LOG).ok().filter(|_| self.subject.loaded.scenario.system() == programs::TEST)?;
        (self.subject.task().rust_log(self.seed).as_ref() != Some(&given)).then_some(given)
    }

    pub(super) fn note_ignored_rust_log(&self, console: &Console) {
        if self.other_rust_log().is_some() {
            console.say(format!("note: {RUST_LOG} is ignored, since this command needs the run as it was saved\n"));
        }
    }

    /// Gives a command for this run the same logs.
    pub(super) fn with_rust_log(&self, command: CommandLine) -> CommandLine {
        command.variable(RUST_LOG, self.new_rust_log.clone())
    }

    /// Says whether a run with other logs still has the saved failure, and returns the difference if not.
    pub(super) fn compare_failures(
        &self,
        rust_log: &str,
        record: &Replay,
        report: &Report,
        console: &Console,
    ) -> Option<String> {
        let other_run = format!("with {RUST_LOG}={} this is another run", text::quoted(rust_log));
        let Some(saved) = &record.failure else {
            console.say(format!("note: {other_run}\n"));
            return None;
        };
        if report.violations().any(|failure| failure.signature == *saved) {
            console.say(format!("note: {other_run}, which still fails with {}\n", text::signature(saved)));
            return None;
        }
        self.is_other_run.set(true);
        let difference = format!("{other_run}, which does not fail with {}", text::signature(saved));
        console.say(format!("NOT THE SAME FAILURE: {difference}\n  help: unset {RUST_LOG}, or run the test with it\n"));
        Some(difference)
    }
}
