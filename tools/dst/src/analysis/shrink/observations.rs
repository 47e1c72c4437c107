//! The events and operations of a run that can trigger a fault.
//!
//! A frozen run gives each fault an exact time, which no longer fits once the run changes. The shrinker uses these
//! *observations* to replace the time by a trigger, such as "the third `became_leader`".

use std::collections::BTreeMap;

use anyhow::Result;
use seedbed::scenario::When;
use seedbed::trace::{self, Payload, Record};
use seedbed::{Phase, Time};

use crate::exec::worker::capture::Capture;
use crate::exec::worker::{self, Run, Runner};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Event,
    Operation,
}

/// An event of the system, or an operation that a client invoked.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Observed {
    at_ns: u64,
    node: String,
    kind: Kind,
    name: String,
    /// The number of this occurrence in the main phase, from 1.
    nth: u64,
}

/// The observations of a run's main phase, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Observations {
    /// When the main phase began.
    pub main_ns: u64,
    observed: Vec<Observed>,
}

impl Observations {
    /// Makes the run with a recorder, and reads its trace. `ops` are the kinds of operations that triggers know.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(crate) fn record(run: Run, runner: &mut dyn Runner, ops: &[String]) -> Result<Observations> {
        let mut observations = Observations::default();
        let mut in_main = false;
        let mut counts = BTreeMap::new();
        let capture = Capture::of_kinds([trace::Kind::Phase, trace::Kind::Event, trace::Kind::Op]);
        worker::traced(runner, run, &capture, |Record { at_ns, node, payload, .. }| {
            let (kind, name) = match payload {
                Payload::Phase(Phase::Main) => {
                    in_main = true;
                    observations.main_ns = at_ns;
                    return;
                }
                Payload::Event(event) => (Kind::Event, event.name),
                Payload::Invocation { kind } if ops.iter().any(|op| op == kind) => (Kind::Operation, kind.to_owned()),
                _ => return,
            };
            if in_main {
                let nth = counts.entry((kind, name.clone())).or_insert(0);
                *nth += 1;
                let node = node.unwrap_or_default();
                observations.observed.push(Observed { at_ns, node, kind, name, nth: *nth });
            }
        })?;
        Ok(observations)
    }

    /// Finds the observation at which a frozen fault with the keys `at` and `when` fires, and returns a trigger for it
    /// that needs no time. The result is `None` if `when` waits for something else, such as a message.
    pub(crate) fn equivalent_trigger(&self, at: Time, when: &When) -> Option<When> {
        let node = when.node.as_ref()?.to_string();
        let is_match = |observed: &&Observed| {
            let name = match observed.kind {
                Kind::Event => &when.event,
                Kind::Operation => &when.op,
            };
            observed.at_ns == self.main_ns + at.nanos()
                && observed.node == node
                && name.as_ref() == Some(&observed.name)
        };

        // Here `nth` counts from 1 among the matches of that instant, whereas the result counts over the main phase.
        let index = when.nth.unwrap_or(1) as usize - 1;
        let observed = self.observed.iter().filter(is_match).nth(index)?;
        Some(observed.trigger())
    }

    /// Returns up to `limit` triggers: one for the last observation of each name until `at_ns`, latest first. Each
    /// comes with its distance from `at_ns`, in nanoseconds. If `node` is given, only its observations count.
    pub(crate) fn triggers_before(&self, at_ns: u64, node: Option<&str>, limit: usize) -> Vec<(When, u64)> {
        let mut names = Vec::new();
        let mut found = Vec::new();
        let earlier = self.observed.iter().rev().skip_while(|observed| observed.at_ns > at_ns);
        for observed in earlier.filter(|observed| node.is_none_or(|node| observed.node == node)) {
            if found.len() == limit {
                break;
            }
            let is_from_simulator = observed.name.starts_with("sim.");
            if !is_from_simulator && !names.contains(&&observed.name) {
                names.push(&observed.name);
                found.push((observed.trigger(), at_ns - observed.at_ns));
            }
        }
        found
    }
}

impl Observed {
    fn trigger(&self) -> When {
        let name = Some(self.name.clone());
        // The first occurrence is the default.
        let nth = if self.nth > 1 { Some(self.nth) } else { None };
        match self.kind {
            Kind::Event => When { event: name, nth, ..When::default() },
            Kind::Operation => When { op: name, nth, ..When::default() },
        }
    }
}
