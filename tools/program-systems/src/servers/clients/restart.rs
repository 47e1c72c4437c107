//! The workload `restart`, which checks that a restart changes nothing.
//!
//! One client performs the custom operation `command` a number of times, dumps the servers, and announces that with an
//! event. A fault of the scenario then stops the servers, and the client dumps them again.

use std::rc::Rc;
use std::time::Duration;

use check::jepsen::Model;
use check::recording::Moment;
use check::recording::replicas::{Agreement, Round};
use check::recording::restarts::Restart;
use schemars::JsonSchema;
use seedbed::{Client, Time, event, history, rand, time};
use serde::{Deserialize, Serialize};

use super::invoker::Invoker;
use super::keys::key;
use crate::servers::base::{Backoff, PAUSE, record};
use crate::servers::config::operations::COMMAND;
use crate::servers::config::params::Params;
use crate::servers::server;
use crate::servers::setup::dump_all;
use crate::servers::wire::Problem;

/// The event that the servers have been dumped, and that no request is open.
pub(crate) const DUMPED: &str = "restart.dumped";

/// How long the client waits for a restart, and for the dumps after one, as multiples of `connect.timeout`.
const RESTART_TIMEOUTS: u32 = 2;
const DUMP_TIMEOUTS: u32 = 10;

/// How often the client looks whether a server has restarted.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The arguments of the workload `restart`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Restarts {
    /// The number of commands between two restarts.
    #[schemars(range(min = 1, max = 10_000), extend("limits" = [5, 100]))]
    commands: u64,
    /// The pause between two commands, in which data may expire.
    #[schemars(extend("one_of" = ["0ns", "1ms", "5ms"]))]
    think: Time,
    /// The total number of commands, or 0 for no limit.
    ops: u64,
    /// The positions of the commands that are left out, from 0. The shrinker sets this.
    omit: Vec<u64>,
}

impl Default for Restarts {
    fn default() -> Restarts {
        Restarts { commands: 30, think: Time::from_millis(1), ops: 0, omit: Vec::new() }
    }
}

/// How far the workload has come. If the client program embeds the store, the workload is restarted with it.
#[derive(Default)]
pub(super) struct Progress {
    /// The seed of a command is this number plus its position, so a command does not change if others are omitted.
    first_seed: Option<u32>,
    /// The position of the next command.
    position: u64,
    /// The descriptions of the commands since the last dumps.
    commands: Vec<String>,
    /// Set from the dumps before a restart until the dumps after it begin.
    pending: Option<PendingRestart>,
}

impl Progress {
    /// Returns the position and the seed of the next command, and moves past it.
    fn advance(&mut self) -> (u64, u32) {
        let position = self.position;
        self.position += 1;
        let first_seed = *self.first_seed.get_or_insert_with(|| rand::below(1 << u32::BITS) as u32);
        (position, first_seed.wrapping_add(position as u32))
    }
}

/// A [`Restart`] that still lacks its second round of dumps.
struct PendingRestart {
    began: Moment,
    booted_ns: u64,
    commands: Vec<String>,
    before: Round,
}

/// Alternates between commands and restarts, until the phase ends or `ops` is reached.
pub(crate) async fn run(cx: Client<Params>, args: Restarts) {
    if cx.index != 0 || !cx.params.is_set_up() {
        return;
    }
    let mut client = Invoker::new(&cx.params);
    let shared = client.shared.clone();
    let is_done = || args.ops > 0 && shared.restarts.borrow().position >= args.ops;
    loop {
        // The dumps after a restart are taken at the top of the loop. If the client embeds the store, the restart kills
        // this task too, and the new incarnation must take them.
        let pending = shared.restarts.borrow_mut().pending.take();
        if let Some(PendingRestart { began, booted_ns, commands, before }) = pending {
            // The restart has broken the connection, which would leave the outcome of the next command unknown.
            client = Invoker::new(&cx.params);
            if let Some(after) = settled_dumps(&cx.params).await {
                record::with(|recording| {
                    recording.restarts.push(Restart { began, booted_ns, commands, before, after })
                });
            }
        }
        if !cx.running() || is_done() {
            return;
        }

        // A server that has just started may refuse writes, and the commands would be wasted on it.
        if client.model != Model::Lock {
            let probe = client.write(client.writes()[0], &key(0)).await;
            if probe.is_err() {
                time::sleep(PAUSE).await;
                continue;
            }
        }
        for _ in 0..args.commands {
            if is_done() {
                break;
            }
            let result = perform_next(&mut client, &args).await;
            if result.is_err() {
                break;
            }
        }

        dump_and_await_restart(&client).await;
    }
}

/// Takes the dumps before a restart, and leaves them in [`Progress::pending`] for the next iteration of [`run`].
async fn dump_and_await_restart(client: &Invoker<'_>) {
    let params = client.params;
    let booted_ns = params.replicas().map(|node| server::booted_ns(node.id)).min().unwrap_or_default();
    let began = record::now();
    let Some(before) = settled_dumps(params).await else { return };

    let progress = &client.shared.restarts;
    let commands = std::mem::take(&mut progress.borrow_mut().commands);
    progress.borrow_mut().pending = Some(PendingRestart { began, booted_ns, commands, before });
    await_restart(params).await;
}

/// Performs the next command, unless it is omitted.
async fn perform_next(client: &mut Invoker<'_>, args: &Restarts) -> Result<(), Problem> {
    let (position, seed) = client.shared.restarts.borrow_mut().advance();
    time::sleep(args.think.duration()).await;
    if !args.omit.contains(&position) {
        let description = client.custom(COMMAND, Some(seed)).await?;
        client.shared.restarts.borrow_mut().commands.push(description);
    }
    Ok(())
}

/// Repeats the dumps until all have succeeded and agree, so that no replica is still catching up. Returns `None`
/// after a timeout.
async fn settled_dumps(params: &Rc<Params>) -> Option<Round> {
    let backoff = Backoff::begin();
    let attempts = async {
        loop {
            let round = dump_all(params, server::is_lost).await;
            let is_complete = round.dumps.iter().all(|(_, dump)| !dump.has_failed());
            if is_complete && matches!(round.agreement(), Agreement::Equal | Agreement::Alone) {
                return round;
            }
            backoff.wait().await;
        }
    };
    time::timeout(params.connect().timeout.duration() * DUMP_TIMEOUTS, attempts).await.ok()
}

/// Announces the dumps, and waits until a server has started again, if the scenario has such a fault.
async fn await_restart(params: &Params) {
    let dumped_ns = history::now_ns();
    event::observe_named(DUMPED, toml::Table::new());
    let restart = async {
        while params.replicas().all(|node| server::booted_ns(node.id) < dumped_ns) {
            time::sleep(POLL_INTERVAL).await;
        }
    };
    _ = time::timeout(params.connect().timeout.duration() * RESTART_TIMEOUTS, restart).await;
}
