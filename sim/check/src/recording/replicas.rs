//! The comparison of replicas by their dumps.
//!
//! A replica that lags by design, or that serves no client, has no place in the history of operations. So it is asked
//! for its data instead. A comparison repeats the dumps while the replicas may be catching up, and in its last round
//! all must have the same lines, in any order.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Function, Moment, Recording, Request};
use crate::{Findings, Violation, Violations};

/// One dump of each replica.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Round {
    /// When the last dump has ended.
    pub at: Moment,
    /// The name of each server, with its dump.
    pub dumps: Vec<(String, Dump)>,
}

/// The lines of a server's data, or why there are none. `Ok(None)` says that the server is not a replica of the others,
/// for example after a promotion.
pub type Dump = Result<Option<Vec<String>>, String>;

/// What one [`Round`] shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// There are at least two replicas, and all have the same lines.
    Equal,
    /// There are no two replicas to compare.
    Alone,
    /// Two replicas have different lines. The text says how.
    Different(String),
    /// The replicas that have answered agree, but not all have. The text says why.
    Incomplete(String),
}

/// Checks the last round of each comparison.
///
/// The violation is `differ`. The result is undecided if a dump has failed, or if writes have not changed
/// the dumps. A dump that prints the same for all data would otherwise always pass.
pub fn check(recording: &Recording) -> Findings {
    let (mut violations, mut undecided) = (Violations::default(), None);
    for rounds in &recording.comparisons {
        let Some(round) = rounds.last() else {
            undecided = Some("the time ran out during the first dumps".to_owned());
            continue;
        };
        match round.agreement() {
            Agreement::Different(text) => violations.add(Violation::about("differ", text).at(round.at.ns)),
            Agreement::Incomplete(why) => undecided = Some(why),
            Agreement::Equal | Agreement::Alone => {}
        }
    }
    if ignores_writes(recording) {
        undecided = Some("expected the dumps to change with the writes between them, but they have not".to_owned());
    }
    Findings { violations, undecided: undecided.map(|why| format!("the replicas were not compared: {why}")) }
}

impl Round {
    /// Compares the dumps.
    pub fn agreement(&self) -> Agreement {
        let (mut dumps, mut problems) = (Vec::new(), Vec::new());
        for (server, dump) in &self.dumps {
            match dump {
                Ok(Some(lines)) => dumps.push((server, lines)),
                Ok(None) => {}
                Err(why) => problems.push(format!("`dump` on {server}: {why}")),
            }
        }
        let mut pairs = dumps.iter().skip(1).flat_map(|other| [(dumps[0], *other), (*other, dumps[0])]);
        if let Some(text) = pairs.find_map(|(one, other)| describe_surplus(one, other)) {
            Agreement::Different(text)
        } else if dumps.len() + problems.len() < 2 {
            // A primary that has lost its only standby need not even answer.
            Agreement::Alone
        } else if problems.is_empty() {
            Agreement::Equal
        } else {
            Agreement::Incomplete(problems.join("; "))
        }
    }
}

/// Describes the lines that one server has more often than another, if there are any.
fn describe_surplus((one, lines): (&String, &Vec<String>), (other, its): (&String, &Vec<String>)) -> Option<String> {
    let surplus = surplus(lines, its);
    let example = surplus.first()?.replace(char::is_control, " ");
    Some(format!("{other} still lacks {} of the lines in the dump of {one}, such as `{example:.300}`", surplus.len()))
}

/// The distinct lines that one dump has more often than another, in ascending order.
pub(super) fn surplus<'d>(lines: &'d [String], others: &'d [String]) -> Vec<&'d str> {
    let mut counts: BTreeMap<&str, isize> = BTreeMap::new();
    for (line, weight) in lines.iter().map(|line| (line, 1)).chain(others.iter().map(|line| (line, -1))) {
        *counts.entry(line).or_default() += weight;
    }
    counts.into_iter().filter(|(_, count)| *count > 0).map(|(line, _)| line).collect()
}

/// Whether several comparisons have all shown the same lines, although a write between them has changed the data.
fn ignores_writes(recording: &Recording) -> bool {
    let rounds = Vec::from_iter(recording.comparisons.iter().filter_map(|rounds| rounds.last()));
    let (Some(first), Some(last)) = (rounds.first(), rounds.last()) else { return false };
    let is_between =
        |request: &Request| request.invoked > first.at && request.success().is_some_and(|it| it.0 < last.at);
    let changes_data = |request: &Request| {
        let mut functions = request.accesses().into_iter().map(|(function, _)| function);
        functions.any(|function| matches!(function, Function::Write | Function::Append | Function::Add))
    };
    let all = Round { at: last.at, dumps: rounds.iter().flat_map(|round| round.dumps.clone()).collect() };
    rounds.iter().all(|round| round.agreement() == Agreement::Equal)
        && all.agreement() == Agreement::Equal
        && recording.requests.iter().any(|request| is_between(request) && changes_data(request))
}
