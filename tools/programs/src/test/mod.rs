//! Existing tests and cluster tests: `dst test`. Each test becomes a scenario of the built-in system `test`.
//!
//! | layer | directory | contents |
//! |---|---|---|
//! | 0 | `expectations` | the known failures in the file `dst-test.toml` |
//! | 0 | `seeds` | which seeds of a cluster test try which fault points |
//! | 1 | `sweep` | finds the tests of Cargo, Go or a command, and runs each with many seeds |
//! | 2 | `report` | the results, in the style of `cargo test` or `go test`, or as JSON |
//! | 3 | `command` | the flags, including those of Cargo and Go |

mod command;
mod expectations;
mod report;
mod seeds;
pub(crate) mod sweep;

use anyhow::Result;
use clap::{Args, FromArgMatches};
use seedbed_tools::seam::{Context, Loaded, OwnCommand, TestKind};

use command::TestArgs;

pub(crate) struct Tests;

impl TestKind for Tests {
    fn command(&self) -> Option<OwnCommand> {
        Some(OwnCommand {
            name: "test",
            define: TestArgs::augment_args,
            respell: command::respell,
            run: |flags, Context { registry, console, workers }| {
                command::run(&TestArgs::from_arg_matches(flags)?, registry, console, workers)
            },
        })
    }

    fn current_scenario<'a>(&self, saved: Loaded<'a>) -> Result<Loaded<'a>> {
        expectations::with_current_expectations(saved)
    }
}
