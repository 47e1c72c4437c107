//! Repeats a run without its faults. What that *calm* run has too is the daily work of the system, and the rest is its
//! reaction to the faults.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use seedbed::Report;
use seedbed::scenario::{Expect, ScenarioFile};
use seedbed::trace::{Kind, Payload, Record};

use crate::exec::batch::Batch;
use crate::exec::worker::capture::{Capture, Item};
use crate::exec::worker::task::Task;

/// An event that no node reports more often than this, such as a boot or the first election, is no daily work.
const MAX_RARE: u64 = 3;

/// The names of the messages that the calm run sends, and of the events that it reports often.
#[derive(Default)]
pub(crate) struct Calm {
    messages: BTreeSet<String>,
    events: BTreeSet<String>,
}

impl Calm {
    /// Makes the calm run. Returns `None` if the report has no frozen scenario, as after an abort.
    ///
    /// # Errors
    ///
    /// If the harness fails.
    pub(super) fn of(task: &Task<'_>, report: &Report, batch: &Batch) -> Result<Option<Calm>> {
        let Some(frozen) = report.frozen.as_ref().filter(|_| !batch.stop.is_interrupted()) else { return Ok(None) };
        let path = task.scenario.path();
        // The expectations may refer to the faults.
        let file = ScenarioFile { faults: Vec::new(), expect: Expect::default(), ..ScenarioFile::read(path, frozen)? };
        let task = Task { scenario: file.to_scenario(path)?, ..task.clone() };

        let mut calm = Calm::default();
        let mut counts = BTreeMap::new();
        batch.observe(&task, report.seed, &Capture::of_kinds([Kind::Send, Kind::Event]), |item| match item {
            Item::Record(Record { payload: Payload::Message(message), .. }) => _ = calm.messages.insert(message.name),
            Item::Record(Record { payload: Payload::Event(event), node, .. }) => {
                *counts.entry((event.name, node)).or_insert(0) += 1;
            }
            _ => {}
        })?;
        calm.events = counts.into_iter().filter(|(_, count)| *count > MAX_RARE).map(|((name, _), _)| name).collect();
        Ok(Some(calm))
    }

    /// Whether a record is a message or an event whose type is not daily work.
    pub(crate) fn lacks(&self, record: &Record) -> bool {
        match &record.payload {
            Payload::Message(message) => !self.messages.contains(&message.name),
            Payload::Event(event) => !self.events.contains(&event.name),
            _ => false,
        }
    }
}
