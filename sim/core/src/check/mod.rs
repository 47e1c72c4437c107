//! Oracles, which check the properties that a run must satisfy.
//!
//! There are three kinds. An [`Invariant`] is a fold over events, and fails the run at the event that violates it. A
//! [`Check`] examines the history of the finished run. A [`CrashStateCheck`] examines the disk states that crashes
//! would have left behind. A verdict of `unknown` never counts as a pass.
//!
//! The history checkers are in the crate [`::check`], which does not depend on the simulator. [`Linearizable`] and
//! [`Isolated`] apply them to the history of a run.

mod crash_state;
mod ops;
pub mod transactions;

use std::any::TypeId;
use std::marker::PhantomData;

#[doc(hidden)]
pub use ::check::recording;
pub use ::check::{
    Conclusion, Details, Invocation, Json, Mentions, Missed, Subject, Violation, Violations, eventual, kafka,
    linearizable, ordered, replies, sessions,
};

use crate::api::event::On;
use crate::api::history::{History, Op};
use crate::base::{NodeId, NodeSpec};
pub use crash_state::CrashStateCheck;
pub use transactions::Isolated;

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The property holds.
    Pass,
    /// The property is violated. `into` makes this verdict of a [`Violation`], and of [`Violations`] if there are any.
    Fail(Violations),
    /// The check could not reach a verdict, for the given reason. A sweep with such a run does not pass.
    Unknown(String),
    /// The run did too little for the check to examine, for the given reason. The run is vacuous, with the signature
    /// `vacuous:NAME`. A sweep tolerates such runs unless they are the majority of a scenario.
    Vacuous(String),
    /// The check does not concern this run, for example because its operations belong to another workload. The run can
    /// pass, but reports do not count it among those that the check has examined. A pass counts as this verdict if the
    /// check has asked [`History::of`] for operations, and none of them has succeeded.
    Inapplicable,
}

impl From<Violation> for Verdict {
    fn from(found: Violation) -> Verdict {
        Verdict::Fail(found.into())
    }
}

impl From<Violations> for Verdict {
    fn from(found: Violations) -> Verdict {
        if found.is_empty() { Verdict::Pass } else { Verdict::Fail(found) }
    }
}

impl From<Conclusion> for Verdict {
    fn from(Conclusion { violations, undecided, .. }: Conclusion) -> Verdict {
        undecided.filter(|_| violations.is_empty()).map_or_else(|| violations.into(), Verdict::Unknown)
    }
}

impl From<Result<(), Violation>> for Verdict {
    fn from(found: Result<(), Violation>) -> Verdict {
        found.map_or_else(Verdict::from, |()| Verdict::Pass)
    }
}

impl From<linearizable::Linearizability> for Verdict {
    fn from(verdict: linearizable::Linearizability) -> Verdict {
        match verdict {
            linearizable::Linearizability::Linearizable { .. } => Verdict::Pass,
            linearizable::Linearizability::Violation(found) => {
                let mut violation = Violation::new(found.explanation).at(found.at);
                violation.details = Some(Box::new(Details::Linearization(found.data)));
                Verdict::from(violation)
            }
            linearizable::Linearizability::Unchecked { why } => Verdict::Unknown(why),
            linearizable::Linearizability::Vacuous => Verdict::Vacuous(verdict.to_string()),
            _ => Verdict::Unknown(verdict.to_string()),
        }
    }
}

/// A finished run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Finished {
    /// The operations of the clients.
    pub history: History,
    /// The end of the run, in virtual nanoseconds.
    pub end_ns: u64,
    /// The time at which all faults were healed, or `None` if the run ended earlier.
    pub healed_ns: Option<u64>,
    /// All nodes, in order: the first is [`NodeId::new(0)`](crate::base::NodeId::new).
    pub nodes: Vec<NodeSpec>,
    /// How many steps a check may take before it gives up.
    pub budget: u64,
}

impl Finished {
    /// A run that ended at this time without being healed. It has no nodes, and the usual budget.
    pub fn new(history: History, end_ns: u64) -> Finished {
        Finished { history, end_ns, healed_ns: None, nodes: Vec::new(), budget: ::check::BUDGET }
    }

    /// Returns the verdict for a check that has nothing to examine because no operation of type `O` succeeded, or
    /// `None` if one did succeed.
    ///
    /// If clients invoked operations of the same kinds as `O`, possibly with a different type, the verdict makes the
    /// run vacuous. It is [`Verdict::Inapplicable`] if they did not, as in a scenario with a different workload, and
    /// also if no operation succeeded at all, because such a run is reported as vacuous anyway.
    pub fn without_a_success<O: Op>(&self) -> Option<Verdict> {
        (!self.history.has_ok_of(TypeId::of::<O>())).then(|| self.unchecked(O::KINDS))
    }

