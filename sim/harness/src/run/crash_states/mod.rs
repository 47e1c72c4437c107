//! Crash states: the disk contents that a power loss would leave at many points of one run.
//!
//! | file | contents |
//! |---|---|
//! | `points` | takes the crash states while the run executes |
//! | `sample` | chooses among the crash states, if there are more than the bound |
//! | `check` | opens each crash state with the system's [`CrashStateCheck`](seedbed_core::check::CrashStateCheck), after the run |
//! | `restart` | executes the run again for each crash state, and restarts the node on it |

mod check;
mod points;
pub(super) mod restart;
mod sample;

pub(super) use points::Points;
use seedbed_core::base::seed::Seed;
use seedbed_core::base::{Counters, NodeId, Stamp};
use seedbed_core::devices::disk::ChosenState;

use crate::scenario::counters::{CRASH_POINTS, STATES_COMPLETE, STATES_CUT, STATES_ENUMERATED, STATES_OPENED};

/// A power loss at one point of a run, and the disk that it leaves.
#[derive(Clone)]
pub(super) struct PowerLoss {
    /// The number of the point, from 1.
    point: u64,
    node: NodeId,
    at_ns: u64,
    /// The number of the enumerated or drawn state at its point, from 1.
    number: u64,
    leaves: Leaves,
    /// Whether the disk has unsynced data.
    can_lose: bool,
}

#[derive(Clone)]
enum Leaves {
    State(ChosenState),
    Drawn(Seed),
}

impl PowerLoss {
    fn is_state(&self) -> bool {
        matches!(self.leaves, Leaves::State(_))
    }

    /// `0.002000000s (point 7, state 2)`
    fn place(&self) -> String {
        let kind = if self.is_state() { "state" } else { "random state" };
        format!("{} (point {}, {kind} {})", Stamp(self.at_ns), self.point, self.number)
    }
}

/// What the enumeration of crash states has found.
#[derive(Clone, Copy)]
struct Enumeration {
    points: u64,
    /// The number of states to open; `None` if the run ended too early to open any.
    states: Option<u64>,
    /// Whether the bound left states out.
    is_cut: bool,
}

/// Sets the counters for the crash states that were opened.
fn count_opened<'a>(
    opened: impl Iterator<Item = &'a PowerLoss>,
    enumeration: Option<Enumeration>,
    counters: &mut Counters,
) {
    let (all, states) = opened.fold((0, 0), |(all, states), loss| (all + 1, states + u64::from(loss.is_state())));
    counters.remove(STATES_OPENED);
    counters.extend((all > 0).then(|| (STATES_OPENED.to_owned(), all)));
    if let Some(Enumeration { points, states: found, is_cut }) = enumeration {
        let is_complete = !is_cut && found == Some(states);
        let counts = [
            (CRASH_POINTS, points),
            (STATES_ENUMERATED, states),
            (STATES_CUT, is_cut.into()),
            (STATES_COMPLETE, is_complete.into()),
        ];
        counters.extend(counts.map(|(name, count)| (name.to_owned(), count)));
    }
}
