//! Fails a cluster test whose recorded operations never succeed again, although no fault is left.
//!
//! A history fits every model from the moment at which all outcomes are unknown, so no checker notices that. Unlike a
//! scenario, a test decides itself how long its clients go on. It is therefore judged at its end, and only if they have
//! tried for long enough.

use seedbed::Time;
use seedbed::control::{Control, between_steps};
use seedbed::history::{self, Ended, Entry, History, Op, OpClass};
use seedbed::system::{Witness, with_evidence};

use super::TestCluster;
use crate::programs::Printed;
use crate::violations::report_violation;

/// How long operations must have been tried in vain, unless the test sets another time.
pub(super) const DEFAULT_RECOVERY_TIMEOUT: Time = Time::from_secs(30);

/// Fewer attempts may all have met a stale connection, however far apart they were.
const MIN_ATTEMPTS: usize = 3;

impl TestCluster {
    /// Checks the history of a test that has passed otherwise.
    pub(in crate::test) async fn check_liveness(&self) {
        if !self.has_begun.get() {
            return;
        }
        let timeout = self.recovery_timeout.get();
        let outage =
            between_steps(move |control| history::peek(|history| find_outage(history, control, timeout))).await;
        if let Some(outage) = outage {
            let help = "if the system may take longer to recover, raise `Cluster::recovery_timeout`";
            report_violation("no-progress", format!("{outage}\n  {help}{}", self.last_output()));
        }
    }
}

/// Describes the outage with which a history ends, if there is one. A system may also refuse only one class.
fn find_outage(history: &History, control: &Control<'_>, timeout: Time) -> Option<String> {
    let entries = history.entries();
    for (noun, class) in [("operation", None), ("write", Some(OpClass::Write)), ("read", Some(OpClass::Read))] {
        // The history also has the test itself as an operation.
        let is_selected =
            |entry: &Entry| Printed::KINDS.contains(&entry.kind) && class.is_none_or(|class| entry.class() == class);
        let selected = entries.iter().filter(|entry| is_selected(entry));
        let Some(last) = selected.clone().next_back() else { continue };
        let Some(healed) = control.healthy_since(last.invoked) else { continue };
        let answered = selected.filter_map(answered_at).max().filter(|at| *at >= healed);

        let is_in_vain = |entry: &Entry| match answered {
            // The system did recover, so an operation may just be waiting, for example on an empty queue.
            Some(answered) => entry.invoked > answered && !Printed::CONDITIONAL.contains(&entry.kind),
            None => entry.invoked >= healed,
        };
        let attempts =
            Vec::from_iter((0..entries.len()).filter(|&i| is_selected(&entries[i]) && is_in_vain(&entries[i])));
        let [first, .., last] = attempts[..] else { continue };
        let began = Time::from_nanos(entries[first].invoked);
        let span = Time::from_nanos(entries[last].invoked - began.nanos());
        if attempts.len() >= MIN_ATTEMPTS && span >= timeout {
            let witness = Witness::OperationAfterFaults(entries[last].kind.to_owned());
            with_evidence(|evidence| evidence.of_failure.insert(witness));
            return Some(format!(
                "no {noun} succeeded from {} on, although no fault was active\n  for {}, the test tried {}",
                began.rounded(),
                span.rounded(),
                history.summarize(attempts.into_iter())
            ));
        }
    }
    None
}

/// When an operation ended with a result that shows a working system.
fn answered_at(entry: &Entry) -> Option<u64> {
    let (at, how) = entry.ended?;
    (how == Ended::Ok || entry.is_refused).then_some(at)
}
