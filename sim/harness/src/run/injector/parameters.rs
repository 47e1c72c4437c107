//! The parameters that `reconfigure` has replaced on each node.
//!
//! The fault `reconfigure` restarts a node with other values for some parameters of the system. Several such faults can
//! be in effect on one node, and a later value then overrides an earlier one.

use seedbed_core::base::NodeId;
use seedbed_core::fault::Fault;

use super::Injector;
use crate::document::overlay;

/// The replaced parameters of a node, after a `reconfigure` of it has begun or ended.
pub(super) struct Reconfiguration {
    node: NodeId,
    /// The name of the latest rule whose fault is in effect, if there is one.
    rule: Option<String>,
    /// The combined values of all faults that are in effect.
    with: toml::Table,
}

impl Injector {
    /// Adds up the changes that are in effect on a node, oldest first. Records the result, and returns it.
    pub(super) fn update_parameters(&self, node: NodeId) -> toml::Table {
        let state = self.state.borrow();
        let mut all = toml::Table::new();
        let mut rule = None;
        for (index, injected) in state.injected.iter().enumerate() {
            let Fault::Reconfigure { nodes, with, temporary } = &injected.fault else { continue };
            let is_undone = *temporary && state.active.values().all(|active| active.injected != index);
            if nodes.contains(&node) && !is_undone {
                overlay(&mut all, with);
                rule = Some(injected.name.clone());
            }
        }

        self.reconfigurations.borrow_mut().push(Reconfiguration { node, rule, with: all.clone() });
        all
    }

    /// The parameters of a node that faults have replaced.
    pub(crate) fn parameters_of(&self, node: NodeId) -> toml::Table {
        let all = self.reconfigurations.borrow();
        let latest = all.iter().rfind(|change| change.node == node);
        latest.map(|change| change.with.clone()).unwrap_or_default()
    }

    /// Each combination of replaced parameters that a node has had, with the name of the rule to blame for it.
    pub(crate) fn reconfigurations(&self) -> Vec<(String, toml::Table)> {
        let all = self.reconfigurations.borrow();
        all.iter().filter_map(|change| Some((change.rule.clone()?, change.with.clone()))).collect()
    }
}
