//! The transcript of a run of Raft servers, line by line: what clients and experiments do, and the events of the
//! servers.
//!
//! What servers do at the same time is one line, with their numbers.

use std::fmt::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedbed::fs::DiskConfig;
use seedbed::net::LinkConfig;
use seedbed::trace::{Data, Event, Kind as Of, Record, Recorder};
use seedbed::{Latency, Policy, Simulation, SimulationBuilder, Time};

/// A simulation with fixed latencies and FIFO scheduling: a message takes a millisecond, and so does a write.
pub fn fixed_1ms() -> SimulationBuilder {
    let a_ms = Latency::Constant(Time::new(Duration::from_millis(1)));
    Simulation::builder()
        .seed(1)
        .policy(Policy::Fifo)
        .network(LinkConfig { latency: a_ms, ..LinkConfig::default() })
        .disks(DiskConfig { sync: a_ms, ..DiskConfig::default() })
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq)]
enum What {
    /// What the experiment does.
    Says(String),
    /// A server starts with what is on its disk.
    Restores(String),
    /// Entries of one term, from one index to another.
    Appends { term: u64, from: u64, to: u64 },
    /// The commit index of a server advances.
    Commits(u64),
    /// A server has executed this many commands, up to an entry.
    Executes { commands: u64, index: u64 },
    /// Anything else.
    Does(String),
}

/// When, which servers, what.
#[derive(Clone)]
struct Line {
    at_ns: u64,
    who: Vec<String>,
    what: What,
}

/// A run, line by line.
#[derive(Clone, Default)]
pub struct Transcript(Arc<Mutex<Vec<Line>>>);

impl Transcript {
    /// Records what the experiment does.
    pub fn note(&self, at_ns: u64, what: &str) {
        let mut lines = self.0.lock().expect("one thread at a time");
        // Of simultaneous changes of the network, only the last is shown.
        let is_network = |of: &What| matches!(of, What::Says(what) if what.starts_with("network"));
        let what = What::Says(what.to_owned());
        lines.pop_if(|last| last.at_ns == at_ns && is_network(&last.what) && is_network(&what));
        lines.push(Line { at_ns, who: Vec::new(), what });
    }

    /// A recorder for the events of the servers.
    pub fn recorder(&self) -> Recorder {
        let heard = self.clone();
        Recorder::new(Box::new(move |record| heard.hear(record))).only([Of::Node, Of::Event])
    }

    fn hear(&self, record: Record) {
        let server = record.node.as_deref().and_then(|node| node.strip_prefix("server-"));
        let what = record.event().map_or_else(|| Some(What::Does(record.text.clone())), in_words);
        if let (Some(server), Some(what)) = (server, what) {
            let line = Line { at_ns: record.at_ns, who: vec![server.to_owned()], what };
            self.0.lock().expect("one thread at a time").push(line);
        }
    }

    /// The transcript as text. Consecutive entries share a line, and so do simultaneous steps of several servers.
    pub fn text(&self) -> String {
        let mut told: Vec<Line> = Vec::new();
        for line in &*self.0.lock().expect("one thread at a time") {
            let at_once = told.iter_mut().rev().take_while(|of| of.at_ns == line.at_ns);
            let before = at_once.into_iter().find(|of| of.who == line.who);
            match (before.map(|of| &mut of.what), &line.what) {
                // The restored entries were reported with the start.
                (Some(What::Restores(_)), What::Appends { .. }) => {}
                (Some(What::Appends { term, to, .. }), What::Appends { term: next_term, from, to: next })
                    if term == next_term && *to + 1 == *from =>
                {
                    *to = *next;
                }
                (Some(What::Commits(before)), What::Commits(index)) => *before = *index,
                (Some(What::Executes { commands: before, index: of }), What::Executes { commands, index }) => {
                    *before = *commands;
                    *of = *index;
                }
                (Some(before), what) if before == what && !line.who.is_empty() => {}
                _ => told.push(line.clone()),
            }
        }
        let mut joined: Vec<Line> = Vec::new();
        for line in told {
            let at_once = joined.iter_mut().rev().take_while(|of| of.at_ns == line.at_ns && !of.who.is_empty());
            match at_once.into_iter().find(|of| of.what == line.what) {
                Some(same) => same.who.extend(line.who),
                None => joined.push(line),
            }
        }
        let mut text = String::new();
        for Line { at_ns, who, what } in joined {
            let at = format!("{}.{:03}", at_ns / 1_000_000_000, at_ns / 1_000_000 % 1_000);
            let what = match what {
                What::Says(what) => format!("-- {what}"),
                What::Restores(what) | What::Does(what) => format!("{:<9}  {what}", who.join(" ")),
                What::Commits(index) => format!("{:<9}  commits entries up to {index}", who.join(" ")),
                What::Executes { commands, index } => {
                    format!("{:<9}  has executed {commands} commands after entry {index}", who.join(" "))
                }
                What::Appends { term, from, to } => {
                    let entries = if from == to { format!("entry {from}") } else { format!("entries {from} to {to}") };
                    format!("{:<9}  appends {entries} of term {term}", who.join(" "))
                }
            };
            writeln!(text, "{at}  {what}").expect("a string takes everything");
        }
        text
    }
}

/// An event of a server in words. Redundant events and those of the disk are omitted.
fn in_words(event: &Event) -> Option<What> {
    let of = |name: &str| event.data.field(name).unwrap_or_else(|| panic!("{} has no field `{name}`", event.name));
    let number = |name: &str| match of(name) {
        Data::Unsigned(number) => *number,
        other => panic!("`{name}` of {} is {other}, expected a number", event.name),
    };
    Some(What::Does(match event.name.as_str() {
        "raft.restored" => {
            let term = of("term");
            let snapshot = of("snapshot");
            let last = of("last");
            return Some(What::Restores(format!("starts in term {term}: snapshot up to {snapshot}, log up to {last}")));
        }
        "raft.voted" => format!("votes for {} in term {}", of("candidate"), of("term")),
        "raft.became_leader" => format!("leads term {}", of("term")),
        "raft.appended" => {
            let index = number("index");
            return Some(What::Appends { term: number("term"), from: index, to: index });
        }
        "raft.committed" => return Some(What::Commits(number("index"))),
        "raft.state" => return Some(What::Executes { commands: number("count"), index: number("index") }),
        "raft.installed" => format!("installs a snapshot up to {}", of("index")),
        "raft.compacted" => format!("has a snapshot up to {}", of("index")),
        "raft.membership" if *of("base") == Data::Bool(false) => {
            let [incoming, outgoing, learners] = ["incoming", "outgoing", "learners"].map(of);
            let members = if !outgoing.parts().is_empty() {
                format!("{outgoing} and {incoming} jointly")
            } else if !learners.parts().is_empty() {
                format!("{incoming}, learners {learners}")
            } else {
                incoming.to_string()
            };
            format!("membership of entry {}: {members}", of("index"))
        }
        _ => return None,
    }))
}
