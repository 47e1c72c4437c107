//! Announces the system calls and the functions of a thread to the triggers that wait for them.

use std::future::pending;

use seedbed_core::api::task;
use seedbed_core::observation::families::family_of;
use seedbed_core::observation::occurrence::{Occurrence, SeenCall};
use seedbed_core::world;

use super::slices::Slices;
use super::{errno, preempt};
use crate::abi::{Fd, Ptr, Sysno};
use crate::fd::Object;
use crate::paths::PathArg;
use crate::paths::patterns::Operands;
use crate::process::Thread;
use crate::process::mappings::pages;
use crate::syscalls::files_in;

/// The families of the calls that act on a symbolic link itself, and not on its target.
const KEEP_LINKS: [&str; 8] = ["rename", "link", "symlink", "readlink", "unlink", "mkdir", "mknod", "rmdir"];

/// Describes the call that a thread is about to make, and the calls whose work it does too, as far as triggers wait for
/// them. The paths are resolved before the call, because it may close or rename the files that its arguments refer to.
#[cold]
pub(super) fn watched_calls(thread: &Thread, call: Sysno, args: [usize; 6]) -> Vec<SeenCall> {
    // The calls of the dynamic linker depend on the host.
    if thread.is_in_linker() {
        return Vec::new();
    }
    let describe = |(seen, descriptor): (Sysno, Option<Fd>)| {
        let name = seen.name();
        let mut patterns = world::with(|world| {
            let watch = &world.listeners.watch;
            watch.syscalls.iter().any(|call| call == name).then(|| watch.paths.clone())
        })?;
        if !patterns.is_empty() {
            patterns = operands(thread, call, args, descriptor).matching(thread, patterns);
        }
        Some(SeenCall { name, patterns })
    };
    [(call, None)].into_iter().chain(implied_calls(thread, call, args)).filter_map(describe).collect()
}

/// The calls of other families whose work a call does, each with its descriptor if that is only one of the operands. A
/// write with `O_DSYNC`, for example, is also an `fsync`.
fn implied_calls(thread: &Thread, call: Sysno, args: [usize; 6]) -> Vec<(Sysno, Option<Fd>)> {
    let descriptor = |index: usize| Some(Fd(args[index] as i32));
    let (source, target) = match call {
        Sysno::read | Sysno::readv | Sysno::preadv2 => (descriptor(0), None),
        Sysno::write | Sysno::writev | Sysno::pwrite64 | Sysno::pwritev | Sysno::pwritev2 => (None, descriptor(0)),
        Sysno::sendfile => (descriptor(1), descriptor(0)),
        Sysno::splice | Sysno::copy_file_range => (descriptor(0), descriptor(2)),
        Sysno::sync | Sysno::syncfs => return vec![(Sysno::fsync, None)],
        Sysno::msync if args[2] as i32 & libc::MS_SYNC != 0 => return vec![(Sysno::fsync, None)],
        Sysno::unlinkat if args[2] as i32 & libc::AT_REMOVEDIR != 0 => return vec![(Sysno::rmdir, None)],
        _ => return Vec::new(),
    };

    let mut implied = Vec::new();
    if source.is_some() && target.is_some() {
        implied.extend([(Sysno::read, source), (Sysno::write, target)]);
    }
    let [from, to] = [source, target].map(|fd| thread.file(fd?).ok());
    if from.is_some_and(|file| file.socket().is_ok()) {
        implied.push((Sysno::recvfrom, source));
    }
    let asks_for_sync = call == Sysno::pwritev2 && args[5] as i32 & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0;
    match to.as_ref().map(|file| (&file.object, file.has(libc::O_DSYNC) || asks_for_sync)) {
        Some((Object::Socket(_), _)) => implied.push((Sysno::sendto, target)),
        Some((Object::Regular(_), true)) => implied.push((Sysno::fsync, target)),
        _ => {}
    }
    implied
}

/// The files on which a call acts, or only that of one of its descriptors.
fn operands(thread: &Thread, call: Sysno, args: [usize; 6], descriptor: Option<Fd>) -> Operands {
    match (call, descriptor) {
        (_, Some(at)) => Operands::of_arguments(thread, vec![PathArg { at, path: Ptr::NULL }], false),
        (Sysno::sync | Sysno::syncfs, _) => Operands::of_disk(),
        (Sysno::msync | Sysno::munmap, _) => {
            let mut operands = Operands::default();
            let mappings = thread.process.memory().mappings.within(&pages(args[0], args[1]));
            mappings.iter().for_each(|mapping| operands.add_open(&mapping.open));
            operands
        }
        _ => {
            let keeps_links = KEEP_LINKS.contains(&&*family_of(call.name())[0]);
            Operands::of_arguments(thread, files_in(call, args), keeps_links)
        }
    }
}

/// Announces an occurrence, and lets a fault that it triggers take effect before the thread goes on. After a crash of
/// the node, it never returns.
pub(super) async fn announce(thread: &Thread, occurrence: Occurrence<'_>, slices: &mut Slices) {
    let (node, faults_before) = world::with(|world| (world.kernel.here(), world.faults.injected));
    world::announce_occurrence(node, occurrence);
    obey_faults(thread, faults_before, slices).await;
}

/// Announces the entry of a call as each of the `watched` ones, until the process dies. Returns the name of the error
/// that a fault has chosen for the call.
pub(super) async fn announce_entry(
    thread: &Thread,
    call: Sysno,
    args: [usize; 6],
    watched: &[SeenCall],
    slices: &mut Slices,
) -> Option<String> {
    let mut entered = Some(errno::describe(thread, call, args));
    for seen in watched {
        let (node, faults_before) = world::with(|world| (world.kernel.here(), world.faults.injected));
        world::with(|world| world.faults.call = entered);
        world::announce_occurrence(node, Occurrence::SyscallEntry(seen));
        entered = world::with(|world| world.faults.call.take());
        obey_faults(thread, faults_before, slices).await;
        if thread.task.has_exited() || thread.process.is_dying() {
            break;
        }
    }
    entered?.error
}

async fn obey_faults(thread: &Thread, faults_before: u32, slices: &mut Slices) {
    let (is_alive, faults) = world::with(|world| (world.kernel.current.alive, world.faults.injected));
    if !is_alive {
        pending::<()>().await;
    }
    // The occurrence has triggered a fault. A pause takes effect only between two polls of a task, so the thread
    // yields.
    if faults != faults_before {
        preempt::await_end(thread).await;
        task::yield_now().await;
        slices.resume();
    }
}
