//! Scripts on sockets, pipes and eventfd, and on the calls that wait for them.

use libc::{EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD, O_NONBLOCK, epoll_event, pollfd};

use crate::script::Kind::{self, *};
use crate::script::{self, Fd, Script, Step, Weighted, bits};
use crate::sockets::{self, accept, new_client, new_listener, new_udp};

const EVENTS: [(i32, &str); 9] = [
    (libc::EPOLLIN, "IN"),
    (libc::EPOLLOUT, "OUT"),
    (libc::EPOLLERR, "ERR"),
    (libc::EPOLLHUP, "HUP"),
    (libc::EPOLLRDHUP, "RDHUP"),
    (libc::EPOLLET, "ET"),
    (libc::EPOLLONESHOT, "ONESHOT"),
    (libc::EPOLLRDNORM, "RDNORM"),
    (libc::EPOLLWRNORM, "WRNORM"),
];

const ALWAYS: &[Weighted] = &[
    (2, script::close),
    (1, script::dup),
    (3, read),
    (3, write),
    (1, readable_bytes),
    (6, sockets::send),
    (5, sockets::recv),
    (2, sockets::shutdown),
    (1, sockets::names),
    (1, sockets::take_error),
    (1, sockets::option),
    (1, new_epoll),
    (4, add),
    (3, change),
    (6, epoll_wait),
    (6, epoll_wait),
    (2, poll),
    (1, select),
];

const TCP: &[Weighted] = &[
    (1, sockets::new_tcp),
    (1, new_listener),
    (3, new_client),
    (3, accept),
    (1, sockets::bind),
    (1, sockets::listen),
    (2, sockets::connect),
    (2, sockets::hang_up),
    (4, sockets::state),
];

const UDP: &[Weighted] = &[(2, new_udp), (1, sockets::bind), (3, sockets::connect), (4, sockets::send)];

const LOCAL: &[Weighted] =
    &[(1, new_pipe), (1, new_pair), (1, new_eventfd), (2, close_pair), (3, read), (3, write), (1, fill_and_drain)];

pub fn run(s: &mut Script) {
    s.addresses = sockets::addresses(s.number);
    let connected: &[Step] = &[new_listener, new_client, accept, new_epoll, add, add, add];
    let (opening, steps): (&[Step], &[&[Weighted]]) = match s.below(8) {
        0 => (&[new_udp, new_udp, new_epoll, add, add], &[ALWAYS, UDP]),
        1 => (&[new_pipe, new_pair, new_eventfd, new_epoll, new_epoll, add, add, add], &[ALWAYS, LOCAL]),
        2 => (connected, &[ALWAYS, TCP, UDP, LOCAL]),
        3 => (&[new_listener, new_client, new_client, new_epoll, add, add], &[ALWAYS, TCP, TCP]),
        _ => (connected, &[ALWAYS, TCP]),
    };
    s.run(opening, &steps.concat());
}

/// A pipe or a pair of sockets. The first end can read.
fn ends(s: &mut Script, kind: Kind) -> Option<[Fd; 2]> {
    let mut ends = [0; 2];
    let outcome = match kind {
        Pipe => sys!(pipe2(&raw mut ends, O_NONBLOCK)),
        _ => sys!(socketpair(libc::AF_UNIX, libc::SOCK_STREAM | O_NONBLOCK, 0, &raw mut ends)),
    };
    s.note(format!("new({kind:?})"), outcome.map(|_| format!("{ends:?}")))?;
    let [first, second] = ends.map(|number| s.keep(number as usize, kind));
    Some([first?, second?])
}

fn new_pipe(s: &mut Script) -> Option<()> {
    ends(s, Pipe).map(drop)
}

fn new_pair(s: &mut Script) -> Option<()> {
    ends(s, Pair).map(drop)
}

/// Closes a socket of a pair, at times with unread data.
fn close_pair(s: &mut Script) -> Option<()> {
    let fd = s.only(&[Pair])?;
    let other = s.only(&[Pair])?;
    script::write(s, other, b"x");
    s.close(fd)
}

fn new_eventfd(s: &mut Script) -> Option<()> {
    let count = s.below(3);
    let (flags, names) = s.flags(3, &named![EFD_SEMAPHORE]);
    let number = s.note(format!("eventfd({count}, {names})"), sys!(eventfd(count, flags | O_NONBLOCK)))?;
    s.keep(number, Event).map(drop)
}

fn new_epoll(s: &mut Script) -> Option<()> {
    // Linux limits how deep they nest.
    (s.open().filter(|fd| fd.kind == Epoll).count() < 3).then_some(())?;
    let number = s.note("epoll_create()".into(), sys!(epoll_create1(0)))?;
    s.keep(number, Epoll).map(drop)
}

fn read(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[Tcp, Udp, Pair, Pipe, Event])?;
    script::read(s, fd)
}

fn write(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[Tcp, Udp, Pair, Pipe, Event])?;
    let text = s.text();
    let count = s.pick(&[0, 1, 1, 2, u64::MAX - 2, u64::MAX]);
    let count = &count.to_ne_bytes()[..s.pick(&[4, 8, 8, 8, 8])];
    script::write(s, fd, if fd.kind == Event { count } else { text.as_bytes() })
}

fn readable_bytes(s: &mut Script) -> Option<()> {
    // For epoll the errno changed in Linux 6.9.
    let fd = s.any().filter(|fd| fd.kind != Epoll)?;
    script::readable_bytes(s, fd)
}

