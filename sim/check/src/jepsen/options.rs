//! How a history is to be read and checked.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use super::Value;
use crate::ParseError;

/// The kind of data that the operations of a history read and write. [`Model::reads`] describes the events that each
/// model expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Model {
    /// Transactions on lists, as in Elle.
    ListAppend,
    /// Transactions on registers, as in Elle.
    RwRegister,
    /// A [`Register`](crate::models::Register).
    Register,
    /// A [`MultiRegister`](crate::models::MultiRegister).
    MultiRegister,
    /// A [`Kv`](crate::models::Kv).
    Kv,
    /// A [`Store`](crate::models::Store).
    Store,
    /// A [`Counter`](crate::models::Counter).
    Counter,
    /// A [`Set`](crate::models::Set).
    Set,
    /// A [`List`](crate::models::List).
    List,
    /// A [`Queue`](crate::models::Queue).
    Queue,
    /// A [`Lock`](crate::models::Lock).
    Lock,
    /// An append-only log, for [`ordered`](crate::ordered).
    Log,
    /// Accounts with a constant total.
    Bank,
    /// Logs with offsets, for [`kafka`](crate::kafka).
    Kafka,
    /// A grow-only set that is [eventually](crate::eventual::set) consistent. As in Maelstrom, a read may list an
    /// element more than once.
    GSet,
    /// A counter that is [eventually](crate::eventual::counter) consistent.
    PnCounter,
    /// A service that [returns its argument](crate::replies::check_echoes).
    Echo,
    /// A service that [generates ids](crate::replies::check_unique_ids).
    UniqueIds,
}

impl Model {
    /// All models.
    #[doc(hidden)]
    pub const ALL: [Model; 18] = {
        use Model::*;
        [
            ListAppend,
            RwRegister,
            Register,
            MultiRegister,
            Kv,
            Store,
            Counter,
            Set,
            List,
            Queue,
            Lock,
            Log,
            Bank,
            Kafka,
            GSet,
            PnCounter,
            Echo,
            UniqueIds,
        ]
    };

    /// Returns the model's name, followed by its names in Knossos and Maelstrom.
    pub fn names(self) -> &'static [&'static str] {
        match self {
            Model::ListAppend => &["list-append", "txn-list-append"],
            Model::RwRegister => &["rw-register", "txn-rw-register"],
            Model::Register => &["register", "cas-register", "lin-kv"],
            Model::MultiRegister => &["multi-register"],
            Model::Kv => &["kv"],
            Model::Store => &["store"],
            Model::Counter => &["counter"],
            Model::Set => &["set"],
            Model::List => &["list"],
            Model::Queue => &["queue", "fifo-queue"],
            Model::Lock => &["mutex", "lock"],
            Model::Log => &["log"],
            Model::Bank => &["bank"],
            Model::Kafka => &["kafka"],
            Model::GSet => &["g-set", "broadcast"],
            Model::PnCounter => &["pn-counter", "g-counter"],
            Model::Echo => &["echo"],
            Model::UniqueIds => &["unique-ids"],
        }
    }

    /// Returns the model that has this among its [names](Model::names).
    pub fn named(name: &str) -> Option<Model> {
        Model::ALL.into_iter().find(|model| model.names().contains(&name))
    }

    /// Returns a one-line description of the `:f` and `:value` of the model's invocations. The text after `->`
    /// describes the `:value` of an `:ok`.
    pub fn reads(self) -> &'static str {
        match self {
            Model::ListAppend => "Transactions on lists: `[[:append 3 1] [:r 4 [1 2]] [:scan [3 5] [[4 [1 2]]]]]`",
            Model::RwRegister => "Transactions on registers: `[[:w 3 1] [:r 4 2]]`; each write has a new value",
            Model::Register => "`:read`, `:write 3`, `:cas [old new]`; also Maelstrom's lin-kv",
            Model::MultiRegister => "Atomic operations on registers: `[[:write :x 1] [:read :y 2]]`; values may repeat",
            Model::Kv => "Strings, initially empty, with a field `:key`: `:get`, `:put \"a\"`, `:append \"a\"`",
            Model::Store => {
                "Like kv, but keys start absent: also `:cas [old new]`, `:delete`, `:scan {:from \"a\", :to \"b\"}`"
            }
            Model::Counter => "`:read`, `:add 3`, `:fetch-add 3` -> the previous count",
            Model::Set => "`:read`, `:add 3`, `:remove 3`, `:contains 3` -> true or false",
            Model::List => "`:read`, `:append 3`, `:insert [index 3]`, `:pop`",
            Model::Queue => "First in, first out: `:enqueue 3`, `:dequeue`, `:ack 3`, `:drain` -> all that was left",
            Model::Lock => "`:acquire`, `:release`, `:try-acquire`; with the owner as `:value`, only it may release",
            Model::Log => "`:append` -> the entry's index, `:read` -> the last index",
            Model::Bank => {
                "`:transfer`, `:read` -> `{account balance}`: constant total, no overdraft, no lost transfer"
            }
            Model::Kafka => {
                "Jepsen's and Maelstrom's `[[:send key 7] [:poll]]`, with `:assign`; or `:send 7` with a field `:key` \
                 -> the offset, `:poll {key offset}` -> `{key [[offset 7]]}`"
            }
            Model::GSet => "Maelstrom's g-set and broadcast, eventually consistent: `:add 3`, `:broadcast 3`, `:read`",
            Model::PnCounter => "Maelstrom's pn-counter and g-counter, eventually consistent: `:add 3`, `:read`",
            Model::Echo => "Maelstrom's `:echo \"a\"` -> `{:echo \"a\"}`",
            Model::UniqueIds => "`:generate` -> an id that no other operation returns",
        }
    }

    /// Whether one object of the model has many keys, which its operations name in the field `:key`.
    pub(super) fn has_keys(self) -> bool {
        matches!(self, Model::Kv | Model::Store | Model::Kafka)
    }

    pub(super) fn is_transactional(self) -> bool {
        matches!(self, Model::ListAppend | Model::RwRegister)
    }
}