    fn unchecked(&self, kinds: &[&str]) -> Verdict {
        let invoked = self.history.entries().iter().enumerate().filter(|(_, entry)| kinds.contains(&entry.kind));
        if invoked.clone().next().is_none() || self.history.ok_count() == 0 {
            return Verdict::Inapplicable;
        }
        let why = if invoked.clone().any(|(_, entry)| entry.is_ok()) {
            "the operations that succeeded do not have the type that this check reads".to_owned()
        } else {
            format!("the clients tried {}", self.history.summarize(invoked.map(|(index, _)| index)))
        };
        Verdict::Vacuous(format!("nothing was checked: {why}"))
    }

    /// The name of a node.
    #[doc(hidden)]
    pub fn name_of(&self, node: NodeId) -> String {
        self.nodes.get(node.index()).map_or_else(|| format!("{node:?}"), |node| node.name.clone())
    }

    /// The name of the node that a process of the history ran on.
    fn client_of(&self, process: u32) -> String {
        self.history.node_of(process).map_or(String::new(), |node| self.name_of(node))
    }
}

/// An oracle that checks a finished run.
///
/// ```
/// use seedbed::check::{Check, Finished, Verdict, Violation};
/// use seedbed::history::History;
///
/// /// Every operation has ended by the end of the run.
/// struct AllEnd;
///
/// impl Check for AllEnd {
///     const NAME: &'static str = "all-end";
///
///     fn check(run: &Finished) -> Result<Verdict, String> {
///         let open = run.history.entries().iter().filter(|entry| entry.ended.is_none()).count();
///         Ok(match open {
///             0 => Verdict::Pass,
///             _ => Verdict::from(Violation::new(format!("{open} operations have not ended"))),
///         })
///     }
/// }
///
/// let idle = Finished::new(History::default(), 0);
/// assert_eq!(AllEnd::check(&idle), Ok(Verdict::Pass));
/// ```
pub trait Check: 'static {
    /// The name of the check, as used in signatures and in `breaks`.
    const NAME: &'static str;

    /// Whether the check verifies a safety property, meaning that once it rejects a history, it also rejects every
    /// continuation of that history. Such a check is also applied periodically during a long run, and a violation stops
    /// the run early.
    const IS_SAFETY: bool = false;

    /// Checks the run. Return an error if the check itself could not be performed; the error is reported as a failure.
    fn check(run: &Finished) -> Result<Verdict, String>;
}

/// An oracle that checks events as they occur. It is a fold over events that can report a violation at each step.
///
/// ```
/// use std::collections::BTreeMap;
/// use std::time::Duration;
/// use seedbed::check::{Invariant, Violation};
/// use seedbed::event::On;
/// use seedbed::{NodeId, observe, simulate};
///
/// seedbed::event! {
///     /// A node has won an election.
///     "example.became_leader" => pub struct BecameLeader {
///         /// Its term.
///         pub term: u64,
///     }
/// }
///
/// /// At most one leader is elected in a term (Raft, Figure 3).
/// #[derive(Default)]
/// struct ElectionSafety(BTreeMap<u64, NodeId>);
///
/// impl Invariant for ElectionSafety {
///     const NAME: &'static str = "election-safety";
///
///     fn subscribe(on: &mut On<Self>) {
///         on.event::<BecameLeader>(|this, moment, event| {
///             let leader = *this.0.entry(event.term).or_insert(moment.node);
///             match leader == moment.node {
///                 true => Ok(()),
///                 false => Err(Violation::new(format!("{leader:?} is a leader of term {}, too", event.term))),
///             }
///         });
///     }
/// }
///
/// let run = simulate(1, |sim| {
///     sim.watch::<ElectionSafety>();
///     sim.node("a", || async { observe!(BecameLeader { term: 1 }) });
///     sim.node("b", || async { observe!(BecameLeader { term: 1 }) });
///     sim.run_for(Duration::from_secs(1));
/// });
/// assert_eq!(run.unwrap().failures[0].signature, "election-safety");
/// ```
pub trait Invariant: Default + 'static {
    /// The name of the invariant, as used in signatures and in `breaks`.
    const NAME: &'static str;

    /// Subscribes to the events that update the fold.
    fn subscribe(on: &mut On<Self>);
}

/// Checks that the operations of a run are linearizable with respect to the model `M`.
pub struct Linearizable<M>(PhantomData<M>);

impl<M> Check for Linearizable<M>
where
    M: linearizable::Model,
    M::Op: Op<Ret = M::Ret>,
{
    const NAME: &'static str = "linearizable";
    const IS_SAFETY: bool = true;

    fn check(run: &Finished) -> Result<Verdict, String> {
        if let Some(verdict) = run.without_a_success::<M::Op>() {
            return Ok(verdict);
        }
        let operations = run.history.of::<M::Op>();
        Ok(linearizable::check_named::<M>(&operations, &|process| run.client_of(process), run.budget).into())
    }
}
