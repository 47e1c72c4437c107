//! The table `[system.selectors]`: fault targets, such as the leader, that follow from the events of the nodes.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use seedbed::NodeId;
use seedbed::event::{Crashed, On};
use seedbed_linux::program::MainProcessKilled;
use serde::{Deserialize, Serialize};

use super::{Reference, integer_field};
use crate::servers::config::events::event_name;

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

/// The nodes that a [`Selector`] may select.
#[derive(Default)]
pub(crate) struct Candidates {
    /// Each node's value of the field `highest`, or 0 if the selector names no such field.
    ranks: BTreeMap<NodeId, i64>,
}

impl Candidates {
    /// The selected nodes, which are the candidates with the highest rank.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        let highest = self.ranks.values().max();
        self.ranks.iter().filter(|(_, rank)| Some(*rank) == highest).map(|(node, _)| *node).collect()
    }
}

impl Selector {
    /// The events and fields that the keys of the selector name.
    pub(crate) fn references(&self) -> Vec<Reference<'_>> {
        let mut references = vec![Reference { key: "event", event: &self.event, field: None }];
        if let Some(field) = &self.highest {
            references.push(Reference { key: "highest", event: &self.event, field: Some(field) });
        }
        if let Some(until) = &self.until {
            references.push(Reference { key: "until", event: until, field: None });
        }
        references
    }

    /// Subscribes to the events that remove and add candidates.
    pub(crate) fn subscribe(&self, on: &mut On<Candidates>) {
        on.fold::<Crashed>(|candidates, moment, _| {
            candidates.ranks.remove(&moment.node);
        });
        on.note(|candidates, moment, _: &MainProcessKilled| {
            candidates.ranks.remove(&moment.node);
            Ok(())
        });
        if let Some(until) = &self.until {
            on.named(&event_name(until), |candidates, moment, _| {
                candidates.ranks.remove(&moment.node);
                Ok(())
            });
        }

        let highest = self.highest.clone();
        on.named(&event_name(&self.event), move |candidates, moment, fields| {
            let rank = match &highest {
                Some(field) => integer_field(fields, field)?,
                None => 0,
            };
            candidates.ranks.insert(moment.node, rank);
            Ok(())
        });
    }
}
