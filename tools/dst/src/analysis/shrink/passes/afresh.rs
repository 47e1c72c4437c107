//! The pass that removes faults from a failure that depends on exact timing.
//!
//! Such a failure is lost without any one fault, because each fault shifts what follows it. Removing faults one by one
//! then makes no progress, even with other seeds: most seeds do not fail with all the faults either. So this pass gives
//! up the run, and looks for the failure afresh. It keeps a few likely causes, gives them more time to act, and tries
//! many seeds.

use std::collections::BTreeMap;

use seedbed::scenario::{FaultEntry, Targets, When};
use seedbed::{Strikes, Time};

use super::faults::replaced_by;
use super::kinds::kind_of;
use super::work::{main_ns, set_main};
use super::{Context, FEW_FAULTS, Pass};
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::Case;
use crate::analysis::shrink::values::{edit_as_value, rename_all};

/// The number of seeds for a candidate with one fault. A candidate with n faults gets an n-th of them.
const SEEDS: usize = 24;

/// The time of the first fault of a candidate whose faults are moved earlier. Most systems are serving by then.
const EARLY_NS: u64 = 500_000_000;

/// The number of seeds for each candidate once the search has stalled. That finds a failure rate of 1%.
const MANY_SEEDS: u64 = 300;

/// The number of those seeds that a candidate gets in one turn. Each turn builds its scenario again.
const SEEDS_PER_TURN: u64 = 30;

/// The same for a cluster test, which has fewer runs for more candidates.
const SEEDS_PER_TURN_OF_TEST: u64 = 4;

/// The number of ways in which the nodes of a group take each other's faults.
const MAX_ROTATIONS: usize = 3;

/// Keeps only the last faults, and tries each such case with many seeds.
pub(super) fn afresh(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    if case.file.faults.len() <= FEW_FAULTS {
        return Vec::new();
    }
    let mut lists: Vec<Vec<FaultEntry>> = Vec::new();
    for list in suspects(&case.file.faults).into_iter().flat_map(variants) {
        if !lists.contains(&list) {
            lists.push(list);
        }
    }
    // The lists take turns, so that one that cannot fail does not use up the runs of the others.
    let mut all = Vec::new();
    for round in 0..SEEDS {
        for faults in lists.iter().filter(|faults| round.is_multiple_of(faults.len())) {
            all.push(replaced_by(faults.clone()).with_seed_offset(round as u64));
        }
    }
    all
}

/// The pass for a search that has stalled, in at most `budget` runs. It moves the last faults to the start with their
/// lengths and distances, and ends the main phase as much earlier. Such runs are short, and can afford many seeds.
pub(super) fn moved_to_start(budget: u64) -> Pass {
    Box::new(move |case, context| {
        if case.file.faults.len() <= FEW_FAULTS {
            return Vec::new();
        }
        let mut lists = suspects(&case.file.faults);
        let is_test = case.file.faults.iter().any(|fault| fault.call.is_some());
        if is_test {
            lists = lists.into_iter().flat_map(|faults| variants_for_test(faults, context)).collect();
        }
        lists.dedup();
        let edits = Vec::from_iter(lists.into_iter().map(|faults| alone_at_start(faults, main_ns(case))));

        let mut all = Vec::new();
        let turn = if is_test { SEEDS_PER_TURN_OF_TEST } else { SEEDS_PER_TURN };
        for first in (0..MANY_SEEDS).step_by(turn as usize) {
            all.extend(edits.iter().flat_map(|edit| edit.with_seed_offsets(first..first + turn)));
        }
        all.truncate(usize::try_from(budget).unwrap_or(usize::MAX));
        all
    })
}

fn alone_at_start(faults: Vec<FaultEntry>, main_ns: u64) -> Candidate {
    let length_ns = main_ns.saturating_sub(lead_ns(&faults)).max(EARLY_NS);
    let faults = moved_earlier(&faults);
    Candidate::of_file(move |file| {
        file.faults.clone_from(&faults);
        // A cluster test heals its faults by itself.
        if faults.iter().all(|fault| fault.call.is_none()) {
            set_main(file, length_ns);
        }
    })
}

