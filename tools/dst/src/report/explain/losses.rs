//! The data that a disk lost in each power loss.

use std::cmp::Reverse;

use check::sort;
use seedbed::Stamp;
use seedbed::trace::{Payload, Unsynced};

use super::damage::Damage;
use super::linearization::escaped;
use crate::base::text;
use crate::exec::recording::Recording;

/// The page lists this many losses of each crash.
const MAX_LISTED: usize = 50;

/// One crash of one node that has lost something.
pub(super) struct Crash<'a> {
    pub node: &'a str,
    pub at_ns: u64,
    /// The event that summarises the losses. The events of the losses follow it directly.
    pub summary: usize,
    /// The losses with their events; never empty. Files that were last written during the missed write (see [`Damage`])
    /// come first. Apart from that, the largest losses come first.
    pub losses: Vec<(usize, &'a Unsynced)>,
}

/// The crashes of a run that have lost something, in order.
pub(super) fn of(run: &Recording) -> Vec<Crash<'_>> {
    let mut crashes: Vec<Crash<'_>> = Vec::new();
    for (event, record) in run.records.iter().enumerate() {
        let Payload::Unsynced(lost) = &record.payload else { continue };
        match crashes.last_mut() {
            Some(crash) if crash.summary + crash.losses.len() + 1 == event => crash.losses.push((event, lost)),
            _ => crashes.push(Crash {
                node: record.node.as_deref().unwrap_or_default(),
                at_ns: record.at_ns,
                summary: event.saturating_sub(1),
                losses: vec![(event, lost)],
            }),
        }
    }
    let write = Damage::of(run).and_then(|damage| run.report.history.as_ref()?.get(damage.nearest));
    let is_of_write = |at: u64| write.is_some_and(|write| write.invoked_ns <= at && Some(at) <= write.ended_ns);
    for crash in &mut crashes {
        sort::by_key(&mut crash.losses, |(_, lost)| match lost {
            Unsynced::Data { bytes, written_ns, .. } => Reverse((is_of_write(*written_ns), *bytes)),
            Unsynced::Name { .. } => Reverse((false, 0)),
        });
    }
    crashes
}

impl Crash<'_> {
    /// A few words for the node's lane: `lost 37 bytes of /log, and 2 more`.
    pub(super) fn caption(&self) -> String {
        let first = match self.losses[0].1 {
            Unsynced::Data { path, bytes, .. } => format!("{} of {path}", text::count(*bytes, "unsynced byte")),
            Unsynced::Name { operation, paths, .. } => format!("the unsynced {operation} of {}", paths.join(", ")),
        };
        match self.losses.len() - 1 {
            0 => format!("lost {first}"),
            more => format!("lost {first}, and {more} more"),
        }
    }
}

/// A list of all losses; each line leads to its event. Empty if there are none.
pub(super) fn html(run: &Recording) -> String {
    let mut html = String::new();
    for Crash { node, at_ns, losses, .. } in of(run) {
        html += &format!("<ol><li class=\"head\">{} loses power at {}</li>", escaped(node), Stamp(at_ns));
        for (event, lost) in losses.iter().take(MAX_LISTED) {
            html += &format!("<li data-event=\"{event}\"><span>{}</span></li>", escaped(&lost.to_string()));
        }
        if losses.len() > MAX_LISTED {
            html += &format!("<li>and {} more</li>", losses.len() - MAX_LISTED);
        }
        html += "</ol>";
    }
    html
}
