//! Steps on sockets. No call blocks.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use libc::{AF_INET, IPPROTO_TCP, SOCK_NONBLOCK, SOL_SOCKET, sockaddr_in};

use crate::script::Kind::{self, *};
use crate::script::{Fd, Outcome, Script, bits, data, errno_name, show};
use crate::streams::events;

const SOCKETS: &[Kind] = &[Tcp, Listener, Udp, Pair];
const CONNECTED: &[Kind] = &[Tcp, Udp, Pair];
const LEN: usize = size_of::<sockaddr_in>();

/// Three free ports on a loopback address of the script's own, where it meets neither other tests nor its past.
pub fn addresses(script: u64) -> Vec<SocketAddrV4> {
    let host = (u64::from(std::process::id()) * 10_007 + script) % 0xFE_0000;
    let ip = Ipv4Addr::from_bits(0x7F01_0000 + host as u32);
    let is_free = |address: &SocketAddrV4| {
        [libc::SOCK_STREAM, libc::SOCK_DGRAM].into_iter().all(|kind| {
            let fd = sys!(socket(AF_INET, kind, 0)).unwrap();
            let address = sockaddr(*address);
            sys!(bind(fd, &raw const address, LEN)).and(Ok(())).is_ok() & sys!(close(fd)).is_ok()
        })
    };
    (20_000..21_000).map(|port| SocketAddrV4::new(ip, port)).filter(is_free).take(3).collect()
}

/// Waits until the packets of the last call, and the answers to them, have arrived.
///
/// Linux delivers them within the call, but for delayed acknowledgements. They are asked for, or else waited for.
pub fn settle(s: &Script) {
    if !s.is_on_linux {
        return std::thread::sleep(Duration::from_micros(100));
    }
    let sockets = || s.open().filter(|fd| matches!(fd.kind, Tcp | Listener));
    let waits = |fd: Fd| {
        // A `tcp_info` has the state in its first byte, and the unacknowledged segments in its seventh word.
        let mut info = [0u32; 7];
        let mut len = 28;
        sys!(getsockopt(fd.number, IPPROTO_TCP, libc::TCP_INFO, &raw mut info, &raw mut len)).unwrap();
        let is_connected = ![2, 7, 10].contains(&(info[0] & 0xFF));
        is_connected && info[6] > 0
    };
    for round in 0..100 {
        if !sockets().any(waits) {
            break;
        }
        std::thread::sleep(Duration::from_millis(round.min(1)));
        sockets().for_each(|fd| _ = set(fd, IPPROTO_TCP, libc::TCP_QUICKACK, &[1]));
    }
}

fn sockaddr(address: SocketAddrV4) -> sockaddr_in {
    let sin_addr = libc::in_addr { s_addr: address.ip().to_bits().to_be() };
    sockaddr_in { sin_family: AF_INET as _, sin_port: address.port().to_be(), sin_addr, sin_zero: [0; 8] }
}

/// One of the script's addresses, mostly the first, with its name.
fn address(s: &mut Script) -> (sockaddr_in, String) {
    let index = s.pick(&[0, 0, 0, 0, 1, 1, 2]);
    (sockaddr(s.addresses[index]), format!("port{index}"))
}

/// Makes a call that stores an address, and names that.
fn with_address<T>(s: &Script, call: impl FnOnce(*mut sockaddr_in, *mut u32) -> Outcome<T>) -> Outcome<(T, String)> {
    let mut address = sockaddr(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0));
    let mut len = LEN as u32;
    let result = call(&raw mut address, &raw mut len)?;
    let port = u16::from_be(address.sin_port);
    let name = match s.addresses.iter().position(|known| known.port() == port) {
        _ if len as usize != LEN => format!("unnamed{len}"),
        Some(index) => format!("port{index}"),
        None => if port == 0 { "unbound" } else { "ephemeral" }.into(),
    };
    Ok((result, name))
}

fn set(fd: Fd, level: i32, name: i32, value: &[i32]) -> Outcome {
    sys!(setsockopt(fd.number, level, name, value.as_ptr(), size_of_val(value)))
}

fn socket(s: &mut Script, kind: Kind) -> Option<Fd> {
    let protocol = if kind == Udp { libc::SOCK_DGRAM } else { libc::SOCK_STREAM };
    let number = s.note(format!("socket({kind:?})"), sys!(socket(AF_INET, protocol | SOCK_NONBLOCK, 0)))?;
    let fd = s.keep(number, kind)?;
    // With Nagle's algorithm, data would wait for a timer.
    _ = set(fd, IPPROTO_TCP, libc::TCP_NODELAY, &[1]);
    if kind != Udp && s.one_in(2) {
        s.note(format!("setsockopt({fd}, SO_REUSEADDR, 1)"), set(fd, SOL_SOCKET, libc::SO_REUSEADDR, &[1]));
    }
    Some(fd)
}

fn bind_to(s: &mut Script, fd: Fd, (mut address, mut name): (sockaddr_in, String)) -> Option<()> {
    if s.one_in(16) {
        address.sin_port = 0;
        name = "any port".into();
    }
    s.note(format!("bind({fd}, {name})"), sys!(bind(fd.number, &raw const address, LEN))).map(drop)
}

