//! The moves that replace the names of nodes by their roles.
//!
//! A shrunk run crashes `server-2`, which happened to lead. With another seed, the fault must crash `leader`. The
//! course says what was true of each node when a fault struck, and a move picks one of these descriptions.

use std::collections::BTreeSet;

use seedbed::Strike;
use seedbed::scenario::{FaultEntry, Targets};
use toml::Value;

use super::{Context, Edit};
use crate::analysis::generalize::course::Course;
use crate::analysis::generalize::dice::Dice;

type Nodes = BTreeSet<String>;

/// A target, and the nodes that it would have selected.
pub(super) type Role = (String, Nodes);

/// Describes the nodes of one fault by their roles, and sometimes those of all later faults too.
pub(super) fn by_roles(edit: &mut Edit<'_>) -> Option<()> {
    let index = edit.pick(|_| true)?;
    if edit.dice.chance(0.5) { describe_from(edit, index) } else { describe(edit, index, None) }
}

/// Describes the nodes of all faults by their roles.
pub(super) fn all_by_roles(edit: &mut Edit<'_>) -> Option<()> {
    describe_from(edit, 0)
}

fn describe_from(edit: &mut Edit<'_>, first: usize) -> Option<()> {
    for index in first..edit.case.file.faults.len() {
        if edit.context.is_open(&edit.case.file.faults[index]) {
            // A fault that has not fired keeps its targets.
            _ = describe(edit, index, None);
        }
    }
    Some(())
}

/// Aims a fault at other nodes of the same group: as many as before, one fewer, or all.
pub(super) fn elsewhere(edit: &mut Edit<'_>) -> Option<()> {
    let &Context { course, rules, .. } = edit.context;
    let index = edit.pick(|fault| rules.may_multiply(fault))?;
    let mut strike = course.strike(&edit.case.file.faults[index])?.clone();
    let side = edit.dice.pick(&mut strike.sides)?;
    let node = edit.dice.pick(side.difference(&rules.singled_out))?.clone();
    let group = course.strikes.groups.values().find(|group| group.contains(&node))?;
    let others = &(group - side) - &rules.singled_out;
    let choice = edit.dice.unit();
    if choice < 0.25 {
        side.extend(others);
    } else {
        side.remove(&node);
        side.extend(edit.dice.pick(others).filter(|_| choice < 0.85));
    }
    if side.is_empty() {
        return None;
    }
    describe_as(edit, index, &strike, None)
}

/// Describes the nodes of a fault. `matched` is the node on which its trigger matches, if the fault does not name it.
pub(super) fn describe(edit: &mut Edit<'_>, index: usize, matched: Option<&str>) -> Option<()> {
    let strike = edit.context.course.strike(&edit.case.file.faults[index])?;
    describe_as(edit, index, strike, matched)
}

/// As [`describe`], for the nodes and the selectors of any strike.
pub(super) fn describe_as(edit: &mut Edit<'_>, index: usize, strike: &Strike, matched: Option<&str>) -> Option<()> {
    let mut roles = roles_at(edit, index, strike);
    let Edit { case, dice, context } = edit;
    let fault = &mut case.file.faults[index];

    let mut matched = matched.map(str::to_owned);
    if let Some(when) = &mut fault.when {
        matched = matched.or(when.node.as_ref().and_then(|node| only_node(node, context.course)));
        for end in [&mut when.node, &mut when.peer].into_iter().flatten() {
            if let Some(node) = only_node(end, context.course) {
                *end = of_trigger(&node, &roles, dice, context)?;
            }
        }
    }
    if matched.is_none() && mentions(&fault.what, "self") {
        // The trigger decides the nodes already.
        return Some(());
    }
    roles.extend(matched.map(|node| ("self".to_owned(), Nodes::from([node]))));

    let is_partition = fault.what.get("partition").is_some();
    let all_nodes = Nodes::from_iter(context.course.strikes.groups.values().flatten().cloned());
    let mut sides = strike.sides.clone();
    if is_partition {
        // A node is on the first side that names it, so the largest side can be all the rest.
        check::sort::by_key(&mut sides, Nodes::len);
    }
    let mut taken = Nodes::new();
    for (slot, side) in slots(&mut fault.what, sides.len())?.into_iter().zip(&sides) {
        let is_rest = is_partition && !taken.is_empty() && all_nodes.is_subset(&(&taken | side));
        let mut union = Vec::new();
        for (group, members) in context.course.strikes.groups.iter().filter(|_| !is_rest) {
            let described = Group::new(group, members, &taken, context);
            union.extend((side & members).intersection(&context.rules.singled_out).cloned());
            union.extend(dice.weighted(described.descriptions(&(side & &described.nodes), &roles, true)));
        }
        if union.is_empty() && !is_rest {
            return None;
        }
        *slot = if is_rest { "rest".into() } else { one_or_list(union) };
        if is_partition {
            taken.extend(side.clone());
        }
    }
    Some(())
}

