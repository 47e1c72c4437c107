//! Resolves targets: when a fault fires, an expression such as `random(server & !leader)` becomes a list of nodes.
//!
//! A target can also refer to the nodes that were [involved](Involved) in a firing, as `self` and `victims(cut)` do.

use std::sync::Arc;

use check::sort;
use seedbed_core::base::NodeId;
use seedbed_core::base::data::Data;
use seedbed_core::base::seed::Draw;
use seedbed_core::fault::Fault;
use seedbed_core::fault::nemesis::shuffled;
use seedbed_core::world::guarded;

use super::{Injector, node_id};
use crate::scenario::conditions::values;
use crate::scenario::target::{Count, FieldName, Key, Party, Target, Targets};
use crate::system::Query;

/// A source of draws.
type Draws<'a> = &'a mut dyn FnMut() -> Draw;

/// The match of a trigger at which a rule fires.
#[derive(Clone)]
pub(super) struct FiringMatch {
    pub node: NodeId,
    /// The other end, if the trigger has matched a message.
    pub peer: Option<NodeId>,
    /// The event or the message, if a rule may read its fields.
    pub data: Option<Arc<Data>>,
}

/// The nodes that have a part in one firing of a rule.
#[derive(Clone, Default)]
pub(super) struct Involved {
    pub rule: usize,
    pub matched: Option<FiringMatch>,
    /// The nodes that the fault has hit.
    pub victims: Vec<NodeId>,
}

/// The place in a run from which targets are resolved.
#[derive(Clone, Copy)]
pub(super) struct Viewpoint<'a> {
    /// The firing that a rule means if it names itself.
    pub firing: &'a Involved,
    /// The match that `self` and `field(..)` refer to. While a `when` is tested, that is its candidate.
    pub this: Option<&'a FiringMatch>,
}

impl Involved {
    pub(super) fn viewpoint(&self) -> Viewpoint<'_> {
        Viewpoint { firing: self, this: self.matched.as_ref() }
    }

    fn nodes(&self, party: Party) -> Vec<NodeId> {
        match party {
            Party::Node => Vec::from_iter(self.matched.as_ref().map(|matched| matched.node)),
            Party::Peer => Vec::from_iter(self.matched.as_ref().and_then(|matched| matched.peer)),
            Party::Victims => self.victims.clone(),
        }
    }
}

impl Injector {
    /// Replaces the targets of a fault by nodes. Fails with an explanation if the fault could have no effect.
    pub(super) fn resolve_fault(
        &self,
        fault: Fault<Targets>,
        round: u64,
        involved: &Involved,
    ) -> Result<Fault<Vec<NodeId>>, String> {
        let mut draw = self.state.borrow().rules[involved.rule].target_draws(round);
        let is_partition = matches!(fault, Fault::Partition { .. });
        let is_ring = matches!(fault, Fault::Ring(_));

        let mut taken: Vec<NodeId> = Vec::new();
        let mut unmatched = None;
        let fault = fault.map(|targets| {
            let mut nodes = self.resolve(&targets, &taken, involved.viewpoint(), &mut draw);
            if is_partition {
                // A node is on one side only: the first that names it.
                nodes.retain(|node| !taken.contains(node));
                taken.extend(&nodes);
            } else if is_ring && targets.0.len() < nodes.len() {
                // The order of a ring is random, unless the scenario lists its nodes one by one.
                nodes = shuffled(nodes, &mut draw);
            }
            if nodes.is_empty() && unmatched.is_none() {
                unmatched = Some(format!("`{targets}` matched no node"));
            }
            nodes
        });
        self.check_feasible(fault, unmatched)
    }

    /// Returns the union of the targets, in their order. `taken` has the nodes on the earlier sides of a partition,
    /// which `rest` leaves out.
    pub(super) fn resolve(
        &self,
        targets: &Targets,
        taken: &[NodeId],
        from: Viewpoint<'_>,
        draw: Draws<'_>,
    ) -> Vec<NodeId> {
        let mut found: Vec<NodeId> = Vec::new();
        for target in &targets.0 {
            for node in self.resolve_one(target, taken, from, draw) {
                if !found.contains(&node) {
                    found.push(node);
                }
            }
        }
        found
    }

