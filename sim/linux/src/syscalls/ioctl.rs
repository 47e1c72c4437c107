//! ioctl(2): the requests for any file, for terminals, and for the network interfaces.

use std::cell::Cell;
use std::net::Ipv4Addr;

use libc::{FD_CLOEXEC, Ioctl, O_ASYNC, O_NONBLOCK};
use zerocopy::IntoBytes;

use super::fcntl::{set_descriptor_flags, set_status_flags};
use crate::abi::errno::*;
use crate::abi::socket::Address;
use crate::abi::{Fd, Ptr, Result, names, structures, text_field};
use crate::fd::attached::Attached;
use crate::fd::socket::interfaces::{self, Interface};
use crate::fd::stream::StreamKind;
use crate::fd::terminal::{TERMIOS_WORDS, Terminal};
use crate::host::declined::decline;
use crate::process::Thread;

structures! {
    /// `struct ifreq`.
    struct InterfaceRequest {
        name: [u8; 16],
        value: [u8; 24],
    }

    /// `struct ifconf`.
    struct InterfaceList {
        len: i32,
        padding: i32,
        requests: usize,
    }
}

pub(super) async fn ioctl(thread: &Thread, fd: Fd, request: u32, argument: Ptr<i32>) -> Result<()> {
    let file = thread.open_file(fd)?;
    let request = Ioctl::from(request);
    // The second byte of a request, `_IOC_TYPE`, identifies the driver that it is meant for.
    let driver = |request: Ioctl| (request >> 8) & 0xFF;
    // Sets or clears a status flag, depending on the integer that the argument points to.
    let switch = |flag: i32| {
        let set = if thread.read(argument)? == 0 { 0 } else { flag };
        set_status_flags(&file, (file.flags.get() & !flag) | set)
    };

    match (request, file.socket()) {
        (libc::FIONBIO, _) => switch(O_NONBLOCK),
        (libc::FIOASYNC, _) => switch(O_ASYNC),
        (libc::FIOCLEX, _) => set_descriptor_flags(thread, fd, FD_CLOEXEC),
        (libc::FIONCLEX, _) => set_descriptor_flags(thread, fd, 0),
        // For a regular file it is the distance from the offset to the end, which can be negative.
        (libc::FIONREAD, _) if file.is_file() => {
            thread.write(argument, file.metadata().await?.len.wrapping_sub(file.offset.get()) as i32)
        }
        (libc::FIONREAD, _) => thread.write(argument, file.pollable().ok_or(ENOTTY)?.readable_bytes()? as i32),
        // As on ext4, where files cannot share extents. Callers copy the bytes instead.
        (libc::FICLONE | libc::FICLONERANGE, _) if file.is_file() => Err(EOPNOTSUPP),
        _ if file.stream().is_some_and(|stream| stream.kind() == StreamKind::Terminal) => {
            let terminal = &thread.process.tree.console.terminal;
            let before = terminal.input_modes();
            terminal_ioctl(thread, request, argument.cast())?;
            if let Some(stream) = file.downcast::<Attached>().filter(|_| terminal.input_modes() != before) {
                stream.attachment.with_user(|user| user.set_modes(terminal.input_modes()));
            }
            Ok(())
        }
        // `SIOCOUTQ` has the same number as this request for terminals.
        (libc::TIOCOUTQ, Ok(socket)) => thread.write(argument, socket.unsent_bytes() as i32),
        // A request for terminals fails on any other file on Linux too, which is how isatty(3) works.
        _ if driver(request) == driver(libc::TCGETS) => Err(ENOTTY),
        (libc::SIOCGIFCONF, Ok(_)) => list_interfaces(thread, argument.cast()),
        // Neither interface has a driver that ethtool(8) could ask.
        (libc::SIOCETHTOOL, Ok(_)) => interface_named(&thread.read(argument.cast())?).and(Err(EOPNOTSUPP)),
        (_, Ok(_)) => interface_ioctl(thread, request, argument.cast()),
        (_, Err(_)) => Err(unknown(request)),
    }
}

fn unknown(request: Ioctl) -> seedbed_core::base::Errno {
    decline(format_args!("ioctl({})", names::IOCTL.show(request as i32)), ENOTTY)
}

