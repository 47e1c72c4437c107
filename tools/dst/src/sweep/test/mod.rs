//! The sweep of `dst test`, which runs a project's existing tests with many seeds. Each test becomes a scenario of the
//! built-in system `test`.
//!
//! | module | contents |
//! |---|---|
//! | `suite` | the tests of one executable, their scenarios, and the trait `Framework`, which finds them |
//! | `cargo`, `go`, `command` | the frameworks |
//! | `go_pattern` | the patterns of Go's `-run` and `-skip` |
//! | `driver` | runs the seeds of one test, in rounds |
//! | `budget` | how many seeds a test gets |
//! | `recheck` | repeats the failures that may be harmless |
//! | `verdict`, `result` | the decision on a test, and what reports get of it |
//! | `tally` | what the runs of one test have shown so far |
//! | `blame` | from a failing run to a report that the user can replay |
//! | `culprits` | the search for those tests of a binary that fail together |

pub(crate) mod blame;
mod budget;
pub(crate) mod cargo;
pub(crate) mod command;
mod culprits;
pub(crate) mod driver;
pub(crate) mod go;
pub(crate) mod go_pattern;
mod recheck;
pub(crate) mod result;
pub(crate) mod suite;
pub(crate) mod tally;
mod verdict;
