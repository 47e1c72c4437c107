//! Which nodes a fault with `for = "forever"` may disable. The injector and the warnings share this rule.

use check::sort;
use seedbed_core::fault::Fault;

use crate::system::{NodeSpec, OPERATOR};

/// Whether a fault leaves its nodes no way to recover. Those whose connections are forgotten can connect again.
pub(crate) fn disables_nodes<Nodes>(fault: &Fault<Nodes>) -> bool {
    !matches!(fault, Fault::Forget { .. })
}

/// The nodes that a fault with these sides disables. Of several sides, as in a partition, it spares the largest one.
pub(crate) fn disabled<Node: Copy>(mut sides: Vec<&Vec<Node>>) -> Vec<Node> {
    if sides.len() > 1 {
        sort::by_key(&mut sides, |side| side.len());
        sides.pop();
    }
    sides.into_iter().flatten().copied().collect()
}

/// The reason, if progress could not be demanded without the `disabled` nodes and those that have failed before.
pub(crate) fn refusal(
    nodes: &[NodeSpec],
    client_role: Option<&str>,
    disabled: &[usize],
    has_failed: impl Fn(usize) -> bool,
) -> Option<String> {
    disabled.iter().map(|&node| &nodes[node]).find_map(|node| {
        if node.role == OPERATOR || Some(node.role.as_str()) == client_role {
            return Some(format!("only servers can fail forever, and {} is none", node.name));
        }
        let group: Vec<usize> = (0..nodes.len()).filter(|&index| nodes[index].group == node.group).collect();
        let failed = group.iter().filter(|it| disabled.contains(it) || has_failed(**it)).count();
        let all = group.len();
        let name = &node.group;
        (2 * failed >= all).then(|| format!("{failed} of {all} {name} nodes would fail forever, which is no minority"))
    })
}
