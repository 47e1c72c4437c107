//! The network as a capture: pcapng (draft-ietf-opsawg-pcapng), which Wireshark and tshark read.
//!
//! Each node is an interface. A message becomes an IP packet with a UDP datagram or a TCP segment. It appears once on
//! the interface of its sender, and once on that of its receiver for each copy that arrives. The comment of a packet
//! has the message's content, and the reason if it was lost.
//!
//! Wireshark mistakes the second appearance of a segment for a retransmission. To use its analysis of TCP, first save
//! the packets of one node: `tshark -r run.pcapng -Y 'frame.interface_name == "server-0"' -w server-0.pcapng`.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::IpAddr;

use seedbed::trace::{Kind, Message, Record, Segment};

use crate::exec::spool::Spool;

const SECTION_HEADER_BLOCK: u32 = 0x0A0D_0D0A;
const INTERFACE_DESCRIPTION_BLOCK: u32 = 1;
const ENHANCED_PACKET_BLOCK: u32 = 6;

/// Raw IP: packets without the header of a link.
const LINKTYPE_RAW: u16 = 101;

// Option codes, under their names in the specification.
const OPT_ENDOFOPT: u16 = 0;
const OPT_COMMENT: u16 = 1;
const EPB_FLAGS: u16 = 2;
const IF_NAME: u16 = 2;
const IF_TSRESOL: u16 = 9;
/// The value of `if_tsresol` for timestamps in units of 10⁻⁹ seconds.
const NANOSECONDS: u8 = 9;
/// The directions in `epb_flags`.
const INBOUND: u32 = 1;
const OUTBOUND: u32 = 2;

const TCP: u8 = 6;
const UDP: u8 = 17;
/// Windows count units of 2³ bytes, which is enough for the largest buffer.
const WINDOW_SCALE: u8 = 3;

/// The size limit of what follows the header of an IPv4 packet. Longer messages are truncated.
const MAX_IP_PAYLOAD: usize = 65_535 - 20;

/// The records that a capture needs. Boots add the nodes of a cluster test.
pub(crate) const KINDS: [Kind; 4] = [Kind::Send, Kind::Recv, Kind::Drop, Kind::Node];

/// Writes the capture of a run that was recorded with packets.
pub(crate) fn write(run: &Spool, file: &mut dyn Write) -> io::Result<()> {
    let mut out = Vec::new();
    let mut section = Vec::new();
    // The magic number that tells the byte order, version 1.0, and an unknown length.
    section.extend(0x1A2B_3C4D_u32.to_le_bytes());
    section.extend([1, 0, 0, 0]);
    section.extend(u64::MAX.to_le_bytes());
    block(&mut out, SECTION_HEADER_BLOCK, &section);

    // Each node is an interface.
    for node in &run.nodes {
        let mut body = Vec::new();
        body.extend(LINKTYPE_RAW.to_le_bytes());
        // Two reserved bytes, and a SnapLen of 0, which means no limit.
        body.extend([0; 6]);
        option(&mut body, IF_NAME, node.as_bytes());
        option(&mut body, IF_TSRESOL, &[NANOSECONDS]);
        option(&mut body, OPT_ENDOFOPT, &[]);
        block(&mut out, INTERFACE_DESCRIPTION_BLOCK, &body);
    }

    file.write_all(&out)?;

    // Only a later record says that a message was lost.
    let mut lost = BTreeMap::new();
    run.for_each(|record| {
        lost.extend(record.message().and_then(|message| Some((message.number, message.lost.clone()?))));
        Ok(())
    })?;
    run.for_each(|record| file.write_all(&packet_block(&record, &lost).unwrap_or_default()))
}

/// The block for the sending or the arrival of a message. `lost` has the reasons for losses, by the messages' numbers.
fn packet_block(record: &Record, lost: &BTreeMap<u64, String>) -> Option<Vec<u8>> {
    let message = record.message()?;
    let (interface, flags) = match record.kind {
        Kind::Send => (message.from.node, OUTBOUND),
        Kind::Recv => (message.to.node, INBOUND),
        _ => return None,
    };
    let (packet, original) = packet(message, &message.payload);
    let why = match lost.get(&message.number) {
        Some(why) if record.kind == Kind::Send => format!("LOST, {why}: "),
        _ => String::new(),
    };
    let mut body = Vec::new();
    // The interface, the time in two halves, the captured length and the original length.
    body.extend((interface.index() as u32).to_le_bytes());
    body.extend(((record.at_ns >> 32) as u32).to_le_bytes());
    body.extend((record.at_ns as u32).to_le_bytes());
    body.extend((packet.len() as u32).to_le_bytes());
    body.extend((original as u32).to_le_bytes());
    padded(&mut body, &packet);
    option(&mut body, OPT_COMMENT, format!("{why}#{} {}", message.number, message.content).as_bytes());
    option(&mut body, EPB_FLAGS, &flags.to_le_bytes());
    option(&mut body, OPT_ENDOFOPT, &[]);
    let mut out = Vec::new();
    block(&mut out, ENHANCED_PACKET_BLOCK, &body);
    Some(out)
}

