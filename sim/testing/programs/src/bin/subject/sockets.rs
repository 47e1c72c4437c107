//! Calls on sockets that block. The program `differential` has those that do not.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread;

use crate::result;

/// A connection whose peer sends two bytes, waits for one, and closes without reading it.
fn doomed() -> TcpStream {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    thread::spawn(move || {
        let (mut peer, _) = listener.accept().unwrap();
        peer.write_all(b"ab").and_then(|()| peer.peek(&mut [0])).unwrap();
    });
    stream
}

/// A call that has transferred something returns that, and leaves the reset for the next call.
pub fn resets() {
    let mut stream = doomed();
    let much = vec![0; 1 << 26];
    println!("{:?}", stream.write(&much).map(|len| len < much.len()));
    (0..2).for_each(|_| println!("{:?}", stream.write(b"x").map_err(|error| error.kind())));

    let mut stream = doomed();
    let mut buffer = [0u8; 8];
    stream.write_all(b"x").unwrap();
    // SAFETY: the buffer has this length.
    println!("{}", result(unsafe { libc::recv(stream.as_raw_fd(), buffer.as_mut_ptr().cast(), 8, libc::MSG_WAITALL) }));
    (0..2).for_each(|_| println!("{:?}", stream.read(&mut buffer).map_err(|error| error.kind())));
}

/// Answers each byte on port 1 with the number of bytes that came before it, on any connection.
pub fn count_tcp() {
    static COUNT: AtomicU8 = AtomicU8::new(0);
    for stream in TcpListener::bind("0.0.0.0:1").unwrap().incoming() {
        let mut stream = stream.unwrap();
        thread::spawn(move || {
            while stream.read_exact(&mut [0]).is_ok() {
                _ = stream.write_all(&[COUNT.fetch_add(1, Ordering::Relaxed)]);
            }
        });
    }
}

/// The same for datagrams.
pub fn count_udp() {
    let socket = UdpSocket::bind("0.0.0.0:1").unwrap();
    for count in 0.. {
        let (_, from) = socket.recv_from(&mut [0]).unwrap();
        socket.send_to(&[count], from).unwrap();
    }
}
