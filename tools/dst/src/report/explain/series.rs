//! The fields of the events that the nodes have reported, from which `page/replicas.js` compares their states.

use std::collections::BTreeMap;

use seedbed::trace::Data;
use serde::Serialize;

use crate::exec::recording::Recording;

/// What the events of a [`Series`] have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Source<'a> {
    node: usize,
    /// The group that the events are about, or `None` for the node's home group.
    group: Option<&'a str>,
    name: &'a str,
    fields: Vec<&'a str>,
}

/// The events of one type on one node.
#[derive(Serialize)]
pub(super) struct Series<'a> {
    #[serde(flatten)]
    source: Source<'a>,
    /// The indices of the records, in ascending order.
    events: Vec<usize>,
    /// For each field, its value in each event. They are texts, because JavaScript would round a large number.
    columns: Vec<Vec<String>>,
}

/// Collects the events of the system. The simulator's own events only repeat the faults, and are left out.
pub(super) fn collect(run: &Recording) -> Vec<Series<'_>> {
    let mut by_source: BTreeMap<Source<'_>, Vec<usize>> = BTreeMap::new();
    for (index, record) in run.records.iter().enumerate() {
        let Some(event) = record.event().filter(|event| !event.name.starts_with("sim.")) else { continue };
        let Some(node) = record.node.as_deref().and_then(|name| run.node(name)) else { continue };
        let fields = event.data.fields().iter().map(|(field, _)| &**field).collect();
        let source = Source { node, group: event.group.as_deref(), name: &event.name, fields };
        by_source.entry(source).or_default().push(index);
    }

    let mut all = Vec::new();
    for (source, events) in by_source {
        let mut columns = vec![Vec::new(); source.fields.len()];
        for event in events.iter().filter_map(|&index| run.records[index].event()) {
            for (column, (_, value)) in columns.iter_mut().zip(event.data.fields()) {
                column.push(cell_text(run, value));
            }
        }
        all.push(Series { source, events, columns });
    }
    all
}

fn cell_text(run: &Recording, value: &Data) -> String {
    match value {
        Data::Node(node) if node.index() < run.nodes.len() => run.nodes[node.index()].clone(),
        Data::Option(Some(inner)) => cell_text(run, inner),
        _ => value.to_string(),
    }
}
