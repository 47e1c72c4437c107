//! Segments of TCP in the trace.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::base::data::{Data, Fields};

// The flags, with their values in a real header.
pub(crate) const FIN: u8 = 0x01;
pub(crate) const SYN: u8 = 0x02;
pub(crate) const RST: u8 = 0x04;
pub(crate) const ACK: u8 = 0x10;

/// The number of bytes that a line shows.
const EXCERPT: usize = 64;
/// The length up to which it has the value of each byte.
const SHORT: usize = 48;

/// The header of a TCP segment. The ports are in the enclosing [`Message`](super::Message).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Segment {
    /// The sender's address, which may be a loopback address.
    pub source: IpAddr,
    /// The receiver's address.
    pub destination: IpAddr,
    /// The FIN, SYN, RST and ACK flags, with the bit values of RFC 9293.
    pub flags: u8,
    /// The sequence number, relative to the sender's SYN.
    pub seq: u32,
    /// The acknowledgement number, relative to the receiver's SYN.
    pub ack: u32,
    /// The sender's receive window, in bytes.
    pub window: u32,
    /// The length of the data, in bytes.
    pub len: u32,
}

impl Segment {
    /// Returns whether the segment is a SYN or a SYN-ACK.
    pub fn is_syn(&self) -> bool {
        self.flags & SYN != 0
    }

    /// Returns whether the segment is an RST.
    pub fn is_reset(&self) -> bool {
        self.flags & RST != 0
    }

    /// Whether the segment only acknowledges data.
    pub fn is_bare_ack(&self) -> bool {
        self.flags == ACK && self.len == 0
    }

    pub(crate) fn name(&self) -> &'static str {
        match self.flags & !ACK {
            _ if self.len > 0 => "Data",
            SYN if self.flags == SYN => "SYN",
            SYN => "SYN-ACK",
            FIN => "FIN",
            RST => "RST",
            _ => "ACK",
        }
    }

    /// The segment without its header: `Data("PING\r\n")` or `SYN`.
    pub(crate) fn body(&self, data: &[u8]) -> Data {
        let fields = if self.len > 0 { Fields::Tuple(vec![Data::Verbatim(excerpt(data))]) } else { Fields::Unit };
        Data::named(self.name(), fields)
    }

    /// `Data("PING\r\n"), seq 1, ack 1, len 6, from port 45012`
    pub(crate) fn describe(&self, port: u16, data: &[u8]) -> String {
        let Segment { flags, seq, ack, window, len, .. } = *self;
        let parts = [
            Some(self.body(data).to_string()),
            (len > 0 && flags & FIN != 0).then(|| "FIN".to_owned()),
            Some(format!("seq {seq}")),
            (flags & ACK != 0).then(|| format!("ack {ack}")),
            (len > 0).then(|| format!("len {len}")),
            self.is_bare_ack().then(|| format!("window {window}")),
            Some(format!("from port {port}")),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }
}

/// Whether some bytes have a control character that text does not have.
#[doc(hidden)]
pub fn is_binary(data: &[u8]) -> bool {
    data.iter().any(|byte| *byte < b'\t')
}

/// The first bytes in quotes, with a dot for each that is neither printable nor the end of a line. Short binary data
/// has those in hexadecimal.
pub(crate) fn excerpt(data: &[u8]) -> String {
    if data.len() <= SHORT && is_binary(data) {
        return format!("\"{}\"", data.escape_ascii());
    }
    let shown = |byte: &u8| if matches!(byte, b' '..=b'~' | b'\r' | b'\n') { char::from(*byte) } else { '.' };
    let text: String = data.iter().take(EXCERPT).map(shown).collect();
    format!("{text:?}{}", if data.len() > EXCERPT { "…" } else { "" })
}
