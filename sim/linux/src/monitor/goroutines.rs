//! The goroutines of a Go program. Its threads say little, since most goroutines that wait have none.

use std::collections::{BTreeMap, BTreeSet};

use platform::loader::{Frame, Goroutine};
use seedbed_core::trace::{Goroutines, Kind, Payload};
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, Passthrough};

use super::MAX_LISTED;
use super::backtraces::{self, MAX_FRAMES, shortened};
use crate::process::Process;
use crate::time::monotonic;

/// All goroutines with their stacks. There are none in a program in another language, or once the process has ended.
pub(super) fn all(process: &Process) -> Vec<Goroutine> {
    let (_passthrough, _busy) = (Passthrough::begin(), Busy::in_simulator());
    let contexts = Vec::from_iter(process.threads().iter().map(|thread| thread.context().clone()));
    process.memory().space().map_or(Vec::new(), |space| space.goroutines(&Vec::from_iter(&contexts)))
}

/// The numbers of all goroutines.
pub(super) fn ids(process: &Process) -> BTreeSet<u64> {
    let statuses = process.memory().space().map_or(Vec::new(), |space| space.goroutine_statuses());
    statuses.into_iter().map(|status| status.id).collect()
}

/// Notes the present time in each goroutine that waits, so that a later look can tell whether it has run since. Returns
/// the numbers of all goroutines.
pub(super) fn mark_waiting(process: &Process) -> BTreeSet<u64> {
    process.memory().space().inspect(|space| space.mark_waiting_goroutines(monotonic()));
    ids(process)
}

/// Whether one of these functions is on the stack of a goroutine.
pub(super) fn is_in(goroutine: &Goroutine, functions: &[&str]) -> bool {
    goroutine.frames.iter().any(|frame| functions.contains(&&*frame.function))
}

/// Whether a goroutine is in the program's own code, or was started there.
pub(super) fn is_own(goroutine: &Goroutine) -> bool {
    goroutine.frames.iter().chain(&goroutine.created_at).any(is_written)
}

/// Whether a frame is at a line of the program's own source.
fn is_written(frame: &Frame) -> bool {
    backtraces::is_own(frame) && frame.site.is_some()
}

/// The program's own goroutines by their states and stacks. The rarest come first, since a crowd of equal goroutines is
/// usually a pool that waits for work.
fn grouped(goroutines: Vec<Goroutine>) -> Vec<Goroutines> {
    let show = |frame: &Frame| shortened(frame).to_string();
    let mut ids: BTreeMap<_, Vec<u64>> = BTreeMap::new();
    for Goroutine { status, frames, created_at } in goroutines.into_iter().filter(is_own) {
        // Without a frame of its own, it was started by a statement such as `go server.Serve(listener)`.
        let in_library = frames.iter().take_while(|frame| !is_written(frame));
        let call = in_library.filter(|frame| frame.function != "runtime.goexit").last();
        let own = Vec::from_iter(frames.iter().filter(|frame| is_written(frame)).take(MAX_FRAMES).map(show));
        let created = created_at.filter(is_written).as_ref().map(show);
        ids.entry((own, created, call.map(|it| it.function.clone()), status.state)).or_default().push(status.id);
    }
    let mut groups = Vec::from_iter(ids.into_iter().map(|((frames, created, call, state), ids)| {
        let id = (ids.len() == 1).then_some(ids[0]);
        Goroutines { count: ids.len(), id, state, call, frames, created }
    }));
    groups.sort_by_key(|group| group.count);
    groups
}

/// The goroutines as a part of an explanation; nothing for a program in another language.
pub(super) fn describe(process: &Process) -> String {
    describe_some(all(process))
}

/// As [`describe`], for these goroutines.
pub(super) fn describe_some(goroutines: Vec<Goroutine>) -> String {
    let describe = |group: &Goroutines| format!("\n  {}\n    {}", group.title(), group.lines().join("\n    "));
    grouped(goroutines).iter().take(MAX_LISTED).map(describe).collect()
}

/// Writes the goroutines to the trace, the first time that a process calls for it.
#[cold]
pub(crate) fn record(process: &Process) {
    if !world::with(|world| world.kernel.shows(Kind::Log)) || process.has_recorded_goroutines.replace(true) {
        return;
    }
    for group in grouped(all(process)) {
        let text = format!("{} {}", group.title(), group.lines().join(", "));
        let payload = Payload::Goroutines(Box::new(group));
        world::with(|world| world.record_with(world.kernel.here(), Kind::Log, |_| (text, payload)));
    }
}
