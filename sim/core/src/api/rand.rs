//! Randomness for the code on a node. Each node has a stream of its own, independent of all other nodes.
//!
//! Crates that draw random numbers themselves, such as `rand`, do not need this module: they seed their generators from
//! the operating system's random bytes, and inside a run these come from the seed: see [`boundary`](crate::boundary).

use crate::base::seed::Draw;
use crate::world;

/// The node's next draw.
pub fn draw() -> Draw {
    world::with(|world| {
        let here = world.kernel.here();
        let node = world.node(here);
        node.draws += 1;
        node.random.draw(0, node.draws)
    })
}

/// Uniform in `0..n`; 0 when `n` is 0.
pub fn below(n: u64) -> u64 {
    draw().below(n)
}

/// Uniform in `low..=high`.
///
/// # Panics
/// If `low` is above `high`.
pub fn between(low: u64, high: u64) -> u64 {
    assert!(low <= high, "between({low}, {high}): the range is empty");
    draw().between(low, high)
}

/// Uniform between two durations, both included.
///
/// # Panics
/// If `low` is above `high`.
pub fn duration(low: std::time::Duration, high: std::time::Duration) -> std::time::Duration {
    std::time::Duration::from_nanos(between(crate::api::time::nanos(low), crate::api::time::nanos(high)))
}

/// True with probability `p`.
pub fn chance(p: f64) -> bool {
    draw().chance(crate::base::seed::Probability::new(p))
}
