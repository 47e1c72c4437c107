//! The invariant of state that a node gets from its disk or from another node. A missing part of it does harm only
//! after further faults, which few runs have.

use seedbed::check::Invariant;
use seedbed::collections::Map;
use seedbed::ensure;
use seedbed::event::On;

use crate::notes::{Announced, Received, Sent, Started, Stepped};
use crate::store::Store;
use crate::view::Decision;

/// The view service restarts with its last announced decision, or with the one that it was saving: the view, and both
/// declarations of the primary. A new backup has exactly the state of its primary, with the table of answered requests.
#[derive(Default)]
pub struct StateRestored {
    announced: Decision,
    latest: Decision,
    /// The primary's state at the transfer of each view, until the backup has it.
    sent: Map<u64, Store>,
}

impl Invariant for StateRestored {
    const NAME: &'static str = "state-restored";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Stepped>(|this, _, &Stepped(decision)| {
            this.latest = decision;
            Ok(())
        });
        on.note::<Announced>(|this, _, _| {
            this.announced = this.latest;
            Ok(())
        });
        on.note::<Started>(|this, _, &Started(found)| {
            let StateRestored { announced, latest, .. } = *this;
            ensure!(
                found == announced || found == latest,
                about = "view",
                number = announced.view.number,
                expected = announced.to_string(),
                actual = found.to_string(),
                "restarts with another decision than it announced"
            );
            this.announced = found;
            this.latest = found;
            Ok(())
        });
        on.note::<Sent>(|this, _, Sent { view, store }| {
            this.sent.insert(*view, store.clone());
            Ok(())
        });
        on.note::<Received>(|this, _, Received { view, store }| {
            let is_same = this.sent.remove(view).is_some_and(|sent| sent == *store);
            ensure!(
                is_same,
                about = "backup",
                view,
                "is the backup of view {view} with another state than its primary's"
            );
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::event::note;
    use testkit::invariants::{at, violations_of};

    use super::*;

    #[test]
    fn a_restart_finds_the_announced_decision_or_the_next() {
        let violations = |acked, ready| {
            violations_of::<StateRestored>(vec![
                at(0, || note(Stepped(Decision { acked: true, ..Decision::default() }))),
                at(0, || note(Announced)),
                at(0, || note(Stepped(Decision { acked: true, ready: true, ..Decision::default() }))),
                at(0, move || note(Started(Decision { acked, ready, ..Decision::default() }))),
            ])
        };
        assert_eq!(violations(true, false), [""; 0]);
        assert_eq!(violations(true, true), [""; 0]);
        assert_eq!(violations(false, false), ["state-restored:view"]);
    }
}
