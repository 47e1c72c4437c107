//! Warns of a fault with `for = "forever"` that every run would skip, whichever nodes its targets select.

use std::ops::Range;

use seedbed_core::fault::Fault;

use super::Linter;
use crate::scenario::error::Diagnostic;
use crate::scenario::permanent;
use crate::scenario::target::{Target, Targets};

/// The nodes that a target selects in one firing.
type Selection = Vec<usize>;

/// A choice among more nodes or zones than this is not examined, since all subsets are tried.
const MAX_POOL: usize = 10;

impl Linter<'_, '_> {
    pub(super) fn lint_forever(&mut self, fault: &Fault<Targets>, is_forever: bool, within: &Range<usize>) {
        let may_be_refused = is_forever && !fault.is_momentary() && permanent::disables_nodes(fault);
        let why = if may_be_refused { self.certain_refusal(fault) } else { None };
        self.warn_if(within.clone(), "forever", why.is_some(), || {
            Diagnostic::warning(format!("the `{}` never happens: it cannot last forever", fault.name()))
                .label(why.unwrap_or_default())
                .help(
                    "name a minority of the servers, as in \"zone-1 & server\", or remove `for` to end it at the heal",
                )
        });
    }

    /// One of the reasons, if the fault is refused with every selection of nodes.
    fn certain_refusal(&self, fault: &Fault<Targets>) -> Option<String> {
        let nodes = &self.cluster.roster.nodes;
        let mut reasons = Vec::new();
        for sides in self.possible_sides(fault)? {
            let disabled = permanent::disabled(sides.iter().collect());
            if !disabled.is_empty() {
                reasons.push(permanent::refusal(nodes, self.cluster.client_role.as_deref(), &disabled, |_| false)?);
            }
        }
        reasons.into_iter().next()
    }

    /// The sides of the fault in each possible firing; `None` if they are unknown.
    fn possible_sides(&self, fault: &Fault<Targets>) -> Option<Vec<Vec<Selection>>> {
        let is_partition = matches!(fault, Fault::Partition { .. });
        let mut firings: Vec<Vec<Selection>> = vec![Vec::new()];
        for targets in fault.targets() {
            let selections = match &targets.0[..] {
                [Target::Rest] => self.selections(&Target::All)?,
                [target] => self.selections(target)?,
                _ => vec![Vec::from_iter(self.cluster.fixed(targets)?)],
            };
            firings = combine(&firings, &selections, |sides, selection| {
                // In a partition, a node is only on the first side that names it.
                let is_taken = |node: &usize| is_partition && sides.iter().any(|side| side.contains(node));
                let side = selection.iter().copied().filter(|node| !is_taken(node)).collect();
                sides.iter().cloned().chain([side]).collect()
            })?;
        }
        Some(firings)
    }

    /// A list that contains every possible selection of a target; `None` if they are unknown.
    fn selections(&self, target: &Target) -> Option<Vec<Selection>> {
        if let Some(nodes) = self.cluster.nodes_of(target) {
            return Some(vec![Vec::from_iter(nodes)]);
        }
        let roster = &self.cluster.roster;
        let zones = Vec::from_iter(roster.zones().into_iter().map(|zone| roster.in_zone(zone)));
        match target {
            Target::Zone(_) => unions(&zones, |_| true),
            Target::Random { count, of } if of.is_zones() => unions(&zones, |size| size == count.of(zones.len())),
            Target::Random { count, of } => {
                let pool = Vec::from_iter(self.cluster.nodes_of(of)?.into_iter().map(|node| vec![node]));
                unions(&pool, |size| size == count.of(pool.len()))
            }
            Target::And(terms) => terms.iter().try_fold(self.selections(&Target::All)?, |so_far, term| {
                combine(&so_far, &self.selections(term)?, |a, b| {
                    a.iter().copied().filter(|it| b.contains(it)).collect()
                })
            }),
            _ => None,
        }
    }
}

/// The union of each subset of the pool that has a wanted size; `None` if the pool is too large.
fn unions(pool: &[Selection], is_wanted: impl Fn(usize) -> bool) -> Option<Vec<Selection>> {
    if pool.len() > MAX_POOL {
        return None;
    }
    let subsets = (0..1u32 << pool.len()).filter(|subset| is_wanted(subset.count_ones() as usize));
    let members = |subset: u32| (0..pool.len()).filter(move |index| subset & (1 << index) != 0);
    Some(subsets.map(|subset| members(subset).flat_map(|index| pool[index].clone()).collect()).collect())
}

/// Joins each element of `left` with each of `right`; `None` if there are too many pairs.
fn combine<A, B>(left: &[A], right: &[B], join: impl Fn(&A, &B) -> A) -> Option<Vec<A>> {
    let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (a, b)));
    (left.len() * right.len() <= 1 << MAX_POOL).then(|| pairs.map(|(a, b)| join(a, b)).collect())
}
