//! `--cluster-test`, with which the crate `seedbed-test` hands one test over from `cargo test` or nextest.
//!
//! The test's process starts `dst test` with this flag, which then runs the same executable in the simulator.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, io, thread};

use anyhow::Result;
use nix::sys::signal::{Signal, raise};
use seedbed::existing_tests::{CLUSTER_PROTOCOL, protocol_mismatch};
use seedbed_tools::seam::BadInput;
use serde::Deserialize;
use toolchains::build::TestTarget;

use super::plan::{DEFAULT_TIME_LIMIT, Plan, Stop};
use crate::test::report::NestedStyle;
use crate::test::sweep::cargo::{Cargo, Ignored};

/// A test, and how its executable was built.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct ClusterTest {
    executable: PathBuf,
    package: String,
    /// `lib`, `bin` or `test`.
    kind: String,
    crate_name: String,
    features: String,
    pub name: String,
    shows_output: bool,
}

/// Ends this process as soon as the test's process has ended, which closes standard input. Nobody would read a report.
pub(super) fn end_with_test() {
    thread::spawn(|| {
        _ = io::copy(&mut io::stdin(), &mut io::sink());
        _ = raise(Signal::SIGKILL);
    });
}

impl ClusterTest {
    /// Parses `VERSION:JSON`.
    pub(super) fn parse(text: &str) -> Result<ClusterTest, String> {
        let (version, json) = text.split_once(':').ok_or("expected VERSION:JSON")?;
        let version = version.parse().map_err(|_| "expected a version")?;
        match version {
            CLUSTER_PROTOCOL => serde_json::from_str(json).map_err(|error| error.to_string()),
            other => Err(protocol_mismatch(other)),
        }
    }

    /// The plan that runs only this test. Also changes the working directory to the root of the workspace, where the
    /// user will enter the printed commands.
    pub(super) fn plan(&self, time_limit: Option<Duration>) -> Result<Plan> {
        let target = TestTarget::of_parent(&self.executable, &self.package, &self.kind, &self.crate_name);
        let target =
            target.map_err(|error| BadInput::error(error.to_string(), "run the test where its sources are"))?;
        env::set_current_dir(&target.workspace)?;

        let cargo = Cargo {
            flags: self.flags(&target),
            filters: vec![self.name.clone()],
            skipped: Vec::new(),
            is_exact: true,
            ignored: Ignored::Included,
            built: Some(target),
        };
        Ok(Plan {
            framework: Box::new(cargo),
            style: Box::new(NestedStyle),
            time_limit: time_limit.unwrap_or(DEFAULT_TIME_LIMIT),
            only_lists: false,
            shows_output: self.shows_output,
            stop: Stop::AfterTest,
            omits_doctests: false,
            help_if_none: "run `cargo test` again, since the executable has changed".to_owned(),
        })
    }

    /// The flags with which `cargo test` builds the executable again, except for its profile.
    fn flags(&self, target: &TestTarget) -> Vec<String> {
        let name = target.name.rsplit('/').next().unwrap_or_default();
        let selection = if self.kind == "lib" { "--lib".to_owned() } else { format!("--{}={name}", self.kind) };
        let mut flags = vec![format!("--package={}", self.package), selection, "--no-default-features".to_owned()];
        if !self.features.is_empty() {
            flags.push(format!("--features={}", self.features));
        }
        flags
    }
}
