//! The goroutines of a Go program. Its threads say little, since most goroutines that wait have none.

use std::collections::BTreeMap;

use platform::loader::{Frame, Goroutine};
use seedbed_core::trace::{Goroutines, Kind, Payload};
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, Passthrough};

use super::MAX_LISTED;
use super::backtraces::{MAX_FRAMES, is_own, shortened};
use crate::process::Process;

/// The goroutines that are in the program's own code, by their states and stacks. The rarest come first, since a crowd
/// of equal goroutines is usually a pool that waits for work.
fn of(process: &Process) -> Vec<Goroutines> {
    let (_passthrough, _busy) = (Passthrough::begin(), Busy::in_simulator());
    let contexts = Vec::from_iter(process.threads().iter().map(|thread| thread.context().clone()));
    let all = process.memory().space().map_or(Vec::new(), |space| space.goroutines(&Vec::from_iter(&contexts)));
    let mut ids: BTreeMap<_, Vec<Option<u64>>> = BTreeMap::new();
    for Goroutine { status, frames } in all {
        let Some(first_own) = frames.iter().position(is_written) else { continue };
        let call = frames[..first_own].last().map(|frame| frame.function.clone());
        let own = frames.iter().filter(|frame| is_written(frame)).take(MAX_FRAMES);
        let own = Vec::from_iter(own.map(|frame| shortened(frame).to_string()));
        ids.entry((own, call, status.map(|it| it.state))).or_default().push(status.map(|it| it.id));
    }
    let mut groups = Vec::from_iter(ids.into_iter().map(|((frames, call, state), ids)| {
        let id = ids[0].filter(|_| ids.len() == 1);
        Goroutines { count: ids.len(), id, state, call, frames }
    }));
    groups.sort_by_key(|group| group.count);
    groups
}

/// Whether a frame is at a line of the program's own source.
fn is_written(frame: &Frame) -> bool {
    is_own(frame) && frame.site.is_some()
}

/// The goroutines as a part of an explanation; nothing for a program in another language.
pub(super) fn describe(process: &Process) -> String {
    let describe = |group: &Goroutines| format!("\n  {}\n    {}", group.title(), group.frames.join("\n    "));
    of(process).iter().take(MAX_LISTED).map(describe).collect()
}

/// Writes the goroutines to the trace, the first time that a process calls for it.
#[cold]
pub(crate) fn record(process: &Process) {
    if !world::with(|world| world.kernel.shows(Kind::Log)) || process.has_recorded_goroutines.replace(true) {
        return;
    }
    for group in of(process) {
        let text = format!("{} {}", group.title(), group.frames.join(", "));
        let payload = Payload::Goroutines(Box::new(group));
        world::with(|world| world.record_with(world.kernel.here(), Kind::Log, |_| (text, payload)));
    }
}