    fn resolve_one(&self, target: &Target, taken: &[NodeId], from: Viewpoint<'_>, draw: Draws<'_>) -> Vec<NodeId> {
        let all_nodes = || (0..self.roster.borrow().nodes.len()).map(node_id);
        match target {
            Target::All => all_nodes().collect(),
            Target::Rest => all_nodes().filter(|node| !taken.contains(node)).collect(),
            Target::This => Vec::from_iter(from.this.map(|matched| matched.node)),
            Target::Reference(party, name) => self.state.borrow().firing_of(name, from.firing).nodes(*party),
            Target::Field(name) => self.field(name, from).map_or_else(Vec::new, |value| self.nodes_in(&value)),
            Target::Keyed(selector, Key::Word(word)) => self.select(selector, &Data::Verbatim(word.clone())),
            Target::Keyed(selector, Key::Field(name)) => {
                self.field(name, from).map_or_else(Vec::new, |key| self.select(selector, &key))
            }
            Target::Name(name) => self.named(name),
            Target::Group(of) => {
                let members = self.resolve_one(of, taken, from, draw);
                let indices = self.roster.borrow().groups_of(members.iter().map(|node| node.index()));
                indices.into_iter().map(node_id).collect()
            }
            Target::Zone(of) => {
                let members = self.resolve_one(of, taken, from, draw);
                let indices = self.roster.borrow().zones_of(members.iter().map(|node| node.index()));
                indices.into_iter().map(node_id).collect()
            }
            Target::Not(of) => {
                let excluded = self.resolve_one(of, taken, from, draw);
                all_nodes().filter(|node| !excluded.contains(node)).collect()
            }
            Target::And(terms) => {
                let mut terms = terms.iter().map(|term| self.resolve_one(term, taken, from, draw));
                let mut nodes = terms.next().unwrap_or_default();
                for term in terms {
                    nodes.retain(|node| term.contains(node));
                }
                nodes
            }
            Target::Random { count, of } if of.is_zones() => {
                let zones: Vec<u16> = self.roster.borrow().zones().into_iter().collect();
                let picked = pick(zones, *count, draw).into_iter();
                let mut nodes: Vec<NodeId> =
                    picked.flat_map(|zone| self.roster.borrow().in_zone(zone)).map(node_id).collect();
                sort::ascending(&mut nodes);
                nodes
            }
            Target::Random { count, of } => {
                let mut picked = pick(self.resolve_one(of, taken, from, draw), *count, draw);
                sort::ascending(&mut picked);
                picked
            }
        }
    }

    /// The nodes of a selector, or else of a name in the cluster.
    fn named(&self, name: &str) -> Vec<NodeId> {
        for selector in self.selectors.iter().filter(|selector| selector.name == name) {
            if let Query::Plain(nodes) = &selector.query {
                return guarded(|| format!("the selector `{name}`"), || nodes()).unwrap_or_default();
            }
        }
        let mut resolved = self.resolved_names.borrow_mut();
        if let Some(nodes) = resolved.get(name) {
            return nodes.clone();
        }
        let nodes = Vec::from_iter(self.roster.borrow().named(name).into_iter().map(node_id));
        resolved.insert(name.to_owned(), nodes.clone());
        nodes
    }

    /// The nodes that each selector without a key finds now.
    pub(super) fn selections(&self) -> Vec<(String, Vec<NodeId>)> {
        let plain = self.selectors.iter().filter(|selector| matches!(selector.query, Query::Plain(_)));
        plain.map(|selector| (selector.name.to_string(), self.named(selector.name))).collect()
    }

    /// The nodes that a selector finds for a key.
    fn select(&self, name: &str, key: &Data) -> Vec<NodeId> {
        for selector in self.selectors.iter().filter(|selector| selector.name == name) {
            if let Query::Keyed(nodes) = &selector.query {
                return guarded(|| format!("the selector `{name}`"), || nodes(key)).unwrap_or_default();
            }
        }
        Vec::new()
    }

    /// The value of a field. There is none until its rule has fired.
    fn field(&self, name: &FieldName, from: Viewpoint<'_>) -> Option<Data> {
        let state = self.state.borrow();
        let matched = match &name.rule {
            Some(rule) => state.firing_of(rule, from.firing).matched.as_ref(),
            None => from.this,
        };
        values::find(matched?.fields()?, &name.field).cloned()
    }

    /// The nodes that a value names: by their ids or names, and alone or in a list.
    fn nodes_in(&self, value: &Data) -> Vec<NodeId> {
        let roster = self.roster.borrow();
        match values::content(value) {
            Data::Node(node) if node.index() < roster.nodes.len() => vec![*node],
            Data::Str(name) => Vec::from_iter(roster.nodes.iter().position(|node| node.name == *name).map(node_id)),
            list => values::elements(list).iter().flatten().flat_map(|element| self.nodes_in(element)).collect(),
        }
    }
}

/// Draws `count` elements of the pool, without replacement.
fn pick<T>(mut pool: Vec<T>, count: Count, draw: Draws<'_>) -> Vec<T> {
    let mut picked = Vec::new();
    for _ in 0..count.of(pool.len()) {
        let index = draw().below(pool.len() as u64);
        picked.push(pool.remove(index as usize));
    }
    picked
}
