//! Checks whether a recorded history is linearizable.
//!
//! A [history](Operation) is linearizable if each operation can be assigned an instant between its invocation and its
//! completion such that a sequential [`Model`], executing the operations in the order of these instants, returns every
//! recorded result (Herlihy & Wing, "Linearizability", TOPLAS 1990).
//!
//! An operation without a known outcome is *pending*: it may be linearized at any time after its invocation, or never.
//! To *place* an operation means to make it the next one in the linearization.
//!
//! [`check`] works in three stages:
//!
//! 1. Failed operations are removed, and the rest are partitioned by [`Model::keys`] into subhistories called *parts*
//!    (`partition`). A history is linearizable if and only if each part is (locality, Herlihy & Wing §3.3; Horn &
//!    Kroening, "Faster linearizability checking via P-compositionality", FORTE 2015). If multi-key reads connect the
//!    keys of a part, each key is first checked on its own (`projected`).
//! 2. Each part is searched for a linearization (`search`; Wing & Gong, "Testing and verifying concurrent objects",
//!    JPDC 1993), without visiting any configuration twice (Lowe, "Testing for linearizability", 2017). A model can
//!    prune states that later reads rule out ([`Lookahead`]). Some models in this crate first analyse all operations of
//!    a part (`object`), because the values that reads observed reveal much about the order of the writes.
//! 3. A part that has no linearization is reduced to its earliest illegal prefix (`cut`), and that prefix is explained
//!    (`explain`).
//!
//! Only the modules `typed`, `object` and `space` are generic. They hide the model behind trait objects, so that the
//! rest of the checker is compiled only once.
//!
//! The problem is NP-complete, so the search needs a limit. The limit is a step budget rather than a timeout, because a
//! timeout could give the same history different verdicts on different hosts. The verdict, the step count and the
//! explanation depend only on the history and the budget.

mod cut;
mod explain;
pub(crate) mod hints;
pub(crate) mod memo;
mod missed;
pub(crate) mod object;
pub(crate) mod partition;
mod positions;
mod projected;
#[cfg(test)]
mod reference;
pub(crate) mod search;
mod space;
mod states;
mod timeline;
mod typed;
pub(crate) mod wording;

pub use crate::history::{Operation, Outcome};
pub use crate::violation::{Explanation, Step};
pub use explain::{Reason, Unplaced, Violation};
pub use hints::{Hints, Lookahead};
#[doc(hidden)]
pub use positions::check_by_position;

use std::fmt::{self, Debug, Display};
use std::hash::Hash;

use crate::violation::{Printer, seconds};
use partition::Part;
use search::Conclusion;
use typed::{DynHistory, Pruning, Typed};
use wording::{OwnWording, Wording};

