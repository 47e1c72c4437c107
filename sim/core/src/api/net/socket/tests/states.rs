//! The events and the results of calls in each state of a connection.

use std::any::Any;

use libc::{ECONNREFUSED, ECONNRESET, ENOTCONN, EPIPE, ETIMEDOUT};

use super::*;
use crate::base::wait_queue::{ERR, HUP, IN, OUT, RDHUP};

const DEAD: Events = IN | OUT | ERR | HUP | RDHUP;

/// Brings a socket into a state. The second value must live as long as the state.
type Setup = fn(&Rig<'_>) -> (Socket, Box<dyn Any>);

/// A connected socket after `act`, which gets the peer too, and returns what must live on.
fn after<T: 'static>(rig: &Rig<'_>, act: impl FnOnce(&Socket, Socket) -> T) -> (Socket, Box<dyn Any>) {
    let (socket, peer) = rig.pair();
    let kept = act(&socket, peer);
    rig.settle();
    (socket, Box::new(kept))
}

fn shut(socket: &Socket, how: Shutdown) {
    socket.shutdown(how).unwrap();
}

/// The peer, after a byte of it has arrived.
fn wrote(rig: &Rig<'_>, peer: Socket) -> Socket {
    assert_eq!(peer.write(), 1);
    rig.settle();
    peer
}

const REFUSED: Setup = |rig| ((rig.connecting(), rig.settle()).0, Box::new(()));
const RESET: Setup = |rig| after(rig, |_, peer| drop(wrote(rig, peer).with(&[(Setting::Linger, 0)])));
const WROTE_TO_CLOSED: Setup = |rig| {
    after(rig, |socket, peer| {
        drop(wrote(rig, peer));
        rig.settle();
        socket.write()
    })
};
const TIMED_OUT: Setup =
    |rig| after(rig, |socket, peer| (wrote(rig, peer), rig.cut(), socket.write(), rig.pass(1000.0)));

/// A state, how to get there, the events, two reads or three, two writes a round trip apart, and whether there is a
/// peer.
type Row = (&'static str, Setup, Events, &'static [i32], [i32; 2], bool);

#[rustfmt::skip]
const STATES: [Row; 16] = [
    ("never connected", |rig| (rig.tcp(A), Box::new(())), OUT | HUP, &[-ENOTCONN; 2], [-EPIPE; 2], false),
    ("connecting", |rig| { let cut = rig.cut(); (rig.connecting(), Box::new(cut)) },
        0, &[-EAGAIN; 2], [-EAGAIN; 2], false),
    ("refused", REFUSED, DEAD, &[-ECONNREFUSED, 0], [-ECONNREFUSED, -EPIPE], false),
    ("idle", |rig| after(rig, |_, peer| peer), OUT, &[-EAGAIN; 2], [1; 2], true),
    ("data has arrived", |rig| after(rig, |_, peer| wrote(rig, peer)), IN | OUT, &[1, -EAGAIN], [1; 2], true),
    ("the peer shut down writing", |rig| after(rig, |_, peer| (shut(&peer, Shutdown::Write), peer)),
        IN | OUT | RDHUP, &[0; 2], [1; 2], true),
    ("the peer closed", |rig| after(rig, |_, peer| drop(wrote(rig, peer))),
        IN | OUT | RDHUP, &[1, 0], [1, -EPIPE], true),
    ("the peer closed, and reset a write", WROTE_TO_CLOSED, DEAD, &[1, 0, 0], [-EPIPE; 2], false),
    ("writing is shut down", |rig| after(rig, |socket, peer| (shut(socket, Shutdown::Write), peer)),
        OUT, &[-EAGAIN; 2], [-EPIPE; 2], true),
    ("reading is shut down", |rig| after(rig, |socket, peer| (shut(socket, Shutdown::Read), peer)),
        IN | OUT | RDHUP, &[0; 2], [1; 2], true),
    ("reading is shut down, and data comes",
        |rig| after(rig, |socket, peer| (shut(socket, Shutdown::Read), wrote(rig, peer))),
        IN | OUT | RDHUP, &[1, 0], [1; 2], true),
    ("both are shut down, and data comes",
        |rig| after(rig, |socket, peer| (shut(socket, Shutdown::Both), wrote(rig, peer))),
        DEAD, &[-ECONNRESET, 0], [-ECONNRESET, -EPIPE], false),
    ("both sent FIN", |rig| after(rig, |socket, _| shut(socket, Shutdown::Write)),
        IN | OUT | HUP | RDHUP, &[0; 2], [-EPIPE; 2], false),
    ("reset", RESET, DEAD, &[1, -ECONNRESET, 0], [-ECONNRESET, -EPIPE], false),
    ("timed out", TIMED_OUT, DEAD, &[1, -ETIMEDOUT, 0], [-ETIMEDOUT, -EPIPE], false),
    ("the send buffer is full", |rig| after(rig, |socket, peer| (rig.fill(socket), peer)),
        0, &[-EAGAIN; 2], [-EAGAIN; 2], true),
];

