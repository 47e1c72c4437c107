//! `dst replay`

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use sim::trace::record::Kind;
use sim::{Reseed, Stream, Time};

use super::{Limits, duration, stream};

/// `dst replay`
#[derive(Clone, Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct ReplayArgs {
    /// A scenario file, a frozen run, or an entry of the seed corpus
    #[arg(value_name = "SCENARIO")]
    pub scenario: PathBuf,
    /// The seed; frozen runs and corpus entries have their own
    #[arg(value_name = "SEED")]
    pub seed: Option<u64>,
    /// Switch on a known bug
    #[arg(long, value_name = "NAME")]
    pub planted: Vec<String>,
    /// Count failures with this signature, and go on: as `known` in `[expect]`
    #[arg(long, value_name = "SIGNATURE")]
    pub known: Vec<String>,
    /// Print all events
    #[arg(long)]
    pub trace: bool,
    /// Print events up to this virtual time; the run itself continues to its end
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub until: Option<Duration>,
    /// Print only events on this node
    #[arg(long, value_name = "NAME")]
    pub node: Vec<String>,
    /// Print only events of this kind
    #[arg(long, value_name = "KIND", value_parser = kind())]
    pub kind: Vec<Kind>,
    /// Print the async backtrace at a virtual time or at the N-th event of a name, and stop there under gdb or lldb
    #[arg(long, value_name = "TIME|EVENT[:N]", value_parser = break_at)]
    pub break_at: Option<BreakAt>,
    /// From this virtual time on, use other draws, which N selects
    #[arg(long, value_name = "TIME:N", value_parser = reseed, conflicts_with = "freeze")]
    pub reseed_at: Option<Reseed>,
    /// Let --reseed-at change only this kind of randomness
    #[arg(long, value_name = "STREAM", value_parser = stream(), requires = "reseed_at")]
    pub only: Option<Stream>,
    /// Write the run as a frozen file, for `replay FILE`
    #[arg(long, value_name = "FILE")]
    pub freeze: Option<PathBuf>,
    /// The limits of a run.
    #[command(flatten)]
    pub limits: Limits,
    /// Let --freeze replace an existing file
    #[arg(long, requires = "freeze")]
    pub force: bool,
    /// Print JSON, one object per line; the last is the run
    #[arg(long)]
    pub json: bool,
}

/// The place of a breakpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BreakAt {
    /// The first event that a task produces at or after a time.
    Time {
        /// Virtual nanoseconds since the run began.
        at_ns: u64,
    },
    /// A protocol event.
    Event {
        /// The event's name, such as `raft.became_leader`.
        name: String,
        /// The number of the occurrence, from 1.
        nth: u64,
    },
}

impl ReplayArgs {
    /// Whether any flag asks for a trace.
    pub fn wants_trace(&self) -> bool {
        self.trace || self.until.is_some() || !self.node.is_empty() || !self.kind.is_empty()
    }
}

const EXAMPLES: &str = "\
Examples:
  # faults, verdict and explanation
  cargo dst replay scenarios/kv/crash.toml 17
  # every event
  cargo dst replay scenarios/kv/crash.toml 17 --trace | less
  # the events of one node in the first two seconds
  cargo dst replay scenarios/kv/crash.toml 17 --node server-0 --until 2s
  # faults and client operations
  cargo dst replay scenarios/kv/crash.toml 17 --kind fault --kind op
  # the task that wins the second election, and its awaits; a debugger stops there
  cargo dst replay scenarios/kv/crash.toml 17 --break-at raft.became_leader:2
  # freeze the run to a file, and replay the file
  cargo dst replay scenarios/kv/crash.toml 17 --freeze bug.toml
  cargo dst replay bug.toml
  # an entry of the corpus: exit code 0 if its expectation holds, even an expected failure
  cargo dst replay seeds/primary-backup-deposed-primary-11-pb-stale-read.toml";

/// Parses `TIME`, `EVENT` or `EVENT:N`.
fn break_at(text: &str) -> Result<BreakAt, String> {
    if !text.starts_with(char::is_alphabetic) {
        return Ok(BreakAt::Time { at_ns: text.parse::<Time>()?.nanos() });
    }
    let (name, nth) = text.split_once(':').unwrap_or((text, "1"));
    let nth = nth.parse().ok().filter(|nth| *nth > 0).ok_or("expected a number from 1 after the colon")?;
    Ok(BreakAt::Event { name: name.to_owned(), nth })
}

/// Parses `TIME:N`.
fn reseed(text: &str) -> Result<Reseed, String> {
    let parts = text.rsplit_once(':').and_then(|(at, number)| Some((at, number.trim().parse().ok()?)));
    let (at, number) = parts.ok_or("expected a time and a number, such as 2500ms:3")?;
    Ok(Reseed { at_ns: at.parse::<Time>()?.nanos(), number, only: None })
}

fn kind() -> impl TypedValueParser<Value = Kind> {
    let kinds = PossibleValuesParser::new(Kind::ALL.map(Kind::name));
    kinds.map(|name| Kind::ALL.into_iter().find(|kind| kind.name() == name).expect("one of the possible values"))
}
