//! The tables in `/proc/PID/net`, which ss(8), netstat(8) and lsof(8) read, and the interfaces in `/sys/class/net`.
//! Their formats are those of proc_pid_net(5) and of Linux's `sysfs-class-net`.
//!
//! The tables of sockets list those that some process has open. A connection that is waiting to be accepted, or that
//! only the kernel still holds, is left out.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use libc::{AF_INET, AF_INET6, SOCK_DGRAM, SOCK_STREAM};
use seedbed_core::devices::disk::path_from_bytes;

use super::table::{Directories, Generated};
use crate::abi::socket::{Address, UnixName};
use crate::fd::socket::Socket;
use crate::fd::socket::inet::InetSocket;
use crate::fd::socket::interfaces::{self, Interface, LOOPBACK_INDEX};
use crate::fd::socket::unix::UnixSocket;
use crate::fd::stream::Pollable;
use crate::process::Thread;

/// The paths are relative to the directory of a process.
pub(super) const FILES: &[Generated] = &[
    ("net/dev", |_| devices()),
    ("net/if_inet6", |_| ipv6_addresses()),
    ("net/route", |_| routes()),
    ("net/tcp", |thread| table(thread, AF_INET, SOCK_STREAM)),
    ("net/tcp6", |thread| table(thread, AF_INET6, SOCK_STREAM)),
    ("net/udp", |thread| table(thread, AF_INET, SOCK_DGRAM)),
    ("net/udp6", |thread| table(thread, AF_INET6, SOCK_DGRAM)),
    ("net/unix", unix_table),
];

pub(super) const INTERFACES: Directories<Interface> = Directories {
    parent: "sys/class/net",
    members: |_| interfaces::all().map(|interface| (interface.name.to_owned(), interface)).into(),
    files: &[
        ("addr_len", |it| format!("{}\n", it.hardware_address.len())),
        ("address", |it| it.hardware_address.map(|byte| format!("{byte:02x}")).join(":") + "\n"),
        ("carrier", |_| "1\n".into()),
        // Linux derives `IFF_RUNNING` from `operstate`, and does not store it.
        ("flags", |it| format!("{:#x}\n", it.flags & !libc::IFF_RUNNING)),
        ("ifindex", |it| format!("{}\n", it.index)),
        ("iflink", |it| format!("{}\n", it.index)),
        ("mtu", |it| format!("{}\n", it.mtu)),
        ("operstate", |it| if it.index == LOOPBACK_INDEX { "unknown\n" } else { "up\n" }.into()),
        ("type", |it| format!("{}\n", it.hardware_type)),
    ],
};

const HEADING: &str =
    "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode";

// From Linux's `tcp_states.h`. A UDP socket is `ESTABLISHED` if it is connected, and otherwise `CLOSE`.
const ESTABLISHED: u8 = 1;
const CLOSE: u8 = 7;

/// Traffic is not counted for each interface, so all counters are 0.
fn devices() -> String {
    let heading = "Inter-|   Receive                                                |  Transmit\n \
                   face |bytes    packets errs drop fifo frame compressed multicast\
                   |bytes    packets errs drop fifo colls carrier compressed\n";
    let rows = interfaces::all().map(|interface| format!("{:>6}:{}\n", interface.name, " 0".repeat(16)));
    heading.to_owned() + &rows.concat()
}

/// The only route is that to the network of the cluster.
fn routes() -> String {
    let heading = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT";
    let [_, Interface { name, ipv4: (address, prefix), .. }] = interfaces::all();
    let mask = (u32::MAX << (32 - prefix)).to_be();
    let network = address.to_bits().to_be() & mask;
    format!("{heading}\n{name}\t{network:08X}\t00000000\t0001\t0\t0\t0\t{mask:08X}\t0\t0\t0\n")
}

/// The columns are the address, the interface's index, the prefix length, the scope, the flags (here always
/// `IFA_F_PERMANENT`) and the interface's name.
fn ipv6_addresses() -> String {
    const HOST_SCOPE: u8 = 0x10;
    let row = |Interface { index, name, ipv6: (ip, prefix), .. }| {
        let scope = if index == LOOPBACK_INDEX { HOST_SCOPE } else { 0 };
        format!("{:032x} {index:02x} {prefix:02x} {scope:02x} 80 {name:>8}\n", ip.to_bits())
    };
    interfaces::all().map(row).concat()
}

