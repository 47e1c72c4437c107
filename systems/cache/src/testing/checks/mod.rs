//! The checks, judged from what the caches do.

mod history;
mod state;

pub use history::ValidReads;
use raft::Index;
use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::{Crashed, Moment, On};
use seedbed::{NodeId, ensure};
pub use state::{CopiesListed, LocksCover, OneServer, UniqueNumbers};

use crate::directory::events::{Read, Recovered, Wrote};
use crate::events::Holds;
use crate::look_aside::events::{Hit, Invalidated, RowChanged};
use crate::write_back::events::{Changed, Renewed, Replayed, SessionBegun};
use crate::write_back::locks::SessionId;
use crate::{CLOCK_DRIFT, LineId};

/// The latest moment at which a copy may be valid: the cache's clock may be slow.
fn end(moment: &Moment, left_ns: u64) -> u64 {
    moment.at_ns + (left_ns as f64 / (1.0 - CLOCK_DRIFT)) as u64
}

/// With a directory: a read returns the latest write. Writes are lost only with a cache that has crashed, or that was
/// not heard of for a lease: then the value that the directory has is the latest again.
#[derive(Default)]
pub struct LatestValue {
    latest: Map<LineId, u64>,
    /// The ends of leases, also of copies that are gone.
    leases: Map<(LineId, NodeId), u64>,
}

impl Invariant for LatestValue {
    const NAME: &'static str = "latest-value";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Holds>(|this, moment, event| {
            if event.left_ns > 0 {
                this.leases.insert((event.line, moment.node), end(moment, event.left_ns));
            }
        });
        on.fold::<Crashed>(|this, moment, _| this.leases.retain(|(_, node), _| *node != moment.node));
        on.fold::<Wrote>(|this, _, event| {
            this.latest.insert(event.line, event.value);
        });
        on.event::<Read>(|this, _, Read { line, value }| {
            let latest = this.latest.get(line).copied().unwrap_or(0);
            ensure!(
                *value == latest,
                about = "read",
                line,
                expected = latest,
                actual = value,
                "a read of line {line} does not return its latest value"
            );
            Ok(())
        });
        on.event::<Recovered>(|this, moment, Recovered { line, value, owner }| {
            let latest = this.latest.insert(*line, *value).unwrap_or(0);
            let is_over = this.leases.get(&(*line, *owner)).is_none_or(|end| *end <= moment.at_ns);
            let owner = owner.name();
            ensure!(
                latest == *value || is_over,
                about = "lost",
                line,
                expected = latest,
                actual = value,
                "takes line {line} back without the latest write, although the lease of {owner} has not ended"
            );
            Ok(())
        });
    }
}

/// The copies that clients have: the latest moment at which each may be valid.
#[derive(Default)]
struct Copies(Map<LineId, Map<NodeId, u64>>);

impl Copies {
    /// Keeps the copies of an invariant up to date.
    fn follow<T: Invariant>(on: &mut On<T>, of: fn(&mut T) -> &mut Copies) {
        on.fold::<Holds>(move |this, moment, event| {
            of(this).0.entry(event.line).or_default().insert(moment.node, end(moment, event.left_ns));
        });
        on.fold::<Crashed>(move |this, moment, _| of(this).forget(moment.node));
        on.fold::<SessionBegun>(move |this, moment, _| of(this).forget(moment.node));
        on.fold::<Renewed>(move |this, moment, event| {
            let now = end(moment, event.left_ns);
            for until in of(this).0.values_mut().filter_map(|holders| holders.get_mut(&moment.node)) {
                // Copies that the client has released are not renewed.
                if *until > moment.at_ns {
                    *until = now;
                }
            }
        });
    }

    fn forget(&mut self, node: NodeId) {
        for holders in self.0.values_mut() {
            holders.remove(&node);
        }
    }

    /// The nodes whose copies of a line may be valid now, and until when.
    fn valid(&self, moment: &Moment, line: LineId) -> impl Iterator<Item = (NodeId, u64)> {
        let holders = self.0.get(&line).into_iter().flatten().map(|(node, until)| (*node, *until));
        holders.filter(|(_, until)| *until > moment.at_ns)
    }
}

