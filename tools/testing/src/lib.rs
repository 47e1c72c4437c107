//! The harness of the end-to-end tests. It runs `dst` in a [`Project`], and checks how the command has [`Ended`].
//!
//! Exit codes and JSON are stable interfaces, and messages are not. A test therefore states its facts like this, and
//! leaves the wording to snapshots:
//!
//! ```text
//! let project = Project::new(e2e::example("misbehaving"));
//! project.write("hang.toml", SCENARIO);
//! project.dst("sweep hang.toml --seeds 5 --json").expect(Exit::BugFound).expect_json(json!({
//!     "runs": 5,
//!     "failures": [{ "signature": "process:hang" }],
//! }));
//! ```

mod ended;
mod pattern;
mod project;

use std::env;
use std::path::PathBuf;

pub use seedbed_tools::Exit;

pub use crate::ended::{Ended, run};
pub use crate::project::Project;

/// The directory for the executables of examples, within Cargo's output directory.
const EXAMPLES: &str = "examples";

/// The path of an example program of this workspace, which `cargo test` builds unless it is given `--test`.
///
/// # Panics
///
/// Panics if the example has not been built.
#[track_caller]
pub fn example(name: &str) -> PathBuf {
    let program = output_directory().join(EXAMPLES).join(name);
    assert!(program.exists(), "first: cargo build --example {name}");
    program
}

/// The directory in which the commands of tests save their failing runs, so that the user's own store is left alone.
pub fn store() -> PathBuf {
    output_directory().join("store")
}

/// The directory in which Cargo leaves the results of this profile, such as `target/debug`. The test program itself is
/// an intermediate file, which may be anywhere, but Cargo names that directory in the search path for libraries.
fn output_directory() -> PathBuf {
    let variable = if cfg!(target_os = "macos") { "DYLD_FALLBACK_LIBRARY_PATH" } else { "LD_LIBRARY_PATH" };
    let directories = env::var_os(variable).unwrap_or_default();
    let found = env::split_paths(&directories).find(|directory| directory.join(EXAMPLES).is_dir());
    found.unwrap_or_else(|| panic!("expected Cargo's output directory in {variable}; run the tests with `cargo test`"))
}

/// Asserts that a text contains each of the parts. Prefer [`Ended::expect_json`], which survives a change of wording.
#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "expected `{part}` in:\n{text}");
    }
}
