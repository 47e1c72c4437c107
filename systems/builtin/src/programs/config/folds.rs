//! Selectors, invariants and metrics that a scenario declares over its events.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use seedbed::check::Violation;
use seedbed::event::{Crashed, Moment, On};
use seedbed::metric::Watch;
use seedbed::program::MainProcessKilled;
use seedbed::{NodeId, Stamp};
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::events::event_name;

/// An event that a declaration names, or a field of it, with the key that names it.
pub(crate) struct Use<'a> {
    pub key: &'static str,
    pub event: &'a str,
    pub field: Option<&'a str>,
}

fn uses<'a>(key: &'static str, event: &'a str, field_key: &'static str, field: Option<&'a String>) -> Vec<Use<'a>> {
    let field = field.map(|field| Use { key: field_key, event, field: Some(field) });
    [Use { key, event, field: None }].into_iter().chain(field).collect()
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

/// The rank of each candidate of a [`Selector`].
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
        let mut all = uses("event", &self.event, "highest", self.highest.as_ref());
        all.extend(self.until.iter().map(|event| Use { key: "until", event, field: None }));
        all
    }

    pub(crate) fn subscribe(&self, on: &mut On<Candidates>) {
        on.fold::<Crashed>(|this, moment, _| _ = this.0.remove(&moment.node));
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
            this.0.insert(moment.node, highest.as_ref().map_or(Ok(0), |field| number(fields, field))?);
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

/// What an [`Invariant`] has seen, each with its time.
#[derive(Default)]
pub(crate) struct Seen {
    owners: BTreeMap<String, (NodeId, u64)>,
    values: BTreeMap<String, (Value, NodeId, u64)>,
    numbers: BTreeMap<NodeId, BTreeMap<String, (i64, u64)>>,
}

impl Invariant {
    pub(crate) fn uses(&self) -> Vec<Use<'_>> {
        let event = &self.event;
        let fields = [
            ("one_node_per", &self.one_node_per),
            ("same", &self.same),
            ("never_decreases", &self.never_decreases),
            ("per", &self.per),
        ];
        let fields =
            fields.into_iter().filter_map(|(key, field)| Some(Use { key, event, field: Some(field.as_ref()?) }));
        [Use { key: "event", event, field: None }].into_iter().chain(fields).collect()
    }

    /// Returns the error in its keys, if any.
    pub(crate) fn first_error(&self) -> Option<String> {
        let rules = [self.one_node_per.is_some(), self.same.is_some(), self.never_decreases.is_some(), self.never];
        match rules.into_iter().filter(|is_set| *is_set).count() {
            1 if self.volatile && self.never_decreases.is_none() => Some("`volatile` needs `never_decreases`".into()),
            1 if self.per.is_some() && self.same.is_none() && self.never_decreases.is_none() => {
                Some("`per` needs `same` or `never_decreases`".into())
            }
            1 => None,
            n => Some(format!("expected one of `one_node_per`, `same`, `never_decreases` and `never`, found {n}")),
        }
    }

    pub(crate) fn subscribe(&self, on: &mut On<Seen>) {
        let (rule, is_volatile) = (self.clone(), self.volatile);
        on.named(&event_name(&self.event), move |seen, moment, fields| rule.check(seen, moment, fields));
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
        let per = match &self.per {
            Some(field) => format!("{field} {} and ", value(fields, field)?),
            None => String::new(),
        };
        let broken = if let Some(field) = &self.one_node_per {
            let value = value(fields, field)?.to_string();
            let (owner, at) = *seen.owners.entry(value.clone()).or_insert((moment.node, moment.at_ns));
            let is_shared = owner != moment.node;
            is_shared.then(|| format!("`{event}` with {field} {value}, as on {} at {}", owner.name(), Stamp(at)))
        } else if let Some(field) = &self.same {
            let now = value(fields, field)?;
            let (first, node, at) =
                seen.values.entry(per.clone()).or_insert_with(|| (now.clone(), moment.node, moment.at_ns));
            (first != now)
                .then(|| format!("`{event}` with {per}{field} {now}, but {first} on {} at {}", node.name(), Stamp(*at)))
        } else if let Some(field) = &self.never_decreases {
            let now = number(fields, field)?;
            let last = seen.numbers.entry(moment.node).or_default().insert(per.clone(), (now, moment.at_ns));
            let higher = last.filter(|(before, _)| *before > now);
            higher.map(|(before, at)| format!("`{event}` with {per}{field} {now}, after {before} at {}", Stamp(at)))
        } else {
            let with: String = fields.iter().map(|(field, value)| format!(", {field} {value}")).collect();
            Some(format!("`{event}` must never happen{}", with.replacen(',', ", but did with", 1)))
        };
        broken.map_or(Ok(()), |text| Err(Violation::new(text)))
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

/// The events from which metrics are computed. Fault recovery time needs no events.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Metrics {
    /// The event that counts as one unit of work for load balance. By default, each packet that reaches a node counts.
    pub work: Option<String>,
    /// The events that define consistency latency.
    pub consistency: Option<Consistency>,
}

/// Defines consistency latency: the time from the first `from` event of a write until all nodes of a role have printed
/// its `to` event.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Consistency {
    /// The event that marks the start of a write. If a client prints it, the time is measured from the invocation of
    /// the client's operation.
    from: String,
    /// The event that a node prints when it has the write.
    to: String,
    /// The field of both events that identifies the write.
    key: String,
}

/// The number of each write, and the nodes that have it.
#[derive(Default)]
pub(crate) struct Writes(BTreeMap<String, (u64, BTreeSet<NodeId>)>);

impl Metrics {
    pub(crate) fn uses(&self) -> Vec<Use<'_>> {
        let mut all: Vec<_> = self.work.iter().map(|event| Use { key: "work", event, field: None }).collect();
        if let Some(Consistency { from, to, key }) = &self.consistency {
            all.extend(uses("consistency.from", from, "consistency.key", Some(key)));
            all.extend(uses("consistency.to", to, "consistency.key", Some(key)));
        }
        all
    }
}

impl Consistency {
    pub(crate) fn subscribe(&self, on: &mut Watch<Writes>) {
        let key = self.key.clone();
        on.named(&event_name(&self.from), move |Writes(writes), spans, moment, fields| {
            let number = writes.len() as u64;
            if let Some(write) = fields.get(&key).map(Value::to_string).filter(|write| !writes.contains_key(write)) {
                writes.insert(write, (number, BTreeSet::new()));
                spans.begin(moment, number);
            }
        });
        let key = self.key.clone();
        on.named(&event_name(&self.to), move |Writes(writes), spans, moment, fields| {
            if let Some((number, nodes)) = fields.get(&key).and_then(|write| writes.get_mut(&write.to_string()))
                && nodes.insert(moment.node)
                && nodes.len() == moment.group.nodes().len()
            {
                spans.end(moment, *number);
            }
        });
    }
}
