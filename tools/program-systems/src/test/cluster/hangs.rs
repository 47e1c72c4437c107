//! Fails a cluster test that waits for something that will never come.
//!
//! While servers exchange heartbeats, the simulation is never idle, and the virtual hour that a test may take can cost
//! minutes of CPU time. So a watchdog looks at the test once per virtual second. The test *hangs* if it has been
//! [blocked](TestCluster::is_blocked) for the recovery timeout, with no fault left that could end the wait.
//!
//! The test may also be waiting for a long job, so a wait that costs little goes on until the time limit. One that
//! costs much is given up, and `dst test` repeats the run with more patience unless no longer wait could help.

use std::rc::Rc;
use std::time::Duration;

use seedbed::control::{self, Awaits, Connection, Control, ThreadState, between_steps};
use seedbed::existing_tests::{HUNG, PATIENCE_ENDED};
use seedbed::history::{self, Entry, History, Op};
use seedbed::system::quiet_time_left;
use seedbed::{NodeId, Time, event, metric, node, time};

use super::TestCluster;
use crate::servers::Printed;
use crate::violations::report_violation;

const INTERVAL: Duration = Duration::from_secs(1);

/// The work of the other nodes from which a wait is too expensive to continue. It takes about half a CPU second.
const EXPENSIVE: u64 = 200_000;

/// The longest pause between two retransmissions of TCP: Linux's `TCP_RTO_MAX`.
const MAX_BACKOFF: Time = Time::from_secs(120);

/// The number of faults that a report lists.
const LISTED_FAULTS: usize = 6;

/// What stays the same while a test is blocked.
#[derive(PartialEq)]
struct Position {
    /// The steps of the thread that runs the function of the test.
    steps: u64,
    /// The number of invocations and completions in the history.
    recorded: usize,
}

/// The time since which a test has been blocked.
struct Standstill {
    position: Position,
    since_ns: u64,
    /// The work of the run at that time.
    work: u64,
}

/// What the threads of the test and of its client nodes are doing.
struct Clients {
    nodes: Vec<NodeId>,
    threads: Vec<ThreadState>,
    /// The number of packets that they have sent.
    sent: u64,
    /// The number of invocations and completions in the history.
    recorded: usize,
}

impl TestCluster {
    /// Watches the thread with this id on the running node, until the test hangs.
    pub(super) async fn watch_for_hang(self: Rc<Self>, thread: i32) {
        let mut standstill: Option<Standstill> = None;
        let mut earlier = self.clients();
        let mut is_cut_off = false;
        loop {
            time::sleep(INTERVAL).await;
            let Some(body) = control::threads(node::this()).into_iter().find(|it| it.id == thread) else { return };
            let clients = self.clients();
            let is_blocked = self.is_blocked(body, &clients, &earlier);
            let position = Position { steps: body.steps, recorded: clients.recorded };
            // A peer that has just answered and closed its end also seems to have lost the connection.
            let was_cut_off = std::mem::replace(&mut is_cut_off, has_lost_connections(body, &clients.nodes));
            earlier = clients;

            standstill = match standstill {
                _ if !is_blocked => None,
                Some(standstill) if standstill.position == position => Some(standstill),
                _ => Some(Standstill { position, since_ns: history::now_ns(), work: control::work() }),
            };
            let Some(&Standstill { since_ns, work, .. }) = standstill.as_ref().filter(|it| self.is_overdue(it)) else {
                continue;
            };

            let cluster = self.clone();
            let nodes = earlier.nodes.clone();
            if !between_steps(move |control| cluster.has_outlasted_faults(control, since_ns)).await {
                continue;
            }
            // A recorded operation must end within the recovery timeout, however long its job is.
            let is_certain = is_last_chance() || !waiting_sessions().is_empty() || (was_cut_off && is_cut_off);
            if !is_certain {
                if control::work() - work < self.params.hang_patience.unwrap_or(EXPENSIVE) {
                    continue;
                }
                event::observe_named(PATIENCE_ENDED, toml::Table::new());
            }
            let text = between_steps(move |control| describe_hang(control, since_ns, body, &nodes)).await;
            return report_violation(HUNG, text + &self.last_output());
        }
    }