/// The requests of ioctl_tty(2). The terminal is not a controlling one, so it has no foreground group.
fn terminal_ioctl(thread: &Thread, request: Ioctl, argument: Ptr<u32>) -> Result<()> {
    let Terminal { settings, size } = &thread.process.tree.console.terminal;
    let get = |words: &[Cell<u32>]| {
        let values: Vec<u32> = words.iter().map(Cell::get).collect();
        thread.write_bytes(argument.cast(), values.as_bytes())
    };
    let set = |words: &[Cell<u32>]| {
        // All words are read first, so that `EFAULT` changes nothing.
        let new = (0..words.len()).map(|index| thread.read(argument.at(index))).collect::<Result<Vec<u32>>>()?;
        for (word, value) in words.iter().zip(new) {
            word.set(value);
        }
        Ok(())
    };
    match request {
        libc::TCGETS => get(&settings[..TERMIOS_WORDS]),
        libc::TCGETS2 => get(settings),
        libc::TIOCGWINSZ => get(size),
        libc::TCSETS | libc::TCSETSW | libc::TCSETSF => set(&settings[..TERMIOS_WORDS]),
        libc::TCSETS2 | libc::TCSETSW2 | libc::TCSETSF2 => set(settings),
        libc::TIOCSWINSZ => set(size),
        // tcdrain(3), tcflush(3) and tcflow(3). No output is ever waiting.
        libc::TCSBRK | libc::TCFLSH | libc::TCXONC => Ok(()),
        libc::TIOCGPGRP | libc::TIOCSPGRP | libc::TIOCGSID => Err(ENOTTY),
        _ => Err(unknown(request)),
    }
}

impl InterfaceRequest {
    /// The reply about an interface. The value is padded with zeros to the size of the union.
    fn answer(interface: &Interface, value: &[u8]) -> InterfaceRequest {
        let value = std::array::from_fn(|index| value.get(index).copied().unwrap_or(0));
        InterfaceRequest { name: text_field(interface.name), value }
    }
}

fn sockaddr(ip: Ipv4Addr) -> Vec<u8> {
    Address::Inet((ip, 0).into()).to_bytes()
}

/// `SIOCGIFCONF`, which lists the IPv4 address of each interface. If the buffer is null, it only stores the length that
/// is needed: see netdevice(7).
fn list_interfaces(thread: &Thread, at: Ptr<InterfaceList>) -> Result<()> {
    let list = thread.read(at)?;
    let requests = interfaces::all().map(|interface| {
        let (ip, _) = interface.ipv4;
        InterfaceRequest::answer(&interface, &sockaddr(ip))
    });
    let mut count = requests.len();
    if list.requests != 0 {
        count = count.min(list.len.max(0) as usize / size_of::<InterfaceRequest>());
        thread.write_bytes(Ptr::new(list.requests), requests[..count].as_bytes())?;
    }
    thread.write(at, InterfaceList { len: (count * size_of::<InterfaceRequest>()) as i32, ..list })
}

/// The requests of netdevice(7) that read a property.
fn interface_ioctl(thread: &Thread, request: Ioctl, at: Ptr<InterfaceRequest>) -> Result<()> {
    let property: fn(&Interface) -> Vec<u8> = match request {
        libc::SIOCGIFNAME | libc::SIOCGIFINDEX => |it| it.index.as_bytes().to_vec(),
        libc::SIOCGIFFLAGS => |it| (it.flags as u16).as_bytes().to_vec(),
        libc::SIOCGIFMTU => |it| it.mtu.as_bytes().to_vec(),
        libc::SIOCGIFADDR => |it| sockaddr(it.ipv4.0),
        libc::SIOCGIFBRDADDR => |it| sockaddr(it.broadcast.unwrap_or(Ipv4Addr::UNSPECIFIED)),
        libc::SIOCGIFNETMASK => |it| {
            let (_, prefix_len) = it.ipv4;
            sockaddr(Ipv4Addr::from_bits(u32::MAX << (32 - prefix_len)))
        },
        libc::SIOCGIFHWADDR => |it| [it.hardware_type.as_bytes(), &it.hardware_address].concat(),
        _ => return Err(unknown(request)),
    };

    let asked = thread.read(at)?;
    // `SIOCGIFNAME` selects the interface by its index, and all other requests by its name.
    let interface = if request == libc::SIOCGIFNAME { interface_numbered(&asked) } else { interface_named(&asked) }?;
    thread.write(at, InterfaceRequest::answer(&interface, &property(&interface)))
}

fn interface_named(asked: &InterfaceRequest) -> Result<Interface> {
    let name = asked.name.split(|byte| *byte == 0).next();
    interfaces::all().into_iter().find(|interface| name == Some(interface.name.as_bytes())).ok_or(ENODEV)
}

fn interface_numbered(asked: &InterfaceRequest) -> Result<Interface> {
    interfaces::all().into_iter().find(|interface| asked.value.starts_with(interface.index.as_bytes())).ok_or(ENODEV)
}
