//! The systems that are built into every `dst`. Their scenarios specify the executables to run, so using them requires
//! no Rust code.
//!
//! | system | what its nodes run |
//! |---|---|
//! | `programs` | unmodified servers and clients |
//! | `maelstrom` | a node that was written for Jepsen's Maelstrom |
//! | `test` | an existing test in Rust or Go, or a test command |

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

mod image;
mod maelstrom;
mod programs;
mod test;
mod violations;

use seedbed::scenario::Draft;
use seedbed::{DynSystem, System};
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub use image::{image_digests, image_named, root_of_image};
pub use programs::is_suite_failure;
pub use test::output::{OutputPart, OutputParts};
pub use test::runner::Runner;
pub use test::variables::{provide_variables, variables};
pub use test::{START as START_OF_TEST, is_test_failure, is_test_leak, is_test_timeout, name_of_tests};

/// Creates a system from the text of its scenario.
type Read = fn(&str) -> Box<dyn DynSystem>;

const SYSTEMS: &[(&str, Read)] = &[
    (programs::NAME, read::<programs::Programs>),
    (maelstrom::NAME, read::<maelstrom::Maelstrom>),
    (test::NAME, read::<test::Test>),
];

/// Returns all built-in systems as an empty scenario would declare them: with their settings, but without executables.
pub fn all() -> Vec<Box<dyn DynSystem>> {
    SYSTEMS.iter().map(|(_, read)| read("")).collect()
}

/// Returns the system that a scenario declares, with its roles, executables and events, or `None` if the system is not
/// built in. Use [`seedbed::validate`] to find errors in the file.
pub fn of(draft: &Draft) -> Option<Box<dyn DynSystem>> {
    let (name, _) = draft.system()?;
    SYSTEMS.iter().find(|(known, _)| *known == name).map(|(_, read)| read(draft.source().text()))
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
