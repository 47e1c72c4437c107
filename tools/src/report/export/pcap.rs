//! The network as a capture: pcapng (draft-ietf-opsawg-pcapng), which Wireshark and tshark read.
//!
//! Each node is an interface. A message is an IPv4 packet with a UDP datagram on the interface of its sender, and one
//! more on that of its receiver for each copy that arrives. The comment of a packet says what the message says, and why
//! it was lost.

use std::collections::BTreeMap;

use sim::trace::{Kind, Message};

use crate::runner::recording::Recording;

const SECTION: u32 = 0x0A0D_0D0A;
const INTERFACE: u32 = 1;
const PACKET: u32 = 6;

/// Raw IP: packets without the header of a link.
const LINKTYPE_RAW: u16 = 101;

const END: u16 = 0;
const COMMENT: u16 = 1;
const FLAGS: u16 = 2;
const NAME: u16 = 2;
const RESOLUTION: u16 = 9;
/// Timestamps count units of 10⁻⁹ seconds.
const NANOSECONDS: u8 = 9;
const INBOUND: u32 = 1;
const OUTBOUND: u32 = 2;

const HEADERS: usize = 28;
/// The size limit of an IPv4 packet. Longer messages are truncated.
const LARGEST: usize = 65_535;

/// The capture of a run that was recorded with payloads.
pub(crate) fn capture(run: &Recording) -> Vec<u8> {
    let mut out = Vec::new();
    let mut section = Vec::new();
    section.extend(0x1A2B_3C4D_u32.to_le_bytes());
    section.extend([1, 0, 0, 0]);
    section.extend(u64::MAX.to_le_bytes());
    block(&mut out, SECTION, &section);
    for node in &run.nodes {
        let mut body = Vec::new();
        body.extend(LINKTYPE_RAW.to_le_bytes());
        body.extend([0; 6]);
        option(&mut body, NAME, node.as_bytes());
        option(&mut body, RESOLUTION, &[NANOSECONDS]);
        option(&mut body, END, &[]);
        block(&mut out, INTERFACE, &body);
    }
    let messages = || run.records.iter().filter_map(|record| Some((record, record.message.as_ref()?)));
    let mut sent: BTreeMap<u64, &Message> = BTreeMap::new();
    let mut lost: BTreeMap<u64, &str> = BTreeMap::new();
    for (_, message) in messages() {
        if let Some(why) = &message.lost {
            lost.insert(message.number, why);
        }
    }
    for (record, message) in messages() {
        let (interface, flags) = match record.kind {
            Kind::Send => (message.from.node, OUTBOUND),
            Kind::Recv => (message.to.node, INBOUND),
            _ => continue,
        };
        if record.kind == Kind::Send {
            sent.insert(message.number, message);
        }
        let payload = sent.get(&message.number).map_or(&[][..], |sent| &sent.payload);
        let packet = packet(message, payload);
        let why = lost.get(&message.number).filter(|_| record.kind == Kind::Send);
        let why = why.map_or(String::new(), |why| format!("LOST, {why}: "));
        let mut body = Vec::new();
        body.extend((interface.index() as u32).to_le_bytes());
        body.extend(((record.at_ns >> 32) as u32).to_le_bytes());
        body.extend((record.at_ns as u32).to_le_bytes());
        body.extend((packet.len() as u32).to_le_bytes());
        body.extend(((HEADERS + payload.len()) as u32).to_le_bytes());
        padded(&mut body, &packet);
        option(&mut body, COMMENT, format!("{why}#{} {}", message.number, message.content).as_bytes());
        option(&mut body, FLAGS, &flags.to_le_bytes());
        option(&mut body, END, &[]);
        block(&mut out, PACKET, &body);
    }
    out
}

/// The message as an IPv4 packet (RFC 791) with a UDP datagram (RFC 768).
fn packet(message: &Message, payload: &[u8]) -> Vec<u8> {
    let payload = &payload[..payload.len().min(LARGEST - HEADERS)];
    let length = (HEADERS + payload.len()) as u16;
    let mut packet = vec![0x45, 0];
    packet.extend(length.to_be_bytes());
    packet.extend((message.number as u16).to_be_bytes());
    // Not to be fragmented, 64 hops, UDP, and room for the checksum.
    packet.extend([0x40, 0, 64, 17, 0, 0]);
    packet.extend(message.from.node.ip().octets());
    packet.extend(message.to.node.ip().octets());
    let sum: u32 = packet.chunks(2).map(|pair| u32::from(pair[0]) << 8 | u32::from(pair[1])).sum();
    let folded = (sum & 0xFFFF) + (sum >> 16);
    let checksum = !((folded & 0xFFFF) + (folded >> 16)) as u16;
    packet[10..12].copy_from_slice(&checksum.to_be_bytes());
    packet.extend(message.from.port.to_be_bytes());
    packet.extend(message.to.port.to_be_bytes());
    packet.extend((length - 20).to_be_bytes());
    // No checksum: over IPv4 it may be left out.
    packet.extend([0, 0]);
    packet.extend(payload);
    packet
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