/// Single writer, multiple readers: while a node writes a line, no other one has a valid copy.
#[derive(Default)]
pub struct SingleWriter(Copies);

impl Invariant for SingleWriter {
    const NAME: &'static str = "single-writer";

    fn subscribe(on: &mut On<Self>) {
        Copies::follow(on, |this| &mut this.0);
        on.event::<Wrote>(|this, moment, event| this.writes(moment, event.line));
        on.event::<Changed>(|this, moment, event| this.writes(moment, event.line));
    }
}

impl SingleWriter {
    fn writes(&self, moment: &Moment, line: LineId) -> Result<(), Violation> {
        let other = self.0.valid(moment, line).find(|(node, _)| *node != moment.node);
        ensure!(other.is_none(), line, "writes line {line}, of which {} has a copy", other.unwrap().0.name());
        Ok(())
    }
}

/// Write-back: the log of a session is replayed once, and its locks are freed once.
#[derive(Default)]
pub struct ReplayedOnce(Set<SessionId>);

impl Invariant for ReplayedOnce {
    const NAME: &'static str = "replayed-once";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Replayed>(|this, _, Replayed { session, .. }| {
            ensure!(
                this.0.insert(*session),
                session,
                "replays the log of session {session}, and somebody has done so before"
            );
            Ok(())
        });
    }
}

/// Look-aside: a cached value was the latest within its time to live, and its server has not invalidated it.
#[derive(Default)]
pub struct BoundedStaleness {
    /// The changes of each line in order: the entry, the value, and when it was replaced.
    changes: Map<LineId, Vec<Change>>,
    /// The last invalidation of each line at each server.
    heard: Map<(NodeId, LineId), Index>,
}

struct Change {
    index: Index,
    value: u64,
    replaced_ns: Option<u64>,
}

