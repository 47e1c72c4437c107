//! The tab "Output" of the HTML page, which lists the lines that the programs of each node have printed.

use seedbed::Stamp;
use seedbed::trace::{OutputStream, Payload, Record};

use crate::base::text;
use crate::exec::recording::Recording;
use crate::report::markup::escaped;

/// The number of last lines that the page lists for each node. The earlier ones can be found with the page's event
/// filter.
const MAX_LINES: usize = 200;
/// The length limit of a listed line.
const MAX_LINE_BYTES: usize = 500;

/// The events in which a node's programs print a line.
fn printed_lines<'a>(run: &'a Recording, node: &str) -> Vec<(usize, &'a Record)> {
    let on_node = run.records.iter().enumerate().filter(|(_, record)| record.node.as_deref() == Some(node));
    on_node.filter(|(_, record)| matches!(record.payload, Payload::Output { .. })).collect()
}

/// Whether a program has printed the line of this record to standard error.
pub(super) fn is_stderr(record: &Record) -> bool {
    matches!(record.payload, Payload::Output { stream: OutputStream::Stderr, .. })
}

/// Renders a list for each node, in which a click selects the event. Returns an empty string if nothing was printed.
pub(super) fn html(run: &Recording) -> String {
    let mut html = String::new();
    for node in &run.nodes {
        let lines = printed_lines(run, node);
        let last = &lines[lines.len().saturating_sub(MAX_LINES)..];
        if last.is_empty() {
            continue;
        }

        let cut = if last.len() < lines.len() { format!("the last {} of ", last.len()) } else { String::new() };
        let count = text::count(lines.len() as u64, "line");
        html += &format!("<details><summary><b>{}</b>: {cut}{count}</summary><ol>", escaped(node));
        for (event, Record { at_ns, text, .. }) in last {
            let at = Stamp(*at_ns);
            let line = escaped(&text::clipped(MAX_LINE_BYTES, text));
            html += &format!("<li data-event=\"{event}\"><time>{at}</time><span>{line}</span></li>");
        }
        html += "</ol></details>";
    }
    html
}
