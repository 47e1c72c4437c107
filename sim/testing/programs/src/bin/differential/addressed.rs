//! Scripts on sockets that find each other by address: Unix sockets of all types, and UDP over both versions of IP.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use libc::{AF_INET, AF_INET6, AF_UNIX, SOCK_DGRAM, SOCK_NONBLOCK, SOCK_SEQPACKET, SOCK_STREAM, SOL_SOCKET};

use crate::script::Kind::{self, *};
use crate::script::{self, Fd, Outcome, Script, Weighted, bits, data, errno_name};
use crate::streams::events;

/// A `sockaddr`, and what the transcript calls it.
#[derive(Clone)]
pub struct Name {
    bytes: Vec<u8>,
    label: String,
}

const SOCKETS: &[Kind] = &[Stream, Datagram, Packet, Udp, Udp6];

const COMMON: &[Weighted] = &[
    (2, script::close),
    (1, script::dup),
    (3, bind),
    (3, connect),
    (8, send),
    (8, receive),
    (1, shutdown),
    (2, names),
    (3, state),
    (1, take_error),
    (1, readable_bytes),
];

const UNIX: &[Weighted] =
    &[(3, new_unix), (2, new_listener), (4, new_client), (1, new_pair), (1, listen), (4, accept), (1, unlink)];

const UDP: &[Weighted] = &[(5, new_udp), (1, disconnect), (1, set_option)];

pub fn run_unix(s: &mut Script) {
    let unique = format!("{}-{}", std::process::id(), s.number);
    let name = |path: String, label: &str| Name {
        bytes: [&(AF_UNIX as u16).to_ne_bytes(), path.as_bytes()].concat(),
        label: label.to_owned(),
    };
    s.names = vec![name("a\0".into(), "a"), name("b\0".into(), "b"), name(format!("\0{unique}"), "@c")];
    script::in_new_directory(s, |s| s.run(&[new_listener, new_client, accept], &[COMMON, UNIX].concat()));
}

/// Without IPv6 on the host, the scripts leave it out on both sides.
pub fn run_udp(s: &mut Script, has_ipv6: bool) {
    // Some sockets bind every address, so each script needs a port of its own.
    let first = 22_000 + ((u64::from(std::process::id()) * 101 + s.number) % 9_000) as u16;
    let port = (first..).find(|port| UdpSocket::bind(("0.0.0.0", *port)).is_ok()).unwrap();
    let second = Ipv4Addr::new(127, 0, 0, 2);
    let mut addresses: Vec<IpAddr> = [Ipv4Addr::LOCALHOST, second, Ipv4Addr::UNSPECIFIED].map(IpAddr::V4).into();
    if has_ipv6 {
        addresses.extend([Ipv6Addr::LOCALHOST, Ipv6Addr::UNSPECIFIED, second.to_ipv6_mapped()].map(IpAddr::V6));
    }
    s.names = addresses.into_iter().map(|ip| inet_name(ip, port)).collect();
    s.run(&[new_udp, new_udp, new_udp], &[COMMON, UDP].concat());
}

fn inet_name(ip: IpAddr, port: u16) -> Name {
    let (family, rest) = match ip {
        IpAddr::V4(ip) => (AF_INET, [&ip.octets()[..], &[0; 8]].concat()),
        IpAddr::V6(ip) => (AF_INET6, [&[0; 4][..], &ip.octets(), &[0; 4]].concat()),
    };
    Name { bytes: [&(family as u16).to_ne_bytes()[..], &port.to_be_bytes(), &rest].concat(), label: ip.to_string() }
}

/// An address for a socket. One of IPv6 gets one of IPv4 now and then.
fn name_for(s: &mut Script, fd: Fd) -> Name {
    let len = match fd.kind {
        Udp => Some(16),
        Udp6 if !s.one_in(8) => Some(28),
        _ => None,
    };
    let names = s.names.clone();
    let fitting: Vec<&Name> = names.iter().filter(|name| len.is_none_or(|len| name.bytes.len() == len)).collect();
    s.pick(&fitting).clone()
}

