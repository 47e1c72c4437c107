//! The fault `errno`: which errors fit a call, and what else Linux does when it returns them.

use seedbed_core::api::node;
use seedbed_core::base::Errno;
use seedbed_core::observation::errnos::{Circumstance, EnteredCall};

use crate::abi::errno::{self, ECONNRESET, EPIPE, ETIMEDOUT};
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
    if let Some(&PathArg { at, path }) = files_in(call, args).first() {
        match read_path(thread, path).ok() {
            Some(path) => circumstances.extend(is_on_disk(&path).then_some(Circumstance::OnDisk)),
            None => circumstances.extend(thread.file(at).iter().flat_map(|file| circumstances_of(file))),
        }
    }
    let flags = match call {
        Sysno::creat => libc::O_CREAT,
        Sysno::open => args[1] as i32,
        Sysno::openat => args[2] as i32,
        _ => 0,
    };
    circumstances.extend((flags & libc::O_CREAT != 0).then_some(Circumstance::Writing));
    EnteredCall { node: node::this(), name: call.name(), circumstances, error: None }
}

fn is_on_disk(path: &str) -> bool {
    !["/dev/", "/proc/", "/sys/"].iter().any(|top| path.starts_with(top))
}

fn circumstances_of(file: &OpenFile) -> Vec<Circumstance> {
    let state = file.downcast::<InetSocket>().and_then(|socket| socket.0.tcp_info().ok()).map(|info| info.state);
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
    // close(2) releases the descriptor whatever it returns. On a broken connection, the call itself raises `SIGPIPE`.
    if call == Sysno::close || break_connection(thread, Fd(args[0] as i32), error) {
        dispatch(thread, call, args).await?;
    }
    Err(error)
}

/// Ends the connection of a descriptor if the error says that it is lost, and returns whether it has done so.
fn break_connection(thread: &Thread, descriptor: Fd, error: Errno) -> bool {
    let file = thread.file(descriptor).ok().filter(|_| [ECONNRESET, EPIPE, ETIMEDOUT].contains(&error));
    let socket = file.as_ref().and_then(|file| file.downcast::<InetSocket>());
    socket.is_some_and(|socket| socket.0.peer_addr().is_ok() && socket.0.break_with(error).is_ok())
}
