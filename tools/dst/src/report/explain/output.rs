//! What the programs of each node have printed.

use seedbed::Stamp;
use seedbed::trace::{OutputStream, Payload, Record};

use super::linearization::escaped;
use crate::base::text;
use crate::exec::recording::Recording;

/// The number of last lines that the page lists for each node. The earlier ones can be found with the page's event
/// filter.
const MAX_LINES: usize = 200;

/// The events in which a node's programs print a line.
pub(super) fn of<'a>(run: &'a Recording, node: &'a str) -> impl DoubleEndedIterator<Item = (usize, &'a Record)> {
    let records = run.records.iter().enumerate();
    records.filter(move |(_, of)| matches!(of.payload, Payload::Output { .. }) && of.node.as_deref() == Some(node))
}

/// Whether a program has printed the line of this record to standard error.
pub(super) fn is_stderr(record: &Record) -> bool {
    matches!(record.payload, Payload::Output { stream: OutputStream::Stderr, .. })
}

/// A list for each node that has printed; each line leads to its event. Empty if no node has.
pub(super) fn html(run: &Recording) -> String {
    let mut html = String::new();
    for node in &run.nodes {
        let lines: Vec<_> = of(run, node).collect();
        let last = &lines[lines.len().saturating_sub(MAX_LINES)..];
        if last.is_empty() {
            continue;
        }
        let cut = if last.len() < lines.len() { format!("the last {} of ", last.len()) } else { String::new() };
        let count = text::count(lines.len() as u64, "line");
        html += &format!("<details><summary><b>{}</b>: {cut}{count}</summary><ol>", escaped(node));
        for (event, Record { at_ns, text, .. }) in last {
            let at = Stamp(*at_ns);
            let line = escaped(&text::clipped(500, text));
            html += &format!("<li data-event=\"{event}\"><time>{at}</time><span>{line}</span></li>");
        }
        html += "</ol></details>";
    }
    html
}
