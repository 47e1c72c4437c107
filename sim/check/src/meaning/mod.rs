//! What operations mean, whatever they are called.
//!
//! Liveness, outages and the requirements of a sweep apply to any history, but depend on what its operations do: a
//! healthy system may refuse an `acquire` for as long as the lock is held, and a `cas` that returns `false` has changed
//! nothing. Each operation therefore has a [`Meaning`]. [`Meaning::named`] is the only code that looks at a name.
//!
//! ```
//! use seedbed_check::meaning::Meaning;
//!
//! assert_eq!(Meaning::named("try-acquire"), Meaning::named("try_acquire"));
//! assert!(Meaning::Cas.is_conditional() && !Meaning::Cas.took_effect(&false.into()));
//! ```

mod refusal;

pub use refusal::{Declared, Effect, Observed, is_refusal_explained};
use serde_json::Value;

/// What an operation does. Arguments and results have the form that [Jepsen's models](crate::jepsen::Model::reads)
/// read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Meaning {
    /// Returns the contents of an object or a key.
    Read,
    /// Replaces the contents of an object or a key by the argument.
    Write,
    /// Replaces the value `old` by `new`, for the argument `[old new]`.
    Cas,
    /// Adds the argument to the end of a string, a list or a log.
    Append,
    /// Removes a key, whether or not it exists.
    Delete,
    /// Returns several keys.
    Scan,
    /// Adds the argument to a set or a counter.
    Add,
    /// Adds the argument to a counter, and returns the earlier count.
    FetchAdd,
    /// Removes the argument from a set that contains it.
    Remove,
    /// Returns whether a set contains the argument.
    Contains,
    /// Adds an element to a list, for the argument `[index element]`.
    Insert,
    /// Removes the last element of a list that has one, and returns it.
    Pop,
    /// Adds the argument to a queue.
    Enqueue,
    /// Takes the first element of a queue. It may wait for one.
    Dequeue,
    /// Confirms that a queue has delivered the argument.
    Ack,
    /// Takes all elements of a queue.
    Drain,
    /// Takes a lock for the owner in the argument. It may wait until the lock is free.
    Acquire,
    /// Takes a lock if it is free, and returns whether it was.
    TryAcquire,
    /// Frees a lock if the owner in the argument holds it.
    Release,
    /// Moves `amount` from the account `from` to the account `to`.
    Transfer,
    /// Performs a list of steps, each of which has a meaning of its own, as in `[["r", key, null], ["w", key, 1]]`.
    Transaction,
    /// Adds a message to a log with offsets.
    Send,
    /// Returns the messages of such logs. It may wait for one.
    Poll,
    /// Stores the offsets that a consumer has reached.
    CommitOffsets,
    /// Returns those offsets.
    ListOffsets,
    /// Subscribes to the changes of a key, or of all keys. A poll then returns them.
    Watch,
    /// Returns the data of each replica.
    Dump,
}

impl Meaning {
    /// The meaning of a customary name for an operation, or for a step of a transaction.
    pub fn named(name: &str) -> Option<Meaning> {
        Some(match name {
            "read" | "get" | "r" => Meaning::Read,
            "write" | "put" | "w" => Meaning::Write,
            "cas" => Meaning::Cas,
            "append" => Meaning::Append,
            "delete" => Meaning::Delete,
            "scan" | "list" => Meaning::Scan,
            "add" | "broadcast" => Meaning::Add,
            "fetch-add" | "fetch_add" => Meaning::FetchAdd,
            "remove" => Meaning::Remove,
            "contains" => Meaning::Contains,
            "insert" => Meaning::Insert,
            "pop" => Meaning::Pop,
            "enqueue" => Meaning::Enqueue,
            "dequeue" => Meaning::Dequeue,
            "ack" => Meaning::Ack,
            "drain" => Meaning::Drain,
            "acquire" => Meaning::Acquire,
            "try-acquire" | "try_acquire" => Meaning::TryAcquire,
            "release" => Meaning::Release,
            "transfer" => Meaning::Transfer,
            "txn" | "transaction" => Meaning::Transaction,
            "send" => Meaning::Send,
            "poll" => Meaning::Poll,
            "commit-offsets" | "commit_offsets" => Meaning::CommitOffsets,
            "list-committed-offsets" | "list_committed_offsets" => Meaning::ListOffsets,
            "watch" => Meaning::Watch,
            "dump" => Meaning::Dump,
            _ => return None,
        })
    }

    /// Whether the operation only observes the data. For a transaction, that depends on its steps.
    pub fn is_read(self) -> bool {
        use Meaning::{Contains, Dump, ListOffsets, Poll, Read, Scan, Watch};
        matches!(self, Read | Scan | Contains | Poll | ListOffsets | Watch | Dump)
    }

    /// Whether the operation takes effect only in some states. A healthy system may refuse it, or keep it waiting, for
    /// as long as the data stays the same.
    pub fn is_conditional(self) -> bool {
        self.takes_element() || self.takes_lock() || matches!(self, Meaning::Cas | Meaning::Remove | Meaning::Release)
    }

    /// Whether an operation that has returned `result` did what it is for. A conditional one says with `false` that its
    /// condition does not hold, and with `null` that there is no element to take.
    pub fn took_effect(self, result: &Value) -> bool {
        if self.takes_element() { !result.is_null() } else { !self.is_conditional() || *result != false }
    }

    /// The keys on which a transaction or a transfer with this argument acts, each with what it does to that key. Any
    /// other operation names its key itself, and gives `None`.
    pub fn keys_in(self, argument: impl FnOnce() -> Value) -> Option<Vec<(Meaning, Value)>> {
        let of_step = |step: &Value| {
            let key = step.get(1).filter(|key| !key.is_array())?;
            Some((Meaning::named(step.get(0)?.as_str()?)?, key.clone()))
        };
        match self {
            Meaning::Transaction => Some(argument().as_array().into_iter().flatten().filter_map(of_step).collect()),
            Meaning::Transfer => {
                let transfer = argument();
                let accounts = ["from", "to"].into_iter().filter_map(|field| transfer.get(field));
                Some(accounts.map(|account| (Meaning::Transfer, account.clone())).collect())
            }
            _ => None,
        }
    }

    fn takes_element(self) -> bool {
        matches!(self, Meaning::Pop | Meaning::Dequeue)
    }

    fn takes_lock(self) -> bool {
        matches!(self, Meaning::Acquire | Meaning::TryAcquire)
    }
}