#[test]
fn each_state_has_the_events_and_the_results_of_linux() {
    for (state, setup, events, reads, writes, has_peer) in STATES {
        rig(|rig| {
            let (socket, _kept) = setup(rig);
            assert_eq!(socket.events(), events, "{state}");
            assert_eq!(socket.peer_addr(), if has_peer { Ok(at(B, 80)) } else { Err(Errno(ENOTCONN)) }, "{state}");
            assert_eq!(reads.iter().map(|_| socket.read()).collect::<Vec<_>>(), reads, "{state}");
        });
        rig(|rig| {
            let (socket, _kept) = setup(rig);
            assert_eq!(writes.map(|_| (socket.write(), rig.settle()).0), writes, "{state}");
        });
    }
}

#[test]
fn an_error_is_reported_once_to_the_first_call_that_asks() {
    let askers: [fn(&Socket) -> i32; 3] = [Socket::read, Socket::write, |socket| -socket.error()];
    for (setup, error, unread) in [(REFUSED, ECONNREFUSED, 0), (RESET, ECONNRESET, 1), (TIMED_OUT, ETIMEDOUT, 1)] {
        for (asker, ask) in askers.into_iter().enumerate() {
            rig(|rig| {
                let (socket, _kept) = setup(rig);
                let unread = if asker == 0 && unread > 0 { unread - socket.read() } else { unread };
                assert_eq!((ask(&socket), socket.events()), (-error, DEAD & !ERR));
                assert_eq!((rig.drain(&socket), socket.write(), socket.error()), ((unread as usize, 0), -EPIPE, 0));
                assert_eq!(socket.shutdown(Shutdown::Both), Err(Errno(ENOTCONN)));
            });
        }
    }
    // A read does not take the error that follows the peer's FIN.
    rig(|rig| {
        let (socket, _kept) = WROTE_TO_CLOSED(rig);
        assert_eq!((rig.drain(&socket), socket.events(), socket.error()), ((1, 0), DEAD, EPIPE));
    });
}

#[test]
fn each_arrival_and_each_change_of_state_is_an_edge_and_an_acknowledgement_is_none() {
    rig(|rig| {
        let (socket, peer) = rig.pair();
        let edges = edges_of(&socket);
        let steps: [(&dyn Fn() -> bool, bool); 5] = [
            (&|| peer.write() == 1, true),
            (&|| peer.write() == 1, true),
            (&|| socket.write() == 1, false),
            (&|| peer.shutdown(Shutdown::Write).is_ok(), true),
            (&|| socket.shutdown(Shutdown::Read).is_ok(), true),
        ];
        for (step, (act, is_edge)) in steps.into_iter().enumerate() {
            assert!(act());
            rig.pass(0.1);
            assert_eq!(edges.0.take(), u32::from(is_edge), "step {step}");
        }
    });
}

#[test]
fn a_peek_leaves_the_data() {
    rig(|rig| {
        let (socket, peer) = rig.pair();
        peer.send(b"hello", None).unwrap();
        rig.settle();
        let mut bytes = Vec::new();
        let lengths = [(3, true), (2, false), (9, false)]
            .map(|(limit, peek)| (socket.recv(limit, peek, &mut bytes).unwrap().len, socket.readable_bytes()));
        assert_eq!((lengths, &bytes[..]), ([(3, 5), (2, 3), (3, 0)], &b"helhello"[..]));
    });
}

#[test]
fn options_are_checked_and_kept() {
    rig(|rig| {
        let tcp = rig.listener(1);
        let udp = rig.socket(A, Protocol::Udp);
        let set = |socket: &Socket, setting: Setting, value| socket.set(setting, value).and(socket.get(setting));
        assert_eq!(set(&tcp, Setting::KeepAlive, 7), Ok(1));
        assert_eq!(set(&tcp, Setting::KeepCount, 0), Err(Errno(libc::EINVAL)));
        assert_eq!([1, 10_000].map(|size| set(&tcp, Setting::SendBuffer, size)), [Ok(4608), Ok(20_000)]);
        assert_eq!(set(&udp, Setting::NoDelay, 1), Err(Errno(libc::ENOPROTOOPT)));
    });
}
