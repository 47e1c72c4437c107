//! The start and the end of threads.

use libc::{CLONE_CHILD_CLEARTID, CLONE_CHILD_SETTID, CLONE_PARENT_SETTID, CLONE_SETTLS};

use crate::abi::errno::*;
use crate::abi::{Result, require};
use crate::monitor::failures::{check_for_deadlock, fail_linking};
use crate::process::futex::{ANY_BITS, Key};
use crate::process::{ExitStatus, Thread, next_id};

/// What the threads of a process must share.
const SHARED: i32 = libc::CLONE_VM | libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_SIGHAND;

/// clone(2) of a thread. The C library has made its stack and its thread-locals.
pub(super) fn clone(
    thread: &Thread,
    flags: i32,
    stack: usize,
    parent_tid: usize,
    child_tid: usize,
    tls: usize,
) -> Result {
    let has = |flag| flags & flag == flag;
    require(has(SHARED) && stack != 0, EINVAL)?;
    let mut context = thread.context().child(stack);
    if has(CLONE_SETTLS) {
        context.set_thread_pointer(thread.memory, tls).map_err(|_| EPERM)?;
    }
    let id = next_id();
    if has(CLONE_PARENT_SETTID) {
        thread.write_optional(parent_tid, id)?;
    }
    if has(CLONE_CHILD_SETTID) {
        thread.write_optional(child_tid, id)?;
    }
    let child = Thread::new(thread.process.clone(), id, thread.memory, context);
    if has(CLONE_CHILD_CLEARTID) {
        child.clear_on_exit.set(child_tid);
    }
    child.name.replace(thread.name.borrow().clone());
    child.signals.blocked.set(thread.signals.blocked.get());
    thread.call.child.set(Some(child));
    // Either thread may run next, and the slice may be that of a thread which was alone.
    thread.cpu.end_slice();
    Ok(id as usize)
}

pub(super) fn exit(thread: &Thread, code: u8) -> Result {
    thread.leave_process();
    if thread.process.thread_count() == 0 {
        return exit_group(thread, code);
    }
    // `pthread_join` waits for this word.
    let address = thread.clear_on_exit.get();
    if thread.memory.write(address, 0u32).is_ok() {
        thread.process.futexes.wake(Key::Address(address), 1, ANY_BITS);
    }
    check_for_deadlock(&thread.process);
    Ok(0)
}

pub(super) fn exit_group(thread: &Thread, code: u8) -> Result {
    if code != 0 && thread.is_in_linker() {
        fail_linking(&thread.process);
    }
    thread.process.end(ExitStatus::Exited(code));
    Ok(0)
}

pub(super) fn sched_yield(thread: &Thread) -> Result {
    thread.cpu.end_slice();
    Ok(0)
}

pub(super) fn set_tid_address(thread: &Thread, address: usize) -> Result {
    thread.clear_on_exit.set(address);
    Ok(thread.id as usize)
}

pub(super) fn arch_prctl(thread: &Thread, operation: usize, address: usize) -> Result {
    const ARCH_SET_FS: usize = 0x1002;
    // The C library probes for shadow stacks.
    require(operation == ARCH_SET_FS, EINVAL)?;
    thread.context().set_thread_pointer(thread.memory, address).map(|()| 0).map_err(|_| EPERM)
}
