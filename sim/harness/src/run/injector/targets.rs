//! The targets of a fault: the names in a scenario become nodes when the fault fires.

use check::sort;
use seedbed_core::base::NodeId;
use seedbed_core::base::collections::Set;
use seedbed_core::base::seed::Draw;
use seedbed_core::fault::nemesis::shuffled;
use seedbed_core::fault::{Fault, MessageFault};
use seedbed_core::observation::errnos::errnos_of;
use seedbed_core::world::{self, World, guarded};

use super::{Injector, id};
use crate::scenario::target::{Count, Party, Target, Targets};

/// A source of draws.
type Draws<'a> = &'a mut dyn FnMut() -> Draw;

/// Where a trigger has matched.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Matched {
    pub node: NodeId,
    /// The other end, if it has matched a message.
    pub peer: Option<NodeId>,
    /// The index of its fields among those that its rule has remembered, if any trigger refers to them.
    pub fields: Option<usize>,
}

/// The nodes that have a part in one firing of a rule.
#[derive(Clone, Default)]
pub(super) struct Involved {
    pub rule: usize,
    pub matched: Option<Matched>,
    pub victims: Vec<NodeId>,
}

impl Involved {
    fn nodes(&self, party: Party) -> Vec<NodeId> {
        match party {
            Party::Node => Vec::from_iter(self.matched.map(|it| it.node)),
            Party::Peer => Vec::from_iter(self.matched.and_then(|it| it.peer)),
            Party::Victims => self.victims.clone(),
        }
    }
}

impl Injector {
    /// The fault with its nodes, or the reason why it matches no node.
    pub(super) fn resolve_fault(
        &self,
        fault: Fault<Targets>,
        i: u64,
        about: &Involved,
    ) -> Result<Fault<Vec<NodeId>>, String> {
        let mut draw = self.state.borrow().rules[about.rule].target_draws(i);
        let mut taken: Vec<NodeId> = Vec::new();
        let partition = matches!(fault, Fault::Partition { .. });
        let ring = matches!(fault, Fault::Ring(_));
        let mut unmatched = None;
        let fault = fault.map(|targets| {
            let mut nodes = self.resolve(&targets, &taken, about, &mut draw);
            if partition {
                // A node is on one side only: the first that names it.
                nodes.retain(|node| !taken.contains(node));
                taken.extend(&nodes);
            } else if ring && targets.0.len() < nodes.len() {
                // Nodes that are listed one by one keep that order.
                nodes = shuffled(nodes, &mut draw);
            }
            if nodes.is_empty() {
                unmatched.get_or_insert_with(|| format!("`{targets}` matched no node"));
            }
            nodes
        });
        match &fault {
            Fault::Partition { groups, .. } if groups.iter().filter(|group| !group.is_empty()).count() < 2 => {
                Err("fewer than two sides had a node".to_owned())
            }
            Fault::Ring(nodes) if nodes.len() < 3 => {
                Err(format!("a ring needs three nodes, and there were {}", nodes.len()))
            }
            Fault::Partition { .. } => Ok(fault),
            Fault::Message(effect) => match world::with(|world| world.faulted_message(None)) {
                None => Err("an earlier rule had taken the message".to_owned()),
                Some(message) if message.is_on_tcp && *effect != MessageFault::Delay && !effect.ends_connection() => {
                    Err("the message was on a TCP connection, which neither loses nor repeats data".to_owned())
                }
                Some(message) if !message.is_on_tcp && effect.ends_connection() => {
                    Err("the message was a datagram, which has no connection to reset".to_owned())
                }
                Some(message) if !message.is_http && matches!(effect, MessageFault::Status(_)) => {
                    Err("the message did not begin a request or a response of HTTP/1".to_owned())
                }
                Some(_) => Ok(fault),
            },
            Fault::Errno(errno) => check_errno(errno).map(|()| fault),
            Fault::Reset { from, to } if world::with(|world| world.connections_between(from, to).is_empty()) => {
                Err(unmatched.unwrap_or_else(|| "there was no TCP connection between the nodes".to_owned()))
            }
            Fault::Action { on, .. } if self.operator(on.as_deref()).is_none() => {
                Err("no eligible operator was up".to_owned())
            }
            _ => unmatched.map_or_else(|| hits(fault), Err),
        }
    }

    pub(super) fn resolve(
        &self,
        targets: &Targets,
        taken: &[NodeId],
        about: &Involved,
        draw: Draws<'_>,
    ) -> Vec<NodeId> {
        let mut found: Vec<NodeId> = Vec::new();
        for target in &targets.0 {
            for node in self.resolve_one(target, taken, about, draw) {
                if !found.contains(&node) {
                    found.push(node);
                }
            }
        }
        found
    }

