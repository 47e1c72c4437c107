//! Finds the first event in which two traces differ, together with the events around it, its node and its task.

use anyhow::Result;
use seedbed::trace::{Kind, Payload, Record};
use seedbed::{Report, Stamp};
use serde::{Deserialize, Serialize};

use crate::exec::worker::capture::Capture;
use crate::exec::worker::{self, Run, Runner};

/// The number of lines before and after the difference that are searched for context, and for the task that was polled
/// last.
const SEARCHED_LINES: usize = 1_000;

/// The limit on the lines of a trace. A later difference cannot be located.
const MAX_LINES: usize = 1_000_000;

/// A record, reduced to what a comparison needs.
#[derive(Clone, Default)]
struct TraceLine {
    /// Time, node, kind and text on one line.
    text: String,
    node: Option<String>,
    step: Option<Step>,
}

/// A record of how code was scheduled, and not of what the system did.
#[derive(Clone, PartialEq)]
enum Step {
    /// A task was polled, or one of its timers fired. The main task of a node was not spawned anywhere.
    Task {
        spawned_at: Option<String>,
    },
    Syscall,
}

impl From<Record> for TraceLine {
    fn from(Record { at_ns, node, kind, text, payload, .. }: Record) -> TraceLine {
        let line = TraceLine::from(PrintedRecord { at_ns, node, kind, text });
        let step = match payload {
            Payload::Poll(task) | Payload::Timer(task) => {
                // The first task of a node is its main task.
                let is_spawned = task.number > 1;
                Some(Step::Task { spawned_at: is_spawned.then_some(task.spawned_at) })
            }
            _ => return line,
        };
        TraceLine { step, ..line }
    }
}

/// A record without its payload, as `dst replay --trace --json` prints it.
#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename = "record")]
pub(crate) struct PrintedRecord {
    pub at_ns: u64,
    pub node: Option<String>,
    pub kind: Kind,
    pub text: String,
}

impl From<PrintedRecord> for TraceLine {
    fn from(PrintedRecord { at_ns, node, kind, text }: PrintedRecord) -> TraceLine {
        let text = text.replace('\n', "\\n");
        let text = format!("{} {} {} {text}", Stamp(at_ns), node.as_deref().unwrap_or("-"), kind.name());
        let step = match kind {
            Kind::Poll | Kind::Timer => Some(Step::Task { spawned_at: None }),
            Kind::Syscall => Some(Step::Syscall),
            _ => None,
        };
        TraceLine { text, node, step }
    }
}

/// The lines of a trace.
pub(crate) struct Trace(Vec<TraceLine>);

impl Trace {
    /// Makes a run, and returns its trace and its report.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(crate) fn record(runner: &mut dyn Runner, run: Run) -> Result<(Trace, Box<Report>)> {
        let mut lines = Vec::new();
        let keep = |record| {
            if lines.len() < MAX_LINES {
                lines.push(TraceLine::from(record));
            }
        };
        let report = worker::traced(runner, run, &Capture::of_kinds(Kind::ALL), keep)?;
        Ok((Trace(lines), report))
    }

    /// A trace that was read from a file with JSON.
    pub(crate) fn of_printed(records: Vec<PrintedRecord>) -> Trace {
        Trace(records.into_iter().map(TraceLine::from).collect())
    }

    /// A trace that was read from a file with text. Of its columns, only that of the node is known.
    pub(crate) fn read(text: &str) -> Trace {
        let line = |text: &str| {
            let node = text.split_whitespace().nth(1).filter(|node| *node != "-").map(str::to_owned);
            TraceLine { text: text.to_owned(), node, ..TraceLine::default() }
        };
        Trace(text.lines().map(line).collect())
    }

    /// The lines that are searched from an index on.
    fn following(&self, start: usize) -> &[TraceLine] {
        &self.0[start..self.0.len().min(start + SEARCHED_LINES)]
    }

    /// Whether both traces have the same lines.
    pub(crate) fn is_same(&self, other: &Trace) -> bool {
        self.0.iter().map(|line| &line.text).eq(other.0.iter().map(|line| &line.text))
    }

    /// How many lines there are.
    pub(crate) fn events(&self) -> usize {
        self.0.len()
    }
}

/// The lines that are shown around the first difference.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Context {
    /// The number of lines before it.
    pub before: usize,
    /// The number of lines after it.
    pub after: usize,
    /// Whether the lines include *steps*: polls, timers and system calls. Steps help to locate nondeterminism, but
    /// their number can hide what the system does differently.
    pub has_steps: bool,
}

impl Context {
    fn shows(self, line: &TraceLine) -> bool {
        self.has_steps || line.step.is_none()
    }

    /// The last of the common lines that are shown.
    fn lines_before(self, past: &[TraceLine]) -> Vec<String> {
        let shown: Vec<&TraceLine> = past.iter().filter(|line| self.shows(line)).collect();
        let start = shown.len().saturating_sub(self.before);
        shown[start..].iter().map(|line| line.text.clone()).collect()
    }

