//! Reads the state of a suspended program, for reports.
//!
//! | file | contents |
//! |---|---|
//! | `backtrace` | the stack of a thread |
//! | `goroutines` | the numbers, states and stacks of goroutines |

mod backtrace;
mod goroutines;

pub use goroutines::{Goroutine, GoroutineStatus};
