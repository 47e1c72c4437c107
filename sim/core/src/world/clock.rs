//! The wall clock of the running node.

use super::{Mutation, World};

/// What the wall clock of the running node shows, in nanoseconds since 1970.
#[inline]
pub fn wall_clock(world: &mut World) -> i64 {
    let here = world.kernel.here();
    let now = world.kernel.now;
    world.date.nanos().saturating_add(now as i64).saturating_add(world.kernel.clock(here).wall_error(now))
}

impl World {
    /// As [`wall_clock`], for native code. A mutation may step this clock back.
    pub(crate) fn system_time(&mut self) -> i64 {
        let half_seconds = self.kernel.now / 500_000_000;
        let is_due = (half_seconds + self.kernel.here().index() as u64) % 2 == 1;
        let step = if is_due && self.mutates(Mutation::ClockStepsBack) { 10_000_000_000 } else { 0 };
        wall_clock(self).saturating_sub(step)
    }
}
