//! The built-in client for RESP, the protocol of Redis.

use std::io;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::models::{KvOp, KvRet};
use seedbed::net::TcpStream;
use seedbed::{Client, NoArgs, OpError, Time, node, rand, time};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::connect::{self, TIMEOUT};
use super::nodes::complain;
use super::params::{CLIENT, Params};

/// Errors that say that the scenario does not fit the server. A run that went on would test less than it claims.
const MISFITS: [&str; 3] = ["-ERR unknown command", "-NOAUTH", "-DENIED"];

/// The built-in client for Redis' protocol.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Redis {
    /// A node, or a role of which each connection draws a node.
    pub server: String,
    /// Its port.
    #[schemars(range(min = 1))]
    port: u16,
    /// The number of keys.
    #[schemars(range(min = 1, max = 100))]
    keys: u64,
    /// Whether four in five writes are APPEND, so that a read shows many earlier writes. Otherwise all are SET.
    append: bool,
}

impl Default for Redis {
    fn default() -> Redis {
        Redis { server: connect::server(), port: 6379, keys: 3, append: false }
    }
}

/// Arguments of `mixed`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Mixed {
    /// The share of reads, 0 to 1.
    #[schemars(range(min = 0, max = 1))]
    reads: f64,
    /// The longest think time between operations.
    think: Time,
    /// The most operations of a client; 0 is no limit.
    ops: u64,
}

impl Default for Mixed {
    fn default() -> Mixed {
        Mixed { reads: 0.4, think: Time::new(Duration::from_millis(100)), ops: 0 }
    }
}

/// Reads and writes. No two values are the same.
pub(super) async fn mixed(cx: Client<Params>, args: Mixed) {
    let mut connection = Connection::of(&cx.params);
    for number in (0..).take_while(|number| cx.running() && (args.ops == 0 || *number < args.ops)) {
        let key = format!("k{}", rand::below(connection.redis.keys));
        let value = format!("{}.{}.{number};", cx.index, node::incarnation());
        let op = if rand::chance(args.reads) {
            KvOp::Get { key }
        } else if connection.redis.append && rand::chance(0.8) {
            KvOp::Append { key, value }
        } else {
            KvOp::Put { key, value }
        };
        connection.record(&cx, &op).await;
        time::sleep(rand::duration(Duration::ZERO, args.think.duration())).await;
    }
}

/// Reads each key, until that succeeds.
pub(super) async fn read_all(cx: Client<Params>, _: NoArgs) {
    let mut connection = Connection::of(&cx.params);
    for key in 0..connection.redis.keys {
        let op = KvOp::Get { key: format!("k{key}") };
        while !connection.record(&cx, &op).await {
            time::sleep(Duration::from_millis(100)).await;
        }
    }
}

/// One TCP connection, and a new one after an error.
struct Connection<'a> {
    redis: &'a Redis,
    stream: Option<BufReader<TcpStream>>,
}

impl Connection<'_> {
    fn of(params: &Params) -> Connection<'_> {
        let redis = params.roles[CLIENT].redis.as_ref().expect("only a client with `redis` has these workloads");
        Connection { redis, stream: None }
    }

    /// Performs an operation and records it in the history. Returns whether it has succeeded.
    async fn record(&mut self, cx: &Client<Params>, op: &KvOp) -> bool {
        let call = cx.invoke(op.clone());
        let outcome = self.execute(op).await.map_err(|Unanswered { outcome, why }| {
            call.note_error(why);
            outcome
        });
        let is_ok = outcome.is_ok();
        call.end_with(outcome);
        is_ok
    }

    async fn execute(&mut self, op: &KvOp) -> Result<KvRet, Unanswered> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                let opened = connect::open(connect::draw(&self.redis.server), self.redis.port).await;
                BufReader::new(opened.map_err(Unanswered::failed)?)
            }
        };
        let reply = time::timeout(TIMEOUT, exchange(&mut stream, op)).await;
        let ret = reply.map_err(|_| Unanswered::unknown("no reply"))?.map_err(Unanswered::unknown)??;
        self.stream = Some(stream);
        Ok(ret)
    }
}

/// An operation without a result.
struct Unanswered {
    outcome: OpError,
    why: String,
}

impl Unanswered {
    fn failed(why: impl ToString) -> Unanswered {
        Unanswered { outcome: OpError::Failed, why: why.to_string() }
    }

    fn unknown(why: impl ToString) -> Unanswered {
        Unanswered { outcome: OpError::Unknown, why: why.to_string() }
    }
}

async fn exchange(stream: &mut BufReader<TcpStream>, op: &KvOp) -> io::Result<Result<KvRet, Unanswered>> {
    let words: &[&str] = match op {
        KvOp::Get { key } => &["GET", key],
        KvOp::Put { key, value } => &["SET", key, value],
        KvOp::Append { key, value } => &["APPEND", key, value],
    };
    let bulks: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    stream.write_all(format!("*{}\r\n{bulks}", words.len()).as_bytes()).await?;
    let mut line = Vec::new();
    stream.read_until(b'\n', &mut line).await?;
    let line = String::from_utf8_lossy(line.strip_suffix(b"\n").ok_or(io::ErrorKind::UnexpectedEof)?);
    let line = line.trim_end_matches('\r');
    let number = |mark| line.strip_prefix(mark)?.parse::<u32>().ok();
    Ok(match (op, number('$')) {
        (KvOp::Get { .. }, Some(len)) => {
            let mut value = Vec::new();
            (&mut *stream).take(len.into()).read_to_end(&mut value).await?;
            stream.read_exact(&mut [0; 2]).await?;
            Ok(KvRet::Value(String::from_utf8_lossy(&value).into_owned()))
        }
        (KvOp::Get { .. }, _) if line == "$-1" => Ok(KvRet::Value(String::new())),
        (KvOp::Put { .. }, _) if line == "+OK" => Ok(KvRet::Done),
        (KvOp::Append { .. }, _) if number(':').is_some() => Ok(KvRet::Done),
        _ if line.starts_with("-LOADING") => Err(Unanswered::failed(line)),
        _ if line.starts_with('-') && !MISFITS.iter().any(|error| line.starts_with(error)) => {
            Err(Unanswered::unknown(line))
        }
        _ => {
            complain("bad-reply", format!("expected Redis' reply to `{}`, found {line:?}", words.join(" ")));
            Err(Unanswered::unknown(line))
        }
    })
}
