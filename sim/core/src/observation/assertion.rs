//! The assertions of programs, which come from Antithesis' SDK: their names, their events, and their state in one run.

use serde::{Deserialize, Serialize};

use crate::base::collections::{Map, Set};

/// The name of such a probe is this and its message. So no message is mistaken for a counter, and a scenario can be
/// checked before a program has said which probes it has.
pub const PREFIX: &str = "antithesis:";

/// An assertion has held for the first time in a process.
pub const PASSED: &str = "antithesis.passed";
/// The event for `setup_complete`.
pub const SETUP_COMPLETE: &str = "antithesis.setup_complete";
/// A call of `send_event`.
pub const SENT: &str = "antithesis.event";

/// The events of each system that has programs, with their fields. `with` has the details, and is printed last.
pub const EVENTS: [(&str, &[&str]); 3] =
    [(PASSED, &["message", "with"]), (SETUP_COMPLETE, &["with"]), (SENT, &["name", "with"])];

/// An assertion that should have held in at least one run, but did not.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MissedProbe {
    /// The probe's name.
    pub name: String,
    /// The kind of assertion: `sometimes` or `reachable`.
    pub kind: String,
    /// The file and line of the site.
    pub at: String,
}

/// What all programs of a run have reported.
#[derive(Default)]
pub struct Assertions {
    /// The names of all assertions.
    pub declared: Set<String>,
    /// The sites of `sometimes` and `reachable`, which must be hit, whether or not they were.
    pub required: Set<MissedProbe>,
    /// The messages of the assertions `always` that must be evaluated, each with whether the run had what it needs.
    pub checks: Map<String, bool>,
    /// The names of those that have held; for an `always`, of those that were reached.
    pub held: Set<String>,
}

impl Assertions {
    /// The assertions that must be hit, and were not.
    pub fn missed(&self) -> Vec<MissedProbe> {
        self.required.iter().filter(|probe| !self.held.contains(&probe.name)).cloned().collect()
    }
}
