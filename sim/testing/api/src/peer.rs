//! The server that the suite talks to.

use std::time::Duration;

use seedbed::net::{TcpListener, UdpSocket};
use seedbed::rpc::{self, CallOptions, RpcError};
use seedbed::{NodeId, node, task, time};
use serde::{Deserialize, Serialize};

pub(crate) const ROLE: &str = "peer";
pub(crate) const RPC_PORT: u16 = 1;
/// Datagrams and streams to this port are sent back.
pub(crate) const ECHO_PORT: u16 = 2;

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Echo { text: String, after: Duration },
    DescribeBoot,
}

pub(crate) struct Peer;

impl rpc::Service for Peer {
    type Request = Request;
    type Reply = String;
}

pub(crate) fn node() -> NodeId {
    node::lookup("peer-0").expect("the cluster has it")
}

/// Makes a call that outlasts a start of the server.
pub(crate) async fn call(request: &Request) -> Result<String, RpcError> {
    let options = CallOptions::timeout(Duration::from_secs(30)).retry(Duration::from_millis(200));
    rpc::call::<Peer>(node().port(RPC_PORT), request, options).await
}

pub(crate) async fn describe_boot() -> String {
    call(&Request::DescribeBoot).await.expect("the server is up")
}

pub(crate) async fn boot() {
    task::spawn(echo_datagrams());
    task::spawn(echo_streams());
    let mut calls = rpc::Server::<Peer>::bind(RPC_PORT).expect("the port is free");
    loop {
        let call = calls.recv().await;
        task::spawn(async move {
            let reply = match call.request {
                Request::Echo { text, after } => {
                    time::sleep(after).await;
                    text
                }
                Request::DescribeBoot => {
                    format!("{:?} {} {}", node::disk_state(), node::incarnation(), node::boot_id())
                }
            };
            call.responder.send(&reply);
        });
    }
}

async fn echo_datagrams() {
    let socket = UdpSocket::bind(ECHO_PORT).expect("the port is free");
    loop {
        let datagram = socket.recv_from().await;
        socket.send_to(datagram.payload, datagram.from);
    }
}

async fn echo_streams() {
    let listener = TcpListener::bind(ECHO_PORT).expect("the port is free");
    while let Ok((stream, _)) = listener.accept().await {
        let (mut reader, mut writer) = tokio::io::split(stream);
        task::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
    }
}