/// A sequential specification, which defines the effect and the result of each operation in the absence of concurrency.
///
/// ```
/// use seedbed_check::linearizable::{Keys, Model, Operation, Linearizability, check};
///
/// /// A sequence of tickets: each one is given out once, in order.
/// struct Tickets;
///
/// #[derive(Clone, Debug, PartialEq)]
/// enum Op {
///     /// Takes the next ticket.
///     Take,
///     /// Says which ticket comes next.
///     Next,
/// }
///
/// impl Model for Tickets {
///     type Op = Op;
///     type Ret = u64;
///     type State = u64;
///     type Key = &'static str;
///     const NAME: &'static str = "tickets";
///
///     fn keys(_: &Op, _: Option<&u64>) -> Keys<&'static str> {
///         Keys::One("tickets")
///     }
///
///     fn init() -> u64 {
///         0
///     }
///
///     fn step(next: &u64, op: &Op, ret: Option<&u64>) -> Option<u64> {
///         let fits = ret.is_none_or(|ret| ret == next);
///         fits.then_some(if *op == Op::Take { next + 1 } else { *next })
///     }
///
///     fn describe(op: &Op, ret: Option<&u64>) -> String {
///         ret.map_or(format!("{op:?}"), |ret| format!("{op:?} -> {ret}"))
///     }
///
///     fn is_read_only(op: &Op, _: Option<&u64>) -> bool {
///         *op == Op::Next
///     }
/// }
///
/// let take = |process, invoked, at, ret| Operation::ok(process, invoked..at, Op::Take, ret);
/// // Two clients at the same time get one ticket each.
/// assert!(matches!(check::<Tickets>(&[take(0, 0, 10, 1), take(1, 5, 15, 0)], 1_000), Linearizability::Linearizable { .. }));
/// // Two clients one after the other get the same ticket.
/// let Linearizability::Violation(found) = check::<Tickets>(&[take(0, 0, 10, 0), take(1, 20, 30, 0)], 1_000) else { panic!() };
/// assert_eq!(found.at, 30);
/// ```
pub trait Model: Sized + 'static {
    /// An operation with its arguments. Equal operations have equal effects.
    type Op: Clone + PartialEq + Debug + 'static;
    /// The result of an operation.
    type Ret: Clone + PartialEq + Debug + 'static;
    /// The state of the object, or of the subset of its keys that one part covers. Explanations display it with
    /// `Debug`.
    type State: Clone + Eq + Hash + Debug;
    /// The key of an operation. Operations on different keys are independent (locality, Herlihy & Wing 1990 §3.3).
    type Key: Ord + Clone + Display;
    /// The name of the model in explanations.
    const NAME: &'static str;
    /// The word that explanations use for a key, as in `key x`.
    const KEY: &'static str = "key";
    /// Optional hints. Without them, a check may need more steps.
    const HINTS: Hints<Self> = Hints::NONE;

    /// Returns the keys that `op` accesses when it returns `ret`. Its effect and result must not depend on any other
    /// key.
    fn keys(op: &Self::Op, ret: Option<&Self::Ret>) -> Keys<Self::Key>;

    /// Returns the state before the first operation.
    fn init() -> Self::State;

    /// Returns the state after `op` is executed in `state` and returns `ret`, or `None` if `op` cannot return `ret` in
    /// `state`. If `ret` is `None`, the result is unknown and any result is allowed.
    fn step(state: &Self::State, op: &Self::Op, ret: Option<&Self::Ret>) -> Option<Self::State>;

    /// Describes an operation for explanations, as in `append(x, 3) -> 2`.
    fn describe(op: &Self::Op, ret: Option<&Self::Ret>) -> String;

    /// Returns whether `op` leaves the state unchanged when it returns `ret`, as a read or a failed compare-and-set
    /// does. If `ret` is `None`, returns whether `op` leaves the state unchanged for every possible result.
    ///
    /// The search places such an operation at the first state in which it is legal, and does not try later positions.
    /// Returning `false` is always safe, but makes histories with many reads slow to check.
    fn is_read_only(op: &Self::Op, ret: Option<&Self::Ret>) -> bool {
        let _ = (op, ret);
        false
    }
}

/// The keys of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Keys<K> {
    /// One key.
    One(K),
    /// All keys in a half-open range.
    Range {
        /// The first key of the range.
        from: K,
        /// The first key after the range.
        to: K,
    },
    /// All keys.
    All,
}

/// The result of [`check`]. A violation in one part takes precedence over an exhausted budget in another.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Linearizability {
    /// Every part has a linearization.
    Linearizable {
        /// The total number of steps taken for all parts.
        steps: u64,
    },
    /// At least one part has no linearization. This is the earliest violation.
    Violation(Box<Violation>),
    /// The search of some part exhausted its budget.
    Exhausted {
        /// The first part that exhausted its budget, such as `key x`.
        part: String,
        /// The total number of steps taken for all parts.
        steps: u64,
    },
    /// Nothing was checked, because no operation succeeded.
    Vacuous,
    /// Nothing was checked, because an operation completed before it was invoked.
    Unchecked {
        /// A description of the reason.
        why: String,
    },
}

impl Linearizability {
    /// Returns whether the history was shown to be linearizable. This is false if the budget was exhausted or nothing
    /// was checked.
    pub fn is_linearizable(&self) -> bool {
        matches!(self, Linearizability::Linearizable { .. })
    }
}

/// Displays the verdict, or the explanation of a violation.
impl Display for Linearizability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Linearizability::Linearizable { .. } => f.write_str("linearizable"),
            Linearizability::Violation(violation) => f.write_str(&violation.explanation),
            Linearizability::Exhausted { part, steps } => {
                write!(f, "{steps} steps on {part} were not enough to decide")
            }
            Linearizability::Vacuous => f.write_str("no operation succeeded, so nothing was checked"),
            Linearizability::Unchecked { why } => f.write_str(why),
        }
    }
}

