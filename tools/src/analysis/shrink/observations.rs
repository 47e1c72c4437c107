//! The events and operations of a run that can trigger a fault.

use std::collections::BTreeMap;

use anyhow::{Result, anyhow};
use toml::{Table, Value};

use crate::exec::worker::line::{Subject, TraceLine};
use crate::exec::worker::{Run, Runner};

/// The number of trace lines per request to a worker.
const LINES: usize = 10_000;

/// An event of the system, or an operation that a client invoked.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Observed {
    at_ns: u64,
    node: String,
    /// `event` or `op`, as a trigger calls it.
    key: &'static str,
    name: String,
    /// The number of this occurrence in the main phase, from 1.
    nth: i64,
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
    pub(crate) fn of(run: Run, runner: &mut dyn Runner, ops: &[String]) -> Result<Observations> {
        let total = runner.record(run).map_err(|why| anyhow!(why))?.len();
        let mut observations = Observations::default();
        let (mut in_main, mut counts) = (false, BTreeMap::new());
        for from in (0..total).step_by(LINES) {
            for line in runner.lines(from..from + LINES).map_err(|why| anyhow!(why))? {
                let TraceLine { at_ns, node, subject, .. } = line;
                let (key, name) = match subject {
                    Subject::MainPhase => {
                        in_main = true;
                        observations.main_ns = at_ns;
                        continue;
                    }
                    Subject::Event(name) => ("event", name),
                    Subject::Invocation(kind) if ops.contains(&kind) => ("op", kind),
                    // No trigger can name it, but it counts among the observations of its poll.
                    Subject::Invocation(_) => ("op", String::new()),
                    Subject::Task { .. } | Subject::Syscall | Subject::Other => continue,
                };
                if in_main {
                    let nth = counts.entry((key, name.clone())).or_insert(0);
                    *nth += 1;
                    let node = node.unwrap_or_default();
                    observations.observed.push(Observed { at_ns, node, key, name, nth: *nth });
                }
            }
        }
        Ok(observations)
    }

    /// The trigger for the given observation of the poll at `at_ns`. `None` for observation 0, which lies between
    /// polls.
    pub(crate) fn observed(&self, at_ns: u64, observation: u64) -> Option<Table> {
        let index = usize::try_from(observation).ok()?.checked_sub(1)?;
        // The simulator's own events are observed between two steps.
        let in_step = |observed: &&Observed| observed.at_ns == at_ns && !observed.name.starts_with("sim.");
        let found = self.observed.iter().filter(in_step).nth(index)?;
        (!found.name.is_empty()).then(|| found.trigger())
    }

    /// Triggers for the last event of each name before `at_ns`, latest first, each with its distance in nanoseconds.
    /// `node` restricts the events to one node.
    pub(crate) fn before(&self, at_ns: u64, node: Option<&str>, most: usize) -> Vec<(Table, u64)> {
        let mut names = Vec::new();
        let mut found = Vec::new();
        let earlier = self.observed.iter().rev().skip_while(|observed| observed.at_ns > at_ns);
        for observed in earlier.filter(|observed| node.is_none_or(|node| observed.node == node)) {
            if found.len() == most {
                break;
            }
            if !observed.name.is_empty() && !observed.name.starts_with("sim.") && !names.contains(&&observed.name) {
                names.push(&observed.name);
                found.push((observed.trigger(), at_ns - observed.at_ns));
            }
        }
        found
    }
}

impl Observed {
    fn trigger(&self) -> Table {
        let mut when = Table::new();
        when.insert(self.key.to_owned(), Value::String(self.name.clone()));
        if self.nth > 1 {
            when.insert("nth".to_owned(), Value::Integer(self.nth));
        }
        when
    }
}
