//! `dst check-history`

use std::path::PathBuf;

use clap::{Args, ValueEnum};

/// `dst check-history`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct CheckHistoryArgs {
    /// The history, in Jepsen's EDN: a map for each invocation and for each completion
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The data that the operations read and write
    #[arg(long, value_enum)]
    pub model: Model,
    /// The isolation that transactions must have, such as `serializable` or `strong-snapshot-isolation`
    #[arg(long, value_name = "LEVEL", default_value = "strictly-serializable")]
    pub level: String,
    /// The most steps that the search may take
    #[arg(long, value_name = "N", default_value_t = 10_000_000)]
    pub budget: u64,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// The data type of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Model {
    /// Transactions that append to lists and read them: `[[:append 3 1] [:r 4 [1 2]]]`, `[[:scan [3 5] [[4 [1 2]]]]]`
    ListAppend,
    /// Transactions that write registers and read them: `[[:w 3 1] [:r 4 2]]`
    RwRegister,
    /// One register: `:read`, `:write` and `:cas`
    Register,
    /// Keys with texts: `:get`, `:put` and `:append`, with `:key` and `:value`
    Kv,
}

const EXAMPLES: &str = "\
Examples:
  # the transactions of a run
  cargo dst export scenarios/txn/snapshot.toml 1 --history history.edn
  # is this history, which Jepsen has recorded, linearizable?
  cargo dst check-history etcd.edn --model register
  # which isolation did a database keep?
  cargo dst check-history history.edn --model list-append --level snapshot-isolation

The exit code is 0 if the history is correct, and 1 if it is not, or if the search gave up. For transactions, the last line names the \
strongest levels that hold.";