impl Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.names()[0])
    }
}

/// The options of [`History::check`](super::History::check). Setting an option that does not apply to the model is an
/// error.
///
/// ```
/// use seedbed_check::jepsen::{Model, Options};
///
/// let mut options = Options::from(Model::Set);
/// options.level = Some("eventual".to_owned());
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Options {
    /// The model to check against. It can be omitted for an exported history, which specifies its own model.
    pub model: Option<Model>,
    /// The consistency level to check.
    ///
    /// For transactions, this is Elle's name for an isolation level. It defaults to the level in an exported history,
    /// or otherwise to strict serializability. For other models, the default is `linearizable`. Sets, counters,
    /// queues and banks also support `eventual`, counters `bounds`, and queues with acknowledgements `ordered` and
    /// `strict`.
    pub level: Option<String>,
    /// Whether each key is an independent object. The key is taken from the field `:key`; without that field, each
    /// `:value` must be `[key value]`. By default, keys are independent if there is a `:key` field or the tuples are
    /// unambiguous.
    pub independent: Option<bool>,
    /// The state of each object before the first operation: a value, a count or a collection. For a multi-register, it
    /// is either a map or a single value for all keys. For a bank, it is either the balances or their total.
    pub initial: Option<Value>,
    /// Whether the balances of a bank may be negative.
    pub allow_negative_balances: bool,
    /// The maximum number of steps for each search.
    pub budget: u64,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            model: None,
            level: None,
            independent: None,
            initial: None,
            allow_negative_balances: false,
            budget: crate::BUDGET,
        }
    }
}

impl From<Model> for Options {
    fn from(model: Model) -> Options {
        Options { model: Some(model), ..Options::default() }
    }
}

/// The reason why a history cannot be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// An event is malformed, or does not fit the model.
    Event(ParseError),
    /// The options do not fit the model or the history.
    Options {
        /// A description of the error.
        title: String,
        /// A hint on how to fix the error.
        help: String,
    },
}

impl Error {
    pub(super) fn options(title: impl Into<String>, help: impl Into<String>) -> Error {
        Error::Options { title: title.into(), help: help.into() }
    }
}

impl From<ParseError> for Error {
    fn from(error: ParseError) -> Error {
        Error::Event(error)
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Event(error) => error.fmt(f),
            Error::Options { title, help } => write!(f, "{title}; {help}"),
        }
    }
}

impl std::error::Error for Error {}
