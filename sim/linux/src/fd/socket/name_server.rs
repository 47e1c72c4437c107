//! The name server that `/etc/resolv.conf` names (RFC 1035). It knows the nodes and their roles.
//!
//! As with systemd-resolved or Docker, each node has its own on loopback, so only the fault `dns` affects it. It is a
//! task of the node, and starts when a program first sends to it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::task::Poll;

use seedbed_core::api::net::socket::{Family, Protocol, Socket};
use seedbed_core::api::{node, task};
use seedbed_core::base::NodeId;
use seedbed_core::base::wait_queue::{Events, IN, OUT};
use seedbed_core::trace::Kind;
use seedbed_core::world::{self, DnsAnswer};

use crate::abi::Result;
use crate::abi::errno::EAGAIN;

pub(crate) const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 53)), 53);

/// The length of the header of a message, which the question follows.
const HEADER: usize = 12;

/// The longest message over UDP, and over TCP.
const MAX_DATAGRAM: usize = 512;
const MAX_MESSAGE: usize = u16::MAX as usize;

/// How long a resolver may keep an answer, in seconds.
const TIME_TO_LIVE: u32 = 30;

// The types of records, and their class.
const A: u16 = 1;
const PTR: u16 = 12;
const ANY: u16 = 255;
const INTERNET: u16 = 1;

// The flags of the header, and its response codes.
const RESPONSE: u16 = 0x8000;
const AUTHORITATIVE: u16 = 0x0400;
const TRUNCATED: u16 = 0x0200;
const RECURSION_DESIRED: u16 = 0x0100;
const RECURSION_AVAILABLE: u16 = 0x0080;
const SERVER_FAILURE: u16 = 2;
const NAME_ERROR: u16 = 3;

/// The bits that mark a name as a pointer to an offset in the message: see section 4.1.4 of RFC 1035.
const POINTER: u16 = 0xC000;

/// The type and the data of a resource record.
type Record = (u16, Vec<u8>);

seedbed_core::node_local! {
    static IS_STARTED: Cell<bool> = Cell::new(false);
}

thread_local! {
    // The nodes of each alias, which is in lower case. Each run has a thread of its own.
    static ALIASES: RefCell<BTreeMap<String, BTreeSet<NodeId>>> = RefCell::default();
}

/// Gives further names to the running node.
pub(crate) fn add_aliases(names: &[String]) {
    for name in names {
        ALIASES.with_borrow_mut(|aliases| aliases.entry(name.to_ascii_lowercase()).or_default().insert(node::this()));
    }
}

/// Starts the server of this node, if a program is about to send to it for the first time. If a program has bound that
/// address itself, it gets the queries.
#[inline]
pub(super) fn start_for(destination: SocketAddr) {
    if destination != ADDRESS || IS_STARTED.with(Cell::get) {
        return;
    }
    IS_STARTED.with(|is_started| is_started.set(true));

    let udp = Socket::new(Family::Ipv4, Protocol::Udp);
    let tcp = Socket::new(Family::Ipv4, Protocol::Tcp);
    if udp.bind(ADDRESS).is_ok() {
        task::spawn(serve_datagrams(udp));
    }
    if tcp.bind(ADDRESS).and_then(|()| tcp.listen(libc::SOMAXCONN as u32)).is_ok() {
        task::spawn(async move {
            while let Ok((connection, _)) = until_ready(&tcp, IN, || tcp.accept()).await {
                task::spawn(serve_connection(connection));
            }
        });
    }
}

/// Repeats an attempt until it no longer fails with `EAGAIN`, and waits for one of the events in between.
async fn until_ready<T>(socket: &Socket, events: Events, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    poll_fn(|cx| match attempt() {
        Err(EAGAIN) => {
            socket.wait_queue().sleep(events, cx.waker());
            Poll::Pending
        }
        result => Poll::Ready(result),
    })
    .await
}

async fn serve_datagrams(socket: Socket) {
    loop {
        let mut query = Vec::new();
        if let Ok(received) = until_ready(&socket, IN, || socket.recv(MAX_MESSAGE, false, &mut query)).await
            && let Some(response) = respond(&query, MAX_DATAGRAM)
        {
            // The resolver repeats a query whose response is lost.
            _ = socket.send(&response, received.from());
        }
    }
}

/// Answers the queries of a TCP connection, until it ends. Two bytes of length precede each message.
async fn serve_connection(socket: Socket) -> Option<()> {
    let mut input = Vec::new();
    while until_ready(&socket, IN, || socket.recv(MAX_MESSAGE, false, &mut input)).await.ok()?.len > 0 {
        while let Some((len, rest)) = input.split_first_chunk()
            && let Some(query) = rest.get(..u16::from_be_bytes(*len).into())
        {
            let response = respond(query, MAX_MESSAGE);
            input.drain(..len.len() + query.len());
            let Some(response) = response else { continue };
            let mut output = [&(response.len() as u16).to_be_bytes(), &response[..]].concat();
            while !output.is_empty() {
                let sent = until_ready(&socket, OUT, || socket.send(&output, None)).await.ok()?;
                output.drain(..sent);
            }
        }
    }
    Some(())
}

