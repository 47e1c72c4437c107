//! The command `up`, which runs every server of a cluster as a child process.

use std::io;
use std::process::{ExitStatus, Stdio};

use seedbed_core::base::NodeId;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Error;
use super::cluster::Cluster;
use super::directory::Contents;
use super::error::{BAD_INPUT, FAILED};

/// Runs the servers until Ctrl-C or SIGTERM, and returns the exit code once all of them have ended.
///
/// A server that exits is not restarted, so that the user can watch the others cope. If it has refused its input, it
/// has printed the error, and the whole cluster stops.
pub(super) fn run<P>(cluster: &Cluster<P>, is_verbose: bool) -> Result<u8, Error> {
    let servers = check_servers(cluster)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Ok(runtime.block_on(supervise(cluster, servers, is_verbose))?)
}

/// Finds what the servers would refuse before any of them starts, so that a mistake is one error and changes nothing.
///
/// Returns the servers to start. Damage is no such mistake: the cluster may work without that server, and must run in
/// order to replace it.
fn check_servers<P>(cluster: &Cluster<P>) -> Result<Vec<NodeId>, Error> {
    let mut servers = cluster.servers();
    let mut damage = Vec::new();
    let mut missing = None;
    let mut has_run = false;
    for server in cluster.servers() {
        match cluster.directory(server).inspect()? {
            Contents::Used(record) => {
                cluster.directory(server).lock()?;
                has_run |= record.boot.boots > 0;
            }
            Contents::Nothing => missing = missing.or(Some(server)),
            Contents::Damaged(error) => {
                servers.retain(|other| *other != server);
                damage.push(error);
            }
        }
        cluster.listen(server)?;
    }
    if let Some(server) = missing.filter(|_| !has_run) {
        let problem =
            format!("found no data directory for {} of `{}`", cluster.name_of(server), cluster.path.display());
        return Err(Error::bad_input(problem, "if the cluster is new, run `init` first"));
    }
    // Without a server that has run, there is no cluster to keep going.
    if !has_run && let Some(error) = damage.pop() {
        return Err(error);
    }
    for error in damage {
        error.report();
    }
    Ok(servers)
}

async fn supervise<P>(cluster: &Cluster<P>, to_start: Vec<NodeId>, is_verbose: bool) -> io::Result<u8> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let (stop, stopped) = watch::channel(());
    let mut servers = JoinSet::new();
    for server in to_start {
        let name = cluster.name_of(server).to_owned();
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["node", &name, "--exit-with-stdin", "--cluster"]).arg(&cluster.path);
        command.args(is_verbose.then_some("--verbose"));
        let stopped = stopped.clone();
        servers.spawn(async move { (name, run_server(command, stopped).await) });
    }
    tracing::info!("starting {} servers; Ctrl-C stops them", servers.len());

    let code = loop {
        let ended = tokio::select! {
            _ = interrupt.recv() => break 0,
            _ = terminate.recv() => break 0,
            ended = servers.join_next() => ended,
        };
        let Some((name, status)) = ended.transpose()? else { break 1 };
        match status? {
            status if status.code() == Some(BAD_INPUT.into()) => break BAD_INPUT,
            status if status.code() == Some(FAILED.into()) => tracing::error!("{name} has failed, and stays down"),
            status => tracing::warn!("{name} has ended ({status}); the command `node {name}` starts it again"),
        }
    };
    drop(stop);
    servers.join_all().await;
    tracing::info!("all servers have stopped");
    Ok(code)
}

/// Runs a server until it exits, or until the sender of `stopped` is dropped.
async fn run_server(mut command: Command, mut stopped: watch::Receiver<()>) -> io::Result<ExitStatus> {
    // In a process group of its own, the server does not get the terminal's Ctrl-C.
    let mut child = command.stdin(Stdio::piped()).process_group(0).spawn()?;
    // The pipe closes even if this process is killed, so no server is left behind.
    let _pipe = child.stdin.take();
    tokio::select! {
        status = child.wait() => return status,
        // A node must survive a crash at any moment, so there is no gentler way to stop it.
        _ = stopped.changed() => child.start_kill()?,
    }
    child.wait().await
}