fn listen_on(s: &mut Script, fd: Fd) -> Option<()> {
    (!fd.has_connected || !events(fd).contains("HUP")).then_some(())?;
    let backlog = s.pick(&[0, 1, 8, 8]);
    s.note(format!("listen({fd}, {backlog})"), sys!(listen(fd.number, backlog)))?;
    s.update(fd, |fd| fd.kind = Listener);
    Some(())
}

fn connect_to(s: &mut Script, fd: Fd, (address, name): (sockaddr_in, String)) -> Option<()> {
    (fd.kind != Listener || !events(fd).contains("HUP")).then_some(())?;
    // Only such a socket can reach TIME_WAIT before `connect` has reported its connection; see the known differences.
    let may_be_in_time_wait = fd.was_shut_early && fd.has_connected && events(fd) == "IN|OUT|HUP|RDHUP";
    if may_be_in_time_wait {
        return None;
    }
    s.update(fd, |fd| fd.has_connected |= fd.kind == Tcp);
    s.note(format!("connect({fd}, {name})"), sys!(connect(fd.number, &raw const address, LEN))).map(drop)
}

pub fn new_tcp(s: &mut Script) -> Option<()> {
    socket(s, Tcp).map(drop)
}

pub fn new_listener(s: &mut Script) -> Option<()> {
    let is_first = s.open().all(|fd| fd.kind != Listener);
    let fd = socket(s, Tcp)?;
    let to = address(s);
    bind_to(s, fd, if is_first { (sockaddr(s.addresses[0]), "port0".into()) } else { to })?;
    listen_on(s, fd)
}

pub fn new_client(s: &mut Script) -> Option<()> {
    let fd = socket(s, Tcp)?;
    let to = address(s);
    let to = if s.one_in(3) { to } else { (sockaddr(s.addresses[0]), "port0".into()) };
    connect_to(s, fd, to)
}

/// The two ends of a new connection, with small buffers.
pub fn connection(s: &mut Script) -> Option<[Fd; 2]> {
    let listener = socket(s, Tcp)?;
    let client = socket(s, Tcp)?;
    let to = (sockaddr(s.addresses[2]), String::from("port2"));
    set(client, SOL_SOCKET, libc::SO_SNDBUF, &[1 << 16])
        .and(set(listener, SOL_SOCKET, libc::SO_RCVBUF, &[1 << 16]))
        .unwrap();
    bind_to(s, listener, to.clone()).and_then(|()| listen_on(s, listener))?;
    connect_to(s, client, to);
    let server = accept_from(s, listener)?;
    s.close(listener);
    Some([server, client])
}

pub fn new_udp(s: &mut Script) -> Option<()> {
    let fd = socket(s, Udp)?;
    let to = address(s);
    if s.one_in(4) { None } else { bind_to(s, fd, to) }
}

pub fn bind(s: &mut Script) -> Option<()> {
    let fd = s.only(&[Tcp, Listener, Udp, Pipe])?;
    let to = address(s);
    let has_ended = events(fd).contains(if fd.kind == Listener { "HUP" } else { "RDHUP" });
    (!has_ended || fd.kind != Listener && !fd.has_connected).then_some(())?;
    bind_to(s, fd, to)
}

pub fn listen(s: &mut Script) -> Option<()> {
    let fd = s.only(&[Tcp, Listener, Udp, Pipe])?;
    listen_on(s, fd)
}

pub fn connect(s: &mut Script) -> Option<()> {
    let fd = s.only(&[Tcp, Listener, Udp, Pipe])?;
    let to = address(s);
    connect_to(s, fd, to)
}

pub fn accept(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[Listener]).filter(|fd| fd.kind != Pair)?;
    accept_from(s, fd).map(drop)
}

fn accept_from(s: &mut Script, fd: Fd) -> Option<Fd> {
    let accepted = with_address(s, |address, len| sys!(accept4(fd.number, address, len, SOCK_NONBLOCK)));
    s.note(format!("accept({fd})"), accepted.clone().map(|(number, peer)| format!("{number} from {peer}")))?;
    let fd = s.keep(accepted.ok()?.0, Tcp)?;
    s.update(fd, |fd| fd.has_connected = true);
    settle(s);
    Some(fd)
}

pub fn send(s: &mut Script) -> Option<()> {
    let fd = s.fd(CONNECTED)?;
    let text = s.text();
    let (address, name) = address(s);
    if fd.kind == Pair || s.one_in(if fd.kind == Udp { 3 } else { 1 }) {
        return s.note(format!("send({fd}, {text:?})"), sys!(send(fd.number, text.as_ptr(), text.len(), 0))).map(drop);
    }
    let sent = sys!(sendto(fd.number, text.as_ptr(), text.len(), 0, &raw const address, LEN));
    s.note(format!("sendto({fd}, {text:?}, {name})"), sent).map(drop)
}

