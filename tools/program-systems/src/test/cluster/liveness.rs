//! Fails a cluster test if some of its recorded operations do not succeed in time, although no fault is active.
//!
//! A history fits every model from the moment at which all outcomes are unknown, so no checker notices that. Unlike a
//! scenario, a test decides itself how long its clients go on. It is therefore judged at its end, and is unknown if
//! they gave up too early.

use seedbed::Time;
use seedbed::control::between_steps;
use seedbed::history::Op;

use super::TestCluster;
use crate::servers::Printed;
use crate::violations::report_violation;

/// How long operations must have been tried in vain, unless the test sets another time.
pub(super) const DEFAULT_RECOVERY_TIMEOUT: Time = Time::from_secs(30);

impl TestCluster {
    /// Checks the history of a test that has passed otherwise.
    pub(in crate::test) async fn check_liveness(&self) {
        let timeout = self.recovery_timeout.get();
        if !self.has_begun.get() {
            return;
        }
        // The history also has the test itself as an operation.
        if let Some(stuck) = between_steps(move |control| control.find_stuck_part(Printed::KINDS, timeout)).await {
            let help = "if the system may take longer to recover, raise `Cluster::recovery_timeout`";
            report_violation("no-progress", format!("{stuck}\n  {help}{}", self.last_output()));
        }
    }
}
