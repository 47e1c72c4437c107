//! The routing socket of rtnetlink(7), as far as getifaddrs(3), getaddrinfo(3) and Go's `net.Interfaces` need it.
//!
//! It answers the requests to dump all links and all addresses. Nothing ever changes, so it has no notifications.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::IpAddr;

use libc::{AF_INET, AF_INET6, AF_UNSPEC, NLM_F_DUMP, NLM_F_MULTI, RTM_GETADDR, RTM_GETLINK};
use seedbed_core::api::net::socket::{DEFAULT_BUFFER, Family, Options, Setting};
use seedbed_core::base::wait_queue::{Events, IN, OUT, WaitQueue};
use zerocopy::{FromBytes, IntoBytes};

use super::interfaces::{self, Interface, LOOPBACK_INDEX};
use super::{Envelope, Received, Socket, SocketKind, Target};
use crate::abi::errno::*;
use crate::abi::socket::{Address, Ucred};
use crate::abi::{Result, require, structures};
use crate::fd::stream::{Pollable, announce, when};
use crate::host::declined::decline;

/// A request fails with `ENOBUFS` while this many datagrams are unread. The limit stands in for Linux's receive buffer.
const MAX_UNREAD: usize = 64;

structures! {
    /// `struct nlmsghdr`. The length includes it.
    struct Header {
        len: u32,
        kind: u16,
        flags: u16,
        sequence: u32,
        port: u32,
    }
}

pub(crate) struct NetlinkSocket {
    style: i32,
    port: Cell<u32>,
    /// The port id that the socket gets unless it binds another. As netlink(7) describes, that is the id of its
    /// process.
    default_port: u32,
    options: Cell<Options>,
    unread: RefCell<VecDeque<Vec<u8>>>,
    queue: WaitQueue,
}

/// Appends a `struct rtattr` with its value.
fn add_attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    // The length includes the header of 4 bytes, but not the padding.
    body.extend([4 + value.len() as u16, kind].as_bytes());
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
}

/// A `struct ifinfomsg` with its attributes.
fn link(interface: &Interface) -> Vec<u8> {
    const IF_OPER_UP: u8 = 6;
    // The fields are the family, the type, the index, the flags, and the mask of changed flags.
    let mut body = [0, interface.hardware_type].as_bytes().to_vec();
    body.extend([interface.index, interface.flags | libc::IFF_LOWER_UP, 0].as_bytes());
    add_attribute(&mut body, libc::IFLA_IFNAME, format!("{}\0", interface.name).as_bytes());
    add_attribute(&mut body, libc::IFLA_MTU, interface.mtu.as_bytes());
    add_attribute(&mut body, libc::IFLA_OPERSTATE, &[IF_OPER_UP]);
    add_attribute(&mut body, libc::IFLA_ADDRESS, &interface.hardware_address);
    let broadcast = if interface.broadcast.is_some() { [0xFF; 6] } else { [0; 6] };
    add_attribute(&mut body, libc::IFLA_BROADCAST, &broadcast);
    body
}

