//! A key/value server on UDP. A datagram is `NUMBER REQUEST`, and its answer `NUMBER REPLY`.
//!
//! The network may repeat and delay datagrams. So the numbers of a host must ascend, and others are ignored.

use std::net::UdpSocket;

use store::Store;

fn main() -> std::io::Result<()> {
    let store = Store::open()?;
    let socket = UdpSocket::bind(("0.0.0.0", store::PORT))?;
    let mut buffer = [0; 1 << 16];
    loop {
        let (length, peer) = socket.recv_from(&mut buffer)?;
        let datagram = String::from_utf8_lossy(&buffer[..length]);
        let Some((number, request)) = datagram.split_once(' ') else { continue };
        let last = store.apply(&format!("get last/{}", peer.ip()));
        if number.parse::<u64>().ok() > last.trim_start_matches("value ").parse().ok() {
            // The number comes first in the log, so no crash keeps a write and forgets its number.
            store.apply(&format!("set last/{} {number}", peer.ip()));
            if let Err(error) = socket.send_to(format!("{number} {}", store.commit(request)).as_bytes(), peer) {
                eprintln!("{peer}: {error}");
            }
        }
    }
}
