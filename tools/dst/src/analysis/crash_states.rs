//! Summarises how many crash states the runs have opened, and whether their search was exhaustive.

use std::fmt;

use seedbed::Counters;
use seedbed::scenario::{CRASH_POINTS, STATES_COMPLETE, STATES_CUT, STATES_ENUMERATED};
use serde::Serialize;

use crate::base::text::count;

/// The sums of the runs whose scenarios have `enumerate` in `[crash_states]`.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct CrashStates {
    opened: u64,
    points: u64,
    /// The runs that have examined crash states.
    pub runs: u64,
    /// The runs that opened all their states.
    complete_runs: u64,
    /// The runs with more states than their bound, or than their disks remember.
    cut_runs: u64,
    /// Whether each run opened all its states.
    complete: bool,
}

impl CrashStates {
    /// Adds up sets of counters, each given with the number of runs that it covers. Returns `None` if no set has crash
    /// points. A run that ended its process has no counters, and so is not complete.
    pub(crate) fn of<'a>(all: impl IntoIterator<Item = (&'a Counters, u64)>) -> Option<CrashStates> {
        let mut sum = CrashStates::default();
        for (counters, runs) in all.into_iter().filter(|(counters, _)| counters.contains_key(CRASH_POINTS)) {
            let get = |name| counters.get(name).copied().unwrap_or(0);
            sum.opened += get(STATES_ENUMERATED);
            sum.points += get(CRASH_POINTS);
            sum.runs += runs;
            sum.complete_runs += get(STATES_COMPLETE);
            sum.cut_runs += get(STATES_CUT);
        }
        (sum.runs > 0).then_some(CrashStates { complete: sum.complete_runs == sum.runs, ..sum })
    }
}

impl fmt::Display for CrashStates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CrashStates { opened, points, runs, complete_runs, cut_runs, complete } = *self;
        write!(f, "crash states: {opened} checked at {}; ", count(points, "crash point"))?;
        match (runs, complete) {
            (1, true) => write!(f, "exhaustive"),
            (1, false) if cut_runs > 0 => {
                write!(f, "not exhaustive: there are too many states to try them all")
            }
            (1, false) => write!(f, "not exhaustive: a failure ended the search"),
            (_, true) => write!(f, "exhaustive in each of {runs} runs"),
            _ if cut_runs == 0 => write!(f, "not exhaustive in {} of {runs} runs", runs - complete_runs),
            _ => write!(
                f,
                "not exhaustive in {} of {runs} runs, {cut_runs} had too many states to try them all",
                runs - complete_runs
            ),
        }
    }
}
