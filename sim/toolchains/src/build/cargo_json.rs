//! The parts of Cargo's JSON output that the builds need.
//!
//! The crate `cargo_metadata` describes all of that output. It is not used because every `dst` compiles this crate,
//! including one that runs no programs, and the first build should stay short.

use std::path::PathBuf;

use serde::Deserialize;

/// The option with which a build writes JSON messages, and still shows its errors as text.
pub(super) const MESSAGES: &str = "--message-format=json-render-diagnostics";

/// The output of `cargo metadata --no-deps`.
#[derive(Clone, Deserialize)]
pub(super) struct Metadata {
    /// The members of the workspace.
    pub packages: Vec<Package>,
    pub workspace_root: PathBuf,
    pub target_directory: PathBuf,
    /// Where the intermediate files go, such as test executables. Cargo reports it since 1.91.
    build_directory: Option<PathBuf>,
}

impl Metadata {
    /// The directory with the intermediate files of the user's own builds.
    pub(super) fn build_directory(&self) -> PathBuf {
        self.build_directory.as_ref().unwrap_or(&self.target_directory).clone()
    }
}

#[derive(Clone, Deserialize)]
pub(super) struct Package {
    pub name: String,
    pub manifest_path: PathBuf,
    pub targets: Vec<Target>,
}

#[derive(Clone, Deserialize)]
pub(super) struct Target {
    pub name: String,
    /// For a library, its crate types, such as `rlib` and `cdylib`. Any other target has a single kind.
    kind: Vec<String>,
}

impl Target {
    /// The name of the target's table in `Cargo.toml`: `bin`, `test`, `example`, `bench`, or else `lib`.
    pub(super) fn kind(&self) -> &str {
        match self.kind.first().map(String::as_str) {
            Some(kind @ ("bin" | "test" | "example" | "bench")) => kind,
            _ => "lib",
        }
    }
}

/// The message with which a build reports an executable. All other messages lack one of these fields.
#[derive(Deserialize)]
pub(super) struct Artifact {
    pub executable: String,
    pub manifest_path: PathBuf,
    pub target: Target,
}

impl Artifact {
    /// The executables in the JSON messages of a build.
    pub(super) fn all_in(messages: &str) -> Vec<Artifact> {
        messages.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }
}
