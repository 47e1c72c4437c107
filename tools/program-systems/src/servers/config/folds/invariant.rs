//! The table `[system.invariants]`: rules that each occurrence of an event must satisfy.
//!
//! For example, `{ event = "leader", one_node_per = "term" }` says that no two nodes lead in the same term.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use seedbed::check::Violation;
use seedbed::event::{Crashed, Moment, On};
use seedbed::system::{ObligationKind, note_attempts, note_effects};
use seedbed::{NodeId, Stamp};
use seedbed_linux::program::MainProcessKilled;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::{Reference, field_value, integer_field};
use crate::servers::config::events::event_name;

/// A property that an event must always satisfy. Set exactly one of `one_node_per`, `same`, `never_decreases` and
/// `never`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Invariant {
    /// The event to check.
    pub event: String,
    /// A field of the event. For each of its values, at most one node may print the event.
    one_node_per: Option<String>,
    /// A field of the event that must always have the same value, on all nodes.
    same: Option<String>,
    /// An integer field of the event that must never decrease on a node, even across a crash.
    never_decreases: Option<String>,
    /// A field of the event. `same` or `never_decreases` is checked separately for each of its values.
    per: Option<String>,
    /// Whether the field of `never_decreases` may start over each time the node restarts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    volatile: bool,
    /// If true, the event must never occur.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub never: bool,
}

/// The earlier events that an [`Invariant`] remembers. Each rule uses one of the maps.
#[derive(Default)]
pub(crate) struct InvariantState {
    /// For `one_node_per`: the first occurrence of each value.
    owners: BTreeMap<String, Occurrence<()>>,
    /// For `same`: the first value, for each value of `per`.
    values: BTreeMap<String, Occurrence<Value>>,
    /// For `never_decreases`: the latest number of each node, for each value of `per`.
    numbers: BTreeMap<NodeId, BTreeMap<String, Occurrence<i64>>>,
}

/// The value of a field, with the node and the time of its event.
struct Occurrence<T> {
    value: T,
    node: NodeId,
    at_ns: u64,
}

impl<T> Occurrence<T> {
    fn new(value: T, moment: &Moment) -> Occurrence<T> {
        Occurrence { value, node: moment.node, at_ns: moment.at_ns }
    }
}

// Each method remembers an event. If the event contradicts an earlier one, it returns a description of the conflict.
impl InvariantState {
    fn check_one_node_per(&mut self, value: &Value, moment: &Moment) -> Option<String> {
        let first = self.owners.entry(value.to_string()).or_insert(Occurrence::new((), moment));
        if first.node == moment.node {
            return None;
        }
        Some(format!("{value}, as on {} at {}", first.node.name(), Stamp(first.at_ns)))
    }

    fn check_same(&mut self, per: &str, value: &Value, moment: &Moment) -> Option<String> {
        let first = self.values.entry(per.to_owned()).or_insert_with(|| Occurrence::new(value.clone(), moment));
        if first.value == *value {
            return None;
        }
        Some(format!("{value}, but {} on {} at {}", first.value, first.node.name(), Stamp(first.at_ns)))
    }

    fn check_never_decreases(&mut self, per: &str, number: i64, moment: &Moment) -> Option<String> {
        let latest = self.numbers.entry(moment.node).or_default();
        let previous = latest.insert(per.to_owned(), Occurrence::new(number, moment))?;
        if previous.value <= number {
            return None;
        }
        Some(format!("{number}, after {} at {}", previous.value, Stamp(previous.at_ns)))
    }
}

impl Invariant {
    /// The event and the fields that the keys of the invariant name.
    pub(crate) fn references(&self) -> Vec<Reference<'_>> {
        let mut references = vec![Reference { key: "event", event: &self.event, field: None }];
        let fields = [
            ("one_node_per", &self.one_node_per),
            ("same", &self.same),
            ("never_decreases", &self.never_decreases),
            ("per", &self.per),
        ];
        for (key, field) in fields {
            if let Some(field) = field {
                references.push(Reference { key, event: &self.event, field: Some(field) });
            }
        }
        references
    }

    /// Returns the error in its keys, if any.
    pub(crate) fn first_error(&self) -> Option<String> {
        let rules = [self.one_node_per.is_some(), self.same.is_some(), self.never_decreases.is_some(), self.never];
        let count = rules.into_iter().filter(|is_set| *is_set).count();
        if count != 1 {
            Some(format!("expected one of `one_node_per`, `same`, `never_decreases` and `never`, found {count}"))
        } else if self.volatile && self.never_decreases.is_none() {
            Some("`volatile` needs `never_decreases`".into())
        } else if self.per.is_some() && self.same.is_none() && self.never_decreases.is_none() {
            Some("`per` needs `same` or `never_decreases`".into())
        } else {
            None
        }
    }

    /// Subscribes to the event. Each evaluation is counted for the obligation `name`.
    pub(crate) fn subscribe(&self, name: &str, on: &mut On<InvariantState>) {
        let rule = self.clone();
        let name = name.to_owned();
        if self.never {
            on.expect_silence();
        }
        on.named(&event_name(&self.event), move |state, moment, fields| {
            note_attempts(ObligationKind::Check, &name, 1);
            note_effects(ObligationKind::Check, &name, 1);
            rule.check(state, moment, fields)
        });

        // A node's numbers may start over when its disk is wiped or, if they are volatile, whenever it restarts.
        let is_volatile = self.volatile;
        if self.never_decreases.is_some() {
            on.fold::<Crashed>(move |state, moment, crash| {
                if is_volatile || crash.wiped {
                    state.numbers.remove(&moment.node);
                }
            });
        }
        if is_volatile {
            on.note(|state, moment, _: &MainProcessKilled| {
                state.numbers.remove(&moment.node);
                Ok(())
            });
        }
    }

    /// Checks one occurrence of the event against the rule that is set.
    fn check(&self, state: &mut InvariantState, moment: &Moment, fields: &Table) -> Result<(), Violation> {
        // A text such as `term 3 and `. It is both the key in `state` and a part of the explanation.
        let per = match &self.per {
            Some(field) => format!("{field} {} and ", field_value(fields, field)?),
            None => String::new(),
        };
        let verdict = |field: &str, conflict: Option<String>| match conflict {
            Some(conflict) => Err(Violation::new(format!("`{}` with {per}{field} {conflict}", self.event))),
            None => Ok(()),
        };

        if let Some(field) = &self.one_node_per {
            let value = field_value(fields, field)?;
            verdict(field, state.check_one_node_per(value, moment))
        } else if let Some(field) = &self.same {
            let value = field_value(fields, field)?;
            verdict(field, state.check_same(&per, value, moment))
        } else if let Some(field) = &self.never_decreases {
            let number = integer_field(fields, field)?;
            verdict(field, state.check_never_decreases(&per, number, moment))
        } else {
            Err(self.forbidden_event(fields))
        }
    }

    /// The violation of the rule `never`.
    fn forbidden_event(&self, fields: &Table) -> Violation {
        let mut explanation = format!("`{}` must never happen", self.event);
        if !fields.is_empty() {
            let values: Vec<String> = fields.iter().map(|(field, value)| format!("{field} {value}")).collect();
            explanation += &format!(", but did with {}", values.join(", "));
        }
        Violation::new(explanation)
    }
}
