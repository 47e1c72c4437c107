//! The table `tests` of the role `client`, which makes its command a test suite.

use std::time::Duration;

use schemars::JsonSchema;
use seedbed::Time;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use super::events::Pattern;

/// How a test suite is run, and where it leaves its results.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Suite {
    /// The absolute path, on the client's disk, of the JUnit report that the command writes.
    pub report: String,
    /// Further arguments of the command, which select the tests that run during the faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub during_faults: Vec<String>,
    /// Further arguments of the command, which select the tests that must pass after the heal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_heal: Vec<String>,
    /// A regular expression for the names of the tests that must pass even during the faults.
    pub tolerant: Option<Pattern>,
    /// How long the servers are left alone after the heal, before the tests must pass.
    #[serde(default = "default_recovery")]
    pub recovery: Time,
}

/// This outlasts the 30 seconds for which a program may keep an answer of the name server.
fn default_recovery() -> Time {
    Time::new(Duration::from_secs(35))
}

impl Suite {
    pub(super) fn validate(&self) -> Result<(), Diagnostic> {
        if self.report.starts_with('/') {
            return Ok(());
        }
        let error = Diagnostic::error(format!("expected an absolute path, found {:?}", self.report));
        Err(error.key("roles.client.tests.report").help("prefix it with the working directory of the command"))
    }

    /// Whether the test with this name must pass even during the faults.
    pub(crate) fn is_tolerant(&self, test: &str) -> bool {
        self.tolerant.as_ref().is_some_and(|pattern| pattern.0.is_match(test))
    }
}