impl Invariant for BoundedStaleness {
    const NAME: &'static str = "bounded-staleness";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<RowChanged>(|this, moment, event| {
            let first = Change { index: 0, value: 0, replaced_ns: None };
            let changes = this.changes.entry(event.line).or_insert_with(|| vec![first]);
            let last = changes.last_mut().expect("there is a first one");
            // Other replicas do the same later.
            if event.index > last.index {
                last.replaced_ns = Some(moment.at_ns);
                changes.push(Change { index: event.index, value: event.value, replaced_ns: None });
            }
        });
        on.fold::<Invalidated>(|this, moment, event| {
            for (line, index) in &event.lines {
                let heard = this.heard.entry((moment.node, *line)).or_default();
                *heard = index.max(heard).to_owned();
            }
        });
        on.fold::<Crashed>(|this, moment, _| this.heard.retain(|(node, _), _| *node != moment.node));
        on.event::<Hit>(|this, moment, Hit { line, value, within_ns }| {
            let Some(changes) = this.changes.get(line) else { return Ok(()) };
            // A workload that runs in two phases writes its values twice.
            let change = changes.iter().rfind(|change| change.value == *value);
            ensure!(change.is_some(), about = "unwritten", line, "answers {value}, which line {line} never was");
            let change = change.expect("it is there");
            let age_ns = moment.at_ns - change.replaced_ns.unwrap_or(moment.at_ns);
            // A copy counts by two clocks, of which both may be slow.
            let most_ns = (*within_ns as f64 / (1.0 - CLOCK_DRIFT)) as u64;
            ensure!(
                age_ns <= most_ns,
                about = "age",
                line,
                "answers {value} for line {line}, which was replaced {} ms ago; the limit is {} ms",
                age_ns / 1_000_000,
                most_ns / 1_000_000
            );
            let heard = this.heard.get(&(moment.node, *line)).copied().unwrap_or(0);
            ensure!(
                change.index >= heard,
                about = "invalidated",
                line,
                "answers {value} of entry {} for line {line}, after the invalidation of entry {heard}",
                change.index
            );
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::observe;
    use testkit::invariants::{EventSequence, at, violations_of};

    use super::*;

    const MS: u64 = 1_000_000;

    fn holds(server: usize, left_ms: u64) -> (usize, Box<dyn Fn() + Send>) {
        at(server, move || observe!(Holds { line: 1, left_ns: left_ms * MS }))
    }

    #[test]
    fn a_read_returns_the_latest_write() {
        let violations = |read: u64| {
            let history: EventSequence = vec![
                at(0, || observe!(Wrote { line: 1, value: 10 })),
                at(1, || observe!(Wrote { line: 1, value: 11 })),
                at(0, move || observe!(Read { line: 1, value: read })),
            ];
            violations_of::<LatestValue>(history)
        };
        assert_eq!(violations(10), ["latest-value:read"]);
        assert_eq!(violations(11), [""; 0]);
    }

    #[test]
    fn a_write_is_lost_only_after_the_lease() {
        let violations = |left_ms: u64| {
            let history: EventSequence = vec![
                holds(0, left_ms),
                at(0, || observe!(Wrote { line: 1, value: 10 })),
                at(1, || observe!(Recovered { line: 1, value: 0, owner: NodeId::new(0) })),
            ];
            violations_of::<LatestValue>(history)
        };
        assert_eq!(violations(50), ["latest-value:lost"]);
        assert_eq!(violations(15), [""; 0]);
    }

    #[test]
    fn nobody_writes_while_another_copy_is_valid() {
        // Every 10 ms: server 0 takes a copy for 15 ms, then this happens, and server 1 writes 10 ms later.
        let violations = |then: (usize, Box<dyn Fn() + Send>)| {
            violations_of::<SingleWriter>(vec![holds(0, 15), then, at(1, || observe!(Changed { line: 1, value: 10 }))])
        };
        assert_eq!(violations(holds(1, 50)), [""; 0], "the lease is over");
        assert_eq!(violations(at(0, || observe!(Renewed { left_ns: 50 * MS }))), ["single-writer"]);
        assert_eq!(violations(holds(0, 50)), ["single-writer"]);
        assert_eq!(violations(at(0, || observe!(SessionBegun { session: 2 }))), [""; 0]);
    }

    #[test]
    fn a_log_is_replayed_once() {
        let replays = |session| at(0, move || observe!(Replayed { session, records: 1 }));
        assert_eq!(violations_of::<ReplayedOnce>(vec![replays(1), replays(2)]), [""; 0]);
        assert_eq!(violations_of::<ReplayedOnce>(vec![replays(1), replays(2), replays(1)]), ["replayed-once"]);
    }

    #[test]
    fn a_cached_value_is_neither_too_old_nor_invalidated() {
        // Every 10 ms: two changes, server 1 hears of one of them, and answers with the first value.
        let violations = |heard: u64, within_ms: u64| {
            let change = |index| at(0, move || observe!(RowChanged { line: 1, value: 10 * index, index }));
            let history: EventSequence = vec![
                change(1),
                change(2),
                at(1, move || observe!(Invalidated { lines: vec![(1, heard)] })),
                at(1, move || observe!(Hit { line: 1, value: 10, within_ns: within_ms * MS })),
            ];
            violations_of::<BoundedStaleness>(history)
        };
        assert_eq!(violations(1, 50), [""; 0]);
        assert_eq!(violations(1, 15), ["bounded-staleness:age"], "replaced 20 ms ago");
        assert_eq!(violations(2, 50), ["bounded-staleness:invalidated"]);
    }

    #[test]
    fn a_value_that_is_written_again_is_new() {
        let change = |index, value| at(0, move || observe!(RowChanged { line: 1, value, index }));
        let hit = at(1, || observe!(Hit { line: 1, value: 10, within_ns: MS }));
        assert_eq!(violations_of::<BoundedStaleness>(vec![change(1, 10), change(2, 20), change(3, 10), hit]), [""; 0]);
    }
}