    /// The lines that are shown of the rest of one trace. With `forces_first`, its first line is shown even if it is a
    /// step.
    fn lines_from_difference(self, rest: &[TraceLine], forces_first: bool) -> Vec<String> {
        let Some((first, later)) = rest.split_first() else { return vec!["no more events".to_owned()] };
        let mut shown = Vec::new();
        if forces_first || self.shows(first) {
            shown.push(first);
        }
        shown.extend(later.iter().filter(|line| self.shows(line)));
        shown.iter().take(1 + self.after).map(|line| line.text.clone()).collect()
    }
}

/// The first difference between two traces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Divergence {
    /// How many events are the same.
    pub same: usize,
    /// The last common events.
    pub both: Vec<String>,
    /// The events of the first trace, from the difference on.
    pub first: Vec<String>,
    /// The events of the second trace, from the difference on.
    pub second: Vec<String>,
    /// The node and the task of the differing event, if known.
    pub place: Option<String>,
}

impl Divergence {
    /// Finds the divergence, with the lines around it. `None` if the traces are equal.
    pub(crate) fn find(first: &Trace, second: &Trace, context: Context) -> Option<Divergence> {
        let same = first.0.iter().zip(&second.0).take_while(|(one, other)| one.text == other.text).count();
        if same == first.events() && same == second.events() {
            return None;
        }

        let past = &first.0[same.saturating_sub(SEARCHED_LINES)..same];
        let one = first.following(same);
        let other = second.following(same);
        // There is only one differing event if a trace has ended.
        let differing: Vec<&TraceLine> = [one.first(), other.first()].into_iter().flatten().collect();
        let place = differing.iter().find_map(|event| describe_place(past, event));

        // If the context would hide all differing events, they are shown nevertheless.
        let forces_first = !differing.iter().any(|event| context.shows(event));
        Some(Divergence {
            same,
            both: context.lines_before(past),
            first: context.lines_from_difference(one, forces_first),
            second: context.lines_from_difference(other, forces_first),
            place,
        })
    }

    /// The divergence as text.
    pub(crate) fn text(&self) -> String {
        let mut text = format!("the traces diverge after {} common events", self.same);
        text += &self.place.as_ref().map_or(":\n".to_owned(), |place| format!(", on {place}:\n"));
        for (title, lines) in [("both  ", &self.both), ("first ", &self.first), ("second", &self.second)] {
            for line in lines {
                text += &format!("  {title}  {line}\n");
            }
        }
        text
    }
}

/// Describes the node of an event and the task that this node polled last:
/// `server-1, in the task spawned at src/server.rs:12:5`. For a program only the node is named, because its tasks are
/// all spawned by the simulator.
fn describe_place(past: &[TraceLine], event: &TraceLine) -> Option<String> {
    let node = event.node.as_ref()?;
    let of_node: Vec<&TraceLine> = past.iter().chain([event]).filter(|line| line.node == event.node).collect();
    let is_program = of_node.iter().any(|line| line.step == Some(Step::Syscall));
    if is_program {
        return Some(node.clone());
    }

    let last_step = of_node.iter().rev().find_map(|line| line.step.as_ref());
    Some(match last_step {
        Some(Step::Task { spawned_at: Some(location) }) => format!("{node}, in the task spawned at {location}"),
        Some(Step::Task { spawned_at: None }) => format!("{node}, in its main task"),
        Some(Step::Syscall) | None => node.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A trace with three events, two of which are polls, followed by the lines of `rest`.
    fn trace(rest: &str) -> Trace {
        let poll = |node: &str, spawned_at: &str| TraceLine {
            node: Some(node.to_owned()),
            step: Some(Step::Task { spawned_at: Some(spawned_at.to_owned()) }),
            ..TraceLine::default()
        };
        let read = |text: &str| Trace::read(text).0;
        let past =
            [vec![poll("server-0", "a.rs:1:2")], read("0.1s server-0 send x"), vec![poll("server-1", "b.rs:3:4")]];
        Trace([past.concat(), read(rest)].concat())
    }

    fn diverge(one: &str, other: &str) -> Option<Divergence> {
        Divergence::find(&trace(one), &trace(other), Context { before: 1, after: 1, has_steps: true })
    }

    #[test]
    fn the_context_can_omit_polls() {
        let context = Context { before: 2, after: 0, has_steps: false };
        let divergence = Divergence::find(&trace("0.3s - phase heal"), &trace(""), context).unwrap();
        assert_eq!(divergence.both, ["0.1s server-0 send x"]);
    }

    #[test]
    fn a_divergence_names_its_event_node_and_task() {
        let divergence = diverge("0.3s server-0 send y\n0.4s server-0 send z", "0.3s server-0 send w").unwrap();
        assert_eq!((divergence.same, divergence.both.len()), (3, 1));
        assert_eq!(divergence.first, ["0.3s server-0 send y", "0.4s server-0 send z"]);
        assert_eq!(divergence.second, ["0.3s server-0 send w"]);
        assert_eq!(divergence.place.as_deref(), Some("server-0, in the task spawned at a.rs:1:2"));
    }

    #[test]
    fn a_trace_that_ends_earlier_diverges_at_its_end() {
        let divergence = diverge("", "0.3s - phase heal").unwrap();
        assert_eq!((divergence.first, divergence.place), (vec!["no more events".to_owned()], None));
        assert_eq!(diverge("0.3s - phase heal", "0.3s - phase heal"), None);
    }
}
