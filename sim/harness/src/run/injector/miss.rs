//! Explains why a trigger never fired.
//!
//! A *candidate* is anything of the kind that a trigger waits for, such as an event with the right name. It must then
//! meet each [`Condition`] in turn. The *closest match* is the first candidate that got furthest, and the report
//! describes it: "the closest match was raft.elected on server-1 at 2.5s, but that was too early".

use check::text::shortened;
use seedbed_core::base::Stamp;
use seedbed_core::base::data::Data;
use seedbed_core::world;

use super::Rule;
use super::triggers::Candidate;
use crate::scenario::conditions::values;
use crate::scenario::when::{Edge, PATH, When};

/// The conditions that narrow a trigger, in the order in which they are tested.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    /// `where`, with the position of the field among its conditions.
    Where(usize),
    Node,
    Peer,
    Loopback,
    Group,
    /// `at`, `every` or `after` has armed the trigger.
    Armed,
    While,
    /// `nth`, with the number of matches so far.
    Nth(u64),
}

/// The closest match of a trigger so far.
pub(super) struct Miss {
    /// The first condition that the candidate has failed.
    unmet: Condition,
    /// Where and when it happened: `on server-1 at 2.5s`. The names of nodes are known only while the world exists.
    place: String,
    /// The wrong field or group.
    detail: Option<String>,
}

impl Rule {
    /// Whether a candidate that fails at this condition would be the closest match so far. Once a trigger has fired,
    /// its misses are of no interest.
    pub(super) fn is_nearest_miss(&self, edge: Edge, unmet: Condition) -> bool {
        let has_fired = match edge {
            Edge::When => self.tried + self.scheduled > 0,
            Edge::Until => self.ended_early > 0,
        };
        !has_fired && self.misses[edge as usize].as_ref().is_none_or(|miss| miss.unmet < unmet)
    }

    /// Records a candidate that has failed a condition, if it is the closest match so far.
    pub(super) fn note_miss(&mut self, edge: Edge, unmet: Condition, candidate: &Candidate) {
        if !self.is_nearest_miss(edge, unmet) {
            return;
        }

        let direction = if self.trigger(edge).sent.is_some() { "to" } else { "from" };
        let site = candidate.site;
        let peer = site.peer.map_or(String::new(), |peer| format!(" {direction} {}", peer.name()));
        let place = format!("on {}{peer} at {}", site.node.name(), Stamp(world::now()));

        let detail = match unmet {
            Condition::Group => site.group.map(|group| format!("it concerned {}", group.name())),
            Condition::Where(position) => Some(describe_field(self.trigger(edge), position, candidate)),
            _ => None,
        };
        self.misses[edge as usize] = Some(Miss { unmet, place, detail });
    }

    /// Explains why a trigger of the rule never fired.
    pub(super) fn explain_miss(&self, edge: Edge) -> String {
        let when = self.trigger(edge);
        let awaited = when.awaited().next().expect("a trigger waits for something");
        let Some(miss) = &self.misses[edge as usize] else {
            return match edge {
                Edge::Until => format!("{awaited} did not occur while it was active"),
                Edge::When if self.has_occurred_in_setup => format!("{awaited} occurred only before the main phase"),
                Edge::When => format!("{awaited} did not occur in the main phase"),
            };
        };

        let held = self.conditions(edge).into_iter().rfind(|(condition, _)| *condition < miss.unmet);
        let last_held = held.map_or(awaited.key(), |(_, key)| key);
        let place = &miss.place;
        let reason = self.explain_unmet(edge, miss);
        format!("the last condition to hold was `{last_held}`; the closest match was {awaited} {place}, but {reason}")
    }

    /// Says how the closest match has failed its condition.
    fn explain_unmet(&self, edge: Edge, miss: &Miss) -> String {
        const GIVEN: &str = "only a condition that the rule has can fail";
        let when = self.trigger(edge);
        match miss.unmet {
            Condition::Where(_) | Condition::Group => {
                miss.detail.clone().unwrap_or_else(|| "that node is in another group".to_owned())
            }
            Condition::Node => format!("that node was not among `{}`", when.node.as_ref().expect(GIVEN)),
            Condition::Peer => format!("that peer was not among `{}`", when.peer.as_ref().expect(GIVEN)),
            Condition::Loopback if when.loopback == Some(true) => "that was not over loopback".to_owned(),
            Condition::Loopback => "that was over loopback".to_owned(),
            Condition::Armed => {
                let Some(after) = &self.entry.after else { return "that was too early".to_owned() };
                let later = if self.has_followed { ", and nothing matched once it had" } else { "" };
                format!("`{}` had not {}ed yet{later}", after.get_ref().rule(), after.get_ref().verb())
            }
            Condition::While => format!("`{}` was not active", self.entry.during.as_ref().expect(GIVEN)),
            Condition::Nth(matches) => format!("that was only match {matches} of {}", when.nth.unwrap_or(1)),
        }
    }

    /// Lists the conditions that a trigger has before its `nth`, each with its key in the scenario.
    fn conditions(&self, edge: Edge) -> Vec<(Condition, &'static str)> {
        let mut conditions = Vec::new();
        let mut add_if = |is_given: bool, condition: Condition, key: &'static str| {
            if is_given {
                conditions.push((condition, key));
            }
        };

        let when = self.trigger(edge);
        add_if(!when.fields.is_empty(), Condition::Where(usize::MAX), "where");
        add_if(when.node.is_some(), Condition::Node, "node");
        add_if(when.peer.is_some(), Condition::Peer, "peer");
        add_if(when.loopback.is_some(), Condition::Loopback, "loopback");
        add_if(when.group.is_some(), Condition::Group, "group");

        // The keys of the rule itself do not restrict its `until`.
        if edge == Edge::When {
            add_if(self.entry.at.is_some(), Condition::Armed, "at");
            add_if(self.entry.every.is_some(), Condition::Armed, "every");
            add_if(self.entry.after.is_some(), Condition::Armed, "after");
            add_if(self.entry.during.is_some(), Condition::While, "while");
        }
        conditions
    }
}

/// Says how a candidate fails the condition at a position of `where`.
fn describe_field(when: &When, position: usize, candidate: &Candidate) -> String {
    /// A list can be of any length.
    const MAX_CHARS: usize = 100;

    let (field, condition) = when.fields.iter().nth(position).expect("the condition has failed");
    if let Some(pattern) = when.fields.text(PATH).filter(|_| !when.has_fields()) {
        return format!("its path did not match `{pattern}`");
    }
    let Some(value) = candidate.matched.fields().and_then(|data| values::find(data, field)) else {
        return format!("it had no field `{field}`");
    };

    let mut value = values::unwrapped(value).clone();
    value.rewrite(&mut |part| {
        if let Data::Node(node) = part {
            *part = Data::Verbatim(node.name());
        }
    });
    let text = shortened(&value.to_string(), MAX_CHARS, "…");
    let reference = if condition.is_stateful { format!(", which is not {}", condition.written) } else { String::new() };
    format!("`{field}` was {text}{reference}")
}
