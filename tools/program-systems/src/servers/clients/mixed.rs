//! The workload `mixed` of the built-in client, which performs random operations during the main phase.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use check::jepsen::{Model, Value};
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use seedbed::{Client, Time, history, rand, task, time};
use serde::{Deserialize, Serialize};

use super::drivers::Step;
use super::invoker::Invoker;
use super::watch;
use crate::servers::base::template::CLIENT;
use crate::servers::config::operations::Kind;
use crate::servers::config::params::Params;

/// After this many operations in a row have ended their connection, a client waits before it tries again. The limit of
/// that wait begins at `BACKOFF`, and doubles up to `MAX_BACKOFF`.
const ATTEMPTS_WITHOUT_BACKOFF: u32 = 2;
const BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_millis(600);

/// The arguments of the workload `mixed`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Mixed {
    /// The fraction of operations that are reads or dequeues, from 0 to 1.
    #[schemars(range(min = 0, max = 1), extend("limits" = [0.0, 0.9]))]
    reads: f64,
    /// The fraction of writes that are compare-and-sets, from 0 to 1. It applies to a register that has `cas`.
    #[schemars(range(min = 0, max = 1), extend("limits" = [0.0, 0.9]))]
    cas: f64,
    /// The fraction of writes that are appends, from 0 to 1. It applies to a store that has both `put` and `append`.
    #[schemars(range(min = 0, max = 1), extend("limits" = [0.0, 1.0]))]
    appends: f64,
    /// The fraction of writes that are deletions, from 0 to 1. It applies if `operations` has `delete`.
    #[schemars(range(min = 0, max = 1), extend("limits" = [0.0, 0.6]))]
    deletes: f64,
    /// The fraction of dequeues whose consumer disconnects without an acknowledgement, from 0 to 1. It applies if
    /// `operations` has `ack`.
    #[schemars(range(min = 0, max = 1))]
    abandons: f64,
    /// The fraction of all operations that are custom ones, from 0 to 1. It applies if the role has `custom`.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.0, 0.1, 0.3, 0.7]))]
    custom: f64,
    /// The number of sessions that work at the same time, on all clients together. Each client has at least one.
    #[schemars(range(max = 1000), extend("limits" = [1, 16]))]
    concurrency: usize,
    /// The maximum number of steps in a transaction.
    #[schemars(range(min = 1, max = 100), extend("limits" = [1, 8]))]
    steps: u64,
    /// The number of keys that are in use at a time. The default is 3. The role must not set `keys`.
    #[schemars(range(min = 1, max = 1000), extend("one_of" = [1, 2, 3, 5, 8]))]
    active_keys: Option<u64>,
    /// The number of writes after which a key is retired and replaced by a new one, or 0 for no limit. The role must
    /// not set `keys`.
    #[schemars(extend("one_of" = [0, 1, 2, 4, 8, 32]))]
    writes_per_key: u64,
    /// The maximum pause between two operations of a client, and the maximum time for which a lock is held.
    #[schemars(extend("limits" = ["10ms", "300ms"]))]
    think: Time,
    /// If this is not 0, the clients work in bursts of up to this many operations together. They do not pause within a
    /// burst, and are all idle between two bursts.
    #[schemars(extend("one_of" = [0, 0, 5, 20, 100]))]
    burst: u64,
    /// The maximum time between two bursts.
    #[schemars(extend("limits" = ["100ms", "1s"]))]
    idle: Time,
    /// The factor by which the timeouts for replies are extended. A patient client sees the replies that a fault has
    /// delayed, and an impatient one leaves more operations open.
    #[schemars(range(min = 1, max = 100), extend("one_of" = [1, 4]))]
    timeout_factor: u32,
    /// The maximum number of operations per session, or 0 for no limit.
    ops: u64,
    /// The number of operations per second that all clients together may keep up, or 0 for no limit. They may be ahead
    /// of this rate by four seconds, so short bursts keep their density.
    max_rate: u64,
}

/// How far the clients may be ahead of `max_rate`.
const MAX_LEAD: Duration = Duration::from_secs(4);

impl Default for Mixed {
    fn default() -> Mixed {
        Mixed {
            reads: 0.4,
            cas: 0.5,
            // Most writes are appends, so that a read shows many earlier ones.
            appends: 0.8,
            deletes: 0.25,
            abandons: 0.1,
            custom: 0.2,
            concurrency: 1,
            steps: 4,
            active_keys: None,
            writes_per_key: 0,
            think: Time::from_millis(100),
            burst: 0,
            idle: Time::from_millis(500),
            timeout_factor: 1,
            ops: 0,
            max_rate: 0,
        }
    }
}

