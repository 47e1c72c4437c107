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

use std::path::{Path, PathBuf};

pub use seedbed_tools::Exit;

pub use crate::ended::{Ended, run};
pub use crate::project::Project;

/// The path of an example program of this workspace, which `cargo test` builds unless it is given `--test`.
///
/// # Panics
///
/// Panics if the example has not been built.
#[track_caller]
pub fn example(name: &str) -> PathBuf {
    let program = profile_directory().join("examples").join(name);
    assert!(program.exists(), "first: cargo build --example {name}");
    program
}

/// The directory in which the commands of tests save their failing runs, so that the user's own store is left alone.
pub fn store() -> PathBuf {
    profile_directory().with_file_name("tmp").join("store")
}

/// Cargo puts a test program in `TARGET/PROFILE/deps`.
fn profile_directory() -> PathBuf {
    let test = std::env::current_exe().expect("the test program has a path");
    test.ancestors().nth(2).map(Path::to_owned).expect("Cargo has chosen the path")
}

/// Asserts that a text contains each of the parts. Prefer [`Ended::expect_json`], which survives a change of wording.
#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "expected `{part}` in:\n{text}");
    }
}
