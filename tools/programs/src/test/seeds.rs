//! The seeds of a cluster test with fault points.
//!
//! They come in groups of [`SEEDS_PER_BASELINE`]. The first of a group runs without a fault and lists the points, and
//! each further one tries a point.

use anyhow::Result;
use seedbed::existing_tests::NAME;
use seedbed::fault_points::SEEDS_PER_BASELINE;
use seedbed::scenario::Replay;
use seedbed_tools::seam::{Batch, RunSubject, SeedChoice, Seeds, report_of};

use super::Tests;

impl SeedChoice for Tests {
    fn seeds_for_bug(&self, subject: &RunSubject<'_>, _: &Replay, batch: &Batch) -> Result<Option<Box<dyn Seeds>>> {
        // Until `dst test` has seen a test's fault points, its scenario has no such groups.
        let scenario = &subject.loaded.scenario;
        if scenario.system() != NAME || scenario.draft().seeds_per_setup() != SEEDS_PER_BASELINE {
            return Ok(None);
        }
        let listed = report_of(subject, 0, batch)?.and_then(|report| report.programs.fault_points);
        Ok(listed.map(|listed| Box::new(PointSeeds { total: listed.total.max(1) as u64 }) as _))
    }

    fn renumbered(&self, subject: &RunSubject<'_>, bug: &Replay, seed: u64, batch: &Batch) -> Result<Option<u64>> {
        let position = seed % SEEDS_PER_BASELINE;
        let Some(point) = bug.point.as_ref().filter(|_| position > 0) else { return Ok(None) };
        let baseline = seed - position;
        let listed = report_of(subject, baseline, batch)?.and_then(|report| report.programs.fault_points);
        let names = listed.map(|listed| listed.names).unwrap_or_default();
        let index = names.iter().position(|name| name == point).map(|index| index as u64);
        Ok(index.filter(|index| *index != (position - 1) % names.len() as u64).map(|index| baseline + 1 + index))
    }
}

/// The seeds that try `total` points of each baseline, which is as many as the first has.
struct PointSeeds {
    total: u64,
}

impl Seeds for PointSeeds {
    fn nth(&self, first: u64, n: u64) -> Option<u64> {
        let baseline = first / SEEDS_PER_BASELINE + n / self.total;
        Some(baseline * SEEDS_PER_BASELINE + 1 + n % self.total)
    }

    fn round(&self) -> u64 {
        self.total
    }
}
