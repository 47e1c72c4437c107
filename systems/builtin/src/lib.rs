//! The systems that every `dst` has. Their scenarios name the executables, so nobody writes Rust for them.
//!
//! | system | its nodes run |
//! |---|---|
//! | `programs` | servers and clients as they ship |
//! | `maelstrom` | a node that was written for Jepsen's Maelstrom |
//! | `test` | an existing test in Rust or Go, or a test command |

mod maelstrom;
mod programs;
mod test;

use seedbed::scenario::Draft;
use seedbed::{DynSystem, System};
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub use test::output::{OutputPart, OutputParts};
pub use test::runner::Runner;
pub use test::variables::{provide_variables, variables};

/// The name of the system whose scenarios `dst test` writes.
pub const TEST: &str = test::NAME;

/// Makes a system from the text of its scenario.
type Read = fn(&str) -> Box<dyn DynSystem>;

const SYSTEMS: &[(&str, Read)] = &[
    (programs::NAME, read::<programs::Programs>),
    (maelstrom::NAME, read::<maelstrom::Maelstrom>),
    (test::NAME, read::<test::Test>),
];

/// The names of the systems.
pub fn names() -> impl Iterator<Item = &'static str> {
    SYSTEMS.iter().map(|(name, _)| *name)
}

/// All systems, as an empty scenario declares them: with their settings, but without executables.
pub fn all() -> Vec<Box<dyn DynSystem>> {
    SYSTEMS.iter().map(|(_, read)| read("")).collect()
}

/// The system that a scenario declares, with its roles, executables and events; `None` if it is not built in.
/// [`seedbed::validate`] reports the mistakes of the file.
pub fn of(draft: &Draft) -> Option<Box<dyn DynSystem>> {
    let (name, _) = draft.system()?;
    SYSTEMS.iter().find(|(known, _)| *known == name).map(|(_, read)| read(draft.source().text()))
}

/// The type of a system has those keys of `[system]` that are the same for all seeds. It accepts any value for them,
/// since the type of its parameters reports the wrong ones.
fn read<S: System + Default + DeserializeOwned>(text: &str) -> Box<dyn DynSystem> {
    #[derive(Deserialize)]
    struct File<S> {
        system: S,
    }
    Box::new(toml::from_str(text).map_or_else(|_| S::default(), |file: File<S>| file.system))
}
