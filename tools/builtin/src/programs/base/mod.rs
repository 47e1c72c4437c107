//! What all other layers use: texts with placeholders, and the search for patterns.

pub(crate) mod search;
pub(crate) mod template;

use std::time::Duration;

/// The pause between two attempts of anything that is repeated until it succeeds.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);
