//! Calls on sockets that block. The program `differential` has those that do not.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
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
    let (mut stream, much) = (doomed(), vec![0; 1 << 26]);
    println!("{:?}", stream.write(&much).map(|len| len < much.len()));
    (0..2).for_each(|_| println!("{:?}", stream.write(b"x").map_err(|error| error.kind())));

    let (mut stream, mut buffer) = (doomed(), [0u8; 8]);
    stream.write_all(b"x").unwrap();
    // SAFETY: the buffer has this length.
    println!("{}", result(unsafe { libc::recv(stream.as_raw_fd(), buffer.as_mut_ptr().cast(), 8, libc::MSG_WAITALL) }));
    (0..2).for_each(|_| println!("{:?}", stream.read(&mut buffer).map_err(|error| error.kind())));
}
