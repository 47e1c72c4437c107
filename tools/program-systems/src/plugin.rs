//! Implements [`ProgramsPlugin`], through which the commands use this crate without depending on it.

use crate::environment::References;
use std::io;
use std::path::Path;

use seedbed::host::{CodeMap, RunningThread};
use seedbed::scenario::{Draft, Plan};
use seedbed::{DynSystem, ProgramsPlugin, System};
use seedbed_linux::program;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::maelstrom::{self, Maelstrom};
use crate::programs::{self, Programs};
use crate::test::Test;

/// Creates a system from the text of its scenario.
type ReadSystem = fn(&str) -> Box<dyn DynSystem>;

/// The built-in systems, by name.
const SYSTEMS: &[(&str, ReadSystem)] = &[
    (programs::NAME, read::<Programs>),
    (maelstrom::NAME, read::<Maelstrom>),
    (seedbed::existing_tests::NAME, read::<Test>),
];

/// The built-in systems and the loader.
#[derive(Clone, Copy, Debug)]
pub struct Plugin;

impl ProgramsPlugin for Plugin {
    fn systems(&self) -> Vec<Box<dyn DynSystem>> {
        // An empty scenario gives the default of each system.
        SYSTEMS.iter().map(|(_, read)| read("")).collect()
    }

    fn system_of(&self, draft: &Draft) -> Option<Box<dyn DynSystem>> {
        let (name, _) = draft.system()?;
        let (_, read) = SYSTEMS.iter().find(|(known, _)| *known == name)?;
        Some(read(draft.source().text()))
    }

    fn has_suite(&self, plan: &Plan) -> bool {
        let params = plan.system_params();
        params.get("roles").and_then(|roles| roles.get("client")?.get("tests")).is_some()
    }

    fn secrets(&self, plan: &Plan, read: &dyn Fn(&Path) -> io::Result<Vec<u8>>) -> Vec<(String, String)> {
        // A native system may have such keys for another purpose. And if a value is missing, no run is made.
        let references: References = plan.system_params().try_into().unwrap_or_default();
        references.resolve(read).unwrap_or_default().secrets
    }

    fn code_map(&self, executable: &Path) -> io::Result<CodeMap> {
        program::code_map(executable)
    }

    fn running_thread(&self) -> Option<RunningThread> {
        program::running_thread()
    }

    fn stop_debugger(&self) {
        program::stop_debugger();
    }
}

/// Creates the system `S` from the table `[system]` of a scenario.
///
/// `S` holds only the keys that are the same for all seeds. If they cannot be read, the result is the default system,
/// because invalid values are reported later, when the parameters are read.
fn read<S: System + Default + DeserializeOwned>(text: &str) -> Box<dyn DynSystem> {
    #[derive(Deserialize)]
    struct File<S> {
        system: S,
    }
    match toml::from_str::<File<S>>(text) {
        Ok(file) => Box::new(file.system),
        Err(_) => Box::new(S::default()),
    }
}
