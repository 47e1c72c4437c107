//! What the faults of a run have hit. With this record, a search can replace the name of a node by its role.

use std::collections::{BTreeMap, BTreeSet};

use seedbed_core::base::NodeId;
use serde::{Deserialize, Serialize};

use super::Injector;
use crate::scenario::fault_rule::FOREVER_NS;
use crate::scenario::permanent;

/// The faults that a frozen run lists, in its order, and the nodes of the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strikes {
    /// The faults.
    pub all: Vec<Strike>,
    /// The nodes of each group.
    pub groups: BTreeMap<String, BTreeSet<String>>,
    /// The nodes that a rule tells apart from the others in their group, as it does to spare one.
    pub singled_out: BTreeSet<String>,
}

/// An injected fault. Its times are virtual nanoseconds since the run began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strike {
    /// The name of its rule.
    pub rule: String,
    /// Its position in [`Report::faults`](crate::Report::faults).
    pub position: usize,
    /// The time from which the times of its rule count.
    pub zero_ns: u64,
    /// When it began.
    pub at_ns: u64,
    /// When it ended, unless it is momentary or was to last until the heal.
    pub end_ns: Option<u64>,
    /// Whether it has no duration.
    pub is_momentary: bool,
    /// The nodes of each of its targets.
    pub sides: Vec<BTreeSet<String>>,
    /// The nodes that `victims(..)` selects afterwards.
    pub victims: BTreeSet<String>,
    /// The nodes that each selector found just before.
    pub selected: BTreeMap<String, BTreeSet<String>>,
}

impl Injector {
    pub(crate) fn strikes(&self) -> Strikes {
        let state = self.state.borrow();
        let roster = self.roster.borrow();
        let names =
            |nodes: &Vec<NodeId>| BTreeSet::from_iter(nodes.iter().map(|id| roster.nodes[id.index()].name.clone()));

        let mut strikes = Strikes::default();
        for (position, injected) in state.injected.iter().enumerate().filter(|(_, it)| it.origin.is_frozen_by_fault()) {
            strikes.all.push(Strike {
                rule: injected.name.clone(),
                position,
                zero_ns: injected.zero_ns,
                at_ns: injected.at_ns,
                end_ns: injected.planned.filter(|lasts| *lasts != FOREVER_NS).map(|lasts| injected.at_ns + lasts),
                is_momentary: injected.fault.is_momentary(),
                sides: injected.fault.targets().into_iter().map(names).collect(),
                victims: names(&permanent::disabled(injected.fault.targets())),
                selected: injected.selected.iter().map(|(name, nodes)| (name.clone(), names(nodes))).collect(),
            });
        }

        for node in &roster.nodes {
            strikes.groups.entry(node.group.clone()).or_default().insert(node.name.clone());
        }
        for rule in state.rules.iter().filter(|rule| rule.origin.is_frozen_by_fault()) {
            let targets = rule.entry.targets();
            for (name, _) in targets.iter().flat_map(|(targets, _)| &targets.0).flat_map(|target| target.names()) {
                let named = roster.named(name);
                if roster.groups_of(named.iter().copied()).len() > named.len() {
                    strikes.singled_out.extend(named.into_iter().map(|node| roster.nodes[node].name.clone()));
                }
            }
        }
        strikes
    }
}
