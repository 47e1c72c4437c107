//! Liveness: waiting for clients. A failure lists their operations, the outcomes, and the nodes that answered.

use seedbed_core::api::history::{self, Entry, History, OpClass};
use seedbed_core::base::{Failure, FailureKind, NodeId, Phase, Time};
use seedbed_core::world;

use super::clients::Running;
use super::prepare::Prepared;
use crate::system::faults::quiet_ends_ns;

/// Waits until all of `running` are done; a timeout is a liveness failure. The workloads may
/// [extend](crate::system::extend_quiet) the deadline.
pub(super) fn await_workloads(run: &Prepared<'_>, mut deadline: u64, running: &Running, phase: Phase) {
    let watch = Watch::begin();
    let bound = deadline.saturating_sub(world::now());
    let is_done = || running.left.get() == 0;
    let mut live = run.run_until(deadline, &is_done);
    while let Some(later) =
        quiet_ends_ns().filter(|later| *later > deadline && live && !is_done() && !world::has_failed())
    {
        deadline = later;
        live = run.run_until(deadline, &is_done);
    }
    if running.left.get() == 0 || world::has_failed() {
        return;
    }
    if !live {
        return deadlock(running.left.get(), &running.clients.borrow());
    }
    let left = running.clients.borrow().clone();
    let tried = watch.describe(&left);
    let clients = names(&left);
    let within = Time::from_nanos(bound);
    let text = format!("the {phase} workloads of {} did not finish within {within:#}\n{tried}", clients.join(", "));
    fail(FailureKind::Unfinished { phase, clients }, text);
}

/// After the heal each client that is still running must complete an operation.
pub(super) fn await_progress(run: &Prepared<'_>, quiet: Time, main: &Running) {
    let healed = world::now();
    let waiting = || -> Vec<NodeId> {
        let clients = main.clients.borrow();
        history::peek(|history| clients.iter().copied().filter(|&node| !history.has_ok_since(node, healed)).collect())
    };
    let watch = Watch::begin();
    let live = run_watching_progress(run, healed + quiet.nanos(), &|| waiting().is_empty());
    let without = waiting();
    if without.is_empty() || world::has_failed() {
        return;
    }
    if !live {
        return deadlock(without.len(), &without);
    }
    let tried = watch.describe(&without);
    let clients = names(&without);
    let who = clients.join(", ");
    let text = format!("{who} completed no operation within {quiet:#} after everything was healed\n{tried}");
    fail(FailureKind::NoProgress { clients }, text);
}

/// After the heal a write must succeed, if the clients that are still running have written before and keep trying.
pub(super) fn await_write(run: &Prepared<'_>, healed: u64, deadline: u64, main: &Running) {
    let writes = |history: &History, clients: &[NodeId], wanted: &dyn Fn(&Entry) -> bool| {
        let mut entries = history.after_setup().map(|(_, entry)| entry);
        entries.any(|entry| entry.class() == OpClass::Write && clients.contains(&entry.node) && wanted(entry))
    };
    let clients = main.clients.borrow().clone();
    let has_writes = |wanted: &dyn Fn(&Entry) -> bool| history::peek(|history| writes(history, &clients, wanted));
    let is_done = || main.left.get() == 0 || has_writes(&|entry| entry.is_ok() && entry.invoked >= healed);
    if world::has_failed() || !has_writes(&Entry::is_ok) || is_done() {
        return;
    }
    let watch = Watch::begin();
    run_watching_progress(run, deadline, &is_done);
    if is_done() || world::has_failed() || !has_writes(&|entry| entry.invoked >= healed) {
        return;
    }
    let tried = watch.describe(&clients);
    let quiet = Time::from_nanos(deadline - healed);
    let text = format!("no write succeeded within {quiet:#} after everything was healed\n{tried}");
    fail(FailureKind::NoProgress { clients: names(&clients) }, text);
}

