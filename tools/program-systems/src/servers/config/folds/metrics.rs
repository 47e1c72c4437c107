//! The key `metrics` of an event, which says how load balance and consistency latency are measured.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use seedbed::NodeId;
use seedbed::metric::Watch;
use seedbed::scenario::Diagnostic;

use crate::servers::config::events::{Event, Meaning, event_name};

/// The field that identifies a write in the events of [`Consistency`].
const KEY: &str = "key";

/// The events from which metrics are computed. Fault recovery time needs no events.
#[derive(Default)]
pub(crate) struct Metrics {
    /// The event that counts as one unit of work for load balance.
    pub work: Option<String>,
    pub consistency: Option<Consistency>,
}

/// Defines consistency latency: the time from the first `write` event of a write until all nodes of a role have printed
/// its `visible` event.
pub(crate) struct Consistency {
    write: String,
    visible: String,
}

/// The state of a [`Consistency`]: the writes that have begun, by their field `key`.
#[derive(Default)]
pub(crate) struct Writes(BTreeMap<String, Write>);

struct Write {
    /// The id of the time span that measures the latency of this write.
    span: u64,
    visible_on: BTreeSet<NodeId>,
}

impl Metrics {
    /// Collects the key `metrics` of all events.
    pub(crate) fn from_events(events: &BTreeMap<String, Event>) -> Result<Metrics, Diagnostic> {
        let write = find_event(events, Meaning::Write)?;
        let visible = find_event(events, Meaning::Visible)?;
        let consistency = match (write, visible) {
            (Some(write), Some(visible)) => Some(Consistency { write, visible }),
            (Some(only), None) | (None, Some(only)) => {
                let title = "expected events for both \"write\" and \"visible\", found one";
                return Err(error_in_event(&only, title.to_owned()));
            }
            (None, None) => None,
        };
        let work = find_event(events, Meaning::Work)?;
        Ok(Metrics { work, consistency })
    }
}

/// Returns the name of the event with this meaning, if there is one. Fails if there are several, or if the event cannot
/// identify its write.
fn find_event(events: &BTreeMap<String, Event>, meaning: Meaning) -> Result<Option<String>, Diagnostic> {
    let mut matching = events.iter().filter(|(_, event)| event.metrics.contains(&meaning));
    let Some((name, event)) = matching.next() else { return Ok(None) };
    if let Some((other, _)) = matching.next() {
        let title = format!("expected one event for each meaning, found `{name}` and `{other}`");
        return Err(error_in_event(other, title));
    }
    if meaning != Meaning::Work && !event.field_names().iter().any(|field| field == KEY) {
        let help = format!("identify the write with a group `(?<{KEY}>...)` in `line`, or with `fields`");
        return Err(error_in_event(name, format!("the event `{name}` has no field `{KEY}`")).help(help));
    }
    Ok(Some(name.clone()))
}

fn error_in_event(event: &str, title: String) -> Diagnostic {
    Diagnostic::error(title).key(format!("events.{event}.metrics"))
}

impl Consistency {
    /// Subscribes to the two events, which begin and end the span of each write.
    pub(crate) fn subscribe(&self, on: &mut Watch<Writes>) {
        on.named(&event_name(&self.write), move |Writes(writes), spans, moment, fields| {
            let Some(key) = fields.get(KEY) else { return };
            let span = writes.len() as u64;
            if let Entry::Vacant(entry) = writes.entry(key.to_string()) {
                entry.insert(Write { span, visible_on: BTreeSet::new() });
                spans.begin(moment, span);
            }
        });

        on.named(&event_name(&self.visible), move |Writes(writes), spans, moment, fields| {
            let Some(key) = fields.get(KEY) else { return };
            let Some(write) = writes.get_mut(&key.to_string()) else { return };
            let is_new = write.visible_on.insert(moment.node);
            if is_new && write.visible_on.len() == moment.group.nodes().len() {
                spans.end(moment, write.span);
            }
        });
    }
}
