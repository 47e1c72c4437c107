//! What all clients share: they perform random operations, and print each one before and after it. That output is a
//! history, which the simulator checks for linearizability.
//!
//! A client takes the host of the server and a name of its own, followed by any of these options:
//!
//! | option | meaning | default |
//! |---|---|---|
//! | `--keys=N` | the number of keys | 3 |
//! | `--reads=SHARE` | the share of reads, from 0 to 1 | 0.4 |
//! | `--appends=SHARE` | the share of appends among the writes | 0.8 |
//! | `--think-ms=N` | the longest pause between two operations | 100 |
//! | `--ops=N` | the number of operations after which the client exits | no limit |
//! | `--read-all` | read each key and then write one, each until that succeeds, and exit | |

use std::error::Error;
use std::hash::{BuildHasher, RandomState};
use std::str::FromStr;
use std::time::Duration;
use std::{env, thread};

use serde_json::json;

/// How long a client waits for a connection or a reply.
pub const TIMEOUT: Duration = Duration::from_secs(1);

/// Why a request has no reply.
pub enum NoReply {
    /// The request was never sent, so it had no effect.
    NotSent(Box<dyn Error>),
    /// The request may have reached the server.
    Lost(Box<dyn Error>),
}

/// The address of the server.
pub fn server_address() -> String {
    format!("{}:{}", env::args().nth(1).expect("the first argument is the host of the server"), store::PORT)
}

/// Runs the workload that the command line describes. `ask` sends a request of the protocol of [`store`], and returns
/// the reply.
pub fn run(mut ask: impl FnMut(&str) -> Result<String, NoReply>) {
    let keys: u64 = option("--keys", 3);
    let name = env::args().nth(2).expect("the second argument is the name of the client");
    if store::has_flag("--read-all") {
        for key in 0..keys {
            while !perform(&mut ask, &format!("k{key}"), &Operation::Get) {
                thread::sleep(Duration::from_millis(100));
            }
        }
        // A server that has stayed read-only answers all reads correctly.
        while !perform(&mut ask, &format!("last-{name}"), &Operation::Put("last;".to_owned())) {
            thread::sleep(Duration::from_millis(100));
        }
        return;
    }
    let reads: f64 = option("--reads", 0.4);
    let think_ms: u64 = option("--think-ms", 100);
    let appends: f64 = option("--appends", 0.8);
    // The keys of std's hasher come from `getrandom`, so in the simulator they depend on the seed.
    let mut rng = fastrand::Rng::with_seed(RandomState::new().hash_one(&name));
    for number in 0..option("--ops", u64::MAX) {
        // No two values are the same, so a read shows which writes it has seen.
        let value = format!("{name}.{number};");
        let operation = if rng.f64() < reads {
            Operation::Get
        } else if rng.f64() < appends {
            Operation::Append(value)
        } else {
            Operation::Put(value)
        };
        perform(&mut ask, &format!("k{}", rng.u64(0..keys)), &operation);
        thread::sleep(Duration::from_micros(rng.u64(0..=think_ms * 1000)));
    }
}

/// The value of the argument `NAME=VALUE`.
fn option<T: FromStr>(name: &str, default: T) -> T {
    let prefix = format!("{name}=");
    match env::args().find_map(|argument| argument.strip_prefix(&prefix).map(str::to_owned)) {
        Some(text) => text.parse().unwrap_or_else(|_| panic!("expected a number for {name}, found {text:?}")),
        None => default,
    }
}

enum Operation {
    Get,
    Put(String),
    Append(String),
}

/// Performs an operation and prints its two events. Returns whether it has succeeded.
fn perform(ask: &mut impl FnMut(&str) -> Result<String, NoReply>, key: &str, operation: &Operation) -> bool {
    let (function, value, request) = match operation {
        Operation::Get => ("get", None, format!("get {key}")),
        Operation::Put(value) => ("put", Some(value), format!("set {key} {value}")),
        Operation::Append(value) => ("append", Some(value), format!("append {key} {value}")),
    };
    let mut event = json!({ "process": 0, "type": "invoke", "f": function, "key": key, "value": value });
    println!("{event}");
    let (outcome, error) = match ask(&request) {
        Err(NoReply::NotSent(error)) => ("fail", Some(error.to_string())),
        Err(NoReply::Lost(error)) => ("info", Some(error.to_string())),
        Ok(reply) => match reply.split_once(' ').unwrap_or((&reply, "")) {
            ("value", text) => {
                event["value"] = text.into();
                ("ok", None)
            }
            ("done", "") => ("ok", None),
            ("failed", why) => ("fail", Some(why.to_owned())),
            ("unknown", why) => ("info", Some(why.to_owned())),
            _ => panic!("expected a reply to `{request}`, found {reply:?}"),
        },
    };
    event["type"] = outcome.into();
    if let Some(error) = error {
        event["error"] = error.into();
    }
    println!("{event}");
    outcome == "ok"
}
