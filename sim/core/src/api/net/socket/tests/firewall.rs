//! A firewall that has forgotten a connection. On Linux, nftables dropped the packets of its ports.

use libc::ETIMEDOUT;

use super::*;
use crate::base::wait_queue::{ERR, IN};
use crate::devices::net::options::Setting::{KeepAlive, KeepCount, KeepIdle, KeepInterval};

fn forget(rig: &Rig<'_>) -> Injected {
    rig.sim.inject(Fault::Forget { from: vec![A], to: vec![B] })
}

#[test]
fn an_old_connection_ends_when_it_does_on_linux() {
    let keep_alive = [(KeepAlive, 1), (KeepIdle, 3), (KeepInterval, 1), (KeepCount, 3)];
    // The settings, whether a request is sent, and the time of the error.
    for (settings, writes, end) in [(&keep_alive[..], false, Some(6.1)), (&[], true, Some(938.0)), (&[], false, None)] {
        rig(|rig| {
            let (socket, peer) = rig.pair();
            let socket = socket.with(settings);
            let _firewall = forget(rig);
            assert!(!writes || socket.write() == 1);
            assert_near(rig.time_to(&socket, ERR, 2000.0).as_slice(), end.as_slice());
            assert_eq!(socket.error(), end.map_or(0, |_| ETIMEDOUT));
            assert_eq!(peer.read(), -EAGAIN, "the peer learns nothing");
        });
    }
}

#[test]
fn a_new_connection_works_while_an_old_one_is_silent_in_both_directions() {
    rig(|rig| {
        let (old, old_peer) = rig.pair();
        let firewall = forget(rig);
        let (new, new_peer) = rig.pair();
        let ends = [&old, &old_peer, &new, &new_peer];
        assert_eq!(ends.map(Socket::write), [1; 4]);
        rig.pass(1.0);
        assert_eq!(ends.map(Socket::read), [-EAGAIN, -EAGAIN, 1, 1]);

        drop(firewall);
        assert!(rig.time_to(&old_peer, IN, 2.0).is_some(), "a retransmission passes after the heal");
    });
}

#[test]
fn a_new_connection_may_reuse_the_ports_of_a_forgotten_one() {
    rig(|rig| {
        let listener = rig.listener(1);
        let connect = || {
            let socket = rig.tcp(A);
            socket.bind(at(A, 5000)).unwrap();
            assert_eq!(socket.connect(at(B, 80)), Err(Errno(EINPROGRESS)));
            rig.settle();
            let peer = listener.accept().unwrap().0;
            (socket, peer)
        };
        let (socket, peer) = connect();
        let _firewall = forget(rig);
        assert_eq!([socket.write(), peer.write()], [1, 1]);
        rig.pass(1000.0);
        drop((socket, peer));

        let (socket, peer) = connect();
        socket.write();
        assert_eq!(rig.drain(&peer), (1, -EAGAIN));
    });
}
