//! `dst export`

use std::path::PathBuf;

use clap::{ArgGroup, Args};

use super::{Limits, RunArgs};

/// `dst export`
#[derive(Clone, Debug, Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("written").args(["pcap", "perfetto", "history", "events"])
    .multiple(true).required(true))]
pub struct ExportArgs {
    /// The run; or a history, to write it in the other format.
    #[command(flatten)]
    pub run: RunArgs,
    /// Write the messages as UDP packets, for Wireshark (pcapng)
    #[arg(long, value_name = "FILE")]
    pub pcap: Option<PathBuf>,
    /// Write tasks, messages and faults on a timeline, for ui.perfetto.dev (trace-event JSON)
    #[arg(long, value_name = "FILE")]
    pub perfetto: Option<PathBuf>,
    /// Write the operations of clients: as Jepsen's EDN if the name ends in `.edn`, otherwise as JSON lines
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
    /// Write the events that the system reported, as JSON lines
    #[arg(long, value_name = "FILE")]
    pub events: Option<PathBuf>,
    /// Replace existing files
    #[arg(long)]
    pub force: bool,
    /// The limits of a run.
    #[command(flatten)]
    pub limits: Limits,
}

const EXAMPLES: &str = "\
Examples:
  # what Wireshark and tshark read: an interface for each node, and what messages say as comments
  cargo dst export scenarios/kv/crash.toml 17 --pcap run.pcapng
  # a timeline for ui.perfetto.dev
  cargo dst export scenarios/kv/crash.toml 17 --perfetto run.json
  # for checkers such as Knossos, Elle and Porcupine
  cargo dst export scenarios/kv/crash.toml 17 --history history.edn
  # the history of a bundle in the other format
  cargo dst export history.edn --history history.jsonl

A process whose operation ended with an unknown outcome goes on under a new number, as in Jepsen.";
