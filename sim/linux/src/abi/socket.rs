//! Socket addresses, `struct msghdr` and control messages.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};

use libc::{AF_INET, AF_INET6, AF_NETLINK, AF_UNIX, AF_UNSPEC};
use zerocopy::{FromBytes, IntoBytes};

use super::errno::EINVAL;
use super::{Result, require, structures};

/// The size of `struct sockaddr_storage`, which holds any address.
pub(crate) const MAX_ADDRESS: usize = 128;

/// The size of `sun_path`.
const MAX_UNIX_PATH: usize = 108;

/// The address of a socket of any family.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// `AF_UNSPEC`, with which connect(2) dissolves an association.
    Unspecified,
    /// `AF_INET` or `AF_INET6`.
    Inet(SocketAddr),
    Unix(UnixName),
    /// `AF_NETLINK`, with the port id. The kernel's port id is 0.
    Netlink(u32),
    /// A family that is not simulated.
    Other(i32),
}

/// The three kinds of address in unix(7).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UnixName {
    Unnamed,
    /// A path, without its NUL.
    Path(Vec<u8>),
    /// A name in the abstract namespace, without the NUL before it.
    Abstract(Vec<u8>),
}

/// The `N` bytes at an offset. Fails with `EINVAL` if the slice is too short.
pub(crate) fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> Result<[u8; N]> {
    bytes.get(offset..).and_then(<[u8]>::first_chunk).copied().ok_or(EINVAL)
}

impl Address {
    /// Parses a `struct sockaddr`. The slice has the length that the caller has passed with the address.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Address> {
        let port = || bytes_at(bytes, 2).map(u16::from_be_bytes);
        let family = u16::from_ne_bytes(bytes_at(bytes, 0)?);
        Ok(match family.into() {
            AF_UNSPEC => Address::Unspecified,
            AF_INET => {
                require(bytes.len() >= size_of::<libc::sockaddr_in>(), EINVAL)?;
                let ip = Ipv4Addr::from(bytes_at::<4>(bytes, 4)?);
                Address::Inet((ip, port()?).into())
            }
            // Linux also accepts the shorter structure of RFC 2133, which lacks `sin6_scope_id`. No address of the
            // simulation needs a scope.
            AF_INET6 => {
                let ip = Ipv6Addr::from(bytes_at::<16>(bytes, 8)?);
                Address::Inet(SocketAddrV6::new(ip, port()?, 0, 0).into())
            }
            AF_UNIX => Address::Unix(match &bytes[2..] {
                path if path.len() > MAX_UNIX_PATH => return Err(EINVAL),
                [] => UnixName::Unnamed,
                [0, name @ ..] => UnixName::Abstract(name.to_vec()),
                path => UnixName::Path(path.iter().copied().take_while(|byte| *byte != 0).collect()),
            }),
            AF_NETLINK => {
                require(bytes.len() >= size_of::<libc::sockaddr_nl>(), EINVAL)?;
                Address::Netlink(u32::from_ne_bytes(bytes_at(bytes, 4)?))
            }
            family => Address::Other(family),
        })
    }

    /// Encodes the address as a `struct sockaddr`, with the length that Linux reports for it.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let with_family = |family: i32, parts: &[&[u8]]| [&(family as u16).to_ne_bytes(), &*parts.concat()].concat();
        match self {
            Address::Unspecified => with_family(AF_UNSPEC, &[]),
            Address::Inet(SocketAddr::V4(it)) => {
                with_family(AF_INET, &[&it.port().to_be_bytes(), &it.ip().octets(), &[0; 8]])
            }
            // The zeros are `sin6_flowinfo` and `sin6_scope_id`.
            Address::Inet(SocketAddr::V6(it)) => {
                with_family(AF_INET6, &[&it.port().to_be_bytes(), &[0; 4], &it.ip().octets(), &[0; 4]])
            }
            Address::Unix(UnixName::Unnamed) => with_family(AF_UNIX, &[]),
            Address::Unix(UnixName::Path(path)) => with_family(AF_UNIX, &[path, &[0]]),
            Address::Unix(UnixName::Abstract(name)) => with_family(AF_UNIX, &[&[0], name]),
            Address::Netlink(port) => with_family(AF_NETLINK, &[&[0; 2], &port.to_ne_bytes(), &[0; 4]]),
            Address::Other(family) => with_family(*family, &[]),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Unspecified => write!(f, "{{AF_UNSPEC}}"),
            Address::Inet(SocketAddr::V4(address)) => write!(f, "{{AF_INET, {address}}}"),
            Address::Inet(SocketAddr::V6(address)) => write!(f, "{{AF_INET6, {address}}}"),
            Address::Unix(UnixName::Unnamed) => write!(f, "{{AF_UNIX}}"),
            Address::Unix(UnixName::Path(path)) => write!(f, "{{AF_UNIX, \"{}\"}}", path.escape_ascii()),
            Address::Unix(UnixName::Abstract(name)) => write!(f, "{{AF_UNIX, @\"{}\"}}", name.escape_ascii()),
            Address::Netlink(port) => write!(f, "{{AF_NETLINK, {port}}}"),
            Address::Other(family) => write!(f, "{{family {family}}}"),
        }
    }
}

