//! The start and the end of threads.

use libc::{CLONE_CHILD_CLEARTID, CLONE_CHILD_SETTID, CLONE_PARENT_SETTID, CLONE_SETTLS};

use crate::abi::errno::*;
use crate::abi::{Ptr, Result, require};
use crate::monitor::failures::{check_for_deadlock, fail_linking};
use crate::process::futex::{ANY_BITS, Key};
use crate::process::{ExitStatus, Thread, next_id};

/// What the threads of a process must share.
const SHARED: i32 = libc::CLONE_VM | libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_SIGHAND;

/// Fails the run. A program that cannot start its helper does not do what it does in production, so an error would
/// only hide that.
pub(super) fn refuse_child(thread: &Thread) -> Result<i32> {
    Err(thread.refuse(
        "a program has no child processes: switch off the feature that starts them, such as snapshots in the \
         background, or make the other program a node of its own",
    ))
}

/// clone(2) of a thread. The C library has made its stack and its thread-locals.
pub(super) fn clone(
    thread: &Thread,
    flags: i32,
    stack: usize,
    [parent_tid, child_tid]: [Ptr<i32>; 2],
    tls: usize,
) -> Result<i32> {
    let has = |flag| flags & flag == flag;
    if !has(libc::CLONE_THREAD) {
        return refuse_child(thread);
    }
    require(has(SHARED) && stack != 0, EINVAL)?;
    require((thread.process.thread_count() as u64) < thread.process.limits.soft(libc::RLIMIT_NPROC), EAGAIN)?;
    let mut context = thread.context().child(stack);
    if has(CLONE_SETTLS) {
        context.set_thread_pointer(thread.memory, tls).map_err(|_| EPERM)?;
    }
    let id = next_id();
    // Linux ignores a bad pointer here.
    for (flag, place) in [(CLONE_PARENT_SETTID, parent_tid), (CLONE_CHILD_SETTID, child_tid)] {
        if has(flag) {
            _ = thread.write(place, id);
        }
    }
    let child = Thread::new(thread.process.clone(), id, thread.memory, context);
    if has(CLONE_CHILD_CLEARTID) {
        child.clear_on_exit.set(child_tid.cast());
    }
    child.name.replace(thread.name.borrow().clone());
    child.scheduling.set(thread.scheduling.get());
    child.set_blocked(thread.blocked());
    thread.call.child.set(Some(child));
    // Either thread may run next, and the slice may be that of a thread which was alone.
    thread.cpu.end_slice();
    Ok(id)
}

pub(super) async fn exit(thread: &Thread, code: i32) -> Result<()> {
    if thread.process.thread_count() == 1 {
        return exit_group(thread, code).await;
    }
    _ = thread.release_robust_futexes();
    thread.leave_process();
    // `pthread_join` waits for this word.
    let word = thread.clear_on_exit.get();
    if thread.write(word, 0).is_ok() {
        thread.process.futexes.wake(Key::Address(word.address), 1, ANY_BITS);
    }
    check_for_deadlock(&thread.process);
    Ok(())
}

pub(super) async fn exit_group(thread: &Thread, code: i32) -> Result<()> {
    let process = &thread.process;
    if code != 0 && thread.is_in_linker() {
        fail_linking(process);
    }
    // Another program of the node may wait for a robust mutex in a shared mapping.
    for each in process.threads() {
        _ = each.release_robust_futexes();
    }
    _ = process.memory.save_stores(thread.memory).await;
    process.end(ExitStatus::Exited(code as u8));
    Ok(())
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
