//! The data that a disk lost in each power loss.

use std::cmp::Reverse;

use check::sort;
use seedbed::Stamp;
use seedbed::history::Line;
use seedbed::trace::{Payload, Unsynced};

use super::damage::Damage;
use crate::base::text;
use crate::exec::recording::Recording;
use crate::report::markup::escaped;

/// The page lists this many losses of each crash.
const MAX_LISTED: usize = 50;

/// One crash of one node that has lost something.
pub(super) struct Crash<'a> {
    pub node: &'a str,
    pub at_ns: u64,
    /// The event that summarises the losses. The events of the losses follow it directly.
    pub summary: usize,
    /// The losses; never empty. Files that were last written during the missed write (see [`Damage`])
    /// come first. Apart from that, the largest losses come first.
    pub losses: Vec<Loss<'a>>,
}

/// The unsynced data of one file, or one unsynced change to a directory, that a crash has discarded.
pub(super) struct Loss<'a> {
    pub event: usize,
    unsynced: &'a Unsynced,
}

/// The crashes of a run that have lost something, in order.
pub(super) fn crashes(run: &Recording) -> Vec<Crash<'_>> {
    let mut crashes: Vec<Crash<'_>> = Vec::new();
    for (event, record) in run.records.iter().enumerate() {
        let Payload::Unsynced(unsynced) = &record.payload else { continue };
        let loss = Loss { event, unsynced };
        match crashes.last_mut() {
            // The losses of one crash are consecutive events, and its summary directly precedes them.
            Some(crash) if crash.summary + crash.losses.len() + 1 == event => crash.losses.push(loss),
            _ => crashes.push(Crash {
                node: record.node.as_deref().unwrap_or_default(),
                at_ns: record.at_ns,
                summary: event.saturating_sub(1),
                losses: vec![loss],
            }),
        }
    }

    let history = run.report.history.as_deref().unwrap_or_default();
    let missed_write = Damage::find(run).map(|damage| &history[damage.main_write]);
    for crash in &mut crashes {
        sort::by_key(&mut crash.losses, |loss| Reverse((loss.was_written_during(missed_write), loss.bytes())));
    }
    crashes
}

impl Loss<'_> {
    /// Whether this is data that was last written between the invocation and the completion of an operation.
    fn was_written_during(&self, operation: Option<&Line>) -> bool {
        let Some(operation) = operation else { return false };
        let Unsynced::Data { written_ns, .. } = self.unsynced else { return false };
        operation.ended_ns.is_some_and(|ended_ns| (operation.invoked_ns..=ended_ns).contains(written_ns))
    }

    fn bytes(&self) -> u64 {
        match self.unsynced {
            Unsynced::Data { bytes, .. } => *bytes,
            Unsynced::Name { .. } => 0,
        }
    }
}

impl Crash<'_> {
    /// A few words for the node's lane: `lost 37 bytes of /log, and 2 more`.
    pub(super) fn caption(&self) -> String {
        let first = match self.losses[0].unsynced {
            Unsynced::Data { path, bytes, .. } => format!("{} of {path}", text::count(*bytes, "unsynced byte")),
            Unsynced::Name { operation, paths, .. } => format!("the unsynced {operation} of {}", paths.join(", ")),
        };
        match self.losses.len() - 1 {
            0 => format!("lost {first}"),
            more => format!("lost {first}, and {more} more"),
        }
    }
}

/// Renders all losses as lists in which a click selects the event. Returns an empty string if there are none.
pub(super) fn html(run: &Recording) -> String {
    let mut html = String::new();
    for Crash { node, at_ns, losses, .. } in crashes(run) {
        html += &format!("<ol><li class=\"head\">{} loses power at {}</li>", escaped(node), Stamp(at_ns));
        for Loss { event, unsynced } in losses.iter().take(MAX_LISTED) {
            html += &format!("<li data-event=\"{event}\"><span>{}</span></li>", escaped(&unsynced.to_string()));
        }
        if losses.len() > MAX_LISTED {
            html += &format!("<li>and {} more</li>", losses.len() - MAX_LISTED);
        }
        html += "</ol>";
    }
    html
}
