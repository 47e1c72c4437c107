//! Optional knowledge of a model beyond the methods of [`Model`].

use super::Model;
use super::object::{Plain, Task, WithLookahead};
use super::search::Conclusion;

/// Projects a read of several keys, with its result, onto one key.
type Project<M> =
    fn(&<M as Model>::Op, &<M as Model>::Ret, &<M as Model>::Key) -> Option<(<M as Model>::Op, <M as Model>::Ret)>;

/// Optional hints of a [`Model`]: texts for explanations, and rules that prune the search.
///
/// ```
/// use check::linearizable::{Hints, Keys, Model};
/// # struct Door;
/// impl Model for Door {
/// #   type Op = ();
/// #   type Ret = bool;
/// #   type State = bool;
/// #   type Key = &'static str;
/// #   const NAME: &'static str = "door";
///     // An explanation then says why an operation cannot be linearized.
///     const HINTS: Hints<Self> =
///         Hints::NONE.precondition(|(), open: &bool| open.then(|| "the door would have to be open".to_owned()));
/// #   fn keys(_: &(), _: Option<&bool>) -> Keys<&'static str> { Keys::One("door") }
/// #   fn init() -> bool { true }
/// #   fn step(open: &bool, _: &(), ret: Option<&bool>) -> Option<bool> {
/// #       ret.is_none_or(|ret| ret == open).then_some(*open)
/// #   }
/// #   fn describe(_: &(), _: Option<&bool>) -> String { "enter()".to_owned() }
///     // ...
/// }
/// # assert_eq!(Door::keys(&(), None), Keys::One("door"));
/// ```
pub struct Hints<M: Model> {
    pub(crate) precondition: fn(&M::Op, &M::Ret) -> Option<String>,
    pub(crate) project: Project<M>,
    /// Whether operations on different keys are checked separately. `false` serves to measure the benefit.
    pub(crate) is_partitioned: bool,
    /// The search, specialized for the model.
    pub(crate) search: fn(&Task<'_, M>) -> (u64, Conclusion),
}

impl<M: Model> Hints<M> {
    /// No hints.
    pub const NONE: Self = Hints {
        precondition: |_, _| None,
        project: |_, _, _| None,
        is_partitioned: true,
        search: |task| task.search(&Plain(task.calls)),
    };

    /// Adds the precondition of an operation with its result, in words: `x would have to be 2`. `None` if it is
    /// legal in every state.
    #[must_use]
    pub const fn precondition(self, precondition: fn(&M::Op, &M::Ret) -> Option<String>) -> Self {
        Hints { precondition, ..self }
    }

    /// Adds the projection of a read of several keys to one key: a read of that key alone, and its result. Each key is
    /// then first checked alone, which finds most violations early.
    ///
    /// A read must be legal in a state exactly if all its projections are. `None` if there is no such projection.
    #[must_use]
    pub const fn project(self, project: Project<M>) -> Self {
        Hints { project, ..self }
    }

