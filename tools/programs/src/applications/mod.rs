//! Applications, which their own test suite drives while one fault after another strikes a call between services.
//!
//! | module | contents |
//! |---|---|
//! | `compose` | the scenario for a Compose file |
//! | `seeds` | which seeds try which fault points |

mod compose;
mod seeds;

use anyhow::Result;
use seedbed::scenario::Part;
use seedbed_tools::seam::{Context, Import, TestKind};

pub(crate) struct Applications;

impl TestKind for Applications {
    fn import(&self, source: Import<'_>, context: Context<'_>) -> Option<Result<String>> {
        let Import::Compose { file, suite, command } = source else { return None };
        Some(compose::scenario(file, suite, command).map(|scenario| {
            // This comment lists what the import has left out, which the user should see at once.
            for line in scenario.comments[&Part::System].lines() {
                context.console.say(format!("{line}\n"));
            }
            scenario.to_string()
        }))
    }
}
