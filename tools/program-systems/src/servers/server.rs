//! What runs on a server: the preparation of its disk, its program, and the watcher of that program's output.
//!
//! This module also counts the starts of each server, from which the final workloads learn which servers must still
//! serve after the heal.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use seedbed::sync::mpsc;
use seedbed::system::{
    Excuse, boot_count, fail_as_not_ready, has_failed_permanently, has_had_disk_fault, note_excuse, note_hint,
    quiet_time_left, setup_time_left,
};
use seedbed::trace::OutputStream;
use seedbed::{NodeId, event, history, node, task, time};
use seedbed_linux::program::Program;

use crate::servers::base::template::{CLIENT, Node};
use crate::servers::base::{Backoff, search};
use crate::servers::config::events::{self, READY};
use crate::servers::config::params::Params;
use crate::servers::config::role::Ready;
use crate::servers::setup;

/// How many lines of a server an error of the setup shows.
const LAST_LINES: usize = 5;

/// After this many starts since the heal, a server whose disk has failed counts as refusing to start. Like systemd
/// (`StartLimitBurst`), its supervisor then gives up.
const START_LIMIT: u32 = 5;

/// How much longer a server stays down once it has started more than [`START_LIMIT`] times in the setup.
const SLOW_RESTART: Duration = Duration::from_secs(2);

/// How much longer a server stays down once it has started more than [`START_LIMIT`] times since the heal. As with
/// Docker, this delay doubles with each further start.
const FIRST_RESTART_DELAY: Duration = Duration::from_millis(100);
const MAX_DOUBLINGS: u32 = 7;

/// How often [`too_many_refuse`] looks at the servers.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

thread_local! {
    // Each run has a thread of its own. `Params` cannot hold this, since a fault can give a node other parameters.
    static BOOTS: RefCell<BTreeMap<NodeId, Boots>> = RefCell::default();
}

/// When and how often a server has booted.
#[derive(Clone, Copy, Default)]
struct Boots {
    /// The time of the last start, in virtual nanoseconds.
    last_ns: u64,
    in_setup: u32,
    since_heal: u32,
}

fn boots_of(server: NodeId) -> Boots {
    BOOTS.with_borrow(|all| all.get(&server).copied().unwrap_or_default())
}

fn count_boot(server: NodeId) {
    let mut boots = boots_of(server);
    boots.last_ns = history::now_ns();
    if setup_time_left().is_some() {
        boots.in_setup += 1;
    }
    if quiet_time_left().is_some() {
        boots.since_heal += 1;
    }
    BOOTS.with_borrow_mut(|all| all.insert(server, boots));
}

/// The time of a server's latest boot, in virtual nanoseconds.
pub(crate) fn booted_ns(server: NodeId) -> u64 {
    boots_of(server).last_ns
}

/// Whether a server keeps exiting after the heal, and has had a disk fault. That is permitted, because its only
/// alternative may be to serve wrong data.
fn refuses_to_start(server: NodeId) -> bool {
    boots_of(server).since_heal > START_LIMIT && has_had_disk_fault(server)
}

/// Whether a server is permanently down, and so need not serve after the heal.
pub(crate) fn is_lost(server: NodeId) -> bool {
    has_failed_permanently(server) || refuses_to_start(server)
}

/// The servers that must serve after the heal, among those with which the built-in clients connect.
pub(crate) fn surviving(params: &Params) -> Vec<&Node> {
    params.servers().into_iter().filter(|server| !is_lost(server.id)).collect()
}

/// Completes when a server refuses to start, and at least half of the servers of its role are lost. The others then
/// have no majority, and cannot be expected to serve.
pub(crate) async fn too_many_refuse(params: &Params) {
    let servers = Vec::from_iter(params.nodes().iter().filter(|node| node.role != CLIENT));
    if !servers.iter().any(|server| has_had_disk_fault(server.id)) {
        return pending().await;
    }
    while !servers.iter().any(|server| refuses_to_start(server.id) && lacks_majority(params, &server.role)) {
        time::sleep(POLL_INTERVAL).await;
    }
}

fn lacks_majority(params: &Params, role: &str) -> bool {
    let lost = params.nodes().iter().filter(|node| node.role == role && is_lost(node.id)).count();
    2 * lost >= params.roles[role].count
}

