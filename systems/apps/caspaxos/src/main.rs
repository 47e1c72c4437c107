//! A node for Maelstrom's workload `lin-kv`. Each key is a register of its own, after Rystsov, "CASPaxos: Replicated
//! State Machines without logs", 2018, section 2.2. Each node is an acceptor, and the proposer for its clients.
//!
//! Nothing is retried: a request whose messages are lost times out.
//!
//! | flag | meaning |
//! |---|---|
//! | `--durable` | the acceptor keeps a log, so that it survives a kill and a power loss |
//! | `--local-reads` | a planted bug: a read is answered from the node's own acceptor |

mod log;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use log::Log;

/// A round and the index of its proposer.
type Ballot = (u64, usize);

#[derive(Serialize, Deserialize)]
struct Message<Id> {
    src: Id,
    dest: Id,
    body: Body,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Body {
    Init { msg_id: u64, node_id: String, node_ids: Vec<String> },
    Read { msg_id: u64, key: u64 },
    Write { msg_id: u64, key: u64, value: i64 },
    Cas { msg_id: u64, key: u64, from: i64, to: i64 },
    InitOk { in_reply_to: u64 },
    ReadOk { in_reply_to: u64, value: i64 },
    WriteOk { in_reply_to: u64 },
    CasOk { in_reply_to: u64 },
    Error { in_reply_to: u64, code: u32 },
    Prepare { key: u64, ballot: Ballot },
    Promise { key: u64, ballot: Ballot, accepted: Ballot, value: Option<i64> },
    Accept { key: u64, ballot: Ballot, value: Option<i64> },
    Accepted { key: u64, ballot: Ballot },
    Conflict { key: u64, ballot: Ballot, promised: Ballot },
}

/// The acceptor's state of a key. Invariant: `accepted <= promised`.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Register {
    promised: Ballot,
    accepted: Ballot,
    value: Option<i64>,
}

/// A client's request on its way through the two phases.
struct Proposal {
    client: String,
    msg_id: u64,
    request: Body,
    /// The acceptors that have confirmed the current phase, by index, each with the ballot and the value that it has.
    votes: BTreeMap<usize, (Ballot, Option<i64>)>,
    /// In the second phase: the reply, once a majority has accepted.
    reply: Option<Body>,
}

#[derive(Default)]
struct Node {
    id: String,
    ids: Rc<[String]>,
    registers: BTreeMap<u64, Register>,
    proposals: BTreeMap<(u64, Ballot), Proposal>,
    /// The highest round that another acceptor has reported.
    round: u64,
    log: Option<Log>,
    has_local_reads: bool,
    /// The lines to print.
    output: Vec<u8>,
}

fn has_flag(flag: &str) -> bool {
    std::env::args().any(|arg| arg == flag)
}

fn main() -> io::Result<()> {
    let mut node = Node { has_local_reads: has_flag("--local-reads"), ..Node::default() };
    let stdin = io::stdin();
    let mut stdout = io::stdout().lock();
    let mut line = String::new();
    while stdin.read_line(&mut line)? > 0 {
        let message: Message<&str> = serde_json::from_str(&line)?;
        node.handle(message.src, message.body)?;
        stdout.write_all(&node.output)?;
        node.output.clear();
        line.clear();
    }
    Ok(())
}

impl Node {
    fn send(&mut self, dest: &str, body: Body) -> io::Result<()> {
        if dest == self.id {
            return self.handle(dest, body);
        }
        serde_json::to_writer(&mut self.output, &Message { src: &*self.id, dest, body })?;
        writeln!(self.output)
    }

    fn send_to_all(&mut self, body: &Body) -> io::Result<()> {
        self.ids.clone().iter().try_for_each(|id| self.send(id, body.clone()))
    }

    fn index_of(&self, id: &str) -> usize {
        self.ids.iter().take_while(|other| *other != id).count()
    }

    fn register(&self, key: u64) -> Register {
        self.registers.get(&key).copied().unwrap_or_default()
    }