/// The current burst of all clients.
#[derive(Clone, Copy, Default)]
pub(super) struct Burst {
    begins_ns: u64,
    /// The number of its operations that no client has begun yet.
    left: u64,
}

impl Mixed {
    async fn think(&self) {
        time::sleep(rand::duration(Duration::ZERO, self.think.duration())).await;
    }

    /// Waits until the client may begin its next operation.
    async fn pause(&self, client: &Invoker<'_>) {
        if self.burst == 0 {
            return self.think().await;
        }
        // An operation may fail in no time, and the clock must advance nevertheless.
        time::sleep(rand::duration(Duration::from_micros(10), Duration::from_millis(1))).await;
        loop {
            let burst = client.shared.burst.get();
            let now = history::now_ns();
            if burst.left == 0 {
                // The first client to find a burst used up schedules the next one.
                let idle = rand::duration(Duration::ZERO, self.idle.duration());
                let next = Burst { begins_ns: now + time::nanos(idle), left: 1 + rand::below(self.burst) };
                client.shared.burst.set(next);
            } else if burst.begins_ns > now {
                time::sleep(Duration::from_nanos(burst.begins_ns - now)).await;
            } else {
                client.shared.burst.set(Burst { left: burst.left - 1, ..burst });
                return;
            }
        }
    }

    /// Waits until `max_rate` allows another operation. This is a token bucket, in the form of the generic cell rate
    /// algorithm (ITU-T I.371): each operation reserves the next slot in an evenly spaced schedule, and may begin
    /// up to [`MAX_LEAD`] before that slot.
    async fn await_budget(&self, client: &Invoker<'_>) {
        if self.max_rate == 0 {
            return;
        }
        let interval_ns = 1_000_000_000 / self.max_rate;
        let now = history::now_ns();
        let due = client.shared.next_due_ns.get().max(now);
        client.shared.next_due_ns.set(due + interval_ns);
        if let Some(early_by) = Duration::from_nanos(due - now).checked_sub(MAX_LEAD) {
            time::sleep(early_by).await;
        }
    }

    /// Draws one of the keys that are in use.
    fn draw_key(&self, client: &Invoker<'_>) -> String {
        client.shared.keys.borrow_mut().draw(self.active_keys.unwrap_or(client.params.keys()))
    }

    fn note_write(&self, client: &Invoker<'_>, key: &str) {
        client.shared.keys.borrow_mut().note_write(key, self.writes_per_key);
    }
}

/// Rejects the arguments about keys if the scenario has fixed the keys. A swarm then does not draw them.
pub(crate) fn check(cx: &Client<Params>, args: Mixed) -> Result<(), Diagnostic> {
    if args.active_keys.is_none() && args.writes_per_key == 0 {
        return Ok(());
    }
    let argument = if args.active_keys.is_some() { "active_keys" } else { "writes_per_key" };
    let error = Diagnostic::error(format!("`{argument}` has no effect here"));

    let client = &cx.params.roles[CLIENT];
    if client.keys.is_some() {
        return Err(error.help("remove `keys` from the role `client`, so that the workload can choose its keys"));
    }
    if !client.operations.has_keys() {
        return Err(error.help("it needs operations with `{key}`"));
    }
    Ok(())
}

/// Performs random operations on random keys, with random pauses, until the phase ends or `ops` is reached.
pub(crate) async fn run(cx: Client<Params>, args: Mixed) {
    if !cx.params.is_set_up() {
        return;
    }
    watch::start(&cx, args.active_keys.unwrap_or(cx.params.keys()));

    // The sessions are assigned to the clients round-robin.
    let session_count = (cx.index..args.concurrency).step_by(cx.count).count();
    let cx = Rc::new(cx);
    let args = Rc::new(args);

    // This task runs the first session itself.
    let mut sessions = Vec::new();
    for _ in 1..session_count {
        let cx = Rc::clone(&cx);
        let args = Rc::clone(&args);
        sessions.push(task::spawn(async move { run_session(&cx, &args).await }));
    }
    run_session(&cx, &args).await;
    for session in sessions {
        _ = session.await;
    }
}

