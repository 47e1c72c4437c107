//! clone(2), fork(2) and vfork(2), and the calls with which the C library sets up a new thread.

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
use crate::process::{FollowUp, Process, Thread};

/// The flags that must accompany `CLONE_THREAD`. Linux requires only `CLONE_VM` and `CLONE_SIGHAND`, but here the
/// threads of a process also share their descriptors and their working directory.
const THREAD_FLAGS: i32 = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SIGHAND;

/// The flags that are simulated for a new process. A call with any other flag is declined.
const PROCESS_FLAGS: i32 = CSIGNAL
    | CLONE_VM
    | CLONE_VFORK
    | CLONE_PIDFD
    | CLONE_SETTLS
    | CLONE_PARENT_SETTID
    | CLONE_CHILD_SETTID
    | CLONE_CHILD_CLEARTID;

/// fork(2), or vfork(2) if `flags` has `CLONE_VM` and `CLONE_VFORK`.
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
    let has = |flag| flags & flag == flag;
    let table = thread.process.table();
    if has(CLONE_THREAD) {
        // That a thread needs a stack of its own is a rule of the simulator. Linux's system call does not check it.
        require(has(THREAD_FLAGS) && stack != 0 && !has(CLONE_PIDFD), EINVAL)?;
    }
    table.check_room_for_thread(&thread.process)?;

    // Without a stack of its own, as after fork(2), the child starts with the caller's stack pointer.
    let stack = if stack == 0 { thread.context().stack() } else { stack };
    let mut context = thread.context().child(stack);
    if has(CLONE_SETTLS) {
        context.set_thread_pointer(thread.memory, tls).map_err(|_| EPERM)?;
    }

    let id = table.next_id();
    let process = if has(CLONE_THREAD) { thread.process.clone() } else { new_process(thread, id, flags, parent_tid)? };
    let child = Thread::new(process, id, context);

    // Linux ignores a bad pointer in both cases. The second store goes to the child's memory.
    if has(CLONE_PARENT_SETTID) {
        _ = thread.write(parent_tid, id);
    }
    if has(CLONE_CHILD_SETTID) {
        _ = child.write(child_tid, id);
    }
    if has(CLONE_CHILD_CLEARTID) {
        child.clear_on_exit.set(child_tid.cast());
    }
    child.inherit_from(thread);
    // A child that runs beside its parent in the same memory must not use the same signal stack: see sigaltstack(2).
    if !has(CLONE_VM) || has(CLONE_VFORK) {
        child.inherit_alternate_stack(thread);
    }
    // The caller's main loop starts the child after this call.
    thread.call.follow_up.set(Some(FollowUp::Child(child)));

    // A thread that was alone has a very long time slice. End it, so that the child can start. A run that preempts at
    // breakpoints does not schedule by slices: see `exec::slices`. There the caller yields after this call, and the
    // priorities decide whether the child runs first.
    if !world::with(|world| world.preemptions.are_at_sites()) {
        thread.cpu.end_slice();
    }
    Ok(id)
}

/// Creates a child of the caller's process. With `CLONE_PIDFD`, a descriptor for the child is stored at `pidfd`.
fn new_process(thread: &Thread, id: i32, flags: i32, pidfd: Ptr<i32>) -> Result<Rc<Process>> {
    let parent = &thread.process;
    let has = |flag| flags & flag == flag;
    if flags & !PROCESS_FLAGS != 0 {
        return Err(decline(format_args!("clone({})", names::CLONE.show(flags & !PROCESS_FLAGS)), EPERM));
    }
    // The low byte is the signal that the parent gets when the child ends.
    require(flags & CSIGNAL <= *SIGNALS.end(), EINVAL)?;
    // Both of these flags store their result at `parent_tid`.
    require(!has(CLONE_PIDFD | CLONE_PARENT_SETTID), EINVAL)?;
    parent.table().check_room_for_process()?;

    let memory = if has(CLONE_VM) { parent.memory() } else { parent.memory().fork()? };
    if has(CLONE_PIDFD) {
        // The store can fail, so it comes before the child is created. The descriptor itself is opened after the fork,
        // so that the child does not inherit it.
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

/// arch_prctl(2). The base of the FS segment is the thread pointer, through which a thread finds its thread-locals.
pub(super) fn arch_prctl(thread: &Thread, operation: i32, address: usize) -> Result<()> {
    const ARCH_SET_FS: i32 = 0x1002;
    const ARCH_GET_FS: i32 = 0x1003;
    let base = thread.context().thread_pointer();
    match operation {
        ARCH_SET_FS => thread.context().set_thread_pointer(thread.memory, address).map_err(|_| EPERM),
        ARCH_GET_FS => thread.write(Ptr::new(address), base),
        // The C library tests for shadow stacks with this call, which is not worth reporting. So no operation is listed
        // as declined, not even one that Linux supports, such as `ARCH_SET_GS`.
        _ => Err(EINVAL),
    }
}
