//! Announces the system calls and the functions of a thread to the triggers of faults that wait for them.
//!
//! A trigger should fire however the program performs an operation. One system call can therefore count as several: a
//! `write` to a file with `O_DSYNC` is also announced as an `fsync`, and a `read` from a socket as a `recvfrom`.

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

/// A system call as which the actual call is announced.
struct Equivalent {
    call: Sysno,
    /// The descriptor to which it applies. With `None`, it applies to all files of the actual call.
    descriptor: Option<Fd>,
}

impl Equivalent {
    fn on_all_files(call: Sysno) -> Equivalent {
        Equivalent { call, descriptor: None }
    }

    fn on_descriptor(call: Sysno, descriptor: Fd) -> Equivalent {
        Equivalent { call, descriptor: Some(descriptor) }
    }
}

/// Describes the call that a thread is about to make, once for each name under which a trigger waits for it.
///
/// The paths are resolved before the call, because it may close or rename the files that its arguments refer to.
#[cold]
pub(super) fn watched_calls(thread: &Thread, call: Sysno, args: [usize; 6]) -> Vec<SeenCall> {
    // The calls of the dynamic linker depend on the host.
    if thread.is_in_linker() {
        return Vec::new();
    }

    let mut watched = Vec::new();
    let actual = Equivalent::on_all_files(call);
    for equivalent in std::iter::once(actual).chain(implied_calls(thread, call, args)) {
        let name = equivalent.call.name();
        let is_watched = world::with(|world| world.listeners.watch.syscalls.iter().any(|call| call == name));
        if !is_watched {
            continue;
        }

        // Triggers may also have patterns of paths. The announcement lists the patterns that match a file of this call.
        let mut patterns = world::with(|world| world.listeners.watch.paths.clone());
        if !patterns.is_empty() {
            patterns = operands(thread, call, args, equivalent.descriptor).matching(thread, patterns);
        }
        let needs_path = world::with(|world| world.listeners.watch.call_paths);
        let path = if needs_path { operands(thread, call, args, equivalent.descriptor).first_path() } else { None };
        watched.push(SeenCall { name, patterns, path });
    }
    watched
}

/// The calls of other families whose work this call does.
fn implied_calls(thread: &Thread, call: Sysno, args: [usize; 6]) -> Vec<Equivalent> {
    let fd = |index: usize| Fd(args[index] as i32);
    match call {
        Sysno::read | Sysno::readv | Sysno::preadv2 => Vec::from_iter(implied_by_read(thread, fd(0))),
        Sysno::write | Sysno::writev | Sysno::pwrite64 | Sysno::pwritev | Sysno::pwritev2 => {
            let asks_for_sync = call == Sysno::pwritev2 && args[5] as i32 & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0;
            Vec::from_iter(implied_by_write(thread, fd(0), asks_for_sync))
        }
        // Unlike the other two calls, sendfile(2) takes its target first.
        Sysno::sendfile => implied_by_copy(thread, fd(1), fd(0)),
        Sysno::splice | Sysno::copy_file_range => implied_by_copy(thread, fd(0), fd(2)),
        Sysno::sync | Sysno::syncfs => vec![Equivalent::on_all_files(Sysno::fsync)],
        Sysno::msync if args[2] as i32 & libc::MS_SYNC != 0 => vec![Equivalent::on_all_files(Sysno::fsync)],
        Sysno::unlinkat if args[2] as i32 & libc::AT_REMOVEDIR != 0 => vec![Equivalent::on_all_files(Sysno::rmdir)],
        _ => Vec::new(),
    }
}

fn implied_by_read(thread: &Thread, source: Fd) -> Option<Equivalent> {
    let is_socket = thread.file(source).is_ok_and(|file| file.socket().is_ok());
    is_socket.then_some(Equivalent::on_descriptor(Sysno::recvfrom, source))
}

fn implied_by_write(thread: &Thread, target: Fd, asks_for_sync: bool) -> Option<Equivalent> {
    let file = thread.file(target).ok()?;
    let is_synchronous = asks_for_sync || file.has(libc::O_DSYNC);
    match file.object {
        Object::Socket(_) => Some(Equivalent::on_descriptor(Sysno::sendto, target)),
        Object::Regular(_) if is_synchronous => Some(Equivalent::on_descriptor(Sysno::fsync, target)),
        _ => None,
    }
}

