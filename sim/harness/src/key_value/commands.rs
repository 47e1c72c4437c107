//! The command-line client of a real key/value store.

use std::cell::Cell;
use std::io::{self, Write};
use std::num::NonZero;
use std::rc::Rc;
use std::time::Duration;

use check::models::{KvOp, KvRet};
use clap::{Args, Subcommand};
use seedbed_core::api::time::{self, Instant};
use seedbed_core::api::{node, rand, task};
use seedbed_core::base::{OpError, Time};
use serde_json::json;

use super::{KeyValueClient, Session};
use crate::real::Error;

const TIMEOUT: Duration = Duration::from_secs(10);

/// The client commands of a key/value store, for [`run_command`].
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum Command {
    /// Print the value of a key, or an empty line if it has none
    Get {
        /// The key
        key: String,
    },
    /// Set the value of a key
    Put {
        /// The key
        key: String,
        /// The new value
        value: String,
    },
    /// Perform random gets and puts on new keys, and print the history for `dst check-history --model kv`
    Load(Load),
}

/// The options of the command `load`.
#[derive(Clone, Copy, Debug, Args)]
pub struct Load {
    /// How long to run
    #[arg(long = "for", value_name = "TIME", default_value = "10s")]
    duration: Time,
    /// The number of concurrent operations
    #[arg(long, value_name = "N", default_value = "8")]
    sessions: NonZero<u16>,
    /// The number of keys
    #[arg(long, value_name = "N", default_value = "100")]
    keys: NonZero<u64>,
    /// How long a session pauses after each operation
    #[arg(long, value_name = "TIME", default_value = "0s")]
    think: Time,
}

/// Runs a client command. Pass this function to
/// [`Executable::main_with_client`](crate::real::Executable::main_with_client).
///
/// # Errors
///
/// Fails if a get or a put has not succeeded after 10 s, or if no operation of `load` has.
pub async fn run_command<C: KeyValueClient>(params: Rc<C::Params>, command: Command) -> Result<(), Error> {
    let op = match command {
        Command::Get { key } => KvOp::Get { key },
        Command::Put { key, value } => KvOp::Put { key, value },
        Command::Load(options) => return load::<C>(params, options).await,
    };
    match Session::<C>::new(&params).execute(op, TIMEOUT).await {
        Ok(KvRet::Value(value)) => Ok(writeln!(io::stdout(), "{value}")?),
        Ok(KvRet::Done) => Ok(()),
        Err(OpError::Failed) => {
            Err(Error::failed("the operation had no effect: the servers are down, or it exceeds a limit in [system]"))
        }
        Err(OpError::Unknown) => Err(Error::failed("no answer in time, so the put may or may not take effect")),
    }
}

/// What the sessions of `load` share.
struct Run {
    options: Load,
    began: Instant,
    /// The number of operations that have begun, and of those that have succeeded.
    invoked: Cell<u64>,
    succeeded: Cell<u64>,
}

async fn load<C: KeyValueClient>(params: Rc<C::Params>, options: Load) -> Result<(), Error> {
    let run = Rc::new(Run { options, began: time::now(), invoked: Cell::new(0), succeeded: Cell::new(0) });
    let start = |index| task::spawn(run.clone().drive(Session::<C>::new(&params), index));
    for session in Vec::from_iter((0..options.sessions.get()).map(start)) {
        session.await.expect("nobody aborts it")?;
    }
    let succeeded = run.succeeded.get();
    tracing::info!("{succeeded} of {} operations succeeded in {:.1?}", run.invoked.get(), run.began.elapsed());
    if succeeded == 0 { Err(Error::failed("no operation has succeeded; are the servers running?")) } else { Ok(()) }
}

impl Run {
    async fn drive<C: KeyValueClient>(self: Rc<Self>, mut session: Session<C>, index: u16) -> io::Result<()> {
        let Load { duration, sessions, keys, think } = self.options;
        let mut process = u64::from(index);
        while self.began.elapsed() < duration.duration() {
            self.invoked.update(|invoked| invoked + 1);
            // The checker assumes that all keys are empty at first, so no earlier load may have used them.
            let key = format!("{:08x}-{}", node::boot_id() as u32, rand::below(keys.get()));
            let value = rand::chance(0.5).then(|| self.invoked.get().to_string());
            let op = match value.clone() {
                Some(value) => KvOp::Put { key, value },
                None => KvOp::Get { key },
            };

            self.print(process, "invoke", &op, value.as_deref())?;
            let outcome = session.execute(op.clone(), TIMEOUT).await;
            match &outcome {
                Ok(KvRet::Value(read)) => self.print(process, "ok", &op, Some(read))?,
                Ok(KvRet::Done) => self.print(process, "ok", &op, value.as_deref())?,
                Err(OpError::Failed) => self.print(process, "fail", &op, value.as_deref())?,
                Err(OpError::Unknown) => {
                    self.print(process, "info", &op, value.as_deref())?;
                    // The operation may still be in progress, and a process has only one at a time.
                    process += u64::from(sessions.get());
                }
            }
            self.succeeded.update(|succeeded| succeeded + u64::from(outcome.is_ok()));
            time::sleep(think.duration()).await;
        }
        Ok(())
    }

    /// Prints one line of the history, in Jepsen's format.
    fn print(&self, process: u64, kind: &str, op: &KvOp, value: Option<&str>) -> io::Result<()> {
        let function = if matches!(op, KvOp::Get { .. }) { "get" } else { "put" };
        let time = time::nanos(self.began.elapsed());
        let line =
            json!({"process": process, "type": kind, "f": function, "key": op.key(), "value": value, "time": time});
        io::stdout().write_all(format!("{line}\n").as_bytes())
    }
}