/// The variants of a cluster test's last faults. The earlier faults may have served only to choose the leader, so the
/// nodes take turns. Or they have let a power loss meet a write, so that waits for one.
fn variants_for_test(faults: Vec<FaultEntry>, context: &Context<'_>) -> Vec<Vec<FaultEntry>> {
    let mut all = vec![faults];
    if context.report.first_loss_ns.is_some() {
        all.extend(with_first_loss_at_sync(&all[0]));
    }
    let Some(strikes) = &context.original.strikes else { return all };
    let rotations = (0..MAX_ROTATIONS).flat_map(|steps| all.iter().map(move |faults| rotated(faults, steps, strikes)));
    let mut distinct = Vec::new();
    for faults in rotations.flatten() {
        if !distinct.contains(&faults) {
            distinct.push(faults);
        }
    }
    distinct
}

/// The faults, of which the first power loss on a single node waits until that node is about to sync a file.
fn with_first_loss_at_sync(faults: &[FaultEntry]) -> Option<Vec<FaultEntry>> {
    let mut faults = faults.to_vec();
    let victim = |fault: &FaultEntry| fault.what.as_table()?.values().next().filter(|it| it.is_str()).cloned();
    let loss = faults.iter_mut().find(|fault| interrupts_disk(fault) && victim(fault).is_some())?;
    loss.when = Some(before_sync(victim(loss)?.try_into().ok()?));
    Some(faults)
}

/// Whether a fault stops a node in the middle of whatever it writes.
pub(crate) fn interrupts_disk(fault: &FaultEntry) -> bool {
    kind_of(fault).is_some_and(|kind| ["crash", "crash_restart", "kill"].contains(&kind.as_str()))
}

/// The trigger for the moment at which a program has written data, but not yet synced it.
pub(crate) fn before_sync(node: Targets) -> When {
    When { syscall_entry: Some("fsync".to_owned()), node: Some(node), ..When::default() }
}

/// Gives the faults of each node to a later one in its group. A node that the original has singled out keeps its own.
fn rotated(faults: &[FaultEntry], steps: usize, strikes: &Strikes) -> Option<Vec<FaultEntry>> {
    let mut names = BTreeMap::new();
    for group in strikes.groups.values() {
        let nodes = group.difference(&strikes.singled_out).map(String::as_str);
        names.extend(nodes.clone().zip(nodes.cycle().skip(steps)));
    }
    let renamed = |mut value| {
        rename_all(&mut value, &names);
        Some(value)
    };
    let mut faults = faults.to_vec();
    for fault in &mut faults {
        rename_all(&mut fault.what, &names);
        if let Some(when) = &mut fault.when {
            *when = edit_as_value(when, renamed)?;
        }
    }
    Some(faults)
}

/// How much earlier faults can happen.
fn lead_ns(faults: &[FaultEntry]) -> u64 {
    faults.iter().filter_map(|fault| fault.at).map(Time::nanos).min().unwrap_or(0).saturating_sub(EARLY_NS)
}

fn moved_earlier(faults: &[FaultEntry]) -> Vec<FaultEntry> {
    let lead_ns = lead_ns(faults);
    let mut faults = faults.to_vec();
    for fault in &mut faults {
        fault.at = fault.at.map(|at| Time::from_nanos(at.nanos() - lead_ns));
    }
    faults
}

/// The likely causes: the faults just before the failure, and the last fault of each kind, since damage may lie
/// dormant.
fn suspects(faults: &[FaultEntry]) -> Vec<Vec<FaultEntry>> {
    let last = |faults: &[FaultEntry], count: usize| faults[faults.len().saturating_sub(count)..].to_vec();
    let is_last_of_its_kind =
        |index: &usize| faults[index + 1..].iter().all(|later| kind_of(later) != kind_of(&faults[*index]));
    let kinds: Vec<FaultEntry> =
        (0..faults.len()).filter(is_last_of_its_kind).map(|index| faults[index].clone()).collect();
    vec![last(faults, 1), last(faults, 2), last(faults, 3), last(&kinds, FEW_FAULTS)]
}

/// The variants of a list of faults. In each but the last, the faults are moved earlier, and one of them lasts to the
/// end of the main phase. The last variant is the list itself.
fn variants(faults: Vec<FaultEntry>) -> Vec<Vec<FaultEntry>> {
    let lasting = |index: usize| {
        let mut faults = moved_earlier(&faults);
        faults[index].lasts = None;
        faults
    };
    (0..faults.len()).map(lasting).chain([faults.clone()]).collect()
}