/// What the transcript calls an address that the kernel has stored. Ports that the kernel has chosen differ.
fn label(s: &Script, bytes: &[u8]) -> String {
    let with_port = |ip: IpAddr| match &bytes[2..4] {
        [0, 0] => format!("{ip}:0"),
        port if port == &s.names[0].bytes[2..4] => format!("{ip}:port"),
        _ => format!("{ip}:ephemeral"),
    };
    match bytes.first().map(|family| i32::from(*family)) {
        Some(AF_INET) => with_port(<[u8; 4]>::try_from(&bytes[4..8]).unwrap().into()),
        Some(AF_INET6) => with_port(<[u8; 16]>::try_from(&bytes[8..24]).unwrap().into()),
        _ => {
            s.names.iter().find(|it| it.bytes == bytes).map_or(format!("{} bytes", bytes.len()), |it| it.label.clone())
        }
    }
}

fn stored(s: &Script, call: impl FnOnce(*mut u8, *mut u32) -> Outcome) -> Outcome<(usize, String)> {
    let mut bytes = [0; 128];
    let mut len = 128;
    let result = call(bytes.as_mut_ptr(), &raw mut len)?;
    Ok((result, label(s, &bytes[..len as usize])))
}

fn style(kind: Kind) -> i32 {
    SOCK_NONBLOCK
        | [(Stream, SOCK_STREAM), (Packet, SOCK_SEQPACKET)].iter().find(|it| it.0 == kind).map_or(SOCK_DGRAM, |it| it.1)
}

fn socket(s: &mut Script, family: i32, kind: Kind) -> Option<Fd> {
    let number = s.note(format!("socket({kind:?})"), sys!(socket(family, style(kind), 0)))?;
    s.keep(number, kind)
}

fn new_unix(s: &mut Script) -> Option<()> {
    let kind = s.pick(&[Stream, Datagram, Datagram, Packet]);
    let fd = socket(s, AF_UNIX, kind)?;
    if s.one_in(2) { bind_socket(s, fd) } else { None }
}

fn new_listener(s: &mut Script) -> Option<()> {
    let kind = s.pick(&[Stream, Stream, Stream, Packet]);
    let fd = socket(s, AF_UNIX, kind)?;
    bind_socket(s, fd).and_then(|()| listen_on(s, fd))
}

fn new_client(s: &mut Script) -> Option<()> {
    let kind = s.pick(&[Stream, Stream, Stream, Packet, Datagram]);
    let fd = socket(s, AF_UNIX, kind)?;
    (0..3).find_map(|_| connect_socket(s, fd))
}

fn new_pair(s: &mut Script) -> Option<()> {
    let kind = s.pick(&[Stream, Datagram, Packet]);
    let mut ends = [0; 2];
    s.note(format!("socketpair({kind:?})"), sys!(socketpair(AF_UNIX, style(kind), 0, &raw mut ends)))?;
    ends.into_iter().for_each(|number| _ = s.keep(number as usize, kind));
    Some(())
}

fn new_udp(s: &mut Script) -> Option<()> {
    let is_ipv6 = s.one_in(2) && s.names.len() > 3;
    let fd = if is_ipv6 { socket(s, AF_INET6, Udp6) } else { socket(s, AF_INET, Udp) }?;
    if !s.one_in(3) {
        set(s, fd, SOL_SOCKET, named![SO_REUSEADDR][0]);
    }
    if is_ipv6 && s.one_in(4) {
        set(s, fd, libc::IPPROTO_IPV6, named![IPV6_V6ONLY][0]);
    }
    if s.one_in(4) { None } else { bind_socket(s, fd) }
}

