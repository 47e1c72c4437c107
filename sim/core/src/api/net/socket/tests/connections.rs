//! How connections begin and end, and what they hold.

use std::net::Ipv4Addr;

use libc::{EADDRINUSE, EALREADY, ECONNREFUSED, ECONNRESET, EISCONN, ENETUNREACH, ENOTCONN};

use super::*;
use crate::base::wait_queue::{ERR, OUT};

fn localhost(port: u16) -> SocketAddr {
    SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port)
}

#[test]
fn connect_is_in_progress_first_and_has_its_outcome_when_it_is_called_again() {
    rig(|rig| {
        let listener = rig.tcp(A);
        listener.bind(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 80)).and_then(|()| listener.listen(9)).unwrap();
        let cases = [
            // On loopback Linux has the outcome at once.
            (localhost(80), [EINPROGRESS, 0, EISCONN, EISCONN]),
            (at(A, 80), [EINPROGRESS, 0, EISCONN, EISCONN]),
            (localhost(81), [EINPROGRESS, ECONNREFUSED, EINPROGRESS, ECONNREFUSED]),
            (at(B, 80), [EINPROGRESS, EALREADY, ECONNREFUSED, EINPROGRESS]),
            (at(NodeId::new(2), 80), [ENETUNREACH; 4]),
            (SocketAddr::new(Ipv4Addr::new(192, 0, 2, 1).into(), 80), [ENETUNREACH; 4]),
        ];
        for (to, results) in cases {
            let socket = rig.tcp(A);
            let connect = |wait| (rig.pass(wait), socket.connect(to).err().map_or(0, |Errno(number)| number)).1;
            assert_eq!([0.0, 0.0, 0.01, 0.0].map(connect), results, "{to}");
            if results.contains(&0) {
                let (accepted, peer) = listener.accept().unwrap();
                assert_eq!((accepted.local_addr(), peer, peer.ip()), (to, socket.local_addr(), to.ip()));
            }
        }
    });
}

#[test]
fn a_restarted_client_that_reuses_its_port_connects_and_resets_its_old_connection() {
    rig(|rig| {
        let listener = rig.listener(1);
        let old = rig.connecting();
        rig.settle();
        let (accepted, address) = listener.accept().unwrap();
        rig.sim.crash(A);
        rig.sim.boot(A);
        drop(old);
        let new = rig.tcp(A);
        assert_eq!(new.bind(address).and_then(|()| new.connect(at(B, 80))), Err(Errno(EINPROGRESS)));
        rig.time_to(&new, OUT, 2.0).unwrap();
        rig.settle();
        assert_eq!((new.error(), accepted.read(), listener.accept().unwrap().1), (0, -ECONNRESET, address));
    });
}

#[test]
fn a_full_accept_queue_drops_a_syn_and_takes_a_repeated_one() {
    rig(|rig| {
        let listener = rig.listener(2);
        let clients = [(); 4].map(|()| (rig.connecting(), rig.settle()).0);
        assert_eq!(clients.each_ref().map(Socket::events), [OUT, OUT, OUT, 0]);
        let _first = listener.accept().unwrap();
        assert_near(&[rig.time_to(&clients[3], OUT, 5.0).unwrap()], &[1.0]);
        assert_eq!((clients[3].error(), rig.sim.effect("tcp.listen_overflows")), (0, 1));
    });
}

#[test]
fn clients_that_come_at_once_are_connected_to_nobody() {
    rig(|rig| {
        let listener = rig.listener(2);
        let clients = [(); 6].map(|()| rig.connecting());
        rig.settle();
        assert_eq!(clients.each_ref().map(Socket::write), [1; 6]);
        rig.pass(135.0);
        assert_eq!(clients.each_ref().map(Socket::events), [OUT; 6]);
        assert_eq!(std::iter::from_fn(|| listener.accept().ok()).count(), 3);
    });
}

#[test]
fn a_connection_lives_before_it_is_accepted() {
    rig(|rig| {
        let listener = rig.listener(9).with(&[(Setting::NoDelay, 1), (Setting::KeepIdle, 77)]);
        let reset = rig.connecting().with(&[(Setting::Linger, 0)]);
        let forgotten = rig.connecting();
        rig.settle();
        assert_eq!(reset.write(), 1);
        drop(reset);
        rig.settle();
        let (accepted, _) = listener.accept().unwrap();
        assert_eq!([Setting::NoDelay, Setting::KeepIdle].map(|setting| accepted.get(setting)), [Ok(1), Ok(77)]);
        assert_eq!(
            (accepted.peer_addr(), [(); 3].map(|()| accepted.read())),
            (Err(Errno(ENOTCONN)), [1, -ECONNRESET, 0])
        );
        drop(listener);
        assert_eq!(rig.drain(&forgotten), (0, -ECONNRESET));
    });
}

#[test]
fn a_byte_that_is_not_read_makes_a_close_lose_what_is_unsent() {
    for (before, after, outcome) in
        [(0, 0, (151_000, 0)), (1, 0, (126_000, -ECONNRESET)), (0, 1, (126_000, -ECONNRESET))]
    {
        rig(|rig| {
            let (socket, peer) = rig.pair();
            peer.send(&vec![0; before], None).unwrap();
            (0..151).for_each(|_| assert_eq!((socket.send(&[0; 1000], None), rig.settle()).0, Ok(1000)));
            drop(socket);
            peer.send(&vec![0; after], None).unwrap();
            assert_eq!(rig.drain(&peer), outcome);
        });
    }
}