/// The selectors and the victims of earlier faults, as they were when a fault struck.
pub(super) fn roles_at(edit: &Edit<'_>, index: usize, strike: &Strike) -> Vec<Role> {
    let faults = &edit.case.file.faults;
    let course = edit.context.course;
    let mut roles = Vec::from_iter(strike.selected.clone());
    for (_, strike) in course.earlier(faults, index) {
        roles.push((victims_of(&strike.rule), strike.victims.clone()));
    }
    roles
}

/// Describes the node of a trigger, which cannot be drawn: by a role, or as any of several nodes.
pub(super) fn of_trigger(node: &str, roles: &[Role], dice: &mut Dice, context: &Context<'_>) -> Option<Targets> {
    let (name, members) = context.course.strikes.groups.iter().find(|(_, members)| members.contains(node))?;
    let group = Group::new(name, members, &Nodes::new(), context);
    let wanted = &Nodes::from([node.to_owned()]) & &group.nodes;
    Value::from(dice.weighted(group.descriptions(&wanted, roles, false)).unwrap_or(node.to_owned())).try_into().ok()
}

/// The nodes of a group that can stand in for each other.
struct Group {
    /// The target for them.
    target: String,
    nodes: Nodes,
    /// Those of them that an earlier side of a partition has.
    taken: Nodes,
}

impl Group {
    fn new(name: &str, members: &Nodes, taken: &Nodes, context: &Context<'_>) -> Group {
        let singled_out = &context.rules.singled_out;
        let target = (members & singled_out).iter().fold(name.to_owned(), |target, node| format!("{target} & !{node}"));
        Group { target, nodes: members - singled_out, taken: taken.clone() }
    }

    /// The targets that select the `wanted` nodes, or may do so, each with a weight that favours the precise ones.
    /// Without `draws`, a target may select further nodes instead.
    fn descriptions(&self, wanted: &Nodes, roles: &[Role], draws: bool) -> Vec<(String, f64)> {
        let Group { target, nodes, taken } = self;
        let free = nodes - taken;
        if wanted.is_empty() || *wanted == free {
            return Vec::from_iter((!wanted.is_empty()).then(|| (target.clone(), 1.0)));
        }

        let mut all = Vec::new();
        let mut add_superset = |target: String, size: usize, weight: f64| {
            all.push(match wanted.len() {
                count if count == size => (target, weight),
                _ if !draws => (target, weight / 2.0),
                1 => (format!("random({target})"), weight / 2.0),
                count => (format!("random({count}, {target})"), weight / 2.0),
            });
        };
        add_superset(target.clone(), free.len(), 1.0);

        let relevant = Vec::from_iter(roles.iter().filter(|(_, selected)| !selected.is_disjoint(&free)));
        for (position, (role, selected)) in relevant.iter().enumerate() {
            if wanted.is_subset(selected) {
                let within = if selected.is_subset(nodes) { role.clone() } else { format!("{target} & {role}") };
                add_superset(within, (selected & &free).len(), 10.0);
            } else if wanted.is_disjoint(selected) {
                let left = &free - selected;
                add_superset(format!("{target} & !{role}"), left.len(), 4.0);
                for (second, others) in &relevant[..position] {
                    if wanted.is_disjoint(others) && !others.is_disjoint(&left) && !selected.is_subset(others) {
                        add_superset(format!("{target} & !{second} & !{role}"), (&left - others).len(), 8.0);
                    }
                }
            }
        }
        all
    }
}