pub fn recv(s: &mut Script) -> Option<()> {
    let fd = s.fd(CONNECTED)?;
    let mut buffer = vec![b'-'; s.pick(&[0, 1, 4, 64, 64, 64])];
    let (flags, names) = s.flags(6, &named![MSG_PEEK, MSG_TRUNC, MSG_WAITALL]);
    let received = with_address(s, |address, len| {
        let mut part = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
        // SAFETY: a header of zeros is valid, and `len` points to a length.
        let mut header = unsafe { libc::msghdr { msg_namelen: *len, ..std::mem::zeroed() } };
        header.msg_name = address.cast();
        header.msg_iov = &raw mut part;
        header.msg_iovlen = 1;
        let received = data(sys!(recvmsg(fd.number, &raw mut header, flags)), &buffer)?;
        // SAFETY: as above.
        unsafe { *len = header.msg_namelen };
        Ok(format!("{received}, flags {}", bits(header.msg_flags, &named![MSG_TRUNC])))
    });
    let received = received.map(|(received, sender)| format!("{received}, from {sender}"));
    s.note(format!("recvmsg({fd}, {}, {names})", buffer.len()), received).map(drop)
}

pub fn shutdown(s: &mut Script) -> Option<()> {
    let fd = s.fd(CONNECTED)?;
    let (how, name) = s.pick(&named![SHUT_RD, SHUT_WR, SHUT_WR, SHUT_RDWR]);
    s.is_ordered &= fd.kind != Tcp || how == libc::SHUT_RD;
    let result = sys!(shutdown(fd.number, how));
    if fd.kind == Tcp && result == Err(libc::ENOTCONN) {
        s.update(fd, |fd| fd.was_shut_early = true);
    }
    s.note(format!("shutdown({fd}, {name})"), result).map(drop)
}

/// Closes a TCP socket, at times with a reset.
pub fn hang_up(s: &mut Script) -> Option<()> {
    let fd = s.only(&[Tcp])?;
    if s.one_in(3) {
        s.note(format!("setsockopt({fd}, SO_LINGER, 0 s)"), set(fd, SOL_SOCKET, libc::SO_LINGER, &[1, 0]));
    }
    s.close(fd)
}

pub fn names(s: &mut Script) -> Option<()> {
    let fd = s.fd(SOCKETS)?;
    let own = with_address(s, |address, len| sys!(getsockname(fd.number, address, len)));
    s.note(format!("getsockname({fd})"), own.map(|(_, name)| name));
    let peer = with_address(s, |address, len| sys!(getpeername(fd.number, address, len)));
    s.note(format!("getpeername({fd})"), peer.map(|(_, name)| name)).map(drop)
}

fn get(fd: Fd, level: i32, name: i32) -> Outcome<i32> {
    let mut value = 0;
    let mut len = 4;
    sys!(getsockopt(fd.number, level, name, &raw mut value, &raw mut len)).map(|_| value)
}

pub fn take_error(s: &mut Script) -> Option<()> {
    let fd = s.fd(SOCKETS)?;
    s.note(format!("getsockopt({fd}, SO_ERROR)"), get(fd, SOL_SOCKET, libc::SO_ERROR).map(errno_name)).map(drop)
}

/// Reads an option, perhaps after setting it. No timer that it sets ends within a script.
pub fn option(s: &mut Script) -> Option<()> {
    let of_socket = named![SO_TYPE, SO_DOMAIN, SO_PROTOCOL, SO_ACCEPTCONN, SO_KEEPALIVE, SO_BROADCAST, SO_REUSEADDR];
    let of_tcp = named![TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT, TCP_USER_TIMEOUT];
    let (level, options) = s.pick(&[(SOL_SOCKET, &of_socket[..]), (IPPROTO_TCP, &of_tcp)]);
    let fd = s.only(&[Tcp, Listener, Udp])?;
    let (option, name) = s.pick(options);
    let value = s.pick(&[-1, 0, 30_000, 40_000]);
    // The defaults of keep-alive are settings of the host.
    let has_default = level == SOL_SOCKET || option == libc::TCP_USER_TIMEOUT;
    if !has_default || s.one_in(2) && (fd.kind, option) != (Udp, libc::SO_REUSEADDR) {
        s.note(format!("setsockopt({fd}, {name}, {value})"), set(fd, level, option, &[value]))?;
    }
    s.note(format!("getsockopt({fd}, {name})"), get(fd, level, option)).map(drop)
}

/// What tells the states of a connection apart: the events, whether it has a peer, two reads and a write.
pub fn state(s: &mut Script) -> Option<()> {
    let fd = s.only(&[Tcp])?;
    let mut buffer = [0u8; 1024];
    let mut seen = vec![events(fd)];
    seen.push(show(with_address(s, |address, len| sys!(getpeername(fd.number, address, len))).map(|_| "peer")));
    let mut read = || show(sys!(read(fd.number, &raw mut buffer, 1024)).map(|len| if len == 0 { "0" } else { "data" }));
    seen.extend([read(), read(), show(sys!(write(fd.number, c"x".as_ptr(), 1)))]);
    s.note(format!("state({fd})"), Ok(seen.join(" "))).map(drop)
}