    /// Adds the model's [`Lookahead`].
    #[must_use]
    pub const fn lookahead(self) -> Self
    where
        M: Lookahead,
    {
        Hints { search: with_lookahead, ..self }
    }
}

/// The search with [`Lookahead`].
pub(crate) fn with_lookahead<M: Lookahead>(task: &Task<'_, M>) -> (u64, Conclusion) {
    task.search(&WithLookahead { keys: task.keys, calls: task.calls })
}

/// Lets a [`Model`] prune states by the reads that are still to come. Without it, a search tries all subsets
/// of the operations with unknown outcome.
///
/// Each answer must be sound: a wrong `false` leads to a wrong verdict. A model without lookahead gets the same
/// verdicts, or none within the budget, so tests can compare the two.
///
/// ```
/// use check::linearizable::{Lookahead, Hints, Keys, Model, Operation, Outcome, Linearizability, check};
///
/// /// An auction: the highest bid counts.
/// struct Auction;
///
/// #[derive(Clone, Debug, PartialEq)]
/// enum Op {
///     Bid(u64),
///     Highest,
/// }
///
/// impl Model for Auction {
///     const HINTS: Hints<Self> = Hints::NONE.lookahead();
///     // The rest is as in any model.
/// #   type Op = Op;
/// #   type Ret = u64;
/// #   type State = u64;
/// #   type Key = &'static str;
/// #   const NAME: &'static str = "auction";
/// #   fn keys(_: &Op, _: Option<&u64>) -> Keys<&'static str> { Keys::One("auction") }
/// #   fn init() -> u64 { 0 }
/// #   fn step(highest: &u64, op: &Op, ret: Option<&u64>) -> Option<u64> {
/// #       match op {
/// #           Op::Bid(bid) => Some(*highest.max(bid)),
/// #           Op::Highest => ret.is_none_or(|ret| ret == highest).then_some(*highest),
/// #       }
/// #   }
/// #   fn describe(op: &Op, ret: Option<&u64>) -> String { format!("{op:?} -> {ret:?}") }
/// #   fn is_read_only(op: &Op, _: Option<&u64>) -> bool { *op == Op::Highest }
/// }
///
/// impl Lookahead for Auction {
///     /// The highest bid never decreases, and is one that was made.
///     fn may_return<'a>(
///         highest: &u64,
///         _: &Op,
///         (_, read): (&Op, &u64),
///         mut others: impl Iterator<Item = &'a Op>,
///     ) -> bool {
///         read == highest || read > highest && others.any(|other| *other == Op::Bid(*read))
///     }
/// }
///
/// // Forty bids have unknown outcomes, and a read returns a bid that was never made.
/// let bid = |n| Operation { process: n as u32, op: Op::Bid(n), invoked: n, outcome: Outcome::Unknown };
/// let read = Operation { process: 0, op: Op::Highest, invoked: 100, outcome: Outcome::Ok { at: 110, ret: 99 } };
/// let history: Vec<_> = (1..=40).map(bid).chain([read]).collect();
/// assert!(matches!(check::<Auction>(&history, 10_000), Linearizability::Violation(_)));
/// ```
pub trait Lookahead: Model {
    /// Whether [`may_return`](Lookahead::may_return) applies to `op`. By default it applies to operations that
    /// are [read-only](Model::is_read_only) with any result.
    fn observes(op: &Self::Op) -> bool {
        Self::is_read_only(op, None)
    }

    /// Whether operation `op` can affect the result of `read`. `true` is always safe.
    fn affects(op: &Self::Op, read: &Self::Op) -> bool {
        let _ = (op, read);
        true
    }

    /// Whether `read`, an operation that [observes](Lookahead::observes) the state, can return its result in `state`,
    /// or in some state to which some of `others` lead from there, in any order. `true` is always safe.
    ///
    /// `placed` is the operation that led to `state`. Each of `others` shares a key with it, so `false` must be right
    /// for any values of the keys that `placed` does not have.
    fn may_return<'a>(
        state: &Self::State,
        placed: &Self::Op,
        read: (&Self::Op, &Self::Ret),
        others: impl Iterator<Item = &'a Self::Op>,
    ) -> bool;

    /// Whether the step from `before` to `after` by `placed`, whose outcome is unknown, can affect any of `others`.
    /// They are the operations that may come next, up to the next read that `placed` [affects](Lookahead::affects),
    /// with their results. `false` if all of them, and all that follows, are possible without the step. `true` is
    /// always safe.
    fn matters<'a>(
        before: &Self::State,
        placed: &Self::Op,
        after: &Self::State,
        others: impl Iterator<Item = (&'a Self::Op, Option<&'a Self::Ret>)> + Clone,
    ) -> bool {
        let _ = (before, placed, after, others);
        true
    }

    /// For a read of several keys that cannot return `ret` in `state`: the keys that rule it out, each of them alone
    /// and for any values of the other keys. None if they are unknown, which is always safe.
    fn conflicting_keys(state: &Self::State, op: &Self::Op, ret: &Self::Ret) -> Vec<Self::Key> {
        let _ = (state, op, ret);
        Vec::new()
    }
}
