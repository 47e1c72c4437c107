//! What happens when the peer is silent.

use libc::{ECONNRESET, ETIMEDOUT};

use super::*;
use crate::base::wait_queue::{ERR, IN};
use Setting::{KeepAlive, KeepCount, KeepIdle, KeepInterval, NoDelay, UserTimeout};

#[test]
fn a_syn_into_silence_is_repeated_for_two_minutes() {
    rig(|rig| {
        let _cut = rig.cut();
        let socket = rig.connecting();
        assert_near(&[rig.time_to(&socket, ERR, 200.0).unwrap()], &[134.0]);
        assert_near(&rig.sent("SYN", 0.0), &[0.0, 1.0, 2.0, 3.0, 4.0, 5.0, 7.0, 11.0, 19.0, 35.0, 68.0]);
        assert_eq!(socket.connect(at(B, 80)), Err(Errno(ETIMEDOUT)));
    });
}

#[test]
fn data_is_retransmitted_for_a_quarter_of_an_hour() {
    rig(|rig| {
        let (socket, _peer) = rig.pair();
        let _cut = rig.cut();
        let began = rig.now();
        socket.write();
        assert_near(&[rig.time_to(&socket, ERR, 2000.0).unwrap()], &[940.0]);
        let doubling = [0.0, 0.2, 0.4, 0.8, 1.7, 3.3, 6.7, 13.0, 27.0, 55.0, 108.0, 215.0];
        assert_near(&rig.sent("Data", began), &[&doubling[..], &[336.0, 457.0, 578.0, 699.0, 820.0]].concat());
        assert_eq!(["tcp.retransmits", "tcp.timeouts"].map(|name| rig.sim.effect(name)), [16, 1]);
    });
}

#[test]
fn after_a_heal_data_waits_for_the_next_retransmission() {
    for (length, delay) in
        [(1.4, 0.4), (5.7, 1.3), (10.0, 3.3), (30.0, 23.0), (60.0, 49.0), (120.0, 99.0), (300.0, 40.0)]
    {
        rig(|rig| {
            let (socket, peer) = rig.pair();
            let cut = rig.cut();
            socket.write();
            rig.pass(length);
            drop(cut);
            // Neither a new write nor data from the peer helps, and the peer's data arrives at once.
            assert_eq!((socket.write(), peer.write()), (1, 1));
            assert!(rig.time_to(&socket, IN, 0.001).is_some());
            assert_near(&[length + rig.time_to(&peer, IN, 200.0).unwrap()], &[length + delay]);
        });
    }
}

#[test]
fn keep_alive_and_the_user_timeout_end_a_connection_when_linux_does() {
    let probing =
        |idle, interval, count| vec![(KeepAlive, 1), (KeepIdle, idle), (KeepInterval, interval), (KeepCount, count)];
    let within = |seconds: i32| vec![(UserTimeout, seconds * 1000)];
    // The settings, whether data is unacknowledged, the time of the error, and the number of probes.
    let cases = [
        (probing(2, 1, 3), false, Some(5.0), 3),
        (probing(2, 1, 3), true, Some(940.0), 0),
        ([probing(2, 1, 3), within(10)].concat(), false, Some(10.2), 8),
        ([probing(8, 3, 3), within(2)].concat(), false, Some(11.0), 1),
        (within(2), false, None, 0),
        (within(2), true, Some(2.0), 0),
        // The defaults of reqwest, and of hyper-util.
        ([probing(15, 15, 3), within(30)].concat(), false, Some(30.0), 1),
        (vec![(KeepAlive, 1), (KeepIdle, 90)], false, Some(773.0), 9),
    ];
    for (settings, writes, end, probes) in cases {
        rig(|rig| {
            let (socket, _peer) = rig.pair();
            let socket = socket.with(&settings);
            let _cut = rig.cut();
            let began = rig.now();
            assert!(!writes || socket.write() == 1);
            assert_near(rig.time_to(&socket, ERR, 2000.0).as_slice(), end.as_slice());
            assert_eq!((rig.sent("ACK", began).len(), socket.error()), (probes, end.map_or(0, |_| ETIMEDOUT)));
        });
    }
    // A peer that answers keeps the connection alive.
    rig(|rig| {
        let (socket, _peer) = rig.pair();
        assert_eq!(rig.time_to(&socket.with(&probing(1, 1, 1)), ERR, 100.0), None);
    });
}

