//! Segments, and their bytes on a link: a header, then the data.

use std::net::{Ipv4Addr, SocketAddr};

use crate::devices::net::ip;
pub(super) use crate::trace::segment::{ACK, FIN, RST, SYN};

/// The length of a header, which is that of IP's and TCP's without options.
pub(super) const HEADER: usize = 40;

/// Sequence numbers have 64 bits and never wrap. An initial one is a multiple of 2³², so the lower half is relative.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub from: SocketAddr,
    pub to: SocketAddr,
    pub seq: u64,
    pub ack: u64,
    pub flags: u8,
    /// Whether data beyond `ack` has arrived: all that is kept of selective acknowledgements.
    pub has_gap: bool,
    /// Bytes from `ack` on.
    pub window: u32,
    /// The sender's clock, and the last such reading that it has received, in microseconds (RFC 7323).
    pub stamp: u32,
    pub echo: u32,
}

impl Header {
    #[inline]
    pub(super) fn has(&self, flags: u8) -> bool {
        self.flags & flags != 0
    }

    /// Whether this is the first segment of a connection.
    pub(crate) fn opens_connection(&self) -> bool {
        self.flags == SYN
    }

    /// The ports travel in the message.
    #[inline]
    pub(super) fn encode(&self) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        bytes[0..8].copy_from_slice(&self.seq.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.ack.to_le_bytes());
        bytes[16..20].copy_from_slice(&ip::pack(self.from.ip()).to_be_bytes());
        bytes[20..24].copy_from_slice(&ip::pack(self.to.ip()).to_be_bytes());
        bytes[24..28].copy_from_slice(&self.window.to_le_bytes());
        bytes[28..32].copy_from_slice(&self.stamp.to_le_bytes());
        bytes[32..36].copy_from_slice(&self.echo.to_le_bytes());
        bytes[36] = self.flags;
        bytes[37] = self.has_gap.into();
        bytes[38] = self.to.is_ipv6().into();
        bytes
    }

    /// The header and the data of a segment between two ports.
    #[inline]
    pub(crate) fn decode(from: u16, to: u16, segment: &[u8]) -> (Header, &[u8]) {
        fn field<const N: usize>(bytes: &[u8; HEADER], at: usize) -> [u8; N] {
            *bytes[at..].first_chunk().expect("the field lies in the header")
        }
        let (bytes, data) = segment.split_first_chunk().expect("a segment has a header");
        let ip_at = |at| match u32::from_be_bytes(field(bytes, at)) {
            bits if bytes[38] == 0 => Ipv4Addr::from_bits(bits).into(),
            bits => ip::unpack_ipv6(bits),
        };
        let header = Header {
            seq: u64::from_le_bytes(field(bytes, 0)),
            ack: u64::from_le_bytes(field(bytes, 8)),
            from: SocketAddr::new(ip_at(16), from),
            to: SocketAddr::new(ip_at(20), to),
            window: u32::from_le_bytes(field(bytes, 24)),
            stamp: u32::from_le_bytes(field(bytes, 28)),
            echo: u32::from_le_bytes(field(bytes, 32)),
            flags: bytes[36],
            has_gap: bytes[37] != 0,
        };
        (header, data)
    }

    /// The reset that answers this segment, which has `len` bytes of data.
    pub(super) fn reset(&self, len: usize) -> Header {
        let end = self.seq + len as u64 + u64::from(self.has(SYN)) + u64::from(self.has(FIN));
        let (seq, ack, flags) = if self.has(ACK) { (self.ack, 0, RST) } else { (0, end, RST | ACK) };
        Header { from: self.to, to: self.from, seq, ack, flags, has_gap: false, window: 0, stamp: 0, echo: 0 }
    }
}
