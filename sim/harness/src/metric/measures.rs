//! Sets up the collectors of metrics before a run, and evaluates them afterwards.

use std::cell::RefCell;
use std::rc::Rc;

use seedbed_core::api::event::{Folds, Moment, On, Scope};
use seedbed_core::base::{NodeId, OPERATOR, PerSecond, of_role};
use seedbed_core::check::Finished;
use seedbed_core::world;

use super::balance::{self, Worker};
use super::members::{self, Absences};
use super::samples::Sample;
use super::{Balance, FaultSpan, Metrics, Outcomes, SCALE, recovery};

/// The collectors of one run.
#[derive(Default)]
#[doc(hidden)]
pub struct Measures {
    consistency: Vec<Outcomes>,
    /// By kind.
    recovery: Vec<(&'static str, Outcomes)>,
    /// The name of the declared units of work, and their counts.
    work: Option<(String, Counts)>,
    /// By name: the counts of the two event types.
    shares: Vec<(&'static str, [Counts; 2])>,
}

/// An event or a note that is counted.
#[derive(Clone, Copy)]
pub(crate) struct Unit {
    name: &'static str,
    subscribe: fn(&str, Counts),
}

/// The owner that a panic of a subscriber would be attributed to.
const OWNER: &str = "work";

impl Unit {
    pub(crate) fn event(name: &'static str) -> Unit {
        let subscribe = |name: &str, counts: Counts| {
            world::subscribe_by_name(
                name,
                OWNER,
                Scope::System,
                Rc::new(move |moment, _| {
                    counts.add(moment);
                    Ok(())
                }),
            );
        };
        Unit { name, subscribe }
    }

    pub(crate) fn note<N: 'static>(name: &'static str) -> Unit {
        let subscribe = |_: &str, counts: Counts| {
            On::new(Folds::<()>::new(Scope::System), OWNER).note(move |(), moment, _: &N| {
                counts.add(moment);
                Ok(())
            });
        };
        Unit { name, subscribe }
    }
}

/// How often some units occurred, by node index.
#[derive(Clone, Default)]
struct Counts(Rc<RefCell<Vec<PerSecond>>>);

impl Counts {
    fn subscribe(units: &[Unit]) -> Counts {
        let counts = Counts::default();
        for unit in units {
            (unit.subscribe)(unit.name, counts.clone());
        }
        counts
    }

    fn add(&self, moment: &Moment) {
        let index = moment.node.index();
        let mut nodes = self.0.borrow_mut();
        if nodes.len() <= index {
            nodes.resize_with(index + 1, PerSecond::default);
        }
        nodes[index].count(moment.at_ns);
    }

    fn of(&self, node: NodeId) -> PerSecond {
        self.0.borrow().get(node.index()).cloned().unwrap_or_default()
    }

    fn total(&self) -> u64 {
        self.0.borrow().iter().map(PerSecond::total).sum()
    }
}

impl Measures {
    /// The arguments are the system's declarations: folds for `consistency` and `recovery`, units of `work`, and pairs
    /// of events for `shares`.
    pub(crate) fn new(
        consistency: Vec<Outcomes>,
        recovery: Vec<(&'static str, Outcomes)>,
        work: &[Unit],
        shares: &[(&'static str, [&'static str; 2])],
    ) -> Measures {
        members::install();
        let names = Vec::from_iter(work.iter().map(|unit| unit.name));
        let work = (!work.is_empty()).then(|| (names.join(" + "), Counts::subscribe(work)));
        let count = |event| Counts::subscribe(&[Unit::event(event)]);
        let shares = shares.iter().map(|(name, events)| (*name, events.map(count))).collect();
        Measures { consistency, recovery, work, shares }
    }

    /// The metrics of the finished run, which had these faults and client operations.
    pub(crate) fn of(
        &self,
        run: &Finished,
        faults: &[FaultSpan],
        samples: &[Sample<'_>],
        client_role: Option<&str>,
    ) -> Metrics {
        let mut metrics = Metrics { balance: self.balance(run, client_role), ..Metrics::default() };
        for outcomes in &self.consistency {
            metrics.consistency.get_or_insert_default().add(&outcomes(run));
        }
        recovery::measure(faults, samples, &mut metrics);
        for (kind, outcomes) in &self.recovery {
            metrics.periods.entry((*kind).to_owned()).or_default().add(&outcomes(run));
        }
        for (name, [part, rest]) in &self.shares {
            let part = part.total();
            let rest = rest.total();
            if part + rest > 0 {
                let share = (part as f64 / (part + rest) as f64 * SCALE).round() as u64;
                metrics.shares.entry((*name).to_owned()).or_default().record(share);
            }
        }
        metrics
    }

    fn balance(&self, run: &Finished, client_role: Option<&str>) -> Option<Balance> {
        let absences = Absences::take();
        let role_of = |node: &NodeId| run.nodes[node.index()].role.as_str();
        let mut nodes = Vec::from_iter((0..run.nodes.len() as u16).map(NodeId::new));
        nodes.retain(|node| role_of(node) != OPERATOR && Some(role_of(node)) != client_role);

        let Some((name, counts)) = &self.work else {
            let received = |node| world::with(|world| world.node(node).sockets.received.clone());
            let workers = nodes.into_iter().map(|node| Worker { work: received(node), absences: absences.of(node) });
            return balance::of(balance::MESSAGES, &Vec::from_iter(workers));
        };

        // A role that never does this work is not out of balance.
        let working_roles = Vec::from_iter(nodes.iter().filter(|node| counts.of(**node).total() > 0).map(role_of));
        nodes.retain(|node| working_roles.contains(&role_of(node)));
        if nodes.is_empty() {
            // The clients may do the work themselves, as with caches on the client side.
            nodes = of_role(&run.nodes, client_role);
        }
        let workers = nodes.into_iter().map(|node| Worker { work: counts.of(node), absences: absences.of(node) });
        balance::of(name, &Vec::from_iter(workers))
    }
}
