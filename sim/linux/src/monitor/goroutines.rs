//! Reads and describes the goroutines of a Go program. The backtraces of its threads explain little, because most
//! blocked goroutines are not on any thread.

use std::collections::{BTreeMap, BTreeSet};

use loader::{Frame, Goroutine};
use seedbed_core::trace::{Goroutines, Kind, Payload};
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, Passthrough};

use super::MAX_LISTED;
use super::backtraces::{self, MAX_FRAMES, shortened};
use crate::process::Process;
use crate::time::monotonic;

/// All goroutines with their stacks. There are none in a program in another language, or once the process has ended.
pub(super) fn all(process: &Process) -> Vec<Goroutine> {
    let _passthrough = Passthrough::begin();
    let _busy = Busy::in_simulator();
    let contexts = Vec::from_iter(process.threads().iter().map(|thread| thread.context().clone()));
    process.memory().space().map_or(Vec::new(), |space| space.goroutines(&Vec::from_iter(&contexts)))
}

/// The ids of all goroutines.
pub(super) fn ids(process: &Process) -> BTreeSet<u64> {
    let statuses = process.memory().space().map_or(Vec::new(), |space| space.goroutine_statuses());
    statuses.into_iter().map(|status| status.id).collect()
}

/// Stamps each waiting goroutine with the current time, unless it has an earlier stamp. Go's scheduler clears the stamp
/// when it runs the goroutine, so a later check can tell whether that has happened. Returns the ids of all goroutines.
pub(super) fn mark_waiting(process: &Process) -> BTreeSet<u64> {
    if let Some(space) = process.memory().space() {
        space.mark_waiting_goroutines(monotonic());
    }
    ids(process)
}

/// Whether one of these functions is on the stack of a goroutine.
pub(super) fn is_in(goroutine: &Goroutine, functions: &[&str]) -> bool {
    goroutine.frames.iter().any(|frame| functions.contains(&&*frame.function))
}

/// Whether a goroutine is in the program's own code, or was started there.
pub(super) fn is_own(goroutine: &Goroutine) -> bool {
    goroutine.frames.iter().chain(&goroutine.created_at).any(is_own_source)
}

/// Whether a frame is at a line of the program's own source.
fn is_own_source(frame: &Frame) -> bool {
    backtraces::is_own(frame) && frame.site.is_some()
}

/// Groups the program's own goroutines by their stacks and states. The smallest groups come first, because a large one
/// is usually a pool of idle workers.
fn grouped(goroutines: Vec<Goroutine>) -> Vec<Goroutines> {
    let show = |frame: &Frame| shortened(frame).to_string();
    let mut ids: BTreeMap<_, Vec<u64>> = BTreeMap::new();
    for Goroutine { status, frames, created_at } in goroutines.into_iter().filter(is_own) {
        // The outermost of the library frames at the top of the stack is the function that the program has called.
        // A goroutine that a statement such as `go server.Serve(listener)` has started has only library frames, and the
        // last of these is always `runtime.goexit`.
        let in_library = frames.iter().take_while(|frame| !is_own_source(frame));
        let called = in_library.filter(|frame| frame.function != "runtime.goexit").last();
        let call = called.map(|frame| frame.function.clone());
        let own = Vec::from_iter(frames.iter().filter(|frame| is_own_source(frame)).take(MAX_FRAMES).map(show));
        let created = created_at.filter(is_own_source).as_ref().map(show);
        ids.entry((own, created, call, status.state)).or_default().push(status.id);
    }

    let mut groups = Vec::from_iter(ids.into_iter().map(|((frames, created, call, state), ids)| {
        let id = (ids.len() == 1).then_some(ids[0]);
        Goroutines { count: ids.len(), id, state, call, frames, created }
    }));
    groups.sort_by_key(|group| group.count);
    groups
}

/// Describes these goroutines, as a part of an explanation.
pub(super) fn describe(goroutines: Vec<Goroutine>) -> String {
    let describe = |group: &Goroutines| format!("\n  {}\n    {}", group.title(), group.lines().join("\n    "));
    grouped(goroutines).iter().take(MAX_LISTED).map(describe).collect()
}

/// Writes the goroutines of a process to the trace. Only the first call for each process has an effect.
#[cold]
pub(crate) fn record(process: &Process) {
    // Such a program is a tool, like the runner of a test suite, and its stacks explain nothing.
    if process.program().allows_crashes {
        return;
    }
    if !world::with(|world| world.kernel.shows(Kind::Log)) || process.has_recorded_goroutines.get() {
        return;
    }
    process.has_recorded_goroutines.set(true);

    for group in grouped(all(process)) {
        let text = format!("{} {}", group.title(), group.lines().join(", "));
        let payload = Payload::Goroutines(Box::new(group));
        world::with(|world| world.record_with(world.kernel.here(), Kind::Log, |_| (text, payload)));
    }
}
