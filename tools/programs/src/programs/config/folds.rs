//! The selectors, invariants and metrics that a scenario declares. Each is a *fold*: it subscribes to some of the
//! scenario's events, and updates a state of its own whenever one occurs.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use seedbed::check::Violation;
use seedbed::event::{Crashed, Moment, On};
use seedbed::metric::Watch;
use seedbed::scenario::Diagnostic;
use seedbed::system::{ObligationKind, note_attempts, note_effects};
use seedbed::{NodeId, Stamp};
use seedbed_linux::program::MainProcessKilled;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::events::{Event, Meaning, event_name};

/// A reference to an event, or to one of its fields. Validation checks that these exist.
pub(crate) struct Use<'a> {
    /// The key whose value is the reference.
    pub key: &'static str,
    pub event: &'a str,
    pub field: Option<&'a str>,
}

/// A fault target that selects the nodes that have printed an event and have not crashed since.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Selector {
    /// The event that adds a node to the selector, such as `became_leader`.
    event: String,
    /// The event that removes a node from the selector, such as `stepped_down`.
    until: Option<String>,
    /// An integer field of the event, such as a term. Only the nodes with the highest value are selected.
    highest: Option<String>,
}

/// The nodes that a [`Selector`] may select, each with its value of the field `highest`, or with 0 if there is none.
#[derive(Default)]
pub(crate) struct Candidates(BTreeMap<NodeId, i64>);

impl Candidates {
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        let highest = self.0.values().max();
        self.0.iter().filter(|(_, rank)| Some(*rank) == highest).map(|(node, _)| *node).collect()
    }
}

impl Selector {
    pub(crate) fn uses(&self) -> Vec<Use<'_>> {
        let mut all = vec![Use { key: "event", event: &self.event, field: None }];
        if let Some(field) = &self.highest {
            all.push(Use { key: "highest", event: &self.event, field: Some(field) });
        }
        if let Some(until) = &self.until {
            all.push(Use { key: "until", event: until, field: None });
        }
        all
    }

    pub(crate) fn subscribe(&self, on: &mut On<Candidates>) {
        on.fold::<Crashed>(|this, moment, _| {
            this.0.remove(&moment.node);
        });
        on.note(|this, moment, _: &MainProcessKilled| {
            this.0.remove(&moment.node);
            Ok(())
        });
        if let Some(until) = &self.until {
            on.named(&event_name(until), |this, moment, _| {
                this.0.remove(&moment.node);
                Ok(())
            });
        }
        let highest = self.highest.clone();
        on.named(&event_name(&self.event), move |this, moment, fields| {
            let rank = match &highest {
                Some(field) => number(fields, field)?,
                None => 0,
            };
            this.0.insert(moment.node, rank);
            Ok(())
        });
    }
}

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

/// The state of an [`Invariant`]. Each rule uses one field. The last element of each tuple is the time of the event.
#[derive(Default)]
pub(crate) struct Seen {
    /// For `one_node_per`: the first node that has printed each value.
    owners: BTreeMap<String, (NodeId, u64)>,
    /// For `same`: the first value and its node, for each value of `per`.
    values: BTreeMap<String, (Value, NodeId, u64)>,
    /// For `never_decreases`: the latest number of each node, for each value of `per`.
    numbers: BTreeMap<NodeId, BTreeMap<String, (i64, u64)>>,
}

impl Invariant {
    pub(crate) fn uses(&self) -> Vec<Use<'_>> {
        let mut all = vec![Use { key: "event", event: &self.event, field: None }];
        let fields = [
            ("one_node_per", &self.one_node_per),
            ("same", &self.same),
            ("never_decreases", &self.never_decreases),
            ("per", &self.per),
        ];
        for (key, field) in fields {
            if let Some(field) = field {
                all.push(Use { key, event: &self.event, field: Some(field) });
            }
        }
        all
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
    pub(crate) fn subscribe(&self, name: &str, on: &mut On<Seen>) {
        let rule = self.clone();
        let is_volatile = self.volatile;
        let name = name.to_owned();
        on.named(&event_name(&self.event), move |seen, moment, fields| {
            note_attempts(ObligationKind::Check, &name, 1);
            note_effects(ObligationKind::Check, &name, 1);
            rule.check(seen, moment, fields)
        });
        if self.never_decreases.is_some() {
            on.fold::<Crashed>(move |seen, moment, crash| {
                if is_volatile || crash.wiped {
                    seen.numbers.remove(&moment.node);
                }
            });
        }
        if is_volatile {
            on.note(|seen, moment, _: &MainProcessKilled| {
                seen.numbers.remove(&moment.node);
                Ok(())
            });
        }
    }

