//! The sweep of `dst test`, which runs a project's existing tests with many seeds. Each test becomes a scenario of the
//! built-in system `test`.
//!
//! These modules choose the runs, and repeat those whose failures may be harmless. They do not judge: each test is a
//! sweep of one scenario, whose [`Tally`](seedbed_tools::seam::Tally) counts the settled runs, and whose summary has the
//! verdict.
//!
//! | module | contents |
//! |---|---|
//! | `suite` | the tests of one executable, their scenarios, and the trait `Framework`, which finds them |
//! | `cargo`, `go`, `command` | the frameworks |
//! | `cargo_variables` | the variables of Cargo whose values are not saved |
//! | `output` | what an executable prints in one run |
//! | `go_pattern`, `go_regexp` | the patterns of Go's `-run` and `-skip`, and their regular expressions |
//! | `driver` | runs the seeds of one test, in rounds |
//! | `budget` | how many seeds a test gets |
//! | `fault_points` | the runs of a cluster test with fault points |
//! | `recheck` | repeats the failures that may be harmless |
//! | `timing` | recognizes a test that times a computation |
//! | `runs` | what the runs of one test have shown so far |
//! | `conclusion`, `result` | settles the failing runs after the last seed; what reports get of a test |
//! | `whole` | adds up the tests to the summary of the command |
//! | `blame` | from a failing run to a report that the user can replay |
//! | `culprits` | the search for those tests of a binary that fail together |

mod blame;
mod budget;
pub(crate) mod cargo;
mod cargo_variables;
pub(crate) mod command;
mod conclusion;
mod culprits;
pub(crate) mod driver;
pub(crate) mod fault_points;
pub(crate) mod go;
pub(crate) mod go_pattern;
mod go_regexp;
pub(crate) mod output;
mod recheck;
pub(crate) mod result;
mod runs;
pub(crate) mod suite;
mod timing;
pub(crate) mod whole;
