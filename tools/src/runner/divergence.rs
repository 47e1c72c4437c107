//! The first event in which two traces differ, with its context, node and task.

use std::ops::Range;

use serde_json::json;

use crate::runner::worker::{Run, Runner};

/// How far back the last poll is searched.
const LOOKBACK_LINES: usize = 1_000;

/// Fetches lines of a trace. Fails if the worker has died.
type Lines<'a> = Box<dyn FnMut(Range<usize>) -> Result<Vec<String>, String> + 'a>;

/// A trace: a hash for each line, and the lines on request.
pub(crate) struct Trace<'a> {
    hashes: Vec<u64>,
    lines: Lines<'a>,
}

impl<'a> Trace<'a> {
    /// The trace of a run, which is made with a recorder.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(crate) fn record(runner: &'a mut dyn Runner, run: Run) -> Result<Trace<'a>, String> {
        let hashes = runner.record(run)?;
        Ok(Trace { hashes, lines: Box::new(move |range| runner.lines(range)) })
    }

    /// A trace that was read from a file.
    pub(crate) fn read(text: &str) -> Trace<'static> {
        let lines: Vec<String> = text.lines().map(str::to_owned).collect();
        let hashes = lines.iter().map(|line| twox_hash::XxHash3_64::oneshot(line.as_bytes())).collect();
        let within = move |range: Range<usize>| {
            let end = range.end.min(lines.len());
            Ok(lines[range.start.min(end)..end].to_vec())
        };
        Trace { hashes, lines: Box::new(within) }
    }

    /// Whether both traces have the same lines.
    pub(crate) fn is_same(&self, other: &Trace<'_>) -> bool {
        self.hashes == other.hashes
    }

    /// How many lines there are.
    pub(crate) fn events(&self) -> usize {
        self.hashes.len()
    }
}

/// The first difference between two traces.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// Finds the divergence, with `before` and `after` lines of context. `None` if the traces are equal.
    ///
    /// # Errors
    ///
    /// If lines of a trace are lost.
    pub(crate) fn find(
        first: &mut Trace<'_>,
        second: &mut Trace<'_>,
        before: usize,
        after: usize,
    ) -> Result<Option<Divergence>, String> {
        let pairs = first.hashes.iter().zip(&second.hashes);
        let same = pairs.take_while(|(one, other)| one == other).count();
        if same == first.events() && same == second.events() {
            return Ok(None);
        }
        let start = same.saturating_sub(LOOKBACK_LINES.max(before));
        let past = (first.lines)(start..same)?;
        let with_end = |mut lines: Vec<String>| {
            if lines.is_empty() {
                lines.push("no more events".to_owned());
            }
            lines
        };
        let one = with_end((first.lines)(same..same + 1 + after)?);
        let other = with_end((second.lines)(same..same + 1 + after)?);
        let place = place(&past, &one[0]).or_else(|| place(&past, &other[0]));
        let both = past[past.len().saturating_sub(before)..].to_vec();
        Ok(Some(Divergence { same, both, first: one, second: other, place }))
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

    /// The divergence as JSON.
    pub(crate) fn json(&self) -> serde_json::Value {
        let Divergence { same, both, first, second, place } = self;
        json!({ "same": same, "both": both, "first": first, "second": second, "place": place })
    }
}

/// The node of an event, and the task that it polled last: `server-1, in the task spawned at src/server.rs:12:5`.
fn place(past: &[String], event: &str) -> Option<String> {
    let node = |line: &str| line.split_whitespace().nth(1).map(str::to_owned);
    let event_node = node(event).filter(|node| node != "-" && event != "no more events")?;
    let task = |line: &str| {
        line.split_once("of the task spawned at ")
            .map(|(_, place)| place.split_whitespace().next().unwrap_or_default().to_owned())
    };
    let mut polls = past.iter().rev().filter(|line| node(line).as_ref() == Some(&event_node));
    let spawned_at = task(event).or_else(|| polls.find_map(|line| task(line)));
    Some(spawned_at.map_or(event_node.clone(), |place| format!("{event_node}, in the task spawned at {place}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAST: &str = "0.1s server-0 poll poll 1, of the task spawned at a.rs:1:2\n0.1s server-0 send x\n\
                        0.2s server-1 poll poll 2, of the task spawned at b.rs:3:4\n";

    fn part(one: &str, other: &str) -> Option<Divergence> {
        let (mut one, mut other) = (Trace::read(&format!("{PAST}{one}")), Trace::read(&format!("{PAST}{other}")));
        Divergence::find(&mut one, &mut other, 1, 1).unwrap()
    }

    #[test]
    fn it_names_event_node_and_task() {
        let divergence = part("0.3s server-0 send y\n0.4s server-0 send z", "0.3s server-0 send w").unwrap();
        assert_eq!((divergence.same, divergence.both.len()), (3, 1));
        assert_eq!(divergence.first, ["0.3s server-0 send y", "0.4s server-0 send z"]);
        assert_eq!(divergence.second, ["0.3s server-0 send w"]);
        assert_eq!(divergence.place.as_deref(), Some("server-0, in the task spawned at a.rs:1:2"));
    }

    #[test]
    fn one_may_end_earlier() {
        let divergence = part("", "0.3s - phase heal").unwrap();
        assert_eq!((divergence.first, divergence.place), (vec!["no more events".to_owned()], None));
        assert_eq!(part("0.3s - phase heal", "0.3s - phase heal"), None);
    }
}
