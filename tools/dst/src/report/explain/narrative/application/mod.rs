//! The rules for an application, whose client is a test suite.
//!
//! A test often fails long after the request that has done the damage. For example, one request books a payment twice,
//! and a much later request reads the wrong balance. The [interaction](interactions) in which the test sees the wrong
//! data is the *witness*, and the earlier interactions that may have done the damage are the *suspects*. Both are found
//! by the [`Clues`] of the failed assertion, such as the number of the account.
//!
//! `suspects` chooses these interactions, and `events` chooses the events to show for each of them.

mod events;
mod suspects;

use super::calls::{self, Call};
use super::clues::Clues;
use super::facts::Facts;
use super::groups::shape;
use super::interactions::{self, Interaction};
use crate::report::explain::exchange;

/// The calls of an application, and what the failed assertion says about them.
pub(super) struct Application<'f> {
    pub facts: &'f Facts<'f>,
    pub calls: Vec<Call>,
    pub clues: Clues,
    /// The event at which the last execution of the tests has begun.
    last_execution: usize,
    /// The event of the first fault, or of the failure if the run has no fault.
    first_fault: usize,
    /// The interactions in their order; never empty.
    interactions: Vec<Interaction>,
}

/// Calls have the same kind if they differ only in their values, as `GET /orders/1` and `GET /orders/2` do.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CallKind<'a> {
    caller: &'a str,
    callee: &'a str,
    request_shape: String,
}

impl<'f> Application<'f> {
    /// Recovers the calls of a run. Returns `None` if the run has no test suite, or the tests have sent no request.
    pub(super) fn analyse(facts: &'f Facts<'f>) -> Option<Application<'f>> {
        if !facts.run.has_suite {
            return None;
        }
        let calls = calls::recover(&facts.run.records[..facts.failure_event], &facts.run.segments);
        let interactions = interactions::divide(facts, &calls);
        if interactions.is_empty() {
            return None;
        }

        // Each execution of the test suite is one operation of the client.
        let last_execution = facts.latest_events(exchange::is_invocation).next()?;
        let first_fault = facts.faults().next().map_or(facts.failure_event, |fault| fault.event);
        let assertion = facts.failure.mentions.assertion.as_ref().unwrap_or(&facts.failure.explanation);
        // The application behaves as usual until the first fault or the failing execution, whichever comes first.
        let usual_until = first_fault.min(last_execution);
        let clues = Clues::find(assertion, &calls, last_execution, usual_until);
        Some(Application { facts, calls, clues, last_execution, first_fault, interactions })
    }

    /// If the run is an attempt, which has a single fault, returns the interaction that this fault has hit.
    pub(super) fn disturbed_interaction(&self) -> Option<&Interaction> {
        let is_attempt = self.facts.run.report.programs.points.is_some();
        if !is_attempt {
            return None;
        }
        self.interactions.iter().rfind(|interaction| interaction.events.start <= self.first_fault)
    }

    /// The node that was called last before the first fault.
    pub(super) fn callee_at_first_fault(&self) -> Option<&'f str> {
        let before_fault = self.calls.iter().filter(|call| call.end() <= self.first_fault);
        let last = before_fault.max_by_key(|call| call.end())?;
        Some(self.facts.node_name(last.callee))
    }

    /// The interactions that follow the given one, in their order.
    pub(super) fn interactions_after(&self, interaction: &Interaction) -> impl Iterator<Item = &Interaction> {
        self.interactions.iter().filter(|other| other.root > interaction.root)
    }

    /// Whether the assertion has nothing in common with any call.
    pub(super) fn has_no_clue(&self) -> bool {
        self.calls.iter().all(|call| self.clues.weight(&call.texts()) == 0)
    }

    /// The call with which the test has begun an interaction.
    pub(super) fn root_call(&self, interaction: &Interaction) -> &Call {
        &self.calls[interaction.root]
    }

    /// The calls that the services have made during an interaction.
    fn inner_calls(&self, interaction: &Interaction) -> impl Iterator<Item = &Call> {
        interaction.inner.iter().map(|&index| &self.calls[index])
    }

    /// The call of the test, followed by the calls of the services.
    fn all_calls(&self, interaction: &Interaction) -> impl Iterator<Item = &Call> {
        std::iter::once(self.root_call(interaction)).chain(self.inner_calls(interaction))
    }

    fn kind(&self, call: &Call) -> CallKind<'f> {
        CallKind {
            caller: self.facts.node_name(call.caller),
            callee: self.facts.node_name(call.callee),
            request_shape: shape(&call.request.text),
        }
    }
}