/// The message as an IP packet, and its length before truncation. A datagram always shows the IPv4 addresses of its
/// nodes.
fn packet(message: &Message, payload: &[u8]) -> (Vec<u8>, usize) {
    let (protocol, source, destination) = match &message.segment {
        Some(segment) => (TCP, segment.source, segment.destination),
        None => (UDP, message.from.node.ip().into(), message.to.node.ip().into()),
    };
    let octets = |address| match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let addresses = [octets(source), octets(destination)].concat();
    let mut inner = [message.from.port.to_be_bytes(), message.to.port.to_be_bytes()].concat();
    // UDP and TCP both begin with the ports. The length and the checksums are filled in below.
    inner.extend(message.segment.as_ref().map_or(vec![0; 4], tcp_header));
    inner.extend(payload);
    let cut = inner.len().saturating_sub(MAX_IP_PAYLOAD);
    inner.truncate(MAX_IP_PAYLOAD);
    let length = inner.len() as u16;
    if protocol == TCP {
        // The checksum covers a pseudo-header. Apart from the addresses, that of IPv6 has the same sum as that of IPv4.
        let sum = checksum(&[&addresses[..], &[0, TCP], &length.to_be_bytes(), &inner].concat());
        inner[16..18].copy_from_slice(&sum);
    } else {
        // UDP (RFC 768) has its length here. Over IPv4 it may leave out its checksum.
        inner[4..6].copy_from_slice(&length.to_be_bytes());
    }
    let mut packet = match source {
        IpAddr::V4(_) => ipv4_header(message.number as u16, protocol, &addresses, length),
        IpAddr::V6(_) => ipv6_header(protocol, &addresses, length),
    };
    packet.extend(inner);
    let original = packet.len() + cut;
    (packet, original)
}

/// The header of IPv4 (RFC 791) for a payload of `length` bytes.
fn ipv4_header(id: u16, protocol: u8, addresses: &[u8], length: u16) -> Vec<u8> {
    // Version 4 with a header of five words, and the default type of service.
    let mut header = vec![0x45, 0];
    header.extend((20 + length).to_be_bytes());
    header.extend(id.to_be_bytes());
    // Not to be fragmented, 64 hops, and room for the checksum.
    header.extend([0x40, 0, 64, protocol, 0, 0]);
    header.extend(addresses);
    let sum = checksum(&header);
    header[10..12].copy_from_slice(&sum);
    header
}

/// The header of IPv6 (RFC 8200) for a payload of `length` bytes, with 64 hops.
fn ipv6_header(protocol: u8, addresses: &[u8], length: u16) -> Vec<u8> {
    [&[0x60, 0, 0, 0][..], &length.to_be_bytes(), &[protocol, 64], addresses].concat()
}

/// The header of TCP (RFC 9293) after its ports, with room for the checksum.
fn tcp_header(segment: &Segment) -> Vec<u8> {
    // A SYN has the window scale option (kind 3, length 3) after a NOP, and its own window is not scaled (RFC 7323).
    let (options, scale): (&[u8], _) =
        if segment.is_syn() { (&[1, 3, 3, WINDOW_SCALE], 0) } else { (&[], WINDOW_SCALE) };
    let mut header = [segment.seq.to_be_bytes(), segment.ack.to_be_bytes()].concat();
    // The data offset in words, and the flags.
    header.extend([(5 + options.len() as u8 / 4) << 4, segment.flags]);
    header.extend(u16::try_from(segment.window.div_ceil(1 << scale)).unwrap_or(u16::MAX).to_be_bytes());
    // The checksum and the urgent pointer.
    header.extend([0; 4]);
    header.extend(options);
    header
}

/// The Internet checksum (RFC 1071).
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let sum: u32 = bytes.chunks(2).map(|pair| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0))).sum();
    let folded = (sum & 0xFFFF) + (sum >> 16);
    (!((folded & 0xFFFF) + (folded >> 16)) as u16).to_be_bytes()
}

/// A block: its type, its length before and after, and its body.
fn block(out: &mut Vec<u8>, kind: u32, body: &[u8]) {
    let length = (12 + body.len()) as u32;
    out.extend(kind.to_le_bytes());
    out.extend(length.to_le_bytes());
    out.extend(body);
    out.extend(length.to_le_bytes());
}

fn option(out: &mut Vec<u8>, code: u16, value: &[u8]) {
    out.extend(code.to_le_bytes());
    out.extend((value.len() as u16).to_le_bytes());
    padded(out, value);
}

/// Appends `bytes`, padded to a multiple of four.
fn padded(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend(bytes);
    out.resize(out.len().next_multiple_of(4), 0);
}
