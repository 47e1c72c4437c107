//! getsockopt(2) and setsockopt(2).
//!
//! An option that is one integer is a [`Setting`], which the socket stores. This file handles the other options that
//! all sockets have, and passes those of one family to the socket.

use std::time::Duration;

use libc::{
    SO_ACCEPTCONN, SO_DOMAIN, SO_ERROR, SO_LINGER, SO_PROTOCOL, SO_RCVTIMEO, SO_SNDLOWAT, SO_SNDTIMEO, SO_TYPE,
    SOL_SOCKET,
};
use seedbed_core::api::net::socket::Setting;
use seedbed_core::base::Errno;
use zerocopy::{FromBytes, IntoBytes};

use super::OutBuffer;
use crate::abi::errno::*;
use crate::abi::socket::bytes_at;
use crate::abi::time::Timeval;
use crate::abi::{Fd, Ptr, Result, names, require};
use crate::fd::OpenFile;
use crate::fd::socket::{OptionName, Socket};
use crate::host::declined::decline;
use crate::process::Thread;

/// No option that is simulated has a longer value.
const MAX_VALUE: usize = 256;

fn unknown(call: &str, (level, name): OptionName) -> Errno {
    decline(format_args!("{call}({}, {})", names::LEVEL.show(level), names::socket_option(level, name)), ENOPROTOOPT)
}

pub(in crate::syscalls) fn getsockopt(thread: &Thread, fd: Fd, option: OptionName, into: OutBuffer) -> Result<()> {
    let file = thread.open_file(fd)?;
    let value = value_of(&file, file.socket()?, option)?;
    // Unlike for an address, the stored length is that of the truncated value.
    let len = into.store_part(thread, &value)?;
    into.store_len(thread, len)
}

/// The value of an option, in the bytes that getsockopt(2) stores.
fn value_of(file: &OpenFile, socket: &dyn Socket, option: OptionName) -> Result<Vec<u8>> {
    let timeout = |span: Option<Duration>| Ok(Timeval::from(span.unwrap_or_default()).as_bytes().to_vec());
    let integer = match option {
        (SOL_SOCKET, SO_DOMAIN) => socket.kind().family,
        (SOL_SOCKET, SO_TYPE) => socket.kind().style,
        (SOL_SOCKET, SO_PROTOCOL) => socket.kind().protocol,
        (SOL_SOCKET, SO_ACCEPTCONN) => socket.is_listening().into(),
        (SOL_SOCKET, SO_ERROR) => socket.take_error().map_or(0, |Errno(number)| number),
        // This option cannot be changed on Linux, and the next two only with privileges.
        (SOL_SOCKET, SO_SNDLOWAT) => 1,
        (SOL_SOCKET, libc::SO_DEBUG | libc::SO_MARK) => 0,
        (SOL_SOCKET, SO_RCVTIMEO) => return timeout(file.timeouts.get().receive),
        (SOL_SOCKET, SO_SNDTIMEO) => return timeout(file.timeouts.get().send),
        (SOL_SOCKET, SO_LINGER) => {
            let seconds = socket.get(Setting::Linger)?;
            // A `struct linger`. The setting is -1 while lingering is off.
            let is_on = i32::from(seconds >= 0);
            return Ok([is_on, seconds.max(0)].as_bytes().to_vec());
        }
        _ => match Setting::named(option) {
            Some(setting) => socket.get(setting)?,
            None => return socket.get_other(option).unwrap_or_else(|| Err(unknown("getsockopt", option))),
        },
    };
    Ok(integer.as_bytes().to_vec())
}

pub(in crate::syscalls) fn setsockopt(
    thread: &Thread,
    fd: Fd,
    option: OptionName,
    at: Ptr<u8>,
    len: i32,
) -> Result<()> {
    let file = thread.open_file(fd)?;
    let socket = file.socket()?;
    let len = usize::try_from(len).map_err(|_| EINVAL)?;
    let value = thread.read_bytes(at, len.min(MAX_VALUE))?;
    if let Some(result) = socket.set_other(option, &value) {
        return result;
    }

    let integer_at = |offset| bytes_at(&value, offset).map(i32::from_ne_bytes);
    match (option, Setting::named(option)) {
        ((SOL_SOCKET, name @ (SO_RCVTIMEO | SO_SNDTIMEO)), _) => set_timeout(&file, name, &value),
        // These options are read-only.
        ((SOL_SOCKET, SO_DOMAIN | SO_TYPE | SO_PROTOCOL | SO_ACCEPTCONN | SO_ERROR | SO_SNDLOWAT), _) => {
            Err(ENOPROTOOPT)
        }
        // These need `CAP_NET_ADMIN`, except to turn debugging off.
        ((SOL_SOCKET, libc::SO_DEBUG), _) => require(integer_at(0)? == 0, EACCES),
        ((SOL_SOCKET, libc::SO_SNDBUFFORCE | libc::SO_RCVBUFFORCE | libc::SO_MARK), _) => Err(EPERM),
        (_, Some(Setting::Linger)) => {
            // A `struct linger` has a flag and a number of seconds. Linux treats a negative number as a very long time.
            let seconds = (integer_at(4)? as u32).min(i32::MAX as u32) as i32;
            let is_on = integer_at(0)? != 0;
            socket.set(Setting::Linger, if is_on { seconds } else { -1 })
        }
        // An option of IPv4 may be given as one byte.
        ((libc::SOL_IP, _), Some(setting)) if (1..4).contains(&value.len()) => socket.set(setting, value[0].into()),
        (_, Some(setting)) => socket.set(setting, integer_at(0)?),
        (_, None) => Err(unknown("setsockopt", option)),
    }
}

/// Sets `SO_RCVTIMEO` or `SO_SNDTIMEO`. As in Linux's `sock_set_timeout`, zero means no timeout, and a negative time
/// means an immediate one.
fn set_timeout(file: &OpenFile, name: i32, value: &[u8]) -> Result<()> {
    let (time, _) = Timeval::read_from_prefix(value).map_err(|_| EINVAL)?;
    require((0..1_000_000).contains(&time.micros), EDOM)?;
    let timeout = match time.duration() {
        Ok(span) if span.is_zero() => None,
        Ok(span) => Some(span),
        Err(_) => Some(Duration::ZERO),
    };

    let mut timeouts = file.timeouts.get();
    if name == SO_SNDTIMEO {
        timeouts.send = timeout;
    } else {
        timeouts.receive = timeout;
    }
    file.timeouts.set(timeouts);
    Ok(())
}