/// Checks `history` against the model `M`. Only the times of the operations matter, not their order in `history`.
///
/// A step is one attempt to place one operation in one state. The search of each part may take `budget` steps, so one
/// difficult part does not prevent the others from being checked. The search for the earliest illegal prefix may take
/// another `budget` steps. Memoization and lookahead also count as steps, so the budget bounds both time and memory.
/// Ten million steps take about ten seconds. A history without concurrency needs memory linear in its length.
pub fn check<M: Model>(history: &[Operation<M::Op, M::Ret>], budget: u64) -> Linearizability {
    check_named::<M>(history, &|process| format!("p{process}"), budget)
}

/// Like [`check`], but takes a function that provides the name of each process for explanations.
pub fn check_named<M: Model>(
    history: &[Operation<M::Op, M::Ret>],
    client: &dyn Fn(u32) -> String,
    budget: u64,
) -> Linearizability {
    check_with::<M>(history, Printer { process: client, time: &seconds }, &OwnWording, budget)
}

pub(crate) fn check_with<M: Model>(
    history: &[Operation<M::Op, M::Ret>],
    printer: Printer<'_>,
    wording: &dyn Wording<M>,
    budget: u64,
) -> Linearizability {
    check_dyn(&mut Typed::<M>::new(history).with_wording(wording), printer, budget)
}

fn check_dyn(history: &mut dyn DynHistory, printer: Printer<'_>, budget: u64) -> Linearizability {
    if let Some(why) = why_unchecked(history) {
        return Linearizability::Unchecked { why };
    }
    if (0..history.keys().len()).all(|index| history.timing(index).outcome.ret().is_none()) {
        return Linearizability::Vacuous;
    }
    let mut found = Found { steps: 0, exhausted: None, earliest: None };
    for part in partition::partition(history) {
        for key in projected::project(history, &part) {
            let exhausted = found.exhausted.take();
            found.check(history, &key, budget);
            // The projection is a short cut to a violation. The whole part may decide what the projection cannot.
            found.exhausted = exhausted;
        }
        found.check(history, &part, budget);
    }
    let Found { steps, exhausted, earliest } = found;
    match (earliest, exhausted) {
        (Some(earliest), _) => Linearizability::Violation(Box::new(earliest.explain(history, printer, steps))),
        (None, Some(part)) => Linearizability::Exhausted { part, steps },
        (None, None) => Linearizability::Linearizable { steps },
    }
}

fn why_unchecked(history: &dyn DynHistory) -> Option<String> {
    for index in 0..history.keys().len() {
        let Operation { invoked, outcome, .. } = history.timing(index);
        if let Outcome::Ok { at, .. } | Outcome::Failed { at } = outcome
            && at < invoked
        {
            let op = history.describe(index, false);
            return Some(format!(
                "operation {index}, {op}, completed at {at} ns, before its invocation at {invoked} ns"
            ));
        }
    }
    None
}

/// The results so far.
struct Found {
    steps: u64,
    exhausted: Option<String>,
    earliest: Option<explain::Illegal>,
}

impl Found {
    fn check(&mut self, history: &dyn DynHistory, part: &Part, budget: u64) {
        // Only a violation earlier than the one found matters, so later operations are left out.
        let until = self.earliest.as_ref().map_or(Some(u64::MAX), |illegal| illegal.at.checked_sub(1));
        let Some(until) = until else { return };
        let whole = cut::cut(part, until);
        let (taken, conclusion) = history.search(&part.keys, &whole, budget, Pruning::Hints);
        self.steps += taken;
        match conclusion {
            Conclusion::Linearizable(_) => {}
            Conclusion::Exhausted(_) => {
                self.exhausted.get_or_insert_with(|| partition::name(history, &part.keys));
            }
            Conclusion::Illegal(dead_end) => {
                let prefix = cut::earliest(history, part, until, &whole, dead_end, budget);
                self.steps += prefix.steps;
                self.earliest = Some(explain::examine(history, part, &prefix));
            }
        }
    }
}

#[cfg(test)]
mod tests;