/// A copy between two descriptors counts as a read and a write, and as the calls that these imply.
fn implied_by_copy(thread: &Thread, source: Fd, target: Fd) -> Vec<Equivalent> {
    let read = Equivalent::on_descriptor(Sysno::read, source);
    let write = Equivalent::on_descriptor(Sysno::write, target);
    let mut implied = vec![read, write];
    implied.extend(implied_by_read(thread, source));
    implied.extend(implied_by_write(thread, target, false));
    implied
}

/// The file of `descriptor` if that is given, and otherwise all files on which the call acts.
fn operands(thread: &Thread, call: Sysno, args: [usize; 6], descriptor: Option<Fd>) -> Operands {
    if let Some(at) = descriptor {
        // A null path stands for the descriptor itself.
        let keeps_links = false;
        return Operands::of_arguments(thread, vec![PathArg { at, path: Ptr::NULL }], keeps_links);
    }
    match call {
        Sysno::sync | Sysno::syncfs => Operands::of_disk(),
        Sysno::msync | Sysno::munmap => {
            let [address, len, ..] = args;
            let mut operands = Operands::default();
            for mapping in thread.process.memory().mappings.within(&pages(address, len)) {
                operands.add_open(&mapping.open);
            }
            operands
        }
        _ => {
            let family = family_of(call.name());
            let family_name: &str = &family[0];
            Operands::of_arguments(thread, files_in(call, args), KEEP_LINKS.contains(&family_name))
        }
    }
}

/// Announces an occurrence, and lets a fault that it triggers take effect before the thread goes on. After a crash of
/// the node, it never returns.
pub(super) async fn announce(thread: &Thread, occurrence: Occurrence<'_>, slices: &mut Slices) {
    let node = world::with(|world| world.kernel.here());
    let faults_before = injected_faults();
    world::announce_occurrence(node, occurrence);
    yield_to_faults(thread, occurrence, faults_before, slices).await;
}

/// Announces the entry of a call under each of its `watched` names, unless the process dies first. Returns the name of
/// the error that a fault has chosen for the call.
pub(super) async fn announce_entry(
    thread: &Thread,
    call: Sysno,
    args: [usize; 6],
    watched: &[SeenCall],
    slices: &mut Slices,
) -> Option<String> {
    let mut entered = Some(errno::describe(thread, call, args));
    for seen in watched {
        let node = world::with(|world| world.kernel.here());
        let faults_before = injected_faults();

        // The description is lent to the world, where the fault `errno` can read it and store an error in it.
        world::with(|world| world.faults.call = entered);
        world::announce_occurrence(node, Occurrence::SyscallEntry(seen));
        entered = world::with(|world| world.faults.call.take());

        yield_to_faults(thread, Occurrence::SyscallEntry(seen), faults_before, slices).await;
        if thread.task.has_exited() || thread.process.is_dying() {
            break;
        }
    }
    entered?.error
}

/// Lets any new faults take effect. `faults_before` is the number of injected faults before the announcement.
async fn yield_to_faults(thread: &Thread, occurrence: Occurrence<'_>, faults_before: u32, slices: &mut Slices) {
    let is_alive = world::with(|world| world.kernel.current.alive);
    if !is_alive {
        // The node has crashed, so the thread waits here until its task is dropped.
        pending::<()>().await;
    }

    // A pause takes effect only between two polls of a task, so the thread yields after a fault.
    if injected_faults() != faults_before {
        preempt::await_end(thread, &site_of(occurrence)).await;
        task::yield_now().await;
        slices.resume();
    }
}

/// Says where a thread is that announces an occurrence.
fn site_of(occurrence: Occurrence<'_>) -> String {
    match occurrence {
        Occurrence::SyscallEntry(call) => format!("before {}", call.name),
        Occurrence::SyscallExit(call) => format!("after {}", call.name),
        Occurrence::Function(name) | Occurrence::FirstCall { name, .. } => format!("on entering {name}"),
        Occurrence::Sent(_) | Occurrence::Delivered(_) | Occurrence::Reply(_) => "at a message".to_owned(),
    }
}

fn injected_faults() -> u32 {
    world::with(|world| world.faults.injected)
}
