//! Checks the faults that name a part of the system's code: `action` and `failpoints`.
//!
//! An action may act on a group of nodes, and name its members by their positions. For example, `args = { group =
//! "shard-1", to = 2 }` requires that this group exists and has at least three nodes.

use std::ops::Range;

use seedbed_core::api::probe::{PROBES, ProbeKind};
use seedbed_core::base::glob_matches;
use seedbed_core::fault::Fault;
use toml::{Table, Value};

use super::NameChecker;
use crate::scenario::action::What;
use crate::scenario::error::{Diagnostic, suggest_closest};
use crate::scenario::locate::Item;
use crate::scenario::target::Target;
use crate::system::{NodeSpec, OPERATOR};

impl NameChecker<'_> {
    /// Checks the names of actions and failpoints.
    pub(super) fn check_fault(&mut self, what: &What, within: &Range<usize>) {
        match what {
            What::Fault(Fault::Action { name, args, on }) => {
                let span = self.span_within(within, Item::Text(name));
                self.check_known("action", "actions", name, &self.description.actions, span);
                self.check_group_of_action(name, args, within);
                for target in on.iter().flat_map(|on| &on.0) {
                    self.check_operators(target, within);
                }
            }
            What::Fault(Fault::Failpoints(points)) => {
                let sites = PROBES.iter().filter(|probe| probe.kind == ProbeKind::Failpoint);
                let known: Vec<&str> = sites.map(|probe| probe.name).collect();
                if !known.iter().any(|name| glob_matches(points, name)) {
                    let help =
                        suggest_closest(points, "failpoints", known, "`dst list SYSTEM` shows those of a system");
                    let problem = Diagnostic::error(format!("no failpoint is named `{points}`"));
                    let span = self.span_within(within, Item::Text(points));
                    self.report(problem.at(span).label("no `buggify!` in the code has this name").help(help));
                }
            }
            _ => {}
        }
    }

    /// Checks that an action has a group: the group in its argument `group`, or any group of the right role.
    fn check_group_of_action(&mut self, action: &str, args: &Table, within: &Range<usize>) {
        let (Some(roles), Some(nodes)) = (self.description.group_actions.get(action), self.nodes) else { return };
        let candidates = Vec::from_iter(nodes.iter().filter(|node| roles.contains(&node.role)));
        let roles = roles.join("` or `");
        if candidates.is_empty() {
            let problem = Diagnostic::error(format!("there is no group for `{action}` to act on"));
            let place = self.span_within(within, Item::Text(action));
            let help = "the parameters in [system] determine which groups exist";
            self.report(problem.at(place).label(format!("expected a group of the role `{roles}`")).help(help));
        } else if let Some(group) = args.get("group").and_then(Value::as_str)
            && !candidates.iter().any(|node| node.group == group)
        {
            self.report_unknown_group(group, candidates.into_iter(), &format!("a group of the role `{roles}`"), within);
        } else {
            self.check_positions(action, args, candidates.into_iter(), within);
        }
    }

    /// Checks that each group that an action may choose has the nodes that the arguments name by position.
    fn check_positions<'n>(
        &mut self,
        action: &str,
        args: &Table,
        nodes: impl Iterator<Item = &'n NodeSpec>,
        within: &Range<usize>,
    ) {
        let named = args.get("group").and_then(Value::as_str);
        let groups = nodes.map(|node| &*node.group).filter(|group| named.is_none_or(|named| named == *group));

        // It is enough to check the smallest group.
        let size_of_group = |group| self.nodes.unwrap_or_default().iter().filter(|node| node.group == group).count();
        let Some((size, group)) = groups.map(|group| (size_of_group(group), group)).min() else { return };

        for key in self.description.positions.get(action).into_iter().flatten() {
            let Some(value) = args.get(key) else { continue };
            let positions = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            if let Some(beyond) = positions.iter().filter_map(Value::as_integer).find(|nth| *nth >= size as i64) {
                let problem = Diagnostic::error(format!("the group `{group}` has no node at position {beyond}"));
                let place = self.span_within(within, Item::Integer(key, beyond.into()));
                let help = "the parameters in [system] determine the size of a group";
                self.report(problem.at(place).label(format!("expected 0 to {}", size - 1)).help(help));
            }
        }
    }

    /// Checks that the target of an action names operators.
    fn check_operators(&mut self, target: &Target, within: &Range<usize>) {
        let nodes = self.nodes.unwrap_or_default();
        let selects_other_node = |name: &str| {
            let mut others = nodes.iter().filter(|node| node.role != OPERATOR);
            others.any(|node| node.name == name || node.role == name || node.group == name)
        };
        if let Some((other, _)) = target.names().into_iter().find(|(name, _)| selects_other_node(name)) {
            let operators: Vec<&str> =
                nodes.iter().filter(|node| node.role == OPERATOR).map(|node| node.name.as_str()).collect();
            let problem = Diagnostic::error(format!("`{other}` is not an operator, and only operators run actions"));
            let help = format!("the operators of `{}` are {}", self.description.name, operators.join(", "));
            self.report(problem.at(self.places.of_target(target, within)).label("not an operator").help(help));
        }
    }
}
