//! The event budget. In a message storm time still advances, so it is not a livelock, but it would take minutes of real
//! time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::World;
use crate::base::{Failure, FailureKind, Time};

const SECOND_NS: u64 = 1_000_000_000;

/// The number of links that a failure names.
const BUSIEST: usize = 4;

/// The most events that a run may have within some virtual time.
#[derive(Clone, Copy)]
pub struct EventBudget {
    /// The number of events.
    pub events: u64,
    /// The time, in nanoseconds.
    pub within_ns: u64,
    /// The last line of the failure, which says why this is too much, or what to do.
    pub remark: &'static str,
}

/// A part of the run with as many events as the budget allows.
pub(super) struct Window {
    budget: EventBudget,
    began_ns: u64,
    /// The number of events at which the window ends.
    pub ends: u64,
    /// The number of datagrams on each link when the window began.
    sent: Vec<Vec<u64>>,
}

impl Window {
    /// `events` is the budget for one virtual second.
    pub(super) fn first(events: u64) -> Window {
        let remark = "if this load is intended, raise `event_budget` in [run]";
        Window {
            budget: EventBudget { events, within_ns: SECOND_NS, remark },
            began_ns: 0,
            ends: events,
            sent: Vec::new(),
        }
    }
}

impl World {
    /// Grants a whole budget from now on.
    pub fn renew_event_budget(&mut self) {
        self.window.began_ns = self.kernel.now;
        self.window.ends = self.kernel.digest.events().saturating_add(self.window.budget.events);
    }

    /// Replaces the budget from now on.
    pub fn set_event_budget(&mut self, budget: EventBudget) {
        self.window.budget = budget;
        self.window.sent = self.net.sent();
        self.renew_event_budget();
    }

    /// Begins the next window, and fails the run if the last window was too short.
    #[cold]
    pub(super) fn next_window(&mut self) {
        let now = self.kernel.now;
        let budget = self.window.budget;
        let next = Window {
            budget,
            began_ns: now,
            ends: self.kernel.digest.events().saturating_add(budget.events),
            sent: self.net.sent(),
        };
        let last = std::mem::replace(&mut self.window, next);
        if now - last.began_ns < budget.within_ns {
            let text = format!(
                "{} events in {:#} of virtual time; {}\n{}",
                budget.events,
                Time::from_nanos(now - last.began_ns),
                self.busiest_since(&last),
                budget.remark
            );
            self.fail(Failure::new(FailureKind::Runaway, now, text));
        }
    }

    fn busiest_since(&self, last: &Window) -> String {
        let links: Vec<String> = self.busiest_links(&last.sent).iter().map(Traffic::to_string).collect();
        let links = if links.is_empty() { "none".to_owned() } else { links.join(", ") };
        // A timer storm uses no link, but the running task is probably its cause.
        format!("busiest links: {links}; running: {}", self.describe_running().trim_end_matches(','))
    }

    /// The links with the most datagrams beyond the counts in `earlier`, the busiest first.
    pub(super) fn busiest_links(&self, earlier: &[Vec<u64>]) -> Vec<Traffic> {
        // The top of the heap is the least busy link.
        let mut links = BinaryHeap::new();
        for (from, row) in self.net.sent().iter().enumerate() {
            let before = |to: usize| earlier.get(from).map_or(0, |row| row[to]);
            let used = row.iter().enumerate().filter(|&(to, &sent)| sent > before(to));
            for (to, sent) in used {
                links.push((Reverse(sent - before(to)), from, to));
                if links.len() > BUSIEST {
                    links.pop();
                }
            }
        }
        let name = |node: usize| self.nodes[node].name.to_string();
        let traffic = |(Reverse(datagrams), from, to)| Traffic { from: name(from), to: name(to), datagrams };
        links.into_sorted_vec().into_iter().map(traffic).collect()
    }
}

/// The use of one link.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Traffic {
    /// The name of the sending node.
    pub from: String,
    /// The name of the receiving node.
    pub to: String,
    /// The number of datagrams, including TCP segments.
    pub datagrams: u64,
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} -> {} ({} packets)", self.from, self.to, self.datagrams)
    }
}