    fn resolve_one(&self, target: &Target, taken: &[NodeId], about: &Involved, draw: Draws<'_>) -> Vec<NodeId> {
        let every = || (0..self.roster.borrow().nodes.len()).map(id);
        match target {
            Target::All => every().collect(),
            Target::Rest => every().filter(|id| !taken.contains(id)).collect(),
            Target::This => about.nodes(Party::Node),
            Target::Reference(party, name) => {
                let state = self.state.borrow();
                // A rule that names itself means the firing in question, which need not be its latest.
                let other = state.rule_named(name).filter(|rule| *rule != about.rule);
                other.map_or(about, |rule| &state.rules[rule].involved).nodes(*party)
            }
            Target::Name(name) => self.named(name),
            Target::Group(of) => {
                let members = self.resolve_one(of, taken, about, draw);
                self.roster.borrow().groups_of(members.iter().map(|node| node.index())).into_iter().map(id).collect()
            }
            Target::Not(of) => {
                let not = self.resolve_one(of, taken, about, draw);
                every().filter(|id| !not.contains(id)).collect()
            }
            Target::And(terms) => {
                let mut terms = terms.iter().map(|term| self.resolve_one(term, taken, about, draw));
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
                    picked.flat_map(|zone| self.roster.borrow().in_zone(zone)).map(id).collect();
                sort::ascending(&mut nodes);
                nodes
            }
            Target::Random { count, of } => {
                let mut picked = pick(self.resolve_one(of, taken, about, draw), *count, draw);
                sort::ascending(&mut picked);
                picked
            }
        }
    }

    /// The nodes of a selector, or else of a name in the cluster.
    pub(super) fn named(&self, name: &str) -> Vec<NodeId> {
        if let Some(selector) = self.selectors.iter().find(|selector| selector.name == name) {
            return guarded(|| format!("the selector `{name}`"), || (selector.nodes)()).unwrap_or_default();
        }
        self.roster.borrow().named(name).into_iter().map(id).collect()
    }
}

/// Draws `count` elements of the pool, without replacement.
fn pick<T>(mut pool: Vec<T>, count: Count, draw: Draws<'_>) -> Vec<T> {
    (0..count.of(pool.len())).map(|_| pool.remove(draw().below(pool.len() as u64) as usize)).collect()
}

/// Restricts a fault to the nodes that it can affect. A dead process cannot be killed or paused, a node that is off
/// cannot lose power, and an empty disk cannot rot.
pub(super) fn hits(fault: Fault<Vec<NodeId>>) -> Result<Fault<Vec<NodeId>>, String> {
    // Only the faults with one list of nodes are restricted.
    let named: Set<NodeId> = match fault.targets()[..] {
        [nodes] => nodes.iter().copied().collect(),
        _ => Set::new(),
    };
    let only = |nodes: Vec<NodeId>, can_hit: fn(&World, NodeId) -> bool| -> Vec<NodeId> {
        world::with(|world| nodes.into_iter().filter(|&node| can_hit(world, node)).collect())
    };
    let up = |nodes| only(nodes, |world, node| world.kernel.is_up(node));
    let powered = |nodes| only(nodes, World::has_power);
    let written = |nodes: Vec<NodeId>, files: &str| -> Vec<NodeId> {
        world::with(|world| nodes.into_iter().filter(|&node| world.disk_of(node).durable_sectors(files) > 0).collect())
    };
    let fault = match fault {
        Fault::BitRot { nodes, sectors, files } => Fault::BitRot { nodes: written(nodes, &files), sectors, files },
        Fault::BadSectors { nodes, sectors, files } => {
            Fault::BadSectors { nodes: written(nodes, &files), sectors, files }
        }
        Fault::Crash(nodes) => Fault::Crash(powered(nodes)),
        Fault::Kill(nodes) => Fault::Kill(up(nodes)),
        Fault::Readdress(nodes) => Fault::Readdress(up(nodes)),
        Fault::Terminate(nodes) => Fault::Terminate(up(nodes)),
        Fault::KillProcess { mut nodes, matching } => {
            nodes.retain(|&node| !world::server_processes(node, matching.as_deref()).is_empty());
            Fault::KillProcess { nodes, matching }
        }
        Fault::AbortJournal(nodes) => Fault::AbortJournal(up(nodes)),
        Fault::CrashRestart(nodes) => Fault::CrashRestart(powered(nodes)),
        Fault::Pause(nodes) => Fault::Pause(up(nodes)),
        Fault::Preempt(nodes) => Fault::Preempt(up(nodes)),
        other => other,
    };
    if fault.targets().iter().all(|nodes| !nodes.is_empty()) {
        return Ok(fault);
    }
    if let Fault::BitRot { files, .. } | Fault::BadSectors { files, .. } = &fault {
        return Err(format!("no data in `{files}` was durable"));
    }
    if let Fault::KillProcess { matching, .. } = &fault {
        let lacking = |text| format!("no process had `{text}` in its command line");
        return Err(matching.as_ref().map_or("no program was running".to_owned(), lacking));
    }
    let names: Vec<String> = named.into_iter().map(NodeId::name).collect();
    Err(match &names[..] {
        [one] => format!("{one} was down"),
        many => format!("{} were down", many.join(", ")),
    })
}

/// Checks that the system call which is being announced can fail with this error.
fn check_errno(errno: &str) -> Result<(), String> {
    let call = world::with(|world| world.faults.call.clone()).filter(|call| call.error.is_none());
    let call = call.ok_or("an earlier rule had failed the call")?;
    let is_possible = errnos_of(call.name, &|needed| call.circumstances.contains(needed)).contains(&errno);
    if is_possible { Ok(()) } else { Err(format!("`{}` could not return {errno} for that file or socket", call.name)) }
}
