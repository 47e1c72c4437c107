//! The flag `--coverage` of `dst sweep`, `dst test` and `dst merge`.

use std::path::{Path, PathBuf};

use clap::Args;

/// The flag for code coverage.
#[derive(Debug, Args)]
pub struct CoverageFlag {
    /// Report code coverage for the executables; runs are not affected. With FILE, also write an LCOV tracefile
    // Without `=`, a scenario after the flag would be taken for its file.
    #[arg(long, value_name = "FILE", require_equals = true)]
    coverage: Option<Option<PathBuf>>,
}

impl CoverageFlag {
    pub fn is_given(&self) -> bool {
        self.coverage.is_some()
    }

    /// The LCOV file, if one is wanted.
    pub fn lcov(&self) -> Option<&Path> {
        self.coverage.as_ref()?.as_deref()
    }
}
