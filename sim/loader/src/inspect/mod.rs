//! Reads the state of a suspended program.
//!
//! | file | contents |
//! |---|---|
//! | `backtrace` | the stack of a thread |
//! | `callers` | the site of a counted atomic, and the caller of a Go function |
//! | `goroutines` | the numbers, states and stacks of goroutines |

mod backtrace;
mod callers;
mod goroutines;

pub use goroutines::{Goroutine, GoroutineStatus};
