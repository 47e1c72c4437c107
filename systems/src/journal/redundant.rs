//! The invariant that one rotten snapshot costs nothing.

use sim::check::Invariant;
use sim::ensure;
use sim::event::On;
use sim::fs::{self, Loss};

use super::events::{Compacted, Recovered};
use crate::storage::snapshot;

/// The log gives up only records that two snapshots on the disk have. [`Durable`](super::checks::Durable) cannot see a missing second
/// copy, since the rot of the first copy excuses the loss.
#[derive(Default)]
pub struct Redundant {
    /// The first record of the log.
    first: u64,
}

impl Invariant for Redundant {
    const NAME: &'static str = "redundant";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Recovered>(|this, _, event| this.first = event.first);
        on.event::<Compacted>(|this, moment, &Compacted { first }| {
            if std::mem::replace(&mut this.first, first) < first {
                let image = fs::crash_image(moment.node, Loss::Nothing);
                let snapshots = image.files().filter_map(|(path, _)| snapshot::parse(path.rsplit('/').next()?));
                let copies = snapshots.filter(|last| last + 1 >= first).count();
                ensure!(
                    copies >= 2,
                    "cuts the log before record {first}, and only {copies} of its snapshots reach there"
                );
            }
            Ok(())
        });
    }
}
