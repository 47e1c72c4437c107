//! The services. Only the types of their sockets differ between the two sides.

use std::time::Duration;

use http_body_util::{BodyExt, Empty};
use hyper::body::Bytes;
use hyper::{Request, client, server};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;

use crate::{TcpListener, TcpStream};

/// Runs `echo`, `http`, `ping HOST COUNT`, `get HOST COUNT` or `heartbeat HOST COUNT`.
pub async fn run(command: String) {
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["echo"] => serve(echo).await,
        ["http"] => serve(http).await,
        ["ping", host, count] => ping(host, count.parse().unwrap(), Duration::ZERO).await,
        ["get", host, count] => get(host, count.parse().unwrap()).await,
        ["heartbeat", host, count] => {
            tokio::spawn(serve(echo));
            ping(host, count.parse().unwrap(), Duration::from_millis(100)).await;
            // The neighbour may not be done yet.
            sleep(Duration::from_secs(1)).await;
        }
        _ => panic!("unknown service: {command}"),
    }
}

async fn serve<F: Future<Output = ()> + Send + 'static>(connection: fn(TcpStream) -> F) {
    let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(connection(stream));
    }
}

async fn echo(mut stream: TcpStream) {
    let mut bytes = [0; 1024];
    while let Ok(len @ 1..) = stream.read(&mut bytes).await {
        stream.write_all(&bytes[..len]).await.unwrap();
    }
}

async fn http(stream: TcpStream) {
    let router = axum::Router::new().route("/", axum::routing::get(async || "pong"));
    _ = server::conn::http1::Builder::new()
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(router))
        .await;
}

async fn connect(host: &str) -> TcpStream {
    // The server listens by then.
    sleep(Duration::from_millis(100)).await;
    let stream = TcpStream::connect(format!("{host}:80")).await.unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

async fn ping(host: &str, count: u32, pause: Duration) {
    let mut stream = connect(host).await;
    let mut bytes = [0; 1024];
    for _ in 0..count {
        stream.write_all(&[1; 64]).await.unwrap();
        let mut left = 64;
        while left > 0 {
            let len = stream.read(&mut bytes).await.unwrap();
            assert!(len > 0);
            left -= len;
        }
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
}

async fn get(host: &str, count: u32) {
    let (mut requests, connection) = client::conn::http1::handshake(TokioIo::new(connect(host).await)).await.unwrap();
    tokio::spawn(connection);
    for _ in 0..count {
        requests.ready().await.unwrap();
        let response = requests.send_request(Request::new(Empty::<Bytes>::new())).await.unwrap();
        assert_eq!(response.collect().await.unwrap().to_bytes(), "pong");
    }
}
