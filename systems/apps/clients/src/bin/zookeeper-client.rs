//! A client of ZooKeeper, which keeps each key in a znode. Its requests have the format of `zookeeper.jute`.

use std::io;

use clients::{Connection, Session};

const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;

const NODE_EXISTS: i32 = -110;
const BAD_VERSION: i32 = -103;
const ANY_VERSION: i32 = -1;

const SESSION_TIMEOUT_MS: i32 = 4000;

fn main() {
    clients::run::<ZooKeeper>();
}

/// Bytes with their length in front, which is how jute writes strings and buffers, and how packets are framed.
fn buffer(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as i32).to_be_bytes(), bytes].concat()
}

fn integer_at(bytes: &[u8], offset: usize) -> i32 {
    i32::from_be_bytes(bytes[offset..offset + 4].try_into().unwrap())
}

struct ZooKeeper(Connection);

impl ZooKeeper {
    fn exchange(&mut self, packet: &[u8]) -> io::Result<Vec<u8>> {
        self.0.send(buffer(packet))?;
        self.0.length().and_then(|len| self.0.bytes(len))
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
    fn get_data(&mut self, key: &str) -> io::Result<(String, i32)> {
        self.create(key)?;
        let body = self.call(GET_DATA, key, &[0], 0)?.expect("no error is expected");
        let (value, stat) = body[4..].split_at(integer_at(&body, 0).max(0) as usize);
        Ok((String::from_utf8_lossy(value).into_owned(), integer_at(stat, 32)))
    }

    /// Returns whether the znode had this version.
    fn set_data(&mut self, key: &str, value: &str, version: i32) -> io::Result<bool> {
        let rest = [&buffer(value.as_bytes())[..], &version.to_be_bytes()].concat();
        Ok(self.call(SET_DATA, key, &rest, BAD_VERSION)?.is_some())
    }
}

impl Session for ZooKeeper {
    fn open(connection: Connection) -> io::Result<ZooKeeper> {
        let mut session = ZooKeeper(connection);
        // The version of the protocol, the last transaction that was seen, the timeout, no session and no password.
        session.exchange(&[&[0; 12][..], &SESSION_TIMEOUT_MS.to_be_bytes(), &[0; 8], &buffer(&[0; 16])].concat())?;
        Ok(session)
    }

    fn get(&mut self, key: &str) -> io::Result<String> {
        Ok(self.get_data(key)?.0)
    }

    fn set(&mut self, key: &str, value: &str) -> io::Result<()> {
        self.create(key)?;
        self.set_data(key, value, ANY_VERSION).map(drop)
    }

    fn append(&mut self, key: &str, value: &str) -> io::Result<bool> {
        let (old, version) = self.get_data(key)?;
        self.set_data(key, &(old + value), version)
    }
}
