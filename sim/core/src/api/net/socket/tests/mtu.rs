//! Fragments, and a link that loses only large packets. These expectations follow from RFC 791 and RFC 2923, and were
//! not measured.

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
fn only_a_datagram_of_a_program_is_lost_with_any_of_its_fragments() {
    rig(|rig| {
        let set = LinkPatch { loss: Some(0.1), ..LinkPatch::default() };
        let _lossy = rig.sim.inject(Fault::Link { from: vec![A], to: vec![B], set });
        let sender = rig.socket(A, Protocol::Udp);
        let receiver = rig.socket(B, Protocol::Udp);
        receiver.bind(at(B, 7)).unwrap();
        let arrivals = |send: &dyn Fn()| {
            let arrives = |_: &u32| {
                send();
                rig.settle();
                receiver.read() > 0
            };
            (0..400).filter(arrives).count()
        };
        // 1, 2 and 41 fragments arrive with the probabilities 0.9, 0.81 and 0.013.
        for (len, expected) in [(1472, 343..378), (1473, 300..343), (60_000, 0..16)] {
            let arrived = arrivals(&|| _ = sender.send(&vec![0; len], Some(at(B, 7))).unwrap());
            assert!(expected.contains(&arrived), "{arrived} datagrams of {len} bytes");
        }
        let native = arrivals(&|| {
            let _task = rig.sim.spawn(A, async { UdpSocket::bind(7).unwrap().send_to(vec![0; 60_000], B.port(7)) });
            rig.settle();
        });
        assert!((343..378).contains(&native), "{native}");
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