    fn clients(&self) -> Clients {
        let nodes = Vec::from_iter([node::this()].into_iter().chain(self.client_ids()));
        let threads = nodes.iter().flat_map(|&node| control::threads(node)).collect();
        let sent = nodes.iter().map(|&node| control::packets_sent(node)).sum();
        Clients { nodes, threads, sent, recorded: history::peek(count_records) }
    }

    /// Whether the function of the test waits for a server, and no timer of the clients is going to change that.
    fn is_blocked(&self, body: ThreadState, clients: &Clients, earlier: &Clients) -> bool {
        if body.continues_alone || clients.nodes.iter().copied().flat_map(control::connections).any(will_time_out) {
            return false;
        }
        if matches!(body.awaits, Awaits::Peer(_)) {
            return true;
        }
        if !clients.threads.iter().any(|thread| thread.continues_alone) && clients.sent == earlier.sent {
            return true;
        }
        if clients.threads == earlier.threads || clients.recorded != earlier.recorded {
            return false;
        }
        // A timer that keeps firing may hide a long sleep of an async test, so only the history can tell. The timer of
        // an operation's own thread belongs to that operation, unless it keeps waking an event loop.
        let has_timer = |&(node, session): &(NodeId, u64)| {
            let own = control::threads(node).into_iter().find(|thread| thread.id as u64 == session);
            own.is_some_and(|it| it.continues_alone && (it.awaits != Awaits::Input || earlier.threads.contains(&it)))
        };
        !waiting_sessions().iter().all(has_timer)
    }

    fn is_overdue(&self, standstill: &Standstill) -> bool {
        let is_expensive = control::work() - standstill.work >= EXPENSIVE;
        let is_long = history::now_ns() - standstill.since_ns >= self.recovery_timeout.get().nanos();
        // Most calls of the simulator have a timeout of their own, whose error says more.
        let awaits_simulator = self.call_deadlines.borrow().iter().any(|deadline| history::now_ns() <= *deadline);
        is_long && (is_expensive || is_last_chance()) && !awaits_simulator
    }

    /// Whether no fault can explain the wait of a test that has been blocked since this time.
    fn has_outlasted_faults(&self, control: &Control<'_>, since_ns: u64) -> bool {
        // A swarm ends only when the test heals it, which a blocked test never does.
        for number in std::mem::take(&mut *self.active_draws.borrow_mut()).into_keys() {
            control.heal(&self.injected.borrow()[number]);
        }

        // After a partition, TCP stays silent for up to as long as the partition has lasted.
        let Some(unchanged_since) = control.faults_unchanged_since() else { return false };
        let calm_since = unchanged_since.max(since_ns);
        let backoff = (calm_since - since_ns).min(MAX_BACKOFF.nanos());
        history::now_ns() - calm_since >= self.recovery_timeout.get().nanos().saturating_add(backoff)
    }
}

/// Whether the test is about to reach its time limit.
fn is_last_chance() -> bool {
    quiet_time_left().is_some_and(|left| left <= 2 * INTERVAL)
}

/// Whether the peers have lost all connections on which an answer could come.
fn has_lost_connections(body: ThreadState, clients: &[NodeId]) -> bool {
    let connections = Vec::from_iter(clients.iter().flat_map(|&client| awaited_connections(client, body)));
    !connections.is_empty() && connections.iter().all(|connection| connection.is_lost)
}

/// The connections of a client. If the function of the test reads from a socket itself, the others do not matter.
fn awaited_connections(client: NodeId, body: ThreadState) -> Vec<Connection> {
    let mut connections = control::connections(client);
    if let Awaits::Peer(awaited) = body.awaits {
        connections.retain(|connection| connection.peer == awaited);
    }
    connections
}

