//! The tables in `/proc/net`, in the formats of proc_pid_net(5), which ss(8), netstat(8) and lsof(8) read.
//!
//! The tables of sockets list those that some process has open. A connection that is waiting to be accepted, or that
//! only the kernel still holds, is left out.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use libc::{AF_INET, AF_INET6, SOCK_DGRAM, SOCK_STREAM};

use super::Generated;
use crate::abi::socket::Address;
use crate::fd::socket::inet::InetSocket;
use crate::fd::socket::{Socket, interfaces};
use crate::process::Thread;

pub(super) const FILES: &[Generated] = &[
    ("proc/net/dev", |_| devices()),
    ("proc/net/route", |_| routes()),
    ("proc/net/tcp", |thread| table(thread, AF_INET, SOCK_STREAM)),
    ("proc/net/tcp6", |thread| table(thread, AF_INET6, SOCK_STREAM)),
    ("proc/net/udp", |thread| table(thread, AF_INET, SOCK_DGRAM)),
    ("proc/net/udp6", |thread| table(thread, AF_INET6, SOCK_DGRAM)),
];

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
    let [_, interfaces::Interface { name, ipv4: (address, prefix), .. }] = interfaces::all();
    let mask = (u32::MAX << (32 - prefix)).to_be();
    let network = address.to_bits().to_be() & mask;
    format!("{heading}\n{name}\t{network:08X}\t00000000\t0001\t0\t0\t0\t{mask:08X}\t0\t0\t0\n")
}

fn table(thread: &Thread, family: i32, style: i32) -> String {
    // The rows are keyed by inode, because several descriptors and processes may share one socket.
    let mut rows = BTreeMap::new();
    for process in thread.process.table().select(|_| true) {
        for (_, file) in process.descriptors.borrow().files() {
            let is_wanted = |socket: &&InetSocket| (socket.kind().family, socket.kind().style) == (family, style);
            if let Some(row) = file.downcast::<InetSocket>().filter(is_wanted).and_then(row) {
                // Programs see each inode number plus one: see `abi::stat::inode_number`.
                rows.insert(file.anonymous_inode() + 1, (row, process.user.get().effective));
            }
        }
    }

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
