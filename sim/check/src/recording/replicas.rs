//! The comparison of replicas by their dumps.
//!
//! A replica that lags by design, or that serves no client, has no place in the history of operations. So it is asked
//! for its data instead. A comparison repeats the dumps while the replicas may be catching up, and in its last round
//! all must have the same lines, in any order.

use serde::{Deserialize, Serialize};

use super::difference::Difference;
use super::{Function, Moment, Recording, Request};
use crate::{Conclusion, Violation, Violations};

/// One dump of each replica.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Round {
    /// When the last dump has ended.
    pub at: Moment,
    /// The name of each server, with its dump.
    pub dumps: Vec<(String, Dump)>,
}

/// The result of asking a server for its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SerializedDump", into = "SerializedDump")]
pub enum Dump {
    /// The lines of the server's data.
    Lines(Vec<String>),
    /// The server is not a replica of the others, for example after a promotion.
    NotReplica,
    /// The dump has failed for this reason.
    Failed(String),
}

/// The form that a [`Dump`] has in an exported recording.
#[derive(Serialize, Deserialize)]
enum SerializedDump {
    Ok(Option<Vec<String>>),
    Err(String),
}

impl Dump {
    /// The lines of the data, if the dump has any.
    pub fn lines(&self) -> Option<&[String]> {
        match self {
            Dump::Lines(lines) => Some(lines),
            Dump::NotReplica | Dump::Failed(_) => None,
        }
    }

    /// Whether the dump has failed.
    pub fn has_failed(&self) -> bool {
        matches!(self, Dump::Failed(_))
    }
}

impl From<SerializedDump> for Dump {
    fn from(dump: SerializedDump) -> Dump {
        match dump {
            SerializedDump::Ok(Some(lines)) => Dump::Lines(lines),
            SerializedDump::Ok(None) => Dump::NotReplica,
            SerializedDump::Err(why) => Dump::Failed(why),
        }
    }
}

impl From<Dump> for SerializedDump {
    fn from(dump: Dump) -> SerializedDump {
        match dump {
            Dump::Lines(lines) => SerializedDump::Ok(Some(lines)),
            Dump::NotReplica => SerializedDump::Ok(None),
            Dump::Failed(why) => SerializedDump::Err(why),
        }
    }
}

/// What one [`Round`] shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// There are at least two replicas, and all have the same lines.
    Equal,
    /// There are no two replicas to compare.
    Alone,
    /// Two replicas have different lines.
    Different,
    /// The replicas that have answered agree, but not all have. The text says why.
    Incomplete(String),
}

/// Checks the last round of each comparison.
///
/// Each distinct difference is a violation about `differ`. The result is undecided if a dump has failed, or if writes
/// have not changed the dumps. A dump that prints the same for all data would otherwise always pass.
pub fn check(recording: &Recording) -> Conclusion {
    let mut violations = Violations::default();
    let mut undecided = None;
    for rounds in &recording.comparisons {
        let Some(round) = rounds.last() else {
            undecided = Some("the time ran out during the first dumps".to_owned());
            continue;
        };
        match round.agreement() {
            Agreement::Different => violations.add(round.violation()),
            Agreement::Incomplete(why) => undecided = Some(why),
            Agreement::Equal | Agreement::Alone => {}
        }
    }
    if ignores_writes(recording) {
        undecided = Some("expected the dumps to change with the writes between them, but they have not".to_owned());
    }
    Conclusion { violations, undecided: undecided.map(|why| format!("the replicas were not compared: {why}")) }
}

impl Round {
    /// Compares the dumps.
    pub fn agreement(&self) -> Agreement {
        let dumps = self.replicas();
        let mut problems = Vec::new();
        for (server, dump) in &self.dumps {
            if let Dump::Failed(why) = dump {
                problems.push(format!("`dump` on {server}: {why}"));
            }
        }
        if dumps.iter().skip(1).any(|other| !other.agrees_with(&dumps[0])) {
            Agreement::Different
        } else if dumps.len() + problems.len() < 2 {
            // A primary that has lost its only standby need not even answer.
            Agreement::Alone
        } else if problems.is_empty() {
            Agreement::Equal
        } else {
            Agreement::Incomplete(problems.join("; "))
        }
    }

    /// The lines that a server has dumped.
    pub(super) fn lines_of(&self, server: &str) -> Option<&[String]> {
        let (_, dump) = self.dumps.iter().find(|(name, _)| name == server)?;
        dump.lines()
    }

    /// The replicas that have answered.
    fn replicas(&self) -> Vec<Replica<'_>> {
        let mut replicas = Vec::new();
        for (name, dump) in &self.dumps {
            if let Dump::Lines(lines) = dump {
                replicas.push(Replica { name, lines });
            }
        }
        replicas
    }

    /// Shows how the minority differs from the largest group of equal replicas, which is the likeliest to be intact.
    fn violation(&self) -> Violation {
        let replicas = self.replicas();
        let dissenters = |replica: &&Replica<'_>| replicas.iter().filter(|other| !other.agrees_with(replica)).count();
        let most_common = replicas.iter().min_by_key(dissenters).expect("two replicas differ");
        let (majority, minority): (Vec<_>, Vec<_>) = replicas.iter().partition(|other| other.agrees_with(most_common));
        let majority = Vec::from_iter(majority.iter().map(|replica| replica.name)).join(", ");

        let mut violation = Violation::about("differ", "").at(self.at.ns);
        let mut paragraphs = Vec::new();
        for Replica { name, lines } in minority {
            let difference = Difference::between(most_common.lines, lines);
            paragraphs.push(format!("the data of {name} (+) still differs from that of {majority} (-){difference}"));
            violation.mentions.add_node(name);
            difference.mention_in(&mut violation);
        }
        violation.explanation = paragraphs.join("\n");
        violation
    }
}

/// A server whose dump has succeeded.
struct Replica<'r> {
    name: &'r str,
    lines: &'r [String],
}

impl Replica<'_> {
    fn agrees_with(&self, other: &Replica<'_>) -> bool {
        Difference::between(self.lines, other.lines).is_empty()
    }
}

/// Whether several comparisons have all shown the same lines, although a write between them has changed the data.
fn ignores_writes(recording: &Recording) -> bool {
    let rounds = Vec::from_iter(recording.comparisons.iter().filter_map(|rounds| rounds.last()));
    let (Some(first), Some(last)) = (rounds.first(), rounds.last()) else { return false };

    // Treat the dumps of all rounds as one round, to see whether any two of them differ.
    let all = Round { at: last.at, dumps: rounds.iter().flat_map(|round| round.dumps.clone()).collect() };
    if rounds.iter().any(|round| round.agreement() != Agreement::Equal) || all.agreement() != Agreement::Equal {
        return false;
    }

    recording.requests.iter().any(|request| {
        let is_between = request.invoked > first.at && request.success().is_some_and(|(ended, _)| ended < last.at);
        is_between && changes_data(request)
    })
}

fn changes_data(request: &Request) -> bool {
    let accesses = request.accesses();
    accesses.iter().any(|(function, _)| matches!(function, Function::Write | Function::Append | Function::Add))
}
