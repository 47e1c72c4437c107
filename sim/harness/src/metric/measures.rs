//! Sets up the collectors of metrics before a run, and evaluates them afterwards.

use std::cell::RefCell;
use std::rc::Rc;

use seedbed_core::api::event::Scope;
use seedbed_core::base::{NodeId, OPERATOR, of_role};
use seedbed_core::check::Finished;
use seedbed_core::world;

use super::{Metrics, Outcomes, SCALE, balance, recovery};

/// The collectors of one run.
#[derive(Default)]
#[doc(hidden)]
pub struct Measures {
    consistency: Vec<Outcomes>,
    /// By kind.
    recovery: Vec<(&'static str, Outcomes)>,
    work: Option<Work>,
    /// By name: the counts of the two event types.
    shares: Vec<(&'static str, [Work; 2])>,
}

/// Events counted as work.
struct Work {
    name: String,
    /// By node index.
    done: Rc<RefCell<Vec<u64>>>,
}

impl Work {
    fn count(events: &[&str]) -> Work {
        let done: Rc<RefCell<Vec<u64>>> = Rc::default();
        for event in events {
            let done = done.clone();
            world::subscribe_by_name(
                event,
                "work",
                Scope::System,
                Rc::new(move |moment, _| {
                    let at = moment.node.index();
                    let mut done = done.borrow_mut();
                    let length = done.len().max(at + 1);
                    done.resize(length, 0);
                    done[at] += 1;
                    Ok(())
                }),
            );
        }
        Work { name: events.join(" + "), done }
    }

    fn of(&self, node: NodeId) -> u64 {
        self.done.borrow().get(node.index()).copied().unwrap_or(0)
    }

    fn of_all(&self) -> u64 {
        self.done.borrow().iter().sum()
    }
}

impl Measures {
    /// The arguments are the system's declarations: folds for `consistency` and `recovery`, events for `work`, and
    /// pairs of events for `shares`.
    pub(crate) fn new(
        consistency: Vec<Outcomes>,
        recovery: Vec<(&'static str, Outcomes)>,
        work: &[&str],
        shares: &[(&'static str, [&str; 2])],
    ) -> Measures {
        let work = (!work.is_empty()).then(|| Work::count(work));
        let shares = shares.iter().map(|(name, kinds)| (*name, kinds.map(|kind| Work::count(&[kind])))).collect();
        Measures { consistency, recovery, work, shares }
    }

    /// The metrics of the finished run. `faults` are the kinds and times of the injected faults.
    pub(crate) fn of(&self, run: &Finished, faults: &[(&'static str, u64)], client_role: Option<&str>) -> Metrics {
        let mut metrics = Metrics::default();
        for outcomes in &self.consistency {
            let consistency = metrics.consistency.get_or_insert_default();
            outcomes(&run.history).iter().for_each(|visibility| consistency.add(visibility));
        }
        let operators = of_role(&run.nodes, Some(OPERATOR));
        let operations = run.history.entries().iter().filter(|entry| !operators.contains(&entry.node));
        metrics.recovery = recovery::of(faults, operations);
        for (kind, outcomes) in &self.recovery {
            let of_kind = metrics.recovery.entry((*kind).to_owned()).or_default();
            outcomes(&run.history).iter().for_each(|spans| of_kind.add(&spans.into()));
        }
        let serving = run.nodes.iter().enumerate();
        let serving = serving.filter(|(_, node)| node.role != OPERATOR && Some(&*node.role) != client_role);
        let work_of = |id: NodeId| match &self.work {
            Some(work) => work.of(id),
            None => world::with(|world| world.node(id).sockets.received),
        };
        let nodes: Vec<(&str, u64)> =
            serving.map(|(index, node)| (node.role.as_str(), work_of(NodeId::new(index as u16)))).collect();
        let name = self.work.as_ref().map_or(balance::MESSAGES, |work| &work.name);
        metrics.balance = balance::of(name, &nodes, self.work.is_some());
        for (name, [part, rest]) in &self.shares {
            let part = part.of_all();
            let rest = rest.of_all();
            if part + rest > 0 {
                let share = (part as f64 / (part + rest) as f64 * SCALE).round() as u64;
                metrics.shares.entry((*name).to_owned()).or_default().record(share);
            }
        }
        metrics
    }
}
