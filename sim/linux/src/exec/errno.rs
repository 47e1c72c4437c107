//! Fails system calls for the fault `errno`.
//!
//! The fault injects only errors that Linux could return: `ENOSPC` fits a write to the disk, for example, but not a
//! write to a socket. So [`describe`] first lists the [circumstances](Circumstance) of a call for the injector. If the
//! injector chooses an error, [`fail`] returns it, with the side effects that the error has on Linux.

use seedbed_core::api::node;
use seedbed_core::base::Errno;
use seedbed_core::observation::errnos::{Circumstance, EnteredCall};
use seedbed_core::observation::families::family_of;
use seedbed_core::world;

use crate::abi::errno::{self, ECONNRESET, EIO, EPIPE, ETIMEDOUT};
use crate::abi::{Fd, Result, Sysno};
use crate::fd::socket::inet::InetSocket;
use crate::fd::{Object, OpenFile};
use crate::paths::{PathArg, read_path};
use crate::process::Thread;
use crate::syscalls::{dispatch, files_in};

// Linux's numbers for the states of TCP.
const TCP_ESTABLISHED: u8 = 1;
const TCP_CLOSE: u8 = 7;

/// Describes the call that a thread is about to make.
pub(super) fn describe(thread: &Thread, call: Sysno, args: [usize; 6]) -> EnteredCall {
    let mut circumstances = Vec::new();
    // Only the first file of a call counts. It is named by a path, or else by the descriptor `at` alone.
    if let Some(&PathArg { at, path }) = files_in(call, args).first() {
        if let Ok(path) = read_path(thread, path) {
            if is_on_disk(&path) {
                circumstances.push(Circumstance::OnDisk);
            }
        } else if let Ok(file) = thread.file(at) {
            // Without a path, the call acts on the descriptor.
            circumstances = circumstances_of(&file);
        }
    }
    if may_create_file(call, args) {
        circumstances.push(Circumstance::Writing);
    }
    EnteredCall { node: node::this(), name: call.name(), circumstances, error: None }
}

fn may_create_file(call: Sysno, args: [usize; 6]) -> bool {
    let flags = match call {
        Sysno::creat => libc::O_CREAT,
        Sysno::open => args[1] as i32,
        Sysno::openat => args[2] as i32,
        _ => 0,
    };
    flags & libc::O_CREAT != 0
}

fn is_on_disk(path: &str) -> bool {
    !["/dev/", "/proc/", "/sys/"].iter().any(|top| path.starts_with(top))
}

/// The state of the connection, if the file is a TCP socket.
fn tcp_state(file: &OpenFile) -> Option<u8> {
    let InetSocket(socket) = file.downcast::<InetSocket>()?;
    let info = socket.tcp_info().ok()?;
    Some(info.state)
}

/// The circumstances of a call that acts on an open file.
fn circumstances_of(file: &OpenFile) -> Vec<Circumstance> {
    let state = tcp_state(file);
    let is_stored = matches!(file.object, Object::Regular(_) | Object::ReadOnly(_) | Object::Directory(_));
    let all = [
        (Circumstance::OnDisk, is_stored && file.opened_as.get().is_none_or(|path| is_on_disk(path))),
        (Circumstance::Writing, file.is_writable()),
        (Circumstance::OnSocket, file.socket().is_ok()),
        (Circumstance::Unconnected, state == Some(TCP_CLOSE)),
        (Circumstance::Connected, state == Some(TCP_ESTABLISHED)),
        (Circumstance::Blocking, file.pollable().is_some() && !file.has(libc::O_NONBLOCK)),
    ];
    all.into_iter().filter_map(|(circumstance, holds)| holds.then_some(circumstance)).collect()
}

/// Answers a call with the error of this name.
#[cold]
pub(super) async fn fail(thread: &Thread, call: Sysno, args: [usize; 6], name: &str) -> Result {
    let error = errno::named(name).expect("the injector has checked the name");
    // A sync reports `EIO` because the writeback has failed, after which Linux counts the pages as clean.
    if error == EIO
        && matches!(call, Sysno::fsync | Sysno::fdatasync)
        && let Object::Regular(regular) = &thread.open_file(Fd(args[0] as i32))?.object
    {
        regular.file.fail_sync().await?;
    }
    count_disk_error(&describe(thread, call, args));
    let must_perform_call = match call {
        // close(2) releases the descriptor whatever it returns.
        Sysno::close => true,
        // An error such as `ECONNRESET` really breaks the connection. The call is then performed, so that it fails by
        // itself and raises `SIGPIPE` where Linux would. Any other error replaces the call.
        _ => break_connection(thread, Fd(args[0] as i32), error),
    };
    if must_perform_call {
        dispatch(thread, call, args).await?;
    }
    Err(error)
}

/// Counts a failed call on a file as a read error or a write error, so that checks can tell it from an error that the
/// program has caused itself.
fn count_disk_error(call: &EnteredCall) {
    if !call.circumstances.contains(&Circumstance::OnDisk) {
        return;
    }
    let only_reads = match family_of(call.name)[0].as_str() {
        "read" | "stat" | "getdents64" | "execve" => true,
        "open" => !call.circumstances.contains(&Circumstance::Writing),
        _ => false,
    };
    world::with(|world| {
        let counter = if only_reads { &mut world.effects.read_errors } else { &mut world.effects.write_errors };
        *counter += 1;
    });
}

/// Ends the connection of a descriptor if the error says that it is lost, and returns whether it has done so.
fn break_connection(thread: &Thread, descriptor: Fd, error: Errno) -> bool {
    if ![ECONNRESET, EPIPE, ETIMEDOUT].contains(&error) {
        return false;
    }
    let Ok(file) = thread.file(descriptor) else { return false };
    let Some(InetSocket(socket)) = file.downcast::<InetSocket>() else { return false };
    let is_connected = socket.peer_addr().is_ok();
    if !is_connected {
        return false;
    }
    socket.break_with(error).is_ok()
}
