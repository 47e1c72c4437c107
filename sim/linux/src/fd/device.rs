//! Character devices.

use std::iter::{empty, repeat_n};
use std::net::SocketAddrV4;

use seedbed_core::api::net::socket::Received;

use super::stream::{CallingThread, Stream, received};
use crate::abi::Result;

/// The most that one read of a device returns.
const MAX_READ: usize = 32 << 20;

#[derive(Clone, Copy)]
pub(crate) enum Device {
    Null,
    Zero,
    Random,
    /// The file of Antithesis' SDK.
    Assertions,
}

impl Stream for Device {
    fn read(&self, thread: &dyn CallingThread, limit: usize, _: bool, into: &mut Vec<u8>) -> Result<Received> {
        match self {
            Device::Null | Device::Assertions => received(empty(), into),
            Device::Zero => received(repeat_n(0, limit.min(MAX_READ)), into),
            Device::Random => {
                let len = limit.min(MAX_READ);
                thread.append_random(len, into);
                Ok(Received { from: None, len })
            }
        }
    }

    fn write(&self, thread: &dyn CallingThread, bytes: &[u8], _: Option<SocketAddrV4>) -> Result {
        if let Device::Assertions = self {
            thread.write_assertions(bytes);
        }
        Ok(bytes.len())
    }

    fn file_type(&self) -> u32 {
        libc::S_IFCHR
    }
}
