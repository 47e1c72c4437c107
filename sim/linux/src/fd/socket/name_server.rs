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
const NO_ERROR: u16 = 0;
const SERVER_FAILURE: u16 = 2;
const NAME_ERROR: u16 = 3;

/// The bits that mark a name as a pointer to an offset in the message: see section 4.1.4 of RFC 1035.
const POINTER: u16 = 0xC000;

/// A resource record of the name in a question.
#[derive(PartialEq)]
struct Record {
    kind: u16,
    data: Vec<u8>,
}

impl Record {
    /// The record in the wire format. Its name is a pointer to the name in the question.
    fn encode(&self) -> Vec<u8> {
        let mut bytes = encode_words(&[POINTER | HEADER as u16, self.kind, INTERNET]);
        bytes.extend(TIME_TO_LIVE.to_be_bytes());
        bytes.extend(with_length(&self.data));
        bytes
    }
}

/// A query with its first question.
struct Query<'a> {
    id: u16,
    flags: u16,
    /// The name that is asked for, in lower case.
    name: String,
    /// The type of the records that are asked for.
    kind: u16,
    /// The question in the wire format, which the response repeats.
    question: &'a [u8],
}

/// The result of a lookup.
struct Answer {
    response_code: u16,
    records: Vec<Record>,
}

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
        let received = until_ready(&socket, IN, || socket.recv(MAX_MESSAGE, false, &mut query)).await;
        let Ok(received) = received else { continue };
        if let Some(response) = respond(&query, MAX_DATAGRAM) {
            // The resolver repeats a query whose response is lost.
            _ = socket.send(&response, received.from());
        }
    }
}

/// Answers the queries of a TCP connection, until it ends. Two bytes of length precede each message.
async fn serve_connection(socket: Socket) -> Result<()> {
    let mut input = Vec::new();
    loop {
        let received = until_ready(&socket, IN, || socket.recv(MAX_MESSAGE, false, &mut input)).await?;
        if received.len == 0 {
            return Ok(());
        }

        while let Some(query) = take_message(&mut input) {
            let Some(response) = respond(&query, MAX_MESSAGE) else { continue };
            let mut output = with_length(&response);
            while !output.is_empty() {
                let sent = until_ready(&socket, OUT, || socket.send(&output, None)).await?;
                output.drain(..sent);
            }
        }
    }
}

/// Removes the first message from the input of a connection, if all of that message has arrived.
fn take_message(input: &mut Vec<u8>) -> Option<Vec<u8>> {
    let start = size_of::<u16>();
    let end = start + usize::from(word_at(input, 0)?);
    let message = input.get(start..end)?.to_vec();
    input.drain(..end);
    Some(message)
}

fn parse_query(message: &[u8]) -> Option<Query<'_>> {
    let id = word_at(message, 0)?;
    let flags = word_at(message, 2)?;

    // The name is a sequence of labels, each preceded by its length. An empty label ends it.
    let mut labels = Vec::new();
    let mut offset = HEADER;
    loop {
        let len = usize::from(*message.get(offset)?);
        offset += 1;
        if len == 0 {
            break;
        }
        let label = message.get(offset..offset + len)?;
        labels.push(String::from_utf8_lossy(label).to_ascii_lowercase());
        offset += len;
    }

    // The type and the class, of two bytes each, end the question.
    let kind = word_at(message, offset)?;
    let question = message.get(HEADER..offset + 4)?;
    Some(Query { id, flags, name: labels.join("."), kind, question })
}

