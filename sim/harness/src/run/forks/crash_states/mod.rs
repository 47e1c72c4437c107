//! Crash states: the disk contents that a power loss would leave at many points of one run.
//!
//! A *crash point* is a moment at which the power could fail. Its states differ in which unsynced changes survive. They
//! are *enumerated* systematically, up to the bound `enumerate` of `[crash_states]`, or *drawn* at random. To *open* a
//! state is to run the system's recovery on it.
//!
//! | file | contents |
//! |---|---|
//! | `points` | takes the crash states while the run executes |
//! | `sample` | chooses among the crash states, if there are more than the bound |
//! | `check` | opens each crash state with the system's `CrashStateCheck`, after the run |
//! | `restart` | executes the run again for each crash state, and restarts the node on it |

mod check;
mod points;
pub(in crate::run) mod restart;
mod sample;

pub(in crate::run) use points::Points;
use seedbed_core::base::seed::Seed;
use seedbed_core::base::{Counters, NodeId, Stamp};
use seedbed_core::devices::disk::ChosenState;

use crate::scenario::counters::{CRASH_POINTS, STATES_COMPLETE, STATES_CUT, STATES_ENUMERATED, STATES_OPENED};

/// A power loss at one point of a run, and the disk that it leaves.
#[derive(Clone)]
pub(in crate::run) struct PowerLoss {
    /// The number of the point, from 1.
    point: u64,
    node: NodeId,
    at_ns: u64,
    /// The number of the enumerated or drawn state at its point, from 1.
    number: u64,
    state: CrashState,
    /// Whether the disk has unsynced data.
    can_lose: bool,
}

/// Determines which unsynced changes survive a power loss.
#[derive(Clone)]
enum CrashState {
    Enumerated(ChosenState),
    Drawn(Seed),
}

impl PowerLoss {
    fn is_enumerated(&self) -> bool {
        matches!(self.state, CrashState::Enumerated(_))
    }

    /// Identifies the power loss in a report, as in `0.002000000s (crash point 7, state 2)`.
    fn describe(&self) -> String {
        let kind = if self.is_enumerated() { "state" } else { "random state" };
        format!("{} (crash point {}, {kind} {})", Stamp(self.at_ns), self.point, self.number)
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
fn count_opened(opened: &[PowerLoss], enumeration: Option<Enumeration>, counters: &mut Counters) {
    // An earlier call may have counted the states that were still to be opened.
    counters.remove(STATES_OPENED);
    if !opened.is_empty() {
        counters.insert(STATES_OPENED.to_owned(), opened.len() as u64);
    }

    let Some(enumeration) = enumeration else { return };
    let enumerated = opened.iter().filter(|loss| loss.is_enumerated()).count() as u64;
    let is_complete = !enumeration.is_cut && enumeration.states == Some(enumerated);
    counters.insert(CRASH_POINTS.to_owned(), enumeration.points);
    counters.insert(STATES_ENUMERATED.to_owned(), enumerated);
    counters.insert(STATES_CUT.to_owned(), u64::from(enumeration.is_cut));
    counters.insert(STATES_COMPLETE.to_owned(), u64::from(is_complete));
}
