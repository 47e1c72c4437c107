//! The nearest miss of a trigger, which explains why it never fired.

use seedbed_core::base::Stamp;
use seedbed_core::world;

use super::Rule;
use super::triggers::Candidate;
use crate::scenario::when::Edge;

/// The conditions that narrow a trigger, in the order in which they are tested.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    Where,
    Node,
    Peer,
    Group,
    /// `at`, `every` or `after` has armed the trigger.
    Armed,
    While,
    /// `nth`, with the number of matches so far.
    Nth(u64),
}

/// The first candidate among those that have met the most conditions.
pub(super) struct Miss {
    unmet: Condition,
    /// Where and when it happened: `on server-1 at 2.5s`. The names of nodes are known only while the world exists.
    place: String,
    /// The wrong field or group.
    detail: Option<String>,
}

impl Rule {
    /// Whether a candidate that fails at this condition would be the nearest miss so far, of a trigger that needs one.
    pub(super) fn is_nearest_miss(&self, edge: Edge, unmet: Condition) -> bool {
        let has_fired = match edge {
            Edge::When => self.tried + self.scheduled > 0,
            Edge::Until => self.ended_early > 0,
        };
        !has_fired && self.misses[edge as usize].as_ref().is_none_or(|miss| miss.unmet < unmet)
    }

    pub(super) fn note_miss(&mut self, edge: Edge, unmet: Condition, candidate: &Candidate) {
        if !self.is_nearest_miss(edge, unmet) {
            return;
        }
        let direction = if self.trigger(edge).sent.is_some() { "to" } else { "from" };
        let found = candidate.found;
        let peer = found.peer.map_or(String::new(), |peer| format!(" {direction} {}", peer.name()));
        let place = format!("on {}{peer} at {}", found.node.name(), Stamp(world::now()));
        let detail = match unmet {
            Condition::Group => found.group.map(|group| format!("it concerned {}", group.name())),
            Condition::Where if candidate.wrong_field.is_none() => {
                let references = self.trigger(edge).field_references();
                let each = references.map(|it| format!("`{}` was not the `{}` of `{}`", it.key, it.field, it.rule));
                Some(Vec::from_iter(each).join(", or "))
            }
            _ => candidate.wrong_field.clone(),
        };
        self.misses[edge as usize] = Some(Miss { unmet, place, detail });
    }

    /// Explains why a trigger of the rule never fired.
    pub(super) fn explain_miss(&self, edge: Edge) -> String {
        let when = self.trigger(edge);
        let awaited = when.awaited().next().expect("a trigger waits for something");
        let Some(Miss { unmet, place, detail }) = &self.misses[edge as usize] else {
            return match edge {
                Edge::Until => format!("{awaited} did not occur while it was active"),
                Edge::When if self.has_occurred_in_setup => format!("{awaited} occurred only before the main phase"),
                Edge::When => format!("{awaited} did not occur in the main phase"),
            };
        };
        let conditions = self.conditions(edge);
        let mut held = conditions.iter().filter(|(condition, _)| condition < unmet).map(|(_, key)| *key);
        let last_held = held.next_back().unwrap_or(awaited.key());
        let reason = match (unmet, &when.node, &when.peer, &self.rule.during) {
            (Condition::Node, Some(nodes), ..) => format!("that node was not among `{nodes}`"),
            (Condition::Peer, _, Some(nodes), _) => format!("that peer was not among `{nodes}`"),
            (Condition::Armed, ..) => match &self.rule.after {
                Some(after) => format!("`{after}` had not ended yet"),
                None => "that was too early".to_owned(),
            },
            (Condition::While, .., Some(during)) => format!("`{during}` was not active"),
            (Condition::Nth(matches), ..) => format!("that was only match {matches} of {}", when.nth.unwrap_or(1)),
            _ => detail.clone().unwrap_or_else(|| "that node is in another group".to_owned()),
        };
        format!("the last condition to hold was `{last_held}`; the nearest miss was {awaited} {place}, but {reason}")
    }

    /// The conditions that a trigger has before its `nth`, with their keys.
    fn conditions(&self, edge: Edge) -> Vec<(Condition, &'static str)> {
        let when = self.trigger(edge);
        let rule = &self.rule;
        let is_start = edge == Edge::When;
        let all = [
            (Condition::Where, "where", !when.fields.is_empty()),
            (Condition::Node, "node", when.node.is_some()),
            (Condition::Peer, "peer", when.peer.is_some()),
            (Condition::Group, "group", when.group.is_some()),
            (Condition::Armed, "at", is_start && rule.at.is_some()),
            (Condition::Armed, "every", is_start && rule.every.is_some()),
            (Condition::Armed, "after", is_start && rule.after.is_some()),
            (Condition::While, "while", is_start && rule.during.is_some()),
        ];
        all.into_iter().filter(|(.., is_given)| *is_given).map(|(condition, key, _)| (condition, key)).collect()
    }
}