/// The response to a query, of at most `limit` bytes. A malformed query gets none, and neither does a stalled one.
fn respond(query: &[u8], limit: usize) -> Option<Vec<u8>> {
    let word = |at: usize| Some(u16::from_be_bytes(*query.get(at..)?.first_chunk()?));
    // The name in the question is a sequence of labels, each preceded by its length.
    let mut labels = Vec::new();
    let mut at = HEADER;
    while let len @ 1.. = usize::from(*query.get(at)?) {
        labels.push(String::from_utf8_lossy(query.get(at + 1..at + 1 + len)?).to_ascii_lowercase());
        at += 1 + len;
    }
    // The type and the class follow the empty label that ends the name.
    let wanted = word(at + 1)?;
    let question = query.get(HEADER..at + 5)?;

    let (code, known) = look_up(&labels.join("."))?;
    let mut flags = RESPONSE | AUTHORITATIVE | RECURSION_AVAILABLE | (word(2)? & RECURSION_DESIRED) | code;

    let mut answers = Vec::new();
    for (kind, data) in known.into_iter().filter(|(kind, _)| [*kind, ANY].contains(&wanted)) {
        // The name is a pointer to that of the question.
        let start = [POINTER | HEADER as u16, kind, INTERNET].map(u16::to_be_bytes).concat();
        answers.push([&start[..], &TIME_TO_LIVE.to_be_bytes(), &(data.len() as u16).to_be_bytes(), &data].concat());
    }

    // A resolver repeats the query over TCP if the response is marked as truncated.
    if HEADER + question.len() + answers.iter().map(Vec::len).sum::<usize>() > limit {
        flags |= TRUNCATED;
        answers.clear();
    }
    // The id of the query, the flags, and the numbers of questions, answers, authority records and additional records.
    let header = [word(0)?, flags, 1, answers.len() as u16, 0, 0].map(u16::to_be_bytes).concat();
    Some([&header[..], question, &answers.concat()].concat())
}

/// The response code and the records of a name, as the fault `dns` leaves them. A stalled lookup has neither.
fn look_up(name: &str) -> Option<(u16, Vec<Record>)> {
    let fault = world::with(|world| world.dns_fault());
    let known = records(name, fault == Some(DnsAnswer::Stale));
    let (outcome, effect) = match fault {
        Some(DnsAnswer::Fail) => (Some((SERVER_FAILURE, Vec::new())), "fails"),
        Some(DnsAnswer::Stall) => (None, "gets no answer"),
        Some(DnsAnswer::Stale) if known != records(name, false) => (Some((0, known)), "returns an old address"),
        _ => return Some((if known.is_empty() { NAME_ERROR } else { 0 }, known)),
    };
    world::with(|world| {
        world.effects.dns_faulted += 1;
        world.record(world.kernel.here(), Kind::Fault, |_| format!("the lookup of {} {effect}", name.escape_debug()));
    });
    outcome
}

/// A name in the wire format: each label is preceded by its length, and an empty label ends the name.
fn encode_name(name: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for label in name.split('.').chain([""]) {
        bytes.push(label.len() as u8);
        bytes.extend(label.as_bytes());
    }
    bytes
}

/// The type and the data of each record of a name. As in `/etc/hosts`, a node has only its IPv4 address. The name of a
/// role stands for all of its nodes, whether they are up or not.
fn records(name: &str, is_stale: bool) -> Vec<Record> {
    // A reverse lookup asks for a name such as `4.3.2.1.in-addr.arpa`, which stands for the address 1.2.3.4.
    let reversed = name.strip_suffix(".in-addr.arpa").and_then(|octets| octets.parse::<Ipv4Addr>().ok());
    let address = reversed.map(|reversed| Ipv4Addr::from_bits(reversed.to_bits().swap_bytes()));
    let is_name = |known: &str| known.eq_ignore_ascii_case(name);
    let aliased = ALIASES.with_borrow(|aliases| aliases.get(name).cloned());

    let mut records = Vec::new();
    if is_name("localhost") {
        records.push((A, Ipv4Addr::LOCALHOST.octets().to_vec()));
    }
    world::with(|world| {
        for node in &world.nodes {
            if is_name(&node.name) || aliased.as_ref().map_or(is_name(&node.role), |nodes| nodes.contains(&node.id)) {
                let host = node.former_host.filter(|_| is_stale).unwrap_or(node.host);
                records.push((A, host.ip().octets().to_vec()));
            } else if address == Some(node.host.ip()) {
                records.push((PTR, encode_name(&node.name)));
            }
        }
    });
    records
}
