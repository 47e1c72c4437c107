//! `dst export`: a run in the formats of other tools.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Result;
use clap::{ArgGroup, Args};
use seedbed::trace;

use crate::base::command_line::DST;
use crate::base::exit::{BadInput, Exit};
use crate::base::output::{self, Destination, Kind};
use crate::base::text;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::flags::{LimitFlags, RunArgs};
use crate::commands::kind;
use crate::commands::origin::Origin;
use crate::exec::batch::Batch;
use crate::exec::spool::{Needs, Spool};
use crate::exec::worker::Workers;
use crate::report::export::{history, pcap, perfetto};

/// `dst export`
#[derive(Clone, Debug, Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("written").args(["pcap", "perfetto", "history"])
    .multiple(true).required(true))]
pub(crate) struct ExportArgs {
    /// The run; or a history, to write it in the other format.
    #[command(flatten)]
    pub run: RunArgs,
    /// Write the messages as IP packets, for Wireshark (pcapng)
    #[arg(long, value_name = "FILE")]
    pub pcap: Option<PathBuf>,
    /// Write a timeline of tasks, messages and faults, for ui.perfetto.dev (trace-event JSON)
    #[arg(long, value_name = "FILE")]
    pub perfetto: Option<PathBuf>,
    /// Write the client operations, as Jepsen's EDN if FILE ends in `.edn` and as JSON lines otherwise
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
    /// Overwrite existing files
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub limits: LimitFlags,
}

const EXAMPLES: &str = "\
Examples:
  # write a capture for Wireshark or tshark, with one interface per node and the message contents as comments
  cargo dst export SCENARIO SEED --pcap run.pcapng

  # write a timeline for ui.perfetto.dev
  cargo dst export SCENARIO SEED --perfetto run.json

  # write a history for Jepsen's checkers, such as Knossos and Elle
  cargo dst export SCENARIO SEED --history history.edn

  # convert an existing history, such as the one in a bundle, to the other format
  cargo dst export history.edn --history history.jsonl

Histories follow Jepsen's conventions: a process performs one operation at a time, and stops after an unknown outcome. \
In EDN, a refusal such as a compare-and-set that did not swap is a `:fail`. Knossos's models take one `:key` at a \
time. They suit `read`, `write` and `cas` of a register, `acquire` and `release` of a mutex, and `add` and `read` of a \
set.

`dst check-history` needs no options for these files, because each operation records either the model and isolation \
level or the system. For programs, a final line holds everything else the clients saw, such as versions, watches and \
dumps. Jepsen's checkers skip that line; `dst check-history` uses it to repeat the run's checks.";

/// Runs the command.
///
/// # Errors
///
/// If the scenario or the history is wrong, the run cannot be made, or a file cannot be written.
pub(crate) fn run(args: &ExportArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let check = |file: &Option<PathBuf>| {
        file.as_deref().map(|file| Destination::check_or_force(file, Kind::Record, args.force)).transpose()
    };
    let files = [check(&args.pcap)?, check(&args.perfetto)?, check(&args.history)?];
    output::check_distinct(files.iter().flatten())?;
    let [pcap_file, perfetto_file, history_file] = &files;
    let write = |file: &Destination, what: &str, fill: &dyn Fn(&mut dyn Write) -> io::Result<()>| -> Result<()> {
        file.stream(fill)?;
        console.print(format!("{what}: {}\n", text::quoted(&file.path().display().to_string())))
    };

    if history::is_history(&args.run.scenario) {
        let (lines, appendix) = history::read(&args.run.scenario)?;
        if let Some(file) = history_file
            && args.pcap.is_none()
            && args.perfetto.is_none()
        {
            let text = history::serialize(&lines, appendix, file.path());
            write(file, "history", &|out| out.write_all(text.as_bytes()))?;
            return Ok(Exit::Passed);
        }
        let title =
            format!("`{}` is a history, so it can only be converted with --history", args.run.scenario.display());
        return Err(BadInput::error(title, "for the other formats, specify a scenario and a seed"));
    }

    let origin = Origin::resolve(&args.run, registry, console)?;
    let batch = Batch::new(workers, args.limits.get(), Arc::new(console.clone())).interruptible()?;
    // The temporary directory of the host may be in memory, so the records wait beside the output.
    let beside = files.iter().flatten().next().expect("clap requires an output").path();
    let directory = beside.ancestors().skip(1).find(|directory| directory.is_dir()).unwrap_or(Path::new("."));
    let run = Spool::make(&origin.subject.task(), origin.seed, needs(args), directory, &batch)?;
    origin.compare_recorded(&run.report, &batch, console);
    if let Some(file) = pcap_file {
        write(file, "packets", &|out| pcap::write(&run, out))?;
    }
    if let Some(file) = perfetto_file {
        write(file, "trace", &|out| perfetto::write(&run, out))?;
    }
    if let Some(file) = history_file {
        let help = format!("`{DST} replay` with `--kind op` prints its operations up to that point");
        let history = run
            .report
            .history
            .as_deref()
            .ok_or_else(|| BadInput::error("the run did not finish, so it has no history", help))?;
        let mut lines = check::jepsen::renumbered(history);
        for kind in kind::all() {
            lines.iter_mut().for_each(|line| kind.adapt_export(&run.report.system, line));
        }
        let appendix = history::Appendix::new(&run.report, run.of_clients);
        let text = history::serialize(&lines, appendix, file.path());
        write(file, "history", &|out| out.write_all(text.as_bytes()))?;
    }
    Ok(origin.exit())
}

/// The records for the requested formats. A history needs none.
fn needs(args: &ExportArgs) -> Needs {
    let packets = args.pcap.is_some();
    let is_needed = |kind: &trace::Kind| {
        (packets && pcap::KINDS.contains(kind)) || (args.perfetto.is_some() && perfetto::needs(*kind))
    };
    Needs { kinds: trace::Kind::ALL.into_iter().filter(is_needed).collect(), packets }
}
