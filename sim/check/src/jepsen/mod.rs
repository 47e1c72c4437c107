//! Histories in the format of [Jepsen](https://github.com/jepsen-io/jepsen), and their verdicts.
//!
//! A history is a sequence of *events* in EDN or JSON: one after another, or in one vector or list. The rows of
//! Jepsen's `history.txt` and the [`lines`](crate::lines) of a simulated run are read too. An event is a map:
//!
//! | field | content |
//! |---|---|
//! | `:type` | `:invoke`, or a completion: `:ok`, `:fail` (no effect) or `:info` (unknown outcome) |
//! | `:process` | any [`Value`]; a process has one open operation at a time. Events of `:nemesis` are skipped |
//! | `:f`, `:value` | the operation and its argument or result: see [`Model::reads`] |
//! | `:key` | the object of the operation. Each key is checked by itself; transactions name their keys in `:value` |
//! | `:time` | nanoseconds, only for display |
//! | `:model`, `:level` | in an exported history, how the operation is to be checked |
//!
//! The order of the events is that of the file. A completion belongs to the open invocation of its process, and an
//! invocation without a completion has an unknown outcome. A file may have only completions, as Elle's examples do.
//! Then only the order within each process is known.
//!
//! ```
//! use check::jepsen::{History, Model, Validity};
//!
//! let history = History::parse(
//!     "{:process 0, :type :invoke, :f :txn, :value [[:append :x 7]]}
//!      {:process 0, :type :fail, :f :txn, :value [[:append :x 7]]}
//!      {:process 1, :type :invoke, :f :txn, :value [[:r :x nil]]}
//!      {:process 1, :type :ok, :f :txn, :value [[:r :x [7]]]}",
//! )?;
//! let judgement = history.check(&Model::ListAppend.into())?;
//! assert_eq!((judgement.verdict, &*judgement.anomalies[0].name), (Validity::Fail, "G1a"));
//! # Ok::<(), check::jepsen::Error>(())
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `value`, `syntax` | EDN and JSON |
//! | `history`, `independent` | events become operations, of one object or of one for each key |
//! | `legend` | values become integers for the checkers, and values again in explanations |
//! | `objects`, `multi_register`, `set`, `counter`, `queue`, `bank`, `transactions` | each model's events and check |
//! | `options`, `judge` | the choice of a check, and the verdict |
//! | `unused` | notes on the fields that a check ignores |
//! | `recorder` | a history that grows while its clients run |
//! | `write` | the export of a simulated run |

mod bank;
mod counter;
mod history;
mod independent;
mod judge;
mod legend;
mod multi_register;
mod objects;
mod options;
mod queue;
mod recorder;
mod set;
mod syntax;
#[cfg(test)]
mod tests;
mod transactions;
mod unused;
mod value;
mod write;

pub use history::{Counts, History};
pub use judge::{Anomaly, Judgement, Validity};
pub use options::{Error, Model, Options};
pub use recorder::{Recorder, Rejected};
pub use transactions::Workload;
pub use value::Value;
pub use write::{renumbered, write};