fn set(s: &mut Script, fd: Fd, level: i32, (option, name): (i32, &str)) -> Option<()> {
    let on = 1;
    s.note(format!("setsockopt({fd}, {name}, 1)"), sys!(setsockopt(fd.number, level, option, &raw const on, 4)))
        .map(drop)
}

fn set_option(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    set(s, fd, libc::IPPROTO_IPV6, named![IPV6_V6ONLY][0])
}

fn bind(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    bind_socket(s, fd)
}

fn bind_socket(s: &mut Script, fd: Fd) -> Option<()> {
    let Name { bytes, label } = name_for(s, fd);
    s.note(format!("bind({fd}, {label})"), sys!(bind(fd.number, bytes.as_ptr(), bytes.len()))).map(drop)
}

fn connect(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    connect_socket(s, fd)
}

/// Avoids two of the known differences.
fn may_name_peer(s: &Script, fd: Fd) -> bool {
    match fd.kind {
        Udp6 => stored(s, |address, len| sys!(getpeername(fd.number, address, len))).is_err(),
        Datagram => !fd.is_shut,
        _ => true,
    }
}

fn connect_socket(s: &mut Script, fd: Fd) -> Option<()> {
    may_name_peer(s, fd).then_some(())?;
    let Name { bytes, label } = name_for(s, fd);
    let is_dual_stack = stored(s, |address, len| sys!(getsockname(fd.number, address, len))).ok()?.1 == ":::port";
    (fd.kind != Udp6 || bytes.len() == 28 && !is_dual_stack).then_some(())?;
    (get(fd, libc::SO_REUSEADDR) == Ok(0)).then_some(())?;
    s.note(format!("connect({fd}, {label})"), sys!(connect(fd.number, bytes.as_ptr(), bytes.len()))).map(drop)
}

fn disconnect(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    let unspecified = [0u8; 16];
    s.note(format!("connect({fd}, AF_UNSPEC)"), sys!(connect(fd.number, unspecified.as_ptr(), 16))).map(drop)
}

fn listen(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    listen_on(s, fd)
}

fn listen_on(s: &mut Script, fd: Fd) -> Option<()> {
    let backlog = s.pick(&[0, 2, 8]);
    s.note(format!("listen({fd}, {backlog})"), sys!(listen(fd.number, backlog))).map(drop)
}

fn accept(s: &mut Script) -> Option<()> {
    let is_listener = |fd: &Fd| get(*fd, libc::SO_ACCEPTCONN) == Ok(1);
    let fd = if s.one_in(8) { s.only(SOCKETS) } else { s.open().filter(is_listener).min_by_key(|fd| fd.number) }?;
    let accepted = stored(s, |address, len| sys!(accept4(fd.number, address, len, SOCK_NONBLOCK)));
    s.note(format!("accept({fd})"), accepted.clone().map(|(number, peer)| format!("{number} from {peer}")))?;
    s.keep(accepted.ok()?.0, fd.kind).map(drop)
}

fn unlink(s: &mut Script) -> Option<()> {
    let path = s.pick(&[c"a", c"b"]);
    s.note(format!("unlink({path:?})"), sys!(unlink(path.as_ptr()))).map(drop)
}

/// A control message with room for one descriptor.
#[repr(C)]
#[derive(Default)]
struct Rights {
    len: usize,
    level: i32,
    kind: i32,
    descriptors: [i32; 2],
}

fn header(part: &mut libc::iovec, name: (*mut u8, u32), rights: Option<&mut Rights>) -> libc::msghdr {
    // SAFETY: a header of zeros is valid.
    let mut header: libc::msghdr = unsafe { std::mem::zeroed() };
    header.msg_name = name.0.cast();
    header.msg_namelen = name.1;
    header.msg_iov = part;
    header.msg_iovlen = 1;
    if let Some(rights) = rights {
        header.msg_control = std::ptr::from_mut(rights).cast();
        header.msg_controllen = size_of::<Rights>();
    }
    header
}

