//! The wall-clock and CPU time that a sweep has used.

use std::cell::OnceCell;
use std::time::{Duration, Instant, SystemTime};

use crate::base::cpu;
use crate::sweep::totals::Cost;

/// Measures the cost of an attempt, on top of that of the earlier ones.
pub struct Meter {
    before: Cost,
    began: Instant,
    /// The CPU time that had been used when the attempt began.
    cpu: Duration,
    /// The final cost, once the meter has been stopped.
    last_reading: OnceCell<Cost>,
}

impl Meter {
    /// Starts to measure. `before` is the cost of the earlier attempts.
    pub fn new(before: Cost, jobs: usize) -> Meter {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        let began_ms = if before.began_ms == 0 { now } else { before.began_ms };
        Meter {
            before: Cost { began_ms, jobs, ..before },
            began: Instant::now(),
            cpu: cpu::used(),
            last_reading: OnceCell::new(),
        }
    }

    /// Freezes the reading.
    pub(in crate::sweep) fn stop(&self) {
        self.last_reading.get_or_init(|| self.read());
    }

    /// The cost of all attempts so far.
    pub fn read(&self) -> Cost {
        if let Some(reading) = self.last_reading.get() {
            return *reading;
        }
        let cpu = self.before.cpu + cpu::used().saturating_sub(self.cpu);
        Cost { wall: self.before.wall + self.began.elapsed(), cpu, ..self.before }
    }
}
