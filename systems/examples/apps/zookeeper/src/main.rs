//! A client of ZooKeeper, which keeps each key in a znode. Its first argument lists the servers.
//!
//! It speaks the few requests that it needs itself, in the format of `zookeeper.jute`, so that it never repeats one.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};

use workload::{NoReply, TIMEOUT};

const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;

const NODE_EXISTS: i32 = -110;
const BAD_VERSION: i32 = -103;
const ANY_VERSION: i32 = -1;

const SESSION_TIMEOUT_MS: i32 = 4000;

fn main() {
    let servers = std::env::args().nth(1).expect("the first argument lists the servers");
    // Each client begins with another server.
    let first = std::env::args().nth(2).and_then(|name| name.rsplit('-').next()?.parse().ok()).unwrap_or(0);
    let (mut servers, mut session) = (servers.split(',').cycle().skip(first), None);
    workload::run(|request| {
        let mut open = match session.take() {
            Some(open) => open,
            None => Session::open(servers.next().unwrap()).map_err(|error| NoReply::NotSent(error.into()))?,
        };
        let reply = open.perform(request).map_err(|error| NoReply::Lost(error.into()))?;
        session = Some(open);
        Ok(reply)
    });
}

/// Bytes with their length in front, which is how jute writes strings and buffers, and how packets are framed.
fn buffer(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as i32).to_be_bytes(), bytes].concat()
}

fn integer_at(bytes: &[u8], offset: usize) -> i32 {
    i32::from_be_bytes(bytes[offset..offset + 4].try_into().unwrap())
}

struct Session(TcpStream);

impl Session {
    fn open(server: &str) -> io::Result<Session> {
        let stream = TcpStream::connect_timeout(&server.to_socket_addrs()?.next().unwrap(), TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let mut session = Session(stream);
        // The version of the protocol, the last transaction that was seen, the timeout, no session and no password.
        session.exchange(&[&[0; 12][..], &SESSION_TIMEOUT_MS.to_be_bytes(), &[0; 8], &buffer(&[0; 16])].concat())?;
        Ok(session)
    }

    fn exchange(&mut self, packet: &[u8]) -> io::Result<Vec<u8>> {
        self.0.write_all(&buffer(packet))?;
        let mut len = [0; 4];
        self.0.read_exact(&mut len)?;
        let mut reply = vec![0; u32::from_be_bytes(len) as usize];
        self.0.read_exact(&mut reply).map(|()| reply)
    }

    /// Returns the body of the reply, or `None` for the one error that the caller expects.
    fn call(&mut self, operation: i32, key: &str, rest: &[u8], expected: i32) -> io::Result<Option<Vec<u8>>> {
        let path = buffer(format!("/{key}").as_bytes());
        let reply = self.exchange(&[&1i32.to_be_bytes()[..], &operation.to_be_bytes(), &path, rest].concat())?;
        // The header has the number of the request, that of the last transaction, and the error.
        match integer_at(&reply, 12) {
            0 => Ok(Some(reply[16..].to_vec())),
            error if error == expected => Ok(None),
            error => Err(io::Error::other(format!("ZooKeeper's error {error}"))),
        }
    }

    /// Creates an empty znode, unless it exists. Either way the request goes through the leader's log, so a read that
    /// follows in this session sees all earlier writes. `sync` would not promise that.
    fn create(&mut self, key: &str) -> io::Result<()> {
        const ALL_RIGHTS: i32 = 31;
        let acl = [&1i32.to_be_bytes()[..], &ALL_RIGHTS.to_be_bytes(), &buffer(b"world"), &buffer(b"anyone")].concat();
        self.call(CREATE, key, &[&buffer(b"")[..], &acl, &[0; 4]].concat(), NODE_EXISTS).map(drop)
    }

    /// The value of a key, and its version.
    fn get(&mut self, key: &str) -> io::Result<(String, i32)> {
        let body = self.call(GET_DATA, key, &[0], 0)?.expect("no error is expected");
        let (value, stat) = body[4..].split_at(integer_at(&body, 0).max(0) as usize);
        Ok((String::from_utf8_lossy(value).into_owned(), integer_at(stat, 32)))
    }

    fn set(&mut self, key: &str, value: &str, version: i32) -> io::Result<String> {
        let set =
            self.call(SET_DATA, key, &[&buffer(value.as_bytes())[..], &version.to_be_bytes()].concat(), BAD_VERSION)?;
        Ok(if set.is_some() { "done" } else { "failed another client was faster" }.to_owned())
    }

    fn perform(&mut self, request: &str) -> io::Result<String> {
        let words: Vec<&str> = request.split(' ').collect();
        self.create(words[1])?;
        match words[..] {
            ["get", key] => Ok(format!("value {}", self.get(key)?.0)),
            ["set", key, value] => self.set(key, value, ANY_VERSION),
            ["append", key, value] => self.get(key).and_then(|(old, version)| self.set(key, &(old + value), version)),
            _ => panic!("unexpected request `{request}`"),
        }
    }
}
