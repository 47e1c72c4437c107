//! Sends each request to the server in one datagram, and waits for the reply with the same number.

use std::net::UdpSocket;
use std::{fs, io};

use workload::{NoReply, TIMEOUT};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let socket = UdpSocket::bind(("0.0.0.0", 0))?;
    socket.connect(workload::server_address())?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    let mut number = count_execution()? << 32;
    workload::run(|request| {
        number += 1;
        exchange(&socket, &format!("{number} "), request).map_err(|error| NoReply::Lost(error.into()))
    });
    Ok(())
}

/// The number of this execution of the client. The numbers of a host's requests must ascend from one execution to the
/// next, and the clock would not do for that, since it can be set back. The scenarios never crash a client, so the file
/// is not synced.
fn count_execution() -> io::Result<u64> {
    let earlier = fs::read_to_string("executions").ok().and_then(|text| text.parse::<u64>().ok());
    let count = earlier.unwrap_or(0) + 1;
    fs::write("executions", count.to_string())?;
    Ok(count)
}

fn exchange(socket: &UdpSocket, prefix: &str, request: &str) -> io::Result<String> {
    socket.send(format!("{prefix}{request}").as_bytes())?;
    let mut buffer = [0; 1 << 16];
    loop {
        let length = socket.recv(&mut buffer)?;
        if let Some(reply) = buffer[..length].strip_prefix(prefix.as_bytes()) {
            return Ok(String::from_utf8_lossy(reply).into_owned());
        }
    }
}