/// A `struct ifaddrmsg` with its attributes.
fn address(interface: &Interface, family: i32) -> Vec<u8> {
    let (ip, prefix): (IpAddr, _) = match family {
        AF_INET => (interface.ipv4.0.into(), interface.ipv4.1),
        _ => (interface.ipv6.0.into(), interface.ipv6.1),
    };
    let scope = if interface.index == LOOPBACK_INDEX { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
    let mut body = vec![family as u8, prefix, libc::IFA_F_PERMANENT as u8, scope];
    body.extend(interface.index.as_bytes());
    match ip {
        IpAddr::V6(ip) => add_attribute(&mut body, libc::IFA_ADDRESS, &ip.octets()),
        IpAddr::V4(ip) => {
            add_attribute(&mut body, libc::IFA_ADDRESS, &ip.octets());
            add_attribute(&mut body, libc::IFA_LOCAL, &ip.octets());
            if let Some(broadcast) = interface.broadcast {
                add_attribute(&mut body, libc::IFA_BROADCAST, &broadcast.octets());
            }
            add_attribute(&mut body, libc::IFA_LABEL, format!("{}\0", interface.name).as_bytes());
        }
    }
    body
}

impl NetlinkSocket {
    pub(crate) fn new(style: i32, process: i32) -> NetlinkSocket {
        NetlinkSocket {
            style,
            port: Cell::new(0),
            default_port: process as u32,
            options: Cell::new(Options::new(Family::Ipv4)),
            unread: RefCell::default(),
            queue: WaitQueue::default(),
        }
    }

    /// Binds the socket unless it is bound already. If `wanted` is 0, it gets its default port id.
    fn ensure_port(&self, wanted: u32) {
        if self.port.get() == 0 {
            self.port.set(if wanted == 0 { self.default_port } else { wanted });
        }
    }

    /// The datagrams that answer a request. `family` is the first byte of its body.
    fn answer(&self, request: Header, family: i32) -> Vec<Vec<u8>> {
        let message = |kind: u16, flags: i32, body: &[u8]| {
            let len = (size_of::<Header>() + body.len()) as u32;
            let header = Header { len, kind, flags: flags as u16, sequence: request.sequence, port: self.port.get() };
            [header.as_bytes(), body].concat()
        };
        let interfaces = interfaces::all();
        let is_dump = i32::from(request.flags) & NLM_F_DUMP != 0;
        let parts: Vec<Vec<u8>> = match request.kind {
            RTM_GETLINK if is_dump => {
                interfaces.iter().map(|interface| message(libc::RTM_NEWLINK, NLM_F_MULTI, &link(interface))).collect()
            }
            RTM_GETADDR if is_dump => {
                let families = [AF_INET, AF_INET6].into_iter().filter(|own| [*own, AF_UNSPEC].contains(&family));
                let addresses = families.flat_map(|family| interfaces.iter().map(move |it| address(it, family)));
                addresses.map(|body| message(libc::RTM_NEWADDR, NLM_F_MULTI, &body)).collect()
            }
            kind => {
                // A `struct nlmsgerr` has the negated error number, and the header of the request.
                let error = decline(format_args!("the netlink request {kind}"), EOPNOTSUPP);
                let body = [(-error.0).as_bytes(), request.as_bytes()].concat();
                return vec![message(libc::NLMSG_ERROR as u16, 0, &body)];
            }
        };

        // All parts of a dump share one datagram, and `NLMSG_DONE` follows in a second one.
        let done = message(libc::NLMSG_DONE as u16, NLM_F_MULTI, &[0; 4]);
        [parts.concat(), done].into_iter().filter(|datagram| !datagram.is_empty()).collect()
    }
}

impl Pollable for NetlinkSocket {
    fn events(&self) -> Events {
        OUT | when(!self.unread.borrow().is_empty(), IN)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }
}

impl Socket for NetlinkSocket {
    fn kind(&self) -> SocketKind {
        SocketKind { family: libc::AF_NETLINK, style: self.style, protocol: libc::NETLINK_ROUTE }
    }

    fn bind(&self, to: Target) -> Result<()> {
        let Address::Netlink(port) = to.address else { return Err(EINVAL) };
        self.ensure_port(port);
        Ok(())
    }

    fn connect(&self, to: &Target, _: Ucred) -> Result<()> {
        require(matches!(to.address, Address::Netlink(0) | Address::Unspecified), EINVAL)?;
        self.ensure_port(0);
        Ok(())
    }

    fn name(&self) -> Address {
        Address::Netlink(self.port.get())
    }

    fn peer(&self) -> Result<Address> {
        Ok(Address::Netlink(0))
    }

    fn send(&self, bytes: &[u8], envelope: &mut Envelope) -> Result {
        // A process without privileges can send only to the kernel.
        require(envelope.to.as_ref().is_none_or(|to| to.address == Address::Netlink(0)), EPERM)?;
        self.ensure_port(0);
        if let Ok((request, body)) = Header::read_from_prefix(bytes) {
            require(self.unread.borrow().len() < MAX_UNREAD, ENOBUFS)?;
            let answer = self.answer(request, body.first().copied().unwrap_or(0).into());
            self.unread.borrow_mut().extend(answer);
            announce(&self.queue, IN);
        }
        Ok(bytes.len())
    }

    fn receive(&self, limit: usize, flags: i32, into: &mut Vec<u8>) -> Result<Received> {
        let mut unread = self.unread.borrow_mut();
        let datagram = unread.front().ok_or(EAGAIN)?;
        into.extend(&datagram[..limit.min(datagram.len())]);
        let received = Received { len: datagram.len(), from: Some(Address::Netlink(0)), ..Received::default() };
        if flags & libc::MSG_PEEK == 0 {
            unread.pop_front();
        }
        Ok(received)
    }

    fn get(&self, setting: Setting) -> Result<i32> {
        let (level, _) = setting.name();
        require(level == libc::SOL_SOCKET, ENOPROTOOPT)?;
        Ok(match (setting, self.options.get()[setting]) {
            (Setting::SendBuffer | Setting::ReceiveBuffer, 0) => DEFAULT_BUFFER as i32,
            (_, value) => value,
        })
    }

    fn set(&self, setting: Setting, value: i32) -> Result<()> {
        let (level, _) = setting.name();
        require(level == libc::SOL_SOCKET, ENOPROTOOPT)?;
        let mut options = self.options.get();
        options.set(setting, value)?;
        self.options.set(options);
        Ok(())
    }
}
