//! The character devices in `/dev`, such as `/dev/null` and `/dev/urandom`.

use super::stream::{CallingThread, Pollable, Stream, StreamKind};
use crate::abi::Result;
use crate::abi::errno::ENOSPC;

/// The most bytes that one read of a device returns. It bounds the buffer that the simulator allocates for the read.
const MAX_READ: usize = 32 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Device {
    Null,
    Zero,
    Full,
    Random,
    Urandom,
    /// The file to which Antithesis' SDK writes the results of assertions.
    Assertions,
    /// Opening it creates a [`Control`](super::control::Control).
    Control,
}

impl Pollable for Device {}

impl Stream for Device {
    /// The numbers are those of Linux's `devices.txt`, where 240 is for local use.
    fn kind(&self) -> StreamKind {
        match self {
            Device::Null => StreamKind::Device(1, 3),
            Device::Zero => StreamKind::Device(1, 5),
            Device::Full => StreamKind::Device(1, 7),
            Device::Random => StreamKind::Device(1, 8),
            Device::Urandom => StreamKind::Device(1, 9),
            Device::Assertions => StreamKind::Device(240, 0),
            Device::Control => StreamKind::Device(240, 1),
        }
    }

    fn read(&self, thread: &dyn CallingThread, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        match self {
            Device::Null | Device::Assertions | Device::Control => {}
            Device::Zero | Device::Full => into.resize(into.len() + limit.min(MAX_READ), 0),
            Device::Random | Device::Urandom => thread.append_random(limit.min(MAX_READ), into),
        }
        Ok(())
    }

    fn write(&self, thread: &dyn CallingThread, bytes: &[u8]) -> Result {
        match self {
            Device::Full => return Err(ENOSPC),
            Device::Assertions => thread.write_assertions(bytes),
            Device::Null | Device::Zero | Device::Random | Device::Urandom | Device::Control => {}
        }
        Ok(bytes.len())
    }
}
