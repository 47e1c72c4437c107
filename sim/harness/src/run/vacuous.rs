//! What a run must have done in order to count. [`Report::vacuous`](super::report::Report::vacuous) has the definition.

use seedbed_core::api::history::{Entry, OpClass};
use seedbed_core::base::failure::Requirement;
use seedbed_core::base::{Failure, FailureKind, OPERATOR, Phase};

use super::ended::Ended;
use crate::system::obligations::with_ledger;

/// Returns whether more than half of a scenario's runs are vacuous, in which case the runs as a whole do not pass.
///
/// ```
/// assert!(seedbed::is_mostly_vacuous(11, 20) && !seedbed::is_mostly_vacuous(10, 20));
/// ```
pub fn is_mostly_vacuous(vacuous: u64, runs: u64) -> bool {
    vacuous > runs / 2
}

impl Ended<'_> {
    /// The first requirement that the run does not meet. `was_cut` says whether a failure has ended it early.
    pub(super) fn vacuous(&self, was_cut: bool) -> Option<Failure> {
        if let Some(why) = with_ledger(|ledger| ledger.why_skipped) {
            return Some(Failure::new(FailureKind::Vacuous(Requirement::Test), self.finished.end_ns, why));
        }
        // An attempt knows best whether it has tested anything.
        if self.prepared.attempt.is_some() {
            return None;
        }
        let (requirement, explanation) = match self.prepared.loss() {
            // The first execution has met the requirements of the main phase, which this one cuts short on purpose.
            Some(_) if was_cut => return None,
            Some(_) => self.lacks_success_after_heal()?,
            None if was_cut => self.lacks_success().or_else(|| self.lacks(OpClass::Write))?,
            None => (self.lacks_success().or_else(|| self.lacks_success_after_heal()))
                .or_else(|| self.lacks(OpClass::Write))
                .or_else(|| self.lacks_write_after_heal())
                .or_else(|| self.lacks(OpClass::Read))?,
        };
        Some(Failure::new(FailureKind::Vacuous(requirement), self.finished.end_ns, explanation))
    }

    /// Describes the operations of clients after the setup phase that are `wanted`. `None` if one of them has
    /// succeeded.
    fn without_success(&self, wanted: impl Fn(&Entry) -> bool) -> Option<Tried> {
        let history = &self.finished.history;
        let is_of_client = |entry: &Entry| self.finished.nodes[entry.node.index()].role != OPERATOR;
        let tried = history.after_setup().filter(|(_, entry)| is_of_client(entry) && wanted(entry));
        if tried.clone().any(|(_, entry)| entry.is_ok()) {
            return None;
        }
        Some(match tried.clone().next() {
            None => Tried::Nothing,
            Some(_) => Tried::Unsuccessful(history.summarize(tried.map(|(index, _)| index))),
        })
    }

    fn lacks_success(&self) -> Option<(Requirement, String)> {
        let tried = match self.without_success(|_| true)? {
            Tried::Nothing => "the clients invoked none".to_owned(),
            Tried::Unsuccessful(tried) => format!("the clients tried {tried}"),
        };
        Some(match self.finished.history.ok_count() {
            0 => (Requirement::Operation, format!("no operation succeeded: {tried}")),
            _ => (Requirement::OperationAfterSetup, format!("no operation succeeded after the setup phase: {tried}")),
        })
    }

    fn lacks_success_after_heal(&self) -> Option<(Requirement, String)> {
        let healed = self.finished.healed_ns?;
        let has_final = self.prepared.run.plan.workloads.iter().any(|workload| workload.phase == Phase::Final);
        let why = match self.without_success(|entry| entry.invoked >= healed)? {
            Tried::Unsuccessful(tried) => format!("the workloads ended after trying {tried}"),
            Tried::Nothing if has_final => "the final workloads invoked none".to_owned(),
            Tried::Nothing => "no client was still running; add a workload with `phase = \"final\"`".to_owned(),
        };
        Some((Requirement::OperationAfterHeal, format!("no operation succeeded after the heal: {why}")))
    }

    /// A final workload that gives up on its writes has not shown that the system has recovered.
    fn lacks_write_after_heal(&self) -> Option<(Requirement, String)> {
        let healed = self.finished.healed_ns?;
        let is_late_write = |entry: &Entry| entry.class() == OpClass::Write && entry.invoked >= healed;
        let Tried::Unsuccessful(tried) = self.without_success(is_late_write)? else { return None };
        Some((Requirement::WriteAfterHeal, format!("no write succeeded after the heal: the clients tried {tried}")))
    }

    /// A workload may well only read or only write, so a class is required only if it was tried.
    fn lacks(&self, class: OpClass) -> Option<(Requirement, String)> {
        let Tried::Unsuccessful(tried) = self.without_success(|entry| entry.class() == class)? else { return None };
        let (requirement, noun) =
            if class == OpClass::Write { (Requirement::Write, "write") } else { (Requirement::Read, "read") };
        Some((requirement, format!("no {noun} succeeded: the clients tried {tried}")))
    }
}

/// Operations of which none has succeeded.
enum Tried {
    Nothing,
    /// Their kinds and outcomes.
    Unsuccessful(String),
}