/// The values in `do` that are targets, in the order of [`Strike::sides`]. `None` if there are not that many.
fn slots(what: &mut Value, count: usize) -> Option<Vec<&mut Value>> {
    let (_, arguments) = what.as_table_mut()?.iter_mut().next()?;
    let mut slots = Vec::new();
    match arguments {
        Value::Table(table) => {
            // The keys are sorted, so `from` precedes `to`.
            for (key, value) in table.iter_mut() {
                match key.as_str() {
                    "groups" => slots.extend(value.as_array_mut()?),
                    "nodes" | "from" | "to" => slots.push(value),
                    _ => {}
                }
            }
        }
        plain => slots.extend((count == 1).then_some(plain)),
    }
    (slots.len() == count).then_some(slots)
}

fn one_or_list(mut targets: Vec<String>) -> Value {
    if targets.len() == 1 { targets.remove(0).into() } else { targets.into() }
}

/// The node that a target names, if it is the name of one.
pub(super) fn only_node(target: &Targets, course: &Course) -> Option<String> {
    let text = target.to_string();
    course.strikes.groups.values().any(|members| members.contains(&text)).then_some(text)
}

fn victims_of(fault: &str) -> String {
    format!("victims({fault})")
}

/// Whether a target of a fault or of its trigger has the victims of another.
pub(super) fn refers_to_victims(fault: &FaultEntry, other: &str) -> bool {
    let trigger = fault.when.as_ref().and_then(|when| Value::try_from(when).ok());
    [Some(&fault.what), trigger.as_ref()].into_iter().flatten().any(|value| mentions(value, &victims_of(other)))
}

/// Whether any target within a value contains this text.
pub(super) fn mentions(value: &Value, part: &str) -> bool {
    match value {
        Value::String(target) => target.contains(part),
        Value::Array(values) => values.iter().any(|value| mentions(value, part)),
        Value::Table(table) => table.values().any(|value| mentions(value, part)),
        _ => false,
    }
}

/// Lets a fault hit the nodes that it hit in the course, and its trigger match on any node.
pub(super) fn by_names(fault: &mut FaultEntry, course: &Course) -> Option<()> {
    let strike = course.strike(fault)?;
    if let Some(when) = &mut fault.when {
        for end in [&mut when.node, &mut when.peer] {
            end.take_if(|target| target.to_string().contains("victims("));
        }
    }
    for (slot, side) in slots(&mut fault.what, strike.sides.len())?.into_iter().zip(&strike.sides) {
        *slot = one_or_list(side.iter().cloned().collect());
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(names: &str) -> Nodes {
        names.split_whitespace().map(str::to_owned).collect()
    }

    fn descriptions(wanted: &str, draws: bool) -> Vec<String> {
        let group = Group { target: "server & !e".to_owned(), nodes: nodes("a b c d"), taken: Nodes::new() };
        let roles = [("leader".to_owned(), nodes("a z")), (victims_of("cut"), nodes("b"))];
        group.descriptions(&nodes(wanted), &roles, draws).into_iter().map(|(target, _)| target).collect()
    }

    #[test]
    fn each_description_is_true_and_spares_the_nodes_that_are_singled_out() {
        let leader = ["random(server & !e)", "server & !e & leader", "random(server & !e & !victims(cut))"];
        assert_eq!(descriptions("a", true), leader);
        assert!(descriptions("b", true).contains(&"victims(cut)".to_owned()));
        assert_eq!(descriptions("c d", true).last().unwrap(), "server & !e & !leader & !victims(cut)");
        assert_eq!(descriptions("a b c d", true), ["server & !e"]);
        assert_eq!(descriptions("", true), [""; 0]);
    }

    #[test]
    fn the_node_of_a_trigger_is_never_drawn() {
        assert!(descriptions("c", false).iter().all(|target| !target.contains("random")));
    }
}
