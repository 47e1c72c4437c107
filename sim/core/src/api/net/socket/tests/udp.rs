//! Datagrams.

use std::net::Ipv4Addr;

use libc::{EADDRINUSE, ECONNREFUSED, EDESTADDRREQ, EMSGSIZE};

use super::*;
use crate::api::net::UdpSocket;
use crate::base::wait_queue::{ERR, IN, OUT};

fn bound(rig: &Rig<'_>, node: NodeId, address: SocketAddr) -> Socket {
    let socket = rig.socket(node, Protocol::Udp);
    socket.bind(address).unwrap();
    socket
}

#[test]
fn a_native_socket_talks_to_that_of_a_program_and_they_share_the_ports() {
    rig(|rig| {
        let _echo = rig.sim.spawn(B, async {
            let socket = UdpSocket::bind(7).unwrap();
            loop {
                let datagram = socket.recv_from().await;
                socket.send_to(datagram.payload, datagram.from);
            }
        });
        let socket = rig.socket(A, Protocol::Udp);
        let mut bytes = Vec::new();
        assert_eq!((socket.write(), socket.send(b"hello", Some(at(B, 7)))), (-EDESTADDRREQ, Ok(5)));
        rig.settle();
        assert_eq!((socket.events(), socket.readable_bytes()), (IN | OUT, 5));
        // What does not fit is lost, unless it is a peek.
        let received = [true, false].map(|peek| socket.recv(2, peek, &mut bytes).map(|it| (it.from(), it.len)));
        assert_eq!(received, [Ok((Some(at(B, 7)), 5)); 2]);
        assert_eq!((&bytes[..], socket.read()), (&b"hehe"[..], -EAGAIN));
        assert_eq!(rig.socket(B, Protocol::Udp).bind(at(B, 7)), Err(Errno(EADDRINUSE)));
        let port = socket.local_addr().port();
        assert!(
            rig.sim
                .wait(rig.sim.spawn(A, async move { UdpSocket::bind(port).is_err() }), Duration::from_secs(1))
                .unwrap()
        );
    });
}

#[test]
fn only_a_connected_socket_learns_that_a_port_is_closed_and_only_from_a_machine_that_is_on() {
    let kill = Fault::Kill(vec![B]);
    let crash = Fault::Crash(vec![B]);
    for (connects, fault, error) in [
        (true, None, ECONNREFUSED),
        (true, Some(kill), ECONNREFUSED),
        (true, Some(crash), EAGAIN),
        (false, None, EAGAIN),
    ] {
        rig(|rig| {
            let socket = rig.socket(A, Protocol::Udp);
            let _fault = fault.map(|fault| rig.sim.inject(fault));
            assert!(!connects || socket.connect(at(B, 7)).is_ok());
            socket.send(b"x", Some(at(B, 7))).unwrap();
            rig.settle();
            assert_eq!((socket.events() & ERR != 0, socket.read(), socket.read()), (error != EAGAIN, -error, -EAGAIN));
        });
    }
}

#[test]
fn a_socket_takes_only_what_is_for_its_address_and_from_its_peer() {
    rig(|rig| {
        let localhost = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 7);
        let local = bound(rig, B, localhost);
        let connected = bound(rig, B, at(B, 8));
        let near = rig.socket(B, Protocol::Udp);
        let far = bound(rig, A, at(A, 1));
        connected.connect(at(A, 1)).unwrap();
        for (from, to) in [(&far, at(B, 7)), (&near, localhost), (&far, at(B, 8)), (&near, at(B, 8))] {
            from.send(b"x", Some(to)).unwrap();
        }
        rig.settle();
        let senders = |socket: &Socket| {
            Vec::from_iter(std::iter::from_fn(|| socket.recv(1, false, &mut Vec::new()).ok()?.from()))
        };
        assert_eq!(senders(&local), [SocketAddr::new(Ipv4Addr::LOCALHOST.into(), near.local_addr().port())]);
        assert_eq!(senders(&connected), [at(A, 1)]);
    });
}

#[test]
fn datagrams_and_the_receive_buffer_have_limits() {
    rig(|rig| {
        let socket = rig.socket(A, Protocol::Udp);
        let peer = bound(rig, B, at(B, 7));
        socket.connect(at(B, 7)).unwrap();
        assert_eq!([65_508, 65_507].map(|len| socket.send(&vec![0; len], None)), [Err(Errno(EMSGSIZE)), Ok(65_507)]);
        assert_eq!(rig.drain(&peer), (65_507, -EAGAIN));
        (0..300).for_each(|_| assert_eq!(socket.write(), 1));
        assert_eq!((rig.drain(&peer), rig.sim.effect("net.buffer_full")), ((256, -EAGAIN), 44));
    });
}
