//! The simulated hardware, as plain values. A device knows neither the kernel nor the world: its caller passes the time
//! in, and schedules the results.

pub mod disk;
pub mod net;
