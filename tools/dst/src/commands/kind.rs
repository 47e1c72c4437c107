//! The trait through which a kind of test meets the commands.
//!
//! `seedbed-programs` has four kinds: servers, applications, existing and cluster tests, and Maelstrom nodes. A kind
//! writes scenarios, chooses their seeds and adds to their reports. It never judges: every run goes to the same tally.

use std::ffi::OsString;
use std::sync::OnceLock;

use anyhow::Result;
use check::lines::Line;
use clap::{ArgMatches, Command};

use super::console::Console;
use super::import::Import;
use crate::base::exit::Exit;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::Loaded;
use crate::exec::worker::Workers;
use crate::sweep::seeds::{self, SeedChoice};
use crate::sweep::summary::Summary;

/// A kind of test. Each method does nothing unless its argument concerns the kind.
///
/// The choice of seeds is a trait of its own only because sweeps lie below the commands.
pub trait TestKind: SeedChoice {
    /// Its own command, if it has one.
    fn command(&self) -> Option<OwnCommand> {
        None
    }

    /// The text of a new scenario, for `dst new scenario`.
    fn import(&self, _: Import<'_>, _: Context<'_>) -> Option<Result<String>> {
        None
    }

    /// Brings a saved scenario that the kind has generated up to date with the project, for `dst retest`.
    fn current_scenario<'a>(&self, saved: Loaded<'a>) -> Result<Loaded<'a>> {
        Ok(saved)
    }

    /// Further sections for the summary of a sweep on the screen.
    fn remarks(&self, _: &Summary) -> Vec<String> {
        Vec::new()
    }

    /// Adapts an operation that a system has recorded to the models of `dst check-history`, for `dst export`.
    fn adapt_export(&self, _system: &str, _: &mut Line) {}
}

/// The command of a kind. Its name and its summary are in the list of all commands, which every build has.
pub struct OwnCommand {
    pub name: &'static str,
    /// Adds the flags and the examples.
    pub define: fn(Command) -> Command,
    /// Rewrites the arguments before they are parsed.
    pub respell: fn(&mut [OsString]) -> Result<()>,
    pub run: fn(&ArgMatches, Context<'_>) -> Result<Exit>,
}

/// What a command works with.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub registry: &'a Registry<'a>,
    pub console: &'a Console,
    pub workers: Workers,
}

static KINDS: OnceLock<&'static [&'static dyn TestKind]> = OnceLock::new();

/// Makes the kinds of test known. Only the first call has an effect.
pub(crate) fn provide(kinds: &'static [&'static dyn TestKind]) {
    KINDS.get_or_init(|| kinds);
    seeds::provide(kinds.iter().map(|kind| *kind as &dyn SeedChoice).collect());
}

/// The kinds of this build, which are none if it lacks programs.
pub(super) fn all() -> impl Iterator<Item = &'static dyn TestKind> {
    KINDS.get().copied().unwrap_or_default().iter().copied()
}

/// The command with this name, if a kind of this build has it.
pub(super) fn command(name: &str) -> Option<OwnCommand> {
    all().filter_map(TestKind::command).find(|command| command.name == name)
}

/// See [`TestKind::current_scenario`].
pub(super) fn current_scenario(saved: Loaded<'_>) -> Result<Loaded<'_>> {
    all().try_fold(saved, |scenario, kind| kind.current_scenario(scenario))
}