structures! {
    /// `struct msghdr`.
    struct MessageHeader {
        pub name: usize,
        pub name_len: u32,
        pub padding: u32,
        pub iovecs: usize,
        pub iovec_count: usize,
        pub control: usize,
        pub control_len: usize,
        pub flags: i32,
        pub end_padding: u32,
    }

    /// `struct mmsghdr`.
    struct MultiMessageHeader {
        pub header: MessageHeader,
        /// The bytes that were transferred.
        pub len: u32,
        pub padding: u32,
    }

    /// `struct cmsghdr`. `len` counts this header and the data, but not the padding after them.
    struct ControlHeader {
        len: usize,
        level: i32,
        kind: i32,
    }

    /// `struct ucred`.
    #[derive(Default, PartialEq, Eq)]
    struct Ucred {
        pub process: i32,
        pub user: u32,
        pub group: u32,
    }
}

impl Ucred {
    /// The value of `SO_PEERCRED` for a socket without a peer.
    pub(crate) const NONE: Ucred = Ucred { process: 0, user: u32::MAX, group: u32::MAX };
}

/// A control message: see cmsg(3).
pub(crate) struct Control {
    pub level: i32,
    pub kind: i32,
    pub data: Vec<u8>,
}

impl Control {
    pub(crate) const HEADER: usize = size_of::<ControlHeader>();

    pub(crate) fn new(level: i32, kind: i32, data: &[u8]) -> Control {
        Control { level, kind, data: data.to_vec() }
    }

    /// Parses the control buffer of a message. Trailing bytes that are too few for a header are ignored.
    pub(crate) fn parse_all(mut bytes: &[u8]) -> Result<Vec<Control>> {
        let mut messages = Vec::new();
        while let Ok((ControlHeader { len, level, kind }, _)) = ControlHeader::read_from_prefix(bytes) {
            let data = bytes.get(Control::HEADER..len).ok_or(EINVAL)?;
            messages.push(Control::new(level, kind, data));
            // The next header is at `CMSG_ALIGN(len)`. The last message may lack this padding.
            bytes = bytes.get(len.next_multiple_of(8)..).unwrap_or_default();
        }
        Ok(messages)
    }

    /// Appends as much of the message as fits into a buffer of `capacity` bytes, as Linux's `put_cmsg` does. Returns
    /// whether that was all of it.
    pub(crate) fn append_to(&self, buffer: &mut Vec<u8>, capacity: usize) -> bool {
        let Some(room) = capacity.checked_sub(buffer.len() + Control::HEADER) else { return false };
        let data = &self.data[..room.min(self.data.len())];
        let header = ControlHeader { len: Control::HEADER + data.len(), level: self.level, kind: self.kind };
        buffer.extend(header.as_bytes());
        buffer.extend(data);
        buffer.resize(buffer.len().next_multiple_of(8).min(capacity), 0);
        data.len() == self.data.len()
    }
}