    fn check(&self, seen: &mut Seen, moment: &Moment, fields: &Table) -> Result<(), Violation> {
        let event = &self.event;
        // This text is both the key in `seen` and a part of the explanation.
        let per = match &self.per {
            Some(field) => format!("{field} {} and ", value(fields, field)?),
            None => String::new(),
        };

        let explanation = if let Some(field) = &self.one_node_per {
            let value = value(fields, field)?.to_string();
            let (owner, at) = *seen.owners.entry(value.clone()).or_insert((moment.node, moment.at_ns));
            if owner == moment.node {
                return Ok(());
            }
            format!("`{event}` with {field} {value}, as on {} at {}", owner.name(), Stamp(at))
        } else if let Some(field) = &self.same {
            let now = value(fields, field)?;
            let (first, node, at) =
                seen.values.entry(per.clone()).or_insert_with(|| (now.clone(), moment.node, moment.at_ns));
            if first == now {
                return Ok(());
            }
            format!("`{event}` with {per}{field} {now}, but {first} on {} at {}", node.name(), Stamp(*at))
        } else if let Some(field) = &self.never_decreases {
            let now = number(fields, field)?;
            let last = seen.numbers.entry(moment.node).or_default().insert(per.clone(), (now, moment.at_ns));
            let Some((before, at)) = last.filter(|(before, _)| *before > now) else { return Ok(()) };
            format!("`{event}` with {per}{field} {now}, after {before} at {}", Stamp(at))
        } else {
            let with: String = fields.iter().map(|(field, value)| format!(", {field} {value}")).collect();
            format!("`{event}` must never happen{}", with.replacen(',', ", but did with", 1))
        };
        Err(Violation::new(explanation))
    }
}

fn value<'t>(fields: &'t Table, field: &str) -> Result<&'t Value, Violation> {
    fields.get(field).ok_or_else(|| Violation::about("bad-field", format!("expected the field `{field}`, found none")))
}

fn number(fields: &Table, field: &str) -> Result<i64, Violation> {
    let value = value(fields, field)?;
    let not_an_integer =
        || Violation::about("bad-field", format!("expected an integer in the field `{field}`, found {value}"));
    value.as_integer().ok_or_else(not_an_integer)
}

/// The field that identifies a write in the events of [`Consistency`].
const KEY: &str = "key";

/// The events from which metrics are computed. Fault recovery time needs no events.
#[derive(Default)]
pub(crate) struct Metrics {
    /// The event that counts as one unit of work for load balance.
    pub work: Option<String>,
    pub consistency: Option<Consistency>,
}

/// Defines consistency latency: the time from the first `write` event of a write until all nodes of a role have printed
/// its `visible` event.
pub(crate) struct Consistency {
    write: String,
    visible: String,
}

/// The state of a [`Consistency`]. It maps the key of each write to the id of its span, and to the nodes that have the
/// write.
#[derive(Default)]
pub(crate) struct Writes(BTreeMap<String, (u64, BTreeSet<NodeId>)>);

impl Metrics {
    /// Collects the key `metrics` of all events.
    pub(crate) fn of(events: &BTreeMap<String, Event>) -> Result<Metrics, Diagnostic> {
        let error = |event: &str, title: String| Diagnostic::error(title).key(format!("events.{event}.metrics"));
        let event_for = |meaning: Meaning| {
            let mut all = events.iter().filter(|(_, event)| event.metrics.contains(&meaning));
            let Some((name, event)) = all.next() else { return Ok(None) };
            if let Some((other, _)) = all.next() {
                return Err(error(other, format!("expected one event for each meaning, found `{name}` and `{other}`")));
            }
            if meaning != Meaning::Work && !event.field_names().iter().any(|field| field == KEY) {
                let help = format!("identify the write with a group `(?<{KEY}>...)` in `line`, or with `fields`");
                return Err(error(name, format!("the event `{name}` has no field `{KEY}`")).help(help));
            }
            Ok(Some(name.clone()))
        };
        let consistency = match (event_for(Meaning::Write)?, event_for(Meaning::Visible)?) {
            (Some(write), Some(visible)) => Some(Consistency { write, visible }),
            (Some(only), None) | (None, Some(only)) => {
                return Err(error(&only, "expected events for both \"write\" and \"visible\", found one".to_owned()));
            }
            (None, None) => None,
        };
        Ok(Metrics { work: event_for(Meaning::Work)?, consistency })
    }
}

impl Consistency {
    pub(crate) fn subscribe(&self, on: &mut Watch<Writes>) {
        on.named(&event_name(&self.write), move |Writes(writes), spans, moment, fields| {
            let number = writes.len() as u64;
            if let Some(write) = fields.get(KEY).map(Value::to_string).filter(|write| !writes.contains_key(write)) {
                writes.insert(write, (number, BTreeSet::new()));
                spans.begin(moment, number);
            }
        });
        on.named(&event_name(&self.visible), move |Writes(writes), spans, moment, fields| {
            let Some(write) = fields.get(KEY) else { return };
            let Some((number, nodes)) = writes.get_mut(&write.to_string()) else { return };
            let is_new = nodes.insert(moment.node);
            if is_new && nodes.len() == moment.group.nodes().len() {
                spans.end(moment, *number);
            }
        });
    }
}
