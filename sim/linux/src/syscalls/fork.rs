//! The creation of threads and processes.

use std::rc::Rc;

use libc::{
    CLONE_CHILD_CLEARTID, CLONE_CHILD_SETTID, CLONE_FILES, CLONE_FS, CLONE_PARENT_SETTID, CLONE_PIDFD, CLONE_SETTLS,
    CLONE_SIGHAND, CLONE_THREAD, CLONE_VFORK, CLONE_VM, CSIGNAL,
};
use seedbed_core::world;

use crate::abi::errno::*;
use crate::abi::signal::SIGNALS;
use crate::abi::{Ptr, Result, names, require};
use crate::host::declined::decline;
use crate::process::{Process, Sequel, Thread};

/// What the threads of a process must share.
const SHARED: i32 = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SIGHAND;

/// The flags that a new process may have.
const OF_PROCESS: i32 = CSIGNAL
    | CLONE_VM
    | CLONE_VFORK
    | CLONE_PIDFD
    | CLONE_SETTLS
    | CLONE_PARENT_SETTID
    | CLONE_CHILD_SETTID
    | CLONE_CHILD_CLEARTID;

/// fork(2), and vfork(2) with its flags.
pub(super) fn fork(thread: &Thread, flags: i32) -> Result<i32> {
    clone(thread, flags | libc::SIGCHLD, 0, [Ptr::NULL; 2], 0)
}

/// clone(2). The caller has made the stack and the thread-locals of a new thread.
pub(super) fn clone(
    thread: &Thread,
    flags: i32,
    stack: usize,
    [parent_tid, child_tid]: [Ptr<i32>; 2],
    tls: usize,
) -> Result<i32> {
    let (has, table) = (|flag| flags & flag == flag, thread.process.table());
    require(!has(CLONE_THREAD) || has(SHARED) && stack != 0 && !has(CLONE_PIDFD), EINVAL)?;
    table.check_room_for_thread(&thread.process)?;
    let stack = if stack == 0 { thread.context().stack() } else { stack };
    let mut context = thread.context().child(stack);
    if has(CLONE_SETTLS) {
        context.set_thread_pointer(thread.memory, tls).map_err(|_| EPERM)?;
    }
    let id = table.next_id();
    let process = if has(CLONE_THREAD) { thread.process.clone() } else { new_process(thread, id, flags, parent_tid)? };
    let child = Thread::new(process, id, context);
    // Linux ignores a bad pointer here.
    for (flag, owner, place) in [(CLONE_PARENT_SETTID, thread, parent_tid), (CLONE_CHILD_SETTID, &child, child_tid)] {
        if has(flag) {
            _ = owner.write(place, id);
        }
    }
    if has(CLONE_CHILD_CLEARTID) {
        child.clear_on_exit.set(child_tid.cast());
    }
    child.inherit_from(thread);
    if !has(CLONE_VM) || has(CLONE_VFORK) {
        child.inherit_alternate_stack(thread);
    }
    thread.call.sequel.set(Some(Sequel::Child(child)));
    // The slice may be that of a thread which was alone. With sites all slices are that long, and the loop of the
    // thread only yields, so that the priorities decide whether the child runs first.
    if !world::with(|world| world.preemptions.are_at_sites()) {
        thread.cpu.end_slice();
    }
    Ok(id)
}

/// A child of the caller's process. With `CLONE_PIDFD`, a descriptor for it is stored at `pidfd`.
fn new_process(thread: &Thread, id: i32, flags: i32, pidfd: Ptr<i32>) -> Result<Rc<Process>> {
    let (parent, has) = (&thread.process, |flag| flags & flag == flag);
    if flags & !OF_PROCESS != 0 {
        return Err(decline(format_args!("clone({})", names::CLONE.show(flags & !OF_PROCESS)), EPERM));
    }
    require(flags & CSIGNAL <= *SIGNALS.end() && !has(CLONE_PIDFD | CLONE_PARENT_SETTID), EINVAL)?;
    parent.table().check_room_for_process()?;
    let memory = if has(CLONE_VM) { parent.memory() } else { parent.memory().fork()? };
    if has(CLONE_PIDFD) {
        thread.write(pidfd, parent.free_descriptor(0)?.0)?;
    }
    let child = parent.fork(id, memory);
    child.relations.parent_thread.set(thread.id);
    child.relations.exit_signal.set(flags & CSIGNAL);
    child.relations.suspends_parent.set(has(CLONE_VFORK));
    if has(CLONE_PIDFD) {
        super::pid::pidfd_open(thread, id, 0).expect("the child exists, and a descriptor is free");
    }
    Ok(child)
}

pub(super) fn set_tid_address(thread: &Thread, word: Ptr<u32>) -> Result<i32> {
    thread.clear_on_exit.set(word);
    Ok(thread.id)
}

pub(super) fn arch_prctl(thread: &Thread, operation: i32, address: usize) -> Result<()> {
    const ARCH_SET_FS: i32 = 0x1002;
    const ARCH_GET_FS: i32 = 0x1003;
    let base = thread.context().thread_pointer();
    match operation {
        ARCH_SET_FS => thread.context().set_thread_pointer(thread.memory, address).map_err(|_| EPERM),
        ARCH_GET_FS => thread.write(Ptr::new(address), base),
        // The C library probes for shadow stacks.
        _ => Err(EINVAL),
    }
}
