//! The invariant that a recovery classifies damage correctly: as torn, corrupt or ambiguous.

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::fs::{self, CrashState};
use seedbed::{NodeId, ensure};
use storage::wal;
use storage::wal::{Finding, Marking, Recovery};

use super::files;
use crate::Params;
use crate::events::{Acked, Appended, LostRecords, Recovered};

/// Each finding of the log agrees with the disk and with the past, also where a snapshot hides it from clients.
///
/// | finding | needs |
/// |---|---|
/// | torn | the record was never acknowledged or recovered |
/// | corrupt | the record is not intact, and a fault damaged its segment |
/// | ambiguous | the record is not intact and was never recovered; its batch may be the last and has its mark beside it, or two copies of the marks are lost |
#[derive(Default)]
pub struct DamageClassified {
    marking: Marking,
    /// The last number of the last recovery.
    settled: u64,
    /// The last record that was acknowledged or recovered.
    promised: u64,
    /// The records that may become ambiguous although the marks are sound, each with `promised` at its append.
    exposed: Map<u64, u64>,
    /// The lost records of all findings so far, and whether each was ambiguous.
    lost: Set<(u64, bool)>,
    /// The findings of the present recovery.
    present: Vec<Finding>,
    /// Whether a recovery has met a damaged segment, which may have had notes of ambiguous records.
    has_met_damage: bool,
}

impl DamageClassified {
    fn judge(&mut self, node: NodeId, recovery: &Recovery) -> Result<(), Violation> {
        let on_disk = files::cached(node);
        self.has_met_damage |= files::segments(&on_disk).any(|(_, path)| fs::damaged_file(node, path));
        self.present.clone_from(&recovery.findings);
        ensure!(
            recovery.last >= self.promised,
            about = "torn",
            index = recovery.last + 1,
            path = files::segment_of(&on_disk, recovery.last + 1),
            "ends the log at {}, before record {}",
            recovery.last,
            self.promised
        );
        let is_blind = lost_copies(node, &on_disk) >= 2;
        for (index, ambiguous) in lost(&recovery.findings) {
            if !self.lost.insert((index, ambiguous)) {
                continue;
            }
            let path = files::segment_of(&on_disk, index);
            let is_intact = files::find(&on_disk, index).is_some();
            ensure!(!is_intact, about = "intact", index, path, "reports record {index} as lost, which is intact");
            if ambiguous {
                let may_be = self.exposed.contains_key(&index) || is_blind && index > self.settled;
                ensure!(
                    may_be,
                    about = "ambiguous",
                    index,
                    path,
                    "calls record {index} ambiguous, although the marks decide it"
                );
            } else {
                let is_damaged = path.is_some_and(|path| fs::damaged_file(node, path));
                let has_lost_note = self.has_met_damage && self.lost.contains(&(index, true));
                // Without marks, removed segments that a crash has brought back look like a log with holes.
                let may_be = is_damaged || has_lost_note || is_blind && index <= self.promised;
                ensure!(
                    may_be,
                    about = "corrupt",
                    index,
                    path,
                    "calls record {index} corrupt, which no fault has damaged"
                );
            }
        }
        Ok(())
    }
}

/// Each lost record, and whether it is ambiguous.
fn lost(findings: &[Finding]) -> impl Iterator<Item = (u64, bool)> {
    let ranges = findings.iter().filter_map(|finding| match *finding {
        Finding::Torn { .. } => None,
        Finding::Corrupt { first, last } => Some((first..=last, false)),
        Finding::Ambiguous { first, last } => Some((first..=last, true)),
    });
    ranges.flat_map(|(range, ambiguous)| range.map(move |index| (index, ambiguous)))
}

/// The number of copies of the marks that are damaged or torn.
fn lost_copies(node: NodeId, on_disk: &CrashState) -> usize {
    let Some((path, bytes)) = files::marks(on_disk) else { return 0 };
    let mark = |at: u64| wal::decode_mark(path, at, bytes.get(at as usize..)?);
    files::COPIES.into_iter().filter(|&at| mark(at).is_none() || fs::damaged(node, path, at, at + 1)).count()
}

impl Invariant for DamageClassified {
    const NAME: &'static str = "damage-classified";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Params>(|this, _, params| {
            this.marking = params.marking;
            Ok(())
        });
        on.fold::<seedbed::event::Crashed>(|this, _, event| {
            if event.wiped {
                this.settled = 0;
                this.promised = 0;
            }
        });
        on.fold::<Appended>(|this, _, event| {
            if this.marking == Marking::WithBatch {
                this.exposed.insert(event.index, this.promised);
            }
        });
        on.fold::<Acked>(|this, _, event| {
            this.promised = this.promised.max(event.index);
            if let Some(&earlier) = this.exposed.get(&event.index) {
                this.exposed.retain(|index, _| *index > earlier);
            }
        });
        on.fold::<Recovered>(|this, _, event| {
            this.settled = event.last;
            this.promised = event.last;
            this.exposed.clear();
            this.lost.retain(|(index, _)| *index <= event.last);
        });
        on.note::<Recovery>(|this, moment, recovery| this.judge(moment.node, recovery));
        on.event::<LostRecords>(|this, _, &LostRecords { first, last, ambiguous }| {
            let doubts = lost(&this.present).filter(|(index, doubt)| *doubt && (first..=last).contains(index)).count();
            let agrees = if ambiguous { doubts > 0 } else { doubts as u64 <= last - first };
            ensure!(
                agrees,
                about = "reported",
                index = first,
                "reports {first}..={last} otherwise than the log: {:?}",
                this.present
            );
            Ok(())
        });
    }
}