#[test]
fn the_user_timeout_bounds_a_connect_and_the_wait_for_a_live_peer_that_does_not_read() {
    rig(|rig| {
        let _cut = rig.cut();
        let socket = rig.tcp(A).with(&[(UserTimeout, 30_000)]);
        assert_eq!(socket.connect(at(B, 80)), Err(Errno(EINPROGRESS)));
        assert_near(&[rig.time_to(&socket, ERR, 200.0).unwrap()], &[30.0]);
    });
    for (timeout, end) in [(5000, Some(5.3)), (0, None)] {
        rig(|rig| {
            let (socket, _peer) = rig.pair();
            let socket = socket.with(&[(UserTimeout, timeout)]);
            rig.fill(&socket);
            assert_near(rig.time_to(&socket, ERR, 5000.0).as_slice(), end.as_slice());
        });
    }
}

#[test]
fn a_probe_makes_up_for_a_lost_update_of_the_window() {
    rig(|rig| {
        let (socket, peer) = rig.pair();
        rig.fill(&socket);
        let cut = rig.cut();
        assert_eq!(rig.drain(&peer), (126_000, -EAGAIN));
        drop(cut);
        assert_near(&[rig.time_to(&peer, IN, 10.0).unwrap()], &[0.2]);
    });
}

#[test]
fn a_restarted_machine_is_noticed_only_by_who_sends_to_it() {
    for (listens, probes) in [(false, false), (true, false), (true, true)] {
        rig(|rig| {
            let (socket, _peer) = rig.pair();
            rig.sim.crash(B);
            rig.sim.boot(B);
            let _listener = listens.then(|| rig.listener(1));
            assert_eq!(rig.time_to(&socket, IN, 10_000.0), None);
            let socket = socket.with(&[(KeepIdle, 1), (KeepAlive, probes.into())]);
            assert!(probes || socket.write() == 1);
            rig.pass(1.1);
            assert_eq!(socket.read(), -ECONNRESET);
        });
    }
}

#[test]
fn a_closed_socket_retries_its_data_for_a_minute() {
    for (length, outcome) in [(30.0, (1, 0)), (150.0, (0, -EAGAIN))] {
        rig(|rig| {
            let (socket, peer) = rig.pair();
            let cut = rig.cut();
            let began = rig.now();
            socket.write();
            drop(socket);
            rig.pass(length);
            drop(cut);
            rig.sim.run_until_idle();
            assert_eq!(rig.drain(&peer), outcome);
            assert_near(&[rig.sent("Data", began).pop().unwrap()], &[54.0]);
        });
    }
}

#[test]
fn write_write_read_waits_for_a_delayed_acknowledgement_from_the_second_round_on() {
    for (no_delay, measured) in [(0, [0.0, 44.0, 44.0]), (1, [0.0; 3])] {
        rig(|rig| {
            let (socket, peer) = rig.pair();
            let socket = socket.with(&[(NoDelay, no_delay)]);
            let round = || {
                let began = rig.now();
                let mut missing = socket.write() + socket.write();
                while missing > 0 {
                    rig.time_to(&peer, IN, 1.0).unwrap();
                    missing -= peer.read();
                }
                peer.write();
                rig.time_to(&socket, IN, 1.0).unwrap();
                socket.read();
                ((rig.now() - began) * 1000.0).floor()
            };
            assert_eq!([round(), round(), round()], measured);
        });
    }
}
