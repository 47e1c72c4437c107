//! Nodes that were written for Jepsen's Maelstrom: `dst maelstrom`.
//!
//! | file | contents |
//! |---|---|
//! | `command` | turns Maelstrom's flags into a scenario, and sweeps it |
//! | `script` | the files of the host that a node needs |
//! | `figures` | what the summary of a sweep adds |

mod command;
mod figures;
mod script;

use check::lines::Line;
use clap::{Args, FromArgMatches};
use seedbed_tools::seam::{Context, OwnCommand, SeedChoice, Summary, TestKind};

use command::MaelstromArgs;

/// The name of the command, and of the built-in system.
const NAME: &str = "maelstrom";

pub(crate) struct Maelstrom;

impl SeedChoice for Maelstrom {}

impl TestKind for Maelstrom {
    fn command(&self) -> Option<OwnCommand> {
        Some(OwnCommand {
            name: NAME,
            define: MaelstromArgs::augment_args,
            respell: |_| Ok(()),
            run: |flags, Context { registry, console, workers }| {
                command::run(MaelstromArgs::from_arg_matches(flags)?, registry, console, workers)
            },
        })
    }

    fn remarks(&self, summary: &Summary) -> Vec<String> {
        figures::grades(summary).into_iter().chain(figures::idle_partitions(summary)).collect()
    }

    /// Maelstrom's sets and counters only have to converge, whereas the models `set` and `counter` are linearizable.
    fn adapt_export(&self, system: &str, line: &mut Line) {
        match (system, line.model.as_deref()) {
            (NAME, Some("set")) => line.model = Some("g-set".to_owned()),
            (NAME, Some("counter")) => line.model = Some("pn-counter".to_owned()),
            _ => {}
        }
    }
}