/// Describes the open sockets of one type, each with the user of a process that has it. The keys are their inodes,
/// because several descriptors and processes may share one socket.
fn open_sockets<S: Pollable, T>(thread: &Thread, describe: impl Fn(&S) -> Option<T>) -> BTreeMap<u64, (T, u32)> {
    let mut rows = BTreeMap::new();
    for process in thread.process.table().select(|_| true) {
        for (_, file) in process.descriptors.borrow().files() {
            if let Some(row) = file.downcast::<S>().and_then(&describe) {
                // Programs see each inode number plus one: see `abi::stat::inode_number`.
                rows.insert(file.anonymous_inode() + 1, (row, process.user.get().effective));
            }
        }
    }
    rows
}

fn unix_table(thread: &Thread) -> String {
    /// `__SO_ACCEPTCON`.
    const LISTENING: u32 = 1 << 16;
    // From Linux's `socket_state`.
    const UNCONNECTED: u8 = 1;
    const CONNECTED: u8 = 3;

    let rows = open_sockets(thread, |socket: &UnixSocket| {
        let flags = if socket.is_listening() { LISTENING } else { 0 };
        let state = if socket.peer().is_ok() { CONNECTED } else { UNCONNECTED };
        let name = match socket.name() {
            Address::Unix(UnixName::Path(path)) => format!(" {}", path_from_bytes(&path)),
            Address::Unix(UnixName::Abstract(name)) => format!(" @{}", path_from_bytes(&name).replace('\0', "@")),
            _ => String::new(),
        };
        Some((format!("{flags:08X} {:04X} {state:02X}", socket.kind().style), name))
    });

    let mut text = "Num       RefCount Protocol Flags    Type St Inode Path\n".to_owned();
    for (inode, ((row, name), _)) in rows {
        _ = writeln!(text, "0000000000000000: 00000002 00000000 {row} {inode}{name}");
    }
    text
}

fn table(thread: &Thread, family: i32, style: i32) -> String {
    let is_wanted = |socket: &InetSocket| (socket.kind().family, socket.kind().style) == (family, style);
    let rows = open_sockets(thread, |socket| if is_wanted(socket) { row(socket) } else { None });

    let mut text = format!("{HEADING}\n");
    for (index, (inode, (row, user))) in rows.into_iter().enumerate() {
        _ = writeln!(text, "{index:4}: {row} 00:00000000 00000000 {user:5}        0 {inode} 1 0000000000000000");
    }
    text
}

/// The addresses, the state and the queues of a socket. Returns `None` for the sockets that Linux does not list: a
/// closed TCP socket, and an unbound UDP socket.
fn row(socket: &InetSocket) -> Option<String> {
    let Address::Inet(local) = socket.name() else { return None };
    let peer = if let Ok(Address::Inet(peer)) = socket.peer() { Some(peer) } else { None };
    let state = match socket.0.tcp_info() {
        Ok(info) if info.state == CLOSE => return None,
        Ok(info) => info.state,
        // It is a UDP socket.
        Err(_) if local.port() == 0 => return None,
        Err(_) if peer.is_some() => ESTABLISHED,
        Err(_) => CLOSE,
    };

    let local = hexadecimal(local);
    // A missing peer is all zeros, in the width of the socket's address family.
    let peer = peer.map_or_else(|| local.replace(|digit| digit != ':', "0"), hexadecimal);
    let received = if socket.is_listening() { 0 } else { socket.0.readable_bytes() };
    Some(format!("{local} {peer} {state:02X} {:08X}:{received:08X}", socket.unsent_bytes()))
}

/// Linux prints each 32-bit word of an address in the byte order of the processor.
fn hexadecimal(address: SocketAddr) -> String {
    let bytes = match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let words: String = bytes.as_chunks().0.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word))).collect();
    format!("{words}:{:04X}", address.port())
}
