//! Decides when the [failpoints and knobs](seedbed::failpoints) in the code of a cluster test apply.

use seedbed::failpoints::{self, KnobRange};

use super::TestCluster;

/// The state of the failpoints and the knobs of a test as a whole.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Failpoints {
    Unused,
    InUse,
    Disabled,
}

impl TestCluster {
    pub(super) fn disable_failpoints(&self) -> Result<(), String> {
        if self.failpoints.replace(Failpoints::Disabled) == Failpoints::InUse {
            return Err("expected this call before any `buggify!` or `knob!`; make it first in the test".to_owned());
        }
        Ok(())
    }

    /// Returns whether the seed decides about a failpoint or a knob that has been reached. It does not in an ordinary
    /// test under `dst test`, which may rely on the defaults.
    fn use_failpoints(&self) -> bool {
        let is_allowed = self.has_begun.get() && self.failpoints.get() != Failpoints::Disabled;
        if is_allowed {
            self.failpoints.set(Failpoints::InUse);
        }
        is_allowed
    }

    pub(super) fn knob(&self, name: &str, range: KnobRange) -> Result<Option<u64>, String> {
        if self.use_failpoints() { failpoints::knob(name, range) } else { Ok(None) }
    }

    pub(super) fn failpoint(&self, name: &str) -> Option<bool> {
        // A run at a fault point has one fault, and its baseline has none.
        if self.params.fault_points || !self.use_failpoints() {
            return None;
        }
        // As in a scenario, the system must make progress after the heal, and a failpoint may prevent that.
        let is_healed = self.seeded_injections.get() > 0 && self.active_draws.borrow().is_empty();
        if is_healed { Some(false) } else { failpoints::failpoint(name) }
    }
}