/// Sends a message, at times with an address. One on a Unix socket may carry a descriptor of `/dev/null`.
fn send(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    let mut text = s.text().into_bytes();
    let is_udp = matches!(fd.kind, Udp | Udp6);
    let mut to = Some(name_for(s, fd)).filter(|_| s.one_in(if is_udp || fd.kind == Datagram { 2 } else { 12 }));
    to.take_if(|_| !may_name_peer(s, fd));
    let name = to.as_mut().map_or((std::ptr::null_mut(), 0), |to| (to.bytes.as_mut_ptr(), to.bytes.len() as u32));
    let passed = (!is_udp && s.one_in(4)).then(|| sys!(open(c"/dev/null".as_ptr(), libc::O_RDONLY)).unwrap() as i32);
    let mut rights =
        passed.map(|fd| Rights { len: 20, level: SOL_SOCKET, kind: libc::SCM_RIGHTS, descriptors: [fd, 0] });
    let mut part = libc::iovec { iov_base: text.as_mut_ptr().cast(), iov_len: text.len() };
    let sent = sys!(sendmsg(fd.number, &header(&mut part, name, rights.as_mut()) as *const _, libc::MSG_NOSIGNAL));
    passed.inspect(|passed| _ = sys!(close(*passed)));
    let to = to.map_or("its peer".into(), |to| to.label);
    s.note(format!("sendmsg({fd}, \"{}\", {to}, {passed:?})", text.escape_ascii()), sent).map(drop)
}

fn receive(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    let mut buffer = vec![b'-'; s.pick(&[1, 4, 64, 64])];
    let (flags, names) = s.flags(6, &named![MSG_PEEK, MSG_TRUNC]);
    let mut rights = Rights::default();
    let has_room = !s.one_in(4);
    let mut part = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
    let mut name = [0; 128];
    let mut header = header(&mut part, (name.as_mut_ptr(), 128), has_room.then_some(&mut rights));
    let received = data(sys!(recvmsg(fd.number, &raw mut header, flags)), &buffer).map(|received| {
        let passed = (header.msg_controllen > 0).then_some(rights.descriptors[0]);
        passed.inspect(|passed| _ = sys!(close(*passed)));
        let flags = bits(header.msg_flags, &named![MSG_TRUNC, MSG_CTRUNC]);
        let sender = &name[..header.msg_namelen as _];
        format!("{received}, flags {flags}, from {}, {passed:?}", label(s, sender))
    });
    s.note(format!("recvmsg({fd}, {}, {names}, {has_room})", buffer.len()), received).map(drop)
}

fn shutdown(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    let (how, name) = s.pick(&named![SHUT_RD, SHUT_WR, SHUT_RDWR]);
    s.update(fd, |fd| fd.is_shut = true);
    s.note(format!("shutdown({fd}, {name})"), sys!(shutdown(fd.number, how))).map(drop)
}

fn names(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    let own = stored(s, |address, len| sys!(getsockname(fd.number, address, len)));
    s.note(format!("getsockname({fd})"), own.map(|(_, name)| name));
    let peer = stored(s, |address, len| sys!(getpeername(fd.number, address, len)));
    s.note(format!("getpeername({fd})"), peer.map(|(_, name)| name)).map(drop)
}

fn state(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    s.note(format!("poll({fd})"), Ok(events(fd))).map(drop)
}

fn get(fd: Fd, option: i32) -> Outcome<i32> {
    let mut value = 0;
    let mut len = 4;
    sys!(getsockopt(fd.number, SOL_SOCKET, option, &raw mut value, &raw mut len)).map(|_| value)
}

fn take_error(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    s.note(format!("getsockopt({fd}, SO_ERROR)"), get(fd, libc::SO_ERROR).map(errno_name)).map(drop)
}

fn readable_bytes(s: &mut Script) -> Option<()> {
    let fd = s.only(SOCKETS)?;
    script::readable_bytes(s, fd)
}
