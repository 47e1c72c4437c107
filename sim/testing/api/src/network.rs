//! Datagrams, RPC and streams.

use std::io::ErrorKind;
use std::time::Duration;

use seedbed::net::{BindError, KeepAlive, TcpListener, TcpStream, UdpSocket};
use seedbed::rpc::{self, RpcError};
use seedbed::{codec, node, task, time};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::peer::{self, ECHO_PORT, Peer, RPC_PORT, Request};

const UNUSED_PORT: u16 = 9;
const SHORT: Duration = Duration::from_millis(50);

fn echo(text: &str, after: Duration) -> Request {
    Request::Echo { text: text.to_owned(), after }
}

pub(crate) async fn calls_are_answered() {
    let call = |number: u32| task::spawn(async move { peer::call(&echo(&number.to_string(), Duration::ZERO)).await });
    for (number, call) in Vec::from_iter((0..100).map(call)).into_iter().enumerate() {
        assert_eq!(call.await.unwrap(), Ok(number.to_string()));
    }

    /// Its requests are not those of the peer.
    struct Other;
    impl rpc::Service for Other {
        type Request = u8;
        type Reply = ();
    }
    let peer = peer::node();
    assert_eq!(rpc::call::<Other>(peer.port(RPC_PORT), &0, 200 * SHORT).await, Err(RpcError::Malformed));
    assert_eq!(rpc::call::<Other>(peer.port(UNUSED_PORT), &0, SHORT).await, Err(RpcError::Timeout));
}

pub(crate) async fn the_largest_datagram_arrives() {
    let socket = UdpSocket::bind(ECHO_PORT).unwrap();
    let to = peer::node().port(ECHO_PORT);
    for len in [0, 1, codec::LIMIT as usize] {
        let mut payload = vec![7; len];
        payload.iter_mut().step_by(1_001).zip((0..=u8::MAX).cycle()).for_each(|(byte, mark)| *byte = mark);
        socket.send_to(payload.clone(), to);
        let echoed = time::timeout(Duration::from_secs(30), socket.recv_from()).await.unwrap();
        assert!(echoed.from == to && echoed.payload == payload, "a datagram of {len} bytes has changed");
    }
}

pub(crate) async fn a_late_reply_matches_no_other_call() {
    let address = peer::node().port(RPC_PORT);
    assert_eq!(rpc::call::<Peer>(address, &echo("late", 2 * SHORT), Duration::ZERO).await, Err(RpcError::Timeout));
    assert_eq!(peer::call(&echo("next", 3 * SHORT)).await.unwrap(), "next");
}

pub(crate) async fn ports_are_exclusive() {
    let socket = UdpSocket::bind(UNUSED_PORT).unwrap();
    assert_eq!(UdpSocket::bind(UNUSED_PORT).unwrap_err(), BindError::InUse(UNUSED_PORT));
    assert_eq!(UdpSocket::bind(0).unwrap_err(), BindError::Reserved);
    assert_eq!(socket.try_recv_from(), None);
    socket.send_to("to itself", socket.local_addr());
    assert_eq!(socket.recv_from().await.from, node::this().port(UNUSED_PORT));

    let listener = TcpListener::bind(UNUSED_PORT).unwrap();
    assert_eq!(TcpListener::bind(UNUSED_PORT).unwrap_err().kind(), ErrorKind::AddrInUse);
    drop((socket, listener));
    assert!(UdpSocket::bind(UNUSED_PORT).is_ok() && TcpListener::bind(UNUSED_PORT).is_ok());
}

pub(crate) async fn a_stream_carries_bytes_and_its_end() {
    let refused = TcpStream::connect(peer::node().port(UNUSED_PORT)).await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::ConnectionRefused);

    let to = peer::node().port(ECHO_PORT);
    let mut stream = TcpStream::connect(to).await.unwrap();
    assert_eq!((stream.local_addr().node, stream.peer_addr().unwrap()), (node::this(), to));
    stream.set_nodelay(true).unwrap();
    let second = Duration::from_secs(1);
    stream.set_keepalive(Some(KeepAlive { idle: second, interval: second, probes: 3 })).unwrap();
    stream.write_all(b"hello").await.unwrap();
    stream.shutdown().await.unwrap();

    let mut first = [0];
    assert_eq!((stream.peek(&mut first).await.unwrap(), &first), (1, b"h"));
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    assert_eq!(text, "hello");
}