#[test]
fn buffers_hold_what_linux_holds() {
    rig(|rig| {
        let (socket, _peer) = rig.pair();
        let _cut = rig.cut();
        assert_eq!(rig.fill(&socket) / 1000, 46);
    });
    rig(|rig| {
        let (socket, peer) = rig.pair();
        assert_eq!(rig.fill(&socket) / 1000, 497);
        let edges = edges_of(&socket);
        let mut read = 0;
        while edges.0.get() == 0 {
            read += peer.recv(1000, false, &mut Vec::new()).unwrap().len;
            rig.settle();
        }
        assert_eq!((read / 1000, socket.events()), (168, OUT));
    });
}

#[test]
fn a_buffer_that_shrinks_during_the_handshake_keeps_the_window_of_the_syn() {
    rig(|rig| {
        let listener = rig.listener(1);
        let socket = rig.connecting().with(&[(Setting::ReceiveBuffer, 1)]);
        rig.settle();
        let (peer, _) = listener.accept().unwrap();
        let written = rig.fill(&peer);
        assert_eq!(rig.drain(&socket), (written, -EAGAIN));
    });
}

#[test]
fn connect_picks_even_ports_that_rise_and_bind_odd_ones_at_random() {
    rig(|rig| {
        let connected = [(); 20].map(|()| rig.connecting().local_addr().port());
        let bind = |socket: Socket| socket.bind(at(A, 0)).map(|()| socket.local_addr().port()).unwrap();
        let bound = [(); 20].map(|()| bind(rig.tcp(A)));
        assert!(connected.is_sorted_by(|a, b| a < b) && connected.iter().all(|port| port % 2 == 0), "{connected:?}");
        assert!(!bound.is_sorted() && bound.iter().all(|port| port % 2 == 1 && (32_768..61_000).contains(port)));
    });
}

#[test]
fn time_wait_holds_a_port_for_a_minute_unless_it_may_be_reused() {
    rig(|rig| {
        let (socket, peer) = rig.pair();
        drop((peer, rig.settle(), socket));
        let bind = |reuses| rig.tcp(B).with(&[(Setting::ReuseAddress, reuses)]).bind(at(B, 80));
        rig.pass(59.0);
        assert_eq!([bind(0), bind(1)], [Err(Errno(EADDRINUSE)), Ok(())]);
        rig.pass(2.0);
        assert_eq!(bind(0), Ok(()));
        let _listener = rig.listener(1);
        assert_eq!(bind(1), Err(Errno(EADDRINUSE)));
    });
}

#[test]
fn connects_to_a_closed_ephemeral_port_end_in_a_connection_to_oneself() {
    rig(|rig| {
        let attempt = || {
            let socket = rig.tcp(A);
            assert_eq!(socket.connect(localhost(40_000)), Err(Errno(EINPROGRESS)));
            rig.settle();
            socket
        };
        let socket = std::iter::repeat_with(attempt).take(100_000).find(|socket| socket.events() & ERR == 0).unwrap();
        assert_eq!((socket.local_addr(), socket.write(), rig.drain(&socket)), (localhost(40_000), 1, (1, -EAGAIN)));
    });
}

#[test]
fn a_killed_process_closes_and_refuses_while_a_machine_without_power_is_silent() {
    let kill = Fault::Kill(vec![B]);
    let crash = Fault::Crash(vec![B]);
    let pause = Fault::Pause(vec![B]);
    // The faults, whether the peer has unread data, what is read then, and the outcome of a new connect.
    let cases = [
        (vec![kill.clone()], false, (1, 0), Err(Errno(ECONNREFUSED))),
        (vec![kill.clone()], true, (0, -ECONNRESET), Err(Errno(ECONNREFUSED))),
        (vec![crash.clone()], false, (0, -EAGAIN), Err(Errno(EALREADY))),
        (vec![kill, crash], false, (0, -EAGAIN), Err(Errno(EALREADY))),
        (vec![pause], false, (1, -EAGAIN), Ok(())),
    ];
    for (faults, has_unread, read, connected) in cases {
        rig(|rig| {
            let (socket, peer) = rig.pair();
            let _listener = rig.listener(1);
            assert!(!has_unread || socket.write() == 1);
            rig.settle();
            // The first transmission of the peer's last byte is lost, and so is a reset: a probe makes up for that.
            let socket = socket.with(&[(Setting::KeepIdle, 1), (Setting::KeepAlive, 1)]);
            let cut = rig.cut();
            peer.write();
            let _faults: Vec<_> = faults.iter().map(|fault| rig.sim.inject(fault.clone())).collect();
            drop(cut);
            let new = rig.connecting();
            rig.pass(10.0);
            assert_eq!((rig.drain(&socket), new.connect(at(B, 80))), (read, connected), "{faults:?}");
        });
    }
}

#[test]
fn a_closed_connection_leaves_no_timer_but_that_of_time_wait() {
    rig(|rig| {
        let (socket, peer) = rig.pair();
        drop((socket.with(&[(Setting::KeepAlive, 1)]), peer.with(&[(Setting::KeepAlive, 1)])));
        rig.sim.run_until_idle();
        assert_near(&[rig.now()], &[60.0]);
    });
}