fn describe_hang(control: &Control<'_>, since_ns: u64, body: ThreadState, clients: &[NodeId]) -> String {
    let waited = Time::from_nanos(history::now_ns() - since_ns).rounded();
    let delays = control::describe_lingering_delays();
    let mut lines = vec![format!("the test hangs: it has been waiting for {waited}{delays}")];
    lines.extend(describe_operations());
    lines.extend(clients.iter().flat_map(|&client| describe_connections(client, body)));
    lines.extend(describe_faults(control, since_ns));
    let limit =
        if is_last_chance() { "`--virtual-timeout` or `DST_VIRTUAL_TIMEOUT`" } else { "`Cluster::recovery_timeout`" };
    lines.push(format!("if it waits for a long job, raise {limit}"));
    let stacks = clients.iter().flat_map(|&client| control::describe_programs(client));
    lines.join("\n  ") + &String::from_iter(stacks.map(|stacks| format!("\n{stacks}")))
}

/// Whether a retransmission or a keepalive probe will find out that a connection is lost, before the time limit.
fn will_time_out(connection: Connection) -> bool {
    let limit = history::now_ns().saturating_add(quiet_time_left().map_or(0, |left| Time::new(left).nanos()));
    connection.is_lost && connection.next_probe_ns < limit
}

fn count_records(history: &History) -> usize {
    history.entries().iter().map(|entry| 1 + usize::from(entry.ended.is_some())).sum()
}

/// Whether the test has recorded this operation, and not its end. The history also has the test itself as an operation.
fn is_open(entry: &&Entry) -> bool {
    entry.ended.is_none() && Printed::KINDS.contains(&entry.kind)
}

/// The node and the session of each open operation that a healthy system would answer.
fn waiting_sessions() -> Vec<(NodeId, u64)> {
    let now = history::now_ns();
    history::peek(|history| {
        let waiting = metric::unanswered(history, now).into_iter().filter(is_open);
        waiting.map(|entry| (entry.node, entry.session)).collect()
    })
}

fn describe_operations() -> Vec<String> {
    // The name of a node cannot be looked up while the history is borrowed.
    let open = history::peek(|history| Vec::from_iter(history.entries().iter().filter(is_open).cloned()));
    let describe = |entry: Entry| {
        let line = entry.line(entry.node.name());
        let invoked = Time::from_nanos(entry.invoked).rounded();
        format!("{} invoked {} at {invoked}, and has no answer", line.node, line.input)
    };
    open.into_iter().map(describe).collect()
}

/// One line for each peer of a client.
fn describe_connections(client: NodeId, body: ThreadState) -> Vec<String> {
    let mut lines = Vec::new();
    for connection in awaited_connections(client, body) {
        let peer = format!("{}:{}", connection.peer.node.name(), connection.peer.port);
        let state = if connection.is_lost { "which has lost that connection" } else { "which does not answer" };
        let line = format!("{} is connected to {peer}, {state}", client.name());
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    lines
}

/// The faults that were injected closest to the beginning of the wait, in their order.
fn describe_faults(control: &Control<'_>, since_ns: u64) -> Vec<String> {
    let mut faults = control.injected_faults();
    if faults.is_empty() {
        return vec!["no fault was injected".to_owned()];
    }
    check::sort::by_key(&mut faults, |(at_ns, _)| at_ns.abs_diff(since_ns));
    let omitted = faults.split_off(faults.len().min(LISTED_FAULTS)).len();
    check::sort::ascending(&mut faults);

    let describe = |(at_ns, text)| format!("  {}: {text}", Time::from_nanos(at_ns).rounded());
    let heading =
        if omitted == 0 { "the faults:".to_owned() } else { format!("the nearest faults, beside {omitted} more:") };
    [heading].into_iter().chain(faults.into_iter().map(describe)).collect()
}
