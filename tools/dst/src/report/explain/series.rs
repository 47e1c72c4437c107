//! The values that the nodes expose and the fields of their events, from which `page/replicas.js` compares their states.

use std::collections::BTreeMap;

use seedbed::trace::{Data, Kind, Payload};
use serde::Serialize;

use crate::exec::recording::Recording;

/// What the records of a [`Series`] have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Source<'a> {
    node: usize,
    /// The group that the events are about, or `None` for the node's home group.
    group: Option<&'a str>,
    name: &'a str,
    /// The key of the events with its value, such as `partition 0`, if their type declares one.
    key: Option<String>,
    is_state: bool,
    fields: Vec<String>,
}

/// The events of one type on one node, or the changes of one value.
#[derive(Serialize)]
pub(super) struct Series<'a> {
    #[serde(flatten)]
    source: Source<'a>,
    /// The indices of the records, in ascending order.
    events: Vec<usize>,
    /// For each field, its value in each event. They are texts, because JavaScript would round a large number.
    columns: Vec<Vec<String>>,
}

/// Collects the series of the system. The simulator's own events only repeat the faults, and are left out.
pub(super) fn collect(run: &Recording) -> Vec<Series<'_>> {
    let mut by_source: BTreeMap<Source<'_>, (Vec<usize>, Vec<Vec<String>>)> = BTreeMap::new();
    let mut poll = 0;
    for (index, record) in run.records.iter().enumerate() {
        let (event, is_state) = match &record.payload {
            Payload::Event(event) if !event.name.starts_with("sim.") => (event, false),
            Payload::State(state) => (state, true),
            _ => {
                poll = if record.kind == Kind::Poll { index } else { poll };
                continue;
            }
        };
        let Some(node) = record.node.as_deref().and_then(|name| run.node(name)) else { continue };

        let mut rows = rows(&run.with_node_names(&event.data));
        let position = rows.iter().position(|(field, _)| Some(field) == event.key.as_ref());
        let key = position.map(|position| rows.remove(position)).map(|(field, value)| format!("{field} {value}"));
        let (fields, values): (Vec<String>, Vec<String>) = rows.into_iter().unzip();
        let source = Source { node, group: event.group.as_deref(), name: &event.name, key, is_state, fields };
        let (events, columns) = by_source.entry(source).or_insert_with(|| (Vec::new(), vec![Vec::new(); values.len()]));
        // A state is read after its poll, but belongs beside the events of that poll.
        events.push(if is_state { poll } else { index });
        columns.iter_mut().zip(values).for_each(|(column, value)| column.push(value));
    }
    by_source.into_iter().map(|(source, (events, columns))| Series { source, events, columns }).collect()
}

/// The fields of a struct or the entries of a map, each with its name. Any other value is one row.
pub(crate) fn rows(value: &Data) -> Vec<(String, String)> {
    match value {
        Data::Map(entries) => entries.iter().map(|(key, value)| (cell(key), cell(value))).collect(),
        Data::Named(named) if !named.is_variant && value.fields().len() == value.parts().len() => {
            value.fields().iter().map(|(field, value)| (field.to_string(), cell(value))).collect()
        }
        _ => vec![("value".to_owned(), cell(value))],
    }
}

fn cell(value: &Data) -> String {
    match value {
        Data::Option(Some(inner)) => cell(inner),
        _ => value.to_string(),
    }
}