    fn handle(&mut self, src: &str, body: Body) -> io::Result<()> {
        match body {
            Body::Init { msg_id, node_id, node_ids } => {
                if has_flag("--durable") {
                    let replay = |(key, register)| _ = self.registers.insert(key, register);
                    self.log = Some(Log::open(&format!("{node_id}.log"), replay)?);
                }
                self.id = node_id;
                self.ids = node_ids.into();
                self.send(src, Body::InitOk { in_reply_to: msg_id })
            }
            Body::Read { msg_id, key } if self.has_local_reads => {
                self.send(src, change(&body, msg_id, self.register(key).value).1)
            }
            Body::Read { msg_id, key } | Body::Write { msg_id, key, .. } | Body::Cas { msg_id, key, .. } => {
                // This node's own acceptor promises it before anything is printed, so no ballot is used twice.
                let ballot = (self.register(key).promised.0.max(self.round) + 1, self.index_of(&self.id));
                let client = src.to_owned();
                let votes = BTreeMap::new();
                self.proposals.insert((key, ballot), Proposal { client, msg_id, request: body, votes, reply: None });
                self.send_to_all(&Body::Prepare { key, ballot })
            }
            Body::Prepare { key, ballot } | Body::Accept { key, ballot, .. } => {
                let reply = self.as_acceptor(key, ballot, &body)?;
                self.send(src, reply)
            }
            Body::Promise { key, ballot, .. } | Body::Accepted { key, ballot } => {
                self.count(self.index_of(src), key, ballot, &body)
            }
            Body::Conflict { key, ballot, promised } => {
                self.round = self.round.max(promised.0);
                let Some(proposal) = self.proposals.remove(&(key, ballot)) else { return Ok(()) };
                // 11 says that nothing has happened, and 13 that it may have.
                let code = if proposal.reply.is_none() { 11 } else { 13 };
                self.send(&proposal.client, Body::Error { in_reply_to: proposal.msg_id, code })
            }
            _ => Ok(()),
        }
    }

    fn as_acceptor(&mut self, key: u64, ballot: Ballot, request: &Body) -> io::Result<Body> {
        let Register { promised, accepted, value } = self.register(key);
        let (register, reply) = match *request {
            _ if ballot < promised => return Ok(Body::Conflict { key, ballot, promised }),
            Body::Accept { value, .. } => {
                (Register { promised: ballot, accepted: ballot, value }, Body::Accepted { key, ballot })
            }
            _ => (Register { promised: ballot, accepted, value }, Body::Promise { key, ballot, accepted, value }),
        };
        self.registers.insert(key, register);
        self.log.iter_mut().try_for_each(|log| log.append(&(key, register)))?;
        Ok(reply)
    }

    /// Counts an acceptor's vote. A majority ends the phase.
    fn count(&mut self, acceptor: usize, key: u64, ballot: Ballot, vote: &Body) -> io::Result<()> {
        let Some(proposal) = self.proposals.get_mut(&(key, ballot)) else { return Ok(()) };
        match (vote, &proposal.reply) {
            (&Body::Promise { accepted, value, .. }, None) => proposal.votes.insert(acceptor, (accepted, value)),
            (Body::Accepted { .. }, Some(_)) => proposal.votes.insert(acceptor, Default::default()),
            _ => return Ok(()),
        };
        if proposal.votes.len() <= self.ids.len() / 2 {
            return Ok(());
        }
        let votes = std::mem::take(&mut proposal.votes);
        if proposal.reply.is_none() {
            let latest = votes.values().copied().max().unwrap_or_default();
            let (value, reply) = change(&proposal.request, proposal.msg_id, latest.1);
            proposal.reply = Some(reply);
            // What a whole majority has accepted is chosen. A request that leaves it as it is needs no second phase.
            if value != latest.1 || votes.values().any(|vote| *vote != latest) {
                return self.send_to_all(&Body::Accept { key, ballot, value });
            }
        }
        match self.proposals.remove(&(key, ballot)) {
            Some(Proposal { client, reply: Some(reply), .. }) => self.send(&client, reply),
            _ => unreachable!("the proposal has its reply"),
        }
    }
}

/// The value after a request, and the reply.
fn change(request: &Body, in_reply_to: u64, current: Option<i64>) -> (Option<i64>, Body) {
    match (request, current) {
        (&Body::Write { value, .. }, _) => (Some(value), Body::WriteOk { in_reply_to }),
        (_, None) => (current, Body::Error { in_reply_to, code: 20 }),
        (&Body::Cas { from, to, .. }, Some(value)) if value == from => (Some(to), Body::CasOk { in_reply_to }),
        (Body::Cas { .. }, _) => (current, Body::Error { in_reply_to, code: 22 }),
        (_, Some(value)) => (current, Body::ReadOk { in_reply_to, value }),
    }
}
