//! Parses and checks histories in the format of [Jepsen](https://github.com/jepsen-io/jepsen).
//!
//! A history is a sequence of *events* in EDN or JSON, written either one after another or inside a single vector or
//! list. The rows of Jepsen's `history.txt` and the [`lines`](crate::lines) of a simulated run are also accepted. Each
//! event is a map with these fields:
//!
//! | field | content |
//! |---|---|
//! | `:type` | `:invoke`, or a completion: `:ok`, `:fail` (no effect) or `:info` (unknown outcome) |
//! | `:process` | any [`Value`]; a process has one open operation at a time. Events of `:nemesis` are skipped |
//! | `:f`, `:value` | the operation and its argument or result; see [`Model::reads`] |
//! | `:key` | the object on which the operation acts. Each key is checked separately; transactions specify their keys in `:value` |
//! | `:time` | a number or a date of ISO 8601, compared with the order of the file; whole numbers show as nanoseconds |
//! | `:model`, `:level` | in an exported history, how the operation should be checked |
//! | `:seedbed/result` | in an exported history, a result that `:value` cannot hold; see [`write()`] |
//!
//! Events are ordered by their position in the file. A completion belongs to the open invocation of its process, and an
//! invocation without a completion has an unknown outcome. A file may also contain only completions, as Elle's examples
//! do. In that case, only the order within each process is known.
//!
//! ```
//! use seedbed_check::jepsen::{History, Model, Validity};
//!
//! let history = History::parse(
//!     "{:process 0, :type :invoke, :f :txn, :value [[:append :x 7]]}
//!      {:process 0, :type :fail, :f :txn, :value [[:append :x 7]]}
//!      {:process 1, :type :invoke, :f :txn, :value [[:r :x nil]]}
//!      {:process 1, :type :ok, :f :txn, :value [[:r :x [7]]]}",
//! )?;
//! let judgement = history.check(&Model::ListAppend.into())?;
//! assert_eq!((judgement.verdict, &*judgement.anomalies[0].name), (Validity::Fail, "G1a"));
//! # Ok::<(), seedbed_check::jepsen::Error>(())
//! ```
//!
//! The implementation is divided into these private modules:
//!
//! | file | contents |
//! |---|---|
//! | `value`, `syntax` | EDN and JSON |
//! | `history`, `independent` | pairing events into operations, on one object or on one object for each key |
//! | `legend` | mapping values to integers for the checkers, and back to values in explanations |
//! | `objects` | what the checks of all objects share |
//! | `register`, `set`, `bank`, `transactions` and so on | the events and the check of each model |
//! | `consumers` | the model `kafka` in the form of Jepsen's test, with transactions and consumers |
//! | `recording` | versions, watches and dumps |
//! | `options`, `judge`, `isolation`, `judgement` | choosing a check, and the verdict |
//! | `requirements` | what a history must have done in order to pass |
//! | `hidden` | what the unknown outcomes of a pass could hide |
//! | `unused` | notes about the fields and values that a check ignores |
//! | `recorder` | a history that grows while its clients run |
//! | `write` | exporting a simulated run |

mod bank;
mod broker;
mod consumers;
mod counter;
mod hidden;
mod history;
mod independent;
mod isolation;
mod judge;
mod judgement;
mod kafka;
mod legend;
mod list;
mod lock;
mod log;
mod multi_register;
mod objects;
mod options;
mod queue;
mod recorder;
mod recording;
mod register;
mod replies;
mod requirements;
mod set;
mod store;
mod syntax;
#[cfg(test)]
mod tests;
mod transactions;
mod unused;
mod value;
mod write;

#[doc(hidden)]
pub use hidden::HiddenViolations;
pub use history::{Counts, History};
pub use judgement::{Anomaly, Judgement, Validity};
pub use options::{Error, Model, Options};
#[doc(hidden)]
pub use recorder::{Recorder, Rejected};
pub use value::Value;
pub use write::{renumbered, to_edn, write};
