//! A link that loses only large packets. These expectations follow from RFC 2923, and were not measured.

use libc::ETIMEDOUT;

use super::*;
use crate::api::net::{LinkPatch, UdpSocket};
use crate::base::Size;
use crate::base::wait_queue::ERR;

fn black_hole(rig: &Rig<'_>) -> Injected {
    let set = LinkPatch { mtu: Some(Size::from_bytes(1400)), ..LinkPatch::default() };
    rig.sim.inject(Fault::Link { from: vec![A], to: vec![B], set })
}

#[test]
fn a_datagram_arrives_only_if_it_fits_with_its_headers() {
    rig(|rig| {
        let _hole = black_hole(rig);
        let sender = rig.socket(A, Protocol::Udp);
        let receiver = rig.socket(B, Protocol::Udp);
        receiver.bind(at(B, 7)).unwrap();
        for (len, expected) in [(1373, -EAGAIN), (9000, -EAGAIN), (1372, 1372)] {
            sender.send(&vec![0; len], Some(at(B, 7))).unwrap();
            let _native = rig.sim.spawn(A, async move { UdpSocket::bind(7).unwrap().send_to(vec![0; len], B.port(7)) });
            rig.settle();
            assert_eq!([receiver.read(), receiver.read()], [expected; 2]);
        }
        assert_eq!(rig.sim.effect("net.too_large"), 4);
    });
}

#[test]
fn a_connection_works_until_its_first_large_segment_and_then_times_out() {
    rig(|rig| {
        let _hole = black_hole(rig);
        let (socket, peer) = rig.pair();
        socket.send(&[0; 1348], None).unwrap();
        assert_eq!(rig.drain(&peer), (1348, -EAGAIN));

        socket.send(&[0; 1349], None).unwrap();
        socket.write();
        peer.send(&[0; 9000], None).unwrap();
        assert_eq!(rig.drain(&socket), (9000, -EAGAIN), "the opposite direction works");
        assert_near(&[rig.time_to(&socket, ERR, 2000.0).unwrap()], &[940.0]);
        assert_eq!(socket.error(), ETIMEDOUT);
        assert_eq!(peer.read(), -EAGAIN);
    });
}

#[test]
fn no_part_of_a_split_segment_arrives_before_the_heal() {
    rig_with(Policy::default(), |rig| {
        let (socket, peer) = rig.pair();
        // One segment in 16 is split.
        for _ in 0..200 {
            let hole = black_hole(rig);
            socket.send(&[0; 1400], None).unwrap();
            rig.pass(1.0);
            assert_eq!(peer.read(), -EAGAIN);
            drop(hole);
            rig.pass(2.0);
            assert_eq!(rig.drain(&peer), (1400, -EAGAIN));
        }
    });
}