/// The operations of one session.
async fn run_session(cx: &Client<Params>, args: &Mixed) {
    let mut client = Invoker::for_workload(&cx.params, args.timeout_factor);

    // The value that this client has last seen in each register, for a compare-and-set that can succeed.
    let mut seen = BTreeMap::new();
    let mut broken_connections = 0;
    let mut performed = 0;
    cx.await_arrival().await;
    while cx.running() && (args.ops == 0 || performed < args.ops) {
        performed += 1;
        perform_random_operation(&mut client, &mut seen, args).await;
        if performed != args.ops && cx.await_arrival().await {
            continue;
        }

        // Without a pause, a burst would be used up on a server that is down.
        broken_connections = if client.driver.session.is_open() { 0 } else { broken_connections + 1 };
        if broken_connections >= ATTEMPTS_WITHOUT_BACKOFF && args.burst > 0 {
            let doublings = broken_connections - ATTEMPTS_WITHOUT_BACKOFF;
            let limit = BACKOFF.saturating_mul(2_u32.saturating_pow(doublings));
            time::sleep(rand::duration(Duration::ZERO, limit.min(MAX_BACKOFF))).await;
        }
        args.pause(&client).await;
        args.await_budget(&client).await;
    }
}

async fn perform_random_operation(client: &mut Invoker<'_>, seen: &mut BTreeMap<String, Value>, args: &Mixed) {
    if !client.params.roles[CLIENT].custom.is_empty() && rand::chance(args.custom) {
        let name = draw_custom(client);
        _ = client.custom(&name, None).await;
        return;
    }
    match client.model {
        Model::Lock => {
            let key = args.draw_key(client);
            args.note_write(client, &key);
            if let (Some(hold), _) = client.acquire(&key).await {
                args.think().await;
                _ = client.release(hold).await;
            }
        }
        Model::ListAppend => {
            let steps = draw_transaction(client, args);
            _ = client.transaction(&steps).await;
        }
        _ => {
            let key = args.draw_key(client);
            let latest = access(client, &key, seen.get(&key), args).await;
            if let Some(value @ Value::String(_)) = latest {
                seen.insert(key, value);
            }
        }
    }
}

/// Draws a custom operation. Each run has its own subset of them, so that some runs have many of one kind.
fn draw_custom(client: &Invoker<'_>) -> String {
    let pick = |names: &[String]| names[rand::below(names.len() as u64) as usize].clone();
    let all = &client.params.roles[CLIENT].custom;
    // The subset is drawn once, with replacement, so it usually lacks some operations and repeats others.
    let subset = client.shared.custom.get_or_init(|| (0..all.len()).map(|_| pick(all)).collect());
    pick(subset)
}

/// Draws the steps for [`Invoker::transaction`].
fn draw_transaction(client: &Invoker<'_>, args: &Mixed) -> Vec<Step> {
    let length = 1 + rand::below(args.steps);
    let mut steps = Vec::new();
    for _ in 0..length {
        let key = args.draw_key(client);
        if rand::chance(args.reads) {
            steps.push(Step::Read { key });
        } else {
            let name = client.new_value();
            args.note_write(client, &key);
            steps.push(Step::Append { key, name });
        }
    }
    steps
}

/// Performs one read or write of a key. `seen` is the value that the client has last seen there. Returns the value that
/// it has read or written.
async fn access(client: &mut Invoker<'_>, key: &str, seen: Option<&Value>, args: &Mixed) -> Option<Value> {
    if rand::chance(args.reads) {
        if client.has(Kind::Ack) && rand::chance(args.abandons) {
            client.abandon_message(key, args.think()).await;
            return None;
        }
        return client.read(key).await.ok().map(|found| found.value);
    }
    if client.has(Kind::Delete) && rand::chance(args.deletes) {
        // A deletion does not count towards `writes_per_key`, since a key that is retired soon would never be deleted.
        _ = client.delete(key).await;
        return None;
    }

    args.note_write(client, key);
    if let Some(old) = seen
        && client.has(Kind::Cas)
        && rand::chance(args.cas)
    {
        return client.cas(key, old).await.ok().map(|found| found.value);
    }
    let writes = client.writes();
    // Only the model `kv` has two kinds, which are `put` and `append`.
    let function = if writes.len() > 1 && rand::chance(args.appends) { writes[1] } else { writes[0] };
    client.write(function, key).await.ok()
}
