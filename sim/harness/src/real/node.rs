//! Runs one node of a cluster in this process.

use std::net::TcpListener;

use seedbed_core::base::{BootRecord, DiskState, NodeId};
use seedbed_core::real::{self, Config};

use super::Error;
use super::cluster::Cluster;
use super::directory::Locked;
use super::error::BAD_INPUT;
use super::record::Record;

/// The exit code that shells give to a command that Ctrl-C has ended.
const INTERRUPTED: u8 = 130;

/// A command that runs as one of the servers, and returns its exit code.
pub(super) type ServerCommand<P> = fn(&Cluster<P>, NodeId) -> Result<u8, Error>;

/// A node that is ready to run. Whoever runs it must hold the lock on its directory.
pub(super) struct Node {
    pub id: NodeId,
    pub listener: Option<TcpListener>,
    pub record: Record,
}

impl Node {
    /// Takes the directory and the address of a server, and counts its boot.
    pub(super) fn server<P>(cluster: &Cluster<P>, id: NodeId) -> Result<(Node, Locked), Error> {
        let locked = cluster.directory(id).lock()?;
        let listener = cluster.listen(id)?;
        let record = locked.count_boot()?;
        if record.boot.disk_state() == DiskState::Lost {
            let path = locked.directory.path.display();
            tracing::warn!("`{path}` has been empty without `init`, so this node has lost its disk");
        }
        Ok((Node { id, listener: Some(listener), record }, locked))
    }

    /// Takes the directory of the named client, or else of the first client that is not running, and counts its boot.
    pub(super) fn client<P>(cluster: &Cluster<P>, name: Option<&str>) -> Result<(Node, Locked), Error> {
        let (id, locked) = lock_client(cluster, name)?;
        Ok((Node { id, listener: None, record: locked.count_boot()? }, locked))
    }

    /// Runs the node until `main` returns the exit code of the process. Returns only if the node cannot start.
    pub(super) fn run<P>(self, cluster: &Cluster<P>, main: impl Future<Output = u8> + 'static) -> Error {
        let Node { id, listener, record: Record { boot, generation } } = self;
        let directory = cluster.directory(id);
        let files = std::path::absolute(&directory.path).expect("the directory has been opened");
        let save = move |boot: &BootRecord| directory.write(&Record { boot: boot.clone(), generation });
        let config = Config {
            fingerprint: cluster.fingerprint,
            members: cluster.members.clone(),
            this: id,
            listener,
            files,
            boot_record: boot,
            save_boot_record: Box::new(save),
        };
        real::run(config, main).into()
    }
}

fn lock_client<P>(cluster: &Cluster<P>, name: Option<&str>) -> Result<(NodeId, Locked), Error> {
    let clients = cluster.clients();
    if let Some(name) = name {
        let client = cluster.find(name, &clients)?;
        return Ok((client, cluster.directory(client).lock()?));
    }
    for &client in &clients {
        if let Some(directory) = cluster.directory(client).try_lock()? {
            return Ok((client, directory));
        }
    }
    let problem = format!("all {} clients of `{}` are running", clients.len(), cluster.path.display());
    Err(Error::bad_input(problem, "wait for one to end"))
}

/// Runs a client command, and returns its exit code. Ctrl-C drops the command, so that it can remove temporary files.
pub(super) async fn run_client(command: impl Future<Output = Result<(), Error>>) -> u8 {
    seedbed_core::select! {
        _ = tokio::signal::ctrl_c() => INTERRUPTED,
        // The log line is the error message.
        () = real::foreign_cluster() => BAD_INPUT,
        result = command => result.map_or_else(Error::report, |()| 0),
    }
}