/// The code that a server runs at each boot.
pub(crate) async fn serve(params: Rc<Params>) {
    let this = node::this();
    count_boot(this);
    if refuses_to_start(this) {
        note_excuse(Excuse::RefusedStart);
        note_hint(format!("{} refuses to start after a fault of its disk, and is left down", this.name()));
        return pending().await;
    }

    // Without a health check, only the failures of its clients would show that the server has exited.
    if setup_time_left().is_some() && boots_of(this).in_setup > 1 && params.roles[CLIENT].tests.is_some() {
        let name = this.name();
        note_hint(format!("{name} has restarted during the setup; `--node {name} --kind log` shows its output"));
    }

    // A server that is misconfigured would otherwise start a hundred times before the setup reports it.
    if setup_time_left().is_some() && boots_of(this).in_setup > START_LIMIT {
        time::sleep(SLOW_RESTART).await;
    }

    // The starts of a crash loop could otherwise use up the CPU time of the run before it has a verdict.
    if let Some(doublings) = boots_of(this).since_heal.checked_sub(START_LIMIT + 1) {
        time::sleep(FIRST_RESTART_DELAY * 2_u32.pow(doublings.min(MAX_DOUBLINGS))).await;
    }

    // As with Docker, a restart does not wait for the dependencies.
    if boot_count() == 1 {
        setup::wait_for_dependencies(&params).await;
    }
    setup::prepare(&params).await;
    setup::prepare_restart(&params).await;
    params.starts.borrow_mut().entry(this).or_default().has_started = true;

    let server = params.program();
    let role = params.this().role.clone();
    let (ready_sender, ready_lines) = mpsc::unbounded_channel();
    if !params.roles[&role].after_start.is_empty() {
        task::spawn(setup::after_starts(params.clone(), ready_lines));
    }

    let watcher = watcher(params.clone(), ready_sender);
    match &params.roles[&role].ready {
        Some(Ready::Exit) => return run_job(&params, server, watcher).await,
        Some(Ready::Check(check)) => _ = task::spawn(setup::check_health(params.clone(), (**check).clone())),
        // The watcher finds the line, and the client probes the port.
        Some(Ready::Line(_) | Ready::Port(_)) | None => {}
    }
    server.serve_watched(watcher).await;
}

/// Runs a program with `ready = "exit"` unless it has succeeded before, and then leaves the node idle.
async fn run_job(params: &Params, job: Program, watcher: impl Fn(&str, OutputStream) + Clone + 'static) {
    let this = params.this();
    let backoff = Backoff::begin();
    while !params.starts.borrow()[&this.id].is_ready {
        let mut child = job.clone().spawn();
        child.watch(watcher.clone());
        child.close_stdin();
        while child.next_line().await.is_some() {}
        match child.wait().await {
            0 => params.starts.borrow_mut().entry(this.id).or_default().is_ready = true,
            _ if params.roles[&this.role].restart_on_exit => backoff.wait().await,
            code => {
                fail_as_not_ready(format!("{} exited with code {code}\n  {}", this.name, params.last_output(this)));
                break;
            }
        }
    }
    pending().await
}

/// The function that finds events and the `ready.line` in the output of the running server.
fn watcher(params: Rc<Params>, ready_sender: mpsc::UnboundedSender<()>) -> impl Fn(&str, OutputStream) + Clone {
    let Node { id: this, role, .. } = params.this().clone();
    move |line: &str, _| {
        let is_ready = match &params.roles[&role].ready {
            Some(Ready::Line(pattern)) => search::captures(&pattern.0, line).is_some(),
            _ => false,
        };

        // The setup waits for `is_ready`, and shows the last lines if it fails.
        if is_ready || setup_time_left().is_some() {
            let mut starts = params.starts.borrow_mut();
            let start = starts.entry(this).or_default();
            start.is_ready |= is_ready;
            start.last_lines.push_back(line.to_owned());
            if start.last_lines.len() > LAST_LINES {
                start.last_lines.pop_front();
            }
        }

        if is_ready {
            _ = ready_sender.send(());
            event::observe_named(&events::event_name(READY), toml::Table::new());
        }
        params.observe(line);
    }
}
