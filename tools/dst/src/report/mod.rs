//! Turns runs and results into text, JSON, JUnit, Markdown, pages and the formats of other tools. Nothing here prints
//! or knows the command line.
//!
//! | module | contents |
//! |---|---|
//! | `table`, `metrics`, `unmatched` | tables, the lines of metrics, and the replies that matched no pattern |
//! | `markup` | code spans, blocks and pages of Markdown, and the escapes of HTML, for any text |
//! | `checked` | what a sweep has checked, and the excuses that it has used |
//! | `run` | one run: header, trace, result |
//! | `file_systems` | where a failure that needs a power loss still occurs |
//! | `explain`, `export` | one run as a page or a narrative, and for Wireshark, Perfetto and Jepsen |
//! | `bundle` | the files of one run |
//! | `trends` | many sweeps across commits: bugs by state, and the page of `merge --trends` |
//! | `sweep`, `shrink`, `retest`, `kept` | the results of these commands, and of `replay --keep` |
//! | `likelihood` | the chart of `explain --likelihood` |

pub(crate) mod bundle;
mod checked;
pub(crate) mod explain;
pub(crate) mod export;
pub(crate) mod file_systems;
pub(crate) mod kept;
pub(crate) mod likelihood;
pub(crate) mod markup;
pub(crate) mod metrics;
pub(crate) mod retest;
pub(crate) mod run;
pub(crate) mod shrink;
pub(crate) mod sweep;
pub(crate) mod table;
pub(crate) mod trends;
pub(crate) mod unmatched;
mod windows;

use owo_colors::Style;

use crate::base::lines::Lines;

/// Gives a command the colour that makes it stand out on the screen.
fn highlighted(command: impl Into<Lines>) -> Lines {
    let style = Style::new().cyan();
    Lines::from(style.prefix_formatter().to_string()) + command + style.suffix_formatter().to_string()
}
