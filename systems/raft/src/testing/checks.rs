//! The checks of what clients are told: acknowledged commands are applied, and the history is linearizable.
//!
//! An append returns the index of its command, a read returns the last applied index: see [`seedbed::check::ordered`].

use raft::Index;
use raft::events::Applied;
use seedbed::check::linearizable::Operation;
use seedbed::check::ordered::{self, Access};
use seedbed::check::{Check, Finished, Invariant, Verdict, Violations};
use seedbed::collections::Map;
use seedbed::event::On;
use seedbed::violation;

use super::workload::LogOp;
use crate::events::Acked;

/// An acknowledged command is the command applied at its index.
#[derive(Default)]
pub struct AckedIsApplied(Map<u64, u64>);

impl Invariant for AckedIsApplied {
    const NAME: &'static str = "acked-is-applied";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Applied>(|this, _, event| {
            this.0.entry(event.index).or_insert(event.hash);
        });
        on.event::<Acked>(|this, _, event| match this.0.get(&event.index) {
            Some(hash) if *hash == event.hash => Ok(()),
            Some(_) => Err(violation!(
                index = event.index,
                hash = event.hash,
                "acknowledged another command than the one applied at {}",
                event.index
            )),
            None => {
                Err(violation!(index = event.index, "acknowledged a command at {}, where none is applied", event.index))
            }
        });
    }
}

/// Whether the clients' history is linearizable.
pub struct Ordered;

impl Check for Ordered {
    const NAME: &'static str = "ordered";

    fn check(run: &Finished) -> Result<Verdict, String> {
        Ok(judge(&run.history.of::<LogOp>()).into())
    }
}

fn judge(history: &[Operation<LogOp, Index>]) -> Violations {
    ordered::check(history, |op, index| {
        Some(match op {
            LogOp::Append(_) => Access::Append(*index),
            LogOp::Read => Access::Read(*index),
        })
    })
}

#[cfg(test)]
mod tests {
    use seedbed::check::linearizable::Outcome;
    use seedbed::observe;
    use testkit::invariants::{EventSequence, at, violations_of};

    use super::*;

    fn about(second: LogOp, index: Index) -> Option<String> {
        let op = |op, (invoked, at), ret| Operation::new(0, invoked, op, Outcome::Ok { at, ret });
        judge(&[op(LogOp::Append(1), (0, 10), 5), op(second, (11, 20), index)])
            .into_iter()
            .next()
            .map(|violation| violation.about)
    }

    #[test]
    fn a_read_covers_what_was_appended_before() {
        assert_eq!(about(LogOp::Read, 5), None);
        assert_eq!(about(LogOp::Read, 4).as_deref(), Some("stale"));
    }

    #[test]
    fn an_append_comes_behind_what_was_appended_before() {
        assert_eq!(about(LogOp::Append(2), 6), None);
        assert_eq!(about(LogOp::Append(2), 4).as_deref(), Some("order"));
        assert_eq!(about(LogOp::Append(2), 5).as_deref(), Some("index"));
    }

    #[test]
    fn an_acknowledged_command_is_the_one_applied() {
        let history = |index, hash| -> EventSequence {
            vec![
                at(0, || observe!(Applied { index: 3, term: 1, hash: 9 })),
                at(0, move || observe!(Acked { index, hash })),
            ]
        };
        assert!(violations_of::<AckedIsApplied>(history(3, 9)).is_empty());
        assert_eq!(violations_of::<AckedIsApplied>(history(3, 8)), ["acked-is-applied"]);
        assert_eq!(violations_of::<AckedIsApplied>(history(4, 9)), ["acked-is-applied"]);
    }
}