/// Fills a new stream until no more fits, and reads it all. The amount depends on the kernel's memory accounting.
fn fill_and_drain(s: &mut Script) -> Option<()> {
    let epoll = s.only(&[Epoll])?;
    let kind = s.pick(&[Tcp, Pipe, Pair]);
    let [reader, writer] = if kind == Tcp { sockets::connection(s)? } else { ends(s, kind)? };
    control(s, epoll, (EPOLL_CTL_ADD, "ADD"), writer, libc::EPOLLOUT | libc::EPOLLET)?;
    let mut buffer = vec![0u8; 1 << 16];
    let mut unread = 0;
    let error = loop {
        match sys!(write(writer.number, buffer.as_ptr(), buffer.len())) {
            Ok(len) => unread += len,
            Err(error) => break error,
        }
        sockets::settle(s);
    };
    s.note(format!("fill({writer})"), Ok(format!("{}, events {}", script::errno_name(error), events(writer))));
    wait(s, epoll, 32);
    while let Ok(len @ 1..) = sys!(read(reader.number, buffer.as_mut_ptr(), buffer.len())) {
        unread -= len;
        sockets::settle(s);
    }
    s.note(format!("drain({reader})"), Ok(format!("{unread} left, events {}", events(writer))));
    wait(s, epoll, 32)
}

/// Mostly the events that runtimes ask for.
fn interest(s: &mut Script) -> i32 {
    let usual = libc::EPOLLIN | libc::EPOLLOUT | libc::EPOLLRDHUP;
    let some = s.flags(2, &EVENTS[..5]).0;
    s.pick(&[usual, some])
}

fn control(s: &mut Script, epoll: Fd, (operation, name): (i32, &str), fd: Fd, events: i32) -> Option<()> {
    let mut event = epoll_event { events: events as u32, u64: fd.number as u64 };
    let outcome = sys!(epoll_ctl(epoll.number, operation, fd.number, &raw mut event));
    s.note(format!("epoll_ctl({epoll}, {name}, {fd}, {})", bits(events, &EVENTS)), outcome).map(drop)
}

fn control_any(s: &mut Script, operation: (i32, &str)) -> Option<()> {
    let epoll = s.fd(&[Epoll])?;
    let fd = s.any()?;
    let events = interest(s) | s.pick(&[0, libc::EPOLLET, libc::EPOLLET, libc::EPOLLET, libc::EPOLLONESHOT]);
    control(s, epoll, operation, fd, events)
}

fn add(s: &mut Script) -> Option<()> {
    control_any(s, (EPOLL_CTL_ADD, "ADD"))
}

fn change(s: &mut Script) -> Option<()> {
    let operation = s.pick(&[(EPOLL_CTL_MOD, "MOD"), (EPOLL_CTL_MOD, "MOD"), (EPOLL_CTL_DEL, "DEL")]);
    control_any(s, operation)
}

fn list(events: impl Iterator<Item = (i32, i32)>) -> String {
    format!(
        "[{}]",
        events.map(|(number, events)| format!("{number}: {}", bits(events, &EVENTS))).collect::<Vec<_>>().join(", ")
    )
}

fn epoll_wait(s: &mut Script) -> Option<()> {
    let epoll = s.fd(&[Epoll])?;
    let most = s.pick(&[1, 2, 32, 32, 32, 32]);
    wait(s, epoll, most)
}

fn wait(s: &mut Script, epoll: Fd, most: i32) -> Option<()> {
    let mut ready = [epoll_event { events: 0, u64: 0 }; 32];
    let most = if s.is_ordered { most } else { 32 };
    let ready = sys!(epoll_wait(epoll.number, &raw mut ready, most, 0)).map(|count| {
        if !s.is_ordered {
            ready[..count].sort_by_key(|event| (event.u64, event.events));
        }
        list(ready[..count].iter().map(|event| (event.u64 as i32, event.events as i32)))
    });
    s.note(format!("epoll_wait({epoll}, {most})"), ready).map(drop)
}

/// The events that hold for a descriptor.
pub fn events(fd: Fd) -> String {
    let mut polled = pollfd { fd: fd.number, events: libc::POLLIN | libc::POLLOUT | libc::POLLRDHUP, revents: 0 };
    sys!(poll(&raw mut polled, 1, 0)).unwrap();
    bits(polled.revents.into(), &EVENTS)
}

/// Polls the first descriptors, open or not.
fn poll(s: &mut Script) -> Option<()> {
    let aliases = if s.open().any(|fd| fd.kind == Event) { 0 } else { s.flags(4, &EVENTS[7..]).0 };
    let events = interest(s) | aliases;
    let mut polled = [3, 4, 5, 6, 7, 8, 9].map(|fd| pollfd { fd, events: events as i16, revents: 0 });
    let count = sys!(poll(&raw mut polled, polled.len(), 0));
    let ready = list(polled.iter().filter(|entry| entry.revents != 0).map(|entry| (entry.fd, entry.revents.into())));
    s.note(format!("poll({})", bits(events, &EVENTS)), count.map(|count| format!("{count} {ready}"))).map(drop)
}

fn select(s: &mut Script) -> Option<()> {
    let open = s.open().fold(0, |set, fd| set | 1 << fd.number);
    let asked = [(); 3].map(|()| s.below(1 << 32) & if s.one_in(30) { !7 } else { open });
    let mut sets = asked;
    let mut timeout = libc::timeval { tv_sec: 0, tv_usec: 0 };
    let count = sys!(select(32, &raw mut sets[0], &raw mut sets[1], &raw mut sets[2], &raw mut timeout));
    s.note(format!("select({asked:x?})"), count.map(|count| format!("{count} {sets:x?}"))).map(drop)
}
