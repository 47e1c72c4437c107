//! The table `tests` of the role `client`, which makes its command a test suite.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::Time;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use super::events::Pattern;
use super::role::Role;
use super::{first_set, no_effect};
use crate::programs::base::template::CLIENT;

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
    /// How long the servers are left alone after the heal, before the tests must pass. An attempt at a point gives
    /// background work as much time.
    #[serde(default = "default_recovery")]
    pub recovery: Time,
    /// Regular expressions for the tables and keys whose changes are not compared, such as caches and audit logs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exempt: Vec<Pattern>,
    /// Whether the partial effect of a failed request is also a failure after a kill, and across two servers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub atomic: bool,
    /// The TCP ports of each role that the tests reach on 127.0.0.1, as if they ran on its first node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub forward: BTreeMap<String, Vec<u16>>,
}

/// The default is longer than the 30 seconds for which a program may cache an answer of the name server.
fn default_recovery() -> Time {
    Time::new(Duration::from_secs(35))
}

impl Suite {
    /// Checks the table against the roles of the scenario.
    pub(super) fn validate(&self, roles: &BTreeMap<String, Role>) -> Result<(), Diagnostic> {
        if roles.values().all(|role| role.dump.is_empty())
            && let Some(key) = first_set([("exempt", !self.exempt.is_empty()), ("atomic", self.atomic)])
        {
            return Err(no_effect(key, "it needs a server with a `dump`").key(format!("roles.client.tests.{key}")));
        }
        if let Some(name) = self.forward.keys().find(|name| *name == CLIENT || !roles.contains_key(*name)) {
            let error = Diagnostic::error(format!("expected the role of a server, found `{name}`"));
            return Err(error.key("roles.client.tests.forward"));
        }
        if !self.report.starts_with('/') {
            let error = Diagnostic::error(format!("expected an absolute path, found {:?}", self.report));
            let help = "prefix it with the working directory of the command";
            return Err(error.key("roles.client.tests.report").help(help));
        }
        Ok(())
    }

    /// Whether changes to this table or key of a database are left out when dumps are compared.
    pub(crate) fn is_exempt(&self, table: &str) -> bool {
        self.exempt.iter().any(|pattern| pattern.0.is_match(table))
    }

    /// Whether the test with this name must pass even during the faults.
    pub(crate) fn is_tolerant(&self, test: &str) -> bool {
        self.tolerant.as_ref().is_some_and(|pattern| pattern.0.is_match(test))
    }
}
