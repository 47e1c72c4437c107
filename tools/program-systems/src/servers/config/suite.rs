//! The table `tests` of the role `client`, which makes its command a test suite.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::Time;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use super::events::Pattern;
use super::no_effect;
use super::role::Role;
use crate::servers::base::template::CLIENT;

/// How a test suite is run, and where it leaves its results.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Suite {
    /// The absolute path, on the client's disk, of the JUnit report that the command writes. It adds the names of the
    /// tests. Without it, only the exit code counts.
    pub report: Option<String>,
    /// Further arguments of the command, which select the tests that run during the faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub during_faults: Vec<String>,
    /// Further arguments of the command, which select the tests that must pass after the heal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_heal: Vec<String>,
    /// A regular expression for the names of the tests that must pass even during the faults.
    pub tolerant: Option<Pattern>,
    /// How long the servers are left alone after the heal, before the tests must pass. A run at a fault point gives
    /// background work as much time.
    #[serde(default = "default_recovery")]
    pub recovery: Time,
    /// Regular expressions for the tables and keys whose changes are not compared, such as caches and audit logs, and
    /// for single columns as `TABLE.COLUMN`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exempt: Vec<Pattern>,
    /// Regular expressions for the calls between services that change nothing although they look like writes, by names
    /// such as `POST /search`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reads: Vec<Pattern>,
    /// The roles without a `dump` that may get the same mail or HTTP write several times.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub at_least_once: Vec<String>,
    /// Regular expressions for the requests that never overlap another request or a job, by names such as
    /// `POST /admin/import`. They are not tried for races. The empty expression matches all requests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sequential: Vec<Pattern>,
    /// Whether the partial effect of a failed request is also a failure after a kill, and across two servers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub atomic: bool,
    /// The TCP ports of each role that the tests reach on 127.0.0.1, as if they ran on its first node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub forward: BTreeMap<String, Vec<Forward>>,
}

/// A port that has the same number on 127.0.0.1 and on its server, or a table with the two numbers.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a port, or a table with the ports `from` and `to`")]
pub(crate) enum Forward {
    Same(u16),
    Mapped {
        /// The port on 127.0.0.1.
        from: u16,
        /// The port of the server.
        to: u16,
    },
}

impl Forward {
    pub(crate) fn local(self) -> u16 {
        let (Forward::Same(port) | Forward::Mapped { from: port, .. }) = self;
        port
    }

    pub(crate) fn remote(self) -> u16 {
        let (Forward::Same(port) | Forward::Mapped { to: port, .. }) = self;
        port
    }
}

/// The default is longer than the 30 seconds for which a program may cache an answer of the name server.
fn default_recovery() -> Time {
    Time::new(Duration::from_secs(35))
}

impl Suite {
    /// Checks the table against the roles of the scenario.
    pub(super) fn validate(&self, roles: &BTreeMap<String, Role>) -> Result<(), Diagnostic> {
        let key = |name: &str| format!("roles.client.tests.{name}");
        if self.atomic && roles.values().all(|role| role.dump.is_empty()) {
            return Err(no_effect("atomic", "it needs a server with a `dump`").key(key("atomic")));
        }
        if self.tolerant.is_some() && self.report.is_none() {
            return Err(no_effect("tolerant", "it needs a `report` with the names of the tests").key(key("tolerant")));
        }
        let lacks_dump = |name: &String| roles.get(name).is_some_and(|role| role.dump.is_empty());
        if let Some(name) = self.at_least_once.iter().find(|name| !lacks_dump(name)) {
            let error = Diagnostic::error(format!("expected a role without a `dump`, found `{name}`"));
            return Err(error.key(key("at_least_once")).help("to allow duplicates in a table, list it in `exempt`"));
        }
        if let Some(name) = self.forward.keys().find(|name| *name == CLIENT || !roles.contains_key(*name)) {
            let error = Diagnostic::error(format!("expected the role of a server, found `{name}`"));
            return Err(error.key(key("forward")));
        }
        if let Some(report) = self.report.as_ref().filter(|report| !report.starts_with('/')) {
            let error = Diagnostic::error(format!("expected an absolute path, found {report:?}"));
            let help = "prefix it with the working directory of the command";
            return Err(error.key(key("report")).help(help));
        }
        Ok(())
    }

    /// Whether changes to this table or key of a database are left out when dumps are compared.
    pub(crate) fn is_exempt(&self, table: &str) -> bool {
        self.exempt.iter().any(|pattern| pattern.0.is_match(table))
    }

    /// Whether the calls with this name change nothing.
    pub(crate) fn is_read(&self, call: &str) -> bool {
        self.reads.iter().any(|pattern| pattern.0.is_match(call))
    }

    /// Whether the requests with this name are in no pair.
    pub(crate) fn is_sequential(&self, request: &str) -> bool {
        self.sequential.iter().any(|pattern| pattern.0.is_match(request))
    }

    /// Whether the test with this name must pass even during the faults.
    pub(crate) fn is_tolerant(&self, test: &str) -> bool {
        self.tolerant.as_ref().is_some_and(|pattern| pattern.0.is_match(test))
    }
}