/// As [`Prepared::run_until`], and also asks `done` after each successful operation.
fn run_watching_progress(run: &Prepared<'_>, deadline: u64, done: &dyn Fn() -> bool) -> bool {
    world::with(|world| world.halts.at_progress = true);
    let is_live = run.run_until(deadline, done);
    world::with(|world| world.halts.at_progress = false);
    is_live
}

fn names(nodes: &[NodeId]) -> Vec<String> {
    nodes.iter().map(|node| node.name()).collect()
}

fn fail(kind: FailureKind, text: String) {
    world::with(|world| world.fail(Failure::new(kind, world.kernel.now, text)));
}

/// Fails the run because nothing can happen any more.
fn deadlock(pending: usize, clients: &[NodeId]) {
    let programs = programs(clients);
    let text = format!("nothing is runnable and no timer is set, but {pending} workloads have not finished{programs}");
    fail(FailureKind::Deadlock { clients: names(clients) }, text);
}

/// What the programs are doing: those of the clients that wait, and those of other roles.
fn programs(clients: &[NodeId]) -> String {
    let others: Vec<NodeId> = world::with(|world| {
        let role = clients.first().map(|client| &world.nodes[client.index()].role);
        world.nodes.iter().filter(|node| Some(&node.role) != role).map(|node| node.id).collect()
    });
    let nodes = clients.iter().take(MAX_PROGRAMS / 2).chain(&others);
    let processes =
        nodes.flat_map(|&node| world::programs(node).into_iter().filter_map(move |process| process.describe(node)));
    // A server that is restarted again and again is mostly down, and has no threads to show.
    let exits: Vec<String> = world::with(|world| {
        let exits = world.nodes.iter().filter_map(|node| node.last_exit.as_ref());
        exits.map(|why| format!("before its last restart, {why}")).collect()
    });
    processes.chain(exits).take(MAX_PROGRAMS).map(|text| format!("\n{text}")).collect()
}

const MAX_PROGRAMS: usize = 5;

/// Further clients are only counted.
const MAX_CLIENTS: usize = 8;

/// Observes clients from a point in time on.
struct Watch {
    since: u64,
    /// The number of datagrams on each link at that time.
    sent: Vec<Vec<u64>>,
}

impl Watch {
    /// Starts now.
    fn begin() -> Watch {
        world::with(|world| Watch { since: world.kernel.now, sent: world.net.sent() })
    }

    /// One line for each client: its operations since the watch began.
    fn describe(&self, clients: &[NodeId]) -> String {
        let now = world::with(|world| world.net.sent());
        let mut lines: Vec<String> = clients.iter().take(MAX_CLIENTS).map(|&client| self.line(client, &now)).collect();
        if clients.len() > MAX_CLIENTS {
            lines.push(format!("  and {} more", clients.len() - MAX_CLIENTS));
        }
        lines.join("\n") + &programs(clients)
    }

    fn line(&self, client: NodeId, now: &[Vec<u64>]) -> String {
        let mut answers: Vec<String> = Vec::new();
        for (from, (before, now)) in self.sent.iter().zip(now).enumerate() {
            let count = now[client.index()] - before[client.index()];
            if count > 0 && from != client.index() {
                answers.push(format!("{} ({count})", NodeId::new(from as u16).name()));
            }
        }
        let answers = match answers.is_empty() {
            true => "no node sent it anything".to_owned(),
            false => format!("datagrams came from {}", answers.join(", ")),
        };
        format!("  {} tried {}; {answers}", client.name(), self.tried(client))
    }

    /// The operations of a client that had not ended when the watch began.
    fn tried(&self, client: NodeId) -> String {
        history::peek(|history| {
            let is_tried = |entry: &Entry| entry.node == client && entry.ended.is_none_or(|(at, _)| at >= self.since);
            let entries = history.entries().iter().enumerate();
            history.summarize(entries.filter(|(_, entry)| is_tried(entry)).map(|(index, _)| index))
        })
    }
}
