//! The event budget. In a message storm time still advances, so it is not a livelock, but it would take minutes of real
//! time.

use std::cmp::Reverse;

use super::World;
use crate::base::{Failure, FailureKind, Time};

const SECOND_NS: u64 = 1_000_000_000;

/// The number of links that a failure names.
const BUSIEST: usize = 4;

/// A part of the run with as many events as the budget allows in one virtual second.
pub(super) struct Window {
    budget: u64,
    began_ns: u64,
    /// The number of events at which the window ends.
    pub ends: u64,
    /// The number of datagrams on each link when the window began.
    sent: Vec<Vec<u64>>,
}

impl Window {
    pub(super) fn first(budget: u64) -> Window {
        Window { budget, began_ns: 0, ends: budget, sent: Vec::new() }
    }
}

impl World {
    /// Grants a whole budget from now on.
    pub fn renew_event_budget(&mut self) {
        self.window.began_ns = self.kernel.now;
        self.window.ends = self.kernel.digest.events().saturating_add(self.window.budget);
    }

    /// Begins the next window, and fails the run if the last window was shorter than a second.
    #[cold]
    pub(super) fn next_window(&mut self) {
        let (now, budget) = (self.kernel.now, self.window.budget);
        let next = Window {
            budget,
            began_ns: now,
            ends: self.kernel.digest.events().saturating_add(budget),
            sent: self.net.sent(),
        };
        let last = std::mem::replace(&mut self.window, next);
        if now - last.began_ns < SECOND_NS {
            let text = format!(
                "{budget} events in {:#} of virtual time; {}\nif this load is intended, raise `event_budget` in [run]",
                Time::from_nanos(now - last.began_ns),
                self.busiest_since(&last)
            );
            self.fail(Failure::new(FailureKind::Runaway, now, text));
        }
    }

    fn busiest_since(&self, last: &Window) -> String {
        let mut links = Vec::new();
        for (from, row) in self.window.sent.iter().enumerate() {
            let before = |to: usize| last.sent.get(from).map_or(0, |row| row[to]);
            let used = row.iter().enumerate().filter(|&(to, &sent)| sent > before(to));
            links.extend(used.map(|(to, sent)| (Reverse(sent - before(to)), from, to)));
        }
        links.sort_unstable();
        let describe = |&(Reverse(sent), from, to): &(Reverse<u64>, usize, usize)| {
            format!("{} -> {} ({sent} datagrams)", self.nodes[from].name, self.nodes[to].name)
        };
        let links: Vec<String> = links.iter().take(BUSIEST).map(describe).collect();
        let links = if links.is_empty() { "none".to_owned() } else { links.join(", ") };
        // A timer storm uses no link, but the running task is probably its cause.
        format!("busiest links: {links}; running: {}", self.describe_running().trim_end_matches(','))
    }
}