/// The response to a query, of at most `limit` bytes. A malformed query gets none, and neither does a stalled one.
fn respond(message: &[u8], limit: usize) -> Option<Vec<u8>> {
    let query = parse_query(message)?;
    let Answer { response_code, records } = look_up(&query.name)?;
    let wanted = records.iter().filter(|record| query.kind == record.kind || query.kind == ANY);
    let mut answers: Vec<Vec<u8>> = wanted.map(Record::encode).collect();
    let mut flags = RESPONSE | AUTHORITATIVE | RECURSION_AVAILABLE | (query.flags & RECURSION_DESIRED) | response_code;

    // A resolver repeats the query over TCP if the response is marked as truncated.
    let answers_len: usize = answers.iter().map(Vec::len).sum();
    if HEADER + query.question.len() + answers_len > limit {
        flags |= TRUNCATED;
        answers.clear();
    }

    // The header ends with the numbers of questions, answers, authority records and additional records.
    let mut response = encode_words(&[query.id, flags, 1, answers.len() as u16, 0, 0]);
    response.extend(query.question);
    response.extend(answers.concat());
    Some(response)
}

/// Looks a name up, subject to the fault `dns`. Returns `None` if that fault stalls the lookup.
fn look_up(name: &str) -> Option<Answer> {
    let fault = world::with(|world| world.dns_fault());
    let records = find_records(name, fault == Some(DnsAnswer::Stale));
    match fault {
        Some(DnsAnswer::Fail) => {
            note_fault(name, "fails");
            Some(Answer { response_code: SERVER_FAILURE, records: Vec::new() })
        }
        Some(DnsAnswer::Stall) => {
            note_fault(name, "gets no answer");
            None
        }
        // A stale answer counts as a fault only if it differs from the current one.
        Some(DnsAnswer::Stale) if records != find_records(name, false) => {
            note_fault(name, "returns an old address");
            Some(Answer { response_code: NO_ERROR, records })
        }
        _ if records.is_empty() => Some(Answer { response_code: NAME_ERROR, records }),
        _ => Some(Answer { response_code: NO_ERROR, records }),
    }
}

/// Counts and traces a lookup that the fault `dns` has affected.
fn note_fault(name: &str, effect: &str) {
    world::with(|world| {
        world.effects.dns_faulted += 1;
        world.record(world.kernel.here(), Kind::Fault, |_| format!("the lookup of {} {effect}", name.escape_debug()));
    });
}

fn word_at(message: &[u8], offset: usize) -> Option<u16> {
    let bytes = message.get(offset..)?.first_chunk()?;
    Some(u16::from_be_bytes(*bytes))
}

fn encode_words(words: &[u16]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_be_bytes()).collect()
}

/// The data, preceded by two bytes with its length.
fn with_length(data: &[u8]) -> Vec<u8> {
    let mut bytes = encode_words(&[data.len() as u16]);
    bytes.extend(data);
    bytes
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

/// The records of a name. As in `/etc/hosts`, a node has only its IPv4 address. The name of a role stands for all of
/// its nodes, whether they are up or not. With `is_stale`, a node that has moved is listed with its former address.
fn find_records(name: &str, is_stale: bool) -> Vec<Record> {
    // A reverse lookup asks for a name such as `4.3.2.1.in-addr.arpa`, which stands for the address 1.2.3.4.
    let reversed = name.strip_suffix(".in-addr.arpa").and_then(|octets| octets.parse::<Ipv4Addr>().ok());
    let address = reversed.map(|reversed| Ipv4Addr::from_bits(reversed.to_bits().swap_bytes()));
    let is_name = |known: &str| known.eq_ignore_ascii_case(name);
    let aliased = ALIASES.with_borrow(|aliases| aliases.get(name).cloned());

    let mut records = Vec::new();
    if is_name("localhost") {
        records.push(Record { kind: A, data: Ipv4Addr::LOCALHOST.octets().to_vec() });
    }
    world::with(|world| {
        for node in &world.nodes {
            // An alias hides a role of the same name.
            let is_member = match &aliased {
                Some(nodes) => nodes.contains(&node.id),
                None => is_name(&node.role),
            };
            if is_name(&node.name) || is_member {
                let host = if is_stale { node.former_host.unwrap_or(node.host) } else { node.host };
                records.push(Record { kind: A, data: host.ip().octets().to_vec() });
            } else if address == Some(node.host.ip()) {
                records.push(Record { kind: PTR, data: encode_name(&node.name) });
            }
        }
    });
    records
}
