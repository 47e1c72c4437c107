//! Runs the store as real processes, with a client for the command line. See `cargo real kv help`.

use std::io::{self, ErrorKind, Write};
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use clap::{Args, Subcommand};
use kv::store::{self, Answer, Query, Reply, Store};
use kv::{Kv, Params};
use rsm::MAX_COMMAND_BYTES;
use seedbed::key_value::{self, KeyValueClient, Request};
use seedbed::models::{KvOp, KvRet, StoreOp, StoreRet};
use seedbed::real::{self, Error, Executable};
use seedbed::{OpError, codec, time};

/// The defaults are tiny, so that short tests reach snapshots and limits.
const SETTINGS: &str = "\
[system]
servers = 3
clients = 100
max_value = 524_288
max_bytes = 268_435_456
snapshot_bytes = 16_777_216
raft = { segment = 16_777_216, snapshot_chunk = 1_048_576, election_ticks = 15 }
";

/// How long a command waits for the servers.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Subcommand)]
enum Command {
    /// Print the value of a key, or an empty line if it has none
    Get {
        /// The key
        key: String,
        /// Print exactly the value, without a line break after it
        #[arg(long, short)]
        no_newline: bool,
    },
    /// Set the value of a key
    Put(Pair),
    /// Add to the end of a key's value, or set it if the key has none
    Append(Pair),
    /// Delete a key
    Delete {
        /// The key
        key: String,
    },
    /// Print the keys in ascending order, one on each line
    List {
        /// Print only the keys that begin with this text
        prefix: Option<String>,
    },
    /// Perform random gets and puts on new keys, and print the history for `dst check-history --model kv`
    Load(key_value::Load),
}

#[derive(Args)]
struct Pair {
    /// The key
    key: String,
    /// The value
    // If leaving it out meant standard input, an unset shell variable could overwrite a value with nothing.
    #[arg(required_unless_present = "stdin")]
    value: Option<String>,
    /// Take all of standard input as the value. It must be UTF-8
    #[arg(long, conflicts_with = "value")]
    stdin: bool,
}

async fn run(params: Rc<Params>, command: Command) -> Result<(), Error> {
    let mut client = Client { replicas: rsm::Client::new(rsm::servers(), params.timeouts()), params: &params };
    match command {
        Command::Get { key, no_newline } => {
            let Answer::Value(value) = client.query(Query::Get(key)).await? else { unreachable!("a get has a value") };
            print(&(value.unwrap_or_default() + if no_newline { "" } else { "\n" }))
        }
        Command::Put(Pair { key, value, .. }) => {
            let value = client.value_or_stdin(value).await?;
            client.execute(store::Command::Put(key, value)).await
        }
        Command::Append(Pair { key, value, .. }) => {
            let value = client.value_or_stdin(value).await?;
            client.execute(store::Command::Append(key, value)).await
        }
        Command::Delete { key } => client.execute(store::Command::Delete(key)).await,
        Command::List { prefix } => client.list(&prefix.unwrap_or_default()).await,
        Command::Load(load) => key_value::run_command::<Load>(params.clone(), key_value::Command::Load(load)).await,
    }
}

/// Writes to standard output. It is no error if the reader has seen enough, as `head` does.
fn print(text: &str) -> Result<(), Error> {
    let mut out = io::stdout();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

/// A client whose errors are meant for a person.
struct Client<'a> {
    replicas: rsm::Client<Store>,
    params: &'a Params,
}

impl Client<'_> {
    async fn query(&mut self, query: Query) -> Result<Answer, Error> {
        self.replicas.query(query, time::now() + TIMEOUT).await.map_err(|_| unavailable())
    }

    /// Each page is read at one moment, so a key that exists throughout the command is printed once.
    async fn list(&mut self, prefix: &str) -> Result<(), Error> {
        let mut after = None;
        loop {
            let page = self.query(Query::Keys { prefix: prefix.to_owned(), after }).await?;
            let Answer::Keys(mut keys) = page else { unreachable!("a page has keys") };
            if keys.is_empty() {
                return Ok(());
            }
            print(&(keys.join("\n") + "\n"))?;
            after = keys.pop();
        }
    }

    async fn execute(&mut self, command: store::Command) -> Result<(), Error> {
        if !codec::encode(&command).is_ok_and(|bytes| bytes.len() <= MAX_COMMAND_BYTES) {
            return Err(too_large());
        }
        let key = command.key().to_owned();
        match self.replicas.execute(command, time::now() + TIMEOUT).await {
            Ok(Reply::Done | Reply::Swapped(_) | Reply::Deleted(true)) => Ok(()),
            Ok(Reply::Deleted(false)) => Err(Error::failed(format!("there is no key `{key}`"))),
            Ok(Reply::TooLong) => Err(self.too_long()),
            Ok(Reply::Full) => Err(Error::failed(format!(
                "the store is full: its keys and values would exceed `max_bytes`, which is {} bytes\n\
                 help: make room with the command `delete`",
                self.params.max_bytes
            ))),
            Err(OpError::Failed) => Err(unavailable()),
            Err(OpError::Unknown) => Err(Error::failed("no answer in time, so the change may or may not take effect")),
        }
    }

    /// Returns the value from the command line, or else from standard input. A value that is too long is refused here,
    /// so that the error does not depend on the servers.
    async fn value_or_stdin(&self, argument: Option<String>) -> Result<String, Error> {
        let limit = self.params.max_value.min(MAX_COMMAND_BYTES);
        let bytes = match argument {
            Some(value) => value.into_bytes(),
            None => real::read_stdin(limit as u64 + 1).await?,
        };
        if bytes.len() > limit {
            return Err(if limit == self.params.max_value { self.too_long() } else { too_large() });
        }
        String::from_utf8(bytes).map_err(|error| {
            Error::bad_input(format!("expected UTF-8 on standard input: {error}"), "encode the data, as `base64` does")
        })
    }

    fn too_long(&self) -> Error {
        let problem = format!("the value would exceed `max_value`, which is {} bytes", self.params.max_value);
        Error::bad_input(problem, "divide the value among several keys")
    }
}

fn too_large() -> Error {
    let problem = format!("the key and the value exceed the limit of one write, which is {MAX_COMMAND_BYTES} bytes");
    Error::bad_input(problem, "write the value in parts, with the command `append`")
}

fn unavailable() -> Error {
    Error::failed("the operation had no effect: the cluster does not answer\nhelp: a majority of the servers must run")
}

/// The client of the command `load`.
struct Load(kv::client::Client);

impl KeyValueClient for Load {
    type Params = Params;

    fn new(params: &Rc<Params>) -> Load {
        Load(kv::client::Client::new(params))
    }

    async fn attempt(&mut self, request: &Request) -> Result<KvRet, OpError> {
        let op = match request.op.clone() {
            KvOp::Get { key } => StoreOp::Get { key },
            KvOp::Put { key, value } => StoreOp::Put { key, value },
            KvOp::Append { key, value } => StoreOp::Append { key, value },
        };
        // The client library makes its own retries within a session, so one attempt lasts until the caller gives up.
        Ok(match self.0.perform(op, false, 2 * TIMEOUT).await? {
            StoreRet::Value(value) => KvRet::Value(value.unwrap_or_default()),
            _ => KvRet::Done,
        })
    }
}

fn main() -> ExitCode {
    Executable::new(Kv).settings(SETTINGS).replaceable().main_with_client(run)
}
